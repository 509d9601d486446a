//! A cluster that `quorate dev` runs.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde::Deserialize;
use tempfile::TempDir;

use crate::process::{self, Process};
use crate::{ports, wait};

/// How long a cluster may take to elect leaders for all shards after its start.
const START: Duration = Duration::from_secs(120);

/// A running cluster. All its processes are killed when it is dropped.
#[derive(Debug)]
pub struct DevCluster {
    /// The cluster's nodes, ordered by id.
    pub nodes: Vec<DevNode>,
    /// `quorate dev` itself, which shuts the nodes down when it is terminated.
    pub supervisor: Process,
    directory: PathBuf,
    /// The supervisor's output. It is outside the cluster's directory, which tests measure and archive.
    output: TempDir,
}

/// A node as `quorate dev --json` announces it.
#[derive(Debug, Clone, Deserialize)]
pub struct DevNode {
    /// Node id.
    pub id: u64,
    /// The id of the node's process, which may have ended.
    pub pid: u32,
    /// The node's HTTP address, as `host:port`.
    pub http: String,
    /// The node's gRPC address, as `host:port`.
    pub grpc: String,
    /// The directory with the node's data, configuration and log.
    pub dir: PathBuf,
}

#[derive(Deserialize)]
struct Announcement {
    nodes: Vec<DevNode>,
}

impl DevCluster {
    /// Starts a new cluster, or restarts the one in `directory`, and waits until every shard has a leader. `program` is
    /// a `quorate` command without arguments, and `configure` may add flags and environment variables to it.
    pub fn start(
        mut program: Command,
        directory: &Path,
        nodes: usize,
        configure: impl FnOnce(&mut Command),
    ) -> Result<DevCluster> {
        program.args(["dev", "--json", &format!("--nodes={nodes}"), "--dir"]);
        program.arg(directory);
        // Reserve ports only for a new cluster. A restarted cluster reuses its ports, which are still reserved.
        if !directory.join("ports.json").exists() {
            let count = u16::try_from(nodes)?;
            let first = ports::consecutive(2 * count)?;
            program.arg(format!("--http-port={first}"));
            program.arg(format!("--grpc-port={}", first + count));
        }
        configure(&mut program);
        let output = tempfile::tempdir()?;
        let out = output.path().join("out");
        let log = output.path().join("log");
        let mut supervisor = Process::spawn_with_output("quorate dev", program, File::create(&out)?, &log)?;
        let line = supervisor.await_that("its announcement", START, || {
            let text = std::fs::read_to_string(&out)?;
            Ok(text
                .split_once('\n')
                .context("it has printed no line")?
                .0
                .to_owned())
        })?;
        let Announcement { mut nodes } =
            serde_json::from_str(&line).with_context(|| format!("quorate dev announced {line}"))?;
        nodes.sort_by_key(|node| node.id);
        Ok(DevCluster {
            nodes,
            supervisor,
            directory: directory.to_owned(),
            output,
        })
    }

    /// Starts killed nodes again, all at once, and returns when all listen.
    pub fn restart(&mut self, ids: &[u64]) -> Result<()> {
        let mut restarts = Vec::new();
        for id in ids {
            let mut command = Command::new(process::quorate_binary()?);
            command.args(["dev", "restart", &id.to_string(), "--dir"]);
            command.arg(&self.directory);
            let log = self.output.path().join(format!("restart-{id}"));
            restarts.push(Process::spawn(
                &format!("quorate dev restart {id}"),
                command,
                &log,
            )?);
        }
        for (id, mut restart) in ids.iter().zip(restarts) {
            restart.await_success(START)?;
            let node = self.nodes.iter_mut().find(|node| node.id == *id);
            let node = node.with_context(|| format!("no node {id}"))?;
            node.pid = wait::until(format_args!("node {id} to listen"), START, || {
                let pid = process::listening_on(&node.grpc)?;
                ensure!(pid != node.pid, "only the dead process {pid} listens");
                Ok(pid)
            })?;
        }
        Ok(())
    }

    /// Returns the last lines of every log.
    pub fn logs(&self) -> String {
        let of_node =
            |node: &DevNode| format!("--- node {}\n{}\n", node.id, process::tail(&node.dir.join("log")));
        let of_nodes: String = self.nodes.iter().map(of_node).collect();
        format!("--- quorate dev\n{}\n{of_nodes}", self.supervisor.log_tail())
    }
}

impl Drop for DevCluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.logs());
        }
        // The kernel kills the nodes when their supervisor dies. Wait until they are gone, because they may still write
        // to the directory.
        if self.supervisor.kill().is_ok() {
            let _gone = process::await_deaths(&Vec::from_iter(self.nodes.iter().map(|node| node.pid)));
        }
    }
}
