//! Copies backups to another store.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use quorate_config::{StoreConfig, StoreUrl};
use quorate_fault::mutant;

use crate::catalog::Contents;
use crate::collector::Collected;
use crate::error::StoreError;
use crate::lifecycle::State;
use crate::manifest::{BackupId, OBJECTS, ObjectRef, path_of};
use crate::recheck::Recheck;
use crate::rekey::KeyChange;
use crate::retention::Hold;
use crate::store::{BackupStore, StoreLocation};

/// The maximum number of objects that are in memory at a time.
const IN_FLIGHT: usize = 4;

/// The progress of a copy.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CopyProgress {
    /// The size of the objects that the target lacked.
    pub missing_bytes: u64,
    /// The size of the objects that have been copied so far.
    pub copied_bytes: u64,
}

/// What a copy has done.
#[derive(Debug, Default)]
pub struct Copied {
    /// The size of the objects that were copied to the target.
    pub bytes: u64,
    /// The backups whose manifests the target has now.
    pub backups: Vec<BackupId>,
    /// The objects that the target lacks because they can't be read, each with the reason.
    pub unreadable: Vec<(ObjectRef, StoreError)>,
}

/// The backups and objects that were deleted from a copy because its source no longer has them.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Followed {
    /// The backups that are gone from the copy.
    pub deleted: Vec<BackupId>,
    /// The backups that stay because they are held in the copy.
    pub held: Vec<BackupId>,
    /// The backups that stay until the bucket allows their deletion.
    pub immutable: Vec<BackupId>,
    /// The objects that are gone.
    pub collected: Collected,
}

impl BackupStore {
    /// Opens a copy of this store. An empty location becomes a new copy.
    pub async fn open_copy(&self, config: &StoreConfig, url: &StoreUrl) -> Result<BackupStore, StoreError> {
        let location = StoreLocation::connect(config, url).await?;
        let copy = location.open_or_create(Some(&self.keys)).await?;
        if copy.id() != self.id() {
            return Err(StoreError::OtherStore(url.to_string()));
        }
        Ok(copy)
    }

    /// Checks an object, and writes it to a copy. Returns its size.
    pub(crate) async fn copy_object(
        &self,
        object: &ObjectRef,
        target: &BackupStore,
    ) -> Result<u64, StoreError> {
        let path = object.path();
        target.backend.put(&path, self.get_intact(&path).await?).await?;
        Ok(object.bytes)
    }

    /// Copies `backups` and their `objects` to a [copy](Self::open_copy), skipping whatever can't be read (ARC-11).
    /// Only objects that the copy lacks are sent, and each is checked first. `recheck` selects the objects that are
    /// read back from the copy to find damage.
    pub async fn copy_to(
        &self,
        target: &mut BackupStore,
        (backups, objects): (&[BackupId], Vec<ObjectRef>),
        recheck: Recheck,
        progress: impl FnMut(CopyProgress),
    ) -> Result<Copied, StoreError> {
        // If a cluster owns the target, leave the target's key alone. That cluster's nodes may lack the first key of
        // this machine's key file.
        let change = if target.has_owner().await? {
            KeyChange::None
        } else {
            KeyChange::Complete
        };
        target.mend_headers(change).await?;
        // Read the manifests first, because the cluster may remove a backup during the copy. The objects of a removed
        // backup stay for another day, so they can still be copied.
        let mut manifests = BTreeMap::new();
        for id in backups {
            match self.get_intact(&id.path()).await {
                Err(error) if error.is_unreadable() => {}
                manifest => drop(manifests.insert(*id, manifest?)),
            }
        }
        let lacking = target.lacking(objects, recheck).await?;
        let mut copied = self.copy_objects(target, lacking, progress).await?;
        copied.backups = manifests.keys().copied().collect();
        // Copy the marks before the manifests. The target's catalog may still mark a backup as deleted, and the
        // target's owner would then delete the newly copied manifest at once.
        self.copy_marks(target, &copied.backups).await?;
        for (id, manifest) in manifests {
            // An intact manifest isn't written again, because the target may be immutable.
            if !target.is_intact(&id.path()).await? {
                target.backend.put(&id.path(), manifest).await?;
            }
        }
        self.copy_marks(target, &copied.backups).await?;
        Ok(copied)
    }

