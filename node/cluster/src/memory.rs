//! The memory budget of a node. Above the budget, the node has no [room](crate::room) for writes, so it refuses them
//! before the machine swaps or the kernel kills the process. The memory of queries has its own limits, and doesn't
//! count against writes.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quorate_runtime::next_tick;
use tokio_util::sync::CancellationToken;

use crate::allocator::{limit_kept_memory, trim};

/// How often the resident memory is read. Each check only reads one small file in /proc.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// The interval between checks while at least [`AMPLE_BYTES`] of the budget are left.
const AMPLE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The amount of unused budget above which the memory is checked less often. A node allocates less than this within
/// [`AMPLE_CHECK_INTERVAL`].
const AMPLE_BYTES: u64 = 2 << 30;
/// The percentage of the budget below which writes are accepted again. It is below 100 so that a node does not flap.
const RESUME_PERCENT: u64 = 90;
/// The percentage of the budget above which a node's replicas also stop storing the entries that their leaders send.
/// That much memory, plus the memory of queries, is less than twice the budget. So it still fits in the machine,
/// because the default budget is half of the machine's memory.
const EXHAUSTED_PERCENT: u64 = 125;
/// The percentage of the budget at or above which shards are flushed early.
const RELIEVE_PERCENT: u64 = 80;
/// The shortest time between two trims, which return freed memory to the kernel. Each one walks over the whole heap.
const TRIM_PAUSE: Duration = Duration::from_secs(5);
/// The interval of periodic trims, unless `TRIM_INTERVAL_FACTOR` requires a longer one. Periodic trims are needed
/// because a flush frees a shard's unflushed samples without growing the process, and so triggers no trim itself.
const TRIM_INTERVAL: Duration = Duration::from_secs(30);
/// The minimum ratio between the pause after a periodic trim and the duration of that trim. The pause is long because
/// allocations wait while a trim runs.
const TRIM_INTERVAL_FACTOR: u32 = 1_000;
/// While the node is above its budget, `TRIM_PAUSE` is skipped as soon as queries have freed this percentage of the
/// budget. The next query wouldn't reuse the freed memory, because each thread has a heap of its own.
const URGENT_TRIM_PERCENT: u64 = 5;
/// If a query frees less than this, the memory doesn't count toward a trim, because it is soon reused.
const LARGE_QUERY_BYTES: u64 = 4 << 20;
/// Memory is also trimmed when queries have freed this much, or when the process has grown by this much plus an eighth
/// of its size.
const WORTH_A_TRIM_BYTES: u64 = 32 << 20;
/// The largest ratio between the memory that queries really use and the memory that they account for. The difference is
/// due to hash tables and spare capacity.
const QUERY_OVERHEAD: u64 = 2;
/// The responses that list rules or alerts count as query memory only up to `1 / BUDGET_PER_LIST_BYTE` of the budget.
/// Queries are allowed the same amount of memory on top of the budget.
const BUDGET_PER_LIST_BYTE: u64 = 2;
/// How long a list of rules or alerts counts as query memory. By then the list is serialised, and its memory is
/// returned to the kernel.
const LIST_LIFETIME: Duration = Duration::from_secs(2 * TRIM_PAUSE.as_secs());
/// Up to `1 / BUDGET_PER_KEPT_BYTE` of the budget may stay as free memory at the end of a thread's heap. The amount is
/// clamped to [`KEPT_BYTES`].
const BUDGET_PER_KEPT_BYTE: u64 = 256;
/// The lower and upper bound of the free memory that stays at the end of a thread's heap. Below the lower bound, the
/// buffers of ordinary writes and queries would be mapped again each time.
const KEPT_BYTES: (u64, u64) = (4 << 20, 16 << 20);
/// The smallest budget with which a node works.
const MIN_BYTES: u64 = 64 << 20;

/// How much memory a node may use, and how much it does use.
#[derive(Debug)]
pub struct MemoryBudget {
    budget: u64,
    resident: AtomicU64,
    tight: AtomicBool,
    shedding: AtomicBool,
    exhausted: AtomicBool,
    /// The bytes that all queries account for now.
    queries: AtomicU64,
    /// The peak of `queries` since the last trim.
    queries_peak: AtomicU64,
    /// The bytes that large queries have freed since the last trim.
    queries_freed: AtomicU64,
    query_cache: AtomicU64,
    lists: Mutex<RecentLists>,
}

