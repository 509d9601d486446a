//! The steps of one backup that concern the archive.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use quorate_api::ApiError;
use quorate_archive::{Draft, ItemRef, Prepared};
use quorate_backup_store::{
    BackupId, BackupStore, Fallback, GroupEntry, ItemCheck, LostItem, Manifest, Reason, Recheck, StoreError,
};
use quorate_fault::{crash_point, mutant};
use quorate_raft_log::GroupId;
use tokio::time::Instant;

use super::calls::Calls;
use super::document::{ArchiveState, Lost, MAX_LOST, MAX_PROBLEM_CHARS};
use super::message::{Entry, Reply, Work};
use crate::documents::{Document as _, Queue};
use crate::{background, outage};

/// The time during which a backup may start to archive more items. A scheduled backup uses half of the backup interval
/// instead, if that is longer.
const MIN_BUDGET: Duration = Duration::from_secs(60);
/// The timeout for preparing an item, which takes a compaction and an upload. If the node needs longer, its disk
/// probably hangs.
const PREPARE_TIMEOUT: Duration = Duration::from_secs(1_800);
/// The base timeout for another replica to compute its digest. The full timeout adds `DIGEST_SLOWNESS` times the time
/// that it took to prepare the item.
const DIGEST_TIMEOUT: Duration = Duration::from_secs(60);
const DIGEST_SLOWNESS: u32 = 4;
/// The maximum number of items that one Raft entry lists.
const ITEMS_PER_ENTRY: usize = 64;
const NO_OTHER_REPLICA: &str = "no other replica responds";

/// What a backup has found and prepared.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    prepared: BTreeMap<GroupId, Vec<Prepared>>,
    /// The number of items that the backup's manifest lists.
    items: usize,
    pub(crate) lost: Vec<Lost>,
}

impl Outcome {
    pub(crate) fn has_prepared(&self) -> bool {
        !self.prepared.is_empty()
    }
}

/// One backup's work on the archive.
pub(crate) struct Archiving<'a> {
    calls: Calls<'a>,
    /// For each group that has committed its opening entry, the Raft index of that entry. See `open`.
    opened: BTreeMap<GroupId, u64>,
    prepared: Mutex<BTreeMap<GroupId, Vec<Prepared>>>,
    uploaded_bytes: Mutex<BTreeMap<GroupId, u64>>,
    warnings: Mutex<BTreeSet<String>>,
}

