//! A part: samples of one tenant for one shard, in columns. A sample names its series by the id that the shard gave it,
//! or by an *ordinal*, which is an index into the series whose labels the part carries.
//!
//! The layout is `version tenant epoch | series: labels | timestamps: zigzag deltas | runs | samples values`. Each
//! sample refers to a series and to an element of the list of timestamps. A *run* covers consecutive samples in which
//! each of these two references either stays the same or grows by one. So a scrape of adjacent ids at one timestamp is
//! a single run.
//!
//! Higher versions append further sections, in this order: native histograms (`entry::histograms`), exemplars and
//! metadata (`entry::exemplars_and_metadata`), and deltas (`entry::deltas`). The highest bit of the version's byte
//! marks a backfill.

use bytes::Bytes;
use hashbrown::HashMap;
use quorate_series::{
    Histogram, Labels, Metadata,
    labels::check_canonical,
    varint::{Reader, put_bytes, put_i64, put_u64, unzigzag},
};

use super::deltas::{self, Delta, DeltaRow, DeltaRows, DeltaSeries};
use super::exemplars_and_metadata::{self, ExemplarAndMetadataRows};
use super::histograms::{self, HistogramRow, HistogramRows};
use super::{EntryError, MAX_ENTRY_BYTES, MAX_TENANT_BYTES, ORDINAL_BIT, UNREGISTERED, malformed, value};
use crate::exemplars::StoredExemplar;
use crate::metadata::MetadataRow;

const VERSION: u8 = 1;
const VERSION_WITH_HISTOGRAMS: u8 = 2;
const VERSION_WITH_EXEMPLARS: u8 = 3;
const VERSION_WITH_DELTAS: u8 = 4;
const VERSION_WITH_INTERVALS: u8 = 5;
const BACKFILL_BIT: u8 = 0x80;

const FLAG_ORDINAL: u64 = 1;
const FLAG_SERIES_STEP: u64 = 2;
const FLAG_TIME_STEP: u64 = 4;
const FLAG_BITS: u32 = 3;

#[derive(Clone, Copy, Debug)]
struct Run {
    ordinal: bool,
    first: u64,
    time: u64,
    len: u64,
    series_step: u64,
    time_step: u64,
}

/// Returns the lowest version that can hold a part with this content.
fn version_of(histograms: u64, exemplars_and_metadata: u64, deltas: u64, has_intervals: bool) -> u8 {
    match (exemplars_and_metadata, histograms) {
        _ if has_intervals => VERSION_WITH_INTERVALS,
        _ if deltas > 0 => VERSION_WITH_DELTAS,
        (0, 0) => VERSION,
        (0, _) => VERSION_WITH_HISTOGRAMS,
        _ => VERSION_WITH_EXEMPLARS,
    }
}

/// Builds one part. Samples keep the order in which they are added. The part is smallest if the samples of each scrape
/// are added in ascending order of their series ids.
#[derive(Debug)]
pub struct PartBuilder {
    tenant: String,
    ring_epoch: u64,
    backfill: bool,
    series: Vec<u8>,
    series_count: u32,
    timestamps: Vec<i64>,
    time_refs: HashMap<i64, u64>,
    runs: Vec<Run>,
    values: Vec<u8>,
    samples: u64,
    histograms: HistogramRows,
    exemplars_and_metadata: ExemplarAndMetadataRows,
    deltas: DeltaRows,
}

impl PartBuilder {
    /// Starts a part. `tenant` must have at most [`MAX_TENANT_BYTES`] bytes, or [`check_part`] refuses it.
    pub fn new(tenant: &str, ring_epoch: u64) -> Self {
        Self {
            tenant: tenant.to_owned(),
            ring_epoch,
            backfill: false,
            series: Vec::new(),
            series_count: 0,
            timestamps: Vec::new(),
            time_refs: HashMap::new(),
            runs: Vec::new(),
            values: Vec::new(),
            samples: 0,
            histograms: HistogramRows::default(),
            exemplars_and_metadata: ExemplarAndMetadataRows::default(),
            deltas: DeltaRows::default(),
        }
    }

