//! Ends series. An inactive series that nobody writes to is *ended*: it accepts no more samples, and the next flush
//! moves it to an index block. So memory grows with the series that are being written, not with all series within the
//! retention.
//!
//! The log alone determines which series end, and when. A write that uses the id of an ended series gets the same
//! response as a write with an unknown id, and labels that are sent again get a new id. Readers join the samples of all
//! ids that have the same labels.

use roaring::RoaringBitmap;

use crate::error::StorageError;
use crate::index::activity::span_of;
use crate::shard::{Shard, State};

/// A *round* is a pass that ends inactive series. It normally runs when a new span of activity begins. It runs early if
/// at least this many series were registered since the previous round, and they are at least a quarter of the series
/// that have not ended. Early rounds are needed because a backfill can arrive much faster than the log's time passes.
///
/// A round rarely ends the series that were registered since the previous round. So if the threshold were a half
/// instead of a quarter, the number of series would never fall.
const REGISTERED_MIN: u64 = 16_384;

impl Shard {
    /// Ends series if a new span has begun, many series were registered, or the shard is full of inactive ones.
    pub(crate) fn end_series(&self, state: &mut State) -> Result<(), StorageError> {
        let limits = state.clock.limits();
        if !limits.active_series {
            return Ok(());
        }
        let is_new_span = state.activity.count_active_at(state.clock.now_ms);
        if is_new_span {
            state.activity.deactivate(state.table.ended());
        }
        let open = state.table.open_series();
        let registered = state
            .table
            .next_id()
            .saturating_sub(state.activity.since().first_id);
        let inactive = open.saturating_sub(state.activity.active().len());
        let is_full = registered > 0 && inactive >= limits.max_series_per_shard;
        if !is_new_span && !is_full && registered < REGISTERED_MIN.max(open / 4) {
            return Ok(());
        }
        let written = state.activity.take_written(state.table.next_id());
        // Series with exemplars don't end, because exemplars refer to their series by id. Such series are few, so
        // keeping them costs little.
        let mut stay = state.exemplars.series();
        stay |= state.activity.active();
        let mut ended = RoaringBitmap::new();
        let mut empty = RoaringBitmap::new();
        for (id, newest_ms) in state.table.newest_of_open().filter(|(id, _)| !stay.contains(*id)) {
            // A sender that catches up, or an import, writes just after the newest samples of its series. So a series
            // stays if the span of its newest sample, or the next span, was written to since the last round.
            let span = span_of(newest_ms);
            let goes_on = written.contains(&span) || written.contains(&(span + 1));
            if newest_ms == i64::MIN {
                empty.insert(id);
            } else if is_full || !goes_on {
                ended.insert(id);
            }
        }
        state.table.end(&ended);
        self.retire_series(state, &empty)
    }
}
