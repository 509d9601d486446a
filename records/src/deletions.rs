//! Tracks which deletions still have records to erase.

use crate::error::Result;
use crate::store::{State, Store};

impl Store {
    /// Returns the number of deletions whose records may not all have been erased yet. Flushes and compaction erase
    /// local records, and backups erase archived ones.
    pub fn pending_deletions(&self) -> usize {
        let view = self.view();
        let deletions = view.masks.deletions.iter();
        deletions
            .filter(|deletion| view.manifest.awaits(deletion) || view.masks.archive_awaits(deletion))
            .count()
    }

    /// Returns how many deletions of a tenant are pending or [kept](crate::Options::keeps_deletions).
    pub fn unerased_deletions(&self, tenant: &str) -> usize {
        let masks = self.state.lock().masks.clone();
        masks
            .deletions
            .iter()
            .filter(|deletion| deletion.tenant == tenant)
            .count()
    }

    /// Returns the index of the last flushed deletion that is [kept](crate::Options::keeps_deletions) until the Raft
    /// log is purged through it.
    pub fn last_flushed_deletion(&self) -> Option<u64> {
        let state = self.state.lock();
        let flushed = self.kept_from(&state)..state.manifest.progress.next_index();
        let indexes = state.masks.deletions.iter().map(|deletion| deletion.index);
        indexes.filter(|index| flushed.contains(index)).max()
    }

    /// Records that the Raft log is purged through `through_index`. The manifest forgets the deletions up to that index
    /// as soon as their records are erased.
    pub fn release_deletions(&self, through_index: u64) -> Result<()> {
        let installs = {
            let mut state = self.state.lock();
            state.kept_from = state.kept_from.max(through_index.saturating_add(1));
            state.installs
        };
        self.commit(installs, |_| {}).map(drop)
    }

    pub(crate) fn kept_from(&self, state: &State) -> u64 {
        if self.options.keeps_deletions {
            state.kept_from
        } else {
            u64::MAX
        }
    }
}
