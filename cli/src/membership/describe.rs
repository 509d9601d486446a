//! The states of nodes, and the moves of replicas, as text.

use std::collections::{BTreeMap, BTreeSet};

use quorate_api::EnumName as _;
use quorate_api::settings::{SETTINGS, SettingKind};
use quorate_client::replica_move::Step;
use quorate_client::{BlockedMove, Member, MembershipStatus, ReplicaMove, ReplicaScrub};
use quorate_config::duration;

use super::kinds::RecordKind;
use crate::print::{self, counted};
use crate::table::{self, show_rounded};
use crate::time::show_second;

const META_GROUP: u32 = 0;
const RULES_GROUP: u32 = 0x1_0000;
/// The maximum number of moves that the status lists. A plan lists all moves.
const MAX_STATUS_MOVES: usize = 20;

/// Formats ids as command line arguments, such as `4 5`.
pub(super) fn words(ids: &[u64]) -> String {
    ids.iter().map(u64::to_string).collect::<Vec<_>>().join(" ")
}

/// Formats ids as `node 4` or `nodes 4, 5`.
pub(super) fn name_nodes(ids: &[u64]) -> String {
    let noun = if ids.len() == 1 { "node" } else { "nodes" };
    format!("{noun} {}", words(ids).replace(' ', ", "))
}

pub(crate) fn show_bytes(bytes: u64) -> String {
    format!("{}B", show_rounded(bytes as f64))
}

/// Formats a duration, rounded up to seconds.
pub(crate) fn show_seconds(ms: u64) -> String {
    duration::format_ms(ms.div_ceil(1_000).saturating_mul(1_000))
}

fn name_group(status: &MembershipStatus, group: u32) -> String {
    match group {
        META_GROUP => "meta".to_owned(),
        RULES_GROUP => "rules".to_owned(),
        _ => RecordKind::of(status, group)
            .map_or_else(|| group.to_string(), |kind| format!("{} {group}", kind.records)),
    }
}

/// Marks `up_nodes` as up in `status`, and removes the obstacles and under-replicated groups that were reported only
/// because these nodes seemed down. These nodes are running, but the responding node considers them down if it can't
/// connect to them.
pub(super) fn count_as_up(status: &mut MembershipStatus, up_nodes: &[u64]) {
    let mut corrected = Vec::new();
    let mut down = Vec::new();
    for member in status.members.iter_mut().filter(|member| !member.up) {
        if up_nodes.contains(&member.id) {
            member.up = true;
            member.healing = None;
            corrected.push(member.id);
        } else {
            down.push(member.id);
        }
    }
    status
        .blocked
        .retain(|blocked| blocked.node.is_none_or(|node| !corrected.contains(&node)));
    let wanted = status.settings.unwrap_or_default().replication_factor as usize;
    let whole = status.groups.iter().filter(|group| {
        let has_any = |nodes: &[u64]| group.voters.iter().any(|voter| nodes.contains(voter));
        has_any(&corrected) && !has_any(&down) && (group.group == META_GROUP || group.voters.len() >= wanted)
    });
    let whole: BTreeSet<u32> = whole.map(|group| group.group).collect();
    status.under_replicated.retain(|group| !whole.contains(group));
}

/// Formats the membership section of `quorate cluster status`.
pub(super) fn status(status: &MembershipStatus) -> String {
    let mut members = table::table(["node", "membership", "replicas", "size", "remarks"], &[2, 3]);
    for member in &status.members {
        members.add_row([
            member.id.to_string(),
            member.state().name(),
            member.replicas.to_string(),
            show_bytes(member.bytes),
            remarks(member),
        ]);
    }
    let settings = status.settings.unwrap_or_default();
    let settings = SETTINGS.iter().filter_map(|setting| {
        let value = match (setting.kind, (setting.get)(&settings)) {
            (SettingKind::Duration(_), ms) => duration::format_ms(ms),
            (SettingKind::Rate(_), rate @ 1..) => show_bytes(rate),
            (SettingKind::Groups(_), 0) => return None,
            (_, value) => setting.show(value),
        };
        Some(format!("{}={value}", setting.name))
    });
    let mut lines = vec![members.to_string(), settings.collect::<Vec<_>>().join(" ")];
    // The rules group and each record group get their own line here, because the table of groups in the status has only
    // the meta group and the shards.
    for group in status.groups.iter().filter(|group| group.group >= RULES_GROUP) {
        let name = match RecordKind::of(status, group.group) {
            Some(kind) => format!("{} {}", kind.capitalized(), group.group),
            None => "The rules group".to_owned(),
        };
        let leader = match group.leader_node {
            Some(node) => format!(", and node {node} leads it"),
            // Say nothing about the leader if the responding node has no replica of the group, because such a node
            // doesn't learn about the group's elections.
            None if !group.voters.contains(&status.node) => String::new(),
            None => format!(", and node {} knows no leader of it", status.node),
        };
        lines.push(format!("{name} is on {}{leader}.", name_nodes(&group.voters)));
    }
    if !status.under_replicated.is_empty() {
        let groups = counted(status.under_replicated.len() as u64, "group");
        lines.push(format!("Under-replicated: {groups}."));
    }
    for member in &status.members {
        if let Some(healing) = &member.healing {
            let message = print::one_line(&healing.message);
            lines.push(format!("Node {} is down: {message}", member.id));
        }
    }
    // Skip an obstacle that the line about a down node already mentions.
    let is_reported = |blocked: &BlockedMove| {
        let member = status
            .members
            .iter()
            .find(|member| Some(member.id) == blocked.node);
        let healing = member.and_then(|member| member.healing.as_ref());
        healing.is_some_and(|healing| healing.message.contains(&blocked.message))
    };
    lines.extend(obstacles(
        status.blocked.iter().filter(|blocked| !is_reported(blocked)),
    ));
    lines.extend(warnings(status));
    lines.extend(scrubs(status));
    lines.extend(moves(status, MAX_STATUS_MOVES));
    lines.join("\n") + "\n"
}

