//! Checksums, compression and lists, which all formats share.

use std::cell::RefCell;

use bytes::Bytes;
use quorate_series::varint::{Reader, put_u64};
use zstd_safe::{CCtx, DCtx};

pub(crate) const CHECKSUM_BYTES: usize = 4;
/// Four letters, the version and the signal.
pub(crate) const HEADER_BYTES: usize = 6;
const PLAIN: u8 = 0;
const ZSTD: u8 = 1;
const ZSTD_LEVEL: i32 = 1;
/// No page is larger when it is unpacked.
const MAX_UNPACKED_BYTES: usize = 1 << 30;

/// Appends the checksum.
pub(crate) fn seal(mut bytes: Vec<u8>) -> Vec<u8> {
    let checksum = crc32c::crc32c(&bytes);
    bytes.extend(checksum.to_le_bytes());
    bytes
}

/// What precedes the checksum, if that is right.
pub(crate) fn unseal(bytes: &[u8]) -> Option<&[u8]> {
    let (content, checksum) = bytes.split_last_chunk::<CHECKSUM_BYTES>()?;
    (!content.is_empty() && crc32c::crc32c(content) == u32::from_le_bytes(*checksum)).then_some(content)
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

    /// A page with its checksum. It is compressed if that makes it smaller.
    pub(crate) fn pack(&mut self, plain: &[u8]) -> Vec<u8> {
        let room = zstd_safe::compress_bound(plain.len());
        self.packed.resize(room.max(self.packed.len()), 0);
        let packed = self.context.compress(&mut self.packed[..], plain, ZSTD_LEVEL);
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
    /// Making a context takes longer than unpacking a small column.
    static CONTEXT: RefCell<DCtx<'static>> = RefCell::new(DCtx::create());
}

/// The reverse of [`Packer::pack`].
pub(crate) fn unpack(page: Vec<u8>) -> Option<Bytes> {
    let content = unseal(&page)?;
    let (mut reader, end) = (Reader::new(content), content.len());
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

/// Takes all that is left.
#[inline]
pub fn rest<'a>(reader: &mut Reader<'a>) -> &'a [u8] {
    reader.take(reader.remaining()).unwrap_or_default()
}

/// Takes a count, and as many items. Each item takes at least a byte, so a wrong count reserves no memory.
pub fn list<'a, T, C: FromIterator<T>>(
    reader: &mut Reader<'a>,
    mut item: impl FnMut(&mut Reader<'a>) -> Option<T>,
) -> Option<C> {
    (0..reader.varint()?).map(|_| item(reader)).collect()
}

/// Reads something that takes all of `bytes`.
pub fn whole<'a, T>(bytes: &'a [u8], read: impl FnOnce(&mut Reader<'a>) -> Option<T>) -> Option<T> {
    let mut reader = Reader::new(bytes);
    read(&mut reader).filter(|_| reader.is_empty())
}
