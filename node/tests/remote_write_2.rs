//! Tests remote write 2.0 against a real cluster. Every node returns all data of a request, refused data doesn't affect
//! the rest, and each response reports what was written.

use crate::support::{Cluster, agent, assert_contains, compressed, data, float_series, now_ms, remote_write};
use quorate_proto::v1::{Histogram, histogram};
use serde_json::json;

pub(crate) const CONTENT_TYPE: (&str, &str) = (
    "content-type",
    "application/x-protobuf;proto=io.prometheus.write.v2.Request",
);

/// `io.prometheus.write.v2.Request`.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Request {
    #[prost(string, repeated, tag = "4")]
    pub(crate) symbols: Vec<String>,
    #[prost(message, repeated, tag = "5")]
    pub(crate) timeseries: Vec<Series>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Series {
    #[prost(uint32, repeated, tag = "1")]
    pub(crate) labels_refs: Vec<u32>,
    #[prost(message, repeated, tag = "2")]
    pub(crate) samples: Vec<Sample>,
    // `Histogram` is Quorate's own message, which can be used here because it has the same field numbers as
    // Prometheus's.
    #[prost(message, repeated, tag = "3")]
    pub(crate) histograms: Vec<Histogram>,
    #[prost(message, repeated, tag = "4")]
    pub(crate) exemplars: Vec<Exemplar>,
    #[prost(message, optional, tag = "5")]
    pub(crate) metadata: Option<Metadata>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Sample {
    #[prost(double, tag = "1")]
    pub(crate) value: f64,
    #[prost(int64, tag = "2")]
    pub(crate) timestamp: i64,
    #[prost(int64, tag = "3")]
    pub(crate) start_timestamp: i64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Exemplar {
    #[prost(uint32, repeated, tag = "1")]
    labels_refs: Vec<u32>,
    #[prost(double, tag = "2")]
    value: f64,
    #[prost(int64, tag = "3")]
    timestamp: i64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Metadata {
    #[prost(int32, tag = "1")]
    kind: i32,
    #[prost(uint32, tag = "3")]
    help_ref: u32,
    #[prost(uint32, tag = "4")]
    unit_ref: u32,
}

/// Sends a request. Returns the status, the body, and the numbers of samples, histograms and exemplars written.
fn send(address: &str, request: &Request) -> (u16, String, [u64; 3]) {
    let body = compressed(&prost::Message::encode_to_vec(request));
    let mut response = agent()
        .post(format!("http://{address}/api/v1/write"))
        .header(CONTENT_TYPE.0, CONTENT_TYPE.1)
        .header("content-encoding", "snappy")
        .header("x-prometheus-remote-write-version", "2.0.0")
        .send(&body[..])
        .unwrap();
    let written = ["Samples", "Histograms", "Exemplars"].map(|what| {
        let name = format!("X-Prometheus-Remote-Write-{what}-Written");
        response.headers()[&name].to_str().unwrap().parse().unwrap()
    });
    let status = response.status().as_u16();
    (status, response.body_mut().read_to_string().unwrap(), written)
}

const SYMBOLS: [&str; 12] = [
    "",
    "job",
    "api",
    "__name__",
    "took_seconds_count",
    "How long it took.",
    "seconds",
    "size_bytes",
    "trace_id",
    "abc",
    "old_total",
    "nobody_total",
];
const SUMMARY: i32 = 5;
/// Selects the hidden series that hold start timestamps.
const COMPANIONS: &str = "{__start_timestamp__=\"ms\"}";

/// Returns a request in which one series has a sample and an exemplar, and another a native histogram. The labels are
/// not sorted.
fn request(at_ms: i64) -> Request {
    let took = Series {
        labels_refs: vec![1, 2, 3, 4],
        samples: vec![Sample {
            timestamp: at_ms,
            value: 7.0,
            start_timestamp: at_ms - 1_000,
        }],
        exemplars: vec![Exemplar {
            labels_refs: vec![8, 9],
            value: 0.5,
            timestamp: at_ms,
        }],
        metadata: Some(Metadata {
            kind: SUMMARY,
            help_ref: 5,
            unit_ref: 6,
        }),
        ..Series::default()
    };
    let size = Series {
        labels_refs: vec![3, 7],
        histograms: vec![Histogram {
            count: Some(histogram::Count::CountInt(3)),
            zero_count: Some(histogram::ZeroCount::ZeroCountInt(3)),
            sum: Some(1.0),
            timestamp: at_ms,
            ..Histogram::default()
        }],
        ..Series::default()
    };
    Request {
        symbols: SYMBOLS.map(String::from).into(),
        timeseries: vec![took, size],
    }
}

#[test]
fn all_of_a_request_is_read_from_every_node() {
    let at_ms = now_ms() - 60_000;
    // Each shard has three replicas, so each of the four nodes lacks some shards.
    let cluster = Cluster::temporary(4, &[]);
    let sent = request(at_ms);
    assert_eq!(send(cluster.http(0), &sent), (204, String::new(), [1, 1, 1]));
    // Data that is already stored counts as written too.
    assert_eq!(send(cluster.http(1), &sent), (204, String::new(), [1, 1, 1]));
    let time = (at_ms as f64 / 1e3).to_string();
    for node in 0..4 {
        let value = |query: &str| {
            let found = data(
                cluster.http(node),
                "/api/v1/query",
                &[("query", query), ("time", &time)],
            );
            found["result"][0].clone()
        };
        let took = value("took_seconds_count");
        let labels = json!({"__name__": "took_seconds_count", "job": "api"});
        assert_eq!((&took["metric"], &took["value"][1]), (&labels, &json!("7")));
        assert_eq!(value("histogram_count(size_bytes)")["value"][1], "3");
        let exemplars = data(
            cluster.http(node),
            "/api/v1/query_exemplars",
            &[("query", "{job=\"api\"}")],
        );
        assert_eq!(exemplars[0]["exemplars"][0]["labels"], json!({"trace_id": "abc"}));
        let metadata = data(cluster.http(node), "/api/v1/metadata", &[]);
        let took = json!([{"type": "summary", "help": "How long it took.", "unit": "seconds"}]);
        assert_eq!(metadata, json!({"took_seconds": took}));
    }
    // Start timestamps are not stored unless they are enabled.
    let companions = data(cluster.http(0), "/api/v1/series", &[("match[]", COMPANIONS)]);
    assert_eq!(companions, json!([]));
    // A write of the same labels by remote write 1.0 goes to the same series.
    let by_1 = float_series(
        &[("job", "api"), ("__name__", "took_seconds_count")],
        [(at_ms, 8.0)],
    );
    let (status, text) = remote_write(cluster.http(0), vec![by_1]);
    assert_eq!(status, 400);
    assert_contains!(text, "1 duplicate_timestamp");
    cluster.stop();
}

#[test]
fn what_is_refused_costs_nothing_else() {
    let at_ms = now_ms() - 60_000;
    let cluster = Cluster::temporary(1, &[]);
    let mut sent = request(at_ms);
    let [took, size] = [sent.timeseries[0].clone(), sent.timeseries[1].clone()];
    let series = |labels_refs: &[u32], of: &Series| Series {
        labels_refs: labels_refs.into(),
        ..of.clone()
    };
    let mut old = series(&[3, 10], &took);
    old.samples[0].timestamp = 1;
    old.exemplars.clear();
    let mut old_histogram = series(&[3, 10], &size);
    old_histogram.histograms[0].timestamp = 2;
    let mut stray_exemplar = series(&[3, 11], &took);
    stray_exemplar.exemplars[0].labels_refs = vec![8, 99];
    sent.timeseries.extend([
        series(&[1, 2], &took),
        series(&[3, 11, 1, 99], &took),
        series(&[3, 11, 1], &size),
        series(&[3, 11, 1, 2, 1, 2], &size),
        Series {
            labels_refs: vec![3, 11],
            ..Series::default()
        },
        old,
        old_histogram,
        stray_exemplar,
    ]);
    let (status, text, written) = send(cluster.http(0), &sent);
    assert_eq!((status, written), (400, [2, 1, 1]), "{text}");
    for part in [
        "6 of 9 samples were refused, the others are stored",
        "2 bad_symbol_reference, first: a reference to symbol 99",
        "1 missing_metric_name",
        "1 duplicate_label_name",
        "; no_samples, first: neither samples nor histograms in series",
        "2 too_old",
    ] {
        assert!(text.contains(part), "{part} is not in {text}");
    }
    let names = data(cluster.http(0), "/api/v1/label/__name__/values", &[]);
    assert_eq!(names, json!(["nobody_total", "size_bytes", "took_seconds_count"]));

    // A request with too many series is refused as a whole.
    let body = Request {
        symbols: vec![],
        timeseries: vec![Series::default(); (1 << 20) + 1],
    };
    let (status, text, written) = send(cluster.http(0), &body);
    assert_eq!((status, written), (413, [0; 3]), "{text}");
    cluster.stop();
}

#[test]
fn a_counter_with_starts_is_counted_from_its_start() {
    let began_ms = now_ms() - 120_000;
    let cluster = Cluster::temporary(4, &[("QUORATE_WRITE_START_TIMESTAMPS", "true")]);
    let counted = |timestamp: i64, value: f64| {
        let sample = Sample {
            value,
            timestamp,
            start_timestamp: began_ms.min(timestamp),
        };
        let series = Series {
            labels_refs: vec![3, 10],
            samples: vec![sample],
            ..Series::default()
        };
        Request {
            symbols: SYMBOLS.map(String::from).into(),
            timeseries: vec![series],
        }
    };
    // The requests alternate between two nodes. A node sends the series' labels to the shard with the first request,
    // and only its id with later ones.
    for step in 1..=8 {
        let request = counted(began_ms + step * 5_000, step as f64 * 10.0);
        let sent = send(cluster.http(step as usize % 2), &request);
        assert_eq!(sent, (204, String::new(), [1, 0, 0]), "the start is no sample");
    }
    let (status, text, written) = send(cluster.http(0), &counted(began_ms - 86_400_000, 1.0));
    assert_eq!((status, written), (400, [0; 3]));
    assert!(text.starts_with("1 of 1 samples were refused; "), "{text}");

    let time = ((began_ms + 40_000) as f64 / 1e3).to_string();
    for node in 0..4 {
        let increase = [("query", "increase(old_total[1m])"), ("time", &time)];
        let found = data(cluster.http(node), "/api/v1/query", &increase);
        assert_eq!(found["result"][0]["value"][1], "80", "without a guess");
        let companions = data(cluster.http(node), "/api/v1/series", &[("match[]", COMPANIONS)]);
        assert_eq!(companions.as_array().unwrap().len(), 1);
    }
    cluster.stop();
}
