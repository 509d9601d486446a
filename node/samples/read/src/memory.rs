//! The memory that all queries of a node share.
//!
//! A query reserves memory as it grows. The largest query may always grow up to the per-query limit. The other queries
//! share a fixed amount, and wait when that amount is used up. So one query always makes progress, and no query fails
//! because others are running. While a query waits, the queries of tenants that hold more memory than the waiting
//! query's tenant don't grow. The largest query is exempt from that rule too.
//!
//! These rules apply to each [`Tier`] separately, so no query of local data waits for memory that a read of the archive
//! holds.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};
use quorate_api::ApiError;
use quorate_cluster::memory::MemoryBudget;
use quorate_proto::ErrorCode;
use quorate_query::source::{Reservation, SourceError};
use quorate_query::value::{Abort, EvalError, LimitKind};

use super::activity::{aborted, eval_error};
use super::tier::Tier;

/// A query that takes no more than this never waits, and is answered even by a node that is short of memory.
const SMALL_BYTES: u64 = 2 << 20;
/// The minimum size of one reservation, so that the lock is seldom taken.
const MIN_BYTES: u64 = 128 << 10;
/// A query stops waiting this long before its deadline, so that its client gets an error about memory and not a timeout.
const BEFORE_DEADLINE: Duration = Duration::from_millis(100);
/// All queries except the largest together may use `1 / BUDGET_PER_SHARED_BYTE` of the node's memory budget. This is
/// the *shared memory*.
const BUDGET_PER_SHARED_BYTE: u64 = 6;
/// Reads of the archive share an additional pool, whose size is `1 / SHARED_PER_ARCHIVE_BYTE` of the shared memory.
const SHARED_PER_ARCHIVE_BYTE: u64 = 2;
/// The series that a query's threads select at once may take `1 / BYTES_PER_SELECTED_BYTE` of the shared memory or of
/// the per-query limit, whichever is smaller.
const BYTES_PER_SELECTED_BYTE: u64 = 8;

/// What memory is used for. A `Lease` is one reservation of memory, which can grow. For each of `Query`, `Part` and
/// `Rule`, the largest lease may always grow.
///
/// The purposes are separate for two reasons. A query waits for its parts, so parts must not wait for queries. And
/// rules must not wait for dashboards.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Purpose {
    Query,
    /// The work that a replica does for a query.
    Part,
    Rule,
    /// Data that other nodes have sent for a query, and that the query doesn't account for yet.
    Received,
    /// A result that is being sent.
    Response,
}

/// The memory of all queries of a node.
#[derive(Debug)]
pub struct QueryMemory {
    budget: Arc<MemoryBudget>,
    per_query_bytes: u64,
    shared_bytes: u64,
    /// One ledger for each [`Tier`].
    ledgers: Mutex<[Ledger; 2]>,
    changed: Condvar,
    next_id: AtomicU64,
}

#[derive(Debug, Default)]
struct Ledger {
    /// The leases, by their ids.
    leases: BTreeMap<u64, Held>,
    /// The purpose and the tenant of each thread that waits for memory.
    waiting: Vec<(Purpose, Arc<str>)>,
    /// The total bytes of `leases`.
    reserved_bytes: u64,
    /// The bytes that queries are waiting for. They may be in use already, because a query that selects series
    /// allocates their memory before it waits.
    awaited_bytes: u64,
}

#[derive(Debug)]
struct Held {
    purpose: Purpose,
    tenant: Arc<str>,
    bytes: u64,
}

impl Ledger {
    fn set(&mut self, id: u64, held: Held) {
        let bytes = held.bytes;
        let before = match bytes {
            0 => self.leases.remove(&id),
            _ => self.leases.insert(id, held),
        };
        self.reserved_bytes = self.reserved_bytes - before.map_or(0, |held| held.bytes) + bytes;
    }

    fn of(&self, purpose: Purpose) -> impl Iterator<Item = (u64, u64)> {
        let leases = self
            .leases
            .iter()
            .filter(move |(_, held)| held.purpose == purpose);
        leases.map(|(id, held)| (*id, held.bytes))
    }

