//! Prometheus remote write 2.0: one walk over `io.prometheus.write.v2.Request`, without building it.
//!
//! ```proto
//! message Request    { repeated string symbols = 4; repeated TimeSeries timeseries = 5; }
//! message TimeSeries { repeated uint32 labels_refs = 1; repeated Sample samples = 2;
//!                      repeated Histogram histograms = 3; repeated Exemplar exemplars = 4;
//!                      Metadata metadata = 5; int64 created_timestamp = 6; }
//! message Sample     { double value = 1; int64 timestamp = 2; int64 start_timestamp = 3; }
//! message Exemplar   { repeated uint32 labels_refs = 1; double value = 2; int64 timestamp = 3; }
//! message Metadata   { MetricType type = 1; uint32 help_ref = 3; uint32 unit_ref = 4; }
//! ```
//!
//! Each text occurs once in a request, among its symbols, and is referred to by number. Labels are written out with the
//! framing of 1.0, so that a series has the same raw label bytes whichever protocol brings it.
//!
//! A request with a broken structure is refused as a whole. If a series refers to a symbol that doesn't exist, only
//! that series is refused.

use std::ops::Range;

use crate::batch::{Batch, Entry};
use crate::error::too_many_samples;
use crate::extras::{ExemplarEntry, MetadataEntry, MetadataRef, family_of};
use crate::refused::refuse;
use crate::remote_write::plain_sample;
use crate::starts::Start;
use crate::symbols::{ErrorScope, Request2, Symbols, SymbolsError, check_room, read_references};
use crate::wire::{self, end_of_field, fixed64_key, len_key, varint_key};
use crate::{DecodeError, DecodeLimits, METRIC_NAME_LABEL, decompress_snappy};

/// The top-level fields of 1.0. Remote write 2.0 doesn't use their numbers.
const V1_TIMESERIES: u32 = len_key(1);
const V1_METADATA: u32 = len_key(3);
const SYMBOLS: u32 = len_key(4);
const TIMESERIES: u32 = len_key(5);

/// The field number of the label references, in series and in exemplars. It is not a full key, because the field may be
/// packed or not.
const LABELS_REFS: u32 = 1;
const SAMPLES: u32 = len_key(2);
const HISTOGRAMS: u32 = len_key(3);
const EXEMPLARS: u32 = len_key(4);
const METADATA: u32 = len_key(5);
const CREATED_TIMESTAMP: u32 = varint_key(6);
/// The keys of the fields of a series that are refused if they have another wire type.
const SERIES_KEYS: [u32; 5] = [SAMPLES, HISTOGRAMS, EXEMPLARS, METADATA, CREATED_TIMESTAMP];

const SAMPLE_VALUE: u32 = fixed64_key(1);
const SAMPLE_TIMESTAMP: u32 = varint_key(2);
const SAMPLE_START: u32 = varint_key(3);

const EXEMPLAR_VALUE: u32 = fixed64_key(2);
const EXEMPLAR_TIMESTAMP: u32 = varint_key(3);

const METADATA_TYPE: u32 = varint_key(1);
const METADATA_HELP: u32 = varint_key(3);
const METADATA_UNIT: u32 = varint_key(4);

/// Decompresses the snappy block `body` and reads it as an `io.prometheus.write.v2.Request` into `batch`. The content
/// of the batch is replaced, and its memory is reused.
///
/// Invalid series are listed in [`Batch::refused`]. Metadata is added once for each series name.
///
/// # Errors
/// See [`DecodeError`]. `batch` is empty then.
pub fn decode_snappy_write_request_2(
    body: &[u8],
    limits: &DecodeLimits,
    batch: &mut Batch,
) -> Result<(), DecodeError> {
    batch.clear();
    let mut request = std::mem::take(&mut batch.request_2);
    let result = decompress_snappy(body, limits.request_bytes(), &mut request.raw)
        .and_then(|()| request.walk(limits, batch));
    batch.request_2 = request;
    if result.is_err() {
        batch.clear();
    }
    result
}

