//! Implements [`BackupApi`]. Requests are stored in the meta group, so any node accepts them, and they survive a change
//! of leader.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_api::{ApiError, BackupApi, Change};
use quorate_backup_store::Reason;
use quorate_cluster::groups::GroupHandler;
use quorate_cluster::level;
use quorate_cluster::meta::{DocumentKind, Documents};
use quorate_config::StoreUrl;
use quorate_context::Context;
use quorate_proto::ErrorCode;
use quorate_proto::v1::{
    ArchiveReads, ArchiveStatus, BackupOutcome, BackupProgress, BackupStatus, QuietCluster,
    StartBackupRequest,
};
use xxhash_rust::xxh3::xxh3_64;

use crate::archive::{self, ArchiveState, Lost};
use crate::archive_metrics::ArchiveMetrics;
use crate::documents::{Document as _, Held, Outcome, Progress, Queue, Quiet, Request, Schedule, shortened};
use crate::metrics::BackupMetrics;
use crate::node::{Node, NodeServices};
use crate::uploads::Uploads;
use crate::{archive_status, ownership, schedule, stopped};

/// The name under which nodes compare their configuration of backups.
pub const STORE_SETUP: &str = "store.url or the keys of backup";
/// How long a deletion waits for the backup that precedes it.
const MAX_WAIT: Duration = Duration::from_secs(600);
/// A cluster is assumed to have a store for this long after its last backup.
const STORE_IN_USE: Duration = Duration::from_secs(86_400);
const WITHOUT_BACKUP: &str =
    "To go on without a backup, add --no-backup to the command, or no_backup=true to the request";

/// Backups on this node.
pub struct Backups {
    node: Arc<Node>,
    uploads: Uploads,
}

/// Starts to make backups whenever this node leads the meta group.
pub fn start(context: &Context, services: NodeServices) -> Arc<Backups> {
    let node = Arc::new(Node {
        metrics: BackupMetrics::new(&context.metrics),
        context: context.clone(),
        services,
    });
    let collector = Box::new(ArchiveMetrics(Arc::downgrade(&node)));
    context
        .metrics
        .register(|registry| registry.register_collector(collector));
    let uploads = Uploads::new(node.clone());
    let backups = Arc::new(Backups { node, uploads });
    let running = backups.clone();
    let work = async move {
        tokio::join!(schedule::run(&running.node, &running.uploads), running.report());
    };
    context.tasks.essential("backups", Box::pin(work));
    backups
}

impl Backups {
    /// Handles the requests of a coordinator on another node.
    pub fn handler(&self) -> Arc<dyn GroupHandler> {
        Arc::new(self.uploads.clone())
    }

    /// Returns the archived items that the last backup found to be lost.
    fn lost_items(documents: &Documents) -> Result<Vec<Lost>, ApiError> {
        Ok(ArchiveState::read(documents)?
            .map(|state| state.lost)
            .unwrap_or_default())
    }

    /// Shows the state of backups in the metrics and in the log.
    async fn report(&self) {
        let mut was_quiet = false;
        let mut documents = self.node.context.documents.subscribe(DocumentKind::Backups);
        loop {
            documents.changed().await;
            if let Ok(status) = self.status(0) {
                self.node.metrics.show(&status);
                if !std::mem::replace(&mut was_quiet, status.quiet.is_some()) && was_quiet {
                    tracing::warn!(
                        "the restored cluster is quiet: it doesn't scrape, consume, evaluate rules, notify or make backups \
                         until `quorate cluster resume`"
                    );
                }
            }
        }
    }

