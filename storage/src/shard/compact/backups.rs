//! Keeps compaction in step with backups, which have to upload whatever it rewrites.

use std::sync::Arc;

use super::plan;
use crate::shard::Shard;

/// A guard that announces a backup. While it exists, flushed blocks that are in no backup yet are due for compaction,
/// even if there are only a few.
#[derive(Debug)]
pub struct UpcomingBackup(Arc<Shard>);

impl UpcomingBackup {
    /// Whether the flushed blocks that are in no backup yet have been compacted.
    pub fn is_compacted(&self) -> bool {
        let backups = *self.0.backups.lock();
        let state = self.0.state.read();
        !plan::has_new_flushes(state.flushed.blocks(), state.clock.now_ms, backups)
    }
}

impl Drop for UpcomingBackup {
    fn drop(&mut self) {
        self.0.backups.lock().upcoming -= 1;
    }
}

impl Shard {
    /// Announces a backup of this replica.
    pub fn announce_backup(self: &Arc<Self>) -> UpcomingBackup {
        self.backups.lock().upcoming += 1;
        UpcomingBackup(self.clone())
    }

    /// Notes that a backup includes the blocks that are durable now. These blocks aren't compacted until their day is
    /// over, unless there are too many of them. A restart forgets this. The blocks may then be compacted earlier, which
    /// only costs another upload.
    pub fn note_backup(&self) {
        let newest = self.state.read().flushed.blocks().last().map(|g| g.number);
        self.backups.lock().newest = newest;
    }
}
