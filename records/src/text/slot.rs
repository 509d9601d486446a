//! The kinds of slots, and how each kind formats its variable as text. A numeric slot can format any 64-bit value, so
//! its variable is never malformed.

/// In a template, this byte followed by the code of a slot stands for a variable. The byte never occurs in UTF-8.
pub(super) const MARKER: u8 = 0xff;
/// The maximum number of digits of a number in one slot.
pub(super) const MAX_DIGITS: usize = 19;
/// The maximum number of digits in a fraction of a second.
pub(super) const MAX_FRACTION_DIGITS: usize = 9;
/// Multiplying a byte by this repeats it in all eight bytes of a word.
pub(super) const ONES: u64 = u64::from_ne_bytes([1; 8]);
const DAY_SECONDS: u64 = 24 * 60 * 60;

pub(super) const POWERS_OF_TEN: [u64; MAX_DIGITS + 1] = {
    let mut powers = [1; MAX_DIGITS + 1];
    let mut at = 1;
    while at <= MAX_DIGITS {
        powers[at] = powers[at - 1] * 10;
        at += 1;
    }
    powers
};

/// For each length, the number of non-empty digit strings that are shorter. Adding the element for a string's length to
/// the string's value gives a number that also encodes the length, and so preserves leading zeros.
pub(super) const SHORTER: [u64; MAX_DIGITS + 1] = {
    let mut counts = [0; MAX_DIGITS + 1];
    let mut at = 2;
    while at <= MAX_DIGITS {
        counts[at] = counts[at - 1] + POWERS_OF_TEN[at - 1];
        at += 1;
    }
    counts
};

/// What a variable stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Slot {
    /// Decimal digits. The variable is their value plus the element of [`SHORTER`] for their length.
    Decimal,
    /// An IPv4 address without leading zeros.
    Address,
    /// The first three groups of a UUID.
    UuidStart { is_upper: bool },
    /// The last two groups of a UUID.
    UuidEnd { is_upper: bool },
    /// From 1 to 16 hexadecimal digits.
    Hex { digits: u8, is_upper: bool },
    /// A time of day as `HH:MM:SS`, with a fraction of up to nine digits. The variable is the time since midnight, in
    /// units of the last digit.
    Clock { digits: u8, has_comma: bool },
    /// The number of one of a row group's [strings](super::strings).
    String,
}

impl Slot {
    /// Returns the slot's code in a template. Codes are continuation bytes of UTF-8, so a search can't find a match
    /// that begins at a code.
    pub(super) fn code(self) -> u8 {
        match self {
            Slot::Decimal => 0x80,
            Slot::Address => 0x81,
            Slot::UuidStart { is_upper } => 0x82 + u8::from(is_upper),
            Slot::UuidEnd { is_upper } => 0x84 + u8::from(is_upper),
            Slot::String => 0x86,
            Slot::Clock { digits, has_comma } => 0x8c + 2 * digits + u8::from(has_comma),
            Slot::Hex { digits, is_upper } => 0xa0 + 2 * (digits - 1) + u8::from(is_upper),
        }
    }

    pub(super) fn of(code: u8) -> Option<Slot> {
        let is_odd = code & 1 == 1;
        Some(match code {
            0x80 => Slot::Decimal,
            0x81 => Slot::Address,
            0x82..=0x83 => Slot::UuidStart { is_upper: is_odd },
            0x84..=0x85 => Slot::UuidEnd { is_upper: is_odd },
            0x86 => Slot::String,
            0x8c..=0x9f => Slot::Clock {
                digits: (code - 0x8c) / 2,
                has_comma: is_odd,
            },
            0xa0..=0xbf => Slot::Hex {
                digits: (code - 0xa0) / 2 + 1,
                is_upper: is_odd,
            },
            _ => return None,
        })
    }

    /// Returns the variable of a clock slot that shows `time_ns` in UTC, or 0 if this slot is not a clock.
    #[inline]
    pub(super) fn predicted(self, time_ns: u64) -> u64 {
        match self {
            Slot::Clock { digits, .. } => {
                let of_day_ns = time_ns % (DAY_SECONDS * POWERS_OF_TEN[MAX_FRACTION_DIGITS]);
                without_digits(of_day_ns, MAX_FRACTION_DIGITS - usize::from(digits))
            }
            _ => 0,
        }
    }

