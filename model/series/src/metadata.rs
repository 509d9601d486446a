//! Metric metadata: the type, help and unit of each metric family.

/// The name suffixes of series that only count up: those of counters, and the cumulative series of histograms and
/// summaries.
pub const COUNTER_SUFFIXES: [&str; 4] = ["_total", "_count", "_sum", "_bucket"];

/// What the values of a metric family mean.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum MetricType {
    /// Nothing is known.
    #[default]
    Unknown,
    /// Counts up.
    Counter,
    /// Goes up and down.
    Gauge,
    /// Buckets, count and sum, or native histograms.
    Histogram,
    /// A histogram whose counts go up and down.
    GaugeHistogram,
    /// Quantiles, count and sum.
    Summary,
    /// Always 1; the information is in the labels.
    Info,
    /// One of several states.
    StateSet,
}

impl MetricType {
    /// All types, in the order of their numbers in Prometheus's remote write.
    pub const ALL: [Self; 8] = [
        Self::Unknown,
        Self::Counter,
        Self::Gauge,
        Self::Histogram,
        Self::GaugeHistogram,
        Self::Summary,
        Self::Info,
        Self::StateSet,
    ];

    /// Returns the name of the type in Prometheus's API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Counter => "counter",
            Self::Gauge => "gauge",
            Self::Histogram => "histogram",
            Self::GaugeHistogram => "gaugehistogram",
            Self::Summary => "summary",
            Self::Info => "info",
            Self::StateSet => "stateset",
        }
    }
}

/// The metadata of a metric family.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Metadata {
    /// The type of the family.
    pub kind: MetricType,
    /// The help text.
    pub help: String,
    /// The unit of the family's values.
    pub unit: String,
}
