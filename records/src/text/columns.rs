//! Prepares columns of variables for zstd. The numbers of a column are split into *planes*: one for the first byte of
//! every number, one for the second byte, and so on. Each plane gets an entropy code of its own.

use hashbrown::HashMap;
use quorate_series::varint::{Reader, put_bytes, put_i64, put_u64, unzigzag, zigzag};

use crate::page::Sections;

/// A column with fewer values is stored as a list of varints.
const MIN_VALUES: usize = 4;
/// A plane shorter than this is stored together with the headers, because a separate entropy code would take more space
/// than it saves.
const MIN_OWN_PLANE: usize = 192;
/// The approximate number of values that are sampled to estimate the encoded size of a sequence.
const SAMPLES: usize = 256;
/// The number of values at the start of a column that are checked for repeats. If nearly all of them are distinct, the
/// column gets no dictionary.
const PROBED_VALUES: usize = 1_024;
/// The approximate cost of an entropy code, in bits for each distinct byte value.
const SYMBOL_BITS: f32 = 5.0;

/// The flags of a column:
///
/// - `ERRORS`: the column stores the errors of a prediction instead of the values.
/// - `DICTIONARY`: the column has a dictionary.
/// - `BACKWARDS`: the column's dictionary codes count back from the newest value.
const ERRORS: u8 = 1;
const DICTIONARY: u8 = 2;
const BACKWARDS: u8 = 4;
/// The special symbols of a column with a dictionary: `NEW` stands for a value that hasn't occurred before, and `SAME`
/// repeats the previous value. All greater symbols encode a code in the dictionary.
const NEW: u64 = 0;
const SAME: u64 = 1;
/// A flag in the byte that holds the width of a sequence. It says that the sequence's numbers are differences.
const DIFFERENCES: u8 = 0x10;

/// The transformation that turns a sequence of values into small numbers.
#[derive(Clone, Copy)]
struct Sequence {
    are_differences: bool,
    /// The smallest value, or the first value if the sequence is stored as differences.
    base: u64,
    /// The number of planes.
    width: usize,
    bits: f32,
}

impl Sequence {
    #[inline]
    fn number(&self, values: &[u64], at: usize) -> u64 {
        if self.are_differences {
            zigzag(values[at].wrapping_sub(values[at.saturating_sub(1)]) as i64)
        } else {
            values[at].wrapping_sub(self.base)
        }
    }

    /// Visits the transformed number of each value. The loops are written so that the compiler vectorizes them.
    #[inline]
    fn each_number(&self, values: &[u64], mut visit: impl FnMut(u64)) {
        if !self.are_differences {
            return values
                .iter()
                .for_each(|value| visit(value.wrapping_sub(self.base)));
        }
        visit(0);
        let pairs = values.iter().zip(&values[1..]);
        pairs.for_each(|(before, value)| visit(zigzag(value.wrapping_sub(*before) as i64)));
    }

    fn new(values: &[u64], are_differences: bool) -> Sequence {
        let least = || values.iter().map(|value| *value as i64).min().unwrap_or(0) as u64;
        let mut sequence = Sequence {
            are_differences,
            base: if are_differences { values[0] } else { least() },
            width: 0,
            bits: 0.0,
        };
        let mut all = 0;
        sequence.each_number(values, |number| all |= number);
        sequence.width = (u64::BITS - all.leading_zeros()).div_ceil(8) as usize;
        // Use an odd stride, so that values that repeat with an even period are not always sampled at the same phase.
        let sampled = (0..values.len()).step_by((values.len() / SAMPLES) | 1);
        let samples: Vec<u64> = sampled.map(|at| sequence.number(values, at)).collect();
        let bits = |plane| plane_bits(&samples, plane, values.len());
        sequence.bits = (0..sequence.width).map(bits).sum();
        sequence
    }

    fn best(values: &[u64]) -> Sequence {
        let plain = Sequence::new(values, false);
        let differences = (plain.width > 0).then(|| Sequence::new(values, true));
        // Use differences only if they are clearly smaller, because estimates are rough and zstd finds more repeats in
        // plain numbers.
        differences
            .filter(|other| other.bits < 0.95 * plain.bits)
            .unwrap_or(plain)
    }
}

