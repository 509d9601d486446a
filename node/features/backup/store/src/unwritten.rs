//! Keeps in memory the new versions of the catalog and of the list of unused objects that a full store has no space
//! for. `versions.rs` explains versions.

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
    /// The newest version in the store when this one was refused.
    follows: u64,
    encoded: Vec<u8>,
    refusal: StoreError,
}

impl Unwritten {
    /// Why the newest version of a value is not in the store, if it isn't.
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

    /// The value that follows the version `stored`.
    pub(crate) fn after<T: DeserializeOwned>(&self, folder: &str, stored: u64) -> Option<T> {
        let mut versions = self.0.lock();
        versions.retain(|other, version| other != folder || version.follows == stored);
        postcard::from_bytes(&versions.get(folder)?.encoded).ok()
    }
}
