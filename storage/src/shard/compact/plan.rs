//! Decides which blocks are compacted next.
//!
//! Blocks are grouped into *buckets* of one day. While a bucket is *growing*, its flushed blocks are compacted a few at
//! a time, and the results are compacted again. Once the bucket is *over*, all its blocks are compacted into one. So
//! every sample is rewritten about twice.

use std::collections::BTreeMap;

use crate::disk::block::{Block, Level};
use crate::disk::row_group::BUCKET_MS;

/// The number of flushed blocks in a bucket at which they are compacted into one. With a flush every 15 minutes, that
/// is two hours.
const FLUSHES: usize = 8;
/// The number of already compacted blocks that are compacted again into one, while their bucket is not over.
const MERGED: usize = 12;
/// A bucket counts as *over* only this long after its end, because out-of-order samples come late.
const CLOSED_AFTER_MS: i64 = 2 * 3600 * 1000;
/// The maximum number of blocks in a bucket that is over: its large block, and small ones with late samples.
const LATE: usize = 4;
/// In a bucket that is over, small blocks are compacted with the large one as soon as the large block is at most this
/// many times their total size.
const WORTHWHILE: u64 = 4;
/// The maximum number of blocks in a growing bucket that are left uncompacted because they are in backups. It allows
/// one block for each hour, and a few more.
const BACKED_UP: usize = 30;

/// What the plan needs to know of the backups of a replica.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Backups {
    /// The highest number of a block in the last backup.
    pub(super) newest: Option<u64>,
    /// How many backups wait for compaction.
    pub(super) upcoming: usize,
}

impl Backups {
    fn have(self, block: &Block) -> bool {
        Some(block.number) <= self.newest
    }
}

/// What to compact.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compaction {
    /// Compacts only those blocks whose compaction pays off in the long run.
    Due,
    /// Compacts every bucket into one block, and then rewrites every day that has hidden samples.
    All,
    /// Rewrites the blocks of one day that hold deleted or expired samples. The day is one that
    /// [`Shard::rewrites`](crate::Shard::rewrites) names.
    Hidden(i64),
}

/// The number of the bucket that a block lies in.
pub(super) fn bucket_of(block: &Block) -> i64 {
    block.min_ms.div_euclid(BUCKET_MS)
}

/// The first time after a bucket.
pub(super) fn end_ms(bucket: i64) -> i64 {
    bucket.saturating_add(1).saturating_mul(BUCKET_MS)
}

/// Blocks of one bucket to be compacted, ascending by number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Plan {
    pub(super) inputs: Vec<Block>,
    pub(super) level: Level,
}

/// The blocks of each bucket, and whether it is over.
fn buckets(blocks: &[Block], now_ms: i64) -> impl Iterator<Item = (Vec<Block>, bool)> {
    let mut buckets: BTreeMap<i64, Vec<Block>> = BTreeMap::new();
    for block in blocks {
        buckets.entry(bucket_of(block)).or_default().push(*block);
    }
    let is_over = move |bucket| now_ms >= end_ms(bucket).saturating_add(CLOSED_AFTER_MS);
    buckets
        .into_iter()
        .map(move |(bucket, blocks)| (blocks, is_over(bucket)))
}

/// Whether a growing bucket has several flushed blocks that are in no backup yet.
pub(super) fn has_new_flushes(blocks: &[Block], now_ms: i64, backups: Backups) -> bool {
    let is_new = |g: &&Block| g.level == Level::Flush && !backups.have(g);
    buckets(blocks, now_ms).any(|(all, closed)| !closed && all.iter().filter(is_new).count() > 1)
}

/// Returns the plan for the oldest bucket that has something to compact. `now_ms` is the log's time.
pub(super) fn plan(blocks: &[Block], now_ms: i64, compaction: Compaction, backups: Backups) -> Option<Plan> {
    buckets(blocks, now_ms).find_map(|(blocks, closed)| {
        match compaction {
            Compaction::All => whole(blocks),
            Compaction::Due if closed => whole(blocks).filter(|plan| pays(&plan.inputs)),
            Compaction::Due => part(blocks, backups),
            // This case is planned elsewhere, because the blocks have to be read to find out which of them hold hidden
            // samples.
            Compaction::Hidden(_) => None,
        }
    })
}

fn whole(inputs: Vec<Block>) -> Option<Plan> {
    let level = Level::Bucket;
    (inputs.len() > 1).then_some(Plan { inputs, level })
}

/// Whether compacting a bucket that is over is worth rewriting its largest block.
fn pays(inputs: &[Block]) -> bool {
    let all: u64 = inputs.iter().map(|g| g.bytes).sum();
    let largest = inputs.iter().map(|g| g.bytes).max().unwrap_or_default();
    let merged = inputs.iter().any(|g| g.level == Level::Bucket);
    !merged || inputs.len() > LATE || (all - largest) * WORTHWHILE >= largest
}

/// What to compact in a bucket that still grows.
fn part(blocks: Vec<Block>, backups: Backups) -> Option<Plan> {
    let (old, new): (Vec<_>, Vec<_>) = blocks.into_iter().partition(|g| backups.have(g));
    let flushes = if backups.upcoming > 0 { 2 } else { FLUSHES };
    by_level(&new, flushes).or_else(|| by_level(&old, FLUSHES).filter(|_| old.len() > BACKED_UP))
}

