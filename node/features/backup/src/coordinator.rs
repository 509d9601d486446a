//! Makes one backup: asks a replica of each group to upload its state, and then writes the manifest.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use parking_lot::Mutex;
use quorate_api::ApiError;
use quorate_backup_store::{BackupId, BackupStore, GroupEntry, Manifest, Reason};
use quorate_cluster::groups::GroupClient;
use quorate_cluster::level;
use quorate_cluster::meta::{META_GROUP, is_record_group, is_shard};
use quorate_fault::{crash_point, mutant};
use quorate_raft_log::GroupId;
use quorate_sorting::Order as _;
use tokio::time::{Instant, sleep};

use crate::archive::{Archiving, Outcome, Refusal};
use crate::background;
use crate::documents::{Document as _, Progress};
use crate::error::BackupError;
use crate::jobs::{self, Status as _};
use crate::node::Node;
use crate::opening::{Opened, open};
use crate::order::Order;
use crate::outage::{self, Fault};
use crate::pinned::UploadError;
use crate::uploads::{UploadRequest, UploadStatus, Uploaded, Uploads};

/// How long a group is retried while its replicas are unavailable, as during an election.
const RETRY_TIMEOUT: Duration = Duration::from_secs(20);
/// How long one replica is retried before the next one is tried.
const NODE_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY: Duration = Duration::from_millis(500);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

pub(crate) struct Finished {
    pub(crate) manifest: Manifest,
    /// The backups that are on hold because a restore, a recovery or another cluster ended their history. `None` unless
    /// a client is waiting for this backup and will report them.
    pub(crate) held: Option<Vec<BackupId>>,
    pub(crate) warnings: BTreeSet<String>,
}

/// How far the upload of one group is.
#[derive(Default)]
struct GroupProgress {
    share: f64,
    uploaded_bytes: u64,
    is_finished: bool,
}

struct Coordinator<'a> {
    node: &'a Node,
    local: &'a Uploads,
    client: GroupClient,
    order: &'a Order,
    store: &'a BackupStore,
    previous: Option<&'a Manifest>,
    /// One lock per node, so that each node uploads one group at a time. The value is the reason why the node can't use
    /// the store, once that is known.
    upload_locks: Mutex<BTreeMap<u64, Arc<tokio::sync::Mutex<Option<UploadError>>>>>,
    progress: Mutex<BTreeMap<GroupId, GroupProgress>>,
    warnings: Mutex<BTreeSet<String>>,
}

pub(crate) async fn back_up(node: &Node, local: &Uploads, order: &Order) -> Result<Finished, BackupError> {
    let context = &node.context;
    let started_ms = node.now_ms();
    context.documents.require_level(level::BACKUPS, "a backup")?;
    if let Some(why) = node.services.gate.second_cluster() {
        return Err(BackupError::SecondCluster(why));
    }
    let opened = tokio::select! {
        opened = open(local.calls(), order) => opened?,
        never = report_progress(node, || Progress { started_ms, ..Progress::default() }) => match never {},
    };
    let view = node.services.view.known()?;
    let coordinator = Coordinator {
        node,
        local,
        client: node.client(META_GROUP),
        order,
        store: &opened.store,
        previous: opened.previous.as_ref(),
        upload_locks: Mutex::default(),
        progress: Mutex::new(
            view.groups
                .keys()
                .map(|group| (*group, GroupProgress::default()))
                .collect(),
        ),
        warnings: Mutex::default(),
    };
    let mut archiving = Archiving::new(local.calls());
    let (groups, archived) = tokio::select! {
        uploaded = coordinator.upload_and_archive(&opened, &mut archiving) => uploaded?,
        never = report_progress(node, || coordinator.progress(started_ms)) => match never {},
    };
    let manifest = Manifest {
        // Make the id higher than the newest one even if the clock has gone back, because a restore takes the backup
        // with the highest id.
        id: BackupId(
            opened
                .newest
                .map_or(started_ms, |newest| started_ms.max(newest.0 + 1)),
        ),
        finished_ms: node.now_ms(),
        level: node.services.view.known()?.level,
        cluster: node.services.instance.clone(),
        reason: order.reason.clone(),
        groups,
    };
    if mutant!("dropped_before_manifest") {
        archiving.list(&archived, &opened.store, manifest.id).await;
    }
    if archived.has_prepared() {
        crash_point!("archive_before_manifest");
    }
    let held = commit(opened.store.clone(), manifest.clone(), order.max_outage()).await?;
    if opened.is_own {
        archiving.list(&archived, &opened.store, manifest.id).await;
    }
    let mut warnings = coordinator.warnings.into_inner();
    warnings.extend(archiving.take_warnings());
    warnings.extend(opened.warnings);
    Ok(Finished {
        manifest,
        held,
        warnings,
    })
}

