//! Packages that tests install, once for each target directory.

use std::path::{Path, PathBuf};
use std::process::Command;

use xxhash_rust::xxh3::xxh3_64;

use super::{is_missing, not_run};

/// Where the Python packages of a file below `node/tests` are. `None` if they can't be installed here and needn't be.
pub(crate) fn python(requirements: &str) -> Option<PathBuf> {
    let requirements = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests")
        .join(requirements);
    installed("python3", &requirements, |python, directory| {
        python.args([
            "-m",
            "pip",
            "install",
            "--quiet",
            "--no-deps",
            "--no-compile",
            "--target",
        ]);
        python.arg(directory).arg("--requirement").arg(&requirements);
    })
}

/// A directory with the `node_modules` of a project.
pub(crate) fn javascript(project: &Path) -> Option<PathBuf> {
    installed("npm", &project.join("package-lock.json"), |npm, directory| {
        for file in ["package.json", "package-lock.json"] {
            std::fs::copy(project.join(file), directory.join(file)).unwrap();
        }
        npm.args(["ci", "--ignore-scripts", "--no-audit", "--no-fund"])
            .current_dir(directory);
    })
}

fn installed(program: &str, list: &Path, prepare: impl FnOnce(&mut Command, &Path)) -> Option<PathBuf> {
    let test = format!("a test with {}", list.display());
    if is_missing(&test, &[program]) {
        return None;
    }
    let version = xxh3_64(&std::fs::read(list).unwrap());
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{program}-{version:x}"));
    if directory.exists() {
        return Some(directory);
    }
    let unfinished = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let mut command = Command::new(program);
    prepare(&mut command, unfinished.path());
    let output = command.output().unwrap();
    if !output.status.success() {
        not_run(&test, &String::from_utf8_lossy(&output.stderr));
        return None;
    }
    // Another run may have been faster.
    let _ = std::fs::rename(unfinished.path(), &directory);
    Some(directory)
}
