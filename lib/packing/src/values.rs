//! Encodes a column of floats without losing any bit.
//!
//! Most measured values are short decimals. So the encoder looks for a power of ten such that nearly all values of the
//! column are integers divided by that power. If it finds one, it stores those integers (the *mantissas*), and stores
//! the few other values (the *exceptions*) raw.
//!
//! A sum of decimals is often a few units in the last place away from a decimal. For a column of such *near decimals*,
//! these distances are stored as well as the mantissas. Any other column is stored as the bits of its floats, mapped to
//! integers that sort like the numbers.

use quorate_series::STALE_NAN_BITS;
use quorate_series::varint::{Reader, put_u64};

use super::CodecError;
use super::ints::{self, IntsEncoder};

/// The largest exponent of ten tried.
const EXPONENT_MAX: u8 = 15;
/// The codec byte of a column of float bits. A codec byte below this number stands for a column of decimals, and is
/// that column's exponent.
const CODEC_BITS: u8 = 16;
/// If a column's first values have at most this many decimal places, the codec for near decimals isn't tried. Nine
/// places are enough for nanoseconds.
const GOOD_EXPONENT: u8 = 9;
/// If a column's values are near decimals with at most this many places, that codec is used without trying the others.
/// Six places are enough for microseconds. With more places, the digits may be noise.
const GOOD_NEAR_EXPONENT: u8 = 6;
/// The codec byte of a column of near decimals is this number plus the exponent.
const CODEC_NEAR: u8 = 32;
/// The maximum distance between a near decimal and its decimal, in units in the last place.
const NEAR_UNITS: i64 = 1 << 12;
/// The flag in the codec byte that says that exceptions follow.
const HAS_EXCEPTIONS: u8 = 0x80;
/// At most one in this many values may be stored raw. Stale markers don't count.
const VALUES_FOR_AN_EXCEPTION: usize = 16;
/// The number of values at the start of a column from which the exponent is guessed.
const GUESS_VALUES: usize = 32;
/// The largest mantissa that is tried. A larger float has no fraction anyway, and the differences between mantissas
/// must not overflow.
const MANTISSA_MAX: f64 = (1u64 << 60) as f64;
const KIND_STALE: u8 = 0;
const KIND_RAW: u8 = 1;

const POWERS: [f64; EXPONENT_MAX as usize + 1] = [
    1e0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15,
];

/// Encodes columns. It reuses its buffers, so that it doesn't allocate for each column.
#[derive(Debug, Default)]
pub struct ValuesEncoder {
    ints: IntsEncoder,
    mantissas: Vec<i64>,
    distances: Vec<i64>,
    exceptions: Vec<u32>,
}

impl ValuesEncoder {
    /// An encoder with empty buffers.
    pub fn new() -> Self {
        Self::default()
    }

    /// Appends the encoded column of value bits. The number of values is not part of it.
    pub fn encode(&mut self, bits: &[u64], out: &mut Vec<u8>) {
        // The exponent that suits the first values nearly always suits the whole column.
        let guess = find_exponent(&bits[..bits.len().min(GUESS_VALUES)], usize::MAX);
        let doubtful = guess.is_none_or(|exponent| exponent > GOOD_EXPONENT);
        let near = if doubtful {
            self.take_near_decimals(bits)
        } else {
            None
        };
        if let Some(exponent) = near.filter(|exponent| *exponent <= GOOD_NEAR_EXPONENT) {
            return self.put_near_decimals(exponent, out);
        }
        let from = out.len();
        if near.is_some_and(|exponent| {
            self.put_near_decimals(exponent, out);
            true
        }) {
            // Both encodings are written, and the shorter one is kept.
            let second_from = out.len();
            self.put_plain(bits, guess, out);
            if out.len() - second_from < second_from - from {
                out.drain(from..second_from);
            } else {
                out.truncate(second_from);
            }
        } else {
            self.put_plain(bits, guess, out);
        }
    }

    /// Appends the values as a column of decimals if they are decimals, and otherwise as float bits.
    fn put_plain(&mut self, bits: &[u64], guess: Option<u8>, out: &mut Vec<u8>) {
        let found = guess
            .filter(|exponent| self.take_decimals(bits, *exponent) == 0)
            .or_else(|| {
                let room = bits.len() / VALUES_FOR_AN_EXCEPTION;
                find_exponent(bits, room).filter(|exponent| self.take_decimals(bits, *exponent) <= room)
            });
        match found.filter(|_| self.exceptions.len() < bits.len()) {
            Some(exponent) => {
                let exceptional = !self.exceptions.is_empty();
                out.push(exponent | (u8::from(exceptional) * HAS_EXCEPTIONS));
                if exceptional {
                    self.put_exceptions(bits, out);
                }
            }
            None => {
                self.mantissas.clear();
                self.mantissas.extend(bits.iter().map(|bits| ordered(*bits)));
                out.push(CODEC_BITS);
            }
        }
        self.ints.encode(&self.mantissas, out);
    }

