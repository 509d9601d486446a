//! Applies the entries that concern the archive. This never reads the object store, and doesn't look at the replica's
//! own blocks.

use std::sync::Arc;

use quorate_fault::mutant;

use crate::archive_entry::{ArchiveCommand, Change, Description, Work};
use crate::archived::{Archived, Item, Opening};
use crate::block::{Block, Location};
use crate::masks::Masks;

/// How long the state machine waits for a backup to list its items. While a backup prepares items, deletions are
/// remembered so that they also apply to those items. After this time, they can be forgotten even if the backup hasn't
/// finished.
const MAX_OPEN_MS: i64 = 24 * 60 * 60 * 1_000;

impl Masks {
    /// Applies the command of the entry with this `index` and `time_ms`.
    pub(crate) fn apply_to_archive(&mut self, index: u64, time_ms: i64, command: ArchiveCommand) {
        let archived = Arc::make_mut(&mut self.archived);
        match command {
            ArchiveCommand::Open => {
                archived.opening = Some(Opening {
                    index,
                    time_ms,
                    has_listed: false,
                })
            }
            ArchiveCommand::List(changes) if changes.is_empty() => archived.opening = None,
            ArchiveCommand::List(changes) => {
                // TRC-8. Accept only drafts that were prepared after the backup's `Open` entry, because only the
                // deletions and watermarks since that entry are guaranteed to be in the masks.
                let is_current = |change: &Change| {
                    let since_opening = |opening: Opening| (opening.index..index).contains(&change.as_of);
                    archived.opening.is_some_and(since_opening) || mutant!("stale_record_draft_listed")
                };
                if changes.iter().all(is_current) {
                    changes.into_iter().for_each(|change| archived.take(change));
                    archived
                        .opening
                        .iter_mut()
                        .for_each(|opening| opening.has_listed = true);
                }
            }
            ArchiveCommand::Discard(lost) => archived.items.retain(|item| !lost.contains(&item.reference)),
            ArchiveCommand::Evict(through_index) => {
                let first_local = through_index.saturating_add(1).min(index);
                archived.first_local = archived.first_local.max(first_local);
                if mutant!("disk_limit_expires_archive") {
                    self.expire(None, first_local);
                }
            }
        }
        self.unlist_expired();
    }

    /// Removes the items whose records have all expired. Every replica keeps a watermark for as long as it hides
    /// records of an item, so all replicas remove the same items.
    pub(crate) fn unlist_expired(&mut self) {
        let is_live = |item: &&Item| !self.hides_block(&item.block, item.entries.start);
        if !self.archived.items.iter().all(|item| is_live(&item)) {
            let items = self.archived.items.iter().filter(is_live).cloned().collect();
            Arc::make_mut(&mut self.archived).items = items;
        }
    }

    /// Whether to stop accepting the drafts of the latest backup, so that deletions no longer stay pending because of
    /// those drafts. `index` and `now_ms` are the index and the log time of the current entry. The result is true in
    /// two cases:
    ///
    /// * This entry is a deletion, and the backup has already listed items.
    /// * The backup began more than `MAX_OPEN_MS` ago, and there has been a deletion since then.
    pub(crate) fn has_outdated_opening(&self, index: u64, now_ms: i64) -> bool {
        let (Some(opening), Some(deletion)) = (self.archived.opening, self.deletions.last()) else {
            return false;
        };
        opening.has_listed && deletion.index == index
            || deletion.index > opening.index && now_ms.saturating_sub(opening.time_ms) > MAX_OPEN_MS
    }
}

impl Archived {
    /// Applies a change to the list of items, or ignores it if it doesn't fit the current items.
    fn take(&mut self, change: Change) {
        let Description { work, block } = change.description;
        let purged_before = change.as_of.saturating_add(1);
        let new = |entries| {
            let (reference, (file, summary)) = change.item.zip(block)?;
            Some(Item {
                reference,
                block: Block::new(Location::Archived(reference, file), summary)?,
                entries,
                purged_before,
            })
        };
        match work {
            // A draft that leaves a gap after `first_local` is ignored. Listing it would hide the local records in the
            // gap, which no item has.
            Work::Add(entries) if entries.start > self.first_local && !mutant!("archive_skips_entries") => {}
            Work::Add(entries) if entries.end <= self.first_local || entries.end > purged_before => {}
            Work::Add(entries) => {
                // Begin the item at `first_local`, because the disk limit may have deleted the draft's first records
                // since it was prepared.
                self.items.extend(new(self.first_local..entries.end));
                self.first_local = entries.end;
            }
            Work::Replace(old) => {
                let first = self.references().position(|item| Some(item) == old.first());
                let is_listed = |first: &usize| self.references().skip(*first).take(old.len()).eq(&old);
                if let Some(first) = first.filter(is_listed) {
                    let last = first + old.len() - 1;
                    let entries = self.items[first].entries.start..self.items[last].entries.end;
                    self.items.splice(first..=last, new(entries));
                }
            }
            Work::Clean(clean) => {
                for item in self
                    .items
                    .iter_mut()
                    .filter(|item| clean.contains(&item.reference))
                {
                    item.purged_before = item.purged_before.max(purged_before);
                }
            }
        }
    }
}
