//! Records the damage that readers have found in a replica. The storage of samples and the storage of records both use
//! it.

use parking_lot::Mutex;

/// An error that may mean that a replica is damaged.
pub trait MayBeDamage: Sized {
    /// Returns a copy of the error if it indicates damage, and otherwise `None`. So other errors needn't be copyable.
    fn copy_if_damage(&self) -> Option<Self>;
}

/// The first damage that a reader of a replica has found.
#[derive(Debug)]
pub struct DamageNote<E>(Mutex<Findings<E>>);

#[derive(Debug)]
struct Findings<E> {
    first: Option<E>,
    /// How often damage was noted since the replica was opened.
    count: u64,
}

impl<E> Default for DamageNote<E> {
    fn default() -> Self {
        DamageNote(Mutex::new(Findings {
            first: None,
            count: 0,
        }))
    }
}

impl<E: MayBeDamage> DamageNote<E> {
    /// Counts `error` if it indicates damage, and remembers it unless earlier damage is remembered.
    pub fn note(&self, error: &E) {
        if let Some(damage) = error.copy_if_damage() {
            let mut findings = self.0.lock();
            findings.first.get_or_insert(damage);
            findings.count += 1;
        }
    }

    /// Returns the first damage that was noted, unless it has been cleared.
    pub fn get(&self) -> Option<E> {
        self.0.lock().first.as_ref().and_then(E::copy_if_damage)
    }

    /// Returns how often damage was noted since the replica was opened.
    pub fn count(&self) -> u64 {
        self.0.lock().count
    }

    /// Forgets the damage, unless new damage was noted since [`Self::count`] returned `count`. A scrub that found
    /// nothing calls this. The condition is needed because a reader may have found damage in data that the scrub had
    /// already checked.
    pub fn clear_unless_noted_since(&self, count: u64) {
        let mut findings = self.0.lock();
        if findings.count == count {
            findings.first = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A negative number stands for damage.
    impl MayBeDamage for i32 {
        fn copy_if_damage(&self) -> Option<i32> {
            self.is_negative().then_some(*self)
        }
    }

    #[test]
    fn the_first_damage_stays_until_a_scrub_ends_without_a_new_finding() {
        let note = DamageNote::default();
        note.note(&1);
        assert_eq!(note.get(), None);

        note.note(&-1);
        let before_scrub = note.count();
        note.note(&-2);
        note.clear_unless_noted_since(before_scrub);
        assert_eq!(note.get(), Some(-1));

        note.clear_unless_noted_since(note.count());
        assert_eq!(note.get(), None);
    }
}
