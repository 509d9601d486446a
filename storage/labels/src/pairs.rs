//! The label pairs of one tenant. Each pair is stored once, and a series refers to its pairs by number.
//!
//! A pair is stored in the encoding that it has within the canonical bytes of a label set (`labels.rs`). So the
//! canonical bytes of a series are the concatenated bytes of its pairs, and comparing them needs no allocation.

use std::cmp::Ordering;

use hashbrown::{HashMap, HashTable};
use quorate_series::varint::Reader;
use xxhash_rust::xxh3::xxh3_64;

/// The number of a pair. Numbers are assigned in order of first use.
pub(crate) type PairId = u32;
/// The number of a label name. Numbers are assigned in order of first use.
pub(crate) type NameId = u32;

/// The number of consecutive pairs that share a base offset in `Pairs::blocks`. A pair has at most 1 MiB, so offsets
/// from that base always fit into 32 bits.
const BLOCK_PAIRS: usize = 1024;
/// The maximum number of entries in one block of a `Sorted` list. A full block is split.
const BLOCK_MAX: usize = 512;

#[derive(Debug)]
struct Pair {
    /// The offset at which the pair's bytes end, relative to the start of its block. They begin where the previous pair
    /// ends.
    end: u32,
    hash: u32,
    name: NameId,
}

#[derive(Debug)]
struct Name {
    text: Box<str>,
    values: Sorted,
}

/// The pairs of a tenant. They can be looked up by their bytes, or listed for one name in order of their values.
#[derive(Debug, Default)]
pub struct Pairs {
    bytes: Vec<u8>,
    /// Where the bytes of each block of pairs begin.
    blocks: Vec<usize>,
    pairs: Vec<Pair>,
    by_hash: HashTable<PairId>,
    names: Vec<Name>,
    by_name: HashMap<Box<str>, NameId>,
}

impl Pairs {
    pub(crate) fn len(&self) -> usize {
        self.pairs.len()
    }

    /// The canonical bytes of a pair.
    #[inline]
    pub fn bytes(&self, pair: PairId) -> &[u8] {
        let at = pair as usize;
        let block = self.blocks[at / BLOCK_PAIRS];
        let start = match at % BLOCK_PAIRS {
            0 => 0,
            _ => self.pairs[at - 1].end,
        };
        &self.bytes[block + start as usize..block + self.pairs[at].end as usize]
    }

    #[inline]
    pub(crate) fn name_of(&self, pair: PairId) -> NameId {
        self.pairs[pair as usize].name
    }

    /// The value of a pair.
    #[inline]
    pub fn value(&self, pair: PairId) -> &str {
        std::str::from_utf8(self.value_bytes(pair)).unwrap_or_default()
    }

    #[inline]
    fn value_bytes(&self, pair: PairId) -> &[u8] {
        let mut reader = Reader::new(self.bytes(pair));
        let value = reader.bytes().and_then(|_| reader.bytes());
        value.unwrap_or_default()
    }

    /// Compares two pairs in the order of label sets: by name, then by value.
    pub fn compare(&self, a: PairId, b: PairId) -> Ordering {
        let name = self.name_of(a);
        let other = self.name_of(b);
        if name == other {
            self.value_bytes(a).cmp(self.value_bytes(b))
        } else {
            self.names[name as usize]
                .text
                .cmp(&self.names[other as usize].text)
        }
    }

    pub(crate) fn find_name(&self, name: &str) -> Option<NameId> {
        self.by_name.get(name).copied()
    }

    /// All names in order of first use.
    pub fn names(&self) -> impl Iterator<Item = (NameId, &str)> {
        self.names
            .iter()
            .enumerate()
            .map(|(id, name)| (id as NameId, &*name.text))
    }

    /// How many values a name has.
    pub(crate) fn values_len(&self, name: NameId) -> usize {
        self.names[name as usize].values.len
    }