    /// Marks the part as a backfill, which exempts its samples from the out-of-order window. Needs format level 6.
    pub fn backfill(&mut self) {
        self.backfill = true;
    }

    /// Adds a sample of a series that the shard has already registered under `series_id`.
    #[inline]
    pub fn known(&mut self, series_id: u64, timestamp_ms: i64, value: f64) {
        self.add(false, series_id, timestamp_ms, value);
    }

    /// Adds a series by its canonical label bytes and returns its ordinal for [`Self::sample`].
    pub fn series(&mut self, labels: &[u8]) -> u32 {
        put_bytes(&mut self.series, labels);
        self.series_count += 1;
        self.series_count - 1
    }

    /// Adds a sample of a series added with [`Self::series`].
    #[inline]
    pub fn sample(&mut self, ordinal: u32, timestamp_ms: i64, value: f64) {
        self.add(true, u64::from(ordinal), timestamp_ms, value);
    }

    /// Adds a native histogram of a series that the shard has already registered under `series_id`. The histogram must
    /// be valid and have at most [`crate::histograms::MAX_HISTOGRAM_CELLS`] cells, or [`check_part`] refuses the part.
    pub fn known_histogram(&mut self, series_id: u64, timestamp_ms: i64, histogram: &Histogram) {
        self.histograms.push(series_id, timestamp_ms, histogram);
    }

    /// Adds a native histogram of a series added with [`Self::series`]; see [`Self::known_histogram`].
    pub fn histogram(&mut self, ordinal: u32, timestamp_ms: i64, histogram: &Histogram) {
        let series = u64::from(ordinal) | ORDINAL_BIT;
        self.histograms.push(series, timestamp_ms, histogram);
    }

    /// Adds an exemplar of a series that the shard has already registered under `series_id`. The exemplar's labels must
    /// have at most [`crate::exemplars::MAX_EXEMPLAR_LABELS_BYTES`] canonical bytes, or [`check_part`] refuses the
    /// part.
    pub fn known_exemplar(&mut self, series_id: u64, timestamp_ms: i64, value: f64, labels: &Labels) {
        self.add_exemplar(series_id, timestamp_ms, value, labels);
    }

    /// Adds an exemplar of a series added with [`Self::series`]; see [`Self::known_exemplar`].
    pub fn exemplar(&mut self, ordinal: u32, timestamp_ms: i64, value: f64, labels: &Labels) {
        let series = u64::from(ordinal) | ORDINAL_BIT;
        self.add_exemplar(series, timestamp_ms, value, labels);
    }

    fn add_exemplar(&mut self, series: u64, timestamp_ms: i64, value: f64, labels: &Labels) {
        self.exemplars_and_metadata.exemplar(StoredExemplar {
            series,
            timestamp_ms,
            bits: value.to_bits(),
            labels: labels.as_bytes().into(),
        });
    }

    /// Adds a metric family's metadata. Its texts together must not exceed [`crate::metadata::MAX_METADATA_BYTES`], or
    /// [`check_part`] refuses the part.
    pub fn metadata(&mut self, family: &str, metadata: &Metadata) {
        self.exemplars_and_metadata.metadata(&MetadataRow {
            family,
            kind: metadata.kind,
            help: &metadata.help,
            unit: &metadata.unit,
        });
    }

    /// Adds a delta. Needs format level 4.
    pub fn delta(&mut self, series: DeltaSeries, timestamp_ms: i64, delta: Delta<'_>) {
        self.delta_over(series, timestamp_ms, 0, delta);
    }

    /// Adds a delta whose interval began `interval_ms` before its timestamp. If the series of its sum is new, that
    /// series gets a zero sample at the start of the interval. Needs format level 7, unless the interval is 0.
    pub fn delta_over(&mut self, series: DeltaSeries, timestamp_ms: i64, interval_ms: u32, delta: Delta<'_>) {
        self.deltas.push(series, timestamp_ms, interval_ms, delta);
    }

