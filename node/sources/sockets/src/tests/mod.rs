//! The ports as senders see them, with a fake node behind them.

mod syslog;

use std::io::Read as _;

use parking_lot::Mutex;
use quorate_api::*;
use quorate_fakes::Fake;
use quorate_ingest::Batch;
use quorate_ingest::lines::DecodedLines;
use quorate_metrics::Metrics;
use quorate_proto::ErrorCode;
use quorate_records_api::{LineApi, NoLines, Reply};
use quorate_runtime::SystemClock;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::*;

const ANY_PORT: Option<SocketAddr> = Some(SocketAddr::new(
    std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST),
    0,
));

#[derive(Default)]
struct Writes {
    values: Mutex<Vec<f64>>,
    /// The errors with which the next writes fail.
    failures: Mutex<Vec<ErrorCode>>,
    /// Each attempt to store lines, and whether it has succeeded.
    requests: Mutex<Vec<(DecodedLines, bool)>>,
    /// If set, writes of lines wait until this token is cancelled.
    outage: Mutex<Option<CancellationToken>>,
    attempts: Mutex<Attempts>,
}

/// The attempts to store lines.
#[derive(Default)]
struct Attempts {
    begun: usize,
    most_at_once: usize,
}

impl LineApi for Writes {
    fn store<'a>(
        &'a self,
        protocol: &'static str,
        caller: &'a Caller,
        lines: &'a DecodedLines,
    ) -> Reply<'a, ()> {
        assert_eq!((protocol, &*caller.tenant), ("syslog", "team"));
        let (failure, outage) = (self.failures.lock().pop(), self.outage.lock().clone());
        let mut attempts = self.attempts.lock();
        attempts.begun += 1;
        let running = attempts.begun - self.requests.lock().len();
        attempts.most_at_once = attempts.most_at_once.max(running);
        Box::pin(async move {
            if let Some(outage) = outage {
                outage.cancelled().await;
            }
            self.requests.lock().push((lines.clone(), failure.is_none()));
            failure.map_or(Ok(()), |code| Err(ApiError::new(code, "no").retry_after(1)))
        })
    }
}

impl Writes {
    fn store(&self, caller: &Caller, batch: &Batch) -> WriteOutcome {
        assert_eq!(&*caller.tenant, "team");
        let failure = self
            .failures
            .lock()
            .pop()
            .map(|code| ApiError::new(code, "no").retry_after(1));
        if failure.is_none() {
            self.values.lock().extend(batch.values());
        }
        let refused = |refused: &quorate_ingest::RefusedSeries| Refused {
            reason: "unreadable",
            samples: refused.samples,
            first: refused.first.detail.clone(),
        };
        let report = WriteReport {
            stored: batch.samples() as u64,
            rejections: batch.refused().iter().map(refused).collect(),
            ..WriteReport::default()
        };
        WriteOutcome {
            report,
            receipts: Vec::new(),
            failure,
        }
    }
}

struct Served {
    address: SocketAddr,
    fake: Arc<Writes>,
    metrics: Arc<Metrics>,
    stop: CancellationToken,
    task: tokio::task::JoinHandle<()>,
}

async fn serve(change: impl FnOnce(&mut Config)) -> Served {
    let mut config = Config::default();
    config.sockets.tenant = "team".into();
    change(&mut config);
    let fake = Arc::new(Writes::default());
    let metrics = Metrics::new(&config);
    let stop = CancellationToken::new();
    let sockets = Sockets::bind(Arc::new(config), Arc::new(Tls::none()))
        .await
        .unwrap();
    let address = sockets.ports[0].address;
    let writes = fake.clone();
    let node = Arc::new(Fake {
        on_write: Some(Box::new(move |caller, batch| writes.store(caller, batch))),
        ..Fake::default()
    });
    let services = Services {
        write: node,
        lines: fake.clone(),
        clock: Arc::new(SystemClock),
        metrics: metrics.clone(),
    };
    let task = tokio::spawn(sockets.serve(services, stop.clone()));
    Served {
        address,
        fake,
        metrics,
        stop,
        task,
    }
}

