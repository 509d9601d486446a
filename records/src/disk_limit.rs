//! Keeps a store within its disk limit, by deleting records of the tenants that use the most space, or by refusing
//! their writes (FUL-3).

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use quorate_fault::mutant;

use crate::block::Block;
use crate::entry::Command;
use crate::scan::View;
use crate::store::Store;

/// The measures that bring a store back within its disk space. The files are removed once the commands are flushed and
/// compaction has run.
#[derive(Debug, Default)]
pub struct Relief {
    /// The commands that delete records.
    pub commands: Vec<Command>,
    /// The tenants whose writes have to be refused, because their records can't be deleted.
    pub refused: BTreeSet<String>,
}

/// The disk space of a store, measured against its limit.
#[derive(Debug)]
pub struct DiskUsage {
    /// The bytes that each tenant takes in the local files.
    pub bytes_by_tenant: BTreeMap<String, u64>,
    /// The arrival time of the records that the disk limit would delete next. These are the oldest local records of the
    /// largest tenant.
    pub next_cut_arrival_ms: Option<i64>,
    /// What has to be done to meet the limit. It is empty if the commands that were already applied free enough space.
    pub relief: Relief,
}

/// The records of one tenant in one block.
struct Share {
    /// The arrival time of the first of these records.
    first_arrival_ms: i64,
    /// The index of the last entry with such records.
    last_index: u64,
    bytes: u64,
}

/// The local records of a tenant that have not expired.
#[derive(Default)]
struct Usage {
    /// The tenant's share of each block, oldest first.
    shares: VecDeque<Share>,
    bytes: u64,
}

/// The disk space that the files of a store will take once the expired records are erased.
struct Sizes<'a> {
    /// The blocks that have any records left, the oldest first.
    blocks: Vec<&'a Block>,
    tenants: BTreeMap<&'a str, Usage>,
    total_bytes: u64,
}