/// A summary of the scrubs, and a line for each damaged replica.
pub(super) fn scrubs(status: &MembershipStatus) -> Vec<String> {
    let all = &status.scrubs;
    let finished = all.iter().filter_map(|scrub| scrub.finished_ms);
    let mut summary = match finished.clone().min() {
        Some(oldest_ms) => format!(
            "Scrubbed since {}: {} of {}, {}.",
            show_second(oldest_ms),
            finished.count(),
            counted(all.len() as u64, "replica"),
            show_bytes(all.iter().map(|scrub| scrub.bytes).sum())
        ),
        None => "No replica has been scrubbed yet.".to_owned(),
    };
    if let pending @ 1.. = all.iter().filter(|scrub| scrub.pending).count() {
        summary = format!(
            "{summary} A scrub is under way, with {} left.",
            counted(pending as u64, "replica")
        );
    }
    let damaged = all.iter().filter(|scrub| scrub.damage.is_some());
    std::iter::once(summary)
        .chain(damaged.map(|scrub| damage(status, scrub)))
        .collect()
}

/// Describes what is damaged in a replica, and the progress of its repair.
pub(super) fn damage(status: &MembershipStatus, scrub: &ReplicaScrub) -> String {
    let repair = print::one_line(scrub.repair.as_ref().map_or("", |repair| &repair.message));
    let group = scrub.group;
    let node = scrub.node;
    let what = print::one_line(scrub.damage());
    let kind = RecordKind::of(status, group).map_or("shard".to_owned(), |kind| kind.name);
    format!("The replica of {kind} {group} on node {node} is damaged, and {repair}. The error: {what}")
}

fn remarks(member: &Member) -> String {
    let down = (!member.up).then(|| match member.down_for_ms {
        Some(ms) => format!("down for {}", show_seconds(ms)),
        None => "down".to_owned(),
    });
    let until = member.maintenance_until_ms.map(show_second);
    let maintenance = until.map(|until| format!("in maintenance until {until}"));
    down.into_iter().chain(maintenance).collect::<Vec<_>>().join(", ")
}

/// A line for each warning of the cluster.
pub(super) fn warnings(status: &MembershipStatus) -> impl Iterator<Item = String> {
    let line = |warning: &String| format!("Warning: {}", print::one_line(warning));
    status.warnings.iter().map(line)
}

/// The result of a dry run.
pub(super) fn plan(status: &MembershipStatus) -> String {
    let mut lines = moves(status, usize::MAX);
    if !status.moves.is_empty() {
        let mut sizes = table::table(["node", "weight", "size now", "size afterwards"], &[1, 2, 3]);
        for member in &status.members {
            sizes.add_row([
                member.id.to_string(),
                member.weight.to_string(),
                show_bytes(member.bytes),
                show_bytes(member.planned_bytes),
            ]);
        }
        lines.push(sizes.to_string());
    }
    lines.extend(status.leader_moves.iter().map(|moving| {
        let group = name_group(status, moving.group);
        let from = moving.from_node;
        let to = moving.to_node;
        format!("The leadership of group {group} moves from node {from} to node {to}.")
    }));
    lines.extend(obstacles(&status.blocked));
    lines.extend(warnings(status));
    lines.push("This was a dry run, and nothing was changed.".to_owned());
    lines.join("\n") + "\n"
}

/// The bytes that moves have yet to copy.
pub(super) fn remaining_bytes<'a>(moves: impl IntoIterator<Item = &'a ReplicaMove>) -> u64 {
    let copying = moves
        .into_iter()
        .filter(|moving| moving.step() != Step::Switching);
    copying
        .map(|moving| moving.bytes.saturating_sub(moving.copied_bytes))
        .sum()
}

