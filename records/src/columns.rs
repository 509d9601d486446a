//! The list of a table's columns. Each column has a tag and two pieces of data. A piece is stored either inline in the
//! list, or in a page after the list.

use bytes::Bytes;
use quorate_series::varint::{Reader, put_bytes, put_u64};

use crate::page::{Packer, list, whole};

/// In a row group, a piece of at most this many bytes stays in the list, because a page of its own would be larger.
const MAX_INLINE_BYTES: usize = 128;
/// The maximum number of rows in a table that is decoded. It is far more than fit into a real part or row group.
const MAX_ROWS: usize = 1 << 26;

/// The log entry that wrote a record.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Arrival {
    /// The index of the entry.
    pub index: u64,
    /// The time of the log when the entry was applied.
    pub time_ms: i64,
}

pub(crate) enum Piece {
    Inline(Bytes),
    /// A piece in a page of its own. The offset is relative to the first page.
    Page {
        offset: u64,
        length: usize,
    },
}

pub(crate) struct Column {
    /// The key of an attribute, in UTF-8.
    pub(crate) key: Bytes,
    pub(crate) pieces: [Piece; 2],
}

/// A table that was just built.
pub(crate) struct Encoded {
    pub(crate) rows: usize,
    /// The number of columns that precede the attribute columns.
    pub(crate) fixed: usize,
    pub(crate) columns: Vec<(Vec<u8>, [Vec<u8>; 2])>,
}

impl Encoded {
    /// Encodes the list of columns with all pieces inline.
    pub(crate) fn inline(&self) -> Vec<u8> {
        self.list(|_, _| None)
    }

    /// Returns the page with the list of columns, and the pages of the large pieces. `pack` turns a piece into a page.
    /// It gets the index of the column and the index of the piece within the column, together with the piece's bytes.
    pub(crate) fn pages(
        &self,
        packer: &mut Packer,
        pack: impl Fn(&mut Packer, (usize, usize), &[u8]) -> Vec<u8>,
    ) -> (Vec<u8>, Vec<u8>) {
        let mut pages = Vec::new();
        let list = self.list(|piece_index, piece| {
            let page = (piece.len() > MAX_INLINE_BYTES).then(|| pack(packer, piece_index, piece))?;
            pages.extend_from_slice(&page);
            Some(page.len())
        });
        (packer.pack(&list), pages)
    }

    /// Encodes the list of columns. `as_page` may store a piece as a page, and then returns the page's length.
    fn list(&self, mut as_page: impl FnMut((usize, usize), &[u8]) -> Option<usize>) -> Vec<u8> {
        let mut out = Vec::new();
        put_u64(&mut out, self.rows as u64);
        put_u64(&mut out, self.columns.len() as u64);
        for (number, (key, pieces)) in self.columns.iter().enumerate() {
            out.push(number.min(self.fixed) as u8);
            put_bytes(&mut out, key);
            for (which, piece) in pieces.iter().enumerate() {
                if let Some(length) = as_page((number, which), piece) {
                    put_u64(&mut out, (length as u64) << 1 | 1);
                } else {
                    put_u64(&mut out, (piece.len() as u64) << 1);
                    out.extend_from_slice(piece);
                }
            }
        }
        out
    }
}

/// Decodes the number of rows and the columns, of which there must be at least `fixed`.
pub(crate) fn decode_list(bytes: &Bytes, fixed: usize) -> Option<(usize, Vec<Column>)> {
    let mut number = 0;
    let mut end = 0u64;
    let mut piece = |reader: &mut Reader<'_>| {
        let word = reader.varint_usize()?;
        let offset = end;
        let length = word >> 1;
        if word & 1 == 0 {
            return Some(Piece::Inline(bytes.slice_ref(reader.take(length)?)));
        }
        end = end.checked_add(length as u64)?;
        Some(Piece::Page { offset, length })
    };
    whole(bytes, |reader| {
        let rows = reader.varint_usize().filter(|rows| *rows <= MAX_ROWS)?;
        let columns: Vec<Column> = list(reader, |reader| {
            reader.u8().filter(|tag| usize::from(*tag) == number.min(fixed))?;
            number += 1;
            Some(Column {
                key: bytes.slice_ref(reader.text()?.as_bytes()),
                pieces: [piece(reader)?, piece(reader)?],
            })
        })?;
        (columns.len() >= fixed).then_some((rows, columns))
    })
}
