//! Caches the action for each series, so that the rules run only once per series.

use std::sync::Arc;

use hashbrown::{HashMap, HashSet};
use parking_lot::RwLock;
use quorate_ingest::{Batch, CacheHasher, DecodeLimits, canonicalize};
use quorate_runtime::off_worker;
use quorate_series::Labels;

use crate::backend::Node;
use crate::deduplication::HaReplica;
use crate::file::Cleaning;

/// The memory of a table entry and its [`Action`], without texts.
const ENTRY_BYTES: usize = 128;
/// If at least this many series of a batch are not cached, the rules run off the async worker, because they then take
/// milliseconds.
const MANY_SERIES: usize = 500;
/// The number of parts into which the cache is divided. A full cache evicts a whole part. LRU would not work here:
/// series arrive in cycles, so it would evict the entry that is needed next.
const PARTS: u128 = 16;

/// What cleaning does with a series. By default it is stored as it is.
#[derive(Debug, Default)]
pub(crate) struct Action {
    pub is_dropped: bool,
    pub is_input: bool,
    pub server: Option<Arc<HaReplica>>,
    /// The new labels, if they differ from those that were sent.
    pub raw_labels: Option<Box<[u8]>>,
}

impl Action {
    /// Runs the rules on a series. `servers` interns HA replicas, so that the series of one replica share its name.
    fn of(raw_labels: &[u8], cleaning: &Cleaning, servers: &mut HashSet<Arc<HaReplica>>) -> Action {
        // A series with invalid labels is passed on unchanged, so that the write path refuses it and reports the
        // reason.
        let Some(sent) = labels_of(raw_labels) else {
            return Action::default();
        };
        let Some(kept) = cleaning.apply(&sent) else {
            return Action {
                is_dropped: true,
                ..Action::default()
            };
        };
        Action {
            is_dropped: false,
            is_input: kept.is_input,
            server: kept
                .server
                .map(|server| servers.get_or_insert(Arc::new(server)).clone()),
            raw_labels: (kept.labels != sent).then(|| Batch::raw_labels(&kept.labels).into()),
        }
    }

    pub(crate) fn changes_nothing(&self) -> bool {
        !self.is_dropped && !self.is_input && self.server.is_none() && self.raw_labels.is_none()
    }

    fn bytes(&self) -> usize {
        ENTRY_BYTES
            + self.raw_labels.as_ref().map_or(0, |raw| raw.len())
            + self
                .server
                .as_ref()
                .map_or(0, |server| server.pair.len() + server.replica.len())
    }
}

/// Parses labels even if they exceed the tenant's limits, because a rule may be meant to bring them within the limits.
pub(crate) fn labels_of(raw_labels: &[u8]) -> Option<Labels> {
    const WIDE: DecodeLimits = DecodeLimits {
        max_labels_per_series: 4_096,
        max_label_name_bytes: usize::MAX,
        max_label_value_bytes: usize::MAX,
        max_metric_name_bytes: usize::MAX,
        ..DecodeLimits::DEFAULT
    };
    Labels::from_canonical(canonicalize(raw_labels, &WIDE, &mut Vec::new()).ok()?.as_bytes()).ok()
}

/// One cache for all tenants.
pub(crate) struct Cache {
    hasher: CacheHasher,
    table: RwLock<Table>,
}

#[derive(Default)]
struct Table {
    actions: HashMap<u128, Arc<Action>>,
    bytes: usize,
    evicted_part: u128,
}

impl Cache {
    pub(crate) fn new() -> Cache {
        Cache {
            hasher: CacheHasher::new(rand::random()),
            table: RwLock::default(),
        }
    }

    pub(crate) fn clear(&self, node: &Node) {
        *self.table.write() = Table::default();
        node.metrics.cache_bytes.set(0);
    }

    /// Returns the action for each series. `revision` is the revision of the cleaning file, and is part of the cache
    /// key. That keeps tenants apart too, because no two files have the same revision.
    pub(crate) fn actions(
        &self,
        node: &Node,
        revision: u64,
        cleaning: &Cleaning,
        batch: &Batch,
    ) -> Vec<Arc<Action>> {
        let keys: Vec<u128> = batch
            .iter()
            .map(|series| self.hasher.hash(series.raw_labels()) ^ u128::from(revision))
            .collect();
        let mut actions: Vec<Option<Arc<Action>>> = {
            let table = self.table.read();
            keys.iter().map(|key| table.actions.get(key).cloned()).collect()
        };
        let misses = actions.iter().filter(|action| action.is_none()).count();
        if misses > 0 {
            let mut computed = HashMap::new();
            let mut servers = HashSet::new();
            off_worker(misses >= MANY_SERIES, || {
                for ((action, key), series) in actions.iter_mut().zip(keys).zip(batch.iter()) {
                    let new = || Arc::new(Action::of(series.raw_labels(), cleaning, &mut servers));
                    action.get_or_insert_with(|| computed.entry(key).or_insert_with(new).clone());
                }
                node.metrics.cache_misses.inc_by(computed.len() as u64);
                let mut table = self.table.write();
                table.insert(computed, node.options.cache_bytes);
                node.metrics.cache_bytes.set(table.bytes as i64);
            });
        }
        actions.into_iter().map(Option::unwrap_or_default).collect()
    }
}

impl Table {
    fn insert(&mut self, computed: HashMap<u128, Arc<Action>>, max_bytes: usize) {
        for (key, action) in computed {
            self.bytes += action.bytes();
            self.bytes -= self.actions.insert(key, action).map_or(0, |old| old.bytes());
        }
        while self.bytes > max_bytes {
            self.evicted_part = (self.evicted_part + 1) % PARTS;
            let evicted = self.actions.extract_if(|key, _| key % PARTS == self.evicted_part);
            self.bytes -= evicted.map(|(_, action)| action.bytes()).sum::<usize>();
        }
    }
}
