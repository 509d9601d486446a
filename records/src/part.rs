//! The encoding of records between nodes and in the log: a table that is compressed with snappy.

use std::collections::HashSet;
use std::sync::OnceLock;

use bytes::Bytes;
use quorate_attribute::Text;
use quorate_series::varint::{Reader, put_bytes};
use xxhash_rust::xxh3::{xxh3_64, xxh3_128_with_seed};

use crate::builder::TableBuilder;
use crate::columns::Arrival;
use crate::error::{Result, StoreError};
use crate::extent::{Extent, Services};
use crate::index::keys_of;
use crate::key_filter::KeyFilter;
use crate::keys::Lookup;
use crate::page::{rest, seal};
use crate::rows::Rows;
use crate::signal::Signal;
use crate::table::Table;
use crate::values::walk_attribute;

const MESSAGE: &[u8; 4] = b"QRSP";
const PART: &[u8; 4] = b"QRPT";
/// An upper bound on snappy's compression ratio. A table that claims a larger unpacked size is rejected as malformed.
const MAX_RATIO: usize = 32;
/// The key filter of a part takes at most the part's packed size divided by this number.
const PACKED_PER_KEY_BYTE: usize = 3;

fn pack(mut out: Vec<u8>, table: &[u8]) -> Vec<u8> {
    let packed = snap::raw::Encoder::new().compress_vec(table);
    out.extend(packed.expect("callers encode far less than the 4 GiB that snappy takes"));
    seal(out)
}

fn unpack(packed: &[u8]) -> Option<Bytes> {
    snap::raw::decompress_len(packed)
        .ok()
        .filter(|length| length / MAX_RATIO <= packed.len())?;
    snap::raw::Decoder::new()
        .decompress_vec(packed)
        .ok()
        .map(Bytes::from)
}

/// Encodes a table of less than 3 GiB for another node.
pub fn encode_message(table: TableBuilder) -> Vec<u8> {
    pack(table.signal.header(MESSAGE), &table.finish().inline())
}

/// The reverse of [`encode_message`].
pub fn decode_message(signal: &'static Signal, bytes: &[u8]) -> Result<Table> {
    let location = "a message with records";
    let list = unpack(signal.content(MESSAGE, bytes, location)?);
    let list = list.ok_or_else(|| StoreError::damaged(location, "it can't be unpacked"))?;
    Table::in_memory(signal, &list, Some(Arrival::default()))
}

/// Encodes a table for [`Command::Write`](crate::Command::Write). Equal input gives equal bytes, so the store
/// recognizes a repeated part and stores it only once. Parts with different values of `salt` never count as duplicates.
pub fn encode_part(tenant: &str, table: TableBuilder, salt: u64) -> Bytes {
    let mut out = table.signal.header(PART);
    let table = table.finish().inline();
    out.extend(xxh3_128_with_seed(&table, xxh3_64(tenant.as_bytes()) ^ salt).to_le_bytes());
    put_bytes(&mut out, tenant.as_bytes());
    pack(out, &table).into()
}

/// The fingerprint, the tenant and the packed table of an encoded part.
pub(crate) fn sections<'a>(signal: &Signal, bytes: &'a [u8]) -> Option<([u8; 16], &'a str, &'a [u8])> {
    let mut reader = Reader::new(signal.content(PART, bytes, "a part").ok()?);
    Some((reader.array()?, reader.text()?, rest(&mut reader)))
}

/// The tenant of an encoded part; `None` if it is malformed.
pub fn tenant_of_part<'a>(signal: &Signal, bytes: &'a [u8]) -> Option<&'a str> {
    sections(signal, bytes).map(|(_, tenant, _)| tenant)
}

/// Returns the latest timestamp that the sender has given to any record of an encoded part, in nanoseconds. Returns
/// `None` if the part is malformed.
pub fn latest_time_of_part(signal: &'static Signal, bytes: &[u8]) -> Option<u64> {
    let (_, _, packed) = sections(signal, bytes)?;
    let table = Table::in_memory(signal, &unpack(packed)?, Some(Arrival::default())).ok()?;
    Some(Extent::of(&table).ok()?.start_ns.max)
}

