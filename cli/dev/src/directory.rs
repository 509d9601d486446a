//! The directory of a development cluster: its layout, its lock, and the files by which commands find the cluster.

use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use serde::Serialize;

use crate::cluster_file::{ClusterFile, socket};
use crate::ports::SavedPorts;

const PORTS_FILE: &str = "ports.json";

/// A cluster's directory, owned by this process as long as this value lives.
#[derive(Debug)]
pub(crate) struct Directory {
    path: PathBuf,
    _lock: File,
}

impl Directory {
    /// Creates the directory if need be and takes its lock.
    pub(crate) fn open(path: &Path) -> anyhow::Result<Self> {
        fs::create_dir_all(path).with_context(|| format!("can't create {}", path.display()))?;
        let path = fs::canonicalize(path).with_context(|| format!("can't open {}", path.display()))?;
        let lock_path = path.join("lock");
        let open = File::options()
            .create(true)
            .truncate(false)
            .write(true)
            .open(&lock_path);
        let lock = open.with_context(|| format!("can't open {}", lock_path.display()))?;
        match lock.try_lock() {
            Ok(()) => Ok(Self { path, _lock: lock }),
            Err(TryLockError::WouldBlock) => {
                bail!(
                    "another `quorate dev` runs in {}; choose another --dir or stop it",
                    path.display()
                )
            }
            Err(TryLockError::Error(error)) => {
                Err(error).with_context(|| format!("can't lock {}", lock_path.display()))
            }
        }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn node(&self, id: u64) -> PathBuf {
        self.path.join(format!("node-{id}"))
    }

    /// Returns the path to which a node's directory is moved once the node is no longer a member.
    pub(crate) fn removed_node(&self, id: u64) -> PathBuf {
        self.path.join(format!("node-{id}.removed"))
    }

    /// Returns the lowest id that no node has had.
    pub(crate) fn next_id(&self) -> u64 {
        let is_used = |id: &u64| self.node(*id).is_dir() || self.removed_node(*id).is_dir();
        (1..).take_while(is_used).last().unwrap_or(0) + 1
    }

    /// Returns the ids of the nodes to start. Fails if the directory already has nodes and their number differs from
    /// `requested`.
    pub(crate) fn node_ids(&self, requested: Option<u64>, default: u64) -> anyhow::Result<Vec<u64>> {
        let existing: Vec<u64> = (1..self.next_id()).filter(|id| self.node(*id).is_dir()).collect();
        if existing.is_empty() {
            return Ok((1..=requested.unwrap_or(default)).collect());
        }
        let dir = self.path.display();
        let count = existing.len() as u64;
        if let Some(requested) = requested {
            ensure!(
                count == requested,
                "{dir} holds a cluster of {count} nodes, not {requested}"
            );
        }
        Ok(existing)
    }

    /// Writes the file by which other commands find the cluster.
    pub(crate) fn publish(&self, cluster: &ClusterFile) -> anyhow::Result<()> {
        self.store("cluster.json", cluster)
    }

    /// Reads the ports that the nodes used in earlier starts.
    pub(crate) fn ports(&self) -> anyhow::Result<SavedPorts> {
        let path = self.path.join(PORTS_FILE);
        if !path.exists() {
            return Ok(SavedPorts::default());
        }
        serde_json::from_str(&quorate_config::read_file(&path)?)
            .with_context(|| format!("can't read {}", path.display()))
    }

    /// Saves the ports for the next start.
    pub(crate) fn save_ports(&self, ports: &SavedPorts) -> anyhow::Result<()> {
        self.store(PORTS_FILE, ports)
    }

    fn store(&self, name: &str, value: &impl Serialize) -> anyhow::Result<()> {
        let text = serde_json::to_string(value)? + "\n";
        let path = self.path.join(name);
        let partial = self.path.join(format!("{name}.partial"));
        // Write a temporary file and rename it, so that readers see the old or the new file, but never a partial one.
        fs::write(&partial, text)
            .and_then(|()| fs::rename(&partial, &path))
            .with_context(|| format!("can't write {}", path.display()))
    }

    /// Removes the files that exist only while the cluster runs.
    pub(crate) fn unpublish(&self) {
        for path in [self.path.join("cluster.json"), socket(&self.path)] {
            // A leftover file is harmless: it is ignored unless the socket accepts connections.
            let _gone = fs::remove_file(path);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster_file::{NodeEntry, running_cluster};

    #[test]
    fn one_owner_at_a_time() {
        let temp = tempfile::tempdir().unwrap();
        let first = Directory::open(&temp.path().join("a/b")).unwrap();
        let second = Directory::open(&temp.path().join("a/b")).unwrap_err();
        assert!(second.to_string().contains("another `quorate dev`"), "{second}");
        drop(first);
        Directory::open(&temp.path().join("a/b")).unwrap();
    }

    #[test]
    fn the_number_of_nodes_stays() {
        let temp = tempfile::tempdir().unwrap();
        let directory = Directory::open(temp.path()).unwrap();
        assert_eq!(directory.node_ids(None, 3).unwrap(), [1, 2, 3]);
        assert_eq!(directory.node_ids(Some(1), 3).unwrap(), [1]);
        for id in 1..=2 {
            fs::create_dir(directory.node(id)).unwrap();
        }
        assert_eq!(directory.node_ids(None, 3).unwrap(), [1, 2]);
        assert_eq!(directory.node_ids(Some(2), 3).unwrap(), [1, 2]);
        assert!(directory.node_ids(Some(3), 3).is_err());
        fs::rename(directory.node(1), directory.removed_node(1)).unwrap();
        assert_eq!(
            (directory.node_ids(None, 3).unwrap(), directory.next_id()),
            (vec![2], 3)
        );
    }

    #[test]
    fn a_left_over_file_is_not_a_running_cluster() {
        let temp = tempfile::tempdir().unwrap();
        let directory = Directory::open(temp.path()).unwrap();
        let entry = NodeEntry {
            id: 1,
            pid: 2,
            http: "h:1".into(),
            grpc: "g:1".into(),
            dir: "/d".into(),
        };
        let cluster = ClusterFile { nodes: vec![entry] };
        directory.publish(&cluster).unwrap();
        assert_eq!(running_cluster(temp.path()), None);
        let listener = std::os::unix::net::UnixListener::bind(socket(temp.path())).unwrap();
        assert_eq!(running_cluster(temp.path()), Some(cluster));
        drop(listener);
        assert_eq!(running_cluster(temp.path()), None);
        directory.unpublish();
        assert!(!temp.path().join("cluster.json").exists());
    }
}
