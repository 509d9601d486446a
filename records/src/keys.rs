//! The keys of the index, which are hashes of 24 bits.

use quorate_attribute::{Comparison, Test, ValueRef};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::field::FieldRef;

pub(crate) const HASH_BITS: u32 = 24;

/// A condition on index keys. A row group can have records that pass a filter only if the row group's keys satisfy the
/// filter's lookup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Lookup {
    /// The row group has this key.
    Key(u32),
    /// All of these hold. The empty list rules out no row group.
    All(Vec<Lookup>),
    /// At least one of these holds.
    Any(Vec<Lookup>),
    /// The inner lookup holds, and some text has an id of at least this many bytes. The length is checked only for
    /// archived blocks, because only they record the length of their longest id.
    Id(usize, Box<Lookup>),
}

fn short(hash: u64) -> u32 {
    (hash >> (64 - HASH_BITS)) as u32
}

/// Makes the keys of one field.
#[derive(Debug, Clone, Copy)]
pub struct FieldKeys(u64);

impl FieldKeys {
    /// Returns the `FieldKeys` that makes the keys of `field`.
    #[inline]
    pub fn of(field: FieldRef<'_>) -> FieldKeys {
        FieldKeys(xxh3_64_with_seed(field.key.as_bytes(), field.number.into()))
    }

    /// The key that says that the field exists.
    #[inline]
    pub fn exists(self) -> u32 {
        short(self.0)
    }

    /// The key of a text, or of a piece of one.
    #[inline]
    pub fn text(self, text: &[u8]) -> u32 {
        short(xxh3_64_with_seed(text, self.0))
    }

    /// Returns the key of a value, or `None` for `ValueRef::Other`, which never compares equal to anything. Equal
    /// values must have the same key, so integers are hashed as floats.
    #[inline]
    pub fn value(self, value: ValueRef<'_>) -> Option<u32> {
        // Adding 0.0 turns -0 into 0, so that both get the same key.
        let number = |number: f64| short(xxh3_64_with_seed(&(number + 0.0).to_le_bytes(), self.0 ^ 1));
        Some(match value {
            ValueRef::Text(text) => self.text(text.as_bytes()),
            ValueRef::Int(value) => number(value as f64),
            ValueRef::Float(value) => number(value),
            ValueRef::Bool(value) => short(xxh3_64_with_seed(&[value.into()], self.0 ^ 2)),
            ValueRef::Other => return None,
        })
    }

    /// Adds the two usual keys of a value: one that says that its field exists, and one for the value itself.
    #[inline]
    pub fn put(self, value: ValueRef<'_>, keys: &mut Vec<u32>) {
        keys.push(self.exists());
        keys.extend(self.value(value));
    }

    /// Returns the lookup that a test implies for the keys that [`FieldKeys::put`] adds.
    pub fn lookup(self, test: &Test) -> Lookup {
        match test {
            Test::Compare(Comparison::Equal, value) => self
                .value(value.into())
                .map_or(Lookup::Any(Vec::new()), Lookup::Key),
            _ => Lookup::Key(self.exists()),
        }
    }
}

/// Returns the index keys of a run. There are two, because a run is looked up in all blocks, and one key would give too
/// many false positives.
pub(crate) fn run_keys(run_key: u128) -> [u32; 2] {
    [0, 1].map(|seed| short(xxh3_64_with_seed(&run_key.to_be_bytes(), seed)))
}

impl Lookup {
    /// Whether every table satisfies the lookup, whatever its keys.
    pub(crate) fn is_always_true(&self) -> bool {
        match self {
            Lookup::Key(_) => false,
            Lookup::All(lookups) => lookups.iter().all(Lookup::is_always_true),
            Lookup::Any(lookups) => lookups.iter().any(Lookup::is_always_true),
            Lookup::Id(_, lookup) => lookup.is_always_true(),
        }
    }

    /// Whether the lookup searches for an id. Few blocks contain any given id.
    pub(crate) fn has_id(&self) -> bool {
        match self {
            Lookup::Key(_) => false,
            Lookup::All(lookups) | Lookup::Any(lookups) => lookups.iter().any(Lookup::has_id),
            Lookup::Id(..) => true,
        }
    }
}
