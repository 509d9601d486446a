//! Chunks: up to [`SAMPLES_MAX`] samples of one series. Samples can be appended to an *open* chunk, and a *sealed*
//! chunk is immutable.
//!
//! A sealed chunk has the bytes `codec varint(count) zigzag(first timestamp) bits crc32c`. Codec 1 is an XOR codec in
//! the manner of Gorilla, most significant bit first. The first value is 64 raw bits. Then each sample has:
//! - its timestamp, as a zigzag-coded delta of deltas: `0` if that is zero, or `10` + 8 bits, `110` + 14 bits, `1110` +
//!   20 bits or `1111` + 64 bits (the delta before the first one counts as 0);
//! - its value, as the XOR with the previous value: `0` if that is zero, `10` + the bits of the last window, or `11` +
//!   6 bits leading zeros + 6 bits (length − 1) + the bits of a new window.
//!
//! A *window* is the range of bits of the XOR that is stored. All bits outside of it are zero.

use std::hint::select_unpredictable;
use std::sync::Arc;

use quorate_fault::mutant;
use quorate_series::varint::{Reader, put_i64, put_u64, unzigzag, zigzag};

use crate::frame::{Damage, seal, unseal};
use crate::head::arena::{Arena, Chain};

/// A chunk is sealed when it has this many samples.
pub(crate) const SAMPLES_MAX: usize = 240;
const CODEC_XOR: u8 = 1;
/// A window that is this many bits wider than needed is replaced, even though the value would fit into it.
const WINDOW_SLACK_BITS: u32 = 14;
/// The number of bytes that the first timestamp takes at the start of an open chunk.
const FIRST_BYTES: usize = 8;
/// Stands for "no window yet".
const NO_WINDOW: u8 = 64;

/// Why bytes are not a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ChunkError {
    #[error("the chunk's checksum does not match its bytes")]
    Checksum,
    #[error("the chunk has codec {0}, which this program does not know")]
    UnknownCodec(u8),
    #[error("the chunk is truncated or malformed")]
    Malformed,
}

/// A sealed chunk with its time bounds.
#[derive(Clone, Debug)]
pub(crate) struct Chunk {
    pub(crate) first_ms: i64,
    pub(crate) last_ms: i64,
    pub(crate) samples: u32,
    pub(crate) bytes: Arc<[u8]>,
}

/// The chunk that a series' next sample goes to. Its first timestamp, followed by its bits, is stored in a chain of the
/// shard's [`Arena`]. The caller keeps the last appended sample, and passes it in where it is needed.
///
/// Most series repeat one value at a fixed interval. Such a chunk is called a *run*, and has no chain: `word` holds the
/// value, and the timestamps are computed from the last timestamp, `delta` and `count`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OpenChunk {
    pub(super) chain: Chain,
    /// The newest bits, starting at the highest bit. They stay here until they fill a whole word, so most samples don't
    /// touch the chain.
    word: u64,
    /// The number of bits in `word`, which is less than 64.
    word_bits: u8,
    /// The time between the last two samples, in milliseconds.
    delta: u32,
    count: u8,
    window_leading: u8,
    window_trailing: u8,
}

/// A sample: Unix milliseconds and value bits.
pub(crate) type Sample = (i64, u64);

/// A code, and its length in bits. The code is in the lowest bits, and the others are zero.
type Code = (u64, u32);

impl OpenChunk {
    pub(crate) const EMPTY: Self = Self {
        chain: Chain::EMPTY,
        word: 0,
        word_bits: 0,
        delta: 0,
        count: 0,
        window_leading: NO_WINDOW,
        window_trailing: 0,
    };

    pub(crate) fn is_empty(&self) -> bool {
        self.count == 0
    }

    #[inline]
    fn is_full(&self) -> bool {
        usize::from(self.count) >= SAMPLES_MAX
    }

    /// Prefetches the memory that the next word will be written to.
    #[inline]
    pub(crate) fn prefetch(&self, arena: &Arena) {
        arena.prefetch(self.chain);
    }

