//! Fails each disk call in turn while a node flushes, compacts, purges and installs a snapshot. The node must then
//! restart with everything that it had acknowledged.
//!
//! The node runs as a separate process, without Raft groups or frontends. It has only the log device and the store, and
//! takes the same steps as `node/samples/replica/src`. `jepsen-like-tests/shim/faults.c` is preloaded into the process,
//! and makes the call fail.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::ops::ControlFlow;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Instant;

use bytes::Bytes;
use quorate_raft_log::{
    DeviceOp, ENTRIES_CF, EntryKind, JournalDevice, LogDevice, LogKey, LogPosition, Record, RiderRow,
    STATE_CF, column_families, open_database,
};
use quorate_series::Labels;
use quorate_storage::{
    Compaction, LogicalChecksum, PartBuilder, PendingFlush, Shard, Store, StoreOptions, encode_write_entry,
};
use rocksdb::{ColumnFamilyDescriptor, DBWithThreadMode, MultiThreaded, Options};

const CHILD: &str = "disk_errors::child_node_at_work";
/// The ids of the two replicas. `FROM` flushes and compacts, and `TO` installs a snapshot of `FROM`.
const FROM: u64 = 1;
const TO: u64 = 2;
const ENTRIES: u64 = 9;
/// The size of a journal segment. Each append fills one.
const SEGMENT_BYTES: u64 = 200;
const BASE_MS: i64 = 1_700_000_000_000;
/// Offsets of the fields in the control file of the shim, which is the preloaded `faults.c`.
const DEVICE_AT: u64 = 88;
const FAIL_AT: u64 = 104;
const CALLS_AT: u64 = 176;

fn key(replica: u64) -> LogKey {
    LogKey { group: 1, replica }
}

fn entry(index: u64) -> Bytes {
    let mut part = PartBuilder::new("acme", 1);
    for series in 0..20 {
        let labels = [("__name__", "m".to_owned()), ("s", format!("{}", series + index))];
        let labels = Labels::from_pairs(labels.iter().map(|(name, value)| (*name, value.as_str()))).unwrap();
        let ordinal = part.series(labels.as_bytes());
        part.sample(ordinal, BASE_MS + index as i64 * 1_000, series as f64);
    }
    encode_write_entry(BASE_MS + index as i64 * 1_000, &[part.finish()])
}

/// The open database, log device and store of a node.
struct Node {
    db: Arc<DBWithThreadMode<MultiThreaded>>,
    device: JournalDevice,
    store: Arc<Store>,
}

impl Node {
    fn open(dir: &Path) -> anyhow::Result<Node> {
        let mut options = Options::default().get_options_from_string("allow_fallocate=false")?;
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        let mut families = column_families();
        families.extend(Store::column_families());
        families.push(ColumnFamilyDescriptor::new("default", Options::default()));
        let db = Arc::new(open_database(options, &dir.join("db"), families)?);
        Ok(Node {
            device: JournalDevice::open(db.clone(), SEGMENT_BYTES)?,
            store: Store::open(db.clone(), &dir.join("scratch"), StoreOptions::default())?,
            db,
        })
    }

    /// Opens a replica and replays its log.
    fn replica(&self, replica: u64) -> anyhow::Result<Arc<Shard>> {
        let shard = self.store.open_shard(1, replica)?;
        let from = shard.durable().position.map_or(1, |durable| durable.index + 1);
        for record in self.device.read(key(replica), from..u64::MAX, usize::MAX)? {
            shard.apply(in_storage(record.position.index), &record.payload)?;
        }
        Ok(shard)
    }

    fn write(&self, ops: &[DeviceOp]) {
        // Abort, as the production log writer does, because nothing can be trusted after a failed write.
        if let Err(error) = self.device.write(ops, true) {
            println!("a write failed: {error}");
            std::process::abort();
        }
    }

    /// Stores entries, prints their acknowledgement, and applies them.
    fn append(&self, shard: &Shard, entries: std::ops::RangeInclusive<u64>) {
        let record = |index| Record {
            position: LogPosition::new(1, index),
            kind: EntryKind::Command,
            payload: entry(index),
        };
        let last = *entries.end();
        self.write(&[DeviceOp::Append(key(FROM), entries.clone().map(record).collect())]);
        println!("acknowledged {last}");
        for index in entries {
            shard.apply(in_storage(index), &entry(index)).unwrap();
        }
    }

    fn flush(&self, shard: &Arc<Shard>) {
        let flushed = shard
            .begin_flush()
            .and_then(|pending| pending.map_or(Ok(()), |pending| self.commit(shard, pending)));
        // Abort after a failed flush, as `node/samples/replica/src/flush.rs` does.
        if let Err(error) = flushed {
            println!("a flush failed: {error}");
            std::process::abort();
        }
    }

