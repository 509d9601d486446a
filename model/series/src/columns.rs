//! Samples as parallel columns: the form in which the store hands samples to the query engine.

use std::cmp::Ordering;
use std::sync::Arc;

use crate::histogram::Histogram;

/// Timestamps (Unix milliseconds) and values of one series, in strictly increasing time order.
///
/// `timestamps` and `values` always have the same length. Values keep their exact bits, stale markers included. Most
/// series have few histogram samples or none. So histograms are kept in a separate list, which costs nothing for a
/// series without them.
#[derive(Clone, Debug, Default)]
pub struct SampleColumns {
    /// Unix milliseconds, strictly increasing.
    pub timestamps: Vec<i64>,
    /// The value of each sample, at the same index as its timestamp. For a histogram this is its sum, so that stale
    /// markers of floats and of histograms can both be recognized by their bits.
    pub values: Vec<f64>,
    /// The samples that are histograms, each with its index in the columns, in ascending order of index.
    pub histograms: Vec<(usize, Arc<Histogram>)>,
    /// The histogram that precedes these samples, if it was available. It is needed to tell whether the first histogram
    /// in the columns is a counter reset.
    pub lead: Option<Arc<Histogram>>,
    /// The start timestamp of each sample in Unix milliseconds, 0 where it is unknown. Empty if no sample has one.
    pub starts: Vec<i64>,
}

impl SampleColumns {
    /// Columns without samples.
    pub fn new() -> Self {
        Self::default()
    }

    /// Columns with room for `samples` samples.
    pub fn with_capacity(samples: usize) -> Self {
        Self {
            timestamps: Vec::with_capacity(samples),
            values: Vec::with_capacity(samples),
            ..Self::default()
        }
    }

    /// Appends one sample that is a number.
    #[inline]
    pub fn push(&mut self, timestamp_ms: i64, value: f64) {
        self.timestamps.push(timestamp_ms);
        self.values.push(value);
    }

    /// Appends one sample that is a histogram.
    pub fn push_histogram(&mut self, timestamp_ms: i64, histogram: Arc<Histogram>) {
        self.values.push(histogram.sum);
        self.histograms.push((self.timestamps.len(), histogram));
        self.timestamps.push(timestamp_ms);
    }

    /// The histogram at an index, if that sample is one.
    #[inline]
    pub fn histogram(&self, index: usize) -> Option<&Arc<Histogram>> {
        if self.histograms.is_empty() {
            return None;
        }
        let found = self.histograms.binary_search_by_key(&index, |(at, _)| *at);
        found.ok().map(|position| &self.histograms[position].1)
    }

    /// Prepares the counter reset hints for a query. Each histogram's hint is recomputed from the sample before it,
    /// with [`Histogram::stored_hint`]. The sender's hint is not trusted, because earlier samples may have been added
    /// or deleted since the histogram was sent.
    pub fn settle_hints(&mut self) {
        let mut next = 0;
        let mut previous = self.lead.take();
        for (index, histogram) in &mut self.histograms {
            let hint = histogram.stored_hint(previous.filter(|_| next == *index).as_deref());
            if hint != histogram.counter_reset_hint {
                Arc::make_mut(histogram).counter_reset_hint = hint;
            }
            next = *index + 1;
            previous = Some(Arc::clone(histogram));
        }
    }

    /// Removes the histogram samples and returns them with their timestamps. The float samples remain. If there was a
    /// histogram, `lead` and `starts` are cleared too.
    pub fn take_histograms(&mut self) -> Vec<(i64, Arc<Histogram>)> {
        let histograms = std::mem::take(&mut self.histograms);
        if histograms.is_empty() {
            return Vec::new();
        }
        let mut taken = Vec::with_capacity(histograms.len());
        let mut left = histograms.into_iter().peekable();
        let all = std::mem::take(self);
        for (index, (timestamp_ms, value)) in all.iter().enumerate() {
            match left.next_if(|(at, _)| *at == index) {
                Some((_, histogram)) => taken.push((timestamp_ms, histogram)),
                None => self.push(timestamp_ms, value),
            }
        }
        taken
    }

