//! Nodes read what librdkafka has written to its mock brokers.

use std::ops::Range;

use serde_json::json;

use super::script::{SMALL_REQUESTS, Script, pad_series};
use super::value;
use crate::support::commands::{output, succeeded};
use crate::support::{
    Cluster, float_series, is_missing, now_ms, own_metric, own_series, quorate, remote_write_body, wait_for,
    wait_until,
};

/// The partitions of the topic `influx`, each with a different compression.
const PARTITIONS: usize = 5;
const ALL_TOPICS: (&str, &str) = (
    "QUORATE_KAFKA_TOPICS",
    "influx=influx,otlp=otlp_json,remote=remote_write",
);
/// Each of these queries counts the messages that one partition has got from `send`.
const COUNTS: [&str; 4] = [
    "min(sum_over_time(line_value[1h]))",
    "max(sum_over_time(line_value[1h]))",
    "sum_over_time(remote[1h])",
    "delta_total",
];

fn limit_rate(cluster: &Cluster, node: usize, samples: u32) {
    let line = format!(
        "cluster limits set max_samples_per_second={samples} --endpoint {}",
        cluster.grpc(node)
    );
    wait_for("a leader of the meta group", || {
        succeeded(quorate().args(line.split(' ')))
    });
}

/// Sends a sample of value 1, or a delta of 1, to every partition at each of these times, and one unreadable message.
/// The Influx lines have no timestamp, so they get the time of their message.
fn send(brokers: &mut Script, times_ms: Range<i64>) {
    let mut send = |topic, partition, message: &dyn Fn(i64) -> Vec<u8>| {
        let mut messages: Vec<_> = times_ms.clone().map(|ms| (ms, message(ms))).collect();
        messages.insert(1, (times_ms.start, b"\xffpoison".into()));
        brokers.ask(&json!(["send", topic, partition, messages]));
    };
    for partition in 0..PARTITIONS {
        send("influx", partition, &|_| {
            format!("line,partition={partition} value=1").into()
        });
    }
    send("remote", 0, &|timestamp| {
        remote_write_body(vec![float_series(&[("__name__", "remote")], [(timestamp, 1.0)])])
    });
    send("otlp", 0, &|ms| {
        let sum = json!({"aggregationTemporality": 1, "isMonotonic": true, "dataPoints": [{"timeUnixNano": ms * 1_000_000, "asInt": 1}]});
        json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": [{"name": "delta", "sum": sum}]}]}]})
            .to_string()
            .into()
    });
}

#[test]
fn spans_are_stored_and_an_invalid_message_is_skipped() {
    let dir = tempfile::tempdir().unwrap();
    let Some((mut brokers, addresses)) = Script::start("brokers.py", &["", ""]) else {
        return;
    };
    let settings = [
        ("QUORATE_KAFKA_BROKERS", &*addresses),
        ("QUORATE_KAFKA_TOPICS", "otlp=otlp_spans_json"),
        ("QUORATE_TRACES_METRICS_INTERVAL", "1s"),
    ];
    let cluster = Cluster::start_with(dir.path(), 1, &settings);
    let message = |trace| (now_ms(), crate::traces::body(trace..trace + 1, 10).into_bytes());
    let mut messages: Vec<_> = (1..=100).map(message).collect();
    messages.insert(1, (now_ms(), b"\xffpoison".into()));
    brokers.ask(&json!(["send", "otlp", 0, messages]));
    assert_eq!(
        value(cluster.http(0), "sum(traces_spanmetrics_calls_total)", 300.0),
        300.0
    );
    wait_until("the end of the partition", || {
        own_series(cluster.http(0), "quorate_kafka_lag_messages") == [0.0]
    });
}

