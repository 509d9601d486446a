//! `patterns`: the lines of a log query, grouped by what they have in common.

use axum::extract::{Request, State};
use axum::response::Response;
use quorate_attribute::Text;
use quorate_http_server::app::App;
use quorate_http_server::params::invalid;
use quorate_logql::{LinePattern, MAX_PATTERNS, PatternSteps};
use quorate_records_api::PatternSearch;
use quorate_runtime::off_worker;
use schemars::JsonSchema;
use serde::Serialize;

use crate::call::respond;
use crate::times::{self, to_ms, to_ns};

const DEFAULT_LIMIT: usize = 1_000;
/// Serializing more samples than this is moved off the async worker, because it would delay the worker's other tasks.
const MANY_SAMPLES: usize = 10_000;

#[derive(Serialize, JsonSchema)]
#[serde(rename = "LokiPattern")]
pub(crate) struct Pattern {
    /// The pattern. The line filter `|>` with this pattern matches all of the pattern's lines.
    pattern: String,
    /// The `detected_level` of the pattern's lines.
    level: Text,
    /// For each step that has lines, the step's start in Unix seconds and the number of lines.
    samples: Vec<(u64, u64)>,
    /// The number of the pattern's lines.
    count: u64,
    /// The first ten services that have such lines.
    services: Vec<Text>,
    /// The first KiB of the newest line.
    example: String,
}

pub(crate) async fn patterns(State(app): State<App>, request: Request) -> Response {
    respond(&app, request, async |call| {
        let query = call.query()?;
        let mut window = call.range()?;
        let limit = call.params.count("limit")?.unwrap_or(DEFAULT_LIMIT);
        if !(1..=MAX_PATTERNS).contains(&limit) {
            let expected = format!("expected 1 to {MAX_PATTERNS}, found {limit}");
            return Err(invalid("limit", &expected));
        }
        // Round the step up to whole seconds, because the samples have their times in seconds.
        let step_s = times::steps(&call.params, window)?
            .step_ms
            .unsigned_abs()
            .div_ceil(1_000);
        let origin_s = to_ms(window.start_ns).unsigned_abs() / 1_000 / step_s * step_s;
        if window.start_ns == window.end_ns {
            return call.data(Vec::<Pattern>::new(), Vec::new());
        }
        window.end_ns -= 1;
        let search = PatternSearch {
            query,
            steps: PatternSteps {
                window,
                origin_ns: origin_s * to_ns(1_000),
                step_ns: step_s.saturating_mul(to_ns(1_000)),
            },
            by_service: false,
        };
        let found = call.apis.lines.patterns(&call.caller, search, call.read).await?;
        let mut warnings = found.warnings();
        let mut patterns = found.patterns;
        if patterns.len() > limit {
            warnings.push(format!(
                "only the {limit} most frequent of {} patterns are returned; raise the limit",
                patterns.len()
            ));
            patterns.truncate(limit);
        }
        let samples: usize = patterns.iter().map(|one| one.steps.len()).sum();
        let sample = |(step, lines): (u32, u64)| (origin_s + u64::from(step) * step_s, lines);
        let written = |one: LinePattern| Pattern {
            pattern: one.pattern,
            level: one.level,
            samples: one.steps.into_iter().map(sample).collect(),
            count: one.lines,
            services: one.services,
            example: one.example,
        };
        off_worker(samples > MANY_SAMPLES, || {
            call.data(Vec::from_iter(patterns.into_iter().map(written)), warnings)
        })
    })
    .await
}
