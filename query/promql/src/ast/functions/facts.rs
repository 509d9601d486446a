//! The properties of a function, apart from its signature, that planning relies on. `tests/functions.rs` checks each of
//! these facts for every function.

use crate::ast::Boundary;

/// The facts that code relies on when it plans an evaluation, or skips one. No fact has a default, because a wrong one
/// gives wrong answers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Facts {
    /// Which series the function returns.
    pub results: Results,
    /// Which times the function looks at, besides those of its samples.
    pub time: TimeUse,
    /// What the function looks at in native histograms.
    pub histograms: HistogramUse,
    /// How the function uses selectors that are its arguments.
    pub selectors: SelectorUse,
    /// The modifiers that the function's range selector may have. The function has a separate implementation for them.
    pub boundaries: &'static [Boundary],
    /// Whether the function uses start timestamps.
    pub start_times: StartTimeUse,
    /// Whether the function is meant for counters, so that an info is added if a metric doesn't look like one.
    pub expects_counters: bool,
}

/// Which series a function gives.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Results {
    /// One result for each series of the argument, computed from that series alone. So the function can be evaluated on
    /// the shard that holds the series.
    Each {
        /// Whether the metric's name stays, because the result is one of the series' own samples.
        keeps_name: bool,
    },
    /// One result for each series of the first argument, without the metric name. The result depends on other series or
    /// on the series' past, so the querying node evaluates the function.
    Compared,
    /// A single series or a scalar, which doesn't depend on the order of the argument's series.
    One,
    /// The series of the argument with other labels, which may merge some of them.
    Relabelled,
    /// One result for several series of the argument, namely those of a classic histogram.
    Gathered,
    /// The series of the argument in another order, which has no effect in a range query.
    Sorted,
}

/// Which times a function looks at.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TimeUse {
    /// No times: the same arguments give the same result at any time.
    Nothing,
    /// The time of the step that is evaluated.
    Step,
    /// Start, end or step of the whole query.
    Query,
}

/// What a function looks at in native histograms.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum HistogramUse {
    /// Count and sum alone: buckets need not be kept.
    Totals,
    /// The buckets too.
    Buckets,
    /// The function passes histograms on, so buckets are needed only if the consumer of its result needs them.
    AsResult,
}

/// How a function uses a selector that is its argument.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SelectorUse {
    /// The selector is evaluated like any other expression.
    Samples,
    /// The function reads the timestamps or the start timestamps of the selector's samples, instead of their values.
    Times,
    /// The second argument isn't evaluated: its matchers say which series the function looks up by itself, and which
    /// of their labels it wants.
    LookUp,
}

/// Whether a function uses start timestamps.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StartTimeUse {
    /// The function never uses them.
    Never,
    /// The function uses them unless the range selector has one of the modifiers in [`Facts::boundaries`].
    Plain,
    /// The function always uses them.
    Always,
}
