//! What the leader of the rules group does: it evaluates rules, decides on notifications, and sends them.
//!
//! All state is in the group's table. Each tenant has a [`Worker`], a task that holds the tenant's state in memory and
//! changes it there. The worker commits each change before it has any visible effect, such as a response or a
//! notification. Workers share only the log. If a commit fails, the leader discards its state in memory and reloads it
//! from the table.

mod accounting;
mod accounts;
mod acknowledgements;
mod attempt;
mod backlog;
mod changes;
mod commit;
mod dashboards;
mod deferred;
mod evaluations;
mod fragments;
mod notify;
mod on_call;
mod outbox;
mod routing;
mod rules;
mod silences;
mod worker;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use commit::Committer;
use parking_lot::Mutex;
use quorate_api::ApiError;
use quorate_cluster::table::{Row, Table};
use quorate_fault::mutant;
use quorate_proto::{DEFAULT_TENANT, ErrorCode};
use quorate_runtime::off_worker;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use worker::Worker;

use crate::backend::{Election, Log};
use crate::evaluate::Evaluator;
use crate::message::Call;
use crate::succession::Succession;
use crate::{Ruler, rows};

/// The timeout for confirming that this node is the leader.
pub(crate) const CONFIRM_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum number of changes of one tenant that may wait for its worker.
const MAX_CALLS: usize = 256;

/// What the workers of one term share.
struct Leadership {
    ruler: Arc<Ruler>,
    log: Arc<dyn Log>,
    term: u64,
    evaluator: Evaluator,
    committer: Committer,
    /// The single permit for evaluating a *suspect* group: one whose last evaluations never finished, and which may
    /// therefore have crashed a process. Suspects run one at a time, so that a further crash is blamed only on the
    /// group that caused it.
    suspects: Arc<Semaphore>,
    /// Becomes true once the previous leader can no longer be sending notifications, and has had time to report its
    /// deliveries.
    handed_over: watch::Sender<bool>,
}

/// The workers of all tenants. They end when the leadership does.
struct Workers {
    leadership: Arc<Leadership>,
    tasks: JoinSet<Result<(), ApiError>>,
    inboxes: HashMap<String, mpsc::Sender<Call>>,
}

/// Does the leader's work until this replica loses the leadership, or something fails. The caller has confirmed the
/// leadership with [`Log::catch_up`].
pub(crate) async fn lead(
    ruler: &Arc<Ruler>,
    evaluator: Evaluator,
    table: &Table,
    (log, term): (&Arc<dyn Log>, u64),
    succession: &Mutex<Succession>,
    calls: &mut mpsc::Receiver<Call>,
) -> Result<(), ApiError> {
    let (number, (tenants, staged)) = off_worker(true, || {
        let state = table.state();
        (state.number, rows::by_tenant(state.rows))
    });
    let (committer, commits) = Committer::new(log.clone(), number);
    let leadership = Arc::new(Leadership {
        ruler: ruler.clone(),
        log: log.clone(),
        term,
        evaluator,
        committer,
        suspects: Arc::new(Semaphore::new(1)),
        handed_over: watch::channel(mutant!("no_wait_for_old_leader")).0,
    });
    let mut workers = Workers {
        leadership: leadership.clone(),
        tasks: JoinSet::new(),
        inboxes: HashMap::new(),
    };
    workers.tasks.spawn(commits);
    let serving = async {
        leadership
            .committer
            .commit(staged.into_iter().map(|key| Row::new(key, None)).collect())
            .await?;
        ruler.metrics.leading.set(ruler.options.evaluates_rules.into());
        tracing::info!(
            tenants = tenants.len(),
            "this node is in charge of rules and notifications now"
        );
        if number == 0 {
            workers.start(DEFAULT_TENANT, Vec::new(), true);
        }
        for (name, rows) in tenants {
            workers.start(&name, rows, false);
        }
        workers
            .tasks
            .spawn(dashboards::commit_changes(leadership.clone(), table.clone()));
        workers.serve(calls).await
    };
    let handover = async {
        let node = ruler.client.network().own();
        succession.lock().saw(Election { term, node });
        ruler
            .others_are_quiet(|other| succession.lock().lease_end(other))
            .await;
        leadership.handed_over.send_replace(true);
        std::future::pending().await
    };
    let ended = tokio::select! {
        biased;
        _ = log.changed(Some(term)) => Ok(()),
        failed = serving => failed,
        never = handover => never,
    };
    workers.tasks.shutdown().await;
    leadership.evaluator.external.lead_ended();
    ruler.metrics.lead_ended();
    ended
}

impl Workers {
    fn start(&mut self, name: &str, rows: rows::Stored, is_seeded: bool) -> &mpsc::Sender<Call> {
        let (inbox, calls) = mpsc::channel(MAX_CALLS);
        self.tasks.spawn(Worker::run(
            self.leadership.clone(),
            name.into(),
            rows,
            is_seeded,
            calls,
        ));
        self.inboxes.entry(name.to_owned()).insert_entry(inbox).into_mut()
    }

    /// Hands each call to its tenant's worker, until a worker fails.
    async fn serve(&mut self, calls: &mut mpsc::Receiver<Call>) -> Result<(), ApiError> {
        loop {
            let call = tokio::select! {
                Some(call) = calls.recv() => call,
                Some(ended) = self.tasks.join_next() => {
                    ended.map_err(|error| ApiError::new(ErrorCode::Internal, error.to_string()))??;
                    if self.inboxes.len() > 2 * self.tasks.len() {
                        self.inboxes.retain(|_, inbox| !inbox.is_closed());
                    }
                    continue;
                }
            };
            let inbox = match self
                .inboxes
                .get(call.message.tenant())
                .filter(|inbox| !inbox.is_closed())
            {
                Some(inbox) => inbox,
                None => self.start(call.message.tenant(), Vec::new(), false),
            };
            if let Err(mpsc::error::TrySendError::Full(call)) = inbox.try_send(call) {
                let what =
                    format!("{MAX_CALLS} changes of this tenant's rules and alerts wait already; retry");
                let _ = call.reply.send(Err(ApiError::new(ErrorCode::Overloaded, what)));
            }
        }
    }
}