    /// The pairs of a name in order of their values.
    pub fn values(&self, name: NameId) -> impl Iterator<Item = PairId> + '_ {
        self.names[name as usize].values.blocks.iter().flatten().copied()
    }

    /// The pairs of a name whose values start with `prefix`, in order of their values.
    pub(crate) fn with_prefix<'a>(
        &'a self,
        name: NameId,
        prefix: &'a str,
    ) -> impl Iterator<Item = PairId> + 'a {
        let blocks = &self.names[name as usize].values.blocks;
        let before = |pair: &PairId| self.value(*pair) < prefix;
        let first = blocks.partition_point(|block| block.last().is_some_and(before));
        let skip = blocks.get(first).map_or(0, |block| block.partition_point(before));
        blocks[first..]
            .iter()
            .flatten()
            .skip(skip)
            .copied()
            .take_while(move |pair| self.value(*pair).starts_with(prefix))
    }

    /// The pair of a name and a value.
    pub fn find(&self, name: &str, value: &str) -> Option<PairId> {
        let mut bytes = Vec::with_capacity(name.len() + value.len() + 8);
        quorate_series::varint::put_bytes(&mut bytes, name.as_bytes());
        quorate_series::varint::put_bytes(&mut bytes, value.as_bytes());
        self.find_bytes(&bytes, hash(&bytes))
    }

    #[inline]
    fn find_bytes(&self, bytes: &[u8], hash: u32) -> Option<PairId> {
        let same = |pair: &PairId| self.pairs[*pair as usize].hash == hash && self.bytes(*pair) == bytes;
        self.by_hash.find(spread(hash), same).copied()
    }

    /// Returns the number of a pair, and adds the pair if it is new. The caller must have checked its canonical `bytes`
    /// and its `name`. Returns `None` if there are too many pairs.
    #[inline]
    pub fn intern(&mut self, bytes: &[u8], name: &[u8]) -> Option<PairId> {
        let hash = hash(bytes);
        match self.find_bytes(bytes, hash) {
            Some(pair) => Some(pair),
            None => self.add(bytes, hash, name),
        }
    }

    fn add(&mut self, bytes: &[u8], hash: u32, name: &[u8]) -> Option<PairId> {
        let pair = PairId::try_from(self.pairs.len()).ok()?;
        if self.pairs.len().is_multiple_of(BLOCK_PAIRS) {
            self.blocks.push(self.bytes.len());
        }
        let block = self.blocks.last().copied().unwrap_or_default();
        let end = u32::try_from(self.bytes.len() + bytes.len() - block).ok()?;
        let name = std::str::from_utf8(name).ok()?;
        let name = match self.by_name.get(name) {
            Some(name) => *name,
            None => self.add_name(name)?,
        };
        self.bytes.extend_from_slice(bytes);
        self.pairs.push(Pair { end, hash, name });
        let pairs = &self.pairs;
        self.by_hash
            .insert_unique(spread(hash), pair, |pair| spread(pairs[*pair as usize].hash));
        let mut values = std::mem::take(&mut self.names[name as usize].values);
        values.insert(pair, |other| self.value_bytes(other) < self.value_bytes(pair));
        self.names[name as usize].values = values;
        Some(pair)
    }

    fn add_name(&mut self, name: &str) -> Option<NameId> {
        let id = NameId::try_from(self.names.len()).ok()?;
        self.by_name.insert(name.into(), id);
        self.names.push(Name {
            text: name.into(),
            values: Sorted::default(),
        });
        Some(id)
    }

    /// Returns the approximate memory of the pairs and their lookup tables, in bytes.
    pub fn memory_bytes(&self) -> u64 {
        let lists: usize = self.names.iter().map(|name| name.values.memory_bytes()).sum();
        let fixed = self.bytes.capacity()
            + self.pairs.capacity() * size_of::<Pair>()
            + self.by_hash.capacity() * (size_of::<PairId>() + 1)
            + self.names.capacity() * (size_of::<Name>() + 64);
        (fixed + lists) as u64
    }
}

/// A sorted list of pair numbers, in an order that the caller defines. It is split into blocks, so that an insertion
/// moves few entries.
#[derive(Debug, Default)]
struct Sorted {
    /// The blocks, none of which is empty.
    blocks: Vec<Vec<PairId>>,
    len: usize,
}

