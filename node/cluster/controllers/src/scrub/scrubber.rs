//! The state that the scrubs and the repairs of a node share, and their metrics.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use quorate_api::ApiError;
use quorate_cluster::groups::Replicas;
use quorate_cluster::meta::{
    Command, GroupInfo, MemberCommand, RepairState, ReplicaInfo, Reply, ScrubCommand, is_scrubbed, scrubbed,
};
use quorate_cluster::{CurrentView, MetaReplica, Peers, View, level};
use quorate_raft_log::{GroupId, TokenBucket};
use quorate_runtime::Clock;

/// The dependencies of a [`Scrubber`].
pub struct ScrubberContext {
    /// The placement, the interval, and the results of earlier scrubs.
    pub view: Arc<CurrentView>,
    /// The other nodes.
    pub peers: Arc<Peers>,
    /// This node's replica of the meta group.
    pub meta: MetaReplica,
    /// The replicas on this node.
    pub replicas: Arc<Replicas>,
    /// Limits the combined read rate of scrubs and snapshots.
    pub bucket: Arc<TokenBucket>,
    /// The clock for the schedule.
    pub clock: Arc<dyn Clock>,
}

/// The scrubs and repairs of one node.
pub struct Scrubber {
    pub(super) context: ScrubberContext,
    pub(super) counts: Counts,
}

/// Counters since the node started.
#[derive(Default)]
pub(super) struct Counts {
    pub bytes: AtomicU64,
    pub passes: AtomicU64,
    pub failures: AtomicU64,
    pub findings: AtomicU64,
}

/// A replica on this node that is scrubbed.
#[derive(Clone, Copy)]
pub(super) struct Own<'a> {
    pub group: GroupId,
    pub info: &'a GroupInfo,
    pub held: ReplicaInfo,
}

impl Scrubber {
    /// A scrubber that does nothing until it is run.
    pub fn new(context: ScrubberContext) -> Scrubber {
        Scrubber {
            context,
            counts: Counts::default(),
        }
    }

    /// Returns this node's voters and learners according to `view`, for the groups that are scrubbed.
    pub(super) fn own<'a>(&self, view: &'a View) -> Vec<Own<'a>> {
        let groups = view.groups.iter().filter(|(group, _)| is_scrubbed(**group));
        let own = groups.filter_map(|(&group, info)| {
            let held = scrubbed(info).find(|held| held.node == self.context.peers.own())?;
            Some(Own { group, info, held })
        });
        own.collect()
    }

    /// Returns a description of the replica's damage. It prefers the meta group's record, which survives a restart of
    /// this node.
    pub(super) fn damage(&self, view: &View, Own { group, held, .. }: Own<'_>) -> Option<String> {
        let reported = view.members.scrubs.damage(group, held.replica);
        let met = || self.context.replicas.damage(group, held.replica);
        reported.map(|damage| damage.what.clone()).or_else(met)
    }

    /// Returns the progress of the repair of a damaged replica.
    pub(super) fn repair_state(&self, view: &View, Own { group, info, held }: Own<'_>) -> RepairState {
        if view.level < level::MEMBERS {
            return RepairState::Unfinalized;
        }
        let is_up = |node| self.context.peers.reachable(node);
        view.members.scrubs.repair_state((group, info), held, is_up)
    }

    pub(super) async fn propose(&self, command: ScrubCommand) -> Result<Reply, ApiError> {
        let command = Command::Members(MemberCommand::Scrub(command));
        self.context.meta.command(&self.context.peers, &command).await
    }

    /// Returns the name, help text and value of each gauge.
    pub fn gauges(&self) -> [(&'static str, &'static str, f64); 3] {
        let mut damaged = 0_u32;
        let mut blocked = 0_u32;
        let mut age_ms = 0;
        if let Some(view) = self.context.view.get() {
            for own in self.own(&view) {
                if self.damage(&view, own).is_some() {
                    damaged += 1;
                    blocked += u32::from(self.repair_state(&view, own).is_blocked());
                }
                if let Some(pass) = view.members.scrubs.pass(own.group, own.held.replica) {
                    age_ms = age_ms.max(self.context.clock.now_ms().saturating_sub(pass.finished_ms));
                }
            }
        }
        [
            (
                "quorate_damaged_replicas",
                "Replicas on this node that are damaged and not replaced yet",
                damaged.into(),
            ),
            (
                "quorate_damaged_replicas_blocked",
                "Damaged replicas on this node that can't be repaired without an operator",
                blocked.into(),
            ),
            (
                "quorate_scrub_age_seconds",
                "The longest time since the last scrub of a replica on this node, among those that have had one",
                age_ms as f64 / 1e3,
            ),
        ]
    }

    /// Returns the name, help text and value of each counter.
    pub fn counters(&self) -> [(&'static str, &'static str, u64); 4] {
        let counts = &self.counts;
        let of = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        [
            (
                "quorate_scrub_read_bytes",
                "Bytes that scrubs read on this node",
                of(&counts.bytes),
            ),
            (
                "quorate_scrub_passes",
                "Scrubs of a replica on this node that reached its end or its first damage",
                of(&counts.passes),
            ),
            (
                "quorate_scrub_failures",
                "Scrubs that failed for another reason than damage, and are tried again",
                of(&counts.failures),
            ),
            (
                "quorate_damaged_replicas_found",
                "Replicas on this node in which a scrub or another reader found damage",
                of(&counts.findings),
            ),
        ]
    }
}
