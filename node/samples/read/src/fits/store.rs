//! The storage of fits, within a limit of bytes that tenants share fairly.
//!
//! A tenant may use room that other tenants leave free. When the room is needed, only tenants that have more than an
//! equal share lose fits. The fits of a rule are *pinned*: they are evicted only to make room for the rules of a tenant
//! that is within its share. To make room for a rule, idle pinned fits, such as the fits of a deleted rule, are evicted
//! before any fit that a rule still uses.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_query::source::FIT_BYTES;
use quorate_series::Labels;
use quorate_sorting::Order as _;
use quorate_statistics::fit::{Fit, Model};
use quorate_statistics::history::{HISTORY, HOUR};

/// Fits that weren't used for this long are dropped, unless they are pinned.
const IDLE: Duration = Duration::from_secs(15 * 60);
/// Like `IDLE`, but for pinned fits. It is longer than two periods, because a rule also pins the fits of the next
/// period, and that period ends up to two periods after they were pinned.
const PINNED_IDLE: Duration = Duration::from_secs(250 * 60);
/// How often the store looks for idle fits.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);
/// The estimated overhead of a block (without its series). The same amount is counted for an entry (without its blocks
/// and its expression).
const OVERHEAD_BYTES: usize = 256 + size_of::<Doubted>() + HISTORY / HOUR * size_of::<u64>();

/// Everything that a fit depends on, except for the series and its samples.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Key {
    pub(super) tenant: Arc<str>,
    pub(super) expr: Arc<str>,
    pub(super) model: Model,
    pub(super) lookback_ms: i64,
    pub(super) ring_epoch: u64,
    /// The first point of the history, which the retention may have shortened.
    pub(super) first: i64,
    /// The point after the last point of the history.
    pub(super) end: i64,
}

/// Series that were fitted together.
#[derive(Debug)]
pub(super) struct Block {
    /// The series, in ascending order.
    pub(super) series: Vec<Labels>,
    pub(super) fits: Vec<Option<Arc<Fit>>>,
    /// For each hour of the history, a hash of the values of all these series.
    pub(super) digests: Vec<u64>,
    /// The size of the series according to [`bytes_of`].
    pub(super) bytes: u64,
}

/// For each hour of the history, whether it may have changed and has yet to be compared with its digest.
pub(super) type Doubted = [bool; HISTORY / HOUR];

/// The fits of one expression for one period.
#[derive(Clone, Debug, Default)]
pub(super) struct Entry {
    /// For each shard, the log index up to which all changes are reflected in the fits, or are marked as `Doubted`.
    pub(super) applied: Vec<(u32, u64)>,
    pub(super) blocks: Vec<(Arc<Block>, Doubted)>,
    /// The time of the last step of the request that first asked for these fits, in Unix milliseconds.
    pub(super) first_asked_ms: i64,
}

/// Estimates the memory that the fits of these series take.
pub(super) fn bytes_of(series: &[Labels]) -> u64 {
    let each = |labels: &Labels| FIT_BYTES + size_of::<Labels>() + 16 + labels.as_bytes().len();
    (OVERHEAD_BYTES + series.iter().map(each).sum::<usize>()) as u64
}

#[derive(Debug)]
struct Allocation {
    entry: Entry,
    bytes: u64,
    used: Instant,
    is_pinned: bool,
}

/// Entries by key.
#[derive(Debug)]
pub(super) struct Store {
    allocations: HashMap<Key, Allocation>,
    bytes: u64,
    max_bytes: u64,
    swept: Instant,
}

