//! The end of the server's process.

use std::os::unix::process::CommandExt as _;
use std::process::Command;

use quorate_cluster::{IdentityError, StartError};
use quorate_config::REMOVED_EXIT_STATUS;
use quorate_proto::with_causes;

/// The error with which a node exits after it was removed from its cluster.
#[derive(Debug)]
struct Removed(String);

impl std::fmt::Display for Removed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

/// Returns the error with which the server exits after `failure`. If a restart resolves the failure, this function
/// restarts the process instead.
pub(super) fn final_error(failure: &anyhow::Error) -> anyhow::Error {
    if failure.downcast_ref().is_some_and(StartError::needs_restart) {
        restart();
    }
    match removal(failure) {
        Some(removed) => anyhow::Error::msg(Removed(removed.to_string())),
        None => anyhow::Error::msg(with_causes(failure.as_ref())),
    }
}

/// If `failure` occurred because this node was removed from its cluster, returns the underlying error.
pub(super) fn removal(failure: &anyhow::Error) -> Option<&IdentityError> {
    let cause = match failure.downcast_ref() {
        Some(StartError::Directory(cause)) => Some(cause),
        _ => failure.downcast_ref(),
    };
    cause.filter(|cause| matches!(cause, IdentityError::Removed { .. }))
}

/// The exit status after `error`.
pub fn exit_status(error: &anyhow::Error) -> u8 {
    if error.is::<Removed>() {
        REMOVED_EXIT_STATUS
    } else {
        1
    }
}

/// Replaces this process by a new process with the same arguments. For the data on disk, this is the same as a crash.
/// The process id stays the same, so the restart works without a service manager, and goes unnoticed if there is one.
pub fn restart() {
    // After an upgrade has replaced the program's file, `current_exe` may name a path that doesn't exist.
    let program = std::env::current_exe().ok().filter(|program| program.exists());
    let mut command = Command::new(program.unwrap_or_else(|| "/proc/self/exe".into()));
    let mut arguments = std::env::args_os();
    let error = command
        .arg0(arguments.next().unwrap_or_default())
        .args(arguments)
        .exec();
    tracing::error!(%error, "this node can't restart itself; start it again");
    exit(1)
}

/// Ends the process without running the destructors of RocksDB's statics. After an aborted start or a second signal,
/// other threads still use the database. They would lock a destroyed mutex, which aborts the process.
#[expect(unsafe_code, reason = "std has no way around the handlers of exit")]
pub fn exit(code: i32) -> ! {
    // SAFETY: _exit takes no pointers and may be called at any time from any thread.
    unsafe { libc::_exit(code) }
}
