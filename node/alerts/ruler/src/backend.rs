//! The interfaces that the ruler depends on: the group's Raft log, the storage of samples, and the notifier. The
//! simulation replaces them with its own implementations.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_alerting::rules::RuleResult;
use quorate_api::ApiError;
use quorate_cluster::groups::Replica;
use quorate_cluster::table::Table;
use quorate_cluster::{CurrentView, level, propose_error};
use quorate_notifier::{Attempt, Outcome};
use quorate_raft_log::{GroupConfig, GroupStatus, Leadership, Role};

use crate::rows::Formats;

/// The rows and the log of this node's replica.
pub(crate) type LocalReplica = (Table, Arc<dyn Log>);

/// The election of a node as the leader of a term.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Election {
    pub(crate) term: u64,
    pub(crate) node: u64,
}

/// The log of the rules group, at one replica.
pub(crate) trait Log: Send + Sync {
    /// Commits a change and returns the reply of the state machine.
    fn propose(&self, change: Bytes) -> BoxFuture<'_, Result<Bytes, ApiError>>;

    /// Waits until this replica has applied everything that was committed before the call. On the leader, success also
    /// confirms that it is still the leader.
    fn catch_up(&self, timeout: Duration) -> BoxFuture<'_, Result<(), ApiError>>;

    /// Returns the term in which this replica is the leader, or `None` if it isn't the leader as far as it knows. Work
    /// is valid only in the term in which it began: if this replica is elected again, others may have led in between.
    fn lead_term(&self) -> Option<u64>;

    /// Whether this replica may serve reads when it can't catch up. A joining replica may not, because it may be empty.
    fn serves_stale_reads(&self) -> bool;

    /// The node that leads, as far as this replica knows.
    fn leader(&self) -> Option<u64>;

    /// Waits until [`Log::lead_term`] differs from `known`. Returns `false` if the replica is closed.
    fn changed(&self, known: Option<u64>) -> BoxFuture<'_, bool>;

    /// Waits until this replica knows the leader of a term after `term`. Terms in between may be skipped. Once the
    /// replica is closed, the future never completes.
    fn election_after(&self, term: u64) -> BoxFuture<'_, Election>;

    /// Returns which formats of rows the cluster's format level allows.
    fn formats(&self) -> Formats;

    /// Returns the size of the largest change that [`Log::propose`] accepts.
    fn max_entry_bytes(&self) -> usize;
}

/// The longest wait for a change to be committed.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// The log of a real replica, as opposed to a simulated one.
pub(crate) struct RaftLog {
    pub(crate) replica: Arc<Replica>,
    pub(crate) view: Arc<CurrentView>,
}

impl Log for RaftLog {
    fn propose(&self, change: Bytes) -> BoxFuture<'_, Result<Bytes, ApiError>> {
        async move {
            let proposed = self.replica.group().propose_within(change, COMMIT_TIMEOUT).await;
            Ok(proposed.map_err(|error| propose_error(&error))?.reply)
        }
        .boxed()
    }

    fn catch_up(&self, timeout: Duration) -> BoxFuture<'_, Result<(), ApiError>> {
        self.replica.catch_up(timeout).boxed()
    }

    fn lead_term(&self) -> Option<u64> {
        lead_term(&self.replica.group().status()).filter(|_| !self.replica.is_closed())
    }

    fn serves_stale_reads(&self) -> bool {
        self.replica.serves_stale_reads()
    }

    fn leader(&self) -> Option<u64> {
        let leader = self.replica.group().status().leader?;
        self.view.get()?.node_of(self.replica.id(), leader)
    }

    fn changed(&self, known: Option<u64>) -> BoxFuture<'_, bool> {
        let mut status = self.replica.group().watch();
        async move {
            tokio::select! {
                biased;
                () = self.replica.closed() => false,
                changed = status.wait_for(|status| lead_term(status) != known) => changed.is_ok(),
            }
        }
        .boxed()
    }

    fn election_after(&self, term: u64) -> BoxFuture<'_, Election> {
        let mut leadership = self.replica.group().watch_leadership();
        let election = move |known: Leadership| {
            let node = self.view.get()?.node_of(self.replica.id(), known.leader?)?;
            (known.term > term).then_some(Election {
                term: known.term,
                node,
            })
        };
        async move {
            loop {
                let known = *leadership.borrow_and_update();
                if let Some(election) = election(known) {
                    return election;
                }
                if leadership.changed().await.is_err() {
                    return std::future::pending().await;
                }
            }
        }
        .boxed()
    }

    fn formats(&self) -> Formats {
        match self.view.get().map_or(0, |view| view.level) {
            level::REVISIONS.. => Formats::Level7,
            level::STAGED_CHANGES..level::REVISIONS => Formats::Level6,
            _ => Formats::Level3,
        }
    }

    fn max_entry_bytes(&self) -> usize {
        GroupConfig::default().max_command_bytes
    }
}

fn lead_term(status: &GroupStatus) -> Option<u64> {
    (status.role == Role::Leader).then_some(status.term)
}

/// A sample with its time in Unix milliseconds.
pub(crate) type Sample = (i64, RuleResult);

/// Samples that were refused permanently.
#[derive(Debug, Clone)]
pub(crate) struct Refusal {
    pub(crate) text: String,
    pub(crate) samples: u64,
    /// Whether every refused sample was refused because its series already had another value at that time. That happens
    /// when rules are evaluated a second time for the same timestamp.
    pub(crate) are_duplicates: bool,
}

/// Stores the samples that rules produce.
pub(crate) trait Recorder: Send + Sync {
    /// Writes samples, and returns what was refused permanently. A value that is already stored for the same time stays
    /// as it is.
    fn write<'a>(
        &'a self,
        tenant: &'a Arc<str>,
        samples: Vec<&'a Sample>,
    ) -> BoxFuture<'a, Result<Option<Refusal>, ApiError>>;
}

/// Delivers notifications to receivers.
pub(crate) trait Notifier: Send + Sync {
    /// Makes one attempt.
    fn attempt<'a>(&'a self, attempt: Attempt<'a>) -> BoxFuture<'a, Outcome>;
}

impl Notifier for quorate_notifier::NetworkNotifier {
    fn attempt<'a>(&'a self, attempt: Attempt<'a>) -> BoxFuture<'a, Outcome> {
        quorate_notifier::NetworkNotifier::attempt(self, attempt).boxed()
    }
}