    /// Sorts the deltas by time. A sum can grow only after its newest sample, so a delta that is applied after a later
    /// delta couldn't be added at its own timestamp.
    pub fn sort_deltas(&mut self) {
        if let Some(sorted) = self.deltas.sorted() {
            self.deltas = sorted;
        }
    }

    /// Whether there is nothing in the part.
    pub fn is_empty(&self) -> bool {
        self.samples() == 0 && self.series_count == 0 && self.exemplars_and_metadata.len() == 0
    }

    /// How many samples were added, histograms and deltas included.
    pub fn samples(&self) -> u64 {
        self.samples + self.histograms.len() + self.deltas.count
    }

    /// About how many bytes the finished part will have.
    pub fn size_estimate(&self) -> usize {
        let floats = self.values.len() + 4 * self.runs.len() + 3 * self.timestamps.len();
        let others = self.histograms.size_estimate()
            + self.exemplars_and_metadata.size_estimate()
            + self.deltas.bytes.len()
            + self.deltas.intervals.len();
        self.series.len() + floats + others + 32
    }

    /// The encoded part.
    pub fn finish(self) -> Bytes {
        let mut out = Vec::with_capacity(self.size_estimate() + self.tenant.len() + 4 * self.runs.len());
        let version = version_of(
            self.histograms.len(),
            self.exemplars_and_metadata.len(),
            self.deltas.count,
            !self.deltas.intervals.is_empty(),
        );
        out.push(version | (u8::from(self.backfill) * BACKFILL_BIT));
        put_bytes(&mut out, self.tenant.as_bytes());
        put_u64(&mut out, self.ring_epoch);
        put_u64(&mut out, u64::from(self.series_count));
        out.extend_from_slice(&self.series);
        put_u64(&mut out, self.timestamps.len() as u64);
        let mut previous = 0i64;
        for timestamp in &self.timestamps {
            put_i64(&mut out, timestamp.wrapping_sub(previous));
            previous = *timestamp;
        }
        put_u64(&mut out, self.runs.len() as u64);
        let mut expected = [0u64; 2];
        for run in &self.runs {
            let flags = (u64::from(run.ordinal) * FLAG_ORDINAL)
                | (run.series_step * FLAG_SERIES_STEP)
                | (run.time_step * FLAG_TIME_STEP);
            put_u64(&mut out, run.len << FLAG_BITS | flags);
            let expected = &mut expected[usize::from(run.ordinal)];
            put_i64(&mut out, run.first.wrapping_sub(*expected) as i64);
            put_u64(&mut out, run.time);
            *expected = run
                .first
                .wrapping_add(run.series_step * (run.len - 1))
                .wrapping_add(1);
        }
        put_u64(&mut out, self.samples);
        out.extend_from_slice(&self.values);
        if version >= VERSION_WITH_HISTOGRAMS {
            self.histograms.encode(&mut out);
        }
        if version >= VERSION_WITH_EXEMPLARS {
            self.exemplars_and_metadata.encode(&mut out);
        }
        if version >= VERSION_WITH_DELTAS {
            put_u64(&mut out, self.deltas.count);
            out.extend_from_slice(&self.deltas.bytes);
            out.extend_from_slice(&self.deltas.intervals);
        }
        out.into()
    }

    #[inline]
    fn add(&mut self, ordinal: bool, reference: u64, timestamp_ms: i64, value: f64) {
        let time = self.time_ref(reference, timestamp_ms);
        value::put(&mut self.values, value);
        self.samples += 1;
        if let Some(run) = self.runs.last_mut()
            && run.ordinal == ordinal
        {
            if run.len == 1 {
                let series_step = reference.wrapping_sub(run.first);
                let time_step = time.wrapping_sub(run.time);
                if series_step <= 1 && time_step <= 1 {
                    *run = Run {
                        len: 2,
                        series_step,
                        time_step,
                        ..*run
                    };
                    return;
                }
            } else if reference == run.first.wrapping_add(run.series_step * run.len)
                && time == run.time + run.time_step * run.len
            {
                run.len += 1;
                return;
            }
        }
        self.runs.push(Run {
            ordinal,
            first: reference,
            time,
            len: 1,
            series_step: 0,
            time_step: 0,
        });
    }