impl Served {
    /// Sends bytes over a new connection, and returns the response once the node has closed the connection.
    async fn send(&self, bytes: &[u8]) -> io::Result<String> {
        let mut stream = TcpStream::connect(self.address).await?;
        stream.write_all(bytes).await?;
        stream.shutdown().await?;
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer).await?;
        Ok(String::from_utf8_lossy(&answer).into())
    }

    async fn has_stored(&self, values: &[f64]) {
        until(|| *self.fake.values.lock() == values).await;
    }

    async fn has_dropped(&self, reason: &str, times: u32) {
        let line = format!("reason=\"{reason}\"}} {times}\n");
        until(|| self.metrics.render().unwrap().contains(&line)).await;
    }
}

async fn until(holds: impl Fn() -> bool) {
    let began = std::time::Instant::now();
    while !holds() {
        assert!(began.elapsed() < Duration::from_secs(30));
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

fn passing_failures() -> Vec<ErrorCode> {
    ErrorCode::ALL
        .iter()
        .copied()
        .filter(|code| code.retryable())
        .collect()
}

#[tokio::test]
async fn lines_are_held_through_every_failure_that_may_pass() {
    let served = serve(|config| config.sockets.graphite_listen = ANY_PORT).await;
    *served.fake.failures.lock() = passing_failures();
    served.send(b"a 1 1\nwrong\nb 2 1\n").await.unwrap();
    *served.fake.failures.lock() = passing_failures();
    let udp = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    for datagram in ["c 3", "d 4\n"] {
        udp.send_to(datagram.as_bytes(), served.address).await.unwrap();
    }
    served.has_stored(&[1.0, 2.0, 3.0, 4.0]).await;
}

#[tokio::test]
async fn no_piece_of_a_line_is_taken_for_a_line() {
    let served = serve(|config| config.sockets.graphite_listen = ANY_PORT).await;
    let mut stream = TcpStream::connect(served.address).await.unwrap();
    stream.write_all(b"a 1\nb 2").await.unwrap();
    served.has_stored(&[1.0]).await;
    let long = "x".repeat(2 * batch::BATCH_BYTES + 9);
    stream
        .write_all(format!("3\n{long} 9\nc 4\nd 5").as_bytes())
        .await
        .unwrap();
    drop(stream);
    served.has_dropped("too_large", 1).await;
    served.has_dropped("broken_connection", 1).await;
    let _closed = served.send(b"POST / HTTP/1.1\r\n\r\ne 6\n").await;
    served.has_dropped("broken_connection", 2).await;
    served.has_stored(&[1.0, 23.0, 4.0]).await;
}

#[tokio::test]
async fn connections_are_bounded_and_an_idle_one_blocks_no_other() {
    let served =
        serve(|config| (config.sockets.opentsdb_listen, config.sockets.max_connections) = (ANY_PORT, 2))
            .await;
    let _idle = TcpStream::connect(served.address).await.unwrap();
    assert_eq!(served.send(b"put a 1 1 b=c\n").await.unwrap(), "");
    let answer = served.send(b"put a 1 x\nversion\n").await.unwrap();
    assert!(
        answer.starts_with("put: ") && answer.contains("not a number\nquorate "),
        "{answer}"
    );
    let _second = TcpStream::connect(served.address).await.unwrap();
    let _closed = served.send(b"put a 1 2\n").await;
    served.has_dropped("too_many_connections", 1).await;
    served.has_stored(&[1.0]).await;
}

#[tokio::test]
async fn other_addresses_are_turned_away() {
    let config = Arc::new(Config::default());
    let metrics = Metrics::new(&config);
    let services = Services {
        write: Arc::new(Fake::default()),
        lines: Arc::new(NoLines),
        clock: Arc::new(SystemClock),
        metrics: metrics.clone(),
    };
    let intake = Intake::new(
        config,
        Arc::new(Tls::none()),
        Zone::UTC,
        services,
        CancellationToken::new(),
    );
    let stranger = Ok(((), "192.0.2.1:5".parse().unwrap()));
    assert_eq!(intake.admit(SocketProtocol::Statsd, stranger).await, None);
    assert!(
        metrics
            .render()
            .unwrap()
            .contains(r#"quorate_socket_drops_total{protocol="statsd",reason="forbidden"} 1"#)
    );
}

#[tokio::test]
async fn a_pickle_needs_memory_for_its_tree() {
    let served = serve(|config| {
        config.sockets.graphite_pickle_listen = ANY_PORT;
        config.sockets.hold_timeout = Duration::ZERO;
    })
    .await;
    let pickle = [
        &1_012u32.to_be_bytes()[..],
        &[b']'; 1_000],
        b"]U\x01aK\x01K\x07\x86\x86a.",
    ]
    .concat();
    let budget = served.metrics.bytes_in_flight();
    let others = budget.charge(budget.limit() - 20_000).unwrap();
    served.send(&pickle).await.unwrap();
    served.has_dropped("overloaded", 1).await;
    drop(others);
    served.send(&pickle).await.unwrap();
    served.has_stored(&[7.0]).await;
}

#[tokio::test]
async fn a_wrong_pickle_costs_only_itself_and_a_huge_one_its_connection() {
    let served = serve(|config| config.sockets.graphite_pickle_listen = ANY_PORT).await;
    let _closed = served
        .send(b"\0\0\0\x01R\0\0\0\x0c]U\x01aK\x01K\x07\x86\x86a.\0\x10\0\x01")
        .await;
    served.has_stored(&[7.0]).await;
    served.has_dropped("bad_data", 1).await;
    served.has_dropped("broken_connection", 1).await;
}

#[tokio::test]
async fn zabbix_is_answered_only_when_nothing_is_left_to_store() {
    let served = serve(|config| {
        (config.sockets.zabbix_listen, config.write.request_timeout) = (ANY_PORT, Duration::ZERO)
    })
    .await;
    let message =
        br#"{"request":"sender data","data":[{"host":"h","key":"a","value":"1"},{"key":"b","value":"x"}]}"#;
    let mut packed = Vec::new();
    flate2::read::ZlibEncoder::new(&message[..], flate2::Compression::fast())
        .read_to_end(&mut packed)
        .unwrap();
    let lengths = [packed.len(), message.len()].map(|length| (length as u64).to_le_bytes());
    let request = [b"ZBXD\x07", lengths.as_flattened(), &packed].concat();
    for code in passing_failures() {
        served.fake.failures.lock().push(code);
        assert!(served.send(&request).await.is_err(), "{code:?}");
    }
    assert!(
        served
            .send(&request)
            .await
            .unwrap()
            .contains("processed: 1; failed: 1; total: 2;")
    );
    assert!(
        served
            .send(b"ZBXD\x01\x02\0\0\0\0\0\0\0{}")
            .await
            .unwrap()
            .contains(r#""response":"failed""#)
    );
    let _closed = served.send(b"ZBXD\x03\x02\0\0\0\xff\xff\xff\xff{}").await;
    served.has_dropped("broken_connection", 1).await;
    assert_eq!(served.metrics.bytes_in_flight().used(), 0);
}

#[tokio::test]
async fn statsd_is_gathered_once_and_flushed_when_the_node_stops() {
    let served = serve(|config| {
        (config.sockets.statsd_listen, config.sockets.statsd_flush_interval) =
            (ANY_PORT, Duration::from_secs(600))
    })
    .await;
    *served.fake.failures.lock() = vec![ErrorCode::NoLeader; 3];
    served.send(b"a:1|c\na:2|c\n").await.unwrap();
    served.stop.cancel();
    served.task.await.unwrap();
    assert_eq!(*served.fake.values.lock(), [3.0]);
}
