//! Tests what a backup contains if things happen while it is made, and how a cluster that is restored from it behaves.

use quorate_test_support::process::KillOnDrop;
use serde_json::{Value, json};

use super::{Store, assert_rounds, delete, metric, samples, value, write};
use crate::alerts::Hook;
use crate::scraping::serve;
use crate::support::load::Load;
use crate::support::nodes::Nodes;
use crate::support::{assert_contains, data, wait_for, wait_until};

/// With this flag, a few megabytes take seconds to upload.
const SLOW: &str = "--store-bytes-per-second=1MiB";
const SAMPLES: i64 = 30_000;

/// Configures a scrape job, two alerts for the series of the job `later`, a silence for one of the alerts, and a
/// dashboard.
fn configure(nodes: &Nodes, hook: &Hook) {
    let alert = |name: &str| json!({"alert": name, "expr": "count(noise{job='later'}) > 0"});
    let rules =
        json!({"groups": [{"name": "g", "interval": "1s", "rules": [alert("Heard"), alert("Muted")]}]});
    nodes.apply("rules apply", &rules.to_string());
    let alerting = json!({
        "route": {"receiver": "hook", "group_by": ["alertname"], "group_wait": "0s"},
        "receivers": [{"name": "hook", "webhook_configs": [{"url": format!("http://{}/", hook.address)}]}],
    });
    nodes.apply("alerts config apply", &alerting.to_string());
    nodes.run("silence add Muted --comment planned --author test");
    nodes.apply("dashboards apply", crate::dashboards::FILE);
    let targets = json!([{"targets": [serve(|_, _| (200, "text/plain", "answer 42\n".into()))]}]);
    let job = json!({"job_name": "job", "scrape_interval": "1s", "static_configs": targets});
    nodes.apply("scrape apply", &json!({"scrape_configs": [job]}).to_string());
}

/// Makes a backup while replicas leave one node and the leader of the meta group is killed. Returns the killed node.
fn back_up_in_trouble(nodes: &mut Nodes) -> u64 {
    let mut create = KillOnDrop(nodes.command("backup create").spawn().unwrap());
    wait_for("the first upload", || {
        (1..=3).find(|&node| metric(nodes, node, "quorate_backup_uploaded_bytes_total") > 0.0)
    });
    let leader = wait_for("a leader", || {
        nodes.membership()["groups"][0]["leaderNode"].as_u64()
    });
    nodes.run(&format!("cluster drain {} --no-wait", leader % 3 + 1));
    nodes.kill(leader);
    assert!(wait_for("the backup", || create.0.try_wait().unwrap()).success());
    leader
}

fn is_quiet_until_resumed(nodes: &Nodes, hook: &Hook) {
    let scrapes = || value(nodes, 1, "count_over_time(answer[1h])");
    let restored = scrapes();
    assert_contains!(nodes.run("cluster status"), "is quiet");
    let counts = data(nodes.http(3), "/api/v1/alert_counts", &[]);
    assert!(
        counts["stoppage"].as_str().unwrap().contains("is quiet"),
        "{counts}"
    );
    for line in ["alerts list", "alerts history", "rules list", "silence list"] {
        let stderr = nodes.try_run(line).stderr;
        assert!(
            stderr.contains("warning: no rules are evaluated"),
            "{line}: {stderr}"
        );
    }
    assert_eq!(nodes.run("dashboards show hosts"), crate::dashboards::FILE);
    nodes.assert_refused("backup create", "quorate cluster resume");
    write(nodes, 2, "later", 1);
    assert!(delete(nodes, "later", false).1.contains("nothing was changed"));
    // Wait 2.5 s. If rules and scrapes were running, they would run twice in that time.
    let quiet_until = value(nodes, 1, "vector(time())") + 2.5;
    wait_until("the clock", || value(nodes, 1, "vector(time())") > quiet_until);
    assert_eq!((scrapes(), value(nodes, 1, "count(ALERTS)")), (restored, 0.0));
    assert_eq!(hook.received(), []);

    nodes.run("cluster resume");
    wait_until("a scrape", || scrapes() > restored);
    wait_until("a notification", || !hook.received().is_empty());
    let silenced = data(nodes.http(3), "/api/v1/alerts", &[]);
    assert_eq!(silenced["alerts"].as_array().unwrap().len(), 2, "{silenced}");
    assert_contains!(nodes.run("silence list"), "planned");
    assert_eq!(hook.received(), [("firing".to_owned(), 1, "Heard".to_owned())]);
    assert_contains!(nodes.run("audit"), "applied.yml");
}

