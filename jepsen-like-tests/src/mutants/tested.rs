//! Planted bugs that an ordinary test has to catch.

use std::path::Path;
use std::process::Stdio;
use std::time::Instant;

use anyhow::{Context as _, Result, ensure};
use tokio::process::Command;

use super::{Findings, Tested, Trial};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// Builds the test with planted bugs. It has to pass while its bug is off; then it runs with the bug, and is itself the
/// checker. `node` is `quorate-mutant`.
pub async fn run_test(&(name, file, test): &Tested, node: &Path) -> Result<Trial> {
    let script = || Path::new(ROOT).join("scripts/cargo.sh").into();
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(script));
    cargo
        // With quorate-proto, RocksDB has the features that it was built with.
        .args(["test", "--locked", "--package=quorate-proto"])
        .args(features_for(file))
        .args(target_of(file).with_context(|| format!("{file} is in no test program"))?)
        .args(["--", "--include-ignored", test])
        .current_dir(ROOT)
        .env("QUORATE_BIN", node)
        .env("QUORATE_TEST_REQUIRE", "1")
        .stdin(Stdio::null())
        .kill_on_drop(true);
    let clean = cargo.env_remove("QUORATE_MUTANT").output().await?;
    let [printed, errors] = [&clean.stdout, &clean.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    ensure!(
        clean.status.success() && printed.contains(" 1 passed"),
        "{test} doesn't pass without the bug: {errors}{printed}"
    );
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

/// Cargo's arguments that plant the bugs for the test in a file.
fn features_for(file: &str) -> &'static [&'static str] {
    const CONFIG: &str = "--config=.cargo/mutants.toml";
    if file.starts_with("node/tests/") {
        // These build `quorate`, which refuses the feature. They start `quorate-mutant` instead.
        &[]
    } else if file.contains("/src/") {
        // With quorate-node, all dependencies are those that were built for `quorate-mutant`.
        &[
            CONFIG,
            "--package=quorate-node",
            "--features=quorate-node/mutants",
        ]
    } else {
        // `--test=main` would select the tests of quorate-node too, and so build `quorate`.
        &[
            CONFIG,
            "--package=quorate-fault",
            "--features=quorate-fault/mutants",
        ]
    }
}

/// Cargo's arguments for the test program that a file is part of. Crates are named after their folders.
fn target_of(file: &str) -> Option<[String; 2]> {
    let (folder, target) = match file.split_once("/src/") {
        Some((folder, _)) => (folder, "--lib".into()),
        None => (file.split_once("/tests/")?.0, "--test=main".into()),
    };
    Some([
        format!("--package=quorate-{}", folder.rsplit('/').next()?),
        target,
    ])
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_file_names_its_test_program() {
        for (file, arguments) in [
            (
                "node/sources/scrape/src/tests/slots.rs",
                "--package=quorate-scrape --lib",
            ),
            ("node/tests/push/mod.rs", "--package=quorate-node --test=main"),
            ("storage/tests/deltas.rs", "--package=quorate-storage --test=main"),
        ] {
            assert_eq!(super::target_of(file).unwrap().join(" "), arguments);
        }
    }
}
