//! Counts a tenant's lines by pattern, within a budget of time and lines.

use std::time::Instant;

use quorate_api::{ApiError, Caller};
use quorate_attribute::Window;
use quorate_line::{DETECTED_LEVEL, SERVICE_NAME};
use quorate_logql::{LinePattern, PatternSteps, Times};
use quorate_proto::ErrorCode;
use quorate_query::value::Value;
use quorate_records_api::{LineApi, PatternSearch};
use quorate_series::quote::quote;
use quorate_sorting::Order as _;

use super::level::is_serious;
use super::namesakes::Namesakes;
use super::own_log::OwnLog;
use crate::diagnose::grid::Grid;
use crate::diagnose::request::Request;

/// The minimum length of the history that lines are compared with. It exceeds an hour, so that the lines of an hourly
/// job don't look new.
const MIN_HISTORY_MS: i64 = 65 * 60_000;
const MAX_STEPS: i64 = 4_000;
/// The number of lines that a diagnosis expects to compare per second. Three busy nodes on two cores manage about
/// 400,000.
const LINES_PER_SECOND: f64 = 250_000.0;
/// The maximum number of (service, level) pairs whose lines are left out. The query needs a filter for each pair.
const MAX_LEFT_OUT: usize = 50;
/// The maximum number of left-out (service, level) pairs that a warning names.
const MAX_NAMED: usize = 3;

/// The numbers of log lines by pattern, in steps as long as those of the diagnosis's grid. The last step ends where the
/// grid ends.
pub(in crate::diagnose) struct Counted {
    /// The start of step 0, which is at least a step before the grid.
    pub(super) start_ms: i64,
    /// The counted patterns. Each belongs to one service.
    pub(super) patterns: Vec<LinePattern>,
    /// The namesakes of the subject's service, whose lines were left out.
    pub(super) namesakes: Namesakes,
}

/// The number of lines of a service and level.
struct Volume {
    service: String,
    level: String,
    lines: f64,
}

/// Counts the lines by pattern. Returns `None` if there are no lines or logs are disabled. If the lines can't be read,
/// it also returns `None`, and adds a warning.
pub(in crate::diagnose) async fn read(
    lines: &dyn LineApi,
    request: &Request,
    grid: Grid,
    own_log: OwnLog,
    namesakes: Namesakes,
    warnings: &mut Vec<String>,
) -> Option<Counted> {
    let caller = request.caller_for_records();
    let wait = caller.deadline.saturating_duration_since(Instant::now());
    let max_lines = wait.as_secs_f64() * LINES_PER_SECOND;
    let counted = count(
        lines,
        (request, &caller),
        grid,
        own_log,
        namesakes,
        max_lines,
        warnings,
    );
    let why = match tokio::time::timeout(wait, counted).await {
        Ok(Ok(counted)) => return counted,
        Ok(Err(error)) if error.code == ErrorCode::Disabled => return None,
        Ok(Err(error)) => error.message,
        Err(_) => {
            format!("reading them took more than {wait:.1?}; compare a shorter range with before and after")
        }
    };
    warnings.push(format!("log lines were not compared: {why}"));
    None
}

