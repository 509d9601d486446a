//! Chooses and checks the backup, and makes the meta state of the new cluster from it.

use std::io;

use quorate_backup_store::{BackupStore, Choice, Manifest, StoreError};
use quorate_cluster::level;
use quorate_cluster::meta::{
    Cluster, Command, META_GROUP, MetaState, cluster_of_snapshot, is_record_group, is_shard,
    snapshot_of_cluster,
};
use quorate_config::{StoreConfig, StoreUrl};
use quorate_raft_log::{StateMachine, seed_of};
use quorate_ring::{NodeSpec, Ring, place};
use quorate_series::show_time_ms;
use tokio_util::sync::CancellationToken;

use super::split::{AskedShards, shards_of};
use super::{Download, HOLD_MS, RestoreError};
use crate::background;
use crate::documents::{Document as _, Held, Progress, Queue, Quiet, Seeds};

/// A restore doesn't warn if at most this much of the backup's time range has expired. Even a recent backup has about
/// this much data that is past the retention.
const UNREMARKABLE_MS: i64 = 2 * 3_600_000;

/// A backup whose objects exist, and that this version can restore.
pub struct Restore {
    manifest: Manifest,
    state: Cluster,
    /// The ring of the new cluster.
    ring: Ring,
    local_bytes: LocalBytes,
}

/// The size of the objects that a restore downloads from a backup.
#[derive(Default)]
struct LocalBytes {
    of_shards: u64,
    of_others: u64,
}

impl LocalBytes {
    async fn of(store: &BackupStore, manifest: &Manifest) -> Result<LocalBytes, StoreError> {
        let mut all = LocalBytes::default();
        for entry in &manifest.groups {
            let index = store.index(&entry.index).await?.without_items();
            let bytes: u64 = index.objects().map(|object| object.bytes).sum();
            if is_shard(entry.group) {
                all.of_shards += bytes;
            } else {
                all.of_others += bytes;
            }
        }
        Ok(all)
    }
}

fn unusable(manifest: &Manifest, why: String) -> RestoreError {
    RestoreError::Unusable {
        backup: manifest.id.to_string(),
        why,
    }
}

impl Restore {
    /// Finds and checks the backup, and reads its meta state. Nothing is written.
    pub async fn prepare(
        config: StoreConfig,
        url: StoreUrl,
        choice: Choice,
        shards: AskedShards,
    ) -> Result<Restore, RestoreError> {
        background::run(async move {
            let store = BackupStore::open(&config, &url).await?;
            let manifest = store.find(choice).await.map_err(|error| {
                if error.is_damage() {
                    RestoreError::Manifest(error)
                } else {
                    error.into()
                }
            })?;
            if manifest.level > level::HIGHEST {
                return Err(StoreError::Newer(format!("backup {}", manifest.id)).into());
            }
            let problems = store.inventory(&[manifest.id]).await?.problems;
            let (of_archive, problems): (Vec<_>, Vec<_>) = problems
                .into_iter()
                .partition(|problem| problem.backups.is_empty());
            // Lost archived data only causes a warning, because refusing the restore would give up all other data too.
            if let Some(first) = of_archive.first() {
                let objects = of_archive.len();
                let first = &first.what;
                tracing::warn!(
                    objects,
                    "archived data of the backup is lost, and reads of it will fail: {first}"
                );
            }
            if let Some(first) = problems.first() {
                let why = format!(
                    "{}; `quorate backup verify` shows which backups are whole",
                    first.what
                );
                return Err(unusable(&manifest, why));
            }
            let local_bytes = LocalBytes::of(&store, &manifest).await?;
            let read = tokio::task::spawn_blocking(move || {
                let state = read_state(&store, &manifest)?;
                let ring = Ring::decode(&state.ring).map_err(|why| unusable(&manifest, why.to_string()))?;
                let ring = shards.ring_after(ring, manifest.id)?;
                Ok(Restore {
                    manifest,
                    state,
                    ring,
                    local_bytes,
                })
            });
            read.await.map_err(StoreError::from)?
        })
        .await
    }

    /// The manifest of the backup.
    pub fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    /// The ring that the new cluster must have.
    pub fn ring(&self) -> &Ring {
        &self.ring
    }

    /// The number of shards in the backup.
    pub fn backup_shards(&self) -> u32 {
        shards_of(&self.manifest)
    }

    /// The size of one copy of all groups before their first compaction. If shards are split, each new shard holds all
    /// samples of its parent until then. Archived data doesn't count, because it stays in the store.
    pub fn bytes(&self) -> u64 {
        let children = self.ring.shards().len() as u64 / u64::from(self.backup_shards().max(1));
        self.local_bytes.of_shards * children + self.local_bytes.of_others
    }

    /// Installs the first state of the meta group in this node's empty replica. This call blocks. `new` has the nodes,
    /// the meta group and the shards of the new cluster, and `instance` is the new cluster's id and origin.
    pub fn seed_meta(
        self,
        new: Cluster,
        instance: String,
        now_ms: i64,
        machine: &dyn StateMachine,
    ) -> io::Result<()> {
        let meta = new
            .groups
            .get(&META_GROUP)
            .into_iter()
            .flat_map(|meta| &meta.initial_replicas);
        let voters: Vec<_> = meta.map(|initial| initial.replica).collect();
        let cluster = self
            .restored(new, instance, now_ms)
            .ok_or_else(|| io::Error::other("the cluster has no shards"))?;
        let (position, membership) = seed_of(1, &voters).map_err(io::Error::other)?;
        let mut writer = machine.begin_install()?;
        writer.write(snapshot_of_cluster(cluster).map_err(io::Error::other)?.into())?;
        writer.finish(position, membership)
    }

