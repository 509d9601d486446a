//! The rules group: one Raft group of the cluster owns rules, alerts and notifications. Its leader evaluates rules, and
//! decides and sends notifications; any node answers questions.

mod alone;
mod ask;
mod door;
mod evaluate;
mod founding;
mod ground;
mod leader;
mod metrics;
mod plan;
mod questions;
mod record;
mod room;
mod rows;
mod schedule;
mod send;
mod table;
mod tenant;
#[cfg(test)]
mod tests;

use std::collections::HashSet;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use quorate_alerting::notify::{Context, Limits, NotifyConfig};
use quorate_alerting::rules::RuleGroup;
use quorate_api::{Clock, ExternalAlerting, RuleQueries, RulerRequest, WriteApi};
use quorate_cluster::{CurrentView, Db, GroupKind, Peers};
use quorate_proto::DEFAULT_TENANT;
use quorate_raft_log::{ReplicaId, StateMachine};
use quorate_replica::{Group, KEEP_ENTRIES};
use tokio::sync::{Semaphore, mpsc, watch};

use ask::Call;
use evaluate::Evaluator;
use ground::{Log, Neighbours, Network, Post, RaftLog, Recorder};
pub use metrics::RulerMetrics;
pub use table::Table;

/// Changes that wait for the leader's loop.
const MAX_CALLS: usize = 256;
/// Large answers that are made at a time.
const MAX_LARGE_ANSWERS: usize = 2;
const FLUSH_INTERVAL: Duration = Duration::from_secs(60);
/// After a failure, before the leader begins anew.
const RETRY: Duration = Duration::from_millis(200);

/// Settings and bounds.
#[derive(Debug, Clone)]
pub struct RulerOptions {
    /// Where people reach the cluster: links in notifications begin with it.
    pub external_url: Arc<str>,
    /// How often groups are evaluated that say nothing else, milliseconds.
    pub evaluation_interval_ms: i64,
    /// How far rules look back in time that say nothing else, milliseconds.
    pub query_offset_ms: i64,
    /// Most rules of a tenant.
    pub max_rules: usize,
    /// Most alerts of one rule, and most alerts of a tenant that come from elsewhere.
    pub max_alerts: usize,
    /// What all alerts of a tenant may take.
    pub max_alerts_bytes: usize,
    /// Most pairs of an alert and an integration that it is routed to, of a tenant.
    pub max_routed: usize,
    /// Whether this node evaluates rules when it leads.
    pub evaluates_rules: bool,
    /// Most silences of a tenant.
    pub max_silences: usize,
    /// Most events that are kept of a tenant.
    pub max_events: usize,
    /// Most groups that are evaluated at a time, besides one of each tenant.
    pub max_concurrent: usize,
    /// After how long without a majority this node tells people so.
    pub no_majority_after: Option<Duration>,
    /// Where relative paths in configurations begin.
    pub folder: PathBuf,
    /// What the default tenant begins with in a new cluster.
    pub seed: Vec<RulerRequest>,
}

/// This node's part of the rules group.
pub struct Ruler {
    db: Arc<Db>,
    peers: Arc<Peers>,
    view: Arc<CurrentView>,
    clock: Arc<dyn Clock>,
    options: RulerOptions,
    /// Opened, but not yet in its group.
    opening: Mutex<Option<Table>>,
    replica: watch::Sender<Option<Replica>>,
    /// The group, for its flushes.
    group: OnceLock<Group>,
    calls: mpsc::Sender<Call>,
    inbox: Mutex<Option<mpsc::Receiver<Call>>>,
    /// Notifications on their way from this node, by tenant and id.
    sending: Mutex<HashSet<(Arc<str>, String)>>,
    large_answers: Semaphore,
    post: Arc<dyn Post>,
    neighbours: Arc<dyn Neighbours>,
    metrics: RulerMetrics,
}

/// The rows and the log of this node's replica.
type Replica = (Table, Arc<dyn Log>);

impl GroupKind for Ruler {
    fn machine(&self, replica: ReplicaId) -> io::Result<Arc<dyn StateMachine>> {
        let table = Table::open(self.db.clone(), replica)?;
        *self.opening.lock() = Some(table.clone());
        Ok(Arc::new(table))
    }

    fn opened(&self, group: Group) {
        let log = RaftLog {
            group: group.clone(),
            view: self.view.clone(),
        };
        // A node opens one replica as long as it runs.
        let _ = self.group.set(group);
        if let Some(table) = self.opening.lock().take() {
            self.replica.send_replace(Some((table, Arc::new(log))));
        }
    }
}

impl Ruler {
    /// Of a node that may hold a replica.
    pub fn new(
        db: Arc<Db>,
        peers: Arc<Peers>,
        view: Arc<CurrentView>,
        clock: Arc<dyn Clock>,
        options: RulerOptions,
    ) -> Ruler {
        let (calls, inbox) = mpsc::channel(MAX_CALLS);
        Ruler {
            post: Arc::new(quorate_notifier::Notifier::new(options.folder.clone())),
            neighbours: Arc::new(Network {
                peers: peers.clone(),
                view: view.clone(),
            }),
            group: OnceLock::new(),
            db,
            peers,
            view,
            clock,
            options,
            opening: Mutex::default(),
            replica: watch::channel(None).0,
            calls,
            inbox: Mutex::new(Some(inbox)),
            sending: Mutex::default(),
            large_answers: Semaphore::new(MAX_LARGE_ANSWERS),
            metrics: RulerMetrics::default(),
        }
    }

