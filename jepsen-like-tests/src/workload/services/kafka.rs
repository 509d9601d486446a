//! Runs the mock brokers of the node's Kafka tests, and produces one message a second in each partition.

use std::io::{BufRead as _, BufReader, Lines, Write as _};
use std::process::{ChildStdout, Command, Stdio};

use anyhow::{Context as _, Result};
use quorate_test_support::packages;
use serde_json::json;

use super::{BROKER_PORTS, CONSUMED, TENANT};
use crate::process::KillOnDrop;
use crate::test_programs::checkout;
use crate::testbed::Testbed;
use crate::workload::now_ms;

/// The topic that has the most partitions in `brokers.py`, the script of the mock brokers.
const TOPIC: &str = "influx";
pub(super) const PARTITIONS: u32 = 5;

/// Running brokers. They exit when this is dropped. If this process is killed, they exit because their standard input
/// closes.
#[derive(Debug)]
pub struct Brokers {
    script: KillOnDrop,
    output: Lines<BufReader<ChildStdout>>,
}

impl Brokers {
    /// Starts brokers, and configures the nodes of a testbed to consume from them. The nodes must not run yet.
    pub fn start(testbed: &mut Testbed) -> Result<Brokers> {
        let addresses = BROKER_PORTS.map(|port| format!("{}:{port}", testbed.clients_address()));
        let scripts = checkout().join("node/tests/push");
        let packages = packages::python(&scripts.join("script_requirements.txt"))?;
        let mut script = Command::new("python3")
            .arg(scripts.join("brokers.py"))
            .args(["", ""])
            .args(&addresses)
            .env("PYTHONPATH", packages)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .context("can't run python3")?;
        let output = BufReader::new(script.stdout.take().context("the brokers have no output")?).lines();
        let mut brokers = Brokers {
            script: KillOnDrop(script),
            output,
        };
        testbed.set_variable("QUORATE_KAFKA_BROKERS", &brokers.next_line()?);
        testbed.set_variable("QUORATE_KAFKA_TOPICS", &format!("{TOPIC}=graphite@{TENANT}"));
        Ok(brokers)
    }

    fn next_line(&mut self) -> Result<String> {
        Ok(self.output.next().context("the Kafka brokers have exited")??)
    }

    /// Appends a message to each partition. The sample in a message gets the message's timestamp.
    pub(super) fn produce(&mut self) -> Result<()> {
        for partition in 0..PARTITIONS {
            let line = format!("{CONSUMED};unit={partition} 1");
            let command = json!(["send", TOPIC, partition, [(now_ms(), line.as_bytes())]]);
            let input = self
                .script
                .0
                .stdin
                .as_mut()
                .context("the brokers have no input")?;
            input.write_all(format!("{command}\n").as_bytes())?;
            self.next_line()?;
        }
        Ok(())
    }
}