    fn restored(self, new: Cluster, instance: String, now_ms: i64) -> Option<Cluster> {
        let Restore {
            manifest,
            state,
            ring,
            ..
        } = self;
        let (_, first_shard) = new.groups.iter().find(|(group, _)| is_shard(**group))?;
        let nodes: Vec<u64> = first_shard.replicas.iter().map(|voter| voter.node).collect();
        let specs = new.nodes.values().map(|node| NodeSpec {
            id: node.id,
            weight: node.weight,
            zone: node.zone.clone(),
        });
        let record_groups = manifest
            .groups
            .iter()
            .map(|entry| entry.group)
            .filter(|group| is_record_group(*group));
        let spread = place(
            &Vec::from_iter(record_groups),
            &Vec::from_iter(specs),
            nodes.len(),
        )
        .ok();
        let own = state.tenants.retentions(&state.limits);
        let shortest_ms = own.into_values().fold(state.limits.retention_ms, u64::min);
        let oldest_ms = manifest
            .groups
            .iter()
            .filter_map(|entry| entry.samples?.oldest_ms)
            .min();
        let has_expired = |oldest_ms| has_expired_since(manifest.id.0, oldest_ms, shortest_ms, now_ms);
        let quiet = Quiet {
            backup: manifest.id,
            hidden_until_ms: oldest_ms.is_some_and(has_expired).then_some(now_ms + HOLD_MS),
        };
        if let Some(until_ms) = quiet.hidden_until_ms {
            tracing::warn!(
                "samples of the backup are older than the retention of the cluster or of a tenant, so they are hidden. To \
                 keep them, raise it before {} with `quorate cluster limits set retention=DURATION`",
                show_time_ms(until_ms),
            );
        }
        let groups = manifest
            .groups
            .iter()
            .map(|entry| entry.group)
            .filter(|group| *group != META_GROUP);
        let shards = ring.shards().iter().map(|shard| shard.shard);
        let seeds = Seeds {
            instance,
            is_in_own_store: false,
            held_until_ms: now_ms + HOLD_MS,
            groups: shards
                .chain(groups.clone())
                .map(|group| (group, Some(manifest.id)))
                .collect(),
        };
        let mut restored = MetaState {
            cluster: Some(new.restored_from(state)),
        };
        // The shards already exist in `restored`, so in effect this loop adds only the groups of other kinds.
        for group in groups {
            let spread = spread.as_ref().and_then(|spread| spread.assignments.get(&group));
            let nodes = spread.unwrap_or(&nodes).clone();
            restored.apply(Command::AddGroup { group, nodes });
        }
        for change in [
            Queue::change(None),
            Progress::change(None),
            Held::change(None),
            Quiet::change(Some(&quiet)),
            Seeds::change(Some(&seeds)),
        ] {
            restored.apply(Command::SetDocument(change));
        }
        restored.cluster
    }
}

/// Whether the retention now hides samples that it didn't hide at the time of the backup. Samples that expired within
/// the last `UNREMARKABLE_MS` don't count.
fn has_expired_since(backup_ms: i64, oldest_ms: i64, retention_ms: u64, now_ms: i64) -> bool {
    let first_expiry_ms = oldest_ms.saturating_add_unsigned(retention_ms).max(backup_ms);
    first_expiry_ms < now_ms - UNREMARKABLE_MS
}

fn read_state(store: &BackupStore, manifest: &Manifest) -> Result<Cluster, RestoreError> {
    let entry = manifest.group(META_GROUP);
    let download = Download {
        store,
        entry: entry.ok_or_else(|| unusable(manifest, "it has no meta group".into()))?,
        voters: &[],
        held_until_ms: 0,
        window_ms: (i64::MIN, i64::MAX),
        stop: &CancellationToken::new(),
        progress: &|_| {},
    };
    let mut row = Vec::new();
    download.read_chunks(|chunk| {
        row.extend_from_slice(&chunk);
        Ok(())
    })?;
    let state = cluster_of_snapshot(&row).map_err(|why| unusable(manifest, why))?;
    match state
        .groups
        .keys()
        .find(|group| is_shard(**group) && manifest.group(**group).is_none())
    {
        Some(shard) => Err(unusable(manifest, format!("it lacks shard {shard}"))),
        None => Ok(state),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_samples_that_have_expired_after_the_backup_are_reported() {
        const DAY_MS: i64 = 86_400_000;
        let expired = |days: i64, age_ms| {
            has_expired_since(
                30 * DAY_MS,
                0,
                (days * DAY_MS).unsigned_abs(),
                30 * DAY_MS + age_ms,
            )
        };
        assert!(expired(7, 10 * DAY_MS) && expired(35, 10 * DAY_MS));
        assert!(!expired(90, 10 * DAY_MS) && !expired(7, UNREMARKABLE_MS));
    }
}
