//! What could be dropped, slowed down or moved: `/api/v1/analysis/advise`.

use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_series::DAY_MS;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Which advice is wanted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdviseParams {
    /// The most lines of each kind.
    pub limit: usize,
    /// How long a metric must have been unread, and an alert firing or silent, in milliseconds.
    pub history_ms: i64,
    /// Whether the caller may read every tenant, and so gets advice about the cluster.
    pub reads_all: bool,
}

impl AdviseParams {
    /// The default of `limit`.
    pub const DEFAULT_LIMIT: usize = 10;
    /// The largest `limit`.
    pub const MAX_LIMIT: usize = 100;
    /// The default of `history_ms`. Weekly reports read their metrics within it.
    pub const DEFAULT_HISTORY_MS: i64 = 7 * DAY_MS;
    /// The largest `history_ms`.
    pub const MAX_HISTORY_MS: i64 = 366 * DAY_MS;

    /// Refuses values that are out of range.
    pub fn check(&self) -> Result<(), ApiError> {
        let wrong = |what: String| Err(ApiError::new(ErrorCode::BadData, what));
        if !(1..=Self::MAX_LIMIT).contains(&self.limit) {
            return wrong(format!("limit must be from 1 to {}", Self::MAX_LIMIT));
        }
        if !(1_000..=Self::MAX_HISTORY_MS).contains(&self.history_ms) {
            return wrong(format!(
                "history must be from 1s to {}d",
                Self::MAX_HISTORY_MS / DAY_MS
            ));
        }
        Ok(())
    }
}

/// The advice for a tenant.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "AdviceReport")]
pub struct Report {
    /// By kind, the largest saving first.
    pub advice: Vec<Advice>,
    /// For the user: what couldn't be assessed, and why.
    pub warnings: Vec<String>,
}

/// One line of advice.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Advice {
    /// What was found.
    pub kind: Kind,
    /// What it is about: a metric, a label, a job, a shard or an alert.
    pub subject: String,
    /// What was measured.
    pub evidence: String,
    /// What following it saves.
    pub saving: String,
    /// The number in `saving`, in the unit of its kind.
    pub amount: u64,
    /// The command or the snippet that does it. Lines that begin with `#` say where it goes.
    pub action: String,
}

/// The kinds of advice, in the order of a report, with the unit of `amount`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "AdviceKind")]
pub enum Kind {
    /// Nothing reads a metric. Series.
    UnusedMetric,
    /// A label multiplies the series of a metric. Series.
    CostlyLabel,
    /// The series of a metric keep being replaced. Series a day.
    Churn,
    /// A shard has far more series than the others. Series.
    HotShard,
    /// A job could be scraped half as often. Samples a day.
    ScrapeInterval,
    /// An alert never stops firing. Alerts.
    AlwaysFiring,
    /// The expression of an alert holds at no step of the history. Evaluations a day.
    NeverFiring,
}

impl Kind {
    /// Returns the heading under which advice of this kind is listed.
    pub fn title(self) -> &'static str {
        match self {
            Kind::UnusedMetric => "Unused metrics",
            Kind::CostlyLabel => "Costly labels",
            Kind::Churn => "Churn",
            Kind::HotShard => "Hot shards",
            Kind::ScrapeInterval => "Scrape intervals that could be longer",
            Kind::AlwaysFiring => "Alerts that always fire",
            Kind::NeverFiring => "Alerts that never fire",
        }
    }
}