    /// What it counts.
    pub fn metrics(&self) -> &RulerMetrics {
        &self.metrics
    }

    /// This node's replica, if it holds one.
    pub fn group(&self) -> Option<&Group> {
        self.group.get()
    }

    fn context<'a>(&self, config: &'a NotifyConfig, external_url: &'a str) -> Context<'a> {
        Context {
            config,
            external_url,
            now_ms: self.clock.now_ms(),
            max_events: self.options.max_events,
        }
    }

    fn notification_limits(&self) -> Limits {
        Limits {
            max_routed: self.options.max_routed,
            max_bytes: self.options.max_alerts_bytes,
        }
    }

    /// Where people reach a tenant's page. Templates append paths to it, so the tenant is a part of the path.
    fn url_of(&self, tenant: &str) -> Arc<str> {
        if tenant == DEFAULT_TENANT {
            return self.options.external_url.clone();
        }
        let mut url = format!("{}/tenants/", self.options.external_url);
        for byte in tenant.bytes() {
            // The other signs of a tenant's name would end a link in Markdown.
            if byte.is_ascii_alphanumeric() || b"-_.".contains(&byte) {
                url.push(byte.into());
            } else {
                url += &format!("%{byte:02X}");
            }
        }
        url.into()
    }

    /// How often a rule group is evaluated.
    fn interval_ms(&self, group: &RuleGroup) -> i64 {
        match group.interval_ms {
            0 => self.options.evaluation_interval_ms,
            own => own,
        }
    }

    /// How far the queries and samples of a rule group lie before its ticks.
    fn query_offset_ms(&self, group: &RuleGroup) -> i64 {
        group.query_offset_ms.unwrap_or(self.options.query_offset_ms)
    }

    /// Leads whenever this replica is elected.
    pub fn run(
        self: Arc<Self>,
        queries: Arc<dyn RuleQueries>,
        write: Arc<dyn WriteApi>,
        external: Arc<dyn ExternalAlerting>,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            self.run_over(queries, Arc::new(record::Shards(write)), external)
                .await;
        })
    }

    async fn run_over(
        self: Arc<Self>,
        queries: Arc<dyn RuleQueries>,
        recorder: Arc<dyn Recorder>,
        external: Arc<dyn ExternalAlerting>,
    ) {
        let Some(mut calls) = self.inbox.lock().take() else {
            return;
        };
        let evaluator = Evaluator {
            queries,
            recorder,
            external,
            max_alerts: self.options.max_alerts,
            not_stored: self.metrics.not_stored.clone(),
        };
        let mut replica = self.replica.subscribe();
        let Ok(opened) = replica
            .wait_for(Option::is_some)
            .await
            .map(|opened| opened.clone())
        else {
            return;
        };
        let Some(replica) = opened else { return };
        let leading = self.lead_whenever_elected(evaluator, &replica, &mut calls);
        match self.options.no_majority_after {
            Some(after) => tokio::select! {
                () = leading => {}
                () = alone::tell_of_lost_majorities(&self, &replica, after) => {}
            },
            None => leading.await,
        }
    }

    async fn lead_whenever_elected(
        self: &Arc<Self>,
        evaluator: Evaluator,
        (table, log): &Replica,
        calls: &mut mpsc::Receiver<Call>,
    ) {
        loop {
            let Some(term) = log.lead_term() else {
                match log.changed(None).await {
                    true => continue,
                    false => return,
                }
            };
            if let Err(error) = leader::lead(self, evaluator.clone(), table, (log, term), calls).await {
                tracing::warn!(%error, "the evaluation of rules begins anew from what is committed");
                tokio::time::sleep(RETRY).await;
            }
            // Whoever waits is told to ask again.
            while calls.try_recv().is_ok() {}
        }
    }

    /// Stores the rows durably from time to time, and purges the log behind them.
    pub async fn run_flushes(self: Arc<Self>) {
        loop {
            tokio::time::sleep(FLUSH_INTERVAL).await;
            self.flush().await;
        }
    }

    /// Stores the rows durably and purges the log behind them.
    pub async fn flush(&self) {
        let (Some((table, _)), Some(group)) = (self.replica.borrow().clone(), self.group.get()) else {
            return;
        };
        match tokio::task::spawn_blocking(move || table.flush()).await {
            Ok(Ok(Some(index))) => {
                if let Err(error) = group.purge(index.saturating_sub(KEEP_ENTRIES)).await {
                    tracing::warn!(%error, "the log of rules and alerts was not purged; the next flush tries again");
                }
            }
            Ok(Ok(None)) | Err(_) => {}
            Ok(Err(error)) => {
                tracing::error!(%error, "rules and alerts can't be written; stopping so that nothing is lost");
                std::process::abort();
            }
        }
    }
}
