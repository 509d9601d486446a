//! Rows as the store holds them: the key and the value, each preceded by its length as a `u32`.

use bytes::Bytes;

/// The maximum size of the pieces into which a snapshot chunk is split, one for each row, so that frames stay small.
const PIECE_BYTES: usize = 32 << 10;
/// The key of the row that holds the last piece of a snapshot chunk.
pub const LAST_PIECE: &[u8] = &[0];
const EARLIER_PIECE: &[u8] = &[1];

/// A key and its value.
pub type Row<'a> = (&'a [u8], &'a [u8]);

/// Appends a row. The key and the value must each be smaller than 4 GiB.
pub fn push_row(out: &mut Vec<u8>, (key, value): Row<'_>) {
    for field in [key, value] {
        out.extend_from_slice(&(field.len() as u32).to_le_bytes());
        out.extend_from_slice(field);
    }
}

/// Splits off the first row of `bytes`, and returns it with the remaining bytes. Returns `None` if `bytes` doesn't
/// begin with a complete row.
pub fn take_row(bytes: &[u8]) -> Option<(Row<'_>, &[u8])> {
    fn field(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
        let (length, rest) = bytes.split_first_chunk()?;
        rest.split_at_checked(u32::from_le_bytes(*length) as usize)
    }
    let (key, rest) = field(bytes)?;
    let (value, rest) = field(rest)?;
    Some(((key, value), rest))
}

/// Splits a chunk of a snapshot into the rows that a backup stores. If an archived item consists of the same rows, it
/// shares its objects with the backup.
pub fn pieces(chunk: &[u8]) -> impl Iterator<Item = Row<'_>> {
    let last = chunk.len().div_ceil(PIECE_BYTES).saturating_sub(1);
    let row = move |(at, piece)| (if at == last { LAST_PIECE } else { EARLIER_PIECE }, piece);
    chunk.chunks(PIECE_BYTES).enumerate().map(row)
}

/// Consecutive rows that are read together.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Frame(pub Bytes);

impl Frame {
    /// Returns the keys and values of the frame.
    pub fn rows(&self) -> impl Iterator<Item = Row<'_>> {
        let mut rest = &self.0[..];
        std::iter::from_fn(move || {
            let row;
            (row, rest) = take_row(rest)?;
            Some(row)
        })
    }
}