    /// Appends a sample that is later than `last`, the sample appended before. Returns `false` if the sample does not
    /// fit, because the chunk is full or the time since `last` exceeds 32 bits.
    #[inline(always)]
    #[must_use]
    pub(crate) fn append(&mut self, arena: &mut Arena, last: Sample, sample: Sample) -> bool {
        if self.count == 0 {
            self.begin(sample);
            return true;
        }
        let Ok(delta) = u32::try_from(sample.0.wrapping_sub(last.0)) else {
            return false;
        };
        if self.is_full() {
            return false;
        }
        if self.chain.is_empty() {
            if sample.1 == self.word && (delta == self.delta || self.count == 1) {
                self.delta = delta;
                self.count += 1;
                return true;
            }
            self.encode_run(arena, last.0);
        }
        self.count += 1;
        let time = if delta == self.delta {
            (0, 1)
        } else {
            self.time_code(arena, delta)
        };
        let xor = sample.1 ^ last.1;
        if xor == 0 {
            self.put(arena, join(time, (0, 1)));
            return true;
        }
        let (window, value) = self.value_code(xor);
        let front = join(time, window);
        if front.1 + value.1 <= 64 {
            self.put(arena, join(front, value));
        } else {
            self.put(arena, front);
            self.put(arena, value);
        }
        true
    }

    /// Gives an empty chunk its first sample.
    pub(crate) fn begin(&mut self, sample: Sample) {
        self.word = sample.1;
        self.count = 1;
    }

    /// The first timestamp of a run.
    fn run_first_ms(&self, last_ms: i64) -> i64 {
        last_ms - i64::from(self.delta) * (i64::from(self.count) - 1)
    }

    /// Converts a run to a chain, with the same bits as if its samples had been encoded one by one.
    #[inline(never)]
    fn encode_run(&mut self, arena: &mut Arena, last_ms: i64) {
        let first_ms = self.run_first_ms(last_ms);
        arena.push(&mut self.chain, first_ms as u64);
        arena.push(&mut self.chain, std::mem::take(&mut self.word));
        if self.count == 1 {
            return;
        }
        let delta = std::mem::take(&mut self.delta);
        let time = self.time_code(arena, delta);
        self.put(arena, time);
        // The second sample needs one zero bit for its unchanged value. Each further sample needs two: one for its time
        // and one for its value.
        let mut zeros = 2 * u32::from(self.count) - 3;
        while zeros > 0 {
            let count = zeros.min(64);
            self.put(arena, (0, count));
            zeros -= count;
        }
    }

    /// Returns the code of a changed time between samples, in at most 32 bits. If the full code is longer, this
    /// function writes its leading bits to the chunk, and returns only the last 32.
    #[inline]
    fn time_code(&mut self, arena: &mut Arena, delta: u32) -> Code {
        let coded = zigzag(i64::from(delta) - i64::from(self.delta));
        self.delta = delta;
        if coded < 1 << 8 {
            (0b10 << 8 | coded, 10)
        } else if coded < 1 << 14 {
            (0b110 << 14 | coded, 17)
        } else if coded < 1 << 20 {
            (0b1110 << 20 | coded, 24)
        } else {
            self.put(arena, (0b1111 << 32 | coded >> 32, 36));
            (coded & u64::from(u32::MAX), 32)
        }
    }

    /// Returns the codes of a value's window and of its bits, given its XOR with the previous value, which must not be
    /// zero.
    #[inline(always)]
    fn value_code(&mut self, xor: u64) -> (Code, Code) {
        let own = (xor.leading_zeros(), xor.trailing_zeros());
        let last = (u32::from(self.window_leading), u32::from(self.window_trailing));
        // Branchless, because whether the window changes is unpredictable.
        let stays =
            (own.0 >= last.0) & (own.1 >= last.1) & (own.0 + own.1 <= last.0 + last.1 + WINDOW_SLACK_BITS);
        let leading = select_unpredictable(stays, last.0, own.0);
        let trailing = select_unpredictable(stays, last.1, own.1);
        self.window_leading = leading as u8;
        self.window_trailing = trailing as u8;
        let highest = 63u32.wrapping_sub(leading + trailing) % 64;
        let window = select_unpredictable(stays, 0b10, 0b11 << 12 | leading << 6 | highest);
        let window_bits = select_unpredictable(stays, 2, 14);
        (
            (u64::from(window), window_bits),
            (xor.wrapping_shr(trailing), highest + 1),
        )
    }

