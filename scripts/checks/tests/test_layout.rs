//! Each crate has at most one program of integration tests, and no test is left out of the programs that run.

use std::collections::BTreeSet;
use std::path::PathBuf;

use crate::modules::Modules;
use crate::repository::{files, packages, read, shown};

/// Each additional test program would link the crate and all its dependencies again.
#[test]
fn a_crate_has_one_program_of_integration_tests() {
    for package in packages() {
        let programs = package.targets.iter().filter(|target| target.kind == "test");
        let programs: Vec<String> = programs.map(|target| shown(&target.root)).collect();
        assert!(
            programs.len() <= 1,
            "make {programs:?} modules of tests/main.rs, and set `autotests = false`"
        );
    }
}

#[test]
fn every_rust_file_is_part_of_a_program() {
    let packages = packages();
    let targets = packages.iter().flat_map(|package| &package.targets);
    let modules = targets.flat_map(|target| Modules::of(&target.root).0);
    let compiled: BTreeSet<PathBuf> = modules.map(|module| module.file).collect();
    let folders = packages
        .iter()
        .flat_map(|package| ["src", "tests"].map(|name| package.folder.join(name)));
    let present = folders
        .filter(|folder| folder.is_dir())
        .flat_map(|folder| files(&folder, "rs"));
    let (used, unused): (Vec<_>, Vec<_>) = present.partition(|file| compiled.contains(file));
    let unused: Vec<String> = unused.iter().map(|file| shown(file)).collect();
    assert!(unused.is_empty(), "no `mod` declares {unused:#?}");
    assert!(used.len() > packages.len());
}

/// Whether a documentation comment has a block of code that rustdoc would compile.
fn has_doctest(source: &str) -> bool {
    let comments = source
        .lines()
        .map(str::trim_start)
        .filter_map(|line| line.strip_prefix("///").or_else(|| line.strip_prefix("//!")));
    let fences = comments.filter_map(|comment| comment.trim().strip_prefix("```"));
    fences
        .step_by(2)
        .any(|kind| ["", "rust", "no_run", "should_panic", "compile_fail"].contains(&kind))
}

#[test]
fn no_manifest_turns_off_tests_that_exist() {
    assert!(has_doctest("/// ```\n/// a();\n/// ```") && !has_doctest("//! ```text\n//! a\n//! ```"));
    for target in packages().into_iter().flat_map(|package| package.targets) {
        for module in Modules::of(&target.root).0 {
            let file = shown(&module.file);
            assert!(
                target.runs_tests || !module.has_tests,
                "{file} has tests that never run: set `test = true` for its target"
            );
            assert!(
                target.kind != "lib" || !has_doctest(&read(&module.file)),
                "{file} has a doctest, and `make test` runs none: move it to the crate's examples"
            );
        }
    }
}

/// Cargo builds and links a test program even if it has no test.
#[test]
fn no_test_program_is_empty() {
    let targets = packages().into_iter().flat_map(|package| package.targets);
    let empty = targets.filter(|target| {
        target.runs_tests && !Modules::of(&target.root).0.iter().any(|module| module.has_tests)
    });
    let empty: Vec<String> = empty.map(|target| shown(&target.root)).collect();
    assert!(empty.is_empty(), "set `test = false` for {empty:#?}");
}

/// Compiling a file of another crate would create a dependency that the manifest doesn't show.
#[test]
fn no_crate_compiles_a_file_of_another() {
    // The only exception. The example belongs in the client's crate, where users find it, but only the tests of `node`
    // have a server to run it against.
    const EXAMPLE: &str = "client/examples/write_and_query.rs";
    let packages = packages();
    for package in &packages {
        for module in package
            .targets
            .iter()
            .flat_map(|target| Modules::of(&target.root).0)
        {
            let around = packages
                .iter()
                .filter(|other| module.file.starts_with(&other.folder));
            let owner = around.map(|other| &other.folder).max();
            let file = shown(&module.file);
            assert!(
                owner == Some(&package.folder) && !file.contains("/fuzz/") || file == EXAMPLE,
                "{} compiles {file}: move what they share to a crate in test-support",
                shown(&package.folder)
            );
        }
    }
}