/// Writes the manifest. Returns the held backups of former histories, if a waiting client will report them.
async fn commit(
    store: BackupStore,
    manifest: Manifest,
    max_outage: Duration,
) -> Result<Option<Vec<BackupId>>, BackupError> {
    background::run(async move {
        let commit = || async {
            // Check the ownership again, because another cluster may have taken the store over meanwhile.
            store.claim(&manifest.cluster, |_| false).await?;
            store.commit(&manifest).await
        };
        outage::retry(max_outage, outage::is_unavailable, commit).await?;
        // An error of this listing is ignored: the backup is complete, and the pruning that follows it reports the same
        // error.
        Ok(match manifest.reason {
            Reason::Request => store.ends_of_histories().await.ok(),
            _ => None,
        })
    })
    .await
}

impl Coordinator<'_> {
    /// Writes all objects of the backup, and returns the entries of its manifest.
    async fn upload_and_archive(
        &self,
        opened: &Opened,
        archiving: &mut Archiving<'_>,
    ) -> Result<(Vec<GroupEntry>, Outcome), BackupError> {
        let documents = &self.node.context.documents;
        let order = self.order;
        let store = self.store;
        let state = opened.archive.as_ref();
        let archives = opened.is_own
            && !order.is_urgent()
            && documents.supports(level::ARCHIVE)
            && state.is_none_or(|state| state.takes_more(store));
        if archives {
            archiving.open(state.is_some()).await?;
        }
        let uploaded = self.upload_all().await?;
        let repaired: u64 = uploaded.iter().map(|group| group.repaired).sum();
        if repaired > 0 {
            self.warnings.lock().insert(format!(
                "objects of earlier backups were missing or damaged, and {repaired} were uploaded again; run \
                 `quorate backup verify --read-data`"
            ));
        }
        let mut groups = Vec::from_iter(uploaded.into_iter().map(|group| group.entry));
        groups.order_by_key(|entry| entry.group);
        archiving.prepare(&groups, store, &order.reason).await;
        let stores = (store, opened.source.as_ref());
        let named = archiving.name_items(
            stores,
            (&mut groups, self.previous),
            (order.recheck, order.max_outage()),
            state,
        );
        let outcome = named.await?;
        if let Some(state) = state
            && opened.is_own
            && !order.take_over
            && !state.is_in(&order.store, opened.newest)
            && outcome
                .lost
                .iter()
                .any(|lost| state.lost.iter().all(|known| known.item != lost.item))
        {
            return Err(Refusal::of_own(&order.store, state).into());
        }
        Ok((groups, outcome))
    }

    /// Uploads all groups in three phases (BAK-1). The first phase has the groups that record the progress of Kafka,
    /// rules and aggregation, because that progress must not be ahead of the data in the backup. The second phase has
    /// the record groups, because they hold some of the data from Kafka. The shards come last. They follow the record
    /// groups because they also hold the metrics that are computed from records.
    async fn upload_all(&self) -> Result<Vec<Uploaded>, BackupError> {
        let groups: Vec<GroupId> = self.progress.lock().keys().copied().collect();
        let (shards, others): (Vec<_>, Vec<_>) = groups.into_iter().partition(|group| is_shard(*group));
        let (records, others) = others.into_iter().partition(|group| is_record_group(*group));
        let mut phases = [others, records, shards];
        if mutant!("offsets_read_last") {
            phases.reverse();
        }
        let mut uploaded = Vec::new();
        for groups in phases {
            uploaded.extend(try_join_all(groups.into_iter().map(|group| self.upload(group))).await?);
        }
        Ok(uploaded)
    }

    /// Returns the nodes to try, the best first. The best is the node whose replica the last backup read, because only
    /// that replica's blocks are already in the store. Replicas flush at different times, so their blocks differ.
    fn candidates(&self, group: GroupId) -> Result<Vec<u64>, ApiError> {
        let view = self.node.services.view.known()?;
        let peers = &self.node.context.peers;
        let mut nodes = self.node.voters(group)?;
        let first = (group as usize).checked_rem(nodes.len()).unwrap_or_default();
        nodes.rotate_left(first);
        let last_time = self
            .previous
            .and_then(|manifest| manifest.group(group))
            .map(|entry| entry.node);
        nodes.order_by_key(|node| {
            (
                !peers.reachable(*node),
                view.is_damaged(group, *node),
                Some(*node) != last_time,
            )
        });
        Ok(nodes)
    }

    async fn upload(&self, group: GroupId) -> Result<Uploaded, BackupError> {
        let mut failures = BTreeMap::new();
        let mut deadline = None;
        loop {
            let mut nodes = self.candidates(group)?;
            nodes.retain(|node| !failures.get(node).is_some_and(UploadError::is_lasting));
            if nodes.is_empty() || deadline.is_some_and(|deadline| Instant::now() >= deadline) {
                return Err(self.failure_of(group, &failures));
            }
            for node in nodes {
                match self.upload_with_retries(node, group).await {
                    Err(Fault::Node(why)) => drop(failures.insert(node, why)),
                    Err(Fault::Store(why)) => {
                        failures.insert(node, why);
                        return Err(self.failure_of(group, &failures));
                    }
                    Ok(uploaded) => {
                        let lasting = failures.iter().filter(|(_, why)| why.is_lasting());
                        let warnings = lasting
                            .map(|(node, why)| format!("another replica stood in for node {node}: {why}"));
                        self.warnings.lock().extend(warnings);
                        return Ok(uploaded);
                    }
                }
            }
            if let Some(why) = self.lost_quorum(group) {
                return Err(BackupError::NoQuorum(why));
            }
            deadline.get_or_insert(Instant::now() + RETRY_TIMEOUT);
            sleep(RETRY).await;
        }
    }

    fn failure_of(&self, group: GroupId, failures: &BTreeMap<u64, UploadError>) -> BackupError {
        BackupError::Group {
            group: self.node.services.replicas.describe(group),
            reasons: reasons(failures),
        }
    }

    /// Returns an explanation if damage has cost a group its quorum, in which case waiting doesn't help.
    fn lost_quorum(&self, group: GroupId) -> Option<String> {
        let services = &self.node.services;
        services
            .replicas
            .explain_lost_quorum(&*services.view.get()?, group)
    }

    /// Uploads a group from one node, and retries for a while as long as the node responds. Switching to another
    /// replica would upload the whole shard again.
    async fn upload_with_retries(&self, node: u64, group: GroupId) -> Result<Uploaded, Fault> {
        let mut deadline = None;
        loop {
            match self.upload_in_turn(node, group).await {
                Err(Fault::Node(UploadError::Unavailable(_)))
                    if self.node.context.peers.reachable(node)
                        && self.lost_quorum(group).is_none()
                        && Instant::now() < *deadline.get_or_insert(Instant::now() + NODE_TIMEOUT) => {}
                ended => return ended,
            }
            sleep(RETRY).await;
        }
    }

    async fn upload_in_turn(&self, node: u64, group: GroupId) -> Result<Uploaded, Fault> {
        let turn = self.upload_locks.lock().entry(node).or_default().clone();
        let mut cut_off = turn.lock().await;
        // Fail at once if the node is known to be unable to use the store. Without this check, each of its groups would
        // take a minute to find that out again.
        if let Some(why) = cut_off.clone() {
            return Err(Fault::Node(why));
        }
        let probe = || {
            let store = self.store.clone();
            let max_outage = self.order.max_outage();
            background::run(async move {
                outage::retry(max_outage, outage::is_unavailable, || store.probe(group)).await
            })
        };
        let ended = outage::upload_or_blame(NODE_TIMEOUT, || self.upload_at(node, group), probe).await;
        if let Err(Fault::Node(why @ UploadError::Request(_))) = &ended {
            *cut_off = Some(why.clone());
        }
        ended
    }

    async fn upload_at(&self, node: u64, group: GroupId) -> Result<Uploaded, UploadError> {
        let peers = &self.node.context.peers;
        // Fail at once. Otherwise each group that is queued for an unreachable node would wait for the whole timeout.
        if !peers.reachable(node) {
            return Err(UploadError::Unavailable("it doesn't answer".into()));
        }
        let request = UploadRequest {
            upload: rand::random(),
            group,
            store: self.order.store.clone(),
            store_id: self.store.id(),
            previous: self
                .previous
                .and_then(|manifest| manifest.group(group))
                .map(|entry| entry.index),
            recheck: self.order.recheck,
            is_urgent: self.order.is_urgent(),
        };
        let report = |status: &UploadStatus| {
            let (share, uploaded_bytes) = match status {
                UploadStatus::Running {
                    share,
                    uploaded_bytes,
                } => (*share, *uploaded_bytes),
                UploadStatus::Ended(Ok(uploaded)) => (1.0, uploaded.entry.uploaded_bytes),
                UploadStatus::Ended(Err(_)) => return,
            };
            let progress = GroupProgress {
                share,
                uploaded_bytes,
                is_finished: status.end().is_some(),
            };
            self.progress.lock().insert(group, progress);
        };
        let local = || async { Ok(self.local.poll(&request).await) };
        let ended = jobs::run_at((&self.client, node), &request, local, report).await;
        ended.map_err(|error| UploadError::Unavailable(error.message))?
    }

    fn progress(&self, started_ms: i64) -> Progress {
        let groups = self.progress.lock();
        // Only the shards count for `share`, because the other groups are small.
        let shards = groups.iter().filter(|(group, _)| is_shard(**group));
        Progress {
            started_ms,
            groups: groups.len() as u32,
            finished_groups: groups.values().filter(|group| group.is_finished).count() as u32,
            uploaded_bytes: groups.values().map(|group| group.uploaded_bytes).sum(),
            share: shards.clone().map(|(_, shard)| shard.share).sum::<f64>() / shards.count().max(1) as f64,
        }
    }
}

async fn report_progress(node: &Node, current: impl Fn() -> Progress) -> ! {
    let mut reported = None;
    loop {
        sleep(PROGRESS_INTERVAL).await;
        let progress = current();
        if reported.replace(progress) != Some(progress) {
            let change = Progress::change(Some(&progress));
            if let Err(error) = node.context.documents.compare_and_set(change, None).await {
                tracing::debug!(%error, "the progress of the backup was not stored");
            }
        }
    }
}

/// Formats the failures. Each distinct reason is named once, with the nodes that it applies to.
fn reasons(failures: &BTreeMap<u64, UploadError>) -> String {
    let mut nodes: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (node, why) in failures {
        nodes
            .entry(why.to_string())
            .or_default()
            .push(format!("node {node}"));
    }
    let each = nodes
        .iter()
        .map(|(why, nodes)| format!("{}: {why}", nodes.join(", ")));
    each.collect::<Vec<_>>().join("; ")
}
