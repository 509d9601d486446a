//! Reports the damage that any reader has found on this node, and begins the repairs of the groups that the node leads.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use quorate_cluster::meta::{NodeState, RepairState, ReplicaInfo, Reply, ScrubCommand};
use quorate_cluster::{View, level};
use quorate_raft_log::{GroupId, ReplicaId};
use quorate_runtime::next_tick;

use super::scrubber::{Own, Scrubber};

const TICK: Duration = Duration::from_secs(1);
/// The pause after a cancelled repair. It gives the planner time to begin another move of the group.
const RETRY_AFTER: Duration = Duration::from_secs(60);

/// The repair state that was last logged for each damaged replica.
type Logged = BTreeMap<(GroupId, ReplicaId), RepairState>;

/// Checks this node's replicas for damage in each tick. Whatever fails is retried in the next tick. Never returns.
pub(super) async fn keep_repairing(scrubber: &Scrubber) {
    let mut logged = Logged::new();
    // For each damaged replica, the last time at which a move to replace it was seen in progress.
    let mut attempts: BTreeMap<ReplicaId, Instant> = BTreeMap::new();
    loop {
        next_tick(TICK).await;
        let Some(view) = scrubber.context.view.get() else {
            continue;
        };
        if !view.members.scrubs.has_damage() && !scrubber.context.replicas.has_damage() {
            logged.clear();
            continue;
        }
        logged = log_damage(scrubber, &view, &logged);
        if view.level < level::MEMBERS {
            continue;
        }
        attempts.retain(|_, seen| seen.elapsed() < RETRY_AFTER);
        for own in scrubber.own(&view) {
            let replaced = own.info.joining().iter().filter_map(|new| own.info.on(new.node));
            attempts.extend(replaced.map(|old| (old, Instant::now())));
            let repair = || repair(scrubber, &view, own, &attempts);
            let Some(command) = report(scrubber, &view, own).or_else(repair) else {
                continue;
            };
            match scrubber.propose(command.clone()).await {
                Ok(Reply::Done) => tracing::info!(?command, "a repair has advanced"),
                Ok(reply) => tracing::info!(?command, ?reply, "a step of a repair was refused"),
                Err(error) => {
                    tracing::warn!(?command, %error, "a step of a repair isn't committed yet");
                    break;
                }
            }
        }
    }
}

/// Logs new damage, and each new obstacle to its repair.
fn log_damage(scrubber: &Scrubber, view: &View, earlier: &Logged) -> Logged {
    let mut logged = Logged::new();
    for own in scrubber.own(view) {
        let Some(damage) = scrubber.damage(view, own) else {
            continue;
        };
        let group = own.group;
        let replica = own.held.replica;
        let repair = scrubber.repair_state(view, own);
        let before = earlier.get(&(group, replica));
        if before.is_none() {
            scrubber.counts.findings.fetch_add(1, Ordering::Relaxed);
            tracing::error!(
                group,
                replica,
                damage,
                "a replica is damaged; check this node's disk"
            );
        }
        if repair.is_blocked() && before != Some(&repair) {
            tracing::error!(group, replica, reason = %repair, "the repair of a damaged replica is blocked");
        }
        logged.insert((group, replica), repair);
    }
    logged
}

/// Returns a command that reports the replica's damage, if the meta group doesn't know of it yet.
fn report(scrubber: &Scrubber, view: &View, Own { group, held, .. }: Own<'_>) -> Option<ScrubCommand> {
    let damage = scrubber.context.replicas.damage(group, held.replica)?;
    let known = view.members.scrubs.damage(group, held.replica);
    let is_new = known.is_none_or(|known| known.is_outdated_by(&damage));
    is_new.then_some(ScrubCommand::Report {
        group,
        replica: held.replica,
        pass: None,
        damage: Some(damage),
    })
}

/// Returns the command for the group's next repair, if this node leads the group and may be the source of the copy.
fn repair(
    scrubber: &Scrubber,
    view: &View,
    Own { group, info, held }: Own<'_>,
    attempts: &BTreeMap<ReplicaId, Instant>,
) -> Option<ScrubCommand> {
    let context = &scrubber.context;
    let scrubs = &view.members.scrubs;
    // The repair copies to the node of the damaged replica. That node must be active and able to lead, or the planner
    // would cancel the move.
    let can_receive = |damaged: &ReplicaInfo| {
        context.peers.may_lead(damaged.node) && view.members.state(damaged.node) == NodeState::Active
    };
    let mut damaged = scrubs.damaged(group, info).filter(can_receive);
    let damaged = damaged.find(|damaged| !attempts.contains_key(&damaged.replica))?;
    let is_ready = context.replicas.replica(group, held.replica)?.leads()
        && info.moving.is_none()
        && scrubs.is_source(group, info, held.replica);
    is_ready.then(|| ScrubCommand::Repair {
        group,
        replica: damaged.replica,
        source: held.replica,
        now_ms: context.clock.now_ms(),
    })
}
