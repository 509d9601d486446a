//! Deletes the objects that no backup names.

use std::collections::BTreeSet;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use quorate_fault::mutant;
use serde::{Deserialize, Serialize};

use crate::error::StoreError;
use crate::keys::Name;
use crate::manifest::{OBJECTS, object_at, path_of};
use crate::store::{BackupStore, CONCURRENT_REQUESTS, rows_of};

pub(crate) const GARBAGE: &str = "garbage";
/// The time between two passes. So long can a restore go on from a backup that has been thinned out.
const PASS_INTERVAL_MS: i64 = 24 * 3_600_000;
/// More wait for a later pass, so that the list fits into an object.
const MAX_MARKED: usize = 1_000_000;

/// The objects that no backup named at the last pass.
#[derive(Default, Serialize, Deserialize)]
struct Garbage {
    marked_ms: i64,
    objects: BTreeSet<(u32, Name)>,
}

/// What a pass has deleted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Collected {
    /// The number of objects.
    pub objects: u64,
    /// Their size.
    pub bytes: u64,
}

impl BackupStore {
    /// Makes a pass if one is due: deletes the objects that no backup has named at the last pass and at this one. Only the
    /// owner may call it, and never beside an upload. It deletes nothing unless it can read every manifest and index.
    pub async fn collect(&self, now_ms: i64) -> Result<Collected, StoreError> {
        let last: Garbage = match self.read_value(GARBAGE).await {
            Err(error) if error.is_damage() => Garbage::default(),
            last => last?,
        };
        if now_ms.abs_diff(last.marked_ms) < PASS_INTERVAL_MS.unsigned_abs() {
            return Ok(Collected::default());
        }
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
            .map(|object| async move { self.index(&object).await.map(|index| (object, index)) });
        let mut reads = reads.buffer_unordered(2);
        while let Some((object, index)) = reads.try_next().await? {
            for object in index.objects().chain([&object]) {
                unnamed.remove(&object.path());
            }
        }
        // What no writer has put there stays.
        let unnamed = unnamed
            .iter()
            .filter_map(|(path, bytes)| Some((object_at(path)?, *bytes)));
        let (expired, new): (Vec<_>, Vec<_>) = unnamed.partition(|(object, _)| last.objects.contains(object));
        let collected = Collected {
            objects: expired.len() as u64,
            bytes: expired.iter().map(|(_, bytes)| bytes).sum(),
        };
        let deletions = stream::iter(expired)
            .map(|((group, name), _)| async move { self.backend.delete(&path_of(group, name)).await });
        deletions
            .buffer_unordered(CONCURRENT_REQUESTS)
            .try_collect::<()>()
            .await?;
        let next = Garbage {
            marked_ms: now_ms,
            objects: new
                .into_iter()
                .map(|(object, _)| object)
                .take(MAX_MARKED)
                .collect(),
        };
        self.backend
            .put(GARBAGE, self.seal(GARBAGE, &rows_of(&next))?)
            .await?;
        Ok(collected)
    }
}
