//! The compared servers, each on its own testbed and with its default settings.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};

use super::Strike;
use crate::cluster::Node;
use crate::http::Http;
use crate::prometheus::PROMETHEUS;
use crate::testbed::{Medium, Testbed, TestbedOptions};
use crate::{process, wait};

/// Where Debian's package puts the VictoriaMetrics program.
const VICTORIA_METRICS: &str = "/usr/bin/victoria-metrics";
/// How long a server may take to replay its log and become ready.
const READY: Duration = Duration::from_secs(120);
/// How long a graceful shutdown may take.
const STOP: Duration = Duration::from_secs(60);
/// The size of each disk, which leaves room for the files that the compared servers preallocate.
const DISK_MIB: u64 = 2_048;

/// What is compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Subject {
    /// Debian's Prometheus, with its remote-write receiver.
    Prometheus,
    /// Debian's VictoriaMetrics, single node.
    VictoriaMetrics,
    /// Three Quorate nodes with a replication factor of 3.
    Quorate,
}

impl Subject {
    /// Everything that is compared.
    pub const ALL: [Subject; 3] = [Subject::Prometheus, Subject::VictoriaMetrics, Subject::Quorate];

    /// Returns the server's name in the table.
    pub fn name(self) -> &'static str {
        match self {
            Subject::Prometheus => "Prometheus",
            Subject::VictoriaMetrics => "VictoriaMetrics",
            Subject::Quorate => "Quorate",
        }
    }

    /// Returns the number of nodes, each of which has a disk of its own.
    pub fn nodes(self) -> usize {
        if self == Subject::Quorate { 3 } else { 1 }
    }

    /// Returns why the server can't be run here, or `None` if it can.
    pub fn missing(self) -> Option<String> {
        let (path, package) = match self {
            Subject::Prometheus => (PROMETHEUS, "prometheus"),
            Subject::VictoriaMetrics => (VICTORIA_METRICS, "victoria-metrics"),
            Subject::Quorate => return process::quorate_binary().err().map(|error| format!("{error:#}")),
        };
        (!Path::new(path).exists()).then(|| format!("{path} not found: apt-get install {package}"))
    }

    /// Returns the server's version, from Debian's package or from `quorate --version`.
    pub fn version(self) -> Result<String> {
        let mut command = match self {
            Subject::Quorate => Command::new(process::quorate_binary()?),
            _ => Command::new("dpkg-query"),
        };
        match self {
            Subject::Prometheus => command.args(["--show", "--showformat=${Version}", "prometheus"]),
            Subject::VictoriaMetrics => {
                command.args(["--show", "--showformat=${Version}", "victoria-metrics"])
            }
            Subject::Quorate => command.arg("--version"),
        };
        let output = command
            .output()
            .with_context(|| format!("can't run {command:?}"))?;
        ensure!(output.status.success(), "{command:?}: {}", output.status);
        let text = String::from_utf8_lossy(&output.stdout);
        Ok(text.trim().trim_start_matches("quorate ").to_owned())
    }

    /// Returns the server's flags, besides its address and its data directory.
    pub fn flags(self) -> &'static str {
        match self {
            Subject::Prometheus => "--web.enable-remote-write-receiver",
            Subject::VictoriaMetrics => "none",
            Subject::Quorate => "--peers, --replication-factor=3, --insecure",
        }
    }

    fn program(self) -> Result<PathBuf> {
        Ok(match self {
            Subject::Prometheus => PROMETHEUS.into(),
            Subject::VictoriaMetrics => VICTORIA_METRICS.into(),
            Subject::Quorate => process::quorate_binary()?,
        })
    }

    fn arguments(self, node: &Node, directory: &Path) -> Result<Vec<String>> {
        let data = node.dir.display();
        Ok(match self {
            Subject::Prometheus => {
                let config = directory.join("prometheus.yml");
                std::fs::write(&config, "global: {}\n")?;
                vec![
                    format!("--config.file={}", config.display()),
                    format!("--storage.tsdb.path={data}"),
                    format!("--web.listen-address={}", node.http),
                    "--web.enable-remote-write-receiver".to_owned(),
                ]
            }
            Subject::VictoriaMetrics => vec![
                format!("-storageDataPath={data}"),
                format!("-httpListenAddr={}", node.http),
            ],
            Subject::Quorate => Vec::new(),
        })
    }

    /// Returns the path of the server's readiness check. Prometheus is ready after the replay of its log.
    /// VictoriaMetrics is ready once its storage is open, and doesn't listen earlier.
    fn ready_path(self) -> &'static str {
        match self {
            Subject::Prometheus | Subject::Quorate => "/-/ready",
            Subject::VictoriaMetrics => "/health",
        }
    }
}

