//! Determines which groups a read has to ask, and defines the order of attribute values.

use std::cmp::Ordering;
use std::collections::{BTreeMap, HashMap};

use quorate_api::{ApiError, Caller, ReadOptions};
use quorate_attribute::{Value, ValueRef, Window};
use quorate_cluster::table::Blob;
use quorate_proto::ErrorCode;
use quorate_raft_log::GroupId;
use quorate_read::TenantLimits;
use quorate_record_groups::{Placement, mismatch, past_ms, replies};
use quorate_records_api::Trace;
use quorate_runtime::{LARGE_BODY_BYTES, off_worker};
use quorate_span::TraceId;
use quorate_span_store::decode_spans;
use quorate_traceql::{MetricsQuery, Search, Step};

use crate::message::{ReadQuery, Response};
use crate::node::Node;

/// The traces that are read together take at most this much memory.
pub(crate) const SMALL_TRACES_BYTES: usize = 16 << 20;

pub(crate) fn decode_trace(spans: &[u8], omitted: u64) -> Result<Trace, ApiError> {
    let spans = off_worker(spans.len() >= LARGE_BODY_BYTES, || decode_spans(spans));
    let spans = spans.map_err(|error| ApiError::new(ErrorCode::Internal, error.to_string()))?;
    Ok(Trace {
        spans,
        omitted,
        lacks_archive: false,
    })
}

impl Node {
    /// Returns the parts of a trace, one from each group that may have spans of that trace.
    pub(crate) async fn parts(
        &self,
        caller: &Caller,
        id: TraceId,
        read: ReadOptions,
    ) -> Result<Vec<Trace>, ApiError> {
        let part = |response| match response {
            Response::Trace {
                spans: Blob(spans),
                omitted,
            } => decode_trace(&spans, omitted),
            Response::LocalTrace {
                spans: Blob(spans),
                omitted,
            } => Ok(Trace {
                lacks_archive: true,
                ..decode_trace(&spans, omitted)?
            }),
            _ => Err(mismatch()),
        };
        let responses = self.read_groups(caller, ReadQuery::Trace(id), read).await?;
        responses.into_iter().map(part).collect()
    }

    /// Returns the encoded parts of each trace, one from each group that may have its spans, within
    /// [`SMALL_TRACES_BYTES`] in total. A trace is left out unless all of its parts fit.
    pub(crate) async fn small_parts(
        &self,
        caller: &Caller,
        ids: &[TraceId],
        read: ReadOptions,
    ) -> Result<HashMap<TraceId, Vec<Blob>>, ApiError> {
        let mut asked: HashMap<TraceId, usize> = HashMap::new();
        let route = |placement: Placement| {
            let mut groups: BTreeMap<GroupId, Vec<TraceId>> = BTreeMap::new();
            for id in ids {
                for group in placement.groups_of(&caller.tenant, id.0) {
                    groups.entry(group).or_default().push(*id);
                    *asked.entry(*id).or_default() += 1;
                }
            }
            let share = SMALL_TRACES_BYTES / groups.len().max(1);
            let query = |(group, ids)| (group, ReadQuery::SmallTraces(ids, share));
            groups.into_iter().map(query).collect()
        };
        let responses = self.groups.read(caller, read, route).await?;
        let mut parts: HashMap<TraceId, Vec<Blob>> = HashMap::new();
        for (id, part) in replies!(responses, Response::SmallTraces).into_iter().flatten() {
            parts.entry(id).or_default().push(part);
        }
        parts.retain(|id, parts| asked.get(id) == Some(&parts.len()));
        Ok(parts)
    }

    /// Checks a query against the tenant's limits on the range and the step, sends it to the groups that it concerns,
    /// and returns their responses.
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
                // Check the step too, because a whole step is read however short the range is.
                if let Step::Nanoseconds(step_ns) = step {
                    limits.check_step(step_ns / 1_000_000)?;
                }
            }
            _ => {}
        }
        let route = |placement: Placement| match query {
            ReadQuery::Trace(id) | ReadQuery::TracePage(id, _) => {
                let groups = placement.groups_of(&caller.tenant, id.0);
                groups.map(|group| (group, query.clone())).collect()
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
