//! Splits metrics and time ranges into pieces that fit into memory and into one query.

use std::collections::{HashMap, VecDeque};
use std::ops::RangeInclusive;

use quorate_client::{LabelSet, SeriesData};
use serde::{Deserialize, Serialize};

/// The memory limit of a piece. Pieces are planned to take half of this limit.
pub(super) const PIECE_BYTES: f64 = (64 << 20) as f64;
/// The size limit of the metric names in a piece's selector.
const NAMES_BYTES: usize = 8 << 10;
/// If a piece has one metric and covers less time than this, splitting it no longer reduces its number of series. The
/// labels of such a piece don't count towards its size, because splitting wouldn't reduce their memory.
const SHORT_MS: i64 = 60_000;
/// The overhead of an allocation, including its pointer and lengths.
const ALLOCATION_BYTES: usize = 40;
/// If a metric turns out to be smaller than estimated, its estimate falls, but not below this fraction of the previous
/// estimate. Estimates fall slowly, because reading a piece that turns out too large is wasted work.
const DECAY: f64 = 0.75;

/// The samples of some metrics in a time range.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Piece {
    /// The names of the metrics. There is always at least one.
    pub(super) metrics: Vec<String>,
    pub(super) start_ms: i64,
    /// The inclusive end of the time range.
    pub(super) end_ms: i64,
}

impl Piece {
    /// Whether the piece can be split further.
    pub(super) fn can_be_cut(&self) -> bool {
        self.metrics.len() > 1 || self.start_ms < self.end_ms
    }

    /// Returns how much of a series' memory counts towards the piece's size. Only memory that splitting the piece could
    /// save is counted.
    pub(super) fn bytes_of(&self, series: &SeriesData) -> f64 {
        let cells = |histogram: &quorate_client::Histogram| {
            let spans = histogram.positive_spans.len() + histogram.negative_spans.len();
            let buckets = histogram.positive_counts.len() + histogram.negative_counts.len();
            size_of_val(histogram) + 8 * (spans + buckets + histogram.custom_values.len())
        };
        let samples = 16 * series.values.len() + series.histograms.iter().map(cells).sum::<usize>();
        let is_short = self.metrics.len() == 1 && self.end_ms - self.start_ms < SHORT_MS;
        (samples + if is_short { 0 } else { labels_bytes(&series.labels) }) as f64
    }
}

fn labels_bytes(labels: &LabelSet) -> usize {
    let pairs = labels
        .iter()
        .map(|(name, value)| name.len() + value.len() + 2 * ALLOCATION_BYTES);
    size_of::<SeriesData>() + pairs.sum::<usize>()
}

/// The metrics and times that are left to read. The pieces of a metric are read in time order.
#[derive(Debug, Default)]
pub(super) struct Plan {
    metrics: VecDeque<String>,
    start_ms: i64,
    end_ms: i64,
    /// The start of the first metric's next piece.
    next_ms: i64,
    /// The estimated size of each metric over the whole time range, in bytes. A missing entry means 0.
    expected: HashMap<String, f64>,
}

impl Plan {
    /// Resets the plan to read these metrics in this time range. Metrics that were in the previous range too keep their
    /// size estimates.
    pub(super) fn begin(&mut self, metrics: Vec<String>, times_ms: &RangeInclusive<i64>) {
        let known = |metric: &String| self.expected.remove_entry(metric);
        self.expected = metrics.iter().filter_map(known).collect();
        self.metrics = metrics.into();
        self.start_ms = *times_ms.start();
        self.end_ms = *times_ms.end();
        self.next_ms = self.start_ms;
    }

    /// Resumes after `last`, the last piece of an earlier run. If that piece ended in the middle of a metric, the rest
    /// of the metric is read first.
    pub(super) fn resume_after(&mut self, last: &Piece) {
        if let [metric] = &last.metrics[..]
            && last.end_ms < self.end_ms
        {
            self.metrics.retain(|other| other != metric);
            self.metrics.push_front(metric.clone());
            self.next_ms = last.end_ms + 1;
        }
    }

    /// Returns how many metrics are left. A metric that is partly read counts as a fraction.
    pub(super) fn left(&self) -> f64 {
        self.metrics.len() as f64 - (self.next_ms - self.start_ms) as f64 / self.length_ms()
    }

    /// The next piece to read. It stays the same until [`Plan::done`] or [`Plan::too_large`] is called.
    pub(super) fn next(&self) -> Option<Piece> {
        let first = self.metrics.front()?;
        let mut piece = Piece {
            metrics: vec![first.clone()],
            start_ms: self.next_ms,
            end_ms: self.end_ms,
        };
        let mut bytes = self.expected_of(first);
        let mut names = first.len();
        if bytes > PIECE_BYTES / 2.0 {
            let length_ms = (self.length_ms() * PIECE_BYTES / 2.0 / bytes) as i64;
            piece.end_ms = self.end_ms.min(self.next_ms + length_ms.max(1) - 1);
        } else if self.next_ms == self.start_ms {
            let fits = |metric: &&String| {
                bytes += self.expected_of(metric);
                names = names + metric.len() + 1;
                bytes <= PIECE_BYTES / 2.0 && names <= NAMES_BYTES
            };
            piece
                .metrics
                .extend(self.metrics.iter().skip(1).take_while(fits).cloned());
        }
        Some(piece)
    }

