//! Lists the tests of the workspace by running each test program with `--list`. That works with and without nextest.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context as _, Result};
use quorate_jepsen_like_tests::command;
use quorate_jepsen_like_tests::test_programs::{self, checkout};

/// A test of the workspace.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Test {
    /// The directory of the test's package in the checkout.
    pub(crate) package: String,
    /// The test's modules and function, as in `takeover::every_cycle`.
    pub(crate) name: String,
    pub(crate) is_ignored: bool,
}

/// All tests, sorted by package and name.
pub(crate) fn tests() -> Result<Vec<Test>> {
    let mut tests = Vec::new();
    for program in test_programs::build(&["--workspace", "--tests"])? {
        let package = program
            .package
            .strip_prefix(checkout())
            .with_context(|| format!("{} is outside of the checkout", program.package.display()))?;
        tests.extend(tests_of(&program.executable, &package.to_string_lossy())?);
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
    let listed = command::run(program, &["--list", "--format=terse", which])?;
    let names = listed.lines().filter_map(|line| line.strip_suffix(": test"));
    Ok(names.map(str::to_owned).collect())
}