    /// Whether `lease` has to wait because another tenant, which holds less memory, is waiting for more. Only leases of
    /// the same purpose yield to each other, because a query may be waiting for its parts.
    fn must_yield(&self, lease: &Lease) -> bool {
        let held_by = |tenant: &Arc<str>| -> u64 {
            let leases = self.leases.values().filter(|held| held.tenant == *tenant);
            leases.map(|held| held.bytes).sum()
        };
        self.waiting.iter().any(|(purpose, tenant)| {
            *purpose == lease.purpose && *tenant != lease.tenant && held_by(tenant) < held_by(&lease.tenant)
        })
    }
}

impl QueryMemory {
    /// Creates the shared memory account. Each query may take at most `per_query_bytes`.
    pub fn new(budget: Arc<MemoryBudget>, per_query_bytes: u64) -> Arc<QueryMemory> {
        Arc::new(QueryMemory {
            shared_bytes: budget.bytes() / BUDGET_PER_SHARED_BYTE,
            budget,
            per_query_bytes,
            ledgers: Mutex::default(),
            changed: Condvar::new(),
            next_id: AtomicU64::new(0),
        })
    }

    pub(crate) fn budget(&self) -> &MemoryBudget {
        &self.budget
    }

    /// Returns how many bytes of series the threads of a query may select together before the query reserves memory for
    /// them.
    pub(crate) fn bytes_for_threads(&self) -> usize {
        let bytes = self.shared_bytes.min(self.per_query_bytes) / BYTES_PER_SELECTED_BYTE;
        usize::try_from(bytes).unwrap_or(usize::MAX)
    }

    /// Returns an empty lease for the data that a replica of logs or traces reads for a query.
    pub fn lease_for_part(self: &Arc<Self>, tenant: &str, deadline: Instant) -> Arc<Lease> {
        self.lease(Purpose::Part, tenant, deadline)
    }

    /// Returns an empty lease. When it grows, it waits for memory until shortly before `deadline`.
    pub(crate) fn lease(self: &Arc<Self>, purpose: Purpose, tenant: &str, deadline: Instant) -> Arc<Lease> {
        self.lease_in(Tier::Local, purpose, tenant, deadline)
    }

    /// Like `lease`, but in a given tier, for a read that may need the archive.
    pub(crate) fn lease_in(
        self: &Arc<Self>,
        tier: Tier,
        purpose: Purpose,
        tenant: &str,
        deadline: Instant,
    ) -> Arc<Lease> {
        Arc::new(Lease {
            memory: self.clone(),
            id: self.next_id.fetch_add(1, Relaxed),
            is_of_archive: AtomicBool::new(tier == Tier::Archive),
            purpose,
            tenant: tenant.into(),
            deadline: deadline.checked_sub(BEFORE_DEADLINE).unwrap_or(deadline),
            bytes: AtomicU64::new(0),
            canceled: AtomicBool::new(false),
        })
    }

    /// Whether a lease may grow to `bytes` now.
    fn admits(&self, ledger: &Ledger, lease: &Lease, bytes: u64) -> bool {
        if bytes <= SMALL_BYTES {
            return true;
        }
        let own = lease.bytes.load(Relaxed);
        let others = ledger.of(lease.purpose).filter(|(id, _)| *id != lease.id);
        let largest_other = others.map(|(_, bytes)| bytes).max().unwrap_or(0);
        let is_largest = own > SMALL_BYTES && own >= largest_other;
        if !is_largest && ledger.must_yield(lease) {
            return false;
        }
        if is_largest || largest_other <= SMALL_BYTES {
            let responses: u64 = ledger.of(Purpose::Response).map(|(_, bytes)| bytes).sum();
            return lease.purpose != Purpose::Query || responses <= self.per_query_bytes;
        }
        ledger.reserved_bytes - own + bytes - largest_other.max(bytes) <= self.shared_bytes_of(lease.tier())
    }

    fn shared_bytes_of(&self, tier: Tier) -> u64 {
        match tier {
            Tier::Local => self.shared_bytes,
            Tier::Archive => self.shared_bytes / SHARED_PER_ARCHIVE_BYTE,
        }
    }

    fn report_to_budget(&self, ledgers: &[Ledger; 2]) {
        let bytes = |ledger: &Ledger| ledger.reserved_bytes + ledger.awaited_bytes;
        self.budget.note_queries(ledgers.iter().map(bytes).sum());
    }