    fn commit(&self, shard: &Shard, pending: PendingFlush) -> Result<(), quorate_storage::StorageError> {
        let rows = pending.rows.iter().cloned().map(|row| RiderRow {
            cf: row.cf,
            key: row.key,
            value: row.value,
        });
        self.write(&[DeviceOp::Rider(rows.collect())]);
        shard.commit_flush(pending)
    }

    /// Compacts as a replica does: a failed compaction changes nothing.
    fn merge(&self, shard: &Arc<Shard>) -> Result<(), quorate_storage::StorageError> {
        let merged = shard.compact(Compaction::All, &mut |_| ControlFlow::Continue(()))?;
        match merged
            .map(|merged| shard.begin_swap(merged))
            .transpose()?
            .flatten()
        {
            Some(pending) => self.commit(shard, pending),
            None => Ok(()),
        }
    }

    fn purge(&self, upto: u64) {
        let log = key(FROM);
        self.write(&[DeviceOp::Purge(log, 0..upto + 1, LogPosition::new(1, upto))]);
        if let Err(error) = self.device.reclaim() {
            println!("space was not given back: {error}");
        }
    }
}

fn in_storage(index: u64) -> quorate_storage::LogPosition {
    quorate_storage::LogPosition { term: 1, index }
}

fn install(from: &Shard, to: &Arc<Shard>) -> Result<(), quorate_storage::StorageError> {
    let mut snapshot = from.snapshot()?;
    let mut install = to.begin_install()?;
    while let Some(chunk) = snapshot.next_chunk()? {
        install.write(&chunk)?;
    }
    install.finish(snapshot.position, snapshot.membership.clone())
}

/// The node's work. It runs as a child process with the shim preloaded. `QUORATE_TEST_DIR` names the node's data
/// directory.
#[test]
#[ignore = "a child of the other test"]
fn child_node_at_work() {
    let dir = PathBuf::from(std::env::var_os("QUORATE_TEST_DIR").unwrap());
    let node = match Node::open(&dir) {
        Ok(node) => node,
        Err(error) => return println!("the node does not start: {error}"),
    };
    let from = node.replica(FROM).unwrap();
    let to = node.replica(TO).unwrap();
    node.append(&from, 4..=5);
    node.flush(&from);
    node.purge(3);
    node.device.begin();
    node.append(&from, 6..=6);
    node.flush(&from);
    if let Err(error) = node.merge(&from) {
        println!("a merge failed: {error}");
    }
    node.append(&from, 7..=7);
    node.flush(&from);
    node.purge(6);
    match install(&from, &to) {
        Ok(()) => println!("installed"),
        // The process exits cleanly, as it does when a group fails.
        Err(error) => return println!("a snapshot was not taken in: {error}"),
    }
    // Flush the memtables, as RocksDB does in the background when they are full.
    for family in [ENTRIES_CF, STATE_CF, quorate_storage::CF_SHARD_META] {
        let family = node.db.cf_handle(family).unwrap();
        if let Err(error) = node.db.flush_cf(&family) {
            println!("a memtable was not flushed: {error}");
        }
        node.db.compact_range_cf(&family, None::<&[u8]>, None::<&[u8]>);
    }
    node.append(&from, 8..=8);
}

/// The test fixture, which holds the node's initial data.
struct Bench {
    dir: tempfile::TempDir,
    device: u64,
    /// The checksum that a replica must have in the end, whichever call has failed.
    expected: LogicalChecksum,
}

impl Bench {
    fn new() -> Bench {
        let dir = scratch();
        let shim = Path::new(env!("CARGO_MANIFEST_DIR")).join("../shim/faults.c");
        let built = Command::new("cc")
            .args(["-O2", "-shared", "-fPIC", "-o"])
            .args([&dir.path().join("faults.so"), &shim])
            .status();
        assert!(built.unwrap().success(), "the shim can't be compiled");
        let node = Node::open(&dir.path().join("before")).unwrap();
        let shard = node.replica(FROM).unwrap();
        node.append(&shard, 1..=3);
        node.flush(&shard);
        drop((shard, node));
        let node = Node::open(&dir.path().join("reference")).unwrap();
        let shard = node.replica(FROM).unwrap();
        node.append(&shard, 1..=ENTRIES);
        Bench {
            device: fs::metadata(dir.path()).unwrap().dev(),
            expected: shard.checksum().unwrap(),
            dir,
        }
    }

