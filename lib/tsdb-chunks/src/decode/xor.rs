//! Prometheus's XOR chunks of floats, as `tsdb/chunkenc/xor.go` writes them.

use super::bits::BitReader;
use crate::ChunkError;

/// Appends the samples of a chunk to `out`, in time order. Each is a timestamp in milliseconds and the exact bits of a
/// value.
pub fn decode(data: &[u8], out: &mut Vec<(i64, u64)>) -> Result<(), ChunkError> {
    let mut bits = BitReader::new(data);
    let count = bits.read(16)?;
    if count == 0 {
        return Ok(());
    }
    let mut timestamp = bits.varint()?;
    let mut value = Value::new(bits.read(64)?);
    out.push((timestamp, value.bits));
    let mut delta = 0i64;
    for number in 1..count {
        delta = match number {
            1 => i64::try_from(bits.uvarint()?)
                .map_err(|_| ChunkError::OutOfRange("two times are too far apart"))?,
            _ => delta.wrapping_add(delta_of_delta(&mut bits)?),
        };
        timestamp = timestamp.wrapping_add(delta);
        value.next(&mut bits)?;
        out.push((timestamp, value.bits));
    }
    Ok(())
}

fn delta_of_delta(bits: &mut BitReader<'_>) -> Result<i64, ChunkError> {
    let mut ones = 0;
    while ones < 4 && bits.read(1)? == 1 {
        ones += 1;
    }
    let size = match ones {
        0 => return Ok(0),
        1 => 14,
        2 => 17,
        3 => 20,
        _ => return Ok(bits.read(64)? as i64),
    };
    bits.signed(size)
}

/// A float in XOR encoding: only the bits that differ from the previous value are stored.
pub(super) struct Value {
    pub(super) bits: u64,
    leading: u32,
    trailing: u32,
}

impl Value {
    pub(super) fn new(bits: u64) -> Value {
        Value {
            bits,
            leading: 0,
            trailing: 0,
        }
    }

    pub(super) fn next(&mut self, bits: &mut BitReader<'_>) -> Result<(), ChunkError> {
        if bits.read(1)? == 0 {
            return Ok(());
        }
        if bits.read(1)? == 1 {
            let leading = bits.read(5)? as u32;
            let significant = match bits.read(6)? as u32 {
                0 => 64,
                some => some,
            };
            if leading + significant > 64 {
                return Err(ChunkError::OutOfRange("a value has too many bits"));
            }
            self.leading = leading;
            self.trailing = 64 - leading - significant;
        }
        let changed = bits.read(64 - self.leading - self.trailing)?;
        self.bits ^= changed << self.trailing;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_cut_is_an_error() {
        let mut bytes = vec![0, 2, 0x90, 0x4e];
        bytes.extend(1.5f64.to_bits().to_be_bytes());
        bytes.extend([0x98, 0x75, 0x00]);
        let mut out = Vec::new();
        decode(&bytes, &mut out).unwrap();
        assert_eq!(out, [(5_000, 1.5f64.to_bits()), (20_000, 1.5f64.to_bits())]);
        for cut in 0..bytes.len() {
            assert!(decode(&bytes[..cut], &mut Vec::new()).is_err(), "{cut}");
        }
        assert!(decode(&[0, 0], &mut Vec::new()).is_ok());
        assert!(decode(&[0xff; 40], &mut Vec::new()).is_err());
    }

    #[test]
    fn steps_between_distances_have_four_sizes() {
        let read = |bytes: &[u8]| delta_of_delta(&mut BitReader::new(bytes)).unwrap();
        assert_eq!(read(&[0]), 0);
        // `10`, then 14 bits: 8192 stays positive, 8193 is -8191.
        assert_eq!(read(&[0b1010_0000, 0, 0]), 8_192);
        assert_eq!(read(&[0b1010_0000, 0, 0b0100_0000]), 8_192);
        assert_eq!(read(&[0b1010_0000, 0b0000_0001, 0]), -8_191);
        let mut large = vec![0b1111_0000];
        large.extend([0xff; 8]);
        assert_eq!(read(&large), 0x0fff_ffff_ffff_ffff);
    }
}
