//! The damage that readers have found in a replica.

use parking_lot::Mutex;

use crate::error::StorageError;

/// The first damage that a reader of a replica has found. Selections hold a shared reference to the note, because they
/// outlive the call that created them.
#[derive(Debug, Default)]
pub(crate) struct DamageNote(Mutex<Option<StorageError>>);

impl DamageNote {
    /// Remembers `error` if it is the first one that means damage.
    pub(crate) fn note(&self, error: &StorageError) {
        if error.is_damage() {
            self.0.lock().get_or_insert_with(|| error.clone());
        }
    }

    pub(crate) fn get(&self) -> Option<StorageError> {
        self.0.lock().clone()
    }

    pub(crate) fn clear(&self) {
        *self.0.lock() = None;
    }
}
