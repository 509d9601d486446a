//! What a kind of Raft group has to provide.

use std::any::Any;
use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_api::Limit;
use quorate_archive::Archivable;
use quorate_raft_log::{GroupId, Lane, LogKey, StateMachine};
use quorate_replica::Group;
use tokio_util::sync::CancellationToken;

use super::integrity::{Checksum, Scrub};
use crate::view::View;

/// The fixed properties of a kind.
#[derive(Debug, Clone)]
pub struct KindSpec {
    /// The name of a group in messages, such as `the rules group`. For a kind with several ids, such as `shard`, the id
    /// is appended.
    pub name: &'static str,
    /// The ids of the kind's groups. The ranges of two kinds must not overlap.
    pub ids: RangeInclusive<GroupId>,
    /// The lane that the kind's groups use in the journal, on the connections to peers, and for the threads that apply
    /// entries.
    pub lane: Lane,
    /// The word that messages use for the content of a [record group](crate::meta::is_record_group), such as `spans`.
    /// Empty for other kinds.
    pub records: &'static str,
    /// Whether entries may be sent late to followers that aren't needed for a majority. That saves work in groups with
    /// many entries.
    pub has_spares: bool,
    /// Whether the kind decides when its replicas are flushed, in place of [`run_flushes`](super::run_flushes).
    pub schedules_flushes: bool,
    /// Whether the kind's groups accept entries even when a node has no [room](crate::room). Set this only for groups
    /// with a small log.
    pub ignores_shortages: bool,
    /// Whether the cluster's status lists the kind's groups. Released clients assume that every listed group except
    /// group 0 is a shard.
    pub is_in_status: bool,
    /// Whether a node counts as ready even if its replica of this kind is damaged or lost, or if the group has lost its
    /// quorum because of damaged or lost replicas. Set this if the node's other groups don't depend on the kind.
    pub is_dispensable: bool,
    /// How long a former leader may continue with work that its successor has to wait for. A replica that is no longer
    /// a voter stays in the placement for this long, so that the successor can still ask it about that work.
    pub leader_lease: Duration,
    /// The limit that says when the kind's data moves to the archive, if its replicas [can be
    /// archived](ReplicaState::archivable).
    pub local_retention: Option<&'static Limit>,
}

impl KindSpec {
    /// A kind without any of the special properties.
    pub const fn new(name: &'static str, ids: RangeInclusive<GroupId>) -> KindSpec {
        KindSpec {
            name,
            ids,
            lane: Lane::High,
            records: "",
            has_spares: false,
            schedules_flushes: false,
            ignores_shortages: false,
            is_in_status: false,
            is_dispensable: false,
            leader_lease: Duration::ZERO,
            local_retention: None,
        }
    }

    /// Returns the time before which data is due for the archive, or `None` if the kind has no local retention or that
    /// is set to 0. The result is based on the removal time, so a wrong clock doesn't cause data to be archived.
    pub fn archived_before_ms(&self, view: &View, wall_ms: i64) -> Option<i64> {
        let local_ms = view.tenants.limit(self.local_retention?, None, &view.limits);
        let removal_ms = view.removal_clock(wall_ms).removal_ms();
        (local_ms > 0).then(|| removal_ms.saturating_sub_unsigned(local_ms))
    }

    /// Returns the name of a group of this kind for messages.
    pub fn describe(&self, group: GroupId) -> String {
        if self.ids.start() == self.ids.end() {
            self.name.to_owned()
        } else {
            format!("{} {group}", self.name)
        }
    }
}

/// A kind of Raft group, which defines how its replicas are stored on a node.
///
/// A node can hold two replicas of one group for a while: a leaving replica and its successor. So everything that a
/// kind stores must be keyed by the replica id.
pub trait GroupKind: Send + Sync + 'static {
    /// Returns the fixed properties of the kind.
    fn spec(&self) -> &KindSpec;

    /// Returns the groups that the cluster should have. Missing groups are bootstrapped. A new kind must return no
    /// groups below the [format level](crate::level) that introduces the kind, because older nodes couldn't open their
    /// replicas.
    fn wanted_groups(&self, _view: &View) -> Vec<GroupId> {
        Vec::new()
    }

    /// Loads what a replica has stored. A new replica is empty. This method may block. If it fails because of
    /// [damage](super::storage_error) in a group that [is scrubbed](crate::meta::is_scrubbed), the cluster repairs the
    /// replica.
    fn open(&self, replica: LogKey) -> io::Result<Loaded>;

    /// Returns the replicas that have data on this node, even if that data is incomplete. This method may block.
    fn stored_replicas(&self) -> io::Result<Vec<LogKey>>;

    /// Durably deletes the data of a replica that is closed and unused. The replica may have no data. Returns `false`
    /// if it ended early because of `stop`. The method is called again after such an early end, after an error, and
    /// after a crash.
    fn erase(&self, replica: LogKey, stop: CancellationToken) -> BoxFuture<'_, io::Result<bool>>;
}

/// Creates the state of a replica after the replica has joined its group.
type Start = Box<dyn FnOnce(&Group) -> Arc<dyn ReplicaState> + Send>;

