//! Reads StatsD and DogStatsD: `name:1.5|type|@0.1|#tag:value`. Each line reports events, which are aggregated in
//! memory until the next flush turns them into samples.

mod line;

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use self::line::{Kind, Line};
use super::datadog::counter;
use super::labels::{LabelSet, put_escaped};
use super::scan::number;
use super::sink::{PushError, Sink};
use super::{Context, Decoded};
use crate::{Batch, BucketSpan, DecodeError, HistogramRef, WireCount};

/// The histogram schema of timers, in which each bucket is 9 % wider than the one before.
const SCHEMA: i32 = 3;
const ZERO_THRESHOLD: f64 = 1e-128;
/// The approximate memory of a series, not counting its texts. `CELL_BYTES` is the approximate memory of a label, a
/// bucket or a member of a set.
const SERIES_BYTES: usize = 512;
const CELL_BYTES: usize = 32;
const FULL: &str = "the memory for StatsD is used up; raise sockets.statsd_max_bytes";

/// The events that have been aggregated since the last flush.
#[derive(Debug)]
pub struct Gathered {
    series: HashMap<Vec<u8>, Series>,
    used_bytes: usize,
    max_bytes: usize,
}

/// One series of [`Gathered`].
#[derive(Debug)]
pub struct Series {
    /// Name and labels.
    identity: Arc<(Vec<u8>, LabelSet)>,
    state: State,
    heard_ms: i64,
    /// The time that the series' lines state, if any. Such a series is flushed only once.
    time_ms: Option<i64>,
}

#[derive(Debug)]
enum State {
    Counter(f64),
    Gauge(f64),
    /// The hashes of the set's members.
    Set(HashSet<u64>),
    Timer(Timer),
}

#[derive(Debug, Default)]
struct Timer {
    sum: f64,
    zero_count: f64,
    /// The bucket counts by index, first for negative values and then for positive ones.
    sides: [BTreeMap<i32, f64>; 2],
}

impl Gathered {
    /// Creates an empty aggregation that takes about `max_bytes` of memory at most.
    pub fn new(max_bytes: usize) -> Gathered {
        Gathered {
            series: HashMap::new(),
            used_bytes: 0,
            max_bytes,
        }
    }

    /// Adds lines to the aggregation. No series are added to `batch`. It is only used to report invalid lines in
    /// [`Batch::refused`].
    ///
    /// # Errors
    /// If a parameter of `context` is invalid, or all lines have the wrong line ending.
    pub fn add(
        &mut self,
        lines: &[u8],
        context: &Context<'_>,
        batch: &mut Batch,
    ) -> Result<Decoded, DecodeError> {
        Sink::fill(batch, context, false, |sink| {
            sink.lines(lines, |sink, line| {
                // Skip DogStatsD's events and service checks, which are not metrics.
                if line.starts_with(b"_e{") || line.starts_with(b"_sc|") {
                    sink.decoded.skipped += 1;
                    return Ok(());
                }
                let line = Line::parse(line)?;
                let kinds = [Kind::Counter, Kind::Gauge, Kind::Set, Kind::Timer].into_iter();
                let mut kinds = kinds.filter(|kind| line.parts.iter().any(|part| part.kind == *kind));
                Ok(kinds.try_for_each(|kind| self.gather(&line, kind, context))?)
            })
        })
    }

    /// Adds the values of one kind from a line.
    fn gather(&mut self, line: &Line<'_>, kind: Kind, context: &Context<'_>) -> Result<(), &'static str> {
        let name = &*line.name;
        let labels = &line.labels;
        let mut key = Vec::with_capacity(16 + name.len() + labels.bytes().len());
        key.push(kind as u8);
        key.extend(line.time_ms.unwrap_or(0).to_le_bytes());
        // Escape the names before aggregating. Names that become equal when escaped end up in one series, and a series
        // accepts only one delta per timestamp.
        if context.naming.escape_names {
            put_escaped(&mut key, name, b"")
        } else {
            key.extend_from_slice(name)
        }
        if kind == Kind::Counter && !name.ends_with(b"_total") {
            key.extend_from_slice(b"_total");
        }
        key.extend_from_slice(labels.bytes());
        let is_full = self.used_bytes >= self.max_bytes;
        let series = match self.series.entry(key) {
            Entry::Occupied(known) => known.into_mut(),
            // A new series is refused once half of the memory is used, so that the other half remains for the buckets
            // and set members of the existing series.
            Entry::Vacant(_) if self.used_bytes >= self.max_bytes / 2 => return Err(FULL),
            Entry::Vacant(new) => {
                let series = Series {
                    identity: Arc::new((name.to_vec(), labels.clone())),
                    state: State::new(kind),
                    heard_ms: 0,
                    time_ms: line.time_ms,
                };
                self.used_bytes += series.bytes();
                new.insert(series)
            }
        };
        if is_full && matches!(series.state, State::Set(_) | State::Timer(_)) {
            return Err(FULL);
        }
        series.heard_ms = context.now_ms;
        self.used_bytes -= series.bytes();
        for part in line.parts.iter().filter(|part| part.kind == kind) {
            for value in part.values() {
                // In plain StatsD, a gauge value with a sign is added to the old value. But a line with a time comes
                // from DogStatsD, where the sign is just part of the value. So for such a line, the gauge is reset to
                // zero first.
                if kind == Kind::Gauge && line.time_ms.is_some() {
                    series.state = State::new(kind);
                }
                series.state.observe(value, part.weight);
            }
        }
        self.used_bytes += series.bytes();
        Ok(())
    }

    /// Takes the aggregated values, to be passed to [`fill`]. A series is then removed if its last line arrived before
    /// `forget_before_ms`, or if its lines stated a time. The remaining series stay for the next flush: gauges keep
    /// their value, and the other types are reset.
    pub fn flush(&mut self, forget_before_ms: i64) -> Vec<Series> {
        let taken = self.series.values_mut().map(|series| Series {
            identity: series.identity.clone(),
            heard_ms: series.heard_ms,
            time_ms: series.time_ms,
            state: match &mut series.state {
                State::Counter(count) => State::Counter(std::mem::take(count)),
                State::Gauge(value) => State::Gauge(*value),
                State::Set(members) => State::Set(std::mem::take(members)),
                State::Timer(timer) => State::Timer(std::mem::take(timer)),
            },
        });
        let mut taken: Vec<_> = taken.collect();
        // Sort by time, because a shard adds a delta to the stored sum at the delta's own timestamp only if the deltas
        // arrive in time order.
        taken.sort_unstable_by_key(|series| series.time_ms.unwrap_or(i64::MAX));
        self.series
            .retain(|_, series| series.time_ms.is_none() && series.heard_ms >= forget_before_ms);
        self.used_bytes = self.series.values().map(Series::bytes).sum();
        taken
    }
}

