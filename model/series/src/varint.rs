//! Unsigned LEB128 integers, which the stored formats use as length prefixes. The module also has a reader for
//! untrusted bytes, which returns `None` instead of reading past the end.

/// The maximum length of an encoded `u64`, in bytes.
pub const MAX_LEN: usize = 10;

/// Appends `value` with seven bits per byte, low bits first.
#[inline]
pub fn put_u64(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push((value as u8) | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

/// Appends a signed value, zigzag coded so that small magnitudes stay short.
#[inline]
pub fn put_i64(out: &mut Vec<u8>, value: i64) {
    put_u64(out, zigzag(value));
}

/// Maps a signed value to an unsigned one, so that small magnitudes of either sign become small numbers.
#[inline]
pub fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)) as u64
}

/// Reverses [`zigzag`].
#[inline]
pub fn unzigzag(value: u64) -> i64 {
    ((value >> 1) as i64) ^ -((value & 1) as i64)
}

/// Appends a length-prefixed byte string.
pub fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_u64(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// Reads forward over bytes that may be corrupt. Every method returns `None` if the bytes are malformed.
#[derive(Clone, Copy, Debug)]
pub struct Reader<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl<'a> Reader<'a> {
    /// Begins at the first byte.
    #[inline]
    pub fn new(bytes: &'a [u8]) -> Self {
        Self { bytes, at: 0 }
    }

    /// How many bytes were read.
    #[inline]
    pub fn position(&self) -> usize {
        self.at
    }

    /// How many bytes are left.
    #[inline]
    pub fn remaining(&self) -> usize {
        self.bytes.len() - self.at
    }

    /// Whether all bytes have been read.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.at == self.bytes.len()
    }

    /// One byte.
    #[inline]
    pub fn u8(&mut self) -> Option<u8> {
        let byte = *self.bytes.get(self.at)?;
        self.at += 1;
        Some(byte)
    }

    /// Reads a LEB128 integer. Only the shortest form is accepted, so each value has exactly one encoding.
    #[inline]
    pub fn varint(&mut self) -> Option<u64> {
        let first = *self.bytes.get(self.at)?;
        if first < 0x80 {
            self.at += 1;
            return Some(u64::from(first));
        }
        if let Some(second @ 1..0x80) = self.bytes.get(self.at + 1) {
            self.at += 2;
            return Some(u64::from(first & 0x7f) | u64::from(*second) << 7);
        }
        // Work on a copy, so that callers can keep the reader in registers.
        let mut long = *self;
        let value = long.varint_long();
        self.at = long.at;
        value
    }

    /// Like [`Self::varint`], but for a column of numbers whose lengths are unpredictable. No branch depends on the
    /// length.
    #[inline(always)]
    pub fn varint_of_column(&mut self) -> Option<u64> {
        let word = self.bytes.get(self.at..).and_then(<[u8]>::first_chunk);
        let word = word.map_or(u32::MAX, |word| u32::from_le_bytes(*word));
        let ends = !word & 0x8080_8080;
        if ends == 0 {
            return self.varint();
        }
        let before_last = ends.trailing_zeros() / 8;
        let digits = word & (ends ^ ends.wrapping_sub(1)) & 0x7f7f_7f7f;
        let pairs = digits & 0x007f_007f | (digits & 0x7f00_7f00) >> 1;
        self.at += before_last as usize + 1;
        let is_shortest = (before_last == 0) | (digits >> (8 * before_last) != 0);
        is_shortest.then_some(u64::from(pairs & 0x3fff | (pairs & 0x3fff_0000) >> 2))
    }

    fn varint_long(&mut self) -> Option<u64> {
        let mut value = 0u64;
        for index in 0..MAX_LEN {
            let byte = *self.bytes.get(self.at + index)?;
            let bits = u64::from(byte & 0x7f);
            if index == MAX_LEN - 1 && byte > 1 {
                return None;
            }
            value |= bits << (7 * index);
            if byte < 0x80 {
                if index > 0 && byte == 0 {
                    return None;
                }
                self.at += index + 1;
                return Some(value);
            }
        }
        None
    }

    /// Reads what [`put_i64`] wrote.
    #[inline]
    pub fn varint_i64(&mut self) -> Option<i64> {
        self.varint().map(unzigzag)
    }

    /// A length or a count.
    #[inline]
    pub fn varint_usize(&mut self) -> Option<usize> {
        usize::try_from(self.varint()?).ok()
    }

    /// The next `len` bytes.
    #[inline]
    pub fn take(&mut self, len: usize) -> Option<&'a [u8]> {
        let end = self.at.checked_add(len)?;
        let slice = self.bytes.get(self.at..end)?;
        self.at = end;
        Some(slice)
    }

    /// The next `N` bytes.
    #[inline]
    pub fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.take(N)?.try_into().ok()
    }

    /// A length-prefixed byte string.
    #[inline]
    pub fn bytes(&mut self) -> Option<&'a [u8]> {
        let len = self.varint_usize()?;
        self.take(len)
    }

    /// A length-prefixed string of UTF-8.
    #[inline]
    pub fn text(&mut self) -> Option<&'a str> {
        str::from_utf8(self.bytes()?).ok()
    }

    /// A float of eight bytes, little-endian.
    #[inline]
    pub fn f64(&mut self) -> Option<f64> {
        self.array().map(f64::from_le_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn integers_round_trip(value: u64, signed: i64) {
            let mut out = Vec::new();
            put_u64(&mut out, value);
            prop_assert!(out.len() <= MAX_LEN);
            put_i64(&mut out, signed);
            put_bytes(&mut out, b"xy");
            let mut reader = Reader::new(&out);
            prop_assert_eq!(reader.varint(), Some(value));
            prop_assert_eq!(reader.varint_i64(), Some(signed));
            prop_assert_eq!(reader.bytes(), Some(&b"xy"[..]));
            prop_assert!(reader.is_empty());
        }

        #[test]
        fn a_column_reads_as_single_numbers_do(
            bytes in proptest::collection::vec(prop_oneof![any::<u8>(), Just(0), Just(0x80)], 0..40),
        ) {
            let mut one = Reader::new(&bytes);
            let mut other = Reader::new(&bytes);
            while let Some(value) = one.varint() {
                prop_assert_eq!((other.varint_of_column(), other.position()), (Some(value), one.position()));
            }
            prop_assert_eq!(other.varint_of_column(), None);
        }

        #[test]
        fn garbage_never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..40)) {
            let mut reader = Reader::new(&bytes);
            while reader.varint().is_some() {}
            let mut reader = Reader::new(&bytes);
            while reader.bytes().is_some_and(|b| !b.is_empty()) {}
        }
    }

    #[test]
    fn longer_spellings_are_refused() {
        assert_eq!(Reader::new(&[0x80, 0x00]).varint(), None);
        assert_eq!(Reader::new(&[0x80]).varint(), None);
        assert_eq!(Reader::new(&[0xff; 11]).varint(), None);
    }
}
