//! Runs `mocks.py`, and sends notifications to it.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use http::header::CONTENT_TYPE;
use http::{HeaderMap, Method};
use quorate_alerting::notify::{Alert, Notification, NotifyConfig, Reason, TemplateFile};
use quorate_notifier::{Attempt, NetworkNotifier, Outcome};
use quorate_outgoing::{Client, HttpConfig, Request, Response};
use quorate_series::Labels;
use serde_json::Value as Json;
use tempfile::TempDir;

/// Debian's own Python interpreter, which finds the Python packages that Debian has installed.
const PYTHON: &str = "/usr/bin/python3";
/// 2026-01-02 03:04:05 UTC.
pub(crate) const NOW_MS: i64 = 1_767_323_045_000;
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);
/// SHA-256 of the group key of [`firing`].
pub(crate) const GROUP_HASH: &str = "7dc2b238e969a6fcfd28f30b38e452c266e729d9ef566c6f528f0a4f8e7b54eb";

/// Prints a line, bypassing the test harness, which hides the output of tests that pass.
pub(crate) fn say(line: &str) {
    let _unprinted = writeln!(std::io::stdout().lock(), "{line}");
}

/// Whether a program can be run. With `QUORATE_TEST_REQUIRE=1`, a missing program fails the test.
pub(crate) fn is_installed(package: &str, program: &str, arguments: &[&str]) -> bool {
    let output = Command::new(program).args(arguments).output();
    let runs = output.is_ok_and(|output| output.status.success());
    if !runs {
        let is_required = std::env::var("QUORATE_TEST_REQUIRE").is_ok_and(|value| value == "1");
        assert!(!is_required, "{package} is not installed");
        say(&format!(
            "SKIPPED a test of notifications: {package} is not installed"
        ));
    }
    runs
}

/// A process that ends with its test.
pub(crate) struct Process(pub(crate) Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ended = self.0.kill().and_then(|()| self.0.wait());
    }
}

pub(crate) struct Mocks {
    _process: Process,
    /// The folder with `cert.pem` and `key.pem`. Relative paths of configurations are resolved against it.
    pub(crate) folder: TempDir,
    addresses: BTreeMap<String, String>,
    client: Client,
    notifier: NetworkNotifier,
}

impl Mocks {
    pub(crate) fn start() -> Option<Mocks> {
        if !is_installed("python3-aiosmtpd", PYTHON, &["-c", "import aiosmtpd"]) {
            return None;
        }
        let folder = tempfile::tempdir().unwrap();
        write_certificate(folder.path());
        let mut child = Command::new(PYTHON)
            .args([
                "-W",
                "ignore",
                concat!(env!("CARGO_MANIFEST_DIR"), "/tests/services/mocks.py"),
            ])
            .args(["cert.pem", "key.pem"])
            .current_dir(folder.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.take().unwrap())
            .read_line(&mut line)
            .unwrap();
        Some(Mocks {
            _process: Process(child),
            addresses: serde_json::from_str(&line).unwrap(),
            client: Client::new(&HttpConfig::default(), folder.path()).unwrap(),
            notifier: NetworkNotifier::new(folder.path().to_owned()),
            folder,
        })
    }

    /// Replaces `%HTTP%`, `%RELAY%` and so on with the mocks' addresses. `%PROXY%` becomes an `http_config` that sends
    /// the requests for any host to the mock.
    pub(crate) fn fill(&self, text: &str) -> String {
        let proxy = "{proxy_url: 'http://%HTTP%', tls_config: {insecure_skip_verify: true}}";
        let all = self.addresses.iter();
        all.fold(text.replace("%PROXY%", proxy), |text, (name, address)| {
            text.replace(&format!("%{name}%"), address)
        })
    }

    pub(crate) async fn ask(&self, method: Method, url: String, body: String) -> Option<Response> {
        let request = Request {
            method,
            url,
            headers: HeaderMap::from_iter([(CONTENT_TYPE, "application/json".parse().unwrap())]),
            body: body.into(),
            timeout: TIMEOUT,
            max_response_bytes: 1 << 30,
        };
        self.client.send(request).await.ok()
    }

    /// Returns the requests that have arrived since the last call.
    pub(crate) async fn taken(&self) -> Vec<Json> {
        let answer = self
            .ask(Method::GET, self.fill("http://%HTTP%/taken"), String::new())
            .await;
        serde_json::from_slice(&answer.unwrap().body).unwrap()
    }