/// Checks KFK-1.
#[test]
fn every_message_is_stored_once_when_its_reader_is_killed() {
    const ROUND: i64 = 200;
    let Some((mut brokers, addresses)) = Script::start("brokers.py", &["", ""]) else {
        return;
    };
    let settings = [
        ("QUORATE_KAFKA_BROKERS", &*addresses),
        ALL_TOPICS,
        // With this commit interval, the next reader reads all stored messages again.
        ("QUORATE_KAFKA_COMMIT_INTERVAL", "1h"),
    ];
    let cluster = Cluster::temporary(3, &settings);
    let first_ms = now_ms() - 60_000;
    let mut rounds = 0;
    let mut send_round = |brokers: &mut Script| {
        send(
            brokers,
            first_ms + rounds * ROUND..first_ms + (rounds + 1) * ROUND,
        );
        rounds += 1;
    };
    send_round(&mut brokers);
    // Limit the rate, so that the node that is killed below has fetched messages that it can't store yet.
    limit_rate(&cluster, 0, 1);
    // Send at most 80 more rounds while waiting, because the mock brokers keep only a few megabytes.
    let mut room = 0..80;
    let victim = wait_for("a node that has to wait", || {
        if room.next().is_some() {
            send_round(&mut brokers);
        }
        (0..3).find(|node| own_metric(cluster.http(*node), "quorate_limited_samples_total") > 0.0)
    });
    cluster.kill(victim);
    let others = [1, 2].map(|step| (victim + step) % 3);
    limit_rate(&cluster, others[0], 0);
    brokers.ask(&json!(["lead", 2]));
    send_round(&mut brokers);
    let address = cluster.http(others[0]);
    let sent = rounds * ROUND;
    let last_s = (first_ms + sent - 1) as f64 / 1_000.0;
    for (name, series) in [("line_value", PARTITIONS), ("remote", 1), ("delta_total", 1)] {
        value(
            address,
            &format!("count(timestamp({name}) >= {last_s})"),
            series as f64,
        );
    }
    for query in COUNTS {
        assert_eq!(value(address, query, 0.0), sent as f64, "{query}");
    }
    let of_others = |name| others.map(|node| own_series(cluster.http(node), name)).concat();
    wait_until("one reader for each partition, at its end", || {
        of_others("quorate_kafka_lag_messages") == [0.0; PARTITIONS + 2]
    });
    assert!(
        of_others("quorate_kafka_unreadable_messages_total")
            .iter()
            .sum::<f64>()
            >= (rounds * 7) as f64
    );
}

/// Checks KFK-1.
#[test]
#[ignore = "long: make test-long"]
fn every_message_is_stored_once_while_all_shards_move() {
    const ROUND: i64 = 10;
    const MAX_ROUNDS: i64 = 5_000;
    let dir = tempfile::tempdir().unwrap();
    let Some((mut brokers, addresses)) = Script::start("brokers.py", &["", ""]) else {
        return;
    };
    let settings = [("QUORATE_KAFKA_BROKERS", &*addresses), ALL_TOPICS];
    let _cluster = Cluster::start_with(dir.path(), 1, &settings);
    let dev = |arguments: &[&str]| output(quorate().arg("dev").args(arguments).arg("--dir").arg(dir.path()));
    let added = dev(&["add"]);
    let address = added.split_once("HTTP ").unwrap().1.split(',').next().unwrap();
    let first_ms = now_ms() - 60_000;
    let mut sent = 0;
    std::thread::scope(|scope| {
        let removal = scope.spawn(|| dev(&["remove", "1"]));
        // The last round is read by the new node alone.
        let mut is_last = false;
        while !is_last {
            assert!(sent < ROUND * MAX_ROUNDS, "the node is still not removed");
            is_last = removal.is_finished();
            send(&mut brokers, first_ms + sent..first_ms + sent + ROUND);
            sent += ROUND;
            value(address, "delta_total", sent as f64);
        }
    });
    for query in COUNTS {
        assert_eq!(value(address, query, sent as f64), sent as f64, "{query}");
    }
}

#[test]
fn what_relabelling_makes_too_large_is_stored_in_smaller_writes() {
    let dir = tempfile::tempdir().unwrap();
    let Some((mut brokers, addresses)) = Script::start("brokers.py", &["", ""]) else {
        return;
    };
    let settings = [
        ("QUORATE_KAFKA_BROKERS", &*addresses),
        ("QUORATE_KAFKA_TOPICS", "remote=graphite"),
    ];
    let cluster = Cluster::start_with(dir.path(), 1, &[settings, SMALL_REQUESTS].concat());
    pad_series(&cluster, dir.path());
    let line = |name: &str, at: usize| format!("{name};at={at} 1\n").into_bytes();
    let mut messages: Vec<_> = (0..200).map(|at| (now_ms(), line("small", at))).collect();
    messages.insert(
        100,
        (now_ms(), (0..100).flat_map(|at| line("large", at)).collect()),
    );
    brokers.ask(&json!(["send", "remote", 0, messages]));
    wait_until("all messages", || {
        own_series(cluster.http(0), "quorate_kafka_messages_total") == [201.0]
    });
    assert_eq!(value(cluster.http(0), "count(small)", 200.0), 200.0);
    assert_eq!(value(cluster.http(0), "count(large)", 100.0), 100.0);
}

