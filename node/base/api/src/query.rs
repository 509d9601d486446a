//! The interface of the read path.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use quorate_promql::value::Value;
use quorate_series::{Labels, Matcher, Metadata, SampleColumns, SeriesExemplars};

use crate::{ApiError, Caller};

/// The consistency that a read guarantees.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadLevel {
    /// The query sees every write that was acknowledged before the query began, on every shard that it reads.
    Linearizable,
    /// No replica that is read is staler than `ReadOptions::max_staleness_ms`.
    Bounded,
    /// The read returns whatever a replica has, however stale that is.
    Local,
}

impl ReadLevel {
    /// The name in files, flags and request parameters.
    pub const fn as_str(self) -> &'static str {
        match self {
            ReadLevel::Linearizable => "linearizable",
            ReadLevel::Bounded => "bounded",
            ReadLevel::Local => "local",
        }
    }

    /// The level of this name.
    pub fn from_name(name: &str) -> Option<ReadLevel> {
        let all = [ReadLevel::Linearizable, ReadLevel::Bounded, ReadLevel::Local];
        all.into_iter().find(|level| level.as_str() == name)
    }
}

/// The options of a read, such as the freshness that it requires. In a field, `None` selects the node's configured
/// default.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ReadOptions {
    /// The consistency level.
    pub level: Option<ReadLevel>,
    /// The maximum staleness for [`ReadLevel::Bounded`], in milliseconds.
    pub max_staleness_ms: Option<u64>,
    /// Whether to answer without the shards that can't be read, with a warning for each, instead of failing.
    pub partial_response: bool,
    /// Whether to disable push-down, whatever the configuration says. This node then reads all series and evaluates the
    /// whole query itself.
    pub no_push_down: bool,
    /// Whether to evaluate every step, bypassing the query cache.
    pub no_cache: bool,
}

/// An instant query.
#[derive(Debug, Clone, PartialEq)]
pub struct InstantParams {
    /// The PromQL query. A parse error is [`ErrorCode::BadData`](quorate_proto::ErrorCode::BadData) with a message like
    /// `1:5: parse error: …`. The frontend adds the name of the request parameter to that message.
    pub query: String,
    /// Milliseconds since the Unix epoch.
    pub time_ms: i64,
    /// The lookback in milliseconds. `None` selects the configured lookback.
    pub lookback_ms: Option<i64>,
    /// The consistency and other options of the read.
    pub read: ReadOptions,
}

/// A range query. It must have `start_ms <= end_ms`, `step_ms > 0`, and at most 11,000 steps.
#[derive(Debug, Clone, PartialEq)]
pub struct RangeParams {
    /// PromQL of type scalar or instant vector; anything else is [`ErrorCode::BadData`](quorate_proto::ErrorCode::BadData).
    pub query: String,
    /// Milliseconds since the Unix epoch.
    pub start_ms: i64,
    /// Milliseconds since the Unix epoch, inclusive.
    pub end_ms: i64,
    /// Resolution in milliseconds.
    pub step_ms: i64,
    /// The lookback in milliseconds. `None` selects the configured lookback.
    pub lookback_ms: Option<i64>,
    /// The consistency and other options of the read.
    pub read: ReadOptions,
}

/// The parameters of a request for series, label names or label values.
#[derive(Debug, Clone, PartialEq)]
pub struct MetaParams {
    /// PromQL selectors. A series is selected if it matches any of them. An empty list selects all series.
    pub matches: Vec<String>,
    /// Milliseconds since the Unix epoch.
    pub start_ms: i64,
    /// Milliseconds since the Unix epoch, inclusive.
    pub end_ms: i64,
    /// The number of results after which the implementation may stop. The frontend asks for one more result than it
    /// will return, so that it knows whether the list is truncated.
    pub max_results: Option<usize>,
    /// The consistency and other options of the read.
    pub read: ReadOptions,
}