    /// Notes that `piece` was too large to read. Raises the estimates of its metrics, so that the next piece is at most
    /// half as large.
    pub(super) fn too_large(&mut self, piece: &Piece) {
        let min_bytes = PIECE_BYTES / piece.metrics.len() as f64 / self.share_of(piece);
        for metric in &piece.metrics {
            let expected = self.expected.entry(metric.clone()).or_default();
            *expected = expected.max(min_bytes);
        }
    }

    /// Advances past a piece, and updates the estimates from the series `found` in it.
    pub(super) fn done(&mut self, piece: &Piece, found: &[SeriesData]) {
        let mut bytes: HashMap<&str, f64> = HashMap::new();
        for series in found {
            *bytes
                .entry(series.labels.metric_name().unwrap_or_default())
                .or_default() += piece.bytes_of(series);
        }
        for metric in &piece.metrics {
            let measured = bytes.get(metric.as_str()).unwrap_or(&0.0) / self.share_of(piece);
            let expected = self.expected.entry(metric.clone()).or_default();
            *expected = measured.max(*expected * DECAY);
        }
        self.next_ms = piece.end_ms + 1;
        if piece.end_ms == self.end_ms {
            self.metrics.drain(..piece.metrics.len());
            self.next_ms = self.start_ms;
        }
    }

    fn expected_of(&self, metric: &str) -> f64 {
        self.expected.get(metric).copied().unwrap_or_default()
    }

    fn length_ms(&self) -> f64 {
        (self.end_ms - self.start_ms + 1) as f64
    }

    fn share_of(&self, piece: &Piece) -> f64 {
        (piece.end_ms - piece.start_ms + 1) as f64 / self.length_ms()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a plan whose metrics have the given bytes per millisecond. Returns the pieces that were small enough, and
    /// the number of pieces that were too large.
    fn walk(plan: &mut Plan, bytes_per_ms: impl Fn(&str) -> f64) -> (Vec<Piece>, usize) {
        let mut pieces = Vec::new();
        let mut wasted = 0;
        while let Some(piece) = plan.next() {
            let rate: f64 = piece.metrics.iter().map(|metric| bytes_per_ms(metric)).sum();
            if piece.can_be_cut() && rate * (piece.end_ms - piece.start_ms + 1) as f64 > PIECE_BYTES {
                plan.too_large(&piece);
                wasted += 1;
            } else {
                plan.done(&piece, &[]);
                pieces.push(piece);
            }
        }
        (pieces, wasted)
    }

    fn names(count: usize) -> Vec<String> {
        (0..count).map(|number| format!("m{number:04}")).collect()
    }

    #[test]
    fn every_time_of_every_metric_is_in_one_piece_and_in_order() {
        let mut plan = Plan::default();
        plan.begin(names(3_000), &(-5..=3_599_994));
        let (pieces, wasted) = walk(&mut plan, |metric| if metric == "m1700" { 400.0 } else { 0.001 });
        let mut next_ms: HashMap<String, i64> = names(3_000).into_iter().map(|name| (name, -5)).collect();
        for piece in &pieces {
            assert!(piece.metrics.join("|").len() <= NAMES_BYTES);
            for metric in &piece.metrics {
                assert_eq!(
                    next_ms.insert(metric.clone(), piece.end_ms + 1),
                    Some(piece.start_ms)
                );
            }
        }
        assert!(next_ms.values().all(|next_ms| *next_ms == 3_599_995));
        assert!(pieces.len() + wasted < 100, "{} and {wasted}", pieces.len());
    }

    #[test]
    fn what_never_fits_ends_in_single_milliseconds() {
        let mut plan = Plan::default();
        plan.begin(names(2), &(0..=9));
        assert_eq!(walk(&mut plan, |_| 2.0 * PIECE_BYTES).0.len(), 20);
    }

    #[test]
    fn a_metric_is_resumed_where_it_was() {
        let mut plan = Plan::default();
        plan.begin(names(3), &(0..=99));
        let piece = |metrics: &[&str], start_ms, end_ms| Piece {
            metrics: metrics.iter().map(|name| (*name).to_owned()).collect(),
            start_ms,
            end_ms,
        };
        plan.resume_after(&piece(&["m0001"], 0, 49));
        assert_eq!(plan.left(), 2.5);
        let rest = [piece(&["m0001"], 50, 99), piece(&["m0000", "m0002"], 0, 99)];
        assert_eq!(walk(&mut plan, |_| 0.0).0, rest);
    }
}
