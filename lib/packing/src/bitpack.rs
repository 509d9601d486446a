//! Integers of a fixed width in bits, least significant bit first, without gaps.

/// How many integers are unpacked at a time. Eight integers of any width take a whole number of bytes.
pub(super) const LANES: usize = 8;

/// Bytes that `count` integers of `width` bits take.
pub(super) fn packed_bytes(count: usize, width: u32) -> usize {
    (count * width as usize).div_ceil(8)
}

/// Appends the low `width` (0..=64) bits of each value. Higher bits are ignored.
pub(super) fn pack(values: &[u64], width: u32, out: &mut Vec<u8>) {
    if width == 0 {
        return;
    }
    let mask = u64::MAX >> (64 - width);
    let mut word = 0u64;
    let mut used = 0u32;
    for value in values {
        let value = value & mask;
        word |= value << used;
        used += width;
        if used >= 64 {
            out.extend_from_slice(&word.to_le_bytes());
            used -= 64;
            // If the value filled the word exactly, no bits carry over.
            word = if used == 0 { 0 } else { value >> (width - used) };
        }
    }
    out.extend_from_slice(&word.to_le_bytes()[..used.div_ceil(8) as usize]);
}

/// Fills `lanes` with the first integers of `bytes`. Bits beyond the end of `bytes` are read as zeros. Returns `None`
/// if `width` is too large.
#[inline]
pub(super) fn unpack(bytes: &[u8], width: u32, lanes: &mut [[u64; LANES]]) -> Option<()> {
    UNPACK.get(width as usize).map(|unpack| unpack(bytes, lanes))
}

/// Unpacks integers of one width. Each width gets its own copy of the function, so that offsets and shifts are
/// constants.
fn unpack_lanes<const WIDTH: usize>(mut bytes: &[u8], groups: &mut [[u64; LANES]]) {
    if WIDTH == 0 {
        return groups.fill([0; LANES]);
    }
    let mask = u64::MAX >> (64 - WIDTH.clamp(1, 64));
    for lanes in groups {
        let mut padded;
        // Each integer is read as a whole word that starts at its first byte, so eight extra bytes are needed. At the
        // end of the input they come from a padded copy.
        let group = match bytes.get(..WIDTH + 8) {
            Some(group) => group,
            None => {
                padded = [0; 64 + 8];
                padded[..bytes.len()].copy_from_slice(bytes);
                &padded[..WIDTH + 8]
            }
        };
        for (lane, out) in lanes.iter_mut().enumerate() {
            let byte = lane * WIDTH / 8;
            let shift = lane * WIDTH % 8;
            let word = group[byte..]
                .first_chunk()
                .map_or(0, |word| u64::from_le_bytes(*word));
            let mut value = word >> shift;
            if WIDTH + shift > 64 {
                value |= u64::from(group[byte + 8]) << (64 - shift);
            }
            *out = value & mask;
        }
        bytes = bytes.get(WIDTH..).unwrap_or_default();
    }
}

macro_rules! unpack_table {
    ($($width:literal)*) => { [$(unpack_lanes::<$width>),*] };
}

type UnpackLanes = fn(&[u8], &mut [[u64; LANES]]);
static UNPACK: [UnpackLanes; 65] = unpack_table!(
    0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24 25 26 27 28 29 30 31 32
    33 34 35 36 37 38 39 40 41 42 43 44 45 46 47 48 49 50 51 52 53 54 55 56 57 58 59 60 61 62 63 64
);

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn round_trip(values in proptest::collection::vec(any::<u64>(), 0..=64), width in 0u32..=64) {
            let mut bytes = Vec::new();
            pack(&values, width, &mut bytes);
            prop_assert_eq!(bytes.len(), packed_bytes(values.len(), width));
            let mask = if width == 0 { 0 } else { u64::MAX >> (64 - width) };
            let kept: Vec<u64> = values.iter().map(|v| v & mask).collect();
            // Neither old contents of `lanes` nor the bytes after the column may affect the result.
            for _ in 0..2 {
                let mut lanes = [[u64::MAX; LANES]; 8];
                prop_assert_eq!(unpack(&bytes, width, &mut lanes), Some(()));
                prop_assert_eq!(&lanes.as_flattened()[..kept.len()], &kept[..]);
                bytes.extend([0xff; 80]);
            }
            prop_assert_eq!(unpack(&bytes, 65, &mut []), None);
        }
    }
}
