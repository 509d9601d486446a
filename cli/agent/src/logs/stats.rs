//! The figures that the agent reports about its logs.

use std::sync::atomic::{AtomicU64, Ordering};

/// A counter or a gauge. It has no lock, so a slow disk under the logs can't delay the collection of metrics.
#[derive(Debug, Default)]
pub(super) struct Figure(AtomicU64);

impl Figure {
    pub(super) fn add(&self, amount: u64) {
        self.0.fetch_add(amount, Ordering::Relaxed);
    }

    pub(super) fn set(&self, value: u64) {
        self.0.store(value, Ordering::Relaxed);
    }

    pub(super) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// The agent's metrics about logs. `node/tests/reference/agent_metrics.txt` describes each of them.
#[derive(Debug, Default)]
pub(crate) struct Stats {
    pub(super) lines: Figure,
    pub(super) split_lines: Figure,
    pub(super) retimed_lines: Figure,
    pub(super) refused_lines: Figure,
    pub(super) files: Figure,
    pub(super) unreadable_files: Figure,
    pub(super) losses: Figure,
    pub(super) buffer_bytes: Figure,
    pub(super) paused: Figure,
    pub(super) journal_failures: Figure,
}

impl Stats {
    /// Returns the name and value of each metric.
    pub(crate) fn metrics(&self) -> [(&'static str, u64); 10] {
        [
            ("quorate_agent_log_lines_total", &self.lines),
            ("quorate_agent_log_split_lines_total", &self.split_lines),
            ("quorate_agent_log_retimed_lines_total", &self.retimed_lines),
            ("quorate_agent_log_refused_lines_total", &self.refused_lines),
            ("quorate_agent_log_files", &self.files),
            ("quorate_agent_log_unreadable_files", &self.unreadable_files),
            ("quorate_agent_log_losses_total", &self.losses),
            ("quorate_agent_log_buffer_bytes", &self.buffer_bytes),
            ("quorate_agent_log_paused", &self.paused),
            ("quorate_agent_journal_failures_total", &self.journal_failures),
        ]
        .map(|(name, figure)| (name, figure.get()))
    }
}
