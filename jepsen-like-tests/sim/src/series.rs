//! The series of the workload.

use std::collections::BTreeMap;
use std::ops::Range;

use quorate_series::{Labels, MatchOp, Matcher};
use quorate_storage::hidden_delta_labels;

/// Number of a series of the workload.
pub type Series = u32;

/// The tenants.
pub const TENANTS: [&str; 2] = ["acme", "zoo"];
/// The maximum number of series with plain samples.
pub const MAX_SERIES: u32 = 4_000;
/// The series that sum deltas.
pub const SUMS: Range<Series> = MAX_SERIES..MAX_SERIES + 4;

/// Returns the hidden series that holds the individual deltas of a sum.
pub fn hidden_of(sum: Series) -> Series {
    sum - SUMS.start + SUMS.end
}

/// Returns the sum that `hidden` belongs to, or `None` if it isn't a hidden series.
pub fn sum_of(hidden: Series) -> Option<Series> {
    hidden.checked_sub(SUMS.end).map(|offset| SUMS.start + offset)
}

/// Maps every series to its tenant and labels, and back.
pub struct Catalogue {
    series: Vec<(usize, Labels)>,
    by_labels: BTreeMap<(usize, Vec<u8>), Series>,
}

impl Catalogue {
    /// All series that a run may use.
    pub fn new() -> Self {
        let series: Vec<(usize, Labels)> = (0..hidden_of(SUMS.end))
            .map(|number| {
                let (name, job, instance) = labels(number);
                let labels = Labels::from_pairs([
                    ("__name__", name.as_str()),
                    ("job", job.as_str()),
                    ("instance", instance.as_str()),
                ]);
                let labels = labels.unwrap_or_else(|_| Labels::empty());
                let of_hidden = sum_of(number).map(|_| hidden_delta_labels(labels.as_bytes()));
                (tenant_of(number), of_hidden.unwrap_or(labels))
            })
            .collect();
        let by_labels = (0..).zip(&series).map(|(number, (tenant, labels))| {
            let key = (*tenant, labels.as_bytes().to_vec());
            (key, number)
        });
        let by_labels = by_labels.collect();
        Self { series, by_labels }
    }

    /// The tenant's number and the labels of a series.
    pub fn get(&self, series: Series) -> &(usize, Labels) {
        &self.series[series as usize % self.series.len()]
    }

    /// The series with these labels.
    pub fn find(&self, tenant: usize, labels: &Labels) -> Option<Series> {
        self.by_labels.get(&(tenant, labels.as_bytes().to_vec())).copied()
    }
}

impl Default for Catalogue {
    fn default() -> Self {
        Self::new()
    }
}

/// Returns the values of the labels `__name__`, `job` and `instance` of a series. Each value is shared by some series,
/// so that a matcher selects a subset of them.
pub fn labels(series: Series) -> (String, String, String) {
    let series = sum_of(series).unwrap_or(series);
    (
        format!("metric_{}", series % 7),
        format!("job_{}", series % 3),
        format!("host_{}", series / 6),
    )
}

/// The number of a series' tenant.
pub fn tenant_of(series: Series) -> usize {
    series as usize % TENANTS.len()
}

/// Series of a tenant that pass all matchers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Selector {
    /// The tenant's number.
    pub tenant: usize,
    /// Each matcher has a label name, a value, and whether the label must equal that value or differ from it.
    pub matchers: Vec<(&'static str, String, bool)>,
}

impl Selector {
    /// Whether a series matches, decided without an index.
    pub fn takes(&self, series: Series) -> bool {
        let (name, job, instance) = labels(series);
        tenant_of(series) == self.tenant
            && self.matchers.iter().all(|(label, value, equal)| {
                let there = match *label {
                    "__name__" => &name,
                    "job" => &job,
                    _ => &instance,
                };
                (there == value) == *equal
            })
    }

    /// Returns the matchers in the form that the crate `storage` takes.
    pub fn matchers(&self) -> Vec<Matcher> {
        let matchers = self.matchers.iter().filter_map(|(name, value, equal)| {
            let op = if *equal { MatchOp::Eq } else { MatchOp::Ne };
            Matcher::new(op, name, value).ok()
        });
        matchers.collect()
    }
}
