//! Helpers that the encodings of rows, chunks and entries share: sets of ids, and frames. A *frame* ends with a
//! little-endian CRC-32C of all preceding bytes.

use quorate_series::varint::{Reader, put_bytes};
use roaring::RoaringBitmap;

/// What is wrong with a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damage {
    /// There is no room for a checksum.
    Short,
    /// The bytes are not those that were sealed.
    Checksum,
}

impl From<Damage> for &'static str {
    fn from(damage: Damage) -> Self {
        match damage {
            Damage::Short => "it is too short",
            Damage::Checksum => "its checksum does not match",
        }
    }
}

/// Appends the checksum.
pub fn seal(out: &mut Vec<u8>) {
    let crc = crc32c::crc32c(out);
    out.extend_from_slice(&crc.to_le_bytes());
}

/// Verifies the checksum, and returns the bytes before it.
pub fn unseal(bytes: &[u8]) -> Result<&[u8], Damage> {
    let (body, crc) = bytes.split_last_chunk::<4>().ok_or(Damage::Short)?;
    if crc32c::crc32c(body) == u32::from_le_bytes(*crc) {
        Ok(body)
    } else {
        Err(Damage::Checksum)
    }
}

/// Checks the checksum and the version of a row, and returns a reader of the rest. The error describes the corruption.
pub fn open_row(bytes: &[u8], version: u8) -> Result<Reader<'_>, &'static str> {
    let mut reader = Reader::new(unseal(bytes)?);
    match reader.u8() {
        Some(found) if found == version => Ok(reader),
        _ => Err("its version is unknown to this program"),
    }
}

/// Appends a bitmap in the portable format of Roaring, with its length.
pub fn put_bitmap(out: &mut Vec<u8>, bitmap: &RoaringBitmap) {
    let mut bytes = Vec::with_capacity(bitmap.serialized_size());
    // Writing to memory does not fail.
    let _ = bitmap.serialize_into(&mut bytes);
    put_bytes(out, &bytes);
}

/// Reads what [`put_bitmap`] wrote.
pub fn take_bitmap(reader: &mut Reader<'_>) -> Option<RoaringBitmap> {
    let mut bytes = reader.bytes()?;
    let bitmap = RoaringBitmap::deserialize_from(&mut bytes).ok()?;
    bytes.is_empty().then_some(bitmap)
}
