//! The format of RocksDB's logs: blocks of 32 KiB, filled with fragments of records (`db/log_format.h` in RocksDB).
//!
//! A fragment has a checksum, a length and a kind before its bytes, and never crosses the end of a block. RocksDB's
//! write-ahead logs and manifests have this format, and so does our journal. The fragment kinds of recycled files don't
//! occur, because [`tune_database`](crate::tune_database) turns recycling off.

use std::fs::File;
use std::io::{self, Read as _};
use std::os::unix::fs::FileExt as _;

use quorate_fault::mutant;

/// Bytes of a block.
pub(super) const BLOCK: usize = 32 << 10;
/// The size of a fragment's header: checksum, length and kind. If fewer bytes are left in a block, they are padding.
pub(super) const HEADER: usize = 7;

/// Which part of a record a fragment is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FragmentKind {
    Whole,
    First,
    Middle,
    Last,
}

/// A fragment of a record. The fragment's checksum has been verified.
#[derive(Debug, Clone, Copy)]
pub(super) struct Fragment<'a> {
    pub(super) part: FragmentKind,
    pub(super) bytes: &'a [u8],
}

impl<'a> Fragment<'a> {
    /// Parses the fragment at the start of `rest`, which is the remainder of a block. Returns `None` if there is no
    /// valid one.
    pub(super) fn read(rest: &'a [u8]) -> Option<Fragment<'a>> {
        let ([c0, c1, c2, c3, l0, l1, kind], after) = rest.split_first_chunk::<HEADER>()?;
        let part = match kind {
            // Kinds from 9 on carry metadata for the reader, such as the compression of what follows.
            1 | 9 | 10 | 130 => FragmentKind::Whole,
            2 => FragmentKind::First,
            3 => FragmentKind::Middle,
            4 => FragmentKind::Last,
            _ => return None,
        };
        let bytes = after.get(..usize::from(u16::from_le_bytes([*l0, *l1])))?;
        (u32::from_le_bytes([*c0, *c1, *c2, *c3]) == checksum(*kind, bytes))
            .then_some(Fragment { part, bytes })
    }

    /// Whether this is the first fragment of a record.
    pub(super) fn begins(&self) -> bool {
        matches!(self.part, FragmentKind::Whole | FragmentKind::First)
    }

    /// Whether this is the last fragment of a record.
    pub(super) fn ends(&self) -> bool {
        matches!(self.part, FragmentKind::Whole | FragmentKind::Last)
    }

    /// Returns the bytes that the fragment takes in its block.
    pub(super) fn size(&self) -> usize {
        HEADER + self.bytes.len()
    }
}

/// The masked checksum. Masking keeps a CRC reliable over data that itself contains CRCs.
fn checksum(kind: u8, bytes: &[u8]) -> u32 {
    let checksum = crc32c::crc32c_append(crc32c::crc32c(&[kind]), bytes);
    checksum.rotate_right(15).wrapping_add(0xa282_ead8)
}

/// The blocks of a file, one after another.
pub(super) struct Blocks {
    file: File,
    block: Vec<u8>,
    /// Where the next block begins.
    next: u64,
}

impl Blocks {
    pub(super) fn of(file: File) -> Blocks {
        Blocks {
            file,
            block: Vec::with_capacity(BLOCK),
            next: 0,
        }
    }

