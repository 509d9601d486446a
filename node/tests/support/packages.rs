//! The packages that tests of the node need. A test is skipped where they can't be installed and needn't be.

use std::path::{Path, PathBuf};

use quorate_test_support::packages;

use super::not_run;

/// Where the Python packages of a file below `node/tests` are.
pub(crate) fn python(requirements: &str) -> Option<PathBuf> {
    let requirements = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests")
        .join(requirements);
    or_skip(packages::python(&requirements), &requirements)
}

/// A directory with the `node_modules` of a project.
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
