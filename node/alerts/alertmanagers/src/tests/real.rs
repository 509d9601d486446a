//! Tests that send alerts through `ExternalAlerting` to the real Alertmanager from Debian's package.

use std::net::TcpListener;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use prometheus_client::registry::Registry;
use quorate_mocks::{MockServer, Response};
use quorate_ruler_api::ExternalAlerting as _;
use quorate_runtime::{Clock as _, SystemClock};
use quorate_scrape_discovery::{Reading, ScrapeConfig, ScrapeOptions};
use serde_json::{Value, json};

use super::*;
use crate::Alertmanagers;

const PROGRAM: &str = "/usr/bin/prometheus-alertmanager";

struct Alertmanager {
    child: Child,
    url: String,
    _folder: tempfile::TempDir,
}

impl Alertmanager {
    /// Starts an Alertmanager whose paths begin with `/am`. Doesn't wait until it responds.
    fn start(address: &str) -> Alertmanager {
        let folder = tempfile::tempdir().unwrap();
        let config = "route: {receiver: none, group_wait: 1h}\nreceivers: [{name: none}]";
        std::fs::write(folder.path().join("config.yml"), config).unwrap();
        let child = Command::new("setpriv")
            .args([
                "--pdeathsig",
                "KILL",
                "--",
                PROGRAM,
                "--config.file=config.yml",
                "--storage.path=.",
            ])
            .args([
                "--cluster.listen-address=",
                "--log.level=error",
                "--web.route-prefix=/am",
            ])
            .arg(format!("--web.listen-address={address}"))
            .current_dir(folder.path())
            .stdin(Stdio::null())
            .spawn()
            .unwrap();
        Alertmanager {
            child,
            url: format!("http://{address}/am"),
            _folder: folder,
        }
    }

    fn get(&self, path: &str) -> Option<String> {
        ureq::get(format!("{}{path}", self.url))
            .call()
            .ok()?
            .body_mut()
            .read_to_string()
            .ok()
    }

    /// Waits until the firing alerts have exactly these label sets, and returns those alerts.
    fn await_firing(&self, labels: &[Value]) -> Vec<Value> {
        wait_for(|| {
            let mut alerts: Vec<Value> = serde_json::from_str(&self.get("/api/v2/alerts")?).ok()?;
            alerts.sort_by_key(|alert| alert["labels"]["instance"].to_string());
            alerts
                .iter()
                .map(|alert| &alert["labels"])
                .eq(labels)
                .then_some(alerts)
        })
    }
}

impl Drop for Alertmanager {
    fn drop(&mut self) {
        let _killed = self.child.kill();
        let _reaped = self.child.wait();
    }
}

fn is_missing() -> bool {
    let is_missing = !std::path::Path::new(PROGRAM).exists();
    if is_missing {
        let is_required = std::env::var("QUORATE_TEST_REQUIRE").is_ok_and(|value| value == "1");
        assert!(!is_required, "{PROGRAM} not found; run scripts/setup.sh");
        println!("SKIPPED: {PROGRAM} not found; run scripts/setup.sh");
    }
    is_missing
}

#[track_caller]
fn wait_for<T>(mut look: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(Instant::now() < deadline, "waited in vain");
        std::thread::sleep(Duration::from_millis(50));
    }
}

fn free_address() -> String {
    TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap()
        .to_string()
}

fn start(max_alerts: usize, file: &str) -> Alertmanagers {
    let options = ScrapeOptions {
        node: 1,
        max_body_bytes: 1 << 20,
        max_samples: 0,
        max_targets_per_job: 0,
        max_connections: 0,
        dns_server: None,
        allow_aws_credentials: false,
    };
    let all = Alertmanagers::new(Arc::new(SystemClock), options, Default::default(), max_alerts);
    configure(&all, file);
    all
}

fn configure(all: &Alertmanagers, file: &str) {
    all.configure(
        "a",
        &ScrapeConfig::read(file, &Reading::default()).unwrap().alerting,
    );
}

fn file(targets: &[&str], keys: &str) -> String {
    format!("alerting: {{alertmanagers: [{{static_configs: [{{targets: {targets:?}}}], {keys}}}]}}")
}

fn has_metric(all: &Alertmanagers, name: &str, url: &str, value: u64) -> bool {
    let mut registry = Registry::default();
    let mut text = String::new();
    all.register(&mut registry);
    prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
    text.contains(&format!(
        "quorate_alertmanager_{name}{{tenant=\"a\",alertmanager=\"{url}/api/v2/alerts\"}} {value}\n"
    ))
}

