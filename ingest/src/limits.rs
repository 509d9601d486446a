//! The limits of one request and of one series.

/// The maximum size of a decompressed request, whatever the configuration says. The limit ensures that offsets into a
/// batch fit into 32 bits. It leaves room for a batch to grow to twice the size of its request, which can happen
/// because the batch appends a copy of labels that are scattered in the request.
pub const MAX_REQUEST_BYTES: usize = 1 << 30;

/// The limits of one request and of one series. A request that exceeds its limits is refused as a whole
/// ([`crate::DecodeError::TooLarge`]). A series that exceeds its limits is refused on its own ([`crate::SeriesError`]).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DecodeLimits {
    /// The maximum size of a request after decompression, in bytes. Default: 32 MiB. Larger values are capped at
    /// [`MAX_REQUEST_BYTES`].
    pub max_decompressed_bytes: usize,
    /// The maximum number of series in a request, including those without samples. The same limit applies to the number
    /// of metrics with metadata. Default: 200,000.
    pub max_series_per_request: usize,
    /// The maximum number of samples in a request. The same limit applies separately to native histograms and to
    /// exemplars. Default: 500,000. Larger values are capped at `u32::MAX`.
    pub max_samples_per_request: usize,
    /// The maximum number of labels that a series is sent with, including the metric name and labels with empty values.
    /// Default: 64.
    pub max_labels_per_series: usize,
    /// The maximum length of a label name, in bytes. Default: 1,024.
    pub max_label_name_bytes: usize,
    /// The maximum length of a label value other than the metric name, in bytes. Default: 4,096.
    pub max_label_value_bytes: usize,
    /// The maximum length of a metric name, in bytes. Default: 1,024.
    pub max_metric_name_bytes: usize,
}

impl DecodeLimits {
    /// The limits in force when nothing is configured.
    pub const DEFAULT: DecodeLimits = DecodeLimits {
        max_decompressed_bytes: 32 << 20,
        max_series_per_request: 200_000,
        max_samples_per_request: 500_000,
        max_labels_per_series: 64,
        max_label_name_bytes: 1_024,
        max_label_value_bytes: 4_096,
        max_metric_name_bytes: 1_024,
    };

    pub(crate) fn request_bytes(&self) -> usize {
        self.max_decompressed_bytes.min(MAX_REQUEST_BYTES)
    }

    pub(crate) fn request_samples(&self) -> usize {
        self.max_samples_per_request.min(u32::MAX as usize)
    }
}

impl Default for DecodeLimits {
    fn default() -> Self {
        Self::DEFAULT
    }
}
