//! Counts a tenant's alerts. Every open page of the web UI polls the counts every few seconds. Responses are cached, so
//! that during an alert storm the alerts aren't counted again for each page.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_alerting::notify::DeliveryState;
use quorate_api::ApiError;
use quorate_ruler_api::{
    AlertCounts, DispatchedAlert, FailingReceiver, LoadedGroup, Severity, SeverityCount,
};
use tokio::time::Instant;

/// The maximum number of severities, and of failing receivers, that are listed.
const MAX_LISTED: usize = 20;
/// The maximum length of a severity's name as it is shown, in characters.
const MAX_SEVERITY: usize = 64;
/// A response is cached for this many times as long as it took to compute, but at most for [`MAX_REUSE`].
const REUSE_FACTOR: u32 = 10;
const MAX_REUSE: Duration = Duration::from_secs(5);
/// A rule group is late once the time since its last evaluation exceeds the sum of two intervals, the duration of that
/// evaluation, and this grace period.
const GRACE_MS: i64 = 60_000;

/// A response and its expiry time. Whoever computes the response holds the lock.
type CacheEntry = Arc<tokio::sync::Mutex<Option<(AlertCounts, Instant)>>>;

/// The last counts of each tenant.
#[derive(Default)]
pub(crate) struct CountsCache(Mutex<HashMap<Arc<str>, CacheEntry>>);

impl CountsCache {
    /// Returns the last counts if they are recent enough, and otherwise the result of `fresh`.
    pub(crate) async fn get(
        &self,
        tenant: &Arc<str>,
        fresh: impl Future<Output = Result<AlertCounts, ApiError>>,
    ) -> Result<AlertCounts, ApiError> {
        let is_recent = |(_, until): &&(AlertCounts, Instant)| Instant::now() < *until;
        let cached = {
            let mut entries = self.0.lock();
            entries.retain(|_, cached| {
                Arc::strong_count(cached) > 1
                    || cached
                        .try_lock()
                        .is_ok_and(|last| last.as_ref().filter(is_recent).is_some())
            });
            entries.entry(tenant.clone()).or_default().clone()
        };
        let mut last = cached.lock().await;
        if let Some((counts, _)) = last.as_ref().filter(is_recent) {
            return Ok(counts.clone());
        }
        let began = Instant::now();
        let counts = fresh.await?;
        *last = Some((
            counts.clone(),
            Instant::now() + MAX_REUSE.min(began.elapsed() * REUSE_FACTOR),
        ));
        Ok(counts)
    }

    /// Drops the cached counts of a tenant after a change, because the user who made the change expects to see it at
    /// once.
    pub(crate) fn forget(&self, tenant: &str) {
        self.0.lock().remove(tenant);
    }
}

pub(crate) fn count(alerts: &[DispatchedAlert], groups: &[LoadedGroup], now_ms: i64) -> AlertCounts {
    let rules = || groups.iter().flat_map(|group| &group.rules);
    let mut counts = AlertCounts {
        failing_receivers: failing_receivers(alerts),
        rules: rules().count(),
        failing_rules: rules().filter(|rule| !rule.last_error.is_empty()).count(),
        ..AlertCounts::default()
    };
    for group in groups {
        let sound = group
            .rules
            .iter()
            .filter(|rule| rule.last_error.is_empty())
            .count();
        if group.last_tick_ms == 0 {
            counts.new_rules += sound;
        } else if is_late(group, now_ms) {
            counts.late_rules += sound;
        }
    }
    let mut severities: BTreeMap<(Severity, String), (usize, usize)> = BTreeMap::new();
    for routed in alerts {
        let rank = Severity::of(&routed.alert.labels);
        if rank == Severity::Expected {
            continue;
        }
        let unhandled = usize::from(!routed.is_suppressed() && routed.acknowledgement.is_none());
        counts.firing += 1;
        counts.unhandled += unhandled;
        counts.suppressed += usize::from(routed.is_suppressed());
        if rank == Severity::Critical {
            counts.critical += 1;
            counts.unhandled_critical += unhandled;
        }
        let name = routed.alert.labels.get("severity").unwrap_or_default().chars();
        let name = name.take(MAX_SEVERITY).flat_map(char::to_lowercase).collect();
        let (all, open) = severities.entry((rank, name)).or_default();
        *all += 1;
        *open += unhandled;
    }
    counts.acknowledged = counts.firing - counts.unhandled - counts.suppressed;
    let listed = severities.into_iter().take(MAX_LISTED);
    let listed = listed.map(|((_, severity), (firing, unhandled))| SeverityCount {
        severity,
        firing,
        unhandled,
    });
    counts.severities = listed.collect();
    counts
}

