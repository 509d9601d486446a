//! Applying entries that change a retention.
//!
//! From format level 6 on, a longer retention moves the watermark back. Replicas remove expired samples at different
//! times, so an entry that lengthens a retention also deletes everything before the old watermark. Otherwise one
//! replica could show samples that another has already dropped.

use std::collections::BTreeSet;

use crate::entry::Deletion;
use crate::error::StorageError;
use crate::limits::Limits;
use crate::limits::retention::TenantRetentions;
use crate::shard::{Shard, State};

impl Shard {
    pub(crate) fn apply_limits(&self, state: &mut State, mut limits: Limits) -> Result<(), StorageError> {
        let before = state.clock.limits();
        limits.active_series |= before.active_series;
        state.quotas.enter(limits.quota_epoch);
        state.exemplars.trim(limits.max_exemplars_per_shard);
        if (limits.retention_ms, limits.active_series) == (before.retention_ms, before.active_series) {
            state.clock.set_limits(limits);
            return Ok(());
        }
        self.change_watermarks(state, |state| {
            state.clock.set_limits(limits);
            if limits.active_series {
                // Recompute the tenants' watermarks, because they may still have been computed by the rules of an
                // earlier format level.
                let wanted = state.retentions.wanted();
                let wanted = wanted.map(|(tenant, ms)| (tenant.to_owned(), ms)).collect();
                state.retentions.replace(wanted, &state.clock);
            }
        })
    }

    pub(crate) fn apply_retentions(
        &self,
        state: &mut State,
        wanted: TenantRetentions,
    ) -> Result<(), StorageError> {
        self.change_watermarks(state, |state| state.retentions.replace(wanted, &state.clock))
    }

    pub(super) fn change_watermarks(
        &self,
        state: &mut State,
        change: impl FnOnce(&mut State),
    ) -> Result<(), StorageError> {
        let clock = state.clock;
        let retentions = state.retentions.clone();
        change(state);
        state.tenant_watermarks_due_ms = i64::MIN;
        if state.clock.limits().active_series {
            let on_disk = self.disk_index(&state.flushed).tenants();
            let tenants: BTreeSet<String> = state.table.tenants().chain(on_disk).map(str::to_owned).collect();
            for tenant in tenants {
                let old_ms = retentions.watermark_ms(&tenant, &clock);
                // Only a watermark that moves back is recorded as a change, because readers notice on their own when it
                // moves forward.
                if state.watermark_ms(&tenant) < retentions.visible_ms(&tenant, &clock) {
                    state.changes.mark_all(&tenant);
                }
                if state.retentions.watermark_ms(&tenant, &state.clock) < old_ms {
                    state.changes.mark_all(&tenant);
                    let expired = Deletion {
                        tenant,
                        matcher_sets: vec![Vec::new()],
                        start_ms: i64::MIN,
                        end_ms: old_ms - 1,
                    };
                    self.apply_deletion(state, &expired)?;
                }
            }
        }
        self.apply_watermark(state)
    }
}
