//! The staging row of a replica, which records the rows of samples that the replica has kept from an interrupted
//! snapshot.
//!
//! `"QSS" version fields crc32c`. Staged blocks have numbers from a reserved range that no meta row lists. The staging
//! row is not trusted: before an install uses the rows that it describes, they are read and compared with their
//! digests.

use std::collections::BTreeMap;

use quorate_series::varint::{Reader, put_bytes, put_u64};
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use crate::disk::block::Block;
use crate::disk::flushed::{RowRange, cf};
use crate::disk::rows::{CF_CHUNKS, CF_SHARD_META, Db, ReplicaKey, synced};
use crate::error::StorageError;
use crate::frame::{seal, unseal};

const MAGIC: [u8; 3] = *b"QSS";
const VERSION: u8 = 1;
/// How many block numbers are reserved for the attempts to receive a snapshot.
pub(crate) const RESERVED_NUMBERS: u64 = 1 << 24;

/// Identifies the first rows of a block by their content, regardless of the block number and replica in their keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Digest {
    pub(crate) rows: u64,
    /// The total length of the rows' values, and of their keys without the block's prefix.
    pub(crate) bytes: u64,
    hash: u128,
}

impl Digest {
    /// Adds the next row. `tail` is its key within the block. The hashes are chained, so that a stored digest can be
    /// continued.
    pub(crate) fn add(&mut self, tail: &[u8], value: &[u8]) {
        let hashes = [self.hash, xxh3_128(tail), xxh3_128(value)].map(u128::to_le_bytes);
        self.hash = xxh3_128(hashes.as_flattened());
        self.rows += 1;
        self.bytes += (tail.len() + value.len()) as u64;
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        put_u64(out, self.rows);
        put_u64(out, self.bytes);
        out.extend_from_slice(&self.hash.to_le_bytes());
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        Some(Self {
            rows: reader.varint()?,
            bytes: reader.varint()?,
            hash: u128::from_le_bytes(reader.array()?),
        })
    }
}

/// Returns a hash of a block's times and counts. Blocks with different fingerprints can't be equal, so their rows
/// needn't be read and compared.
pub(crate) fn fingerprint(block: &Block) -> u64 {
    let fields = [
        block.min_ms as u64,
        block.max_ms as u64,
        block.row_groups,
        block.histogram_row_groups,
        block.time_rows,
        block.columns,
        block.samples,
        block.histograms,
        block.bytes,
    ];
    xxh3_64(fields.map(u64::to_le_bytes).as_flattened())
}

/// The rows that were received of one block: its first rows, or all of them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct StagedBlock {
    /// The [`fingerprint`] of the whole block.
    pub(crate) fingerprint: u64,
    pub(crate) digest: Digest,
    /// The key of the last row, within the block.
    pub(crate) last: Vec<u8>,
}

/// The content of the staging row.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Staged {
    /// The first of the reserved block numbers.
    pub(crate) first: u64,
    /// The log index of the snapshot that was received last.
    pub(crate) index: u64,
    /// The staged blocks, keyed by their block number minus `first`.
    pub(crate) blocks: BTreeMap<u64, StagedBlock>,
}

