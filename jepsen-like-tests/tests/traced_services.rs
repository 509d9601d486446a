//! The services of `examples/traces` run behind Traefik and export to three nodes, two of which are killed in turn. Every
//! request has to have a whole trace on every node, and has to count once in the metrics from spans.

use std::collections::BTreeMap;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use parking_lot::Mutex;
use quorate_jepsen_like_tests::http::Http;
use quorate_jepsen_like_tests::process::{self, Process};
use quorate_jepsen_like_tests::report::say;
use quorate_jepsen_like_tests::server::{Server, start_all};
use quorate_jepsen_like_tests::test_programs::checkout;
use quorate_jepsen_like_tests::{ports, turn, wait};
use serde_json::Value;

/// The deadline of each step.
const LIMIT: Duration = Duration::from_secs(60);
/// The pause between requests. The SDKs queue 2,048 spans, which lasts for 100 seconds at this rate.
const PACE: Duration = Duration::from_millis(100);
/// The minimum number of requests in each phase. Sending them takes ten times as long as the SDKs' export interval.
const REQUESTS: usize = 10;
/// OTLP's numbers for the kinds of spans.
const INTERNAL: u64 = 1;
const SERVER: u64 = 2;
const CLIENT: u64 = 3;
/// The service and the kind of each span of a request. Each span is the parent of the next.
const CHAIN: [(&str, u64); 6] = [
    ("traefik", SERVER),
    ("traefik", CLIENT),
    ("shop", SERVER),
    ("shop", CLIENT),
    ("stock", SERVER),
    ("stock", INTERNAL),
];

#[test]
#[ignore = "needs programs from conda-forge: make test-conda"]
fn conda_every_request_has_a_whole_trace_though_nodes_are_killed() -> Result<()> {
    let _turn = turn::take()?;
    let directory = tempfile::tempdir()?;
    let mut servers = Server::cluster(3, directory.path())?;
    for server in &mut servers {
        server.settings = vec![("traces.metrics_interval".into(), "1s".into())];
    }
    play(&servers, directory.path()).inspect_err(|_| {
        let nodes = servers.iter().map(|server| server.log.clone());
        let services = ["traefik", "shop", "stock"].map(|name| log_of(directory.path(), name));
        for log in nodes.chain(services) {
            eprintln!("--- {}\n{}", log.display(), process::tail(&log));
        }
    })
}

fn play(servers: &[Server], directory: &Path) -> Result<()> {
    let mut nodes = start_all(servers, LIMIT)?;
    // Traefik drops its spans if it can't connect, so it exports to the first node, which is never killed.
    let (services, front) = start_examples(directory, &servers[0], &servers[1])?;
    let traffic = Traffic::default();
    std::thread::scope(|scope| {
        let sender = scope.spawn(|| traffic.send(&front));
        let outcome = kill_in_turn(servers, &mut nodes, &traffic);
        traffic.is_over.store(true, Ordering::Relaxed);
        sender.join().unwrap().and(outcome)
    })?;

    let ids = traffic.trace_ids.into_inner();
    for server in servers {
        await_traces(server, &ids)?;
    }
    let shop_log = std::fs::read_to_string(log_of(directory, "shop"))?;
    ensure!(shop_log.contains("retrying"), "the shop never repeated an export");
    for mut service in services {
        service.terminate(LIMIT)?;
    }
    for server in servers {
        await_metrics(server, ids.len())?;
        check_search(server, &ids)?;
    }
    say(format_args!("traced services: {} whole traces", ids.len()));
    Ok(())
}

fn kill_in_turn(servers: &[Server], nodes: &mut [Process], traffic: &Traffic) -> Result<()> {
    await_traces(&servers[0], &traffic.await_more()?)?;

    // No exporter points at the third node. Spans are stored and found without it.
    nodes[2].kill()?;
    await_traces(&servers[0], &traffic.await_more()?)?;
    nodes[2] = start_all(&servers[2..], LIMIT)?.remove(0);

    // Both SDKs export to the second node, and retry their exports until it is back.
    nodes[1].kill()?;
    traffic.await_more()?;
    nodes[1] = start_all(&servers[1..2], LIMIT)?.remove(0);
    traffic.await_more().map(drop)
}

#[derive(Default)]
struct Traffic {
    /// The trace id of each request that was answered.
    trace_ids: Mutex<Vec<String>>,
    is_over: AtomicBool,
}