/// Estimates the bits that a plane of `count` numbers takes, from its entropy in `samples`.
fn plane_bits(samples: &[u64], plane: usize, count: usize) -> f32 {
    let mut uses = [0u16; 256];
    let total = samples.len() as f32;
    let bytes = || {
        samples
            .iter()
            .map(|number| usize::from((number >> (8 * plane)) as u8))
    };
    bytes().for_each(|byte| uses[byte] += 1);
    let occurring = bytes()
        .map(|byte| std::mem::take(&mut uses[byte]))
        .filter(|uses| *uses > 0);
    let bits =
        |uses: u16| f32::from(uses) / total * count as f32 * (total / f32::from(uses)).log2() + SYMBOL_BITS;
    occurring.map(bits).sum::<f32>().min(8.0 * count as f32)
}

/// Writes the columns of a row group.
#[derive(Default)]
pub(super) struct ColumnWriter {
    headers: Vec<u8>,
    planes: Sections,
    codes: HashMap<u64, u64>,
    /// The dictionary of the current column. `symbols` has the column's symbols twice: with codes that count from the
    /// oldest value, and with codes that count back from the newest.
    distinct: Vec<u64>,
    symbols: [Vec<u64>; 2],
}

impl ColumnWriter {
    /// Adds a column. If `errors` has the errors of a prediction of the values, and they take less space, they are
    /// stored instead of the values.
    pub(super) fn put<'a>(&mut self, mut values: &'a [u64], errors: Option<&'a [u64]>) {
        if values.len() < MIN_VALUES {
            return values.iter().for_each(|value| put_u64(&mut self.headers, *value));
        }
        let mut flags = 0;
        let mut plain = Sequence::best(values);
        if let Some(errors) = errors
            && let better = Sequence::best(errors)
            && better.bits < plain.bits
        {
            flags = ERRORS;
            plain = better;
            values = errors;
        }
        if plain.width > 0 && self.number_values(values) {
            let distinct = std::mem::take(&mut self.distinct);
            let symbols = std::mem::take(&mut self.symbols);
            let [forwards, backwards] = [0, 1].map(|way| Sequence::new(&symbols[way], false));
            let way = usize::from(backwards.bits < forwards.bits);
            let of_symbols = [forwards, backwards][way];
            let of_distinct = Sequence::best(&distinct);
            let is_better = of_symbols.bits + of_distinct.bits < plain.bits;
            if is_better {
                self.headers.push(flags | DICTIONARY | (way as u8 * BACKWARDS));
                self.put_sequence(&symbols[way], of_symbols);
                self.put_sequence(&distinct, of_distinct);
            }
            self.distinct = distinct;
            self.symbols = symbols;
            if is_better {
                return;
            }
        }
        self.headers.push(flags);
        self.put_sequence(values, plain);
    }

    /// Builds the dictionary of a column. Gives up and returns false if its values hardly repeat.
    fn number_values(&mut self, values: &[u64]) -> bool {
        // Shrink the hash table as well as clearing it, because each later `clear` takes time in proportion to the
        // table's capacity.
        self.codes.clear();
        self.codes.shrink_to(4 * values.len());
        self.distinct.clear();
        self.symbols.iter_mut().for_each(Vec::clear);
        for (at, value) in values.iter().enumerate() {
            let known = self.distinct.len() as u64;
            if at == PROBED_VALUES && self.distinct.len() > PROBED_VALUES / 32 * 31 {
                return false;
            }
            let symbols = if at > 0 && values[at - 1] == *value {
                [SAME; 2]
            } else if let code = *self.codes.entry(*value).or_insert(known)
                && code < known
            {
                [SAME + 1 + code, SAME + known - code]
            } else {
                self.distinct.push(*value);
                [NEW; 2]
            };
            self.symbols[0].push(symbols[0]);
            self.symbols[1].push(symbols[1]);
        }
        self.distinct.len() < values.len()
    }

    fn put_sequence(&mut self, values: &[u64], sequence: Sequence) {
        self.headers
            .push(sequence.width as u8 | (u8::from(sequence.are_differences) * DIFFERENCES));
        put_i64(&mut self.headers, sequence.base as i64);
        let mut numbers = Vec::with_capacity(values.len());
        sequence.each_number(values, |number| numbers.push(number));
        for plane in 0..sequence.width {
            let bytes = numbers.iter().map(|number| (number >> (8 * plane)) as u8);
            if values.len() < MIN_OWN_PLANE {
                self.headers.extend(bytes);
            } else {
                self.planes.starts.push(self.planes.bytes.len());
                self.planes.bytes.extend(bytes);
            }
        }
    }

    pub(super) fn finish(self) -> Sections {
        let mut bytes = Vec::with_capacity(8 + self.headers.len() + self.planes.bytes.len());
        put_bytes(&mut bytes, &self.headers);
        let starts = self
            .planes
            .starts
            .iter()
            .map(|start| bytes.len() + start)
            .collect();
        bytes.extend(self.planes.bytes);
        Sections { bytes, starts }
    }
}

