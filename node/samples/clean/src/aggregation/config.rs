//! The section `aggregation` of a file, and the times that follow from it.

use quorate_api::{ApiError, INPUTS_SUFFIX};
use quorate_series::HOUR_MS;
use quorate_yaml::{Diagnostics, Fields, Node, Value};

use super::rule::Rule;
use crate::backend::{Backend, Key};
use crate::documents::{self, Progress};
use crate::durations::duration_ms;

/// The time allowed for a write whose samples arrived just before their window closed.
const WRITE_MS: i64 = 1_000;
/// How far the clock of the node that aggregates may be ahead of the others.
const CLOCK_SKEW_MS: i64 = 1_000;

/// The section `aggregation`.
#[derive(Debug)]
pub(crate) struct Aggregation {
    pub rules: Vec<Rule>,
    pub keep_input: bool,
    pub delay_ms: i64,
    pub input_retention_ms: i64,
}

pub(crate) fn inputs_tenant(tenant: &str) -> String {
    [tenant, INPUTS_SUFFIX].concat()
}

impl Aggregation {
    /// Reads a mapping with `rules`, or a plain list of rules.
    pub(crate) fn read(node: &Node, diagnostics: &Diagnostics, min_delay_ms: i64) -> Aggregation {
        let (rules, mut fields) = match &node.value {
            Value::Sequence(rules) => (Some(&rules[..]), Fields::none(node, diagnostics)),
            _ => (None, Fields::of(node, diagnostics)),
        };
        let rules = rules.unwrap_or_else(|| fields.list("rules"));
        let rules: Vec<Rule> = rules
            .iter()
            .map(|node| Rule::read(Fields::of(node, diagnostics)))
            .collect();
        if rules.is_empty() {
            fields.error("aggregation needs `rules`");
        }
        let delay_ms = duration_ms(&mut fields, "delay", min_delay_ms, 60_000);
        let read_ms = rules
            .iter()
            .map(|rule| rule.interval_ms + rule.staleness_ms + delay_ms)
            .max()
            .unwrap_or(0);
        let aggregation = Aggregation {
            rules,
            keep_input: fields.flag("keep_input").unwrap_or(false),
            delay_ms,
            input_retention_ms: duration_ms(
                &mut fields,
                "input_retention",
                HOUR_MS.max(2 * read_ms),
                3 * HOUR_MS,
            ),
        };
        fields.finish();
        aggregation
    }

    /// Returns the oldest timestamp that an input may have if it arrives now.
    pub(crate) fn open_ms(&self, backend: &dyn Backend, tenant: &str) -> Result<i64, ApiError> {
        // The progress is a lower bound too, so that raising the delay doesn't reopen a finished window.
        let (progress, _) = documents::get::<Progress>(backend, tenant, Key::Progress)?;
        Ok(progress
            .filter(|progress| !documents::is_from_future(backend, progress.done_ms))
            .map_or(i64::MIN, |progress| progress.done_ms)
            .max(backend.now_ms() - self.delay_ms))
    }

    /// Whether a sample is in time for its window, which means that no node has begun to read that window.
    pub(crate) fn is_in_time(&self, sample_ms: i64, now_ms: i64) -> bool {
        sample_ms >= now_ms - self.delay_ms - WRITE_MS
    }

    /// Returns the time at which the window that ends at `end_ms` is read.
    pub(super) fn due_ms(&self, end_ms: i64) -> i64 {
        end_ms + self.delay_ms + WRITE_MS + CLOCK_SKEW_MS
    }
}