/// Checks BAK-1.
pub(super) fn outlasts_trouble_and_is_restored_into_one_node_and_five(store: &Store) {
    let mut nodes = store.nodes(&[SLOW]).bootstrapped(3, 3);
    let hook = Hook::start();
    nodes.run("cluster set rebalance=false");
    nodes.join(4);
    configure(&nodes, &hook);
    write(&nodes, 1, "kept", SAMPLES);
    write(&nodes, 1, "deleted", 10);
    assert_eq!(delete(&nodes, "deleted", true).0, 204);
    let load = Load::start(nodes.endpoints());
    let acknowledged = wait_for("some rounds", || {
        Some(load.acknowledged()).filter(|rounds| *rounds > 3)
    });
    let killed = back_up_in_trouble(&mut nodes);
    let troubled = store.newest(&nodes);
    nodes.restart(killed);
    nodes.await_voters(&Vec::from_iter((1..=4).filter(|node| *node != killed % 3 + 1)));
    load.finish();

    // Stop the scrapes, because the checksums of the source and of its copy can be compared only without writes.
    nodes.run("scrape delete");
    let token = nodes.run("access token add restored --role admin@*");
    nodes.token = Some(token.trim().to_owned());
    let checksums = wait_for("a backup between equal checksums", || {
        let before = nodes.equal_checksums(3);
        nodes.run("backup create");
        Some(before).filter(|before| *before == nodes.equal_checksums(3))
    });
    nodes.run(&format!("backup verify --read {}", store.flag()));
    let last = store.newest(&nodes);
    let token = nodes.token.clone();
    drop(nodes);

    let mut one = store.restore(&last, 1);
    one.assert_refused("cluster checksums", "token");
    one.token = token;
    assert_eq!(one.equal_checksums(1), checksums);
    drop(one);

    let five = store.restore(&troubled, 5);
    five.equal_checksums(3);
    assert_rounds(&five, 5, acknowledged);
    assert_eq!(
        [samples(&five, 4, "kept"), samples(&five, 4, "deleted")],
        [SAMPLES as f64, 0.0]
    );
    is_quiet_until_resumed(&five, &hook);
    assert_eq!(five.logged_errors(), [""; 0]);
}

#[test]
#[ignore = "long: make test-long"]
fn a_backup_in_a_directory_outlasts_a_kill_and_a_move() {
    outlasts_trouble_and_is_restored_into_one_node_and_five(&Store::directory());
}

/// Checks BAK-1. A consumer stores its progress in another Raft group once its samples are acknowledged. The test
/// imitates that by storing the number of acknowledged rounds as a tenant's limit.
#[test]
#[ignore = "long: make test-long"]
fn no_group_of_a_backup_is_ahead_of_its_samples() {
    let store = Store::directory();
    let nodes = store.nodes(&[SLOW]).bootstrapped(1, 1);
    write(&nodes, 1, "kept", SAMPLES / 2);
    let load = Load::start(nodes.endpoints());
    wait_until("a round", || load.acknowledged() > 0);
    let note = || {
        nodes.run(&format!(
            "cluster limits set --for other max_series={}",
            load.acknowledged()
        ))
    };
    note();
    let mut create = KillOnDrop(nodes.command("backup create").spawn().unwrap());
    let ended = wait_for("the backup", || {
        note();
        create.0.try_wait().unwrap()
    });
    assert!(ended.success());
    load.finish();

    let restored = store.restore(&store.newest(&nodes), 1);
    let shown: Value = serde_json::from_str(&restored.run("cluster limits show --for other --json")).unwrap();
    let mut limits = shown["limits"].as_array().unwrap().iter();
    let noted = &limits.find(|limit| limit["name"] == "max_series").unwrap()["value"];
    assert_rounds(&restored, 1, noted.as_u64().unwrap() as u32);
}

#[test]
#[ignore = "long: make test-long"]
fn a_node_stops_if_the_bootstrapping_node_restores_another_backup_than_its_own_choice() {
    let store = Store::directory();
    let source = store.nodes(&[]).bootstrapped(1, 1);
    source.run("backup create");
    let at = format!("--at={}", store.newest(&source));
    source.run("backup create");
    let mut nodes = store.nodes(&[&format!("--restore-from={}", store.url)]);
    nodes.start_initial_members(3, 3, |id| Vec::from_iter((id == 3).then(|| at.clone())));
    let (status, log) = nodes.await_exit(3);
    assert!(!status.success() && log.contains("restore_at chooses"), "{log}");
}
