//! The log of one node. All groups of the node share one writer.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::{BoxStream, FuturesUnordered};
use openraft::AsyncRuntime;
use parking_lot::RwLock;
use tokio::sync::watch;

use crate::activity::Activity;
use crate::beats::Beats;
use crate::bucket::TokenBucket;
use crate::config::{GroupConfig, LogOptions};
use crate::group::{Group, LeftRequest, NodeResources, OnGroupFatal, OpenError};
use crate::liveness::{HeartbeatReceiver, Liveness};
use crate::log::{DeviceOp, LogDevice, LogWriter, OnFatal, RiderRow, WriterStats};
use crate::machine::StateMachine;
use crate::net::{
    Control, Network, NetworkError, OnContradiction, Room, Target, TransferStats, Transfers, frame,
};
use crate::position::{GroupId, LogKey, ReplicaId};
use crate::runtime::TokioRuntime;

/// The callbacks that the log calls on fatal errors.
#[derive(Clone)]
pub struct Hooks {
    /// Called when a write or sync of the log has failed or has exceeded `stall_abort_ms`, when the log writer has
    /// panicked, or when `RaftLog::reclaim` finds damage. In production it must end the process, as the default does.
    pub on_fatal: OnFatal,
    /// Called when a group has stopped because of an error. The default does nothing, because the error is logged
    /// anyway.
    pub on_group_fatal: OnGroupFatal,
    /// Called when a leader's log lacks entries that a replica has committed. The replica follows no leader from then
    /// on. The default logs an error.
    pub on_contradiction: OnContradiction,
}

impl Default for Hooks {
    fn default() -> Self {
        Self {
            on_fatal: Arc::new(|reason| {
                tracing::error!(reason, "aborting");
                std::process::abort();
            }),
            on_group_fatal: Arc::new(|_, _, _| {}),
            on_contradiction: Arc::new(|group, replica, what| {
                tracing::error!(group, replica, what, "a leader contradicts a replica");
            }),
        }
    }
}

/// The log of one node.
pub struct RaftLog<R: AsyncRuntime = TokioRuntime> {
    device: Arc<dyn LogDevice>,
    network: Arc<dyn Network>,
    writer: Arc<LogWriter>,
    options: LogOptions,
    hooks: Hooks,
    transfers: Arc<Transfers<R>>,
    groups: RwLock<Groups<R>>,
    groups_changed: watch::Sender<()>,
    beats: Beats<R::Instant>,
    activity: Arc<Activity>,
    liveness: Liveness<R>,
    heartbeats: HeartbeatReceiver<R>,
}

struct Groups<R: AsyncRuntime> {
    /// The open replicas. The value is `None` while a replica is being opened.
    open: HashMap<LogKey, Option<Group<R>>>,
    shut_down: bool,
}

/// A guard that unregisters a replica if opening it fails or is cancelled.
struct Opening<'a, R: AsyncRuntime> {
    groups: &'a RwLock<Groups<R>>,
    log: LogKey,
}

impl<R: AsyncRuntime> Drop for Opening<'_, R> {
    fn drop(&mut self) {
        let mut groups = self.groups.write();
        if groups.open.get(&self.log).is_some_and(Option::is_none) {
            groups.open.remove(&self.log);
        }
    }
}

impl<R: AsyncRuntime> RaftLog<R> {
    /// Starts the log writer over `device`.
    pub fn open(
        device: Arc<dyn LogDevice>,
        network: Arc<dyn Network>,
        options: LogOptions,
        hooks: Hooks,
    ) -> io::Result<Self> {
        let beats = Beats::new(options.tick_time);
        let writer = Arc::new(LogWriter::start::<R>(
            device.clone(),
            &options,
            hooks.on_fatal.clone(),
        )?);
        let groups = RwLock::new(Groups {
            open: HashMap::new(),
            shut_down: false,
        });
        let activity = Arc::new(Activity::new(writer.stalled()));
        Ok(Self {
            liveness: Liveness::start(network.clone(), activity.clone(), beats),
            heartbeats: HeartbeatReceiver::new(activity.clone()),
            activity,
            device,
            network,
            writer,
            options,
            hooks,
            transfers: Arc::new(Transfers::new()),
            groups,
            groups_changed: watch::Sender::default(),
            beats,
        })
    }