    /// Makes a backup before the change that `change` describes. The inner error says why the backup failed.
    ///
    /// If a client times out and repeats the same change, it waits for the backup that its first attempt started.
    /// Otherwise every attempt would time out on a slow backup.
    async fn back_up_now(&self, store: String, change: &str) -> Result<Result<(), String>, ApiError> {
        let documents = &self.node.context.documents;
        documents.require_level(level::BACKUPS, "a backup")?;
        let request = Request {
            number: xxh3_64(change.as_bytes()),
            store,
            reason: Reason::Before(shortened(change)),
            take_over: false,
            repair: false,
        };
        let mut has_waited = false;
        loop {
            let is_recent = |outcome: &Outcome| self.age(outcome) < MAX_WAIT && outcome.result.is_ok();
            let take_or_add = |queue: &mut Queue| match queue.take_outcome(request.number) {
                Some(outcome) if has_waited || is_recent(&outcome) => Ok(Some(outcome)),
                _ => queue.add(&request).map(|()| None),
            };
            if let Some(outcome) = Queue::update(documents, None, take_or_add).await? {
                return Ok(outcome.result.map(drop));
            }
            let mut changes = documents.subscribe(DocumentKind::Backups);
            while Queue::read(&*changes.changed().await)?
                .is_some_and(|queue| queue.is_waiting(request.number))
            {}
            has_waited = true;
        }
    }

    /// Returns the reason why this node doesn't continue the cluster's backups, or `None` if the backups haven't
    /// stopped.
    fn stopped(&self, documents: &Documents) -> Result<Option<String>, ApiError> {
        let queue = Queue::read(documents)?.unwrap_or_default();
        let interval_ms = self.node.own_store().map(|_| self.node.interval_ms());
        Ok(stopped::reason(&queue, Schedule::read(documents)?, interval_ms))
    }

    async fn groups_list_items(&self) -> Result<bool, ApiError> {
        Ok(!self.uploads.calls().listing().await?.items.is_empty())
    }

    /// Returns the store that a request names, or `store.url` if it names none. Fails if the cluster may not write to
    /// that store now.
    fn writable_store(&self, given: &str) -> Result<StoreUrl, ApiError> {
        let config = &self.node.context.config;
        let bad = |what: String| ApiError::new(ErrorCode::BadData, what);
        let url = match given {
            "" => config.store.url.clone().ok_or_else(|| {
                let what = "this node has no store; set store.url on all nodes, or name a store with --to";
                ApiError::new(ErrorCode::Disabled, what)
            })?,
            given => given.parse().map_err(bad)?,
        };
        if !given.is_empty() && url.is_inside(&config.data_dir) {
            return Err(bad(format!(
                "{url} would be lost with the node's data; use a store outside data_dir"
            )));
        }
        if self.node.services.view.known()?.is_quiet() {
            let what =
                "a restored cluster makes no backups while it is quiet; run `quorate cluster resume` first";
            return Err(ApiError::new(ErrorCode::Disabled, what));
        }
        self.node
            .context
            .documents
            .require_level(level::BACKUPS, "a backup")?;
        Ok(url)
    }

    /// Fails if this is a *second cluster*, which was bootstrapped by accident beside the original cluster. By writing
    /// to the store, it would take the store away from the original.
    fn check_first_cluster(&self) -> Result<(), ApiError> {
        match self.node.services.gate.second_cluster() {
            Some(why) => Err(ApiError::new(ErrorCode::Disabled, why)),
            None => Ok(()),
        }
    }

    fn age(&self, outcome: &Outcome) -> Duration {
        Duration::from_millis(self.node.now_ms().abs_diff(outcome.finished_ms))
    }

    /// Fails if the cluster has made a backup recently. A node without a store calls this before a change that must be
    /// preceded by a backup, such as a deletion, because the node can't make that backup.
    fn check_no_store(&self) -> Result<(), ApiError> {
        let queue = Queue::read(&self.node.context.documents.local())?;
        match queue.and_then(|queue| queue.newest) {
            Some(newest) if self.age(&newest) < STORE_IN_USE => {
                let what = format!(
                    "nothing was changed, because this node has no store.url, and the cluster has made a backup within \
                     the last day. {WITHOUT_BACKUP}"
                );
                Err(ApiError::new(ErrorCode::Disabled, what))
            }
            _ => Ok(()),
        }
    }
}

fn describe(outcome: &Outcome) -> BackupOutcome {
    BackupOutcome {
        backup: outcome
            .result
            .as_ref()
            .map(ToString::to_string)
            .unwrap_or_default(),
        error: outcome.result.clone().err().unwrap_or_default(),
        started_ms: outcome.started_ms,
        finished_ms: outcome.finished_ms,
        bytes: outcome.bytes,
        uploaded_bytes: outcome.uploaded_bytes,
        warnings: outcome.warnings.clone(),
    }
}

