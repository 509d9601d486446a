//! Short runs of overlapping faults on real processes, including power cuts of all voters. All connections are
//! encrypted.

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use quorate_jepsen_like_tests::history::FaultKind;
use quorate_jepsen_like_tests::mutants;
use quorate_jepsen_like_tests::nemesis::mixes::{ARCHIVE, AVAILABILITY, CHAOS, MONTHS, Mix};
use quorate_jepsen_like_tests::process::quorate_binary;
use quorate_jepsen_like_tests::report::{number_from_env, say, seed, skip};
use quorate_jepsen_like_tests::run::{CRASH_FILE, RunOptions, RunResult, run};
use quorate_jepsen_like_tests::testbed::{Medium, Testbed};
use quorate_jepsen_like_tests::turn;

/// The load, in samples per second. `QUORATE_TEST_RATE` overrides it.
const RATE: u64 = 15_000;

#[test]
#[ignore = "long: make test-long"]
fn nothing_acknowledged_is_lost_in_chaos() -> Result<()> {
    if let Some(result) = run_faults(CHAOS, 60)? {
        assert!(result.fired.contains_key(&FaultKind::PowerCutAll));
        assert!(result.spans > 0, "no span was acknowledged");
        assert!(result.lines > 0, "no line was acknowledged");
    }
    Ok(())
}

/// Every kind of fault is injected at least once, however short the run is.
#[test]
#[ignore = "long: make test-long"]
fn nothing_deleted_returns_and_no_limit_is_exceeded_in_months() -> Result<()> {
    run_faults(MONTHS, 15).map(drop)
}

#[test]
#[ignore = "long: make test-long"]
fn service_goes_on_while_the_network_half_works() -> Result<()> {
    if let Some(result) = run_faults(AVAILABILITY, 15)? {
        assert_eq!(result.lasting_faults, result.faults());
    }
    Ok(())
}

/// The test also fails if some signal was never archived or rewritten, because such a run is void.
#[test]
#[ignore = "long: make test-long"]
fn nothing_archived_is_lost_and_service_goes_on_without_the_store() -> Result<()> {
    run_faults(ARCHIVE, 15).map(drop)
}

/// Runs a mix, and injects faults for `seconds`, unless `QUORATE_TEST_SECONDS` overrides that. Returns `None` if the
/// machine can't run a testbed.
fn run_faults(mix: Mix, seconds: u64) -> Result<Option<RunResult>> {
    let name = mix.name;
    if let Some(missing) = Testbed::missing() {
        skip(name, missing);
        return Ok(None);
    }
    let _turn = turn::take()?;
    let seed = seed(name);
    let out_dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{name}-{seed}"));
    let (binary, environment) = if mix.has_crash_points() {
        let file = out_dir.join("crash-at").display().to_string();
        (
            mutants::program(mutants::NODE)?,
            vec![(CRASH_FILE.to_owned(), file)],
        )
    } else {
        (quorate_binary()?, Vec::new())
    };
    let options = RunOptions {
        seed,
        duration: Duration::from_secs(number_from_env("QUORATE_TEST_SECONDS", seconds)),
        mix,
        medium: Medium::Memory,
        certificates: true,
        rate: number_from_env("QUORATE_TEST_RATE", RATE),
        binary,
        environment,
        out_dir,
    };
    let result = run(&options)?.into_result()?;
    say(format_args!("{result}"));
    assert!(result.acked > 0, "nothing was acknowledged");
    assert!(result.deleted > 0, "nothing was deleted");
    Ok(Some(result))
}
