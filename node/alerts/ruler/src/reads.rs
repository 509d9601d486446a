//! Reads of rules and alerts. Any replica answers them from its rows.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_alerting::notify::{Alert, Notifications, Verdict};
use quorate_api::ApiError;
use quorate_cluster::table::Table;
use quorate_proto::ErrorCode;
use quorate_ruler_api::on_call::{LinkHash, OnCallState};
use quorate_ruler_api::{DispatchedAlert, LoadedGroup, LoadedRule, RulerRequest, RulerResponse, Tested};
use quorate_runtime::off_worker;
use quorate_series::Labels;
use tokio::time::Instant;

use crate::rows::{self, Kind};
use crate::tenant::{Tenant, listed};
use crate::{Ruler, send};

/// How long a receiver may take to respond to a test notification.
pub(crate) const TEST_TIMEOUT: Duration = Duration::from_secs(20);
/// The size of the rows above which a read needs a permit from `Ruler::large_responses`. A response takes about seven
/// times as much memory as the bytes that were read, and nothing else limits how many reads run at once.
const LARGE_BYTES: usize = 64 << 10;
/// How long a large read waits for its permit.
const MAX_PERMIT_WAIT: Duration = Duration::from_secs(10);
/// The memory that a tenant's list responses, such as lists of alerts, take for each byte of rows that is read. About
/// six lists are built or serialised at once, and each takes seven times the bytes that it reads.
const LIST_MEMORY_PER_READ_BYTE: u64 = 42;

/// Informs the node's memory budget of a list response that is built from `read_bytes` of rows, so that the list's
/// memory doesn't make the budget refuse writes. Lists of at most `LARGE_BYTES` are ignored.
pub(crate) fn note_list(ruler: &Ruler, read_bytes: usize) {
    if read_bytes > LARGE_BYTES {
        ruler
            .options
            .memory
            .note_lists(read_bytes as u64 * LIST_MEMORY_PER_READ_BYTE);
    }
}

/// Answers a request from this replica's current rows.
pub(crate) async fn look(
    ruler: &Ruler,
    table: &Table,
    tenant_name: &str,
    request: &RulerRequest,
) -> Result<RulerResponse, ApiError> {
    let kinds: &[Kind] = match request {
        RulerRequest::Rules => &[Kind::Rules, Kind::Progress, Kind::Active],
        RulerRequest::RuleGroups => &[Kind::Rules, Kind::Progress],
        RulerRequest::Alerts => &[
            Kind::Source,
            Kind::Fragment,
            Kind::Alert,
            Kind::Group,
            Kind::Silence,
            Kind::Intent,
            Kind::Episode,
            Kind::Override,
        ],
        RulerRequest::Calendar(hash) if !has_link(table, tenant_name, hash) => {
            return Ok(RulerResponse::Calendar(None));
        }
        RulerRequest::OnCall | RulerRequest::Calendar(_) => {
            &[Kind::Source, Kind::Fragment, Kind::Override, Kind::CalendarLink]
        }
        RulerRequest::Test { .. } => &[Kind::Source, Kind::Fragment, Kind::Override],
        RulerRequest::Fragments => &[Kind::Source, Kind::Fragment],
        RulerRequest::Silences => &[Kind::Silence],
        RulerRequest::Events => &[Kind::Event],
        RulerRequest::ConfigWithRevision => &[Kind::Source, Kind::SourceNonce],
        _ => &[Kind::Source],
    };
    let mut rows = rows::of_kinds(table, tenant_name, kinds);
    let mut permit = None;
    let read_bytes: usize = rows.iter().map(|(key, value)| key.len() + value.len()).sum();
    if read_bytes > LARGE_BYTES {
        drop(rows);
        let deadline = Instant::now() + MAX_PERMIT_WAIT;
        permit = Some(ruler.large_responses.acquire(tenant_name, Some(deadline)).await?);
        rows = rows::of_kinds(table, tenant_name, kinds);
    }
    note_list(ruler, read_bytes);
    // Only `Alerts` needs the compiled matchers of silences. Other requests load the rows as of the time `i64::MAX`,
    // when every silence has expired, so no matchers are compiled.
    let now_ms = if *request == RulerRequest::Alerts {
        ruler.clock.now_ms()
    } else {
        i64::MAX
    };
    let is_long = !rows.is_empty();
    let tenant = off_worker(is_long, || rows::load(rows, now_ms));
    let mut tenant = tenant.map_err(|error| ApiError::new(ErrorCode::Internal, error.to_string()))?;
    tenant.notifications.limits = ruler.notification_limits(tenant_name);
    let url = ruler.url_of(tenant_name);
    if let RulerRequest::Test { receiver } = request {
        // Release the permit first, so that a slow receiver doesn't hold up other reads.
        drop(permit);
        return Ok(RulerResponse::Tested(test(ruler, &tenant, &url, receiver).await?));
    }
    off_worker(is_long, || respond(ruler, tenant, &url, request))
}

