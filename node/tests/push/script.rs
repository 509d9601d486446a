//! A Python program that executes the commands of a test, and helpers for the cluster that it talks to.

use std::io::{BufRead as _, BufReader, Lines, Write as _};
use std::path::Path;
use std::process::{ChildStdout, Command, Stdio};

use quorate_test_support::process::KillOnDrop;

use super::file;
use crate::support::commands::succeeded;
use crate::support::{Cluster, packages, wait_for};

/// A running Python program. It ends with the test, or when its input closes if the test is killed.
pub(crate) struct Script {
    child: KillOnDrop,
    said: Lines<BufReader<ChildStdout>>,
}

impl Script {
    /// Starts the program, and also returns the first line that it prints. Returns `None` if its packages can't be
    /// installed.
    pub(crate) fn start(name: &str, arguments: &[&str]) -> Option<(Script, String)> {
        let mut child = Command::new("python3")
            .arg(file("tests/push").join(name))
            .args(arguments)
            .env("PYTHONPATH", packages::python("push/script_requirements.txt")?)
            .env("no_proxy", "127.0.0.1")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut said = BufReader::new(child.stdout.take().unwrap()).lines();
        let first = said.next().unwrap().unwrap();
        let child = KillOnDrop(child);
        Some((Script { child, said }, first))
    }

    /// Sends a command, and waits until it is done.
    pub(crate) fn ask(&mut self, command: &serde_json::Value) {
        self.child
            .0
            .stdin
            .as_ref()
            .unwrap()
            .write_all(format!("{command}\n").as_bytes())
            .unwrap();
        assert_eq!(self.said.next().unwrap().unwrap(), "done");
    }
}

/// Settings that limit a request to 64 KiB. Relabelling may make a write four times as large, which is 256 KiB.
pub(crate) const SMALL_REQUESTS: [(&str, &str); 2] = [
    ("QUORATE_WRITE_MAX_REQUEST_BYTES", "64KiB"),
    ("QUORATE_WRITE_MAX_DECOMPRESSED_BYTES", "64KiB"),
];

/// Makes the first node add a label of 4,000 bytes to every series, and waits until it does.
pub(crate) fn pad_series(cluster: &Cluster, dir: &Path) {
    let path = dir.join("cleaning.yml");
    let pad = "x".repeat(4_000);
    let yaml = format!("relabel_configs:\n- target_label: pad\n  replacement: {pad}\n");
    std::fs::write(&path, yaml).unwrap();
    wait_for("the cleaning", || {
        succeeded(cluster.command("cleaning apply").arg(&path));
        succeeded(&mut cluster.command("cleaning show"))?.find(&pad)
    });
}
