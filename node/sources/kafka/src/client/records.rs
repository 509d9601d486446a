//! The record batches in the response to a fetch.

use std::borrow::Cow;
use std::collections::HashSet;
use std::io;

use bytes::Bytes;
use quorate_api::{ApiError, BytesInFlight, Charge};
use quorate_ingest::decompress_snappy;
use quorate_proto::ErrorCode;
use quorate_runtime::Encoding;
use quorate_sorting::Order as _;

use super::wire::{Reader, known_epoch, malformed};

/// Bits of a batch's attributes.
const CODEC: i16 = 7;
const TIME_OF_BROKER: i16 = 1 << 3;
const IN_TRANSACTION: i16 = 1 << 4;
const ENDS_TRANSACTION: i16 = 1 << 5;
/// The magic bytes with which Java's producers begin snappy data. Two version numbers follow, and then the data in
/// blocks.
const XERIAL: &[u8] = b"\x82SNAPPY\0";

/// Takes messages in their order.
pub(crate) trait RecordReader {
    /// Takes one message. Returns `false` if there is no room for it, in which case reading ends before it. A negative
    /// `time_ms` means that the message has no time.
    fn message(&mut self, offset: i64, time_ms: i64, value: &[u8]) -> Result<bool, ApiError>;
    /// Reports that a run of messages can never be read. The run begins at `offset`, and `messages` is its length.
    fn unreadable(&mut self, offset: i64, messages: u64, why: &str);
}

pub(crate) struct Records {
    bytes: Bytes,
    /// The producer and first offset of each aborted transaction, sorted by offset.
    aborted: Vec<(i64, i64)>,
}

#[derive(Default)]
struct RecordBatch<'a> {
    first_offset: i64,
    /// The offset after the batch. Compaction may have removed the messages just before it.
    end_offset: i64,
    attributes: i16,
    first_ms: i64,
    newest_ms: i64,
    producer: i64,
    count: i32,
    /// The batch's messages, which may be compressed. `None` in the formats before Kafka 0.11, which aren't read.
    packed: Option<&'a [u8]>,
}