/// The parameters of a read of raw samples.
#[derive(Debug, Clone)]
pub struct RawParams {
    /// Sets of matchers. A series is selected if it matches all matchers of any set.
    pub matchers: Vec<Vec<Matcher>>,
    /// Milliseconds since the Unix epoch.
    pub start_ms: i64,
    /// Milliseconds since the Unix epoch, inclusive.
    pub end_ms: i64,
    /// How much of the result the caller uses.
    pub scope: RawScope,
    /// The consistency and other options of the read. A raw read fails rather than leave out a shard, whatever
    /// [`ReadOptions::partial_response`] says, because remote read, federation and streams can't carry a warning.
    pub read: ReadOptions,
}

/// How much of a raw read its caller uses. Replicas may leave out the rest, but don't have to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RawScope {
    /// The caller uses all samples of all series.
    All,
    /// The caller uses only the newest sample of each series, which may be a stale marker.
    NewestSamples,
    /// The caller uses only the first part of a stream. A part ends once it has [`SAMPLES_PER_PART`] samples.
    FirstPart,
}

/// Which exemplars are wanted.
#[derive(Debug, Clone)]
pub struct ExemplarParams {
    /// Sets of matchers. A series is selected if it matches all matchers of any set.
    pub matchers: Vec<Vec<Matcher>>,
    /// Milliseconds since the Unix epoch.
    pub start_ms: i64,
    /// Milliseconds since the Unix epoch, inclusive.
    pub end_ms: i64,
    /// The consistency and other options of the read.
    pub read: ReadOptions,
}

/// Which metadata is wanted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MetadataParams {
    /// The metric family; `None` for all.
    pub family: Option<String>,
    /// The maximum number of families to return. The first families in order of their names are chosen. `None` returns
    /// all.
    pub max_results: Option<usize>,
    /// The consistency and other options of the read.
    pub read: ReadOptions,
}

/// A series and its samples, stale markers included.
#[derive(Debug, Clone)]
pub struct RawSeries {
    /// The labels of the series.
    pub labels: Labels,
    /// The samples of the series.
    pub samples: SampleColumns,
}

/// The number of samples after which a part of a streamed response ends, and a new part begins.
pub const SAMPLES_PER_PART: usize = 64 * 1024;

/// A part of a streamed answer.
#[derive(Debug, Clone)]
pub struct RawPart {
    /// The series in this part. A series is never split across parts.
    pub series: Vec<RawSeries>,
    /// The report of what was read. Only the last part has it.
    pub report: Option<ReadReport>,
}

/// A result with its annotations and statistics.
#[derive(Debug, Clone, PartialEq)]
pub struct QueryResponse<T> {
    /// The answer itself.
    pub value: T,
    /// Warnings for the user, which say that the result may be wrong.
    pub warnings: Vec<String>,
    /// Notes for the user, which say that the expression may not do what was meant.
    pub infos: Vec<String>,
    /// What was read.
    pub report: ReadReport,
    /// What an evaluation cost; zeros where nothing was evaluated.
    pub cost: QueryCost,
    /// The answer's memory reservation, which must be kept until the answer is sent.
    pub memory: Reserved,
}

/// An answer's reservation in the memory for queries. It is released when the last clone is dropped.
#[derive(Debug, Clone, Default)]
pub struct Reserved {
    _lease: Option<Arc<dyn Any + Send + Sync>>,
}

impl Reserved {
    /// Keeps `lease` alive.
    pub fn new(lease: Arc<dyn Any + Send + Sync>) -> Reserved {
        Reserved { _lease: Some(lease) }
    }

    /// Wraps an iterator over the pieces of an answer, so that the reservation lasts as long as the iterator.
    pub fn keep_during<I: Iterator>(self, mut pieces: I) -> impl Iterator<Item = I::Item> {
        std::iter::from_fn(move || {
            let _share = &self;
            pieces.next()
        })
    }
}

/// All reservations compare as equal, because a reservation is not part of an answer's value.
impl PartialEq for Reserved {
    fn eq(&self, _: &Reserved) -> bool {
        true
    }
}