    /// Runs a node whose disk call number `fail_at` fails with the errno `error`. Returns the node's data directory,
    /// its output and the number of its disk calls.
    fn run(&self, name: &str, fail_at: u64, error: u64) -> (PathBuf, Output, u64) {
        let dir = self.dir.path().join(name);
        copy(&self.dir.path().join("before"), &dir).unwrap();
        let control = File::options()
            .read(true)
            .write(true)
            .create_new(true)
            .open(dir.join("control"))
            .unwrap();
        control.set_len(4096).unwrap();
        control
            .write_all_at(&self.device.to_ne_bytes(), DEVICE_AT)
            .unwrap();
        let fault = [fail_at.to_ne_bytes(), error.to_ne_bytes()].concat();
        control.write_all_at(&fault, FAIL_AT).unwrap();
        let output = Command::new(std::env::current_exe().unwrap())
            .args([CHILD, "--exact", "--ignored", "--nocapture"])
            .env("LD_PRELOAD", self.dir.path().join("faults.so"))
            .env("QUORATE_SHIM_CONTROL", dir.join("control"))
            .env("QUORATE_TEST_DIR", &dir)
            .output()
            .unwrap();
        let mut calls = [0; 8];
        control.read_exact_at(&mut calls, CALLS_AT).unwrap();
        (dir, output, u64::from_ne_bytes(calls))
    }

    /// Reopens a node's data after its fault, and checks that it has everything that the node had acknowledged. `said`
    /// is the node's output.
    fn check(&self, dir: &Path, said: &str) -> anyhow::Result<()> {
        let node = Node::open(dir)?;
        let acknowledged = said.lines().filter_map(|line| line.strip_prefix("acknowledged "));
        let acknowledged = acknowledged
            .filter_map(|index| index.parse().ok())
            .max()
            .unwrap_or(3);
        for replica in [FROM, TO] {
            let shard = node.replica(replica)?;
            let applied = shard.applied().map_or(0, |applied| applied.index);
            let min = match replica {
                FROM => acknowledged,
                _ if said.contains("installed") => 7,
                _ => 0,
            };
            anyhow::ensure!(applied >= min, "replica {replica} has {applied} of {min} entries");
            for index in applied + 1..=ENTRIES {
                shard.apply(in_storage(index), &entry(index))?;
            }
            let found = shard.checksum()?;
            anyhow::ensure!(found == self.expected, "replica {replica} holds something else");
        }
        Ok(())
    }
}

/// Creates a temporary directory, in memory if possible, because thousands of real syncs are of no use here.
fn scratch() -> tempfile::TempDir {
    let memory = Path::new("/dev/shm");
    if memory.is_dir() {
        tempfile::tempdir_in(memory).unwrap()
    } else {
        tempfile::tempdir().unwrap()
    }
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy(&entry.path(), &target)?
        } else {
            fs::copy(entry.path(), target).map(|_| ())?
        }
    }
    Ok(())
}

/// The dangerous case is a failed sync of RocksDB's manifest while RocksDB ingests a file. The manifest change that
/// names the file may survive, although RocksDB goes on to delete the file. `open_database` makes the process end
/// before that deletion.
#[test]
#[ignore = "long: make test-long"]
fn a_node_starts_again_after_any_call_to_the_disk_failed() {
    let started = Instant::now();
    let bench = Bench::new();
    let (dir, output, calls) = bench.run("sound", u64::MAX, 0);
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success() && said.contains("acknowledged 8"),
        "{said}"
    );
    bench.check(&dir, &said).unwrap();
    assert!(calls > 50, "{calls} calls: the shim sees too little");

    // RocksDB handles a full disk differently, so every fourth call is also failed with ENOSPC.
    let full = (1..=calls).step_by(4).map(|call| (call, ("ENOSPC", 28)));
    let faults: Vec<_> = (1..=calls).map(|call| (call, ("EIO", 5))).chain(full).collect();
    let next = AtomicUsize::new(0);
    // Each worker returns how its processes ended, and what was wrong afterwards.
    let work = || {
        let mut ends = BTreeMap::<String, u64>::new();
        let mut wrong = Vec::new();
        loop {
            let Some((call, (error, errno))) = faults.get(next.fetch_add(1, Relaxed)).copied() else {
                return (ends, wrong);
            };
            let (dir, output, _) = bench.run(&format!("{call}-{error}"), call, errno);
            let said = String::from_utf8_lossy(&output.stdout);
            if let Err(found) = bench.check(&dir, &said) {
                wrong.push(format!(
                    "call {call} of {calls} failed with {error}, then: {found:#}\n{said}"
                ));
            }
            fs::remove_dir_all(dir).unwrap();
            let end = match output.status.signal() {
                Some(signal) => format!("signal {signal}"),
                None => output.status.to_string(),
            };
            *ends.entry(end).or_default() += 1;
        }
    };
    let found = std::thread::scope(|scope| {
        let workers = [scope.spawn(work), scope.spawn(work)];
        workers.map(|worker| worker.join().unwrap())
    });
    let ends: Vec<_> = found.iter().map(|(ends, _)| ends).collect();
    println!("{calls} calls in {:?}: {ends:?}", started.elapsed());
    let wrong: Vec<_> = found.iter().flat_map(|(_, wrong)| wrong).collect();
    assert!(wrong.is_empty(), "{} times; first {}", wrong.len(), wrong[0]);
}
