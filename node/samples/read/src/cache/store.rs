//! The storage of the query cache: results within a limit of bytes, evicted least recently used first.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use quorate_query::value::MatrixSeries;
use quorate_series::Labels;

use super::ShardLayout;

/// One result may take at most `1 / SHARE_OF_ONE` of the cache's capacity.
const SHARE_OF_ONE: u64 = 4;
/// The largest time that an evaluation accepts, in milliseconds. Within this limit, differences can't overflow.
const MAX_TIME_MS: i64 = i64::MAX / 4;
/// The estimated overhead of a response (without its series), and of each series (without its labels and values).
const OVERHEAD_BYTES: usize = 256;

/// The steps of a range query. Times are in Unix milliseconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Steps {
    pub(super) first_ms: i64,
    /// The time of the last step.
    pub(super) last_ms: i64,
    /// The distance between steps, which is positive.
    pub(super) step_ms: i64,
}

impl Steps {
    /// Returns the steps of a range query, or `None` if there is no step or a time is out of range.
    pub(super) fn of((start_ms, end_ms, step_ms): (i64, i64, i64)) -> Option<Steps> {
        let is_time = |ms: i64| (-MAX_TIME_MS..=MAX_TIME_MS).contains(&ms);
        if !is_time(start_ms) || !is_time(end_ms) || end_ms < start_ms || step_ms <= 0 {
            return None;
        }
        let length_ms = end_ms - start_ms;
        Some(Steps {
            first_ms: start_ms,
            last_ms: start_ms + length_ms / step_ms * step_ms,
            step_ms,
        })
    }

    /// Returns the steps between two times, inclusive.
    pub(super) fn between(self, from_ms: i64, to_ms: i64) -> Option<Steps> {
        let from_ms = from_ms.max(self.first_ms);
        let to_ms = to_ms.min(self.last_ms);
        if from_ms > to_ms {
            return None;
        }
        let after_first = |ms: i64| ms - self.first_ms;
        let first = (after_first(from_ms) + self.step_ms - 1) / self.step_ms;
        let last = after_first(to_ms) / self.step_ms;
        (first <= last).then(|| Steps {
            first_ms: self.first_ms + first * self.step_ms,
            last_ms: self.first_ms + last * self.step_ms,
            ..self
        })
    }

    /// Returns the number of steps.
    pub(super) fn count(self) -> i64 {
        (self.last_ms - self.first_ms) / self.step_ms + 1
    }

    /// Returns the index of the first step at or after `time_ms`.
    fn number_at(self, time_ms: i64) -> u32 {
        // The cast can't overflow, because a query has at most 11,000 steps.
        ((time_ms - self.first_ms + self.step_ms - 1) / self.step_ms) as u32
    }
}

/// The cache key: everything that identifies a query except its time range.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Key {
    pub(super) tenant: Arc<str>,
    pub(super) query: String,
    pub(super) step_ms: i64,
    /// The offset of the steps from multiples of the step width.
    pub(super) phase_ms: i64,
    pub(super) lookback_ms: i64,
    pub(super) layout: ShardLayout,
}

/// A cached result, which has floats only.
#[derive(Debug)]
pub(super) struct CachedResult {
    pub(super) steps: Steps,
    /// For each shard that was read, the log index at which the result is known to be valid.
    pub(super) shards: Vec<(u32, u64)>,
    /// Sorted by labels.
    series: Vec<Column>,
}

/// A series of a response.
#[derive(Debug)]
struct Column {
    labels: Labels,
    at: At,
    values: Vec<f64>,
}

/// The steps at which a series has values.
#[derive(Debug)]
enum At {
    /// Consecutive steps, beginning with the step of this number.
    From(u32),
    /// The steps with these numbers.
    Each(Vec<u32>),
}

impl CachedResult {
    /// Builds a cached result. The series must have no histograms, and their timestamps must be steps.
    pub(super) fn new(steps: Steps, shards: Vec<(u32, u64)>, matrix: &[MatrixSeries]) -> CachedResult {
        let series = matrix.iter().map(|series| {
            let times = &series.timestamps_ms;
            let number = |time_ms: &i64| steps.number_at(*time_ms);
            let first = times.first().map_or(0, number);
            let last = times.last().map_or(0, number);
            Column {
                labels: series.labels.clone(),
                at: if (last - first) as usize + 1 == times.len() {
                    At::From(first)
                } else {
                    At::Each(times.iter().map(number).collect())
                },
                values: series.values.clone(),
            }
        });
        CachedResult {
            steps,
            shards,
            series: series.collect(),
        }
    }

