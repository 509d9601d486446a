//! A node's disk. It is the production RocksDB, with the Raft log and the series store, on an in-memory file system.
//!
//! At the moment of a crash, the files are copied to a new directory, which the next process opens. The destructors of
//! the killed process still run, but on the old directory.
//!
//! RocksDB syncs its SST files and its manifest before it relies on them, so those always survive. Its write-ahead log
//! survives up to the last sync. What happens to the unsynced tail depends on the crash. After SIGKILL, the whole tail
//! survives. After a power cut, the file is either truncated at a random byte, or keeps its length but has zeros from a
//! random sector on.
//!
//! Most nodes switch to the journal at some point. From then on, a crash damages the tail of the journal's newest
//! segment instead.

use std::fs;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_raft_log::{DeviceOp, JournalDevice, LogDevice, LogKey, Record, RecoveredLog};
use quorate_storage::{Store, StoreOptions};
use rocksdb::checkpoint::Checkpoint;
use rocksdb::{ColumnFamilyDescriptor, DBWithThreadMode, MultiThreaded, Options};

use crate::random::Random;
use crate::records::files::Files;

/// The size of a sector, which a disk writes atomically.
const SECTOR: u64 = 512;
const RECORDS: &str = "records";

/// The database of a node.
pub type Db = DBWithThreadMode<MultiThreaded>;

/// How the disk misbehaves now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskBehaviour {
    /// The shortest time that a sync takes.
    pub sync_min: Duration,
    /// The longest time that a sync takes.
    pub sync_max: Duration,
    /// Whether the next sync fails. The data that it should have synced is then lost from the page cache.
    pub fail_next_sync: bool,
}

/// Which data survives a crash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Survival {
    /// Everything written.
    Written,
    /// What was synced, and a part of what was written after.
    Synced,
}

/// A node's disk. Outlives the node's processes.
pub struct Disk {
    root: PathBuf,
    state: Mutex<DiskState>,
}

struct DiskState {
    /// The number of the directory that holds the disk's current files. Each crash or wipe increments it.
    image: u64,
    behaviour: DiskBehaviour,
    random: Random,
    /// The path of the current write-ahead log, and the number of its bytes that are synced.
    synced: Option<(PathBuf, u64)>,
    /// Whether RocksDB may have begun a new write-ahead log since the last sync.
    wal_may_be_new: bool,
    /// Bytes of the write-ahead log that a failed sync lost.
    lost: Option<(PathBuf, Range<u64>)>,
    records: Files,
    syncs: u64,
    failed_syncs: u64,
}

/// The database and the store that a running process has open.
pub struct Mounted {
    /// The database.
    pub db: Arc<Db>,
    /// The series store in the database.
    pub store: Arc<Store>,
}

impl Disk {
    /// An empty disk below `root`.
    pub fn new(root: PathBuf, random: Random, behaviour: DiskBehaviour) -> io::Result<Arc<Self>> {
        fs::create_dir_all(&root)?;
        let state = DiskState {
            image: 0,
            behaviour,
            random,
            synced: None,
            wal_may_be_new: true,
            lost: None,
            records: Files::default(),
            syncs: 0,
            failed_syncs: 0,
        };
        Ok(Arc::new(Self {
            root,
            state: Mutex::new(state),
        }))
    }

    /// Changes how the disk behaves from the next sync on.
    pub fn set_behaviour(&self, change: impl FnOnce(&mut DiskBehaviour)) {
        change(&mut self.state.lock().behaviour);
    }

    /// Returns the number of syncs that were done, and the number of syncs that failed.
    pub fn syncs(&self) -> (u64, u64) {
        let state = self.state.lock();
        (state.syncs, state.failed_syncs)
    }

    fn image(&self, number: u64) -> PathBuf {
        self.root.join(number.to_string())
    }

    /// Returns the directory that contains one subdirectory for each replica of a record group.
    pub fn records(&self) -> PathBuf {
        self.image(self.state.lock().image).join(RECORDS)
    }

    /// Notes that a file or directory was synced. Paths outside of this disk's directory of records are ignored.
    pub fn sync_records(&self, path: &Path) -> io::Result<()> {
        let root = self.records();
        path.strip_prefix(&root)
            .map_or(Ok(()), |path| self.state.lock().records.sync(&root, path))
    }

    /// Makes the next crash use the record files as they are now.
    pub fn freeze_records(&self) -> io::Result<()> {
        let root = self.records();
        self.state.lock().records.freeze(&root)
    }

    /// Opens the database as a node does.
    pub fn mount(&self) -> anyhow::Result<Mounted> {
        let image = self.image(self.state.lock().image);
        let dir = image.join("db");
        let scratch = image.join("scratch");
        fs::create_dir_all(&dir)?;
        let db = Arc::new(quorate_raft_log::open_database(options()?, &dir, families())?);
        let store = Store::open(db.clone(), &scratch, StoreOptions::default())?;
        let mut state = self.state.lock();
        state.synced = None;
        state.wal_may_be_new = true;
        state.lost = None;
        Ok(Mounted { db, store })
    }

