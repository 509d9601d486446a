//! Makes a panic anywhere end the process. A panicking task may leave a step half done, so only the state on disk can
//! be trusted afterwards, and not the state in memory.

use std::backtrace::Backtrace;
use std::io::Write as _;
use std::panic;
use std::sync::atomic::{AtomicBool, Ordering};

use super::logging::Log;

/// Whether the shutdown has closed everything.
static CLOSED: AtomicBool = AtomicBool::new(false);

/// Records that the shutdown has closed everything. From now on, a panic ends only its own thread. A query that is
/// still running may panic because the runtime is gone, and that is harmless, because nobody waits for it.
pub(super) fn closed() {
    CLOSED.store(true, Ordering::Relaxed);
}

/// Makes every panic log itself and abort the process.
pub(super) fn abort_on_panic() {
    panic::set_hook(Box::new(|info| {
        let message = info.to_string();
        let info = without_sliced_text(&message);
        if CLOSED.load(Ordering::Relaxed) {
            tracing::debug!("after the end: {info}");
            return;
        }
        let thread = std::thread::current();
        let name = thread.name().unwrap_or("unnamed").to_string();
        let backtrace = Backtrace::force_capture();
        tracing::error!(thread = name, "{info}\n{backtrace}");
        // Also write directly to stderr: the logger may have panicked, or may filter the message out.
        let _unread = writeln!(Log::stderr(), "thread {name}: {info}");
        std::process::abort();
    }));
}

/// Returns a panic message without the text that it quotes. When a string is sliced at a wrong index, Rust's message
/// quotes the string, which may be a token, or a file with passwords.
fn without_sliced_text(message: &str) -> &str {
    let quotes = ["; it is inside ", " of `", " when slicing `"].map(|words| message.find(words));
    &message[..quotes.into_iter().flatten().min().unwrap_or(message.len())]
}

#[cfg(test)]
mod tests {
    /// The test runs itself again in a child process, which aborts.
    #[test]
    fn a_panic_says_where_but_quotes_no_secret() {
        if let Ok(start) = std::env::var("SLICE_FROM") {
            tracing_subscriber::fmt().with_writer(std::io::stderr).init();
            super::abort_on_panic();
            std::hint::black_box(&"ä canary"[start.parse().unwrap()..3]);
            return;
        }
        let dir = tempfile::tempdir().unwrap();
        for start in ["1", "5", "99"] {
            let mut again = std::process::Command::new(std::env::current_exe().unwrap());
            again
                .arg("a_panic_says_where")
                .env("SLICE_FROM", start)
                .current_dir(dir.path());
            let said = String::from_utf8(again.output().unwrap().stderr).unwrap();
            assert!(said.contains("panics.rs:") && !said.contains("canary"), "{said}");
        }
    }
}
