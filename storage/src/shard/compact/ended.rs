//! Loads the information that a compaction needs about the series in index blocks.

use std::sync::Arc;

use roaring::RoaringBitmap;

use crate::disk::block::Block;
use crate::disk::flushed::Flushed;
use crate::disk::index::Selection;
use crate::error::StorageError;
use crate::shard::Shard;

impl Shard {
    /// Returns the durable state, extended by the metric numbers of the ended series that may have samples in `blocks`.
    /// Ended series of tenants with a shorter retention are also added to `shorter`.
    pub(super) fn with_ended(
        &self,
        flushed: &Flushed,
        blocks: &[Block],
        shorter: &mut Vec<(RoaringBitmap, i64)>,
    ) -> Result<Flushed, StorageError> {
        let mut all = flushed.clone();
        let first_ms = blocks.iter().map(|g| g.min_ms).min();
        let last_ms = blocks.iter().map(|g| g.max_ms).max();
        let (Some(meta), Some(first_ms), Some(last_ms)) = (&flushed.meta, first_ms, last_ms) else {
            return Ok(all);
        };
        let index = self.disk_index(flushed).uncached();
        let metrics = Arc::make_mut(&mut all.metrics);
        for tenant in index.tenants() {
            let watermark_ms = meta.retentions.watermark_ms(tenant, &meta.clock);
            let selection = Selection::within((first_ms.max(watermark_ms), last_ms), &meta.ended.deleted);
            let mut ids = RoaringBitmap::new();
            for index_block in index.index_blocks(tenant, selection.window_ms) {
                index_block.each(selection, |found| {
                    metrics.set(found.series.id.into(), found.series.metric);
                    ids.insert(found.series.id);
                    Ok(())
                })?;
            }
            if watermark_ms > meta.clock.watermark_ms && !ids.is_empty() {
                shorter.push((ids, watermark_ms));
            }
        }
        Ok(all)
    }
}