    #[inline]
    fn time_ref(&mut self, reference: u64, timestamp_ms: i64) -> u64 {
        if let Some(run) = self.runs.last() {
            let last = (run.time + run.time_step * (run.len - 1)) as usize;
            for guess in [last, last + 1] {
                if self.timestamps.get(guess) == Some(&timestamp_ms) {
                    return guess as u64;
                }
            }
            // When every series has its own timestamp, store the timestamp again even if it is known. That is cheaper
            // than a reference to the earlier copy, which would end the run.
            let each_its_own = run.len == 1 || run.series_step == 1 && run.time_step == 1;
            if each_its_own
                && reference == run.first.wrapping_add(run.len)
                && last + 1 == self.timestamps.len()
            {
                self.timestamps.push(timestamp_ms);
                return last as u64 + 1;
            }
        }
        let next = self.timestamps.len() as u64;
        let reference = *self.time_refs.entry(timestamp_ms).or_insert(next);
        if reference == next {
            self.timestamps.push(timestamp_ms);
        }
        reference
    }
}

/// What [`check_part`] reports about a valid part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartInfo {
    /// The tenant.
    pub tenant: String,
    /// The ring epoch under which the part's series were placed.
    pub ring_epoch: u64,
    /// The number of samples in the part.
    pub samples: u64,
    /// How many series come with labels.
    pub new_series: u64,
}

/// Validates a whole part. When an entry is applied, exactly the parts that pass this check are accepted.
pub fn check_part(bytes: &[u8]) -> Result<PartInfo, EntryError> {
    let mut columns = Columns::default();
    let part = PartView::decode(bytes, &mut columns)?;
    if part.series.iter().any(|labels| check_canonical(labels).is_err()) {
        return Err(malformed("part", "a series' labels are not canonical"));
    }
    Ok(PartInfo {
        tenant: part.tenant.to_owned(),
        ring_epoch: part.ring_epoch,
        samples: (columns.values.len() + part.histograms.len() + part.deltas.len()) as u64,
        new_series: part.series.len() as u64,
    })
}

/// Decoded samples in three columns of the same length; reused between parts.
#[derive(Debug, Default)]
pub struct Columns {
    /// The series of each sample; see [`SeriesRef::of`].
    pub refs: Vec<u64>,
    /// Unix milliseconds.
    pub timestamps: Vec<i64>,
    /// The value of each sample.
    pub values: Vec<f64>,
    dictionary: Vec<i64>,
}

impl Columns {
    /// Replaces each ordinal in `refs` by the id of its series. `ids` is indexed by ordinal. An ordinal stays if its id
    /// is `UNREGISTERED`.
    pub fn name_by_ids(&mut self, ids: &[u64]) {
        if ids.is_empty() {
            return;
        }
        for reference in &mut self.refs {
            if let SeriesRef::Ordinal(ordinal) = SeriesRef::of(*reference)
                && ids[ordinal] != UNREGISTERED
            {
                *reference = ids[ordinal];
            }
        }
    }
}

/// A reference in [`Columns::refs`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SeriesRef {
    /// A series that the shard knows.
    Id(u64),
    /// An index into [`PartView::series`].
    Ordinal(usize),
}

impl SeriesRef {
    /// Decodes an item of the column.
    #[inline]
    pub fn of(column: u64) -> Self {
        if column & ORDINAL_BIT == 0 {
            Self::Id(column)
        } else {
            Self::Ordinal((column ^ ORDINAL_BIT) as usize)
        }
    }
}