impl<'a> Sizes<'a> {
    fn of(view: &'a View) -> Sizes<'a> {
        let mut sizes = Sizes {
            blocks: Vec::new(),
            tenants: BTreeMap::new(),
            total_bytes: view.manifest.disk_bytes(),
        };
        for listed in &view.manifest.blocks {
            if listed.is_expired(&view.masks) {
                sizes.total_bytes -= listed.block.bytes();
            } else {
                sizes.add(view, &listed.block);
            }
        }
        sizes
    }

    /// Adds a block. Its size, including its index, is divided among its tenants in proportion to the bytes of their
    /// rows.
    fn add(&mut self, view: &View, block: &'a Block) {
        self.blocks.push(block);
        let holdings = &block.summary.tenants;
        let row_bytes: u64 = holdings.values().map(|holding| holding.bytes).sum();
        for (tenant, holding) in holdings {
            let bytes = u128::from(block.bytes()) * u128::from(holding.bytes) / u128::from(row_bytes.max(1));
            let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
            if view
                .masks
                .hides_all(tenant, &holding.extent, view.masks.first_local())
            {
                self.total_bytes = self.total_bytes.saturating_sub(bytes);
                continue;
            }
            let usage = self.tenants.entry(tenant).or_default();
            usage.bytes += bytes;
            usage.shares.push_back(Share {
                first_arrival_ms: holding.extent.arrival_ms.min,
                last_index: holding.extent.index.max,
                bytes,
            });
        }
    }

    fn bytes_by_tenant(&self) -> BTreeMap<String, u64> {
        let tenants = self.tenants.iter();
        tenants
            .map(|(tenant, usage)| ((*tenant).to_owned(), usage.bytes))
            .collect()
    }

    fn next_cut_arrival_ms(&self, view: &View) -> Option<i64> {
        let largest = self.tenants.values().max_by_key(|usage| usage.bytes);
        let flushed = largest.and_then(|usage| usage.shares.front());
        let flushed_ms = flushed.map(|share| share.first_arrival_ms);
        flushed_ms.or_else(|| Some(view.head.parts().next()?.arrival.time_ms))
    }

    fn relief(self, view: &View, max_disk_bytes: u64) -> Relief {
        match self.total_bytes.saturating_sub(max_disk_bytes) {
            0 => Relief::default(),
            _ if view.masks.archived.is_used() => self.evict_or_refuse(max_disk_bytes),
            excess_bytes => Relief {
                commands: self.expire_largest(excess_bytes),
                refused: BTreeSet::new(),
            },
        }
    }

    /// Returns the watermarks that free at least `excess_bytes`. It repeatedly expires the oldest records of whichever
    /// tenant is the largest at that point.
    fn expire_largest(mut self, excess_bytes: u64) -> Vec<Command> {
        // Free at least about the size of the oldest block, because compaction has to copy the other tenants' records
        // in that block, which isn't worth it for less.
        let oldest_block_bytes = self.blocks.first().map_or(0, |block| block.bytes());
        let rounding_bytes = self.tenants.len() as u64;
        let mut left_bytes = excess_bytes.max(oldest_block_bytes.saturating_sub(rounding_bytes));
        let mut watermarks = BTreeMap::new();
        while left_bytes > 0 {
            let largest = self.tenants.iter_mut().max_by_key(|(_, usage)| usage.bytes);
            let Some((tenant, usage)) = largest else { break };
            let Some(share) = usage.shares.pop_front() else {
                break;
            };
            usage.bytes -= share.bytes;
            left_bytes = left_bytes.saturating_sub(share.bytes);
            watermarks.insert(*tenant, share.last_index);
        }
        let command = |(tenant, through_index): (&str, u64)| Command::Watermark {
            tenant: (!mutant!("disk_limit_cuts_all_tenants")).then(|| tenant.to_owned()),
            through_index,
        };
        watermarks.into_iter().map(command).collect()
    }

    /// Returns the tenants that use at least their fair share of `max_bytes`. Space that smaller tenants don't use is
    /// shared equally among the others. The largest tenant is always in the result.
    fn large_tenants(&self, max_bytes: u64) -> BTreeSet<String> {
        let mut ascending: Vec<(u64, &str)> = self
            .tenants
            .iter()
            .map(|(tenant, usage)| (usage.bytes, *tenant))
            .collect();
        ascending.sort_unstable();
        let mut left_bytes = max_bytes;
        let mut large = &ascending[..];
        while let [(bytes, _), larger @ ..] = large
            && !larger.is_empty()
            && *bytes < left_bytes / large.len() as u64
        {
            left_bytes -= bytes;
            large = larger;
        }
        large.iter().map(|(_, tenant)| (*tenant).to_owned()).collect()
    }

    /// Returns the relief for a store that uses the archive. A watermark would hide a tenant's archived records too, so
    /// the oldest local blocks are evicted instead. Eviction stops at the first block with records of a small tenant.
    /// If that frees too little, the writes of the large tenants are refused.
    fn evict_or_refuse(self, max_bytes: u64) -> Relief {
        let large = self.large_tenants(max_bytes);
        let mut bytes = self.total_bytes;
        let mut through_index = None;
        for block in &self.blocks {
            let mut tenants = block.summary.tenants.keys();
            let has_small_tenant =
                tenants.any(|tenant| self.tenants.contains_key(&**tenant) && !large.contains(&**tenant));
            if bytes <= max_bytes || has_small_tenant {
                break;
            }
            bytes = bytes.saturating_sub(block.bytes());
            through_index = Some(block.extent.index.max);
        }
        Relief {
            commands: through_index.map(Command::Evict).into_iter().collect(),
            refused: if bytes > max_bytes { large } else { BTreeSet::new() },
        }
    }
}

impl Store {
    /// Returns which tenants use the store's disk space, and how to get its files down to `max_disk_bytes`.
    pub fn disk_usage(&self, max_disk_bytes: u64) -> DiskUsage {
        let view = self.view();
        let sizes = Sizes::of(&view);
        DiskUsage {
            bytes_by_tenant: sizes.bytes_by_tenant(),
            next_cut_arrival_ms: sizes.next_cut_arrival_ms(&view),
            relief: sizes.relief(&view, max_disk_bytes),
        }
    }

    /// Returns just [`DiskUsage::next_cut_arrival_ms`].
    pub fn next_cut_arrival_ms(&self) -> Option<i64> {
        let view = self.view();
        Sizes::of(&view).next_cut_arrival_ms(&view)
    }
}
