//! Keeps the order of a series that has both numbers (float samples) and histograms in one request.
//!
//! A shard applies all numbers of a part before the part's histograms. A stale marker is a number, so it would overtake
//! the histograms that precede it, and those histograms would then be out of order. So a number that follows a
//! histogram of its series goes into a later part.

use std::ops::Range;

use hashbrown::HashMap;
use quorate_ingest::SeriesRef;

use super::ShardPart;
use super::split::{PartSplitter, Piece};

/// The maximum number of rounds of a request (see `Rounds`). Each round costs a commit. If a series alternates between
/// numbers and histograms more often than this, its remaining numbers are applied before its remaining histograms.
pub(super) const MAX_ROUNDS: usize = 8;

/// The parts of a request, in rounds. A shard commits all parts of a round before those of the next.
pub(super) struct Rounds<'a> {
    rounds: Vec<PartSplitter<'a>>,
    /// The progress of each series that has had a histogram, by its key.
    with_histograms: HashMap<u128, Progress>,
}

#[derive(Clone, Copy, Default)]
struct Progress {
    round: usize,
    /// Whether the series has a histogram in that round.
    has_histogram: bool,
}

impl<'a> Rounds<'a> {
    pub(super) fn new(tenant: &'a str, epoch: u64) -> Rounds<'a> {
        Rounds {
            rounds: vec![PartSplitter::new(tenant, epoch, false)],
            with_histograms: HashMap::new(),
        }
    }

    pub(super) fn first(&mut self) -> &mut PartSplitter<'a> {
        &mut self.rounds[0]
    }

    /// Returns the round into which the next piece of the series with this key has to go.
    #[inline]
    pub(super) fn for_piece(
        &mut self,
        key: u128,
        has_numbers: bool,
        has_histograms: bool,
    ) -> &mut PartSplitter<'a> {
        // A lookup in an empty map doesn't hash the key, so this costs only one comparison in a request without
        // histograms.
        if !has_histograms && !self.with_histograms.contains_key(&key) {
            return self.first();
        }
        let progress = self.with_histograms.entry(key).or_default();
        if has_numbers && progress.has_histogram {
            progress.round = (progress.round + 1).min(MAX_ROUNDS - 1);
            progress.has_histogram = false;
        }
        progress.has_histogram |= has_histograms;
        if progress.round == self.rounds.len() {
            let next = self.rounds[0].empty_copy();
            self.rounds.push(next);
        }
        &mut self.rounds[progress.round]
    }

    pub(super) fn into_parts(self) -> Vec<ShardPart> {
        self.rounds.into_iter().flat_map(|round| round.all).collect()
    }
}

/// Returns the pieces of a series. If the series has both numbers and histograms, the pieces are in the order of their
/// timestamps.
pub(super) fn pieces<'a>(series: &SeriesRef<'a>) -> impl Iterator<Item = Piece> + use<'a> {
    let is_mixed = !series.timestamps().is_empty() && series.histograms().len() > 0;
    let mut ordered = Vec::new();
    if is_mixed {
        let pieces = Vec::from_iter(Piece::all(series));
        for run in runs(series) {
            ordered.extend(pieces.iter().filter_map(|piece| piece.within(&run)));
        }
    }
    let plain = (!is_mixed).then(|| Piece::all(series));
    plain.into_iter().flatten().chain(ordered)
}

/// Returns ranges of items, numbered as in a [`Piece`]: alternating runs of numbers and of histograms, and then the
/// exemplars.
fn runs(series: &SeriesRef<'_>) -> Vec<Range<usize>> {
    let numbers = series.timestamps();
    let histograms: Vec<i64> = series.histograms().map(|sent| sent.timestamp_ms).collect();
    let mut number = 0;
    let mut histogram = 0;
    let mut runs = Vec::new();
    for round in 1..=MAX_ROUNDS {
        let is_last = round == MAX_ROUNDS;
        let next_histogram_ms = histograms.get(histogram).filter(|_| !is_last);
        let numbers_end = number + count_until(&numbers[number..], next_histogram_ms);
        let histograms_end = histogram + count_until(&histograms[histogram..], numbers.get(numbers_end));
        runs.push(number..numbers_end);
        runs.push(numbers.len() + histogram..numbers.len() + histograms_end);
        number = numbers_end;
        histogram = histograms_end;
    }
    runs.push(numbers.len() + histograms.len()..usize::MAX);
    runs.retain(|run| !run.is_empty());
    runs
}

