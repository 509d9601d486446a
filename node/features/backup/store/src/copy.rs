//! Copies backups to another store.

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use quorate_config::{StoreConfig, StoreUrl};

use crate::catalog::Contents;
use crate::error::StoreError;
use crate::manifest::{BackupId, OBJECTS, ObjectRef};
use crate::recheck::Recheck;
use crate::retention::Hold;
use crate::store::{BackupStore, StoreLocation};

/// How many objects are in memory at a time.
const IN_FLIGHT: usize = 4;

/// How far a copy is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Copied {
    /// The size of the objects that the target lacked.
    pub missing_bytes: u64,
    /// The size of those that it has got.
    pub copied_bytes: u64,
}

impl BackupStore {
    /// Opens a copy of this store for writing. An empty place becomes one.
    pub async fn open_copy(&self, config: &StoreConfig, url: &StoreUrl) -> Result<BackupStore, StoreError> {
        let place = StoreLocation::connect(config, url).await?;
        if place
            .open()
            .await?
            .is_some_and(|(target, _)| target.id() != self.id())
        {
            return Err(StoreError::OtherStore(url.to_string()));
        }
        place.open_for_writing(Some(&self.keys)).await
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

    /// Copies `backups`, which need `objects`, to the store at `url`. That is an empty place, or an earlier copy of this
    /// store. Only what it lacks is sent, and only after it was checked. `recheck` chooses the objects that
    /// are read there, to find damaged ones.
    pub async fn copy_to(
        &self,
        (config, url): (&StoreConfig, &StoreUrl),
        (backups, objects): (&[BackupId], Vec<ObjectRef>),
        recheck: Recheck,
        mut progress: impl FnMut(Copied),
    ) -> Result<Copied, StoreError> {
        let target = self.open_copy(config, url).await?;
        // The cluster may remove a backup meanwhile. Its objects stay for a day.
        let mut manifests = Vec::new();
        for id in backups {
            manifests.push((id.path(), self.get_intact(&id.path()).await?));
        }
        let listed = target.backend.list(OBJECTS).await?;
        let mut lacking = Vec::new();
        for object in objects {
            let is_listed = listed.get(&object.path()) == Some(&object.bytes);
            if !is_listed || (recheck.has(object.name) && !target.is_intact(&object.path()).await?) {
                lacking.push(object);
            }
        }
        let mut copied = Copied {
            missing_bytes: lacking.iter().map(|object| object.bytes).sum(),
            copied_bytes: 0,
        };
        let target = &target;
        let copies =
            stream::iter(lacking).map(|object| async move { self.copy_object(&object, target).await });
        let mut copies = copies.buffer_unordered(IN_FLIGHT);
        while let Some(bytes) = copies.try_next().await? {
            copied.copied_bytes += bytes;
            progress(copied);
        }
        // The target's owner would delete a manifest at once whose earlier copy was deleted there.
        self.copy_marks(target, backups).await?;
        for (path, manifest) in manifests {
            // The target may be immutable.
            if !target.is_intact(&path).await? {
                target.backend.put(&path, manifest).await?;
            }
        }
        self.copy_marks(target, backups).await?;
        Ok(copied)
    }

    /// A restored cluster may take the copy over, and must find the holds there.
    async fn copy_marks(&self, target: &BackupStore, backups: &[BackupId]) -> Result<(), StoreError> {
        let source = self.contents().await?;
        let change = |contents: &mut Contents| {
            for &id in backups {
                let (original, copy) = (source.marks(id), contents.marks_mut(id));
                copy.ends_history |= original.ends_history;
                (copy.is_deleted, copy.thinned_at_ms) = (false, None);
                // A hold in the copy is released only there.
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
