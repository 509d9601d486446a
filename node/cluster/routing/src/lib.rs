//! Chooses a replica for each read of a shard or record group, tries the next when one fails, and hedges slow reads.

mod attempt;
mod hedging;
mod holders;
#[cfg(test)]
mod tests;

use std::time::Duration;

use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;
use quorate_api::ApiError;
use quorate_backoff::Backoff;
use quorate_proto::ErrorCode;
use quorate_ring::balance::{BackoffOptions, Balancer, Pick, Strategy};
use tokio::time::Instant;

use attempt::Attempt;
pub use attempt::Target;
use hedging::Hedging;
pub use hedging::ReadKind;
pub use holders::Holders;
pub use holders::{is_preferred, serves};

/// How long a read is retried while nodes disagree on where its shard is, because they learn of a move at different
/// times.
const MOVE_SETTLES_WITHIN: Duration = Duration::from_secs(2);
/// How long a read is retried if each replica has to ask the leader for the read index. During an election, such a read
/// fails on all replicas.
const ELECTION_ENDS_WITHIN: Duration = Duration::from_secs(3);
/// The backoff between retries after a move or during an election.
const RETRY: Backoff = Backoff::new(Duration::from_millis(25), Duration::from_millis(200));

/// How the replica for a read is chosen among the available ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplicaPolicy {
    /// Use this node's own replica as long as it satisfies the read level, and otherwise use the others round robin.
    LocalFirst,
    /// All replicas are balanced with this strategy, without a preference for the local one.
    Balanced(Strategy),
}

/// A read of one group.
#[derive(Debug, Clone, Copy)]
pub struct GroupRead {
    /// The id of the group.
    pub group: u32,
    /// What is read.
    pub kind: ReadKind,
    /// The time after which no further replica is asked. The first replica is asked even after this time.
    pub deadline: Instant,
}

/// A summary of the failures in one round of asking each replica once.
#[derive(Default)]
struct Failures {
    first: Option<ApiError>,
    /// Whether a replica failed only because it has to catch up.
    lagging: bool,
    /// Whether a node responded that, according to its own view of the placement, it doesn't serve the shard.
    moved: bool,
    /// Whether a node was too overloaded for the read.
    overloaded: bool,
}

impl Failures {
    fn note(&mut self, error: ApiError) {
        self.lagging |= error.code == ErrorCode::TooStale;
        self.moved |= error.code == ErrorCode::StaleRing;
        self.overloaded |= error.code == ErrorCode::Overloaded;
        // `ArchiveUnavailable` replaces an earlier error, so that the error of a node that is down doesn't hide that
        // the other nodes can't read the archive.
        if self.first.is_none() || error.code == ErrorCode::ArchiveUnavailable {
            self.first = Some(error);
        }
    }

    /// Returns the deadline for retrying all replicas, or `None` if the read isn't retried. The read began at `began`,
    /// and first failed at `failed`.
    fn retry_until(&self, kind: ReadKind, began: Instant, failed: Instant) -> Option<Instant> {
        if self.moved {
            return Some(failed + MOVE_SETTLES_WITHIN);
        }
        // Only reads of records can fail here because an election is in progress. For a shard, the read index is
        // obtained before its replicas are asked.
        let needs_leader = matches!(kind, ReadKind::Trace | ReadKind::Search);
        (needs_leader && !self.overloaded).then_some(began + ELECTION_ENDS_WITHIN)
    }
}

/// Sends the reads of one node to replicas.
pub struct Router {
    own: u64,
    policy: ReplicaPolicy,
    balancer: Mutex<Balancer<u64>>,
    /// `None` if reads aren't hedged.
    hedging: Option<Mutex<Hedging>>,
    hedges: Counter,
    hedges_won: Counter,
    started: Instant,
}

impl Router {
    /// Creates the router of node `own`. With `hedge`, it also sends a slow read to a second replica.
    pub fn new(own: u64, policy: ReplicaPolicy, hedge: bool, seed: u64) -> Router {
        let strategy = match policy {
            ReplicaPolicy::LocalFirst => Strategy::RoundRobin,
            ReplicaPolicy::Balanced(strategy) => strategy,
        };
        Router {
            own,
            policy,
            balancer: Mutex::new(Balancer::with_strategy(strategy, BackoffOptions::default(), seed)),
            hedging: hedge.then(Mutex::default),
            hedges: Counter::default(),
            hedges_won: Counter::default(),
            started: Instant::now(),
        }
    }