/// Counts the leading times that are not later than `until_ms`, or all times if it is `None`.
fn count_until(times_ms: &[i64], until_ms: Option<&i64>) -> usize {
    let is_in_time = |time_ms: &&i64| until_ms.is_none_or(|until_ms| *time_ms <= until_ms);
    times_ms.iter().take_while(is_in_time).count()
}

#[cfg(test)]
mod tests {
    use quorate_ingest::{Batch, DecodeLimits, HistogramRef, WireCount};

    use super::*;
    use crate::place::tests::Bench;

    /// Adds one entry of a series. Each character is a sample, a second after the one before: `n` is a number, and `h` a
    /// histogram.
    fn push(batch: &mut Batch, name: &str, first_second: i64, kinds: &str) {
        let times_of = |kind: char| {
            let samples = (first_second..).zip(kinds.chars());
            samples.filter_map(move |(second, one)| (one == kind).then_some(second * 1_000))
        };
        let numbers = times_of('n').map(|time_ms| (time_ms, 1.0));
        let labels = [("__name__", name), ("job", "j"), ("instance", "i")];
        batch
            .push_series(labels, numbers, &DecodeLimits::DEFAULT)
            .unwrap();
        for timestamp_ms in times_of('h') {
            let histogram = HistogramRef {
                timestamp_ms,
                count: WireCount::Int(0),
                sum: 0.0,
                schema: 0,
                zero_threshold: 0.0,
                zero_count: WireCount::Int(0),
                reset_hint: 0,
                negative_spans: &[],
                negative_deltas: &[],
                negative_counts: &[],
                positive_spans: &[],
                positive_deltas: &[],
                positive_counts: &[],
                custom_values: &[],
            };
            batch.push_histogram(&histogram, &DecodeLimits::DEFAULT).unwrap();
        }
    }

    /// For each part, the seconds of its samples in the order in which a shard applies them.
    fn applied(batch: &Batch) -> Vec<Vec<i64>> {
        let seconds_of = |part: &ShardPart| {
            let mut numbers = Vec::new();
            let mut histograms = Vec::new();
            for placed in &part.series {
                let series = batch.get(placed.position as usize).unwrap();
                let count = series.timestamps().len();
                numbers.extend_from_slice(&series.timestamps()[placed.piece.among(0, count)]);
                let times_ms = Vec::from_iter(series.histograms().map(|sent| sent.timestamp_ms));
                histograms.extend_from_slice(&times_ms[placed.piece.among(count, times_ms.len())]);
            }
            numbers
                .iter()
                .chain(&histograms)
                .map(|time_ms| time_ms / 1_000)
                .collect()
        };
        let parts = Bench::new().placer("t").place(batch).parts;
        parts.iter().map(seconds_of).collect()
    }

    /// Like `applied`, and checks that the result is the same whether the samples are in one entry of the request, or
    /// each in its own.
    fn applied_either_way(kinds: &str) -> Vec<Vec<i64>> {
        let mut together = Batch::new();
        let mut apart = Batch::new();
        push(&mut together, "m", 0, kinds);
        for (second, kind) in (0..).zip(kinds.chars()) {
            push(&mut apart, "m", second, &kind.to_string());
        }
        assert_eq!(applied(&together), applied(&apart), "{kinds}");
        applied(&together)
    }

    #[test]
    fn only_a_number_after_a_histogram_needs_another_part() {
        assert_eq!(applied_either_way("nnhh"), [vec![0, 1, 2, 3]]);
        assert_eq!(applied_either_way("hhn"), [vec![0, 1], vec![2]]);
        assert_eq!(applied_either_way("nhnnhn"), [vec![0, 1], vec![2, 3, 4], vec![5]]);
    }

    #[test]
    fn the_order_holds_up_to_the_most_rounds_and_beyond_them_nothing_is_dropped() {
        let at_limit = applied_either_way(&"nh".repeat(MAX_ROUNDS));
        assert_eq!(at_limit.concat(), Vec::from_iter(0..2 * MAX_ROUNDS as i64));
        let beyond = applied_either_way(&"nh".repeat(100));
        assert_eq!((beyond.len(), beyond.concat().len()), (MAX_ROUNDS, 200));
    }

    #[test]
    fn the_stale_markers_of_many_series_share_their_parts() {
        let parts_with = |kinds: &str| {
            let mut batch = Batch::new();
            for number in 0..100 {
                push(&mut batch, &format!("m{number}"), 0, kinds);
            }
            applied(&batch).len()
        };
        assert_eq!(parts_with("hn"), 2 * parts_with("h"));
    }
}
