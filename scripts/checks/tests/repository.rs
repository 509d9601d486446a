//! The files of the repository, and the crates that Cargo sees in it.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

/// The names of folders with generated content, which are skipped at any depth.
const GENERATED: &[&str] = &[".git", "target", "node_modules"];

pub(crate) fn root() -> PathBuf {
    let mut folders = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    folders.nth(2).unwrap().to_path_buf()
}

/// A path as messages show it: from the root of the repository.
pub(crate) fn shown(path: &Path) -> String {
    path.strip_prefix(root()).unwrap_or(path).display().to_string()
}

pub(crate) fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", shown(path)))
}

/// All files with this extension in a folder and below it, sorted.
pub(crate) fn files(folder: &Path, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() && !GENERATED.iter().any(|name| path.ends_with(name)) {
            found.extend(files(&path, extension));
        } else if path.extension().is_some_and(|its| its == extension) {
            found.push(path);
        }
    }
    found.sort();
    found
}

/// What Cargo prints in the root of the repository.
pub(crate) fn cargo(arguments: &[&str]) -> String {
    let output = Command::new(std::env::var("CARGO").unwrap_or_else(|_| "cargo".into()))
        .args(["--color", "never"])
        .args(arguments)
        .current_dir(root())
        .output()
        .unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{errors}");
    String::from_utf8(output.stdout).unwrap()
}

/// What `cargo metadata` prints with these further arguments.
pub(crate) fn cargo_metadata(arguments: &[&str]) -> Value {
    let command = ["metadata", "--locked", "--format-version", "1"];
    serde_json::from_str(&cargo(&[&command, arguments].concat())).unwrap()
}

/// A crate of the workspace.
pub(crate) struct Package {
    pub(crate) folder: PathBuf,
    pub(crate) targets: Vec<Target>,
}

/// A Cargo target, such as a library, a program or a test.
pub(crate) struct Target {
    /// The kind of target as Cargo names it: `lib`, `bin`, `test`, `example`, `bench` or `custom-build`.
    pub(crate) kind: String,
    pub(crate) root: PathBuf,
    pub(crate) runs_tests: bool,
}

pub(crate) fn packages() -> Vec<Package> {
    let path = |value: &Value| PathBuf::from(value.as_str().unwrap());
    let target = |target: &Value| Target {
        kind: target["kind"][0].as_str().unwrap().to_owned(),
        root: path(&target["src_path"]),
        runs_tests: target["test"] == true,
    };
    let package = |package: &Value| Package {
        folder: path(&package["manifest_path"]).parent().unwrap().to_path_buf(),
        targets: package["targets"]
            .as_array()
            .unwrap()
            .iter()
            .map(target)
            .collect(),
    };
    let metadata = cargo_metadata(&["--no-deps"]);
    metadata["packages"]
        .as_array()
        .unwrap()
        .iter()
        .map(package)
        .collect()
}
