//! This node's replica of one group.

mod bootstrap;
mod changes;
mod check_quorum;
mod departure;
mod members;
mod propose;
mod purge;
mod quiescence;
mod quorum;
mod read;
mod read_quorum;
mod rounds;
mod status;
mod voters;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use openraft::{AsyncRuntime, Raft};
use quorate_fault::mutant;
use thiserror::Error;
use tokio::sync::{Notify, RwLock, Semaphore, watch};

use crate::activity::Activity;
use crate::beats::Beats;
use crate::config::{ConfigError, GroupConfig};
use crate::confirmations::Confirmations;
use crate::contact::Contact;
use crate::log::{DeviceOp, LogDevice, LogStore, LogView, LogWriter, RecoveredLog};
use crate::machine::{Machine, MachineState, SnapshotOut, StateMachine};
use crate::net::{
    AbsentMembers, Contradictions, LeaderFlags, Network, OnContradiction, PeerFactory, Peers, PurgeHolds,
    SentCommitted, Server, Spares, Transfers,
};
use crate::position::{GroupId, LogKey, LogPosition, ReplicaId};
use crate::runtime::TokioRuntime;
use crate::type_config::TypeConfig;

pub use changes::{GroupMembership, MaxLag, MemberProgress, MembershipChange};
pub use members::{MembershipChangeError, TransferError};
pub use propose::{Committed, ProposeError};
pub use purge::PurgeError;
pub use read::ReadError;
pub use read_quorum::LastVote;
pub use status::{GroupStatus, Leadership, Role, WaitError};

pub(crate) use departure::LeftRequest;
pub(crate) use quiescence::{Confirmation, NodeHeartbeats, Standing};
pub(crate) use status::OnGroupFatal;

/// Why a group could not be opened.
#[derive(Debug, Error)]
pub enum OpenError {
    /// A setting is wrong.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The device or the state machine could not be read.
    #[error("{log}: {cause}")]
    Io {
        /// The replica.
        log: LogKey,
        /// What went wrong.
        cause: io::Error,
    },
    /// The log was purged beyond what the state machine has: entries it needs are gone (RFT-5).
    #[error(
        "{log}: the state machine is durable up to {durable:?}, but the log is purged up to {purged}; \
         the entries between are lost, the replica must be replaced by one with a new id"
    )]
    AppliedBehindPurged {
        /// The replica.
        log: LogKey,
        /// Where the state machine's durable state ends.
        durable: Option<LogPosition>,
        /// Where the purged part of the log ends.
        purged: LogPosition,
    },
    /// The replica is open already.
    #[error("{0} is open already")]
    AlreadyOpen(LogKey),
    /// openraft could not start.
    #[error("{log}: {reason}")]
    Raft {
        /// The replica.
        log: LogKey,
        /// What went wrong.
        reason: String,
    },
    /// The log was shut down.
    #[error("the log is shut down")]
    ShutDown,
}

impl OpenError {
    /// Whether stored data is damaged or missing, so that a retry can't help.
    pub fn is_damage(&self) -> bool {
        match self {
            OpenError::Io { cause, .. } => cause.kind() == io::ErrorKind::InvalidData,
            OpenError::AppliedBehindPurged { .. } => true,
            _ => false,
        }
    }
}

/// A handle to this node's replica of one group. Cheap to clone.
pub struct Group<R: AsyncRuntime = TokioRuntime> {
    pub(crate) inner: Arc<GroupInner<R>>,
}

impl<R: AsyncRuntime> Clone for Group<R> {
    fn clone(&self) -> Self {
        Self {
            inner: self.inner.clone(),
        }
    }
}

pub(crate) struct GroupInner<R: AsyncRuntime> {
    pub(crate) log: LogKey,
    pub(crate) raft: Raft<TypeConfig<R>, Machine<R>>,
    pub(crate) config: GroupConfig,
    pub(crate) server: Server<R>,
    machine: Arc<MachineState>,
    view: Arc<LogView>,
    pub(crate) peers: Arc<Peers<R>>,
    /// Limits the commands in flight, with one permit for each byte.
    inflight: Arc<Semaphore>,
    /// True while leadership is being handed over: proposals wait.
    handing_over: watch::Sender<bool>,
    /// Held for writing while the voters change, and for reading during a handover, so that the two never overlap.
    /// Otherwise leadership could be offered to a replica that is losing its vote. Nobody would then take the
    /// leadership, and a leader that is the only voter would never get it back.
    voters_lock: Arc<RwLock<()>>,
    reads: rounds::ReadRounds<read::ReadResult>,
    /// Held by the task that probes the voters of a leader without a quorum.
    probing: Arc<Semaphore>,
    contact: Arc<Contact<R>>,
    /// True while the log's device does not respond.
    stalled: watch::Receiver<bool>,
    quiescence: quiescence::Quiescence<R>,
    activity: Arc<Activity>,
    status: watch::Sender<GroupStatus>,
    /// A task that waits for the status to change notifies this, to ask for a prompt update.
    status_wanted: Arc<Notify>,
    leadership: watch::Sender<Leadership>,
}