    /// Returns the `objects` that are missing in this store, or that `recheck` finds damaged.
    async fn lacking(&self, objects: Vec<ObjectRef>, recheck: Recheck) -> Result<Vec<ObjectRef>, StoreError> {
        let listed = self.backend.list(OBJECTS).await?;
        let mut lacking = Vec::new();
        for object in objects {
            let is_listed = listed.get(&object.path()) == Some(&object.bytes);
            if !is_listed || (recheck.has(object.name) && !self.is_intact(&object.path()).await?) {
                lacking.push(object);
            }
        }
        Ok(lacking)
    }

    async fn copy_objects(
        &self,
        target: &BackupStore,
        objects: Vec<ObjectRef>,
        mut progress: impl FnMut(CopyProgress),
    ) -> Result<Copied, StoreError> {
        let missing_bytes = objects.iter().map(|object| object.bytes).sum();
        let copy = |object: ObjectRef| async move { (object, self.copy_object(&object, target).await) };
        let mut copies = stream::iter(objects).map(copy).buffer_unordered(IN_FLIGHT);
        let mut copied = Copied::default();
        while let Some((object, sent)) = copies.next().await {
            match sent {
                Err(error) if error.is_unreadable() && !mutant!("damage_ends_copy") => {
                    copied.unreadable.push((object, error));
                }
                sent => copied.bytes += sent?,
            }
            progress(CopyProgress {
                missing_bytes,
                copied_bytes: copied.bytes,
            });
        }
        Ok(copied)
    }

    /// Fails unless this store may [pass its deletions on](Self::pass_deletions_on) to `copy`.
    pub async fn check_follower(&self, copy: &BackupStore) -> Result<(), StoreError> {
        if copy.has_owner().await? {
            return Err(StoreError::Owned(copy.url().into()));
        }
        let own_newest = self.backups().await?.pop();
        match copy.backups().await?.pop() {
            Some(newest) if Some(newest) > own_newest => Err(StoreError::CopyIsNewer {
                copy: copy.url().into(),
                backup: newest.to_string(),
                original: self.url().into(),
            }),
            _ => Ok(()),
        }
    }

    /// Deletes the backups and the objects in `copy` that this store no longer has. A backup that is held in `copy`
    /// stays, with its objects.
    pub async fn pass_deletions_on(&self, copy: &BackupStore) -> Result<Followed, StoreError> {
        self.check_follower(copy).await?;
        let mut gone = copy.list().await?;
        let present = self.list().await?;
        gone.retain(|backup| {
            let original = present.iter().find(|original| original.id == backup.id);
            original.is_none_or(|original| original.state == State::Deleted)
        });
        let mut followed = Followed::default();
        for backup in gone {
            if backup.state.is_held() {
                followed.held.push(backup.id);
            } else {
                followed.deleted.push(backup.id);
            }
        }
        followed.immutable = copy.delete(&followed.deleted).await?;
        followed.deleted.retain(|id| !followed.immutable.contains(id));

        let mut unnamed = copy.unnamed_objects().await?;
        // Keep the objects that this store still has. A concurrent copy may be writing them, in which case no manifest
        // in `copy` names them yet.
        let present = self.backend.list(OBJECTS).await?;
        unnamed.retain(|((group, name), _)| !present.contains_key(&path_of(*group, *name)));
        (followed.collected, _) = copy.delete_objects(unnamed).await?;
        Ok(followed)
    }

    /// Copies the marks of `backups` to the target. A restored cluster may take the copy over, and must find the holds
    /// there.
    async fn copy_marks(&self, target: &BackupStore, backups: &[BackupId]) -> Result<(), StoreError> {
        let source = self.contents().await?;
        let change = |contents: &mut Contents| {
            for &id in backups {
                let original = source.marks(id);
                let copy = contents.marks_mut(id);
                copy.ends_history |= original.ends_history;
                copy.is_deleted = false;
                copy.thinned_at_ms = None;
                // Keep a hold that the copy has. It can be released only in the copy itself.
                if copy.hold != Hold::Held {
                    copy.hold = original.hold;
                }
                if !original.label.is_empty() {
                    copy.label = original.label;
                }
            }
            Ok(())
        };
        target.change_catalog(change).await.map(drop)
    }

    async fn get_intact(&self, path: &str) -> Result<Bytes, StoreError> {
        let object = self.backend.get(path).await?;
        self.decode(path, object.clone()).await?;
        Ok(object)
    }
}
