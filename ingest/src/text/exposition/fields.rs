//! The field numbers of the messages in `io.prometheus.client`. Only the fields that are read are listed.

/// The labels of a `Metric` and of an `Exemplar`.
pub(super) const LABELS: u32 = 1;
/// The integer count of a `Histogram` and of a `Bucket`.
pub(super) const COUNT: u32 = 1;
/// The float count of a `Histogram` and of a `Bucket`.
pub(super) const COUNT_FLOAT: u32 = 4;

/// The fields of a `MetricFamily`.
pub(super) mod family {
    pub(crate) const NAME: u32 = 1;
    pub(crate) const HELP: u32 = 2;
    pub(crate) const TYPE: u32 = 3;
    pub(crate) const METRICS: u32 = 4;
    pub(crate) const UNIT: u32 = 5;
}

/// The fields of a `Metric`.
pub(super) mod metric {
    pub(crate) const GAUGE: u32 = 2;
    pub(crate) const COUNTER: u32 = 3;
    pub(crate) const SUMMARY: u32 = 4;
    pub(crate) const UNTYPED: u32 = 5;
    pub(crate) const TIMESTAMP_MS: u32 = 6;
    pub(crate) const HISTOGRAM: u32 = 7;
}

/// The fields of a `LabelPair`.
pub(super) mod label {
    pub(crate) const NAME: u32 = 1;
    pub(crate) const VALUE: u32 = 2;
}

/// The fields of a `Counter`. A `Gauge` and an `Untyped` have only the value.
pub(super) mod counter {
    pub(crate) const VALUE: u32 = 1;
    pub(crate) const EXEMPLAR: u32 = 2;
}

/// The fields of a `Summary`.
pub(super) mod summary {
    pub(crate) const COUNT: u32 = 1;
    pub(crate) const SUM: u32 = 2;
    pub(crate) const QUANTILES: u32 = 3;
}

/// The fields of a `Quantile`.
pub(super) mod quantile {
    pub(crate) const QUANTILE: u32 = 1;
    pub(crate) const VALUE: u32 = 2;
}

/// The fields of a `Histogram`.
pub(super) mod histogram {
    pub(crate) const SUM: u32 = 2;
    pub(crate) const BUCKETS: u32 = 3;
    pub(crate) const SCHEMA: u32 = 5;
    pub(crate) const ZERO_THRESHOLD: u32 = 6;
    pub(crate) const ZERO_COUNT: u32 = 7;
    pub(crate) const ZERO_COUNT_FLOAT: u32 = 8;
    pub(crate) const NEGATIVE_SPANS: u32 = 9;
    pub(crate) const NEGATIVE_DELTAS: u32 = 10;
    pub(crate) const NEGATIVE_COUNTS: u32 = 11;
    pub(crate) const POSITIVE_SPANS: u32 = 12;
    pub(crate) const POSITIVE_DELTAS: u32 = 13;
    pub(crate) const POSITIVE_COUNTS: u32 = 14;
    pub(crate) const EXEMPLARS: u32 = 16;
}

/// The fields of a `Bucket`.
pub(super) mod bucket {
    pub(crate) const UPPER_BOUND: u32 = 2;
    pub(crate) const EXEMPLAR: u32 = 3;
}

/// The fields of a `BucketSpan`.
pub(super) mod span {
    pub(crate) const OFFSET: u32 = 1;
    pub(crate) const LENGTH: u32 = 2;
}

/// The fields of an `Exemplar`.
pub(super) mod exemplar {
    pub(crate) const VALUE: u32 = 2;
    pub(crate) const TIMESTAMP: u32 = 3;
}

/// The fields of a `Timestamp`.
pub(super) mod timestamp {
    pub(crate) const SECONDS: u32 = 1;
    pub(crate) const NANOS: u32 = 2;
}
