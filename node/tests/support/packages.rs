//! Installs the packages that the node's tests need. If that fails, the test is skipped, or fails if
//! `QUORATE_TEST_REQUIRE=1` is set.

use std::path::{Path, PathBuf};

use quorate_test_support::packages;

use super::not_run;

/// Returns the directory with the Python packages of a requirements file. `requirements` is relative to `node/tests`.
pub(crate) fn python(requirements: &str) -> Option<PathBuf> {
    let requirements = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests")
        .join(requirements);
    or_skip(packages::python(&requirements), &requirements)
}

/// Installs the JavaScript packages of a project, and returns the directory that has its `node_modules`.
pub(crate) fn javascript(project: &Path) -> Option<PathBuf> {
    or_skip(packages::javascript(project), project)
}

fn or_skip(installed: anyhow::Result<PathBuf>, source: &Path) -> Option<PathBuf> {
    if let Err(error) = &installed {
        let test = format!("a test with {}", source.display());
        not_run(&test, &format!("{error:#}"));
    }
    installed.ok()
}
