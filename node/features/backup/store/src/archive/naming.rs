//! Adds all objects of a group's archived items to the index of a backup, which then *names* these items. Garbage
//! collection, copying and verification then treat the objects like any others (ARC-6).

use std::collections::{BTreeMap, BTreeSet, HashMap};

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use quorate_archive::ItemRef;

use super::directory::StoredDirectory;
use crate::error::StoreError;
use crate::manifest::{
    BackupId, GroupEntry, GroupIndex, Manifest, ObjectRef, SectionEntry, directory_object, folder_of,
};
use crate::recheck::Recheck;
use crate::store::{BackupStore, CONCURRENT_REQUESTS, rows_of};

/// An item with a missing or damaged object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LostItem {
    /// The item.
    pub item: ItemRef,
    /// Which object it is, and what is wrong.
    pub problem: String,
    /// The paths of the item's objects that are missing or damaged.
    pub(super) paths: BTreeSet<String>,
}

/// The result of adding a group's items to its index.
#[derive(Debug, Default)]
pub struct NamedItems {
    /// How many items the index names.
    pub items: usize,
    /// The items that are lost.
    pub lost: Vec<LostItem>,
    /// The error for an object that exists but can't be read, for example because its storage class needs a restore
    /// first.
    pub unreadable: Option<StoreError>,
}

/// How the objects of items are checked.
pub struct ItemCheck<'a> {
    /// Selects the objects that are read back. Objects with a wrong size are always read.
    pub recheck: Recheck,
    /// The items that were found lost before. All of their objects are read.
    pub suspects: BTreeSet<ItemRef>,
    /// The store that has the archive, if this store is a copy of it. Missing objects are copied from there.
    pub source: Option<&'a BackupStore>,
}

/// The result of checking one item.
struct Found {
    section: SectionEntry,
    lost: Option<LostItem>,
    unreadable: Option<StoreError>,
    copied_bytes: u64,
}

impl BackupStore {
    /// Replaces the index of a group by an index that names every object of the group's items and of the `prepared`
    /// items, which are in the store but which the group may not use yet. `previous` is the group's index in the last
    /// backup.
    pub async fn name_items(
        &self,
        entry: &mut GroupEntry,
        previous: Option<ObjectRef>,
        prepared: &[ItemRef],
        check: &ItemCheck<'_>,
    ) -> Result<NamedItems, StoreError> {
        let mut index = self.index(&entry.index).await?;
        let mut items = BTreeSet::from_iter(index.sections.iter().filter_map(SectionEntry::item));
        let still_local = BTreeSet::from_iter(prepared.iter().copied().filter(|item| !items.contains(item)));
        items.extend(prepared);
        if items.is_empty() {
            return Ok(NamedItems::default());
        }
        let sections = self.previous_index(previous).await?.sections.into_iter();
        let mut known: HashMap<ItemRef, Vec<ObjectRef>> = sections
            .filter_map(|section| Some((section.item()?, section.objects)))
            .collect();
        let mut listed = BTreeMap::new();
        for group in BTreeSet::from_iter(items.iter().map(|item| item.group)) {
            listed.extend(self.backend.list(&folder_of(group)).await?);
        }
        let checks = Vec::from_iter(
            items
                .iter()
                .map(|item| self.check_item(*item, known.remove(item), &listed, check)),
        );
        let found: Vec<Found> = stream::iter(checks)
            .buffered(CONCURRENT_REQUESTS)
            .try_collect()
            .await?;

        index = index.without_items();
        let mut named = NamedItems {
            items: items.len(),
            ..NamedItems::default()
        };
        for (item, mut one) in items.iter().zip(found) {
            if still_local.contains(item) {
                one.section.source = Some(entry.log_index);
            }
            entry.uploaded_bytes += one.copied_bytes;
            index.sections.push(one.section);
            named.lost.extend(one.lost);
            named.unreadable = named.unreadable.or(one.unreadable);
        }
        let written = self.clone().write_checked(entry.group, rows_of(&index)).await?;
        entry.index = written.object;
        entry.uploaded_bytes += written.uploaded_bytes;
        entry.bytes = index
            .objects()
            .chain([&entry.index])
            .map(|object| object.bytes)
            .sum();
        Ok(named)
    }

    /// Reads the index of a group, and completes it with all objects of its items. After a recovery, release 0.7.0 may
    /// have written an index that names only the items' directories.
    pub(crate) async fn whole_index(&self, object: &ObjectRef) -> Result<GroupIndex, StoreError> {
        let mut index = self.index(object).await?;
        for section in &mut index.sections {
            let Some(item) = section.item().filter(|_| section.objects.len() == 1) else {
                continue;
            };
            match self.objects_in_directory(&item).await {
                // Ignore the damage here. The section names the directory, so the damage is reported like that of any
                // other object.
                Err(error) if error.is_damage() => {}
                objects => section.objects.extend(objects?),
            }
        }
        Ok(index)
    }

    async fn objects_in_directory(&self, item: &ItemRef) -> Result<Vec<ObjectRef>, StoreError> {
        let directory: StoredDirectory = self.read_value(&directory_object(item).path()).await?;
        Ok(directory.objects.into_iter().map(|(object, _)| object).collect())
    }

