//! The lower half of a node: its database, the log in it, and the Raft groups on that log.

use std::sync::{Arc, Weak};

use anyhow::Context as _;
use quorate_api::Readiness;
use quorate_backup::recovery;
use quorate_backup::restore::Seeder;
use quorate_cluster as cluster;
use quorate_cluster::groups::{GroupHost, GroupKind, Replicas};
use quorate_cluster::memory::MemoryBudget;
use quorate_cluster::meta::MetaState;
use quorate_cluster::room::{Room, RoomContext};
use quorate_cluster::{
    Audit, Conflict, CurrentView, Db, DocumentStore, Gate, Identity, Leaders, MetaKind, MetaReplica, Peers,
    ShardKind, Transport, instance_name,
};
use quorate_config::Config;
use quorate_raft_log::{Hooks, JournalDevice, LogKey};
use quorate_replica::{RaftLog, Shards};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use crate::leftovers::Leftovers;
use crate::server::{Kind, Tasks, until};
use crate::{database, grpc, settings, signals};

/// The groups of a node, and what they run on.
pub(super) struct Groups {
    pub memory: Arc<MemoryBudget>,
    pub db: Arc<Db>,
    pub journal: Arc<JournalDevice>,
    pub log: RaftLog,
    pub gate: Arc<Gate>,
    pub peers: Arc<Peers>,
    pub view: Arc<CurrentView>,
    pub meta: MetaReplica,
    pub host: GroupHost,
    pub replicas: Arc<Replicas>,
    pub shards: Arc<Shards>,
    pub leaders: Arc<Leaders>,
    pub logs_at_start: Vec<LogKey>,
    archive: Arc<quorate_backup::ArchiveReader>,
    instance: String,
}

impl Groups {
    /// Returns the `Leftovers`, which remove the remains of deleted data from the database.
    pub(super) fn leftovers(&self) -> Arc<Leftovers> {
        Arc::new(Leftovers {
            db: self.db.clone(),
            journal: self.journal.clone(),
            resources: self.gate.room().clone(),
        })
    }

    pub(super) fn documents(&self) -> DocumentStore {
        DocumentStore::new(self.view.clone(), self.peers.clone(), self.meta.clone())
    }

    /// Opens the database, the log and the meta group. The meta group's state says which other replicas to open.
    pub(super) async fn open(
        config: &Arc<Config>,
        identity: &Identity,
        prepared: super::restore::Prepared,
        cells: &grpc::Cells,
        readiness: &Arc<Readiness>,
        tasks: &Tasks,
    ) -> anyhow::Result<(Groups, watch::Receiver<Arc<MetaState>>)> {
        let peers = cells.peers.clone();
        let binding = &cells.binding;
        let memory = MemoryBudget::new(config.memory.budget_bytes.0);
        let archive = quorate_backup::archive_reader(config, cells.gate.clone());
        let (db, journal, store, block_cache) =
            database::open(config, binding, memory.bytes(), archive.clone()).await?;
        let view = Arc::new(CurrentView::default());
        let network = Transport::new(peers.clone(), view.clone(), identity.meta_replicas.clone());
        let log = open_log(config, journal.clone(), network, cells, tasks)?;
        recovery::force_groups(binding.dir(), &log).await?;
        let logs_at_start = log.stored_replicas().await?;
        // Setting the cell can't fail, because this function runs only once.
        let _ = cells.log.set(log.clone());
        let gate = cells.gate.clone();
        gate.follow_log(log.stalled());
        let shards: Arc<Shards> = Arc::default();
        let (states, meta_states) = watch::channel(Arc::new(MetaState::default()));
        let kinds: Vec<Arc<dyn GroupKind>> = vec![
            Arc::new(MetaKind {
                db: db.clone(),
                log: log.clone(),
                states,
            }),
            Arc::new(ShardKind {
                store,
                block_cache,
                log: log.clone(),
                shards: shards.clone(),
                view: view.clone(),
                gate: gate.clone(),
            }),
            quorate_ruler::group_kind(db.clone()),
        ];
        let instance = instance_name(&identity.cluster_id, &identity.origin);
        let stop = tasks.stopping().clone();
        let seeder = Seeder::new(
            config.clone(),
            view.clone(),
            instance.clone(),
            readiness.clone(),
            stop,
        );
        let kinds = kinds
            .into_iter()
            .chain(signals::group_kinds(db.path(), archive.clone()));
        let replicas = Arc::new(Replicas::new(kinds.map(|kind| seeder.wrap(kind)).collect()));
        attach_room(cells, memory.clone(), view.clone(), &replicas);
        limit_snapshots(&log, gate.room().clone(), Arc::downgrade(&replicas));
        let leaders = Arc::new(Leaders::new(
            replicas.clone(),
            view.clone(),
            peers.clone(),
            gate.clone(),
            settings::forward_policy(config),
        ));
        let host = GroupHost {
            log: log.clone(),
            replicas: replicas.clone(),
            view: view.clone(),
            room: gate.room().clone(),
            config: settings::group_config(config),
        };
        super::restore::spawn_checks(config, &prepared, &meta_states, tasks);
        super::restore::seed_meta((config, identity), &host, prepared).await?;
        let meta = meta_replica(&host, identity).await?;
        super::restore::check_backup(config, &meta)?;
        let begun = begin_journal(journal.clone(), meta.clone(), meta_states.clone());
        tasks.spawn("journal", Kind::Passing, move |stop| until(stop, begun));
        let groups = Groups {
            memory,
            db,
            journal,
            log,
            gate,
            peers,
            view,
            meta,
            host,
            replicas,
            shards,
            leaders,
            logs_at_start,
            archive,
            instance,
        };
        Ok((groups, meta_states))
    }