/// The fields of a part that borrow from its bytes; the samples are in [`Columns`].
#[derive(Debug)]
pub struct PartView<'a> {
    /// The tenant.
    pub tenant: &'a str,
    pub(crate) ring_epoch: u64,
    /// Whether samples may be older than the newest of their series by any amount.
    pub backfill: bool,
    /// The labels of each series, by ordinal. They are not empty, but the caller has to check that they are canonical.
    pub series: Vec<&'a [u8]>,
    /// Native histograms, in order.
    pub histograms: Vec<HistogramRow<'a>>,
    /// Exemplars, in order; their series are as in [`Columns::refs`].
    pub exemplars: Vec<StoredExemplar>,
    /// Metadata of metric families.
    pub metadata: Vec<MetadataRow<'a>>,
    /// Deltas, in order.
    pub deltas: Vec<DeltaRow<'a>>,
}

impl<'a> PartView<'a> {
    /// Decodes a part, and validates everything except the labels. After an error, the content of `columns` is
    /// unspecified.
    pub fn decode(bytes: &'a [u8], columns: &mut Columns) -> Result<Self, EntryError> {
        if bytes.len() > MAX_ENTRY_BYTES {
            return Err(EntryError::TooLarge(bytes.len()));
        }
        let mut reader = Reader::new(bytes);
        let found = reader.u8().ok_or_else(|| malformed("part", "it is empty"))?;
        let version = found & !BACKFILL_BIT;
        if !(VERSION..=VERSION_WITH_INTERVALS).contains(&version) {
            return Err(EntryError::Unknown { what: "part", found });
        }
        let mut view = decode_header(&mut reader)?;
        view.backfill = found != version;
        decode_dictionary(&mut reader, &mut columns.dictionary)
            .ok_or_else(|| malformed("part", "its timestamps are truncated"))?;
        decode_runs(&mut reader, view.series.len() as u64, columns)?;
        let end = decode_values(&mut reader, bytes, columns)?;
        let mut reader = Reader::new(bytes.get(end..).unwrap_or_default());
        let ordinals = view.series.len() as u64;
        if version >= VERSION_WITH_HISTOGRAMS {
            view.histograms = histograms::decode(&mut reader, ordinals)?;
        }
        if version >= VERSION_WITH_EXEMPLARS {
            (view.exemplars, view.metadata) = exemplars_and_metadata::decode(&mut reader, ordinals)?;
        }
        if version >= VERSION_WITH_DELTAS {
            view.deltas = deltas::decode(&mut reader, ordinals)?;
        }
        if version >= VERSION_WITH_INTERVALS {
            deltas::decode_intervals(&mut reader, &mut view.deltas)?;
        }
        let exemplars_and_metadata = view.exemplars.len() + view.metadata.len();
        if version_of(
            view.histograms.len() as u64,
            exemplars_and_metadata as u64,
            view.deltas.len() as u64,
            view.deltas.iter().any(|row| row.interval_ms > 0),
        ) != version
        {
            return Err(malformed("part", "it has not the version of what is in it"));
        }
        if !reader.is_empty() {
            return Err(malformed("part", "bytes follow its end"));
        }
        Ok(view)
    }
}

fn decode_header<'a>(reader: &mut Reader<'a>) -> Result<PartView<'a>, EntryError> {
    let tenant = reader
        .bytes()
        .filter(|t| !t.is_empty() && t.len() <= MAX_TENANT_BYTES)
        .and_then(|t| std::str::from_utf8(t).ok())
        .ok_or_else(|| malformed("part", "its tenant is empty, too long or not UTF-8"))?;
    let truncated = || malformed("part", "its series are truncated");
    let ring_epoch = reader.varint().ok_or_else(truncated)?;
    let count = reader
        .varint_usize()
        .filter(|n| *n <= reader.remaining())
        .ok_or_else(truncated)?;
    let mut series = Vec::with_capacity(count);
    for _ in 0..count {
        let labels = reader.bytes().ok_or_else(truncated)?;
        if labels.is_empty() {
            return Err(malformed("part", "a series has no labels"));
        }
        series.push(labels);
    }
    Ok(PartView {
        tenant,
        ring_epoch,
        backfill: false,
        series,
        histograms: Vec::new(),
        exemplars: Vec::new(),
        metadata: Vec::new(),
        deltas: Vec::new(),
    })
}

