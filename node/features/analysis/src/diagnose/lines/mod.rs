//! Finds the patterns of log lines that are new or far more frequent since a change.
//!
//! The lines are counted by pattern and step (`read`). Each pattern is compared with its own past (`rise`). The
//! patterns whose frequency has risen are scored (`candidate`) and grouped (`group`).

mod candidate;
mod group;
mod level;
mod namesakes;
mod own_log;
mod read;
mod rise;

use quorate_analysis_api::diagnose::{LogChanges, PatternChange, SimilarPattern};
use quorate_logql::LinePattern;
use quorate_series::quote::quote;

use super::grid::{Grid, seconds};
use candidate::Candidate;
pub(super) use candidate::Clues;
pub(super) use namesakes::Namesakes;
pub(super) use own_log::OwnLog;
pub(super) use read::{Counted, read};
use rise::History;

/// The maximum number of similar patterns that are listed with a changed pattern.
const MAX_SIMILAR: usize = 10;

/// Returns the `limit` patterns that are the likeliest causes.
pub(super) fn rank(
    counted: &Counted,
    grid: Grid,
    clues: &Clues,
    limit: usize,
    warnings: &mut Vec<String>,
) -> LogChanges {
    let history = History::of(counted, grid, clues.time_ms);
    if !history.has_past() {
        let what = "there are no log lines from before the change, so all their patterns are new";
        warnings.push(what.to_owned());
    }
    let groups = group::group(candidate::candidates(&history, clues), grid.step_ms);
    let change = |group: &[Candidate<'_>]| {
        let (
            Candidate {
                pattern,
                rise,
                counts,
                ..
            },
            similar,
        ) = group.split_first()?;
        let similar_pattern = |one: &Candidate<'_>| SimilarPattern {
            pattern: one.pattern.pattern.clone(),
            service: one.service.to_owned(),
            query: query(one.pattern, &counted.namesakes),
            after: one.rise.after,
        };
        Some(PatternChange {
            pattern: pattern.pattern.clone(),
            service: group[0].service.to_owned(),
            level: pattern.level.to_string(),
            query: query(pattern, &counted.namesakes),
            example: pattern.example.clone(),
            before: rise.before,
            after: rise.after,
            expected: rise.expected,
            onset: seconds(group[0].onset_ms),
            values: counts[counts.len() - grid.len..].to_vec(),
            similar_count: similar.len(),
            similar: similar.iter().take(MAX_SIMILAR).map(similar_pattern).collect(),
        })
    };
    LogChanges {
        start: seconds(counted.start_ms.max(0)),
        end: seconds(grid.end_ms()),
        compared: counted.patterns.iter().map(|one| one.lines).sum(),
        patterns: groups
            .iter()
            .take(limit)
            .filter_map(|group| change(group))
            .collect(),
    }
}

fn query(pattern: &LinePattern, namesakes: &Namesakes) -> String {
    let selector = match pattern.services.first() {
        Some(service) => format!("{{service_name={}}}", quote(service.as_bytes())),
        None => own_log::ALL_STREAMS.to_owned(),
    };
    let level = match &*pattern.level {
        "" => String::new(),
        level => format!(" | detected_level={}", quote(level.as_bytes())),
    };
    let in_scopes = namesakes.stage_for(rise::service_of(pattern));
    format!("{selector} {}{level}{in_scopes}", pattern.filter())
}
