//! The catalog, which holds the mutable state of backups: their holds, their labels, and when they were thinned.
//!
//! Manifests never change, so that immutable buckets and earlier releases can use them. The catalog's fields are stored
//! by position.

use std::collections::BTreeMap;

use futures_util::{StreamExt as _, stream};
use serde::{Deserialize, Serialize};

use crate::error::StoreError;
use crate::manifest::{BackupId, Manifest, Reason};
use crate::retention::{Candidate, Hold};
use crate::store::{BackupStore, CONCURRENT_REQUESTS};
use crate::versions::MAX_ATTEMPTS;

pub(crate) const CATALOG: &str = "catalog";
/// The label for backups that are held because the catalog was damaged, so that their real holds are unknown.
const DAMAGE_LABEL: &str = "held because the store's catalog was damaged";

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Catalog {
    /// The time that the store's owners have counted on their monotonic clocks. It never runs faster than real time.
    pub(crate) elapsed_ms: u64,
    pub(crate) marks: BTreeMap<BackupId, Marks>,
    /// Set if the store changed its owner, but the object `owner` couldn't be replaced. The pair is the former owner,
    /// which that object still names, and the current owner.
    pub(crate) successor: Option<(String, String)>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Marks {
    pub(crate) hold: Hold,
    pub(crate) label: String,
    /// Whether this backup is the last of a former history, because the next backup doesn't continue it, as after a
    /// restore. The flag is stored because the later backups, from which it is derived, may be removed.
    pub(crate) ends_history: bool,
    /// The catalog's `elapsed_ms` at the time when the backup was thinned.
    pub(crate) thinned_at_ms: Option<u64>,
    /// Whether the backup is deleted. This is set before the manifest is deleted, so a concurrent hold either prevents
    /// the deletion or fails.
    pub(crate) is_deleted: bool,
}

/// The catalog, and all manifests that exist.
#[derive(Default)]
pub(crate) struct Contents {
    pub(crate) catalog: Catalog,
    pub(crate) manifests: BTreeMap<BackupId, Result<Manifest, StoreError>>,
}

impl Contents {
    pub(crate) fn marks(&self, id: BackupId) -> Marks {
        self.catalog.marks.get(&id).cloned().unwrap_or_default()
    }

    pub(crate) fn marks_mut(&mut self, id: BackupId) -> &mut Marks {
        self.catalog.marks.entry(id).or_default()
    }

    /// Returns the time that has elapsed since a backup was thinned.
    pub(crate) fn thinned_for_ms(&self, id: BackupId) -> Option<u64> {
        Some(
            self.catalog
                .elapsed_ms
                .saturating_sub(self.marks(id).thinned_at_ms?),
        )
    }

    /// Returns the backups that thinning considers, the oldest first. Backups that are marked as deleted are left out.
    /// So are damaged backups, because they can't replace another backup and may still be repaired.
    pub(crate) fn readable(&self) -> impl Iterator<Item = &Manifest> {
        let manifests = self.manifests.values().flatten();
        manifests.filter(|manifest| !self.marks(manifest.id).is_deleted)
    }

    pub(crate) fn candidates(&self) -> (Vec<BackupId>, Vec<Candidate>) {
        let mut history = 0;
        let candidate = |manifest: &Manifest| {
            let marks = self.marks(manifest.id);
            let candidate = Candidate {
                // Take the earlier of the two times. Ids keep ascending after a clock was ahead, so an id can be later
                // than the time at which its backup finished.
                time_ms: manifest.id.0.min(manifest.finished_ms),
                history,
                is_scheduled: manifest.reason == Reason::Schedule,
                hold: marks.hold,
                thinned_for_ms: self.thinned_for_ms(manifest.id).unwrap_or_default(),
            };
            history += u64::from(marks.ends_history);
            (manifest.id, candidate)
        };
        self.readable().map(candidate).unzip()
    }

    /// Marks the last backup of each former history, and drops marks that carry no information.
    fn normalize(&mut self) {
        let pairs = self.readable().zip(self.readable().skip(1));
        let ends = pairs.filter(|(one, next)| !next.continues(one));
        for id in ends.map(|(one, _)| one.id).collect::<Vec<_>>() {
            self.marks_mut(id).ends_history = true;
        }
        // A hold is kept even if its manifest is missing, because the manifest may come back from a copy.
        self.catalog.marks.retain(|id, marks| {
            *marks != Marks::default() && (self.manifests.contains_key(id) || marks.hold == Hold::Held)
        });
    }
}

impl BackupStore {
    /// Reads the catalog without the manifests. A damaged catalog counts as empty.
    pub(crate) async fn catalog(&self) -> Result<Catalog, StoreError> {
        Ok(self.read_version(CATALOG).await?.value.unwrap_or_default())
    }

    pub(crate) async fn contents(&self) -> Result<Contents, StoreError> {
        let mut contents = Contents::default();
        self.refresh(&mut contents).await?;
        Ok(contents)
    }

    /// Reads the catalog, and the manifests that `contents` lacks. Returns the catalog's version number and the stored
    /// catalog, which is `None` if it is damaged.
    async fn refresh(&self, contents: &mut Contents) -> Result<(u64, Option<Catalog>), StoreError> {
        // Read the catalog before listing the backups. The listing then has every backup that the catalog knows, unless
        // that backup was deleted.
        let version = self.read_version::<Catalog>(CATALOG).await?;
        let mut ids = self.backups().await?;
        let manifests = &mut contents.manifests;
        manifests.retain(|id, _| ids.binary_search(id).is_ok());
        ids.retain(|id| !manifests.contains_key(id));
        let reads = stream::iter(ids).map(|id| async move { (id, self.manifest(id).await) });
        manifests.extend(reads.buffered(CONCURRENT_REQUESTS).collect::<Vec<_>>().await);
        manifests.retain(|_, manifest| !matches!(manifest, Err(StoreError::Missing(_))));
        let stored = version.value.ok();
        // If the catalog is damaged, all backups count as held, because any of them may have had a hold.
        let held = Marks {
            hold: Hold::Held,
            label: DAMAGE_LABEL.into(),
            ..Marks::default()
        };
        contents.catalog = stored.clone().unwrap_or_else(|| Catalog {
            marks: manifests.keys().map(|id| (*id, held.clone())).collect(),
            ..Catalog::default()
        });
        contents.normalize();
        Ok((version.number, stored))
    }

    /// Changes the catalog, and returns the contents afterwards. `change` is applied repeatedly, each time to the
    /// newest version, until it changes nothing. So it must be idempotent.
    pub(crate) async fn change_catalog(
        &self,
        mut change: impl FnMut(&mut Contents) -> Result<(), StoreError>,
    ) -> Result<Contents, StoreError> {
        let mut contents = Contents::default();
        for _ in 0..MAX_ATTEMPTS {
            let (version, stored) = self.refresh(&mut contents).await?;
            let mut errors = contents.manifests.values().filter_map(|read| read.as_ref().err());
            if let Some(error) = errors.find(|error| !error.is_damage()) {
                return Err(error.clone());
            }
            change(&mut contents)?;
            contents.normalize();
            if stored.as_ref() == Some(&contents.catalog) {
                return Ok(contents);
            }
            self.write_version(CATALOG, version, &contents.catalog).await?;
        }
        Err(StoreError::Contended(self.backend.location(CATALOG)))
    }
}
