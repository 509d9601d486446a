//! A bit reader for Prometheus's chunks.

use crate::ChunkError;

/// Bits, most significant first.
pub(super) struct BitReader<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl<'a> BitReader<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> BitReader<'a> {
        BitReader { bytes, at: 0 }
    }

    pub(super) fn read(&mut self, count: u32) -> Result<u64, ChunkError> {
        let mut value = 0u64;
        let mut left = count;
        while left > 0 {
            let byte = *self.bytes.get(self.at / 8).ok_or(ChunkError::Truncated)?;
            let unread = 8 - (self.at % 8) as u32;
            let taken = unread.min(left);
            let bits = (u32::from(byte) >> (unread - taken)) & ((1 << taken) - 1);
            value = value.wrapping_shl(taken) | u64::from(bits);
            self.at += taken as usize;
            left -= taken;
        }
        Ok(value)
    }

    pub(super) fn uvarint(&mut self) -> Result<u64, ChunkError> {
        let mut value = 0u64;
        for shift in (0..64).step_by(7) {
            let byte = self.read(8)?;
            if shift == 63 && byte & 0x7f > 1 {
                return Err(ChunkError::OutOfRange("a number is too large"));
            }
            value |= (byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(ChunkError::OutOfRange("a number is too long"))
    }

    pub(super) fn varint(&mut self) -> Result<i64, ChunkError> {
        let raw = self.uvarint()?;
        Ok((raw >> 1) as i64 ^ -((raw & 1) as i64))
    }

    /// Reads a signed number of `size` bits. Unlike in two's complement, the range includes 2^(size-1) and excludes
    /// -2^(size-1).
    pub(super) fn signed(&mut self, size: u32) -> Result<i64, ChunkError> {
        let raw = self.read(size)? as i64;
        Ok(if size < 64 && raw > 1 << (size - 1) {
            raw - (1 << size)
        } else {
            raw
        })
    }

    /// Reads the size of a number, as in `tsdb/chunkenc/varbit.go`. The count of ones before the first zero selects the
    /// size.
    fn varbit_size(&mut self) -> Result<u32, ChunkError> {
        const SIZES: [u32; 8] = [0, 3, 6, 9, 12, 18, 25, 56];
        for size in SIZES {
            if self.read(1)? == 0 {
                return Ok(size);
            }
        }
        Ok(64)
    }

    pub(super) fn varbit_int(&mut self) -> Result<i64, ChunkError> {
        match self.varbit_size()? {
            0 => Ok(0),
            size => self.signed(size),
        }
    }

    pub(super) fn varbit_uint(&mut self) -> Result<u64, ChunkError> {
        let size = self.varbit_size()?;
        self.read(size)
    }
}
