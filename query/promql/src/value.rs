//! The inputs and outputs of an evaluation: options, values, annotations and errors.

use std::error::Error;
use std::fmt;
use std::sync::Arc;

use quorate_series::{Histogram, Labels};

use crate::ast::Span;

/// How far back an instant selector looks if nothing else is configured, milliseconds.
pub const DEFAULT_LOOKBACK_MS: i64 = 300_000;

/// Limits and settings of one evaluation.
#[derive(Clone, Copy)]
pub struct EvalOptions<'a> {
    /// An instant selector takes the latest sample of `(t - lookback_ms, t]`.
    pub lookback_ms: i64,
    /// The step of a subquery that doesn't specify one, in milliseconds.
    pub default_subquery_step_ms: i64,
    /// The maximum number of samples in memory at once.
    pub max_samples: u64,
    /// The maximum number of bytes of samples, labels and state in memory at once.
    pub max_memory_bytes: u64,
    /// Drop metric names from the final result instead of from the results of functions and operators.
    pub delayed_name_removal: bool,
    /// Lets `rate` and similar functions use start timestamps, and `start_timestamp` return them, where they are known.
    pub use_start_timestamps: bool,
    /// Whether series are aggregated one by one in the order of their labels. The rounding of a result at a step then
    /// doesn't depend on where the series are stored, or on which other steps the query evaluates. A query that calls
    /// `forecast` or an `anomaly_*` function always aggregates in this way.
    pub fixed_order: bool,
    /// The maximum number of steps of the query, and of each subquery in it.
    pub max_steps: u64,
    /// The maximum number of threads that compute columns of series at a time. Results don't depend on it.
    pub threads: usize,
    /// Called every few thousand samples; `Some` ends the evaluation with [`EvalError::Aborted`].
    pub abort: &'a (dyn Fn() -> Option<Abort> + Sync),
}

impl Default for EvalOptions<'_> {
    fn default() -> Self {
        EvalOptions {
            lookback_ms: DEFAULT_LOOKBACK_MS,
            default_subquery_step_ms: 60_000,
            max_samples: 50_000_000,
            max_memory_bytes: 1 << 30,
            delayed_name_removal: false,
            use_start_timestamps: false,
            fixed_order: false,
            max_steps: 1_000_000,
            threads: 1,
            abort: &|| None,
        }
    }
}

impl fmt::Debug for EvalOptions<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EvalOptions")
            .field("lookback_ms", &self.lookback_ms)
            .field("default_subquery_step_ms", &self.default_subquery_step_ms)
            .field("max_samples", &self.max_samples)
            .field("max_memory_bytes", &self.max_memory_bytes)
            .field("max_steps", &self.max_steps)
            .field("threads", &self.threads)
            .finish_non_exhaustive()
    }
}

/// Why an evaluation was aborted.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Abort {
    /// The client is gone.
    #[error("query was canceled in expression evaluation")]
    Canceled,
    /// The deadline passed.
    #[error("query timed out in expression evaluation")]
    Timeout,
}

/// The limits of an evaluation. All but `Nesting` are set in [`EvalOptions`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LimitKind {
    /// [`EvalOptions::max_samples`].
    Samples,
    /// [`EvalOptions::max_memory_bytes`].
    MemoryBytes,
    /// [`EvalOptions::max_steps`].
    Steps,
    /// How deep an expression may nest.
    Nesting,
}

impl LimitKind {
    /// The limit's name.
    pub fn as_str(self) -> &'static str {
        match self {
            LimitKind::Samples => "max_samples",
            LimitKind::MemoryBytes => "max_memory_bytes",
            LimitKind::Steps => "max_steps",
            LimitKind::Nesting => "max_nesting",
        }
    }

    /// Returns the message for a query that exceeds the limit. Where Prometheus has the same limit, the message is
    /// Prometheus's.
    fn reason(self) -> &'static str {
        match self {
            LimitKind::Samples => {
                "query processing would load too many samples into memory in query execution"
            }
            LimitKind::MemoryBytes => "query processing would take too much memory in query execution",
            LimitKind::Steps => "query would be evaluated at too many steps",
            LimitKind::Nesting => "expression is nested too deeply",
        }
    }
}

/// Why a query has no answer.
#[derive(Debug, thiserror::Error)]
pub enum EvalError {
    /// The query has exceeded a limit of [`EvalOptions`], or the limit on nesting.
    #[error("{}: the limit is {}={max}", .limit.reason(), .limit.as_str())]
    Limit {
        /// Which limit.
        limit: LimitKind,
        /// The value of the limit.
        max: u64,
    },
    /// The source failed.
    #[error("{0}")]
    Source(#[source] SourceError),
    /// The evaluation was aborted.
    #[error("{0}")]
    Aborted(Abort),
    /// The query can't be evaluated over these series. The text is Prometheus's, where Prometheus has the same error.
    #[error("{0}")]
    Execution(String),
    /// The parameters of the evaluation make no sense, such as a step of zero.
    #[error("{0}")]
    BadRequest(String),
}

/// A warning or an info about a result, in Prometheus's words.
#[derive(Clone, PartialEq, Eq, Debug, Hash, PartialOrd, Ord)]
pub struct Annotation {
    message: String,
    start: Option<u32>,
    /// How often the annotation occurred, or 0 if occurrences are not counted.
    occurrences: u32,
}

impl Annotation {
    /// An annotation about the part of the query at `span`.
    pub fn new(message: impl Into<String>, span: Option<Span>) -> Annotation {
        Annotation {
            message: message.into(),
            start: span.map(|span| span.start),
            occurrences: 0,
        }
    }

    /// Turns the annotation into one that is reported once for all its occurrences, with their number if there are
    /// several.
    pub fn counted(self, occurrences: u32) -> Annotation {
        Annotation { occurrences, ..self }
    }

