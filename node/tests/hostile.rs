//! Hostile requests. Each is either answered at once with an error that says why, or is stopped, and other requests are
//! served meanwhile. The duration of each request is printed, but no assertion depends on it.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crate::support::{Cluster, agent, float_series, get, now_ms, own_metric, say, store, wait_until};

const SERIES: usize = 2_000;
const SAMPLES: i64 = 200;
/// The limits on what one query may hold. The stored data exceeds them.
const LIMITS: [(&str, &str); 2] = [
    ("QUORATE_READ_MAX_SAMPLES", "300000"),
    ("QUORATE_READ_MAX_MEMORY_BYTES_PER_QUERY", "64MiB"),
];
/// How much the node's memory may grow. This allows for two queries, and for memory that the allocator keeps.
const MEMORY_SLACK_BYTES: f64 = 256e6;

/// A cluster with many series.
fn filled(dir: &Path) -> Cluster {
    let cluster = Cluster::start_with(dir, 1, &LIMITS);
    let first_ms = now_ms() - SAMPLES * 15_000;
    let one = |number: usize| {
        let number = number.to_string();
        let samples = (0..SAMPLES).map(|step| (first_ms + step * 15_000, (step * 37 % 101) as f64));
        float_series(&[("__name__", "load"), ("instance", &number)], samples)
    };
    for start in (0..SERIES).step_by(200) {
        store(cluster.http(0), (start..start + 200).map(one).collect());
    }
    cluster
}

/// A request that must be refused, with the expected status, type of error, and a part of the error's text.
struct Attack {
    name: &'static str,
    path: &'static str,
    parameters: Vec<(&'static str, String)>,
    status: u16,
    kind: &'static str,
    says: &'static str,
}

fn query(name: &'static str, query: String, refusal: (u16, &'static str, &'static str)) -> Attack {
    Attack {
        name,
        path: "/api/v1/query",
        parameters: vec![("query", query)],
        status: refusal.0,
        kind: refusal.1,
        says: refusal.2,
    }
}

fn attacks() -> Vec<Attack> {
    let megabyte = 1_000_000;
    let bad = |says| (400, "bad_data", says);
    let limit = |says| (422, "execution", says);
    let range = |name, start: &str, end: &str, step: &str, says| Attack {
        name,
        path: "/api/v1/query_range",
        parameters: vec![
            ("query", "load".into()),
            ("start", start.into()),
            ("end", end.into()),
            ("step", step.into()),
        ],
        status: 400,
        kind: "bad_data",
        says,
    };
    let matching = |name, path, selector: String| Attack {
        name,
        path,
        parameters: vec![("match[]", selector)],
        status: 400,
        kind: "bad_data",
        says: "bytes",
    };
    let long_regex = format!("load{{instance=~\"{}\"}}", "a|".repeat(3 * megabyte / 2));
    // The regex begins with `(ab)*`, so that it isn't a plain list of alternatives. Such a list would have a higher
    // limit.
    let regex = format!("load{{instance=~\"(ab)*{}\"}}", "a|".repeat(100_000));
    // Each of these regular expressions takes megabytes when it is compiled.
    let heavy_regexes = format!("{{{}}}", "a=~\"((\\\\pL{10}){9})*\",".repeat(10_000));
    vec![
        query("a query of 1 MB", "1+".repeat(megabyte / 2) + "1", bad("bytes")),
        query(
            "100,000 parentheses",
            "(".repeat(100_000) + "1",
            bad("parse error"),
        ),
        query(
            "100,000 closed parentheses",
            "(".repeat(100_000) + "1" + &")".repeat(100_000),
            bad("parse error"),
        ),
        query(
            "a sum of 60 kB",
            "a+".repeat(30_000) + "a",
            limit("nested too deeply"),
        ),
        query("100,000 signs", "-".repeat(100_000) + "1", bad("parse error")),
        query("a regular expression of 3 MB", long_regex.clone(), bad("bytes")),
        query("a regular expression of 200 kB", regex.clone(), bad("bytes")),
        query(
            "10,000 regular expressions",
            heavy_regexes,
            bad("bytes of memory allowed"),
        ),
        matching("a selector of 3 MB", "/api/v1/series", long_regex),
        matching("a selector of 200 kB", "/api/v1/labels", regex),
        range(
            "2^60 steps",
            "0",
            "1152921504606846",
            "0.001",
            "exceeded maximum resolution of 11,000 points",
        ),
        range(
            "all the time there is",
            "-292273086-05-16T16:47:06Z",
            "292277025-08-18T07:12:54.999999999Z",
            "1ms",
            "exceeded maximum resolution of 11,000 points",
        ),
        query(
            "a subquery of many steps",
            "sum_over_time(vector(1)[36500d:1ms])".into(),
            limit("too many steps"),
        ),
        query(
            "everything",
            "{__name__=~\".+\"}[1d]".into(),
            limit("too many samples"),
        ),
    ]
}

/// Sends the request, checks that the response is the expected error, and returns how long the request took.
fn attempt(address: &str, attack: &Attack) -> Duration {
    let started = Instant::now();
    let url = format!("http://{address}{}", attack.path);
    let pairs = attack
        .parameters
        .iter()
        .map(|(name, value)| (*name, value.as_str()));
    let mut response = agent().post(url).send_form(pairs).unwrap();
    let took = started.elapsed();
    let text = response.body_mut().read_to_string().unwrap();
    let shown: String = text.chars().take(300).collect();
    assert!(
        text.len() < 4_096,
        "{}: an error of {} bytes: {shown}",
        attack.name,
        text.len()
    );
    let answer: serde_json::Value = serde_json::from_str(&text).unwrap();
    assert_eq!(response.status(), attack.status, "{}: {shown}", attack.name);
    assert_eq!(answer["status"], "error", "{}: {shown}", attack.name);
    assert_eq!(answer["errorType"], attack.kind, "{}: {shown}", attack.name);
    let error = answer["error"].as_str().unwrap();
    assert!(error.contains(attack.says), "{}: {shown}", attack.name);
    took
}

/// Sends a path that is longer than the head of a request may be, and returns how long the refusal took.
fn attempt_long_path(address: &str) -> Duration {
    let started = Instant::now();
    let mut client = TcpStream::connect(address).unwrap();
    let path = "/federate?match[]=".to_owned() + &"a".repeat(2_000_000);
    // Ignore an error, because the node may respond and close the connection before everything is sent.
    let _sent = write!(client, "GET {path} HTTP/1.1\r\nHost: {address}\r\n\r\n");
    let mut answer = [0; 12];
    client.read_exact(&mut answer).unwrap();
    assert_eq!(&answer, b"HTTP/1.1 431");
    started.elapsed()
}

#[test]
fn neither_hostile_requests_nor_abandoned_queries_hurt_a_node() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = filled(dir.path());
    // This step is the first, because it measures how much the memory of a new node grows.
    hostile_requests_are_refused_and_others_are_served(cluster.http(0));
    a_client_that_hangs_up_stops_its_query(cluster.http(0));
}

