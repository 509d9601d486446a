//! The planted bugs of the simulation, and three on real nodes, others every day. Each is to be caught by a checker
//! that is meant for it. All of them: `make mutants`.

use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Result, ensure};
use quorate_jepsen_like_tests::bed::Bed;
use quorate_jepsen_like_tests::mutants::{self, MUTANTS, Mutant, NODE, SIMULATED, SIMULATION};
use quorate_jepsen_like_tests::report::{number_from_env, say, skip};
use quorate_jepsen_like_tests::turn;

/// How many a day on real nodes.
const CHOSEN: usize = 3;

#[tokio::test(flavor = "multi_thread")]
async fn three_mutants_are_caught() -> Result<()> {
    let missing = Bed::missing().or_else(|| mutants::program(NODE).err().map(|error| error.to_string()));
    if let Some(missing) = missing {
        skip("mutants", missing);
        return Ok(());
    }
    let program = mutants::program(NODE)?;
    let _turn = turn::take()?;
    let seed = seed()?;
    for mutant in chosen(seed) {
        let trial = mutants::run(mutant, &program, seed).await?;
        say(format_args!(
            "mutants: {} was caught after {:.1} s: {}",
            mutant.name,
            trial.took.as_secs_f64(),
            trial.findings
        ));
        let missed = trial.missed(&[mutant.expected]);
        ensure!(
            missed.is_none(),
            "{} (QUORATE_TEST_SEED={seed}) should break `{}`: {}; {}",
            mutant.name,
            mutant.expected,
            missed.unwrap_or_default(),
            trial.detail
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn every_simulated_mutant_is_caught() -> Result<()> {
    let program = match mutants::program(SIMULATION) {
        Ok(program) => program,
        Err(missing) => {
            skip("mutants in the simulation", missing);
            return Ok(());
        }
    };
    for bug in &SIMULATED {
        let trial = mutants::simulate(bug, &program).await?;
        let missed = trial.missed(bug.expected);
        ensure!(missed.is_none(), "{}: {missed:?}; {}", bug.name, trial.detail);
        say(format_args!(
            "mutants: {} was caught in the simulation after {:.1} s: {}",
            bug.name,
            trial.took.as_secs_f64(),
            trial.findings
        ));
    }
    Ok(())
}

/// Another one every day.
fn seed() -> Result<u64> {
    let day = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs() / (24 * 3600);
    Ok(number_from_env("QUORATE_TEST_SEED", day))
}

/// Others for each of some seeds in a row; together they are all.
fn chosen(seed: u64) -> impl Iterator<Item = &'static Mutant> {
    let first = seed as usize % MUTANTS.len() * CHOSEN;
    (first..first + CHOSEN).map(|at| &MUTANTS[at % MUTANTS.len()])
}

#[test]
fn every_mutant_has_its_turn() {
    let seeds = 20_000..20_000 + MUTANTS.len() as u64;
    let mut names: Vec<&str> = seeds.flat_map(chosen).map(|mutant| mutant.name).collect();
    names.sort_unstable();
    names.dedup();
    assert_eq!(names.len(), MUTANTS.len());
}
