//! Tests of delivery attempts over real connections: timeouts, long responses and files.

use std::sync::Arc;
use std::time::Duration;

use quorate_alerting::notify::{Alert, Notification, NotifyConfig, Reason, Verdict};
use quorate_notifier::{Attempt, NetworkNotifier};
use quorate_series::Labels;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

const NO_CONTENT: &str = "HTTP/1.1 204 No Content\r\n\r\n";

struct Exchange {
    verdict: Verdict,
    head: String,
    body: Vec<u8>,
}

fn notification(count: usize) -> Notification {
    let alert = Arc::new(Alert {
        labels: Labels::from_pairs([("alertname", "Disk")]).unwrap(),
        annotations: Arc::default(),
        starts_at_ms: 1,
        ends_at_ms: 0,
        updated_at_ms: 1,
        generator_url: "".into(),
    });
    Notification {
        id: "n1".to_owned(),
        receiver: "r".to_owned(),
        route: 0,
        group_key: "{}:{}".to_owned(),
        group_labels: alert.labels.clone(),
        alerts: vec![alert; count],
        reason: Reason::First,
        external_url: "http://q".into(),
        decided_at_ms: 2,
        receipt: None,
    }
}

async fn attempt(keys: String, alerts: usize, timeout: Duration) -> Verdict {
    let text = format!("route: {{receiver: r}}\nreceivers: [{{name: r, webhook_configs: [{{{keys}}}]}}]");
    let config = NotifyConfig::read(&text, &[]).unwrap();
    let attempt = Attempt {
        config: &config,
        integration: &config.receivers["r"][0],
        notification: &notification(alerts),
        timeout,
        now_ms: 2,
    };
    NetworkNotifier::new(env!("CARGO_MANIFEST_DIR").into())
        .attempt(attempt)
        .await
        .verdict
}

/// Makes one delivery attempt to a server that writes `answer` and then keeps the connection open.
async fn exchange(keys: &str, alerts: usize, timeout: Duration, answer: &str) -> Exchange {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let keys = format!("url: 'http://{}/hook', {keys}", listener.local_addr().unwrap());
    let attempt = tokio::spawn(attempt(keys, alerts, timeout));
    let mut connection = BufReader::new(listener.accept().await.unwrap().0);
    let (head, body) = read_request(&mut connection).await;
    // The write may fail, because the client hangs up on a long response.
    let _ = connection.write_all(answer.as_bytes()).await;
    Exchange {
        verdict: attempt.await.unwrap(),
        head,
        body,
    }
}

async fn read_request(connection: &mut BufReader<TcpStream>) -> (String, Vec<u8>) {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        assert_ne!(connection.read_line(&mut head).await.unwrap(), 0, "{head}");
    }
    let length = head
        .lines()
        .find_map(|line| line.strip_prefix("Content-Length: "));
    let mut body = vec![0; length.unwrap().parse().unwrap()];
    connection.read_exact(&mut body).await.unwrap();
    (head, body)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_group_arrives_whole_with_its_login() {
    let keys = "timeout: 0s, http_config: {basic_auth: {username: u, password: 12e4}}";
    let sent = exchange(keys, 5_000, Duration::MAX, NO_CONTENT).await;
    assert_eq!(sent.verdict, Verdict::Delivered);
    assert!(
        sent.head.contains("Authorization: Basic dToxMmU0\r\n"),
        "{}",
        sent.head
    );
    let body: serde_json::Value = serde_json::from_slice(&sent.body).unwrap();
    assert_eq!(body["alerts"].as_array().unwrap().len(), 5_000);
}

#[tokio::test]
async fn a_long_or_unfinished_answer_is_classified_by_its_status() {
    let answer = |status, sent| {
        format!(
            "HTTP/1.1 {status} -\r\nRetry-After: 7\r\nContent-Length: 9000000\r\n\r\n{}",
            "x".repeat(sent)
        )
    };
    let long = exchange("", 1, Duration::MAX, &answer(200, 2 << 20)).await;
    assert_eq!(long.verdict, Verdict::Delivered);
    let unfinished = exchange("timeout: 2s", 1, Duration::MAX, &answer(200, 1)).await;
    assert_eq!(unfinished.verdict, Verdict::Delivered);
    let busy = exchange("", 1, Duration::MAX, &answer(503, 2 << 20)).await;
    assert!(matches!(busy.verdict, Verdict::RetryAfter(why, wait) if why.len() < 500 && wait.as_secs() == 7));
}

#[tokio::test]
async fn the_shorter_timeout_ends_an_attempt() {
    // The operating system accepts the connections, and nobody reads from them.
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    for (own, given) in [("200ms", Duration::MAX), ("1h", Duration::from_millis(200))] {
        let keys = format!("url: 'http://{}', timeout: {own}", listener.local_addr().unwrap());
        let verdict = tokio::time::timeout(Duration::from_secs(60), attempt(keys, 1, given)).await;
        assert!(matches!(verdict.unwrap(), Verdict::Unknown(why) if why.contains("no answer within")));
    }
}

#[tokio::test]
async fn a_missing_file_is_tried_again_and_a_wrong_one_is_not_shown() {
    let missing = attempt("url_file: none".to_owned(), 1, Duration::MAX).await;
    assert!(matches!(missing, Verdict::Later(why) if why.contains("notifier/none")));
    let wrong = attempt("url_file: Cargo.toml".to_owned(), 1, Duration::MAX).await;
    assert_eq!(
        wrong,
        Verdict::Never("`url` is no address that begins with http:// or https://".to_owned())
    );
}
