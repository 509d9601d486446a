//! Keeps a node that has started from being ready until the next one may be taken down (IDS-6).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::Readiness;
use quorate_fault::mutant;
use quorate_raft_log::{GroupId, LogKey};
use quorate_replica::RaftLog;

use crate::groups::host::GroupHost;
use crate::groups::replicas::Replicas;
use crate::meta::META_GROUP;
use crate::meta_replica::MetaReplica;

const SUBJECT: &str = "replicas";
const POLL: Duration = Duration::from_millis(50);
/// A replica has caught up if it applies within this time what its leader has committed.
const MAX_LAG: Duration = Duration::from_secs(5);
/// So many groups are named in a reason.
const NAMED_GROUPS: usize = 8;

/// What a replica lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
enum Lack {
    #[error("a vote")]
    Vote,
    #[error("a leader")]
    Leader,
    #[error("the leader's newest entries")]
    Entries,
}

/// Makes the node unready at once. The future makes it ready when each of its replicas has had a vote and the
/// leader's entries. It isn't asked again: one shard without a leader would empty every load balancer.
pub fn await_replicas(
    host: GroupHost,
    meta: MetaReplica,
    own: u64,
    readiness: Arc<Readiness>,
) -> impl Future<Output = ()> {
    readiness.wait_for(SUBJECT, "the meta group to be up to date");
    async move {
        if !mutant!("ready_without_vote") {
            // Only an up-to-date meta state names all replicas of this node.
            let (group, replica) = (META_GROUP, meta.replica);
            catch_up(&host, vec![LogKey { group, replica }], &readiness).await;
            catch_up(&host, replicas_of(&meta, own).await, &readiness).await;
        }
        readiness.done(SUBJECT);
    }
}

async fn replicas_of(meta: &MetaReplica, own: u64) -> Vec<LogKey> {
    loop {
        if let Some(cluster) = &meta.machine.state().cluster {
            let groups = cluster.groups.iter();
            let held =
                groups.filter_map(|(&group, info)| info.on(own).map(|replica| LogKey { group, replica }));
            return held.collect();
        }
        tokio::time::sleep(POLL).await;
    }
}

async fn catch_up(host: &GroupHost, mut replicas: Vec<LogKey>, readiness: &Readiness) {
    loop {
        let lacks =
            futures_util::future::join_all(replicas.iter().map(|replica| lack(&host.log, *replica))).await;
        let mut groups: BTreeMap<Lack, Vec<GroupId>> = BTreeMap::new();
        for (replica, lack) in std::mem::take(&mut replicas).into_iter().zip(lacks) {
            if let Err(lack) = lack {
                groups.entry(lack).or_default().push(replica.group);
                replicas.push(replica);
            }
        }
        if replicas.is_empty() {
            return;
        }
        let reasons: Vec<String> = groups
            .iter()
            .map(|(lack, groups)| reason(*lack, groups, &host.replicas))
            .collect();
        readiness.wait_for(SUBJECT, reasons.join("; "));
        tokio::time::sleep(POLL).await;
    }
}

async fn lack(log: &RaftLog, LogKey { group, replica }: LogKey) -> Result<(), Lack> {
    let open = log.group(group, replica).ok();
    let open = open.filter(|open| open.has_vote()).ok_or(Lack::Vote)?;
    let index = open.read_index(MAX_LAG).await.map_err(|_| Lack::Leader)?;
    open.wait_applied(index, MAX_LAG).await.map_err(|_| Lack::Entries)
}

fn reason(lack: Lack, groups: &[GroupId], replicas: &Replicas) -> String {
    let named: Vec<String> = groups.iter().take(NAMED_GROUPS).map(u32::to_string).collect();
    let named = named.join(", ");
    match groups {
        [group] => format!("{lack} in {}", replicas.describe(*group)),
        _ if groups.len() <= NAMED_GROUPS => format!("{lack} in groups {named}"),
        _ => format!(
            "{lack} in groups {named} and {} more",
            groups.len() - NAMED_GROUPS
        ),
    }
}