    /// Opens a replica and starts taking part in its group. A new replica needs
    /// [`GroupConfig::bootstrap`], or a leader that adds it.
    pub async fn open_group(
        &self,
        group: GroupId,
        replica: ReplicaId,
        machine: Arc<dyn StateMachine>,
        config: GroupConfig,
    ) -> Result<Group<R>, OpenError> {
        let log = LogKey { group, replica };
        {
            let mut groups = self.groups.write();
            if groups.shut_down {
                return Err(OpenError::ShutDown);
            }
            if groups.open.contains_key(&log) {
                return Err(OpenError::AlreadyOpen(log));
            }
            groups.open.insert(log, None);
        }
        let _opening = Opening {
            groups: &self.groups,
            log,
        };
        let parts = NodeResources {
            device: self.device.clone(),
            writer: self.writer.clone(),
            network: self.network.clone(),
            transfers: self.transfers.clone(),
            tail_bytes: self.options.tail_bytes,
            beats: self.beats,
            activity: self.activity.clone(),
            stalled: self.writer.stalled(),
            on_group_fatal: self.hooks.on_group_fatal.clone(),
            on_contradiction: self.hooks.on_contradiction.clone(),
        };
        let opened = Group::open(parts, log, machine, config).await?;
        self.liveness.add(&opened);
        let shut_down = {
            let mut groups = self.groups.write();
            groups.open.insert(log, Some(opened.clone()));
            groups.shut_down
        };
        self.groups_changed.send_replace(());
        if shut_down {
            opened.shutdown().await;
            return Err(OpenError::ShutDown);
        }
        Ok(opened)
    }

    /// Stops a replica and removes it from the open replicas. Its stored log is kept.
    pub async fn close_group(&self, group: GroupId, replica: ReplicaId) {
        let log = LogKey { group, replica };
        let open = self.group(group, replica).ok();
        if let Some(open) = open {
            open.shutdown().await;
            self.groups.write().open.remove(&log);
            self.groups_changed.send_replace(());
        }
    }

    /// Asks the leader whether a replica has left its group for good. The request goes to all `members`, the replicas
    /// that the group should have, and only the leader can confirm it. Also returns `false` if no leader confirms it
    /// within `timeout`.
    pub async fn has_left(
        &self,
        group: GroupId,
        replica: ReplicaId,
        members: &[ReplicaId],
        timeout: Duration,
    ) -> bool {
        let payload: LeftRequest = (timeout.as_millis().min(u128::from(u64::MAX)) as u64, replica);
        let Ok(payload) = frame::encode(&payload) else {
            return false;
        };
        let request_member = |member| {
            self.request_left(
                Target {
                    group,
                    replica: member,
                },
                payload.clone(),
                timeout,
            )
        };
        let mut pending: FuturesUnordered<_> = members.iter().copied().map(request_member).collect();
        let says_so = async {
            while let Some(response) = pending.next().await {
                if response.is_ok_and(|response| frame::decode(&response) == Ok(true)) {
                    return true;
                }
            }
            false
        };
        R::timeout(timeout, says_so).await.unwrap_or(false)
    }

    async fn request_left(
        &self,
        member: Target,
        payload: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, NetworkError> {
        // The member may be on this node, as a new replica of the same group. In that case, call it directly.
        match self.group(member.group, member.replica) {
            Ok(open) => open.handle_left(payload).await,
            Err(_) => {
                self.network
                    .control(member, Control::Left as u32, payload, timeout)
                    .await
            }
        }
    }

    /// Stops a replica and erases its log. Only for a replica that [has left](Self::has_left) its group: its id must
    /// never be used again.
    pub async fn erase_group(&self, group: GroupId, replica: ReplicaId) -> io::Result<()> {
        self.close_group(group, replica).await;
        let log = LogKey { group, replica };
        self.writer.durable(DeviceOp::Erase(log)).await?;
        let device = self.device.clone();
        crate::offload::run_blocking(move || device.reclaim_erased(log)).await?
    }

    /// Makes a replica that isn't open the only voter of its group, and appends `commands`. When the replica is opened,
    /// it commits its whole log. Entries that only other replicas have are lost, and none of those replicas may ever
    /// take part again. The call may be repeated.
    pub async fn force_only_voter(&self, log: LogKey, commands: Vec<Bytes>) -> io::Result<()> {
        let device = self.device.clone();
        let stored = crate::offload::run_blocking(move || device.recover(log)).await??;
        for change in crate::force::only_voter(log, &stored, commands)? {
            self.writer.durable(change).await?;
        }
        Ok(())
    }

    /// The replicas that have a log on this node, open or not.
    pub async fn stored_replicas(&self) -> io::Result<Vec<LogKey>> {
        let device = self.device.clone();
        crate::offload::run_blocking(move || device.logs()).await?
    }

    /// Returns an open replica, or `NetworkError::Refused` if that replica isn't open on this node.
    pub fn group(&self, group: GroupId, replica: ReplicaId) -> Result<Group<R>, NetworkError> {
        let open = self
            .groups
            .read()
            .open
            .get(&LogKey { group, replica })
            .cloned()
            .flatten();
        open.ok_or_else(|| {
            NetworkError::Refused(format!("group {group} replica {replica} is not on this node"))
        })
    }

    /// All open replicas.
    pub fn groups(&self) -> Vec<Group<R>> {
        self.groups.read().open.values().flatten().cloned().collect()
    }

    /// Returns a receiver that is notified whenever a replica is added to [`groups`](Self::groups) or removed from it.
    pub fn watch_groups(&self) -> watch::Receiver<()> {
        self.groups_changed.subscribe()
    }

    /// Writes rows of other parts of the node with the next synced batch. They are durable when this
    /// returns, and so is everything the log wrote before them.
    pub async fn write_rider(&self, rows: Vec<RiderRow>) -> io::Result<()> {
        self.writer.durable(DeviceOp::Rider(rows)).await
    }

    /// Handles the bulk stream of a peer. See [`Network::append_stream`]. The stream ends at the first message whose
    /// commands `room` refuses.
    pub fn handle_append(
        &self,
        group: GroupId,
        replica: ReplicaId,
        requests: BoxStream<'static, Bytes>,
        room: Room,
    ) -> Result<BoxStream<'static, Result<Bytes, NetworkError>>, NetworkError> {
        Ok(self.group(group, replica)?.inner.server.append(requests, room))
    }