impl BackupApi for Backups {
    fn status(&self, request: u64) -> Result<BackupStatus, ApiError> {
        let documents = self.node.services.view.known()?.documents.clone();
        let queue = Queue::read(&documents)?.unwrap_or_default();
        let store = self.node.own_store().unwrap_or_default();
        let in_store = |outcome: &Option<Outcome>| {
            outcome
                .as_ref()
                .filter(|outcome| outcome.store == store)
                .map(describe)
        };
        let running = Progress::read(&documents)?.map(|progress| BackupProgress {
            started_ms: progress.started_ms,
            groups: progress.groups,
            finished_groups: progress.finished_groups,
            uploaded_bytes: progress.uploaded_bytes,
            share: progress.share,
        });
        let quiet = Quiet::read(&documents)?.map(|quiet| QuietCluster {
            backup: quiet.backup.to_string(),
            hidden_until_ms: quiet.hidden_until_ms,
        });
        // Don't report stopped backups for a cluster that was restored and not resumed (a *quiet* one). Its status
        // already says that it makes no backups.
        let stopped = self.stopped(&documents)?.filter(|_| quiet.is_none());
        let held = Held::read(&documents)?.filter(|_| in_store(&queue.newest).is_some());
        Ok(BackupStatus {
            stopped: stopped.unwrap_or_default(),
            held: held
                .unwrap_or_default()
                .backups
                .iter()
                .map(ToString::to_string)
                .collect(),
            interval_ms: self.node.interval_ms().unsigned_abs(),
            newest: in_store(&queue.newest),
            failed: in_store(&queue.failed),
            running,
            is_requested: queue.is_waiting(request),
            requested: queue.outcome(request).map(describe),
            quiet,
            store,
            uses_archive: archive_status::is_used(&self.node)?,
            lost_items: Self::lost_items(&documents)?.len() as u64,
        })
    }

