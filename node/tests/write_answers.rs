//! Tests a real node's response to every way in which a write can fail. Senders drop a batch on 4xx, so 4xx is only for
//! data that no node could ever store. Every other failure is 503.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

use crate::support::{
    Cluster, TIMEOUT, assert_contains, compressed, float_series, now_ms, quorate, remote_write_body, series,
    wait_for, wait_until,
};
use quorate_proto::v1::histogram::Count;
use quorate_proto::v1::write_client::WriteClient;
use quorate_proto::v1::{Histogram, TimeSeries, WriteRequest};
use quorate_proto::{ERROR_CODE_HEADER, RETRY_AFTER_MS_HEADER, TENANT_HEADER};
use quorate_test_support::Server;
use tonic::{Code, Request, Status};

const SETTINGS: [(&str, &str); 5] = [
    ("QUORATE_WRITE_READ_BODY_TIMEOUT", "500ms"),
    ("QUORATE_WRITE_MAX_REQUEST_BYTES", "1MiB"),
    ("QUORATE_WRITE_MAX_DECOMPRESSED_BYTES", "2MiB"),
    ("QUORATE_WRITE_MAX_BYTES_IN_FLIGHT", "4MiB"),
    ("QUORATE_LIMITS_MAX_SAMPLES_PER_SECOND", "10"),
];
const PROTOBUF: &str = "content-type: application/x-protobuf\r\n";

/// A remote write as it goes over the wire.
struct Sent {
    start: String,
    headers: String,
    body: Vec<u8>,
    /// The value of `content-length`. `None` means the length of the body.
    declared: Option<String>,
    /// Whether the sender closes its half of the connection after the body.
    breaks_off: bool,
}

impl Sent {
    fn new(body: Vec<u8>) -> Sent {
        Sent {
            start: "POST /api/v1/write".into(),
            headers: PROTOBUF.into(),
            body,
            declared: None,
            breaks_off: false,
        }
    }

    fn with(mut self, change: impl FnOnce(&mut Sent)) -> Sent {
        change(&mut self);
        self
    }

    /// Sends the request, reads until the connection is closed, and returns the status and the body of the response.
    fn to(&self, address: &str) -> (u16, String) {
        let length = self
            .declared
            .clone()
            .unwrap_or_else(|| self.body.len().to_string());
        let head = format!(
            "{} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n{}content-length: {length}\r\n\r\n",
            self.start, self.headers
        );
        let mut stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        stream.write_all(head.as_bytes()).unwrap();
        stream.write_all(&self.body).unwrap();
        if self.breaks_off {
            stream.shutdown(Shutdown::Write).unwrap();
        }
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        let status = answer.get(9..12).and_then(|status| status.parse().ok());
        (status.unwrap_or_else(|| panic!("no answer: {answer:?}")), answer)
    }
}

fn samples(name: &str, count: i64) -> TimeSeries {
    let first_ms = now_ms() - count;
    float_series(&[("__name__", name)], (0..count).map(|at| (first_ms + at, 1.0)))
}

/// Returns the writes that no node could ever store. The sender has to drop them, or its queue would stall.
fn hopeless() -> Vec<(u16, &'static str, Sent)> {
    let good = || Sent::new(remote_write_body(vec![samples("good", 1)]));
    let nameless = || series(&[("job", "x")], samples("x", 1).samples, vec![]);
    let with_headers = |headers: &str| good().with(|sent| sent.headers += headers);
    vec![
        (400, "snappy", Sent::new(b"no snappy at all".to_vec())),
        (400, "protobuf", Sent::new(compressed(&[0xff; 100]))),
        (
            400,
            "missing_metric_name",
            Sent::new(remote_write_body(vec![samples("beside", 1), nameless()])),
        ),
        (400, "X-Scope-OrgID", with_headers("x-scope-orgid: a/b\r\n")),
        (400, "", good().with(|sent| sent.declared = Some("many".into()))),
        (
            404,
            "",
            good().with(|sent| sent.start = "POST /api/v9/write".into()),
        ),
        (
            405,
            "",
            good().with(|sent| sent.start = "GET /api/v1/write".into()),
        ),
        (
            413,
            "too_large: expected a body of at most 1048576 bytes",
            Sent::new(vec![0; (1 << 20) + 1]),
        ),
        (413, "too_large", Sent::new(compressed(&vec![0; (2 << 20) + 1]))),
        (
            415,
            "Content-Encoding snappy",
            with_headers("content-encoding: gzip\r\n"),
        ),
        (
            415,
            "application/x-protobuf",
            good().with(|sent| sent.headers = "content-type: text/plain\r\n".into()),
        ),
        (431, "", with_headers(&"x: y\r\n".repeat(500))),
    ]
}

