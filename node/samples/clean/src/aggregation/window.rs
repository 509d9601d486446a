//! Sorts the inputs of one window of a rule into groups.

use hashbrown::HashMap;
use quorate_api::RawSeries;
use quorate_series::Labels;

use super::group::{Group, Output, Rise};
use super::rule::Rule;
use crate::stored::Sample;

/// The memory of a result or of an item of `Window::unmatched`, without its labels.
const SERIES_BYTES: usize = 128;

pub(super) struct Window<'a> {
    rule: &'a Rule,
    /// The first millisecond after the window.
    end_ms: i64,
    /// A counter whose first sample is at this time or later counts as new. A counter that appears earlier may be an
    /// old counter that the rule didn't match before.
    new_from_ms: i64,
    groups: HashMap<Labels, Group>,
    /// The counters for which no sample before the window was read. Each item has the counter's labels, its group's
    /// labels and its rise.
    unmatched: Vec<(Labels, Labels, Rise)>,
    pub bytes: usize,
}

impl<'a> Window<'a> {
    /// Creates the window that ends at `end_ms`. `since_ms` is the time since which the rule has received its inputs.
    pub(super) fn new(rule: &'a Rule, end_ms: i64, since_ms: i64) -> Window<'a> {
        let new_from_ms = if rule.ignore_first_sample_ms == 0 {
            i64::MIN
        } else {
            since_ms + rule.ignore_first_sample_ms
        };
        Window {
            rule,
            end_ms,
            new_from_ms,
            groups: HashMap::new(),
            unmatched: Vec::new(),
            bytes: 0,
        }
    }

    fn has_counters(&self) -> bool {
        self.rule.outputs().any(Output::is_of_counters)
    }

    /// The first and the last millisecond of the inputs that the window needs.
    pub(super) fn span(&self) -> (i64, i64) {
        let before_ms = if self.has_counters() {
            self.rule.staleness_ms
        } else {
            0
        };
        (self.end_ms - self.rule.interval_ms - before_ms, self.end_ms - 1)
    }

    pub(super) fn add(&mut self, input: RawSeries) {
        let rule = self.rule;
        let has_counters = self.has_counters();
        let start_ms = self.end_ms - self.rule.interval_ms;
        let mut samples: Vec<Sample> = input
            .samples
            .iter()
            .filter(|(_, value)| !value.is_nan())
            .collect();
        if samples
            .last()
            .is_none_or(|(time_ms, _)| *time_ms < self.end_ms - rule.staleness_ms)
        {
            return;
        }
        let Some(labels) = rule.group_of(&input.labels) else {
            return;
        };
        let group = self.groups.entry(labels.clone()).or_insert_with(|| {
            self.bytes +=
                size_of::<Group>() + (1 + rule.outputs().len()) * (SERIES_BYTES + labels.as_bytes().len());
            Group::default()
        });
        let is_before = |(time_ms, _): &Sample| *time_ms < start_ms;
        let within = &samples[samples.partition_point(is_before)..];
        group.add(within);
        if rule.outputs().any(Output::needs_all_values) {
            group.values.extend(within.iter().map(|(_, value)| value));
            self.bytes += within.len() * size_of::<f64>();
        }
        if !has_counters {
            return;
        }
        // Ignore infinite values, because they would stay in a total forever.
        samples.retain(|(_, value)| value.is_finite());
        let (before, within) = samples.split_at(samples.partition_point(is_before));
        match (before.last(), Rise::of(within)) {
            (Some(before), Some(rise)) => group.add_rise(&rise, Some(*before), self.new_from_ms),
            (None, Some(rise)) => {
                self.bytes += SERIES_BYTES + input.labels.as_bytes().len() + labels.as_bytes().len();
                self.unmatched.push((input.labels, labels, rise));
            }
            (_, None) => {}
        }
    }

    /// Returns the counters for which no sample before the window has been read, because they are new or have had a
    /// gap.
    pub(super) fn unmatched(&self) -> Vec<Labels> {
        self.unmatched.iter().map(|(input, ..)| input.clone()).collect()
    }

    /// Returns the results, sorted by labels. For each counter from `unmatched` that has had a gap, `earlier` has its
    /// last sample before the window.
    pub(super) fn finish(mut self, earlier: &HashMap<Labels, Sample>) -> Vec<(Labels, Output, f64)> {
        for (input, labels, rise) in self.unmatched {
            self.groups.entry(labels).or_default().add_rise(
                &rise,
                earlier.get(&input).copied(),
                self.new_from_ms,
            );
        }
        let mut results = Vec::new();
        for (labels, mut group) in self.groups {
            group.values.sort_unstable_by(f64::total_cmp);
            results.extend(
                self.rule
                    .results_of(&labels)
                    .filter_map(|(output, labels)| Some((labels, output, group.value(output)?))),
            );
        }
        results.sort_unstable_by(|one, other| one.0.cmp(&other.0));
        results
    }
}