#[tokio::test(flavor = "multi_thread")]
async fn alerts_are_labelled_sent_and_resolved() {
    if is_missing() {
        return;
    }
    let address = free_address();
    let alertmanager = Alertmanager::start(&address);
    let file = format!(
        "
global: {{external_labels: {{site: north, alertname: Other}}}}
alerting:
  alert_relabel_configs:
  - {{source_labels: [site, instance], regex: north;hidden, action: drop}}
  - {{source_labels: [site], target_label: first}}
  alertmanagers:
  - path_prefix: am
    static_configs: [{{targets: ['{address}']}}]
    alert_relabel_configs: [{{source_labels: [first], target_label: second}}, {{action: labeldrop, regex: first}}]
"
    );
    let all = start(100, &file);
    let labeling = all.labeling("a").unwrap();
    assert_eq!(labeling.apply(&labels("a")).unwrap().get("first"), Some("north"));
    assert!(labeling.apply(&labels("hidden")).is_none() && all.labeling("b").is_none());
    configure(&all, &file);
    assert!(Arc::ptr_eq(&labeling, &all.labeling("a").unwrap()));

    let tick_ms = SystemClock.now_ms() - 2_000;
    let evaluate = |after_ms, instances: &[&str]| {
        let alerts = instances.iter().map(|instance| firing(instance, tick_ms));
        all.evaluated(RuleAlerts {
            interval_ms: 600_000,
            ..evaluation(tick_ms + after_ms, alerts)
        });
    };
    let sent =
        |instance, site| json!({"alertname": "Down", "instance": instance, "site": site, "second": site});
    evaluate(0, &["a", "b", "hidden"]);
    let alert = &alertmanager.await_firing(&[sent("a", "north"), sent("b", "north")])[0];
    let time_ms = |key: &str| {
        alert[key]
            .as_str()
            .unwrap()
            .parse::<jiff::Timestamp>()
            .unwrap()
            .as_millisecond()
    };
    assert_eq!(
        (time_ms("startsAt"), time_ms("endsAt")),
        (tick_ms, tick_ms + 2_400_000)
    );
    assert_eq!(alert["annotations"], json!({"summary": "\"a\" is down"}));
    assert_eq!(alert["generatorURL"], "http://quorate.invalid/graph");
    evaluate(1_000, &["b"]);
    alertmanager.await_firing(&[sent("b", "north")]);
    configure(&all, "");
    assert!(all.labeling("a").is_none() && all.list("a").active.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_storm_arrives_while_another_alertmanager_hangs() {
    if is_missing() {
        return;
    }
    let address = free_address();
    let hanging = TcpListener::bind("127.0.0.1:0").unwrap();
    let alertmanager = Alertmanager::start(&address);
    let targets = [&*address, &hanging.local_addr().unwrap().to_string()];
    let all = start(100_000, &file(&targets, "path_prefix: /am, timeout: 1h"));
    wait_for(|| alertmanager.get("/-/ready"));
    let tick_ms = SystemClock.now_ms();
    all.evaluated(evaluation(
        tick_ms,
        (0..100_000).map(|number| firing(&number.to_string(), tick_ms)),
    ));
    wait_for(|| has_metric(&all, "sent_alerts_total", &alertmanager.url, 100_000).then_some(()));
    let counted = r#"alertmanager_alerts_received_total{status="firing",version="v2"} 100000"#;
    assert!(alertmanager.get("/metrics").unwrap().contains(counted));
    assert!(all.list("a").problems.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn failures_and_drops_are_shown_and_what_waited_arrives() {
    if is_missing() {
        return;
    }
    let address = free_address();
    let all = start(1, &file(&[&address], "path_prefix: /am"));
    let await_problem = |words| wait_for(|| all.list("a").problems.into_iter().find(|it| it.contains(words)));
    let tick_ms = SystemClock.now_ms();
    let alerts = |count| {
        evaluation(
            tick_ms,
            (0..count).map(|number: u8| firing(&number.to_string(), tick_ms)),
        )
    };
    all.evaluated(alerts(2));
    assert!(await_problem("the last request failed").contains(&address));
    let alertmanager = Alertmanager::start(&address);
    alertmanager.await_firing(&["0", "1"].map(|instance| json!({"alertname": "Down", "instance": instance})));
    wait_for(|| all.list("a").problems.is_empty().then_some(()));

    // After a change of leadership, the state starts from scratch. The three alerts that follow are one more than the
    // queue can hold.
    all.lead_ended();
    all.evaluated(alerts(3));
    await_problem("its queue was full");
    wait_for(|| has_metric(&all, "sent_alerts_total", &alertmanager.url, 4).then_some(()));
    assert!(has_metric(&all, "dropped_alerts_total", &alertmanager.url, 1));

    // An Alertmanager that is discovered later gets the firing alerts without waiting for a tick. A refused request
    // isn't retried.
    configure(&all, &file(&[&address], "path_prefix: /wrong"));
    await_problem("the last request failed: server returned HTTP status 404");
    assert!(has_metric(
        &all,
        "dropped_alerts_total",
        &format!("http://{address}/wrong"),
        3
    ));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redirect_that_loses_the_alerts_is_no_success() {
    if is_missing() {
        return;
    }
    let alertmanager = Alertmanager::start(&free_address());
    let location = format!("{}/api/v2/alerts", alertmanager.url);
    let proxy = MockServer::start(move |_| Response::new(301, "").header("location", &location));
    wait_for(|| alertmanager.get("/-/ready"));
    let all = start(1, &file(&[&proxy.address()], ""));
    let tick_ms = SystemClock.now_ms();
    all.evaluated(evaluation(tick_ms, [firing("a", tick_ms)]));
    let problem = wait_for(|| {
        all.list("a")
            .problems
            .into_iter()
            .find(|it| it.contains("dropped"))
    });
    assert!(problem.contains("as after a redirect"), "{problem}");
}
