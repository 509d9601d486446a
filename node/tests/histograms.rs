//! Native histograms through a cluster of processes: sent to one node by remote write, read bit for bit from
//! another, flushed, restarted, read again.

use std::path::Path;
use std::process::Output;

use crate::support::{
    Cluster, Prometheus, assert_contains, is_missing, now_ms, quorate, remote_write, store, tsdb_admin,
};
use prost::Message as _;
use quorate_proto::v1::histogram::{Count, ZeroCount};
use quorate_proto::v1::{BucketSpan, Histogram, Sample, TimeSeries};

fn series(samples: Vec<Sample>, histograms: Vec<Histogram>) -> TimeSeries {
    crate::support::series(&[("__name__", "latency"), ("job", "test")], samples, histograms)
}

pub(crate) fn integer(timestamp: i64, step: i64) -> Histogram {
    Histogram {
        count: Some(Count::CountInt(step as u64 * 4 + 3)),
        sum: Some(step as f64 * 0.7),
        schema: 3,
        zero_threshold: 0.001,
        zero_count: Some(ZeroCount::ZeroCountInt(3)),
        positive_spans: vec![
            BucketSpan {
                offset: -4,
                length: 2,
            },
            BucketSpan { offset: 3, length: 1 },
        ],
        positive_deltas: vec![step, step, -2 * step + step],
        reset_hint: u32::from(step == 0),
        timestamp,
        ..Histogram::default()
    }
}

fn float(timestamp: i64, step: i64) -> Histogram {
    Histogram {
        count: Some(Count::CountFloat(step as f64 + 0.5)),
        sum: Some(-0.0),
        schema: -53,
        zero_count: Some(ZeroCount::ZeroCountFloat(0.0)),
        positive_spans: vec![BucketSpan { offset: 0, length: 2 }],
        positive_counts: vec![step as f64, 0.5],
        custom_values: vec![0.005, 1.0],
        reset_hint: 3,
        timestamp,
        ..Histogram::default()
    }
}

fn stale(timestamp: i64) -> Histogram {
    Histogram {
        sum: Some(f64::from_bits(0x7ff0_0000_0000_0002)),
        timestamp,
        ..Histogram::default()
    }
}

/// Returns a histogram as a reader gets it: its counts are floats, and its buckets have absolute counts instead of
/// deltas.
fn as_read(sent: &Histogram) -> Histogram {
    let mut read = sent.clone();
    read.sum.get_or_insert_default();
    if let Some(Count::CountInt(count)) = sent.count {
        read.count = Some(Count::CountFloat(count as f64));
    }
    let zero = match sent.zero_count {
        Some(ZeroCount::ZeroCountInt(count)) => count as f64,
        Some(ZeroCount::ZeroCountFloat(count)) => count,
        None => 0.0,
    };
    read.zero_count = Some(ZeroCount::ZeroCountFloat(zero));
    read.count.get_or_insert(Count::CountFloat(0.0));
    let mut count = 0;
    read.positive_counts
        .extend(sent.positive_deltas.iter().map(|delta| {
            count += delta;
            count as f64
        }));
    read.positive_deltas.clear();
    read
}

/// Encodes histograms, so that all their bits are compared.
fn bytes(histograms: &[Histogram]) -> Vec<Vec<u8>> {
    histograms.iter().map(|h| h.encode_to_vec()).collect()
}

/// Like `bytes`, but clears the counter reset hints, which other storages compute anew. The hint that marks a gauge is
/// kept.
fn bytes_without_hints(histograms: &[Histogram]) -> Vec<Vec<u8>> {
    let plain = |h: &Histogram| Histogram {
        reset_hint: if h.reset_hint == 3 { 3 } else { 0 },
        ..h.clone()
    };
    bytes(&histograms.iter().map(plain).collect::<Vec<_>>())
}

fn run(cluster: &Cluster, arguments: &[&str]) -> Output {
    let (command, rest) = arguments.split_first().unwrap();
    let endpoint = format!("http://{}", cluster.grpc(0));
    quorate()
        .args([command, "--endpoint", endpoint.as_str()])
        .args(rest)
        .output()
        .unwrap()
}

