//! Packs a cluster's directories into a file for the repository. The file holds no details of the machine that created
//! the directories.

use std::path::{Path, PathBuf};
use std::process::Command;

use quorate_test_support::command;

/// Returns a command that runs `program` under a neutral host name, because RocksDB writes the machine's name into
/// every table file.
pub(crate) fn without_host_name(program: &str) -> Command {
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--uts", "sh", "-c"]);
    command.args(["hostname released && exec \"$0\" \"$@\"", program]);
    command
}

/// Packs the nodes' data, and returns the size. RocksDB's informational files are left out, because they hold paths and
/// are rewritten at every start.
pub(crate) fn pack(dir: &Path, to: &Path) -> u64 {
    let mut nodes: Vec<PathBuf> = std::fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap().path().join("data"))
        .filter(|data| data.is_dir())
        .collect();
    nodes.sort();
    let mut tar = Command::new("tar");
    tar.args(["--create", "--gzip", "--sparse", "--sort=name", "--numeric-owner"])
        .args([
            "--owner=0",
            "--group=0",
            "--exclude=LOG*",
            "--exclude=OPTIONS-*",
            "--exclude=LOCK",
        ])
        .arg("--file")
        .arg(to)
        .arg("--directory")
        .arg(dir)
        .args(nodes.iter().map(|node| node.strip_prefix(dir).unwrap()));
    command::output(&mut tar).unwrap();
    std::fs::metadata(to).unwrap().len()
}

/// Puts the nodes' data where `quorate dev` finds it.
pub(crate) fn unpack(from: &Path, dir: &Path) {
    let mut tar = Command::new("tar");
    tar.args(["--extract", "--gzip", "--no-same-owner", "--file"])
        .arg(from);
    command::output(tar.arg("--directory").arg(dir)).unwrap();
}