/// A server, or a cluster, on its testbed.
#[derive(Debug)]
pub struct Server {
    subject: Subject,
    testbed: Testbed,
}

impl Server {
    /// Starts the server on empty disks and waits until it is ready.
    pub fn start(subject: Subject, medium: Medium) -> Result<Server> {
        let options = TestbedOptions {
            nodes: subject.nodes(),
            medium,
            disk_mib: DISK_MIB,
            ..TestbedOptions::default()
        };
        let server = Server {
            subject,
            testbed: Testbed::prepare(&options)?,
        };
        for id in server.testbed.ids() {
            server.testbed.mount_by_default(id)?;
        }
        server.start_again()?;
        Ok(server)
    }

    /// Returns which kind of server this is.
    pub fn subject(&self) -> Subject {
        self.subject
    }

    /// Returns each node's HTTP address, as `host:port`.
    pub fn addresses(&self) -> Vec<String> {
        self.testbed.nodes().into_iter().map(|node| node.http).collect()
    }

    /// Starts all nodes, and waits until they are ready. None of them may be running.
    pub fn start_again(&self) -> Result<()> {
        for node in self.testbed.nodes() {
            match self.subject {
                Subject::Quorate => self.testbed.start_node(node.id)?,
                peer => {
                    let arguments = peer.arguments(&node, self.testbed.directory())?;
                    self.testbed
                        .start_program(node.id, &peer.program()?, &arguments)?;
                }
            }
        }
        for node in self.testbed.nodes() {
            let http = Http::new(&node.http, Duration::from_secs(5));
            let what = format!("{} at {} to be ready", self.subject.name(), node.http);
            wait::until(what, READY, || {
                let response = http.get(self.subject.ready_path())?;
                ensure!(response.status == 200, "{} {}", response.status, response.text());
                Ok(())
            })?;
        }
        Ok(())
    }

    /// Fails if a node has ended by itself.
    pub fn ensure_running(&self) -> Result<()> {
        for id in self.testbed.ids() {
            let ended = || self.testbed.exit_of(id).unwrap_or_default();
            ensure!(
                self.testbed.is_running(id),
                "node {id} ended by itself: {}",
                ended()
            );
        }
        Ok(())
    }

    /// Cuts the power of all nodes at once, or kills or stops them, depending on `strike`.
    pub fn strike(&self, strike: Strike) -> Result<()> {
        match strike {
            Strike::PowerCut => self.testbed.power_cut(&self.testbed.ids()),
            Strike::Kill => self.testbed.kill_all(),
            Strike::Stop => self.stop_all(),
        }
    }

    fn stop_all(&self) -> Result<()> {
        let ids = self.testbed.ids();
        std::thread::scope(|scope| {
            let stop = |id: &u64| {
                let id = *id;
                scope.spawn(move || self.testbed.stop_node(id, STOP))
            };
            let stopping: Vec<_> = ids.iter().map(stop).collect();
            for thread in stopping {
                thread.join().map_err(|_| anyhow!("a thread panicked"))??;
            }
            Ok(())
        })
    }

    /// Returns the ends of the nodes' logs.
    pub fn logs(&self) -> String {
        self.testbed.logs()
    }

    /// Stops the server and removes everything. Its exit status doesn't matter here.
    pub fn stop(self) -> Result<()> {
        self.testbed.kill_all()?;
        self.testbed.stop()
    }
}
