//! `quorate backup restore`: parts of one tenant go back into the running cluster.

use serde_json::json;

use super::Store;
use crate::dashboards::FILE;
use crate::revisions::send;
use crate::support::assert_contains;
use crate::support::nodes::Nodes;
use crate::traces::{self, await_value, body, search};

const OBJECTS: &str = "--kind rules,silences,receivers,dashboards";

fn put_group(nodes: &Nodes, name: &str, threshold: u32) {
    let group = json!({"name": name, "rules": [{"alert": "A", "expr": format!("vector(0) > {threshold}")}]});
    assert_eq!(
        send(nodes, 1, "POST /config/v1/rules/team", &[], &group.to_string()).0,
        202
    );
}

fn put_config(nodes: &Nodes, secret: &str) {
    let text = format!(
        "route: {{receiver: r}}\nreceivers: [{{name: r, webhook_configs: [{{url: 'http://127.0.0.1:1/{secret}'}}]}}]"
    );
    let config =
        json!({"alertmanager_config": text, "template_files": {"t": "{{ define \"t\" }}kept{{ end }}"}});
    assert_eq!(
        send(
            nodes,
            1,
            "POST /alertmanager/api/v1/alerts",
            &[],
            &config.to_string()
        )
        .0,
        201
    );
}

/// Returns what the commands show of a tenant's rules, silences, notification configuration and dashboard.
fn objects(nodes: &Nodes, tenant: &str) -> [String; 4] {
    let lines = [
        "rules show",
        "silence list --json",
        "alerts config show",
        "dashboards show hosts",
    ];
    lines.map(|line| nodes.try_run(&format!("{line} --tenant {tenant}")).stdout)
}

#[track_caller]
fn assert_lines(output: &str, expected: &[&str]) {
    for line in expected {
        assert!(
            output.lines().any(|printed| printed.starts_with(line)),
            "no {line:?} in:\n{output}"
        );
    }
}

#[test]
fn a_tenant_gets_back_what_it_lacks_and_keeps_what_it_has() {
    let store = Store::directory();
    let nodes = store.nodes(&[]).bootstrapped(1, 1);
    let restore = |flags: &str| format!("backup restore {} {flags}", store.flag());
    ["deleted", "edited", "same"]
        .iter()
        .for_each(|name| put_group(&nodes, name, 1));
    put_config(&nodes, "first");
    nodes.apply("dashboards apply", FILE);
    let [silence, ended] =
        ["DiskFull", "Ended"].map(|name| nodes.run(&format!("silence add {name}")).trim().to_owned());
    nodes.run(&format!("silence delete {ended}"));
    nodes.run("silence add Foreign --tenant other");
    nodes.run("backup create");
    let backed_up = objects(&nodes, "default");
    assert!(backed_up.iter().all(|shown| shown.len() > 20), "{backed_up:?}");

    assert_eq!(
        send(&nodes, 1, "DELETE /config/v1/rules/team/deleted", &[], "").0,
        202
    );
    put_group(&nodes, "edited", 2);
    put_group(&nodes, "later", 1);
    put_config(&nodes, "second");
    nodes.run("dashboards delete hosts");
    nodes.run(&format!("silence delete {silence}"));
    let damaged = objects(&nodes, "default");
    let planned = nodes.run(&restore(&format!("{OBJECTS} --dry-run --replace")));
    let would = [
        "would add rule group team/deleted",
        "would replace rule group team/edited",
        "would replace the notification configuration",
        &format!("would replace silence {silence} (alertname=\"DiskFull\")"),
        "would add dashboard hosts",
        "3 rule groups in the backup: 1 to add, 1 to replace, 1 unchanged",
    ];
    assert_lines(&planned, &would);
    assert_eq!(objects(&nodes, "default"), damaged);

    let careful = nodes.try_run(&restore(OBJECTS));
    assert!(
        !careful.is_success && careful.stderr.contains("another version of 3 objects; --replace"),
        "{}",
        careful.stderr
    );
    assert_lines(
        &careful.stdout,
        &["added rule group team/deleted", "kept rule group team/edited"],
    );
    let [rules, silences, _, dashboard] = objects(&nodes, "default");
    assert_contains!(rules, "deleted", "> 2");
    assert_eq!((&silences, &dashboard), (&damaged[1], &backed_up[3]));

    let one = nodes.run(&restore("--kind rules,silences --only team/edited --replace"));
    assert_lines(&one, &["replaced rule group team/edited", "0 silences"]);
    nodes.run(&restore(&format!("{OBJECTS} --replace")));
    assert_eq!(
        send(&nodes, 1, "DELETE /config/v1/rules/team/later", &[], "").0,
        202
    );
    assert_eq!(objects(&nodes, "default"), backed_up);

    let copied = nodes.run(&restore(&format!("{OBJECTS} --to-tenant copy")));
    assert_lines(
        &copied,
        &[
            &format!("skipped silence {ended}"),
            "2 silences in the backup: 1 added, 1 skipped",
        ],
    );
    for tenant in ["default", "copy"] {
        let again = nodes.run(&restore(&format!("{OBJECTS} --to-tenant {tenant}")));
        assert!(!again.contains("added") && !again.contains("replaced"), "{again}");
        assert_lines(
            &again,
            &["1 notification configuration in the backup: 1 unchanged"],
        );
        assert_eq!(objects(&nodes, tenant), backed_up);
    }
    nodes.run("silence add DiskFull --duration 2h --tenant by-hand");
    assert_contains!(
        nodes.run(&restore("--kind silences --to-tenant by-hand")),
        "covers it"
    );
    nodes.assert_refused(
        &restore(&format!("{OBJECTS} --tenant nobody")),
        "nothing of these kinds",
    );
    nodes.assert_refused(&restore("--kind rules --only nothing"), "named \"nothing\"");
}

