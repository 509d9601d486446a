//! Reads: one replica of each group answers, and the node that was asked merges the answers.

use std::cmp::Ordering;
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use futures_util::future::try_join_all;
use parking_lot::Mutex;
use quorate_api::{ApiError, Caller, ReadLevel, ReadOptions};
use quorate_fault::mutant;
use quorate_proto::ErrorCode;
use quorate_raft_log::GroupId;
use quorate_records_api::{Listed, MAX_LISTED};
use quorate_span::{TraceId, Value, ValueRef};
use tokio::sync::{AcquireError, OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;

use crate::answer::answer;
use crate::kind::store_of;
use crate::message::{Question, Read, Request, Response};
use crate::node::{Node, blocking};
use crate::placement::Placement;

/// A replica that hasn't caught up after this time gives way to another.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);
/// All replicas are asked again for this long, which covers an election.
const PATIENCE: Duration = Duration::from_secs(3);
const RETRY: Duration = Duration::from_millis(100);
/// A search gets this share of the time that is left, so that what it has found can still be sent.
const SEARCH_SHARE: f64 = 0.8;

pub(crate) struct Reads {
    node: Arc<Node>,
    /// Spans have slots of their own, so that searches don't delay PromQL.
    slots: Arc<Semaphore>,
    /// Half of them for each tenant that reads at the moment.
    shares: Mutex<HashMap<String, Weak<Semaphore>>>,
}

impl Reads {
    pub(crate) fn new(node: Arc<Node>) -> Reads {
        let slots = Arc::new(Semaphore::new(
            node.parts.config.traces.max_concurrent_reads as usize,
        ));
        Reads {
            node,
            slots,
            shares: Mutex::default(),
        }
    }

    /// Waits for a slot. One tenant can't take them all.
    async fn slot(&self, tenant: &str) -> Result<[OwnedSemaphorePermit; 2], AcquireError> {
        let share = {
            let mut shares = self.shares.lock();
            shares.retain(|_, share| share.strong_count() > 0);
            shares.get(tenant).and_then(Weak::upgrade).unwrap_or_else(|| {
                let slots = self.node.parts.config.traces.max_concurrent_reads.div_ceil(2);
                let share = Arc::new(Semaphore::new(slots as usize));
                shares.insert(tenant.to_owned(), Arc::downgrade(&share));
                share
            })
        };
        Ok([
            share.acquire_owned().await?,
            self.slots.clone().acquire_owned().await?,
        ])
    }

    /// A linearizable read meets every bound on staleness too.
    fn is_linearizable(&self, options: ReadOptions) -> bool {
        options.level.unwrap_or(self.node.parts.config.read.level) != ReadLevel::Local
    }

    /// `None` if the cluster has never stored a span.
    pub(crate) async fn placement(
        &self,
        is_linearizable: bool,
        deadline: Instant,
    ) -> Result<Option<Placement>, ApiError> {
        let parts = &self.node.parts;
        let mut placement = Placement::read(&parts.view.known()?.documents)?;
        if placement.is_none() && is_linearizable {
            placement = Placement::read(&*parts.documents.latest().await?)?;
        }
        if let Some(placement) = placement {
            self.node.founded(placement, deadline).await?;
        }
        Ok(placement)
    }

    /// The answers of the groups that the question concerns.
    pub(crate) async fn ask(
        &self,
        caller: &Caller,
        question: Question,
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
            .min(Instant::now() + self.node.parts.config.read.timeout);
        let Some(placement) = self.placement(is_linearizable, deadline).await? else {
            return Ok(Vec::new());
        };
        let questions: Vec<(GroupId, Question)> = match question {
            Question::Trace(id) => vec![(placement.group_of(&caller.tenant, id), question)],
            Question::SmallTraces(ids, max_bytes) => {
                let mut groups: BTreeMap<GroupId, Vec<TraceId>> = BTreeMap::new();
                for id in ids {
                    groups
                        .entry(placement.group_of(&caller.tenant, id))
                        .or_default()
                        .push(id);
                }
                let share = max_bytes / groups.len().max(1);
                let question = |(group, ids)| (group, Question::SmallTraces(ids, share));
                groups.into_iter().map(question).collect()
            }
            _ => placement
                .groups()
                .map(|group| (group, question.clone()))
                .collect(),
        };
        let asked = questions.into_iter().map(|(group, question)| async move {
            let read = Read {
                tenant: caller.tenant.to_string(),
                question,
                is_linearizable,
                timeout_ms: 0,
            };
            self.ask_group(group, &read, deadline).await
        });
        try_join_all(asked).await
    }

    /// Asks the local replica, and then the others. One that fails gives way to the next, and damaged ones are last.
    async fn ask_group(&self, group: GroupId, read: &Read, deadline: Instant) -> Result<Response, ApiError> {
        let (client, peers) = (self.node.client(group), &self.node.parts.peers);
        let give_up_at = deadline.min(Instant::now() + PATIENCE);
        let timed = || {
            let left = deadline.saturating_duration_since(Instant::now());
            let timeout_ms = u64::try_from(left.as_millis()).unwrap_or(u64::MAX);
            Read {
                timeout_ms,
                ..read.clone()
            }
        };
        loop {
            let mut others = client.network().holders();
            others.retain(|node| peers.reachable(*node));
            // Nodes without a replica begin with different ones.
            let first = (peers.own() as usize).checked_rem(others.len()).unwrap_or(0);
            others.rotate_left(first);
            let view = self.node.parts.view.known()?;
            others.insert(0, peers.own());
            others.sort_by_key(|node| view.is_damaged(group, *node));
            let mut outcome = Err(ApiError::new(ErrorCode::NoLeader, "no replica was asked"));
            for (asked, node) in others.into_iter().enumerate() {
                match &outcome {
                    Err(error) if error.code.retryable() && (asked == 0 || Instant::now() < deadline) => {}
                    _ => break,
                }
                if node == peers.own() {
                    outcome = self.here(group, timed()).await;
                    continue;
                }
                let answered = client
                    .call_node(node, &Request::Read(timed()), deadline.into())
                    .await;
                outcome = answered.map_err(|refused| refused.error);
            }
            match outcome {
                Err(error) if error.code.retryable() && Instant::now() + RETRY < give_up_at => {}
                outcome => return outcome.map_err(|error| self.node.explained(group, error)),
            }
            tokio::time::sleep(RETRY).await;
        }
    }

    /// Answers from the replica of this node.
    pub(crate) async fn here(&self, group: GroupId, read: Read) -> Result<Response, ApiError> {
        let parts = &self.node.parts;
        let (began, timeout) = (Instant::now(), Duration::from_millis(read.timeout_ms));
        let replica = parts
            .replicas
            .get(group)
            .filter(|replica| replica.answers_stale_reads());
        let Some((store, replica)) = replica.and_then(|replica| Some((store_of(&replica)?, replica))) else {
            let what = format!(
                "no replica of {} can be reached; retry",
                parts.replicas.describe(group)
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
        let slot = tokio::time::timeout_at(stop_at.into(), self.slot(&read.tenant)).await;
        let slot = slot.map_err(|_| {
            let (own, most) = (parts.peers.own(), parts.config.traces.max_concurrent_reads);
            let what =
                format!("node {own} is busy with other reads; a tenant gets half of traces.max_concurrent_reads={most}");
            ApiError::new(ErrorCode::Overloaded, what)
        })?;
        parts.memory.check()?;
        let canceled = CancellationToken::new();
        let _cancels_when_dropped = canceled.clone().drop_guard();
        let stop = Arc::new(move || canceled.is_cancelled() || Instant::now() >= stop_at);
        let (lease, refusal) = (
            parts.query_memory.lease_for_part(stop_at),
            Arc::new(OnceLock::new()),
        );
        let (_ends_wait_when_dropped, refused) = (lease.cancel_on_drop(), refusal.clone());
        let reserve = move |bytes| lease.grow_to(bytes).map_err(|error| refused.set(error)).is_ok();
        let query_bytes = parts.config.read.memory_bytes_per_query(parts.memory.bytes());
        let answered = blocking(move || {
            let _slot = slot;
            let answered = answer(
                &store.reader(&read.tenant, stop).reserving(reserve),
                &read.question,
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