fn decode_dictionary(reader: &mut Reader<'_>, dictionary: &mut Vec<i64>) -> Option<()> {
    let count = reader.varint_usize().filter(|n| *n <= reader.remaining())?;
    dictionary.clear();
    dictionary.reserve(count);
    let mut previous = 0i64;
    for _ in 0..count {
        previous = previous.wrapping_add(unzigzag(reader.varint_of_column()?));
        dictionary.push(previous);
    }
    Some(())
}

fn decode_runs(reader: &mut Reader<'_>, series: u64, columns: &mut Columns) -> Result<(), EntryError> {
    let truncated = || malformed("part", "its runs are truncated");
    columns.refs.clear();
    columns.timestamps.clear();
    let mut expected = [0u64; 2];
    for _ in 0..reader.varint().ok_or_else(truncated)? {
        let head = reader.varint().ok_or_else(truncated)?;
        let step = unzigzag(reader.varint_of_column().ok_or_else(truncated)?);
        let time = reader.varint().ok_or_else(truncated)?;
        let ordinal = head & FLAG_ORDINAL != 0;
        let series_step = u64::from(head & FLAG_SERIES_STEP != 0);
        let time_step = u64::from(head & FLAG_TIME_STEP != 0);
        let len = head >> FLAG_BITS;
        // Every sample takes at least one byte in the values that follow the runs, so the remaining bytes bound the
        // length of a run.
        if len == 0 || len > (reader.remaining() as u64).saturating_sub(columns.refs.len() as u64) {
            return Err(malformed("part", "a run is empty or longer than the values"));
        }
        let expected = &mut expected[usize::from(ordinal)];
        let first = expected.wrapping_add(step as u64);
        let last = first.checked_add(series_step * (len - 1));
        let limit = if ordinal { series } else { ORDINAL_BIT };
        let last = last
            .filter(|last| *last < limit && (ordinal || first > 0))
            .ok_or_else(|| malformed("part", "a run names a series that cannot exist"))?;
        *expected = last + 1;
        let times = usize::try_from(time)
            .ok()
            .and_then(|time| columns.dictionary.get(time..))
            .filter(|times| time_step * (len - 1) < times.len() as u64)
            .ok_or_else(|| malformed("part", "a run names a timestamp that is not there"))?;
        let tag = if ordinal { ORDINAL_BIT } else { 0 };
        // A fast path, because with high churn most runs have a single sample.
        if len == 1 {
            columns.refs.push(first | tag);
            columns.timestamps.push(times[0]);
            continue;
        }
        if series_step == 1 {
            columns.refs.extend(first | tag..(last + 1) | tag);
        } else {
            columns
                .refs
                .extend(std::iter::repeat_n(first | tag, len as usize));
        }
        if time_step == 1 {
            columns.timestamps.extend_from_slice(&times[..len as usize]);
        } else {
            columns.timestamps.resize(columns.refs.len(), times[0]);
        }
    }
    Ok(())
}

/// Decodes the values into `columns`, and returns the offset at which they end.
fn decode_values(reader: &mut Reader<'_>, bytes: &[u8], columns: &mut Columns) -> Result<usize, EntryError> {
    let count = reader
        .varint_usize()
        .ok_or_else(|| malformed("part", "its values are truncated"))?;
    if count != columns.refs.len() {
        return Err(malformed("part", "its runs and values differ in number"));
    }
    columns.values.resize(count, 0.0);
    let mut at = reader.position();
    for value in &mut columns.values {
        *value = value::get(bytes, &mut at).ok_or_else(|| malformed("part", "its values are truncated"))?;
    }
    Ok(at)
}