/// A replica that is loaded and has not joined its group yet.
pub struct Loaded {
    pub(super) machine: Arc<dyn StateMachine>,
    pub(super) start: Start,
}

impl Loaded {
    /// Creates a loaded replica. `machine` applies entries, and makes and installs snapshots. `start` is called when
    /// the replica has joined its group. If joining fails, `start` is never called.
    pub fn new<S: ReplicaState>(
        machine: Arc<dyn StateMachine>,
        start: impl FnOnce(&Group) -> S + Send + 'static,
    ) -> Loaded {
        Loaded {
            machine,
            start: Box::new(|group| Arc::new(start(group))),
        }
    }

    /// Returns the replica's state machine, so that a restore can install the data of a backup in it.
    pub fn machine(&self) -> &Arc<dyn StateMachine> {
        &self.machine
    }
}

/// The state that a kind keeps for an open replica.
pub trait ReplicaState: Any + Send + Sync {
    /// Makes the applied state durable, so that snapshots include it. Returns the index of the last durable entry, or
    /// `None` if there was nothing to flush. An error ends the process.
    fn flush(&self) -> BoxFuture<'_, io::Result<Option<u64>>>;

    /// Returns an approximate upper bound on the bytes that a flush would write now. Only kinds whose flushes can be
    /// large need to implement this.
    fn flush_bytes(&self) -> u64 {
        0
    }

    /// Takes the replica out of service because it has left its group. The replica isn't erased as long as the returned
    /// `InUse` reports that its data is in use.
    fn close(&self) -> InUse;

    /// Proposes the entries that the kind needs in the log and that don't come from requests, such as changes of
    /// limits. Returns whether any such entry was missing. The leader calls this every ten seconds, or every second if
    /// the method has recently returned true or the view has changed.
    fn reconcile(&self) -> BoxFuture<'_, bool> {
        Box::pin(std::future::ready(false))
    }

    /// Returns `false` while a new group waits for its first [`reconcile`](Self::reconcile). The group accepts no
    /// batches until then.
    fn is_initialized(&self) -> bool {
        true
    }

    /// Whether the time recorded in the log is so far ahead of this node's clock that the replica may hide data as
    /// expired. If this node's clock is right, [`reconcile`](Self::reconcile) sets the log's time back.
    fn is_ahead_of_clock(&self) -> bool {
        false
    }

    /// Returns the size and load of the replica for the planner. Only kinds whose replicas can be large need to
    /// implement this.
    fn usage(&self) -> Usage {
        Usage::default()
    }

    /// Returns the interface through which the replica's old data is moved to the archive, or `None` if the data stays
    /// local.
    fn archivable(&self) -> Option<Arc<dyn Archivable>> {
        None
    }

    /// Returns the first damage that a reader has found since the replica was opened, or since a scrub last found it
    /// intact.
    fn damage(&self) -> Option<String> {
        None
    }

    /// Begins a scrub that reads from the disk, not from a cache. It may block. Only kinds whose groups [are
    /// scrubbed](crate::meta::is_scrubbed) need to implement this.
    fn begin_scrub(&self) -> io::Result<Scrub> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Reads the whole replica and returns its checksum, blocking meanwhile. Returns `None` if replicas of this kind
    /// aren't compared. It may fail early once `stop` says that nobody waits for the result.
    fn checksum(&self, _stop: &(dyn Fn() -> bool + Sync)) -> io::Result<Option<Checksum>> {
        Ok(None)
    }
}

/// The size of a replica.
#[derive(Debug, Clone, Copy, Default)]
pub struct Usage {
    /// The disk space that a copy of the replica needs.
    pub bytes: u64,
    /// The bytes of snapshots that the replica has received. A move is given up if neither this count nor the log
    /// advances.
    pub received_bytes: u64,
    /// The number of active series, which is a measure of the replica's load.
    pub active_series: u64,
}

/// Reports whether anything, such as a query, a flush or a snapshot, still reads or writes the data of a closed
/// replica.
pub struct InUse(Box<dyn Fn() -> bool + Send + Sync>);

impl InUse {
    /// Considers the data in use while `is_used` returns true. The closure must not hold the [`Group`], because the
    /// group itself holds the state machine, so the data would stay in use.
    pub fn new(is_used: impl Fn() -> bool + Send + Sync + 'static) -> InUse {
        InUse(Box::new(is_used))
    }

    /// Considers the data in use while there is another reference to `shared`.
    pub fn while_shared<T: Send + Sync + 'static>(shared: &Arc<T>) -> InUse {
        let shared = shared.clone();
        InUse::new(move || Arc::strong_count(&shared) > 1)
    }

    pub(crate) fn is_used(&self) -> bool {
        (self.0)()
    }
}

/// Runs a blocking flush on a separate thread, for [`ReplicaState::flush`].
pub fn flush_blocking(
    flush: impl FnOnce() -> io::Result<Option<u64>> + Send + 'static,
) -> BoxFuture<'static, io::Result<Option<u64>>> {
    // A panic aborts the process through its hook, so the task can only fail by being cancelled at shutdown.
    Box::pin(async move { tokio::task::spawn_blocking(flush).await.unwrap_or(Ok(None)) })
}
