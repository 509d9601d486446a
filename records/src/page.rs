//! Checksums, compression and lists, which all formats share.

use std::cell::RefCell;
use std::ops::Range;

use bytes::Bytes;
use quorate_series::varint::{Reader, put_u64};
use zstd_safe::zstd_sys::ZSTD_EndDirective::{ZSTD_e_end, ZSTD_e_flush};
use zstd_safe::{CCtx, CParameter, DCtx, InBuffer, OutBuffer, ResetDirective, SafeResult};

pub(crate) const CHECKSUM_BYTES: usize = 4;
/// The size of a header: four letters that name the format, the version and the signal's id.
pub(crate) const HEADER_BYTES: usize = 6;
/// The size of the chunks in which files are verified and sent.
pub(crate) const CHUNK_BYTES: usize = 1 << 20;
/// The size of the chunks that hold the index of a small block. Each such chunk is a frame in the object store, and a
/// lookup reads two of them.
const SMALL_CHUNK_BYTES: u64 = 8 << 10;
const PLAIN: u8 = 0;
const ZSTD: u8 = 1;
pub(crate) const ZSTD_LEVEL: i32 = 1;
/// The maximum size of an unpacked page.
const MAX_UNPACKED_BYTES: usize = 1 << 30;

/// Appends the checksum.
pub(crate) fn seal(mut bytes: Vec<u8>) -> Vec<u8> {
    let checksum = crc32c::crc32c(&bytes);
    bytes.extend(checksum.to_le_bytes());
    bytes
}

/// Returns the bytes before the checksum, or `None` if the checksum is wrong.
pub(crate) fn unseal(bytes: &[u8]) -> Option<&[u8]> {
    let (content, checksum) = bytes.split_last_chunk::<CHECKSUM_BYTES>()?;
    (!content.is_empty() && crc32c::crc32c(content) == u32::from_le_bytes(*checksum)).then_some(content)
}

/// Bytes that consist of sections with different byte frequencies. zstd should begin a new entropy code for each
/// section.
#[derive(Default)]
pub(crate) struct Sections {
    pub(crate) bytes: Vec<u8>,
    /// The offset at which each section begins, except the first section.
    pub(crate) starts: Vec<usize>,
}

/// Compresses pages.
pub(crate) struct Packer {
    context: CCtx<'static>,
    packed: Vec<u8>,
}

impl Packer {
    pub(crate) fn new() -> Packer {
        Packer {
            context: CCtx::create(),
            packed: Vec::new(),
        }
    }

    fn compress_sections(&mut self, plain: &[u8], starts: &[usize], level: i32) -> SafeResult {
        self.context.reset(ResetDirective::SessionOnly)?;
        self.context.set_parameter(CParameter::CompressionLevel(level))?;
        self.context.set_pledged_src_size(Some(plain.len() as u64))?;
        let mut out = OutBuffer::around(&mut self.packed[..]);
        let mut start = 0;
        let ends = starts.iter().map(|end| (*end, ZSTD_e_flush));
        for (end, directive) in ends.chain([(plain.len(), ZSTD_e_end)]) {
            let mut section = InBuffer::around(&plain[std::mem::replace(&mut start, end)..end]);
            if self.context.compress_stream2(&mut out, &mut section, directive)? > 0 {
                // The output buffer is full, so compression would not shrink the page. Returning the plain length makes
                // the caller store the page uncompressed.
                return Ok(plain.len());
            }
        }
        Ok(out.pos())
    }

    /// Returns a page with its checksum. The content is compressed if that makes it smaller.
    pub(crate) fn pack(&mut self, plain: &[u8]) -> Vec<u8> {
        self.pack_with(plain, &[], ZSTD_LEVEL)
    }

