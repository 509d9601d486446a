//! The store that holds a release's backups and archive.

use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use super::archive;
use crate::support::Cluster;
use crate::support::nodes::Nodes;

const KEY: &str = "only for tests: 0123456789abcdefghij\n";

/// A temporary directory with a store and its key.
pub(super) struct Store(TempDir);

impl Store {
    /// Creates an empty store.
    pub(super) fn new() -> Store {
        let store = Store(tempfile::tempdir().unwrap());
        std::fs::create_dir_all(store.url()).unwrap();
        std::fs::write(store.key_file(), KEY).unwrap();
        store
    }

    /// Unpacks a recorded store.
    pub(super) fn unpack(file: &Path) -> Store {
        let store = Store::new();
        archive::unpack(file, store.directory());
        store
    }

    pub(super) fn directory(&self) -> &Path {
        self.0.path()
    }

    /// Returns the store's path. It ends in `data`, because [`archive::pack`] packs only folders of that name.
    pub(super) fn url(&self) -> String {
        self.directory().join("backup/data").display().to_string()
    }

    pub(super) fn key_file(&self) -> String {
        self.directory().join("key").display().to_string()
    }

    /// Starts a single node that uses this store.
    pub(super) fn start_node(&self, program: Command, dir: &Path, settings: &[(&str, &str)]) -> Cluster {
        let url = self.url();
        let key_file = self.key_file();
        let mut settings = settings.to_vec();
        settings.push(("QUORATE_STORE_URL", &url));
        settings.push(("QUORATE_STORE_KEY_FILE", &key_file));
        Cluster::start_by(program, dir, 1, &settings)
    }

    /// Restores the newest backup into a new node.
    pub(super) fn restore(&self) -> Nodes {
        let flags = [
            format!("--restore-from={}", self.url()),
            format!("--store-url={}", self.url()),
            format!("--store-key-file={}", self.key_file()),
            "--backup-interval=0s".to_owned(),
        ];
        Nodes::new(&flags).bootstrapped(1, 1)
    }
}
