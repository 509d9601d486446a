//! Crashes each party of a move in each step of the move, one combination per run. The runs of ordinary seeds combine
//! such crashes with other faults.

use std::sync::Arc;
use std::time::Duration;

use quorate_sim::plan::{Crash, Fault, MoveCrash, MoveStep, Party, Plan, Victim};
use quorate_sim::run::{RunOptions, run};
use quorate_sim::series::Catalogue;

fn crash(step: MoveStep, party: Party, down_ms: u64) -> MoveCrash {
    MoveCrash {
        step,
        party,
        after: Duration::ZERO,
        crash: Crash::Power,
        down: Duration::from_millis(down_ms),
    }
}

/// A short run in which the leader's replica moves.
fn plan(seed: u64, crashes: Vec<MoveCrash>) -> Plan {
    let mut plan = Plan::new(seed);
    let moving = Fault::Move {
        source: Victim::Leader,
        crashes,
        cancel_after: None,
    };
    plan.faults = vec![(Duration::from_millis(300), moving)];
    plan.nodes = 3;
    plan.lasts = Duration::from_secs(1);
    plan.series = 4;
    plan.conditions.loss_permille = 0;
    plan.clients.truncate(1);
    plan
}

#[test]
#[ignore = "long: make test-long"]
fn a_move_ends_whoever_crashes_in_whichever_step() {
    let catalogue = Arc::new(Catalogue::new());
    let mut seeds = 0..;
    for step in MoveStep::ALL {
        for party in Party::ALL {
            let mut crashes = vec![crash(step, party, 300)];
            // A move is reverted only if its target stays down.
            match (step, party) {
                (MoveStep::Revert, Party::Target) => continue,
                (MoveStep::Revert, _) => crashes.push(crash(MoveStep::Promote, Party::Target, 4_000)),
                _ => {}
            }
            // Try several seeds, because a short step may be over before the crash happens. The runs that miss the step
            // are checked too.
            let has_hit_step = seeds.by_ref().take(20).any(|seed| {
                let outcome = run(plan(seed, crashes.clone()), &catalogue, RunOptions::default()).unwrap();
                let moves = outcome.counts.moves;
                let what = format!("{party:?} at {step:?}, seed {seed}");
                assert!(outcome.violation.is_none(), "{what}: {:?}", outcome.violation);
                assert_eq!(moves.finished + moves.undone, 1, "{what}:\n{moves}");
                assert!(step != MoveStep::Revert || moves.undone == 1, "{what}:\n{moves}");
                moves.kills(step)[party as usize] == 1
            });
            assert!(has_hit_step, "no seed kills {party:?} at {step:?}");
        }
    }
}
