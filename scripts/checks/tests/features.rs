//! Checks that one build serves `make run`, `make test`, the tests of one crate and the tools. That requires equal
//! features: Cargo compiles a dependency again for each set of its features, and also all crates that depend on it.

use std::collections::BTreeSet;

use crate::crates::host;
use crate::repository::cargo;

/// Returns each package with its features, as Cargo compiles it for the given packages and kinds of dependencies.
fn builds(packages: &str, edges: &str) -> BTreeSet<String> {
    let options = ["--edges", edges, "--prefix", "none", "--format", "{p} [{f}]"];
    // Without `--target`, `cargo tree` merges the builds for the program with those for its build scripts.
    let tree = cargo(&[&["tree", "--locked", packages, "--target", &host()], &options[..]].concat());
    let lines = tree.lines().filter(|line| !line.is_empty());
    lines
        .map(|line| line.trim_end_matches(" (*)").to_owned())
        .collect()
}

/// Asserts that the build of the tests already has every dependency that these packages need, with the same features.
fn assert_shared_with_the_tests(packages: &str) {
    // The dependencies of build scripts and procedural macros get their own features, which could hide a difference in
    // the features of other crates. So compare the builds twice: once with these dependencies, and once without.
    for edges in ["normal,build", "normal,no-proc-macro"] {
        let needed = builds(packages, edges);
        let built = builds("--workspace", &format!("{edges},dev"));
        assert!(needed.iter().any(|build| build.starts_with("tokio v")));
        let again = Vec::from_iter(needed.difference(&built));
        assert!(
            again.is_empty(),
            "the tests turn on more features of {again:#?} than {packages} does. `cargo tree --workspace --edges features \
             --invert NAME` shows which crate asks for them: do without them, or turn them on for the program too"
        );
    }
}

#[test]
fn the_tests_compile_no_crate_of_the_program_again() {
    assert_shared_with_the_tests("--package=quorate-node");
}

#[test]
fn the_tests_of_one_crate_compile_no_crate_of_the_program_again() {
    assert_shared_with_the_tests("--package=quorate-features");
}

#[test]
fn the_tests_compile_no_crate_of_the_tools_again() {
    assert_shared_with_the_tests("--workspace");
}