    /// Whether the Raft log is in a journal. Syncs of the series store don't cover the journal's files.
    pub fn has_journal(&self) -> bool {
        self.image(self.state.lock().image).join("db/journal").is_dir()
    }

    /// Notes that everything written so far was synced.
    pub fn note_synced(&self) -> io::Result<()> {
        let has_journal = self.has_journal();
        let mut state = self.state.lock();
        let state = &mut *state;
        state.wal_may_be_new |= has_journal;
        state.syncs += 1;
        match &mut state.synced {
            // Reuse the known path if possible, to avoid listing the database's large directory for each sync.
            Some((wal, synced)) if !state.wal_may_be_new => *synced = fs::metadata(wal)?.len(),
            _ => {
                state.synced = newest_wal(&self.image(state.image).join("db"))?;
                state.wal_may_be_new = false;
            }
        }
        Ok(())
    }

    /// Notes that SST files were ingested. RocksDB may flush a memtable before an ingestion and begin a new write-ahead
    /// log, so the next sync has to look for the newest one.
    pub fn note_ingested(&self) {
        self.state.lock().wal_may_be_new = true;
    }

    /// Crashes the process that has `db` open. Afterwards the disk has only the data that survives the crash, and the
    /// crashed process can't change that data. Returns the number of unsynced bytes that the write-ahead log or the
    /// journal lost.
    pub fn crash(&self, db: &Db, survival: Survival) -> anyhow::Result<u64> {
        let mut state = self.state.lock();
        let old = self.image(state.image);
        let new = self.image(state.image + 1);
        fs::create_dir_all(&new)?;
        // A checkpoint links the SST files and copies the rest, and is safe while RocksDB's threads are working. The
        // huge log size keeps it from flushing the memtables, which would save unsynced data.
        Checkpoint::new(db)?.create_checkpoint_with_log_size(new.join("db"), u64::MAX)?;
        for folder in ["scratch", "db/journal"]
            .into_iter()
            .filter(|folder| old.join(folder).is_dir())
        {
            fs::create_dir_all(new.join(folder))?;
            for file in fs::read_dir(old.join(folder))? {
                let file = file?;
                fs::copy(file.path(), new.join(folder).join(file.file_name()))?;
            }
        }
        let DiskState { records, random, .. } = &mut *state;
        records.crash(
            (&old.join(RECORDS), &new.join(RECORDS)),
            survival == Survival::Synced,
            random,
        )?;
        let lost = match survival {
            Survival::Written => 0,
            Survival::Synced => state.lose_unsynced(&new.join("db"))?,
        };
        state.image += 1;
        state.behaviour.fail_next_sync = false;
        Ok(lost)
    }

    /// Removes directories that no process has open any more.
    pub fn forget_old(&self) -> io::Result<()> {
        let image = self.state.lock().image;
        for entry in fs::read_dir(&self.root)? {
            let entry = entry?;
            let number = entry.file_name().to_str().and_then(|name| name.parse().ok());
            if number.is_some_and(|number: u64| number < image) {
                fs::remove_dir_all(entry.path())?;
            }
        }
        Ok(())
    }

    /// Replaces the disk by an empty one.
    pub fn wipe(&self) {
        let mut state = self.state.lock();
        state.image += 1;
        state.records = Files::default();
        state.synced = None;
        state.lost = None;
    }
}

impl DiskState {
    /// Drops the end of the newest write-ahead log, from a random point after its synced part. Also zeroes the bytes
    /// that a failed sync has lost. Returns the number of bytes dropped from the end.
    fn lose_unsynced(&mut self, dir: &Path) -> io::Result<u64> {
        let Some((wal, written)) = newest_wal(dir)? else {
            return Ok(0);
        };
        let same = |other: &PathBuf| other.file_name() == wal.file_name();
        if let Some((_, range)) = self.lost.take().filter(|(file, _)| same(file)) {
            let hole = range.start..range.end.min(written);
            let mut bytes = fs::read(&wal)?;
            bytes[hole.start as usize..hole.end as usize].fill(0);
            fs::write(&wal, bytes)?;
        }
        let synced = match &self.synced {
            Some((file, synced)) if same(file) => (*synced).min(written),
            _ => 0,
        };
        let kept = match self.random.below(3) {
            0 => synced,
            1 => written,
            _ => self.random.between(synced, written),
        };
        let file = fs::OpenOptions::new().write(true).open(&wal)?;
        let zeros_from = kept.next_multiple_of(SECTOR);
        if zeros_from < written && self.random.below(2) == 0 {
            // Simulate that the file's new length reached the disk, but its content did not.
            file.write_all_at(&vec![0; (written - zeros_from) as usize], zeros_from)?;
            return Ok(written - zeros_from);
        }
        file.set_len(kept)?;
        Ok(written - kept)
    }
}

