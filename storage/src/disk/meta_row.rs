//! The meta row of a replica, which says what is durable and which rows belong to that state.
//!
//! `"QSM" version fields crc32c`. The row becomes durable in one write, which is the moment at which a flush or an
//! installed snapshot takes effect.

use std::sync::Arc;

use bytes::Bytes;
use quorate_series::varint::{Reader, put_bytes, put_i64, put_u64};
use roaring::RoaringBitmap;

use crate::disk::archived::Archived;
use crate::disk::block::{Block, Level};
use crate::disk::index::list::EndedState;
use crate::disk::tombstones::Tombstones;
use crate::frame::{put_bitmap, seal, take_bitmap, unseal};
use crate::limits::Limits;
use crate::limits::clock::Clock;
use crate::limits::quota::Quotas;
use crate::limits::retention::Retentions;

const MAGIC: [u8; 3] = *b"QSM";
/// The version of the row below format level 6. Versions 10, 11 and 12 append the fields for level 6, for level 7 and
/// for the archive.
const VERSION: u8 = 9;
const VERSION_WITH_ENDED: u8 = 10;
const VERSION_WITH_REMOVAL: u8 = 11;
const VERSION_WITH_ARCHIVE: u8 = 12;

/// A position in a shard's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogPosition {
    /// The term of the leader that proposed the entry.
    pub term: u64,
    /// The entry's index.
    pub index: u64,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ShardMeta {
    pub(crate) position: LogPosition,
    pub(crate) membership: Option<Bytes>,
    pub(crate) clock: Clock,
    /// The id that the next registered series gets.
    pub(crate) next_id: u64,
    /// The number in the keys of the replica's rows in the `series` column family. It changes when a snapshot is
    /// installed.
    pub(crate) epoch: u64,
    /// The number of the block whose state and activity rows are current.
    pub(crate) state_block: u64,
    /// The number of series that are registered and not retired. The activity rows list exactly these series.
    pub(crate) series: u64,
    /// How many activity rows there are.
    pub(crate) activity_rows: u64,
    /// How many rows of metadata and exemplars there are.
    pub(crate) exemplar_rows: u64,
    /// The number that the next block gets.
    pub(crate) next_block: u64,
    /// Live blocks in ascending order.
    pub(crate) blocks: Vec<Block>,
    /// The deletions that hide samples in `blocks`.
    pub(crate) tombstones: Tombstones,
    /// See `State::vacant`.
    pub(crate) vacant: RoaringBitmap,
    pub(crate) quotas: Quotas,
    /// See `State::with_histograms`.
    pub(crate) with_histograms: RoaringBitmap,
    pub(crate) retentions: Retentions,
    pub(crate) ended: EndedState,
    pub(crate) archived: Arc<Archived>,
}