fn respond(
    ruler: &Ruler,
    tenant: Tenant,
    url: &str,
    request: &RulerRequest,
) -> Result<RulerResponse, ApiError> {
    let notifications = &tenant.notifications;
    Ok(match request {
        RulerRequest::Rules | RulerRequest::RuleGroups => RulerResponse::Rules(loaded_groups(ruler, &tenant)),
        RulerRequest::Alerts => {
            let alerts = notifications
                .statuses(ruler.context(&tenant.config, url))
                .map(|status| DispatchedAlert {
                    alert: Arc::unwrap_or_clone(status.alert),
                    receivers: status.receivers,
                    silenced_by: status.silenced_by,
                    inhibited_by: status.inhibited_by,
                    deliveries: status.deliveries,
                    acknowledgement: status.acknowledgement,
                    next_escalation: status.next_escalation,
                    escalations: status.escalations,
                });
            RulerResponse::Alerts(alerts.collect())
        }
        RulerRequest::Silences => {
            let silences = notifications.silences.rows().iter();
            RulerResponse::Silences(
                silences
                    .map(|(id, silence)| (id.clone(), silence.clone()))
                    .collect(),
            )
        }
        RulerRequest::OnCall => RulerResponse::OnCall(on_call_state(&tenant, url)),
        RulerRequest::Calendar(hash) => {
            let person = person_of(&tenant, hash);
            RulerResponse::Calendar(person.map(|person| (person.clone(), on_call_state(&tenant, url))))
        }
        RulerRequest::Fragments => {
            RulerResponse::Fragments(listed(&tenant.fragments), tenant.config.fragment_problems.clone())
        }
        RulerRequest::Config => RulerResponse::Config(tenant.source.get(&()).cloned()),
        RulerRequest::ConfigWithRevision => RulerResponse::ConfigWithRevision(
            tenant.source.get(&()).cloned(),
            Some(tenant.config_revision().unwrap_or(0)),
        ),
        RulerRequest::Events => RulerResponse::Events(
            notifications
                .events
                .iter()
                .map(|(_, event)| event.clone())
                .collect(),
        ),
        _ => return Err(ApiError::new(ErrorCode::NotLeader, "a change is for the leader")),
    })
}

/// Whether a calendar link has this hash. Anybody can ask for a calendar, so this is checked before the configuration
/// is parsed.
fn has_link(table: &Table, tenant_name: &str, hash: &LinkHash) -> bool {
    let links = rows::load(
        rows::of_kinds(table, tenant_name, &[Kind::CalendarLink]),
        i64::MAX,
    );
    // If the rows can't be read, return `true`, so that the caller reads them again and reports the error.
    links.map_or(true, |tenant| person_of(&tenant, hash).is_some())
}