    /// Returns a router with the same settings and metrics for another kind of group. It keeps its own measurements of
    /// the nodes, so that a slow search doesn't make a node look slow for samples.
    pub fn fork(&self) -> Router {
        Router {
            hedges: self.hedges.clone(),
            hedges_won: self.hedges_won.clone(),
            ..Router::new(self.own, self.policy, self.hedging.is_some(), rand::random())
        }
    }

    /// Adds the metrics of hedged reads.
    pub fn register(&self, registry: &mut Registry) {
        registry.register(
            "quorate_read_hedges",
            "Slow reads of a replica on another node that were sent to a second replica too",
            self.hedges.clone(),
        );
        registry.register(
            "quorate_read_hedges_won",
            "Hedged reads that the second replica answered first",
            self.hedges_won.clone(),
        );
    }

    /// Tries the read on one replica after another until one responds. `holders` returns the nodes that currently hold
    /// a replica.
    ///
    /// If all replicas fail, they are all tried again in three cases: the group has moved meanwhile, the group may be
    /// electing a leader, or a replica lags and `may_catch_up` says that a retry is worthwhile.
    pub async fn read<T, F, C>(
        &self,
        read: GroupRead,
        holders: impl Fn() -> Result<Holders, ApiError>,
        may_catch_up: impl Fn() -> C,
        read_at: impl Fn(Target) -> F,
    ) -> Result<T, ApiError>
    where
        F: Future<Output = Result<T, ApiError>>,
        C: Future<Output = bool>,
    {
        let began = Instant::now();
        let mut first_failure = None;
        let mut retries = RETRY.retries();
        loop {
            let asked = holders()?;
            let mut failures = Failures::default();
            if let Some(found) = self
                .try_each(read, asked.clone(), &mut failures, &read_at)
                .await?
            {
                return Ok(found);
            }
            if holders()? != asked || (failures.lagging && may_catch_up().await) {
                continue;
            }
            let now = Instant::now();
            let pause = retries.next_pause();
            let until = failures.retry_until(read.kind, began, *first_failure.get_or_insert(now));
            if until.is_none_or(|until| now + pause >= until.min(read.deadline)) {
                let none = || {
                    ApiError::new(
                        ErrorCode::TooStale,
                        "no replica of a part of the data can be reached; retry",
                    )
                };
                return Err(failures.first.unwrap_or_else(none));
            }
            tokio::time::sleep(pause).await;
        }
    }

    /// Asks each replica once. Returns `None` if all of them failed with a retryable error.
    async fn try_each<T, F: Future<Output = Result<T, ApiError>>>(
        &self,
        read: GroupRead,
        mut left: Holders,
        failures: &mut Failures,
        read_at: &impl Fn(Target) -> F,
    ) -> Result<Option<T>, ApiError> {
        while let Some((node, pick)) = self.next(&mut left) {
            let first = Attempt::new(node, pick, read_at);
            let (mut attempt, ended) = self.hedged(read.kind, first, &mut left, failures, read_at).await;
            let result = match ended {
                Some(result) => result,
                None => attempt.read.as_mut().await,
            };
            self.report(read.kind, &attempt, result.as_ref().err());
            match result {
                Ok(found) => return Ok(Some(found)),
                Err(error) if error.code.retryable() => failures.note(error),
                Err(error) => return Err(error),
            }
            if Instant::now() >= read.deadline {
                let of_store = |error: &mut ApiError| error.code == ErrorCode::ArchiveUnavailable;
                let timeout = || ApiError::new(ErrorCode::Timeout, "query timed out");
                return Err(failures.first.take_if(of_store).unwrap_or_else(timeout));
            }
        }
        Ok(None)
    }

    /// Takes the next node to ask out of `left`.
    fn next(&self, left: &mut Holders) -> Option<(u64, Option<Pick<u64>>)> {
        let nodes = left.best();
        let (node, pick) = if self.policy == ReplicaPolicy::LocalFirst && nodes.contains(&self.own) {
            (self.own, None)
        } else {
            let pick = self.pick(left, |node| nodes.contains(node))?;
            (pick.target, Some(pick))
        };
        left.remove(node);
        Some((node, pick))
    }