#[tokio::test]
async fn histograms_outlive_a_flush_and_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let start_ms = now_ms();
    let time = |step: i64| start_ms - 3_600_000 + step * 15_000;
    let mut sent: Vec<Histogram> = (0..40).map(|step| integer(time(step), step)).collect();
    sent.push(stale(time(40)));
    sent.extend((41..60).map(|step| float(time(step), step)));
    let number = Sample {
        timestamp: time(60),
        value: 7.5,
    };
    let expected: Vec<Histogram> = sent.iter().map(as_read).collect();

    let cluster = Cluster::start(dir.path(), 3);
    store(cluster.http(0), vec![series(vec![], sent.clone())]);
    // An invalid histogram is refused with a reason, and the rest of the request is stored.
    let wrong = Histogram {
        count: Some(Count::CountInt(1)),
        ..integer(time(61), 5)
    };
    let (status, text) = remote_write(cluster.http(1), vec![series(vec![number], vec![wrong])]);
    assert_eq!(status, 400);
    assert_contains!(text, "observations found in buckets, but the Count field is 1");
    for node in 0..3 {
        let (numbers, histograms) = cluster.read(node, "latency").await;
        assert_eq!(numbers, [(time(60), 7.5f64.to_bits())], "node {node}");
        assert_eq!(bytes(&histograms), bytes(&expected), "node {node}");
    }
    cluster.stop();

    let said = crate::support::verify(dir.path(), 1);
    assert!(said.contains(" 61 samples"), "flushed, and found sound: {said}");

    let cluster = Cluster::start(dir.path(), 3);
    let (status, text) = remote_write(cluster.http(2), vec![series(vec![number], sent)]);
    assert_eq!(status, 204, "a resend changes nothing: {text}");
    for node in 0..3 {
        let (numbers, histograms) = cluster.read(node, "latency").await;
        assert_eq!(numbers.len(), 1);
        assert_eq!(
            bytes(&histograms),
            bytes(&expected),
            "node {node}, after a restart"
        );
    }
    cluster.stop();
}

#[tokio::test]
async fn an_export_sends_histograms_on_and_text_does_not_lose_them_unsaid() {
    let one = tempfile::tempdir().unwrap();
    let other = tempfile::tempdir().unwrap();
    let start_ms = now_ms() - 1_800_000;
    let time = |step: i64| start_ms + step * 15_000;
    let number = |step| Sample {
        timestamp: time(step),
        value: 7.5,
    };
    let mut sent: Vec<Histogram> = (0..60).map(|step| integer(time(step), step)).collect();
    sent.extend((61..80).map(|step| float(time(step), step)));
    sent.push(stale(time(81)));

    let source = Cluster::start(one.path(), 1);
    store(source.http(0), vec![series(vec![number(60), number(80)], sent)]);
    let (numbers, histograms) = source.read(0, "latency").await;
    assert_eq!((numbers.len(), histograms.len()), (2, 80));

    let target = Cluster::start(other.path(), 1);
    let url = format!("http://{}/api/v1/write", target.http(0));
    let sent = run(&source, &["export", "--remote-write", &url]);
    let said = String::from_utf8_lossy(&sent.stderr).into_owned();
    assert!(
        sent.status.success() && said.contains("82 samples of 1 series"),
        "{said}"
    );
    let (copied_numbers, copied) = target.read(0, "latency").await;
    assert_eq!(copied_numbers, numbers);
    assert_eq!(bytes(&copied), bytes(&histograms));

    let refused = run(&source, &["export", "--openmetrics", "-"]);
    let said = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(!refused.status.success());
    assert_contains!(said, "2 samples of 1 series");
    assert_contains!(said, "80 native histograms were left out");
    let allowed = run(
        &source,
        &["export", "--openmetrics", "-", "--without-native-histograms"],
    );
    let said = String::from_utf8_lossy(&allowed.stderr).into_owned();
    assert!(allowed.status.success(), "{said}");
    assert_contains!(said, "80 native histograms were left out");
    assert_eq!(String::from_utf8_lossy(&allowed.stdout).lines().count(), 3);
}

/// A Prometheus that takes remote write and native histograms.
fn receiver(dir: &Path) -> Prometheus {
    let flags = [
        "--enable-feature=native-histograms",
        "--web.enable-remote-write-receiver",
        "--web.enable-admin-api",
    ];
    Prometheus::start(dir, "", &flags)
}

