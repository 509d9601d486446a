//! Tests that a cluster keeps serving while parts of its network fail. These are short versions of `make availability`.
//! They print the same figures, but fail only if a checker finds a violation.

use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_jepsen_like_tests::availability::{self, Cut, MIN_HOLD, Options, Report};
use quorate_jepsen_like_tests::history::{Action, Observation, Operation, read_file};
use quorate_jepsen_like_tests::process::quorate_binary;
use quorate_jepsen_like_tests::report::{number_from_env, say, seed, skip};
use quorate_jepsen_like_tests::run::HISTORY;
use quorate_jepsen_like_tests::testbed::Testbed;
use quorate_jepsen_like_tests::turn;
use rand::SeedableRng as _;
use rand::rngs::StdRng;

fn check(name: &str, measure: impl FnOnce(&Options) -> Result<Report>) -> Result<()> {
    if let Some(missing) = Testbed::missing() {
        skip(name, missing);
        return Ok(());
    }
    let _turn = turn::take()?;
    let report = measure(&Options {
        binary: quorate_binary()?,
        seed: seed(name),
        rate: number_from_env("QUORATE_TEST_RATE", 1_000),
        kafka: true,
        out_dir: Path::new(env!("CARGO_TARGET_TMPDIR")).join("availability"),
    })?;
    say(&report);
    ensure!(report.availability.periods > 0, "no fault was checked");
    report.verdict.into_result().map(drop)
}

fn seconds(default: u64) -> Duration {
    Duration::from_secs(number_from_env("QUORATE_TEST_SECONDS", default))
}

/// Node 1 leads some shards, and its own connections work, so its followers have no reason to elect another leader.
#[test]
fn two_nodes_go_on_when_they_cannot_dial_the_third() -> Result<()> {
    check("undialled node", |options| {
        let report = availability::cuts(options, &["refused:2-1,3-1".parse()?], MIN_HOLD)?;
        let history = read_file(&report.directory.join(HISTORY))?.operations;
        // Node 1 can still forward writes, but it wouldn't learn of a revoked token, so it must not be ready.
        let says_cut_off = |operation: &Operation| {
            matches!(
                &operation.action,
                Action::Availability { observation: Observation::Readiness { node: 1, error: Some(error) } }
                    if error.contains("cut off from the leader of the meta group")
            )
        };
        ensure!(
            history.iter().any(says_cut_off),
            "node 1 didn't say that it is cut off"
        );
        Ok(report)
    })
}

/// No request may fail while a relay is being set up. The checker allows errors in the first seconds of a cut, but on a
/// flapping link those seconds can come at any time.
#[test]
#[ignore = "long: make test-long"]
fn requests_wait_for_the_relay_of_a_broken_link() -> Result<()> {
    check("waiting for a relay", |options| {
        let report = availability::cuts(options, &["lost:1-3,3-1".parse()?], MIN_HOLD)?;
        for operation in read_file(&report.directory.join(HISTORY))?.operations {
            if let Action::Availability { observation } = &operation.action
                && let Observation::Request {
                    error: Some(error), ..
                } = observation
            {
                ensure!(!error.contains("no_quorum"), "a request gave up: {observation:?}");
            }
        }
        Ok(report)
    })
}

/// One node can't dial its peers: node 3 in the first cut, and node 2 in the second. That node still confirms reads of
/// its shards when the peers connect to it, but it can't commit a write.
#[test]
#[ignore = "long: make test-long"]
fn nodes_are_not_ready_while_a_leader_can_only_be_dialled() -> Result<()> {
    check("leader that can't dial", |options| {
        let cuts = ["refused:1-2,2-1,3-1,3-2", "refused:1-3,2-1,2-3,3-1"];
        availability::cuts(options, &[cuts[0].parse()?, cuts[1].parse()?], MIN_HOLD)
    })
}

#[test]
#[ignore = "long: make test-long"]
fn three_nodes_serve_under_directed_cuts() -> Result<()> {
    check("cuts of three", |options| {
        let mut cuts = Cut::all_of_three(&mut StdRng::seed_from_u64(options.seed));
        cuts.truncate(4);
        cuts.push("lost:1-2,2-1".parse()?);
        availability::cuts(options, &cuts, MIN_HOLD)
    })
}

#[test]
#[ignore = "long: make test-long"]
fn five_nodes_serve_under_directed_cuts() -> Result<()> {
    check("cuts of five", |options| {
        let mut rng = StdRng::seed_from_u64(options.seed);
        // Node 5 is isolated. Node 1 reaches only node 2, which must not keep voting for node 1.
        let first = "lost:5-1,5-2,5-3,5-4,1-3,1-4".parse()?;
        let cuts = [first, Cut::of_five(&mut rng), Cut::of_five(&mut rng)];
        availability::cuts(options, &cuts, MIN_HOLD)
    })
}

#[test]
#[ignore = "long: make test-long"]
fn three_regions_serve_with_default_settings() -> Result<()> {
    check("regions", |options| availability::regions(options, seconds(30)))
}

#[test]
#[ignore = "long: make test-long"]
fn a_distant_node_does_not_stop_the_others() -> Result<()> {
    check("distant", |options| availability::distant(options, seconds(12)))
}

#[test]
#[ignore = "long: make test-long"]
fn five_nodes_with_three_replicas_serve_in_two_sites_and_without_new_connections() -> Result<()> {
    check("larger", |options| availability::larger(options, 5, 1))
}
