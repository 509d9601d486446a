//! What the `detected_level` of a line means. A sender may choose any value for it.

/// Whether a level is that of warnings or worse.
pub(super) fn is_serious(level: &str) -> bool {
    begins_with_any(
        level,
        &[
            "warn", "err", "crit", "fatal", "alert", "emerg", "panic", "severe",
        ],
    )
}

/// Whether a level is below `info`.
pub(super) fn is_verbose(level: &str) -> bool {
    begins_with_any(level, &["debug", "trace"])
}

fn begins_with_any(level: &str, starts: &[&str]) -> bool {
    let level = level.to_ascii_lowercase();
    starts.iter().any(|start| level.starts_with(start))
}