    fn start(&self, params: StartBackupRequest, record: Change) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async move {
            let bad = |what: String| ApiError::new(ErrorCode::BadData, what);
            if params.request == 0 {
                return Err(bad("expected a random number as `request`, found 0".into()));
            }
            let store = self.writable_store(&params.store)?.to_string();
            let request = Request {
                number: params.request,
                store,
                reason: Reason::Request,
                take_over: params.take_over,
                repair: params.repair,
            };
            let documents = &self.node.context.documents;
            Queue::update(documents, Some(record), |queue| queue.add(&request)).await
        })
    }

    fn take_over(&self, store: String, record: Change) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async move {
            let url = self.writable_store(&store)?;
            self.check_first_cluster()?;
            Ok(ownership::take_over(self.uploads.calls(), url, record).await?)
        })
    }

    fn accept_store(&self, request: u64, record: Change) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async move {
            let url = self.writable_store("")?;
            self.check_first_cluster()?;
            ownership::claim_unless_empty(&self.node, url).await?;
            let backup = StartBackupRequest {
                request,
                take_over: true,
                ..StartBackupRequest::default()
            };
            self.start(backup, record).await
        })
    }

    fn before(&self, change: String) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async move {
            let Some(store) = self.node.own_store() else {
                return self.check_no_store();
            };
            // A cluster that was restored and not resumed can't make a backup. The backup that it was restored from is
            // no substitute, because it lacks the writes that the cluster has accepted since.
            if self.node.services.view.known()?.is_quiet() {
                let what = format!(
                    "nothing was changed, because a restored cluster makes no backups until `quorate cluster resume`. \
                     {WITHOUT_BACKUP}"
                );
                return Err(ApiError::new(ErrorCode::Disabled, what));
            }
            let (code, why) = match tokio::time::timeout(MAX_WAIT, self.back_up_now(store, &change)).await {
                Ok(Ok(Ok(()))) => return Ok(()),
                // The code is `Disabled` because a client would retry on other codes, and each retry would fail as
                // slowly.
                Ok(Ok(Err(why))) => (ErrorCode::Disabled, format!("{why}. {WITHOUT_BACKUP}")),
                // The cluster is at fault and not the store, so the change would fail without a backup too. The message
                // therefore doesn't suggest `--no-backup`.
                Ok(Err(error)) if matches!(error.code, ErrorCode::NoQuorum | ErrorCode::NoLeader) => (
                    error.code,
                    format!(
                        "{}. Retry when `quorate cluster status` shows a leader for every group",
                        error.message
                    ),
                ),
                Ok(Err(error)) => (error.code, format!("{}. {WITHOUT_BACKUP}", error.message)),
                Err(_) => (
                    ErrorCode::Timeout,
                    format!("it is still running; retry when it is done. {WITHOUT_BACKUP}"),
                ),
            };
            let what =
                format!("nothing was changed, because the backup before this change wasn't made: {why}");
            Err(ApiError::new(code, what))
        })
    }

    fn disable(&self, record: Change) -> BoxFuture<'_, Result<bool, ApiError>> {
        Box::pin(async move {
            if self.has_archive()? || self.groups_list_items().await? {
                let what = "the store has the only copy of archived data, and only backups check, rewrite and expire \
                            it; keep the sections store and backup on all nodes until that data has expired";
                return Err(ApiError::new(ErrorCode::Disabled, what));
            }
            if self.node.interval_ms() > 0 {
                let what = "this node still makes backups; first remove store.url on all nodes, or set backup.interval to 0";
                return Err(ApiError::new(ErrorCode::Disabled, what));
            }
            // Disabling is refused while the nodes' settings for the store differ. The cluster would forget its
            // backups, so a node that still makes them would treat the store as new, and create it again if its volume
            // isn't mounted.
            let mut differences = self.node.context.peers.setup_warnings().into_iter();
            if let Some(warning) = differences.find(|warning| warning.contains(STORE_SETUP)) {
                let what = format!("other nodes may still make backups. {warning}");
                return Err(ApiError::new(ErrorCode::Disabled, what));
            }
            let documents = &self.node.context.documents;
            if self.stopped(&*documents.latest().await?)?.is_none() {
                return Ok(false);
            }
            if self.node.own_store().is_none() {
                Queue::update(documents, None, |queue| {
                    queue.newest = None;
                    queue.failed = None;
                    Ok(())
                })
                .await?;
            }
            self.node.store::<Schedule>(None, Some(record)).await?;
            Ok(true)
        })
    }

    fn resume(&self, record: Change) -> BoxFuture<'_, Result<bool, ApiError>> {
        Box::pin(async move {
            let documents = &self.node.context.documents;
            if Quiet::read(&*documents.latest().await?)?.is_none() {
                return Ok(false);
            }
            self.node.store::<Quiet>(None, Some(record)).await?;
            Ok(true)
        })
    }

    fn has_archive(&self) -> Result<bool, ApiError> {
        archive_status::has_items(&self.node)
    }

    fn archive_status(&self) -> BoxFuture<'_, Result<ArchiveStatus, ApiError>> {
        Box::pin(async move {
            if !archive_status::is_used(&self.node)? && !self.groups_list_items().await? {
                return Ok(ArchiveStatus::default());
            }
            let usage = archive::cluster_usage(self.uploads.calls()).await?;
            let lost = Self::lost_items(&self.node.context.documents.local())?;
            Ok(archive_status::status(&self.node, usage, &lost))
        })
    }

    fn archive_reads(&self) -> Option<ArchiveReads> {
        // An error is ignored here, because the status of backups already reports it.
        let is_used = archive_status::is_used(&self.node).unwrap_or(false);
        is_used.then(|| archive_status::reads(&self.node))
    }

    fn discard_lost(&self, lost_hash: u64, record: Change) -> BoxFuture<'_, Result<u64, ApiError>> {
        Box::pin(async move {
            let lost = Self::lost_items(&*self.node.context.documents.latest().await?)?;
            if lost.is_empty() {
                return Ok(0);
            }
            if archive_status::hash_of(&lost) != lost_hash {
                let what =
                    "nothing was given up, because the list of lost items has changed; run the command again";
                return Err(ApiError::new(ErrorCode::Conflict, what));
            }
            let discarded = archive::discard_lost(self.uploads.calls(), lost, record).await?;
            Ok(discarded.len() as u64)
        })
    }
}
