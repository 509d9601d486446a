//! The damage that readers have met in a replica.

use parking_lot::Mutex;

use crate::error::StorageError;

/// The first damage that a reader of a replica has met. Selections share it, because they outlive their call.
#[derive(Debug, Default)]
pub(crate) struct DamageNote(Mutex<Option<StorageError>>);

impl DamageNote {
    /// Remembers `error` if it is damage, and the first.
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