    fn put_near_decimals(&mut self, exponent: u8, out: &mut Vec<u8>) {
        out.push(CODEC_NEAR + exponent);
        self.ints.encode(&self.mantissas, out);
        self.ints.encode(&self.distances, out);
    }

    /// Fills `mantissas` and `distances` for the smallest exponent at which every value is a near decimal, and returns
    /// that exponent. Returns `None` if there is no such exponent.
    fn take_near_decimals(&mut self, bits: &[u64]) -> Option<u8> {
        let mut exponent = 0;
        'exponents: loop {
            let power = POWERS[usize::from(exponent)];
            self.mantissas.clear();
            self.distances.clear();
            for bits in bits {
                let Some((mantissa, distance)) = near_mantissa(*bits, power) else {
                    let near = |e: &u8| near_mantissa(*bits, POWERS[usize::from(*e)]).is_some();
                    exponent = (exponent + 1..=EXPONENT_MAX).find(near)?;
                    continue 'exponents;
                };
                self.mantissas.push(mantissa);
                self.distances.push(distance);
            }
            return Some(exponent);
        }
    }

    /// Fills `mantissas` and `exceptions`. Returns the number of exceptions that have to be stored raw, which are all
    /// except stale markers.
    fn take_decimals(&mut self, bits: &[u64], exponent: u8) -> usize {
        let power = POWERS[usize::from(exponent)];
        self.mantissas.clear();
        self.exceptions.clear();
        let mut last = 0;
        let mut raw = 0;
        for (position, bits) in (0u32..).zip(bits) {
            match mantissa(*bits, power) {
                Some(mantissa) => last = mantissa,
                None => {
                    raw += usize::from(*bits != STALE_NAN_BITS);
                    self.exceptions.push(position);
                }
            }
            self.mantissas.push(last);
        }
        // Exceptions at the start of the column get the mantissa of the first value after them.
        let leading = self
            .exceptions
            .iter()
            .zip(0u32..)
            .take_while(|(a, b)| *a == b)
            .count();
        if let Some(first) = self.mantissas.get(leading).copied() {
            self.mantissas[..leading].fill(first);
        }
        raw
    }

    fn put_exceptions(&self, bits: &[u64], out: &mut Vec<u8>) {
        put_u64(out, self.exceptions.len() as u64);
        let mut last = 0;
        for position in &self.exceptions {
            put_u64(out, u64::from(position - last));
            last = *position;
        }
        for position in &self.exceptions {
            match bits[*position as usize] {
                STALE_NAN_BITS => out.push(KIND_STALE),
                bits => {
                    out.push(KIND_RAW);
                    out.extend_from_slice(&bits.to_le_bytes());
                }
            }
        }
    }
}

/// Returns the integer that gives the float `bits` when it is divided by `power`, if there is one.
#[inline]
fn mantissa(bits: u64, power: f64) -> Option<i64> {
    let value = f64::from_bits(bits);
    let scaled = (value * power).round_ties_even();
    if !(-MANTISSA_MAX..=MANTISSA_MAX).contains(&scaled) {
        return None;
    }
    let mantissa = scaled as i64;
    ((mantissa as f64) / power)
        .to_bits()
        .eq(&bits)
        .then_some(mantissa)
}

/// Returns the mantissa of the decimal that is nearest to a float, and the distance between the two in units in the
/// last place. Returns `None` if the mantissa or the distance is too large.
#[inline]
fn near_mantissa(bits: u64, power: f64) -> Option<(i64, i64)> {
    let scaled = (f64::from_bits(bits) * power).round_ties_even();
    if !(-MANTISSA_MAX..=MANTISSA_MAX).contains(&scaled) {
        return None;
    }
    let mantissa = scaled as i64;
    let distance = ordered(bits).wrapping_sub(ordered((mantissa as f64 / power).to_bits()));
    (-NEAR_UNITS..=NEAR_UNITS)
        .contains(&distance)
        .then_some((mantissa, distance))
}

/// Returns the smallest exponent that suits all values, ignoring stale markers and values that no exponent suits.
/// Returns `None` if there are more than `unsuited_max` values that no exponent suits. A run of equal values counts
/// once.
fn find_exponent(bits: &[u64], unsuited_max: usize) -> Option<u8> {
    let mut exponent = 0;
    let mut unsuited = 0;
    let mut previous = None;
    for bits_of in bits {
        if *bits_of == STALE_NAN_BITS || previous == Some(*bits_of) {
            continue;
        }
        previous = Some(*bits_of);
        if mantissa(*bits_of, POWERS[usize::from(exponent)]).is_some() {
            continue;
        }
        let fits = |e: &u8| mantissa(*bits_of, POWERS[usize::from(*e)]).is_some();
        match (exponent + 1..=EXPONENT_MAX).find(fits) {
            Some(found) => exponent = found,
            None => {
                unsuited += 1;
                if unsuited > unsuited_max {
                    return None;
                }
            }
        }
    }
    Some(exponent)
}