    pub(super) fn for_backups(&self) -> quorate_backup::NodeServices {
        quorate_backup::NodeServices {
            view: self.view.clone(),
            replicas: self.replicas.clone(),
            shards: self.shards.clone(),
            instance: self.instance.clone(),
            archive: self.archive.clone(),
            gate: self.gate.clone(),
        }
    }

    /// Returns the audit log. It is stored in the meta group, and records who changed what.
    pub(super) fn audit(&self) -> Audit {
        Audit {
            peers: self.peers.clone(),
            view: self.view.clone(),
            meta: self.meta.clone(),
        }
    }
}

/// Connects the `Room` to the memory budget and to the other nodes, so that it considers their shortages from now on.
fn attach_room(cells: &grpc::Cells, memory: Arc<MemoryBudget>, view: Arc<CurrentView>, replicas: &Replicas) {
    cells.gate.room().attach(RoomContext {
        memory,
        peers: cells.peers.clone(),
        view,
        kinds: replicas.kinds().iter().map(|kind| kind.spec().clone()).collect(),
    });
}

/// Makes the log accept a snapshot only if the node has room for it. `replicas` is a weak reference to avoid a cycle,
/// because the replicas hold the log.
fn limit_snapshots(log: &RaftLog, room: Arc<Room>, replicas: Weak<Replicas>) {
    log.follow_free_space(move |group| {
        let replica = replicas.upgrade().and_then(|replicas| replicas.get(group));
        let replaced_bytes = replica.map_or(0, |replica| replica.usage().bytes);
        room.snapshot_bytes(group, replaced_bytes)
    });
}

/// Opens the logs of all groups. The node stops if one of them fails.
fn open_log(
    config: &Config,
    device: Arc<JournalDevice>,
    network: Transport,
    cells: &grpc::Cells,
    tasks: &Tasks,
) -> anyhow::Result<RaftLog> {
    let (hooks, stopped_group) = hooks();
    let cells = cells.clone();
    tasks.spawn("group monitor", Kind::Essential, move |stop| {
        monitor_groups(stopped_group, cells, stop)
    });
    let options = settings::log_options(config);
    Ok(quorate_replica::open_log(
        device,
        Arc::new(network),
        options,
        hooks,
    )?)
}

/// Starts to use the journal once the format level allows it.
async fn begin_journal(
    journal: Arc<JournalDevice>,
    meta: MetaReplica,
    mut states: watch::Receiver<Arc<MetaState>>,
) {
    let allows = |state: &Arc<MetaState>| {
        state
            .cluster
            .as_ref()
            .is_some_and(|c| c.level >= cluster::level::JOURNAL)
    };
    if states.wait_for(allows).await.is_ok() {
        // An older version wouldn't read the journal. So first flush the meta group, which stores the format level and
        // thereby keeps such a version from starting.
        cluster::flush_meta(&meta).await;
        journal.begin();
    }
}

/// Why a replica has stopped.
enum Stopped {
    Failed(String),
    Contradicted(Conflict),
}

/// Returns the hooks for the log, and a receiver. The hooks abort the process if the log can't be written, and report
/// each stopped replica to the receiver.
fn hooks() -> (Hooks, mpsc::UnboundedReceiver<Stopped>) {
    let (failed, stopped) = mpsc::unbounded_channel();
    let contradicted = failed.clone();
    // A failure to send is ignored, because the receiver may be gone when the node is stopping.
    let on_group_fatal = move |group, replica, reason: &str| {
        let reason = format!("replica {replica} of group {group} stopped: {reason}");
        let _ = failed.send(Stopped::Failed(reason));
    };
    let on_contradiction = move |group, replica, what: &str| {
        let what = what.to_owned();
        let _ = contradicted.send(Stopped::Contradicted(Conflict::Contradicted {
            group,
            replica,
            what,
        }));
    };
    let hooks = Hooks {
        on_group_fatal: Arc::new(on_group_fatal),
        on_contradiction: Arc::new(on_contradiction),
        ..Hooks::default()
    };
    (hooks, stopped)
}

/// Returns an error when a replica stops, which stops the node. The replica's state in memory can't be trusted after an
/// error, and a restart reloads the state from disk.
async fn monitor_groups(
    mut stopped: mpsc::UnboundedReceiver<Stopped>,
    cells: grpc::Cells,
    stop: CancellationToken,
) -> anyhow::Result<()> {
    tokio::select! {
        () = stop.cancelled() => Ok(()),
        Some(stopped) = stopped.recv() => match stopped {
            Stopped::Failed(reason) => anyhow::bail!(reason),
            Stopped::Contradicted(conflict) => Err(cells.binding.incarnations().refuse(&cells.peers, conflict).await.into()),
        },
    }
}

async fn meta_replica(host: &GroupHost, identity: &Identity) -> anyhow::Result<MetaReplica> {
    let replica = identity
        .meta_replica
        .with_context(|| format!("the node is bound but has no meta replica. {}", cluster::REJOIN))?;
    Ok(cluster::open_meta(host, replica, &identity.meta_replicas, identity.node_id).await?)
}
