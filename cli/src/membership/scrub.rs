//! `quorate cluster scrub`, and the part of the status about scrubs.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use quorate_client::{Client, MembershipStatus, ReplicaScrub, healing};

use super::describe::{damage, name_nodes, scrubs};
use crate::print::{self, counted};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The interval between lines of progress.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Waits for the scrub that was started at `meta_index`, and for its repairs. Fails unless all replicas are intact at
/// the end.
pub(super) async fn follow(client: &Client, mut meta_index: u64) -> anyhow::Result<()> {
    print::note("The scrub has started. If you interrupt this command, the cluster continues.");
    let mut found = BTreeSet::new();
    let mut shown = Instant::now();
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let status = client.membership().await;
        let status = status.context("can't follow the scrub; `quorate cluster status` shows its result")?;
        if shown.elapsed() >= LOG_INTERVAL {
            shown = Instant::now();
            print::note(scrubs(&status).join("\n"));
        }
        if status.meta_index < meta_index {
            continue;
        }
        meta_index = status.meta_index;
        for scrub in status.scrubs.iter().filter(|scrub| scrub.damage.is_some()) {
            if found.insert((scrub.group, scrub.node)) {
                print::note(damage(&status, scrub));
            }
        }
        if has_ended(&status, &found) {
            return conclude(&status, found.len());
        }
    }
}

/// Whether all work that can finish without an operator has finished. `found` has the group and node of each replica
/// that was seen damaged.
fn has_ended(status: &MembershipStatus, found: &BTreeSet<(u32, u64)>) -> bool {
    let is_up = |node: u64| status.members.iter().any(|member| member.id == node && member.up);
    let is_busy = |scrub: &ReplicaScrub| {
        let repair = scrub.repair.as_ref();
        scrub.pending || repair.is_some_and(|repair| repair.state() != healing::State::Blocked)
    };
    let is_switching = |&(shard, node): &(u32, u64)| {
        let mut groups = status.groups.iter();
        groups.any(|group| group.group == shard && group.leaving.contains(&node))
    };
    !status
        .scrubs
        .iter()
        .any(|scrub| is_up(scrub.node) && is_busy(scrub))
        && !found.iter().any(is_switching)
}

fn conclude(status: &MembershipStatus, found: usize) -> anyhow::Result<()> {
    print::line(scrubs(status).join("\n"))?;
    let damaged = status
        .scrubs
        .iter()
        .filter(|scrub| scrub.damage.is_some())
        .count();
    ensure!(
        damaged == 0,
        "damage remains in {}",
        counted(damaged as u64, "replica")
    );
    let pending = status.scrubs.iter().filter(|scrub| scrub.pending);
    let down = Vec::from_iter(pending.map(|scrub| scrub.node).collect::<BTreeSet<u64>>());
    ensure!(
        down.is_empty(),
        "the replicas on {} weren't scrubbed; a node that is down scrubs them when it is back",
        name_nodes(&down)
    );
    match found {
        0 => print::line("All replicas are intact."),
        _ => print::line(format_args!(
            "All replicas are intact, after {}.",
            counted(found as u64, "repair")
        )),
    }
}

#[cfg(test)]
mod tests {
    use quorate_client::{Healing, Member};

    use super::*;

    fn status(up: bool, pending: bool, repair: Option<healing::State>) -> MembershipStatus {
        MembershipStatus {
            members: vec![Member {
                id: 2,
                up,
                ..Member::default()
            }],
            scrubs: vec![ReplicaScrub {
                node: 2,
                pending,
                damage: repair.map(|_| "a slab is damaged".into()),
                repair: repair.map(|state| Healing {
                    state: state.into(),
                    ..Healing::default()
                }),
                ..ReplicaScrub::default()
            }],
            ..MembershipStatus::default()
        }
    }

    #[test]
    fn the_command_waits_only_for_what_ends_and_fails_for_the_rest() {
        for busy in [
            status(true, true, None),
            status(true, false, Some(healing::State::Rebuilding)),
        ] {
            assert!(!has_ended(&busy, &BTreeSet::new()));
        }
        for (ended, why) in [
            (status(false, true, None), "on node 2 weren't scrubbed"),
            (
                status(true, false, Some(healing::State::Blocked)),
                "damage remains in 1 replica",
            ),
        ] {
            assert!(has_ended(&ended, &BTreeSet::new()));
            let error = conclude(&ended, 0).unwrap_err().to_string();
            assert!(error.contains(why), "{error}");
        }
    }
}
