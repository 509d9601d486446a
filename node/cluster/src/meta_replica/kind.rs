//! The meta group as a kind of group.

use std::io;
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_raft_log::{LogKey, RiderRow};
use quorate_replica::RaftLog;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::db::Db;
use crate::groups::kind::{GroupKind, InUse, KindSpec, Loaded, ReplicaState, flush_blocking};
use crate::meta::{META_CF, META_GROUP, MetaMachine, MetaState, row_key, stored_replicas};

static SPEC: KindSpec = KindSpec {
    is_in_status: true,
    // Meta commands must get through when disks are full, because they are needed to free space: they shorten the
    // retention and add nodes.
    ignores_shortages: true,
    ..KindSpec::new("the meta group", META_GROUP..=META_GROUP)
};

/// The kind of the meta group. The meta group itself holds the placement of all groups, so a node looks up its meta
/// replica in its identity and not in the placement.
pub struct MetaKind {
    /// The database, which holds one row for each replica.
    pub db: Arc<Db>,
    /// The log. The row of an erased replica is deleted together with the log's next batch.
    pub log: RaftLog,
    /// The channel that receives every applied state.
    pub states: watch::Sender<Arc<MetaState>>,
}

impl GroupKind for MetaKind {
    fn spec(&self) -> &KindSpec {
        &SPEC
    }

    fn open(&self, replica: LogKey) -> io::Result<Loaded> {
        let machine = MetaMachine::open(self.db.clone(), replica.replica, self.states.clone())?;
        Ok(Loaded::new(Arc::new(machine.clone()), |_| machine))
    }

    fn stored_replicas(&self) -> io::Result<Vec<LogKey>> {
        let group = META_GROUP;
        let stored = stored_replicas(&self.db)?.into_iter();
        Ok(stored.map(|replica| LogKey { group, replica }).collect())
    }

    fn erase(&self, replica: LogKey, _: CancellationToken) -> BoxFuture<'_, io::Result<bool>> {
        let row = RiderRow {
            cf: META_CF,
            key: row_key(replica.replica),
            value: None,
        };
        async move { self.log.write_rider(vec![row]).await.map(|()| true) }.boxed()
    }
}

impl ReplicaState for MetaMachine {
    fn flush(&self) -> BoxFuture<'_, io::Result<Option<u64>>> {
        let machine = self.clone();
        flush_blocking(move || MetaMachine::flush(&machine))
    }

    fn close(&self) -> InUse {
        let machine = self.clone();
        InUse::new(move || machine.is_shared())
    }
}
