//! Keeps new versions of the catalog and of the list of unused objects in memory, if the store is too full to accept
//! them. `versions.rs` explains versions.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::StoreError;

/// The versions that a full store has refused, by their folders. Clones share them.
///
/// Such a version counts as the newest until somebody writes a version to the store. Losing it only delays a removal.
#[derive(Clone, Default)]
pub struct Unwritten(Arc<Mutex<BTreeMap<String, RefusedVersion>>>);

#[derive(Clone)]
struct RefusedVersion {
    /// The number of the newest version in the store at the time when this version was refused.
    follows: u64,
    encoded: Vec<u8>,
    refusal: StoreError,
}

impl Unwritten {
    /// Returns the error with which the store refused the newest version of the value in `folder`, or `None` if no
    /// refused version is kept.
    pub(crate) fn refusal(&self, folder: &str) -> Option<StoreError> {
        Some(self.0.lock().get(folder)?.refusal.clone())
    }

    /// Keeps the value that the store has refused as the version after `follows`.
    pub(crate) fn keep(&self, folder: &str, follows: u64, value: &impl Serialize, refusal: StoreError) {
        let version = RefusedVersion {
            follows,
            // Numbers, texts and lists can always be encoded.
            encoded: postcard::to_vec(value).unwrap_or_default(),
            refusal,
        };
        self.0.lock().insert(folder.to_owned(), version);
    }

    /// Returns the refused value that follows version number `stored`, if there is one. A refused value that follows a
    /// different version is discarded.
    pub(crate) fn after<T: DeserializeOwned>(&self, folder: &str, stored: u64) -> Option<T> {
        let mut versions = self.0.lock();
        versions.retain(|other, version| other != folder || version.follows == stored);
        postcard::from_bytes(&versions.get(folder)?.encoded).ok()
    }
}
