//! A *layout* lists the series of a scrape in their order. Most targets expose the same series in the same order every
//! time, and then only the values have to be read.

use std::sync::Arc;

use hashbrown::HashSet;
use quorate_ingest::{
    ExpositionError, ExpositionFormat, ExpositionReader, ExpositionSample, ExpositionValue, SeriesList,
    TextDescription, read_exposition,
};
use quorate_series::Labels;

use crate::values::Values;

/// An exposition without its values. Only an exposition of plain numbers, with neither timestamps nor exemplars, has a
/// layout.
pub(crate) struct Layout {
    format: ExpositionFormat,
    /// The series as they are written, one after another.
    pub texts: String,
    /// For each sample, the length of its series in `texts`, and whether the sample is stored.
    samples: Vec<(usize, bool)>,
    /// The labels of the samples that are stored. Once the layout is finished, all scrapes with this layout share the
    /// list.
    stored: Arc<SeriesList>,
    /// The series that need a stale marker when they disappear. They are the same for every scrape with this layout.
    pub live: Arc<HashSet<Labels>>,
    pub kept: usize,
    pub has_foreign_series: bool,
}

impl Layout {
    pub(crate) fn new(format: ExpositionFormat) -> Layout {
        Layout {
            format,
            texts: String::new(),
            samples: Vec::new(),
            stored: Arc::default(),
            live: Arc::default(),
            kept: 0,
            has_foreign_series: false,
        }
    }

    /// Returns the value of a sample, or `None` if a layout can't have that sample.
    pub(crate) fn value_of(sample: &ExpositionSample<'_>) -> Option<f64> {
        match (sample.value, sample.timestamp_ms, sample.exemplars) {
            (ExpositionValue::Float(value), None, []) => Some(value),
            _ => None,
        }
    }

    /// Adds a sample. `stored` has the labels under which it is stored, and is `None` if the sample is dropped.
    pub(crate) fn push(&mut self, series: &str, stored: Option<&Labels>) {
        if let Some(labels) = stored {
            Arc::make_mut(&mut self.stored).push(labels);
        }
        self.texts.push_str(series);
        self.samples.push((series.len(), stored.is_some()));
    }

    /// Finishes the layout, after the last sample was added.
    pub(crate) fn finish(&mut self) {
        self.texts.shrink_to_fit();
        self.samples.shrink_to_fit();
        Arc::make_mut(&mut self.stored).shrink_to_fit();
    }

    /// The number of samples.
    pub(crate) fn scraped(&self) -> usize {
        self.samples.len()
    }

    /// Reads the values of a body. Returns `None` if the body has a different layout or can't be parsed.
    pub(crate) fn read(&self, body: &[u8], format: ExpositionFormat, time_ms: i64) -> Option<Values> {
        let mut reader = ValueReader {
            texts: &self.texts,
            samples: &self.samples,
            values: Vec::with_capacity(self.kept),
        };
        let is_read = format == self.format && read_exposition(body, format, &mut reader).is_ok();
        (is_read && reader.samples.is_empty()).then(|| Values {
            series: self.stored.clone(),
            time_ms,
            values: reader.values,
        })
    }
}

/// Reads the values of an exposition, and checks each sample against a [`Layout`]. `texts` and `samples` are the part
/// of the layout that hasn't been matched yet. Reading stops at the first sample that differs from the layout.
struct ValueReader<'a> {
    texts: &'a str,
    samples: &'a [(usize, bool)],
    values: Vec<f64>,
}

impl ExpositionReader for ValueReader<'_> {
    fn sample(&mut self, sample: &ExpositionSample<'_>) -> Result<(), ExpositionError> {
        let is_expected = self.expected_series() == Some(sample.series);
        let Some(value) = Layout::value_of(sample).filter(|_| is_expected) else {
            // Nobody sees this error: it only stops the parser, and the exposition is then read again in full.
            return Err(ExpositionError::Refused(String::new()));
        };
        let (text_bytes, is_stored) = self.samples[0];
        self.texts = &self.texts[text_bytes..];
        self.samples = &self.samples[1..];
        if is_stored {
            self.values.push(value);
        }
        Ok(())
    }

    fn description(&mut self, _: TextDescription<'_>) {}

    fn needs_descriptions(&self) -> bool {
        false
    }

    fn expected_series(&self) -> Option<&str> {
        self.samples.first().map(|&(bytes, _)| &self.texts[..bytes])
    }
}
