//! Collects what the decoders have read, and enforces the limits of a request for all of them.

use std::borrow::Cow;

use super::labels::{LabelSet, MAX_LABELS, put_escaped};
use super::{Context, Decoded};
use crate::batch::Entry;
use crate::canonical::shown;
use crate::error::too_many_samples;
use crate::raw_labels::put_label;
use crate::refused::refuse;
use crate::text::check_line_ends;
use crate::{Batch, DecodeError, HistogramRef, InvalidReason, METRIC_NAME_LABEL, MetadataRef, Start};

/// Why a line, a data point or an element isn't accepted.
#[derive(Debug)]
pub(crate) enum PushError {
    /// Only the current item is invalid. The other items of the request are still read.
    Item(&'static str),
    /// The whole request is refused.
    Request(DecodeError),
}

impl From<&'static str> for PushError {
    fn from(what: &'static str) -> PushError {
        PushError::Item(what)
    }
}

impl From<DecodeError> for PushError {
    fn from(error: DecodeError) -> PushError {
        PushError::Request(error)
    }
}

pub(super) const TOO_MANY_LABELS: &str = "it has too many labels";

pub(super) struct Sink<'a> {
    pub(super) context: Context<'a>,
    pub(super) decoded: Decoded,
    batch: &'a mut Batch,
    /// Labels that every series gets.
    extra: LabelSet,
    escape: bool,
    spent_bytes: usize,
}