    /// Whether the store has an intact directory of the item.
    pub async fn has_item(&self, item: &ItemRef) -> Result<bool, StoreError> {
        self.is_intact(&directory_object(item).path()).await
    }

    /// Whether the newest backup names all of these items.
    pub async fn newest_names(&self, items: &BTreeSet<ItemRef>) -> Result<bool, StoreError> {
        if items.is_empty() {
            return Ok(true);
        }
        let Some(newest) = self.backups().await?.pop() else {
            return Ok(false);
        };
        let named = self.items_of(&self.manifest(newest).await?).await?;
        Ok(items.is_subset(&named))
    }

    /// Counts the items that are named by other clusters' backups among `backups`, but not by the newest backup. A
    /// damaged backup counts as naming no items.
    pub async fn items_of_other_clusters(&self, backups: &[BackupId]) -> Result<usize, StoreError> {
        let Some(newest) = self.backups().await?.pop() else {
            return Ok(0);
        };
        let newest = self.intact_manifest(newest).await?;
        let mut foreign = BTreeSet::new();
        for backup in backups {
            if let Some(manifest) = self.intact_manifest(*backup).await?
                && newest
                    .as_ref()
                    .is_none_or(|newest| newest.cluster != manifest.cluster)
            {
                foreign.append(&mut self.items_of(&manifest).await?);
            }
        }
        match newest {
            Some(newest) if !foreign.is_empty() => {
                Ok(foreign.difference(&self.items_of(&newest).await?).count())
            }
            _ => Ok(foreign.len()),
        }
    }

    /// Reads the manifest of a backup. Returns `None` if it is missing or damaged.
    async fn intact_manifest(&self, backup: BackupId) -> Result<Option<Manifest>, StoreError> {
        match self.manifest(backup).await {
            Err(error) if error.is_damage() => Ok(None),
            manifest => manifest.map(Some),
        }
    }

    /// The items of a backup. This reads the indexes of all its groups.
    async fn items_of(&self, manifest: &Manifest) -> Result<BTreeSet<ItemRef>, StoreError> {
        let indexes = manifest
            .groups
            .iter()
            .map(|entry| self.previous_index(Some(entry.index)));
        let indexes: Vec<GroupIndex> = stream::iter(Vec::from_iter(indexes))
            .buffered(CONCURRENT_REQUESTS)
            .try_collect()
            .await?;
        let sections = indexes.iter().flat_map(|index| &index.sections);
        Ok(sections.filter_map(SectionEntry::item).collect())
    }

    /// Whether an object of an item is missing or damaged now. This reads all of the item's objects.
    pub async fn is_lost(&self, item: ItemRef) -> Result<bool, StoreError> {
        let check = ItemCheck {
            recheck: Recheck::ALL,
            suspects: BTreeSet::new(),
            source: None,
        };
        Ok(self
            .check_item(item, None, &BTreeMap::new(), &check)
            .await?
            .lost
            .is_some())
    }

    /// Checks the objects of an item. A lost item stays in the index, so that its other objects still exist if the lost
    /// object is put back.
    async fn check_item(
        &self,
        item: ItemRef,
        known: Option<Vec<ObjectRef>>,
        listed: &BTreeMap<String, u64>,
        check: &ItemCheck<'_>,
    ) -> Result<Found, StoreError> {
        let mut found = Found {
            section: SectionEntry::of_item(&item),
            lost: None,
            unreadable: None,
            copied_bytes: 0,
        };
        let mut problems = Vec::new();
        // Reuse the list of objects from the last backup, unless it has only one object. Such a list is incomplete: the
        // directory was lost, so the other objects couldn't be named.
        if let Some(objects) = known.filter(|objects| objects.len() > 1) {
            found.section.objects = objects;
        } else {
            let objects = match (self.objects_in_directory(&item).await, check.source) {
                (Err(error), Some(source)) if error.is_damage() => source.objects_in_directory(&item).await,
                (objects, _) => objects,
            };
            match objects {
                Err(error) if error.is_damage() => problems.push((directory_object(&item).path(), error)),
                objects => found.section.objects.extend(objects?),
            }
        }
        for object in &found.section.objects {
            let seems_intact =
                listed.get(&object.path()) == Some(&object.bytes) && !check.suspects.contains(&item);
            if seems_intact && !check.recheck.has(object.name) {
                continue;
            }
            let checked = match (self.check(object).await, check.source) {
                (Err(error), Some(source)) if error.is_damage() => source.copy_object(object, self).await,
                // Record the error instead of returning it. Otherwise every later backup would fail at the same object.
                (Err(error @ StoreError::Request { .. }), _) if seems_intact => {
                    found.unreadable = Some(error);
                    continue;
                }
                (checked, _) => checked.map(|()| 0),
            };
            match checked {
                Err(error) if error.is_damage() => problems.push((object.path(), error)),
                copied_bytes => found.copied_bytes += copied_bytes?,
            }
        }
        found.lost = problems.first().map(|(_, error)| LostItem {
            item,
            problem: error.to_string(),
            paths: problems.iter().map(|(path, _)| path.clone()).collect(),
        });
        Ok(found)
    }
}