    /// Configures a receiver with the keys in `receiver`, and makes one attempt with its only integration. Returns the
    /// outcome and the requests that arrived.
    pub(crate) async fn send(&self, receiver: &str, notification: &Notification) -> (Outcome, Vec<Json>) {
        self.send_within(TIMEOUT, receiver, notification).await
    }

    pub(crate) async fn send_within(
        &self,
        timeout: Duration,
        receiver: &str,
        notification: &Notification,
    ) -> (Outcome, Vec<Json>) {
        let config = read(&self.fill(receiver)).unwrap();
        let outcome = self.attempt(&config, 0, notification, timeout).await;
        (outcome, self.taken().await)
    }

    pub(crate) async fn attempt(
        &self,
        config: &NotifyConfig,
        index: usize,
        notification: &Notification,
        timeout: Duration,
    ) -> Outcome {
        let attempt = Attempt {
            config,
            integration: &config.receivers[&notification.receiver][index],
            notification,
            timeout,
            now_ms: notification.decided_at_ms,
        };
        self.notifier.attempt(attempt).await
    }
}

/// The text of a configuration whose receiver `ops` has these keys.
pub(crate) fn config_text(receiver: &str) -> String {
    format!("route: {{receiver: ops}}\nreceivers: [{{name: ops, {receiver}}}]")
}

/// Parses the configuration that `config_text` returns, or fails with its errors.
pub(crate) fn read(receiver: &str) -> Result<NotifyConfig, String> {
    let files: [TemplateFile; 0] = [];
    NotifyConfig::read(&config_text(receiver), &files).map_err(|diagnostics| format!("{diagnostics:?}"))
}

/// Makes a certificate as `openssl req -x509` does: a self-signed CA certificate that the server itself uses.
fn write_certificate(folder: &Path) {
    let names = ["127.0.0.1".to_owned(), "127.0.0.2".to_owned()];
    let mut parameters = rcgen::CertificateParams::new(names).unwrap();
    parameters.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    let key = rcgen::KeyPair::generate().unwrap();
    std::fs::write(
        folder.join("cert.pem"),
        parameters.self_signed(&key).unwrap().pem(),
    )
    .unwrap();
    std::fs::write(folder.join("key.pem"), key.serialize_pem()).unwrap();
}

/// A notification of `count` alerts as Kubernetes's usual rules make them.
pub(crate) fn firing(count: usize) -> Notification {
    let alerts = (0..count).map(|number| {
        let pod = format!("checkout-7d9c6b5f4-{number:05}");
        let labels = [
            ("alertname", "KubePodCrashLooping"),
            ("container", "checkout"),
            ("job", "kube-state-metrics"),
            ("namespace", "shop"),
            ("pod", &pod),
            ("severity", "warning"),
        ];
        let annotations = [
            ("summary", "Pod is crash looping.".to_owned()),
            (
                "description",
                format!("Pod shop/{pod} is waiting (reason: \"CrashLoopBackOff\") & has < 1 replica."),
            ),
            (
                "runbook_url",
                "https://runbooks.example.org/kubernetes/kubepodcrashlooping".to_owned(),
            ),
        ];
        Arc::new(Alert {
            labels: Labels::from_pairs(labels).unwrap(),
            annotations: Arc::new(annotations.map(|(name, text)| (name.to_owned(), text)).into()),
            starts_at_ms: NOW_MS - 900_000,
            ends_at_ms: 0,
            updated_at_ms: NOW_MS,
            generator_url:
                "https://quorate.example.org/query?expr=max_over_time%28waiting%5B5m%5D%29+%3E%3D+1".into(),
        })
    });
    Notification {
        id: "0123abcd".to_owned(),
        receiver: "ops".to_owned(),
        route: 0,
        group_key: r#"{}:{alertname="KubePodCrashLooping"}"#.to_owned(),
        group_labels: Labels::from_pairs([("alertname", "KubePodCrashLooping")]).unwrap(),
        alerts: alerts.collect(),
        reason: Reason::First,
        external_url: "https://quorate.example.org".into(),
        decided_at_ms: NOW_MS,
        receipt: None,
    }
}

/// Like `firing`, but the alerts have resolved.
pub(crate) fn resolved(count: usize) -> Notification {
    let mut notification = firing(count);
    notification.reason = Reason::AllResolved;
    for alert in &mut notification.alerts {
        Arc::make_mut(alert).ends_at_ms = NOW_MS - 1_000;
    }
    notification
}
