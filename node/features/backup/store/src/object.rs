//! An object: rows in frames, each compressed and encrypted on its own.
//!
//! The directory of an archived item has the layout of its objects, so that a reader can fetch single frames by their range.

use quorate_archive::{LAST_PIECE, push_row, take_row};
use serde::{Deserialize, Serialize};

use crate::error::StoreError;
use crate::keys::{Cipher, Keys, Name, Salt};

const MAGIC: &[u8; 4] = b"QBO\x01";
pub(crate) const FIRST_FRAME_AT: usize = MAGIC.len() + size_of::<Salt>();
/// The size at which a new frame begins. A query of the archive reads whole frames.
const FRAME_BYTES: usize = 64 << 10;
/// The last row of a snapshot chunk begins a new frame if the current frame has at least this many bytes. A record
/// store sends its index as a small chunk, which can then be read on its own.
const MIN_FRAME_BYTES: usize = 4 << 10;
/// The size at which an object is full. An object is written with one request, so that the write can be conditional and
/// leaves no parts behind. Objects are small because, if the store shares the node's disk, syncs of the Raft log wait
/// while one is written.
const FULL_BYTES: usize = 4 << 20;
/// The maximum total size of the rows in an object. Only the index of a very large shard comes near it.
const MAX_ROWS_BYTES: usize = 64 << 20;
/// The maximum size of an object after encryption. It allows for rows that can't be compressed.
pub(crate) const MAX_OBJECT_BYTES: usize = MAX_ROWS_BYTES + (1 << 20);
/// The frame number that is used to encrypt the footer.
const FOOTER: u64 = u64::MAX;
/// The compression level. Samples are packed already, so higher levels gain little.
const ZSTD_LEVEL: i32 = 1;

/// The description of a frame in the object's footer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Frame {
    pub(crate) sealed_bytes: usize,
    pub(crate) rows_bytes: usize,
    pub(crate) first_key: Vec<u8>,
}

/// The information that is needed to read single frames of an object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Layout {
    pub(crate) salt: Salt,
    /// The frames, each with the size in bytes of its values.
    pub(crate) frames: Vec<(Frame, u64)>,
}

/// Keys with their values, in the order in which they were added.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rows {
    /// For each row, the key and the value, each preceded by its length as `u32`.
    bytes: Vec<u8>,
    frame_starts: Vec<usize>,
}

fn rows_in(mut rest: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    std::iter::from_fn(move || {
        let row;
        (row, rest) = take_row(rest)?;
        Some(row)
    })
}

/// Decrypts and decompresses the frame with this path and number into `room`. The rows must fill `room` exactly.
pub(crate) fn open_frame(
    cipher: &Cipher,
    location: (&str, u64),
    sealed: &[u8],
    room: &mut [u8],
) -> Result<(), &'static str> {
    let packed = cipher
        .open(location, sealed)
        .ok_or("a frame fails authentication")?;
    if zstd_safe::decompress(room, &packed) != Ok(room.len()) {
        return Err("a frame can't be decompressed");
    }
    Ok(())
}

impl Rows {
    /// Adds a row.
    pub fn push(&mut self, key: &[u8], value: &[u8]) {
        let frame_bytes = if key == LAST_PIECE {
            MIN_FRAME_BYTES
        } else {
            FRAME_BYTES
        };
        if self
            .frame_starts
            .last()
            .is_none_or(|start| self.bytes.len() - start >= frame_bytes)
        {
            self.frame_starts.push(self.bytes.len());
        }
        // The `u32` lengths need no check here, because `seal` refuses an object with a key or value of 4 GiB.
        push_row(&mut self.bytes, (key, value));
    }

    /// Whether further rows belong in the next object.
    pub fn is_full(&self) -> bool {
        self.bytes.len() >= FULL_BYTES
    }

    /// Returns the size of the rows before compression.
    pub fn bytes(&self) -> u64 {
        self.bytes.len() as u64
    }

    /// The keys and values.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        rows_in(&self.bytes)
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub(crate) fn name(&self, keys: &Keys) -> Name {
        keys.name(&self.bytes)
    }

