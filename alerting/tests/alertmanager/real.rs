//! Runs a scenario against a real Alertmanager, in real time.

use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use quorate_alerting::notify::show_time;
use quorate_mocks::{MockServer, Response};
use serde_json::{Value, json};

use super::scenario::{SECONDS, Scenario};
use super::{CONFIG, line};

/// Returns the notifications that a real Alertmanager sends for the scenario with this seed, sorted.
pub(crate) fn notified(seed: u64) -> String {
    let (heard, messages) = mpsc::channel();
    let hook = MockServer::start(move |request| {
        heard.send((now_ms(), request.body.clone())).unwrap();
        Response::ok()
    });
    let folder = tempfile::tempdir().unwrap();
    let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let config = CONFIG.replace("127.0.0.1:1", &hook.address());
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
    play(&Scenario::new(seed, begin_ms), begin_ms, address);
    server.kill().unwrap();
    server.wait().unwrap();
    let mut lines: Vec<String> = messages
        .try_iter()
        .map(|(at_ms, body)| {
            line(
                (at_ms - begin_ms) / 1_000,
                &serde_json::from_slice(&body).unwrap(),
            )
        })
        .collect();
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
    let request = ureq::post(format!("http://{address}/api/v2/{path}")).content_type("application/json");
    assert_eq!(request.send(body.to_string()).unwrap().status(), 200);
}