    /// Appends 1 to 64 bits.
    #[inline(always)]
    fn put(&mut self, arena: &mut Arena, (bits, count): Code) {
        let used = u32::from(self.word_bits % 64);
        let bits = bits.rotate_right(count);
        self.word |= bits >> used;
        self.word_bits = ((used + count) % 64) as u8;
        if used + count >= 64 {
            arena.push(&mut self.chain, self.word);
            self.word = bits << 1 << (63 - used);
        }
    }

    /// Moves the samples into a sealed `Chunk`, and leaves `self` empty. There must be at least one sample. `last_ms`
    /// is the last timestamp that was appended.
    pub(crate) fn seal(&mut self, arena: &mut Arena, last_ms: i64) -> Chunk {
        if self.chain.is_empty() {
            self.encode_run(arena, last_ms);
        }
        let bytes = self.bytes(arena);
        let (first_ms, bits) = split_first_ms(&bytes);
        let mut out = Vec::with_capacity(bits.len() + 32);
        let lost = mutant!("last_sample_of_chunk") && self.is_full();
        out.push(CODEC_XOR);
        put_u64(&mut out, u64::from(self.count) - u64::from(lost));
        put_i64(&mut out, first_ms);
        out.extend_from_slice(bits);
        seal(&mut out);
        let samples = u32::from(self.count);
        arena.free(self.chain);
        *self = Self::EMPTY;
        Chunk {
            first_ms,
            last_ms,
            samples,
            bytes: out.into(),
        }
    }

    /// Returns the first timestamp and the bits of a chunk that is not a run.
    fn bytes(&self, arena: &Arena) -> Vec<u8> {
        let mut bytes = arena.read(self.chain, self.word);
        bytes.truncate(bytes.len() - usize::from(64 - self.word_bits) / 8);
        bytes
    }

    /// Copies the current samples for a reader. There must be at least one, and the last is at `last_ms`.
    pub(crate) fn copy(&self, arena: &Arena, last_ms: i64) -> OpenCopy {
        if self.chain.is_empty() {
            return OpenCopy::Run {
                count: self.count,
                delta: self.delta,
                first: (self.run_first_ms(last_ms), self.word),
            };
        }
        OpenCopy::Encoded {
            count: self.count,
            bytes: self.bytes(arena),
        }
    }

    /// The value bits at a timestamp.
    pub(crate) fn find(&self, arena: &Arena, last_ms: i64, timestamp_ms: i64) -> Option<u64> {
        let mut found = None;
        let visit = |t, v| {
            if t == timestamp_ms {
                found = Some(v);
            }
            t < timestamp_ms
        };
        self.copy(arena, last_ms).decode(visit).ok()?;
        found
    }
}

/// Concatenates two codes, which together must have at most 64 bits.
#[inline(always)]
fn join(first: Code, second: Code) -> Code {
    (first.0.wrapping_shl(second.1) | second.0, first.1 + second.1)
}

/// A copy of an open chunk's samples at one moment. It never leaves memory, so it has no checksum.
#[derive(Clone, Debug)]
pub(crate) enum OpenCopy {
    /// The bytes are the first timestamp, then the bits.
    Encoded { count: u8, bytes: Vec<u8> },
    /// The first sample is repeated after each `delta` milliseconds.
    Run { count: u8, delta: u32, first: Sample },
}

/// The first timestamp and the bits of an open chunk.
fn split_first_ms(bytes: &[u8]) -> (i64, &[u8]) {
    let split = bytes.split_first_chunk::<FIRST_BYTES>();
    split.map_or((i64::MAX, &[]), |(first, bits)| {
        (i64::from_be_bytes(*first), bits)
    })
}

impl OpenCopy {
    pub(crate) fn first_ms(&self) -> i64 {
        match self {
            Self::Encoded { bytes, .. } => split_first_ms(bytes).0,
            Self::Run { first, .. } => first.0,
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Encoded { bytes, .. } => split_first_ms(bytes).1.len(),
            Self::Run { .. } => size_of::<u64>(),
        }
    }

    /// Like [`decode`], for the samples of this copy.
    #[inline]
    pub(crate) fn decode(&self, mut visit: impl FnMut(i64, u64) -> bool) -> Result<(), ChunkError> {
        match self {
            Self::Encoded { count, bytes } => {
                let (first_ms, bytes) = split_first_ms(bytes);
                let bits = BitReader { bytes, at: 0 };
                decode_xor(bits, usize::from(*count), first_ms, visit).ok_or(ChunkError::Malformed)
            }
            Self::Run { count, delta, first } => {
                (0..i64::from(*count)).all(|at| visit(first.0 + at * i64::from(*delta), first.1));
                Ok(())
            }
        }
    }
}