    /// Returns the cached result at `steps`. A series that reaches the last of these steps gets spare capacity for
    /// `room` more points, or for as many points as it already has if that is fewer.
    pub(super) fn at(&self, steps: Steps, room: usize) -> Vec<MatrixSeries> {
        let first = self.steps.number_at(steps.first_ms);
        let last = self.steps.number_at(steps.last_ms);
        let time_ms = |step: u32| self.steps.first_ms + i64::from(step) * self.steps.step_ms;
        let series = self.series.iter().filter_map(|column| {
            let range = match &column.at {
                At::From(begin) => {
                    let index = |step: u32| (step.saturating_sub(*begin) as usize).min(column.values.len());
                    index(first)..index(last + 1)
                }
                At::Each(at) => {
                    at.partition_point(|step| *step < first)..at.partition_point(|step| *step <= last)
                }
            };
            if range.is_empty() {
                return None;
            }
            let reaches_last = match &column.at {
                At::From(begin) => begin + range.end as u32 > last,
                At::Each(at) => at[range.end - 1] == last,
            };
            // A series that has ended gets no spare capacity, because it is unlikely to get more samples.
            let room = if reaches_last { room.min(range.len()) } else { 0 };
            let mut timestamps_ms = Vec::with_capacity(range.len() + room);
            match &column.at {
                At::From(begin) => {
                    timestamps_ms.extend(range.clone().map(|index| time_ms(begin + index as u32)))
                }
                At::Each(at) => timestamps_ms.extend(at[range.clone()].iter().map(|step| time_ms(*step))),
            }
            let mut values = Vec::with_capacity(range.len() + room);
            values.extend_from_slice(&column.values[range]);
            Some(MatrixSeries {
                labels: column.labels.clone(),
                timestamps_ms,
                values,
                histograms: Vec::new(),
            })
        });
        series.collect()
    }
}

/// Estimates the memory that a response would take in the cache.
pub(super) fn bytes(matrix: &[MatrixSeries]) -> u64 {
    let series = matrix.iter();
    let series =
        series.map(|series| OVERHEAD_BYTES + series.labels.as_bytes().len() + 12 * series.values.len());
    (OVERHEAD_BYTES + series.sum::<usize>()) as u64
}

/// Cached results by key.
#[derive(Debug)]
pub(super) struct Store {
    cached: HashMap<Arc<Key>, Entry>,
    /// The keys of the entries, by the value of `uses` at their last use.
    by_use: BTreeMap<u64, Arc<Key>>,
    /// A counter of the uses of all entries.
    uses: u64,
    bytes: u64,
    max_bytes: u64,
}

#[derive(Debug)]
struct Entry {
    response: Arc<CachedResult>,
    bytes: u64,
    used: u64,
}

impl Store {
    pub(super) fn new(max_bytes: u64) -> Store {
        Store {
            cached: HashMap::new(),
            by_use: BTreeMap::new(),
            uses: 0,
            bytes: 0,
            max_bytes,
        }
    }

