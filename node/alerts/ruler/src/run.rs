//! The ruler's task. It follows this node's replica of the rules group, and acts as the leader whenever that replica is
//! elected.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use parking_lot::Mutex;
use quorate_api::{RuleQueries, WriteApi};
use quorate_cluster::table::Table;
use quorate_records_api::LineApi;
use quorate_ruler_api::ExternalAlerting;
use tokio::sync::mpsc;

use crate::backend::{LocalReplica, Log, RaftLog, Recorder};
use crate::evaluate::Evaluator;
use crate::group::RULES_TABLE;
use crate::message::Call;
use crate::ruler::Ruler;
use crate::succession::Succession;
use crate::{leader, no_majority, record};

/// The pause after a failure, before the leader starts again.
const RETRY: Duration = Duration::from_millis(200);

impl Ruler {
    /// Acts as the leader whenever this node's replica is elected. If the replica is removed from the node, it waits
    /// for a new one.
    pub fn run(
        self: Arc<Self>,
        queries: Arc<dyn RuleQueries>,
        lines: Arc<dyn LineApi>,
        write: Arc<dyn WriteApi>,
        external: Arc<dyn ExternalAlerting>,
    ) -> BoxFuture<'static, ()> {
        let replicas = self.local_replicas();
        let recorder = Arc::new(record::Shards(write));
        Box::pin(self.run_over(replicas, queries, lines, recorder, external))
    }

    /// Returns a stream of the replicas that this node holds over time, one after another.
    pub(crate) fn local_replicas(self: &Arc<Self>) -> BoxStream<'static, LocalReplica> {
        let next = |ruler: Arc<Ruler>| async move { Some((ruler.next_replica().await?, ruler)) };
        stream::unfold(self.clone(), next).boxed()
    }

    /// Waits until this node has a replica. Returns `None` if the group's kind is not a table.
    async fn next_replica(&self) -> Option<LocalReplica> {
        let replica = self.replicas.until_open(RULES_TABLE.group).await;
        let table = replica.state::<Table>()?.clone();
        let view = self.view.clone();
        let log: Arc<dyn Log> = Arc::new(RaftLog { replica, view });
        Some((table, log))
    }

    /// Runs the ruler on each of `replicas` in turn. It moves on to the next replica when the current one is closed.
    pub(crate) async fn run_over(
        self: Arc<Self>,
        mut replicas: BoxStream<'static, LocalReplica>,
        queries: Arc<dyn RuleQueries>,
        lines: Arc<dyn LineApi>,
        recorder: Arc<dyn Recorder>,
        external: Arc<dyn ExternalAlerting>,
    ) {
        let Some(mut calls) = self.inbox.lock().take() else {
            return;
        };
        self.external.get_or_init(|| external.clone());
        let evaluator = Evaluator {
            queries,
            lines,
            recorder,
            external,
            max_alerts: self.options.max_alerts,
            not_stored: self.metrics.not_stored.clone(),
        };
        while let Some(replica) = replicas.next().await {
            *self.replica.lock() = Some(replica.clone());
            let succession = Mutex::new(Succession::new());
            let leading = async {
                tokio::select! {
                    biased;
                    () = follow_elections(&*replica.1, &succession) => {}
                    () = self.lead_whenever_elected(&evaluator, &replica, &succession, &mut calls) => {}
                }
            };
            match self.options.no_majority_after {
                Some(after) => tokio::select! {
                    () = leading => {}
                    () = no_majority::notify_of_lost_majorities(&self, &replica, after) => {}
                },
                None => leading.await,
            }
            // Release the replica, because it can't be erased while anything refers to it.
            *self.replica.lock() = None;
        }
    }

    /// Leads whenever the replica is elected, and returns when it is closed.
    async fn lead_whenever_elected(
        self: &Arc<Self>,
        evaluator: &Evaluator,
        (table, log): &LocalReplica,
        succession: &Mutex<Succession>,
        calls: &mut mpsc::Receiver<Call>,
    ) {
        // The number of consecutive attempts that failed to confirm the leadership.
        let mut failures: u64 = 0;
        loop {
            let Some(term) = log.lead_term() else {
                failures = 0;
                if log.changed(None).await {
                    continue;
                }
                return;
            };
            if let Err(error) = log.catch_up(leader::CONFIRM_TIMEOUT).await {
                failures += 1;
                if failures.is_power_of_two() {
                    tracing::warn!(%error, failures, "no rule is evaluated until a quorum confirms this leader");
                }
                tokio::time::sleep(RETRY).await;
            } else {
                failures = 0;
                let led = leader::lead(self, evaluator.clone(), table, (log, term), succession, calls);
                if let Err(error) = led.await {
                    tracing::warn!(%error, "the evaluation of rules restarts from what is committed");
                    tokio::time::sleep(RETRY).await;
                }
            }
            // Drop the waiting calls without a response. That makes their senders look for the leader again.
            while calls.try_recv().is_ok() {}
        }
    }
}

/// Records each election in `succession`. Never returns.
async fn follow_elections(log: &dyn Log, succession: &Mutex<Succession>) {
    let mut term = 0;
    loop {
        let election = log.election_after(term).await;
        succession.lock().saw(election);
        term = election.term;
    }
}
