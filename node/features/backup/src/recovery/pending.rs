//! Stores a recovery plan on a node, and applies it at the node's next start. After a crash at any step, the following
//! start repeats all steps.

use std::path::Path;

use bytes::Bytes;
use quorate_cluster::meta::META_GROUP;
use quorate_cluster::{DataDir, Identity, IdentityError, framed};
use quorate_replica::RaftLog;

use super::plan::{MAGIC, Plan};

/// The file that holds the plan until it is applied, together with the node's previous identity.
const PENDING: &str = "RECOVERY";
/// The file that holds the plan after it is applied, so that it can be passed to survivors that have missed it.
const APPLIED: &str = "RECOVERED";
pub(super) const VERSION: u8 = 1;

/// Why a stored plan can't be applied.
#[derive(Debug, thiserror::Error)]
pub enum PendingError {
    /// The data directory can't be read or written.
    #[error(transparent)]
    Directory(#[from] IdentityError),
    /// The file can't be decoded.
    #[error(
        "the file {0} in the data directory is damaged ({1}); remove it, and run `quorate cluster recover` again"
    )]
    Damaged(&'static str, String),
    /// The log of a chosen replica can't be changed.
    #[error("the plan of `quorate cluster recover` can't be applied: {0}")]
    Log(#[from] std::io::Error),
}

fn read(dir: &DataDir, file: &'static str) -> Result<Option<(Plan, Identity)>, PendingError> {
    let decode = |bytes: Vec<u8>| {
        framed::decode(MAGIC, VERSION, &bytes).map_err(|why| PendingError::Damaged(file, why))
    };
    dir.read(file)?.map(decode).transpose()
}

/// Stores a plan durably, for the next start.
pub(super) fn store(dir: &DataDir, plan: &Plan, identity: &Identity) -> Result<(), IdentityError> {
    dir.replace(PENDING, framed::encode(MAGIC, VERSION, &(plan, identity)))
}

/// The last plan that was applied.
pub(super) fn applied(dir: &DataDir) -> Result<Option<Plan>, PendingError> {
    Ok(read(dir, APPLIED)?.map(|(plan, _)| plan))
}

/// If a plan is stored, gives the data directory its new origin and members. Must be called before the identity is
/// read.
pub fn adopt_origin(data_dir: &Path) -> Result<(), PendingError> {
    if !data_dir.join(PENDING).exists() {
        return Ok(());
    }
    let dir = DataDir::open(data_dir)?;
    let Some((plan, former)) = read(&dir, PENDING)? else {
        return Ok(());
    };
    let meta_replicas = &plan.roster.meta_replicas;
    let identity = Identity {
        origin: plan.origin,
        meta_replica: meta_replicas.get(&former.node_id).copied(),
        meta_replicas: meta_replicas.clone().into_iter().collect(),
        bootstrap_progress: None,
        ..former
    };
    dir.bind(&identity)?;
    Ok(plan.roster.write(&dir, &identity)?)
}

/// If a plan is stored, makes its chosen replicas on this node the only voters. No group may be open yet.
pub async fn force_groups(dir: &DataDir, log: &RaftLog) -> Result<(), PendingError> {
    let Some((plan, former)) = read(dir, PENDING)? else {
        return Ok(());
    };
    for (_, replica) in plan.forced.iter().filter(|(node, _)| *node == former.node_id) {
        let command = (replica.group == META_GROUP).then(|| Bytes::from(plan.command.clone()));
        log.force_only_voter(*replica, Vec::from_iter(command)).await?;
        tracing::warn!(%replica, "this replica is the only voter of its group now");
    }
    dir.replace(APPLIED, framed::encode(MAGIC, VERSION, &(&plan, &former)))?;
    tracing::warn!(survivors = ?plan.nodes, "applied the plan of a recovery");
    Ok(dir.remove(PENDING)?)
}
