//! The data directory: locked by one process, bound for ever to one cluster and one node id.

use std::fs::{self, File};
use std::io::{ErrorKind, Read as _, Write as _};
use std::path::{Path, PathBuf};

use quorate_fault::mutant;
use quorate_raft_log::ReplicaId;
use serde::{Deserialize, Serialize};

use super::framed;
use super::instance::ClusterInstance;

const IDENTITY_FILE: &str = "IDENTITY";
/// The copy of the identity in the database's directory. The copy isn't named `IDENTITY`, because RocksDB has a file of
/// that name there.
const COPY_FILE: &str = "db/NODE";
const DATABASE: &str = "db";
const LOCK_FILE: &str = "LOCK";
const MAGIC: &[u8; 4] = b"QIDN";
/// The format version of an identity without an origin. Such an identity is still written in this version, so that
/// older releases can read it.
const WITHOUT_ORIGIN: u8 = 1;
const WITH_ORIGIN: u8 = 2;
/// The advice on how to bring back a node whose data is damaged, without losing data that only this node has.
pub const REJOIN: &str = "Remove nothing yet. If the other nodes are healthy and hold all shards of this one, they \
     can fill it again: at one of them, `quorate cluster status` has to show a leader and all other replicas for every \
     group, and `quorate cluster checksums` that these are equal. If so, move the whole data directory of this node away, \
     without deleting it, and start the node: it rejoins under new replica ids. If not, bring the others back first, and \
     copy this directory: `quorate raft-log verify DIR` and `quorate storage verify DIR` say what in it can be read";
/// The maximum number of bytes that are read from one of the directory's small files. Real files are far smaller. A
/// longer file fails its checksum.
const MAX_FILE_BYTES: u64 = 64 << 20;

/// Why a data directory can't be used.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// A file system operation failed.
    #[error("data directory {dir}: {what}: {cause}; check that it exists, is writable and has space")]
    Io {
        /// The data directory.
        dir: PathBuf,
        /// The step that failed.
        what: String,
        /// The I/O error. It isn't the error's `source`, because a chain of errors would print it a second time.
        cause: std::io::Error,
    },
    /// Another process holds the lock.
    #[error("data directory {dir} is in use by another process; stop it, or give this node another data_dir")]
    Locked {
        /// The data directory.
        dir: PathBuf,
    },
    /// The identity file is damaged.
    #[error(
        "data directory {dir}: {IDENTITY_FILE} is damaged ({what}); if there is a backup of this file, restore it. \
         {REJOIN}"
    )]
    Corrupt {
        /// The data directory.
        dir: PathBuf,
        /// What is wrong with the file.
        what: String,
    },
    /// The directory has an identity, but its database is missing.
    #[error(
        "data directory {dir} is bound to a cluster but its database {database} is gone; if its disk is not \
         mounted, mount it. {REJOIN}"
    )]
    DatabaseLost {
        /// The data directory.
        dir: PathBuf,
        /// Where the database was.
        database: PathBuf,
    },
    /// The database was written under another identity.
    #[error(
        "data directory {dir}: its database belongs to another node, another cluster or an earlier disk than its \
         {IDENTITY_FILE} does; if the wrong disk is mounted, mount the right one. {REJOIN}"
    )]
    OtherDatabase {
        /// The data directory.
        dir: PathBuf,
    },
    /// The directory has a database but no identity, and there is no running cluster that the node could join.
    #[error(
        "data directory {dir} has a database but no {IDENTITY_FILE} and no {COPY_FILE}, so it can't be part of a new \
         cluster. If there is a backup of one of these files, restore it. To begin a new cluster, move the directory away"
    )]
    IdentityLost {
        /// The data directory.
        dir: PathBuf,
    },
    /// The node is no member any more.
    #[error(
        "node {node} was removed from the cluster, which no longer uses its data directory {dir}. If `quorate cluster \
         recover` has removed it, that directory may have acknowledged writes that the cluster lacks: keep it, and see \
         \"Read an old data directory\" in the manual. To use this machine again, move that directory and certificates_dir \
         away, and join as a new node with `quorate cluster invite`"
    )]
    Removed {
        /// The data directory.
        dir: PathBuf,
        /// The node's id.
        node: u64,
    },
    /// The directory belongs to another node.
    #[error(
        "data directory {dir} belongs to node {found}, but node_id is {configured}; point node_id or data_dir at the right one"
    )]
    OtherNode {
        /// The data directory.
        dir: PathBuf,
        /// The node id in the directory.
        found: u64,
        /// The node id in the configuration.
        configured: u64,
    },
}

