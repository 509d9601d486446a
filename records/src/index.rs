//! The index of a block: sorted pairs of a hash and a row group. A lookup returns the row groups that may match, which
//! then have to be read to find the actual matches.
//!
//! The first bits of a hash select its bucket, and a table of fixed-width pointers says where each bucket is. So a
//! lookup takes two small reads, and no part of the index stays in memory.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use quorate_attribute::{Comparison, Test, Value};
use quorate_packing::ints::{self, IntsEncoder};
use quorate_series::varint::{Reader, put_u64};

use crate::error::{Result, StoreError};
use crate::field::{ATTRIBUTE, FieldLocation, FieldRef, Filter, STREAM};
use crate::files::{NewFile, OpenFile};
use crate::keys::{FieldKeys, HASH_BITS, Lookup, run_keys};
use crate::page::{CHECKSUM_BYTES, seal, unseal, whole};
use crate::signal::Signal;
use crate::table::Table;
use crate::text::{self, Texts};
use crate::values::walk_attribute;

/// The average bucket has at least this many pairs, and fewer than twice as many, unless the index is small or has many
/// duplicates.
const BUCKET_PAIRS: u64 = 512;
/// The size of a pointer to a bucket: an offset, a length and a checksum.
const POINTER_BYTES: usize = 8 + 4 + CHECKSUM_BYTES;
const MALFORMED_PAGE: &str = "a page of its index is malformed, or its checksum is wrong";

/// The hash of an index key, and the number of a row group that has this key.
pub(crate) type Pair = (u32, u32);

/// Returns the index keys of a table and of its texts, possibly with duplicates.
pub(crate) fn keys_of(table: &Table, texts: Option<Texts<'_>>) -> Result<Vec<u32>> {
    let signal = table.signal;
    let mut keys: Vec<u32> = table.runs()?.iter().flat_map(|run| run_keys(run.key)).collect();
    for property in 0..signal.shape_column() {
        for item in table.property(property)?.items() {
            table.intact(signal.walk(property, item, |field, value| match property {
                STREAM => FieldKeys::of(field).put(value, &mut keys),
                _ => signal.items.put_keys(field, value, &mut keys),
            }))?;
        }
    }
    for attribute in 0..table.attributes() {
        let number = ATTRIBUTE;
        let key = table.key(attribute);
        let of_field = FieldKeys::of(FieldRef { number, key });
        keys.push(of_field.exists());
        for item in table.attribute(attribute)?.items() {
            table.intact(walk_attribute(item, |value| keys.extend(of_field.value(value))))?;
        }
    }
    if let Some(texts) = texts {
        text::put_keys(texts, &mut keys);
    }
    Ok(keys)
}

/// Translates `filter` into a condition on the keys from [`keys_of`]. Every row group that has a matching record
/// satisfies the condition.
pub(crate) fn lookup_of(signal: &Signal, filter: &Filter) -> Lookup {
    let each = |filters: &[Filter]| filters.iter().map(|filter| lookup_of(signal, filter)).collect();
    match filter {
        Filter::All(filters) => Lookup::All(each(filters)),
        Filter::Any(filters) => Lookup::Any(each(filters)),
        Filter::Test(field, test) => match (field.location, test) {
            (FieldLocation::Property(STREAM) | FieldLocation::Attribute, _) => {
                FieldKeys::of(field.borrowed()).lookup(test)
            }
            (FieldLocation::Property(_), _) => signal.items.lookup(field.borrowed(), test),
            (FieldLocation::Text, _) => text::lookup(test),
            (FieldLocation::RunKey, Test::Compare(Comparison::Equal, Value::Text(digits))) => {
                u128::from_str_radix(digits, 16).map_or(Lookup::Any(Vec::new()), lookup_of_run)
            }
            _ => Lookup::All(Vec::new()),
        },
        Filter::Not(_) => Lookup::All(Vec::new()),
    }
}

pub(crate) fn lookup_of_run(key: u128) -> Lookup {
    Lookup::All(run_keys(key).map(Lookup::Key).into())
}

/// Where the index of a block is.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Index {
    pointers_offset: u64,
    bucket_bits: u32,
    pub(crate) row_groups: u32,
    pairs: u64,
}

