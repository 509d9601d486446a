//! Real programs for tests: clusters of `quorate` processes, a Prometheus.

pub(crate) mod commands;
pub(crate) mod load;
pub(crate) mod nodes;
pub(crate) mod packages;
pub(crate) mod secured;

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::Context as _;
use quorate_proto::v1::query_client::QueryClient;
use quorate_proto::v1::{Histogram, Label, ReadRequest, Sample, TimeSeries};
use quorate_test_support::process::{self, Process};
use quorate_test_support::{DevCluster, DevNode, command, ports, wait};

/// How long a test waits for a condition.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(120);
/// How often a condition is checked. Many conditions start a command, so checking more often would take CPU time from
/// the nodes.
const POLL: Duration = Duration::from_millis(50);

pub(crate) const JSON: (&str, &str) = ("content-type", "application/json");
pub(crate) const PROTOBUF: (&str, &str) = ("content-type", "application/x-protobuf");
pub(crate) const SNAPPY: (&str, &str) = ("content-encoding", "snappy");

/// A `prometheus.WriteRequest`. Its series and their contents have the same field numbers as our own messages.
#[derive(Clone, PartialEq, prost::Message)]
struct RemoteWrite {
    #[prost(message, repeated, tag = "1")]
    timeseries: Vec<TimeSeries>,
}

/// The path of the `quorate` under test: the one that `QUORATE_BIN` names, or else the one that Cargo has built.
pub(crate) fn binary() -> PathBuf {
    process::quorate_binary().unwrap()
}

/// The `quorate` program.
pub(crate) fn quorate() -> Command {
    Command::new(binary())
}

/// The `quorate` program with a limit on open files that it can't raise.
pub(crate) fn quorate_with_files(max: u64) -> Command {
    let mut command = Command::new("sh");
    let script = format!("ulimit -n {max} && exec \"$0\" \"$@\"");
    command.args(["-c", &script]).arg(binary());
    command
}

/// An address on loopback that is reserved for this test.
pub(crate) fn free_address() -> String {
    ports::free_address().unwrap()
}

/// Writes a line that is seen even when the test passes.
pub(crate) fn say(line: impl std::fmt::Display) {
    let _unprinted = writeln!(std::io::stdout().lock(), "{line}");
}

/// Returns whether any of `programs` is missing, and if so reports the test as skipped. With `QUORATE_TEST_REQUIRE=1`,
/// the test fails instead.
pub(crate) fn is_missing(test: &str, programs: &[&str]) -> bool {
    let missing: Vec<&str> = programs
        .iter()
        .copied()
        .filter(|name| !command::exists(name))
        .collect();
    if missing.is_empty() {
        return false;
    }
    let missing = missing.join(" and ");
    not_run(test, &format!("{missing} not found; run scripts/setup.sh"));
    true
}

/// Says that a test did not run, and why. With `QUORATE_TEST_REQUIRE=1` that is a failure instead.
pub(crate) fn not_run(test: &str, why: &str) {
    let required = std::env::var("QUORATE_TEST_REQUIRE").is_ok_and(|value| value == "1");
    assert!(!required, "{test} could not run: {why}");
    say(format_args!("SKIPPED {test}: {why}"));
}

/// Milliseconds since the Unix epoch.
pub(crate) fn now_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as i64
}

/// Waits until `check` returns something.
#[track_caller]
pub(crate) fn wait_for<T>(what: &str, mut check: impl FnMut() -> Option<T>) -> T {
    wait::until_every(POLL, what, TIMEOUT, || check().context("not yet")).unwrap()
}

/// Waits until a condition holds.
#[track_caller]
pub(crate) fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    wait_for(what, || holds().then_some(()));
}

/// Asserts that a text contains each of the parts.
macro_rules! assert_contains {
    ($text:expr, $($part:expr),+ $(,)?) => {{
        let text = &$text;
        $(assert!(text.contains($part), "{:?} is not in\n{text}", $part);)+
    }};
}
pub(crate) use assert_contains;

