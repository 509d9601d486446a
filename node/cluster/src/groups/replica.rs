//! An open replica of any kind of group.

use std::any::Any;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quorate_api::ApiError;
use quorate_archive::Archivable;
use quorate_fault::mutant;
use quorate_raft_log::{AsyncRuntime, GroupId, GroupStatus, ReplicaId, Role, TransferError};
use quorate_replica::{DiskClaim, Group, NoSpaceToFlush, purge_after_flush};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::integrity::{Checksum, Scrub};
use super::kind::{InUse, KindSpec, ReplicaState, Usage};
use crate::meta::{GroupInfo, META_GROUP};
use crate::room::Room;
use crate::view::View;

const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);

/// A replica on this node that takes part in its group. The replica's data can't be erased while a reference to it
/// exists.
pub struct Replica {
    spec: KindSpec,
    group: Group,
    status: watch::Receiver<GroupStatus>,
    state: Arc<dyn ReplicaState>,
    room: Arc<Room>,
    closed: CancellationToken,
    /// Whether the placement lists this replica as a voter, or as a leaving one.
    is_placed: AtomicBool,
}

impl Replica {
    pub(super) fn new(
        spec: KindSpec,
        group: Group,
        state: Arc<dyn ReplicaState>,
        room: Arc<Room>,
    ) -> Replica {
        Replica {
            spec,
            status: group.watch(),
            group,
            state,
            room,
            closed: CancellationToken::new(),
            is_placed: AtomicBool::new(false),
        }
    }

    /// Returns the id of the replica's group.
    pub fn id(&self) -> GroupId {
        self.group.group()
    }

    /// The replica id.
    pub fn replica(&self) -> ReplicaId {
        self.group.replica()
    }

    /// Returns the properties of the replica's kind.
    pub fn spec(&self) -> &KindSpec {
        &self.spec
    }

    /// Returns the name of the replica's group for messages.
    pub fn describe(&self) -> String {
        self.spec.describe(self.id())
    }

    /// The Raft group.
    pub fn group(&self) -> &Group {
        &self.group
    }

    /// Returns the state that the replica's kind keeps for it, or `None` if that isn't of type `S`.
    pub fn state<S: ReplicaState>(&self) -> Option<&S> {
        let state: &dyn Any = &*self.state;
        state.downcast_ref()
    }

    /// Returns the leader, as far as this replica knows. This is called for every part of every write, so it reads the
    /// published status, which is a few milliseconds old, instead of building a new one.
    pub fn leader(&self) -> Option<ReplicaId> {
        self.status.borrow().leader
    }

    /// Whether this replica leads, as far as it knows.
    pub fn leads(&self) -> bool {
        self.leader() == Some(self.replica())
    }

    /// Whether requests go to this replica (MOV-3). A joining replica or a learner gets no requests, except in the meta
    /// group, where the replica represents its node. A leader serves even before this node's view of the placement says
    /// that it was promoted.
    pub fn serves(&self) -> bool {
        self.is_placed.load(Ordering::Relaxed)
            || self.id() == META_GROUP
            || self.leads()
            || mutant!("joining_replica_answers")
    }

    /// Whether the replica's state may be read without a read index. `serves` must be true, and the replica's log must
    /// have reached the entry that makes it a voter. The placement alone isn't enough, because it lists the new replica
    /// of a wiped node as a voter while that replica is still empty.
    pub fn serves_stale_reads(&self) -> bool {
        let is_learner = self.group.status().role == Role::Learner;
        self.serves() && (!is_learner || mutant!("joining_replica_answers"))
    }

    /// Updates `is_placed` from the placement in a new view.
    pub(super) fn follow(&self, view: &View) {
        let is_named = |info: &GroupInfo| info.serving().any(|held| held.replica == self.replica());
        let is_placed = view.groups.get(&self.id()).is_some_and(is_named);
        self.is_placed.store(is_placed, Ordering::Relaxed);
    }

    /// Hands the leadership to the voter `to`.
    pub async fn transfer_leader(&self, to: ReplicaId) -> Result<(), TransferError> {
        self.hand_over(to, self.group.transfer_leader(to, TRANSFER_TIMEOUT))
            .await
    }

    /// Hands the leadership to the voter `to` without waiting for it to get the entries that aren't committed.
    pub async fn step_down(&self, to: ReplicaId) -> Result<(), TransferError> {
        self.hand_over(to, self.group.step_down(to, TRANSFER_TIMEOUT / 2))
            .await
    }