/// Returns the writes that are refused at first, and stored when they are sent again.
fn passing() -> Vec<(&'static str, Sent)> {
    let whole = remote_write_body(vec![samples("late", 1)]);
    let length = Some(whole.len().to_string());
    let half = || {
        let sent = Sent::new(whole[..whole.len() / 2].to_vec());
        sent.with(|sent| sent.declared.clone_from(&length))
    };
    vec![
        ("took more than 500 ms", half()),
        ("broke off", half().with(|sent| sent.breaks_off = true)),
    ]
}

#[test]
fn only_what_can_never_be_stored_is_4xx() {
    let cluster = Cluster::temporary(1, &SETTINGS);
    let http = cluster.http(0);
    for (status, says, sent) in hopeless() {
        let (found, answer) = sent.to(http);
        assert_eq!(found, status, "{says}: {answer}");
        assert!(answer.contains(says), "{says}: {answer}");
        assert!(!answer.to_lowercase().contains("retry-after"), "{answer}");
    }
    let expect_503 = |says: &str, (status, answer): (u16, String)| {
        assert_eq!(status, 503, "{says}: {answer}");
        assert!(answer.contains(says), "{says}: {answer}");
        assert!(answer.to_lowercase().contains("retry-after: "), "{answer}");
    };
    for (says, sent) in passing() {
        expect_503(says, sent.to(http));
    }

    // Use up the memory for writes with other requests.
    let mut others: Vec<TcpStream> = Vec::new();
    wait_for("the memory for writes to be used up", || {
        let head =
            format!("POST /api/v1/write HTTP/1.1\r\nhost: x\r\n{PROTOBUF}content-length: 1048576\r\n\r\n");
        // Open several requests at once, so that they fill the memory before the first one times out.
        for _ in 0..4 {
            let mut other = TcpStream::connect(http).unwrap();
            other.write_all(head.as_bytes()).unwrap();
            others.push(other);
        }
        let (status, answer) = Sent::new(remote_write_body(vec![samples("crowded", 1)])).to(http);
        (status == 503).then(|| expect_503("bytes of requests are in flight", (status, answer)))
    });
    drop(others);
    wait_until("room for writes", || {
        let (status, _) = Sent::new(remote_write_body(vec![samples("crowded", 1)])).to(http);
        status == 204
    });
    let found = crate::support::data(
        http,
        "/api/v1/query",
        &[("query", "count({__name__=~\"beside|crowded|late|good\"})")],
    );
    assert_eq!(
        found["result"][0]["value"][1], "2",
        "of partly refused requests the rest is stored: {found}"
    );
}

#[test]
fn a_rate_used_up_is_503_over_http_and_unavailable_over_grpc_with_the_real_wait() {
    let cluster = Cluster::temporary(1, &SETTINGS);
    let first_ms = now_ms() - 1_000;
    let histogram = |at| Histogram {
        count: Some(Count::CountInt(0)),
        sum: Some(0.0),
        timestamp: first_ms + at,
        ..Histogram::default()
    };
    // The rate limit allows a burst of ten seconds' worth, which is 100 samples. A write of 130 samples is accepted,
    // but the sender then has to wait until the rate has covered the 30 extra samples.
    let histograms = series(&[("__name__", "h")], vec![], (0..130).map(histogram).collect());
    for (tenant, many) in [("floats", samples("f", 130)), ("histograms", histograms)] {
        let send = |timeseries| {
            let sent = Sent::new(remote_write_body(vec![timeseries]));
            let sent = sent.with(|sent| sent.headers += &format!("{TENANT_HEADER}: {tenant}\r\n"));
            sent.to(cluster.http(0))
        };
        assert_eq!(send(many).0, 204, "{tenant}");
        let (status, answer) = send(samples("one", 1));
        assert_eq!(status, 503, "{tenant}: {answer}");
        let wait = answer.to_lowercase();
        let wait = wait
            .lines()
            .find_map(|line| line.strip_prefix("retry-after: "))
            .unwrap();
        assert!(
            (2..=4).contains(&wait.parse::<u64>().unwrap()),
            "{tenant}: {answer}"
        );
        assert_contains!(answer, "max_samples_per_second");

        let refused = over_grpc(cluster.grpc(0), tenant, samples("one", 1)).unwrap_err();
        let metadata = |key| refused.metadata().get(key).unwrap().to_str().unwrap();
        assert_eq!(
            (refused.code(), metadata(ERROR_CODE_HEADER)),
            (Code::Unavailable, "rate_limited")
        );
        let wait_ms: u64 = metadata(RETRY_AFTER_MS_HEADER).parse().unwrap();
        assert!((1_000..=4_000).contains(&wait_ms), "{wait_ms}");
    }
}