/// The peak memory that recent listings of rules and alerts have used.
#[derive(Debug, Clone, Copy)]
struct RecentLists {
    bytes: u64,
    since: Instant,
}

impl RecentLists {
    fn bytes_at(self, now: Instant) -> u64 {
        if now < self.since + LIST_LIFETIME {
            self.bytes
        } else {
            0
        }
    }
}

impl MemoryBudget {
    /// Creates a budget of `bytes`. 0 means half of the memory of the machine or of the control group, but at least
    /// `MIN_BYTES`.
    pub fn new(bytes: u64) -> Arc<MemoryBudget> {
        let budget = match bytes {
            0 => (available() / 2).max(MIN_BYTES),
            bytes => bytes,
        };
        Arc::new(MemoryBudget {
            budget,
            resident: AtomicU64::new(0),
            tight: AtomicBool::new(false),
            shedding: AtomicBool::new(false),
            exhausted: AtomicBool::new(false),
            queries: AtomicU64::new(0),
            queries_peak: AtomicU64::new(0),
            queries_freed: AtomicU64::new(0),
            query_cache: AtomicU64::new(0),
            lists: Mutex::new(RecentLists {
                bytes: 0,
                since: Instant::now(),
            }),
        })
    }

    /// The budget in bytes.
    pub fn bytes(&self) -> u64 {
        self.budget
    }

    /// Resident memory of the process in bytes, as of a moment ago.
    pub fn resident(&self) -> u64 {
        self.resident.load(Ordering::Relaxed)
    }

    /// Records how much memory all queries account for.
    pub fn note_queries(&self, bytes: u64) {
        let freed = self.queries.swap(bytes, Ordering::SeqCst).saturating_sub(bytes);
        if freed >= LARGE_QUERY_BYTES {
            self.queries_freed.fetch_add(freed, Ordering::Relaxed);
        }
        self.queries_peak.fetch_max(bytes, Ordering::SeqCst);
    }

    /// Records how much memory the query cache holds.
    pub fn note_query_cache(&self, bytes: u64) {
        self.query_cache.store(bytes, Ordering::Relaxed);
    }

    /// Records that lists of rules or alerts take up to `bytes` for a moment. Like queries, they don't count against
    /// writes.
    pub fn note_lists(&self, bytes: u64) {
        let bytes = bytes.min(self.budget / BUDGET_PER_LIST_BYTE);
        let now = Instant::now();
        let mut lists = self.lists.lock();
        // A slightly smaller list renews the record too, because the lists of one tenant vary a little in size.
        if bytes >= lists.bytes_at(now) / 4 * 3 {
            *lists = RecentLists { bytes, since: now };
        }
        if bytes >= LARGE_QUERY_BYTES {
            self.queries_freed.fetch_add(bytes, Ordering::Relaxed);
        }
    }

    /// Returns the resident memory, minus the memory that queries, the query cache and lists of rules or alerts may be
    /// using.
    fn resident_without_queries(&self) -> u64 {
        let queries = self
            .queries_peak
            .load(Ordering::SeqCst)
            .saturating_mul(QUERY_OVERHEAD);
        let cache = self.query_cache.load(Ordering::Relaxed);
        let lists = self.lists.lock().bytes_at(Instant::now());
        self.resident()
            .saturating_sub(queries.max(lists))
            .saturating_sub(cache)
    }

    /// Whether freed memory should be returned to the kernel. The last trim was `since` ago, and left `left` bytes
    /// resident.
    fn wants_trim(&self, resident: u64, since: Duration, left: u64) -> bool {
        let freed = self.queries_freed.load(Ordering::Relaxed);
        if resident > self.budget && freed >= self.budget / 100 * URGENT_TRIM_PERCENT {
            return true;
        }
        let is_tight = resident >= self.budget / 100 * RELIEVE_PERCENT;
        let has_grown = resident > left + left / 8 + WORTH_A_TRIM_BYTES;
        since >= TRIM_PAUSE && (is_tight || has_grown || freed >= WORTH_A_TRIM_BYTES)
    }