    /// Fails if the resident memory of the process exceeds the budget plus the maximum memory of all queries.
    fn check_resident(&self) -> Result<(), ApiError> {
        let resident = self.budget.resident();
        let budget = self.budget.bytes();
        if resident
            <= budget
                .saturating_add(self.per_query_bytes)
                .saturating_add(self.shared_bytes)
        {
            return Ok(());
        }
        let message = format!(
            "this node has no memory for a large query: it uses {} MiB with a budget of {} MiB (memory.budget_bytes); \
             retry later or elsewhere",
            resident >> 20,
            budget >> 20
        );
        Err(ApiError::new(ErrorCode::Overloaded, message))
    }

    fn exhausted(&self, ledger: &Ledger, tier: Tier) -> ApiError {
        let (queries, share) = match tier {
            Tier::Local => ("queries", "a sixth"),
            Tier::Archive => ("queries of the archive", "a twelfth"),
        };
        let message = format!(
            "the query waited for memory until its timeout: {queries} and their answers hold {} MiB, and all but the \
             largest share {} MiB, {share} of memory.budget_bytes; retry",
            ledger.reserved_bytes >> 20,
            self.shared_bytes_of(tier) >> 20
        );
        ApiError::new(ErrorCode::Overloaded, message)
    }
}

/// Accounts for the data that other nodes have sent for a query's concurrent reads. These reads share one limit.
#[derive(Debug)]
pub(crate) struct Received {
    lease: Arc<Lease>,
    bytes: AtomicU64,
}

impl Received {
    pub(crate) fn new(memory: &Arc<QueryMemory>, tier: Tier, tenant: &str, deadline: Instant) -> Received {
        Received {
            lease: memory.lease_in(tier, Purpose::Received, tenant, deadline),
            bytes: AtomicU64::new(0),
        }
    }

    pub(crate) fn add(&self, bytes: u64) -> Result<(), ApiError> {
        self.lease.receive(self.bytes.fetch_add(bytes, Relaxed) + bytes)
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.bytes.load(Relaxed)
    }
}

/// The memory that one query has reserved. It is released when the lease is dropped.
#[derive(Debug)]
pub struct Lease {
    memory: Arc<QueryMemory>,
    id: u64,
    /// Whether the lease is in the tier of the archive. This changes only under the lock of the ledgers.
    is_of_archive: AtomicBool,
    purpose: Purpose,
    tenant: Arc<str>,
    deadline: Instant,
    /// A copy of the lease's size in the ledger. It changes only under the lock of the ledgers.
    bytes: AtomicU64,
    canceled: AtomicBool,
}

impl Lease {
    pub(crate) fn purpose(&self) -> Purpose {
        self.purpose
    }

    fn tier(&self) -> Tier {
        if self.is_of_archive.load(Relaxed) {
            Tier::Archive
        } else {
            Tier::Local
        }
    }

    /// Moves the lease to the tier of the archive, for a read that discovers only while it runs that it needs the
    /// object store. This never waits.
    pub fn move_to_archive(&self) {
        if self.tier() == Tier::Archive {
            return;
        }
        let mut ledgers = self.memory.ledgers.lock();
        let bytes = self.bytes.load(Relaxed);
        self.set(&mut ledgers, self.purpose, 0);
        self.is_of_archive.store(true, Relaxed);
        self.set(&mut ledgers, self.purpose, bytes);
    }

    /// Makes the lease at least `bytes` large. Blocks while other queries hold the memory that it needs.
    pub fn grow_to(&self, bytes: u64) -> Result<(), ApiError> {
        self.grow(bytes, QueryMemory::admits)
    }

    /// Like `grow_to`, but without waiting. It is used for data that another node sends. That node holds memory until
    /// its data is received, so nodes that waited here could deadlock.
    pub(crate) fn receive(&self, bytes: u64) -> Result<(), ApiError> {
        self.grow(bytes, |_, _, _, _| true)
    }