#[tokio::main(flavor = "current_thread")]
async fn over_grpc(address: &str, tenant: &str, one: TimeSeries) -> Result<(), Status> {
    let mut client = WriteClient::connect(format!("http://{address}")).await.unwrap();
    let mut request = Request::new(WriteRequest {
        timeseries: vec![one],
        ..WriteRequest::default()
    });
    request
        .metadata_mut()
        .insert(TENANT_HEADER, tenant.parse().unwrap());
    client.write(request).await.map(drop)
}

#[test]
fn a_node_that_waits_for_its_cluster_is_503() {
    let dir = tempfile::tempdir().unwrap();
    let servers = [1, 2, 3].map(|id| Server::new(dir.path(), id).unwrap());
    let first = &servers[0];
    let flags = ["--node-id=1".into(), Server::peers_flag(&servers)];
    let mut node = first.start(quorate(), &flags).unwrap();
    node.await_ok(&first.http, "/-/healthy", TIMEOUT).unwrap();
    let (status, answer) = Sent::new(remote_write_body(vec![samples("early", 1)])).to(&first.http);
    let refused = over_grpc(&first.grpc, "default", samples("early", 1)).unwrap_err();
    assert_eq!(status, 503, "{answer}");
    assert!(
        answer.contains("starting") && answer.to_lowercase().contains("retry-after: "),
        "{answer}"
    );
    assert_eq!(refused.code(), Code::Unavailable, "{refused}");
}

#[tokio::test]
async fn a_stream_of_writes_hears_that_its_node_stops() {
    let cluster = Cluster::temporary(1, &[]);
    let mut client = WriteClient::connect(format!("http://{}", cluster.grpc(0)))
        .await
        .unwrap();
    let (requests, outgoing) = tokio::sync::mpsc::channel(1);
    let request = WriteRequest {
        sequence: 7,
        timeseries: vec![samples("streamed", 1)],
        ..WriteRequest::default()
    };
    requests.send(request).await.unwrap();
    let stream = tokio_stream::wrappers::ReceiverStream::new(outgoing);
    let mut answers = client.write_stream(stream).await.unwrap().into_inner();
    let first = answers.message().await.unwrap().unwrap();
    assert_eq!((first.sequence, first.samples_stored), (7, 1));
    // The idle stream must not delay the shutdown.
    let stopped = tokio::task::spawn_blocking(move || cluster.stop());
    let end = answers.message().await.unwrap_err();
    let code = end.metadata().get(ERROR_CODE_HEADER).unwrap();
    assert_eq!(
        (end.code(), code.to_str().unwrap()),
        (Code::Unavailable, "shutting_down")
    );
    stopped.await.unwrap();
}

/// Checks the entry that first sets a shard's retention to the configured value. When the shard applies that entry, it
/// must not advance its retention watermark according to the default retention of 15 days.
#[test]
fn a_new_cluster_takes_samples_as_old_as_its_retention() {
    let cluster = Cluster::temporary(1, &[("QUORATE_LIMITS_RETENTION", "45d")]);
    for (days, expected) in [(46, 400), (44, 204)] {
        let old = float_series(&[("__name__", "old")], [(now_ms() - days * 86_400_000, 0.0)]);
        let (status, text) = wait_for("an answer that stands", || {
            Some(crate::support::remote_write(cluster.http(0), vec![old.clone()]))
                .filter(|(status, _)| *status != 503)
        });
        assert_eq!(status, expected, "{days} days: {text}");
    }
    cluster.stop();
}