    /// Returns freed memory to the kernel. Blocks.
    fn trim(&self) {
        self.queries_freed.store(0, Ordering::Relaxed);
        self.queries_peak.store(0, Ordering::SeqCst);
        self.queries_peak
            .fetch_max(self.queries.load(Ordering::SeqCst), Ordering::SeqCst);
        trim();
    }

    /// Whether the node refuses writes because it has exceeded its memory budget.
    pub fn sheds(&self) -> bool {
        self.shedding.load(Ordering::Relaxed)
    }

    /// Whether memory is close enough to the budget that shards should flush early.
    pub fn is_tight(&self) -> bool {
        self.tight.load(Ordering::Relaxed)
    }

    /// Whether the node has exceeded `EXHAUSTED_PERCENT` of its budget and hasn't dropped back to the budget since. Its
    /// replicas then stop following their leaders.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.exhausted.load(Ordering::Relaxed)
    }

    /// Records a reading of the resident memory. Returns whether the node has begun or ceased to refuse writes because
    /// of it.
    pub(crate) fn note(&self, resident: u64) -> bool {
        self.resident.store(resident, Ordering::Relaxed);
        let resident = self.resident_without_queries();
        let is_tight = resident >= self.budget / 100 * RELIEVE_PERCENT;
        self.tight.store(is_tight, Ordering::Relaxed);
        let exhausted_above = if self.is_exhausted() {
            self.budget
        } else {
            self.budget / 100 * EXHAUSTED_PERCENT
        };
        self.exhausted
            .store(resident > exhausted_above, Ordering::Relaxed);
        let shed = if !self.sheds() {
            resident > self.budget
        } else {
            resident > self.budget / 100 * RESUME_PERCENT
        };
        self.shedding.swap(shed, Ordering::Relaxed) != shed
    }
}

/// Monitors the resident memory until cancelled.
pub async fn monitor_memory(memory: Arc<MemoryBudget>, stop: CancellationToken) {
    tracing::info!(budget_bytes = memory.bytes(), "memory budget");
    limit_kept_memory((memory.bytes() / BUDGET_PER_KEPT_BYTE).clamp(KEPT_BYTES.0, KEPT_BYTES.1));
    let mut trimmed = Instant::now();
    let mut left = 0;
    let mut was_wanted = false;
    let mut due = trimmed + TRIM_INTERVAL;
    loop {
        // Memory that a flush or a query has freed stays resident until a trim returns it to the kernel.
        let is_wanted =
            resident_bytes().is_some_and(|resident| memory.wants_trim(resident, trimmed.elapsed(), left));
        // Every trim that `wants_trim` asks for is followed by a second trim. The work that made the process grow may
        // not have freed its memory yet at the first trim.
        if is_wanted || (was_wanted && trimmed.elapsed() >= TRIM_PAUSE) || Instant::now() >= due {
            was_wanted = is_wanted;
            let trimming = memory.clone();
            let began = Instant::now();
            let _ = tokio::task::spawn_blocking(move || trimming.trim()).await;
            trimmed = Instant::now();
            left = resident_bytes().unwrap_or(0);
            due = trimmed + TRIM_INTERVAL.max((trimmed - began) * TRIM_INTERVAL_FACTOR);
        }
        match resident_bytes() {
            Some(resident) => {
                if memory.note(resident) {
                    let budget = memory.bytes();
                    let shedding = memory.sheds();
                    tracing::warn!(resident, budget, shedding, "memory crossed the budget");
                }
            }
            None => tracing::warn!("can't tell the resident memory from /proc/self/statm"),
        }
        let interval = match memory.bytes().saturating_sub(memory.resident()) {
            AMPLE_BYTES.. => AMPLE_CHECK_INTERVAL,
            _ => CHECK_INTERVAL,
        };
        tokio::select! {
            () = stop.cancelled() => return,
            () = next_tick(interval) => {}
        }
    }
}

fn resident_bytes() -> Option<u64> {
    let text = std::fs::read_to_string("/proc/self/statm").ok()?;
    let pages: u64 = text.split_ascii_whitespace().nth(1)?.parse().ok()?;
    Some(pages * rustix::param::page_size() as u64)
}

/// The memory of the machine, or of the control group if that has less.
fn available() -> u64 {
    let info = rustix::system::sysinfo();
    let machine = (info.totalram as u64).saturating_mul(u64::from(info.mem_unit).max(1));
    let groups = std::fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let limit = cgroup_limit(&groups, Path::new("/sys/fs/cgroup"));
    limit.map_or(machine, |limit| limit.min(machine))
}