impl<'a> Archiving<'a> {
    pub(crate) fn new(calls: Calls<'a>) -> Archiving<'a> {
        Archiving {
            calls,
            opened: BTreeMap::new(),
            prepared: Mutex::default(),
            uploaded_bytes: Mutex::default(),
            warnings: Mutex::default(),
        }
    }

    pub(crate) fn take_warnings(&self) -> BTreeSet<String> {
        std::mem::take(&mut self.warnings.lock())
    }

    fn warn(&self, group: GroupId, why: &str) {
        let name = self.calls.node.services.replicas.describe(group);
        self.warnings
            .lock()
            .insert(format!("archiving {name} waits for the next backup: {why}"));
    }

    /// Makes every group that uses the archive commit its opening entry, the Raft entry with which a backup begins.
    pub(crate) async fn open(&mut self, has_items: bool) -> Result<(), ApiError> {
        let calls = self.calls;
        let node = self.calls.node;
        let mut kinds = node.services.replicas.kinds().iter();
        let was_used = has_items || ArchiveState::read(&node.context.documents.local())?.is_some();
        if !was_used && !kinds.any(|kind| node.archived_before_ms(kind.spec()).is_some()) {
            return Ok(());
        }
        let open = |group| async move { (group, calls.commit(group, Entry::Opening).await) };
        for (group, opened) in join_all(node.archivable_groups()?.into_iter().map(open)).await {
            match opened {
                Ok(index) => self.opened.extend(index.map(|index| (group, index))),
                Err(error) => self.warn(group, &error.message),
            }
        }
        crash_point!("archive_after_opening");
        Ok(())
    }

    /// Asks the replicas that were just uploaded to prepare items for the archive. These replicas are chosen because
    /// the store already has their blocks. If preparing fails, the data just stays on the nodes' disks.
    pub(crate) async fn prepare(&self, entries: &[GroupEntry], store: &BackupStore, reason: &Reason) {
        let half = Duration::from_millis(self.calls.node.interval_ms().unsigned_abs() / 2);
        let budget = if *reason == Reason::Schedule {
            half.max(MIN_BUDGET)
        } else {
            MIN_BUDGET
        };
        let mut by_node: BTreeMap<u64, Vec<GroupId>> = BTreeMap::new();
        for entry in entries
            .iter()
            .filter(|entry| self.opened.contains_key(&entry.group))
        {
            by_node.entry(entry.node).or_default().push(entry.group);
        }
        let deadline = Instant::now() + budget;
        let on_node = |(node, groups)| self.prepare_on(node, groups, store, deadline);
        join_all(by_node.into_iter().map(on_node)).await;
    }

    /// Prepares items on one node, taking one item from each of the node's groups in turn. Each group gets its first
    /// turn even after the deadline. All work stops if a client's change is waiting for the next backup.
    async fn prepare_on(&self, node: u64, groups: Vec<GroupId>, store: &BackupStore, deadline: Instant) {
        let mut turns = std::collections::VecDeque::from_iter(groups.into_iter().map(|group| (group, None)));
        while let Some((group, after)) = turns.pop_front() {
            if (after.is_some() && Instant::now() >= deadline) || self.is_change_waiting() {
                return;
            }
            let work = Work::Prepare {
                opened: self.opened[&group],
                after,
                store: (store.url().into(), store.id()),
            };
            let began = Instant::now();
            let (prepared, uploaded_bytes) = match self.calls.run(node, group, work, PREPARE_TIMEOUT).await {
                Ok(Reply::Prepared(Some(prepared))) => prepared,
                Ok(_) => continue,
                Err(why) => {
                    self.warn(group, &why);
                    continue;
                }
            };
            *self.uploaded_bytes.lock().entry(group).or_default() += uploaded_bytes;
            let timeout = DIGEST_TIMEOUT + DIGEST_SLOWNESS * began.elapsed();
            if let Err(why) = self
                .read_on_others((node, group), store, &prepared, timeout)
                .await
            {
                // Give up on this group, because its other items would fail in the same way.
                self.warn(group, &why);
                continue;
            }
            turns.push_back((group, Some(prepared.draft.cursor)));
            match self.confirm((node, group), &prepared.draft, timeout).await {
                Ok(true) => self.prepared.lock().entry(group).or_default().push(prepared),
                Ok(false) => {}
                Err(why) => self.warn(group, &why),
            }
        }
    }

    /// Whether a client is waiting for the next backup, because that backup must be made before the client's change
    /// (such as a deletion).
    fn is_change_waiting(&self) -> bool {
        let queue = Queue::read(&self.calls.node.context.documents.local())
            .ok()
            .flatten();
        queue.is_some_and(|queue| {
            queue
                .requests
                .iter()
                .any(|request| matches!(request.reason, Reason::Before(_)))
        })
    }

    /// Makes every other node with a replica read the item from its own `store.url`, because each node drops its local
    /// copy once the item is listed (ARC-9). A node that is down doesn't block archiving, as long as two nodes prove
    /// that they share the store.
    async fn read_on_others(
        &self,
        (uploader, group): (u64, GroupId),
        store: &BackupStore,
        prepared: &Prepared,
        timeout: Duration,
    ) -> Result<(), String> {
        let Some(item) = prepared.item.filter(|_| !mutant!("listed_before_all_have_read")) else {
            return Ok(());
        };
        let view = self.calls.node.services.view.known();
        let view = view.map_err(|error| error.message)?;
        let members = view
            .groups
            .get(&group)
            .into_iter()
            .flat_map(|info| info.members());
        let mut others = BTreeSet::from_iter(members.map(|(replica, _)| replica.node));
        others.remove(&uploader);
        let peers = &self.calls.node.context.peers;
        let running = Vec::from_iter(others.iter().copied().filter(|node| peers.reachable(*node)));
        if running.is_empty() && !others.is_empty() {
            return Err(NO_OTHER_REPLICA.to_owned());
        }
        let read = self
            .calls
            .run_on_all(&running, group, Work::Read(store.id(), item), timeout);
        read.await
            .map(drop)
            .map_err(|why| format!("each replica has to read its data from the store first, but {why}"))
    }

    /// Whether another replica has the same data as the prepared item, and none has different data (ARC-5). Returns
    /// `false` if the data has changed since the item was prepared. Fails if the replicas differ, or if none of the
    /// others responds. Returns `true` without a comparison if the draft has no digest, or the group has no other
    /// voter.
    async fn confirm(
        &self,
        (uploader, group): (u64, GroupId),
        draft: &Draft,
        timeout: Duration,
    ) -> Result<bool, String> {
        let (Some(own), node) = (draft.digest, self.calls.node) else {
            return Ok(true);
        };
        let view = node.services.view.known().map_err(|error| error.message)?;
        let mut others = node.voters(group).map_err(|error| error.message)?;
        others.retain(|other| *other != uploader);
        let can_respond =
            |other: &&u64| node.context.peers.reachable(**other) && !view.is_damaged(group, **other);
        let ask = |other: &u64| {
            let other = *other;
            async move {
                (
                    other,
                    self.calls
                        .run(other, group, Work::Digest(draft.clone()), timeout)
                        .await,
                )
            }
        };
        let mut verdict = if others.is_empty() {
            Ok(true)
        } else {
            Err(NO_OTHER_REPLICA.to_owned())
        };
        for (other, reply) in join_all(Vec::from_iter(others.iter().filter(can_respond).map(ask))).await {
            verdict = match reply {
                Ok(Reply::Digest(digest)) if digest == own => Ok(true),
                Ok(Reply::Digest(digest)) if digest.basis == own.basis => {
                    return Err(format!(
                        "nodes {uploader} and {other} have different data of {}, so both keep it; run `quorate cluster scrub`",
                        draft.name
                    ));
                }
                Ok(_) => verdict.or(Ok(false)),
                Err(why) => verdict.map_err(|_| why),
            };
        }
        verdict
    }

    /// Updates the backup's `entries` so that they name every item, including the newly prepared ones, and checks the
    /// items' objects. Objects that `store` lacks are copied from `source`.
    pub(crate) async fn name_items(
        &self,
        (store, source): (&BackupStore, Option<&BackupStore>),
        (entries, previous): (&mut [GroupEntry], Option<&Manifest>),
        (recheck, max_outage): (Recheck, Duration),
        state: Option<&ArchiveState>,
    ) -> Result<Outcome, StoreError> {
        let mut outcome = Outcome {
            prepared: self.prepared.lock().clone(),
            ..Outcome::default()
        };
        if state.is_none() && outcome.prepared.is_empty() && mutant!("document_decides_archive") {
            return Ok(outcome);
        }
        let suspects = BTreeSet::from_iter(state.iter().flat_map(|state| &state.lost).map(|lost| lost.item));
        for entry in entries
            .iter_mut()
            .filter(|entry| self.calls.node.is_archivable(entry.group))
        {
            let group = entry.group;
            let prepared = outcome.prepared.get(&group).into_iter().flatten();
            let prepared = Vec::from_iter(prepared.filter_map(|prepared| prepared.item));
            let previous = previous
                .and_then(|manifest| manifest.group(group))
                .map(|entry| entry.index);
            let target = store.clone();
            let source = source.cloned();
            let suspects = suspects.clone();
            let mut uploaded = entry.clone();
            uploaded.uploaded_bytes += self.uploaded_bytes.lock().get(&group).copied().unwrap_or(0);
            let naming = background::run(async move {
                let check = ItemCheck {
                    recheck,
                    suspects,
                    source: source.as_ref(),
                };
                let name = || async {
                    let mut named = uploaded.clone();
                    let found = target.name_items(&mut named, previous, &prepared, &check).await;
                    found.map(|found| (named, found))
                };
                outage::retry(max_outage, outage::is_unavailable, name).await
            });
            let named;
            (*entry, named) = naming.await?;
            outcome.items += named.items;
            if let Some(error) = named.unreadable {
                let warning = format!("queries of some archived data may fail: {error}");
                self.warnings.lock().insert(warning);
            }
            let mut lost = named.lost;
            // An item that was only prepared isn't reported as lost, and is just dropped. Its data is still on the
            // nodes, or in the item that it would replace.
            if let Some(prepared) = outcome.prepared.get_mut(&group) {
                let is_prepared =
                    |lost: &mut LostItem| prepared.iter().any(|one| one.item == Some(lost.item));
                let failed = Vec::from_iter(lost.extract_if(.., is_prepared));
                prepared.retain(|one| failed.iter().all(|lost| Some(lost.item) != one.item));
                failed.iter().for_each(|lost| self.warn(group, &lost.problem));
            }
            let fallbacks = self.keep_fallbacks(store, &lost).await;
            outcome.lost.extend(self.named(group, lost, &fallbacks).await);
        }
        if let Some(first) = outcome.lost.first() {
            self.warnings.lock().insert(format!(
                "archived data of {} is lost: {}. Nothing more is archived until all that `quorate archive status` lists \
                 is mended or given up",
                first.name,
                first.problem
            ));
        }
        Ok(outcome)
    }

    /// Finds the backups that still have the data of lost items, and puts them on hold before pruning can remove them
    /// (ARC-12).
    async fn keep_fallbacks(&self, store: &BackupStore, lost: &[LostItem]) -> BTreeMap<ItemRef, Fallback> {
        if lost.is_empty() {
            return BTreeMap::new();
        }
        let store = store.clone();
        let lost = lost.to_vec();
        let kept = background::run(async move {
            let fallbacks = store.fallbacks(&lost).await?;
            let backups = BTreeSet::from_iter(fallbacks.values().map(|fallback| fallback.backup));
            if !mutant!("fallback_not_held") {
                store.hold_fallbacks(&backups).await?;
            }
            Ok::<_, StoreError>(fallbacks)
        });
        kept.await.unwrap_or_else(|error| {
            let warning = format!("an older backup may still have the lost data, and is not held: {error}");
            self.warnings.lock().insert(warning);
            BTreeMap::new()
        })
    }

    async fn named(
        &self,
        group: GroupId,
        lost: Vec<LostItem>,
        fallbacks: &BTreeMap<ItemRef, Fallback>,
    ) -> Vec<Lost> {
        if lost.is_empty() {
            return Vec::new();
        }
        let names = BTreeMap::from_iter(self.calls.items(group).await.unwrap_or_default());
        let of_group = self.calls.node.services.replicas.describe(group);
        let named = |LostItem { item, problem, .. }| Lost {
            group,
            item,
            name: format!(
                "{} of {of_group}",
                names.get(&item).map_or("a part", String::as_str)
            ),
            problem: with_fallback(&problem, fallbacks.get(&item)),
        };
        lost.into_iter().map(named).collect()
    }

    /// Makes the groups list the prepared items. A finished backup in the cluster's own store must already name them
    /// (ARC-5).
    pub(crate) async fn list(&self, outcome: &Outcome, store: &BackupStore, backup: BackupId) {
        let node = self.calls.node;
        if outcome.items == 0
            && !outcome.has_prepared()
            && matches!(ArchiveState::read(&node.context.documents.local()), Ok(None))
        {
            return;
        }
        let next = ArchiveState {
            named_by: (outcome.items > 0).then_some(backup),
            lost: outcome.lost.iter().take(MAX_LOST).cloned().collect(),
            ..ArchiveState::at(store)
        };
        if let Err(error) = node.store(Some(next), None).await {
            self.warnings
                .lock()
                .insert(format!("archiving waits for the next backup: {}", error.message));
            return;
        }
        // List no further items if the store has lost some. Such a store is not trusted with the only copy of more
        // data.
        if !outcome.lost.is_empty() {
            return;
        }
        if outcome.has_prepared() {
            crash_point!("archive_before_listing");
        }
        join_all(
            outcome
                .prepared
                .iter()
                .map(|(group, items)| self.list_in(*group, items)),
        )
        .await;
    }

    async fn list_in(&self, group: GroupId, items: &[Prepared]) {
        for items in items.chunks(ITEMS_PER_ENTRY) {
            if let Err(error) = self.calls.commit(group, Entry::Listing(items.to_vec())).await {
                return self.warn(group, &error.message);
            }
            crash_point!("archive_after_listing");
            let rewritten = items.iter().filter(|one| one.draft.digest.is_none()).count();
            tracing::info!(group, items = items.len(), rewritten, "archived");
        }
    }
}

/// Describes what is wrong with an item and where its data still is, shortened to fit into the document.
fn with_fallback(problem: &str, fallback: Option<&Fallback>) -> String {
    let hint = match fallback {
        Some(Fallback {
            backup,
            is_whole: true,
        }) => format!("; backup {backup} still has this data"),
        Some(Fallback { backup, .. }) => format!("; backup {backup} may have this data"),
        None => String::new(),
    };
    let start = problem.chars().take(MAX_PROBLEM_CHARS - hint.len());
    start.chain(hint.chars()).collect()
}