impl ShardMeta {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(128 + self.blocks.len() * 40);
        out.extend_from_slice(&MAGIC);
        let with_ended = self.clock.limits().active_series;
        out.push(match self.clock.removal_ms {
            Some(_) if self.archived.is_used() => VERSION_WITH_ARCHIVE,
            Some(_) => VERSION_WITH_REMOVAL,
            None if with_ended => VERSION_WITH_ENDED,
            None => VERSION,
        });
        put_u64(&mut out, self.position.term);
        put_u64(&mut out, self.position.index);
        out.push(u8::from(self.membership.is_some()));
        put_bytes(&mut out, self.membership.as_deref().unwrap_or_default());
        put_i64(&mut out, self.clock.now_ms);
        put_i64(&mut out, self.clock.watermark_ms);
        out.push(u8::from(self.clock.limits.is_some()));
        self.clock.limits().encode(&mut out);
        for number in [
            self.next_id,
            self.epoch,
            self.state_block,
            self.series,
            self.activity_rows,
            self.exemplar_rows,
            self.next_block,
        ] {
            put_u64(&mut out, number);
        }
        put_u64(&mut out, self.blocks.len() as u64);
        for block in &self.blocks {
            put_u64(&mut out, block.number);
            out.push(block.level as u8);
            put_i64(&mut out, block.min_ms);
            put_i64(&mut out, block.max_ms);
            for count in [
                block.row_groups,
                block.histogram_row_groups,
                block.time_rows,
                block.columns,
                block.samples,
                block.histograms,
                block.bytes,
            ] {
                put_u64(&mut out, count);
            }
        }
        self.tombstones.encode(&mut out);
        put_bitmap(&mut out, &self.vacant);
        self.quotas.encode(self.clock.limits().active_series, &mut out);
        put_bitmap(&mut out, &self.with_histograms);
        self.retentions.encode(&mut out);
        if with_ended {
            put_i64(&mut out, self.clock.held_until_ms);
            self.retentions.encode_holds(&mut out);
            self.ended.encode(&mut out);
        }
        if let Some(removal_ms) = self.clock.removal_ms {
            put_i64(&mut out, removal_ms);
            if self.archived.is_used() {
                self.archived.encode(&mut out);
            }
        }
        seal(&mut out);
        out
    }

    /// Reads a row; the error describes the corruption.
    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, &'static str> {
        let mut reader = Reader::new(unseal(bytes)?);
        if reader.array() != Some(MAGIC) {
            return Err("it does not begin with QSM");
        }
        let Some(version @ VERSION..=VERSION_WITH_ARCHIVE) = reader.u8() else {
            return Err("its version is unknown to this program");
        };
        let mut meta = Self::decode_fields(&mut reader).ok_or("its fields are malformed")?;
        if meta.clock.limits().active_series != (version >= VERSION_WITH_ENDED) {
            return Err("its version is not that of its limits");
        }
        if version >= VERSION_WITH_ENDED {
            meta.decode_ended(&mut reader).ok_or("its fields are malformed")?;
        }
        if version >= VERSION_WITH_REMOVAL {
            meta.clock.removal_ms = Some(reader.varint_i64().ok_or("its fields are malformed")?);
        }
        if version >= VERSION_WITH_ARCHIVE {
            meta.archived = Arc::new(Archived::decode(&mut reader).ok_or("its fields are malformed")?);
        }
        if !reader.is_empty() {
            return Err("bytes follow its end");
        }
        Ok(meta)
    }

    fn decode_ended(&mut self, reader: &mut Reader<'_>) -> Option<()> {
        self.clock.held_until_ms = reader.varint_i64()?;
        self.retentions.decode_holds(reader)?;
        self.ended = EndedState::decode(reader)?;
        Some(())
    }

    fn decode_fields(reader: &mut Reader<'_>) -> Option<Self> {
        let position = LogPosition {
            term: reader.varint()?,
            index: reader.varint()?,
        };
        let has_membership = flag(reader)?;
        let membership = has_membership.then_some(Bytes::copy_from_slice(reader.bytes()?));
        let now_ms = reader.varint_i64()?;
        let watermark_ms = reader.varint_i64()?;
        let has_limits = flag(reader)?;
        let limits = has_limits.then_some(Limits::decode(reader)?);
        let next_id = reader.varint()?;
        let epoch = reader.varint()?;
        let state_block = reader.varint()?;
        let series = reader.varint()?;
        let activity_rows = reader.varint()?;
        let exemplar_rows = reader.varint()?;
        let next_block = reader.varint()?;
        let count = reader.varint_usize().filter(|n| *n <= reader.remaining())?;
        let mut blocks: Vec<Block> = Vec::with_capacity(count);
        for _ in 0..count {
            let block = Block {
                number: reader.varint()?,
                level: *Level::ALL.get(usize::from(reader.u8()?))?,
                min_ms: reader.varint_i64()?,
                max_ms: reader.varint_i64()?,
                row_groups: reader.varint()?,
                histogram_row_groups: reader.varint()?,
                time_rows: reader.varint()?,
                columns: reader.varint()?,
                samples: reader.varint()?,
                histograms: reader.varint()?,
                bytes: reader.varint()?,
            };
            let in_order = blocks.last().is_none_or(|last| last.number < block.number);
            if !in_order || block.number >= next_block {
                return None;
            }
            blocks.push(block);
        }
        let tombstones = Tombstones::decode(reader)?;
        let vacant = take_bitmap(reader)?;
        let quotas = Quotas::decode(limits.is_some_and(|limits| limits.active_series), reader)?;
        let with_histograms = take_bitmap(reader)?;
        let retentions = Retentions::decode(reader)?;
        let clock = Clock {
            now_ms,
            watermark_ms,
            limits,
            ..Clock::START
        };
        let valid = next_id > series;
        valid.then_some(Self {
            position,
            membership,
            clock,
            next_id,
            epoch,
            state_block,
            series,
            activity_rows,
            exemplar_rows,
            next_block,
            blocks,
            tombstones,
            vacant,
            quotas,
            with_histograms,
            retentions,
            ended: EndedState::default(),
            archived: Arc::default(),
        })
    }
}