    fn grow(
        &self,
        bytes: u64,
        admits: fn(&QueryMemory, &Ledger, &Lease, u64) -> bool,
    ) -> Result<(), ApiError> {
        if bytes <= self.bytes.load(Relaxed) {
            return Ok(());
        }
        let memory = &self.memory;
        if bytes > memory.per_query_bytes {
            return Err(eval_error(EvalError::Limit {
                limit: LimitKind::MemoryBytes,
                max: memory.per_query_bytes,
            }));
        }
        let wanted = (bytes + MIN_BYTES.max(bytes / 16)).min(memory.per_query_bytes);
        let mut ledgers = memory.ledgers.lock();
        // Another thread of the query may have reserved the memory meanwhile.
        while bytes > self.bytes.load(Relaxed) {
            if wanted > SMALL_BYTES {
                memory.check_resident()?;
            }
            let tier = self.tier();
            if admits(memory, &ledgers[tier as usize], self, wanted) {
                self.set(&mut ledgers, self.purpose, wanted);
            } else if self.canceled.load(Relaxed) {
                return Err(aborted(Abort::Canceled, "waiting for memory"));
            } else if Instant::now() >= self.deadline {
                return Err(memory.exhausted(&ledgers[tier as usize], tier));
            } else {
                self.wait(&mut ledgers, wanted - self.bytes.load(Relaxed));
            }
        }
        Ok(())
    }

    /// Waits until the ledger changes, or until the deadline. `more_bytes` count as awaited meanwhile.
    fn wait(&self, ledgers: &mut MutexGuard<'_, [Ledger; 2]>, more_bytes: u64) {
        let tier = self.tier();
        let ledger = &mut ledgers[tier as usize];
        let waiter = (self.purpose, self.tenant.clone());
        ledger.waiting.push(waiter.clone());
        ledger.awaited_bytes += more_bytes;
        self.memory.report_to_budget(ledgers);
        self.memory.changed.wait_until(ledgers, self.deadline);
        let ledger = &mut ledgers[tier as usize];
        ledger.awaited_bytes -= more_bytes;
        if let Some(at) = ledger.waiting.iter().position(|other| *other == waiter) {
            ledger.waiting.swap_remove(at);
        }
    }

    /// Converts the lease of an evaluated query into a lease for its result, which takes `bytes` until it is sent.
    pub(crate) fn keep_for_response(&self, bytes: u64) {
        self.set(&mut self.memory.ledgers.lock(), Purpose::Response, bytes);
    }

    /// Returns a guard that, when it is dropped, makes every wait of this lease for memory fail.
    pub fn cancel_on_drop(self: &Arc<Self>) -> CancelOnDrop {
        CancelOnDrop(self.clone())
    }

    fn set(&self, ledgers: &mut [Ledger; 2], purpose: Purpose, bytes: u64) {
        let tenant = self.tenant.clone();
        ledgers[self.tier() as usize].set(
            self.id,
            Held {
                purpose,
                tenant,
                bytes,
            },
        );
        self.bytes.store(bytes, Relaxed);
        self.memory.report_to_budget(ledgers);
        self.memory.changed.notify_all();
    }
}

impl Reservation for Lease {
    fn reserve(&self, bytes: u64) -> Result<(), SourceError> {
        self.grow_to(bytes).map_err(SourceError::new)
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.set(&mut self.memory.ledgers.lock(), self.purpose, 0);
    }
}

