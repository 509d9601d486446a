//! Finds the watermarks that keep a store within its retention.

use std::sync::Arc;

use crate::store::Store;

impl Store {
    /// Returns an index up to which all records arrived before the log time `before_ms`. It may leave out the records
    /// of the last minute before that time, or of the last hour if they are archived.
    ///
    /// Returns `None` if a watermark at that index would hide no further records. If `tenant` is given, only that
    /// tenant's records are considered for this check.
    pub fn watermark_for_age(&self, tenant: Option<&str>, before_ms: i64) -> Option<u64> {
        let now_ms = self.now_ms();
        let view = self.view();
        let index = view
            .intervals()
            // A wrong clock can give an interval a timestamp in the future. Such an interval is still older than the
            // intervals after it, so don't stop at it. Otherwise the later intervals would not expire.
            .take_while(|interval| interval.last_ms < before_ms || interval.last_ms > now_ms)
            .filter(|interval| interval.last_ms < before_ms)
            .last()?
            .last_index;
        let mut extents = view
            .extents()
            .filter(|(other, _)| tenant.is_none_or(|tenant| tenant == *other));
        let hides = extents.any(|(tenant, extent)| {
            extent.index.min.max(view.masks.first_visible(tenant)) <= extent.index.max.min(index)
        });
        hides.then_some(index)
    }

    /// Whether a flush would let compaction free space: by dropping a block, by dropping all of a tenant's records in a
    /// block, or by erasing deleted or archived records.
    pub fn awaits_flush(&self) -> bool {
        let view = self.view();
        let applied = &view.masks;
        let durable = &view.manifest.masks;
        let flushed = view.manifest.progress.next_index();
        let mut blocks = view.manifest.blocks.iter();
        let has_newly_expired = blocks.any(|listed| {
            let mut holdings = listed.block.summary.tenants.iter();
            (listed.is_expired(applied) && !listed.is_expired(durable))
                || holdings.any(|(tenant, holding)| {
                    applied.hides_all(tenant, &holding.extent, 0)
                        && !durable.hides_all(tenant, &holding.extent, 0)
                })
        });
        has_newly_expired
            || applied.deletions.iter().any(|deletion| deletion.index >= flushed)
            || !Arc::ptr_eq(&applied.archived, &durable.archived)
    }
}