    /// Encodes these rows as an object. The object can be opened only under this `path`.
    pub(crate) fn seal(&self, keys: &Keys, path: &str, salt: Salt) -> Result<Vec<u8>, StoreError> {
        let too_large = || StoreError::TooLarge {
            location: path.into(),
            bytes: self.bytes.len(),
        };
        if self.bytes.len() > MAX_ROWS_BYTES {
            return Err(too_large());
        }
        let cipher = keys.cipher(&salt)?;
        let mut object = Vec::with_capacity(self.bytes.len() + FRAME_BYTES);
        object.extend_from_slice(MAGIC);
        object.extend_from_slice(&salt);
        let ends = self
            .frame_starts
            .iter()
            .copied()
            .skip(1)
            .chain([self.bytes.len()]);
        let mut frames = Vec::new();
        let mut packed = Vec::new();
        for (start, end) in self.frame_starts.iter().copied().zip(ends) {
            let rows = &self.bytes[start..end];
            packed.resize(zstd_safe::compress_bound(rows.len()), 0);
            let length = zstd_safe::compress(&mut packed[..], rows, ZSTD_LEVEL).map_err(|_| too_large())?;
            packed.truncate(length);
            cipher.seal((path, frames.len() as u64), &mut packed)?;
            object.extend_from_slice(&packed);
            frames.push(Frame {
                sealed_bytes: packed.len(),
                rows_bytes: rows.len(),
                first_key: take_row(rows)
                    .map(|((key, _), _)| key.to_vec())
                    .unwrap_or_default(),
            });
        }
        let mut footer = postcard::to_vec(&frames).map_err(|_| too_large())?;
        cipher.seal((path, FOOTER), &mut footer)?;
        object.extend_from_slice(&footer);
        object.extend_from_slice(&(footer.len() as u32).to_le_bytes());
        Ok(object)
    }

    /// Reads an object. Every byte of it is checked. The error says what is damaged.
    pub(crate) fn open(keys: &Keys, path: &str, object: &[u8]) -> Result<Rows, &'static str> {
        Rows::open_with_layout(keys, path, object).map(|(rows, _)| rows)
    }

    pub(crate) fn open_with_layout(
        keys: &Keys,
        path: &str,
        object: &[u8],
    ) -> Result<(Rows, Layout), &'static str> {
        const CUT: &str = "it is cut off, or its end has changed";
        let rest = object
            .strip_prefix(MAGIC)
            .ok_or("it doesn't begin like an object")?;
        let (salt, rest) = rest.split_first_chunk().ok_or(CUT)?;
        let (rest, length) = rest.split_last_chunk().ok_or(CUT)?;
        let footer_at = rest.len().checked_sub(u32::from_le_bytes(*length) as usize);
        let (mut rest, footer) = rest.split_at(footer_at.ok_or(CUT)?);
        let cipher = keys.cipher(salt).map_err(|_| "its key can't be derived")?;
        let footer = cipher
            .open((path, FOOTER), footer)
            .ok_or("its footer fails authentication")?;
        let frames: Vec<Frame> = postcard::from_bytes(&footer).map_err(|_| "its footer is malformed")?;
        let bytes = frames
            .iter()
            .try_fold(0_usize, |sum, frame| sum.checked_add(frame.rows_bytes));
        let bytes = bytes
            .filter(|bytes| *bytes <= MAX_ROWS_BYTES)
            .ok_or("it is too large")?;
        let mut rows = Rows::default();
        let mut start = 0;
        rows.bytes = vec![0; bytes];
        let mut layout = Layout {
            salt: *salt,
            frames: Vec::new(),
        };
        for (number, frame) in (0..).zip(frames) {
            let sealed;
            (sealed, rest) = rest.split_at_checked(frame.sealed_bytes).ok_or(CUT)?;
            let room = &mut rows.bytes[start..start + frame.rows_bytes];
            open_frame(&cipher, (path, number), sealed, room)?;
            let value_bytes = rows_in(room).map(|(_, value)| value.len() as u64).sum();
            rows.frame_starts.push(start);
            start += frame.rows_bytes;
            layout.frames.push((frame, value_bytes));
        }
        rest.is_empty()
            .then_some((rows, layout))
            .ok_or("it has bytes that belong to no frame")
    }
}