impl Sorted {
    /// Inserts `pair` after all entries for which `before` returns true.
    fn insert(&mut self, pair: PairId, before: impl Fn(PairId) -> bool) {
        self.len += 1;
        let at = self
            .blocks
            .partition_point(|block| block.last().is_some_and(|last| before(*last)))
            .min(self.blocks.len().saturating_sub(1));
        let Some(block) = self.blocks.get_mut(at) else {
            self.blocks.push(vec![pair]);
            return;
        };
        let position = block.partition_point(|other| before(*other));
        if block.len() < BLOCK_MAX {
            block.insert(position, pair);
            return;
        }
        if position == block.len() {
            // Values often arrive in ascending order, so start a new block and leave the full one full.
            self.blocks.insert(at + 1, vec![pair]);
            return;
        }
        let mut upper = block.split_off(BLOCK_MAX / 2);
        match position.checked_sub(block.len()) {
            Some(position) => upper.insert(position, pair),
            None => block.insert(position, pair),
        }
        self.blocks.insert(at + 1, upper);
    }

    fn memory_bytes(&self) -> usize {
        self.blocks
            .iter()
            .map(|block| block.capacity() * size_of::<PairId>() + size_of::<Vec<PairId>>())
            .sum()
    }
}

#[inline]
fn hash(bytes: &[u8]) -> u32 {
    xxh3_64(bytes) as u32
}

/// Spreads a 32-bit hash over all 64 bits, as the hash table needs.
#[inline]
fn spread(hash: u32) -> u64 {
    u64::from(hash).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use quorate_series::varint::put_bytes;
    use std::collections::{BTreeMap, BTreeSet};

    fn bytes_of(name: &str, value: &str) -> Vec<u8> {
        let mut bytes = Vec::new();
        put_bytes(&mut bytes, name.as_bytes());
        put_bytes(&mut bytes, value.as_bytes());
        bytes
    }

    proptest! {
        #[test]
        fn behaves_like_sorted_maps(
            added in proptest::collection::vec(("[a-c]", "[a-d]{1,4}|\\PC{1,3}"), 0..200),
            prefix in "[a-d]{0,2}",
        ) {
            let mut pairs = Pairs::default();
            let mut numbers: BTreeMap<(String, String), PairId> = BTreeMap::new();
            for (name, value) in &added {
                let next = numbers.len() as PairId;
                let number = *numbers.entry((name.clone(), value.clone())).or_insert(next);
                prop_assert_eq!(pairs.intern(&bytes_of(name, value), name.as_bytes()), Some(number));
            }
            prop_assert_eq!(pairs.len(), numbers.len());
            for ((name, value), number) in &numbers {
                prop_assert_eq!(pairs.find(name, value), Some(*number));
                prop_assert_eq!(pairs.bytes(*number), bytes_of(name, value));
                prop_assert_eq!(pairs.value(*number), value);
                prop_assert_eq!(Some(pairs.name_of(*number)), pairs.find_name(name));
            }
            prop_assert_eq!(pairs.find("a", "no such value"), None);
            for (id, name) in pairs.names() {
                let expected: Vec<PairId> =
                    numbers.iter().filter(|((n, _), _)| n == name).map(|(_, number)| *number).collect();
                prop_assert_eq!(pairs.values_len(id), expected.len());
                prop_assert_eq!(pairs.values(id).collect::<Vec<_>>(), expected.clone());
                let with: Vec<PairId> =
                    expected.into_iter().filter(|pair| pairs.value(*pair).starts_with(&prefix)).collect();
                prop_assert_eq!(pairs.with_prefix(id, &prefix).collect::<Vec<_>>(), with);
            }
        }
    }

    #[test]
    fn many_values_stay_sorted() {
        let mut pairs = Pairs::default();
        let mut expected = BTreeSet::new();
        for i in 0..5_000u64 {
            let value = format!("{:05}", i.wrapping_mul(0x9e37_79b9) % 20_011);
            pairs.intern(&bytes_of("n", &value), b"n").unwrap();
            expected.insert(value);
        }
        for i in 20_100..22_000 {
            let value = format!("{i}");
            pairs.intern(&bytes_of("n", &value), b"n").unwrap();
            expected.insert(value);
        }
        let values: Vec<&str> = pairs.values(0).map(|pair| pairs.value(pair)).collect();
        assert!(values.iter().copied().eq(expected.iter().map(String::as_str)));
        let with: Vec<&str> = pairs.with_prefix(0, "21").map(|pair| pairs.value(pair)).collect();
        assert!(with.iter().all(|value| value.starts_with("21")) && with.len() > 900);
    }
}
