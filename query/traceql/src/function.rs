//! A checked metrics query, in the form that is evaluated.

use quorate_attribute::{Comparison, Text, Window};

use crate::program::Stage;
use crate::property::Property;

/// What a query does with the spans that it has selected.
#[derive(Debug)]
pub(crate) struct MetricsProgram {
    pub(crate) function: Function,
    /// The function's name, which labels the series of a query without `by`.
    pub(crate) name: Text,
    /// The property whose values the function aggregates, or `None` if the function counts spans.
    pub(crate) operand: Option<Property>,
    /// The properties by which series are grouped, with the names of their labels.
    pub(crate) by: Vec<(Text, Property)>,
    pub(crate) sample_filters: Vec<SampleFilter>,
    /// The value of the query hint `exemplars`, which sets the maximum number of exemplars.
    pub(crate) exemplars: Option<usize>,
}

#[derive(Debug)]
pub(crate) enum Function {
    Rate,
    Count,
    Min,
    Max,
    Sum,
    Avg,
    Histogram,
    Quantiles(Vec<f64>),
    Compare(Compare),
}

impl Function {
    /// Whether the function counts its operand in buckets.
    pub(crate) fn has_buckets(&self) -> bool {
        matches!(self, Function::Histogram | Function::Quantiles(_))
    }
}

/// The arguments of `compare()`.
#[derive(Debug)]
pub(crate) struct Compare {
    /// The spans that this stage selects within `window` are the selection, and all others are the baseline.
    pub(crate) selection: Stage,
    pub(crate) window: Window,
    /// How many values of each attribute are returned.
    pub(crate) top: usize,
}

/// An operation that follows the metrics function, and keeps only some of the samples of each step.
#[derive(Debug, Clone, Copy)]
pub(crate) enum SampleFilter {
    Top(usize),
    Bottom(usize),
    Compare(Comparison, f64),
}
