//! Builds test programs with Cargo, and finds their paths. Running them directly avoids Cargo's checks for each test.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};
use serde::Deserialize;

use crate::command;

/// A program that contains the unit tests or the integration tests of a package.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TestProgram {
    /// The file to run.
    pub executable: PathBuf,
    /// The directory of the program's package. Tests expect to run there.
    pub package: PathBuf,
    /// The program's `lib.rs` or `main.rs`.
    pub root_file: PathBuf,
}

impl TestProgram {
    /// Whether a source file belongs to this program. The path has to be absolute.
    pub fn contains(&self, file: &Path) -> bool {
        self.root_file
            .parent()
            .is_some_and(|sources| file.starts_with(sources))
    }
}

/// A line of Cargo's JSON output. Only messages about artifacts have these fields.
#[derive(Debug, Deserialize)]
struct Message {
    manifest_path: Option<PathBuf>,
    executable: Option<PathBuf>,
    profile: Option<Profile>,
    target: Option<Target>,
}

#[derive(Debug, Deserialize)]
struct Profile {
    test: bool,
}

#[derive(Debug, Deserialize)]
struct Target {
    src_path: PathBuf,
}

impl Message {
    fn into_test_program(self) -> Option<TestProgram> {
        if !self.profile?.test {
            return None;
        }
        Some(TestProgram {
            executable: self.executable?,
            package: self.manifest_path?.parent()?.to_owned(),
            root_file: self.target?.src_path,
        })
    }
}

/// The root of the checkout that this program was built from.
pub fn checkout() -> &'static Path {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    package.parent().unwrap_or(package)
}

/// Builds the test programs that these arguments of `cargo test` select.
pub fn build(arguments: &[&str]) -> Result<Vec<TestProgram>> {
    let mut cargo = Command::new(checkout().join("scripts/cargo.sh"));
    cargo
        .args(["test", "--locked", "--no-run"])
        .arg("--message-format=json-render-diagnostics")
        .args(arguments)
        .current_dir(checkout());
    let messages = String::from_utf8(command::output(&mut cargo)?)?;
    let mut programs = Vec::new();
    for line in messages.lines() {
        let message: Message =
            serde_json::from_str(line).with_context(|| format!("Cargo printed {line:?}"))?;
        programs.extend(message.into_test_program());
    }
    Ok(programs)
}