fn by_level(blocks: &[Block], flushes: usize) -> Option<Plan> {
    let of = |level: Level| blocks.iter().filter(move |g| g.level == level).copied();
    let of_level = |from: Level, enough: usize, to: Level| {
        let inputs: Vec<Block> = of(from).collect();
        (inputs.len() >= enough).then_some(Plan { inputs, level: to })
    };
    of_level(Level::Flush, flushes, Level::Hours)
        .or_else(|| of_level(Level::Hours, MERGED, Level::Bucket))
        .or_else(|| of_level(Level::Bucket, MERGED, Level::Bucket))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: i64 = 3600 * 1000;

    fn block(number: u64, level: Level, from_ms: i64, bytes: u64) -> Block {
        Block {
            min_ms: from_ms,
            max_ms: from_ms + 1000,
            bytes,
            ..Block::empty(number, level)
        }
    }

    fn plan(blocks: &[Block], now_ms: i64, compaction: Compaction) -> Option<Plan> {
        super::plan(blocks, now_ms, compaction, Backups::default())
    }

    /// Simulates a day with `count` backups, each after four flushes. Returns the ratio of uploaded bytes to flushed
    /// bytes, and the highest number of blocks at any time.
    fn day_of_backups(count: u64) -> (f64, usize) {
        let mut all = Vec::new();
        let mut numbers = 0..;
        let mut backups = Backups::default();
        let mut uploaded = 0;
        let mut max = 0;
        for flush in 1..=4 * count {
            all.push(block(numbers.next().unwrap(), Level::Flush, 0, 1));
            max = max.max(all.len());
            backups.upcoming = usize::from(flush % 4 == 0);
            while let Some(due) = super::plan(&all, 0, Compaction::Due, backups) {
                all.retain(|g| !due.inputs.contains(g));
                let bytes = due.inputs.iter().map(|g| g.bytes).sum();
                all.push(block(numbers.next().unwrap(), due.level, 0, bytes));
            }
            if backups.upcoming > 0 {
                assert!(!has_new_flushes(&all, 0, backups));
                uploaded += all
                    .iter()
                    .filter(|g| !backups.have(g))
                    .map(|g| g.bytes)
                    .sum::<u64>();
                backups.newest = all.last().map(|g| g.number);
            }
        }
        let closing = super::plan(&all, i64::MAX, Compaction::Due, backups);
        assert_eq!(closing.unwrap().inputs, all);
        (uploaded as f64 / (4 * count) as f64, max)
    }

    #[test]
    fn hourly_backups_upload_each_sample_once_until_its_day_is_over() {
        assert_eq!(day_of_backups(24), (1.0, 27));
    }

    #[test]
    fn frequent_backups_leave_few_blocks() {
        let (ratio, max) = day_of_backups(24 * 60);
        assert!(ratio < 7.0 && max <= BACKED_UP + FLUSHES, "{ratio} {max}");
    }

    fn numbers(plan: Option<Plan>) -> Vec<u64> {
        plan.map_or(Vec::new(), |plan| plan.inputs.iter().map(|g| g.number).collect())
    }

    #[test]
    fn a_few_flushes_of_a_bucket_are_merged() {
        let now_ms = BUCKET_MS + 5 * HOUR_MS;
        let mut all: Vec<Block> = (0..7)
            .map(|n| block(n, Level::Flush, BUCKET_MS + n as i64 * 900_000, 10))
            .collect();
        assert_eq!(plan(&all, now_ms, Compaction::Due), None);
        all.push(block(7, Level::Flush, 2 * BUCKET_MS, 10));
        assert_eq!(plan(&all, now_ms, Compaction::Due), None, "of another bucket");
        all.push(block(8, Level::Flush, BUCKET_MS + 4 * HOUR_MS, 10));
        all.push(block(9, Level::Hours, BUCKET_MS, 80));
        let due = plan(&all, now_ms, Compaction::Due);
        assert_eq!(due.as_ref().map(|plan| plan.level), Some(Level::Hours));
        assert_eq!(numbers(due), [0, 1, 2, 3, 4, 5, 6, 8]);
    }

    #[test]
    fn a_bucket_that_is_over_becomes_one_block() {
        let all = [block(3, Level::Hours, 0, 100), block(9, Level::Flush, HOUR_MS, 1)];
        assert_eq!(
            plan(&all, BUCKET_MS + HOUR_MS, Compaction::Due),
            None,
            "late samples may come"
        );
        let due = plan(&all, BUCKET_MS + 2 * HOUR_MS, Compaction::Due);
        assert_eq!(due.as_ref().map(|plan| plan.level), Some(Level::Bucket));
        assert_eq!(numbers(due), [3, 9]);
        assert_eq!(plan(&all[..1], i64::MAX, Compaction::All), None);
    }

    #[test]
    fn late_samples_wait_until_they_pay() {
        let mut all = vec![block(3, Level::Bucket, 0, 1000)];
        for number in 4..7 {
            all.push(block(number, Level::Flush, HOUR_MS, 10));
            assert_eq!(plan(&all, i64::MAX, Compaction::Due), None);
        }
        assert_eq!(numbers(plan(&all, i64::MAX, Compaction::All)), [3, 4, 5, 6]);
        all.push(block(7, Level::Flush, HOUR_MS, 10));
        assert_eq!(numbers(plan(&all, i64::MAX, Compaction::Due)), [3, 4, 5, 6, 7]);
        all[1].bytes = 250;
        assert_eq!(numbers(plan(&all[..2], i64::MAX, Compaction::Due)), [3, 4]);
    }
}