/// Reads a node's `/metrics`, and returns the values of all series of the metric `name`. If `name` includes labels,
/// only that series is returned.
pub(crate) fn own_series(address: &str, name: &str) -> Vec<f64> {
    let (status, text) = get(address, "/metrics", &[]);
    assert_eq!(status, 200, "{text}");
    let series = text.lines().filter_map(|line| line.strip_prefix(name));
    let series = series.filter(|rest| rest.starts_with([' ', '{']));
    series
        .map(|rest| rest.rsplit_once(' ').unwrap().1.parse().unwrap())
        .collect()
}

/// Returns the sum of `own_series`, which is 0 if there is no series.
pub(crate) fn own_metric(address: &str, name: &str) -> f64 {
    own_series(address, name).iter().sum()
}

/// Like `own_metric`, for a metric that must have a series.
#[track_caller]
pub(crate) fn exposed_metric(address: &str, name: &str) -> f64 {
    let values = own_series(address, name);
    assert!(!values.is_empty(), "{address} doesn't expose {name}");
    values.iter().sum()
}

/// Returns an HTTP client that treats no status as an error.
pub(crate) fn agent() -> ureq::Agent {
    ureq::Agent::config_builder()
        .http_status_as_error(false)
        .timeout_global(Some(Duration::from_secs(60)))
        .build()
        .into()
}

/// Like `agent`, but doesn't verify the server's certificate. For servers whose certificate the test doesn't have.
pub(crate) fn unverifying_agent() -> ureq::Agent {
    let tls = ureq::tls::TlsConfig::builder()
        .unversioned_rustls_crypto_provider(rustls::crypto::aws_lc_rs::default_provider().into())
        .disable_verification(true);
    let config = ureq::Agent::config_builder().tls_config(tls.build());
    config.http_status_as_error(false).proxy(None).build().into()
}

/// The status and the text of a response that must arrive.
#[track_caller]
pub(crate) fn status_and_text(response: Result<http::Response<ureq::Body>, ureq::Error>) -> (u16, String) {
    let mut response = response.unwrap();
    let status = response.status().as_u16();
    (status, response.body_mut().read_to_string().unwrap())
}

/// Sends a GET request, and returns the status and the body of the response.
pub(crate) fn get(address: &str, path: &str, parameters: &[(&str, &str)]) -> (u16, String) {
    let request = agent().get(format!("http://{address}{path}"));
    status_and_text(request.query_pairs(parameters.iter().copied()).call())
}

/// Like `get`, for a request with one header.
pub(crate) fn get_with(address: &str, path: &str, (name, value): (&str, &str)) -> (u16, String) {
    let request = agent().get(format!("http://{address}{path}"));
    status_and_text(request.header(name, value).call())
}

/// Sends a POST request, and returns the status and the body of the response.
pub(crate) fn post(
    address: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: impl AsRef<[u8]>,
) -> (u16, String) {
    let mut request = agent().post(format!("http://{address}{path}"));
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    status_and_text(request.send(body.as_ref()))
}

/// Status and text of the response to a call of the TSDB admin API.
pub(crate) fn tsdb_admin(address: &str, call: &str, parameters: &[(&str, &str)]) -> (u16, String) {
    let request = agent().post(format!("http://{address}/api/v1/admin/tsdb/{call}"));
    status_and_text(request.send_form(parameters.iter().copied()))
}

/// Sends a GET request that must succeed, and returns the field `data` of the response.
pub(crate) fn data(address: &str, path: &str, parameters: &[(&str, &str)]) -> serde_json::Value {
    let (status, text) = get(address, path, parameters);
    assert_eq!(status, 200, "{path} {parameters:?}: {text}");
    let mut answer: serde_json::Value = serde_json::from_str(&text).unwrap();
    assert_eq!(answer["status"], "success", "{text}");
    answer["data"].take()
}

/// The value of the first series that an instant query finds.
pub(crate) fn instant_value(address: &str, query: &str) -> Option<f64> {
    let found = data(address, "/api/v1/query", &[("query", query)]);
    Some(found["result"][0]["value"][1].as_str()?.parse().unwrap())
}

/// Sends a remote write that must be stored whole.
#[track_caller]
pub(crate) fn store(address: &str, timeseries: Vec<TimeSeries>) {
    assert_eq!(remote_write(address, timeseries), (204, String::new()));
}

