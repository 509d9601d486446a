//! Real agents and SDKs push to real nodes.

mod kafka;
mod kafka_brokers;
mod kafka_leaders;
mod kafka_lines;
mod large;
mod pushgateway;
mod script;
mod syslog;

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use crate::support::{Cluster, get, is_missing, now_ms, packages, post, wait_for, wait_until};
use rustix::process::{Pid, Signal, kill_process};

const COLLECTD: &str = "/usr/sbin/collectd";
const ZABBIX_AGENT: &str = "/usr/sbin/zabbix_agentd";
const RELAY: &str = "carbon-c-relay";
const SOCKETS: [&str; 6] = [
    "graphite",
    "graphite_pickle",
    "influx",
    "opentsdb",
    "statsd",
    "zabbix",
];

fn file(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

/// Starts a cluster that listens on the ports of all socket protocols.
fn start(dir: &Path, nodes: usize) -> Cluster {
    let keys = SOCKETS.map(|name| format!("QUORATE_SOCKETS_{}_LISTEN", name.to_uppercase()));
    let mut settings = vec![
        ("QUORATE_SOCKETS_STATSD_FLUSH_INTERVAL", "1s"),
        ("QUORATE_SOCKETS_ZABBIX_INTERVAL", "1s"),
        // The node retries the write of a request from collectd for this long. The timeout is generous, because
        // elections are slow on a busy machine.
        ("QUORATE_WRITE_REQUEST_TIMEOUT", "25s"),
    ];
    settings.extend(keys.iter().map(|key| (key.as_str(), "127.0.0.1:0")));
    Cluster::start_with(dir, nodes, &settings)
}

/// The ports of a node, by protocol.
fn ports(cluster: &Cluster, node: usize) -> BTreeMap<&'static str, u16> {
    let port = |address: &str| address.rsplit_once(':').unwrap().1.parse().unwrap();
    let mut ports = BTreeMap::from([
        ("http", port(cluster.http(node))),
        ("grpc", port(cluster.grpc(node))),
    ]);
    for name in SOCKETS {
        let start = format!("quorate_socket_listeners{{protocol=\"{name}\",address=\"");
        let look = || {
            get(cluster.http(node), "/metrics", &[])
                .1
                .split_once(&start)?
                .1
                .split('"')
                .next()
                .map(port)
        };
        ports.insert(name, wait_for(name, look));
    }
    ports
}

/// Waits until the value of a query's only series is at least `min`, and returns that value.
fn value(address: &str, query: &str, min: f64) -> f64 {
    wait_for(&format!("{query} >= {min}"), || {
        let time = (now_ms() / 1_000 + 10).to_string();
        let (_, answer) = get(
            address,
            "/api/v1/query",
            &[("query", &format!("scalar({query})")), ("time", &time)],
        );
        let answer: serde_json::Value = answer.parse().unwrap();
        assert_ne!(answer["errorType"], "bad_data", "{answer}");
        answer["data"]["result"][1]
            .as_str()?
            .parse()
            .ok()
            .filter(|value| *value >= min)
    })
}

fn assert_nothing_refused(address: &str) {
    let (_, metrics) = get(address, "/metrics", &[]);
    let refused = metrics
        .lines()
        .find(|line| line.starts_with("quorate_rejected_samples_total{"));
    assert_eq!(refused, None);
}

