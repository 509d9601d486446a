//! Turns histograms and summaries into quantiles and means.

use std::collections::HashMap;

use quorate_series::{CounterResetHint, Histogram, Labels, LabelsBuilder, SampleColumns};
use quorate_sorting::Order as _;

use super::grid::{Grid, usable};
use super::meaning::NAME;
use super::signal::{Measure, Signal, Statistic};

/// The quantiles that are compared.
const RANKS: [f64; 2] = [0.5, 0.95];
/// The memory limit for the rates of classic histograms and summaries. About 150,000 of their series fit.
pub(super) const MAX_FAMILY_BYTES: usize = 128 << 20;
/// The approximate memory that a `Piece` needs beyond its rates and labels.
const PIECE_OVERHEAD_BYTES: usize = 64;

/// The role of a series within its classic histogram or summary.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Role {
    /// The bucket with this upper bound.
    Bucket(f64),
    Sum,
    Count,
}

/// The rates of one series of a classic histogram or a summary.
pub(super) struct Piece {
    /// The labels with the family's name, and without `le`.
    family: Labels,
    role: Role,
    window_ms: i64,
    rates: Box<[f32]>,
}

impl Piece {
    /// Makes a piece of a counter's rates. Returns `None` if the counter isn't part of a histogram or a summary.
    pub(super) fn of(labels: &Labels, window_ms: i64, rates: &[f64]) -> Option<Piece> {
        let (family, suffix) = labels.get(NAME)?.rsplit_once('_')?;
        let role = match suffix {
            "bucket" => Role::Bucket(
                labels
                    .get("le")?
                    .parse()
                    .ok()
                    .filter(|bound: &f64| !bound.is_nan())?,
            ),
            "sum" => Role::Sum,
            "count" => Role::Count,
            _ => return None,
        };
        (!family.is_empty()).then(|| Piece {
            family: LabelsBuilder::from(labels).set(NAME, family).del("le").build(),
            role,
            window_ms,
            rates: rates.iter().map(|rate| *rate as f32).collect(),
        })
    }

    /// Whether the piece is the `_count` series, whose rate is also worth comparing by itself.
    pub(super) fn is_count(&self) -> bool {
        self.role == Role::Count
    }
}

/// The series of one classic histogram or summary.
#[derive(Default)]
pub(super) struct Family {
    window_ms: i64,
    buckets: Vec<(f64, Box<[f32]>)>,
    sum: Option<Box<[f32]>>,
    count: Option<Box<[f32]>>,
    lacks_pieces: bool,
}

/// Collects the pieces of classic histograms and summaries. The pieces arrive in any order and from any shard.
pub(super) struct Families {
    by_labels: HashMap<Labels, Family>,
    free_bytes: usize,
    /// How many pieces were left out for lack of memory.
    pub(super) left_out: usize,
}

impl Families {
    pub(super) fn new(max_bytes: usize) -> Families {
        Families {
            by_labels: HashMap::new(),
            free_bytes: max_bytes,
            left_out: 0,
        }
    }

    pub(super) fn add(&mut self, piece: Piece) {
        let bytes = size_of_val(&*piece.rates) + piece.family.as_bytes().len() + PIECE_OVERHEAD_BYTES;
        let Some(free_bytes) = self.free_bytes.checked_sub(bytes) else {
            self.left_out += 1;
            if let Some(family) = self.by_labels.get_mut(&piece.family) {
                family.lacks_pieces = true;
            }
            return;
        };
        self.free_bytes = free_bytes;
        let family = self.by_labels.entry(piece.family).or_default();
        family.window_ms = family.window_ms.max(piece.window_ms);
        match piece.role {
            Role::Bucket(bound) => family.buckets.push((bound, piece.rates)),
            Role::Sum => family.sum = Some(piece.rates),
            Role::Count => family.count = Some(piece.rates),
        }
    }

    /// Records that reading stopped partway through the metric `name`, so its histograms may lack some buckets.
    pub(super) fn cut_within(&mut self, name: &str) {
        if let Some(name) = name.strip_suffix("_bucket") {
            let cut = self
                .by_labels
                .iter_mut()
                .filter(|(labels, _)| labels.get(NAME) == Some(name));
            cut.for_each(|(_, family)| family.lacks_pieces = true);
        }
    }

    /// Removes all families, and returns those from which no piece was left out.
    pub(super) fn take(&mut self) -> Vec<(Labels, Family)> {
        self.by_labels
            .drain()
            .filter(|(_, family)| !family.lacks_pieces)
            .collect()
    }
}