impl Records {
    pub(super) fn new(bytes: Bytes, mut aborted: Vec<(i64, i64)>) -> Records {
        aborted.order_by_key(|(_, offset)| *offset);
        Records { bytes, aborted }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// The leader epoch of the last batch that begins at or before `offset`.
    pub(crate) fn epoch_at(&self, offset: i64) -> Option<i32> {
        let mut rest = Reader(&self.bytes);
        let mut epoch = None;
        while let Ok(first_offset) = rest.i64()
            && first_offset <= offset
            && let Ok(mut body) = rest.bytes(Reader::i32).map(Reader)
        {
            // Only format version 2 has the epoch at this position. Older formats have a checksum there.
            epoch = match (body.i32(), body.array()) {
                (Ok(epoch), Ok([2])) => known_epoch(epoch),
                _ => None,
            };
        }
        epoch
    }

    /// Passes the messages from offset `next` on to `reader`, and advances `next` past each message that was passed,
    /// even if a later one causes an error. Returns whether messages are left because `reader` had no room. A batch may
    /// unpack to at most `max_bytes`.
    pub(crate) fn read(
        &self,
        next: &mut i64,
        max_bytes: usize,
        budget: &BytesInFlight,
        reader: &mut dyn RecordReader,
    ) -> io::Result<bool> {
        let mut rest = Reader(&self.bytes);
        let mut aborted = self.aborted.iter().peekable();
        let mut aborting = HashSet::new();
        // The last batch may be truncated, which ends the loop without an error.
        while let Ok(offset) = rest.i64()
            && let Ok(body) = rest.bytes(Reader::i32)
        {
            let batch = RecordBatch::new(offset, Reader(body))?;
            while let Some((producer, _)) = aborted.next_if(|(_, first)| *first < batch.end_offset) {
                aborting.insert(*producer);
            }
            let is_aborted = batch.attributes & IN_TRANSACTION != 0 && aborting.contains(&batch.producer);
            if batch.attributes & ENDS_TRANSACTION != 0 {
                aborting.remove(&batch.producer);
            } else if !is_aborted && batch.count > 0 && batch.end_offset > *next {
                match batch.read(next, max_bytes, budget, reader) {
                    Ok(false) => {}
                    Ok(true) => return Ok(true),
                    Err(error) if error.code.retryable() => return Err(io::Error::other(error)),
                    Err(error) => {
                        let from = batch.first_offset.max(*next);
                        reader.unreadable(
                            from,
                            batch.end_offset.abs_diff(from).min(batch.count as u64),
                            &error.message,
                        );
                    }
                }
            }
            *next = batch.end_offset.max(*next);
        }
        Ok(false)
    }
}

impl<'a> RecordBatch<'a> {
    fn new(first_offset: i64, mut body: Reader<'a>) -> io::Result<RecordBatch<'a>> {
        let end = |last: i32| {
            first_offset
                .checked_add(i64::from(last) + 1)
                .ok_or_else(malformed)
        };
        let _leader_epoch = body.i32()?;
        let [version] = body.array()?;
        if version < 2 {
            return Ok(RecordBatch {
                first_offset,
                end_offset: end(0)?,
                count: 1,
                ..RecordBatch::default()
            });
        }
        // A damaged batch is an error and isn't skipped: the damage may have happened in transit, or another broker may
        // have an intact copy.
        if body.i32()?.cast_unsigned() != crc32c::crc32c(body.0) || version > 2 {
            return Err(io::Error::other(format!(
                "the batch at offset {first_offset} is damaged"
            )));
        }
        let attributes = body.i16()?;
        let end_offset = end(body.i32()?)?;
        let first_ms = body.i64()?;
        let newest_ms = body.i64()?;
        let producer = body.i64()?;
        let _producer_epoch = body.i16()?;
        let _sequence = body.i32()?;
        let count = body.i32()?;
        Ok(RecordBatch {
            first_offset,
            end_offset,
            attributes,
            first_ms,
            newest_ms,
            producer,
            count,
            packed: Some(body.0),
        })
    }

    /// Reads one batch as [`Records::read`] does.
    fn read(
        &self,
        next: &mut i64,
        max_bytes: usize,
        budget: &BytesInFlight,
        reader: &mut dyn RecordReader,
    ) -> Result<bool, ApiError> {
        let mut charge = budget.charge(0)?;
        let packed = self
            .packed
            .ok_or_else(|| bad("its format is from before Kafka 0.11"))?;
        let plain: Cow<'_, [u8]> = match self.attributes & CODEC {
            0 => packed.into(),
            1 => Encoding::Gzip.unpack(packed, max_bytes, &mut charge)?.into(),
            2 => unpack_snappy(packed, max_bytes, &mut charge)?.into(),
            3 => Encoding::Lz4.unpack(packed, max_bytes, &mut charge)?.into(),
            4 => Encoding::Zstd.unpack(packed, max_bytes, &mut charge)?.into(),
            other => return Err(bad(format!("its compression {other} is unknown"))),
        };
        let mut rest = Reader(&plain);
        for _ in 0..self.count {
            let (offset, time_ms, value) = self.record(&mut rest).map_err(bad)?;
            if offset >= *next {
                if !reader.message(offset, time_ms, value)? {
                    return Ok(true);
                }
                *next = offset + 1;
            }
        }
        Ok(false)
    }

    /// Reads one record, and returns its offset, time and value.
    fn record<'r>(&self, rest: &mut Reader<'r>) -> io::Result<(i64, i64, &'r [u8])> {
        let mut record = Reader(rest.bytes(Reader::varint)?);
        let _attributes = record.take(1)?;
        let later_ms = record.varint()?;
        let position = record.varint()?;
        let _key = record.bytes(Reader::varint)?;
        let value = record.bytes(Reader::varint)?;
        let offset = self
            .first_offset
            .checked_add(position)
            .filter(|offset| *offset < self.end_offset);
        let time_ms = match self.attributes & TIME_OF_BROKER {
            0 => self.first_ms.saturating_add(later_ms),
            _ => self.newest_ms,
        };
        Ok((offset.ok_or_else(malformed)?, time_ms, value))
    }
}

fn unpack_snappy(packed: &[u8], max_bytes: usize, charge: &mut Charge) -> Result<Vec<u8>, ApiError> {
    let mut plain = Vec::new();
    let mut piece = Vec::new();
    let mut add = |block| {
        decompress_snappy(block, max_bytes - plain.len(), &mut piece)?;
        plain.extend_from_slice(&piece);
        charge.grow(piece.len() as u64)
    };
    match packed.strip_prefix(XERIAL).map(Reader) {
        None => add(packed)?,
        Some(mut blocks) => {
            let _versions = blocks.take(8).map_err(bad)?;
            while !blocks.0.is_empty() {
                add(blocks.bytes(Reader::i32).map_err(bad)?)?;
            }
        }
    }
    Ok(plain)
}