/// What a data directory is bound to.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The cluster id that the certificates name, or a random one.
    pub cluster_id: String,
    /// A random value that the bootstrapping node generates once. It distinguishes clusters that were bootstrapped with
    /// the same certificates. It is empty if an older version took part in the bootstrap. A non-empty origin is stored
    /// after the other fields.
    #[serde(skip)]
    pub origin: String,
    /// The id of the node, which comes from the configuration or was assigned when the node joined. It never changes.
    pub node_id: u64,
    /// This node's replica of the meta group. It is `None` while a joining node has bound its directory but hasn't yet
    /// received the response to its join request.
    pub meta_replica: Option<ReplicaId>,
    /// The meta group's replicas as pairs of node and replica id, at the time of the bootstrap or the join. They serve
    /// to find peers before the first meta entry is applied.
    pub meta_replicas: Vec<(u64, ReplicaId)>,
    /// The progress of the bootstrap, on the bootstrapping node only. The cluster is not complete until every initial
    /// node is bound.
    #[serde(rename = "founding")]
    pub bootstrap_progress: Option<BootstrapProgress>,
    /// Whether the database was created. If it was, a missing database means that data was lost. The replicas have then
    /// forgotten their votes, and must not continue under their old ids.
    pub database: bool,
}

impl Identity {
    /// Reads what a data directory is bound to, or returns `None` if it isn't bound. The copy of the identity is used
    /// if the identity file is missing or empty. This function needs no lock, and changes nothing. With a
    /// `configured_node` of 0, the directory may belong to any node.
    pub fn read(dir: &Path, configured_node: u64) -> Result<Option<Identity>, IdentityError> {
        // A damaged copy is ignored here. It is written again when the database is opened.
        let copy = read(dir, COPY_FILE)?.and_then(|bytes| decode(&bytes).ok());
        let copy = copy.filter(|_| !mutant!("founds_over_data"));
        let stored = read(dir, IDENTITY_FILE)?;
        let dir = dir.to_path_buf();
        let identity = match (&stored, &copy) {
            (_, Some(copy)) if stored.as_ref().is_none_or(Vec::is_empty) => copy.clone(),
            (Some(bytes), _) => decode(bytes).map_err(|what| IdentityError::Corrupt {
                dir: dir.clone(),
                what,
            })?,
            (None, _) => return Ok(None),
        };
        if configured_node != 0 && identity.node_id != configured_node {
            return Err(IdentityError::OtherNode {
                dir,
                found: identity.node_id,
                configured: configured_node,
            });
        }
        let is_same = |copy: Identity| {
            identity.is_of(&copy.cluster_id, &copy.origin) && identity.meta_replica == copy.meta_replica
        };
        if !copy.is_none_or(is_same) {
            return Err(IdentityError::OtherDatabase { dir });
        }
        Ok(Some(identity))
    }

    /// Whether the directory belongs to the cluster instance with the given id and origin.
    pub fn is_of(&self, cluster_id: &str, origin: &str) -> bool {
        self.cluster_id == cluster_id && self.origin == origin
    }

    /// The cluster instance that the directory belongs to.
    pub fn member_of(&self) -> ClusterInstance {
        ClusterInstance {
            cluster_id: self.cluster_id.clone(),
            origin: self.origin.clone(),
        }
    }
}

/// The progress of the bootstrap, on the node that runs it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BootstrapProgress {
    /// The nodes whose binding was confirmed. If one of them comes back empty, the bootstrap doesn't bind it again.
    pub bound: Vec<u64>,
}

/// A locked data directory. The lock lasts as long as this value.
#[derive(Debug)]
pub struct DataDir {
    dir: PathBuf,
    _lock: File,
}

impl DataDir {
    /// Creates the directory if need be and takes its lock.
    pub fn open(dir: &Path) -> Result<DataDir, IdentityError> {
        let io = |what: &'static str| move |cause| failed(dir, what.into(), cause);
        fs::create_dir_all(dir).map_err(io("create it"))?;
        let lock = File::options()
            .create(true)
            .truncate(false)
            .write(true)
            .open(dir.join(LOCK_FILE))
            .map_err(io("open its lock file"))?;
        match lock.try_lock() {
            Ok(()) => Ok(DataDir {
                dir: dir.to_path_buf(),
                _lock: lock,
            }),
            Err(fs::TryLockError::WouldBlock) => Err(IdentityError::Locked {
                dir: dir.to_path_buf(),
            }),
            Err(fs::TryLockError::Error(cause)) => Err(io("lock it")(cause)),
        }
    }