    /// Returns a copy of the annotation that refers to the part of the query that begins at the byte `start`.
    pub fn moved(&self, start: Option<u32>) -> Annotation {
        Annotation {
            start,
            ..self.clone()
        }
    }

    /// Returns how often the annotation occurred, or 0 if occurrences are not counted.
    pub fn occurrences(&self) -> u32 {
        self.occurrences
    }

    /// Merges another counted annotation with the same text. The earlier position in the query is reported.
    pub fn merge(&mut self, other: &Annotation) {
        self.occurrences = self.occurrences.saturating_add(other.occurrences);
        self.start = self.start.into_iter().chain(other.start).min();
    }

    /// Returns the byte offset in the query of the expression that the annotation is about.
    pub fn start(&self) -> Option<u32> {
        self.start
    }

    /// The text without the position in the query and without the number of occurrences.
    pub fn message(&self) -> &str {
        &self.message
    }

    /// Returns the message, followed by the number of occurrences if there are several, and by ` (line:column)` if the
    /// annotation refers to a position in `query`.
    pub fn render(&self, query: &str) -> String {
        let mut text = self.message.clone();
        if self.occurrences > 1 {
            text.push_str(&format!(" ({} occurrences)", self.occurrences));
        }
        if let Some(start) = self.start {
            let (line, column) = Span::new(start, start).line_column(query);
            text.push_str(&format!(" ({line}:{column})"));
        }
        text
    }
}

/// A sample of an instant vector.
#[derive(Clone, PartialEq, Debug)]
pub struct VectorSample {
    /// Labels of the series.
    pub labels: Labels,
    /// Unix milliseconds.
    pub timestamp_ms: i64,
    /// The value. For a histogram, this is its sum.
    pub value: f64,
    /// The value, if it is a histogram.
    pub histogram: Option<Arc<Histogram>>,
}

/// A series of a range vector.
#[derive(Clone, PartialEq, Debug)]
pub struct MatrixSeries {
    /// Labels of the series.
    pub labels: Labels,
    /// Unix milliseconds, strictly ascending.
    pub timestamps_ms: Vec<i64>,
    /// One value for each timestamp. For a histogram, this is its sum.
    pub values: Vec<f64>,
    /// The samples that are histograms, each with its index in `timestamps_ms` and `values`, in ascending order.
    pub histograms: Vec<(usize, Arc<Histogram>)>,
}

/// What a query evaluates to.
#[derive(Clone, PartialEq, Debug)]
pub enum Value {
    /// One number.
    Scalar {
        /// Unix milliseconds.
        timestamp_ms: i64,
        /// The value.
        value: f64,
    },
    /// Samples in the order that the query produces. Only a few operations, such as `sort` and `topk`, define that
    /// order.
    Vector(Vec<VectorSample>),
    /// Series, sorted by labels.
    Matrix(Vec<MatrixSeries>),
    /// One string.
    String {
        /// Unix milliseconds.
        timestamp_ms: i64,
        /// The text; bytes of the query's string that aren't UTF-8 became U+FFFD.
        value: String,
    },
}

impl Value {
    /// Estimates how many bytes the value takes in memory.
    pub fn memory_bytes(&self) -> usize {
        match self {
            Value::Scalar { .. } => 0,
            Value::String { value, .. } => value.len(),
            Value::Vector(samples) => {
                let more = |sample: &VectorSample| {
                    sample.labels.as_bytes().len()
                        + sample.histogram.as_deref().map_or(0, Histogram::memory_bytes)
                };
                size_of_val(samples.as_slice()) + samples.iter().map(more).sum::<usize>()
            }
            Value::Matrix(matrix) => {
                let more = |series: &MatrixSeries| {
                    let distinct = series.histograms.chunk_by(|a, b| Arc::ptr_eq(&a.1, &b.1));
                    let histograms: usize = distinct.map(|same| same[0].1.memory_bytes()).sum();
                    series.labels.as_bytes().len() + series.values.len() * 16 + histograms
                };
                size_of_val(matrix.as_slice()) + matrix.iter().map(more).sum::<usize>()
            }
        }
    }
}

/// What an evaluation cost.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct EvalStats {
    /// Samples read from the source.
    pub samples_read: u64,
    /// Series read from the source.
    pub series_read: u64,
    /// The peak number of bytes in memory.
    pub peak_memory_bytes: u64,
    /// The peak number of samples in memory.
    pub peak_samples: u64,
    /// Whether native histograms were among the samples.
    pub read_histograms: bool,
}

/// The answer to a query.
#[derive(Clone, PartialEq, Debug)]
pub struct Evaluated {
    /// The result.
    pub value: Value,
    /// The distinct warnings, in the order of their texts.
    pub warnings: Vec<Annotation>,
    /// The distinct infos, in the order of their texts.
    pub infos: Vec<Annotation>,
    /// The cost of the evaluation.
    pub stats: EvalStats,
}

/// Why a source could not answer. It keeps the source's own error, so that the caller of the engine finds it again
/// with [`SourceError::get`].
pub struct SourceError(Box<dyn Error + Send + Sync>);

impl SourceError {
    /// Wraps the source's error.
    pub fn new(error: impl Into<Box<dyn Error + Send + Sync>>) -> SourceError {
        SourceError(error.into())
    }

    /// The source's error, if it is an `E`.
    pub fn get<E: Error + 'static>(&self) -> Option<&E> {
        self.0.downcast_ref()
    }

    /// Takes the source's error out.
    pub fn into_inner(self) -> Box<dyn Error + Send + Sync> {
        self.0
    }
}

impl fmt::Display for SourceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Debug for SourceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Error for SourceError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        self.0.source()
    }
}
