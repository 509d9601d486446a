//! Which groups a read concerns, and how their values are ordered.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use quorate_api::{ApiError, Caller, ReadOptions};
use quorate_raft_log::GroupId;
use quorate_read::TenantLimits;
use quorate_record_groups::{Placement, past_ms};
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
