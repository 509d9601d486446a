//! Encoding log entries, and appending them to the disk.

use std::sync::Arc;

use criterion::{Criterion, Throughput};
use quorate_raft_log::{
    DeviceOp, EntryKind, LogDevice as _, LogKey, LogPosition, Record, RocksDevice, column_families,
    tune_database,
};
use quorate_storage::inspect::describe_entry;

use crate::fleet::{Requests, decoded, entry_of_known};

const HOSTS: usize = 20;

/// Encodes entries, and decodes them with all checks.
pub(crate) fn entries(c: &mut Criterion) {
    let batch = decoded(&Requests::new(HOSTS).next().expect("a request"));
    let mut group = c.benchmark_group("entry");
    group.throughput(Throughput::Elements(batch.samples() as u64));
    group.bench_function("encode", |b| b.iter(|| entry_of_known(&batch)));
    let entry = entry_of_known(&batch);
    group.bench_function("decode", |b| b.iter(|| describe_entry(&entry)));
}

/// Writes and syncs a batch of one entry, which measures the disk.
pub(crate) fn append(c: &mut Criterion) {
    let batch = decoded(&Requests::new(HOSTS).next().expect("a request"));
    let payload = entry_of_known(&batch);
    let dir = tempfile::tempdir().expect("a directory");
    let mut options = rocksdb::Options::default();
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    tune_database(&mut options);
    let db = rocksdb::DBWithThreadMode::open_cf_descriptors(&options, dir.path(), column_families());
    let device = RocksDevice::new(Arc::new(db.expect("a database"))).expect("a log");
    let log = LogKey { group: 1, replica: 1 };
    let mut index = 0;
    let mut group = c.benchmark_group("log");
    group.throughput(Throughput::Elements(batch.samples() as u64));
    group.bench_function("append and sync", |b| {
        b.iter(|| {
            index += 1;
            let record = Record {
                position: LogPosition::new(1, index),
                kind: EntryKind::Command,
                payload: payload.clone(),
            };
            device
                .write(&[DeviceOp::Append(log, vec![record])], true)
                .expect("a working disk");
        });
    });
}