impl Traffic {
    fn send(&self, front: &Http) -> Result<()> {
        while !self.is_over.load(Ordering::Relaxed) {
            let response = get_json(front, "/items/tea")?;
            ensure!(response["available"] == true, "{response}");
            let id = response["trace_id"].as_str().context("no trace id")?;
            self.trace_ids.lock().push(id.to_owned());
            std::thread::sleep(PACE);
        }
        Ok(())
    }

    /// Waits for further requests, and returns their trace ids.
    fn await_more(&self) -> Result<Vec<String>> {
        let before = self.trace_ids.lock().len();
        wait::until("further requests", LIMIT, || {
            let ids = self.trace_ids.lock();
            ensure!(ids.len() >= before + REQUESTS, "{} were sent", ids.len() - before);
            Ok(ids[before..].to_vec())
        })
    }
}

fn example(file: &str) -> PathBuf {
    checkout().join("examples/traces").join(file)
}

fn log_of(directory: &Path, service: &str) -> PathBuf {
    directory.join(format!("{service}.log"))
}

/// Starts Traefik and the two example services. Returns their processes, and an HTTP client for Traefik.
fn start_examples(directory: &Path, of_proxy: &Server, of_sdks: &Server) -> Result<([Process; 3], Http)> {
    let front = ports::free()?;
    let shop = ports::free()?;
    let stock = ports::free()?;
    let local = |port: u16| format!("127.0.0.1:{port}");
    let start = |name: &str, mut command: Command| {
        command
            .env("OTEL_SERVICE_NAME", name)
            .env("OTEL_BSP_SCHEDULE_DELAY", "100")
            .env("no_proxy", "127.0.0.1");
        Process::spawn(name, command, &log_of(directory, name))
    };

    let mut node = Command::new("node");
    node.arg("--require")
        .args(["javascript/tracing.cjs", "javascript/main.cjs"].map(example));
    node.env("PORT", stock.to_string());
    node.env("OTEL_EXPORTER_OTLP_ENDPOINT", format!("http://{}", of_sdks.http));
    node.env("OTEL_EXPORTER_OTLP_TIMEOUT", "30000");

    let packages = std::env::var_os("QUORATE_TEST_PYTHONPATH");
    let mut python = Command::new("python3");
    python.arg(example("python/main.py"));
    python.env(
        "PYTHONPATH",
        packages.context("QUORATE_TEST_PYTHONPATH is not set; run `make test-conda`")?,
    );
    python
        .env("PORT", shop.to_string())
        .env("STOCK_URL", format!("http://{}", local(stock)));
    python.env("OTEL_EXPORTER_OTLP_ENDPOINT", format!("http://{}", of_sdks.grpc));
    // Python's SDK reads this timeout in seconds.
    python.env("OTEL_EXPORTER_OTLP_TIMEOUT", "30");

    let routes = [("127.0.0.1:8081", local(shop)), ("127.0.0.1:8082", local(stock))];
    let routes = copy_config("routes.yaml", directory, &routes)?;
    let config = [
        ("127.0.0.1:8080", local(front)),
        ("127.0.0.1:7400", of_proxy.http.clone()),
        ("routes.yaml", routes.display().to_string()),
    ];
    let mut traefik = Command::new("traefik");
    traefik
        .arg("--configfile")
        .arg(copy_config("traefik.yaml", directory, &config)?);

    let mut services = [
        start("traefik", traefik)?,
        start("shop", python)?,
        start("stock", node)?,
    ];
    for (service, port) in services.iter_mut().zip([front, shop, stock]) {
        wait::until(format_args!("port {port} to open"), LIMIT, || {
            if let Err(ended) = service.check_running() {
                return Ok(Err(ended));
            }
            TcpStream::connect(local(port))?;
            Ok(Ok(()))
        })??;
    }
    // Traefik listens before it has read its routes, so wait until a route works. This request doesn't reach the shop,
    // so it doesn't affect the counts.
    let front = Http::new(&local(front), LIMIT);
    wait::until("Traefik's routes", LIMIT, || get_json(&front, "/stock/tea"))?;
    Ok((services, front))
}

