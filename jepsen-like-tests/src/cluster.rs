//! A cluster that `quorate dev` runs. Tests can kill and restart its nodes, and it is always cleaned up.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_client::{Client, ClientBuilder, StatusResponse};
use quorate_test_support::{DevCluster, DevNode};
use tempfile::TempDir;
use tonic::transport::Channel;

use crate::certificates::Login;
use crate::history::Orphan;
use crate::http::Http;
use crate::{process, wait};

/// How long `quorate dev` may take to shut down.
const STOP: Duration = Duration::from_secs(60);

/// A running cluster in a temporary directory.
#[derive(Debug)]
pub struct Cluster {
    nodes: Vec<Node>,
    dev: DevCluster,
    /// The cluster's directory. It is the last field, so that it is removed last.
    directory: TempDir,
}

/// A node of a cluster.
#[derive(Debug, Clone)]
pub struct Node {
    /// Node id.
    pub id: u64,
    /// The node's process id. The process may have ended.
    pub pid: u32,
    /// The node's HTTP address, as `host:port`.
    pub http: String,
    /// The node's gRPC address, as `host:port`.
    pub grpc: String,
    /// The node's data directory.
    pub dir: PathBuf,
    /// The credentials with which clients connect, if the node uses TLS certificates.
    pub login: Option<Login>,
}

impl Node {
    /// A client of this node alone, to be configured further.
    pub fn client(&self) -> ClientBuilder {
        client_of_all(std::slice::from_ref(self))
    }

    /// Returns an HTTP client for this node. Each request may take `timeout`.
    pub fn http_client(&self, timeout: Duration) -> Http {
        Http::with_login(&self.http, timeout, self.login.as_ref())
    }

    /// A channel for generated gRPC clients; each request may take `timeout`.
    pub fn channel(&self, timeout: Duration) -> Result<Channel> {
        let endpoint = match &self.login {
            Some(login) => {
                Channel::from_shared(format!("https://{}", self.grpc))?.tls_config(login.grpc.clone())?
            }
            None => Channel::from_shared(format!("http://{}", self.grpc))?,
        };
        // Enable keep-alive pings, so that a connection that a fault has silently broken is replaced.
        let endpoint = endpoint
            .http2_keep_alive_interval(timeout)
            .keep_alive_timeout(timeout);
        Ok(endpoint.connect_timeout(timeout).timeout(timeout).connect_lazy())
    }

    /// Waits until the node reports that it is ready.
    pub fn await_ready(&self, limit: Duration) -> Result<()> {
        await_ready_as(&self.http, self.login.as_ref(), limit)
    }
}

impl Cluster {
    /// Starts a cluster and waits until every shard has a leader.
    pub fn start(nodes: usize) -> Result<Cluster> {
        let directory = tempfile::Builder::new().prefix("quorate-test-").tempdir()?;
        let (dev, nodes) = launch(directory.path(), nodes)?;
        Ok(Cluster {
            nodes,
            dev,
            directory,
        })
    }

    /// Returns the cluster's nodes, in the order of their ids.
    pub fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    /// Returns the node with this id.
    pub fn node(&self, id: u64) -> Result<&Node> {
        self.nodes
            .iter()
            .find(|node| node.id == id)
            .with_context(|| format!("no node {id}"))
    }

    /// Returns the directory with all of the cluster's files.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// A client with every node as endpoint, to be configured further.
    pub fn client(&self) -> ClientBuilder {
        client_of_all(&self.nodes)
    }

    /// Sends SIGKILL to a node, and returns when its process is gone.
    pub fn kill(&self, id: u64) -> Result<()> {
        process::kill_and_wait(&[self.node(id)?.pid])
    }

    /// Sends SIGKILL to all nodes at once, and returns when all are gone.
    pub fn kill_all(&self) -> Result<()> {
        process::kill_and_wait(&Vec::from_iter(self.nodes.iter().map(|node| node.pid)))
    }

    /// Starts killed nodes again, all at once, and returns when all listen.
    pub fn restart(&mut self, ids: &[u64]) -> Result<()> {
        self.dev.restart(ids)?;
        self.nodes = nodes_of(&self.dev);
        Ok(())
    }

    /// Waits until every node says that it is ready.
    pub fn await_ready(&self, limit: Duration) -> Result<()> {
        for node in &self.nodes {
            await_ready(&node.http, limit).with_context(|| format!("node {}", node.id))?;
        }
        Ok(())
    }