impl Store {
    pub(super) fn new(max_bytes: u64, now: Instant) -> Store {
        Store {
            allocations: HashMap::new(),
            bytes: 0,
            max_bytes,
            swept: now,
        }
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn get(&self, key: &Key) -> Option<Entry> {
        self.allocations
            .get(key)
            .map(|allocation| allocation.entry.clone())
    }

    /// Unpins the fits of a period that a rule no longer needs, so that they can be evicted.
    pub(super) fn unpin(&mut self, key: &Key) {
        if let Some(allocation) = self.allocations.get_mut(key) {
            allocation.is_pinned = false;
        }
    }

    /// Reserves `bytes` for each of a rule's keys, and returns whether there was room. If there wasn't, nothing is
    /// reserved.
    pub(super) fn pin(&mut self, keys: &[Key], bytes: u64, now: Instant) -> bool {
        self.resize(keys, bytes, true, now)
    }

    /// Stores an entry of this size if there is room, and returns whether there was.
    pub(super) fn put(&mut self, key: &Key, entry: Entry, bytes: u64, is_rule: bool, now: Instant) -> bool {
        let has_room = self.resize(std::slice::from_ref(key), bytes, is_rule, now);
        if let Some(allocation) = self.allocations.get_mut(key).filter(|_| has_room) {
            allocation.entry = entry;
        }
        has_room
    }

    /// Grows the allocation of each key to hold at least `bytes`, and returns whether there was room. All keys must
    /// have the same tenant and expression.
    fn resize(&mut self, keys: &[Key], bytes: u64, is_rule: bool, now: Instant) -> bool {
        if now.duration_since(self.swept) >= SWEEP_INTERVAL {
            let limit = |allocation: &Allocation| if allocation.is_pinned { PINNED_IDLE } else { IDLE };
            self.allocations
                .retain(|_, allocation| now.duration_since(allocation.used) < limit(allocation));
            self.bytes = self.allocations.values().map(|allocation| allocation.bytes).sum();
            self.swept = now;
        }
        let bytes = bytes + (OVERHEAD_BYTES + keys[0].expr.len()) as u64;
        let growth = |key: &Key| {
            bytes.saturating_sub(self.allocations.get(key).map_or(0, |allocation| allocation.bytes))
        };
        let growth: u64 = keys.iter().map(growth).sum();
        let Some(victims) = self.victims(keys, growth, is_rule, now) else {
            return false;
        };
        for key in victims {
            self.bytes -= self
                .allocations
                .remove(&key)
                .map_or(0, |allocation| allocation.bytes);
        }
        for key in keys {
            let allocation = self.allocations.entry(key.clone()).or_insert_with(|| Allocation {
                entry: Entry::default(),
                bytes: 0,
                used: now,
                is_pinned: false,
            });
            allocation.bytes = allocation.bytes.max(bytes);
            allocation.used = now;
            allocation.is_pinned |= is_rule;
        }
        self.bytes += growth;
        true
    }

    /// Returns the allocations to evict so that those of `keys` can grow by `growth`. Returns `None` if not enough may
    /// be evicted.
    fn victims(&self, keys: &[Key], growth: u64, is_rule: bool, now: Instant) -> Option<Vec<Key>> {
        let mut excess = (self.bytes + growth).saturating_sub(self.max_bytes);
        if excess == 0 {
            return Some(Vec::new());
        }
        let tenant = &*keys[0].tenant;
        let mut held = HashMap::from([(tenant, growth)]);
        for (key, allocation) in &self.allocations {
            *held.entry(&key.tenant).or_default() += allocation.bytes;
        }
        let share = self.max_bytes / held.len() as u64;
        let mut candidates: Vec<_> = self
            .allocations
            .iter()
            .filter(|(key, _)| !keys.contains(key))
            .collect();
        let is_idle = |allocation: &Allocation| now.duration_since(allocation.used) >= IDLE;
        candidates.order_by_key(|(key, allocation)| {
            (
                allocation.is_pinned,
                allocation.is_pinned && !is_idle(allocation),
                held[&*key.tenant] <= share,
                allocation.used,
            )
        });
        let mut victims = Vec::new();
        for (key, allocation) in candidates {
            let is_own = *key.tenant == *tenant;
            let is_over = held[&*key.tenant] > share;
            let may_go = match allocation.is_pinned {
                true if is_idle(allocation) => is_rule && (is_own || is_over),
                true => is_rule && is_over && held[tenant] <= share,
                false => is_own || is_over,
            };
            if may_go && excess > 0 {
                excess = excess.saturating_sub(allocation.bytes);
                held.entry(&key.tenant)
                    .and_modify(|held| *held -= allocation.bytes);
                victims.push(key.clone());
            }
        }
        (excess == 0).then_some(victims)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNIT: u64 = 1 << 20;

    fn key(tenant: &str, end: i64) -> Key {
        Key {
            tenant: tenant.into(),
            expr: "".into(),
            model: Model::Band,
            lookback_ms: 1,
            ring_epoch: 1,
            first: 0,
            end,
        }
    }

    /// Stores entries of one unit each, and returns how many found room.
    fn fill(store: &mut Store, tenant: &str, ends: std::ops::Range<i64>, is_rule: bool) -> usize {
        let bytes = UNIT - OVERHEAD_BYTES as u64;
        let now = store.swept;
        ends.filter(|end| store.put(&key(tenant, *end), Entry::default(), bytes, is_rule, now))
            .count()
    }

    fn held(store: &Store, tenant: &str) -> usize {
        store
            .allocations
            .keys()
            .filter(|key| &*key.tenant == tenant)
            .count()
    }

    #[test]
    fn a_tenant_keeps_its_share() {
        for is_rule in [false, true] {
            let mut store = Store::new(10 * UNIT, Instant::now());
            assert_eq!(fill(&mut store, "a", 0..10, is_rule), 10);
            assert_eq!(
                fill(&mut store, "b", 0..20, is_rule),
                if is_rule { 5 } else { 20 }
            );
            assert_eq!(
                (held(&store, "a"), held(&store, "b"), store.bytes()),
                (5, 5, 10 * UNIT)
            );
        }
    }

    #[test]
    fn rules_keep_their_fits_while_they_use_them() {
        let mut store = Store::new(2 * UNIT, Instant::now());
        assert_eq!(fill(&mut store, "a", 0..3, true), 2);
        assert_eq!(
            fill(&mut store, "a", 3..4, false) + fill(&mut store, "b", 0..1, false),
            0
        );
        store.unpin(&key("a", 0));
        assert_eq!(fill(&mut store, "a", 2..3, true), 1);
        let both = [key("a", 8), key("a", 9)];
        let now = store.swept;
        assert!(!store.pin(&both, UNIT / 2, now));
        assert!(store.pin(&both, UNIT / 2, now + IDLE));
        assert_eq!(held(&store, "a"), 2);
    }

    #[test]
    fn a_rule_with_a_long_interval_keeps_its_fits() {
        let start = Instant::now();
        let mut store = Store::new(10 * UNIT, start);
        assert_eq!(
            fill(&mut store, "rule", 0..1, true) + fill(&mut store, "query", 0..1, false),
            2
        );
        for (idle, expected) in [(8 * IDLE, (1, 0)), (PINNED_IDLE, (0, 0))] {
            assert!(store.pin(&[key("other", 0)], 1, start + idle));
            assert_eq!((held(&store, "rule"), held(&store, "query")), expected);
        }
    }
}
