//! Syslog over TCP and UDP. `node/tests/push/syslog.rs` has TLS.

use super::*;

impl Served {
    fn texts(&self) -> Vec<String> {
        let requests = self.fake.requests.lock();
        let stored = requests.iter().filter(|(_, is_stored)| *is_stored);
        let lines = stored.flat_map(|(request, _)| &request.lines);
        lines.map(|line| line.text.clone()).collect()
    }

    fn drops(&self, reason: &str) -> usize {
        let start = format!("quorate_socket_drops_total{{protocol=\"syslog\",reason=\"{reason}\"}} ");
        let all = self.metrics.render().unwrap();
        all.lines()
            .find_map(|line| line.strip_prefix(&start)?.parse().ok())
            .unwrap_or(0)
    }

    /// Makes writes of lines wait until the returned token is cancelled.
    fn begin_outage(&self) -> CancellationToken {
        self.fake.outage.lock().insert(CancellationToken::new()).clone()
    }
}

async fn serve_syslog() -> Served {
    serve(|config| (config.sockets.syslog_listen, config.sockets.hold_timeout) = (ANY_PORT, Duration::ZERO))
        .await
}

#[tokio::test]
async fn a_batch_is_retried_as_the_same_request_and_an_equal_one_is_another() {
    let served = serve_syslog().await;
    *served.fake.failures.lock() = passing_failures();
    for _ in 0..2 {
        served.send(b"<13>app: one\n7 <13>two").await.unwrap();
    }
    assert_eq!(served.texts(), ["one", "two", "one", "two"]);
    let requests = served.fake.requests.lock();
    let (second, attempts) = requests.split_last().unwrap();
    assert_eq!(attempts.len(), passing_failures().len() + 1);
    assert!(attempts.iter().all(|(attempt, _)| *attempt == attempts[0].0));
    assert!(attempts[0].0.fingerprint.is_some() && attempts[0].0.fingerprint != second.0.fingerprint);
    assert!(
        second.0.lines[0]
            .stream
            .labels()
            .contains(&("host".into(), "127.0.0.1".into()))
    );
    assert_eq!(served.metrics.span_bytes_in_flight().used(), 0);
}

#[tokio::test]
async fn a_connection_is_not_read_while_the_cluster_can_not_store() {
    let served = serve_syslog().await;
    let outage = served.begin_outage();
    let mut stream = TcpStream::connect(served.address).await.unwrap();
    let message = format!("<13>{}\n", "x".repeat(9_995));
    let mut sent_bytes = 0;
    while let Ok(written) = tokio::time::timeout(
        Duration::from_millis(500),
        stream.write(&message.as_bytes()[sent_bytes % 10_000..]),
    )
    .await
    {
        sent_bytes += written.unwrap();
        assert!(sent_bytes < 128 << 20, "the node reads on");
    }
    outage.cancel();
    stream
        .write_all(&message.as_bytes()[sent_bytes % 10_000..])
        .await
        .unwrap();
    stream.shutdown().await.unwrap();
    assert_eq!(stream.read(&mut [0]).await.unwrap(), 0);
    assert_eq!(served.texts().len(), sent_bytes / 10_000 + 1);
}

#[tokio::test]
async fn of_many_connections_only_a_few_store_at_once() {
    let served = serve_syslog().await;
    let mut outage = served.begin_outage();
    let message = format!("<13>{}\n", "x".repeat(200_000));
    let senders = futures_util::future::join_all((0..50).map(|_| served.send(message.as_bytes())));
    let at_once = intake::SYSLOG_BYTES_AT_ONCE / message.len();
    // Each outage ends only when the maximum number of writes is running. Without the limit, further writes would pile
    // up in the meantime.
    let watch = async {
        for begun in (at_once..=50).step_by(at_once) {
            until(|| served.fake.attempts.lock().begun >= begun).await;
            std::mem::replace(&mut outage, served.begin_outage()).cancel();
        }
        outage.cancel();
    };
    tokio::join!(senders, watch);
    assert_eq!(served.texts().len(), 50);
    assert_eq!(served.fake.attempts.lock().most_at_once, at_once);
}

#[tokio::test]
async fn each_datagram_is_stored_or_counted() {
    let served = serve_syslog().await;
    let outage = served.begin_outage();
    let udp = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let message = format!("<13>two lines\n{}", "x".repeat(60_000));
    let mut sent = 0;
    while served.drops("overloaded") == 0 {
        for _ in 0..50 {
            udp.send_to(message.as_bytes(), served.address).await.unwrap();
            sent += 1;
            tokio::task::yield_now().await;
        }
    }
    outage.cancel();
    let dropped = || served.drops("overloaded") + served.drops("kernel_buffer");
    let stored = || {
        served
            .fake
            .requests
            .lock()
            .iter()
            .map(|(it, _)| it.lines.len())
            .sum::<usize>()
    };
    until(|| stored() + dropped() == sent).await;
    let held_bytes = stored() * message.len();
    assert!(
        held_bytes.abs_diff(datagrams::QUEUE_BYTES) < 1 << 20,
        "{held_bytes}"
    );
    assert_eq!(served.texts()[0], message[4..]);
}

#[tokio::test]
async fn a_node_that_stops_closes_its_side_and_stores_what_is_on_its_way() {
    let served = serve_syslog().await;
    let mut stream = TcpStream::connect(served.address).await.unwrap();
    stream.write_all(b"one\ntw").await.unwrap();
    until(|| served.texts() == ["one"]).await;
    served.stop.cancel();
    assert_eq!(stream.read(&mut [0]).await.unwrap(), 0);
    stream.write_all(b"o\nthree").await.unwrap();
    until(|| served.task.is_finished()).await;
    assert_eq!(served.texts(), ["one", "two", "three"]);
}

#[tokio::test]
async fn an_idle_connection_is_closed_and_other_protocols_are_refused() {
    let served = serve(|config| {
        config.sockets.syslog_listen = ANY_PORT;
        config.sockets.idle_timeout = Duration::from_millis(200);
    })
    .await;
    for start in [&b"POST / HTTP/1.1\r\n\r\n<13>a\n"[..], b"\x16\x03\x01\n"] {
        let _closed = served.send(start).await;
    }
    served.has_dropped("broken_connection", 2).await;
    let mut stream = TcpStream::connect(served.address).await.unwrap();
    stream.write_all(b"no end").await.unwrap();
    assert_eq!(stream.read(&mut [0]).await.unwrap(), 0);
    until(|| served.texts() == ["no end"]).await;
}
