//! The mock brokers of the node's Kafka tests, with a message a second in each partition.

use std::io::{BufRead as _, BufReader, Lines, Write as _};
use std::path::{Path, PathBuf};
use std::process::{ChildStdout, Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use serde_json::json;

use super::{BROKER_PORTS, CONSUMED, TENANT};
use crate::process::KillOnDrop;
use crate::testbed::Testbed;
use crate::workload::now_ms;

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../node/tests/push");
/// The script's topic with the most partitions.
const TOPIC: &str = "influx";
pub(super) const PARTITIONS: u32 = 5;

/// Running brokers. They end when this is dropped, or with their input if this process is killed.
#[derive(Debug)]
pub struct Brokers {
    script: KillOnDrop,
    output: Lines<BufReader<ChildStdout>>,
}

impl Brokers {
    /// Starts brokers, and configures the nodes of a testbed to consume from them. The nodes must not run yet.
    pub fn start(testbed: &mut Testbed) -> Result<Brokers> {
        let addresses = BROKER_PORTS.map(|port| format!("{}:{port}", testbed.clients_address()));
        let mut script = Command::new("python3")
            .arg(Path::new(SCRIPTS).join("brokers.py"))
            .args(["", ""])
            .args(&addresses)
            .env("PYTHONPATH", packages()?)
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

    /// Appends a message to each partition. Its sample gets the message's timestamp.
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

/// The directory with the script's Python packages, beside this program. They are installed on first use.
fn packages() -> Result<PathBuf> {
    let requirements = Path::new(SCRIPTS).join("script_requirements.txt");
    let list = std::fs::read(&requirements).with_context(|| requirements.display().to_string())?;
    let directory = std::env::current_exe()?.with_file_name(format!("python-{:x}", crc32c::crc32c(&list)));
    if directory.exists() {
        return Ok(directory);
    }
    let unfinished = tempfile::tempdir_in(directory.parent().context("the program has no directory")?)?;
    let output = Command::new("python3")
        .args(["-m", "pip", "install", "--quiet", "--no-deps", "--no-compile"])
        .arg("--target")
        .arg(unfinished.path())
        .arg("--requirement")
        .arg(&requirements)
        .output()
        .context("can't run python3")?;
    ensure!(
        output.status.success(),
        "can't install {}: {}",
        requirements.display(),
        String::from_utf8_lossy(&output.stderr)
    );
    let renamed = std::fs::rename(unfinished.path(), &directory);
    // Another run may have installed the same packages meanwhile.
    if !directory.exists() {
        renamed.with_context(|| format!("can't create {}", directory.display()))?;
    }
    Ok(directory)
}