    /// Where the directory is.
    pub fn path(&self) -> &Path {
        &self.dir
    }

    /// Returns what the directory is bound to, or `None` if it is new. An identity file that was deleted or emptied is
    /// restored from its copy.
    pub fn identity(&self, configured_node: u64) -> Result<Option<Identity>, IdentityError> {
        let identity = Identity::read(&self.dir, configured_node)?;
        if let Some(identity) = &identity
            && self.read(IDENTITY_FILE)?.is_none_or(|bytes| bytes.is_empty())
        {
            tracing::warn!("{IDENTITY_FILE} was missing or empty; it is restored from {COPY_FILE}");
            self.bind(identity)?;
        }
        Ok(identity)
    }

    /// Replaces the identity durably. If there is a database, the copy of the identity is replaced too.
    pub fn bind(&self, identity: &Identity) -> Result<(), IdentityError> {
        self.replace(IDENTITY_FILE, encode(identity))?;
        if identity.database {
            self.replace(COPY_FILE, encode(identity))?;
        }
        Ok(())
    }

    /// Binds a directory that has a database to a new replica of the meta group. The copy is removed first, because a
    /// copy that differs from the identity would mark the database as another node's.
    pub(crate) fn rebind(&self, identity: &Identity) -> Result<(), IdentityError> {
        self.remove(COPY_FILE)?;
        self.bind(identity)
    }

    /// Fails if the directory has a database or a part of one, which must not become part of a new cluster.
    pub(crate) fn check_empty(&self) -> Result<(), IdentityError> {
        // `lost+found` doesn't count as data, because the root of a file system has this folder even when it is new.
        let is_data =
            |file: std::io::Result<fs::DirEntry>| !file.is_ok_and(|f| f.file_name() == "lost+found");
        let has_data = fs::read_dir(self.dir.join(DATABASE)).is_ok_and(|mut files| files.any(is_data));
        if has_data && !mutant!("founds_over_data") {
            return Err(IdentityError::IdentityLost {
                dir: self.dir.clone(),
            });
        }
        Ok(())
    }

    /// Reads a small file of the directory. Returns `None` if it doesn't exist.
    pub fn read(&self, name: &str) -> Result<Option<Vec<u8>>, IdentityError> {
        read(&self.dir, name)
    }

    /// Removes a small file durably, if it exists.
    pub fn remove(&self, name: &str) -> Result<(), IdentityError> {
        let path = self.dir.join(name);
        let folder = path.parent().unwrap_or(&self.dir);
        match fs::remove_file(&path).and_then(|()| File::open(folder)?.sync_all()) {
            Err(e) if e.kind() != ErrorKind::NotFound => Err(failed(&self.dir, format!("remove {name}"), e)),
            _ => Ok(()),
        }
    }

    /// Replaces a small file durably. The content is written to a temporary file, which is synced and renamed. Then the
    /// folder is synced.
    pub fn replace(&self, name: &str, encoded: Result<Vec<u8>, String>) -> Result<(), IdentityError> {
        let path = self.dir.join(name);
        let aside = path.with_extension("new");
        let folder = path.parent().unwrap_or(&self.dir);
        let replace = || {
            if !folder.is_dir() {
                fs::create_dir_all(folder)?;
                File::open(&self.dir)?.sync_all()?;
            }
            let mut file = File::create(&aside)?;
            file.write_all(&encoded.map_err(std::io::Error::other)?)?;
            file.sync_all()?;
            fs::rename(&aside, &path)?;
            File::open(folder)?.sync_all()
        };
        replace().map_err(|e| failed(&self.dir, format!("write {name}"), e))
    }
}

fn read(dir: &Path, name: &str) -> Result<Option<Vec<u8>>, IdentityError> {
    let mut bytes = Vec::new();
    match File::open(dir.join(name)).and_then(|file| file.take(MAX_FILE_BYTES).read_to_end(&mut bytes)) {
        Ok(_) => Ok(Some(bytes)),
        Err(e) if e.kind() == ErrorKind::NotFound => Ok(None),
        Err(e) => Err(failed(dir, format!("read {name}"), e)),
    }
}

fn failed(dir: &Path, what: String, cause: std::io::Error) -> IdentityError {
    IdentityError::Io {
        dir: dir.to_path_buf(),
        what,
        cause,
    }
}

fn encode(identity: &Identity) -> Result<Vec<u8>, String> {
    match identity.origin.as_str() {
        "" => framed::encode(MAGIC, WITHOUT_ORIGIN, identity),
        origin => framed::encode(MAGIC, WITH_ORIGIN, &(identity, origin)),
    }
}