    /// Removes all samples and keeps the allocated memory.
    #[inline]
    pub fn clear(&mut self) {
        self.timestamps.clear();
        self.values.clear();
        self.histograms.clear();
        self.lead = None;
        self.starts.clear();
    }

    /// Fills in the samples' start timestamps from `hidden_series`, the series in which they are stored (see
    /// `__start_timestamp__`). Each sample gets the value that `hidden_series` has at the same time, or 0 if there is
    /// no such value. If `hidden_series` is empty, `starts` is left empty.
    pub fn set_starts(&mut self, hidden_series: &SampleColumns) {
        self.starts.clear();
        if hidden_series.is_empty() {
            return;
        }
        let mut known = hidden_series.iter().peekable();
        self.starts.extend(self.timestamps.iter().map(|t| {
            while known.next_if(|(at, _)| at < t).is_some() {}
            known
                .next_if(|(at, _)| at == t)
                .map_or(0, |(_, start)| start as i64)
        }));
    }

    /// Whether the start timestamps show that the counter was reset between the samples at `index - 1` and `index`.
    pub fn began_anew(&self, index: usize) -> bool {
        let Some([start_before, start]) = self.starts_up_to(index) else {
            return false;
        };
        let time_before = self.timestamps[index - 1];
        let time = self.timestamps[index];
        // The start is unknown if it is 0 or isn't before the sample. OpenTelemetry marks an unknown start by setting
        // it to the sample's own timestamp.
        if start == 0 || start >= time {
            return false;
        }
        match start.cmp(&time_before) {
            Ordering::Less => false,
            Ordering::Greater => true,
            // This sample's start is the previous sample's timestamp. That is a reset, unless the previous sample's
            // start was unknown, in which case this start counts as unknown too.
            Ordering::Equal => start_before != 0 && start_before < time_before,
        }
    }

    /// Whether the sample at `index` has a different start timestamp than the previous sample, and overlaps the time
    /// that the previous sample covered.
    pub fn start_overlaps(&self, index: usize) -> bool {
        let starts = self.starts_up_to(index);
        starts.is_some_and(|[start_before, start]| {
            start != 0 && start != start_before && start < self.timestamps[index - 1]
        })
    }

    /// Returns the start timestamps of the samples at `index - 1` and `index`, if the series has start timestamps.
    fn starts_up_to(&self, index: usize) -> Option<[i64; 2]> {
        let two = self.starts.get(index.checked_sub(1)?..=index)?;
        two.try_into().ok()
    }

    /// Sorts the samples by time. Samples with the same time keep their order. `starts` is not reordered.
    pub fn put_in_order(&mut self) {
        if self.timestamps.windows(2).all(|two| two[0] < two[1]) {
            return;
        }
        let mut rows: Vec<(i64, f64, usize)> = self.iter().map(|(t, value)| (t, value, usize::MAX)).collect();
        let histograms = std::mem::take(&mut self.histograms);
        for (position, (index, _)) in histograms.iter().enumerate() {
            rows[*index].2 = position;
        }
        rows.sort_by_key(|row| row.0);
        self.timestamps.clear();
        self.values.clear();
        for (t, value, position) in rows {
            match histograms.get(position) {
                Some((_, histogram)) => self.push_histogram(t, Arc::clone(histogram)),
                None => self.push(t, value),
            }
        }
    }

    /// How many samples there are.
    #[inline]
    pub fn len(&self) -> usize {
        self.timestamps.len()
    }

    /// Whether there is no sample.
    pub fn is_empty(&self) -> bool {
        self.timestamps.is_empty()
    }

    /// Returns the samples in time order. A histogram is represented by its sum.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (i64, f64)> + '_ {
        self.timestamps.iter().copied().zip(self.values.iter().copied())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::histogram::CounterResetHint;

