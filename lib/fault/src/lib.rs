//! Planted bugs, which tests have to detect, and crash points (`docs/internals/planted-bugs.md`). Without the feature
//! `mutants`, the macros `mutant!` and `crash_point!` do nothing, and leave no code or name in the program. The
//! simulation also uses this crate to observe file syncs.

#[cfg(feature = "mutants")]
mod switched;
mod syncs;

#[cfg(feature = "mutants")]
pub use switched::{CRASH_POINTS, MUTANTS, check, crash, is_due, is_on, lists};
pub use syncs::{before_sync, watch_syncs};

/// Whether the planted bug of this name is switched on.
#[cfg(not(feature = "mutants"))]
#[macro_export]
macro_rules! mutant {
    ($name:literal) => {
        false
    };
}

/// Ends the process here if this crash point is armed. The optional expression `$last` is evaluated first.
#[cfg(not(feature = "mutants"))]
#[macro_export]
macro_rules! crash_point {
    ($name:literal $(, $last:expr)?) => {};
}

/// Whether the planted bug of this name is switched on.
#[cfg(feature = "mutants")]
#[macro_export]
macro_rules! mutant {
    ($name:literal) => {{
        const { assert!($crate::lists($crate::MUTANTS, $name)) };
        static REACHED: std::sync::Once = std::sync::Once::new();
        $crate::is_on($name, &REACHED)
    }};
}

/// Ends the process here if this crash point is armed. The optional expression `$last` is evaluated first.
#[cfg(feature = "mutants")]
#[macro_export]
macro_rules! crash_point {
    ($name:literal $(, $last:expr)?) => {{
        const { assert!($crate::lists($crate::CRASH_POINTS, $name)) };
        static PASSED: std::sync::atomic::AtomicU64 = std::sync::atomic::AtomicU64::new(0);
        if $crate::is_due($name, &PASSED) {
            $(let _ = $last;)?
            $crate::crash($name);
        }
    }};
}

/// Returns this machine's time, for planted bugs that use it instead of the time in the Raft log.
pub fn local_now_ms() -> i64 {
    let since_epoch = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    since_epoch.map_or(0, |since| i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
}
