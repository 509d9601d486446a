//! Runs one cluster at a time. Clusters of concurrent tests would starve each other of CPU, and cause elections.

use std::fs::File;
use std::path::PathBuf;

use anyhow::{Context as _, Result};
use quorate_test_support::process::programs_directory;

/// A lock that a test holds while it runs a cluster.
#[derive(Debug)]
pub struct Turn(#[expect(dead_code, reason = "its lock is released when it is dropped")] File);

/// The environment variable that overrides the path of the lock file. The long test tier gives each of its steps a
/// separate file, because the tier itself decides which steps run concurrently.
pub const LOCK_VARIABLE: &str = "QUORATE_TEST_LOCK";

/// Waits until no other test of this build is running a cluster, in this process or in another, and takes the lock.
pub fn take() -> Result<Turn> {
    let path = match std::env::var_os(LOCK_VARIABLE) {
        Some(path) => PathBuf::from(path),
        None => programs_directory()?.join("quorate-tests.lock"),
    };
    let file = File::create(&path).with_context(|| path.display().to_string())?;
    file.lock()?;
    Ok(Turn(file))
}
