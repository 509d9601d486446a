//! Loads the *reads* of a tenant: the records, stored by all nodes, of which metrics the tenant's queries have read. It
//! also works out the period for which those records are complete.

use std::collections::{BTreeMap, HashMap};

use quorate_api::{ApiError, Caller, InstantParams, RawParams, RawScope, USAGE_TENANT};
use quorate_proto::ErrorCode;
use quorate_query::{Value, parse_selector};
use quorate_read::Read;

use super::observer::{INTERVAL, LAST_READ, OBSERVED_SINCE, from_labels};
use super::run::{AdviceRun, COMPLETE, DAY_MS, quoted, show_second};

/// A read marks its metric as used for at least this long, whatever history is asked for. So a metric that only a
/// monthly report reads isn't proposed for dropping.
const MIN_LOOKBACK_MS: i64 = 32 * DAY_MS;
/// A node that has stored nothing for this long may be serving reads that are not recorded.
const STALE_AFTER_MS: i64 = 2 * INTERVAL.as_millis() as i64;

/// The reads of a tenant on all nodes.
pub(super) struct Observed {
    /// The period in which no read is missing. Some reads before and after it may be known too.
    pub period: Period,
    /// The time at which each metric or selector was last read.
    pub reads: HashMap<Read, i64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Period {
    pub since_ms: i64,
    pub until_ms: i64,
}

impl Observed {
    /// Loads the tenant's stored reads. The periods are loaded before the reads, because nodes store them in the
    /// opposite order. So every read within a loaded period is loaded too.
    pub(super) async fn read(run: &AdviceRun<'_>) -> Result<Observed, ApiError> {
        let internal = |what: String| ApiError::new(ErrorCode::Internal, what);
        // The details of an error are hidden, because they could name the metrics of other tenants.
        let hidden = |error: ApiError| {
            ApiError::new(
                error.code,
                format!("the stored reads can't be read ({:?})", error.code),
            )
        };
        let context = run.context;
        let now_ms = run.now_ms;
        let lookback_ms = MIN_LOOKBACK_MS.max(run.params.history_ms + DAY_MS);
        let caller = Caller {
            tenant: USAGE_TENANT.into(),
            deadline: run.caller.deadline,
        };
        let params = RawParams {
            matchers: vec![parse_selector(OBSERVED_SINCE).map_err(|error| internal(error.to_string()))?],
            start_ms: now_ms - lookback_ms + 1,
            end_ms: now_ms,
            scope: RawScope::All,
            read: COMPLETE,
        };
        let stored = context.query.raw(caller.clone(), params).await.map_err(hidden)?;
        let periods = stored.value.iter().filter_map(|series| {
            let times = &series.samples.timestamps;
            let values = &series.samples.values;
            let period = Period {
                // The period begins no earlier than the first sample, because the reads before that sample have expired
                // or are beyond the lookback.
                since_ms: (*values.last()? as i64).max(*times.first()?),
                until_ms: *times.last()?,
            };
            Some((series.labels.get("node")?.parse().ok()?, period))
        });
        let members: Vec<u64> = context.peers.nodes().iter().map(|node| node.id).collect();
        let period = common(&periods.collect(), &members, now_ms);
        let mut period = period.map_err(|what| ApiError::new(ErrorCode::NotFound, what))?;

        let tenant = quoted(&run.caller.tenant);
        let params = InstantParams {
            query: format!(
                "max by (kind, text) (last_over_time({LAST_READ}{{tenant={tenant}}}[{lookback_ms}ms]))"
            ),
            time_ms: now_ms,
            lookback_ms: None,
            read: COMPLETE,
        };
        let Value::Vector(samples) = context.query.instant(caller, params).await.map_err(hidden)?.value
        else {
            return Err(internal("the stored reads are no vector".to_owned()));
        };
        let reads = samples.iter().map(|sample| {
            let label = |name| sample.labels.get(name).unwrap_or_default();
            (from_labels(label("kind"), label("text")), sample.value as i64)
        });
        let reads: HashMap<Read, i64> = reads.collect();
        period.since_ms = period
            .since_ms
            .max(*reads.get(&Read::Unknown).unwrap_or(&i64::MIN));
        Ok(Observed { period, reads })
    }
}

/// Returns the period in which the reads of every node were recorded. Fails if a member has never stored its reads, or
/// hasn't done so lately.
fn common(periods: &BTreeMap<u64, Period>, members: &[u64], now_ms: i64) -> Result<Period, String> {
    let mut common = Period {
        since_ms: 0,
        until_ms: now_ms,
    };
    for node in members {
        let advice = "it must be running, with an own_metrics_interval above 0";
        let period = periods.get(node);
        let period = period.ok_or_else(|| format!("node {node} has not stored its reads yet; {advice}"))?;
        if now_ms - period.until_ms > STALE_AFTER_MS {
            let last = show_second(period.until_ms);
            return Err(format!(
                "node {node} has not stored its reads since {last}; {advice}"
            ));
        }
        common.since_ms = common.since_ms.max(period.since_ms);
        common.until_ms = common.until_ms.min(period.until_ms);
    }
    // A removed node may have lost its last reads. The other nodes normally restart their own periods when a node
    // leaves, but they don't notice a node that joined and left between two of their writes. So the period begins only
    // when the removed node's last write has become stale.
    for (_, removed) in periods.iter().filter(|(node, _)| !members.contains(node)) {
        common.since_ms = common.since_ms.max(now_ms.min(removed.until_ms + STALE_AFTER_MS));
    }
    Ok(common)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_time_in_which_every_node_was_observed_counts() {
        let period = |since_ms, until_ms| Period { since_ms, until_ms };
        let now_ms = 10 * STALE_AFTER_MS;
        let mut periods = BTreeMap::from([(1, period(5, now_ms - 9)), (2, period(7, now_ms - 3))]);
        assert_eq!(common(&periods, &[1, 2], now_ms), Ok(period(7, now_ms - 9)));
        let unknown = common(&periods, &[1, 2, 3], now_ms).unwrap_err();
        assert!(unknown.starts_with("node 3 has not stored its reads yet"));
        periods.insert(3, period(0, STALE_AFTER_MS));
        let stale = common(&periods, &[1, 2, 3], now_ms).unwrap_err();
        assert!(stale.starts_with("node 3 has not stored its reads since 1970"));
        let removed = common(&periods, &[1, 2], now_ms);
        assert_eq!(removed, Ok(period(2 * STALE_AFTER_MS, now_ms - 9)));
    }
}