#[test]
#[ignore = "long: make test-long"]
fn spans_are_restored_once_and_counted_once() {
    let store = Store::directory();
    let nodes = store.nodes(&["--traces-metrics-interval=1s"]).bootstrapped(3, 3);
    let restore = |flags: &str| nodes.run(&format!("backup restore {} --kind spans{flags}", store.flag()));
    let trace = |tenant| {
        send(
            &nodes,
            2,
            "GET /jaeger/api/traces/2",
            &[("x-scope-orgid", tenant)],
            "",
        )
        .2
    };
    traces::send(&nodes, 1, &body(1..301, 2_000));
    await_value(&nodes, "sum(traces_spanmetrics_calls_total)", "900");
    nodes.run("backup create");
    let original = trace("default");
    nodes.run("traces delete 2 3 --yes --no-backup");
    assert_lines(
        &restore(" --dry-run"),
        &["900 spans in the backup: 6 to add, 894 unchanged"],
    );
    assert_lines(&restore(""), &["900 spans in the backup: 6 added, 894 unchanged"]);
    assert_lines(&restore(""), &["900 spans in the backup: 900 unchanged"]);
    assert_lines(
        &restore(" --to-tenant copy"),
        &["900 spans in the backup: 900 added"],
    );
    assert_eq!([trace("default"), trace("copy")], [original.clone(), original]);
    // Every group counts spans in the order of its log, so these new spans are counted after the restored spans.
    traces::send(&nodes, 1, &body(301..351, 10));
    await_value(&nodes, "sum(traces_spanmetrics_calls_total)", "1050");
    assert_eq!(search(&nodes, 3, "{}"), Vec::from_iter(1..351));
}

#[test]
#[ignore = "long: make test-long"]
fn restored_spans_displace_no_stored_ones() {
    let store = Store::directory();
    let nodes = store
        .nodes(&["--traces-groups=1", "--traces-max-disk-bytes=16MiB"])
        .bootstrapped(1, 1);
    for first in [1, 501, 1_001] {
        traces::send(&nodes, 1, &body(first..first + 500, 2_000));
    }
    nodes.run("backup create");
    let restore = |copy| {
        nodes.try_run(&format!(
            "backup restore {} --kind spans --to-tenant copy{copy}",
            store.flag()
        ))
    };
    let refused = (0..12).map(restore).find(|outcome| !outcome.is_success).unwrap();
    assert_contains!(refused.stderr, "traces.max_disk_bytes");
    assert_eq!(search(&nodes, 1, "{}"), Vec::from_iter(1..1_501));
}

#[test]
fn rules_that_were_written_in_the_web_ui_are_restored() {
    let store = Store::directory();
    let nodes = store.nodes(&[]).bootstrapped(1, 1);
    let group = json!({"name": "g", "rules": [{"alert": "FromTheBrowser", "expr": "vector(0) > 1"}]});
    assert_eq!(
        send(
            &nodes,
            1,
            "POST /config/v1/rules/ui:team",
            &[],
            &group.to_string()
        )
        .0,
        202
    );
    nodes.run("backup create");
    let restored = nodes.run(&format!(
        "backup restore {} --kind rules --to-tenant copy",
        store.flag()
    ));
    assert_lines(&restored, &["added rule group ui:team/g"]);
    assert_contains!(nodes.run("rules show --tenant copy"), "FromTheBrowser");
}
