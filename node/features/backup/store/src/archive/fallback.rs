//! Finds the backups that still have the data of lost items, and puts a hold on those backups (ARC-12).
//!
//! An item is first *prepared*: it is in the store, and the group still has the data locally. Later it is *listed*: the
//! group refers to the item instead of the local data.

use std::collections::{BTreeMap, BTreeSet};

use quorate_archive::ItemRef;

use super::naming::LostItem;
use crate::catalog::Contents;
use crate::error::StoreError;
use crate::manifest::{BackupId, GroupIndex, ObjectRef, SectionEntry, folder_of};
use crate::retention::Hold;
use crate::store::BackupStore;

const LABEL: &str = "held because archived data is lost";

/// A backup that still has the data of a lost item: it was made before the item was listed, and its objects for the
/// item's group still exist.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fallback {
    /// The name of the backup.
    pub backup: BackupId,
    /// Whether the item was made from this backup's data. If not, the backup is older, and lacks the data that was
    /// written after it.
    pub is_whole: bool,
}

impl BackupStore {
    /// Returns the best fallback for each lost item that has one.
    pub async fn fallbacks(&self, lost: &[LostItem]) -> Result<BTreeMap<ItemRef, Fallback>, StoreError> {
        let contents = self.contents().await?;
        let mut fallbacks = BTreeMap::new();
        for group in BTreeSet::from_iter(lost.iter().map(|lost| lost.item.group)) {
            let of_group = lost.iter().filter(|lost| lost.item.group == group);
            fallbacks.extend(self.fallbacks_in(group, of_group.collect(), &contents).await?);
        }
        Ok(fallbacks)
    }

    /// Finds the fallbacks of one group's items. Reads the group's indexes from the oldest backup on, and stops
    /// searching for an item at the first backup that lists it.
    async fn fallbacks_in(
        &self,
        group: u32,
        mut sought: Vec<&LostItem>,
        contents: &Contents,
    ) -> Result<BTreeMap<ItemRef, Fallback>, StoreError> {
        let present = self.backend.list(&folder_of(group)).await?;
        let mut fallbacks = BTreeMap::new();
        for manifest in contents.readable() {
            if sought.is_empty() {
                break;
            }
            let Some(entry) = manifest.group(group) else {
                continue;
            };
            let index = match self.index(&entry.index).await {
                Err(error) if error.is_damage() => continue,
                index => index?,
            };
            let has_items = index.sections.iter().any(|section| section.item().is_some());
            let has_samples = has_items || entry.samples.is_none_or(|samples| samples.count > 0);
            for lost in &sought {
                let Some(is_whole) = has_data(&index, lost, &present) else {
                    continue;
                };
                let best: Option<&Fallback> = fallbacks.get(&lost.item);
                if is_whole || (has_samples && !best.is_some_and(|best| best.is_whole)) {
                    let backup = manifest.id;
                    fallbacks.insert(lost.item, Fallback { backup, is_whole });
                }
            }
            sought.retain(|lost| section_of(&index, &lost.item).is_none_or(is_prepared));
        }
        Ok(fallbacks)
    }

    /// Puts a hold on these backups. A backup that has no label gets a label with the reason.
    pub async fn hold_fallbacks(&self, backups: &BTreeSet<BackupId>) -> Result<(), StoreError> {
        let change = |contents: &mut Contents| {
            for &id in backups {
                let marks = contents.marks_mut(id);
                marks.hold = Hold::Held;
                marks.thinned_at_ms = None;
                if marks.label.is_empty() {
                    marks.label = LABEL.into();
                }
            }
            Ok(())
        };
        self.change_catalog(change).await.map(drop)
    }
}

/// Checks whether the backup with this index has the data of a lost item. Returns `Some(true)` if it certainly has all
/// of the data, `Some(false)` if it may have only a part, and `None` if it is of no use. `present` lists the objects in
/// the store.
fn has_data(index: &GroupIndex, lost: &LostItem, present: &BTreeMap<String, u64>) -> Option<bool> {
    let section = section_of(index, &lost.item);
    let local = paths_of(index.sections.iter().filter(|section| section.item().is_none()));
    // The lost item may have replaced another item that this backup lists. The backup is of no use if that item's
    // objects are lost too.
    let listed = index
        .sections
        .iter()
        .filter(|section| section.item().is_some_and(|item| item != lost.item) && !is_prepared(section));
    let listed = paths_of(listed);
    let exists = |path: &String| present.contains_key(path) && !lost.paths.contains(path);
    if !local.iter().all(exists) || !listed.is_disjoint(&lost.paths) {
        return None;
    }
    match section {
        Some(section) if is_prepared(section) => Some(listed.iter().all(exists)),
        // Release 0.7.0 didn't mark the items that it prepared. But an item shares objects only with the data that it
        // was made from, so shared objects identify that backup.
        Some(section) => (!paths_of([section]).is_disjoint(&local)).then_some(false),
        None => Some(false),
    }
}

fn section_of<'a>(index: &'a GroupIndex, item: &ItemRef) -> Option<&'a SectionEntry> {
    index
        .sections
        .iter()
        .find(|section| section.item() == Some(*item))
}

/// Whether the item of this section was prepared by the same backup that contains the section.
fn is_prepared(section: &SectionEntry) -> bool {
    section.source.is_some()
}

fn paths_of<'a>(sections: impl IntoIterator<Item = &'a SectionEntry>) -> BTreeSet<String> {
    let objects = sections.into_iter().flat_map(|section| &section.objects);
    objects.map(ObjectRef::path).collect()
}