/// Returns the smallest memory limit of a process's control group and its ancestors. `groups` is the text of
/// `/proc/self/cgroup`. Inside a container, the group that this text names may not exist, and `root` is the container's
/// own group.
fn cgroup_limit(groups: &str, root: &Path) -> Option<u64> {
    let mut limits = Vec::new();
    for line in groups.lines() {
        let mut fields = line.splitn(3, ':').skip(1);
        let (Some(controllers), Some(group)) = (fields.next(), fields.next()) else {
            continue;
        };
        let (root, file): (PathBuf, _) = match controllers {
            "" => (root.to_owned(), "memory.max"),
            "memory" => (root.join("memory"), "memory.limit_in_bytes"),
            _ => continue,
        };
        let own = root.join(group.trim_start_matches('/'));
        for directory in own.ancestors().take_while(|d| d.starts_with(&root)) {
            let text = std::fs::read_to_string(directory.join(file)).unwrap_or_default();
            limits.extend(text.trim().parse::<u64>().ok());
        }
    }
    limits.into_iter().min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shedding_ends_well_below_where_it_begins() {
        let memory = MemoryBudget::new(1_000_000);
        for (resident, sheds) in [
            (999_999, false),
            (1_000_001, true),
            (950_000, true),
            (900_001, true),
            (900_000, false),
            (1_000_000, false),
            (2_000_000, true),
        ] {
            memory.note(resident);
            assert_eq!(memory.sheds(), sheds, "{resident}");
            assert_eq!(memory.is_exhausted(), resident > 1_250_000);
        }
    }

    #[test]
    fn queries_are_not_held_against_writes_until_their_memory_was_returned() {
        let memory = MemoryBudget::new(1_000 << 20);
        memory.note_queries(300 << 20);
        memory.note_queries(0);
        memory.note(1_300 << 20);
        assert!(!memory.sheds() && !memory.is_tight());
        assert!(memory.wants_trim(1_300 << 20, Duration::ZERO, 1_300 << 20));
        assert!(memory.wants_trim(500 << 20, TRIM_PAUSE, 500 << 20));
        memory.trim();
        assert!(!memory.wants_trim(500 << 20, TRIM_PAUSE, 500 << 20));
        memory.note(1_300 << 20);
        assert!(memory.sheds());
    }

    #[test]
    fn lists_are_not_held_against_writes_for_a_while_and_up_to_half_of_the_budget() {
        let memory = MemoryBudget::new(1_000 << 20);
        memory.note_lists(900 << 20);
        memory.note_lists(1 << 20);
        memory.trim();
        memory.note(1_500 << 20);
        assert!(!memory.sheds());
        memory.note(1_501 << 20);
        assert!(memory.sheds());
        assert_eq!(memory.lists.lock().bytes_at(Instant::now() + LIST_LIFETIME), 0);
    }

    #[test]
    fn the_default_is_half_of_what_there_is() {
        let half = MemoryBudget::new(0).bytes();
        assert!(half >= MIN_BYTES && half <= available() / 2 + MIN_BYTES, "{half}");
        assert!(resident_bytes().is_some_and(|bytes| bytes > 1 << 20));
    }

    #[test]
    fn the_smallest_limit_of_a_group_and_those_around_it_counts() {
        let root = tempfile::tempdir().unwrap();
        let put = |file: &str, text: &str| {
            let path = root.path().join(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        };
        put("a/memory.max", "5000\n");
        put("a/b/memory.max", "max\n");
        assert_eq!(cgroup_limit("0::/a/b\n", root.path()), Some(5_000));
        assert_eq!(cgroup_limit("0::/c\n", root.path()), None);
        // In a container the group's own files are at the root.
        put("memory.max", "7000\n");
        assert_eq!(cgroup_limit("0::/not/there\n", root.path()), Some(7_000));
        put("memory/d/memory.limit_in_bytes", "9\n");
        assert_eq!(cgroup_limit("5:cpu:/d\n4:memory:/d\n", root.path()), Some(9));
        assert_eq!(cgroup_limit("nonsense\n", root.path()), None);
    }
}
