//! The samples of a scrape that has the same series as the previous scrape. A node stores these samples without
//! encoding them.

use std::sync::Arc;

use quorate_ingest::SeriesList;
use quorate_series::Labels;

/// A sample takes at most this many bytes in a request, without its labels.
const ENCODED_SAMPLE_BYTES: usize = 22;

/// One float sample for each series in a list, all with the same timestamp.
#[derive(Debug, Clone)]
pub struct Values {
    /// The series.
    pub series: Arc<SeriesList>,
    /// The time of all values, in Unix milliseconds.
    pub time_ms: i64,
    /// The values, in the order of the series.
    pub values: Vec<f64>,
}

impl Values {
    pub(crate) fn of<'a>(time_ms: i64, samples: impl IntoIterator<Item = (&'a Labels, f64)>) -> Values {
        let mut series = SeriesList::default();
        let mut values = Vec::new();
        for (labels, value) in samples {
            series.push(labels);
            values.push(value);
        }
        Values {
            series: Arc::new(series),
            time_ms,
            values,
        }
    }

    /// Returns the approximate size of the values in a request.
    pub(crate) fn encoded_bytes(&self) -> usize {
        self.series.bytes() + self.values.len() * ENCODED_SAMPLE_BYTES
    }
}

/// The samples of one write, in their order.
#[derive(Debug, Clone)]
pub enum Samples {
    /// An uncompressed remote write 1.0 request.
    Request(Vec<u8>),
    /// Values of known series.
    Values(Vec<Values>),
}

impl Samples {
    pub(crate) fn encoded_bytes(&self) -> usize {
        match self {
            Samples::Request(request) => request.len(),
            Samples::Values(all) => all.iter().map(Values::encoded_bytes).sum(),
        }
    }
}
