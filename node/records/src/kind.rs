//! Implements `GroupKind` for the record groups of a signal. Each replica has a directory of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_archive::{Archivable, Archive, NoArchive};
use quorate_cluster::View;
use quorate_cluster::groups::{
    Checksum, GroupKind, InUse, KindSpec, Loaded, Replica, ReplicaState, Scrub, Usage, evict, flush_blocking,
    storage_error,
};
use quorate_cluster::meta::is_record_group;
use quorate_raft_log::{GroupId, Lane, LogKey, LogPosition, StateMachine, run_blocking};
use quorate_record_machine::Machine;
use quorate_records::{Options, Position, Store, StoreError, Verified, describe_entry, verify_directory};
use quorate_runtime::at_low_priority;
use tokio_util::sync::CancellationToken;

use crate::placement::Placement;
use crate::spec::SignalSpec;

impl SignalSpec {
    /// Returns the `GroupKind` of the signal's groups. `database_dir` is the directory of the node's database, so that
    /// whatever protects or copies the database covers the records too.
    pub fn group_kind(&'static self, database_dir: &Path, archive: Arc<dyn Archive>) -> Arc<dyn GroupKind> {
        Arc::new(RecordKind::new(self, database_dir, archive))
    }

    /// Verifies the files of a stopped node's replicas, without changing them: those of `group`, or of all the signal's
    /// groups. `purged` says how far the node's logs are purged, and so which entries the files must contain.
    pub fn verify_replicas(
        &'static self,
        database_dir: &Path,
        purged: &BTreeMap<LogKey, LogPosition>,
        group: Option<GroupId>,
    ) -> io::Result<Vec<(LogKey, Verified)>> {
        let kind = RecordKind::new(self, database_dir, Arc::new(NoArchive));
        let mut stored = BTreeSet::from_iter(kind.stored_replicas()?);
        stored.extend(purged.keys().filter(|key| self.groups.contains(&key.group)));
        stored.retain(|key| group.is_none_or(|group| group == key.group));
        let verify = |key| {
            let purged = purged.get(&key).map(|at| Position {
                term: at.term,
                index: at.index,
            });
            (key, verify_directory(self.signal, &kind.dir_of(key), purged))
        };
        Ok(stored.into_iter().map(verify).collect())
    }

    /// Opens a store that belongs to no node, with the state machine that installs a snapshot in it.
    pub fn open_detached(
        &self,
        dir: &Path,
        archive: Arc<dyn Archive>,
    ) -> io::Result<(Arc<Store>, impl StateMachine + use<>)> {
        let options = Options {
            archive,
            ..Options::default()
        };
        let store = Store::open(self.signal, dir, options).map_err(failed)?;
        Ok((store.clone(), Machine::new(store)))
    }

    /// Describes a log entry of one of the signal's groups, for people who inspect a log. Returns `None` if the entry
    /// can't be decoded.
    pub fn describe_entry(&self, entry: &[u8]) -> Option<String> {
        describe_entry(self.signal, entry)
    }
}

fn failed(error: StoreError) -> io::Error {
    storage_error(error.is_damage(), error)
}

struct RecordKind {
    of_signal: &'static SignalSpec,
    spec: KindSpec,
    /// The directory of the replicas, which all signals share.
    dir: PathBuf,
    archive: Arc<dyn Archive>,
}

impl RecordKind {
    fn new(of_signal: &'static SignalSpec, database_dir: &Path, archive: Arc<dyn Archive>) -> RecordKind {
        let ids = of_signal.groups.clone();
        assert!(
            ids.clone().all(is_record_group),
            "the groups {ids:?} would be neither balanced nor scrubbed"
        );
        let spec = KindSpec {
            records: of_signal.signal.records,
            lane: Lane::Low,
            has_spares: true,
            schedules_flushes: true,
            is_dispensable: true,
            local_retention: of_signal.local_retention,
            ..KindSpec::new(of_signal.group_name, ids)
        };
        RecordKind {
            of_signal,
            spec,
            dir: database_dir.join("records"),
            archive,
        }
    }

    fn dir_of(&self, LogKey { group, replica }: LogKey) -> PathBuf {
        self.dir.join(format!("{group}-{replica}"))
    }
}

