//! A store on a disk of its own.

#![allow(unreachable_pub, reason = "modules of one test program")]

use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;
use quorate_memory_archive::MemoryArchive;
use quorate_series::Labels;
use quorate_storage::{
    ApplyOutcome, CompactedBlock, Compaction, LogPosition, PendingFlush, Shard, ShardSnapshot, Store,
    StoreOptions,
};

pub const BASE_MS: i64 = 1_700_000_000_000;

pub fn labels(series: usize) -> Labels {
    Labels::from_pairs([("__name__", "m"), ("s", &format!("v{series}"))]).unwrap()
}

/// A database on disk that can be closed and opened again.
pub struct Disk {
    pub dir: tempfile::TempDir,
    pub archive: Arc<MemoryArchive>,
}

impl Disk {
    pub fn new() -> Self {
        Self::beside(&MemoryArchive::new(1))
    }

    pub fn beside(archive: &Arc<MemoryArchive>) -> Self {
        Self {
            archive: archive.clone(),
            dir: tempfile::tempdir().unwrap(),
        }
    }

    pub fn open(&self) -> Node {
        let mut options = rocksdb::Options::default();
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        let db = Arc::new(
            rocksdb::DBWithThreadMode::open_cf_descriptors(
                &options,
                self.dir.path().join("db"),
                Store::column_families(),
            )
            .unwrap(),
        );
        let store = Store::open(
            db.clone(),
            &self.dir.path().join("scratch"),
            StoreOptions {
                archive: self.archive.clone(),
            },
        )
        .unwrap();
        let shard = store.open_shard(1, 5).unwrap();
        Node {
            pending: None,
            db,
            store,
            shard,
        }
    }

    /// Returns a copy of the disk in the state that a crash of the process would leave right now. The database stays
    /// open.
    pub fn after_a_crash(&self) -> Self {
        let copy = Self::beside(&self.archive);
        for sub in ["db", "scratch"] {
            let to = copy.dir.path().join(sub);
            std::fs::create_dir(&to).unwrap();
            for file in std::fs::read_dir(self.dir.path().join(sub)).unwrap() {
                let file = file.unwrap();
                std::fs::copy(file.path(), to.join(file.file_name())).unwrap();
            }
        }
        copy
    }

    /// Whether a column family holds no row.
    pub fn is_empty(&self, node: &Node, family: &str) -> bool {
        let cf = node.db.cf_handle(family).unwrap();
        let mut rows = node.db.raw_iterator_cf(&cf);
        rows.seek_to_first();
        !rows.valid()
    }
}

pub struct Node {
    /// The flush or the swap that has begun and is not committed yet. A crash loses it with the node.
    pub pending: Option<PendingFlush>,
    pub db: Arc<rocksdb::DBWithThreadMode<rocksdb::MultiThreaded>>,
    pub store: Arc<Store>,
    pub shard: Arc<Shard>,
}

impl Node {
    /// Applies the entries of `log`, which begins with index 1, that the shard does not contain yet. Returns the
    /// outcome of the last one.
    pub fn catch_up(&self, log: &[Bytes]) -> ApplyOutcome {
        let contained = self.shard.applied().map_or(0, |applied| applied.index);
        let mut last = ApplyOutcome::default();
        for (index, entry) in (1..).zip(log).skip(contained as usize) {
            last = self.shard.apply(LogPosition { term: 1, index }, entry).unwrap();
        }
        last
    }

    /// Makes the rows of a flush durable, as the log does.
    pub fn write_rows(&self, pending: &PendingFlush) {
        for row in &pending.rows {
            let cf = self.db.cf_handle(row.cf).unwrap();
            match &row.value {
                Some(value) => self.db.put_cf(&cf, &row.key, value).unwrap(),
                None => self.db.delete_cf(&cf, &row.key).unwrap(),
            }
        }
    }

    /// Makes a flush or a swap durable and visible.
    pub fn commit(&self, pending: PendingFlush) {
        self.write_rows(&pending);
        self.shard.commit_flush(pending).unwrap();
    }

    /// Commits the pending flush or swap, if there is one.
    pub fn commit_pending(&mut self) {
        if let Some(pending) = self.pending.take() {
            self.commit(pending);
        }
    }

    /// Takes the next of the two steps of a flush: it begins one, or commits what is pending.
    pub fn continue_flush(&mut self) {
        match self.pending.take() {
            Some(pending) => self.commit(pending),
            None => self.pending = self.shard.begin_flush().unwrap(),
        }
    }

    pub fn flush(&self) {
        if let Some(pending) = self.shard.begin_flush().unwrap() {
            self.commit(pending);
        }
    }

    /// Merges the blocks that can be merged, without making the result visible.
    pub fn compact(&self) -> Option<CompactedBlock> {
        self.shard
            .compact(Compaction::All, &mut |_| ControlFlow::Continue(()))
            .unwrap()
    }

    /// Merges the blocks that can be merged, and returns whether the result took effect.
    pub fn compact_and_swap(&self) -> bool {
        let pending = self
            .compact()
            .and_then(|merged| self.shard.begin_swap(merged).unwrap());
        let swapped = pending.is_some();
        pending.into_iter().for_each(|pending| self.commit(pending));
        swapped
    }

    /// Installs a snapshot of another node.
    pub fn install(&self, snapshot: &mut ShardSnapshot) {
        let mut install = self.shard.begin_install().unwrap();
        while let Some(chunk) = snapshot.next_chunk().unwrap() {
            install.write(&chunk).unwrap();
        }
        install
            .finish(snapshot.position, snapshot.membership.clone())
            .unwrap();
    }
}

/// A replica together with its log, which survives the replica's crashes.
pub struct Replica {
    pub disk: Disk,
    pub node: Node,
    pub log: Vec<Bytes>,
}

impl Replica {
    pub fn new() -> Self {
        Self::on(Disk::new())
    }

    pub fn on(disk: Disk) -> Self {
        Self {
            node: disk.open(),
            disk,
            log: Vec::new(),
        }
    }

    /// Appends an entry to the log and applies it.
    pub fn append(&mut self, entry: Bytes) -> ApplyOutcome {
        self.log.push(entry);
        self.node.catch_up(&self.log)
    }

    /// Simulates a crash: drops the state in memory, reopens the replica and replays the log.
    pub fn crash(&mut self) {
        // Close the old node first, because two nodes must not have the database open at once.
        let empty = Disk::new();
        self.node = empty.open();
        self.node = self.disk.open();
        self.node.catch_up(&self.log);
    }

    /// Moves to an empty disk by installing a snapshot, if anything is durable yet.
    pub fn move_to_another_disk(&mut self) {
        // Commit any pending flush first. Dropping it would poison the shard, which would then refuse to take a
        // snapshot.
        self.node.commit_pending();
        if self.node.shard.durable().position.is_none() {
            return;
        }
        let disk = Disk::beside(&self.disk.archive);
        let node = disk.open();
        node.install(&mut self.node.shard.snapshot().unwrap());
        self.node = node;
        self.disk = disk;
        self.node.catch_up(&self.log);
    }
}
