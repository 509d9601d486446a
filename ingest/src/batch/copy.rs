//! Copies parts of one batch into another batch.

use super::{Batch, Entry, SeriesRef, push_label};
use crate::extras::MetadataEntry;
use crate::refused::refuse;
use crate::{DecodeError, DecodeLimits, Start};

impl Batch {
    /// Encodes labels in the form of [`SeriesRef::raw_labels`].
    pub fn raw_labels<'a>(labels: impl IntoIterator<Item = (&'a str, &'a str)>) -> Vec<u8> {
        let mut raw = Vec::new();
        for (name, value) in labels {
            push_label(&mut raw, name, value, usize::MAX).expect("there is no limit to exceed");
        }
        raw
    }

    /// Appends the series at `position` in the batch `from`. If `raw_labels` is given, it replaces the series' labels.
    /// A sample is copied only if `wanted` returns true for its timestamp, but all exemplars are copied. Does nothing
    /// if there is no such series.
    ///
    /// # Errors
    /// [`DecodeError::TooLarge`] when the labels would make the batch exceed the size limit of a request.
    pub fn copy_series(
        &mut self,
        (from, position): (&Batch, u32),
        raw_labels: Option<&[u8]>,
        wanted: impl Fn(i64) -> bool,
        limits: &DecodeLimits,
    ) -> Result<(), DecodeError> {
        let Some(series) = from.get(position as usize) else {
            return Ok(());
        };
        self.forget_stale_bytes();
        let raw_labels = raw_labels.unwrap_or(series.raw_labels());
        let bytes = self.bytes.len() + raw_labels.len();
        if bytes > limits.request_bytes() {
            return Err(DecodeError::too_large(
                "max_decompressed_bytes",
                bytes,
                limits.request_bytes(),
            ));
        }
        self.push_copy((position, series), raw_labels, wanted);
        Ok(())
    }

    pub(super) fn push_copy(
        &mut self,
        (position, series): (u32, SeriesRef<'_>),
        raw_labels: &[u8],
        wanted: impl Fn(i64) -> bool,
    ) {
        let from = series.batch;
        let labels = self.bytes.len()..self.bytes.len() + raw_labels.len();
        self.bytes.extend_from_slice(raw_labels);
        let samples = self.timestamps.len();
        let exemplars = self.exemplars.len();
        let histograms = self.histograms.len();
        for (time_ms, value) in series.timestamps().iter().zip(series.values()) {
            if wanted(*time_ms) {
                self.timestamps.push(*time_ms);
                self.values.push(*value);
            }
        }
        for histogram in series
            .histograms()
            .filter(|histogram| wanted(histogram.timestamp_ms))
        {
            self.histograms.push(&histogram);
        }
        for exemplar in series.exemplars() {
            self.exemplars.push(exemplar.copy_to(&mut self.bytes));
        }
        let series = self.entries.len() as u32;
        let starts = from
            .starts_of(position)
            .iter()
            .filter(|start| wanted(start.timestamp_ms));
        self.starts.extend(starts.map(|start| Start { series, ..*start }));
        self.deltas.extend(from.is_delta(position).then_some(series));
        self.entries.push(Entry::new(
            labels,
            samples..self.timestamps.len(),
            exemplars..self.exemplars.len(),
            histograms..self.histograms.len(),
        ));
    }

    /// Copies what another batch holds besides its series: the metadata, and the record of refused series.
    pub fn copy_rest(&mut self, other: &Batch) {
        self.forget_stale_bytes();
        self.metadata.extend(
            other
                .metadata()
                .map(|sent| MetadataEntry::push(&sent, &mut self.bytes)),
        );
        self.metadata_repeats |= other.metadata_repeats;
        for refused in &other.refused {
            refuse(&mut self.refused, refused.first.reason, refused.samples, || {
                refused.first.detail.clone()
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::push::{Context, Format, Naming};

    #[test]
    fn all_that_a_series_has_moves_with_it() {
        let body = r#"{"resourceMetrics":[{"scopeMetrics":[{"metrics":[
            {"name":"left","gauge":{"dataPoints":[{"timeUnixNano":2000000,"asDouble":1}]}},
            {"name":"delta","sum":{"aggregationTemporality":1,"dataPoints":[{"timeUnixNano":2000000,"asDouble":3,
                "exemplars":[{"timeUnixNano":2000000,"asDouble":1,"spanId":"0102030405060708"}]}]}},
            {"name":"native","exponentialHistogram":{"aggregationTemporality":2,"dataPoints":[
                {"startTimeUnixNano":1000000,"timeUnixNano":2000000,"count":1,"positive":{"bucketCounts":[1]}}]}}]}]}]}"#;
        let limits = &DecodeLimits::DEFAULT;
        let context = Context {
            now_ms: 0,
            limits,
            naming: &Naming::default(),
            parameters: &[],
        };
        let mut from = Batch::new();
        let mut to = Batch::new();
        Format::OtlpJson
            .decode(body.as_bytes(), &context, &mut from)
            .unwrap();
        let renamed = Batch::raw_labels([("__name__", "renamed")]);
        to.copy_series((&from, 1), Some(&renamed), |_| true, limits)
            .unwrap();
        to.copy_series((&from, 2), None, |_| true, limits).unwrap();
        to.copy_series((&from, 2), None, |_| false, limits).unwrap();
        to.copy_rest(&from);
        let delta = to.get(0).unwrap();
        assert_eq!((delta.raw_labels(), delta.values()), (&renamed[..], &[3.0][..]));
        assert_eq!(
            delta.exemplars().next().unwrap().labels().next().unwrap().1,
            b"0102030405060708"
        );
        assert!(
            to.get(1)
                .unwrap()
                .histograms()
                .eq(from.get(2).unwrap().histograms())
        );
        assert_eq!((to.samples(), &to.deltas[..]), (2, &[0][..]));
        assert_eq!(to.starts, [Start::of_sample(1, 2, 1).unwrap()]);
        assert!(to.metadata().eq(from.metadata()) && to.metadata_repeats());
    }
}
