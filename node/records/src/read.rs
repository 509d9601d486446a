//! Reads: one replica of each group responds, and the node that was asked merges the responses.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::future::ready;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use futures_util::future::try_join_all;
use quorate_api::{ApiError, Caller, ReadLevel, ReadOptions};
use quorate_fault::mutant;
use quorate_metrics::Metrics;
use quorate_proto::ErrorCode;
use quorate_raft_log::GroupId;
use quorate_read::{GroupRead, Holders, ReadKind, Target, TenantLimits};
use quorate_records_api::{Listed, MAX_LISTED};
use quorate_runtime::{Bound, Clock as _, FairQueue, QueueOptions, SystemClock};
use quorate_search::{MetricsQuery, Search};
use quorate_span::{TraceId, Value, ValueRef, Window};
use tokio_util::sync::CancellationToken;

use crate::execute::execute;
use crate::kind::store_of;
use crate::message::{Read, ReadQuery, Request, Response};
use crate::node::{Node, blocking};
use crate::placement::Placement;

/// A replica that hasn't caught up after this time gives way to another.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);
/// A search gets this share of the time that is left, so that what it has found can still be sent.
const SEARCH_SHARE: f64 = 0.8;

pub(crate) struct Reads {
    node: Arc<Node>,
    /// The requests of clients to this node. Only `max_concurrent_queries` makes them wait.
    requests: FairQueue,
    /// The reads of this node's replicas. They have permits of their own, so that searches don't delay PromQL.
    replica_reads: FairQueue,
}

impl Reads {
    pub(crate) fn new(node: Arc<Node>, metrics: &Metrics) -> Reads {
        let permits = node.services.config.traces.max_concurrent_reads as usize;
        let options = |name, requests| QueueOptions {
            max_waiting_per_tenant: node.services.max_waiting_per_tenant,
            ..QueueOptions::new(name, requests)
        };
        let requests = FairQueue::new(options("trace_requests", "requests for traces"));
        let replica_reads = FairQueue::new(QueueOptions {
            max_running: Bound::set_by("traces.max_concurrent_reads", permits),
            max_running_per_tenant: Bound::set_by("half of traces.max_concurrent_reads", permits.div_ceil(2)),
            ..options("span_reads", "reads of spans")
        });
        metrics.observe_queues([&requests, &replica_reads]);
        Reads {
            node,
            requests,
            replica_reads,
        }
    }

    /// A linearizable read meets every bound on staleness too.
    fn is_linearizable(&self, options: ReadOptions) -> bool {
        options.level.unwrap_or(self.node.services.config.read.level) != ReadLevel::Local
    }

    /// `None` if the cluster has never stored a span.
    pub(crate) async fn placement(
        &self,
        is_linearizable: bool,
        deadline: Instant,
    ) -> Result<Option<Placement>, ApiError> {
        let services = &self.node.services;
        let mut placement = Placement::read(&services.view.known()?.documents)?;
        if placement.is_none() && is_linearizable {
            placement = Placement::read(&*services.documents.latest().await?)?;
        }
        if let Some(placement) = placement {
            self.node.bootstrapped(placement, deadline).await?;
        }
        Ok(placement)
    }

    /// The responses of the groups that the request concerns.
    pub(crate) async fn read_groups(
        &self,
        caller: &Caller,
        query: ReadQuery,
        options: ReadOptions,
    ) -> Result<Vec<Response>, ApiError> {
        if options.partial_response {
            return Err(ApiError::new(
                ErrorCode::BadData,
                "reads of traces don't support partial_response; leave it out",
            ));
        }
        let is_linearizable = self.is_linearizable(options);
        let deadline = caller
            .deadline
            .min(Instant::now() + self.node.services.config.read.timeout);
        let limits = TenantLimits::of(&*self.node.services.view.known()?, &caller.tenant);
        match query {
            ReadQuery::Search(Search { window, .. })
            | ReadQuery::SearchWithReach(Search { window, .. })
            | ReadQuery::SearchPage(Search { window, .. }, _) => limits.check_range(|| past_ms(window))?,
            ReadQuery::Metrics(MetricsQuery { start_ns, end_ns, .. }) => {
                limits.check_range(|| past_ms(Window { start_ns, end_ns }))?;
            }
            _ => {}
        }
        let _permit =
            TenantLimits::slot(&self.node.services.view, &self.requests, &caller.tenant, deadline).await?;
        let Some(placement) = self.placement(is_linearizable, deadline).await? else {
            return Ok(Vec::new());
        };
        let queries: Vec<(GroupId, ReadQuery)> = match query {
            ReadQuery::Trace(id) | ReadQuery::TracePage(id, _) => {
                vec![(placement.group_of(&caller.tenant, id), query)]
            }
            ReadQuery::SmallTraces(ids, max_bytes) => {
                let mut groups: BTreeMap<GroupId, Vec<TraceId>> = BTreeMap::new();
                for id in ids {
                    groups
                        .entry(placement.group_of(&caller.tenant, id))
                        .or_default()
                        .push(id);
                }
                let share = max_bytes / groups.len().max(1);
                let query = |(group, ids)| (group, ReadQuery::SmallTraces(ids, share));
                groups.into_iter().map(query).collect()
            }
            _ => placement.groups().map(|group| (group, query.clone())).collect(),
        };
        let requests = queries.into_iter().map(|(group, query)| async move {
            let read = Read {
                tenant: caller.tenant.to_string(),
                query,
                is_linearizable,
                timeout_ms: 0,
            };
            self.read_group(group, &read, deadline).await
        });
        try_join_all(requests).await
    }

