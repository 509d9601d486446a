//! A bit writer for Prometheus's chunks.

/// Bits, most significant first.
#[derive(Default)]
pub(super) struct BitWriter {
    pub(super) bytes: Vec<u8>,
    /// The number of unused bits in the last byte.
    free: u32,
}

impl BitWriter {
    /// Creates a writer that appends to `bytes`.
    pub(super) fn after(bytes: Vec<u8>) -> BitWriter {
        BitWriter { bytes, free: 0 }
    }

    /// Appends the lowest `count` bits of `value`.
    pub(super) fn write(&mut self, value: u64, count: u32) {
        let mut left = count;
        while left > 0 {
            if self.free == 0 {
                self.bytes.push(0);
                self.free = 8;
            }
            let taken = self.free.min(left);
            let piece = (value >> (left - taken)) as u32 & ((1 << taken) - 1);
            self.free -= taken;
            if let Some(last) = self.bytes.last_mut() {
                *last |= (piece << self.free) as u8;
            }
            left -= taken;
        }
    }

    pub(super) fn uvarint(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.write(value & 0x7f | 0x80, 8);
            value >>= 7;
        }
        self.write(value, 8);
    }

    /// Writes a number as in `tsdb/chunkenc/varbit.go`: a 1 bit for each size that is too small, then a 0 bit unless
    /// the size is 64 bits, and then the number.
    pub(super) fn varbit_int(&mut self, value: i64) {
        let fits = |size: u32| size > 0 && (-((1 << (size - 1)) - 1)..=1 << (size - 1)).contains(&value);
        self.varbit(value as u64, |size| value == 0 || fits(size));
    }

    pub(super) fn varbit_uint(&mut self, value: u64) {
        self.varbit(value, |size| value >> size == 0);
    }

    fn varbit(&mut self, value: u64, fits: impl Fn(u32) -> bool) {
        const SIZES: [u32; 8] = [0, 3, 6, 9, 12, 18, 25, 56];
        for size in SIZES {
            if fits(size) {
                self.write(0, 1);
                return self.write(value, size);
            }
            self.write(1, 1);
        }
        self.write(value, 64);
    }
}

/// Writes each value as the XOR of its bits with those of the previous value.
#[derive(Default)]
pub(super) struct ValueWriter {
    bits: u64,
    /// The numbers of leading and trailing zeros that were last written. These numbers aren't written again as long as
    /// later XORs have at least as many zeros on both sides.
    window: Option<(u32, u32)>,
}

impl ValueWriter {
    /// Writes all 64 bits of the first value.
    pub(super) fn first(&mut self, out: &mut BitWriter, bits: u64) {
        out.write(bits, 64);
        self.bits = bits;
    }

    pub(super) fn write(&mut self, out: &mut BitWriter, bits: u64) {
        let change = bits ^ std::mem::replace(&mut self.bits, bits);
        if change == 0 {
            return out.write(0, 1);
        }
        // The number of leading zeros is stored in five bits, so it is capped at 31.
        let leading = change.leading_zeros().min(31);
        let trailing = change.trailing_zeros();
        if let Some((open_leading, open_trailing)) = self.window
            && leading >= open_leading
            && trailing >= open_trailing
        {
            out.write(0b10, 2);
            return out.write(change >> open_trailing, 64 - open_leading - open_trailing);
        }
        self.window = Some((leading, trailing));
        let significant = 64 - leading - trailing;
        out.write(0b11, 2);
        out.write(u64::from(leading), 5);
        // Six bits can't hold 64, so it is written as 0, which readers take as 64.
        out.write(u64::from(significant), 6);
        out.write(change >> trailing, significant);
    }
}