impl Staged {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = MAGIC.to_vec();
        out.push(VERSION);
        for number in [self.first, self.index, self.blocks.len() as u64] {
            put_u64(&mut out, number);
        }
        for (offset, block) in &self.blocks {
            put_u64(&mut out, *offset);
            out.extend_from_slice(&block.fingerprint.to_le_bytes());
            block.digest.encode(&mut out);
            put_bytes(&mut out, &block.last);
        }
        seal(&mut out);
        out
    }

    /// `None` if the bytes are damaged or of another version.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut reader = Reader::new(unseal(bytes).ok()?);
        if (reader.array(), reader.u8()) != (Some(MAGIC), Some(VERSION)) {
            return None;
        }
        let first = reader.varint().filter(|first| *first < u64::MAX / 2)?;
        let index = reader.varint()?;
        let mut blocks = BTreeMap::new();
        for _ in 0..reader.varint()? {
            let offset = reader.varint().filter(|offset| *offset < RESERVED_NUMBERS)?;
            let block = StagedBlock {
                fingerprint: u64::from_le_bytes(reader.array()?),
                digest: Digest::decode(&mut reader)?,
                last: reader.bytes()?.to_vec(),
            };
            blocks.insert(offset, block);
        }
        reader.is_empty().then_some(Self { first, index, blocks })
    }

    /// Reads the staging row of a replica. A damaged row counts as missing, because the staged samples can be sent
    /// again.
    pub(crate) fn load(db: &Db, key: ReplicaKey) -> Result<Option<Self>, StorageError> {
        let row = db
            .get_cf(&cf(db, key.shard, CF_SHARD_META)?, key.staging())
            .map_err(StorageError::rocks(key.shard, "reading the staging row"))?;
        let staged = row.as_deref().and_then(Self::decode);
        if row.is_some() && staged.is_none() {
            let ReplicaKey { shard, replica } = key;
            tracing::warn!(
                shard,
                replica,
                "the staging row is damaged; a snapshot starts from its beginning"
            );
        }
        Ok(staged)
    }

    /// Writes the staging row, which is durable on return.
    pub(crate) fn store(&self, db: &Db, key: ReplicaKey) -> Result<(), StorageError> {
        let family = cf(db, key.shard, CF_SHARD_META)?;
        db.put_cf_opt(&family, key.staging(), self.encode(), &synced())
            .map_err(StorageError::rocks(key.shard, "writing the staging row"))
    }

    /// The first block number after the reserved ones.
    pub(crate) fn end(&self) -> u64 {
        self.first + RESERVED_NUMBERS
    }

    /// Returns the range of the rows of all reserved block numbers.
    pub(crate) fn reserved(&self, key: ReplicaKey) -> RowRange {
        RowRange {
            cf: CF_CHUNKS,
            from: key.block(self.first),
            to: key.block(self.end()),
        }
    }

    /// Returns the ranges of the rows that the staging row describes, ascending. After a crash, a block may have more
    /// rows than these.
    pub(crate) fn ranges(&self, key: ReplicaKey) -> impl Iterator<Item = RowRange> {
        self.blocks.iter().map(move |(offset, staged)| {
            let from = key.block(self.first + offset);
            RowRange {
                cf: CF_CHUNKS,
                to: [from.as_slice(), &staged.last, &[0]].concat(),
                from,
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::disk::block::Level;

    fn digest(rows: &[(&str, &str)]) -> Digest {
        let mut digest = Digest::default();
        for (tail, value) in rows {
            digest.add(tail.as_bytes(), value.as_bytes());
        }
        digest
    }

    fn staged() -> Staged {
        let block = Block {
            min_ms: 1_700_000_000_000,
            max_ms: 1_700_000_900_000,
            row_groups: 2,
            histogram_row_groups: 1,
            time_rows: 3,
            columns: 10,
            samples: 600,
            histograms: 60,
            bytes: 1234,
            ..Block::empty(7, Level::Hours)
        };
        let block = StagedBlock {
            fingerprint: fingerprint(&block),
            digest: digest(&[("S1", "one"), ("S2", "two")]),
            last: b"S2".to_vec(),
        };
        Staged {
            first: 9,
            index: 300,
            blocks: [(15, block.clone()), (31, block)].into(),
        }
    }

    #[test]
    fn the_row_and_its_hashes_are_stable() {
        crate::golden::check("staging_row_v1", &staged().encode());
        assert_eq!(Staged::decode(&staged().encode()), Some(staged()));
    }

    #[test]
    fn a_digest_depends_on_keys_values_and_order() {
        let original = digest(&[("a", "bc"), ("d", "e")]);
        for other in [
            [("d", "e"), ("a", "bc")],
            [("ab", "c"), ("d", "e")],
            [("x", "bc"), ("d", "e")],
            [("a", "bx"), ("d", "e")],
        ] {
            assert_ne!(digest(&other), original, "{other:?}");
        }
    }

    proptest! {
        #[test]
        fn damage_is_noticed_and_never_panics(at: prop::sample::Index, flipped in 1u8..) {
            let mut bytes = staged().encode();
            *at.get_mut(&mut bytes) ^= flipped;
            prop_assert_eq!(Staged::decode(&bytes), None);
            // Repeat the test with a valid checksum, so that the damage reaches the decoder.
            bytes.truncate(bytes.len() - 4);
            seal(&mut bytes);
            let _ = Staged::decode(&bytes);
        }
    }
}