fn is_late(group: &LoadedGroup, now_ms: i64) -> bool {
    let took_ms = group
        .rules
        .iter()
        .map(|rule| i64::try_from(rule.evaluation_us / 1_000).unwrap_or(i64::MAX));
    let allowed_ms = took_ms
        .chain([group.interval_ms; 2])
        .fold(GRACE_MS, i64::saturating_add);
    now_ms.saturating_sub(group.last_tick_ms) > allowed_ms
}

fn failing_receivers(alerts: &[DispatchedAlert]) -> Vec<FailingReceiver> {
    let mut failing: BTreeMap<(&str, &str), (usize, &str)> = BTreeMap::new();
    let deliveries = alerts.iter().flat_map(|routed| &routed.deliveries);
    for delivery in deliveries.filter(|delivery| delivery.state == DeliveryState::Retrying) {
        let key = (delivery.receiver.as_str(), delivery.integration.as_str());
        failing.entry(key).or_insert((0, &delivery.detail)).0 += 1;
    }
    let listed = failing.into_iter().take(MAX_LISTED);
    let listed = listed.map(|((receiver, integration), (alerts, error))| FailingReceiver {
        receiver: receiver.to_owned(),
        integration: integration.to_owned(),
        alerts,
        last_error: error.to_owned(),
    });
    listed.collect()
}

#[cfg(test)]
mod tests {
    use quorate_alerting::notify::{Acknowledgement, Alert, Delivery};
    use quorate_alerting::rules::RuleGroup;
    use quorate_ruler_api::LoadedRule;
    use quorate_series::Labels;
    use tokio::time::sleep;

    use super::*;

    fn alert(severity: &str) -> DispatchedAlert {
        DispatchedAlert {
            escalations: Vec::new(),
            alert: Alert {
                labels: Labels::from_pairs([("severity", severity)]).unwrap(),
                annotations: Arc::default(),
                starts_at_ms: 1,
                ends_at_ms: 0,
                updated_at_ms: 1,
                generator_url: "".into(),
            },
            receivers: Vec::new(),
            silenced_by: Vec::new(),
            inhibited_by: None,
            deliveries: Vec::new(),
            acknowledgement: None,
            next_escalation: None,
        }
    }

    #[test]
    fn each_alert_counts_once_and_the_lists_are_bounded() {
        let mut alerts = ["none", "critical", "Critical", "page", "warning"]
            .map(alert)
            .to_vec();
        alerts.extend((0..100).map(|number| alert(&number.to_string())));
        alerts[0].deliveries.push(Delivery {
            receiver: "ops".into(),
            integration: "slack".into(),
            state: DeliveryState::Retrying,
            detail: "503".into(),
            at_ms: 0,
            muted_by: Vec::new(),
        });
        for routed in &mut alerts[2..4] {
            let by = "ana".into();
            let comment = String::new();
            routed.acknowledgement = Some(Arc::new(Acknowledgement {
                by,
                at_ms: 1,
                comment,
                expires_at_ms: None,
            }));
        }
        alerts[3].inhibited_by = Some(1);
        let counts = count(&alerts, &[], 0);
        assert_eq!(
            [
                counts.firing,
                counts.unhandled,
                counts.acknowledged,
                counts.suppressed
            ],
            [104, 102, 1, 1]
        );
        assert_eq!(
            [
                counts.critical,
                counts.unhandled_critical,
                counts.severities.len()
            ],
            [3, 1, MAX_LISTED]
        );
        let first = counts.severities[..3]
            .iter()
            .map(|one| (one.severity.as_str(), one.firing, one.unhandled));
        assert!(first.eq([("critical", 2, 1), ("page", 1, 0), ("warning", 1, 1)]));
        assert_eq!(counts.failing_receivers[0].last_error, "503");
    }

    #[test]
    fn rules_that_are_not_evaluated_count_as_new_or_late() {
        let groups = [0, 1_000, 1_001].map(|last_tick_ms| LoadedGroup {
            namespace: String::new(),
            group: RuleGroup::default(),
            interval_ms: 10_000,
            last_tick_ms,
            rules: vec![LoadedRule::default()],
        });
        let counts = count(&[], &groups, 1_001 + 20_000 + GRACE_MS);
        assert_eq!([counts.rules, counts.new_rules, counts.late_rules], [3, 1, 1]);
    }

    #[tokio::test(start_paused = true)]
    async fn slow_counts_are_shared_for_a_while_or_until_a_change() {
        let cache = CountsCache::default();
        let tenant = Arc::from("t");
        let get = async |firing| {
            let fresh = async {
                sleep(Duration::from_secs(1)).await;
                Ok(AlertCounts {
                    firing,
                    ..AlertCounts::default()
                })
            };
            cache.get(&tenant, fresh).await.unwrap().firing
        };
        assert_eq!(tokio::join!(get(1), get(2)), (1, 1));
        sleep(MAX_REUSE).await;
        assert_eq!((get(3).await, get(4).await), (3, 3));
        cache.forget("t");
        assert_eq!(get(5).await, 5);
    }
}