    /// Appends the text of a variable that is not a string.
    #[inline]
    pub(super) fn write(self, variable: u64, out: &mut Vec<u8>) {
        match self {
            Slot::String => unreachable!("the templates write their strings"),
            Slot::Decimal if variable < SHORTER[2] => out.push(b'0' + variable as u8),
            Slot::Decimal if variable < SHORTER[3] => out.extend_from_slice(&pair(variable - SHORTER[2])),
            Slot::Decimal => {
                let longer = SHORTER[4..].iter().take_while(|shorter| **shorter <= variable);
                let digits = 3 + longer.count();
                write_digits(variable - SHORTER[digits], digits, out);
            }
            Slot::Address => {
                for byte in (variable as u32).to_be_bytes() {
                    write_digits(
                        byte.into(),
                        1 + usize::from(byte > 9) + usize::from(byte > 99),
                        out,
                    );
                    out.push(b'.');
                }
                out.pop();
            }
            Slot::UuidStart { is_upper } => {
                let hex = hex(variable, is_upper);
                out.extend_from_slice(&hex[..8]);
                out.push(b'-');
                out.extend_from_slice(&hex[8..12]);
                out.push(b'-');
                out.extend_from_slice(&hex[12..]);
            }
            Slot::UuidEnd { is_upper } => {
                let hex = hex(variable, is_upper);
                out.extend_from_slice(&hex[..4]);
                out.push(b'-');
                out.extend_from_slice(&hex[4..]);
            }
            Slot::Hex { digits, is_upper } => {
                out.extend_from_slice(&hex(variable, is_upper)[16 - usize::from(digits)..]);
            }
            Slot::Clock { digits, has_comma } => {
                let seconds = without_digits(variable, digits.into());
                let [hours, minutes, seconds] = [seconds / 3_600, seconds / 60 % 60, seconds % 60].map(pair);
                out.extend_from_slice(&[
                    hours[0], hours[1], b':', minutes[0], minutes[1], b':', seconds[0], seconds[1],
                ]);
                if digits > 0 {
                    out.push(if has_comma { b',' } else { b'.' });
                    write_digits(variable, digits.into(), out);
                }
            }
        }
    }
}

/// Drops the last `digits` digits of a number. The usual cases divide by a constant, which is many times faster.
#[inline]
fn without_digits(number: u64, digits: usize) -> u64 {
    match digits {
        0 => number,
        3 => number / 1_000,
        6 => number / 1_000_000,
        9 => number / 1_000_000_000,
        _ => number / POWERS_OF_TEN[digits],
    }
}

/// The last two digits of a number.
#[inline]
fn pair(number: u64) -> [u8; 2] {
    let number = (number % 100) as u8;
    [b'0' + number / 10, b'0' + number % 10]
}

/// Appends the last `digits` decimal digits of a number.
#[inline]
fn write_digits(mut number: u64, digits: usize, out: &mut Vec<u8>) {
    // Extend by a fixed length and then truncate, because a copy of a fixed length compiles without a function call.
    let end = out.len() + digits;
    out.extend_from_slice(&[0; MAX_DIGITS]);
    out.truncate(end);
    for digit in out[end - digits..].iter_mut().rev() {
        *digit = b'0' + (number % 10) as u8;
        number /= 10;
    }
}

#[inline]
fn hex(variable: u64, is_upper: bool) -> [u8; 16] {
    let past_nine = u64::from(if is_upper { b'A' } else { b'a' } - b'0' - 10);
    // Spread each group of four bits into a byte, then convert all eight bytes to digits at once.
    let digits = |half: u32| {
        let spread = u64::from(half);
        let spread = (spread | spread << 16) & 0x0000_ffff_0000_ffff;
        let spread = (spread | spread << 8) & 0x00ff_00ff_00ff_00ff;
        let spread = (spread | spread << 4) & (0x0f * ONES);
        let is_letter = ((spread + 6 * ONES) >> 4) & ONES;
        u128::from(spread + u64::from(b'0') * ONES + is_letter * past_nine)
    };
    (digits((variable >> 32) as u32) << 64 | digits(variable as u32)).to_be_bytes()
}
