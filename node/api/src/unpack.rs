//! Compressed bodies. Memory is charged as they grow.

use std::io::{self, Read};

use flate2::bufread::{MultiGzDecoder, ZlibDecoder};
use quorate_proto::ErrorCode;
use zstd_safe::{DCtx, InBuffer, OutBuffer};

use crate::{ApiError, Charge, off_worker};

/// More is unpacked where nobody waits.
const LARGE_BODY_BYTES: usize = 256 << 10;
/// How much is unpacked at a time.
const STEP_BYTES: u64 = 64 << 10;

/// How a body is compressed.
#[derive(Debug, Clone, Copy)]
pub enum Encoding {
    /// One or more members of gzip.
    Gzip,
    /// zlib, as HTTP names it.
    Deflate,
    /// Frames of Zstandard.
    Zstd,
    /// A frame of LZ4.
    Lz4,
    /// Snappy's format for streams, not the block of remote write.
    SnappyFrames,
}

impl Encoding {
    /// Fails beyond `max_bytes`. What is unpacked is added to `charge`.
    pub fn unpack(self, body: &[u8], max_bytes: usize, charge: &mut Charge) -> Result<Vec<u8>, ApiError> {
        let mut reader: Box<dyn Read> = match self {
            Encoding::Gzip => Box::new(MultiGzDecoder::new(body)),
            Encoding::Deflate => Box::new(ZlibDecoder::new(body)),
            Encoding::Lz4 => Box::new(lz4_flex::frame::FrameDecoder::new(body)),
            Encoding::SnappyFrames => Box::new(snap::read::FrameDecoder::new(body)),
            Encoding::Zstd => Box::new(Zstd {
                context: DCtx::create(),
                rest: body,
                in_frame: false,
            }),
        };
        let mut plain = Vec::new();
        // Says whether the body has ended.
        let mut read_beyond = |bytes: usize| -> Result<bool, ApiError> {
            while plain.len() <= bytes.min(max_bytes) {
                let read = reader.by_ref().take(STEP_BYTES).read_to_end(&mut plain);
                match read.map_err(|error| {
                    ApiError::new(
                        ErrorCode::BadData,
                        format!("the body is not valid {self:?}: {error}"),
                    )
                })? {
                    0 => return Ok(true),
                    more => charge.grow(more as u64)?,
                }
            }
            Ok(false)
        };
        // Only now it shows whether a small body is much work.
        if read_beyond(LARGE_BODY_BYTES)? || off_worker(true, || read_beyond(max_bytes))? {
            return Ok(plain);
        }
        let what = format!("the body unpacks to more than {max_bytes} bytes (write.max_decompressed_bytes)");
        Err(ApiError::new(ErrorCode::TooLarge, what))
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
            // The library also reads formats from before 2016, with code that is not made for strangers' bytes.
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