impl Index {
    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        for number in [
            self.pointers_offset,
            self.bucket_bits.into(),
            self.row_groups.into(),
            self.pairs,
        ] {
            put_u64(out, number);
        }
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Option<Index> {
        Some(Index {
            pointers_offset: reader.varint()?,
            bucket_bits: u32::try_from(reader.varint()?)
                .ok()
                .filter(|bits| *bits <= HASH_BITS)?,
            row_groups: u32::try_from(reader.varint()?)
                .ok()
                .filter(|row_groups| *row_groups > 0)?,
            pairs: reader.varint()?,
        })
    }

    fn bucket_of(&self, hash: u32) -> u32 {
        hash >> (HASH_BITS - self.bucket_bits)
    }

    fn pointer_offset(&self, bucket: u32) -> u64 {
        self.pointers_offset
            .saturating_add(u64::from(bucket) * POINTER_BYTES as u64)
    }

    /// Where the pointer to the bucket of a key is in the file.
    pub(crate) fn pointer_of_key(&self, hash: u32) -> Range<u64> {
        let offset = self.pointer_offset(self.bucket_of(hash));
        offset..offset.saturating_add(POINTER_BYTES as u64)
    }

    /// Reads the pointer to the bucket of a key, and returns where the bucket is in the file.
    pub(crate) fn bucket_of_key(&self, file: &OpenFile, hash: u32) -> Result<Range<u64>> {
        let (offset, length) = self.pointer(file, self.bucket_of(hash))?;
        Ok(offset..offset.saturating_add(length.into()))
    }

    /// The offset and the length of a bucket.
    fn pointer(&self, file: &OpenFile, bucket: u32) -> Result<(u64, u32)> {
        let at = self.pointer_offset(bucket);
        let pointer = |reader: &mut Reader<'_>| {
            Some((
                u64::from_le_bytes(reader.array()?),
                u32::from_le_bytes(reader.array()?),
            ))
        };
        let pointer = unseal(&file.read(at, POINTER_BYTES)?).and_then(|bytes| whole(bytes, pointer));
        pointer.ok_or_else(|| file.damaged(MALFORMED_PAGE))
    }

    /// Reads the pairs of a bucket. Each is encoded as `hash * row_groups + row_group`.
    fn bucket(&self, file: &OpenFile, bucket: u32) -> Result<Vec<u64>> {
        let (offset, length) = self.pointer(file, bucket)?;
        let pairs = |reader: &mut Reader<'_>| {
            let count = reader.varint().filter(|count| *count <= self.pairs)?;
            let mut pairs = Vec::new();
            ints::decode_column(reader, count as usize, &mut pairs, |pair| pair as u64)?;
            Some(pairs)
        };
        let pairs = unseal(&file.read(offset, length as usize)?).and_then(|bytes| whole(bytes, pairs));
        pairs.ok_or_else(|| file.damaged(MALFORMED_PAGE))
    }

    pub(crate) fn row_groups_with(&self, file: &OpenFile, hash: u32) -> Result<Vec<u32>> {
        let first = u64::from(hash) * u64::from(self.row_groups);
        let row_groups = u64::from(self.row_groups);
        let pairs = self.bucket(file, self.bucket_of(hash))?.into_iter();
        Ok(pairs
            .filter_map(|pair| {
                Some(
                    pair.checked_sub(first)
                        .filter(|row_group| *row_group < row_groups)? as u32,
                )
            })
            .collect())
    }

    /// Returns the row groups whose keys satisfy a lookup, in ascending order.
    pub(crate) fn row_groups_for(&self, file: &OpenFile, lookup: &Lookup) -> Result<Vec<u32>> {
        Ok(self
            .narrowed(file, lookup)?
            .unwrap_or_else(|| (0..self.row_groups).collect()))
    }

    /// Returns the row groups that satisfy a lookup, or `None` if the lookup rules out none.
    fn narrowed(&self, file: &OpenFile, lookup: &Lookup) -> Result<Option<Vec<u32>>> {
        match lookup {
            Lookup::Key(key) => self.row_groups_with(file, *key).map(Some),
            Lookup::Id(_, lookup) => self.narrowed(file, lookup),
            Lookup::All(lookups) => {
                let mut all: Option<Vec<u32>> = None;
                for lookup in lookups {
                    match (&mut all, self.narrowed(file, lookup)?) {
                        (Some(all), Some(row_groups)) => intersect(all, &row_groups),
                        (None, row_groups) => all = row_groups,
                        (Some(_), None) => {}
                    }
                    if all.as_ref().is_some_and(Vec::is_empty) {
                        break;
                    }
                }
                Ok(all)
            }
            Lookup::Any(lookups) => {
                let mut any = Vec::new();
                for lookup in lookups {
                    let Some(row_groups) = self.narrowed(file, lookup)? else {
                        return Ok(None);
                    };
                    any.extend(row_groups);
                    any.sort_unstable();
                    any.dedup();
                }
                Ok(Some(any))
            }
        }
    }
}

