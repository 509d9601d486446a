//! How commands find a running development cluster.

use std::fs;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use serde::{Deserialize, Serialize};

/// The maximum size of `cluster.json`.
const MAX_CLUSTER_FILE_BYTES: u64 = 1 << 20;

/// A running development cluster, as written to `cluster.json` and printed by `quorate dev --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterFile {
    /// The nodes, ordered by id.
    pub nodes: Vec<NodeEntry>,
}

/// A node of a development cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeEntry {
    /// The node's id.
    pub id: u64,
    /// The id of the node's current or last process.
    pub pid: u32,
    /// The node's HTTP address, as `host:port`.
    pub http: String,
    /// The node's gRPC address, as `host:port`.
    pub grpc: String,
    /// The directory with the node's configuration, log and data.
    pub dir: PathBuf,
}

/// Returns `$XDG_DATA_HOME/quorate/dev`, which is `~/.local/share/quorate/dev` by default.
pub fn default_dir() -> anyhow::Result<PathBuf> {
    let from_env = |name: &str| {
        std::env::var_os(name)
            .map(PathBuf::from)
            .filter(|path| path.is_absolute())
    };
    let data = from_env("XDG_DATA_HOME").or_else(|| from_env("HOME").map(|home| home.join(".local/share")));
    let data = data.context("neither XDG_DATA_HOME nor HOME is set: choose a directory with --dir")?;
    Ok(data.join("quorate/dev"))
}

/// Returns the cluster that runs in `dir`, if one does.
pub fn running_cluster(dir: &Path) -> Option<ClusterFile> {
    // Check the socket too. A killed supervisor leaves the file behind, but the socket accepts connections only while
    // the supervisor runs.
    UnixStream::connect(socket(dir)).ok()?;
    let path = dir.join("cluster.json");
    let small = fs::metadata(&path).ok()?.len() <= MAX_CLUSTER_FILE_BYTES;
    let text = small.then(|| fs::read_to_string(&path).ok())??;
    serde_json::from_str(&text).ok()
}

/// Returns the path of the socket on which the supervisor of the cluster in `dir` listens.
pub(crate) fn socket(dir: &Path) -> PathBuf {
    dir.join("dev.sock")
}