/// Signals to a query that waits for memory that its client is gone.
pub struct CancelOnDrop(Arc<Lease>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        // Taking the lock prevents a lost wake-up: while it is held, the query is either waiting already or has yet to
        // check the flag.
        let _ledgers = self.0.memory.ledgers.lock();
        self.0.canceled.store(true, Relaxed);
        self.0.memory.changed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    /// Returns memory with 40 MiB for the largest query, and 20 MiB for all other queries together.
    fn memory() -> Arc<QueryMemory> {
        QueryMemory::new(MemoryBudget::new(120 * MIB), 40 * MIB)
    }

    fn later() -> Instant {
        Instant::now() + Duration::from_secs(600)
    }

    #[test]
    fn the_largest_goes_on_and_the_others_share_the_rest() {
        let memory = memory();
        let lease = |purpose| memory.lease(purpose, "a", Instant::now());
        let [largest, second, third] = [Purpose::Query; 3].map(lease);
        largest.grow_to(30 * MIB).unwrap();
        second.grow_to(15 * MIB).unwrap();
        let refused = third.grow_to(10 * MIB).unwrap_err();
        assert_eq!(refused.code, ErrorCode::Overloaded);
        assert!(refused.message.contains("memory.budget_bytes"), "{refused}");
        third.grow_to(MIB).unwrap();
        largest.grow_to(40 * MIB).unwrap();
        let too_large = largest.grow_to(40 * MIB + 1).unwrap_err();
        assert_eq!(too_large.code, ErrorCode::QueryLimit);
        assert!(
            too_large.message.contains("read.max_memory_bytes_per_query"),
            "{too_large}"
        );
        lease(Purpose::Part).grow_to(40 * MIB).unwrap();
        lease(Purpose::Rule).grow_to(40 * MIB).unwrap();
        drop((largest, second, third));
        assert_eq!(memory.ledgers.lock()[0].reserved_bytes, 0);
    }

    #[test]
    fn reads_of_the_archive_take_no_memory_from_the_others() {
        let memory = memory();
        let lease = |tier| memory.lease_in(tier, Purpose::Query, "a", Instant::now());
        let archived = [Tier::Archive; 3].map(lease);
        archived[0].grow_to(40 * MIB).unwrap();
        archived[1].grow_to(9 * MIB).unwrap();
        let refused = archived[2].grow_to(3 * MIB).unwrap_err();
        assert!(refused.message.contains("queries of the archive"), "{refused}");
        let [largest, second] = [Tier::Local; 2].map(lease);
        largest.grow_to(40 * MIB).unwrap();
        second.grow_to(18 * MIB).unwrap();
        let third = lease(Tier::Local);
        assert!(third.grow_to(18 * MIB).is_err());
        second.move_to_archive();
        third.grow_to(18 * MIB).unwrap();
        drop((archived, largest, second, third));
        assert!(
            memory
                .ledgers
                .lock()
                .iter()
                .all(|ledger| ledger.reserved_bytes == 0)
        );
    }

    #[test]
    fn answers_that_nobody_takes_hold_up_large_queries() {
        let memory = memory();
        let [first, second, third] = [(); 3].map(|()| memory.lease(Purpose::Query, "a", Instant::now()));
        first.keep_for_response(30 * MIB);
        second.grow_to(40 * MIB).unwrap();
        second.keep_for_response(30 * MIB);
        assert!(third.grow_to(MIB).is_ok() && third.grow_to(10 * MIB).is_err());
        drop(first);
        third.grow_to(40 * MIB).unwrap();
    }

    #[test]
    fn many_large_queries_all_end_within_the_limit() {
        let memory = memory();
        let query = |number: usize| {
            let lease = memory.lease(Purpose::Query, ["a", "b", "c"][number % 3], later());
            for bytes in (1..=40).map(|mib| mib * MIB) {
                lease.grow_to(bytes).unwrap();
                assert!(memory.ledgers.lock()[0].reserved_bytes <= 60 * MIB + 12 * SMALL_BYTES);
                std::thread::yield_now();
            }
        };
        std::thread::scope(|scope| (0..12).for_each(|number| drop(scope.spawn(move || query(number)))));
        assert!(memory.ledgers.lock()[0].leases.is_empty());
    }

    #[test]
    fn memory_that_a_tenant_waits_for_is_not_taken_by_one_that_holds_more() {
        let memory = memory();
        let [largest, second, third] = [(); 3].map(|()| memory.lease(Purpose::Query, "busy", Instant::now()));
        largest.grow_to(30 * MIB).unwrap();
        second.grow_to(12 * MIB).unwrap();
        let calm = memory.lease(Purpose::Query, "calm", later());
        let query = std::thread::spawn(move || calm.grow_to(10 * MIB));
        while memory.ledgers.lock()[0].waiting.is_empty() {
            std::thread::yield_now();
        }
        assert!(
            third.grow_to(4 * MIB).is_err(),
            "it fits, but the other tenant is first"
        );
        largest.grow_to(40 * MIB).unwrap();
        drop(second);
        query.join().unwrap().unwrap();
        third.grow_to(4 * MIB).unwrap();
    }

    #[test]
    fn a_query_whose_client_is_gone_stops_waiting() {
        let memory = memory();
        let [largest, waiting] = [(); 2].map(|()| memory.lease(Purpose::Query, "a", later()));
        largest.grow_to(40 * MIB).unwrap();
        let client = waiting.cancel_on_drop();
        let query = std::thread::spawn(move || waiting.grow_to(30 * MIB));
        while memory.ledgers.lock()[0].awaited_bytes == 0 {
            std::thread::yield_now();
        }
        drop(client);
        assert_eq!(query.join().unwrap().unwrap_err().code, ErrorCode::Canceled);
    }
}