/// Reads what a [`ColumnWriter`] has written.
pub(super) struct ColumnReader<'a> {
    headers: Reader<'a>,
    planes: Reader<'a>,
    distinct: Vec<u64>,
}

impl<'a> ColumnReader<'a> {
    pub(super) fn new(mut planes: Reader<'a>) -> Option<ColumnReader<'a>> {
        Some(ColumnReader {
            headers: Reader::new(planes.bytes()?),
            planes,
            distinct: Vec::new(),
        })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.headers.is_empty() && self.planes.is_empty()
    }

    /// Reads a column into `values`, which must be zeroed. Returns whether the numbers are the errors of a prediction,
    /// or `None` if the column is malformed.
    pub(super) fn read(&mut self, values: &mut [u64]) -> Option<bool> {
        if values.len() < MIN_VALUES {
            for value in values {
                *value = self.headers.varint()?;
            }
            return Some(false);
        }
        let flags = self
            .headers
            .u8()
            .filter(|flags| *flags <= (ERRORS | DICTIONARY | BACKWARDS))?;
        self.read_sequence(values)?;
        if flags & DICTIONARY != 0 {
            let mut distinct = std::mem::take(&mut self.distinct);
            distinct.clear();
            distinct.resize(values.iter().filter(|symbol| **symbol == NEW).count(), 0);
            self.read_sequence(&mut distinct)?;
            let mut known = 0u64;
            let mut code = 0;
            for value in values {
                let older = if flags & BACKWARDS == 0 {
                    value.wrapping_sub(SAME + 1)
                } else {
                    (known + SAME).wrapping_sub(*value)
                };
                code = if *value == SAME { code } else { older };
                code = if *value == NEW { known } else { code };
                known += u64::from(*value == NEW);
                *value = *distinct.get(code as usize)?;
            }
            self.distinct = distinct;
        }
        Some(flags & ERRORS != 0)
    }

    fn read_sequence(&mut self, values: &mut [u64]) -> Option<()> {
        let width = self.headers.u8()?;
        let mut base = self.headers.varint_i64()? as u64;
        let planes = Some(width & !DIFFERENCES).filter(|planes| *planes <= 8)?;
        let from = if values.len() < MIN_OWN_PLANE {
            &mut self.headers
        } else {
            &mut self.planes
        };
        for plane in 0..planes {
            let bytes = from.take(values.len())?;
            for (value, byte) in values.iter_mut().zip(bytes) {
                *value |= u64::from(*byte) << (8 * plane);
            }
        }
        if width & DIFFERENCES == 0 {
            values
                .iter_mut()
                .for_each(|value| *value = value.wrapping_add(base));
            return Some(());
        }
        for value in values {
            base = base.wrapping_add(unzigzag(*value) as u64);
            *value = base;
        }
        Some(())
    }
}
