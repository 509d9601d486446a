//! Sets the log's time back after the leaders' clocks were set back (STO-6). Needs format level 7.
//!
//! No sample is deleted, because nobody knows which of the two times is right. Series with samples in what is now the
//! future are ended, so that their labels get a new id that accepts current samples.

use std::sync::Arc;

use quorate_fault::mutant;
use quorate_series::show_time_ms;
use roaring::RoaringBitmap;

use crate::error::StorageError;
use crate::index::activity::{ACTIVITY_SPAN_MS, span_of};
use crate::shard::{Shard, State};

impl Shard {
    pub(crate) fn set_time_back(&self, state: &mut State, now_ms: i64) -> Result<(), StorageError> {
        tracing::warn!(
            shard = self.key.shard,
            "the clock was set back from {} to {}; samples in between stay stored",
            show_time_ms(state.clock.now_ms),
            show_time_ms(now_ms)
        );
        self.change_watermarks(state, |state| {
            state.clock.set_back(now_ms);
            state.retentions.set_back(&state.clock);
        })?;
        let index = state.next_index();
        Arc::make_mut(&mut state.archived).set_back(index, now_ms);
        if mutant!("future_series_stay_open") {
            return Ok(());
        }
        // Besides the series with future samples, also end those that are active in future spans. Otherwise they would
        // count toward the limits until that time comes.
        let next_span_ms = span_of(now_ms).saturating_add(1).saturating_mul(ACTIVITY_SPAN_MS);
        let later = state.activity.within(next_span_ms, i64::MAX).into_owned();
        let with_exemplars = state.exemplars.series();
        let mut ended = RoaringBitmap::new();
        let mut empty = RoaringBitmap::new();
        for (id, newest_ms) in state.table.newest_of_open() {
            if newest_ms > now_ms || (newest_ms != i64::MIN && later.contains(id)) {
                ended.insert(id);
            } else if later.contains(id) && !with_exemplars.contains(id) {
                empty.insert(id);
            }
        }
        state.table.end(&ended);
        state.activity.deactivate(&ended);
        self.retire_series(state, &empty)
    }
}