    /// Returns the offset and the bytes of the next block, or `None` at the end. Only the last block can be short.
    pub(super) fn next(&mut self) -> io::Result<Option<(u64, &[u8])>> {
        self.block.clear();
        let read = (&self.file).take(BLOCK as u64).read_to_end(&mut self.block)?;
        let at = self.next;
        self.next += read as u64;
        Ok((read > 0).then_some((at, &self.block)))
    }
}

/// Returns the number of bytes from the file offset `at` to the end of its block.
fn room(at: u64) -> usize {
    BLOCK - (at % BLOCK as u64) as usize
}

/// Splits `record` into fragments, and fills `out` with the bytes to append to a file of size `length`. Returns the
/// file offset of the record's first fragment.
pub(in crate::log) fn frame(mut record: &[u8], length: u64, out: &mut Vec<u8>) -> u64 {
    out.clear();
    if room(length) < HEADER {
        out.resize(room(length), 0);
    }
    let begin = length + out.len() as u64;
    while !record.is_empty() {
        let at = length + out.len() as u64;
        let (bytes, rest) = record.split_at(record.len().min(room(at) - HEADER));
        let kind = match (at == begin, rest.is_empty()) {
            (true, true) => 1,
            (true, false) => 2,
            (false, false) => 3,
            (false, true) => 4,
        };
        out.extend(checksum(kind, bytes).to_le_bytes());
        out.extend((bytes.len() as u16).to_le_bytes());
        out.push(kind);
        out.extend_from_slice(bytes);
        record = rest;
    }
    begin
}

/// Returns the file offset of byte `offset` of a record whose first fragment begins at `begin`.
pub(in crate::log) fn file_offset(begin: u64, offset: usize) -> u64 {
    let beyond = (HEADER + offset).checked_sub(room(begin));
    let headers = 1 + beyond.map_or(0, |beyond| 1 + beyond / (BLOCK - HEADER));
    begin + (offset + headers * HEADER) as u64
}

/// Reads `bytes` of a record, starting at the [`file_offset`] `at`. No checksum is verified.
pub(in crate::log) fn read_content(file: &File, mut at: u64, bytes: usize) -> io::Result<Vec<u8>> {
    let mut content = vec![0; bytes];
    let mut done = 0;
    while done < bytes {
        let piece = room(at).min(bytes - done);
        file.read_exact_at(&mut content[done..done + piece], at)?;
        at += (piece + HEADER) as u64;
        done += piece;
    }
    Ok(content)
}

/// Visits each record of a file with its offset. Fails at the first record that can't be read.
pub(in crate::log) fn for_each_record(
    file: File,
    mut each: impl FnMut(u64, &[u8]) -> io::Result<()>,
) -> io::Result<()> {
    let unreadable = |at| {
        if mutant!("wal_checksum_skipped") {
            Ok(())
        } else {
            Err(io::Error::new(
                io::ErrorKind::InvalidData,
                format!("byte {at} begins no sound record"),
            ))
        }
    };
    let mut blocks = Blocks::of(file);
    let mut record = Vec::new();
    let mut begun = None;
    while let Some((block_at, block)) = blocks.next()? {
        let mut from = 0;
        while from < block.len() && from + HEADER <= BLOCK {
            let at = block_at + from as u64;
            let fragment = Fragment::read(&block[from..]);
            let Some(fragment) = fragment.filter(|fragment| fragment.begins() == begun.is_none()) else {
                unreadable(begun.take().unwrap_or(at))?;
                from += 1;
                continue;
            };
            if fragment.begins() {
                record.clear();
                begun = Some(at);
            }
            record.extend_from_slice(fragment.bytes);
            if let Some(begin) = begun.take_if(|_| fragment.ends()) {
                each(begin, &record)?;
            }
            from += fragment.size();
        }
    }
    begun.map_or(Ok(()), unreadable)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_found_wherever_in_a_block_it_begins() {
        let long: Vec<u8> = (0..2 * BLOCK + 9).map(|at| (at % 251) as u8).collect();
        for left in 0..20 {
            let file = tempfile::tempfile().unwrap();
            let mut framed = Vec::new();
            let mut written = Vec::new();
            for record in [&long[..BLOCK - HEADER - left], &long] {
                let length = file.metadata().unwrap().len();
                written.push((frame(record, length, &mut framed), record.to_vec()));
                file.write_all_at(&framed, length).unwrap();
            }
            for offset in (0..30).chain(BLOCK - 30..BLOCK + 30) {
                let found = read_content(&file, file_offset(written[1].0, offset), long.len() - offset);
                assert!(found.unwrap() == long[offset..], "{left} {offset}");
            }
            let mut read = Vec::new();
            let keep = |at, record: &[u8]| {
                read.push((at, record.to_vec()));
                Ok(())
            };
            for_each_record(file, keep).unwrap();
            assert!(read == written, "{left}");
        }
    }
}
