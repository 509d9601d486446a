//! Which cluster writes to a store.

use crate::error::StoreError;
use crate::headers::HEADERS;
use crate::manifest::Choice;
use crate::store::{BackupStore, rows_of};

pub(crate) const OWNER: &str = "owner";

impl BackupStore {
    /// Whether a cluster has claimed the store. A store that only `quorate backup copy` has written has no owner.
    pub async fn has_owner(&self) -> Result<bool, StoreError> {
        Ok(self.backend.find(OWNER).await?.is_some())
    }

    /// Makes the cluster `own` the store's owner, if the store has no owner or `may_replace` accepts the current owner.
    /// Two clusters must not write to one store: each would delete the objects that the other is uploading.
    pub async fn claim(&self, own: &str, may_replace: impl Fn(&str) -> bool) -> Result<(), StoreError> {
        let claim = self.seal(OWNER, &rows_of(&own))?;
        let named = match self.read_value::<String>(OWNER).await {
            Err(StoreError::Missing(_)) => {
                // Check that the store still exists, because its directory may have been unmounted since it was opened.
                if self.backend.find(HEADERS[0]).await?.is_none() && self.backups().await?.is_empty() {
                    return Err(StoreError::Empty(self.url().into()));
                }
                self.backend.create(OWNER, claim.clone()).await?;
                self.read_value(OWNER).await?
            }
            // The object that names the owner is damaged, so take the owner from the newest manifest.
            Err(StoreError::Damaged { .. }) => match self.find(Choice::Newest).await {
                Ok(newest) if newest.cluster != own => newest.cluster,
                Ok(_) | Err(StoreError::NoBackup { .. }) => return self.backend.put(OWNER, claim).await,
                Err(error) => return Err(error),
            },
            named => named?,
        };
        let successor = self.catalog().await?.successor;
        let owner = match &successor {
            Some((replaced, owner)) if *replaced == named => owner,
            _ => &named,
        };
        if owner == own {
            return Ok(());
        }
        if !may_replace(owner) {
            return Err(StoreError::OtherOwner {
                store: self.url().into(),
                owner: owner.clone(),
            });
        }
        // Record the new owner in the catalog only if the object `owner` can't be replaced, because earlier releases
        // read only that object.
        let next = match self.backend.put(OWNER, claim).await {
            Err(StoreError::Immutable { .. }) => Some((named, own.to_owned())),
            replaced => replaced.map(|()| None)?,
        };
        if next != successor {
            self.change_catalog(|contents| {
                contents.catalog.successor.clone_from(&next);
                Ok(())
            })
            .await?;
        }
        Ok(())
    }
}