/// Sends a remote write, and returns the status and the body of the response.
pub(crate) fn remote_write(address: &str, timeseries: Vec<TimeSeries>) -> (u16, String) {
    send(address, &RemoteWrite { timeseries })
}

/// The body of a remote write 1.0.
pub(crate) fn remote_write_body(timeseries: Vec<TimeSeries>) -> Vec<u8> {
    compressed(&prost::Message::encode_to_vec(&RemoteWrite { timeseries }))
}

/// Compresses bytes with Snappy, as remote write does.
pub(crate) fn compressed(bytes: &[u8]) -> Vec<u8> {
    snap::raw::Encoder::new().compress_vec(bytes).unwrap()
}

fn send(address: &str, request: &impl prost::Message) -> (u16, String) {
    let body = compressed(&request.encode_to_vec());
    post(address, "/api/v1/write", &[PROTOBUF, SNAPPY], body)
}

/// A series of these labels.
pub(crate) fn series(
    labels: &[(&str, &str)],
    samples: Vec<Sample>,
    histograms: Vec<Histogram>,
) -> TimeSeries {
    let label = |(name, value): &(&str, &str)| Label {
        name: (*name).into(),
        value: (*value).into(),
    };
    TimeSeries {
        labels: labels.iter().map(label).collect(),
        samples,
        histograms,
        ..TimeSeries::default()
    }
}

/// A series of these labels, with samples as timestamps and values.
pub(crate) fn float_series(
    labels: &[(&str, &str)],
    samples: impl IntoIterator<Item = (i64, f64)>,
) -> TimeSeries {
    let sample = |(timestamp, value)| Sample { timestamp, value };
    series(labels, samples.into_iter().map(sample).collect(), Vec::new())
}

/// A development cluster. It ends with the test.
pub(crate) struct Cluster {
    dev: DevCluster,
    /// The directory of a temporary cluster, which is removed after its nodes have ended.
    _dir: Option<tempfile::TempDir>,
}

impl Cluster {
    /// Starts a cluster, and returns once every shard has a leader.
    pub(crate) fn start(dir: &Path, nodes: usize) -> Cluster {
        Cluster::start_with(dir, nodes, &[])
    }

    /// Like `start`, with settings as environment variables.
    pub(crate) fn start_with(dir: &Path, nodes: usize, settings: &[(&str, &str)]) -> Cluster {
        Cluster::start_by(quorate(), dir, nodes, settings)
    }

    /// Starts a cluster in a temporary directory, for a test that neither reads its files nor starts it again.
    pub(crate) fn temporary(nodes: usize, settings: &[(&str, &str)]) -> Cluster {
        let dir = tempfile::tempdir().unwrap();
        let Cluster { dev, .. } = Cluster::start_with(dir.path(), nodes, settings);
        Cluster { dev, _dir: Some(dir) }
    }

    /// Like `start_with`, but runs `program`. That is either a Quorate binary, as [`quorate`] returns, or a wrapper
    /// that passes further arguments to one.
    pub(crate) fn start_by(program: Command, dir: &Path, nodes: usize, settings: &[(&str, &str)]) -> Cluster {
        let dev = DevCluster::start(program, dir, nodes, |command| {
            // Tests count what they store, so the cluster must not add samples of its own.
            command
                .arg("--no-collector")
                .env("QUORATE_OWN_METRICS_INTERVAL", "0");
            command.envs(settings.iter().copied());
        });
        Cluster {
            dev: dev.unwrap(),
            _dir: None,
        }
    }

    pub(crate) fn nodes(&self) -> &[DevNode] {
        &self.dev.nodes
    }

    /// The HTTP address of a node.
    pub(crate) fn http(&self, node: usize) -> &str {
        &self.nodes()[node].http
    }

    /// The gRPC address of a node.
    pub(crate) fn grpc(&self, node: usize) -> &str {
        &self.nodes()[node].grpc
    }

