//! What must be known about a function besides its signature. `tests/functions.rs` tries these facts out, each with
//! every function.

use crate::ast::Boundary;

/// What others rely on who plan an evaluation, or leave one out. No fact has a default: a wrong one gives wrong answers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Facts {
    /// Which series come out.
    pub results: Results,
    /// Which times it looks at, besides those of its samples.
    pub time: TimeUse,
    /// What it looks at in native histograms.
    pub histograms: HistogramUse,
    /// What becomes of selectors that are arguments.
    pub selectors: SelectorUse,
    /// The modifiers that its range selector may have: with those it has a form of its own.
    pub boundaries: &'static [Boundary],
    /// Whether it looks at since when counters count.
    pub start_times: StartTimeUse,
    /// Whether it is meant for counters, so that an info is added if a metric doesn't look like one.
    pub expects_counters: bool,
}

/// Which series a function gives.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Results {
    /// One for each series of its argument, which depends on no other series: it can be evaluated wherever the series
    /// is.
    Each {
        /// Whether the metric's name stays, because the value is one of its samples.
        keeps_name: bool,
    },
    /// One for each series of its first argument, without its name. It depends on other series or on the series' past,
    /// and is evaluated by the node that has the query.
    Compared,
    /// A single one, or a scalar, whatever the order of its argument's series.
    One,
    /// Those of its argument with other labels, by which some may become one.
    Relabelled,
    /// One for some series of its argument together: those of a classic histogram.
    Gathered,
    /// Those of its argument in another order, which means nothing over a range.
    Sorted,
}

/// Which times a function looks at.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TimeUse {
    /// None: with the same arguments it gives the same at any time.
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
    /// What is looked at in its result.
    AsResult,
}

/// What becomes of a selector that is an argument.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SelectorUse {
    /// It is evaluated like any other expression.
    Samples,
    /// It is asked when its samples were taken, or since when they count, instead of their values.
    Times,
    /// The second argument isn't evaluated: its matchers say which series the function looks up by itself, and which
    /// of their labels it wants.
    LookUp,
}

/// Whether a function of a range looks at since when counters count.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StartTimeUse {
    /// No.
    Never,
    /// Unless the range selector has one of [`Facts::boundaries`].
    Plain,
    /// Always.
    Always,
}
