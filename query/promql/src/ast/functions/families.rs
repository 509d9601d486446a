//! Sets of facts, each of which is shared by a family of similar functions.

use super::{Facts, HistogramUse, Results, SelectorUse, StartTimeUse, TimeUse};
use crate::ast::Boundary;

const ANCHORED: &[Boundary] = &[Boundary::Anchored];
const ANCHORED_OR_SMOOTHED: &[Boundary] = &[Boundary::Anchored, Boundary::Smoothed];

const EACH: Results = Results::Each { keeps_name: false };

/// Functions that compute a value for each series from its samples alone.
pub(super) const EACH_SERIES: Facts = Facts {
    results: EACH,
    time: TimeUse::Nothing,
    histograms: HistogramUse::AsResult,
    selectors: SelectorUse::Samples,
    boundaries: &[],
    start_times: StartTimeUse::Never,
    expects_counters: false,
};

/// Functions that return one of each series' samples unchanged.
pub(super) const CHOICE: Facts = Facts {
    results: Results::Each { keeps_name: true },
    time: TimeUse::Nothing,
    histograms: HistogramUse::AsResult,
    selectors: SelectorUse::Samples,
    boundaries: &[],
    start_times: StartTimeUse::Never,
    expects_counters: false,
};

/// As [`EACH_SERIES`], but the step's time matters, at least in some calls.
pub(super) const AT_STEP: Facts = Facts {
    results: EACH,
    time: TimeUse::Step,
    histograms: HistogramUse::AsResult,
    selectors: SelectorUse::Samples,
    boundaries: &[],
    start_times: StartTimeUse::Never,
    expects_counters: false,
};

/// `timestamp`.
pub(super) const TIMESTAMP: Facts = Facts {
    results: EACH,
    time: TimeUse::Step,
    histograms: HistogramUse::AsResult,
    selectors: SelectorUse::Times,
    boundaries: &[],
    start_times: StartTimeUse::Never,
    expects_counters: false,
};

/// `start_timestamp`.
pub(super) const START_TIMESTAMP: Facts = Facts {
    results: EACH,
    time: TimeUse::Nothing,
    histograms: HistogramUse::AsResult,
    selectors: SelectorUse::Times,
    boundaries: &[],
    start_times: StartTimeUse::Always,
    expects_counters: false,
};

/// Functions of each histogram's count and sum.
pub(super) const OF_TOTALS: Facts = Facts {
    results: EACH,
    time: TimeUse::Nothing,
    histograms: HistogramUse::Totals,
    selectors: SelectorUse::Samples,
    boundaries: &[],
    start_times: StartTimeUse::Never,
    expects_counters: false,
};

/// Functions of each histogram's buckets.
pub(super) const OF_BUCKETS: Facts = Facts {
    results: EACH,
    time: TimeUse::Nothing,
    histograms: HistogramUse::Buckets,
    selectors: SelectorUse::Samples,
    boundaries: &[],
    start_times: StartTimeUse::Never,
    expects_counters: false,
};

/// Functions of each histogram, which may be a classic one.
pub(super) const ANY_HISTOGRAM: Facts = Facts {
    results: Results::Gathered,
    time: TimeUse::Nothing,
    histograms: HistogramUse::Buckets,
    selectors: SelectorUse::Samples,
    boundaries: &[],
    start_times: StartTimeUse::Never,
    expects_counters: false,
};

/// `rate` and `increase`.
pub(super) const RATE: Facts = Facts {
    results: EACH,
    time: TimeUse::Nothing,
    histograms: HistogramUse::AsResult,
    selectors: SelectorUse::Samples,
    boundaries: ANCHORED_OR_SMOOTHED,
    start_times: StartTimeUse::Plain,
    expects_counters: true,
};

/// `delta`.
pub(super) const DELTA: Facts = Facts {
    results: EACH,
    time: TimeUse::Nothing,
    histograms: HistogramUse::AsResult,
    selectors: SelectorUse::Samples,
    boundaries: ANCHORED_OR_SMOOTHED,
    start_times: StartTimeUse::Never,
    expects_counters: false,
};

/// `irate`.
pub(super) const IRATE: Facts = Facts {
    results: EACH,
    time: TimeUse::Nothing,
    histograms: HistogramUse::AsResult,
    selectors: SelectorUse::Samples,
    boundaries: &[],
    start_times: StartTimeUse::Always,
    expects_counters: false,
};

/// `changes`.
pub(super) const CHANGES: Facts = Facts {
    results: EACH,
    time: TimeUse::Nothing,
    histograms: HistogramUse::Buckets,
    selectors: SelectorUse::Samples,
    boundaries: ANCHORED,
    start_times: StartTimeUse::Never,
    expects_counters: false,
};

/// `resets`.
pub(super) const RESETS: Facts = Facts {
    results: EACH,
    time: TimeUse::Nothing,
    histograms: HistogramUse::Buckets,
    selectors: SelectorUse::Samples,
    boundaries: ANCHORED,
    start_times: StartTimeUse::Always,
    expects_counters: false,
};

/// Functions that compute one series, or a scalar, from all their input.
pub(super) const OF_ALL: Facts = Facts {
    results: Results::One,
    time: TimeUse::Nothing,
    histograms: HistogramUse::AsResult,
    selectors: SelectorUse::Samples,
    boundaries: &[],
    start_times: StartTimeUse::Never,
    expects_counters: false,
};

/// Functions that compute a value for each series by comparing it with other series or with its past.
pub(super) const COMPARING: Facts = Facts {
    results: Results::Compared,
    time: TimeUse::Nothing,
    histograms: HistogramUse::AsResult,
    selectors: SelectorUse::Samples,
    boundaries: &[],
    start_times: StartTimeUse::Never,
    expects_counters: false,
};

/// `time`.
pub(super) const TIME: Facts = Facts {
    results: Results::One,
    time: TimeUse::Step,
    histograms: HistogramUse::AsResult,
    selectors: SelectorUse::Samples,
    boundaries: &[],
    start_times: StartTimeUse::Never,
    expects_counters: false,
};

/// Functions that return a parameter of the query: `start`, `end`, `range` and `step`.
pub(super) const OF_QUERY: Facts = Facts {
    results: Results::One,
    time: TimeUse::Query,
    histograms: HistogramUse::AsResult,
    selectors: SelectorUse::Samples,
    boundaries: &[],
    start_times: StartTimeUse::Never,
    expects_counters: false,
};

/// `label_join` and `label_replace`.
pub(super) const RELABELLING: Facts = Facts {
    results: Results::Relabelled,
    time: TimeUse::Nothing,
    histograms: HistogramUse::AsResult,
    selectors: SelectorUse::Samples,
    boundaries: &[],
    start_times: StartTimeUse::Never,
    expects_counters: false,
};

/// `info`.
pub(super) const INFO: Facts = Facts {
    results: Results::Relabelled,
    time: TimeUse::Nothing,
    histograms: HistogramUse::AsResult,
    selectors: SelectorUse::LookUp,
    boundaries: &[],
    start_times: StartTimeUse::Never,
    expects_counters: false,
};

/// `sort` and the other sorting functions.
pub(super) const SORTING: Facts = Facts {
    results: Results::Sorted,
    time: TimeUse::Nothing,
    histograms: HistogramUse::AsResult,
    selectors: SelectorUse::Samples,
    boundaries: &[],
    start_times: StartTimeUse::Never,
    expects_counters: false,
};