fn bad(why: impl ToString) -> ApiError {
    ApiError::new(ErrorCode::BadData, why.to_string())
}

#[cfg(test)]
mod tests {
    use bytes::BufMut as _;
    use proptest::prelude::*;

    use super::*;

    /// A reader with room for four messages.
    impl RecordReader for Vec<String> {
        fn message(&mut self, offset: i64, time_ms: i64, value: &[u8]) -> Result<bool, ApiError> {
            let has_room = self.len() < 4;
            self.extend(has_room.then(|| format!("{offset}:{}@{time_ms}", value.escape_ascii())));
            Ok(has_room)
        }

        fn unreadable(&mut self, offset: i64, messages: u64, _: &str) {
            self.push(format!("{offset}:lost {messages}"));
        }
    }

    /// Two encoded records: `a`, and `b` a millisecond later.
    const TWO: &[u8] = b"\x0e\0\0\0\x01\x02a\0\x0e\0\x02\x02\x01\x02b\0";

    fn batch(offset: i64, attributes: i16, producer: i64, packed: &[u8]) -> Vec<u8> {
        let mut head = Vec::new();
        let mut body = Vec::new();
        body.put_i16(attributes);
        body.put_i32(1);
        [10, 99, producer]
            .into_iter()
            .for_each(|number| body.put_i64(number));
        body.put_bytes(0, 6);
        body.put_i32(2);
        body.put_slice(packed);
        head.put_i64(offset);
        head.put_i32(body.len() as i32 + 9);
        head.put_slice(&[0, 0, 0, 0, 2]);
        head.put_u32(crc32c::crc32c(&body));
        [head, body].concat()
    }

    fn read(batches: &[Vec<u8>], mut next: i64) -> String {
        let records = Records::new(batches.concat().into(), vec![(7, 0)]);
        let mut seen = Vec::new();
        let left = records.read(&mut next, 1_000, &BytesInFlight::new(1 << 20), &mut seen);
        format!("{} -> {next} {:?}", seen.join(" "), left.ok())
    }

    #[test]
    fn reading_begins_and_ends_within_batches() {
        let mut all = [
            batch(0, 0, 1, TWO),
            batch(2, TIME_OF_BROKER, 1, TWO),
            batch(8, 0, 1, TWO),
        ];
        assert_eq!(read(&all, 1), "1:b@11 2:a@99 3:b@99 8:a@10 -> 9 Some(true)");
        all[2][30] ^= 1;
        assert_eq!(read(&all, 3), "3:b@99 -> 4 None", "damaged");
        all[2].pop();
        assert_eq!(read(&all, 3), "3:b@99 -> 4 Some(false)", "cut short");
    }

    #[test]
    fn aborted_transactions_are_left_out() {
        let all = [
            (0, 0, 7),
            (2, 0, 8),
            (4, ENDS_TRANSACTION, 7),
            (6, 0, 7),
            (8, ENDS_TRANSACTION, 7),
        ];
        let all = all.map(|(offset, ends, producer)| batch(offset, IN_TRANSACTION | ends, producer, TWO));
        assert_eq!(read(&all, 0), "2:a@10 3:b@11 6:a@10 7:b@11 -> 10 Some(false)");
    }

    #[test]
    fn snappy_of_java_is_read_and_a_wrong_batch_passed() {
        let literal = b"\0\0\0\x0a\x08\x1c";
        let packed = [XERIAL, &[0; 8], literal, &TWO[..8], literal, &TWO[8..]].concat();
        assert_eq!(
            read(&[batch(0, 1, 1, TWO), batch(2, 2, 1, &packed)], 0),
            "0:lost 2 2:a@10 3:b@11 -> 4 Some(false)"
        );
    }

    proptest! {
        #[test]
        fn no_batch_stops_its_partition(attributes in 0..64i16, at in 0..TWO.len(), bytes: Vec<u8>) {
            let packed = [&TWO[..at], &bytes].concat();
            prop_assert!(read(&[batch(5, attributes, 1, &packed)], 0).ends_with("-> 7 Some(false)"));
        }
    }
}