    async fn hand_over(
        &self,
        to: ReplicaId,
        transfer: impl Future<Output = Result<(), TransferError>>,
    ) -> Result<(), TransferError> {
        // An outer timeout is needed, because a group whose disk hangs may not even accept the request.
        let timeout = 2 * TRANSFER_TIMEOUT;
        tokio::time::timeout(timeout, transfer)
            .await
            .map_err(|_| TransferError::NotTaken {
                to,
                timeout,
                leader: self.leader(),
            })??;
        tracing::info!(group = self.id(), to, "handed leadership over");
        Ok(())
    }

    /// Waits until this replica learns of a new leader that isn't the replica `than`. Never returns if the group is
    /// closed first.
    pub(super) async fn led_by_another(&self, than: ReplicaId) {
        let mut status = self.status.clone();
        let known = self.leader();
        // The leader that this replica already knows doesn't count. It may be outdated, because the caller may have
        // learned of `than` from a redirect before this replica did.
        let moved = |s: &GroupStatus| s.leader != known && s.leader.is_some_and(|leader| leader != than);
        if status.wait_for(moved).await.is_err() {
            std::future::pending().await
        }
    }

    /// Waits until this replica has applied every entry that was committed before the call, so that a read of its state is
    /// linearizable. Getting the read index and applying may each take `timeout`.
    pub async fn catch_up(&self, timeout: Duration) -> Result<(), ApiError> {
        catch_up(&self.group, timeout).await.map(drop)
    }

    /// See [`ReplicaState::flush_bytes`].
    pub(super) fn flush_bytes(&self) -> u64 {
        self.state.flush_bytes()
    }

    /// Sets aside the disk space that a flush needs now.
    pub fn claim_flush(&self) -> Result<DiskClaim, NoSpaceToFlush> {
        self.room.disk().claim(self.flush_bytes())
    }

    /// Makes the applied state durable, and purges the flushed entries from the log. Fails if the disk has no space for
    /// the flush. An I/O error ends the process.
    pub async fn flush(&self) -> Result<(), NoSpaceToFlush> {
        let _claim = self.claim_flush()?;
        purge_after_flush(&self.group, self.state.flush().await).await;
        Ok(())
    }

    /// Whether the replica has left its group.
    pub fn is_closed(&self) -> bool {
        self.closed.is_cancelled()
    }

    /// Waits until the replica has left its group. Every holder of the replica has to drop it then.
    pub async fn closed(&self) {
        self.closed.cancelled().await;
    }

    pub(super) fn close(&self) -> InUse {
        self.closed.cancel();
        self.state.close()
    }

    /// See [`ReplicaState::reconcile`].
    pub async fn reconcile(&self) -> bool {
        self.state.reconcile().await
    }

    /// See [`ReplicaState::usage`].
    pub fn usage(&self) -> Usage {
        self.state.usage()
    }

    /// See [`ReplicaState::archivable`].
    pub fn archivable(&self) -> Option<Arc<dyn Archivable>> {
        self.state.archivable()
    }

    pub(crate) fn damage(&self) -> Option<String> {
        self.state.damage()
    }

    /// See [`ReplicaState::begin_scrub`].
    pub fn begin_scrub(&self) -> io::Result<Scrub> {
        self.state.begin_scrub()
    }

    /// See [`ReplicaState::checksum`].
    pub fn checksum(&self, stop: &(dyn Fn() -> bool + Sync)) -> io::Result<Option<Checksum>> {
        self.state.checksum(stop)
    }

    /// See [`ReplicaState::is_initialized`].
    pub fn is_initialized(&self) -> bool {
        self.state.is_initialized()
    }

    /// See [`ReplicaState::is_ahead_of_clock`].
    pub(crate) fn is_ahead_of_clock(&self) -> bool {
        self.state.is_ahead_of_clock()
    }
}

/// Does what [`Replica::catch_up`] does for any group, and returns the index that it has waited for.
pub async fn catch_up<R: AsyncRuntime>(
    group: &quorate_raft_log::Group<R>,
    timeout: Duration,
) -> Result<u64, ApiError> {
    let index = group.read_index(timeout).await;
    let index = index.map_err(ApiError::no_quorum)?;
    let applied = group.wait_applied(index, timeout).await;
    applied.map_err(ApiError::no_quorum)?;
    Ok(index)
}
