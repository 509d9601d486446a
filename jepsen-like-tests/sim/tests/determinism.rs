//! Tests that a run depends only on its seed.

use std::sync::Arc;

use quorate_sim::plan::Plan;
use quorate_sim::run::{Outcome, RunOptions, run};
use quorate_sim::series::Catalogue;

fn recorded(plan: Plan) -> Outcome {
    let options = RunOptions {
        keep_trace: true,
        keep_schedule: true,
    };
    run(plan, &Arc::new(Catalogue::new()), options).unwrap()
}

#[test]
fn two_runs_of_a_seed_are_identical_to_the_byte() {
    for plan in (0..6).map(Plan::new).chain([Plan::of_records(0)]) {
        let seed = plan.seed;
        let (first, second) = std::thread::scope(|scope| {
            // The two runs are on two threads at once, which also shows that neither leaks state into the other.
            let other = scope.spawn(|| recorded(plan.clone()));
            (recorded(plan.clone()), other.join().unwrap())
        });
        let trace = first.trace.unwrap();
        let again = second.trace.unwrap();
        for (number, (line, other)) in trace.lines().zip(again.lines()).enumerate() {
            assert_eq!(line, other, "seed {seed}, line {number} of the trace");
        }
        assert_eq!(trace, again, "seed {seed}");
        assert!(trace.lines().count() > 100, "seed {seed} did next to nothing");
        // Also compare every poll, wake, timer and random number of the executor.
        for (number, (line, other)) in first.schedule.iter().zip(&second.schedule).enumerate() {
            assert_eq!(line, other, "seed {seed}, event {number} of the executor");
        }
        assert_eq!(first.schedule.len(), second.schedule.len(), "seed {seed}");
        assert_eq!(first.digest, second.digest);
        assert_eq!(first.counts, second.counts);
    }
}

#[test]
fn seeds_differ() {
    let one = recorded(Plan::new(1));
    let two = recorded(Plan::new(2));
    assert_ne!(one.digest, two.digest);
}
