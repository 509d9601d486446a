//! Models STO-21: a delta is added to its sum only if the hidden series doesn't have that delta yet.

use super::{Expected, Model, span_of};
use crate::content::Part;
use crate::series::Series;
use crate::value::Value;

impl Model {
    pub(super) fn part_deltas(&mut self, index: u64, part: &Part, expected: &mut Expected) {
        for ([sum, hidden], t, amount) in &part.deltas {
            if let Some(sum) = self.series_of(part, *sum, *t, expected)
                && let Some(hidden) = self.series_of(part, *hidden, *t, expected)
            {
                let amount = f64::from(*amount);
                let is_new = self.sample(index, hidden, *t, Value::Float(amount.to_bits()));
                expected.count(is_new);
                if is_new == Ok(true) {
                    self.note_written(span_of(*t));
                    self.add(index, sum, *t, amount);
                }
            }
        }
    }

    /// Adds `amount` to a sum, by storing a new sample after the sum's newest sample. If that newest sample is deleted
    /// or too old, the sum restarts from zero.
    fn add(&mut self, index: u64, sum: Series, t: i64, amount: f64) {
        // If the series has no samples, continue from the newest sample of the ended series that had the same labels.
        let ended = self.series[&sum].ended_ms.iter().map(|(_, newest_ms)| *newest_ms);
        let ended_ms = ended.max().filter(|ms| *ms >= self.cut_ms(sum));
        let newest_ms = self.newest_ms(sum).or(ended_ms).unwrap_or(i64::MIN);
        let newest = self.read(Some(index), |series| series == sum, newest_ms, newest_ms);
        let before = match newest.get(&sum).map(Vec::as_slice) {
            Some([(_, Value::Float(bits))]) => f64::from_bits(*bits),
            _ => 0.0,
        };
        let max_ahead_ms = std::mem::replace(&mut self.limits.max_ahead_ms, u64::MAX);
        let t = t.max(newest_ms + 1);
        let stored = self.sample(index, sum, t, Value::Float((before + amount).to_bits()));
        self.note_written(span_of(t));
        self.limits.max_ahead_ms = max_ahead_ms;
        assert_eq!(stored, Ok(true), "the sum of a delta that was taken is stored");
    }
}
