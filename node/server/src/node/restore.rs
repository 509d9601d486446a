//! The steps of a node's start that implement `restore_from`.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context as _, anyhow, bail, ensure};
use quorate_api::Readiness;
use quorate_backup::restore::{AskedShards, Restore, restored_backup, unresumed_shards};
use quorate_cluster::groups::GroupHost;
use quorate_cluster::meta::{FIRST_RESTORED_REPLICA, META_GROUP, MetaState};
use quorate_cluster::{Identity, MetaReplica, instance_name};
use quorate_config::{Config, Origin};
use quorate_raft_log::LogKey;
use quorate_runtime::{Clock as _, SystemClock};
use tokio::sync::watch;

use crate::server::{Kind, Tasks};
use crate::{bootstrap, settings};

/// What a node knows of its restore before it opens its database.
pub(super) struct Prepared {
    /// The backup to restore. It is `None` unless the node is empty and is configured to restore a backup.
    restore: Option<Restore>,
    shards: AskedShards,
}

/// Finds and checks the backup, if this node is empty and has to restore one. That way, a wrong key, a missing object
/// or a wrong number of shards stops the node before its data directory belongs to a cluster.
pub(super) async fn prepare(
    config: &Config,
    origins: &BTreeMap<String, Origin>,
    readiness: &Readiness,
) -> anyhow::Result<Prepared> {
    let shards = match origins.get("shards").filter(|_| config.restore_from.is_some()) {
        None => AskedShards::None,
        Some(Origin::Flag(_)) => AskedShards::Flag(config.shards),
        Some(_) => AskedShards::Configured(config.shards),
    };
    let restore = find_if_empty(config, shards, readiness).await?;
    Ok(Prepared { restore, shards })
}

async fn find_if_empty(
    config: &Config,
    shards: AskedShards,
    readiness: &Readiness,
) -> anyhow::Result<Option<Restore>> {
    if config.restore_from.is_none() {
        return Ok(None);
    }
    if let Some(identity) = Identity::read(&config.data_dir, config.node_id)? {
        ensure!(
            identity
                .meta_replicas
                .iter()
                .all(|(_, replica)| *replica >= FIRST_RESTORED_REPLICA),
            "restore_from is set, and data_dir {} belongs to a cluster already; a restore needs empty data directories \
             on all nodes. To go on with this data, remove restore_from",
            config.data_dir.display()
        );
        tracing::warn!(
            "this node has data already, so restore_from only finishes the restore that it belongs to; another backup \
             needs empty data directories"
        );
        return Ok(None);
    }
    readiness.wait_for("restore", "the store to show the backup");
    let restore = find(config, shards).await?;
    check_space(config, &restore)?;
    readiness.done("restore");
    Ok(Some(restore))
}

async fn find(config: &Config, shards: AskedShards) -> anyhow::Result<Restore> {
    let url = config.restore_from.clone();
    let url =
        url.context("this node has begun a restore; start it with restore_from until that is finished")?;
    let choice = config
        .restore_at
        .parse()
        .map_err(|expected| anyhow!("restore_at: {expected}"))?;
    let restore = Restore::prepare(config.store.clone(), url, choice, shards)
        .await
        .context("restore_from")?;
    let manifest = restore.manifest();
    tracing::info!(backup = %manifest.id, bytes = manifest.bytes(), "found the backup to restore");
    let from = restore.backup_shards();
    let to = restore.ring().shards().len();
    if to != from as usize {
        tracing::info!("its {from} shards are split into {to}");
    }
    Ok(restore)
}

fn check_space(config: &Config, restore: &Restore) -> anyhow::Result<()> {
    let weights: f64 = settings::nodes(config).iter().map(|node| node.weight).sum();
    let share = (f64::from(config.replication_factor) * config.weight() / weights).min(1.0);
    let needed_bytes = (restore.bytes() as f64 * share) as u64;
    let dir = std::path::absolute(&config.data_dir)?;
    let Some(disk) = dir.ancestors().find_map(|dir| rustix::fs::statvfs(dir).ok()) else {
        return Ok(());
    };
    let free_bytes = disk
        .f_bavail
        .saturating_mul(disk.f_frsize)
        .saturating_sub(config.disk_reserve_bytes.0);
    let shards = restore.backup_shards();
    let of_split = if restore.ring().shards().len() == shards as usize {
        String::new()
    } else {
        format!(
            ", or set shards to {shards}, because each part of a split shard first takes the space of the whole"
        )
    };
    ensure!(
        needed_bytes <= free_bytes,
        "this node's share of the backup takes about {needed_bytes} bytes, and {} has {free_bytes} free beyond \
         disk_reserve_bytes; use a larger disk or more nodes{of_split}",
        dir.display()
    );
    Ok(())
}

