//! Runs `receivers.py`, and reads the notifications that it received.

use std::fs::File;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use quorate_client::Client;
use quorate_jepsen_like_tests::process::{Process, quorate_binary};
use quorate_jepsen_like_tests::report::skip;
use quorate_jepsen_like_tests::wait;
use serde::Deserialize;
use tempfile::TempDir;

use super::HEAL;

/// The Python interpreter that finds the system's packages.
const PYTHON: &str = "/usr/bin/python3";
const GLOBAL: &str = "
global:
  smtp_smarthost: '$smtp'
  smtp_from: quorate@example.org
  smtp_auth_username: quorate
  smtp_auth_password: sesame
  smtp_tls_config: {ca_file: '$authority'}
";

/// A notification that was received as a webhook request or as a mail.
#[derive(Debug, Deserialize)]
pub(crate) struct Notification {
    /// The path of the webhook, or the recipient's address for a mail.
    pub(crate) way: String,
    pub(crate) id: String,
    /// The subject of a mail. For a webhook request, this field holds the status and the values of the group's labels.
    pub(crate) subject: String,
    pub(crate) at_ms: i64,
}

pub(crate) struct Receivers {
    _process: Process,
    folder: TempDir,
}

impl Receivers {
    /// Starts the receivers. Returns `None` if the test has to be skipped.
    pub(crate) fn start() -> Result<Option<Receivers>> {
        let import = Command::new(PYTHON).args(["-c", "import aiosmtpd"]).output();
        if !import.is_ok_and(|output| output.status.success()) {
            skip("alerts", "python3-aiosmtpd is not installed");
            return Ok(None);
        }
        let folder = tempfile::tempdir()?;
        let file = |name: &str| folder.path().join(name);
        let mut make = Command::new(quorate_binary()?);
        make.args(["cert", "init", "--nodes", "1=127.0.0.1", "--out"])
            .arg(file("tls"));
        ensure!(make.output()?.status.success(), "{make:?} failed");
        let mut command = Command::new(PYTHON);
        command.args(["-c", include_str!("receivers.py")]);
        command.args([file("tls/node-1/tls.crt"), file("tls/node-1/tls.key")]);
        let _process =
            Process::spawn_with_output("receivers", command, File::create(file("out"))?, &file("log"))?;
        Ok(Some(Receivers { _process, folder }))
    }

    /// Applies a notification configuration. In it, `$http` and `$https` are replaced by the addresses of the webhooks,
    /// and `$authority` by the path of the CA certificate that verifies them.
    pub(crate) async fn configure(&self, client: &Client, config: &str) -> Result<()> {
        let ports: serde_json::Value = wait::until("the receivers", HEAL, || {
            Ok(serde_json::from_str(self.lines()?.first().context("no ports")?)?)
        })?;
        let authority = self.folder.path().join("tls/node-1/ca.crt");
        let mut config = format!("{GLOBAL}{config}").replace("$authority", &authority.to_string_lossy());
        for name in ["smtp", "https", "http"] {
            config = config.replace(&format!("${name}"), &format!("127.0.0.1:{}", ports[name]));
        }
        wait::until_async("the configuration", HEAL, async || {
            Ok(client.set_notify_config(&config, [].into()).await?)
        })
        .await
    }

    fn lines(&self) -> Result<Vec<String>> {
        let text = std::fs::read_to_string(self.folder.path().join("out"))?;
        let whole = text.split_inclusive('\n').filter(|line| line.ends_with('\n'));
        Ok(whole.map(str::to_owned).collect())
    }

    /// All notifications to one path or address, in order.
    pub(crate) fn notifications(&self, way: &str) -> Result<Vec<Notification>> {
        let lines = self.lines()?;
        let mut received = lines
            .iter()
            .skip(1)
            .map(|line| serde_json::from_str(line))
            .collect::<Result<Vec<Notification>, _>>()?;
        received.retain(|received| received.way == way);
        Ok(received)
    }

    /// Waits for the first notification whose subject begins with `subject`.
    pub(crate) fn first(&self, way: &str, subject: &str) -> Result<Notification> {
        wait::until(format_args!("{subject:?} at {way}"), HEAL, || {
            let mut received = self.notifications(way)?.into_iter();
            received
                .find(|received| received.subject.starts_with(subject))
                .context("no notification has arrived yet")
        })
    }
}
