//! The two objects that hold the key of a store.

use quorate_config::StoreConfig;

use crate::error::StoreError;
use crate::keys::{HeaderError, Keys, Secret};

/// The header is stored twice, because no backup can be read without it.
pub(crate) const HEADERS: [&str; 2] = ["store", "store.copy"];

/// Whether a header can be opened with the key file, and by which key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HeaderState {
    /// The first key of the key file opens the header. A key file has one key per line.
    Current,
    /// A later key of the key file opens the header.
    FormerKey,
    /// The header is intact, and no key of the key file opens it.
    OtherKey,
    /// The header is missing or damaged.
    Broken,
}

impl HeaderState {
    /// Returns the state of a header. `opened` is the result of [`Keys::of_header`].
    pub(crate) fn of(opened: &Result<(Keys, usize), HeaderError>) -> HeaderState {
        match opened {
            Ok((_, 0)) => HeaderState::Current,
            Ok(_) => HeaderState::FormerKey,
            Err(HeaderError::Damaged) => HeaderState::Broken,
            Err(_) => HeaderState::OtherKey,
        }
    }

    /// Whether any key of the key file opens the header.
    pub fn opens(self) -> bool {
        matches!(self, HeaderState::Current | HeaderState::FormerKey)
    }

    pub(crate) fn has_another_key(self) -> bool {
        matches!(self, HeaderState::FormerKey | HeaderState::OtherKey)
    }
}

/// Whether the first key in `store.key_file` opens `header`. It reads that file, so it blocks.
pub fn opens_header(config: &StoreConfig, header: &[u8]) -> Result<bool, StoreError> {
    let opened = Keys::of_header(header, &Secret::of(config)?);
    Ok(HeaderState::of(&opened) == HeaderState::Current)
}