impl<'a> Sink<'a> {
    /// Replaces the content of `batch` with what `decode` adds. The batch is left empty if `decode` fails.
    pub(super) fn fill(
        batch: &'a mut Batch,
        context: &Context<'a>,
        escape: bool,
        decode: impl FnOnce(&mut Sink<'a>) -> Result<(), DecodeError>,
    ) -> Result<Decoded, DecodeError> {
        batch.clear();
        batch.bytes.clear();
        batch.metadata_repeats = true;
        let mut extra = LabelSet::default();
        for (_, label) in context
            .parameters
            .iter()
            .filter(|(name, _)| name == "extra_label")
        {
            let wrong = || {
                DecodeError::Unreadable(format!(
                    "expected extra_label=NAME=VALUE, found {}",
                    shown(label.as_bytes())
                ))
            };
            let (name, value) = label.split_once('=').ok_or_else(wrong)?;
            extra.push(name, value);
        }
        let mut sink = Sink {
            context: *context,
            decoded: Decoded::default(),
            batch,
            extra,
            escape,
            spent_bytes: 0,
        };
        decode(&mut sink).inspect_err(|_| sink.batch.clear())?;
        sink.batch.combine_deltas(context.limits);
        Ok(sink.decoded)
    }

    /// Counts bytes against the request's size limit. Callers use this for bytes that occur once in the request but are
    /// copied many times. That keeps a small request from causing a lot of work.
    #[inline]
    pub(super) fn spend(&mut self, bytes: usize) -> Result<(), DecodeError> {
        self.spent_bytes += bytes;
        let max = self.context.limits.request_bytes();
        if self.spent_bytes <= max {
            Ok(())
        } else {
            Err(DecodeError::too_large(
                "max_decompressed_bytes",
                self.spent_bytes,
                max,
            ))
        }
    }

    /// Begins a series, whose name is the concatenation of the pieces in `name`.
    #[inline]
    pub(super) fn series(&mut self, name: &[&[u8]], labels: &LabelSet) -> Result<(), PushError> {
        let max = self.context.limits.max_series_per_request;
        if self.batch.len() >= max {
            return Err(DecodeError::too_large("max_series_per_request", max + 1, max).into());
        }
        let name_bytes: usize = name.iter().map(|piece| piece.len()).sum();
        self.spend(name_bytes + labels.bytes().len() + self.extra.bytes().len())?;
        if labels.len() + self.extra.len() > MAX_LABELS {
            return Err(TOO_MANY_LABELS.into());
        }
        let start = self.batch.bytes.len();
        if self.escape || self.extra.len() > 0 {
            self.put_changed(&name.concat(), labels);
        } else {
            put_label(&mut self.batch.bytes, METRIC_NAME_LABEL.as_bytes(), name);
            self.batch.bytes.extend_from_slice(labels.bytes());
        }
        let batch = &mut *self.batch;
        let [samples, exemplars, histograms] = [
            batch.timestamps.len(),
            batch.exemplars.len(),
            batch.histograms.len(),
        ]
        .map(|at| at..at);
        batch.entries.push(Entry::new(
            start..batch.bytes.len(),
            samples,
            exemplars,
            histograms,
        ));
        Ok(())
    }

    fn put_changed(&mut self, name: &[u8], labels: &LabelSet) {
        let name = self.escaped(name, b":");
        put_label(&mut self.batch.bytes, METRIC_NAME_LABEL.as_bytes(), &[&name]);
        for (name, value) in labels.iter() {
            let name = self.escaped(name, b"");
            if !self.extra.has(&name) {
                put_label(&mut self.batch.bytes, &name, &[value]);
            }
        }
        self.batch.bytes.extend_from_slice(self.extra.bytes());
    }

    fn escaped<'n>(&self, name: &'n [u8], kept: &[u8]) -> Cow<'n, [u8]> {
        if !self.escape {
            return name.into();
        }
        let mut escaped = Vec::with_capacity(name.len() + 1);
        escaped.extend(name.first().is_some_and(u8::is_ascii_digit).then_some(b'_'));
        put_escaped(&mut escaped, name, kept);
        escaped.into()
    }

    /// Marks the samples of the last series as deltas.
    pub(super) fn mark_deltas(&mut self) {
        self.batch.mark_deltas();
    }

    /// Adds a sample to the last series.
    #[inline]
    pub(super) fn sample(&mut self, timestamp_ms: i64, value: f64) -> Result<(), PushError> {
        self.has_room_for(1)?;
        if let Some(entry) = self.batch.entries.last_mut() {
            self.batch.timestamps.push(timestamp_ms);
            self.batch.values.push(value);
            entry.samples_end += 1;
        }
        Ok(())
    }

    /// See [`Batch::sort_single_samples`].
    pub(super) fn sort_single_samples(&mut self) {
        self.batch.sort_single_samples();
    }

    /// Fails unless the request has room for the given number of further samples.
    #[inline]
    pub(super) fn has_room_for(&self, samples: usize) -> Result<(), DecodeError> {
        let max = self.context.limits.request_samples();
        if self.batch.timestamps.len() + samples <= max {
            Ok(())
        } else {
            Err(too_many_samples(max))
        }
    }

    /// Adds a native histogram to the last series.
    pub(super) fn histogram(&mut self, histogram: &HistogramRef<'_>) -> Result<(), PushError> {
        self.spend(8 * (histogram.positive_deltas.len() + histogram.negative_deltas.len()))?;
        Ok(self.batch.push_histogram(histogram, self.context.limits)?)
    }

    /// Records the start timestamp of the last series' sample at `timestamp_ms`. Does nothing if `start_ms` is 0, which
    /// means unknown.
    pub(super) fn start(&mut self, timestamp_ms: i64, start_ms: i64) {
        let series = self.batch.len().saturating_sub(1);
        self.batch
            .starts
            .extend(Start::of_sample(series, timestamp_ms, start_ms));
    }

    /// Adds an exemplar to the last series.
    pub(super) fn exemplar(
        &mut self,
        labels: &[(String, String)],
        sample: (i64, f64),
    ) -> Result<(), DecodeError> {
        let labels = labels.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        self.batch.push_exemplar(labels, sample, self.context.limits)
    }

    pub(super) fn metadata(&mut self, metadata: &MetadataRef<'_>) -> Result<(), DecodeError> {
        let family = &*self.escaped(metadata.family, b":");
        self.batch
            .push_metadata(&MetadataRef { family, ..*metadata }, self.context.limits)
    }

    /// Handles the outcome of reading one item. If the item is invalid, it is recorded as refused, with a message that
    /// names the item's kind, number and text so that the sender can find it. An error of the whole request is returned
    /// to the caller.
    #[inline]
    pub(super) fn settle(
        &mut self,
        outcome: Result<(), PushError>,
        (kind, number, text): (&str, usize, &[u8]),
    ) -> Result<(), DecodeError> {
        match outcome {
            Ok(()) => {}
            Err(PushError::Request(error)) => return Err(error),
            Err(PushError::Item(what)) => {
                let reason = match what {
                    TOO_MANY_LABELS => InvalidReason::TooManyLabels,
                    _ => InvalidReason::Unreadable,
                };
                if reason == InvalidReason::Unreadable {
                    self.decoded.first_unreadable.get_or_insert(number);
                }
                refuse(&mut self.batch.refused, reason, 1, || {
                    format!("{kind} {number}, {}: {what}", shown(text))
                });
            }
        }
        Ok(())
    }

    /// Calls `read` for each line that isn't blank, with surrounding whitespace trimmed.
    pub(super) fn lines<'b>(
        &mut self,
        body: &'b [u8],
        mut read: impl FnMut(&mut Self, &'b [u8]) -> Result<(), PushError>,
    ) -> Result<(), DecodeError> {
        check_line_ends(body).map_err(|what| DecodeError::Unreadable(what.into()))?;
        let mut start = 0;
        for (number, end) in (1..).zip(memchr::memchr_iter(b'\n', body).chain([body.len()])) {
            let line = body[start..end].trim_ascii();
            start = end + 1;
            if !line.is_empty() {
                let outcome = read(self, line);
                self.settle(outcome, ("line", number, line))?;
            }
        }
        Ok(())
    }
}
