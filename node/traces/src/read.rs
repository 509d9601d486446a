//! Which groups a read concerns, and how their lists are merged.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use quorate_api::{ApiError, Caller, ReadOptions};
use quorate_raft_log::GroupId;
use quorate_read::TenantLimits;
use quorate_record_groups::Placement;
use quorate_records_api::{Listed, MAX_LISTED};
use quorate_runtime::{Clock as _, SystemClock};
use quorate_search::{MetricsQuery, Search, Step};
use quorate_span::{TraceId, Value, ValueRef, Window};

use crate::message::{ReadQuery, Response};
use crate::node::Node;

impl Node {
    /// The responses of the groups that the request concerns.
    pub(crate) async fn read_groups(
        &self,
        caller: &Caller,
        query: ReadQuery,
        options: ReadOptions,
    ) -> Result<Vec<Response>, ApiError> {
        let limits = TenantLimits::of(&*self.groups.services().view.known()?, &caller.tenant);
        match query {
            ReadQuery::Search(Search { window, .. })
            | ReadQuery::SearchWithReach(Search { window, .. })
            | ReadQuery::SearchPage(Search { window, .. }, _) => limits.check_range(|| past_ms(window))?,
            ReadQuery::Metrics(MetricsQuery {
                start_ns,
                end_ns,
                step,
                ..
            }) => {
                limits.check_range(|| past_ms(Window { start_ns, end_ns }))?;
                // A step is read whole, however short the range is.
                if let Step::Nanoseconds(step_ns) = step {
                    limits.check_step(step_ns / 1_000_000)?;
                }
            }
            _ => {}
        }
        let route = |placement: Placement| match query {
            ReadQuery::Trace(id) | ReadQuery::TracePage(id, _) => {
                vec![(placement.group_of(&caller.tenant, id.0), query)]
            }
            ReadQuery::SmallTraces(ids, max_bytes) => {
                let mut groups: BTreeMap<GroupId, Vec<TraceId>> = BTreeMap::new();
                for id in ids {
                    groups
                        .entry(placement.group_of(&caller.tenant, id.0))
                        .or_default()
                        .push(id);
                }
                let share = max_bytes / groups.len().max(1);
                let query = |(group, ids)| (group, ReadQuery::SmallTraces(ids, share));
                groups.into_iter().map(query).collect()
            }
            _ => placement.groups().map(|group| (group, query.clone())).collect(),
        };
        self.groups.read(caller, options, route).await
    }
}

/// The length of the part of a window that has passed: a search without an end asks for everything until now.
fn past_ms(window: Window) -> i64 {
    let [start_ms, end_ms] = [window.start_ns, window.end_ns].map(|ns| (ns / 1_000_000) as i64);
    end_ms.min(SystemClock.now_ms()) - start_ms
}

/// The distinct entries of all lists.
pub(crate) fn merge_lists<T>(lists: Vec<Listed<T>>, order: impl Fn(&T, &T) -> Ordering) -> Listed<T> {
    let is_incomplete = lists.iter().any(|list| list.is_incomplete);
    let mut entries: Vec<T> = lists.into_iter().flat_map(|list| list.entries).collect();
    entries.sort_by(&order);
    entries.dedup_by(|left, right| order(left, right).is_eq());
    let is_incomplete = is_incomplete || entries.len() > MAX_LISTED;
    entries.truncate(MAX_LISTED);
    Listed {
        entries,
        is_incomplete,
    }
}

/// A total order of strings, booleans and numbers: by type, then by value.
pub(crate) fn order_values(left: &Value, right: &Value) -> Ordering {
    let rank = |value: &Value| match value {
        Value::Text(_) => 0,
        Value::Bool(_) => 1,
        Value::Int(_) => 2,
        _ => 3,
    };
    rank(left).cmp(&rank(right)).then_with(|| match (left, right) {
        (Value::Float(left), Value::Float(right)) => left.total_cmp(right),
        _ => ValueRef::from(left)
            .compare(right.into())
            .unwrap_or(Ordering::Equal),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merged_lists_are_distinct_and_say_when_they_are_cut() {
        let list = |from, to: usize| Listed {
            entries: Vec::from_iter(from..to),
            is_incomplete: false,
        };
        let whole = merge_lists(vec![list(5, MAX_LISTED), list(0, 10)], Ord::cmp);
        assert_eq!(whole, list(0, MAX_LISTED));
        let cut = merge_lists(vec![list(5, MAX_LISTED + 1), list(0, 10)], Ord::cmp);
        assert_eq!((cut.entries, cut.is_incomplete), (whole.entries, true));
    }
}
