//! A pod's volume. Each node that the pod has run has its own data directory there, so joining as a new node erases
//! nothing.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use quorate_cli::pod_of;
use quorate_cluster::{Binding, DataDir, Identity, IdentityError, StartError};

const PREFIX: &str = "node-";
/// A directory is renamed to this name before it is deleted, so that a half-deleted directory is never mistaken for a
/// node's data directory.
const ERASING: &str = "erasing";
const OTHERS: u32 = 0o007;

#[derive(Debug, Clone)]
pub(super) struct Volume {
    root: PathBuf,
    pod: u64,
}

impl Volume {
    pub(super) fn new(root: &Path, pod: u64) -> Volume {
        let root = root.to_owned();
        Volume { root, pod }
    }

    pub(super) fn data_dir(&self, node: u64) -> PathBuf {
        self.root.join(format!("{PREFIX}{node}"))
    }

    pub(super) fn identity(&self, node: u64) -> Result<Option<Identity>, IdentityError> {
        Identity::read(&self.data_dir(node), node)
    }

    /// Returns the id of the pod's current node.
    pub(super) fn newest(&self) -> anyhow::Result<u64> {
        Ok(self.nodes()?.into_iter().max().unwrap_or(self.pod))
    }

    /// Makes `node` the pod's current node, by creating its data directory.
    pub(super) fn begin(&self, node: u64) -> anyhow::Result<()> {
        let dir = self.data_dir(node);
        let created = fs::create_dir_all(&dir).and_then(|()| File::open(&self.root)?.sync_all());
        created.with_context(|| format!("can't create {}", dir.display()))
    }

    /// Creates the data directory of the node `present` if it is missing, and removes all permissions of other users
    /// from every data directory. This is needed because the Raft logs contain the secrets of receivers, and every user
    /// of a Kubernetes Node can reach a local volume.
    pub(super) fn close_to_others(&self, present: u64) -> anyhow::Result<()> {
        self.begin(present)?;
        for dir in self.nodes()?.into_iter().map(|node| self.data_dir(node)) {
            let closed = fs::metadata(&dir).and_then(|found| match found.permissions().mode() {
                mode if mode & OTHERS == 0 => Ok(()),
                mode => fs::set_permissions(&dir, Permissions::from_mode(mode & !OTHERS)),
            });
            closed.with_context(|| format!("can't close {} to other users", dir.display()))?;
        }
        Ok(())
    }

    fn nodes(&self) -> anyhow::Result<Vec<u64>> {
        let root = self.root.display();
        let mut nodes = Vec::new();
        for entry in fs::read_dir(&self.root).with_context(|| format!("can't list {root}"))? {
            let name = entry.with_context(|| format!("can't list {root}"))?.file_name();
            // Parsing as `u32` leaves room in a `u64` to add to the id without overflow.
            let node = name
                .to_str()
                .and_then(|name| name.strip_prefix(PREFIX)?.parse::<u32>().ok());
            let Some(node) = node.map(u64::from) else { continue };
            ensure!(
                pod_of(node) == self.pod,
                "{root} has the data of node {node}, so it is the volume of pod {}, and this is pod {}; mount the right one",
                pod_of(node),
                self.pod
            );
            nodes.push(node);
        }
        Ok(nodes)
    }

    /// Deletes the directories of earlier nodes that have recorded their own removal, if they had the same cluster id
    /// and origin as `own`.
    ///
    /// This is safe because a cluster removes a node only when no group has a replica on it. The exception is a
    /// recovery, after which a lost node may hold the only copy of a write. But a recovery changes the origin.
    pub(super) fn erase_removed(&self, own: &Identity) -> anyhow::Result<()> {
        let erasing = self.root.join(ERASING);
        if erasing.exists() {
            fs::remove_dir_all(&erasing)?;
        }
        for node in self.nodes()?.into_iter().filter(|node| *node < own.node_id) {
            let (dir, Some(old)) = (self.data_dir(node), self.identity(node)?) else {
                continue;
            };
            let opened = Binding::open(DataDir::open(&dir)?, node);
            let is_removed = matches!(opened, Err(StartError::Directory(IdentityError::Removed { .. })));
            if !is_removed || !old.is_of(&own.cluster_id, &own.origin) {
                tracing::warn!(
                    node,
                    "the data of an earlier node is kept, because the cluster may lack some of it"
                );
                continue;
            }
            fs::rename(&dir, &erasing)?;
            fs::remove_dir_all(&erasing)?;
            tracing::info!(node, "erased the data of a removed node");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_highest_id_counts_and_another_pods_volume_is_refused() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join("lost+found")).unwrap();
        let volume = Volume::new(root.path(), 4);
        assert_eq!(volume.newest().unwrap(), 4);
        for node in [4, 10_004, 9_004] {
            volume.begin(node).unwrap();
        }
        assert_eq!(volume.newest().unwrap(), 10_004);
        let error = Volume::new(root.path(), 5).newest().unwrap_err().to_string();
        assert!(error.contains("the volume of pod 4"), "{error}");
    }

    #[test]
    fn other_users_can_enter_no_data_directory() {
        let root = tempfile::tempdir().unwrap();
        let volume = Volume::new(root.path(), 4);
        volume.begin(4).unwrap();
        fs::set_permissions(volume.data_dir(4), Permissions::from_mode(0o775)).unwrap();
        volume.close_to_others(1_004).unwrap();
        let mode = |node| fs::metadata(volume.data_dir(node)).unwrap().permissions().mode() & 0o777;
        assert_eq!((mode(4), mode(1_004) & OTHERS), (0o770, 0));
    }

    #[test]
    fn a_directory_that_has_not_stored_its_removal_is_kept() {
        let root = tempfile::tempdir().unwrap();
        let volume = Volume::new(root.path(), 4);
        let identity = |node_id| Identity {
            node_id,
            ..Identity::default()
        };
        DataDir::open(&volume.data_dir(4))
            .unwrap()
            .bind(&identity(4))
            .unwrap();
        volume.erase_removed(&identity(1_004)).unwrap();
        assert_eq!(volume.identity(4).unwrap(), Some(identity(4)));
    }
}
