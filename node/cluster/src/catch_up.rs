//! Keeps a restarted node unready until it is safe to take the next node down (IDS-6).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::Readiness;
use quorate_fault::mutant;
use quorate_raft_log::{GroupId, LogKey};
use quorate_replica::RaftLog;
use tokio::time::Instant;

use crate::groups::host::GroupHost;
use crate::groups::replicas::Replicas;
use crate::meta::{META_GROUP, MetaState, ReplicaRole};
use crate::meta_replica::MetaReplica;

const SUBJECT: &str = "replicas";
const POLL: Duration = Duration::from_millis(50);
/// A replica counts as caught up if it needs at most this time to apply everything that its leader has committed.
const MAX_LAG: Duration = Duration::from_secs(5);
/// The time that leaders need to compare their clocks, and to set back the time recorded in their Raft logs if that
/// time is ahead of the clocks.
const SET_BACK_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of groups that are named in a reason for being unready.
const NAMED_GROUPS: usize = 8;

/// What a replica is still waiting for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
enum Lack {
    #[error("a vote")]
    Vote,
    #[error("a leader")]
    Leader,
    #[error("the leader's newest entries")]
    Entries,
}

/// Makes the node unready at once, and returns a future that makes it ready again.
///
/// The future waits until each voter on this node can vote and has received the leader's entries. The meta replica must
/// receive the entries even if it isn't a voter. If a shard's recorded time is ahead of the clock, the future also
/// waits for that time to be corrected. After that, readiness is up to [`Availability`](crate::groups::Availability).
pub fn await_replicas(
    host: GroupHost,
    meta: MetaReplica,
    own: u64,
    readiness: Arc<Readiness>,
) -> impl Future<Output = ()> {
    readiness.wait_for(SUBJECT, "the meta group to be up to date");
    async move {
        if !mutant!("ready_without_vote") {
            // Wait for the meta replica first, because only an up-to-date meta state names all replicas of this node.
            let group = META_GROUP;
            let replica = meta.replica;
            catch_up(&host, &meta, vec![LogKey { group, replica }], &readiness).await;
            catch_up(&host, &meta, replicas_of(&meta, own).await, &readiness).await;
        }
        await_corrected_time(&host.replicas, &readiness).await;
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

async fn catch_up(host: &GroupHost, meta: &MetaReplica, mut replicas: Vec<LogKey>, readiness: &Readiness) {
    loop {
        // Stop waiting for replicas that have been moved away or demoted in the meantime.
        let needs_vote = |key: &LogKey| meta.machine.is(|state| needs_vote(state, *key));
        replicas.retain(|key| key.group == META_GROUP || needs_vote(key));
        replicas.retain(|key| !is_given_up(host, *key));
        let lacks = replicas.iter().map(|key| lack(&host.log, *key, needs_vote(key)));
        let lacks = futures_util::future::join_all(lacks).await;
        let mut groups: BTreeMap<Lack, Vec<GroupId>> = BTreeMap::new();
        for (replica, lack) in std::mem::take(&mut replicas).into_iter().zip(lacks) {
            // Don't wait for entries that this node itself refuses for lack of disk space or memory.
            let is_refused = matches!(lack, Err(Lack::Entries)) && !host.room.follows(replica.group);
            if !is_refused && let Err(lack) = lack {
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

/// Waits until no replica hides data because the clocks were ahead (CLK-3). If the time in a Raft log is still ahead
/// after `SET_BACK_TIMEOUT`, this node's clock is taken to be wrong rather than the log, and the node becomes ready
/// anyway.
async fn await_corrected_time(replicas: &Replicas, readiness: &Readiness) {
    let deadline = Instant::now() + SET_BACK_TIMEOUT;
    let is_ahead = || replicas.all().iter().any(|replica| replica.is_ahead_of_clock());
    while is_ahead() {
        if Instant::now() >= deadline {
            tracing::warn!(
                "the time of a shard is still ahead of this node's clock; compare the clock with those of the other nodes"
            );
            return;
        }
        readiness.wait_for(SUBJECT, "the shards to adopt the corrected time");
        tokio::time::sleep(POLL).await;
    }
}

/// Whether the node may become ready without this replica. That is the case if the node can do without the replica's
/// group, and damage either keeps the replica from being opened or has left the group without a quorum.
fn is_given_up(host: &GroupHost, key @ LogKey { group, replica }: LogKey) -> bool {
    let lacks_quorum = || {
        let view = host.view.get()?;
        let open = host.log.group(group, replica).ok();
        let voteless = open.filter(|open| !open.has_vote()).map(|_| replica);
        let info = view.groups.get(&group)?;
        Some(view.members.scrubs.lacks_quorum(group, info, voteless))
    };
    host.replicas.is_dispensed_with(key)
        || host.replicas.is_dispensable(group) && lacks_quorum() == Some(true)
}

/// Whether a replica should be a voter. A meta replica that `state` doesn't list yet is assumed to be a voter.
fn needs_vote(state: &MetaState, LogKey { group, replica }: LogKey) -> bool {
    let info = state.cluster.as_ref().and_then(|c| c.groups.get(&group));
    match info.and_then(|info| info.members().find(|(held, _)| held.replica == replica)) {
        Some((_, role)) => role == ReplicaRole::Voter,
        None => group == META_GROUP,
    }
}

async fn lack(log: &RaftLog, LogKey { group, replica }: LogKey, needs_vote: bool) -> Result<(), Lack> {
    let open = log.group(group, replica).ok();
    let open = open
        .filter(|open| !needs_vote || open.has_vote())
        .ok_or(Lack::Vote)?;
    let index = open.read_index(MAX_LAG).await.map_err(|_| Lack::Leader)?;
    open.wait_applied(index, MAX_LAG).await.map_err(|_| Lack::Entries)
}

fn reason(lack: Lack, groups: &[GroupId], replicas: &Replicas) -> String {
    match groups {
        [group] => format!("{lack} in {}", replicas.describe(*group)),
        _ => format!("{lack} in groups {}", list_groups(groups)),
    }
}

/// Formats the ids of the first `NAMED_GROUPS` groups, followed by how many more there are.
pub fn list_groups(groups: &[GroupId]) -> String {
    let named: Vec<String> = groups.iter().take(NAMED_GROUPS).map(u32::to_string).collect();
    match groups.len() - named.len() {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}