/// The node's resources that its groups share.
pub(crate) struct NodeResources<R: AsyncRuntime> {
    pub(crate) device: Arc<dyn LogDevice>,
    pub(crate) writer: Arc<LogWriter>,
    pub(crate) network: Arc<dyn Network>,
    pub(crate) transfers: Arc<Transfers<R>>,
    pub(crate) tail_bytes: usize,
    pub(crate) beats: Beats<R::Instant>,
    pub(crate) activity: Arc<Activity>,
    pub(crate) stalled: watch::Receiver<bool>,
    pub(crate) on_group_fatal: OnGroupFatal,
    pub(crate) on_contradiction: OnContradiction,
}

impl<R: AsyncRuntime> Group<R> {
    pub(crate) async fn open(
        parts: NodeResources<R>,
        log: LogKey,
        machine: Arc<dyn StateMachine>,
        config: GroupConfig,
    ) -> Result<Self, OpenError> {
        config.validate()?;
        let (mut recovered, state) = recover(&parts, log, machine.clone()).await?;

        // A replica that has a stored vote or log waits one lease before it votes, because it may have confirmed a
        // leader just before it restarted. A new replica needn't wait, because no leader's lease can depend on it.
        let guard = !recovered.is_empty() && !mutant!("no_vote_guard");
        let lacks_voters = recovered.last.is_none() && state.applied().borrow().is_none();
        let bootstrap = config.bootstrap.as_ref().filter(|_| lacks_voters);
        if let Some(bootstrap) = bootstrap {
            let stored = bootstrap::store_voters(&parts.writer, log, &mut recovered, bootstrap).await;
            stored.map_err(|cause| OpenError::Io { log, cause })?;
        }
        let raft_config = config.openraft(format!("group {}", log.group))?;
        let view = Arc::new(LogView::new(log, parts.device, parts.tail_bytes, recovered));
        let store = LogStore::<R>::new(view.clone(), parts.writer, config.lane, config.max_append_bytes);
        let contact = Arc::new(Contact::new());
        let peers = Arc::new(Peers {
            group: log.group,
            network: parts.network,
            view: view.clone(),
            transfers: machine.is_large().then_some(parts.transfers),
            holds: PurgeHolds::new(Duration::from_millis(config.purge_hold_ms)),
            config: config.clone(),
            activity: parts.activity.clone(),
            contact: contact.clone(),
            flags: LeaderFlags::default(),
            confirmations: Confirmations::new(log.replica, config.election_timeout_max()),
            absent: AbsentMembers::default(),
            sent_committed: SentCommitted::default(),
            spares: Arc::new(Spares::new(
                Duration::from_millis(config.spare_lag_ms),
                parts.beats,
            )),
        });
        let opened_at = <R::Instant as openraft::Instant>::now();
        let raft = Raft::new(
            log.replica,
            Arc::new(raft_config),
            PeerFactory(peers.clone()),
            store,
            Machine::new(state.clone(), config.lane),
        )
        .await
        .map_err(|e| OpenError::Raft {
            log,
            reason: e.to_string(),
        })?;

        let votes_from = guard.then(|| opened_at + config.election_timeout_max());
        let first_election_delay = bootstrap.map(|bootstrap| bootstrap.delay);
        let contradictions = Contradictions::new(view.clone(), state.applied(), parts.on_contradiction);
        let server = Server {
            contradictions: Arc::new(contradictions),
            raft: raft.clone(),
            contact: contact.clone(),
            view: view.clone(),
            peers: peers.clone(),
            machine,
            config: config.clone(),
            votes_from,
            receiving: Arc::default(),
            log,
        };
        let (handing_over, _) = watch::channel(false);
        let (status, _) = watch::channel(status::initial(log));
        let (leadership, _) = watch::channel(Leadership::from(&*status.borrow()));
        let inner = Arc::new(GroupInner {
            quiescence: quiescence::Quiescence::new(raft.metrics(), &config, parts.beats),
            activity: parts.activity,
            status_wanted: Arc::default(),
            log,
            raft,
            server,
            machine: state,
            view,
            peers,
            inflight: Arc::new(Semaphore::new(config.max_inflight_bytes)),
            handing_over,
            voters_lock: Arc::default(),
            reads: rounds::ReadRounds::default(),
            probing: Arc::new(Semaphore::new(1)),
            contact,
            stalled: parts.stalled,
            status,
            leadership,
            config,
        });
        drop(R::spawn(start_elections(&inner, first_election_delay)));
        status::follow(&inner, parts.on_group_fatal, parts.beats);
        Ok(Self { inner })
    }

    /// The group's number.
    pub fn group(&self) -> GroupId {
        self.inner.log.group
    }

    /// The id of the replica on this node.
    pub fn replica(&self) -> ReplicaId {
        self.inner.log.replica
    }

