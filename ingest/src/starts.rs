//! Start timestamps: since when the counters of a request's samples count.

/// The start of one sample or native histogram. Only of remote write 2.0 and OpenTelemetry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Start {
    /// The position of its series in the batch.
    pub series: u32,
    /// Time of the sample, in ms since the Unix epoch.
    pub timestamp_ms: i64,
    /// Since when it counts, in ms since the Unix epoch, never 0. It may make no sense, even be later than the sample.
    pub start_ms: i64,
}

impl Start {
    /// The start that a sender gave, if any. Queries decide how to interpret it.
    #[inline]
    pub(crate) fn of_sample(series: usize, timestamp_ms: i64, start_ms: i64) -> Option<Start> {
        (start_ms != 0).then_some(Start {
            series: series as u32,
            timestamp_ms,
            start_ms,
        })
    }
}