fn decode(bytes: &[u8]) -> Result<Identity, String> {
    if framed::open(MAGIC, bytes)?.0 == WITHOUT_ORIGIN {
        return framed::decode(MAGIC, WITHOUT_ORIGIN, bytes);
    }
    let (identity, origin): (Identity, String) = framed::decode(MAGIC, WITH_ORIGIN, bytes)?;
    Ok(Identity { origin, ..identity })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn sample() -> Identity {
        Identity {
            cluster_id: "00112233445566778899aabbccddeeff".into(),
            origin: String::new(),
            node_id: 2,
            meta_replica: Some(2),
            meta_replicas: vec![(1, 1), (2, 2), (3, 3)],
            bootstrap_progress: Some(BootstrapProgress { bound: vec![1, 2] }),
            database: true,
        }
    }

    #[test]
    fn an_error_of_the_file_system_is_printed_once() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let error = DataDir::open(&file.path().join("data")).err().unwrap();
        assert_eq!(error.to_string().matches("Not a directory").count(), 1, "{error}");
        assert!(std::error::Error::source(&error).is_none());
    }

    #[test]
    fn golden_bytes() {
        let hex: String = encode(&sample())
            .unwrap()
            .iter()
            .map(|b| format!("{b:02x}"))
            .collect();
        assert_eq!(
            hex,
            "5149444e0178738c61203030313132323333343435353636373738383939616162626363646465656666020102030101020203030102010201"
        );
    }

    fn with_origin() -> Identity {
        Identity {
            origin: "a1b2".into(),
            ..sample()
        }
    }

    #[test]
    fn golden_bytes_with_an_origin() {
        let golden = include_bytes!("../tests/golden/identity_v2.bin");
        assert_eq!(encode(&with_origin()).unwrap(), golden);
        assert_eq!(decode(golden), Ok(with_origin()));
    }

    #[test]
    fn a_deleted_or_emptied_identity_is_restored_from_its_copy() {
        let tmp = tempfile::tempdir().unwrap();
        let dir = DataDir::open(tmp.path()).unwrap();
        let file = tmp.path().join(IDENTITY_FILE);
        dir.check_empty().unwrap();
        dir.bind(&with_origin()).unwrap();
        let bytes = fs::read(&file).unwrap();
        fs::write(&file, "").unwrap();
        assert_eq!(dir.identity(2).unwrap(), Some(with_origin()));
        fs::remove_file(&file).unwrap();
        assert_eq!(dir.identity(2).unwrap(), Some(with_origin()));
        assert_eq!(fs::read(&file).unwrap(), bytes);
        assert!(matches!(
            dir.check_empty(),
            Err(IdentityError::IdentityLost { .. })
        ));
    }

    #[test]
    fn the_database_of_another_instance_or_disk_is_refused() {
        let earlier_disk = Identity {
            meta_replica: Some(1_009),
            ..with_origin()
        };
        for other in [sample(), earlier_disk] {
            let tmp = tempfile::tempdir().unwrap();
            let dir = DataDir::open(tmp.path()).unwrap();
            dir.bind(&with_origin()).unwrap();
            dir.replace(COPY_FILE, encode(&other)).unwrap();
            assert!(matches!(
                dir.identity(2),
                Err(IdentityError::OtherDatabase { .. })
            ));
        }
    }

    #[test]
    fn binds_once_and_refuses_another_node() {
        let tmp = tempfile::tempdir().unwrap();
        let dir = DataDir::open(tmp.path()).unwrap();
        assert_eq!(dir.identity(2).unwrap(), None);
        dir.bind(&sample()).unwrap();
        assert_eq!(dir.identity(2).unwrap(), Some(sample()));
        assert!(matches!(
            dir.identity(3),
            Err(IdentityError::OtherNode {
                found: 2,
                configured: 3,
                ..
            })
        ));
        assert!(matches!(
            DataDir::open(tmp.path()),
            Err(IdentityError::Locked { .. })
        ));
    }

    proptest! {
        #[test]
        fn any_corruption_is_an_error_or_the_same(at in 0usize..200, bit in 0u8..8, cut in 0usize..200, has_origin: bool) {
            let good = encode(&if has_origin { with_origin() } else { sample() }).unwrap();
            let mut bad = good.clone();
            bad.truncate(cut.min(good.len()));
            if let Some(b) = bad.get_mut(at) { *b ^= 1 << bit; }
            if bad != good {
                prop_assert!(decode(&bad).is_err());
            }
        }
    }
}