fn hostile_requests_are_refused_and_others_are_served(address: &str) {
    let memory = || own_metric(address, "process_resident_memory_bytes");
    let before = memory();
    let done = AtomicBool::new(false);
    let (answers, slowest, most) = std::thread::scope(|scope| {
        let neighbour = scope.spawn(|| {
            let mut answers = 0;
            let mut slowest = Duration::ZERO;
            let mut most = 0.0f64;
            while !done.load(Ordering::Relaxed) {
                let started = Instant::now();
                let (status, text) = get(address, "/api/v1/query", &[("query", "count(load)")]);
                assert_eq!(status, 200, "{text}");
                slowest = slowest.max(started.elapsed());
                most = most.max(memory());
                answers += 1;
            }
            (answers, slowest, most)
        });
        let attacking = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            for attack in attacks() {
                let took = attempt(address, &attack);
                say(format_args!("hostile: {}: refused in {took:?}", attack.name));
            }
            let took = attempt_long_path(address);
            say(format_args!("hostile: a path of 2 MB: refused in {took:?}"));
        }));
        done.store(true, Ordering::Relaxed);
        let served = neighbour.join().unwrap();
        if let Err(panic) = attacking {
            std::panic::resume_unwind(panic);
        }
        served
    });
    let grown = (most - before) / 1e6;
    say(format_args!(
        "hostile: {answers} other queries meanwhile, the slowest in {slowest:?}; memory grew by {grown:.0} MB"
    ));
    assert!(answers > 0);
    assert!(most - before < MEMORY_SLACK_BYTES, "memory grew by {grown:.0} MB");
}

fn a_client_that_hangs_up_stops_its_query(address: &str) {
    let running = || own_metric(address, "quorate_queries_running");
    let canceled = || own_metric(address, "quorate_queries_total{outcome=\"canceled\"}");
    assert_eq!((running(), canceled()), (0.0, 0.0));

    // Each of 2,000 series sorts its windows 10,000 times, for each of twenty quantiles.
    let end = now_ms() / 1_000;
    let start = now_ms() / 1_000 - 2_500;
    let quantile = |n| format!("sum(quantile_over_time(0.{n:02},load[40m]))");
    let query = (1..=20).map(quantile).collect::<Vec<_>>().join("%2B");
    let target = format!("/api/v1/query_range?query={query}&start={start}&end={end}&step=0.25");
    let mut client = TcpStream::connect(address).unwrap();
    write!(client, "GET {target} HTTP/1.1\r\nHost: {address}\r\n\r\n").unwrap();
    wait_until("the query's start", || running() == 1.0);
    let (status, _) = get(address, "/api/v1/query", &[("query", "count(load)")]);
    assert_eq!(status, 200, "others are served");
    drop(client);
    let left = Instant::now();
    wait_until("the query's end", || running() == 0.0);
    say(format_args!(
        "hostile: a query ended {:?} after its client",
        left.elapsed()
    ));
    assert_eq!(canceled(), 1.0);
}