/// What a query cost.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct QueryCost {
    /// How long the query waited for its turn.
    pub queued: Duration,
    /// How long it took to parse the query and to ask the replicas for their progress.
    pub prepared: Duration,
    /// How long the evaluation took, including the reads.
    pub evaluated: Duration,
    /// Samples read.
    pub samples: u64,
    /// The highest number of samples that were held at once.
    pub peak_samples: u64,
    /// The highest number of bytes that were held at once.
    pub peak_memory_bytes: u64,
}

/// What was read, and how fresh it was.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadReport {
    /// The consistency level that the read met.
    pub level: ReadLevel,
    /// One item for each replica that was read.
    pub shards: Vec<ShardRead>,
}

/// A shard's replica that was read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShardRead {
    /// The shard.
    pub shard: u32,
    /// The node whose replica was read.
    pub node: u64,
    /// The applied log index before the replica was first read.
    pub applied_before: u64,
    /// The applied log index after the replica was last read.
    pub applied_after: u64,
    /// An upper bound on the staleness of the data that was read. It is 0 for a linearizable read, and `None` if
    /// unknown.
    pub staleness_ms: Option<u64>,
}

impl ShardRead {
    /// Extends this report by another read of the same replica.
    pub fn include(&mut self, other: ShardRead) {
        self.applied_before = self.applied_before.min(other.applied_before);
        self.applied_after = self.applied_after.max(other.applied_after);
        // If either staleness is unknown, the combined staleness is unknown too.
        let ages = self.staleness_ms.zip(other.staleness_ms);
        self.staleness_ms = ages.map(|(own, other)| own.max(other));
    }
}

/// Answers questions about what is stored.
pub trait QueryApi: Send + Sync {
    /// Evaluates at one time.
    fn instant(
        &self,
        caller: Caller,
        params: InstantParams,
    ) -> BoxFuture<'_, Result<QueryResponse<Value>, ApiError>>;
    /// Evaluates at each step. The value is a matrix.
    fn range(
        &self,
        caller: Caller,
        params: RangeParams,
    ) -> BoxFuture<'_, Result<QueryResponse<Value>, ApiError>>;
    /// Returns the matching series that have samples, together with those samples. The series are unique and sorted by
    /// labels.
    fn raw(
        &self,
        caller: Caller,
        params: RawParams,
    ) -> BoxFuture<'_, Result<QueryResponse<Vec<RawSeries>>, ApiError>>;
    /// Like `raw`, but streams the series as they are read, shard by shard, however many there are. A slow consumer
    /// slows the reading down, and dropping the stream ends the reading.
    fn raw_stream(&self, caller: Caller, params: RawParams) -> BoxStream<'static, Result<RawPart, ApiError>>;
    /// Returns the exemplars of the matching series, grouped by series and sorted by labels.
    fn exemplars(
        &self,
        caller: Caller,
        params: ExemplarParams,
    ) -> BoxFuture<'_, Result<QueryResponse<Vec<SeriesExemplars>>, ApiError>>;
    /// Returns the type, help and unit of metric families, keyed by the family's name.
    fn metadata(
        &self,
        caller: Caller,
        params: MetadataParams,
    ) -> BoxFuture<'_, Result<QueryResponse<BTreeMap<String, Metadata>>, ApiError>>;
    /// Returns the matching series, sorted and without duplicates.
    fn series(
        &self,
        caller: Caller,
        params: MetaParams,
    ) -> BoxFuture<'_, Result<QueryResponse<Vec<Labels>>, ApiError>>;
    /// Returns the label names of the matching series, sorted and without duplicates.
    fn label_names(
        &self,
        caller: Caller,
        params: MetaParams,
    ) -> BoxFuture<'_, Result<QueryResponse<Vec<String>>, ApiError>>;
    /// Returns the values of a label in the matching series, sorted and without duplicates.
    fn label_values(
        &self,
        caller: Caller,
        name: String,
        params: MetaParams,
    ) -> BoxFuture<'_, Result<QueryResponse<Vec<String>>, ApiError>>;
}
