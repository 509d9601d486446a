//! Sends the notification that the rules group has lost its majority. This is the only notification that a node sends
//! without a majority. While there is no majority, no rules are evaluated, and no alerts are recorded or resolved.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_alerting::notify::{Alert, Integration, Notification, Notifications, NotifyConfig, Verdict};
use quorate_series::{Labels, LabelsBuilder};
use tokio::time::{Instant, sleep};

use crate::backend::LocalReplica;
use crate::rows;
use crate::ruler::Ruler;
use crate::send::{new_id, once};
use crate::tenant::Tenant;

/// How often the majority is probed, and how long it may take to respond.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The timeout of an attempt to deliver, and also the pause before the next attempt.
const RETRY: Duration = Duration::from_secs(30);
/// The maximum number of alert names in the notification's text.
const MAX_NAMES: usize = 20;

struct Notice {
    integration: Integration,
    config: Arc<NotifyConfig>,
    notification: Notification,
}

/// Sends the alert `QuorateNoMajority` once per outage, when this node has been unable to reach a majority for the
/// duration `after`.
pub(crate) async fn notify_of_lost_majorities(ruler: &Ruler, (table, log): &LocalReplica, after: Duration) {
    loop {
        sleep(CHECK_INTERVAL).await;
        let mut due = Instant::now() + after;
        let mut unsent: Option<Vec<Notice>> = None;
        // The loop ends if this replica is joining or has left the group. Such a replica knows of no leader even if the
        // group has one, so it can't detect an outage.
        while !ruler.is_quiet() && log.serves_stale_reads() && log.catch_up(CHECK_INTERVAL).await.is_err() {
            if Instant::now() >= due {
                let unsent = unsent.get_or_insert_with(|| {
                    quorate_runtime::off_worker(true, || {
                        let tenants = rows::by_tenant(table.state().rows).0.into_iter();
                        let tenants =
                            tenants.filter_map(|(name, rows)| Some((name, rows::load(rows, i64::MAX).ok()?)));
                        tenants
                            .flat_map(|(name, tenant)| notices(ruler, &name, &tenant))
                            .collect()
                    })
                });
                let left = join_all(unsent.drain(..).map(|notice| attempt(ruler, notice))).await;
                unsent.extend(left.into_iter().flatten());
                due = Instant::now() + RETRY;
            }
            sleep(CHECK_INTERVAL).await;
        }
    }
}

/// Makes one attempt. Returns the notice if it should be retried.
async fn attempt(ruler: &Ruler, notice: Notice) -> Option<Notice> {
    let verdict = once(
        ruler,
        &notice.config,
        &notice.integration,
        &notice.notification,
        RETRY,
    )
    .await
    .verdict;
    let kind = notice.integration.kind();
    tracing::warn!(kind, ?verdict, "tried to notify that there is no majority");
    (!matches!(verdict, Verdict::Delivered | Verdict::Never(_))).then_some(notice)
}

fn notices(ruler: &Ruler, name: &str, tenant: &Tenant) -> Vec<Notice> {
    let url = ruler.url_of(name);
    let now_ms = ruler.clock.now_ms();
    let node = ruler.client.network().own();
    let firing = tenant
        .notifications
        .alerts
        .iter()
        .filter(|(_, alert)| !alert.is_resolved(now_ms));
    let names: BTreeSet<&str> = firing.filter_map(|(labels, _)| labels.get("alertname")).collect();
    let names = if names.is_empty() {
        "none".to_owned()
    } else {
        Vec::from_iter(names.into_iter().take(MAX_NAMES)).join(", ")
    };
    let mut labels = LabelsBuilder::from(&Labels::empty());
    labels.set("alertname", "QuorateNoMajority");
    labels.set("severity", "critical");
    labels.set("node", &node.to_string());
    let summary = format!("Quorate's node {node} reaches no majority");
    let description =
        format!("Unless other nodes have one, no rule is evaluated. Alerts that fired last: {names}.");
    let alert = Alert {
        labels: labels.build(),
        annotations: Arc::new([("summary".into(), summary), ("description".into(), description)].into()),
        starts_at_ms: now_ms,
        ends_at_ms: 0,
        updated_at_ms: now_ms,
        generator_url: url.clone(),
    };
    let context = ruler.context(&tenant.config, &url);
    let mut notices = Vec::new();
    for (receiver, _) in Notifications::receivers_of(&alert.labels, context) {
        let integrations = tenant
            .config
            .integrations_at(&receiver, &tenant.notifications.overrides, now_ms)
            .iter();
        notices.extend(integrations.map(|integration| Notice {
            integration: integration.clone(),
            config: tenant.config.clone(),
            notification: Notifications::single(new_id(), &receiver, alert.clone(), context),
        }));
    }
    notices
}