    /// Whether a response of this size would be kept.
    pub(super) fn has_room_for(&self, bytes: u64) -> bool {
        bytes <= self.max_bytes / SHARE_OF_ONE
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the cached result and marks it as recently used.
    pub(super) fn get(&mut self, key: &Key) -> Option<Arc<CachedResult>> {
        let entry = self.cached.get_mut(key)?;
        self.uses += 1;
        if let Some(key) = self.by_use.remove(&entry.used) {
            self.by_use.insert(self.uses, key);
        }
        entry.used = self.uses;
        Some(entry.response.clone())
    }

    /// Caches a result, replacing the previous one for its key.
    pub(super) fn put(&mut self, key: Key, response: CachedResult, bytes: u64) {
        if !self.has_room_for(bytes) {
            return;
        }
        self.remove(&key);
        while self.bytes + bytes > self.max_bytes {
            let Some((_, oldest)) = self.by_use.pop_first() else {
                break;
            };
            self.remove(&oldest);
        }
        self.uses += 1;
        self.bytes += bytes;
        let key = Arc::new(key);
        self.by_use.insert(self.uses, key.clone());
        let entry = Entry {
            response: Arc::new(response),
            bytes,
            used: self.uses,
        };
        self.cached.insert(key, entry);
    }

    fn remove(&mut self, key: &Key) {
        if let Some(entry) = self.cached.remove(key) {
            self.by_use.remove(&entry.used);
            self.bytes -= entry.bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STEPS: Steps = Steps {
        first_ms: -20,
        last_ms: 70,
        step_ms: 10,
    };

    fn series(name: &str, steps: &[i64]) -> MatrixSeries {
        MatrixSeries {
            labels: Labels::from_pairs([("a", name)]).unwrap(),
            timestamps_ms: steps.iter().map(|step| STEPS.first_ms + step * 10).collect(),
            values: steps.iter().map(|step| *step as f64 / 10.0).collect(),
            histograms: Vec::new(),
        }
    }

    #[test]
    fn steps_between_two_times() {
        assert_eq!(Steps::of((-20, 79, 10)), Some(STEPS));
        for times in [(1, 0, 10), (0, 1, 0), (i64::MIN, 0, 10), (0, i64::MAX, 10)] {
            assert_eq!(Steps::of(times), None, "{times:?}");
        }
        let between = |from, to| {
            STEPS
                .between(from, to)
                .map(|steps| (steps.first_ms, steps.last_ms))
        };
        assert_eq!(between(i64::MIN, i64::MAX), Some((-20, 70)));
        assert_eq!(between(-19, 69), Some((-10, 60)));
        assert_eq!(between(0, 0), Some((0, 0)));
        assert_eq!(
            (between(1, 9), between(71, 90), between(5, -5)),
            (None, None, None)
        );
        assert_eq!(STEPS.count(), 10);
    }

    #[test]
    fn an_answer_comes_back_at_any_of_its_steps() {
        let matrix = [
            series("gaps", &[0, 1, 4, 9]),
            series("late", &[5, 6, 7]),
            series("whole", &[0, 1, 2, 3, 4, 5, 6, 7, 8, 9]),
        ];
        let cached = CachedResult::new(STEPS, vec![(1, 2)], &matrix);
        assert_eq!(cached.at(STEPS, 0), matrix);
        for first in 0..10 {
            for last in first..10 {
                let steps = STEPS.between(-20 + first * 10, -20 + last * 10).unwrap();
                let expected = matrix.iter().map(|whole| {
                    let numbers = whole.timestamps_ms.iter().map(|ms| (ms + 20) / 10);
                    let numbers: Vec<i64> = numbers.filter(|step| (first..=last).contains(step)).collect();
                    series(whole.labels.get("a").unwrap(), &numbers)
                });
                let expected: Vec<_> = expected.filter(|series| !series.values.is_empty()).collect();
                assert_eq!(cached.at(steps, 3), expected, "{first} to {last}");
            }
        }
    }

    #[test]
    fn what_was_not_used_for_longest_makes_room() {
        let key = |query: &str| Key {
            tenant: "t".into(),
            query: query.to_owned(),
            step_ms: 10,
            phase_ms: 0,
            lookback_ms: 1,
            layout: ShardLayout {
                ring_epoch: 1,
                apart: Vec::new(),
            },
        };
        let mut store = Store::new(100);
        let put = |store: &mut Store, query: &str, bytes| {
            store.put(key(query), CachedResult::new(STEPS, Vec::new(), &[]), bytes)
        };
        for query in ["a", "b", "c", "d"] {
            put(&mut store, query, 25);
        }
        assert!(store.get(&key("a")).is_some());
        put(&mut store, "e", 20);
        put(&mut store, "too large", 26);
        put(&mut store, "e", 25);
        assert_eq!(store.bytes(), 100);
        let cached = ["a", "b", "c", "d", "e", "too large"].map(|query| store.get(&key(query)).is_some());
        assert_eq!(cached, [true, false, true, true, true, false]);
        assert_eq!((store.cached.len(), store.by_use.len()), (4, 4));
    }
}