async fn count(
    lines: &dyn LineApi,
    (request, caller): (&Request, &Caller),
    grid: Grid,
    own_log: OwnLog,
    namesakes: Namesakes,
    max_lines: f64,
    warnings: &mut Vec<String>,
) -> Result<Option<Counted>, ApiError> {
    let streams = &format!("{}{}", own_log.streams(), namesakes.stage());
    let end_ms = grid.end_ms();
    let own_steps = grid.len as i64;
    // Step 0 must not begin before 1970.
    if end_ms < own_steps * grid.step_ms {
        return Ok(None);
    }
    let mut steps = match request.before_ms {
        Some(_) => own_steps,
        None => (own_steps + (MIN_HISTORY_MS / grid.step_ms).max(own_steps)).min(MAX_STEPS),
    }
    .min(end_ms / grid.step_ms);
    let volumes_of = |steps: i64| volumes(lines, (request, caller), streams, end_ms, steps * grid.step_ms);
    let mut volumes = volumes_of(steps).await?;
    if total(&volumes) > max_lines && steps > own_steps {
        steps = own_steps.max((steps as f64 * max_lines / total(&volumes) * 0.8) as i64);
        volumes = volumes_of(steps).await?;
    }
    if volumes.is_empty() {
        return Ok(None);
    }
    let start_ms = end_ms - steps * grid.step_ms;
    let ns = |ms: i64| ms.unsigned_abs().saturating_mul(1_000_000);
    let search = PatternSearch {
        query: query_within(streams, volumes, max_lines, warnings),
        steps: PatternSteps {
            window: Window {
                start_ns: ns(start_ms),
                end_ns: ns(end_ms) - 1,
            },
            origin_ns: ns(start_ms),
            step_ns: ns(grid.step_ms),
        },
        by_service: true,
    };
    let found = lines.patterns(caller, search, request.read).await?;
    if found.is_folded {
        let what = "the log lines have too many patterns, so those that begin alike were joined in the services with the most";
        warnings.push(what.to_owned());
    }
    let patterns = found.patterns;
    Ok(Some(Counted {
        start_ms,
        patterns,
        namesakes,
    }))
}

fn total(volumes: &[Volume]) -> f64 {
    volumes.iter().map(|volume| volume.lines).sum()
}

/// Counts the lines of each service and level, without reading their texts.
async fn volumes(
    lines: &dyn LineApi,
    (request, caller): (&Request, &Caller),
    streams: &str,
    end_ms: i64,
    length_ms: i64,
) -> Result<Vec<Volume>, ApiError> {
    let query =
        format!("sum by ({SERVICE_NAME}, {DETECTED_LEVEL}) (count_over_time({streams}[{length_ms}ms]))");
    let (Value::Vector(samples), _) = lines
        .metrics(caller, query, Times::Instant(end_ms), request.read)
        .await?
    else {
        return Ok(Vec::new());
    };
    let volumes = samples.iter().map(|sample| Volume {
        service: sample.labels.get(SERVICE_NAME).unwrap_or_default().to_owned(),
        level: sample.labels.get(DETECTED_LEVEL).unwrap_or_default().to_owned(),
        lines: sample.value,
    });
    Ok(volumes.collect())
}

/// Builds a query that selects about `max_lines` lines. Sampling could lose a line that is logged only once, so the
/// query leaves out whole log levels of the largest services instead. It prefers to keep errors and warnings.
fn query_within(
    streams: &str,
    mut volumes: Vec<Volume>,
    max_lines: f64,
    warnings: &mut Vec<String>,
) -> String {
    let cost = |volume: &Volume| volume.lines / if is_serious(&volume.level) { 10.0 } else { 1.0 };
    volumes.order_by(|one, other| cost(other).total_cmp(&cost(one)));
    let mut query = streams.to_owned();
    let mut left = total(&volumes);
    let mut names = Vec::new();
    for Volume {
        service,
        level,
        lines,
    } in volumes.iter().take(MAX_LEFT_OUT)
    {
        if left <= max_lines {
            break;
        }
        left -= lines;
        let [service, level] = [service, level].map(|value| quote(value.as_bytes()));
        query += &format!(" | {SERVICE_NAME}!={service} or {DETECTED_LEVEL}!={level}");
        names.push(format!("{level} of {service}"));
    }
    if !names.is_empty() {
        let more = names.len().saturating_sub(MAX_NAMED);
        names.truncate(MAX_NAMED);
        names.extend((more > 0).then(|| format!("{more} more")));
        warnings.push(format!(
            "there are too many log lines to compare in time, so these levels were left out: {}; compare a shorter \
             range with before and after",
            names.join(", ")
        ));
    }
    query
}
