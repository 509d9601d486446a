//! STO-21: a delta is added to its sum if it is new to the companion.

use super::{Expected, Model};
use crate::content::Part;
use crate::series::Series;
use crate::value::Value;

impl Model {
    pub(super) fn part_deltas(&mut self, index: u64, part: &Part, expected: &mut Expected) {
        for ([sum, companion], t, amount) in &part.deltas {
            if let Some(sum) = self.series_of(part, *sum, expected)
                && let Some(companion) = self.series_of(part, *companion, expected)
            {
                let amount = f64::from(*amount);
                let is_new = self.sample(index, companion, *t, Value::Float(amount.to_bits()));
                expected.count(is_new);
                if is_new == Ok(true) {
                    self.add(index, sum, *t, amount);
                }
            }
        }
    }

    /// The sum goes on behind its newest sample. If that is deleted or too old, it begins anew.
    fn add(&mut self, index: u64, sum: Series, t: i64, amount: f64) {
        let ends_ms = self.series[&sum].live.as_ref().and_then(|live| live.ends_ms);
        let newest_ms = ends_ms.map_or(i64::MIN, |(_, newest_ms)| newest_ms);
        let newest = self.read(Some(index), |series| series == sum, newest_ms, newest_ms);
        let before = match newest.get(&sum).map(Vec::as_slice) {
            Some([(_, Value::Float(bits))]) => f64::from_bits(*bits),
            _ => 0.0,
        };
        let max_ahead_ms = std::mem::replace(&mut self.limits.max_ahead_ms, u64::MAX);
        let stored = self.sample(
            index,
            sum,
            t.max(newest_ms + 1),
            Value::Float((before + amount).to_bits()),
        );
        self.limits.max_ahead_ms = max_ahead_ms;
        assert_eq!(stored, Ok(true), "the sum of a delta that was taken is stored");
    }
}
