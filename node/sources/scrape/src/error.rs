//! Why a target counts as down.

use quorate_ingest::ExpositionError;
use quorate_scrape_discovery::HttpError;

use crate::resolution::TooManyBuckets;

/// Why a scrape has no samples. Users see it as the last error of the target.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ScrapeError {
    #[error(transparent)]
    TargetLimit(#[from] TargetLimitExceeded),
    #[error("too many targets for the limit of open files; raise it (ulimit -n)")]
    TooManyConnections,
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error(
        "the Content-Type \"{0:.100}\" is malformed or no format of metrics; if the body has metrics, give the job `fallback_scrape_protocol: PrometheusText0.0.4`"
    )]
    ContentType(String),
    #[error("the body is no valid gzip: {0}")]
    Gzip(std::io::Error),
    #[error("the body is longer than {max_bytes} bytes; see body_size_limit and scrape.max_body_bytes")]
    BodyTooLarge { max_bytes: usize },
    #[error(transparent)]
    Exposition(#[from] ExpositionError),
    #[error("metric_relabel_configs leaves a series without a name")]
    NoMetricName,
    #[error("{metric:.200} has a name that `metric_name_validation_scheme: legacy` doesn't allow")]
    NotLegacyName { metric: String },
    /// A series exceeds the limit `key`, which is `label_limit`, `label_name_length_limit` or
    /// `label_value_length_limit`.
    #[error("{key} exceeded by {metric:.200}: {found} > {limit}")]
    LabelLimit {
        key: &'static str,
        metric: String,
        found: usize,
        limit: usize,
    },
    #[error("sample_limit exceeded: {count} > {limit}")]
    SampleLimit { count: usize, limit: usize },
    #[error("{metric:.200} has {source}")]
    Buckets { metric: String, source: TooManyBuckets },
    #[error("the body has more samples than scrape.max_samples={max_samples}")]
    TooManySamples { max_samples: usize },
    #[error("with their labels, the samples take more than {factor} times scrape.max_body_bytes")]
    LabelsTooLarge { factor: usize },
}

/// A job has more targets than its `target_limit`, so all of them count as down.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("target_limit exceeded: {count} > {limit}")]
pub(crate) struct TargetLimitExceeded {
    pub count: usize,
    pub limit: usize,
}
