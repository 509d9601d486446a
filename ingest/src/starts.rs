//! Start timestamps. The start timestamp of a sample is the time at which its counter began counting.

/// The start timestamp of one sample or native histogram. Only remote write 2.0 and OpenTelemetry have these.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Start {
    /// The position of the sample's series in the batch.
    pub series: u32,
    /// Time of the sample, in ms since the Unix epoch.
    pub timestamp_ms: i64,
    /// The time since which the counter has been counting, in ms since the Unix epoch. It is never 0, but may be
    /// implausible, or even later than the sample.
    pub start_ms: i64,
}

impl Start {
    /// Returns the `Start` of a sample, or `None` if `start_ms` is 0, which means that the sender gave none. The value
    /// isn't validated, because queries decide how to interpret it.
    #[inline]
    pub(crate) fn of_sample(series: usize, timestamp_ms: i64, start_ms: i64) -> Option<Start> {
        (start_ms != 0).then_some(Start {
            series: series as u32,
            timestamp_ms,
            start_ms,
        })
    }
}
