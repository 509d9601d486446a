//! Planted bugs that an ordinary test has to catch.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Stdio;
use std::time::Instant;

use anyhow::{Context as _, Result, ensure};
use tokio::process::Command;

use super::{Findings, Tested, Trial};
use crate::test_programs::{self, TestProgram, checkout};

/// The Cargo arguments that build tests with planted bugs. With exactly these, the tests reuse the libraries that were
/// built for `quorate-mutant`.
const WITH_BUGS: [&str; 4] = [
    "--config=.cargo/mutants.toml",
    "--features=quorate-fault/mutants",
    "--package=quorate-fault",
    "--package=quorate-features",
];

/// The test programs in which planted bugs can be switched on.
#[derive(Debug)]
pub struct MutantTests(Vec<TestProgram>);

impl MutantTests {
    /// Builds the programs that contain these source files.
    pub fn build<'a>(files: impl IntoIterator<Item = &'a str>) -> Result<MutantTests> {
        let mut needs_node_tests = false;
        let mut for_unit_tests = BTreeSet::new();
        let mut for_integration_tests = BTreeSet::new();
        for file in files {
            if file.starts_with("node/tests/") {
                needs_node_tests = true;
            } else if file.contains("/src/") {
                for_unit_tests.insert(package_argument(file)?);
            } else {
                for_integration_tests.insert(package_argument(file)?);
            }
        }
        let mut programs = build_with_bugs("--lib", &for_unit_tests)?;
        programs.extend(build_with_bugs("--test=main", &for_integration_tests)?);
        if needs_node_tests {
            // These tests are built without planted bugs, because Cargo builds `quorate` along with them, and `quorate`
            // must have no planted bugs. The tests get the bugs by starting `quorate-mutant`.
            programs.extend(test_programs::build(&["--package=quorate-node", "--test=main"])?);
        }
        Ok(MutantTests(programs))
    }

    /// The command that runs the tests of the program that contains `file`.
    pub(super) fn command(&self, file: &str) -> Result<Command> {
        let path = checkout().join(file);
        let program = self.0.iter().find(|program| program.contains(&path));
        let program = program.with_context(|| format!("no test program that was built contains {file}"))?;
        let mut command = Command::new(&program.executable);
        command
            .current_dir(&program.package)
            .stdin(Stdio::null())
            .kill_on_drop(true);
        Ok(command)
    }
}

fn build_with_bugs(target: &str, package_arguments: &BTreeSet<String>) -> Result<Vec<TestProgram>> {
    if package_arguments.is_empty() {
        return Ok(Vec::new());
    }
    let mut arguments = vec![target];
    arguments.extend(WITH_BUGS);
    arguments.extend(package_arguments.iter().map(String::as_str));
    test_programs::build(&arguments)
}

/// The argument with which Cargo selects the package that contains `file`.
fn package_argument(file: &str) -> Result<String> {
    let path = checkout().join(file);
    let manifest = path
        .ancestors()
        .find_map(|directory| std::fs::read_to_string(directory.join("Cargo.toml")).ok())
        .with_context(|| format!("{file} is in no package"))?;
    let name = manifest
        .lines()
        .find_map(|line| line.strip_prefix("name = "))
        .with_context(|| format!("the package of {file} has no name"))?;
    Ok(format!("--package={}", name.trim_matches('"')))
}

/// Runs the test of a bug twice. The test has to pass without the bug, and has to fail with it. `node` is the path of
/// `quorate-mutant`.
pub async fn run_test(&(name, file, test): &Tested, tests: &MutantTests, node: &Path) -> Result<Trial> {
    let mut command = tests.command(file)?;
    command
        .args(["--include-ignored", test])
        .env("QUORATE_BIN", node)
        .env("QUORATE_TEST_REQUIRE", "1");
    let clean = command.env_remove("QUORATE_MUTANT").output().await?;
    let printed = String::from_utf8_lossy(&clean.stdout);
    let errors = String::from_utf8_lossy(&clean.stderr);
    ensure!(
        clean.status.success() && printed.contains(" 1 passed"),
        "{test} doesn't pass without the bug: {errors}{printed}"
    );
    // Turn off proptest's failure files. A property test that catches the bug would otherwise write its seed into the
    // checkout.
    command.env("PROPTEST_DISABLE_FAILURE_PERSISTENCE", "1");
    let began = Instant::now();
    let planted = command.env("QUORATE_MUTANT", name).output().await?;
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_belongs_to_the_innermost_package() {
        let argument = package_argument("node/cluster/testbed/tests/moves.rs").unwrap();
        assert_eq!(argument, "--package=quorate-testbed");
    }
}