impl Request2 {
    fn walk(&mut self, limits: &DecodeLimits, batch: &mut Batch) -> Result<(), DecodeError> {
        find_symbols(&self.raw, &mut self.symbols)?;
        self.described.clear();
        batch.bytes.clear();
        batch.metadata_repeats = true;
        let raw = &self.raw[..];
        let mut walk = Walk {
            raw,
            symbols: &self.symbols,
            labels: &mut self.labels,
            exemplar_labels: &mut self.exemplar_labels,
            described: &mut self.described,
            limits,
            batch,
        };
        let mut pos = 0;
        let mut series = 0;
        while pos < raw.len() {
            let key = wire::key(raw, &mut pos)?;
            if key != TIMESERIES {
                // Skip all other fields. `find_symbols` has already validated them.
                wire::skip_unknown(raw, &mut pos, key, &[])?;
                continue;
            }
            let end = end_of_field(raw, &mut pos)?;
            series += 1;
            if series > limits.max_series_per_request {
                let max = limits.max_series_per_request;
                return Err(DecodeError::too_large("max_series_per_request", max + 1, max));
            }
            walk.series(pos..end)?;
            pos = end;
        }
        Ok(())
    }
}

/// Finds the symbols, which may follow the series that refer to them, and validates all other top-level fields.
fn find_symbols(raw: &[u8], symbols: &mut Symbols) -> Result<(), DecodeError> {
    symbols.clear();
    let mut pos = 0;
    while pos < raw.len() {
        match wire::key(raw, &mut pos)? {
            SYMBOLS => {
                symbols.push(pos);
                pos = end_of_field(raw, &mut pos)?;
            }
            TIMESERIES => pos = end_of_field(raw, &mut pos)?,
            V1_TIMESERIES | V1_METADATA => return Err(DecodeError::RemoteWrite1),
            key => wire::skip_unknown(raw, &mut pos, key, &[SYMBOLS, TIMESERIES])?,
        }
    }
    Ok(())
}

struct Walk<'a> {
    raw: &'a [u8],
    symbols: &'a Symbols,
    labels: &'a mut Vec<u32>,
    exemplar_labels: &'a mut Vec<u32>,
    described: &'a mut Vec<bool>,
    limits: &'a DecodeLimits,
    batch: &'a mut Batch,
}

/// The indexes at which a series' samples, exemplars, histograms and start timestamps begin in the batch.
#[derive(Clone, Copy)]
struct FirstIndexes {
    sample: usize,
    exemplar: usize,
    histogram: usize,
    start: usize,
}

