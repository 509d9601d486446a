//! The damage that readers have found in a replica.

use parking_lot::Mutex;

use crate::error::StorageError;

/// The first damage that a reader of a replica has found. Selections hold a shared reference to the note, because they
/// outlive the call that created them.
#[derive(Debug, Default)]
pub(crate) struct DamageNote(Mutex<Findings>);

#[derive(Debug, Default)]
struct Findings {
    first: Option<StorageError>,
    /// How often damage was noted since the replica was opened.
    count: u64,
}

impl DamageNote {
    /// Remembers `error` if it is the first one that means damage.
    pub(crate) fn note(&self, error: &StorageError) {
        if error.is_damage() {
            let mut findings = self.0.lock();
            findings.first.get_or_insert_with(|| error.clone());
            findings.count += 1;
        }
    }

    pub(crate) fn get(&self) -> Option<StorageError> {
        self.0.lock().first.clone()
    }

    /// Returns how often damage was noted since the replica was opened.
    pub(crate) fn count(&self) -> u64 {
        self.0.lock().count
    }

    /// Forgets the damage, unless any was noted since [`Self::count`] returned `count`.
    pub(crate) fn clear_unless_noted_since(&self, count: u64) {
        let mut findings = self.0.lock();
        if findings.count == count {
            findings.first = None;
        }
    }
}