    /// Like `pack`, with the `starts` of [`Sections`] and a zstd compression level.
    pub(crate) fn pack_with(&mut self, plain: &[u8], starts: &[usize], level: i32) -> Vec<u8> {
        let room = zstd_safe::compress_bound(plain.len());
        self.packed.resize(room.max(self.packed.len()), 0);
        let packed = match starts {
            [] => self.context.compress(&mut self.packed[..], plain, level),
            _ => self.compress_sections(plain, starts, level),
        };
        let mut page = Vec::new();
        match packed {
            Ok(length) if length + 8 < plain.len() => {
                page.push(ZSTD);
                put_u64(&mut page, plain.len() as u64);
                page.extend_from_slice(&self.packed[..length]);
            }
            _ => {
                page.push(PLAIN);
                page.extend_from_slice(plain);
            }
        }
        seal(page)
    }
}

thread_local! {
    /// The context is reused, because creating one takes longer than unpacking a small column.
    static CONTEXT: RefCell<DCtx<'static>> = RefCell::new(DCtx::create());
}

/// The reverse of [`Packer::pack`].
pub(crate) fn unpack(page: Vec<u8>) -> Option<Bytes> {
    let content = unseal(&page)?;
    let mut reader = Reader::new(content);
    let end = content.len();
    match reader.u8()? {
        PLAIN => Some(Bytes::from(page).slice(1..end)),
        ZSTD => {
            let length = reader
                .varint_usize()
                .filter(|length| *length <= MAX_UNPACKED_BYTES)?;
            let mut plain = vec![0; length];
            let unpacked =
                CONTEXT.with_borrow_mut(|context| context.decompress(&mut plain[..], rest(&mut reader)));
            (unpacked == Ok(length)).then(|| plain.into())
        }
        _ => None,
    }
}

/// Consumes and returns all remaining bytes.
#[inline]
pub fn rest<'a>(reader: &mut Reader<'a>) -> &'a [u8] {
    reader.take(reader.remaining()).unwrap_or_default()
}

/// Reads a count, followed by that many items. A corrupt count is harmless: no memory is preallocated from it, and each
/// item takes at least a byte, so the read just fails at the end of the input.
pub fn list<'a, T, C: FromIterator<T>>(
    reader: &mut Reader<'a>,
    mut item: impl FnMut(&mut Reader<'a>) -> Option<T>,
) -> Option<C> {
    (0..reader.varint()?).map(|_| item(reader)).collect()
}

/// Calls `read` on `bytes`, and returns `None` unless it consumes all of them.
pub fn whole<'a, T>(bytes: &'a [u8], read: impl FnOnce(&mut Reader<'a>) -> Option<T>) -> Option<T> {
    let mut reader = Reader::new(bytes);
    read(&mut reader).filter(|_| reader.is_empty())
}

pub(crate) fn put_option<T>(out: &mut Vec<u8>, option: Option<T>, put: impl FnOnce(&mut Vec<u8>, T)) {
    out.push(option.is_some().into());
    if let Some(value) = option {
        put(out, value);
    }
}

pub(crate) fn option<'a, T>(
    reader: &mut Reader<'a>,
    read: impl FnOnce(&mut Reader<'a>) -> Option<T>,
) -> Option<Option<T>> {
    match reader.u8()? {
        0 => Some(None),
        1 => read(reader).map(Some),
        _ => None,
    }
}

pub(crate) fn put_range(out: &mut Vec<u8>, range: &Range<u64>) {
    put_u64(out, range.start);
    put_u64(out, range.end - range.start);
}

pub(crate) fn range(reader: &mut Reader<'_>) -> Option<Range<u64>> {
    let start = reader.varint()?;
    Some(start..start.checked_add(reader.varint()?)?)
}

/// How a file is cut into chunks.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Chunking {
    pub(crate) bytes: u64,
    /// The chunks from this offset on are small.
    pub(crate) small_from: u64,
}

impl Chunking {
    /// Returns the end of the chunk that begins at `offset`.
    pub(crate) fn end_of(self, offset: u64) -> u64 {
        let end = if offset < self.small_from {
            self.small_from.min(offset + CHUNK_BYTES as u64)
        } else {
            offset + SMALL_CHUNK_BYTES
        };
        end.min(self.bytes)
    }
}
