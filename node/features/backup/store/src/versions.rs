//! Stores a mutable value in a store whose objects may be immutable.
//!
//! Each version is a new object in the value's folder, and the version with the highest number is current. A
//! conditional write ensures that only one writer gets each number.
//!
//! Thinning, deleting and collecting all change such a value before they free any space. To work in a full store, they
//! may keep the new version in memory if the store has no room for it (FUL-1).

use quorate_fault::mutant;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::StoreError;
use crate::headers::HEADERS;
use crate::store::{BackupStore, rows_of};
use crate::unwritten::Unwritten;

/// The maximum number of attempts of a reader or a writer that conflicts with other writers.
pub(crate) const MAX_ATTEMPTS: usize = 20;

/// The newest version of a value.
pub(crate) struct Version<T> {
    /// The highest version number in the store, or 0 if there is no version.
    pub(crate) number: u64,
    /// The value, or the default if it was never written. It is an error only if it is damaged.
    pub(crate) value: Result<T, StoreError>,
}

fn path_of(folder: &str, number: u64) -> String {
    format!("{folder}/{number:020}")
}

impl BackupStore {
    /// Returns a handle to the same store for work that frees space. The versions that the store has no space for are
    /// kept in `unwritten`.
    pub fn freeing(&self, unwritten: Unwritten) -> BackupStore {
        let mut store = self.clone();
        store.unwritten = (!mutant!("full_store_frees_nothing")).then_some(unwritten);
        store
    }

    /// The numbers of all versions, in ascending order.
    async fn versions(&self, folder: &str) -> Result<Vec<u64>, StoreError> {
        let number_of = |path: String| {
            let number = path.split_once('/')?.1.parse().ok()?;
            (path_of(folder, number) == path).then_some(number)
        };
        let paths = self.backend.list(folder).await?.into_keys();
        Ok(paths.filter_map(number_of).collect())
    }

    pub(crate) async fn read_version<T>(&self, folder: &str) -> Result<Version<T>, StoreError>
    where
        T: DeserializeOwned + Default,
    {
        for _ in 0..MAX_ATTEMPTS {
            let number = self.versions(folder).await?.pop().unwrap_or(0);
            let unwritten = self.unwritten.as_ref();
            if let Some(value) = unwritten.and_then(|unwritten| unwritten.after(folder, number)) {
                let value = Ok(value);
                return Ok(Version { number, value });
            }
            if number == 0 {
                let value = Ok(T::default());
                return Ok(Version { number, value });
            }
            match self.read_value(&path_of(folder, number)).await {
                // A newer version has replaced this version since the listing, so try again.
                Err(StoreError::Missing(_)) => {}
                Err(error) if !error.is_damage() => return Err(error),
                value => return Ok(Version { number, value }),
            }
        }
        Err(StoreError::Contended(self.backend.location(folder)))
    }

    /// Writes the version after `last`, unless another writer has already written it. The caller has to read the
    /// version back to find out who won.
    pub(crate) async fn write_version(
        &self,
        folder: &str,
        last: u64,
        value: &impl Serialize,
    ) -> Result<(), StoreError> {
        let path = path_of(folder, last.saturating_add(1));
        let sealed = self.seal(&path, &rows_of(value))?;
        match (self.backend.create(&path, sealed).await, &self.unwritten) {
            (Ok(_), _) => self.backend.match_owner(&path, HEADERS[0]).await,
            (Err(refusal), Some(unwritten)) if refusal.is_full() => {
                unwritten.keep(folder, last, value, refusal);
            }
            (Err(error), _) => return Err(error),
        }
        Ok(())
    }

    /// Deletes the versions before the newest one, as far as the store allows it.
    pub(crate) async fn prune_versions(&self, folder: &str) -> Result<(), StoreError> {
        let mut older = self.versions(folder).await?;
        older.pop();
        for number in older {
            // Stop at the first immutable version. The remaining versions are younger, so they are immutable too.
            if !self.backend.delete_if_mutable(&path_of(folder, number)).await? {
                break;
            }
        }
        Ok(())
    }
}
