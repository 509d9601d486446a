//! The limits of queries and results.

/// The maximum length of a query, or the maximum total length of all texts of a simple search.
pub const MAX_QUERY_BYTES: usize = 64 << 10;
/// The maximum number of tokens in a query. This bounds the work for each span.
pub const MAX_TOKENS: usize = 2048;
/// How deeply expressions may nest. A chain of `&&`, of `||` or of `|` is one level.
pub const MAX_DEPTH: usize = 64;
/// The maximum number of groupings and aggregates in a query. Each adds an attribute to every span set.
pub const MAX_COMPUTED_ATTRIBUTES: usize = 16;
/// The maximum number of regular expressions in a query.
pub const MAX_REGEXES: usize = 32;
/// The memory that the regular expressions of a query may take together once they are compiled.
pub const MAX_REGEX_BYTES: usize = 8 << 20;
/// The maximum number of tags in a simple search.
pub const MAX_TAGS: usize = 64;
/// The maximum number of span sets that are returned for one trace.
pub const MAX_SPAN_SETS: usize = 100;
/// Once the span sets of a trace take this much memory, further spans are only counted.
pub const MAX_TRACE_RESULT_BYTES: usize = 1 << 20;
/// Once a result takes this much memory, the search ends, and reports how far back in time it has searched.
pub const MAX_RESULT_BYTES: usize = 16 << 20;
/// The maximum number of steps in the time range of a metrics query. Aligning the range may add three more.
pub const MAX_STEPS: usize = 10_000;
/// The maximum number of attributes by which a metrics function groups.
pub const MAX_GROUPINGS: usize = 5;
/// The maximum number of `topk`, `bottomk` and comparison stages after a metrics function.
pub const MAX_SAMPLE_FILTERS: usize = 16;
/// The maximum number of values that `compare()` returns for each attribute.
pub const MAX_COMPARED_VALUES: usize = 1_000;
/// The memory that the series of a metrics query may take while they are computed. It applies separately to each source
/// and to the merge of their results.
pub const MAX_METRICS_BYTES: usize = 64 << 20;
/// The maximum number of series in a result.
pub const MAX_SERIES: usize = 50_000;
/// The maximum number of samples in a result, over all series.
pub const MAX_SAMPLES: usize = 500_000;
/// The maximum number of exemplars in a result, over all series.
pub const MAX_EXEMPLARS: usize = 100;
/// One hour. When a query finds a trace by one span, it reads at least those spans of the trace that are within this
/// time of that span.
pub const TRACE_REACH_NS: u64 = 3_600_000_000_000;
/// The maximum number of traces whose spans are looked up in one batch.
pub(crate) const MAX_TRACES_AT_ONCE: usize = 1 << 17;
/// On each side of its time range, a search inspects at most this many traces that may overlap the range.
pub const MAX_OUTSIDE_TRACES: usize = 1 << 16;
/// The maximum number of *long* traces that a search inspects. A long trace has spans in the search's time range, but
/// the spans that make it match may be more than [`TRACE_REACH_NS`] away from that range.
pub const MAX_LONG_TRACES: usize = 1 << 12;
/// A search ends after it has inspected this many traces of one source, and reports how far back in time it has
/// searched. The limit bounds the number of trace ids that the search has to remember.
pub const MAX_SEARCHED_TRACES: usize = 2_000_000;