impl Family {
    /// Returns the family's quantiles and its mean.
    pub(super) fn signals(mut self, labels: &Labels) -> Vec<Signal> {
        let window_ms = self.window_ms;
        let signal = |labels: &Labels, measure, values| Signal {
            labels: labels.clone(),
            measure,
            values,
            resolution_ms: window_ms,
        };
        let mut signals = Vec::new();
        self.buckets.order_by(|a, b| a.0.total_cmp(&b.0));
        if let [_, .., (f64::INFINITY, all)] = &self.buckets[..] {
            for rank in RANKS {
                let values = (0..all.len()).map(|at| classic_quantile(rank, &self.buckets, at));
                signals.push(signal(
                    labels,
                    Measure::Quantile(rank, window_ms),
                    values.collect(),
                ));
            }
        }
        match (self.sum, self.count) {
            (Some(sum), Some(count)) => {
                let means = sum
                    .iter()
                    .zip(&count)
                    .map(|(sum, count)| usable(f64::from(sum / count)));
                signals.push(signal(labels, Measure::Mean(window_ms), means.collect()));
            }
            (Some(sum), None) => {
                let name = format!("{}_sum", labels.get(NAME).unwrap_or_default());
                let labels = LabelsBuilder::from(labels).set(NAME, &name).build();
                let rates = sum.iter().map(|rate| usable(f64::from(*rate)));
                signals.push(signal(&labels, Measure::Rate(window_ms), rates.collect()));
            }
            (None, _) => {}
        }
        signals
    }
}

/// Computes `histogram_quantile` at the point `at`. The buckets are cumulative, sorted, and end with `+Inf`.
fn classic_quantile(rank: f64, buckets: &[(f64, Box<[f32]>)], at: usize) -> f64 {
    let wanted = buckets
        .last()
        .map_or(f64::NAN, |(_, all)| rank * f64::from(all[at]));
    if wanted.is_nan() || wanted <= 0.0 {
        return f64::NAN;
    }
    let mut lower = None;
    let mut below = 0.0;
    for (upper, rates) in buckets {
        let count = f64::from(rates[at]);
        if count >= wanted {
            let lower = lower.unwrap_or(upper.min(0.0));
            let inside = lower + (upper - lower) * (wanted - below) / (count - below);
            return usable(if upper.is_finite() { inside } else { lower });
        }
        if !count.is_nan() {
            lower = Some(*upper);
            below = count;
        }
    }
    f64::NAN
}

/// Returns the quantiles, the mean and the count of a series of native histograms.
pub(super) fn native_signals(
    labels: &Labels,
    samples: &SampleColumns,
    grid: Grid,
    window_ms: i64,
) -> Vec<Signal> {
    let present = samples
        .histograms
        .iter()
        .filter(|(_, histogram)| !histogram.is_stale());
    let (times, histograms): (Vec<i64>, Vec<&Histogram>) = present
        .map(|(at, histogram)| (samples.timestamps[*at], &**histogram))
        .unzip();
    let is_gauge = histograms
        .first()
        .is_some_and(|first| first.counter_reset_hint == CounterResetHint::Gauge);
    let statistics = [
        Statistic::Quantile(RANKS[0]),
        Statistic::Quantile(RANKS[1]),
        Statistic::Mean,
        Statistic::Count,
    ];
    let mut signals = statistics.map(|statistic| Signal {
        labels: labels.clone(),
        measure: Measure::Native(statistic, (!is_gauge).then_some(window_ms)),
        values: Vec::with_capacity(grid.len),
        resolution_ms: window_ms,
    });
    for window in grid.windows(&times, window_ms) {
        let histogram = if is_gauge {
            histograms[window].last().map(|last| Histogram::clone(last))
        } else {
            native_rate(&times[window.clone()], &histograms[window])
        };
        for (signal, statistic) in signals.iter_mut().zip(statistics) {
            let value = histogram.as_ref().map_or(f64::NAN, |histogram| match statistic {
                Statistic::Quantile(rank) => native_quantile(rank, histogram),
                Statistic::Mean => histogram.sum / histogram.count,
                Statistic::Count => histogram.count,
            });
            signal.values.push(usable(value));
        }
    }
    signals.into()
}

fn native_rate(times: &[i64], histograms: &[&Histogram]) -> Option<Histogram> {
    let [first, .., last] = histograms else {
        return None;
    };
    let mut increase = Histogram::clone(last);
    increase.sub(first).ok()?;
    for pair in histograms.windows(2).filter(|pair| pair[1].detect_reset(pair[0])) {
        increase.add(pair[0]).ok()?;
    }
    increase.divide((times.last()? - times.first()?) as f64 / 1e3);
    Some(increase)
}

fn native_quantile(rank: f64, histogram: &Histogram) -> f64 {
    let wanted = rank * histogram.count;
    let mut below = 0.0;
    for bucket in histogram.ascending().filter(|bucket| bucket.count > 0.0) {
        if below + bucket.count < wanted {
            below += bucket.count;
            continue;
        }
        let share = (wanted - below) / bucket.count;
        let mut lower = bucket.lower;
        let upper = bucket.upper;
        if histogram.negative_buckets.is_empty()
            && upper > 0.0
            && (lower.is_infinite() || !histogram.uses_custom_buckets())
        {
            lower = lower.max(0.0);
        }
        return match () {
            () if upper.is_infinite() => lower,
            () if lower.is_infinite() => upper,
            () if histogram.uses_custom_buckets() || lower * upper <= 0.0 => lower + (upper - lower) * share,
            () => lower * (upper / lower).powf(share),
        };
    }
    f64::NAN
}