/// Returns the path and length of the journal's newest segment, or of the newest write-ahead log if there is no
/// journal.
fn newest_wal(dir: &Path) -> io::Result<Option<(PathBuf, u64)>> {
    let mut newest: Option<(u64, PathBuf)> = None;
    for entry in fs::read_dir(dir.join("journal")).or_else(|_| fs::read_dir(dir))? {
        let path = entry?.path();
        let number = path
            .file_stem()
            .and_then(|stem| stem.to_str())
            .and_then(|stem| stem.parse().ok());
        let is_wal = path.extension().is_some_and(|extension| extension == "log");
        if let Some(number) = number.filter(|_| is_wal)
            && newest.as_ref().is_none_or(|(highest, _)| *highest < number)
        {
            newest = Some((number, path));
        }
    }
    match newest {
        None => Ok(None),
        Some((_, path)) => {
            let length = fs::metadata(&path)?.len();
            Ok(Some((path, length)))
        }
    }
}

/// Returns the options with which a node opens its database, without those that would only cost time here.
fn options() -> anyhow::Result<Options> {
    // Turn off preallocation. Preallocating 70 MB for the write-ahead log would be the slowest part of opening the
    // database.
    let mut options = Options::default().get_options_from_string("allow_fallocate=false")?;
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    options.set_stats_dump_period_sec(0);
    options.set_stats_persist_period_sec(0);
    options.set_skip_stats_update_on_db_open(true);
    options.set_max_file_opening_threads(1);
    Ok(options)
}

fn families() -> Vec<ColumnFamilyDescriptor> {
    let mut families = vec![ColumnFamilyDescriptor::new("default", Options::default())];
    families.extend(quorate_raft_log::column_families());
    families.extend(Store::column_families());
    families
}

/// Observes each write before it happens.
pub trait Watcher: Send + Sync {
    /// Called with the operations that are about to be written.
    fn writing(&self, device: &dyn LogDevice, ops: &[DeviceOp]);
}

/// The production log device, on a [`Disk`] whose syncs can fail.
pub struct FaultyDevice {
    inner: JournalDevice,
    disk: Arc<Disk>,
    watcher: Arc<dyn Watcher>,
}

impl FaultyDevice {
    /// The log device of a mounted disk.
    pub fn new(mounted: &Mounted, disk: Arc<Disk>, watcher: Arc<dyn Watcher>) -> io::Result<Arc<Self>> {
        let segment_bytes = 1 << disk.state.lock().random.between(11, 17);
        let inner = JournalDevice::open(mounted.db.clone(), segment_bytes)?;
        if disk.has_journal() {
            disk.note_synced()?;
        }
        Ok(Arc::new(Self { inner, disk, watcher }))
    }

    /// Fails a sync: the error is reported once, and the dirty pages are dropped from the page cache.
    fn fail_sync(&self) -> io::Result<()> {
        let mut state = self.disk.state.lock();
        state.behaviour.fail_next_sync = false;
        state.failed_syncs += 1;
        let dir = self.disk.image(state.image).join("db");
        if let Some((wal, written)) = newest_wal(&dir)? {
            let from = match &state.synced {
                Some((file, synced)) if *file == wal => *synced,
                _ => 0,
            };
            state.lost = Some((wal, from..written));
        }
        Err(io::Error::other("Input/output error (os error 5), injected"))
    }
}

impl LogDevice for FaultyDevice {
    fn write(&self, ops: &[DeviceOp], sync: bool) -> io::Result<()> {
        self.watcher.writing(&self.inner, ops);
        if sync && self.disk.state.lock().behaviour.fail_next_sync {
            self.inner.write(ops, false)?;
            return self.fail_sync();
        }
        self.inner.write(ops, sync)?;
        if sync {
            self.disk.note_synced()?;
            let lot = self.disk.state.lock().random.below(100);
            match lot {
                0 => self.inner.begin(),
                1..=4 => self.inner.reclaim()?,
                _ => {}
            }
        }
        Ok(())
    }

    fn read(&self, log: LogKey, range: Range<u64>, max_bytes: usize) -> io::Result<Vec<Record>> {
        self.inner.read(log, range, max_bytes)
    }

    fn recover(&self, log: LogKey) -> io::Result<RecoveredLog> {
        self.inner.recover(log)
    }

    fn logs(&self) -> io::Result<Vec<LogKey>> {
        self.inner.logs()
    }

    fn reclaim(&self) -> io::Result<()> {
        self.inner.reclaim()
    }

    fn simulated_sync(&self) -> Duration {
        let mut state = self.disk.state.lock();
        let DiskBehaviour {
            sync_min, sync_max, ..
        } = state.behaviour;
        let spread = sync_max.saturating_sub(sync_min).as_micros() as u64;
        sync_min + Duration::from_micros(state.random.between(0, spread))
    }
}
