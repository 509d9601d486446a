//! Gives the initial members of a restored group their seed when they are opened, whatever the kind of the group.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use quorate_api::Readiness;
use quorate_backup_store::{BackupId, BackupStore, StoreError};
use quorate_cluster::groups::{GroupKind, KindSpec, Loaded};
use quorate_cluster::{CurrentView, View, is_recovered_from};
use quorate_config::Config;
use quorate_raft_log::{GroupId, LogKey, ReplicaId, StateMachine};
use quorate_ring::Ring;
use quorate_storage::Child;
use tokio_util::sync::CancellationToken;

use super::split::{ChildShard, source_of};
use super::{Download, RestoreError};
use crate::background;
use crate::documents::{Document as _, Seeds};

/// The progress is rounded to steps of this many percent, because every change of it is logged.
const PERCENT_STEP: u32 = 10;

/// What a node needs to download seeds.
pub struct Seeder {
    config: Arc<Config>,
    view: Arc<CurrentView>,
    instance: String,
    readiness: Arc<Readiness>,
    stop: CancellationToken,
    /// The progress of each running download in percent, by the name of its group.
    running: Mutex<BTreeMap<String, u32>>,
}

impl Seeder {
    /// Creates a seeder. `instance` is the node's cluster id and origin. `stop` ends all downloads.
    pub fn new(
        config: Arc<Config>,
        view: Arc<CurrentView>,
        instance: String,
        readiness: Arc<Readiness>,
        stop: CancellationToken,
    ) -> Arc<Seeder> {
        Arc::new(Seeder {
            config,
            view,
            instance,
            readiness,
            stop,
            running: Mutex::default(),
        })
    }

    /// Wraps `kind`, so that a replica that needs a seed gets it before it is opened.
    pub fn wrap(self: &Arc<Self>, kind: Arc<dyn GroupKind>) -> Arc<dyn GroupKind> {
        let seeder = self.clone();
        Arc::new(Seeded { kind, seeder })
    }

    fn seed(&self, replica: LogKey, name: &str, machine: &dyn StateMachine) -> io::Result<()> {
        let Some(view) = self.view.get() else {
            return Ok(());
        };
        let Some(info) = view.groups.get(&replica.group) else {
            return Ok(());
        };
        let initial_replicas: Vec<ReplicaId> = info
            .initial_replicas
            .iter()
            .map(|initial| initial.replica)
            .collect();
        let is_member = info.members().any(|(held, _)| held.replica == replica.replica);
        // Only an initial member that has no data yet needs a seed. Any other replica gets its data from its leader.
        if !is_member || !initial_replicas.contains(&replica.replica) || machine.durable()?.position.is_some()
        {
            return Ok(());
        }
        let seeds = Seeds::read(&view.documents).map_err(io::Error::other)?;
        let Some(seeds) = seeds.filter(|seeds| seeds.groups.contains_key(&replica.group)) else {
            return Ok(());
        };
        // Refuse to open the replica until this node has restarted with the recovery plan. Until then, the node still
        // uses the series ids of the lost shard, and the new shard assigns those ids to other series.
        if self.instance != seeds.instance && !is_recovered_from(&self.instance, &seeds.instance) {
            return Err(io::Error::other(
                "it waits for this node to apply the plan of `quorate cluster recover`",
            ));
        }
        let Some(&Some(backup)) = seeds.groups.get(&replica.group) else {
            return Ok(());
        };
        let downloaded = self.download(
            (&seeds, backup),
            (replica.group, name),
            (&view.ring, &initial_replicas),
            machine,
        );
        self.show(name, None);
        downloaded.map_err(|error| {
            io::Error::other(format!(
                "restoring it from backup {backup} has failed: {error}. If the store is damaged, start this node with an intact \
                 copy of it, or restore another backup into empty nodes. If the other nodes have restored it, you can give this \
                 node an empty data directory, without restore_from"))
        })?;
        tracing::info!(%backup, "restored {name}");
        Ok(())
    }

    fn download(
        &self,
        (seeds, backup): (&Seeds, BackupId),
        (group, name): (GroupId, &str),
        (ring, voters): (&Ring, &[ReplicaId]),
        machine: &dyn StateMachine,
    ) -> Result<(), RestoreError> {
        let (key, url) = if seeds.is_in_own_store {
            ("store.url", &self.config.store.url)
        } else {
            ("restore_from", &self.config.restore_from)
        };
        let unset = || {
            StoreError::Config(format!(
                "this node has no {key}; start it with that of the other nodes"
            ))
        };
        let open = async {
            let store = BackupStore::open(&self.config.store, url.as_ref().ok_or_else(unset)?).await?;
            store.manifest(backup).await.map(|manifest| (store, manifest))
        };
        let opened = background::runtime()?.block_on(self.stop.run_until_cancelled(open));
        let (store, manifest) = opened.ok_or(StoreError::Interrupted)??;
        let download = Download {
            store: &store,
            entry: source_of(&manifest, group)
                .ok_or_else(|| StoreError::Missing(format!("{name} of that backup")))?,
            voters,
            held_until_ms: seeds.held_until_ms,
            window_ms: (i64::MIN, i64::MAX),
            stop: &self.stop,
            progress: &|share| self.show(name, Some((share * 100.0) as u32 / PERCENT_STEP * PERCENT_STEP)),
        };
        let child = ChildShard::of(&manifest, ring, group);
        download.install_part(machine, child.as_ref().map(|child| child as &dyn Child))
    }

    fn show(&self, name: &str, percent: Option<u32>) {
        let mut running = self.running.lock();
        match percent {
            Some(percent) => running.insert(name.to_owned(), percent),
            None => running.remove(name),
        };
        let each: Vec<String> = running
            .iter()
            .map(|(name, percent)| format!("{name} ({percent} %)"))
            .collect();
        if each.is_empty() {
            self.readiness.done("restore")
        } else {
            self.readiness
                .wait_for("restore", format!("the download of {}", each.join(", ")))
        }
    }
}

struct Seeded {
    kind: Arc<dyn GroupKind>,
    seeder: Arc<Seeder>,
}

impl GroupKind for Seeded {
    fn spec(&self) -> &KindSpec {
        self.kind.spec()
    }

    fn wanted_groups(&self, view: &View) -> Vec<GroupId> {
        self.kind.wanted_groups(view)
    }

    fn open(&self, replica: LogKey) -> io::Result<Loaded> {
        let loaded = self.kind.open(replica)?;
        self.seeder
            .seed(replica, &self.spec().describe(replica.group), &**loaded.machine())?;
        Ok(loaded)
    }

    fn stored_replicas(&self) -> io::Result<Vec<LogKey>> {
        self.kind.stored_replicas()
    }

    fn erase(&self, replica: LogKey, stop: CancellationToken) -> BoxFuture<'_, io::Result<bool>> {
        self.kind.erase(replica, stop)
    }
}
