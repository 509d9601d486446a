//! Rewrites the headers of a store, and changes its key.
//!
//! Opening a store never does that. Only its owner does, after it has [claimed](BackupStore::claim) the store (ARC-10).

use bytes::Bytes;
use quorate_fault::mutant;

use crate::error::StoreError;
use crate::headers::{HEADERS, HeaderState};
use crate::keys::Keys;
use crate::store::BackupStore;

/// How far to switch the store's headers over to the first key of the key file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyChange {
    /// The key isn't changed: the keys that opened the store before still do.
    None,
    /// One header keeps an old key, for readers that lack the new key. The other header gets the first key of the key
    /// file, unless both headers were lost.
    Partial,
    /// Only the first key opens the store.
    Complete,
}

impl BackupStore {
    /// Returns a header, which is the store's key in its wrapped form. With this copy, [`BackupStore::open_by_header`]
    /// can open a store whose own headers are lost.
    pub fn header(&self) -> &[u8] {
        &self.header
    }

    /// Returns the state of the store's two headers with respect to the key file.
    pub fn headers(&self) -> [HeaderState; 2] {
        self.headers
    }

    /// Whether a header is wrapped with another key than the first one of the key file.
    pub fn has_another_key(&self) -> bool {
        self.headers.into_iter().any(HeaderState::has_another_key)
    }

    /// Creates a new header that the first key of the key file opens.
    pub fn new_header(&self) -> Result<Vec<u8>, StoreError> {
        self.keys.header(self.secrets.first(), rand::random())
    }

    /// Rewrites the headers that are missing or damaged, and changes the key as far as `change` says. Before it
    /// changes the key, the caller must make sure that it owns the store, or that the store has no owner.
    pub async fn mend_headers(&mut self, change: KeyChange) -> Result<(), StoreError> {
        let kept = self.header_to_keep();
        for at in (0..HEADERS.len()).rev() {
            let header = match (self.headers[at], change) {
                (HeaderState::Current, _) => continue,
                (HeaderState::Broken, KeyChange::None) => self.header.clone(),
                (_, KeyChange::None) => continue,
                (HeaderState::Broken, KeyChange::Partial) if kept.is_none() => self.header.clone(),
                (_, KeyChange::Partial) if kept == Some(at) && !mutant!("key_changed_for_some_nodes") => {
                    continue;
                }
                (_, KeyChange::Partial | KeyChange::Complete) => self.new_header()?.into(),
            };
            self.write_header(at, header.clone()).await?;
            if change == KeyChange::Complete {
                self.header = header;
            }
        }
        Ok(())
    }

    /// Returns the index of the header that a partial key change leaves unchanged, for readers that lack the new key.
    fn header_to_keep(&self) -> Option<usize> {
        let last = |state| self.headers.iter().rposition(|found| *found == state);
        last(HeaderState::FormerKey).or(last(HeaderState::OtherKey))
    }

    async fn write_header(&mut self, at: usize, header: Bytes) -> Result<(), StoreError> {
        if !self.backend.create(HEADERS[at], header.clone()).await? {
            self.backend.put(HEADERS[at], header.clone()).await?;
        }
        self.headers[at] = HeaderState::of(&Keys::of_header(&header, &self.secrets));
        Ok(())
    }
}