/// A float histogram of the sort that Prometheus 2.42 knows.
fn exponential_float(timestamp: i64, step: i64) -> Histogram {
    Histogram {
        count: Some(Count::CountFloat(step as f64 * 2.0 + 1.5)),
        sum: Some(step as f64 / 3.0),
        schema: 1,
        zero_threshold: 2f64.powi(-128),
        zero_count: Some(ZeroCount::ZeroCountFloat(1.0)),
        negative_spans: vec![BucketSpan {
            offset: -1,
            length: 2,
        }],
        negative_counts: vec![step as f64, 0.25],
        positive_spans: vec![BucketSpan { offset: 0, length: 2 }],
        positive_counts: vec![step as f64, 0.25],
        timestamp,
        ..Histogram::default()
    }
}

#[tokio::test]
async fn what_a_prometheus_has_stored_of_histograms_is_imported() {
    if is_missing("import of histograms", &["prometheus"]) {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let prometheus = receiver(&dir.path().join("prometheus"));
    let start_ms = now_ms() - 3_000_000;
    let time = |step: i64| start_ms + step * 5_000;
    let counts: Vec<Histogram> = (0..500)
        // The counter resets once, in the middle.
        .map(|step| integer(time(step), step % 300 + 1))
        .collect();
    let ended = vec![integer(time(0), 1), integer(time(1), 2), stale(time(2))];
    let floats: Vec<Histogram> = (0..300).map(|step| exponential_float(time(step), step)).collect();
    let all = [("counts", &counts), ("floats", &floats), ("ended", &ended)];
    for (name, sent) in all {
        let labels = [("__name__", name), ("job", "test")];
        store(
            &prometheus.address,
            vec![crate::support::series(&labels, vec![], sent.clone())],
        );
    }
    let (_, snapshot) = tsdb_admin(&prometheus.address, "snapshot", &[]);
    let snapshot: serde_json::Value = serde_json::from_str(&snapshot).unwrap();
    let name = snapshot["data"]["name"].as_str();
    let name = name.unwrap_or_else(|| panic!("{snapshot}"));
    let directory = dir.path().join("prometheus/data/snapshots").join(name);

    let cluster = Cluster::start(&dir.path().join("quorate"), 1);
    let imported = run(
        &cluster,
        &["import", "--prometheus-tsdb", directory.to_str().unwrap()],
    );
    let said = String::from_utf8_lossy(&imported.stdout).into_owned();
    assert!(
        said.contains("803 new samples were stored, 0 already existed"),
        "{said}{}",
        String::from_utf8_lossy(&imported.stderr)
    );
    for (name, sent) in all {
        let (numbers, histograms) = cluster.read(0, name).await;
        assert_eq!(numbers, []);
        let expected: Vec<Histogram> = sent.iter().map(as_read).collect();
        assert_eq!(
            bytes_without_hints(&histograms),
            bytes_without_hints(&expected),
            "{name}"
        );
    }

    // In the other direction, a Prometheus that receives Quorate's export must give the same answers as Quorate.
    let back = receiver(&dir.path().join("back"));
    let url = format!("http://{}/api/v1/write", back.address);
    let sent = run(&cluster, &["export", "--remote-write", &url]);
    assert!(sent.status.success(), "{}", String::from_utf8_lossy(&sent.stderr));
    let at = (time(420) / 1_000).to_string();
    for query in [
        "counts",
        "floats @ end()",
        &format!("ended @ {}", time(1) / 1_000 + 1),
        &format!("ended @ {}", time(2) / 1_000 + 1),
        "rate(counts[10m])",
        "histogram_sum(increase(counts[20m]))",
        "histogram_count(floats) + on(job) histogram_sum(counts)",
        "count_over_time(counts[1h]) + on(job) count_over_time(floats[1h])",
    ] {
        let ask = |address: &str| {
            crate::support::data(address, "/api/v1/query", &[("query", query), ("time", &at)])
        };
        let ours = ask(cluster.http(0));
        for (theirs, whose) in [
            (ask(&prometheus.address), "the Prometheus it comes from"),
            (ask(&back.address), "the Prometheus it went to"),
        ] {
            assert!(
                crate::support::alike(&ours, &theirs),
                "{query}\nours   {ours}\ntheirs {theirs}, {whose}"
            );
        }
    }
}
