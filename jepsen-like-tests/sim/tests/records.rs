//! A group of records in place of the shard.

use std::collections::BTreeSet;
use std::ops::Range;

use quorate_sim::plan::Plan;
use quorate_sim::seeds::{Summary, run_seeds};

const QUICK_SEEDS: u64 = 6;

fn check_seeds(seeds: Range<u64>, threads: usize) -> Summary {
    let summary = run_seeds(Plan::of_records, seeds, None, threads).unwrap();
    if let Some((seed, violation)) = &summary.failed {
        panic!(
            "seed {seed} broke {}: {}\nagain, and smaller: make sim ARGS=\"--records --seed {seed}\"",
            violation.checker, violation.detail
        );
    }
    // Each of these events must have happened, or the runs prove nothing about it.
    let records = summary.records;
    let (_, flushes, snapshots, _) = summary.others;
    let counts = [
        flushes,
        snapshots,
        summary.crashes.1,
        summary.moves.finished,
        summary.reads.1,
        summary.compared,
        records.repeats,
        records.deleted,
        records.expired,
        records.compactions,
        records.repeated_steps,
        records.crashes.iter().sum(),
    ];
    assert!(!counts.contains(&0), "{summary}");
    summary
}

#[test]
fn the_first_seeds_of_records_break_no_rule() {
    let signals = (0..QUICK_SEEDS).map(|seed| Plan::of_records(seed).signal.signal().records);
    assert_eq!(BTreeSet::from_iter(signals), BTreeSet::from(["lines", "spans"]));
    check_seeds(0..QUICK_SEEDS, 1);
}

#[test]
#[ignore = "long: make test-long"]
fn records_survive_crashes_in_every_kind_of_work() {
    let summary = check_seeds(QUICK_SEEDS..300, 2);
    assert!(
        summary.records.resumed > 0 && !summary.records.crashes.contains(&0),
        "{summary}"
    );
}
