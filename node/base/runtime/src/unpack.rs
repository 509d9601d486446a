//! Decompression of request bodies. Memory is charged as the output grows.

use std::io::{self, Read};

use flate2::bufread::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};
use quorate_ingest::{DecodeError, decompress_snappy, decompressed_snappy_bytes};
use zstd_safe::{DCtx, InBuffer, OutBuffer};

use crate::off_worker;

/// A body above this size is decompressed or decoded with [`off_worker`], because the work then takes milliseconds.
pub const LARGE_BODY_BYTES: usize = 256 << 10;
/// The number of bytes that are decompressed at a time.
const STEP_BYTES: u64 = 64 << 10;
/// The magic bytes at the start of Snappy's stream format.
const SNAPPY_STREAM: &[u8] = b"\xff\x06\0\0sNaPpY";
/// The magic bytes at the start of an LZ4 frame.
const LZ4_FRAME: &[u8] = b"\x04\x22\x4d\x18";

/// How a body is compressed.
#[derive(Debug, Clone, Copy)]
pub enum Encoding {
    /// One or more concatenated gzip members.
    Gzip,
    /// A gzip stream that was flushed but not closed, so it lacks its trailer. It must end after a whole line.
    FlushedGzip,
    /// The zlib format, which HTTP calls `deflate`.
    Deflate,
    /// Like `Deflate`, but without zlib's header and checksum. Loki accepts this form.
    RawDeflate,
    /// Frames of Zstandard.
    Zstd,
    /// A frame of LZ4.
    Lz4,
    /// Snappy's block format or its stream format. Senders use the same name for both, so the first bytes decide.
    Snappy,
}

/// Why a body can't be decompressed.
#[derive(Debug, thiserror::Error)]
pub enum UnpackError {
    /// The body is damaged, or has another encoding.
    #[error("the body is not valid {format}: {1}", format = .0.name())]
    Invalid(Encoding, io::Error),
    /// The output exceeds this many bytes.
    #[error("the body unpacks to more than {0} bytes (write.max_decompressed_bytes)")]
    TooLarge(usize),
}

/// The account to which decompressed bytes are charged.
pub trait MemoryAccount {
    /// The error of a refused charge, and of decompression as a whole.
    type Error: From<UnpackError>;

    /// Charges `bytes` more, or fails if there is no room for them.
    fn charge(&mut self, bytes: u64) -> Result<(), Self::Error>;
}

impl Encoding {
    /// Decompresses `body` to at most `max_bytes`, and charges the output to `account`.
    pub fn unpack<A: MemoryAccount>(
        self,
        body: &[u8],
        max_bytes: usize,
        account: &mut A,
    ) -> Result<Vec<u8>, A::Error> {
        if matches!(self, Encoding::Snappy) && !body.is_empty() && !body.starts_with(SNAPPY_STREAM) {
            return unpack_snappy_block(body, max_bytes, account);
        }
        if matches!(self, Encoding::Lz4) && is_cut_lz4(body) {
            return Err(UnpackError::Invalid(self, io::ErrorKind::UnexpectedEof.into()).into());
        }
        let mut reader = self.reader(body);
        let mut plain = Vec::new();
        // Decompresses until the output exceeds `bytes` or the body ends. Returns whether the body has ended.
        let mut read_beyond = |bytes: usize| -> Result<bool, A::Error> {
            while plain.len() <= bytes.min(max_bytes) {
                let read = reader.by_ref().take(STEP_BYTES).read_to_end(&mut plain);
                match read.map_err(|error| UnpackError::Invalid(self, error))? {
                    0 => return Ok(true),
                    more => account.charge(more as u64)?,
                }
            }
            Ok(false)
        };
        // The compressed size says little about the work, so the size of the output decides when to move off the async
        // worker.
        if read_beyond(LARGE_BODY_BYTES)? || off_worker(true, || read_beyond(max_bytes))? {
            return Ok(plain);
        }
        Err(UnpackError::TooLarge(max_bytes).into())
    }

    fn name(self) -> &'static str {
        match self {
            Encoding::Gzip | Encoding::FlushedGzip => "Gzip",
            Encoding::Deflate | Encoding::RawDeflate => "Deflate",
            Encoding::Zstd => "Zstd",
            Encoding::Lz4 => "Lz4",
            Encoding::Snappy => "Snappy",
        }
    }

    fn reader(self, body: &[u8]) -> Box<dyn Read + '_> {
        match self {
            Encoding::Gzip => Box::new(MultiGzDecoder::new(body)),
            Encoding::FlushedGzip => Box::new(FlushedGzip {
                decoder: MultiGzDecoder::new(body),
                is_in_line: false,
            }),
            Encoding::Deflate => Box::new(ZlibDecoder::new(body)),
            Encoding::RawDeflate => Box::new(DeflateDecoder::new(body)),
            Encoding::Lz4 => Box::new(lz4_flex::frame::FrameDecoder::new(body)),
            Encoding::Snappy => Box::new(snap::read::FrameDecoder::new(body)),
            Encoding::Zstd => Box::new(Zstd {
                context: DCtx::create(),
                rest: body,
                in_frame: false,
            }),
        }
    }
}