    fn pick(&self, holders: &Holders, allowed: impl Fn(&u64) -> bool) -> Option<Pick<u64>> {
        let mut balancer = self.balancer.lock();
        balancer.set_targets(holders.weights.iter().copied());
        balancer.pick_among(self.now_ms(), allowed)
    }

    /// Races a slow attempt against a second attempt. Returns the attempt to continue with, and its result if it has
    /// ended. No second attempt is made if the first is local or responds in time, or if no hedge is available.
    ///
    /// The race ends as soon as either attempt receives its first message, so a query never holds two responses in
    /// memory.
    async fn hedged<T, F: Future<Output = Result<T, ApiError>>>(
        &self,
        kind: ReadKind,
        mut first: Attempt<F>,
        left: &mut Holders,
        failures: &mut Failures,
        read_at: &impl Fn(Target) -> F,
    ) -> (Attempt<F>, Option<F::Output>) {
        let hedging = self.hedging.as_ref().filter(|_| first.target.node != self.own);
        let Some(delay) = hedging.and_then(|hedging| hedging.lock().begin(kind)) else {
            return (first, None);
        };
        if let Ok(ended) = tokio::time::timeout(delay, first.response()).await {
            return (first, ended);
        }
        let Some(pick) = self.pick_hedge(left) else {
            return (first, None);
        };
        let mut second = Attempt::new(pick.target, Some(pick), read_at);
        let (hedge_won, ended) = tokio::select! {
            biased;
            ended = first.response() => (false, ended),
            ended = second.response() => (true, ended),
        };
        let (winner, loser) = if hedge_won {
            (second, first)
        } else {
            (first, second)
        };
        match ended {
            Some(Err(error)) if error.code.retryable() => {
                self.report(kind, &winner, Some(&error));
                failures.note(error);
                (loser, None)
            }
            ended => {
                if hedge_won {
                    self.hedges_won.inc();
                    // Record the loser's latency too. Otherwise a replica that always loses would never be measured as
                    // slow.
                    self.observe(kind, &loser);
                }
                if let Some(pick) = &loser.pick {
                    self.balancer.lock().inconclusive(pick);
                }
                // The loser hasn't failed, so it is asked again if the winner's response breaks off.
                left.preferred.push(loser.target.node);
                (winner, ended)
            }
        }
    }

    /// Takes the node for a hedge out of `left`, if the budget allows a hedge. A hedge never goes to this node, because
    /// a local read can't be canceled.
    fn pick_hedge(&self, left: &mut Holders) -> Option<Pick<u64>> {
        let allowed = |node: &u64| *node != self.own && left.preferred.contains(node);
        if !left.preferred.iter().any(allowed) || !self.hedging.as_ref()?.lock().try_spend() {
            return None;
        }
        let pick = self.pick(left, allowed)?;
        left.remove(pick.target);
        self.hedges.inc();
        Some(pick)
    }

    /// Reports to the balancer how an attempt has ended.
    fn report<F: Future>(&self, kind: ReadKind, attempt: &Attempt<F>, error: Option<&ApiError>) {
        if error.is_none() {
            self.observe(kind, attempt);
        }
        let Some(pick) = &attempt.pick else { return };
        let mut balancer = self.balancer.lock();
        match error.map(|error| error.code) {
            None => balancer.succeeded(pick),
            // This doesn't count as a failure of the node, because the node can still serve the data that isn't
            // archived.
            Some(ErrorCode::ArchiveUnavailable) => balancer.inconclusive(pick),
            // `StaleRing` doesn't count as a failure of the node, because a node from which one shard has moved still
            // serves its other shards.
            Some(code) if code.retryable() && code != ErrorCode::StaleRing => {
                balancer.failed(pick, self.now_ms(), rand::random());
            }
            Some(_) => balancer.inconclusive(pick),
        }
    }

    fn observe<F: Future>(&self, kind: ReadKind, attempt: &Attempt<F>) {
        let Some(pick) = &attempt.pick else { return };
        let latency = attempt.latency();
        self.balancer.lock().observe(pick, latency, self.now_ms());
        if let Some(hedging) = self.hedging.as_ref().filter(|_| pick.target != self.own) {
            hedging.lock().observe(kind, latency);
        }
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}