/// Replaces the content of `batch` with flushed series, each at the time that its lines stated, or else at
/// `context.now_ms`.
///
/// # Errors
/// If there are more series than a request may have.
pub fn fill(flushed: &[Series], context: &Context<'_>, batch: &mut Batch) -> Result<Decoded, DecodeError> {
    Sink::fill(batch, context, context.naming.escape_names, |sink| {
        (1..).zip(flushed).try_for_each(|(position, series)| {
            let outcome = series.put(sink);
            sink.settle(outcome, ("series", position, &series.identity.0))
        })
    })
}

impl Series {
    fn bytes(&self) -> usize {
        let (name, labels) = &*self.identity;
        let cells = match &self.state {
            State::Counter(_) | State::Gauge(_) => 0,
            State::Set(members) => members.len(),
            State::Timer(timer) => timer.sides.iter().map(BTreeMap::len).sum(),
        };
        SERIES_BYTES + 2 * (name.len() + labels.bytes().len()) + (labels.len() + cells) * CELL_BYTES
    }

    fn put(&self, sink: &mut Sink<'_>) -> Result<(), PushError> {
        let (name, labels) = &*self.identity;
        let now_ms = sink.context.now_ms;
        let time_ms = match (self.time_ms, &self.state) {
            (None, _) => now_ms,
            // A delta that has the same value and timestamp as a stored one is dropped as a resend. To avoid that,
            // shift the timestamp by less than a second, by an offset that differs between nodes and between flushes.
            (Some(time_ms), State::Counter(_) | State::Timer(_)) => {
                time_ms.saturating_add((now_ms % 1_000 + now_ms / 1_000).rem_euclid(1_000))
            }
            (Some(time_ms), _) => time_ms,
        };
        match self.state {
            State::Counter(_) => counter(sink, name, labels)?,
            _ => sink.series(&[name], labels)?,
        }
        match &self.state {
            State::Counter(value) | State::Gauge(value) => sink.sample(time_ms, *value),
            State::Set(members) => sink.sample(time_ms, members.len() as f64),
            State::Timer(timer) => timer.put(time_ms, sink),
        }
    }
}

impl State {
    fn new(kind: Kind) -> State {
        match kind {
            Kind::Counter => State::Counter(0.0),
            Kind::Gauge => State::Gauge(0.0),
            Kind::Set => State::Set(HashSet::new()),
            Kind::Timer => State::Timer(Timer::default()),
        }
    }

    fn observe(&mut self, text: &[u8], weight: f64) {
        let value = number(text).unwrap_or_default();
        match self {
            State::Counter(count) => *count += value * weight,
            State::Gauge(gauge) if matches!(text, [b'+' | b'-', ..]) => *gauge += value,
            State::Gauge(gauge) => *gauge = value,
            State::Set(members) => _ = members.insert(xxh3_64(text)),
            State::Timer(timer) if value.abs() <= ZERO_THRESHOLD => timer.zero_count += weight,
            State::Timer(timer) => {
                timer.sum += value * weight;
                let index = (value.abs().log2() * f64::from(1 << SCHEMA)).ceil() as i32;
                *timer.sides[usize::from(value > 0.0)].entry(index).or_default() += weight;
            }
        }
    }
}

impl Timer {
    fn put(&self, timestamp_ms: i64, sink: &mut Sink<'_>) -> Result<(), PushError> {
        let [negative, positive] = self.sides.each_ref().map(|side| {
            let mut spans = Vec::<BucketSpan>::new();
            let mut end = 0;
            for index in side.keys() {
                match spans.last_mut() {
                    Some(span) if *index == end => span.length += 1,
                    _ => spans.push(BucketSpan {
                        offset: index - end,
                        length: 1,
                    }),
                }
                end = index + 1;
            }
            (spans, side.values().copied().collect::<Vec<f64>>())
        });
        sink.mark_deltas();
        sink.histogram(&HistogramRef {
            timestamp_ms,
            count: WireCount::Float(self.zero_count + negative.1.iter().chain(&positive.1).sum::<f64>()),
            sum: self.sum,
            schema: SCHEMA,
            zero_threshold: ZERO_THRESHOLD,
            zero_count: WireCount::Float(self.zero_count),
            reset_hint: 0,
            negative_spans: &negative.0,
            negative_deltas: &[],
            negative_counts: &negative.1,
            positive_spans: &positive.0,
            positive_deltas: &[],
            positive_counts: &positive.1,
            custom_values: &[],
        })
    }
}