fn unpack_snappy_block<A: MemoryAccount>(
    body: &[u8],
    max_bytes: usize,
    account: &mut A,
) -> Result<Vec<u8>, A::Error> {
    let plain_bytes = decompressed_snappy_bytes(body, max_bytes);
    account.charge(plain_bytes as u64)?;
    let mut plain = Vec::new();
    let decompress = || decompress_snappy(body, max_bytes, &mut plain);
    match off_worker(plain_bytes >= LARGE_BODY_BYTES, decompress) {
        Ok(()) => Ok(plain),
        Err(DecodeError::TooLarge { .. }) => Err(UnpackError::TooLarge(max_bytes).into()),
        Err(error) => Err(UnpackError::Invalid(Encoding::Snappy, io::Error::other(error)).into()),
    }
}

/// Whether an LZ4 frame lacks the four zero bytes that end it. This is checked here because the decoder would accept a
/// frame that is truncated between two blocks.
fn is_cut_lz4(body: &[u8]) -> bool {
    const HAS_CHECKSUM: u8 = 4;
    let Some(frame) = body.strip_prefix(LZ4_FRAME) else {
        return false;
    };
    match frame {
        [flags, .., 0, 0, 0, 0, _, _, _, _] if flags & HAS_CHECKSUM != 0 => false,
        [flags, .., 0, 0, 0, 0] => flags & HAS_CHECKSUM != 0,
        _ => true,
    }
}

struct FlushedGzip<'a> {
    decoder: MultiGzDecoder<&'a [u8]>,
    is_in_line: bool,
}

impl Read for FlushedGzip<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        match self.decoder.read(into) {
            Ok(bytes @ 1..) => {
                self.is_in_line = into[bytes - 1] != b'\n';
                Ok(bytes)
            }
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof && !self.is_in_line => Ok(0),
            other => other,
        }
    }
}

struct Zstd<'a> {
    context: DCtx<'static>,
    rest: &'a [u8],
    in_frame: bool,
}

impl Read for Zstd<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let mut out = OutBuffer::around(into);
        while out.pos() == 0 && (self.in_frame || !self.rest.is_empty()) {
            // Only frames of the current format are accepted. The library would also read formats from before 2016,
            // with code that isn't made for untrusted input.
            if !self.in_frame && !self.rest.starts_with(&zstd_safe::MAGICNUMBER.to_le_bytes()) {
                return Err(io::Error::other("expected a frame"));
            }
            let mut input = InBuffer::around(self.rest);
            let left = self.context.decompress_stream(&mut out, &mut input);
            self.in_frame = left.map_err(|code| io::Error::other(zstd_safe::get_error_name(code)))? > 0;
            self.rest = &self.rest[input.pos()..];
            if self.in_frame && input.pos() + out.pos() == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(out.pos())
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use lz4_flex::frame::{FrameEncoder, FrameInfo};

    use super::*;

    struct Unlimited;

    impl MemoryAccount for Unlimited {
        type Error = UnpackError;

        fn charge(&mut self, _: u64) -> Result<(), UnpackError> {
            Ok(())
        }
    }

    #[test]
    fn a_frame_of_lz4_is_refused_wherever_it_is_cut() {
        for has_checksum in [false, true] {
            let info = FrameInfo::new().content_checksum(has_checksum);
            let mut encoder = FrameEncoder::with_frame_info(info, Vec::new());
            encoder.write_all(b"a line\n").unwrap();
            let frame = encoder.finish().unwrap();
            let unpack = |bytes: usize| Encoding::Lz4.unpack(&frame[..bytes], 100, &mut Unlimited);
            assert_eq!(unpack(frame.len()).unwrap(), b"a line\n");
            for bytes in 1..frame.len() {
                assert!(unpack(bytes).is_err(), "cut to {bytes}");
            }
        }
    }

    #[test]
    fn a_block_of_snappy_that_declares_more_than_it_can_hold_is_invalid() {
        let declares_a_megabyte = [0x80, 0x80, 0x40, 0];
        let unpack = |max_bytes| Encoding::Snappy.unpack(&declares_a_megabyte, max_bytes, &mut Unlimited);
        assert!(matches!(unpack(2 << 20), Err(UnpackError::Invalid(..))));
        assert!(matches!(unpack(100), Err(UnpackError::TooLarge(100))));
    }
}
