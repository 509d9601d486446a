//! The limits that can be changed while the cluster runs. This is their only declaration: the configuration key with
//! its flag, variable and help, the bounds, `quorate cluster limits` and the stored value all follow from it.
//!
//! To add a limit, declare it here and enforce it with `View::limit` of `quorate_cluster`. Earlier releases refuse a
//! limit that they don't know, so its `level` must be a format level that no release has yet.

const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;
const DAY_MS: u64 = 24 * HOUR_MS;
const CENTURY_MS: u64 = 100 * 365 * DAY_MS;
const U32_MAX: u64 = u32::MAX as u64;

/// The declaration of a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limit {
    /// The limit's name in commands, in stored state, and in the section `limits` of the configuration.
    pub name: &'static str,
    /// The lines of the limit's documentation, each with a leading space.
    pub help: &'static [&'static str],
    /// Whether a tenant can override the limit.
    pub by_tenant: bool,
    /// Whether the value is a duration in milliseconds.
    pub is_time: bool,
    /// The value that applies if the configuration gives none, or if the cluster was created before the limit existed.
    pub default: u64,
    /// The smallest allowed value.
    pub min: u64,
    /// The largest allowed value.
    pub max: u64,
    /// The format level from which the limit can be set.
    pub level: u32,
}

/// Declares a constant for each limit, and [`LIMITS`] with all of them.
macro_rules! limits {
    ($( $(#[doc = $help:literal])+ $constant:ident { $($field:ident: $value:expr),+ $(,)? } )+) => {
        $(
            $(#[doc = $help])+
            pub const $constant: Limit = Limit { help: &[$($help),+], $($field: $value),+ };
        )+

        /// Every limit.
        pub const LIMITS: &[Limit] = &[$($constant),+];
    };
}

limits! {
    /// The out-of-order window: how much older than the newest sample of its series a sample may be.
    OOO_WINDOW {
        name: "ooo_window", by_tenant: false, is_time: true, level: 1,
        default: 30 * MINUTE_MS, min: 0, max: CENTURY_MS,
    }

    /// How long samples are kept. A tenant's own retention can only be shorter than that of the cluster.
    RETENTION {
        name: "retention", by_tenant: true, is_time: true, level: 1,
        default: 15 * DAY_MS, min: HOUR_MS, max: CENTURY_MS,
    }

    /// How long samples stay on the nodes' disks. Backups move older days to the archive in `store.url`, which then has
    /// their only copy. The minimum is a day. With 0, nothing is moved.
    LOCAL_RETENTION {
        name: "local_retention", by_tenant: false, is_time: true, level: 7,
        default: 0, min: 0, max: CENTURY_MS,
    }

    /// How far in the future the timestamp of a sample may be.
    MAX_AHEAD {
        name: "max_ahead", by_tenant: false, is_time: true, level: 1,
        default: 10 * MINUTE_MS, min: 0, max: CENTURY_MS,
    }

    /// Maximum number of active series on one shard. Samples of further series are refused.
    MAX_SERIES_PER_SHARD {
        name: "max_series_per_shard", by_tenant: false, is_time: false, level: 1,
        default: 2_000_000, min: 1, max: U32_MAX,
    }

    /// Maximum number of exemplars that a shard keeps for a tenant. New ones replace the oldest. 0 keeps none.
    MAX_EXEMPLARS_PER_SHARD {
        name: "max_exemplars_per_shard", by_tenant: false, is_time: false, level: 1,
        default: 10_000, min: 0, max: U32_MAX,
    }

    /// Maximum number of metric families for which a shard keeps the type, help and unit, for each tenant. The metadata
    /// of further families is dropped.
    MAX_METADATA_PER_SHARD {
        name: "max_metadata_per_shard", by_tenant: false, is_time: false, level: 1,
        default: 20_000, min: 0, max: U32_MAX,
    }

    /// Maximum number of active series of a tenant in the whole cluster. 0 means no limit. A series stays active
    /// for 2 h 20 min to 4 h 40 min after its newest sample.
    MAX_SERIES {
        name: "max_series", by_tenant: true, is_time: false, level: 1,
        default: 0, min: 0, max: u64::MAX,
    }

    /// Maximum number of samples per second that one node accepts from a tenant. Beyond it, senders get 503 with
    /// the time to wait. A burst may be ten times as large. 0 means no limit.
    MAX_SAMPLES_PER_SECOND {
        name: "max_samples_per_second", by_tenant: true, is_time: false, level: 1,
        default: 0, min: 0, max: u64::MAX,
    }

    /// Maximum number of labels of a series, including the metric name.
    MAX_LABELS {
        name: "max_labels", by_tenant: true, is_time: false, level: 1,
        default: 64, min: 1, max: U32_MAX,
    }

    /// Maximum length of a label name or metric name, in bytes.
    MAX_LABEL_NAME_BYTES {
        name: "max_label_name_bytes", by_tenant: true, is_time: false, level: 1,
        default: 1_024, min: 8, max: U32_MAX,
    }

    /// Maximum length of a label value, in bytes.
    MAX_LABEL_VALUE_BYTES {
        name: "max_label_value_bytes", by_tenant: true, is_time: false, level: 1,
        default: 4_096, min: 1, max: U32_MAX,
    }

    /// Maximum number of queries of a tenant that one node runs at once. The same limit applies to the tenant's reads
    /// of traces. Further requests wait, within their timeout. Rules don't count. 0 means no limit.
    MAX_CONCURRENT_QUERIES {
        name: "max_concurrent_queries", by_tenant: true, is_time: false, level: 7,
        default: 0, min: 0, max: U32_MAX,
    }

    /// The longest time range that a query, a read of samples or a search of traces may cover, including the ranges of
    /// a query's selectors and subqueries. A longer one is refused. Rules are exempt. 0 means no limit.
    MAX_QUERY_RANGE {
        name: "max_query_range", by_tenant: true, is_time: true, level: 7,
        default: 0, min: 0, max: CENTURY_MS,
    }

    /// How long spans are kept after they have arrived.
    SPAN_RETENTION {
        name: "span_retention", by_tenant: true, is_time: true, level: 6,
        default: 7 * DAY_MS, min: MINUTE_MS, max: CENTURY_MS,
    }

    /// How long spans stay on the nodes' disks after they have arrived. Backups move older ones to the archive in
    /// `store.url`, which then has their only copy. With 0, nothing is moved.
    SPAN_LOCAL_RETENTION {
        name: "span_local_retention", by_tenant: false, is_time: true, level: 7,
        default: 0, min: 0, max: CENTURY_MS,
    }

    /// Maximum number of spans per second that one node accepts from a tenant. Beyond it, senders get 503 with the
    /// time to wait. A burst may be ten times as large. 0 means no limit.
    MAX_SPANS_PER_SECOND {
        name: "max_spans_per_second", by_tenant: true, is_time: false, level: 6,
        default: 0, min: 0, max: u64::MAX,
    }

    /// Maximum number of attributes of a span, a resource, an event or a link. It also limits the number of events and
    /// of links in a span. Further ones are dropped, and the span records how many.
    MAX_SPAN_ATTRIBUTES {
        name: "max_span_attributes", by_tenant: true, is_time: false, level: 6,
        default: 128, min: 1, max: 4_096,
    }

    /// Maximum length of a name or value in a span, in bytes. A longer one is truncated and marked.
    MAX_SPAN_ATTRIBUTE_BYTES {
        name: "max_span_attribute_bytes", by_tenant: true, is_time: false, level: 6,
        default: 2_048, min: 64, max: 256 << 10,
    }

    /// Maximum number of a tenant's operations and service graph edges for which one span group computes metrics.
    /// Further ones are counted as `other`. With 0, no metrics are computed from spans.
    MAX_SPAN_OPERATIONS {
        name: "max_span_operations", by_tenant: true, is_time: false, level: 6,
        default: 2_000, min: 0, max: 100_000,
    }

    /// How long log lines are kept after they have arrived.
    LINE_RETENTION {
        name: "line_retention", by_tenant: true, is_time: true, level: 7,
        default: 15 * DAY_MS, min: MINUTE_MS, max: CENTURY_MS,
    }

    /// How long log lines stay on the nodes' disks after they have arrived. Backups move older ones to the archive in
    /// `store.url`, which then has their only copy. With 0, nothing is moved.
    LINE_LOCAL_RETENTION {
        name: "line_local_retention", by_tenant: false, is_time: true, level: 7,
        default: 0, min: 0, max: CENTURY_MS,
    }

    /// Maximum number of bytes of log lines per second that one node accepts from a tenant, counting texts and
    /// structured metadata. Beyond it, senders get 503 with the time to wait. A burst may be ten times as large. 0
    /// means no limit.
    MAX_LINE_BYTES_PER_SECOND {
        name: "max_line_bytes_per_second", by_tenant: true, is_time: false, level: 7,
        default: 0, min: 0, max: u64::MAX,
    }

    /// Maximum length of the text of a line, in bytes. A longer one is truncated and marked.
    MAX_LINE_BYTES {
        name: "max_line_bytes", by_tenant: true, is_time: false, level: 7,
        default: 256 << 10, min: 256, max: 256 << 10,
    }

    /// Maximum number of fields in the structured metadata of a line. Further ones are joined into one field.
    MAX_LINE_FIELDS {
        name: "max_line_fields", by_tenant: true, is_time: false, level: 7,
        default: 1_000, min: 8, max: 1_000,
    }
}
