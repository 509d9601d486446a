//! High-water marks of each shard's log over time.

use std::collections::BTreeMap;

use crate::history::{Action, Operation, Receipt, Stage};

/// High-water marks over time, keyed by shard or by another id. The calls of `raise` must be in chronological order.
#[derive(Debug, Default)]
pub(super) struct Marks<T>(BTreeMap<u32, Vec<(u64, T)>>);

impl<T: Copy + Ord> Marks<T> {
    /// Raises a shard's mark to `mark` at this time, unless it is already that high.
    pub(super) fn raise(&mut self, shard: u32, time_us: u64, mark: T) {
        let marks = self.0.entry(shard).or_default();
        if marks.last().is_none_or(|(_, highest)| *highest < mark) {
            marks.push((time_us, mark));
        }
    }

    /// The shard's mark before this time.
    pub(super) fn before(&self, shard: u32, time_us: u64) -> Option<T> {
        let marks = self.0.get(&shard)?;
        let count = marks.partition_point(|(raised_us, _)| *raised_us < time_us);
        marks.get(count.checked_sub(1)?).map(|(_, mark)| *mark)
    }

    /// All marks before this time.
    pub(super) fn all_before(&self, time_us: u64) -> impl Iterator<Item = (u32, T)> {
        let of = move |shard: &u32| Some((*shard, self.before(*shard, time_us)?));
        self.0.keys().filter_map(of)
    }
}

/// Returns the receipts of a history, each with the time at which it arrived.
pub(super) fn acknowledged(history: &[Operation]) -> impl Iterator<Item = (u64, &Receipt)> {
    history.iter().flat_map(|operation| {
        let receipts = match &operation.action {
            Action::Write { receipts, .. } if operation.stage == Stage::Ok => receipts.as_slice(),
            _ => &[],
        };
        receipts.iter().map(|receipt| (operation.time_us, receipt))
    })
}
