//! Tests one operator's mistake of each kind. The seed chooses the mistake within its kind. To test all mistakes, run
//! `make jepsen ARGS="--mixes operator"`.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Result;
use quorate_jepsen_like_tests::operator::{
    self, Scenario, ScenarioOptions, ScenarioResult, Script, StoreKind,
};
use quorate_jepsen_like_tests::process::quorate_binary;
use quorate_jepsen_like_tests::report::{number_from_env, say, seed, skip};
use quorate_jepsen_like_tests::testbed::{Medium, Testbed};
use quorate_jepsen_like_tests::turn;

#[test]
#[ignore = "long: make test-long"]
fn no_mistake_of_an_operator_loses_data_unreported() -> Result<()> {
    if let Some(missing) = Testbed::missing() {
        skip("no_mistake_of_an_operator_loses_data_unreported", missing);
        return Ok(());
    }
    let seed = seed("operator");
    let results = play(Scenario::round(seed).into_iter().take(Scenario::KINDS), seed)?;
    assert_eq!(results.len(), Scenario::KINDS);
    Ok(())
}

#[test]
#[ignore = "long: make test-long"]
fn no_step_of_an_operator_destroys_or_locks_out_archived_data() -> Result<()> {
    play_sequences(Script::Random, 24)
}

#[test]
#[ignore = "a measurement: the long tier has such sequences among others"]
fn manual_no_step_loses_an_archive_in_directories() -> Result<()> {
    play_sequences(Script::RandomIn(StoreKind::Directory), 100)
}

#[test]
#[ignore = "needs programs from conda-forge: make test-conda"]
fn conda_no_step_loses_an_archive_in_minio() -> Result<()> {
    play_sequences(Script::RandomIn(StoreKind::Minio), 2)
}

/// Plays `usual` sequences of `script`. `QUORATE_TEST_ROUNDS` overrides that number.
fn play_sequences(script: Script, usual: u64) -> Result<()> {
    let sequences = number_from_env("QUORATE_TEST_ROUNDS", usual);
    let scenarios = (0..sequences).map(|_| Scenario::Archive(script));
    let results = play(scenarios, seed("archive-steps"))?;
    let steps = results.iter().flat_map(|result| &result.steps);
    let taken = BTreeSet::from_iter(
        steps
            .filter(|(_, [taken, _])| *taken > 0)
            .map(|(step, _)| step.as_str()),
    );
    say(format_args!("steps that were taken: {taken:?}"));
    // Each step must have succeeded at least once. Otherwise a server that refuses everything would pass, because it
    // loses nothing.
    for step in ["BackUp", "ChangeStore", "Delete", "DeleteBackups", "PassDays"] {
        assert!(
            sequences < 12 || taken.contains(step),
            "{step} was always refused"
        );
    }
    Ok(())
}

/// Plays scenarios, which must all pass. They get consecutive seeds, beginning with `seed`.
fn play(scenarios: impl Iterator<Item = Scenario> + Send, seed: u64) -> Result<Vec<ScenarioResult>> {
    let _turn = turn::take()?;
    let options = ScenarioOptions {
        seed,
        binary: quorate_binary()?,
        medium: Medium::Memory,
        certificates: false,
        environment: Vec::new(),
        out_dir: Path::new(env!("CARGO_TARGET_TMPDIR")).join("operator"),
    };
    let mut results = Vec::new();
    operator::play_all(scenarios, &options, |result| {
        say(format_args!("operator: {result}"));
        results.push(result);
    });
    for result in &results {
        assert!(result.is_good() && result.acked > 0, "{result}");
    }
    Ok(results)
}
