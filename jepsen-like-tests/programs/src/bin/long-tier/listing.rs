//! Asks the workspace's test programs for their tests. That works with and without nextest.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use serde::Deserialize;

/// Cargo, for a target directory that several checkouts share.
pub(crate) const CARGO: &str = "scripts/cargo.sh";
/// The arguments with which all tests are built. Others would give dependencies other features, and compile them again.
pub(crate) const ALL_TESTS: [&str; 3] = ["--locked", "--workspace", "--tests"];

/// A test of the workspace.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Test {
    /// The directory of its package in the checkout.
    pub(crate) package: String,
    /// Its modules and its function, as in `takeover::every_cycle`.
    pub(crate) name: String,
    pub(crate) is_ignored: bool,
}

/// A line of Cargo's JSON output. Only those about artifacts have these fields.
#[derive(Debug, Deserialize)]
struct Message {
    manifest_path: Option<PathBuf>,
    executable: Option<PathBuf>,
    profile: Option<Profile>,
}

#[derive(Debug, Deserialize)]
struct Profile {
    test: bool,
}

/// All tests, sorted by package and name. They have to be built already.
pub(crate) fn tests() -> Result<Vec<Test>> {
    let checkout = std::env::current_dir()?;
    let mut cargo = Command::new(CARGO);
    cargo.arg("test").args(ALL_TESTS);
    cargo.args(["--no-run", "--message-format=json"]);
    let mut tests = Vec::new();
    for line in output(&mut cargo)?.lines() {
        let message = serde_json::from_str(line).with_context(|| format!("Cargo printed {line:?}"))?;
        if let Message {
            manifest_path: Some(manifest),
            executable: Some(program),
            profile: Some(Profile { test: true }),
        } = message
        {
            let package = manifest
                .parent()
                .and_then(|directory| directory.strip_prefix(&checkout).ok())
                .with_context(|| format!("{} is outside of the checkout", manifest.display()))?;
            tests.extend(tests_of(&program, &package.to_string_lossy())?);
        }
    }
    tests.sort();
    Ok(tests)
}

/// The tests of one test program.
pub(crate) fn tests_of(program: &Path, package: &str) -> Result<Vec<Test>> {
    let ignored = names(program, "--ignored")?;
    let tests = names(program, "--include-ignored")?.into_iter().map(|name| Test {
        package: package.to_owned(),
        is_ignored: ignored.contains(&name),
        name,
    });
    Ok(tests.collect())
}

fn names(program: &Path, which: &str) -> Result<BTreeSet<String>> {
    let listed = output(Command::new(program).args(["--list", "--format=terse", which]))?;
    let names = listed.lines().filter_map(|line| line.strip_suffix(": test"));
    Ok(names.map(str::to_owned).collect())
}

fn output(command: &mut Command) -> Result<String> {
    let output = command
        .output()
        .with_context(|| format!("can't run {command:?}"))?;
    ensure!(
        output.status.success(),
        "{command:?} ended with {}: {}",
        output.status,
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(String::from_utf8(output.stdout)?)
}