/// Fails if `restore_at` names a different backup from the one that this node was restored from.
pub(super) fn check_backup(config: &Config, meta: &MetaReplica) -> anyhow::Result<()> {
    let restored = meta
        .machine
        .read(|_, state| restored_backup(&state.cluster.as_ref()?.documents));
    match (restored, config.restore_at.parse()) {
        (Some(restored), Ok(asked)) if restored != asked => bail!(
            "data_dir {} was restored from backup {restored}; to restore {asked}, empty the data directories of all nodes",
            config.data_dir.display()
        ),
        _ => Ok(()),
    }
}

/// Spawns checks that stop this node if the bootstrapping node has restored a different backup, or a different number
/// of shards, from what this node is configured for.
pub(super) fn spawn_checks(
    config: &Config,
    prepared: &Prepared,
    states: &watch::Receiver<Arc<MetaState>>,
    tasks: &Tasks,
) {
    if let Some(chosen) = prepared
        .restore
        .as_ref()
        .filter(|_| !config.restore_at.is_empty())
    {
        let checked = check_restored_backup(chosen, states.clone());
        tasks.spawn("restore", Kind::Passing, async move |stop| {
            stop.run_until_cancelled(checked).await.unwrap_or(Ok(()))
        });
    }
    let checked = check_shards(prepared.shards, states.clone());
    tasks.spawn("restored shards", Kind::Passing, async move |stop| {
        stop.run_until_cancelled(checked).await.unwrap_or(Ok(()))
    });
}

/// Waits for the state of the new cluster, and fails if the bootstrapping node has restored a backup other than
/// `chosen`.
fn check_restored_backup(
    chosen: &Restore,
    mut states: watch::Receiver<Arc<MetaState>>,
) -> impl Future<Output = anyhow::Result<()>> + use<> {
    let chosen = chosen.manifest().id;
    async move {
        let state = states.wait_for(|state| state.cluster.is_some()).await?;
        match state
            .cluster
            .as_ref()
            .and_then(|cluster| restored_backup(&cluster.documents))
        {
            Some(restored) if restored != chosen => bail!(
                "restore_at chooses backup {chosen}, and the node that bootstrapped the cluster has restored {restored}; stop all nodes, \
                 empty their data directories, and give all of them the same restore_at"
            ),
            _ => Ok(()),
        }
    }
}

/// Waits for the state of the cluster, and fails if the cluster was restored with a different number of shards from
/// what this node is configured for. After the restored cluster has been resumed, the setting `shards` has no effect,
/// as in any running cluster.
async fn check_shards(asked: AskedShards, mut states: watch::Receiver<Arc<MetaState>>) -> anyhow::Result<()> {
    let state = states.wait_for(|state| state.cluster.is_some()).await?;
    let restored = state.cluster.as_ref().and_then(unresumed_shards);
    match restored.map(|restored| (restored, asked.instead_of(restored))) {
        Some((restored, Some(asked))) => bail!(
            "shards is {asked} on this node, and the cluster was restored with {restored}. To keep it, set shards to \
             {restored}; otherwise stop all nodes, empty their data directories, and give all of them the same shards"
        ),
        _ => Ok(()),
    }
}

/// Installs the restored state in the meta replica, if this node bootstraps a restored cluster and the replica has no
/// state yet.
pub(super) async fn seed_meta(
    (config, identity): (&Config, &Identity),
    host: &GroupHost,
    prepared: Prepared,
) -> anyhow::Result<()> {
    let kind = host.replicas.kind(META_GROUP).map(Arc::clone);
    let Some(kind) = kind.filter(|_| identity.meta_replica == Some(FIRST_RESTORED_REPLICA)) else {
        return Ok(());
    };
    let group = META_GROUP;
    let replica = FIRST_RESTORED_REPLICA;
    let machine = kind.open(LogKey { group, replica })?.machine().clone();
    if machine.durable()?.position.is_some() {
        return Ok(());
    }
    let restore = match prepared.restore {
        Some(restore) => restore,
        None => find(config, prepared.shards).await?,
    };
    let new = bootstrap::describe(config, identity, restore.ring())?;
    let instance = instance_name(&identity.cluster_id, &identity.origin);
    let seeding = tokio::task::spawn_blocking(move || {
        restore.seed_meta(new, instance, SystemClock.now_ms(), &*machine)
    });
    seeding
        .await?
        .context("can't store the restored state of the cluster")
}
