//! The damage that readers have found in a replica.

use quorate_damage::MayBeDamage;

use crate::error::StorageError;

/// Holds the first damage that a reader of a replica has found. Selections share ownership of the note, because they
/// outlive the call that created them.
pub(crate) type DamageNote = quorate_damage::DamageNote<StorageError>;

impl MayBeDamage for StorageError {
    fn copy_if_damage(&self) -> Option<StorageError> {
        self.is_damage().then(|| self.clone())
    }
}