    /// Returns a `quorate` command that connects to the first node. Its arguments are `line`, split at spaces.
    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = quorate();
        command
            .args(line.split(' '))
            .env("QUORATE_ENDPOINT", self.grpc(0));
        command
    }

    /// The output of a command line that must succeed.
    #[track_caller]
    pub(crate) fn run(&self, line: &str) -> String {
        commands::output(&mut self.command(line))
    }

    /// Sends a `prometheus.WriteRequest` by remote write 1.0. Returns the status and the body of the response.
    pub(crate) fn write(&self, node: usize, request: &impl prost::Message) -> (u16, String) {
        send(self.http(node), request)
    }

    /// Ends a node at once, as a crash would.
    pub(crate) fn kill(&self, node: usize) {
        process::kill_and_wait(&[self.nodes()[node].pid]).unwrap();
    }

    /// Flushes and ends all nodes.
    pub(crate) fn stop(mut self) {
        self.dev.supervisor.terminate(TIMEOUT).unwrap();
    }

    /// Reads from a node the one series that a selector matches. Returns its float samples as (timestamp, bits of the
    /// value), and its histograms.
    pub(crate) async fn read(&self, node: usize, selector: &str) -> (Vec<(i64, u64)>, Vec<Histogram>) {
        let url = format!("http://{}", self.grpc(node));
        let mut client = QueryClient::connect(url).await.unwrap();
        let request = ReadRequest {
            r#match: selector.into(),
            start_ms: 0,
            end_ms: i64::MAX,
            ..ReadRequest::default()
        };
        let mut messages = client.read(request).await.unwrap().into_inner();
        let mut numbers = Vec::new();
        let mut histograms = Vec::new();
        while let Some(message) = messages.message().await.unwrap() {
            for series in message.series {
                numbers.extend(series.timestamps.into_iter().zip(series.value_bits));
                histograms.extend(series.histograms);
            }
        }
        (numbers, histograms)
    }
}

/// Returns the output of `quorate storage verify` for a stopped node of the cluster in `dir`. Nodes are numbered from
/// 1.
pub(crate) fn verify(dir: &Path, node: u64) -> String {
    let data = dir.join(format!("node-{node}")).join("data");
    commands::output(quorate().args(["storage", "verify"]).arg(data))
}

/// Debian's Prometheus. It ends with the test.
pub(crate) struct Prometheus {
    _process: Process,
    /// `host:port`.
    pub(crate) address: String,
}

impl Prometheus {
    /// Starts Prometheus on a free port, and returns when it is ready.
    pub(crate) fn start(dir: &Path, config: &str, flags: &[&str]) -> Prometheus {
        std::fs::create_dir_all(dir).unwrap();
        let file = dir.join("prometheus.yml");
        std::fs::write(&file, config).unwrap();
        let mut command = Command::new("prometheus");
        let address = free_address();
        command
            .arg(format!("--config.file={}", file.display()))
            .arg(format!("--storage.tsdb.path={}", dir.join("data").display()))
            .arg(format!("--web.listen-address={address}"))
            .args(flags);
        let mut process = Process::spawn("Prometheus", command, &dir.join("log")).unwrap();
        let ready = process.await_that("its readiness", TIMEOUT, || {
            let status = agent().get(format!("http://{address}/-/ready")).call()?.status();
            // A Prometheus that requires passwords responds with 401, which also counts as ready.
            anyhow::ensure!(status == 200 || status == 401, "{status}");
            Ok(())
        });
        ready.unwrap();
        Prometheus {
            _process: process,
            address,
        }
    }
}

/// Whether two responses are equal. Numbers in strings may differ in their last bits, because servers add up sums in
/// different orders.
pub(crate) fn alike(one: &serde_json::Value, other: &serde_json::Value) -> bool {
    use serde_json::Value::{Array, Object, String};
    match (one, other) {
        (Array(one), Array(other)) => {
            one.len() == other.len() && one.iter().zip(other).all(|(a, b)| alike(a, b))
        }
        (Object(one), Object(other)) => {
            one.len() == other.len()
                && one
                    .iter()
                    .all(|(key, value)| other.get(key).is_some_and(|theirs| alike(value, theirs)))
        }
        (String(one), String(other)) if one != other => {
            let numbers = (one.parse::<f64>(), other.parse::<f64>());
            matches!(numbers, (Ok(a), Ok(b)) if (a - b).abs() <= 1e-12 * a.abs().max(b.abs()))
        }
        _ => one == other,
    }
}
