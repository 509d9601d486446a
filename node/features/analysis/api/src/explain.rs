//! Why a value is unusual: `/api/v1/analysis/explain`.

use std::collections::BTreeMap;

use quorate_api::{ApiError, ReadOptions};
use quorate_proto::ErrorCode;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How many series are explained if the request doesn't say.
pub const DEFAULT_LIMIT: usize = 20;
/// The end of the year 9999 in Unix milliseconds.
const MAX_TIME_MS: i64 = 253_402_300_799_999;

/// What is to be explained.
#[derive(Debug, Clone, PartialEq)]
pub struct ExplainParams {
    /// PromQL: an instant vector, or an expression that calls `anomaly_` functions on one.
    pub query: String,
    /// Unix milliseconds.
    pub time_ms: i64,
    /// The maximum number of series to explain. 0 means all.
    pub limit: usize,
    /// The options for reading the series.
    pub read: ReadOptions,
}

impl ExplainParams {
    /// Refuses a time that is out of range. Without this check, the error would seem to be about the query.
    pub fn check_time(&self) -> Result<(), ApiError> {
        if (-MAX_TIME_MS..=MAX_TIME_MS).contains(&self.time_ms) {
            return Ok(());
        }
        let message = "invalid parameter \"time\": it is out of range; give Unix seconds or RFC 3339";
        Err(ApiError::new(ErrorCode::BadData, message))
    }
}

/// The series of an expression, the most unusual first.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Explanations {
    /// The explained series, up to the requested limit.
    pub series: Vec<Explanation>,
    /// How many series the expression has.
    pub total: usize,
    /// Messages for the user about why the result may be wrong or incomplete.
    pub warnings: Vec<String>,
}

/// One series at one time.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Explanation {
    /// The labels of the series.
    pub metric: BTreeMap<String, String>,
    /// The series' `anomaly_score`, if it has one.
    pub score: Option<f64>,
    /// A sentence that explains the score.
    pub sentence: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_out_of_range_is_blamed() {
        let at = |time_ms| ExplainParams {
            query: "x".into(),
            time_ms,
            limit: 0,
            read: ReadOptions::default(),
        };
        assert!(at(MAX_TIME_MS).check_time().is_ok());
        for time_ms in [MAX_TIME_MS + 1, i64::MIN] {
            assert!(at(time_ms).check_time().unwrap_err().message.contains("\"time\""));
        }
    }
}
