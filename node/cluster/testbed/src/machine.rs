//! What a node keeps over a restart: its database and its port.

use std::path::Path;
use std::sync::Arc;

use quorate_cluster::{Db, meta};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

pub(crate) struct Machine {
    pub(crate) db: Arc<Db>,
    /// The node's listener. It stays bound while the node is down, so that no other process can get the port.
    pub(crate) listener: std::net::TcpListener,
    /// Closes each connection while the node is down.
    closing: JoinSet<()>,
    _dir: TempDir,
}

impl Machine {
    pub(crate) fn new() -> Machine {
        let dir = tempfile::tempdir().unwrap();
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        Machine {
            db: open_database(dir.path()),
            listener,
            closing: JoinSet::new(),
            _dir: dir,
        }
    }

    pub(crate) fn refuse_connections(&mut self) {
        let listener = TcpListener::from_std(self.listener.try_clone().unwrap()).unwrap();
        self.closing
            .spawn(async move { while listener.accept().await.is_ok() {} });
    }

    pub(crate) async fn stop_refusing(&mut self) {
        self.closing.shutdown().await;
    }
}

fn open_database(dir: &Path) -> Arc<Db> {
    let mut options = rocksdb::Options::default();
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    let mut families = quorate_raft_log::column_families();
    families.push(meta::column_family());
    Arc::new(Db::open_cf_descriptors(&options, dir, families).unwrap())
}
