//! Recognizes a file by its inode and by its bytes.

use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::time::SystemTime;

use crate::logs::checkpoints::{FileKey, Mark, Position};
use crate::logs::clock::unix_ns;

/// The maximum number of bytes in the checksum of a file's start. `TAIL_BYTES` is the same limit for the checksum of
/// the bytes just before the offset.
pub(super) const HEAD_BYTES: usize = 1_024;
const TAIL_BYTES: usize = 256;

pub(super) fn key_of(metadata: &Metadata) -> FileKey {
    FileKey {
        device: metadata.dev(),
        inode: metadata.ino(),
        born_ns: metadata.created().map_or(0, unix_ns),
    }
}

/// Opens the file at `path`. Fails with `NotFound` if the path now leads to a file with a key other than `key`.
pub(super) fn open(path: &Path, key: FileKey) -> io::Result<File> {
    // If a pipe has replaced the file, opening it must not block.
    let file = File::options()
        .read(true)
        .custom_flags(libc::O_NONBLOCK)
        .open(path)?;
    if key_of(&file.metadata()?) == key {
        Ok(file)
    } else {
        Err(io::ErrorKind::NotFound.into())
    }
}

/// Reads into `buffer` from `offset` on. Returns the filled part, which is shorter than the buffer if the file ends
/// first.
pub(super) fn read<'a>(file: &File, offset: u64, buffer: &'a mut [u8]) -> io::Result<&'a [u8]> {
    let mut filled = 0;
    while filled < buffer.len() {
        match file.read_at(&mut buffer[filled..], offset + filled as u64) {
            Ok(0) => break,
            Ok(bytes) => filled += bytes,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(&buffer[..filled])
}

/// Whether `whole` begins with the content of `part`. Only the start and the end of `part` are compared.
pub(super) fn is_prefix(part: &File, whole: &File) -> io::Result<bool> {
    let size = part.metadata()?.len();
    let length = size.min(HEAD_BYTES as u64);
    let mut one = vec![0; length as usize];
    let mut other = vec![0; length as usize];
    for offset in [0, size - length] {
        if read(part, offset, &mut one)? != read(whole, offset, &mut other)? {
            return Ok(false);
        }
    }
    Ok(true)
}

impl Mark {
    pub(super) fn of(bytes: &[u8]) -> Mark {
        Mark {
            bytes: bytes.len() as u32,
            checksum: crc32c::crc32c(bytes),
        }
    }

    pub(super) fn is_in(self, file: &File, offset: u64) -> io::Result<bool> {
        let length = HEAD_BYTES.min(self.bytes as usize);
        Ok(Mark::of(read(file, offset, &mut [0; HEAD_BYTES][..length])?) == self)
    }
}

impl Position {
    /// Returns the position at the current end of `file`.
    pub(super) fn at_end(file: &File) -> io::Result<Position> {
        let size = file.metadata()?.len();
        let mut buffer = [0; HEAD_BYTES];
        let mut mark = |offset, length: u64| read(file, offset, &mut buffer[..length as usize]).map(Mark::of);
        let tail_bytes = size.min(TAIL_BYTES as u64);
        Ok(Position {
            offset: size,
            head: mark(0, size.min(HEAD_BYTES as u64))?,
            tail: mark(size - tail_bytes, tail_bytes)?,
            size,
            read_ns: unix_ns(SystemTime::now()),
            ..Position::default()
        })
    }

    pub(super) fn tail_offset(&self) -> u64 {
        self.offset.saturating_sub(self.tail.bytes.into())
    }

    /// Whether `file` contains the bytes that were read up to this position, judging by the checksums.
    pub(super) fn is_in(&self, file: &File) -> io::Result<bool> {
        Ok(self.head.is_in(file, self.start)? && self.tail.is_in(file, self.tail_offset())?)
    }

    /// Moves the position to the end of `bytes`, which must begin with the bytes that the old `tail` covers.
    pub(super) fn advance(&mut self, bytes: &[u8]) {
        let new = &bytes[self.tail.bytes as usize..];
        let head = &new[..new.len().min(HEAD_BYTES.saturating_sub(self.head.bytes as usize))];
        self.head = Mark {
            bytes: self.head.bytes + head.len() as u32,
            checksum: crc32c::crc32c_append(self.head.checksum, head),
        };
        self.tail = Mark::of(&bytes[bytes.len().saturating_sub(TAIL_BYTES)..]);
        self.offset += new.len() as u64;
    }
}
