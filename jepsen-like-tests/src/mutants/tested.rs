//! Planted bugs that an ordinary test has to catch.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Stdio;
use std::time::Instant;

use anyhow::{Result, ensure};
use tokio::process::Command;

use super::{Findings, TESTED, Tested, Trial};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// Builds the test with planted bugs. It has to pass while its bug is off; then it runs with the bug, and is itself the
/// checker. `node` is `quorate-mutant`.
pub async fn run_test(&(name, file, test): &Tested, node: &Path) -> Result<Trial> {
    let mut cargo = cargo_test(file);
    cargo
        .args(["--", "--include-ignored", test])
        .env("QUORATE_BIN", node)
        .env("QUORATE_TEST_REQUIRE", "1");
    let clean = cargo.env_remove("QUORATE_MUTANT").output().await?;
    let [printed, errors] = [&clean.stdout, &clean.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    ensure!(
        clean.status.success() && printed.contains(" 1 passed"),
        "{test} doesn't pass without the bug: {errors}{printed}"
    );
    // A property test that catches the bug would write its seed into the checkout.
    cargo.env("PROPTEST_DISABLE_FAILURE_PERSISTENCE", "1");
    let began = Instant::now();
    let planted = cargo.env("QUORATE_MUTANT", name).output().await?;
    let detail = String::from_utf8_lossy(&planted.stdout).into_owned();
    let mut findings = Findings::default();
    if detail.contains("test result: FAILED") {
        findings.add(test, 1);
    }
    Ok(Trial {
        findings,
        took: began.elapsed(),
        detail,
    })
}

/// Builds all tests that [`run_test`] runs, so that it compiles nothing.
pub async fn build_tests() -> Result<()> {
    let mut built = BTreeSet::new();
    for (_, file, _) in TESTED {
        if built.insert(arguments_for(file)) {
            let status = cargo_test(file).arg("--no-run").status().await?;
            ensure!(status.success(), "the build of {file} ended with {status}");
        }
    }
    Ok(())
}

/// The call of Cargo for the tests in a file.
fn cargo_test(file: &str) -> Command {
    let mut cargo = Command::new(Path::new(ROOT).join("scripts/cargo.sh"));
    if !file.starts_with("node/tests/") {
        // These tests need little CPU, and the crates with planted bugs are built again for them.
        cargo.env("QUORATE_OPTIMISE", "0");
    }
    cargo
        .args(["test", "--locked", "--workspace"])
        .args(arguments_for(file))
        .current_dir(ROOT)
        .stdin(Stdio::null())
        .kill_on_drop(true);
    cargo
}

/// Cargo's arguments that build the test in a file with planted bugs. They select nearly the whole workspace, because a
/// single package would give its dependencies other features, and all of them would be built again for each package.
fn arguments_for(file: &str) -> Vec<&'static str> {
    if file.starts_with("node/tests/") {
        // These build `quorate`, which must have no planted bugs. They start `quorate-mutant` instead.
        return vec!["--test=main"];
    }
    let mut arguments = vec![
        "--features=quorate-fault/mutants",
        "--exclude=quorate-bench",
        "--exclude=quorate-jepsen-like-tests",
        "--exclude=quorate-sim",
    ];
    if file.contains("/src/") {
        arguments.push("--lib")
    } else {
        arguments.extend(["--exclude=quorate-node", "--test=main"])
    }
    arguments
}
