//! Runs as many seeds of the simulation as fit into `QUORATE_SIM_SECONDS` (20 by default; 300 in `make test-long`),
//! from `QUORATE_SIM_FROM` on.

use std::time::Duration;

use quorate_sim::network_case::Case;
use quorate_sim::plan::Plan;
use quorate_sim::seeds::run_seeds;
use quorate_test_support::number_from_env;

#[test]
fn no_seed_breaks_a_rule() {
    let limit = Duration::from_secs(number_from_env("QUORATE_SIM_SECONDS", 20));
    let from = number_from_env("QUORATE_SIM_FROM", 0);
    let summary = run_seeds(Plan::new, from..u64::MAX, Some(limit), 2).unwrap();
    println!("{summary}");
    // Print the number of seeds, so that CI can report it.
    eprintln!("simulation: {} seeds", summary.seeds);
    if let Some((seed, violation)) = &summary.failed {
        panic!(
            "seed {seed} broke {}: {}\nagain, and smaller: make sim ARGS=\"--seed {seed}\"",
            violation.checker, violation.detail
        );
    }
    assert!(summary.seeds > 0, "no seed ended within {limit:?}");
    // Each of these events must have happened, or the runs prove nothing about it.
    if summary.seeds >= 50 {
        let (kills, cuts, aborts) = summary.crashes;
        let (partitions, flushes, snapshots, wipes) = summary.others;
        for (what, count) in [
            ("kills", kills),
            ("power cuts", cuts),
            ("failed syncs", aborts),
            ("partitions", partitions),
            ("flushes", flushes),
            ("installed snapshots", snapshots),
            ("crashes in snapshots", summary.snapshot_crashes),
            ("crashes near a point", summary.near),
            ("replaced disks", wipes),
            ("moved replicas", summary.moves.finished),
            ("unanswered meta commands", summary.moves.unanswered_commands),
            ("acknowledged samples", summary.acked.1),
            ("linearizable reads", summary.reads.1),
            ("compared checksums", summary.compared),
            ("deletions", summary.storage.0),
            ("retired series", summary.storage.1),
            ("ended series", summary.ended),
            ("series refused because of a limit", summary.storage.2),
        ] {
            assert!(count > 0, "there were no {what} in {} seeds", summary.seeds);
        }
    }
}

fn check_network_cases(cases: std::ops::Range<u64>) {
    let count = cases.end - cases.start;
    let summary = run_seeds(Plan::of_network_case, cases, None, 2).unwrap();
    if let Some((case, violation)) = &summary.failed {
        panic!(
            "case {case} broke {}: {}\nagain: make sim ARGS=\"--network --seed {case}\"",
            violation.checker, violation.detail
        );
    }
    assert_eq!(summary.seeds, count);
    assert!(summary.acked.1 > 0 && summary.reads.1 > 0, "{summary}");
}

#[test]
fn service_goes_on_in_the_named_cases_of_a_half_working_network() {
    check_network_cases(0..Case::NAMED);
}

#[test]
#[ignore = "long: make test-long"]
fn service_goes_on_with_every_cut_of_three_nodes_and_random_cuts_of_five() {
    check_network_cases(Case::NAMED..Case::ALL_VOTE);
}

#[test]
#[ignore = "long: make test-long"]
fn service_goes_on_with_sites_and_cuts_in_clusters_that_are_larger_than_their_groups() {
    check_network_cases(Case::ALL_VOTE..Case::ALL_VOTE + 500);
}
