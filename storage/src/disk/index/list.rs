//! What the meta row records about ended series.

use std::collections::BTreeMap;

use quorate_series::varint::{Reader, put_bytes, put_i64, put_u64};
use roaring::RoaringBitmap;

use crate::frame::{put_bitmap, take_bitmap};
use crate::index::activity::SinceEnding;

/// What is known of an index block without reading it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct IndexBlock {
    pub(crate) number: u64,
    pub(crate) series: u32,
    /// The total size of the canonical labels of the block's series.
    pub(crate) label_bytes: u64,
    pub(crate) rows: u64,
    /// The earliest and the latest sample of the block's series.
    pub(crate) min_ms: i64,
    pub(crate) max_ms: i64,
    /// The lowest and the highest id.
    pub(crate) min_id: u32,
    pub(crate) max_id: u32,
}

impl IndexBlock {
    /// Whether the block may hold one of `ids`.
    pub(crate) fn may_hold(&self, ids: &RoaringBitmap) -> bool {
        ids.range_cardinality(self.min_id..=self.max_id) > 0
    }

    fn encode(&self, out: &mut Vec<u8>) {
        for count in [self.number, self.series.into(), self.label_bytes, self.rows] {
            put_u64(out, count);
        }
        put_i64(out, self.min_ms);
        put_i64(out, self.max_ms);
        put_u64(out, self.min_id.into());
        put_u64(out, self.max_id.into());
    }

    fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        Some(Self {
            number: reader.varint()?,
            series: reader.varint()?.try_into().ok()?,
            label_bytes: reader.varint()?,
            rows: reader.varint()?,
            min_ms: reader.varint_i64()?,
            max_ms: reader.varint_i64()?,
            min_id: reader.varint()?.try_into().ok()?,
            max_id: reader.varint()?.try_into().ok()?,
        })
    }
}

/// The index blocks of a replica. Replicas may group the same series into different blocks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct IndexBlocks {
    /// The number that the next block gets.
    pub(crate) next_number: u64,
    /// The blocks of each tenant. A tenant without blocks has no entry.
    pub(crate) by_tenant: BTreeMap<String, Vec<IndexBlock>>,
}

impl IndexBlocks {
    pub(crate) fn of(&self, tenant: &str) -> &[IndexBlock] {
        self.by_tenant.get(tenant).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &IndexBlock> {
        self.by_tenant.values().flatten()
    }

    /// The numbers of all blocks, ascending.
    pub(crate) fn numbers(&self) -> Vec<u64> {
        let mut numbers: Vec<u64> = self.iter().map(|block| block.number).collect();
        numbers.sort_unstable();
        numbers
    }

    /// How many series all blocks hold.
    pub(crate) fn series(&self) -> u64 {
        self.iter().map(|block| u64::from(block.series)).sum()
    }
}

/// The part of a meta row that is about ended series. It is empty before format level 6.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct EndedState {
    pub(crate) index_blocks: IndexBlocks,
    /// Series that are completely deleted, but still in index blocks. Readers skip them until their blocks are
    /// rewritten.
    pub(crate) deleted: RoaringBitmap,
    /// Ended series that are in no index block yet, and still have rows of labels, states and activity.
    pub(crate) waiting: RoaringBitmap,
    pub(crate) since: SinceEnding,
}

impl EndedState {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        put_u64(out, self.index_blocks.next_number);
        put_u64(out, self.index_blocks.by_tenant.len() as u64);
        for (tenant, index_blocks) in &self.index_blocks.by_tenant {
            put_bytes(out, tenant.as_bytes());
            put_u64(out, index_blocks.len() as u64);
            index_blocks.iter().for_each(|block| block.encode(out));
        }
        put_bitmap(out, &self.deleted);
        put_bitmap(out, &self.waiting);
        put_u64(out, self.since.first_id);
        put_u64(out, self.since.written.len() as u64);
        self.since.written.iter().for_each(|span| put_i64(out, *span));
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        let mut state = Self::default();
        let next_number = reader.varint()?;
        state.index_blocks.next_number = next_number;
        for _ in 0..reader.varint()? {
            let tenant = reader.text()?.to_owned();
            let index_blocks = (0..reader.varint()?)
                .map(|_| IndexBlock::decode(reader).filter(|block| block.number < next_number))
                .collect::<Option<_>>()?;
            state.index_blocks.by_tenant.insert(tenant, index_blocks);
        }
        state.deleted = take_bitmap(reader)?;
        state.waiting = take_bitmap(reader)?;
        state.since.first_id = reader.varint()?;
        for _ in 0..reader.varint()? {
            state.since.written.insert(reader.varint_i64()?);
        }
        Some(state)
    }
}
