//! Finds the objects of backups that are missing or damaged.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::catalog::{CATALOG, Catalog};
use crate::collector::{UNUSED, Unused};
use crate::error::StoreError;
use crate::headers::HEADERS;
use crate::keys::{HeaderError, Keys};
use crate::manifest::{BackupId, OBJECTS, ObjectRef};
use crate::owner::OWNER;
use crate::store::{BackupStore, damaged_header};

/// An object that is missing or damaged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    /// Which object it is, and what is wrong.
    pub what: String,
    /// The backups that can't be restored without the object.
    pub backups: BTreeSet<BackupId>,
    /// The backups in which the object is archived data. They can be restored, but reads of that data fail.
    pub archived_in: BTreeSet<BackupId>,
}

/// The objects of some backups.
#[derive(Debug, Default)]
pub struct Inventory {
    /// The objects that exist, with the backups that need each.
    pub objects: BTreeMap<ObjectRef, BTreeSet<BackupId>>,
    /// The problems that can be found without reading the objects that hold rows.
    pub problems: Vec<Problem>,
    /// The objects that hold archived data. Each maps to the backups that name it only as archived data. Those backups
    /// can be restored without the object.
    archived: BTreeMap<ObjectRef, BTreeSet<BackupId>>,
}

impl Inventory {
    /// Creates the `Problem` for an object that the backups `named_by` name.
    pub fn problem(&self, object: &ObjectRef, named_by: &BTreeSet<BackupId>, error: &StoreError) -> Problem {
        let archived_in = self.archived.get(object).cloned().unwrap_or_default();
        Problem {
            what: error.to_string(),
            backups: named_by - &archived_in,
            archived_in,
        }
    }

    /// Returns the value that was read. If it is missing, damaged or unreadable, records a problem and returns `None`.
    /// Any other error is returned.
    fn sound<T>(
        &mut self,
        read: Result<T, StoreError>,
        backups: &BTreeSet<BackupId>,
    ) -> Result<Option<T>, StoreError> {
        match read {
            Err(error) if error.is_unreadable() => {
                self.problems.push(Problem {
                    what: error.to_string(),
                    backups: backups.clone(),
                    archived_in: BTreeSet::new(),
                });
                Ok(None)
            }
            read => read.map(Some),
        }
    }
}

impl BackupStore {
    /// Reads the manifests and indexes of `backups`, and checks that their objects exist and have the recorded sizes.
    pub async fn inventory(&self, backups: &[BackupId]) -> Result<Inventory, StoreError> {
        let mut inventory = Inventory::default();
        let mut indexes: BTreeMap<ObjectRef, BTreeSet<BackupId>> = BTreeMap::new();
        for &id in backups {
            let manifest = inventory.sound(self.manifest(id).await, &BTreeSet::from([id]))?;
            for entry in manifest.into_iter().flat_map(|manifest| manifest.groups) {
                indexes.entry(entry.index).or_default().insert(id);
            }
        }
        let mut named: BTreeMap<ObjectRef, BTreeSet<BackupId>> = BTreeMap::new();
        for (object, backups) in indexes {
            if let Some(index) = inventory.sound(self.whole_index(&object).await, &backups)? {
                for object in index.objects().chain([&object]) {
                    named.entry(*object).or_default().extend(&backups);
                }
                let (items, own): (Vec<_>, Vec<_>) = index
                    .sections
                    .into_iter()
                    .partition(|section| section.item().is_some());
                let own = BTreeSet::from_iter(own.iter().flat_map(|section| &section.objects));
                for object in items
                    .iter()
                    .flat_map(|section| &section.objects)
                    .filter(|object| !own.contains(object))
                {
                    inventory.archived.entry(*object).or_default().extend(&backups);
                }
            }
        }
        let listed = self.backend.list(OBJECTS).await?;
        for (object, backups) in named {
            let found = match listed.get(&object.path()) {
                None => Err(StoreError::Missing(self.backend.location(&object.path()))),
                Some(bytes) if *bytes == object.bytes => Ok(()),
                // A repair by another version may have compressed the object differently, so a different size doesn't
                // prove damage.
                Some(_) => self.check(&object).await,
            };
            match found {
                Ok(()) => drop(inventory.objects.insert(object, backups)),
                Err(error) if error.is_unreadable() => inventory
                    .problems
                    .push(inventory.problem(&object, &backups, &error)),
                Err(error) => return Err(error),
            }
        }
        Ok(inventory)
    }

    /// Reads an object, and decrypts and decompresses all of it.
    pub async fn check(&self, object: &ObjectRef) -> Result<(), StoreError> {
        self.read(&object.path()).await.map(drop)
    }

    /// Checks the store's own records: its headers, owner, catalog and list of unused objects. This only reports
    /// damage. The cluster rewrites damaged records itself.
    pub async fn check_bookkeeping(&self) -> Result<Vec<Problem>, StoreError> {
        let mut inventory = Inventory::default();
        for path in HEADERS {
            let header =
                self.backend
                    .get(path)
                    .await
                    .and_then(|header| match Keys::of_header(&header, &[]) {
                        Err(HeaderError::Damaged) => Err(damaged_header(&self.backend, path)),
                        _ => Ok(()),
                    });
            inventory.sound(header, &BTreeSet::new())?;
        }
        // A missing owner is no problem, because a copy has none.
        if let Some(object) = self.backend.find(OWNER).await? {
            inventory.sound(self.decode(OWNER, object).await, &BTreeSet::new())?;
        }
        inventory.sound(
            self.read_version::<Catalog>(CATALOG).await?.value,
            &BTreeSet::new(),
        )?;
        inventory.sound(self.read_version::<Unused>(UNUSED).await?.value, &BTreeSet::new())?;
        Ok(inventory.problems)
    }
}