/// Checks ACK-2, ACK-4 and STO-21 for the other protocols.
#[test]
fn nothing_is_lost_or_counted_twice_when_a_node_is_killed() {
    let (Some(python), Some(javascript)) = (
        packages::python("push/requirements.txt"),
        packages::javascript(&file("tests/push")),
    ) else {
        return;
    };
    if is_missing("clients that push", &["zabbix_sender", RELAY]) {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let cluster = start(dir.path(), 3);
    let socket = dir.path().join("relay");
    let routes = format!(
        "listen type linemode {} proto unix; cluster all forward 127.0.0.1:{}; match ^relayed send to all;\n",
        socket.display(),
        ports(&cluster, 1)["graphite"]
    );
    let _relay = Agent::start([RELAY, "-T30000", "-f"], &dir.path().join("relay.conf"), &routes);
    wait_for("the relay", || UnixStream::connect(&socket).ok());
    let mut senders = Command::new("python3")
        .arg("-B")
        .arg(file("tests/push/senders.py"))
        .arg(serde_json::to_string(&[0, 1, 2].map(|node| ports(&cluster, node))).unwrap())
        .arg(socket)
        .env("NODE_PATH", javascript.join("node_modules"))
        .env("PYTHONPATH", python)
        .env("no_proxy", "127.0.0.1")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut said = BufReader::new(senders.stdout.take().unwrap()).lines();
    said.next();
    cluster.kill(0);
    // `wait` closes the senders' input, which makes them finish.
    assert!(senders.wait().unwrap().success());
    let rounds: BTreeMap<String, f64> = serde_json::from_str(&said.next().unwrap().unwrap()).unwrap();
    for node in [1, 2] {
        for (sender, query) in [
            ("cumulative", "count_over_time(cumulative_total[1h])"),
            ("cumulative", "histogram_count(cumulative_native)"),
            ("cumulative", r#"cumulative_classic_bucket{le="10"}"#),
            ("delta", "delta_total"),
            ("delta", "histogram_count(delta_native)"),
            ("delta", r#"delta_classic_bucket{le="10"}"#),
            ("influx_1", r#"sum_over_time(influx_1{db="d",a="b, c"}[1h])"#),
            ("influx_2", "sum_over_time(influx_2[1h])"),
            ("datadog", "last_over_time(datadog_total[1h])"),
            (
                "telegraf_1",
                r#"sum_over_time(telegraf_1_sent{db="telegraf",path="/mnt/a b"}[1h])"#,
            ),
            ("telegraf_2", "sum_over_time(telegraf_2_sent[1h])"),
            ("fluentd", "sum(sum_over_time(fluentd_sent[1h])) / 2"),
            ("logstash", r#"sum_over_time(logstash_sent{host_name="h"}[1h])"#),
            ("collector", "sum(last_over_time(collector_sent_total[1h])) / 2"),
            (
                "datadog_agent",
                r#"last_over_time({"agent.sent_total",host="h",env="a"}[1h])"#,
            ),
            ("zabbix", r#"sum_over_time(zabbix{host="h",params="a,b"}[1h])"#),
        ] {
            assert_eq!(value(cluster.http(node), query, 0.0), rounds[sender], "{query}");
        }
        let sent = rounds["unacknowledged"];
        for query in [
            "sum_over_time(opentsdb[1h])",
            "sum_over_time(pickle[1h])",
            "sum_over_time(relayed[1h])",
            r#"hot_shots_total{a="b"}"#,
            "statsd_total / 2",
            "histogram_sum(statsd_wait) / 303",
        ] {
            assert_eq!(value(cluster.http(node), query, sent), sent, "{query}");
        }
        assert_nothing_refused(cluster.http(node));
    }
}

#[test]
fn further_addresses_serve_the_same_to_the_same_people() {
    let dir = tempfile::tempdir().unwrap();
    let settings = [
        ("QUORATE_GRPC_ALSO_LISTEN", "127.0.0.1:0"),
        ("QUORATE_HTTP_ALSO_LISTEN", "127.0.0.1:0,127.0.0.2:0"),
        ("QUORATE_SOCKETS_OPENTSDB_LISTEN", "127.0.0.2:0"),
        ("QUORATE_LOG_FORMAT", "json"),
        ("QUORATE_LOG_LEVEL", "info"),
    ];
    let cluster = Cluster::start_with(dir.path(), 1, &settings);
    let [grpc, http, opentsdb] = ["grpc_also_listen", "http_also_listen", "opentsdb_listen"].map(|key| {
        wait_for(key, || {
            let log = std::fs::read_to_string(dir.path().join("node-1/log")).unwrap();
            let (_, rest) = log.split_once(&format!(r#"{key}","address":""#))?;
            Some(rest.split_once('"')?.0.to_owned())
        })
    });
    let first_ms = now_ms();
    let put = |address: &str, ms: i64| {
        let point = format!(r#"{{"metric":"a","timestamp":{},"value":1}}"#, first_ms + ms);
        post(address, "/api/put", &[], point).0
    };
    writeln!(
        std::net::TcpStream::connect(&opentsdb).unwrap(),
        "put a {first_ms} 1"
    )
    .unwrap();
    value(&http, "a", 1.0);
    assert_eq!([put(&http, 1), put(&opentsdb, 2)], [204; 2]);
    assert_eq!(value(cluster.http(0), "sum_over_time(a[1h])", 0.0), 3.0);
    cluster.run(&format!(
        "access token create ann --role admin@* --endpoint {grpc}"
    ));
    wait_until("the token", || put(cluster.http(0), 0) == 401);
    assert_eq!([put(&http, 3), put(&opentsdb, 3)], [401; 2]);
}

/// A program that ends with the test, or by itself if the test is killed.
struct Agent(Child);

impl Agent {
    fn start(command: [&str; 3], file: &Path, config: &str) -> Agent {
        std::fs::write(file, config).unwrap();
        let mut timeout = Command::new("timeout");
        timeout.args(["--kill-after=5", "300"]).args(command).arg(file);
        Agent(timeout.env("no_proxy", "127.0.0.1").spawn().unwrap())
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        let _ = kill_process(Pid::from_child(&self.0), Signal::TERM);
        let _ = self.0.wait();
    }
}

#[test]
#[ignore = "long: make test-long"]
fn collectd_and_the_agent_of_zabbix_go_on_when_a_node_is_killed() {
    if is_missing("agents that push", &[COLLECTD, ZABBIX_AGENT]) {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let cluster = start(&dir.path().join("cluster"), 3);
    let ports = ports(&cluster, 1);
    let filled = |config: &str| {
        let config = config.replace("$dir", dir.path().to_str().unwrap());
        ports.iter().fold(config, |config, (name, port)| {
            config.replace(&format!("${name}"), &port.to_string())
        })
    };
    let _agents = [
        Agent::start(
            [COLLECTD, "-f", "-C"],
            &dir.path().join("collectd.conf"),
            &filled(include_str!("collectd.conf")),
        ),
        Agent::start(
            [ZABBIX_AGENT, "-f", "-c"],
            &dir.path().join("zabbix.conf"),
            &filled(include_str!("zabbix.conf")),
        ),
    ];
    let by_http = ["json", "putval"]
        .map(|format| format!(r#"collectd_memory{{instance="h",memory="free",format="{format}"}}"#));
    let queries = [
        &by_http[0],
        &by_http[1],
        r#"collectd_load_midterm{format="putval"}"#,
        r#"{"h.memory.memory-free"}"#,
        r#"{"memory.free.memory",fqdn="h"}"#,
        r#"memory_value{host="h",type_instance="free"}"#,
        r#"{"agent.ping",host="h"}"#,
        r#"{"vm.memory.size",host="h",params="pavailable"}"#,
    ];
    for query in queries {
        value(cluster.http(2), query, 0.0);
    }
    cluster.kill(0);
    let until_s = (now_ms() / 1_000 + 2) as f64;
    for query in queries {
        value(cluster.http(2), &format!("timestamp({query})"), until_s + 1.0);
    }
    // collectd has also written its readings to files, one for each day. Compare the stored samples with these files.
    let files = std::fs::read_dir(dir.path().join("h/memory"))
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let free = files.filter(|path| path.to_str().unwrap().contains("memory-free"));
    let rows: String = free.map(|path| std::fs::read_to_string(path).unwrap()).collect();
    let mut read: Vec<_> = rows
        .lines()
        .filter_map(|row| row.split_once(','))
        .filter(|(time, _)| time.parse().is_ok_and(|s: f64| s <= until_s))
        .collect();
    // On a busy machine, collectd can read twice within a millisecond. Only the first value at a timestamp is stored,
    // so drop the others.
    read.dedup_by_key(|(time, _)| *time);
    let sum: f64 = read.iter().map(|(_, bytes)| bytes.parse::<f64>().unwrap()).sum();
    for series in &by_http {
        assert_eq!(
            value(
                cluster.http(2),
                &format!("sum_over_time({series}[1h] @ {until_s})"),
                0.0
            ),
            sum,
            "{series}"
        );
    }
}

#[test]
fn the_examples_run() {
    let project = file("../examples/javascript");
    let (Some(python), Some(javascript)) = (
        packages::python("push/requirements.txt"),
        packages::javascript(&project),
    ) else {
        return;
    };
    let cluster = Cluster::temporary(1, &[]);
    // Copy the script to the installed packages, because Node.js looks for packages beside the script.
    std::fs::copy(project.join("main.mjs"), javascript.join("main.mjs")).unwrap();
    for (job, program, script) in [
        ("python-shop", "python3", file("../examples/python/main.py")),
        ("javascript-shop", "node", javascript.join("main.mjs")),
    ] {
        let mut example = Command::new(program);
        example.arg(script).arg(format!("http://{}", cluster.http(0)));
        assert!(
            example
                .env("PYTHONPATH", &python)
                .env("no_proxy", "127.0.0.1")
                .status()
                .unwrap()
                .success()
        );
        let value = |query: String| value(cluster.http(0), &query, 0.0);
        assert_eq!(
            value(format!(r#"orders_total{{job="{job}",payment_method="card"}}"#)),
            3.0
        );
        let median = value(format!(
            r#"histogram_quantile(0.5, checkout_duration_seconds{{job="{job}"}})"#
        ));
        assert!((0.48..=0.5).contains(&median), "{job}: {median}");
    }
    assert_nothing_refused(cluster.http(0));
}
