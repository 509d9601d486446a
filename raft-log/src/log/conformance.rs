//! openraft's own suite for log stores, over all devices.

use std::sync::Arc;
use std::time::{Duration, Instant};

use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};
use parking_lot::Mutex;
use quorate_lanes::Lane;
use rocksdb::{DBWithThreadMode, MultiThreaded, Options};
use tempfile::TempDir;

use super::{
    JournalDevice, LogDevice, LogStore, LogView, LogWriter, MemDisk, RocksDevice, column_families,
    open_database as open,
};
use crate::config::{GroupConfig, LogOptions};
use crate::machine::{Machine, MachineState};
use crate::position::LogKey;
use crate::runtime::TokioRuntime;
use crate::test_machine::{MachineDisk, TestMachine};
use crate::type_config::TypeConfig;

type Rt = TokioRuntime;

pub(crate) const LOG: LogKey = LogKey { group: 1, replica: 0 };

pub(crate) fn open_rocks(dir: &TempDir) -> Arc<RocksDevice> {
    Arc::new(RocksDevice::new(open_database(dir)).unwrap())
}

fn open_database(dir: &TempDir) -> Arc<DBWithThreadMode<MultiThreaded>> {
    let mut options = Options::default();
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    Arc::new(open(options, dir.path(), column_families()).unwrap())
}

pub(crate) fn store(device: Arc<dyn LogDevice>, options: &LogOptions) -> LogStore<Rt> {
    let recovered = device.recover(LOG).unwrap();
    let never = Arc::new(|reason: &str| panic!("{reason}"));
    let writer = Arc::new(LogWriter::start::<Rt>(device.clone(), options, never).unwrap());
    let view = Arc::new(LogView::new(LOG, device, options.tail_bytes, recovered));
    let config = GroupConfig::default();
    LogStore::new(view, writer, config.lane, config.max_append_bytes)
}

#[derive(PartialEq)]
enum Device {
    Memory,
    Database,
    Journal,
}

struct Builder {
    device: Device,
    tail_bytes: usize,
    /// The open databases, each with its directory. A directory must outlive its database, because a failed write while
    /// the database is being closed ends the process.
    opened: Mutex<Vec<(Arc<DBWithThreadMode<MultiThreaded>>, TempDir)>>,
}

impl Builder {
    /// Waits until nobody else uses the databases, and closes them. A database that is still being closed when the
    /// process exits would use RocksDB's destroyed statics.
    fn close(&self) {
        let deadline = Instant::now() + Duration::from_secs(30);
        for (db, directory) in self.opened.lock().drain(..) {
            while Arc::strong_count(&db) > 1 {
                assert!(Instant::now() < deadline, "a database is still in use");
                std::thread::yield_now();
            }
            drop(db);
            directory.close().unwrap();
        }
    }
}

impl StoreBuilder<TypeConfig<Rt>, LogStore<Rt>, Machine<Rt>, ()> for Arc<Builder> {
    async fn build(&self) -> Result<((), LogStore<Rt>, Machine<Rt>), StorageError<TypeConfig<Rt>>> {
        let options = LogOptions {
            tail_bytes: self.tail_bytes,
            ..LogOptions::default()
        };
        let machine = MachineState::open(TestMachine::open_flushing(MachineDisk::default())).unwrap();
        let machine = Machine::new(machine, Lane::High);
        if self.device == Device::Memory {
            return Ok(((), store(MemDisk::new().mount(), &options), machine));
        }
        let dir = tempfile::tempdir().unwrap();
        let db = open_database(&dir);
        self.opened.lock().push((db.clone(), dir));
        let device = Arc::new(JournalDevice::open(db, 200).unwrap());
        if self.device == Device::Journal {
            device.begin();
        }
        Ok(((), store(device, &options), machine))
    }
}

async fn passes(device: Device, tail_bytes: usize) {
    let builder = Arc::new(Builder {
        device,
        tail_bytes,
        opened: Mutex::default(),
    });
    Suite::test_all(builder.clone()).await.unwrap();
    builder.close();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_device_in_memory_passes_openrafts_suite() {
    passes(Device::Memory, 1 << 20).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rocksdb_passes_openrafts_suite() {
    passes(Device::Database, 1 << 20).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rocksdb_passes_openrafts_suite_without_a_tail_in_memory() {
    passes(Device::Database, 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_journal_passes_openrafts_suite() {
    passes(Device::Journal, 0).await;
}
