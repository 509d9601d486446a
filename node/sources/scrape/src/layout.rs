//! The series of a scrape in their order. Most targets repeat them, and then only the values have to be read.

use std::sync::Arc;

use hashbrown::HashSet;
use quorate_ingest::{
    ExpositionError, ExpositionFormat, ExpositionReader, ExpositionSample, ExpositionValue, TextDescription,
    read_exposition,
};
use quorate_series::Labels;

use crate::messages::{FloatSample, Requests, put_labels};

/// An exposition without its values. It has only numbers, and neither timestamps nor exemplars.
pub(crate) struct Layout {
    format: ExpositionFormat,
    /// The series as they are written, one after another.
    pub texts: String,
    /// Their encoded labels. A sample that isn't stored has none.
    labels: Vec<u8>,
    /// For each sample, its lengths in `texts` and in `labels`.
    lengths: Vec<(usize, usize)>,
    /// What the scrape found, and each with this layout would find again.
    pub live: Arc<HashSet<Labels>>,
    pub kept: usize,
    pub has_foreign_series: bool,
}

impl Layout {
    pub(crate) fn new(format: ExpositionFormat) -> Layout {
        Layout {
            format,
            texts: String::new(),
            labels: Vec::new(),
            lengths: Vec::new(),
            live: Arc::default(),
            kept: 0,
            has_foreign_series: false,
        }
    }

    /// The value of a sample, if a layout can have that sample.
    pub(crate) fn value_of(sample: &ExpositionSample<'_>) -> Option<f64> {
        match (sample.value, sample.timestamp_ms, sample.exemplars) {
            (ExpositionValue::Float(value), None, []) => Some(value),
            _ => None,
        }
    }

    /// Adds a sample, with the labels under which it is stored.
    pub(crate) fn push(&mut self, series: &str, stored: Option<&Labels>) {
        let start = self.labels.len();
        if let Some(labels) = stored {
            put_labels(&mut self.labels, labels);
        }
        self.texts.push_str(series);
        self.lengths.push((series.len(), self.labels.len() - start));
    }

    pub(crate) fn shrink_to_fit(&mut self) {
        self.texts.shrink_to_fit();
        self.labels.shrink_to_fit();
        self.lengths.shrink_to_fit();
    }

    /// The number of samples.
    pub(crate) fn scraped(&self) -> usize {
        self.lengths.len()
    }

    /// Adds the samples of a body to `samples`. `None`: it has another layout, or an error.
    pub(crate) fn read(
        &self,
        body: &[u8],
        format: ExpositionFormat,
        time_ms: i64,
        samples: Requests,
    ) -> Option<Requests> {
        let mut reader = ValueReader {
            texts: &self.texts,
            labels: &self.labels,
            lengths: &self.lengths,
            sample: FloatSample::at(time_ms),
            samples,
        };
        let is_read = format == self.format && read_exposition(body, format, &mut reader).is_ok();
        (is_read && reader.lengths.is_empty()).then_some(reader.samples)
    }
}

/// Holds what is left of a [`Layout`], and stops at the first sample that differs from it.
struct ValueReader<'a> {
    texts: &'a str,
    labels: &'a [u8],
    lengths: &'a [(usize, usize)],
    sample: FloatSample,
    samples: Requests,
}

impl ExpositionReader for ValueReader<'_> {
    fn sample(&mut self, sample: &ExpositionSample<'_>) -> Result<(), ExpositionError> {
        let is_expected = self.expected_series() == Some(sample.series);
        let Some(value) = Layout::value_of(sample).filter(|_| is_expected) else {
            // Nobody sees this error, because the exposition is read again.
            return Err(ExpositionError::Refused(String::new()));
        };
        let (text_bytes, label_bytes) = self.lengths[0];
        let (labels, rest) = self.labels.split_at(label_bytes);
        self.texts = &self.texts[text_bytes..];
        self.labels = rest;
        self.lengths = &self.lengths[1..];
        if !labels.is_empty() {
            self.samples.encoded_float(labels, &mut self.sample, value);
        }
        Ok(())
    }

    fn description(&mut self, _: TextDescription<'_>) {}

    fn needs_descriptions(&self) -> bool {
        false
    }

    fn expected_series(&self) -> Option<&str> {
        self.lengths.first().map(|&(bytes, _)| &self.texts[..bytes])
    }
}
