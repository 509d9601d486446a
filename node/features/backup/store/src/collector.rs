//! The garbage collector of a store, which deletes the objects that no backup names.

use std::collections::BTreeSet;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use quorate_fault::{crash_point, mutant};
use serde::{Deserialize, Serialize};

use crate::error::StoreError;
use crate::keys::Name;
use crate::manifest::{OBJECTS, object_at, path_of};
use crate::retention::GRACE_MS;
use crate::store::{BackupStore, CONCURRENT_REQUESTS};

pub(crate) const UNUSED: &str = "unused";
/// The path of the list of unused objects that release 0.6.0 wrote. That list isn't used, because its time comes from a
/// wall clock.
const FORMER_LIST: &str = "garbage";
/// The maximum number of unused objects that one pass lists, so that the list fits into an object. The rest wait for a
/// later pass.
const MAX_MARKED: usize = 1_000_000;

/// The group and the name of an object.
pub(crate) type ObjectName = (u32, Name);

/// The objects that no backup named at the last pass.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Unused {
    /// The catalog's `elapsed_ms` at that pass.
    pub(crate) marked_ms: u64,
    pub(crate) objects: BTreeSet<ObjectName>,
}

/// A pass of the collector that is due.
pub struct Pass {
    elapsed_ms: u64,
    /// The version of the list that the last pass has written.
    last_version: u64,
    last: Unused,
}

/// What a pass has deleted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Collected {
    /// The number of objects.
    pub objects: u64,
    /// The total size of the objects.
    pub bytes: u64,
}

impl BackupStore {
    /// Returns the next pass, or `None` if the last pass was less than a grace period ago. Elapsed time is counted by
    /// [`thin_out`](Self::thin_out).
    pub async fn due_pass(&self) -> Result<Option<Pass>, StoreError> {
        let elapsed_ms = self.catalog().await?.elapsed_ms;
        let version = self.read_version::<Unused>(UNUSED).await?;
        let unwritten = self.unwritten.as_ref();
        let has_run =
            version.number > 0 || unwritten.is_some_and(|unwritten| unwritten.refusal(UNUSED).is_some());
        // Ignore a last pass that seems to be in the future. After damage to the catalog, its `elapsed_ms` starts again
        // from zero.
        let last = version.value.ok();
        let last = last.filter(|last| has_run && last.marked_ms <= elapsed_ms);
        let is_early = last
            .as_ref()
            .is_some_and(|last| elapsed_ms - last.marked_ms < GRACE_MS);
        if is_early && !mutant!("objects_collected_without_grace") {
            return Ok(None);
        }
        Ok(Some(Pass {
            elapsed_ms,
            last_version: version.number,
            last: last.unwrap_or_default(),
        }))
    }

    /// Deletes the objects that were unused at the last pass and are still unused. Only the store's owner may call
    /// this, and never during an upload. It deletes nothing unless it can read every manifest and index.
    pub async fn collect(&self, pass: Pass) -> Result<Collected, StoreError> {
        let Pass {
            elapsed_ms,
            last_version,
            last,
        } = pass;
        let unnamed = self.unnamed_objects().await?.into_iter();
        let (expired, new): (Vec<_>, Vec<_>) = unnamed.partition(|(object, _)| last.objects.contains(object));
        let mut objects: Vec<ObjectName> = new.into_iter().map(|(object, _)| object).collect();
        let (collected, immutable) = self.delete_objects(expired).await?;
        objects.extend(immutable);
        let next = Unused {
            marked_ms: elapsed_ms,
            objects: objects.into_iter().take(MAX_MARKED).collect(),
        };
        self.write_version(UNUSED, last_version, &next).await?;
        self.prune_versions(UNUSED).await?;
        if last_version == 0 {
            self.backend.delete_if_mutable(FORMER_LIST).await?;
        }
        Ok(collected)
    }

    /// Deletes objects, which are given with their sizes. Returns what was deleted, and the objects that are still
    /// immutable.
    pub(crate) async fn delete_objects(
        &self,
        objects: Vec<(ObjectName, u64)>,
    ) -> Result<(Collected, Vec<ObjectName>), StoreError> {
        let deletions = stream::iter(objects).map(|((group, name), bytes)| async move {
            let is_gone = self.backend.delete_if_mutable(&path_of(group, name)).await?;
            Ok::<_, StoreError>(((group, name), bytes, is_gone))
        });
        let mut deletions = deletions.buffer_unordered(CONCURRENT_REQUESTS);
        let mut collected = Collected::default();
        let mut immutable = Vec::new();
        while let Some((object, bytes, is_gone)) = deletions.try_next().await? {
            if is_gone {
                collected.objects += 1;
                collected.bytes += bytes;
                crash_point!("collector_half_done");
            } else {
                immutable.push(object);
            }
        }
        Ok((collected, immutable))
    }

    /// Returns the objects that no backup names, with their sizes. Fails if any manifest or index can't be read.
    pub(crate) async fn unnamed_objects(&self) -> Result<Vec<(ObjectName, u64)>, StoreError> {
        let mut unnamed = self.backend.list(OBJECTS).await?;
        let mut manifests = self.manifests().await?;
        if mutant!("live_object_collected") {
            manifests.drain(..manifests.len().saturating_sub(1));
        }
        let mut indexes = BTreeSet::new();
        for (_, manifest) in manifests {
            indexes.extend(manifest?.groups.into_iter().map(|entry| entry.index));
        }
        let reads = stream::iter(indexes)
            .map(|object| async move { self.whole_index(&object).await.map(|index| (object, index)) });
        let mut reads = reads.buffer_unordered(2);
        while let Some((object, index)) = reads.try_next().await? {
            for object in index.objects().chain([&object]) {
                unnamed.remove(&object.path());
            }
        }
        // Leave foreign files alone. A file is foreign if its path isn't a valid path for an object.
        let written = unnamed
            .iter()
            .filter_map(|(path, bytes)| Some((object_at(path)?, *bytes)));
        Ok(written.collect())
    }
}