    fn histogram(sum: f64) -> Arc<Histogram> {
        Arc::new(Histogram {
            count: sum,
            sum,
            ..Histogram::default()
        })
    }

    #[test]
    fn histograms_stay_with_their_timestamps() {
        let mut columns = SampleColumns::new();
        columns.push_histogram(5, histogram(50.0));
        columns.push(3, 30.0);
        columns.push_histogram(1, histogram(10.0));
        columns.put_in_order();
        assert_eq!(columns.timestamps, [1, 3, 5]);
        assert_eq!(columns.values, [10.0, 30.0, 50.0]);
        assert_eq!(columns.histogram(0).map(|found| found.sum), Some(10.0));
        assert!(columns.histogram(1).is_none());
        assert_eq!(columns.histogram(2).map(|found| found.sum), Some(50.0));
        columns.clear();
        assert!(columns.is_empty() && columns.histogram(0).is_none());
    }

    #[test]
    fn histograms_are_taken_out_and_numbers_stay() {
        let mut columns = SampleColumns::new();
        columns.push(1, 1.0);
        columns.push_histogram(2, histogram(2.0));
        columns.push(3, 3.0);
        columns.push_histogram(4, histogram(4.0));
        assert_eq!(
            columns.take_histograms(),
            [(2, histogram(2.0)), (4, histogram(4.0))]
        );
        assert_eq!(columns.iter().collect::<Vec<_>>(), [(1, 1.0), (3, 3.0)]);
        assert!(columns.take_histograms().is_empty());
    }

    #[test]
    fn starts_show_resets_and_overlaps() {
        // Samples at 100 and 200, with these starts.
        let second = |starts: [i64; 2]| {
            let mut columns = SampleColumns::new();
            columns.push(100, 1.0);
            columns.push(200, 2.0);
            columns.starts = starts.to_vec();
            (columns.began_anew(1), columns.start_overlaps(1))
        };
        for (starts, expected) in [
            // The counter continues, or its start is unknown.
            ([10, 10], (false, false)),
            ([10, 0], (false, false)),
            ([0, 200], (false, false)),
            ([0, 300], (false, false)),
            ([10, 150], (true, false)),
            ([0, 101], (true, false)),
            // The second sample starts at the time of the first.
            ([10, 100], (true, false)),
            ([0, 100], (false, false)),
            ([100, 100], (false, false)),
            ([150, 100], (false, false)),
            ([10, 20], (false, true)),
            ([0, 99], (false, true)),
        ] {
            assert_eq!(second(starts), expected, "{starts:?}");
        }
        let unknown = SampleColumns::new();
        assert!(!unknown.began_anew(0) && !unknown.start_overlaps(1));
    }

    #[test]
    fn a_hint_is_of_the_sample_just_before() {
        let mut columns = SampleColumns::new();
        let claimed = |sum, counter_reset_hint| {
            Arc::new(Histogram {
                counter_reset_hint,
                ..Histogram::clone(&histogram(sum))
            })
        };
        columns.push_histogram(1, claimed(5.0, CounterResetHint::NotReset));
        columns.push_histogram(2, histogram(6.0));
        columns.push_histogram(3, claimed(4.0, CounterResetHint::NotReset));
        columns.push_histogram(4, claimed(7.0, CounterResetHint::Gauge));
        columns.push_histogram(5, histogram(8.0));
        columns.push_histogram(6, histogram(9.0));
        columns.push(7, 1.0);
        columns.push_histogram(8, histogram(10.0));
        columns.lead = Some(histogram(5.0));
        columns.settle_hints();
        use CounterResetHint::{Gauge, NotReset, Unknown};
        let hints: Vec<_> = columns
            .histograms
            .iter()
            .map(|(_, h)| h.counter_reset_hint)
            .collect();
        assert_eq!(
            hints,
            [NotReset, NotReset, Unknown, Gauge, Unknown, NotReset, Unknown]
        );
    }
}
