//! One node that `quorate server` runs.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use crate::ports;
use crate::process::Process;

/// The addresses and files of a node, which stay the same when it is restarted.
#[derive(Debug, Clone)]
pub struct Server {
    /// The node's id. It is not among the flags, because a node that joins gets its id from the cluster.
    pub id: u64,
    /// The node's HTTP address, as `host:port`.
    pub http: String,
    /// The node's gRPC address, as `host:port`.
    pub grpc: String,
    /// The node's data directory.
    pub data_dir: PathBuf,
    /// The file with the output of the node's last start.
    pub log: PathBuf,
}

impl Server {
    /// Reserves ports for a node whose files will be `data-ID` and `log-ID` in `directory`.
    pub fn new(directory: &Path, id: u64) -> Result<Server> {
        Ok(Server {
            id,
            http: ports::free_address()?,
            grpc: ports::free_address()?,
            data_dir: directory.join(format!("data-{id}")),
            log: directory.join(format!("log-{id}")),
        })
    }

    /// Returns the flag `--peers` for a cluster whose initial nodes are `servers`.
    pub fn peers_flag<'a>(servers: impl IntoIterator<Item = &'a Server>) -> String {
        let peer = |server: &Server| format!("{}={}", server.id, server.grpc);
        format!(
            "--peers={}",
            Vec::from_iter(servers.into_iter().map(peer)).join(",")
        )
    }

    /// Adds the arguments that run this node to `program`, which is a `quorate` command without arguments. The caller
    /// may add more flags.
    pub fn command(&self, mut program: Command) -> Command {
        program.args(["server", "--http-listen", &self.http, "--grpc-listen", &self.grpc]);
        program.arg("--data-dir").arg(&self.data_dir);
        program
    }

    /// Starts the node with these flags, and doesn't wait for it.
    pub fn start(&self, program: Command, flags: &[String]) -> Result<Process> {
        let mut command = self.command(program);
        command.args(flags);
        Process::spawn(&format!("node {}", self.id), command, &self.log)
    }
}