    /// Returns the longest round trip across which the group's voters can elect a leader. With a node's default
    /// timeouts, that is [`MAX_ROUND_TRIP`](crate::MAX_ROUND_TRIP). The rest of the election timeout is left for
    /// storing the vote.
    pub fn max_round_trip(&self) -> Duration {
        Duration::from_millis(self.inner.config.election_timeout_min_ms) * 4 / 5
    }

    /// Returns the position of the newest entry in this replica's log, committed or not.
    pub fn last_position(&self) -> Option<LogPosition> {
        self.inner.view.bounds().1
    }

    /// Returns a snapshot of the state machine's durable state. The state stays pinned until the snapshot's reader is
    /// dropped.
    pub fn snapshot(&self) -> io::Result<SnapshotOut> {
        self.inner.machine.machine.snapshot()
    }

    /// Stops this replica. Operations that are already queued in the log writer are still written.
    pub async fn shutdown(&self) {
        if let Err(error) = self.inner.raft.shutdown().await {
            tracing::warn!(log = %self.inner.log, %error, "the group did not stop cleanly");
        }
        // Release the streams that wait for absent members, because openraft doesn't end them.
        self.inner.peers.absent.set(Vec::new());
        self.inner.activity.note_change();
    }
}

/// Returns a task that allows a replica to campaign, as soon as that is safe. The task doesn't keep the group alive.
fn start_elections<R: AsyncRuntime>(
    group: &Arc<GroupInner<R>>,
    first_election_delay: Option<Duration>,
) -> impl Future<Output = ()> + use<R> {
    let raft = group.raft.clone();
    let votes_from = group.server.votes_from;
    let group = Arc::downgrade(group);
    async move {
        if let Some(votes_from) = votes_from {
            // After a restart, a replica must not vote until a lease has passed. Campaigning would be a vote for
            // itself.
            R::sleep_until(votes_from).await;
        } else if let Some(delay) = first_election_delay {
            bootstrap::first_election(raft, delay).await;
        }
        if let Some(group) = group.upgrade() {
            group.allow_elections();
        }
    }
}

/// Empties the log if its entry at `durable`, the state machine's position, has a different term.
///
/// This happens when a snapshot was installed and a crash undid the accompanying truncation. Each entry in such a log
/// is either covered by the snapshot, or follows an entry that was never committed. openraft refuses to start on such a
/// log.
async fn drop_contradicted<R: AsyncRuntime>(
    parts: &NodeResources<R>,
    log: LogKey,
    recovered: &mut RecoveredLog,
    durable: LogPosition,
) -> io::Result<()> {
    let (Some(first), Some(last)) = (recovered.first, recovered.last) else {
        return Ok(());
    };
    if !(first..=last.index).contains(&durable.index) {
        return Ok(());
    }
    let device = parts.device.clone();
    let at = durable.index;
    let found = crate::offload::run_blocking(move || device.read(log, at..at + 1, 1)).await??;
    if found.iter().any(|record| record.position == durable) {
        return Ok(());
    }
    tracing::warn!(%log, %durable, %last, "the log contradicts the installed snapshot; it is dropped");
    parts.writer.durable(DeviceOp::Truncate(log, first)).await?;
    recovered.first = None;
    recovered.last = None;
    Ok(())
}

/// Recovers a replica's log and state machine, dropping a log that contradicts the state machine.
async fn recover<R: AsyncRuntime>(
    parts: &NodeResources<R>,
    log: LogKey,
    machine: Arc<dyn StateMachine>,
) -> Result<(RecoveredLog, Arc<MachineState>), OpenError> {
    let io = |cause| OpenError::Io { log, cause };
    let device = parts.device.clone();
    let mut recovered = crate::offload::run_blocking(move || device.recover(log))
        .await
        .and_then(|r| r)
        .map_err(io)?;
    if mutant!("truncate_committed") {
        truncate_to_committed(&parts.writer, log, &mut recovered)
            .await
            .map_err(io)?;
    }
    let state = crate::offload::run_blocking(move || MachineState::open(machine))
        .await
        .and_then(|s| s)
        .map_err(io)?;
    let durable = *state.applied().borrow();
    if let Some(purged) = recovered.purged
        && durable < Some(purged)
    {
        if !mutant!("purge_beyond_snapshot") {
            return Err(OpenError::AppliedBehindPurged { log, durable, purged });
        }
        state.skip_to(purged);
    }
    if let Some(durable) = durable {
        drop_contradicted(parts, log, &mut recovered, durable)
            .await
            .map_err(io)?;
    }
    Ok((recovered, state))
}

/// A planted bug: truncates the log to the last commit index that this replica knew. That can lose data, because the
/// leader may have counted this replica's acknowledgement to commit later entries.
async fn truncate_to_committed(
    writer: &LogWriter,
    log: LogKey,
    recovered: &mut RecoveredLog,
) -> io::Result<()> {
    let committed = recovered.committed.max(recovered.purged);
    if recovered.last <= committed {
        return Ok(());
    }
    recovered.last = committed;
    let from = committed.map_or(0, |committed| committed.index + 1);
    writer.durable(DeviceOp::Truncate(log, from)).await
}