/// The timestamp codes with the prefixes `10`, `110` and `1110`: for each, the number of bits in the prefix and in the
/// delta of deltas that follows.
const TIME_CODES: [(u32, u32); 3] = [(2, 8), (3, 14), (4, 20)];

/// Encodes samples in ascending time order into as few chunks as needed.
pub(crate) fn encode_all(samples: &[Sample]) -> Vec<Chunk> {
    encode_in(samples, &mut Arena::default())
}

/// Like [`encode_all`], but uses an existing arena.
pub(crate) fn encode_in(samples: &[Sample], arena: &mut Arena) -> Vec<Chunk> {
    let mut chunks = Vec::with_capacity(samples.len().div_ceil(SAMPLES_MAX));
    let mut open = OpenChunk::EMPTY;
    let mut last = (0, 0);
    for sample in samples {
        if !open.append(arena, last, *sample) {
            chunks.push(open.seal(arena, last.0));
            open.begin(*sample);
        }
        last = *sample;
    }
    if !open.is_empty() {
        chunks.push(open.seal(arena, last.0));
    }
    chunks
}

/// Calls `visit` with every `(timestamp, value bits)`, in order. Stops early when it returns `false`.
#[inline]
pub(crate) fn decode(bytes: &[u8], visit: impl FnMut(i64, u64) -> bool) -> Result<(), ChunkError> {
    let body = unseal(bytes).map_err(|damage| match damage {
        Damage::Short => ChunkError::Malformed,
        Damage::Checksum => ChunkError::Checksum,
    })?;
    let mut reader = Reader::new(body);
    let codec = reader.u8().ok_or(ChunkError::Malformed)?;
    if codec != CODEC_XOR {
        return Err(ChunkError::UnknownCodec(codec));
    }
    let count = reader
        .varint_usize()
        .filter(|n| (1..=SAMPLES_MAX).contains(n))
        .ok_or(ChunkError::Malformed)?;
    let first_ms = reader.varint_i64().ok_or(ChunkError::Malformed)?;
    let bits = BitReader {
        bytes: &body[reader.position()..],
        at: 0,
    };
    decode_xor(bits, count, first_ms, visit).ok_or(ChunkError::Malformed)
}

#[inline(always)]
fn decode_xor(
    mut bits: BitReader<'_>,
    count: usize,
    first_ms: i64,
    mut visit: impl FnMut(i64, u64) -> bool,
) -> Option<()> {
    let mut timestamp = first_ms;
    let mut delta = 0i64;
    let mut value = bits.get(64)?;
    let mut leading = u32::from(NO_WINDOW);
    let mut length = 0u32;
    if !visit(timestamp, value) {
        return Some(());
    }
    let mut left = count.saturating_sub(1);
    while left > 0 {
        let word = bits.peek();
        // Each pair of zero bits is a sample that repeats the previous interval and the previous value.
        if word >> 62 == 0 {
            let repeats = left.min((word | 0xff).leading_zeros() as usize / 2);
            bits.skip(2 * repeats as u32)?;
            left -= repeats;
            for _ in 0..repeats {
                timestamp = Some(timestamp.wrapping_add(delta)).filter(|next| *next > timestamp)?;
                if !visit(timestamp, value) {
                    return Some(());
                }
            }
            continue;
        }
        left -= 1;
        // Branch for the common case of evenly spaced samples. The other cases are unpredictable, so they use a table
        // instead of more branches.
        let (change, used) = if word >> 63 == 0 {
            (0, 1)
        } else if let Some((prefix, length)) = TIME_CODES.get(word.leading_ones() as usize - 1) {
            (word << prefix >> (64 - length), prefix + length)
        } else {
            bits.skip(4)?;
            (bits.get(64)?, 0)
        };
        delta = delta.wrapping_add(unzigzag(change));
        let next = timestamp.wrapping_add(delta);
        if next <= timestamp {
            return None;
        }
        timestamp = next;
        // Even after the longest timestamp code, `word` has enough bits left for the value's prefix and window, though
        // not for the value itself.
        let word = if used == 0 { bits.peek() } else { word << used };
        if word >> 63 == 0 {
            bits.skip(used + 1)?;
        } else {
            let same = word >> 62 == 0b10;
            leading = select_unpredictable(same, leading, (word << 2 >> 58) as u32);
            length = select_unpredictable(same, length, (word << 8 >> 58) as u32 + 1);
            if length == 0 || leading + length > 64 {
                return None;
            }
            bits.skip(used + select_unpredictable(same, 2, 14))?;
            value ^= bits.get(length)? << (64 - leading - length);
        }
        if !visit(timestamp, value) {
            break;
        }
    }
    Some(())
}

