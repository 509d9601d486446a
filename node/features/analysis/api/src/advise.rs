//! Advice on what could be dropped, scraped less often or moved: `/api/v1/analysis/advise`.

use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_series::DAY_MS;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Which advice is wanted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdviseParams {
    /// The maximum number of pieces of advice of each kind.
    pub limit: usize,
    /// How long a metric must have been unread, or an alert must have been always or never firing, to be reported. In
    /// milliseconds.
    pub history_ms: i64,
    /// Whether the caller may read every tenant, and so gets advice about the cluster.
    pub reads_all: bool,
}

impl AdviseParams {
    /// The default of `limit`.
    pub const DEFAULT_LIMIT: usize = 10;
    /// The largest `limit`.
    pub const MAX_LIMIT: usize = 100;
    /// The default of `history_ms`. It is a week, so that metrics which only weekly reports read don't count as unused.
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
    /// The advice, ordered by kind, and within a kind with the largest saving first.
    pub advice: Vec<Advice>,
    /// For the user: what couldn't be assessed, and why.
    pub warnings: Vec<String>,
}

/// One piece of advice.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Advice {
    /// What was found.
    pub kind: Kind,
    /// What the advice is about: a metric, a label, a job, a shard or an alert.
    pub subject: String,
    /// What was measured.
    pub evidence: String,
    /// What is saved if the advice is followed.
    pub saving: String,
    /// The number in `saving`. Its unit depends on `kind`.
    pub amount: u64,
    /// The command or the configuration snippet that carries out the advice. Lines that begin with `#` say where the
    /// snippet belongs.
    pub action: String,
}

/// The kinds of advice, in the order in which a report lists them. Each has its own unit of `amount`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "AdviceKind")]
pub enum Kind {
    /// Nothing reads a metric. The amount is a number of series.
    UnusedMetric,
    /// A label multiplies the series of a metric. The amount is a number of series.
    CostlyLabel,
    /// The series of a metric keep being replaced. The amount is in series per day.
    Churn,
    /// A shard has far more series than the others. The amount is a number of series.
    HotShard,
    /// A job could be scraped half as often. The amount is in samples per day.
    ScrapeInterval,
    /// An alert never stops firing. The amount is a number of alerts.
    AlwaysFiring,
    /// The expression of an alert was never true in the examined period. The amount is in evaluations per day.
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
