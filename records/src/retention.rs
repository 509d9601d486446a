//! Finds the cuts that keep a store within its retention and its disk space.

use crate::store::Store;

impl Store {
    /// An index through which all spans arrived before a time of the log. Spans of the last minute before that time may be
    /// left. `None` if a cut there would hide nothing new, of the tenant if one is given.
    pub fn cut_for_age(&self, tenant: Option<&str>, before_ms: i64) -> Option<u64> {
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

    /// Whether a flush would let compaction drop a generation, or erase deleted spans.
    pub fn awaits_flush(&self) -> bool {
        let view = self.view();
        let (applied, durable) = (&view.masks, &view.manifest.masks);
        let flushed = view.manifest.progress.next_index();
        applied.deletions.iter().any(|deletion| deletion.index >= flushed)
            || view
                .manifest
                .generations
                .iter()
                .any(|listed| listed.is_cut(applied) && !listed.is_cut(durable))
    }

    /// An index that gets the disk bytes under a limit, by cutting the oldest generations whole. `None` if the cuts so far
    /// suffice. The files go when the cut is flushed and compaction has run.
    pub fn cut_for_bytes(&self, max_disk_bytes: u64) -> Option<u64> {
        let view = self.view();
        let generations = view.manifest.generations.iter();
        let (cut, uncut): (Vec<_>, Vec<_>) = generations.partition(|listed| listed.is_cut(&view.masks));
        let mut bytes =
            view.manifest.disk_bytes() - cut.iter().map(|listed| listed.generation.bytes()).sum::<u64>();
        let mut index = None;
        for listed in uncut {
            if bytes <= max_disk_bytes {
                break;
            }
            bytes -= listed.generation.bytes();
            index = Some(listed.generation.extent.index.max);
        }
        index
    }
}