pub(crate) fn intersect(row_groups: &mut Vec<u32>, others: &[u32]) {
    row_groups.retain(|row_group| others.binary_search(row_group).is_ok());
}

/// The index of a block that is being compacted. It is read bucket by bucket.
pub(crate) struct Inherited {
    file: Arc<OpenFile>,
    index: Index,
    /// For each old row group, the number of the new row group that inherits its keys, or `None` if its keys are
    /// dropped.
    pub(crate) new_row_groups: Vec<Option<u32>>,
    next_bucket: u32,
    pairs: VecDeque<Pair>,
}

impl Inherited {
    pub(crate) fn new(file: Arc<OpenFile>, index: Index) -> Inherited {
        Inherited {
            file,
            index,
            new_row_groups: vec![None; index.row_groups as usize],
            next_bucket: 0,
            pairs: VecDeque::new(),
        }
    }

    fn take_through(&mut self, last_hash: u32, out: &mut Vec<Pair>) -> Result<()> {
        let row_groups = u64::from(self.index.row_groups);
        while self.next_bucket <= self.index.bucket_of(last_hash) {
            for pair in self.index.bucket(&self.file, self.next_bucket)? {
                let row_group = self.new_row_groups[(pair % row_groups) as usize];
                self.pairs
                    .extend(row_group.map(|row_group| ((pair / row_groups) as u32, row_group)));
            }
            self.next_bucket += 1;
        }
        let count = self.pairs.partition_point(|(hash, _)| *hash <= last_hash);
        out.extend(self.pairs.drain(..count));
        Ok(())
    }
}

/// Writes the index of a block with `row_groups` row groups.
pub(crate) fn write_index(
    out: &mut NewFile,
    row_groups: u32,
    mut pairs: Vec<Pair>,
    mut inherited: Vec<Inherited>,
    stop: &dyn Fn() -> bool,
) -> Result<Index> {
    pairs.sort_unstable();
    let at_most = pairs.len() as u64 + inherited.iter().map(|old| old.index.pairs).sum::<u64>();
    let bucket_bits = (at_most / BUCKET_PAIRS).max(1).ilog2().min(HASH_BITS);
    let mut pairs = &pairs[..];
    let mut written = 0;
    let mut pointers = Vec::new();
    let mut encoder = IntsEncoder::new();
    for bucket in 1..=1u32 << bucket_bits {
        StoreError::unless(stop)?;
        let last_hash = (bucket << (HASH_BITS - bucket_bits)) - 1;
        let (own, later) = pairs.split_at(pairs.partition_point(|(hash, _)| *hash <= last_hash));
        let mut own = own.to_vec();
        pairs = later;
        inherited
            .iter_mut()
            .try_for_each(|old| old.take_through(last_hash, &mut own))?;
        let number = |(hash, row_group): Pair| i64::from(hash) * i64::from(row_groups) + i64::from(row_group);
        let mut numbers: Vec<i64> = own.into_iter().map(number).collect();
        numbers.sort_unstable();
        numbers.dedup();
        written += numbers.len() as u64;
        let mut page = Vec::new();
        put_u64(&mut page, numbers.len() as u64);
        encoder.encode(&numbers, &mut page);
        let page = seal(page);
        pointers.extend(seal(
            [&out.bytes.to_le_bytes()[..], &(page.len() as u32).to_le_bytes()].concat(),
        ));
        out.write(&page)?;
    }
    let pointers_offset = out.bytes;
    out.write(&pointers)?;
    Ok(Index {
        pointers_offset,
        bucket_bits,
        row_groups,
        pairs: written,
    })
}