struct BitReader<'a> {
    bytes: &'a [u8],
    /// The position in bits, which is never beyond the end.
    at: usize,
}

impl BitReader<'_> {
    /// Returns at least the next 57 bits, without advancing. Bits beyond the end are zero.
    #[inline(always)]
    fn peek(&self) -> u64 {
        let byte = self.at / 8;
        let word = match self.bytes.get(byte..byte + 8) {
            Some(word) => word.try_into().map_or(0, u64::from_be_bytes),
            None => last_word(self.bytes.get(byte..).unwrap_or_default()),
        };
        word << (self.at % 8)
    }

    /// Advances by `count` bits. Returns `None` if that would pass the end.
    #[inline]
    fn skip(&mut self, count: u32) -> Option<()> {
        let end = self.at.wrapping_add(count as usize);
        (end <= self.bytes.len().wrapping_mul(8)).then(|| self.at = end)
    }

    /// The next `count` (1..=64) bits.
    #[inline(always)]
    fn get(&mut self, count: u32) -> Option<u64> {
        let word = self.peek();
        let at = self.at;
        self.skip(count)?;
        let here = 64 - (at % 8) as u32;
        if count <= here {
            return Some(word >> (64 - count));
        }
        // The value reaches into a ninth byte. `skip` has checked that the byte exists.
        let missing = count - here;
        let ninth = u64::from(*self.bytes.get(at / 8 + 8)?);
        Some(word >> (64 - count) | ninth >> (8 - missing))
    }
}

