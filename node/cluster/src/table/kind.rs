//! A table as a kind of group.

use std::io;
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_raft_log::{GroupId, LogKey, run_blocking};
use tokio_util::sync::CancellationToken;

use super::disk::Disk;
use super::machine::Table;
use super::spec::TableSpec;
use crate::db::Db;
use crate::groups::kind::{GroupKind, InUse, KindSpec, Loaded, ReplicaState, flush_blocking};
use crate::view::View;

/// A kind with one group, whose replicas have a [`Table`] as their state.
pub struct TableKind {
    db: Arc<Db>,
    table: &'static TableSpec,
    spec: KindSpec,
}

impl TableKind {
    /// The kind of the group that holds `table`.
    pub fn new(db: Arc<Db>, table: &'static TableSpec) -> TableKind {
        let spec = KindSpec {
            ignores_shortages: table.ignores_shortages,
            leader_lease: table.leader_lease,
            ..KindSpec::new(table.name, table.group..=table.group)
        };
        TableKind { db, table, spec }
    }
}

impl GroupKind for TableKind {
    fn spec(&self) -> &KindSpec {
        &self.spec
    }

    fn wanted_groups(&self, view: &View) -> Vec<GroupId> {
        Vec::from_iter((view.level >= self.table.level).then_some(self.table.group))
    }

    fn open(&self, replica: LogKey) -> io::Result<Loaded> {
        let table = Table::open(self.db.clone(), self.table, replica.replica)?;
        Ok(Loaded::new(Arc::new(table.clone()), |_| table))
    }

    fn stored_replicas(&self) -> io::Result<Vec<LogKey>> {
        let group = self.table.group;
        let stored = Disk::replicas(&self.db, self.table)?.into_iter();
        Ok(stored.map(|replica| LogKey { group, replica }).collect())
    }

    fn erase(&self, replica: LogKey, _: CancellationToken) -> BoxFuture<'_, io::Result<bool>> {
        let disk = Disk::new(self.db.clone(), self.table, replica.replica);
        async move { run_blocking(move || disk.erase()).await?.map(|()| true) }.boxed()
    }
}

impl ReplicaState for Table {
    fn flush(&self) -> BoxFuture<'_, io::Result<Option<u64>>> {
        let table = self.clone();
        flush_blocking(move || Table::flush(&table))
    }

    fn flush_bytes(&self) -> u64 {
        self.unflushed_bytes()
    }

    fn close(&self) -> InUse {
        self.in_use()
    }
}