impl Walk<'_> {
    /// Reads the `TimeSeries` at `at`.
    fn series(&mut self, at: Range<usize>) -> Result<(), DecodeError> {
        let firsts = FirstIndexes {
            sample: self.batch.timestamps.len(),
            exemplar: self.batch.exemplars.len(),
            histogram: self.batch.histograms.len(),
            start: self.batch.starts.len(),
        };
        let description = self.fields(at, firsts)?;
        match self.name(&description, firsts) {
            Ok(labels) => self.batch.entries.push(Entry::new(
                labels,
                firsts.sample..self.batch.timestamps.len(),
                firsts.exemplar..self.batch.exemplars.len(),
                firsts.histogram..self.batch.histograms.len(),
            )),
            Err(ErrorScope::Request(error)) => return Err(error),
            Err(ErrorScope::One(error)) => {
                let samples = self.batch.samples() - firsts.sample - firsts.histogram;
                self.batch.timestamps.truncate(firsts.sample);
                self.batch.values.truncate(firsts.sample);
                self.batch.exemplars.truncate(firsts.exemplar);
                self.batch.histograms.truncate(firsts.histogram);
                self.batch.starts.truncate(firsts.start);
                self.refuse(error, samples as u64);
            }
        }
        Ok(())
    }

    /// Reads the fields of a series. Label references go into `self`, and samples, histograms and exemplars into the
    /// batch.
    fn fields(&mut self, at: Range<usize>, firsts: FirstIndexes) -> Result<Description, DecodeError> {
        let msg = &self.raw[..at.end];
        let mut pos = at.start;
        let mut description = Description::default();
        let mut created_ms = 0;
        self.labels.clear();
        while pos < msg.len() {
            match wire::key(msg, &mut pos)? {
                key if key >> 3 == LABELS_REFS => {
                    read_references(msg, &mut pos, key, self.limits, self.labels)?;
                }
                SAMPLES => {
                    let end = end_of_field(msg, &mut pos)?;
                    let (timestamp_ms, value, start_ms) = read_sample(self.raw, pos..end)?;
                    self.check_samples(self.batch.timestamps.len())?;
                    self.start(timestamp_ms, start_ms);
                    self.batch.timestamps.push(timestamp_ms);
                    self.batch.values.push(value);
                    pos = end;
                }
                HISTOGRAMS => {
                    let end = end_of_field(msg, &mut pos)?;
                    self.check_samples(self.batch.histograms.len())?;
                    let (timestamp_ms, start_ms) = self.batch.histograms.read(self.raw, pos..end)?;
                    self.start(timestamp_ms, start_ms);
                    pos = end;
                }
                EXEMPLARS => {
                    let end = end_of_field(msg, &mut pos)?;
                    self.check_samples(self.batch.exemplars.len())?;
                    self.exemplar(&msg[..end], pos)?;
                    pos = end;
                }
                METADATA => {
                    let end = end_of_field(msg, &mut pos)?;
                    description.read(&msg[..end], pos)?;
                    pos = end;
                }
                CREATED_TIMESTAMP => created_ms = wire::varint(msg, &mut pos)?.cast_signed(),
                key => wire::skip_unknown(msg, &mut pos, key, &SERIES_KEYS)?,
            }
        }
        self.created(created_ms, firsts);
        Ok(description)
    }

    /// Notes the start timestamp of a sample of the series that is being read.
    #[inline]
    fn start(&mut self, timestamp_ms: i64, start_ms: i64) {
        let series = self.batch.entries.len();
        let start = Start::of_sample(series, timestamp_ms, start_ms);
        self.batch.starts.extend(start);
    }

    /// Applies a series-wide start timestamp to all samples of the series, unless any sample has a start timestamp of
    /// its own. Early versions of 2.0 had the timestamp on the series.
    fn created(&mut self, created_ms: i64, firsts: FirstIndexes) {
        if created_ms == 0 || self.batch.starts.len() > firsts.start {
            return;
        }
        for index in firsts.sample..self.batch.timestamps.len() {
            self.start(self.batch.timestamps[index], created_ms);
        }
        for index in firsts.histogram..self.batch.histograms.len() {
            self.start(self.batch.histograms.get(index).timestamp_ms, created_ms);
        }
    }

    #[inline]
    fn check_samples(&self, known: usize) -> Result<(), DecodeError> {
        let max = self.limits.request_samples();
        if known >= max {
            Err(too_many_samples(max))
        } else {
            Ok(())
        }
    }

    /// Reads the `Exemplar` that starts at `pos` and extends to the end of `msg`. If its labels are invalid, only the
    /// exemplar is refused.
    fn exemplar(&mut self, msg: &[u8], mut pos: usize) -> Result<(), DecodeError> {
        let mut timestamp_ms = 0;
        let mut value = 0f64;
        self.exemplar_labels.clear();
        while pos < msg.len() {
            match wire::key(msg, &mut pos)? {
                key if key >> 3 == LABELS_REFS => {
                    read_references(msg, &mut pos, key, self.limits, self.exemplar_labels)?;
                }
                EXEMPLAR_VALUE => value = f64::from_bits(wire::fixed64(msg, &mut pos)?),
                EXEMPLAR_TIMESTAMP => timestamp_ms = wire::varint(msg, &mut pos)?.cast_signed(),
                key => wire::skip_unknown(msg, &mut pos, key, &[EXEMPLAR_VALUE, EXEMPLAR_TIMESTAMP])?,
            }
        }
        let references = &self.exemplar_labels[..];
        let bytes = &mut self.batch.bytes;
        match self
            .symbols
            .write_labels(self.raw, references, self.limits, bytes)
        {
            Ok(labels) => {
                let exemplar = ExemplarEntry::new(labels, timestamp_ms, value);
                self.batch.exemplars.push(exemplar);
            }
            Err(ErrorScope::Request(error)) => return Err(error),
            Err(ErrorScope::One(error)) => self.refuse(error, 0),
        }
        Ok(())
    }

    /// Writes the labels and the metadata of the series that was just read into the batch. Returns the range of the
    /// labels in the batch's bytes.
    fn name(&mut self, description: &Description, firsts: FirstIndexes) -> Result<Range<usize>, ErrorScope> {
        let batch = &mut *self.batch;
        let labels = self
            .symbols
            .write_labels(self.raw, self.labels, self.limits, &mut batch.bytes)?;
        // A series with only exemplars is valid, because senders queue exemplars separately from samples.
        let has_histograms = batch.histograms.len() > firsts.histogram;
        let has_others = batch.timestamps.len() > firsts.sample || batch.exemplars.len() > firsts.exemplar;
        if !has_histograms && !has_others {
            return Err(SymbolsError::NoSamples.into());
        }
        self.describe(description, has_histograms)?;
        Ok(labels)
    }

    /// Adds the metadata of a series, unless it was already added for an earlier series with the same name.
    fn describe(&mut self, description: &Description, has_histograms: bool) -> Result<(), ErrorScope> {
        let raw = self.raw;
        let symbols = self.symbols;
        let text = |reference: u32| symbols.get(raw, reference).map(|symbol| &raw[symbol.text]);
        // The reference 0 means that the text is absent, even if the request has no symbols at all.
        let text_or_none = |reference: u32| match reference {
            0 => Ok(&[][..]),
            _ => text(reference),
        };
        let help = text_or_none(description.help)?;
        let unit = text_or_none(description.unit)?;
        if description.kind == 0 && help.is_empty() && unit.is_empty() {
            // The sender has no metadata for the metric.
            return Ok(());
        }
        for [name, value] in self.labels.as_chunks::<2>().0 {
            if text(*name)? != METRIC_NAME_LABEL.as_bytes() {
                continue;
            }
            self.described.resize(symbols.len(), false);
            if !std::mem::replace(&mut self.described[*value as usize], true) {
                let metadata = MetadataRef {
                    kind: description.kind,
                    family: family_of(text(*value)?, description.kind, has_histograms),
                    help,
                    unit,
                };
                let bytes = &mut self.batch.bytes;
                check_room(
                    bytes,
                    metadata.family.len() + help.len() + unit.len(),
                    self.limits,
                )?;
                let entry = MetadataEntry::push(&metadata, bytes);
                self.batch.metadata.push(entry);
            }
            break;
        }
        Ok(())
    }

    #[cold]
    fn refuse(&mut self, error: SymbolsError, samples: u64) {
        let reason = error.reason();
        refuse(&mut self.batch.refused, reason, samples, || {
            self.symbols.explain(error, self.raw, self.labels, self.limits)
        });
    }
}

