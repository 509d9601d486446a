//! `quorate alerts compare` with a real Alertmanager.

use std::path::Path;
use std::process::Command;

use quorate_test_support::process::Process;

use crate::support::commands::said;
use crate::support::{Cluster, JSON, TIMEOUT, agent, assert_contains, free_address, is_missing, post};

const PROGRAM: &str = "prometheus-alertmanager";
/// The configuration of the Alertmanager that is compared. With its `group_wait`, no notification is due before the
/// test ends.
const OLD: &str = "
route:
  receiver: pager
  group_wait: 1h
  routes: [{receiver: 'null', matchers: [alertname=Watchdog]}, {receiver: shop, matchers: ['namespace=~(shop|pay)']}]
receivers:
  - {name: 'null'}
  - {name: pager, webhook_configs: [{url: 'http://127.0.0.1:1/pager'}]}
  - {name: shop, webhook_configs: [{url: 'http://127.0.0.1:1/shop'}]}
";

fn start_alertmanager(dir: &Path, address: &str) -> Process {
    std::fs::write(dir.join("alertmanager.yml"), OLD).unwrap();
    let mut command = Command::new(PROGRAM);
    command.args([
        "--config.file=alertmanager.yml",
        "--storage.path=.",
        "--cluster.listen-address=",
    ]);
    command
        .arg(format!("--web.listen-address={address}"))
        .current_dir(dir);
    let mut process = Process::spawn("Alertmanager", command, &dir.join("log")).unwrap();
    let is_ready = || {
        agent().get(format!("http://{address}/-/ready")).call()?;
        Ok(())
    };
    process.await_that("its readiness", TIMEOUT, is_ready).unwrap();
    process
}

#[test]
fn it_fails_only_if_an_alert_would_no_longer_reach_anybody() {
    if is_missing("the comparison of routes", &[PROGRAM]) {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let address = free_address();
    let _alertmanager = start_alertmanager(dir.path(), &address);
    let alerts =
        r#"[{"labels": {"alertname": "Watchdog"}}, {"labels": {"alertname": "Slow", "namespace": "pay"}}]"#;
    assert_eq!(post(&address, "/api/v2/alerts", &[JSON], alerts).0, 200);
    let cluster = Cluster::temporary(1, &[]);
    let compare = || {
        let output = cluster
            .command(&format!("alerts compare http://{address}"))
            .output()
            .unwrap();
        (output.status.success(), said(&output))
    };
    let compare_with = |config: &str| {
        let file = dir.path().join("new.yml");
        std::fs::write(&file, config).unwrap();
        cluster.run(&format!("alerts config apply {}", file.display()));
        compare()
    };

    let (has_passed, text) = compare();
    assert!(!has_passed, "{text}");
    assert_contains!(text, "7 alerts would reach nobody");

    // Both current alerts keep their receivers, so only the example alerts show that all other alerts would be lost.
    let (has_passed, text) = compare_with(&OLD.replace("receiver: pager", "receiver: 'null'"));
    assert!(!has_passed, "{text}");
    assert_contains!(text, "4 alerts would reach nobody");

    let (has_passed, text) = compare_with(&OLD.replace("receiver: shop", "receiver: pager"));
    assert!(has_passed, "{text}");
    assert_contains!(text, "alertname=Slow namespace=pay");

    // No current alert takes the new route, so only the example alerts can show the loss.
    let (has_passed, text) = compare_with(&OLD.replace(
        "routes: [",
        "routes: [{receiver: 'null', matchers: [namespace=shop]}, ",
    ));
    assert!(!has_passed, "{text}");
    assert_contains!(text, "2 alerts would reach nobody");
    let of_pay = cluster.run(&format!(
        "alerts compare http://{address} --matcher namespace=pay"
    ));
    assert_contains!(of_pay, "1 current alert and");

    let muted = OLD.replace(
        "receiver: shop,",
        "receiver: shop, mute_time_intervals: [always],",
    );
    let always = "time_intervals: [{name: always, time_intervals: [{weekdays: ['sunday:saturday']}]}]";
    let (has_passed, text) = compare_with(&format!("{muted}{always}"));
    assert!(!has_passed, "{text}");
    assert_contains!(text, "3 alerts would reach nobody");

    let (has_passed, text) = compare_with(OLD);
    assert!(has_passed, "{text}");
    assert_contains!(
        text,
        "2 current alerts and the examples for each route reach the same receivers"
    );
}

#[test]
fn an_alertmanager_that_does_not_respond_is_given_up_at_the_timeout() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", silent.local_addr().unwrap());
    let cluster = Cluster::temporary(1, &[]);
    let mut command = cluster.command(&format!("alerts compare {url} --timeout 1s"));
    let output = command.output().unwrap();
    assert!(!output.status.success());
    assert_contains!(said(&output), "1s");
}