/// Converts fewer than eight bytes to a word, padded with zeros.
#[cold]
fn last_word(rest: &[u8]) -> u64 {
    let positions = rest.iter().zip((0..8).rev());
    positions.fold(0, |word, (byte, position)| {
        word | u64::from(*byte) << (8 * position)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn decode_all(bytes: &[u8]) -> Result<Vec<(i64, u64)>, ChunkError> {
        let mut out = Vec::new();
        decode(bytes, |t, v| {
            out.push((t, v));
            true
        })?;
        Ok(out)
    }

    fn samples_strategy() -> impl Strategy<Value = Vec<(i64, u64)>> {
        let step = prop_oneof![5 => Just(15_000u64), 3 => 14_990u64..15_010, 1 => 1u64..1 << 40];
        let bits = prop_oneof![
            3 => Just(1.5f64.to_bits()),
            3 => (0u32..1000).prop_map(|v| f64::from(v).to_bits()),
            1 => any::<u64>(),
        ];
        (
            -1i64 << 42..1 << 42,
            proptest::collection::vec((step, bits), 1..400),
        )
            .prop_map(|(start, steps)| {
                let mut timestamp = start;
                steps
                    .into_iter()
                    .map(|(step, bits)| {
                        timestamp += step as i64;
                        (timestamp, bits)
                    })
                    .collect()
            })
    }

    #[test]
    fn golden() {
        let samples: Vec<(i64, u64)> = (0..20)
            .map(|i| {
                (
                    1_700_000_000_000 + i * 15_000 + i % 3,
                    (100.0 + (i * i) as f64 / 4.0).to_bits(),
                )
            })
            .collect();
        let chunks = encode_all(&samples);
        crate::golden::check("chunk-xor-v1", &chunks[0].bytes);
        assert_eq!(decode_all(&chunks[0].bytes).unwrap(), samples);
    }

    #[test]
    fn constant_series_take_two_bits_a_sample() {
        let samples: Vec<(i64, u64)> = (0..240).map(|i| (i * 15_000, 1f64.to_bits())).collect();
        let chunk = &encode_all(&samples)[0];
        assert!(chunk.bytes.len() < 80, "{}", chunk.bytes.len());
    }

    /// Appends samples to one chunk. With `is_encoded`, it is never a run.
    fn open_chunk(samples: &[Sample], is_encoded: bool, arena: &mut Arena) -> OpenChunk {
        let mut open = OpenChunk::EMPTY;
        open.begin(samples[0]);
        if is_encoded {
            open.encode_run(arena, samples[0].0);
        }
        for two in samples.windows(2) {
            assert!(open.append(arena, two[0], two[1]));
        }
        open
    }

    proptest! {
        #[test]
        fn a_run_takes_no_memory_and_changes_no_byte(
            first_ms in prop_oneof![Just(i64::MIN + 1), -1i64 << 42..1 << 42],
            delta in prop_oneof![1..300_000u32, 1..=u32::MAX],
            bits: u64,
            count in 1..=SAMPLES_MAX,
            rest in proptest::collection::vec((1..30_000i64, 0..3u64), 0..4),
        ) {
            let mut samples = Vec::from_iter((0..count as i64).map(|at| (first_ms + at * i64::from(delta), bits)));
            let mut arena = Arena::default();
            let mut last_ms = samples[count - 1].0;
            let run = open_chunk(&samples, false, &mut arena);
            let mut read = Vec::new();
            prop_assert_eq!(arena.bytes(), 0);
            run.copy(&arena, last_ms).decode(|t, v| { read.push((t, v)); true }).unwrap();
            prop_assert_eq!(&read, &samples);

            for (step, xor) in rest.into_iter().take(SAMPLES_MAX - count) {
                last_ms += step;
                samples.push((last_ms, bits ^ xor));
            }
            let [chunk, expected] = [false, true].map(|is| open_chunk(&samples, is, &mut arena).seal(&mut arena, last_ms));
            prop_assert_eq!(&chunk.bytes, &expected.bytes);
            prop_assert_eq!(decode_all(&chunk.bytes).unwrap(), samples);
            prop_assert_eq!(arena.bytes(), 0);
        }

        #[test]
        fn round_trip(samples in samples_strategy()) {
            let mut back = Vec::new();
            for chunk in encode_all(&samples) {
                let part = decode_all(&chunk.bytes).unwrap();
                prop_assert_eq!(chunk.first_ms, part[0].0);
                prop_assert_eq!(chunk.last_ms, part[part.len() - 1].0);
                prop_assert_eq!(chunk.samples as usize, part.len());
                let mut arena = Arena::default();
                let mut open = OpenChunk::EMPTY;
                let mut last = (0, 0);
                for (t, v) in &part {
                    prop_assert!(open.append(&mut arena, last, (*t, *v)));
                    last = (*t, *v);
                    prop_assert_eq!(open.find(&arena, *t, *t), Some(*v));
                    prop_assert_eq!(open.find(&arena, *t, *t - 1).is_some(), part.iter().any(|s| s.0 == *t - 1));
                }
                back.extend(part);
            }
            prop_assert_eq!(back, samples);
        }

        #[test]
        fn extreme_timestamps(times in proptest::collection::btree_set(any::<i64>(), 1..20), bits: u64) {
            let samples: Vec<(i64, u64)> = times.into_iter().map(|t| (t, bits ^ t as u64)).collect();
            let back: Vec<(i64, u64)> =
                encode_all(&samples).iter().flat_map(|chunk| decode_all(&chunk.bytes).unwrap()).collect();
            prop_assert_eq!(back, samples);
        }

        #[test]
        fn damage_is_seen(samples in samples_strategy(), at: usize, xor in 1u8..=255) {
            let mut bytes = encode_all(&samples)[0].bytes.to_vec();
            let at = at % bytes.len();
            bytes[at] ^= xor;
            prop_assert!(decode_all(&bytes).is_err());
            bytes.truncate(at);
            prop_assert!(decode_all(&bytes).is_err());
        }

        #[test]
        fn garbage_with_a_fitting_checksum_never_panics(mut bytes in proptest::collection::vec(any::<u8>(), 0..60)) {
            bytes.insert(0, CODEC_XOR);
            let crc = crc32c::crc32c(&bytes);
            bytes.extend(crc.to_le_bytes());
            let _ = decode_all(&bytes);
        }
    }
}
