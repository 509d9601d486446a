//! Opens, closes and erases the replicas of a node. Each operation has steps in the replica's kind and steps in the
//! log, and this module runs them in a safe order.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use quorate_fault::crash_point;
use quorate_raft_log::{Bootstrap, GroupConfig, GroupId, Leadership, LogKey, OpenError, run_blocking};
use quorate_replica::RaftLog;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::integrity::is_damage;
use super::kind::{InUse, Loaded};
use super::replica::Replica;
use super::replicas::Replicas;
use crate::identity::REJOIN;
use crate::meta::{UNOPENED, is_scrubbed};
use crate::room::Room;
use crate::view::CurrentView;

/// Why a replica can't be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenReplicaError {
    /// No known kind of group includes the group's id.
    #[error("this version doesn't know what group {0} is; start this node with the version of the others")]
    UnknownKind(GroupId),
    /// The replica's stored state can't be loaded.
    #[error(transparent)]
    State(#[from] io::Error),
    /// The replica's stored state is damaged or lost, and its group can repair that.
    #[error("{0}. `quorate cluster status` shows whether the cluster repairs this replica. If not: {REJOIN}")]
    DamagedState(String),
    /// Entries or votes are damaged or missing.
    #[error("the log is damaged: {0}. {REJOIN}")]
    DamagedLog(OpenError),
    /// The replica's log can't be opened for another reason.
    #[error(transparent)]
    Log(OpenError),
}

/// The node's resources that its replicas need.
#[derive(Clone)]
pub struct GroupHost {
    /// The logs of all groups.
    pub log: RaftLog,
    /// The kinds, and the open replicas.
    pub replicas: Arc<Replicas>,
    /// The placement.
    pub view: Arc<CurrentView>,
    /// Decides whether there is enough disk space for a flush.
    pub room: Arc<Room>,
    /// Raft's timeouts and limits.
    pub config: GroupConfig,
}

impl GroupHost {
    /// Opens a replica, which takes part in its group from then on.
    pub(crate) async fn open(
        &self,
        key: LogKey,
        bootstrap: Option<Bootstrap>,
    ) -> Result<Arc<Replica>, OpenReplicaError> {
        let opened = self.load_and_join(key, bootstrap).await;
        let damage = match &opened {
            Err(OpenReplicaError::DamagedState(damage)) => Some(format!("{UNOPENED}{damage}")),
            _ => None,
        };
        self.replicas.set_unopened(key, damage);
        opened
    }

    async fn load_and_join(
        &self,
        key: LogKey,
        bootstrap: Option<Bootstrap>,
    ) -> Result<Arc<Replica>, OpenReplicaError> {
        let kind = self.replicas.kind(key.group).cloned();
        let kind = kind.ok_or(OpenReplicaError::UnknownKind(key.group))?;
        let spec = kind.spec().clone();
        let loaded = run_blocking(move || kind.open(key)).await?;
        let Loaded { machine, start } = loaded.map_err(|error| {
            if is_damage(&error) && is_scrubbed(key.group) {
                OpenReplicaError::DamagedState(error.to_string())
            } else {
                OpenReplicaError::State(error)
            }
        })?;
        let mut config = self.config.clone();
        config.bootstrap = bootstrap;
        config.lane = spec.lane;
        if !spec.has_spares {
            config.spare_lag_ms = 0;
        }
        let opened = self.log.open_group(key.group, key.replica, machine, config);
        let group = opened.await.map_err(|error| match error {
            // A state that is completely lost looks like a new, empty one. The loss shows only in this error, which
            // says that the log has purged entries that the state hasn't applied.
            OpenError::AppliedBehindPurged { .. } if spec.is_dispensable => {
                OpenReplicaError::DamagedState(error.to_string())
            }
            _ if error.is_damage() => OpenReplicaError::DamagedLog(error),
            _ => OpenReplicaError::Log(error),
        })?;
        tokio::spawn(log_leaders(
            key.group,
            group.watch_leadership(),
            self.view.clone(),
        ));
        let state = start(&group);
        let replica = Arc::new(Replica::new(spec, group, state, self.room.clone()));
        if let Some(view) = self.view.get() {
            replica.follow(&view);
        }
        self.replicas.insert(replica.clone());
        Ok(replica)
    }

    /// Takes a replica that has left its group out of service. Returns `None` if it wasn't open.
    pub(crate) async fn close(&self, key: LogKey) -> Option<InUse> {
        let in_use = self.replicas.remove(key).map(|replica| replica.close());
        self.log.close_group(key.group, key.replica).await;
        tracing::info!(replica = %key, "closed a replica that left its group");
        in_use
    }

    /// Deletes the data of a replica, and then its log. The replica must have left its group for good, and nobody may
    /// use it any more. Returns whether everything is gone. If a crash or `stop` interrupts the deletion, the next call
    /// deletes the rest.
    pub(crate) async fn erase(&self, key: LogKey, stop: CancellationToken) -> io::Result<bool> {
        crash_point!("erase_before_rows");
        self.replicas.set_unopened(key, None);
        if let Some(kind) = self.replicas.kind(key.group)
            && !kind.erase(key, stop).await?
        {
            return Ok(false);
        }
        crash_point!("erase_before_log");
        self.log.erase_group(key.group, key.replica).await?;
        Ok(true)
    }

    /// Returns the replicas that have data or a log on this node, and whether each has a log.
    pub(crate) async fn stored(&self) -> io::Result<BTreeMap<LogKey, bool>> {
        let mut stored = BTreeMap::new();
        for kind in self.replicas.kinds() {
            let kind = kind.clone();
            let with_data = run_blocking(move || kind.stored_replicas()).await??;
            stored.extend(with_data.into_iter().map(|key| (key, false)));
        }
        let with_log = self.log.stored_replicas().await?;
        stored.extend(with_log.into_iter().map(|key| (key, true)));
        Ok(stored)
    }
}

/// Logs each new leader of a group until the group is closed.
async fn log_leaders(group: GroupId, mut elections: watch::Receiver<Leadership>, view: Arc<CurrentView>) {
    let mut known = None;
    while elections.changed().await.is_ok() {
        let Leadership { leader, term, .. } = *elections.borrow_and_update();
        if leader == known {
            continue;
        }
        known = leader;
        match leader {
            Some(replica) => {
                let node = view.get().and_then(|view| view.node_of(group, replica));
                tracing::info!(group, term, replica, node, "a leader was elected");
            }
            None => tracing::info!(group, term, "no leader is known"),
        }
    }
}
