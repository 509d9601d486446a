//! Decides when a slow read is hedged, which means that it is also sent to a second replica. A read is slow once it has
//! taken longer than the 95th percentile of recent reads. A budget limits how many reads are hedged.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// The number of reads that add one hedge to the budget, so at most 5 % of the reads are hedged.
const READS_PER_HEDGE: u32 = 20;
/// The maximum number of hedges in the budget, so that a slow cluster doesn't get a burst of additional reads.
const MAX_SAVED_HEDGES: u32 = 10;
/// The number of recent reads that the percentile covers.
const WINDOW_READS: usize = 512;
/// The number of reads after which the percentile is recomputed. The percentile is unknown until it is first computed.
const UPDATE_READS: u32 = 32;
/// The shortest delay before a hedge. A second request can't gain much on a read that is faster than this.
const MIN_DELAY: Duration = Duration::from_millis(5);

/// What a read asks for. The kinds take very different times, so each has its own percentile.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReadKind {
    /// The series of a shard.
    Series,
    /// A pushed-down subexpression of a query.
    Part,
    /// Exemplars or metadata.
    Extras,
    /// What has changed in a shard.
    Changes,
    /// Traces, by their ids.
    Trace,
    /// A search of spans, or a list of their attributes.
    Search,
}

#[derive(Debug, Default)]
struct Latencies {
    recent: VecDeque<Duration>,
    since_update: u32,
    p95: Option<Duration>,
}

/// The recent latencies of replicas on other nodes, and the budget for hedges.
#[derive(Debug, Default)]
pub(super) struct Hedging {
    latencies: BTreeMap<ReadKind, Latencies>,
    /// The budget for hedges, counted in reads. Each read adds 1, and each hedge costs `READS_PER_HEDGE`.
    saved_reads: u32,
}

impl Hedging {
    /// Counts a read, and returns after what time it should be hedged. Returns `None` while the percentile for this
    /// kind of read is unknown.
    pub(super) fn begin(&mut self, kind: ReadKind) -> Option<Duration> {
        self.saved_reads = (self.saved_reads + 1).min(MAX_SAVED_HEDGES * READS_PER_HEDGE);
        Some(self.latencies.get(&kind)?.p95?.max(MIN_DELAY))
    }

    /// Takes one hedge from the budget. Returns `false` if the budget has none.
    pub(super) fn try_spend(&mut self) -> bool {
        let left = self.saved_reads.checked_sub(READS_PER_HEDGE);
        self.saved_reads = left.unwrap_or(self.saved_reads);
        left.is_some()
    }

    pub(super) fn observe(&mut self, kind: ReadKind, latency: Duration) {
        let latencies = self.latencies.entry(kind).or_default();
        if latencies.recent.len() == WINDOW_READS {
            latencies.recent.pop_front();
        }
        latencies.recent.push_back(latency);
        latencies.since_update += 1;
        if latencies.since_update == UPDATE_READS {
            let mut all: Vec<Duration> = latencies.recent.iter().copied().collect();
            let rank = all.len() * 95 / 100;
            latencies.p95 = Some(*all.select_nth_unstable(rank).1);
            latencies.since_update = 0;
        }
    }
}
