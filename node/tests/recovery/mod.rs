//! No step of a recovery destroys or locks out the best copy that is left (REC-1).
//!
//! A simulated operator plays random sequences of the steps that the manual suggests. The sequences run on a model that
//! calls the product's pure decision functions, and on real processes. If `QUORATE_TEST_SEED` is set, only the sequence
//! with that seed is played.

mod certificates;
mod clock;
mod model;
mod operator;
mod processes;
mod site;
mod starts;
mod steps;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};

use quorate_test_support::number_from_env;

use self::model::Model;
use self::operator::{Counts, Operator};
use self::processes::Processes;
use self::site::Site;
use self::steps::Sequence;
use crate::support::say;

/// The number of sequences that run on real processes, unless `QUORATE_TEST_ROUNDS` overrides it. Each takes about 20 s
/// of CPU time. With this number of sequences, each event happens at least three times in the model.
const REAL_SEQUENCES: u64 = 40;

/// Plays the sequences of the seeds below `count`, on `threads` threads. Returns how often each event has happened.
fn play<S: Site>(count: u64, threads: usize, site: fn(&Sequence) -> S) -> Counts {
    let only = std::env::var("QUORATE_TEST_SEED").map(|seed| seed.parse().unwrap());
    let seeds = only.map_or(0..count, |seed| seed..seed + 1);
    let next = AtomicU64::new(seeds.start);
    let work = || {
        let own = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        let played = own.take_while(|seed| seeds.contains(seed)).map(|seed| {
            let sequence = Sequence::of(seed);
            let played = catch_unwind(AssertUnwindSafe(|| Operator::play(site(&sequence), &sequence)));
            played.map_err(|_| format!("QUORATE_TEST_SEED={seed} fails: {sequence:?}"))
        });
        played.collect::<Vec<_>>()
    };
    let results: Vec<_> = std::thread::scope(|scope| {
        let workers: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        workers
            .into_iter()
            .flat_map(|worker| worker.join().unwrap())
            .collect()
    });
    let mut counts = Counts::new();
    for (what, times) in results.iter().flatten().flatten() {
        *counts.entry(what).or_default() += times;
    }
    let failures: Vec<_> = results.into_iter().filter_map(Result::err).collect();
    say(format_args!("{} sequences: {counts:?}", seeds.end - seeds.start));
    assert!(
        failures.is_empty(),
        "{} fail, first {:#?}",
        failures.len(),
        &failures[..failures.len().min(5)]
    );
    counts
}

/// Asserts that every event has happened. A sequence in which nothing could happen proves nothing.
fn assert_all_happened(counts: &Counts) {
    let is_partial = std::env::var_os("QUORATE_TEST_SEED").is_some();
    let missing = operator::EVENTS
        .iter()
        .filter(|event| !counts.contains_key(*event));
    assert!(
        is_partial || missing.count() == 0,
        "some events never happened: {counts:?}"
    );
}

#[test]
fn no_sequence_of_decisions_loses_data() {
    assert_all_happened(&play(10_000, 2, Model::new));
}

#[test]
#[ignore = "long: make test-long"]
fn no_sequence_on_real_processes_loses_data() {
    let sequences = number_from_env("QUORATE_TEST_ROUNDS", REAL_SEQUENCES);
    // Several sequences at once keep the cores busy while some wait for an election.
    assert_all_happened(&play(sequences, 6, Processes::new));
}