/// The `Metadata` of a series: its type, and references to texts.
#[derive(Default)]
struct Description {
    kind: i32,
    help: u32,
    unit: u32,
}

impl Description {
    /// Reads the `Metadata` that starts at `pos` and extends to the end of `msg`.
    fn read(&mut self, msg: &[u8], mut pos: usize) -> Result<(), DecodeError> {
        while pos < msg.len() {
            match wire::key(msg, &mut pos)? {
                METADATA_TYPE => self.kind = wire::varint(msg, &mut pos)? as i32,
                METADATA_HELP => self.help = wire::varint(msg, &mut pos)? as u32,
                METADATA_UNIT => self.unit = wire::varint(msg, &mut pos)? as u32,
                key => {
                    wire::skip_unknown(msg, &mut pos, key, &[METADATA_TYPE, METADATA_HELP, METADATA_UNIT])?
                }
            }
        }
        Ok(())
    }
}

/// Reads the `Sample` in the range `at` of `raw`. Returns its time, its value and its start timestamp, which is 0 if it
/// has none.
#[inline]
fn read_sample(raw: &[u8], at: Range<usize>) -> Result<(i64, f64, i64), DecodeError> {
    if let Some((timestamp_ms, value)) = plain_sample(raw, at.clone()) {
        return Ok((timestamp_ms, value, 0));
    }
    let msg = &raw[..at.end];
    let mut pos = at.start;
    let mut timestamp_ms = 0;
    let mut value = 0f64;
    let mut start_ms = 0;
    while pos < msg.len() {
        match wire::key(msg, &mut pos)? {
            // Convert from the exact bits, because NaN payloads carry meaning, such as the staleness marker.
            SAMPLE_VALUE => value = f64::from_bits(wire::fixed64(msg, &mut pos)?),
            SAMPLE_TIMESTAMP => timestamp_ms = wire::varint(msg, &mut pos)?.cast_signed(),
            SAMPLE_START => start_ms = wire::varint(msg, &mut pos)?.cast_signed(),
            key => wire::skip_unknown(
                msg,
                &mut pos,
                key,
                &[SAMPLE_VALUE, SAMPLE_TIMESTAMP, SAMPLE_START],
            )?,
        }
    }
    Ok((timestamp_ms, value, start_ms))
}
