//! The document about the archive in the meta group. The fields are stored by position.

use quorate_archive::ItemRef;
use quorate_backup_store::{BackupId, BackupStore};
use quorate_raft_log::GroupId;
use serde::{Deserialize, Serialize};

use crate::documents::Document;

/// The maximum number of lost items that are recorded. Backups find any further ones after the recorded items have been
/// repaired or discarded.
pub(super) const MAX_LOST: usize = 1_000;
pub(super) const MAX_PROBLEM_CHARS: usize = 200;
/// A backup id that sorts before the id of every real backup.
const BEFORE_ALL_BACKUPS: BackupId = BackupId(0);

/// An item with an object that a backup has found missing or damaged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lost {
    /// The group that lists the item.
    pub group: GroupId,
    /// The item.
    pub item: ItemRef,
    /// The name of the item in messages, such as `2026-03-01 of shard 3`.
    pub name: String,
    /// Which object it is, and what is wrong.
    pub problem: String,
}

/// Where the archive is. This state is stored before any group lists an item, and is never removed. After a recovery it
/// may still be missing or outdated, so it is never used to decide whether there are items.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ArchiveState {
    /// The URL of the store that has the items.
    pub(crate) store: String,
    /// The id of that store, which its copies share.
    pub(crate) store_id: u128,
    /// This backup and all later ones list every item in their manifests. `None` if there are no items.
    pub(crate) named_by: Option<BackupId>,
    pub(crate) lost: Vec<Lost>,
    /// The store's key, wrapped by `store.key_file`. It is kept here because the store's two headers are its oldest
    /// objects, which a lifecycle rule removes first.
    pub(crate) header: Vec<u8>,
}

impl Document for ArchiveState {
    const NAME: &'static str = "archive";
}

impl ArchiveState {
    /// Returns the state of an archive in `store` whose items no backup is known to list yet.
    pub(crate) fn at(store: &BackupStore) -> ArchiveState {
        ArchiveState {
            store: store.url().into(),
            store_id: store.id(),
            named_by: Some(BEFORE_ALL_BACKUPS),
            lost: Vec::new(),
            header: store.header().into(),
        }
    }

    /// Whether the store at `url`, whose newest backup is `newest`, is the original store of the archive and not a
    /// copy. The URL alone doesn't show that, because a bucket's URL doesn't include the server.
    pub(crate) fn is_in(&self, url: &str, newest: Option<BackupId>) -> bool {
        self.store == url && Some(newest.unwrap_or(BEFORE_ALL_BACKUPS)) >= self.named_by
    }

    pub(crate) fn has_items(&self) -> bool {
        self.named_by.is_some()
    }

    /// Whether more data may be moved to this store. A store that has lost items, or may have, is not trusted with the
    /// only copy of more data.
    pub(crate) fn takes_more(&self, store: &BackupStore) -> bool {
        !self.has_items()
            || (self.lost.is_empty() && self.store_id == store.id() && self.store == store.url())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::documents::tests::check;

    fn state(text: &str, lost: usize) -> ArchiveState {
        let item = ItemRef {
            group: 1,
            name: [2; 16],
            directory_bytes: 3,
            bytes: 4,
        };
        let one = Lost {
            group: 5,
            item,
            name: "2026-03-01 of shard 5".into(),
            problem: text.chars().take(MAX_PROBLEM_CHARS).collect(),
        };
        ArchiveState {
            store: text.into(),
            store_id: 6,
            named_by: Some(BackupId(7)),
            lost: vec![one; lost],
            header: vec![8; 89],
        }
    }

    #[test]
    fn the_document_has_its_golden_bytes_and_the_fullest_fits() {
        check(state("/backups", 1));
        let fullest = state(&"\u{10ffff}".repeat(256), MAX_LOST);
        assert_eq!(ArchiveState::change(Some(&fullest)).check_size(), Ok(()));
    }
}
