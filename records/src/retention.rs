//! Finds the watermarks that keep a store within its retention and its disk space.

use std::sync::Arc;

use crate::store::Store;

impl Store {
    /// An index through which all records arrived before a time of the log. Records of the last minute before that time may be
    /// left, or of the last hour if they are archived. `None` if a watermark there would hide nothing new, of the tenant if one is given.
    pub fn watermark_for_age(&self, tenant: Option<&str>, before_ms: i64) -> Option<u64> {
        let (now_ms, view) = (self.now_ms(), self.view());
        let index = view
            .intervals()
            // An interval that a wrong clock has stamped ahead is older than those after it, and must not keep them.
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

    /// Whether a flush would let compaction drop a block, or erase deleted or archived records.
    pub fn awaits_flush(&self) -> bool {
        let view = self.view();
        let (applied, durable) = (&view.masks, &view.manifest.masks);
        let flushed = view.manifest.progress.next_index();
        applied.deletions.iter().any(|deletion| deletion.index >= flushed)
            || !Arc::ptr_eq(&applied.archived, &durable.archived)
            || view
                .manifest
                .blocks
                .iter()
                .any(|listed| listed.is_expired(applied) && !listed.is_expired(durable))
    }

    /// An index that gets the disk bytes under a limit, by expiring the oldest blocks whole. `None` if the watermarks so far
    /// suffice. The files go when the watermark is flushed and compaction has run.
    pub fn watermark_for_bytes(&self, max_disk_bytes: u64) -> Option<u64> {
        let view = self.view();
        let blocks = view.manifest.blocks.iter();
        let (expired, live): (Vec<_>, Vec<_>) = blocks.partition(|listed| listed.is_expired(&view.masks));
        let mut bytes =
            view.manifest.disk_bytes() - expired.iter().map(|listed| listed.block.bytes()).sum::<u64>();
        let mut index = None;
        for listed in live {
            if bytes <= max_disk_bytes {
                break;
            }
            bytes -= listed.block.bytes();
            index = Some(listed.block.extent.index.max);
        }
        index
    }
}
