//! Starts individual nodes with `quorate server`, for tests of how a single node starts and stops.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;
use quorate_client::Client;

use crate::cluster::{Node, without_own_series};
use crate::ports;
use crate::process::{self, Process};

/// How a node is started.
#[derive(Debug, Clone)]
pub struct Server {
    /// Node id.
    pub id: u64,
    /// The node's HTTP address, as `host:port`.
    pub http: String,
    /// The node's gRPC address, as `host:port`.
    pub grpc: String,
    /// The node's data directory.
    pub data_dir: PathBuf,
    /// The value of `--peers`.
    pub peers: String,
    /// The replication factor.
    pub copies: u64,
    /// The file that gets the node's output.
    pub log: PathBuf,
    /// Keys and values of its configuration that differ from the defaults.
    pub settings: Vec<(String, String)>,
    /// A configuration file. If there is one, it lists the peers instead of `--peers`.
    pub config: Option<PathBuf>,
}

impl Server {
    /// Servers of a cluster of `count` nodes with their data below `directory`. None is started.
    pub fn cluster(count: u64, directory: &Path) -> Result<Vec<Server>> {
        let mut servers = Vec::new();
        for id in 1..=count {
            servers.push(Server {
                id,
                http: ports::free_address()?,
                grpc: ports::free_address()?,
                data_dir: directory.join(format!("node-{id}")),
                peers: String::new(),
                copies: count.min(3),
                log: directory.join(format!("node-{id}.log")),
                settings: Vec::new(),
                config: None,
            });
        }
        let peers: Vec<String> = servers
            .iter()
            .map(|server| format!("{}={}", server.id, server.grpc))
            .collect();
        servers
            .iter_mut()
            .for_each(|server| server.peers = peers.join(","));
        Ok(servers)
    }

    /// Returns this server's addresses and directory as a `Node`.
    pub fn as_node(&self) -> Node {
        Node {
            id: self.id,
            pid: 0,
            http: self.http.clone(),
            grpc: self.grpc.clone(),
            dir: self.data_dir.clone(),
            login: None,
        }
    }

    /// A client of this node alone.
    pub fn client(&self) -> Result<Client> {
        let client = Client::builder().endpoint(self.grpc.as_str());
        Ok(client.timeout(Duration::from_secs(10)).connect()?)
    }

    /// Starts the server.
    pub fn start(&self) -> Result<Process> {
        self.start_by(&process::quorate_binary()?)
    }

    /// Starts the server with the binary `program`.
    pub fn start_by(&self, program: &Path) -> Result<Process> {
        let mut program = without_own_series(program);
        for (key, value) in &self.settings {
            let variable = format!("QUORATE_{}", key.replace('.', "_").to_ascii_uppercase());
            program.env(variable, value);
        }
        let flags = [
            format!("--node-id={}", self.id),
            format!("--replication-factor={}", self.copies),
            match &self.config {
                Some(file) => format!("--config={}", file.display()),
                None => format!("--peers={}", self.peers),
            },
        ];
        let Server {
            id,
            http,
            grpc,
            data_dir,
            log,
            ..
        } = self.clone();
        quorate_test_support::Server {
            id,
            http,
            grpc,
            data_dir,
            log,
        }
        .start(program, &flags)
    }
}

/// Starts servers, all at once, and returns when each says that it is ready.
pub fn start_all(servers: &[Server], limit: Duration) -> Result<Vec<Process>> {
    let mut processes = servers.iter().map(Server::start).collect::<Result<Vec<_>>>()?;
    for (server, process) in servers.iter().zip(&mut processes) {
        process.await_ok(&server.http, "/-/ready", limit)?;
    }
    Ok(processes)
}