    /// Sends SIGTERM to `quorate dev`, which must shut down all nodes gracefully.
    pub fn stop(mut self) -> Result<()> {
        self.dev.supervisor.terminate(STOP)?;
        let left: Vec<u32> = process::mentioning(&self.directory.path().display().to_string());
        ensure!(left.is_empty(), "processes {left:?} outlived quorate dev");
        Ok(())
    }

    /// Shuts the cluster down and starts it again on the same data.
    pub fn stop_and_start(&mut self) -> Result<()> {
        self.dev.supervisor.terminate(STOP)?;
        let (dev, nodes) = launch(self.directory.path(), self.nodes.len())?;
        self.dev = dev;
        self.nodes = nodes;
        Ok(())
    }

    /// Returns the last lines of each log file of the cluster.
    pub fn logs(&self) -> String {
        self.dev.logs()
    }
}

/// Returns a `quorate` command for a node that doesn't store its own metrics and has no standard rules. Both are turned
/// off because the checkers have to know every stored series and every query.
pub(crate) fn without_own_series(program: &Path) -> Command {
    let mut command = Command::new(program);
    command.envs([
        ("QUORATE_OWN_METRICS_INTERVAL", "0"),
        ("QUORATE_ALERTING_RULE_FILES", ""),
    ]);
    command
}

fn launch(directory: &Path, nodes: usize) -> Result<(DevCluster, Vec<Node>)> {
    let program = without_own_series(&process::quorate_binary()?);
    let dev = DevCluster::start(program, directory, nodes, |command| {
        _ = command.arg("--no-collector")
    })?;
    let nodes = nodes_of(&dev);
    Ok((dev, nodes))
}

fn nodes_of(dev: &DevCluster) -> Vec<Node> {
    let node = |DevNode {
                    id,
                    pid,
                    http,
                    grpc,
                    dir,
                }| Node {
        id,
        pid,
        http,
        grpc,
        dir,
        login: None,
    };
    dev.nodes.iter().cloned().map(node).collect()
}

/// Waits until the node at `http` says that it is ready.
pub fn await_ready(http: &str, limit: Duration) -> Result<()> {
    await_ready_as(http, None, limit)
}

fn await_ready_as(http: &str, login: Option<&Login>, limit: Duration) -> Result<()> {
    let client = Http::with_login(http, Duration::from_secs(5), login);
    wait::until(format_args!("{http} to be ready"), limit, || {
        let answer = client.get("/-/ready")?;
        ensure!(answer.status == 200, "{}: {}", answer.status, answer.text());
        Ok(())
    })
}

/// Waits until some node knows a leader of every group, and returns its view.
pub async fn await_leaders(cluster: &Cluster, limit: Duration) -> Result<StatusResponse> {
    let client = cluster.client().timeout(Duration::from_secs(5)).connect()?;
    wait::until_async("a leader of every group", limit, async || {
        let status = client.status().await?;
        let orphans: Vec<u32> = status
            .groups
            .iter()
            .filter(|group| group.leader_node.is_none())
            .map(|group| group.group)
            .collect();
        ensure!(
            status.groups.len() > 1 && orphans.is_empty(),
            "groups {orphans:?} of {}",
            status.groups.len()
        );
        Ok(status)
    })
    .await
}

/// The number of data shards.
pub fn shards(status: &StatusResponse) -> u32 {
    status.groups.iter().map(|group| group.group).max().unwrap_or(0)
}

/// A client with every node as endpoint, to be configured further.
pub fn client_of_all(nodes: &[Node]) -> ClientBuilder {
    let client = Client::builder().endpoints(nodes.iter().map(|node| node.grpc.as_str()));
    match nodes.first().and_then(|node| node.login.as_ref()) {
        Some(login) => login.secure(client),
        None => client,
    }
}

/// Returns a client that connects only to `node`, and so doesn't fail over to other nodes.
pub fn client_of(node: &Node) -> Result<Client> {
    Ok(node.client().connect()?)
}

/// Returns the data shards that `node` leads according to `status`, with their terms.
pub fn led_by(status: &StatusResponse, node: u64) -> Vec<Orphan> {
    let shards = status.groups.iter().filter(|group| group.group != 0);
    let led = shards.filter(|group| group.leader_node == Some(node));
    led.map(|group| Orphan {
        shard: group.group,
        term: group.term,
    })
    .collect()
}