    /// Reads a group at the replicas that the router chooses.
    async fn read_group(&self, group: GroupId, read: &Read, deadline: Instant) -> Result<Response, ApiError> {
        let (client, services) = (&self.node.client(group), &self.node.services);
        let holders = || {
            let mut holders = Holders::of(&*services.view.known()?, group, &services.peers)?;
            // During an election all other replicas fail, and a frozen leader would then hold the read until its deadline.
            holders.retain(|node| !services.peers.is_unresponsive(node));
            Ok(holders)
        };
        let read_at = |target: Target| async move {
            let left = deadline.saturating_duration_since(Instant::now());
            let read = Read {
                timeout_ms: u64::try_from(left.as_millis()).unwrap_or(u64::MAX),
                ..read.clone()
            };
            if target.node == services.peers.own() {
                return self.here(group, read).await;
            }
            let response = client
                .call_node(target.node, &Request::Read(read), deadline.into())
                .await;
            response.map_err(|refused| refused.error)
        };
        let routed = GroupRead {
            group,
            kind: match read.query {
                ReadQuery::Trace(_) | ReadQuery::TracePage(..) | ReadQuery::SmallTraces(..) => {
                    ReadKind::Trace
                }
                _ => ReadKind::Search,
            },
            deadline: deadline.into(),
        };
        let response = services
            .router
            .read(routed, holders, || ready(false), read_at)
            .await;
        response.map_err(|error| self.node.explained(group, error))
    }

    /// Reads from the replica of this node.
    pub(crate) async fn here(&self, group: GroupId, read: Read) -> Result<Response, ApiError> {
        let services = &self.node.services;
        let (began, timeout) = (Instant::now(), Duration::from_millis(read.timeout_ms));
        let replica = services
            .replicas
            .get(group)
            .filter(|replica| replica.serves_stale_reads());
        let Some((store, replica)) = replica.and_then(|replica| Some((store_of(&replica)?, replica))) else {
            let what = format!(
                "no replica of {} can be reached; retry",
                services.replicas.describe(group)
            );
            return Err(ApiError::new(ErrorCode::NoLeader, what));
        };
        if read.is_linearizable && !mutant!("spans_read_without_read_index") {
            let named = |error: ApiError| {
                ApiError::new(error.code, format!("{}: {}", replica.describe(), error.message))
            };
            replica
                .catch_up(CATCH_UP_TIMEOUT.min(timeout))
                .await
                .map_err(named)?;
        }
        drop(replica);
        let stop_at = began + timeout.mul_f64(SEARCH_SHARE);
        let permit = self
            .replica_reads
            .acquire(&read.tenant, Some(stop_at.into()))
            .await?;
        services.memory.check()?;
        let canceled = CancellationToken::new();
        let _cancels_when_dropped = canceled.clone().drop_guard();
        let stop = Arc::new(move || canceled.is_cancelled() || Instant::now() >= stop_at);
        let (lease, refusal) = (
            services.query_memory.lease_for_part(&read.tenant, stop_at),
            Arc::new(OnceLock::new()),
        );
        let (_ends_wait_when_dropped, refused) = (lease.cancel_on_drop(), refusal.clone());
        let reserve = move |bytes| lease.grow_to(bytes).map_err(|error| refused.set(error)).is_ok();
        let query_bytes = services
            .config
            .read
            .memory_bytes_per_query(services.memory.bytes());
        let answered = blocking(move || {
            let _permit = permit;
            let answered = execute(
                &store.reader(&read.tenant, stop).reserving(reserve),
                &read.query,
                query_bytes,
            );
            // A search takes the refusal for the end of its time.
            refusal.get().cloned().map_or(answered, Err)
        })
        .await?;
        if answered
            .as_ref()
            .is_err_and(|error| error.code == ErrorCode::Internal)
        {
            self.node.metrics.read_failures.inc();
        }
        answered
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
