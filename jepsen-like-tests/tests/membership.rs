//! Tests changes of membership: one node joins, one is drained and undrained, and one is removed. Nodes are killed at
//! the steps of each change.

use std::time::Duration;

use anyhow::{Context as _, Result};
use quorate_jepsen_like_tests::membership::{Programs, kills};
use quorate_jepsen_like_tests::{process, report, turn};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-long"]
async fn nothing_is_lost_when_nodes_die_while_replicas_move() -> Result<()> {
    let _turn = turn::take()?;
    let programs = Programs {
        binary: process::quorate_binary()?,
        from: None,
    };
    let options = kills::Options {
        duration: Duration::MAX,
        operations: 4,
        seed: report::seed("membership"),
    };
    let directory = tempfile::Builder::new().prefix("quorate-membership-").tempdir()?;
    let outcome = kills::run(&programs, options, directory.path()).await;
    outcome.with_context(|| format!("logs and the history stay in {}", directory.keep().display()))
}
