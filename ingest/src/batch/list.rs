//! Lists of series that are written repeatedly, each time with new values.

use super::{Batch, Entry};
use crate::error::too_many_samples;
use crate::raw_labels::put_label;
use crate::{DecodeError, DecodeLimits};

/// The labels of some series, in the form in which a batch holds them.
#[derive(Debug, Clone, Default)]
pub struct SeriesList {
    bytes: Vec<u8>,
    /// Where the labels of each series end.
    ends: Vec<usize>,
}

impl SeriesList {
    /// Adds a series. Its labels are not validated here.
    pub fn push<'a>(&mut self, labels: impl IntoIterator<Item = (&'a str, &'a str)>) {
        for (name, value) in labels {
            put_label(&mut self.bytes, name.as_bytes(), &[value.as_bytes()]);
        }
        self.ends.push(self.bytes.len());
    }

    /// The [raw labels](crate::SeriesRef::raw_labels) of each series.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &[u8]> {
        let start = |at: usize| at.checked_sub(1).map_or(0, |before| self.ends[before]);
        (0..self.ends.len()).map(move |at| &self.bytes[start(at)..self.ends[at]])
    }

    /// Returns the total size of all labels, in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Frees the memory that was reserved for further series.
    pub fn shrink_to_fit(&mut self) {
        self.bytes.shrink_to_fit();
        self.ends.shrink_to_fit();
    }
}

impl Batch {
    /// Appends the series of a list. Each series gets one sample, with the time `time_ms` and the corresponding element
    /// of `values`.
    ///
    /// # Errors
    /// [`DecodeError::TooLarge`] when the batch would exceed a limit of a request. The batch is then unchanged.
    ///
    /// # Panics
    /// Unless there is one value for each series.
    pub fn push_list(
        &mut self,
        list: &SeriesList,
        (time_ms, values): (i64, &[f64]),
        limits: &DecodeLimits,
    ) -> Result<(), DecodeError> {
        assert_eq!(list.ends.len(), values.len(), "each series needs one value");
        self.forget_stale_bytes();
        let offset = self.bytes.len();
        let first = self.timestamps.len();
        for (limit, size, max) in [
            (
                "max_series_per_request",
                self.len() + values.len(),
                limits.max_series_per_request,
            ),
            (
                "max_decompressed_bytes",
                offset + list.bytes(),
                limits.request_bytes(),
            ),
        ] {
            if size > max {
                return Err(DecodeError::too_large(limit, size, max));
            }
        }
        if first + values.len() > limits.request_samples() {
            return Err(too_many_samples(limits.request_samples()));
        }
        self.bytes.extend_from_slice(&list.bytes);
        self.timestamps.resize(first + values.len(), time_ms);
        self.values.extend_from_slice(values);
        let exemplars = self.exemplars.len();
        let histograms = self.histograms.len();
        let mut start = offset;
        self.entries
            .extend(list.ends.iter().zip(first..).map(|(end, sample)| {
                let labels = std::mem::replace(&mut start, offset + end)..offset + end;
                Entry::new(
                    labels,
                    sample..sample + 1,
                    exemplars..exemplars,
                    histograms..histograms,
                )
            }));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LABELS: [&[(&str, &str)]; 2] = [&[("__name__", "up")], &[("__name__", "load"), ("cpu", "1")]];

    fn list() -> SeriesList {
        let mut list = SeriesList::default();
        LABELS.iter().for_each(|labels| list.push(labels.iter().copied()));
        list
    }

    fn content(batch: &Batch) -> Vec<(&[u8], &[i64], &[f64])> {
        let series = batch.iter();
        series
            .map(|it| (it.raw_labels(), it.timestamps(), it.values()))
            .collect()
    }

    #[test]
    fn a_list_gives_the_batch_that_its_series_give() {
        let mut batch = Batch::new();
        let mut expected = Batch::new();
        let limits = DecodeLimits::DEFAULT;
        for (time_ms, values) in [(5, [1.0, 2.0]), (6, [3.0, 4.0])] {
            batch.push_list(&list(), (time_ms, &values), &limits).unwrap();
            for (labels, value) in LABELS.iter().zip(values) {
                expected
                    .push_series(labels.iter().copied(), [(time_ms, value)], &limits)
                    .unwrap();
            }
        }
        assert_eq!(content(&batch), content(&expected));
        assert!(list().iter().eq(batch.iter().take(2).map(|it| it.raw_labels())));
    }

    #[test]
    fn a_list_beyond_a_limit_changes_nothing() {
        let by_series = DecodeLimits {
            max_series_per_request: 2,
            ..DecodeLimits::DEFAULT
        };
        let by_bytes = DecodeLimits {
            max_decompressed_bytes: list().bytes(),
            ..DecodeLimits::DEFAULT
        };
        for (limits, name) in [
            (by_series, "max_series_per_request"),
            (by_bytes, "max_decompressed_bytes"),
        ] {
            let mut batch = Batch::new();
            batch.push_list(&list(), (5, &[1.0, 2.0]), &limits).unwrap();
            let error = batch.push_list(&list(), (6, &[1.0, 2.0]), &limits).unwrap_err();
            assert!(error.to_string().contains(name), "{error}");
            assert_eq!((batch.len(), batch.samples()), (2, 2));
        }
    }
}
