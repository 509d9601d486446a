//! The end of the server's process.

use std::os::unix::process::CommandExt as _;
use std::process::Command;

use quorate_cluster::{IdentityError, StartError};
use quorate_config::REMOVED_EXIT_STATUS;
use quorate_proto::with_causes;

/// The message with which a node ends that was removed from its cluster.
#[derive(Debug)]
struct Removed(String);

impl std::fmt::Display for Removed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

/// Returns the error with which the server ends after `failure`. If a restart resolves the failure, it replaces this
/// process by a new one instead.
pub(super) fn final_error(failure: &anyhow::Error) -> anyhow::Error {
    if failure.downcast_ref().is_some_and(StartError::needs_restart) {
        restart();
    }
    let cause = match failure.downcast_ref() {
        Some(StartError::Directory(cause)) => Some(cause),
        _ => failure.downcast_ref(),
    };
    match cause {
        Some(removed @ IdentityError::Removed { .. }) => anyhow::Error::msg(Removed(removed.to_string())),
        _ => anyhow::Error::msg(with_causes(failure.as_ref())),
    }
}

/// The exit status after `error`.
pub fn exit_status(error: &anyhow::Error) -> u8 {
    if error.is::<Removed>() {
        REMOVED_EXIT_STATUS
    } else {
        1
    }
}

/// Replaces this process by a new one with the same arguments. To the data, that is like a crash. The process keeps its id,
/// so it needs no service manager, and none notices.
pub fn restart() {
    // The program's file may have been replaced by an upgrade.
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

/// Ends the process without the destructors of RocksDB's statics. After a start that was given up half way, or a second
/// signal, threads still use the database, and they would abort the process on a destroyed mutex.
#[expect(unsafe_code, reason = "std has no way around the handlers of exit")]
pub fn exit(code: i32) -> ! {
    // SAFETY: _exit takes no pointers and may be called at any time from any thread.
    unsafe { libc::_exit(code) }
}
