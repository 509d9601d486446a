//! The cluster of a scenario, and the shell of its operator.

use std::fs::File;
use std::io::Write as _;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_test_support::runbook;

use crate::cluster::Node;
use crate::http::Http;
use crate::operator::ScenarioOptions;
use crate::process::{self, Process};
use crate::testbed::{Testbed, TestbedOptions};

pub(super) const NODES: [u64; 3] = [1, 2, 3];
pub(super) const MIB: u64 = 1 << 20;
pub(super) const RESERVE_BYTES: u64 = 160 * MIB;
/// How long a start, a command or a recovery may take.
pub(super) const LIMIT: Duration = Duration::from_secs(150);
/// The timeout of requests. No request may take longer, even if a resource is full.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// The address of the node in the examples of the manual.
const EXAMPLE_ADDRESS: &str = "127.0.0.1:7400";
/// The data directory in the examples of the manual.
const EXAMPLE_DIRECTORY: &str = "/var/lib/quorate";
/// The flag for the configuration file in the examples of the manual. It is removed from a command before the command
/// runs, because environment variables provide the configuration instead.
const EXAMPLE_CONFIG: &str = " --config /etc/quorate/quorate.yaml";

const SETTINGS: [(&str, &str); 6] = [
    ("shards", "2"),
    ("traces.groups", "1"),
    ("logs.groups", "1"),
    ("own_metrics_interval", "1s"),
    ("enable_admin_api", "true"),
    ("backup.interval", "0s"),
];

pub(super) struct Site {
    pub(super) testbed: Testbed,
    options: ScenarioOptions,
    steps: File,
    /// The variables of the operator's shell.
    pub(super) variables: Vec<(String, String)>,
}

impl Site {
    /// Creates a site on which no node runs yet.
    pub(super) fn new(options: &ScenarioOptions) -> Result<Site> {
        let mut settings = Vec::from_iter(SETTINGS.map(|(key, value)| (key.to_owned(), value.to_owned())));
        settings.push(("disk_reserve_bytes".to_owned(), RESERVE_BYTES.to_string()));
        let testbed = Testbed::prepare(&TestbedOptions {
            disk_mib: 1_024,
            medium: options.medium,
            binary: options.binary.clone(),
            environment: options.environment.clone(),
            seed: options.seed,
            settings,
            ..TestbedOptions::default()
        })?;
        Ok(Site {
            testbed,
            options: options.clone(),
            steps: File::create(options.out_dir.join("steps.log"))?,
            variables: Vec::new(),
        })
    }

    /// Adds a line to `steps.log`, with the time in the format of the nodes' logs.
    pub(super) fn note(&self, what: impl std::fmt::Display) {
        // A failed write is ignored, because the log only helps to understand a failure.
        let _unwritten = writeln!(&self.steps, "{:.3} {what}", jiff::Timestamp::now());
    }

    pub(super) fn node(&self, id: u64) -> Result<Node> {
        let mut nodes = self.testbed.nodes().into_iter();
        nodes
            .find(|node| node.id == id)
            .with_context(|| format!("there is no node {id}"))
    }

    pub(super) fn http(&self, id: u64) -> Result<Http> {
        Ok(self.node(id)?.http_client(REQUEST_TIMEOUT))
    }

    pub(super) fn running(&self) -> Vec<u64> {
        NODES
            .into_iter()
            .filter(|id| self.testbed.is_running(*id))
            .collect()
    }

    pub(super) fn await_ready(&self) -> Result<()> {
        self.testbed
            .nodes()
            .iter()
            .try_for_each(|node| node.await_ready(LIMIT))
    }

    /// Runs a shell command line against the first running node. Returns whether it has succeeded, and what it has
    /// printed.
    pub(super) fn try_run(&self, line: &str) -> Result<(bool, String)> {
        let node = self.node(*self.running().first().context("no node runs")?)?;
        let local = line
            .replace(EXAMPLE_ADDRESS, &node.http)
            .replace(EXAMPLE_DIRECTORY, "\"$DIRECTORY\"")
            .replace(EXAMPLE_CONFIG, "");
        let script = format!("quorate() {{ \"$PROGRAM\" \"$@\"; }}; exec >&2; {local}");
        let mut shell = Command::new("sh");
        shell
            .args(["-c", &script])
            .env("PROGRAM", &self.options.binary)
            .env("DIRECTORY", self.testbed.mountpoint(node.id)?)
            .env("QUORATE_ENDPOINT", &node.grpc)
            .env("XDG_STATE_HOME", self.testbed.directory())
            .envs(self.options.environment.clone())
            .envs(self.variables.clone());
        let printed = self.testbed.directory().join("printed");
        File::create(&printed)?;
        let status = Process::spawn(line, shell, &printed)?.wait(LIMIT)?;
        self.note(format_args!(
            "$ {line}: {status}\n{}",
            process::tail(&printed).trim()
        ));
        Ok((status.success(), std::fs::read_to_string(printed)?))
    }

    /// Like `try_run`, but fails if the line does.
    pub(super) fn run(&self, line: &str) -> Result<String> {
        let (has_succeeded, printed) = self.try_run(line)?;
        ensure!(has_succeeded, "{line}: {}", printed.trim());
        Ok(printed)
    }

    /// Runs all commands in one section of a page of the manual, as they are written. Returns what they have printed.
    pub(super) fn follow(&self, page: &str, heading: &str) -> Result<String> {
        let commands = runbook::commands(page, heading)?;
        ensure!(!commands.is_empty(), "the section {heading:?} has no command");
        commands.into_iter().map(|line| self.run(line)).collect()
    }

    /// Ends the nodes, and keeps their logs.
    pub(super) fn close(&self) -> Result<()> {
        self.testbed.kill_all()?;
        for id in NODES {
            std::fs::copy(
                self.testbed.log(id)?,
                self.options.out_dir.join(format!("node-{id}.log")),
            )?;
        }
        Ok(())
    }
}