/// Maps float bits to integers that sort like the numbers. The mapping of the bits is its own inverse.
#[inline]
fn ordered(bits: u64) -> i64 {
    let bits = bits as i64;
    bits ^ (((bits >> 63) as u64) >> 1) as i64
}

#[inline]
fn from_ordered(ordered_bits: i64) -> f64 {
    f64::from_bits(ordered(ordered_bits as u64) as u64)
}

/// The codec of an encoded column, whether or not it has exceptions.
pub fn codec_of(column: &[u8]) -> Option<u8> {
    column.first().map(|head| head & !HAS_EXCEPTIONS)
}

/// A readable description of a codec.
pub fn describe_codec(codec: u8) -> String {
    match codec {
        0 => "integers".to_owned(),
        1..=EXPONENT_MAX => format!("decimals of {codec} places"),
        CODEC_BITS => "floats".to_owned(),
        CODEC_NEAR.. if codec <= CODEC_NEAR + EXPONENT_MAX => {
            format!("near decimals of {} places", codec - CODEC_NEAR)
        }
        _ => "unknown".to_owned(),
    }
}

/// Decodes columns. It reuses its buffers, so that it doesn't allocate for each column.
#[derive(Debug, Default)]
pub struct ValuesDecoder {
    distances: Vec<i64>,
}

impl ValuesDecoder {
    /// A decoder with empty buffers.
    pub fn new() -> Self {
        Self::default()
    }

    /// Decodes a column of `count` values that takes all of `bytes`, and appends the values to `out`.
    pub fn decode(&mut self, bytes: &[u8], count: usize, out: &mut Vec<f64>) -> Result<(), CodecError> {
        let mut reader = Reader::new(bytes);
        let head = reader.u8().ok_or(CodecError::Malformed)?;
        let exceptional = head & HAS_EXCEPTIONS != 0;
        let (codec, near) = match head & !HAS_EXCEPTIONS {
            codec @ 0..=EXPONENT_MAX => (codec, false),
            CODEC_BITS if !exceptional => (CODEC_BITS, false),
            codec @ CODEC_NEAR.. if codec <= CODEC_NEAR + EXPONENT_MAX && !exceptional => {
                (codec - CODEC_NEAR, true)
            }
            _ => return Err(CodecError::UnknownCodec(head)),
        };
        let exceptions = if exceptional {
            skip_exceptions(&mut reader, count).ok_or(CodecError::Malformed)?
        } else {
            Exceptions::default()
        };
        let from = out.len();
        let read = match codec {
            CODEC_BITS => ints::decode_column(&mut reader, count, out, from_ordered),
            _ => ints::decode_column(&mut reader, count, out, |mantissa| mantissa as f64),
        };
        read.ok_or(CodecError::Malformed)?;
        self.distances.clear();
        if near {
            ints::decode(&mut reader, count, &mut self.distances)?;
        }
        if !reader.is_empty() {
            return Err(CodecError::Malformed);
        }
        let decoded = out.get_mut(from..).unwrap_or_default();
        if let 1..=EXPONENT_MAX = codec {
            let power = POWERS[usize::from(codec)];
            decoded.iter_mut().for_each(|value| *value /= power);
        }
        for (value, distance) in decoded.iter_mut().zip(&self.distances) {
            *value = from_ordered(ordered(value.to_bits()).wrapping_add(*distance));
        }
        exceptions.restore(decoded).ok_or(CodecError::Malformed)
    }
}

/// Values that are not decimals, still encoded.
#[derive(Default)]
struct Exceptions<'a> {
    count: usize,
    positions: Option<Reader<'a>>,
    values: Option<Reader<'a>>,
}

fn skip_exceptions<'a>(reader: &mut Reader<'a>, values: usize) -> Option<Exceptions<'a>> {
    let count = reader.varint_usize().filter(|count| *count <= values)?;
    let positions = *reader;
    for _ in 0..count {
        reader.varint()?;
    }
    let values = *reader;
    for _ in 0..count {
        match reader.u8()? {
            KIND_STALE => {}
            KIND_RAW => {
                reader.take(8)?;
            }
            _ => return None,
        }
    }
    Some(Exceptions {
        count,
        positions: Some(positions),
        values: Some(values),
    })
}

impl Exceptions<'_> {
    fn restore(self, out: &mut [f64]) -> Option<()> {
        let (Some(mut positions), Some(mut values)) = (self.positions, self.values) else {
            return Some(());
        };
        let mut at = 0usize;
        for _ in 0..self.count {
            at = at.checked_add(positions.varint_usize()?)?;
            let bits = match values.u8()? {
                KIND_STALE => STALE_NAN_BITS,
                _ => u64::from_le_bytes(values.array()?),
            };
            *out.get_mut(at)? = f64::from_bits(bits);
        }
        Some(())
    }
}