    /// Handles a control message of a peer. See [`Network::control`].
    pub async fn handle_control(
        &self,
        group: GroupId,
        replica: ReplicaId,
        kind: u32,
        payload: Bytes,
    ) -> Result<Bytes, NetworkError> {
        let kind = Control::from_u32(kind)
            .ok_or_else(|| NetworkError::Refused(format!("control message of unknown kind {kind}")))?;
        let open = || self.group(group, replica);
        match kind {
            Control::NodeHeartbeat => {
                let replica = |log| self.groups.read().open.get(&log).cloned().flatten();
                self.heartbeats.respond(&payload, replica)
            }
            Control::Heartbeat => open()?.inner.server.heartbeat(payload).await,
            Control::Vote | Control::PreVote => open()?.inner.server.vote(kind, payload).await,
            Control::TransferLeader => open()?.inner.server.transfer_leader(payload).await,
            Control::ReadIndex => open()?.handle_read_index(payload).await,
            Control::Applied => open()?.handle_applied(),
            Control::LastVote => open()?.handle_last_vote(),
            Control::Left => open()?.handle_left(payload).await,
            Control::SnapshotOffer => open()?.inner.server.snapshot_offer(payload).await,
            Control::SnapshotProgress => open()?.inner.server.snapshot_progress(),
            Control::Hurry => {
                open()?.inner.peers.spares.hurry();
                Ok(Bytes::new())
            }
        }
    }

    /// Receives a snapshot from a peer. See [`Network::snapshot`].
    pub async fn handle_snapshot(
        &self,
        group: GroupId,
        replica: ReplicaId,
        header: Bytes,
        frames: BoxStream<'static, Result<Bytes, NetworkError>>,
    ) -> Result<Bytes, NetworkError> {
        let open = self.group(group, replica)?;
        open.inner.server.snapshot(header, frames).await
    }

    /// Returns a receiver whose value is true while the log's device hangs, which means that a write or sync takes
    /// longer than [`LogOptions::stall_timeout_ms`]. Groups then refuse proposals and reads, and leaders should hand
    /// leadership over.
    pub fn stalled(&self) -> watch::Receiver<bool> {
        self.writer.stalled()
    }

    /// Returns the token bucket that limits the background transfers of this node. The rate is unlimited until one is
    /// set.
    pub fn bucket(&self) -> &Arc<TokenBucket<R>> {
        &self.transfers.bucket
    }

    /// Sets the function that reports free disk space. From now on, a large snapshot is received only if it fits into
    /// what `free_bytes` returns for its group. That function returns `None` while the free space is unknown. Only the
    /// first call of this method has an effect.
    pub fn follow_free_space(&self, free_bytes: impl Fn(GroupId) -> Option<u64> + Send + Sync + 'static) {
        self.transfers.free_space.get_or_init(|| Box::new(free_bytes));
    }

    /// What this node has done with large snapshots so far.
    pub fn transfer_stats(&self) -> TransferStats {
        self.transfers.stats()
    }

    /// What the log writer did so far.
    pub fn stats(&self) -> WriterStats {
        self.writer.stats()
    }

    /// Frees the disk space of purged entries, as far as that is cheap. The node should call this periodically.
    pub async fn reclaim(&self) -> io::Result<()> {
        let device = self.device.clone();
        let reclaimed = crate::offload::run_blocking(move || device.reclaim()).await?;
        reclaimed.inspect_err(|error| {
            // Damage is fatal, because no data after the damaged part could ever be removed, so the disk would fill up.
            if error.kind() == io::ErrorKind::InvalidData {
                (self.hooks.on_fatal)(&format!("the log is damaged: {error}"));
            }
        })
    }

    /// Stops all groups, writes what is queued, and ends the writer.
    pub async fn shutdown(&self) {
        let open: Vec<Group<R>> = {
            let mut groups = self.groups.write();
            groups.shut_down = true;
            groups.open.drain().filter_map(|(_, group)| group).collect()
        };
        self.groups_changed.send_replace(());
        for group in open {
            group.shutdown().await;
        }
        let writer = self.writer.clone();
        // Stop the writer on a blocking thread, because that joins a thread which may be in the middle of a sync.
        let _ = crate::offload::run_blocking(move || writer.stop()).await;
    }
}