/// Returns a 32-bit hash of a run key. The head uses it to check whether a part may have the run.
pub(crate) fn short_key(run_key: u128) -> u32 {
    xxh3_64(&run_key.to_le_bytes()) as u32
}

/// A part in the head.
pub struct Part {
    pub(crate) tenant: Text,
    pub(crate) fingerprint: [u8; 16],
    pub(crate) arrival: Arrival,
    pub(crate) extent: Extent,
    pub(crate) services: Services,
    /// The `short_key` of each run, sorted.
    pub(crate) short_keys: Box<[u32]>,
    /// A Bloom filter of the part's index keys. Only parts with texts get a filter, because only texts make searching a
    /// part much slower than unpacking it. The filter is built by the first search, since most parts are flushed
    /// without ever being searched.
    keys: OnceLock<KeyFilter>,
    /// The approximate memory that a flush needs for the part, besides [`Part::memory_bytes`].
    pub(crate) decoded_bytes: u64,
    /// The value that [`Part::memory_bytes`] would have if the part were unpacked.
    pub(crate) plain_bytes: u64,
    signal: &'static Signal,
    /// The compressed table. It is unpacked only while it is read or flushed.
    packed: Box<[u8]>,
}

impl Part {
    /// Decodes a part, or returns `None` if it is malformed. Everything is validated here, so that the part can't make
    /// a later read or flush fail.
    pub(crate) fn decode(signal: &'static Signal, bytes: &[u8], arrival: Arrival) -> Option<Part> {
        let (fingerprint, tenant, packed) = sections(signal, bytes)?;
        let list = unpack(packed)?;
        let table = Table::in_memory(signal, &list, Some(arrival)).ok()?;
        let rows = Rows::new(&table, None, 0..0).ok()?;
        for (property, column) in rows.properties.iter().enumerate() {
            column
                .items()
                .try_for_each(|item| signal.walk(property, item, |_, _| ()))?;
        }
        let mut keys = HashSet::with_capacity(rows.attributes.len());
        for (key, column) in &rows.attributes {
            keys.insert(key).then_some(())?;
            column.items().try_for_each(|item| walk_attribute(item, |_| ()))?;
        }
        let mut short_keys: Vec<u32> = table.runs().ok()?.iter().map(|run| short_key(run.key)).collect();
        short_keys.sort_unstable();
        short_keys.dedup();
        let mut part = Part {
            tenant: tenant.into(),
            fingerprint,
            arrival,
            extent: Extent::of(&table).ok()?,
            services: Services::of(&table).ok()?,
            short_keys: short_keys.into(),
            keys: OnceLock::new(),
            decoded_bytes: rows.decoded_bytes().ok()? + list.len() as u64,
            plain_bytes: 0,
            signal,
            packed: packed.into(),
        };
        part.plain_bytes = part.memory_bytes() - packed.len() as u64 + list.len() as u64;
        Some(part)
    }

    pub(crate) fn table(&self) -> Result<Table> {
        let list = unpack(&self.packed)
            .ok_or_else(|| StoreError::damaged("a part in memory", "it can't be unpacked"))?;
        Table::in_memory(self.signal, &list, Some(self.arrival))
    }

    /// Whether the part's index keys may satisfy a lookup. Only `false` is certain.
    pub(crate) fn may_have(&self, lookup: &Lookup) -> Result<bool> {
        if !self.signal.has_text || lookup.is_always_true() {
            return Ok(true);
        }
        if let Some(keys) = self.keys.get() {
            return Ok(keys.may_have(lookup));
        }
        let table = self.table()?;
        let keys = KeyFilter::new(&keys_of(&table, Some(table.texts()?))?, self.key_bytes());
        Ok(self.keys.get_or_init(|| keys).may_have(lookup))
    }

    /// Returns the maximum memory of the part's key filter.
    fn key_bytes(&self) -> usize {
        usize::from(self.signal.has_text) * self.packed.len() / PACKED_PER_KEY_BYTE
    }

    pub(crate) fn memory_bytes(&self) -> u64 {
        let lists = self.services.memory_bytes() + size_of_val(&*self.short_keys) + self.key_bytes();
        (size_of::<Part>() + 128 + self.tenant.len() + lists + self.packed.len()) as u64
    }
}