fn flag(reader: &mut Reader<'_>) -> Option<bool> {
    match reader.u8()? {
        0 => Some(false),
        1 => Some(true),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::index::IndexBlock;
    use crate::disk::tombstones::Tombstone;
    use crate::limits::quota::Quota;
    use proptest::prelude::*;

    fn meta() -> ShardMeta {
        let block = |number| Block {
            number,
            level: Level::Hours,
            min_ms: 1_700_000_000_000,
            max_ms: 1_700_000_900_000,
            row_groups: 2,
            histogram_row_groups: 1,
            time_rows: 1,
            columns: 10,
            samples: 600,
            histograms: 60,
            bytes: 1234,
        };
        let mut tombstones = Tombstones::default();
        tombstones.add(Tombstone {
            series: [3, 9, 70_000].into_iter().collect(),
            start_ms: 1_700_000_000_000,
            end_ms: 1_700_000_060_000,
            before: 7,
        });
        let mut quotas = Quotas::default();
        let quota = Quota {
            epoch: 2,
            series: 1_000,
        };
        quotas.set("acme", quota, 2, 10);
        let mut retentions = Retentions::default();
        retentions.replace([("acme".to_owned(), 86_400_000)].into(), &Clock::START);
        ShardMeta {
            position: LogPosition { term: 3, index: 99 },
            membership: Some(Bytes::from_static(b"members")),
            clock: Clock {
                now_ms: 1_700_000_901_000,
                watermark_ms: 1_698_704_901_000,
                limits: Some(Limits::default()),
                ..Clock::START
            },
            next_id: 11,
            epoch: 2,
            state_block: 7,
            series: 6,
            activity_rows: 3,
            exemplar_rows: 1,
            next_block: 8,
            blocks: vec![block(5), block(7)],
            tombstones,
            vacant: [3].into_iter().collect(),
            quotas,
            with_histograms: [4, 7].into_iter().collect(),
            retentions,
            ended: EndedState::default(),
            archived: Arc::default(),
        }
    }

    fn meta_with_ended() -> ShardMeta {
        let mut meta = meta();
        meta.clock.set_limits(Limits {
            retention_ms: 7 * 86_400_000,
            active_series: true,
            ..Limits::default()
        });
        meta.retentions
            .replace([("acme".to_owned(), 3_600_000)].into(), &meta.clock);
        let index_block = IndexBlock {
            number: 4,
            series: 3,
            label_bytes: 120,
            rows: 7,
            min_ms: 1_700_000_000_000,
            max_ms: 1_700_000_060_000,
            min_id: 1,
            max_id: 8,
        };
        meta.ended.index_blocks.next_number = 5;
        meta.ended
            .index_blocks
            .by_tenant
            .insert("acme".to_owned(), vec![index_block]);
        meta.ended.deleted.insert(8);
        meta.ended.waiting.insert(9);
        meta.ended.since.first_id = 10;
        meta.ended.since.written.insert(202_650);
        meta
    }

    #[test]
    fn golden() {
        let bytes = meta().encode();
        crate::golden::check("meta-v9", &bytes);
        assert_eq!(ShardMeta::decode(&bytes), Ok(meta()));
        let bytes = meta_with_ended().encode();
        crate::golden::check("meta-v10", &bytes);
        assert_eq!(ShardMeta::decode(&bytes), Ok(meta_with_ended()));
        let mut with_removal = meta_with_ended();
        with_removal.clock.removal_ms = Some(1_700_000_600_000);
        crate::golden::check("meta-v11", &with_removal.encode());
        assert_eq!(
            ShardMeta::decode(&with_removal.encode()),
            Ok(with_removal.clone())
        );
        let day = crate::entry::ArchivedDay {
            item: quorate_archive::ItemRef {
                group: 3,
                name: [7; 16],
                directory_bytes: 200,
                bytes: 90_000,
            },
            min_ms: 1_690_000_000_000,
            max_ms: 1_690_000_060_000,
            samples: 600,
            histogram_row_groups: 1,
            as_of: 5,
            expired_tenants: 12_345,
        };
        let archived = Archived {
            closed_ms: 1_690_070_400_000,
            opened: 80,
            backfilled: [(19_500, 90)].into(),
            days: [(19_560, day)].into(),
            tombstones: with_removal.tombstones.clone(),
        };
        let with_archive = ShardMeta {
            archived: Arc::new(archived),
            ..with_removal
        };
        crate::golden::check("meta-v12", &with_archive.encode());
        assert_eq!(ShardMeta::decode(&with_archive.encode()), Ok(with_archive));
        let empty = ShardMeta {
            membership: None,
            clock: Clock::START,
            blocks: Vec::new(),
            tombstones: Tombstones::default(),
            vacant: RoaringBitmap::new(),
            quotas: Quotas::default(),
            with_histograms: RoaringBitmap::new(),
            retentions: Retentions::default(),
            ..meta()
        };
        assert_eq!(ShardMeta::decode(&empty.encode()), Ok(empty));
    }

    proptest! {
        #[test]
        fn damage_is_seen(with_ended: bool, at: usize, xor in 1u8..=255) {
            let mut bytes = if with_ended { meta_with_ended() } else { meta() }.encode();
            let at = at % bytes.len();
            bytes[at] ^= xor;
            prop_assert!(ShardMeta::decode(&bytes).is_err());
            bytes.truncate(at);
            prop_assert!(ShardMeta::decode(&bytes).is_err());
        }

        #[test]
        fn garbage_with_a_fitting_checksum_never_panics(tail in proptest::collection::vec(any::<u8>(), 0..60)) {
            let mut bytes = b"QSM\x09".to_vec();
            bytes.extend(tail);
            let crc = crc32c::crc32c(&bytes);
            bytes.extend(crc.to_le_bytes());
            let _ = ShardMeta::decode(&bytes);
        }
    }

    #[test]
    fn clocks_never_go_back() {
        let mut clock = Clock::START;
        clock.advance(1_700_000_000_000);
        let watermark = clock.watermark_ms;
        assert_eq!(watermark, 1_700_000_000_000 - 15 * 24 * 3600 * 1000);
        clock.advance(5);
        assert_eq!((clock.now_ms, clock.watermark_ms), (1_700_000_000_000, watermark));
        clock.limits = Some(Limits {
            retention_ms: u64::MAX,
            ..Limits::default()
        });
        clock.advance(1_700_000_000_001);
        assert_eq!(clock.watermark_ms, watermark);
    }
}