fn show_step(moving: &ReplicaMove) -> String {
    let step = moving.step();
    match moving.copied_bytes.saturating_mul(100).checked_div(moving.bytes) {
        Some(percent) if step == Step::Copying => format!("{}, {percent} %", step.name()),
        _ => step.name(),
    }
}

/// A table of the first `limit` moves, and a summary of all.
fn moves(status: &MembershipStatus, limit: usize) -> Vec<String> {
    let moves = &status.moves;
    if moves.is_empty() {
        return vec!["No move of a replica is under way or planned.".to_owned()];
    }
    let mut rows = table::table(["group", "from node", "to node", "reason", "step", "size"], &[5]);
    for moving in moves.iter().take(limit) {
        rows.add_row([
            name_group(status, moving.group),
            words(&moving.from_nodes),
            words(&moving.to_nodes),
            moving.reason().name(),
            show_step(moving),
            show_bytes(moving.bytes),
        ]);
    }
    let shown = if moves.len() > limit {
        format!(" The table has the first {limit}.")
    } else {
        String::new()
    };
    let count = counted(moves.len() as u64, "move");
    let bytes = show_bytes(remaining_bytes(moves));
    vec![
        rows.to_string(),
        format!("{count}, with {bytes} left to copy.{shown}"),
    ]
}

/// A sentence for each distinct reason why moves are blocked.
pub(super) fn obstacles<'a>(blocked: impl IntoIterator<Item = &'a BlockedMove>) -> Vec<String> {
    let mut groups: BTreeMap<(Option<u64>, &str), BTreeSet<u32>> = BTreeMap::new();
    for blocked in blocked {
        groups
            .entry((blocked.node, &blocked.message))
            .or_default()
            .insert(blocked.group);
    }
    let sentence = |((node, message), groups): ((Option<u64>, &str), BTreeSet<u32>)| {
        let groups = counted(groups.len() as u64, "group");
        let message = print::one_line(message);
        match node {
            Some(node) => format!("Blocked: {groups} can't move off node {node}: {message}"),
            None => format!("Blocked: {groups} can't get more replicas: {message}"),
        }
    };
    groups.into_iter().map(sentence).collect()
}

#[cfg(test)]
mod tests {
    use quorate_client::replica_move::Reason;
    use quorate_client::{GroupPlacement, Healing, member};

    use super::*;

    #[test]
    fn a_broken_link_excuses_only_the_replicas_behind_it() {
        let member = |id| Member {
            id,
            up: id <= 2,
            ..Member::default()
        };
        let group = |group, voters: &[u64]| GroupPlacement {
            group,
            voters: voters.to_vec(),
            ..GroupPlacement::default()
        };
        let mut status = MembershipStatus {
            members: (1..=4).map(member).collect(),
            groups: vec![
                group(1, &[1, 2, 3]),
                group(2, &[1, 3, 4]),
                group(3, &[1, 3]),
                group(4, &[1, 2]),
            ],
            under_replicated: vec![1, 2, 3, 4],
            ..MembershipStatus::default()
        };
        status.settings.get_or_insert_default().replication_factor = 3;
        count_as_up(&mut status, &[1, 2, 3]);
        assert_eq!(status.under_replicated, [2, 3, 4]);
        let up: Vec<bool> = status.members.iter().map(|member| member.up).collect();
        assert_eq!(up, [true, true, true, false]);
    }

    #[test]
    fn the_status_shows_states_moves_and_what_is_in_the_way() {
        let blocked = |group| BlockedMove {
            group,
            node: Some(3),
            message: "add a node".into(),
            ..BlockedMove::default()
        };
        let moving = ReplicaMove {
            group: RULES_GROUP,
            reason: Reason::Drain.into(),
            step: Step::Copying.into(),
            bytes: 3_000,
            copied_bytes: 1_000,
            ..ReplicaMove::default()
        };
        let text = status(&MembershipStatus {
            members: vec![Member {
                id: 3,
                state: member::State::Draining.into(),
                down_for_ms: Some(61_500),
                healing: Some(Healing {
                    message: "healing is off".into(),
                    ..Healing::default()
                }),
                ..Member::default()
            }],
            groups: vec![
                GroupPlacement {
                    group: RULES_GROUP,
                    leader_node: Some(2),
                    voters: vec![1, 2],
                    ..GroupPlacement::default()
                },
                GroupPlacement {
                    group: 0x2_0000,
                    voters: vec![3],
                    ..GroupPlacement::default()
                },
            ],
            node: 3,
            moves: vec![moving; MAX_STATUS_MOVES + 1],
            blocked: vec![blocked(1), blocked(2)],
            ..MembershipStatus::default()
        });
        insta::assert_snapshot!("status", text);
    }
}