#[test]
#[ignore = "long: make test-long"]
fn a_node_logs_in_by_scram_and_goes_on_after_a_restart() {
    logs_in_and_goes_on("SCRAM-SHA-512", false);
}

#[test]
fn a_node_logs_in_by_password_and_passes_what_has_expired() {
    logs_in_and_goes_on("PLAIN", true);
}

fn logs_in_and_goes_on(mechanism: &str, expires: bool) {
    let dir = tempfile::tempdir().unwrap();
    let path = |name| dir.path().join(name).to_str().unwrap().to_owned();
    if is_missing("Kafka with TLS", &["openssl"]) {
        return;
    }
    let Some((mut brokers, addresses)) = Script::start("brokers.py", &[&path(""), mechanism]) else {
        return;
    };
    let settings = [
        ("QUORATE_KAFKA_BROKERS", &*addresses),
        ("QUORATE_KAFKA_TOPICS", "influx=graphite"),
        ("QUORATE_KAFKA_START", "latest"),
        ("QUORATE_KAFKA_COMMIT_INTERVAL", "1s"),
        ("QUORATE_KAFKA_TLS", "true"),
        ("QUORATE_KAFKA_TLS_CA_FILE", &path("broker.crt")),
        ("QUORATE_KAFKA_SASL_MECHANISM", mechanism),
        ("QUORATE_KAFKA_SASL_USERNAME", "ann"),
        ("QUORATE_KAFKA_SASL_PASSWORD_FILE", &path("password")),
    ];
    let first_ms = now_ms() - 1_000;
    let message = |value: i64| {
        json!([
            "send",
            "influx",
            0,
            [(first_ms + value, format!("a {value}").as_bytes())]
        ])
    };
    brokers.ask(&message(1));
    std::fs::write(path("password"), "guessed").unwrap();
    let start = || Cluster::start_with(&dir.path().join("cluster"), 1, &settings);
    let (cluster, log) = (start(), || {
        std::fs::read_to_string(path("cluster/node-1/log")).unwrap()
    });
    wait_for("the refusal", || log().find("the login failed"));
    std::fs::write(path("password"), "hush\n").unwrap();
    wait_until("all readers", || {
        own_series(cluster.http(0), "quorate_kafka_lag_messages").len() == PARTITIONS
    });
    brokers.ask(&message(2));
    wait_until("the offset", || {
        own_series(cluster.http(0), "quorate_kafka_committed_offset").contains(&2.0)
    });
    cluster.stop();
    brokers.ask(&message(10));
    brokers.ask(&message(100));
    if expires {
        brokers.ask(&json!(["expire", "influx", 3]));
    }
    let cluster = start();
    assert_eq!(
        value(cluster.http(0), "sum_over_time(a[1h])", 100.0),
        if expires { 102.0 } else { 112.0 }
    );
    wait_until("the last offset", || {
        own_series(cluster.http(0), "quorate_kafka_committed_offset").contains(&4.0)
    });
    assert_eq!(
        own_series(cluster.http(0), "quorate_kafka_messages_total"),
        [if expires { 1.0 } else { 2.0 }]
    );
    assert_eq!(
        own_series(cluster.http(0), "quorate_kafka_offset_resets_total")[0] > 0.0,
        expires
    );
    // When the brokers end the readers' sessions, the node counts no failure and loses no message.
    wait_until("all readers", || {
        own_series(cluster.http(0), "quorate_kafka_lag_messages").len() == PARTITIONS
    });
    let failures = own_series(cluster.http(0), "quorate_kafka_failures_total");
    brokers.ask(&json!(["end_sessions", PARTITIONS]));
    assert_eq!(
        own_series(cluster.http(0), "quorate_kafka_failures_total"),
        failures
    );
    brokers.ask(&message(200));
    assert_eq!(value(cluster.http(0), "a", 200.0), 200.0);
    assert!(!log().contains("hush") && !log().contains("guessed"));
}
