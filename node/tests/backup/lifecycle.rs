//! Holds, labels, deletions and thinning, and the end of a cluster's backups.

use serde_json::Value;

use super::{Store, metric, samples, write};
use crate::support::nodes::Nodes;
use crate::support::{assert_contains, wait_for, wait_until};

fn listed(store: &Store, nodes: &Nodes, name: &str) -> Value {
    let mut backups = store.backups(nodes).into_iter();
    backups
        .find(|backup| backup["backup"] == name)
        .unwrap_or_default()
}

fn await_backup(nodes: &Nodes) {
    wait_until("a backup", || {
        metric(nodes, 1, "quorate_backup_last_success_timestamp_seconds") > 0.0
    });
}

/// Checks BAK-5 and BAK-6.
#[test]
fn a_thinned_backup_is_restored_and_the_take_over_holds_the_last_one() {
    let store = Store::directory();
    let mut former = store.nodes(&["--backup-interval=1s"]).bootstrapped(1, 1);
    let flag = store.flag();
    write(&former, 1, "api", 10);
    await_backup(&former);
    let thinned = wait_for("a thinned backup with the samples", || {
        let mut backups = store.backups(&former).into_iter();
        backups.find(|backup| backup["state"] == "thinned" && backup["samples"] == 320)
    });
    let thinned = thinned["backup"].as_str().unwrap();
    former.kill(1);
    let last = store.newest(&former);

    let nodes = store.restore(thinned, 1);
    assert_eq!(samples(&nodes, 1, "api"), 10.0);
    nodes.run(&format!("backup verify --read --at {thinned} {flag}"));
    nodes.run("cluster resume");
    let said = nodes.run("backup create --take-over");
    let release = format!("backup release {last}");
    assert!(
        said.contains(&format!("held until `quorate {release}`")),
        "{said}"
    );
    let preview = nodes.run(&format!("backup preview --keep-daily 0 {flag}"));
    assert_contains!(preview, "the last of a former history", "no rule keeps it");

    assert_contains!(nodes.run(&format!("backup hold {thinned} {flag}")), "is back");
    nodes.run(&format!("backup label {thinned} incident-7 {flag}"));
    nodes.run("backup create");
    let brought_back = listed(&store, &nodes, thinned);
    assert!(brought_back["state"] == "held" && brought_back["label"] == "incident-7");

    let delete = format!("backup delete {last} {flag}");
    nodes.assert_refused(&format!("{delete} --yes"), &release);
    nodes.run(&format!("{release} {flag}"));
    nodes.assert_refused(&delete, "add --yes");
    assert_contains!(nodes.run(&format!("{delete} --yes")), "are lost");
    assert_eq!(listed(&store, &nodes, &last), Value::Null);
    nodes.assert_refused(&format!("backup hold {last} {flag}"), "has no backup");

    let delete = format!(
        "backup delete {} {} --yes {flag}",
        store.newest(&nodes),
        store.url
    );
    nodes.assert_refused(&delete, "run `quorate backup create` first");
    assert!(!nodes.run("backup create").contains(&last));
    nodes.run(&delete);
}

#[test]
#[ignore = "long: make test-long"]
fn backups_that_stop_are_reported_until_they_are_disabled() {
    let store = Store::directory();
    let file = store.path("quorate.yaml");
    let on_request = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, on_request.replace("\"0s\"", "\"1h\"")).unwrap();
    let mut nodes = store.nodes(&[]).bootstrapped(1, 1);
    await_backup(&nodes);
    // The leader records the schedule before it takes any request for a backup. So once this command has returned, the
    // schedule is recorded.
    nodes.run("backup create");
    nodes.assert_refused("backup disable", "still makes backups");
    let invited = nodes.try_run("cluster invite --host 127.0.0.1").stderr;
    assert!(
        invited.contains(&store.url) && invited.contains("store.key_file"),
        "{invited}"
    );

    for (config, why) in [
        (on_request.as_str(), "backup.interval is 0"),
        ("{}", "has no store.url"),
    ] {
        nodes.stop(1);
        std::fs::write(&file, config).unwrap();
        nodes.restart(1);
        let await_stopped = |stopped: f64| {
            wait_until("the metric", || {
                metric(&nodes, 1, "quorate_backup_stopped") == stopped
            });
        };
        await_stopped(1.0);
        nodes.assert_refused("backup status", "backups have stopped");
        let check = nodes.try_run("cluster status --check");
        assert!(
            !check.is_success && check.stdout.contains(why),
            "{}",
            check.stdout
        );
        assert_contains!(nodes.run("backup disable"), "Backups are disabled");
        await_stopped(0.0);
        nodes.run("backup status");
    }
    assert_contains!(nodes.run("backup disable"), "nothing has changed");
    assert_contains!(nodes.run("audit"), "disable backups");
}

#[test]
#[ignore = "long: make test-long"]
fn backups_are_not_disabled_while_another_node_makes_them() {
    let store = Store::directory();
    let mut nodes = Nodes::new(&[]);
    nodes.start_initial_members(2, 1, |id| Vec::from_iter((id == 1).then(|| store.flag())));
    nodes.await_all_ready();
    let disable = format!("backup disable --endpoint={}", nodes.grpc(2));
    nodes.assert_refused(&disable, "other nodes may still make backups");
}

#[test]
#[ignore = "long: make test-long"]
fn a_backup_of_a_clock_that_was_ahead_is_exported_whole() {
    let store = Store::directory();
    let mut nodes = store.nodes(&[]).bootstrapped(1, 1);
    write(&nodes, 1, "api", 10);
    nodes.stop(1);
    nodes.set_clock(1_000);
    nodes.restart(1);
    wait_until("the expiry", || {
        super::value(&nodes, 1, "count(count_over_time(noise[9y]))") == 0.0
    });
    nodes.run("backup create");
    let file = store.path("exported");
    nodes.run(&format!(
        "backup export {} --match=noise --openmetrics={}",
        store.flag(),
        file.display()
    ));
    let exported = std::fs::read_to_string(file).unwrap();
    assert_eq!(exported.matches("noise{").count() as u64, 10 * super::SERIES);
}
