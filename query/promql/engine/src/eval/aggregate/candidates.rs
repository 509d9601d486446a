//! Finds the samples of one shard that can change the result of `topk`, `bottomk`, `limitk` or `absent`.
//!
//! These operators keep the best samples of each group and step in a heap. The shard runs the same selection over its
//! own series, in the order of their labels. It keeps each sample that enters a heap, even if a later sample evicts it.
//! A sample that doesn't enter the shard's heap wouldn't enter the heap of all series either. So the querying node goes
//! through the same heap states as if it had all series, and breaks ties in the same way.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use quorate_series::Labels;

use super::group_labels;
use super::select::{Heap, Picked, offer, order_of};
use crate::eval::column::Column;
use crate::eval::context::Context;
use crate::eval::memory::Charge;
use crate::eval::plan::parts::Picker;
use crate::eval::sparse::{self, Sparse};
use crate::value::EvalError;

/// The best samples so far, for each group and step.
pub(in crate::eval) struct Candidates<'q> {
    picker: Picker<'q>,
    heaps: HashMap<Labels, Sparse<Heap>>,
    charge: Charge<'q>,
}

impl<'q> Candidates<'q> {
    pub(in crate::eval) fn new(ctx: &'q Context<'q>, picker: Picker<'q>) -> Candidates<'q> {
        Candidates {
            picker,
            heaps: HashMap::new(),
            charge: ctx.memory.nothing(),
        }
    }

    /// Removes from `column`, which holds the next series, the samples that can't change the result.
    pub(in crate::eval) fn prune(
        &mut self,
        labels: &Labels,
        column: &mut Column<'q>,
    ) -> Result<(), EvalError> {
        // Histograms are kept, because the querying node has to report that they are ignored.
        if column.may_hold_histograms() {
            return Ok(());
        }
        let Picker { op, limit, grouping } = self.picker;
        let group = grouping.map_or_else(Labels::default, |grouping| group_labels(labels, grouping));
        let heaps = match self.heaps.entry(group) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                let bytes = size_of::<(Labels, Sparse<Heap>)>() + new.key().as_bytes().len();
                self.charge.grow(bytes, 0)?;
                new.insert(Sparse::default())
            }
        };
        let is_less = order_of(op);
        let mut bytes = 0;
        column.filter_map(|step, value| {
            let (heap, _) = heaps.slot(step);
            if heap.len() < limit {
                bytes += sparse::grow(heap, 1);
            }
            // Nothing is read back from these heaps, so the series doesn't matter.
            let picked = Picked { value, series: 0 };
            offer(heap, picked, limit, op, is_less).then_some(value)
        });
        self.charge.grow(bytes, 0)?;
        heaps.account(&mut self.charge)
    }
}