/// Copies a Traefik configuration file and replaces its addresses. The copy is needed because Traefik can't combine a
/// configuration file with flags or environment variables.
fn copy_config(name: &str, directory: &Path, replacements: &[(&str, String)]) -> Result<PathBuf> {
    let mut text = std::fs::read_to_string(example("traefik").join(name))?;
    for (old, new) in replacements {
        ensure!(text.contains(old), "{name} has no {old}");
        text = text.replace(old, new);
    }
    let copy = directory.join(name);
    std::fs::write(&copy, text)?;
    Ok(copy)
}

fn get_json(http: &Http, path: &str) -> Result<Value> {
    let response = http.get(path)?;
    ensure!(
        response.status == 200,
        "{path}: {} {}",
        response.status,
        response.text()
    );
    Ok(serde_json::from_slice(&response.body)?)
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn await_traces(server: &Server, ids: &[String]) -> Result<()> {
    let http = Http::new(&server.http, LIMIT);
    ids.iter().try_for_each(|id| {
        wait::until(format_args!("trace {id} on node {}", server.id), LIMIT, || {
            check_chain(&get_json(&http, &format!("/jaeger/api/v3/traces/{id}"))?["result"])
        })
    })
}

/// Checks that a trace in OTLP's JSON consists of exactly the spans of [`CHAIN`].
fn check_chain(trace: &Value) -> Result<()> {
    let mut by_parent = BTreeMap::new();
    for resource in list(&trace["resourceSpans"]) {
        let mut attributes = list(&resource["resource"]["attributes"]).iter();
        let service = attributes.find(|attribute| attribute["key"] == "service.name");
        let service = &service.context("no service.name")?["value"]["stringValue"];
        for span in list(&resource["scopeSpans"])
            .iter()
            .flat_map(|scope| list(&scope["spans"]))
        {
            let parent = span["parentSpanId"].as_str().unwrap_or("");
            ensure!(
                by_parent.insert(parent, (service, span)).is_none(),
                "two spans have the parent {parent:?}"
            );
        }
    }
    let mut parent = "";
    for (service, kind) in CHAIN {
        let child = by_parent.remove(parent);
        let (its_service, span) = child.with_context(|| format!("no span of {service} of kind {kind}"))?;
        ensure!(
            its_service == service && span["kind"] == kind,
            "expected {service} and kind {kind}, found {its_service}: {span}"
        );
        parent = span["spanId"].as_str().context("no span id")?;
    }
    ensure!(by_parent.is_empty(), "further spans: {by_parent:?}");
    Ok(())
}

fn await_metrics(server: &Server, requests: usize) -> Result<()> {
    let http = Http::new(&server.http, LIMIT);
    let series = [
        r#"traces_spanmetrics_calls_total{service="shop",span_kind="SPAN_KIND_SERVER",span_name="GET /items/<item>"}"#,
        r#"traces_service_graph_request_total{client="traefik",server="shop"}"#,
        r#"traces_service_graph_request_total{client="shop",server="stock"}"#,
    ];
    series.into_iter().try_for_each(|query| {
        wait::until(
            format_args!("{query} to be {requests} on node {}", server.id),
            LIMIT,
            || {
                let data = http.api("/api/v1/query", &[("query", query)])?;
                let values: Vec<_> = list(&data["result"])
                    .iter()
                    .map(|series| &series["value"][1])
                    .collect();
                ensure!(values == [requests.to_string().as_str()], "{data}");
                Ok(())
            },
        )
    })
}

/// Checks that a search finds the traces of all requests, by an attribute that the shop's own code sets.
fn check_search(server: &Server, ids: &[String]) -> Result<()> {
    let query = form_urlencoded::Serializer::new(String::new())
        .append_pair("q", r#"{ span.shop.item = "tea" }"#)
        .append_pair("limit", "2000")
        .finish();
    let found = get_json(
        &Http::new(&server.http, LIMIT),
        &format!("/tempo/api/search?{query}"),
    )?;
    // Tempo's API drops the leading zeros of an id, so the ids are padded.
    let found = list(&found["traces"])
        .iter()
        .filter_map(|trace| trace["traceID"].as_str());
    let mut found: Vec<String> = found.map(|id| format!("{id:0>32}")).collect();
    let mut expected = ids.to_vec();
    found.sort();
    expected.sort();
    ensure!(
        found == expected,
        "node {} finds {found:?}, not {expected:?}",
        server.id
    );
    Ok(())
}
