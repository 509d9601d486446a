//! Remembers what becomes of each series, so that rules run once for it.

use std::sync::Arc;

use hashbrown::{HashMap, HashSet};
use parking_lot::RwLock;
use quorate_ingest::{Batch, CacheHasher, DecodeLimits, canonicalize};
use quorate_runtime::off_worker;
use quorate_series::Labels;

use crate::file::Cleaning;
use crate::ground::Node;
use crate::pairs::Server;

/// Of a place in the table and of a [`Fate`], without texts.
const ENTRY_BYTES: usize = 128;
/// Running the rules for so many series takes milliseconds.
const MANY_SERIES: usize = 500;
/// A full cache forgets one of so many parts. Series come in rounds, so the oldest would be the next that is needed.
const PARTS: u128 = 16;

/// What becomes of a series. By default it is stored as it is.
#[derive(Debug, Default)]
pub(crate) struct Fate {
    pub is_dropped: bool,
    pub is_input: bool,
    pub server: Option<Arc<Server>>,
    /// If they are others than were sent.
    pub raw_labels: Option<Box<[u8]>>,
}

impl Fate {
    /// `servers` lets series share the names of theirs.
    fn of(raw_labels: &[u8], cleaning: &Cleaning, servers: &mut HashSet<Arc<Server>>) -> Fate {
        // The write path refuses them, and says why.
        let Some(sent) = labels_of(raw_labels) else {
            return Fate::default();
        };
        let Some(kept) = cleaning.apply(&sent) else {
            return Fate {
                is_dropped: true,
                ..Fate::default()
            };
        };
        Fate {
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

/// Also beyond the tenant's limits: rules may be there to bring labels within them.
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

/// For all tenants.
pub(crate) struct Cache {
    hasher: CacheHasher,
    table: RwLock<Table>,
}

#[derive(Default)]
struct Table {
    fates: HashMap<u128, Arc<Fate>>,
    bytes: usize,
    forgotten_part: u128,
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

    /// The fate of each series. The `revision` tells a file from all others, of any tenant.
    pub(crate) fn fates(
        &self,
        node: &Node,
        revision: u64,
        cleaning: &Cleaning,
        batch: &Batch,
    ) -> Vec<Arc<Fate>> {
        let keys: Vec<u128> = batch
            .iter()
            .map(|series| self.hasher.hash(series.raw_labels()) ^ u128::from(revision))
            .collect();
        let mut fates: Vec<Option<Arc<Fate>>> = {
            let table = self.table.read();
            keys.iter().map(|key| table.fates.get(key).cloned()).collect()
        };
        let misses = fates.iter().filter(|fate| fate.is_none()).count();
        if misses > 0 {
            let (mut learnt, mut servers) = (HashMap::new(), HashSet::new());
            off_worker(misses >= MANY_SERIES, || {
                for ((fate, key), series) in fates.iter_mut().zip(keys).zip(batch.iter()) {
                    let new = || Arc::new(Fate::of(series.raw_labels(), cleaning, &mut servers));
                    fate.get_or_insert_with(|| learnt.entry(key).or_insert_with(new).clone());
                }
                node.metrics.cache_misses.inc_by(learnt.len() as u64);
                let mut table = self.table.write();
                table.insert(learnt, node.options.cache_bytes);
                node.metrics.cache_bytes.set(table.bytes as i64);
            });
        }
        fates.into_iter().map(Option::unwrap_or_default).collect()
    }
}

impl Table {
    fn insert(&mut self, learnt: HashMap<u128, Arc<Fate>>, max_bytes: usize) {
        for (key, fate) in learnt {
            self.bytes += fate.bytes();
            self.bytes -= self.fates.insert(key, fate).map_or(0, |old| old.bytes());
        }
        while self.bytes > max_bytes {
            self.forgotten_part = (self.forgotten_part + 1) % PARTS;
            let forgotten = self.fates.extract_if(|key, _| key % PARTS == self.forgotten_part);
            self.bytes -= forgotten.map(|(_, fate)| fate.bytes()).sum::<usize>();
        }
    }
}