fn key_of(name: &str) -> Option<LogKey> {
    let (group, replica) = name.split_once('-')?;
    let group = group.parse().ok()?;
    let replica = replica.parse().ok()?;
    Some(LogKey { group, replica })
}

impl GroupKind for RecordKind {
    fn spec(&self) -> &KindSpec {
        &self.spec
    }

    fn wanted_groups(&self, view: &View) -> Vec<GroupId> {
        Placement::wanted_groups(self.of_signal, view)
    }

    fn open(&self, replica: LogKey) -> io::Result<Loaded> {
        let options = Options {
            keeps_deletions: true,
            archive: self.archive.clone(),
            ..Options::default()
        };
        let store = Store::open(self.of_signal.signal, &self.dir_of(replica), options).map_err(failed)?;
        let machine = Arc::new(Machine::new(store));
        Ok(Loaded::new(machine.clone(), |_| OpenReplica(machine)))
    }

    fn stored_replicas(&self) -> io::Result<Vec<LogKey>> {
        let entries = match std::fs::read_dir(&self.dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };
        let mut stored = Vec::new();
        for entry in entries {
            stored.extend(entry?.file_name().to_str().and_then(key_of));
        }
        stored.retain(|key| self.spec.ids.contains(&key.group));
        Ok(stored)
    }

    fn erase(&self, replica: LogKey, _: CancellationToken) -> BoxFuture<'_, io::Result<bool>> {
        let dir = self.dir_of(replica);
        async move {
            run_blocking(move || Store::erase(&dir))
                .await?
                .map_err(io::Error::other)?;
            Ok(true)
        }
        .boxed()
    }
}

struct OpenReplica(Arc<Machine>);

/// Returns the store of a replica, or `None` if the replica belongs to another kind of group.
pub fn store_of(replica: &Replica) -> Option<Arc<Store>> {
    replica.state::<OpenReplica>().map(|open| open.0.store.clone())
}

/// Returns the bytes of the entries that a replica has applied since its last call of `ReplicaState::flush`. Each such
/// call is followed by a purge of the log.
pub(crate) fn log_bytes(replica: &Replica) -> u64 {
    replica
        .state::<OpenReplica>()
        .map_or(0, |open| open.0.log_bytes.load(Ordering::Relaxed))
}

impl ReplicaState for OpenReplica {
    fn flush(&self) -> BoxFuture<'_, io::Result<Option<u64>>> {
        let store = self.0.store.clone();
        self.0.log_bytes.store(0, Ordering::Relaxed);
        flush_blocking(move || {
            at_low_priority(|| store.flush()).map_err(io::Error::other)?;
            // Return the durable position even if this call flushed nothing, because the log may not have been purged
            // after earlier flushes.
            Ok(store.durable().0.map(|position| position.index))
        })
    }

    fn flush_bytes(&self) -> u64 {
        // Records take about as much space on disk as they take in the head, where they are packed. The factor allows
        // for their index.
        2 * self.0.store.stats().head_bytes
    }

    fn close(&self) -> InUse {
        InUse::while_shared(&self.0.store)
    }

    fn usage(&self) -> Usage {
        let stats = self.0.store.stats();
        Usage {
            // Include the head, because a move copies it too. This also keeps the size nearly constant across a flush.
            bytes: stats.disk_bytes + stats.head_bytes,
            received_bytes: self.0.received_bytes.load(Ordering::Relaxed),
            ..Usage::default()
        }
    }

    fn archivable(&self) -> Option<Arc<dyn Archivable>> {
        Some(self.0.store.clone())
    }

    fn damage(&self) -> Option<String> {
        self.0.store.damage().map(|damage| damage.to_string())
    }

    fn begin_scrub(&self) -> io::Result<Scrub> {
        let store = &self.0.store;
        let mut scrub = store.begin_scrub();
        evict(&store.files());
        Ok(Scrub::new(store, move |store| {
            store.scrub_step(&mut scrub).map_err(failed)
        }))
    }

    fn checksum(&self, stop: &(dyn Fn() -> bool + Sync)) -> io::Result<Option<Checksum>> {
        let store = &self.0.store;
        let found = at_low_priority(|| store.checksum_unless(stop)).map_err(failed)?;
        Ok(Some(Checksum {
            applied_index: found.position.map_or(0, |position| position.index),
            hash: (found.sum >> 64) as u64 ^ found.sum as u64,
            series: 0,
            items: found.records,
        }))
    }
}
