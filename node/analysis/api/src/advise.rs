//! What could be dropped, slowed down or moved: `/api/v1/analysis/advise`.

use serde::{Deserialize, Serialize};

/// Which advice is wanted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdviseParams {
    /// The most lines of each kind.
    pub limit: usize,
}

/// The advice for a tenant.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// By kind, the largest saving first.
    pub advice: Vec<Advice>,
    /// For the user: what couldn't be judged, and why.
    pub warnings: Vec<String>,
}

/// One line of advice.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Advice {
    /// What it is about: a metric, a label, a job, a shard or an alert.
    pub subject: String,
    /// What was measured.
    pub evidence: String,
    /// What following it saves.
    pub saving: String,
    /// The command or the snippet that does it.
    pub action: String,
}
