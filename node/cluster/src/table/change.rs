//! Changes of rows, as they are stored in the log.
//!
//! A change that is too large for one entry is *staged*: it is compressed and cut into parts. Each part is stored as a
//! row of its own, so that flushes and snapshots carry it. The entry with the last part unpacks them all, so the change
//! is applied as a whole or not at all.

use std::collections::BTreeMap;
use std::fmt;

use bytes::Bytes;
use serde::de::Visitor;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::framed;

/// Values by key.
pub type Rows = BTreeMap<Bytes, Bytes>;

const MAGIC: &[u8; 4] = b"QWCH";
const PLAIN: u8 = 1;
/// The format version of a change that unpacks staged changes. It is written from format level 6 on.
const UNPACKING: u8 = 2;
/// The prefix of the keys of staged parts. No other key of a table may begin with it.
pub const STAGED: &[u8] = &[0];

/// A key with its new value. A row without a value deletes the key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    /// The key.
    pub key: Blob,
    /// The new value.
    pub value: Option<Blob>,
}

impl Row {
    /// A row that sets `key` to `value`, or deletes it.
    pub fn new(key: impl Into<Bytes>, value: Option<Bytes>) -> Row {
        Row {
            key: Blob(key.into()),
            value: value.map(Blob),
        }
    }

    /// Returns an upper bound of the bytes that the row takes in an entry.
    pub fn bytes(&self) -> usize {
        const LENGTHS: usize = 11;
        LENGTHS + self.key.0.len() + self.value.as_ref().map_or(0, |value| value.0.len())
    }
}

/// The payload of an entry.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Change {
    /// The number of the table's state that the change is based on. The change is refused if the table has changed
    /// since.
    pub from: u64,
    /// The rows that the change sets and deletes.
    pub rows: Vec<Row>,
    /// The ids of the staged changes to apply after `rows`. All their parts must be stored by then.
    pub unpack: Vec<u64>,
}

impl Change {
    /// Encodes the change as a command for the log.
    pub fn encode(&self) -> Result<Bytes, String> {
        let bytes = if self.unpack.is_empty() {
            framed::encode(MAGIC, PLAIN, &(self.from, &self.rows))
        } else {
            framed::encode(MAGIC, UNPACKING, &(self.from, &self.rows, &self.unpack))
        };
        bytes.map(Bytes::from)
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Change, String> {
        let (from, rows, unpack) = if bytes.get(MAGIC.len()) == Some(&PLAIN) {
            let (from, rows) = framed::decode(MAGIC, PLAIN, bytes)?;
            (from, rows, Vec::new())
        } else {
            framed::decode(MAGIC, UNPACKING, bytes)?
        };
        Ok(Change { from, rows, unpack })
    }

    pub(super) fn apply_to(self, rows: &mut Rows) -> Result<(), String> {
        put_all(self.rows, rows);
        for id in self.unpack {
            let prefix = staged_prefix(id);
            let parts = rows
                .range(prefix.clone()..)
                .take_while(|(key, _)| key.starts_with(&prefix));
            let keys: Vec<Bytes> = parts.map(|(key, _)| key.clone()).collect();
            let parts: Vec<Bytes> = keys.iter().filter_map(|key| rows.remove(key)).collect();
            put_all(unpack(&parts.concat())?, rows);
        }
        Ok(())
    }
}

fn put_all(changed: Vec<Row>, rows: &mut Rows) {
    for Row { key, value } in changed {
        match value {
            Some(value) => rows.insert(key.0, value.0),
            None => rows.remove(&key.0),
        };
    }
}

fn staged_prefix(id: u64) -> Bytes {
    [STAGED, &id.to_be_bytes()].concat().into()
}

/// Returns the rows that stage a change under `id`. Each holds at most `part_bytes` of the compressed change.
pub fn stage(id: u64, rows: Vec<Row>, part_bytes: usize) -> Result<Vec<Row>, String> {
    let whole = Change {
        rows,
        ..Change::default()
    };
    let packed = lz4_flex::block::compress_prepend_size(&whole.encode()?);
    let part = |(number, part): (u32, &[u8])| {
        let key = [&staged_prefix(id)[..], &number.to_be_bytes()].concat();
        Row::new(key, Some(Bytes::copy_from_slice(part)))
    };
    Ok((0..).zip(packed.chunks(part_bytes)).map(part).collect())
}

fn unpack(packed: &[u8]) -> Result<Vec<Row>, String> {
    /// The highest compression ratio of LZ4.
    const MAX_RATIO: usize = 256;
    let (size, block) = lz4_flex::block::uncompressed_size(packed).map_err(|error| error.to_string())?;
    if size / MAX_RATIO > block.len() {
        return Err("a staged change claims an impossible size".to_owned());
    }
    let whole = lz4_flex::block::decompress(block, size).map_err(|error| error.to_string())?;
    Ok(Change::decode(&whole)?.rows)
}

/// Bytes that are serialized in one piece instead of byte by byte. Postcard's encoding is the same either way.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Blob(pub Bytes);

impl Serialize for Blob {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for Blob {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Blob, D::Error> {
        struct Copies;
        impl Visitor<'_> for Copies {
            type Value = Blob;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("bytes")
            }

            fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Blob, E> {
                Ok(Blob(Bytes::copy_from_slice(bytes)))
            }
        }
        deserializer.deserialize_bytes(Copies)
    }
}
