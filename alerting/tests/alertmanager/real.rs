//! Plays a scenario to a real Alertmanager, in real time.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use quorate_alerting::notify::show_time;
use serde_json::{Value, json};

use super::scenario::{SECONDS, Scenario};
use super::{CONFIG, line};

/// What it tells, sorted.
pub(crate) fn notified(seed: u64) -> String {
    let listen = || TcpListener::bind("127.0.0.1:0").unwrap();
    let (folder, hook) = (tempfile::tempdir().unwrap(), listen());
    let address = listen().local_addr().unwrap();
    let config = CONFIG.replace("127.0.0.1:1", &hook.local_addr().unwrap().to_string());
    std::fs::write(folder.path().join("config.yml"), config).unwrap();
    let mut server = Command::new("setpriv")
        .args(["--pdeathsig", "KILL", "--", "prometheus-alertmanager"])
        .args([
            "--config.file=config.yml",
            "--storage.path=.",
            "--cluster.listen-address=",
        ])
        .args(["--log.level=error", &format!("--web.listen-address={address}")])
        .current_dir(folder.path())
        .stdin(Stdio::null())
        .spawn()
        .unwrap();
    while TcpStream::connect(address).is_err() {
        assert!(server.try_wait().unwrap().is_none(), "Alertmanager ended");
        std::thread::sleep(Duration::from_millis(50));
    }
    let begin_ms = now_ms() + 3_000;
    let (heard, lines) = mpsc::channel();
    std::thread::spawn(move || {
        for connection in hook.incoming() {
            let message = take(connection.unwrap());
            heard.send(line((now_ms() - begin_ms) / 1_000, &message)).unwrap();
        }
    });
    play(&Scenario::new(seed, begin_ms), begin_ms, address);
    server.kill().unwrap();
    server.wait().unwrap();
    let mut lines: Vec<String> = lines.try_iter().collect();
    lines.sort();
    lines.concat()
}

fn play(scenario: &Scenario, begin_ms: i64, address: SocketAddr) {
    for silence in &scenario.silences {
        let silence = json!({
            "matchers": silence.matchers,
            "startsAt": show_time(silence.starts_at_ms),
            "endsAt": show_time(silence.ends_at_ms),
            "createdBy": silence.created_by,
            "comment": silence.comment,
        });
        post(address, "silences", &silence);
    }
    for time_ms in (0..=SECONDS).map(|second| begin_ms + second * 1_000) {
        let wait_ms = u64::try_from(time_ms - now_ms()).expect("the machine is too busy to keep time");
        std::thread::sleep(Duration::from_millis(wait_ms));
        let alerts = scenario.sent_at(time_ms).map(|alert| {
            json!({
                "labels": BTreeMap::from_iter(alert.labels.iter()),
                "annotations": alert.annotations,
                "startsAt": show_time(alert.starts_at_ms),
                "endsAt": show_time(alert.ends_at_ms),
            })
        });
        post(address, "alerts", &alerts.collect());
    }
}

fn now_ms() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

fn post(address: SocketAddr, path: &str, body: &Value) {
    let (mut connection, body) = (TcpStream::connect(address).unwrap(), body.to_string());
    let headers = format!("content-type: application/json\r\ncontent-length: {}", body.len());
    write!(
        connection,
        "POST /api/v2/{path} HTTP/1.0\r\n{headers}\r\n\r\n{body}"
    )
    .unwrap();
    let mut answer = String::new();
    connection.read_to_string(&mut answer).unwrap();
    assert!(answer.starts_with("HTTP/1.0 200"), "{answer}");
}

/// Alertmanager's message is one line.
fn take(mut connection: TcpStream) -> Value {
    let mut lines = BufReader::new(&connection).lines().map(Result::unwrap);
    let body = lines.find(|line| line.starts_with('{')).unwrap();
    connection.write_all(b"HTTP/1.0 200 OK\r\n\r\n").unwrap();
    serde_json::from_str(&body).unwrap()
}