fn person_of<'a>(tenant: &'a Tenant, hash: &LinkHash) -> Option<&'a String> {
    Some(tenant.calendar_links.iter().find(|(_, known)| *known == hash)?.0)
}

fn on_call_state(tenant: &Tenant, url: &str) -> OnCallState {
    let overrides = tenant.notifications.overrides.iter();
    OnCallState {
        config: tenant.source.get(&()).map(|source| source.text.clone()),
        fragments: listed(&tenant.fragments),
        overrides: overrides.map(|(id, one)| (id.clone(), one.clone())).collect(),
        linked: tenant
            .calendar_links
            .iter()
            .map(|(person, _)| person.clone())
            .collect(),
        url: url.to_owned(),
    }
}

fn loaded_groups(ruler: &Ruler, tenant: &Tenant) -> Vec<LoadedGroup> {
    let groups = tenant.rules.iter();
    groups
        .map(|(name, group)| {
            let progress = tenant.progress.get(name).cloned().unwrap_or_default();
            let rules = (0..).zip(&group.rules).map(|(at, _)| {
                let (last_error, evaluation_us) =
                    progress.rules.get(at as usize).cloned().unwrap_or_default();
                let alerts = tenant
                    .active
                    .get(&(name.clone(), at))
                    .map(|alerts| alerts.to_vec())
                    .unwrap_or_default();
                LoadedRule {
                    last_error,
                    evaluation_us,
                    alerts,
                }
            });
            LoadedGroup {
                namespace: name.namespace.clone(),
                interval_ms: ruler.interval_ms(group),
                // Report 0 before a group's first evaluation, because `progress.last_tick_ms` then isn't the time of a
                // real evaluation.
                last_tick_ms: if progress.rules.is_empty() {
                    0
                } else {
                    progress.last_tick_ms
                },
                rules: rules.collect(),
                group: group.clone(),
            }
        })
        .collect()
}

/// Sends a harmless test notification to each integration of a receiver, or to those of the person who is on call for
/// that receiver.
async fn test(
    ruler: &Ruler,
    tenant: &Tenant,
    url: &Arc<str>,
    receiver: &str,
) -> Result<Vec<Tested>, ApiError> {
    let config = &*tenant.config;
    if !config.receivers.contains_key(receiver) {
        let known: Vec<&str> = config.receivers.keys().map(String::as_str).collect();
        let what = format!(
            "there is no receiver {receiver:?}; there are {}",
            known.join(", ")
        );
        return Err(ApiError::new(ErrorCode::NotFound, what));
    }
    let context = ruler.context(config, url);
    let integrations = config.integrations_at(receiver, &tenant.notifications.overrides, context.now_ms);
    let labels = Labels::from_pairs([("alertname", "QuorateTest"), ("severity", "none")]);
    let alert = Alert {
        labels: labels.map_err(|error| ApiError::new(ErrorCode::Internal, error.to_string()))?,
        annotations: Arc::new(
            [(
                "summary".to_owned(),
                "This is a test. Nothing is wrong.".to_owned(),
            )]
            .into(),
        ),
        starts_at_ms: context.now_ms,
        ends_at_ms: 0,
        updated_at_ms: context.now_ms,
        generator_url: url.clone(),
    };
    let tests = integrations.iter().map(async |integration| {
        let notification = Notifications::single(send::new_id(), receiver, alert.clone(), context);
        let outcome = send::once(ruler, config, integration, &notification, TEST_TIMEOUT).await;
        let error = match outcome.verdict {
            Verdict::Delivered => outcome.warning.map(|warning| format!("delivered, but {warning}")),
            Verdict::Later(why)
            | Verdict::RetryAfter(why, _)
            | Verdict::Unknown(why)
            | Verdict::Never(why) => Some(why),
        };
        Tested {
            integration: integration.kind().to_owned(),
            error,
        }
    });
    Ok(join_all(tests.collect::<Vec<_>>()).await)
}
