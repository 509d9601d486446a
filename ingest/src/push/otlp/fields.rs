//! The field numbers of OTLP's messages for metrics, and of the messages that all signals share. Fields that
//! `Message::parts` and `Message::numbers` read by position have no constant here. They get their names in the pattern
//! that receives them.

pub(super) const REQUEST_RESOURCE_METRICS: u32 = 1;
pub(super) const RESOURCE_SCOPE_METRICS: u32 = 2;
pub(crate) const RESOURCE_ATTRIBUTES: u32 = 1;
pub(super) const SCOPE_METRICS: u32 = 2;
pub(crate) const SCOPE_NAME: u32 = 1;
pub(crate) const SCOPE_VERSION: u32 = 2;
pub(crate) const SCOPE_ATTRIBUTES: u32 = 3;
pub(crate) const SCOPE_DROPPED_ATTRIBUTES: u32 = 4;
pub(super) const DATA_POINTS: u32 = 1;
pub(super) const HISTOGRAM_BUCKET_COUNTS: u32 = 6;
pub(super) const HISTOGRAM_EXPLICIT_BOUNDS: u32 = 7;
pub(super) const EXPONENTIAL_BUCKET_COUNTS: u32 = 2;
pub(super) const SUMMARY_QUANTILE_VALUES: u32 = 6;
pub(super) const EXEMPLAR_FILTERED_ATTRIBUTES: u32 = 7;
/// The field with the values of an `ArrayValue` and of a `KeyValueList`.
pub(crate) const LIST_VALUES: u32 = 1;

/// The fields of a `Metric`.
pub(super) mod metric {
    pub(crate) const NAME: u32 = 1;
    pub(crate) const DESCRIPTION: u32 = 2;
    pub(crate) const UNIT: u32 = 3;
    pub(crate) const GAUGE: u32 = 5;
    pub(crate) const SUM: u32 = 7;
    pub(crate) const HISTOGRAM: u32 = 9;
    pub(crate) const EXPONENTIAL_HISTOGRAM: u32 = 10;
    pub(crate) const SUMMARY: u32 = 11;
}

/// The fields of a `NumberDataPoint`.
pub(super) mod number_point {
    pub(crate) const EXEMPLARS: u32 = 5;
    pub(crate) const ATTRIBUTES: u32 = 7;
    pub(crate) const FLAGS: u32 = 8;
}

/// The fields of a `HistogramDataPoint`.
pub(super) mod histogram_point {
    pub(crate) const EXEMPLARS: u32 = 8;
    pub(crate) const ATTRIBUTES: u32 = 9;
    pub(crate) const FLAGS: u32 = 10;
}

/// The fields of an `ExponentialHistogramDataPoint`.
pub(super) mod exponential_point {
    pub(crate) const ATTRIBUTES: u32 = 1;
    pub(crate) const FLAGS: u32 = 10;
    pub(crate) const EXEMPLARS: u32 = 11;
}

/// The fields of a `SummaryDataPoint`.
pub(super) mod summary_point {
    pub(crate) const ATTRIBUTES: u32 = 7;
    pub(crate) const FLAGS: u32 = 8;
}

/// The fields of a `KeyValue`.
pub(crate) mod key_value {
    pub(crate) const KEY: u32 = 1;
    pub(crate) const VALUE: u32 = 2;
}

/// The fields of an `AnyValue`.
pub(crate) mod any_value {
    pub(crate) const STRING: u32 = 1;
    pub(crate) const BOOL: u32 = 2;
    pub(crate) const INT: u32 = 3;
    pub(crate) const DOUBLE: u32 = 4;
    pub(crate) const ARRAY: u32 = 5;
    pub(crate) const KVLIST: u32 = 6;
    pub(crate) const BYTES: u32 = 7;
}
