//! Spans, a dashboard, an acknowledgement and a backup, as a release has stored them.

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use super::archive;
use super::store::Store;
use crate::support::commands::{output, said};
use crate::support::nodes::Nodes;
use crate::support::{Cluster, JSON, assert_contains, get, now_ms, wait_for, wait_until};
use crate::{dashboards, traces};

const ARCHIVE: &str = "features.tar.gz";
const BACKUP: &str = "backup.tar.gz";
const ANSWERS: &str = "features.json";
/// The settings of the node. The retentions are so long that nothing expires while this test exists.
const LASTING: [(&str, &str); 4] = [
    ("QUORATE_ENABLE_ADMIN_API", "true"),
    ("QUORATE_LIMITS_RETENTION", "36500d"),
    ("QUORATE_LIMITS_SPAN_RETENTION", "36500d"),
    ("QUORATE_BACKUP_INTERVAL", "0s"),
];
const ROUTES: &str = "
route: {receiver: team, escalations: [{after: 1h, receiver: boss}]}
receivers: [{name: team}, {name: boss}]
";

pub(super) fn post(address: &str, path: &str, body: &str) {
    wait_until(path, || {
        let (status, text) = crate::support::post(address, path, &[JSON], body);
        assert!(matches!(status, 200..300 | 503), "{path}: {text}");
        status != 503
    });
}

/// The part of a response at a JSON pointer.
pub(super) fn read(address: &str, path: &str, parameters: &[(&str, &str)], pointer: &str) -> Value {
    let (status, text) = wait_for(path, || {
        Some(get(address, path, parameters)).filter(|(status, _)| *status != 503)
    });
    assert_eq!(status, 200, "{path}: {text}");
    let response: Value = serde_json::from_str(&text).unwrap();
    let found = response.pointer(pointer).cloned();
    found.unwrap_or_else(|| panic!("{path} has no {pointer}: {text}"))
}

/// Runs a command of a released program, which must succeed.
pub(super) fn run(mut program: Command, cluster: &Cluster, line: &str) {
    program
        .args(line.split(' '))
        .env("QUORATE_ENDPOINT", cluster.grpc(0));
    let output = program.output().unwrap();
    assert!(output.status.success(), "{line}: {output:?}");
}

/// Kills the only node of a cluster, and waits until it is gone.
pub(super) fn kill(cluster: Cluster) {
    cluster.kill(0);
    let address = cluster.http(0).to_owned();
    drop(cluster);
    wait_for("the node's death", || {
        std::net::TcpStream::connect(&address).err()
    });
}

fn answers(address: &str, time: &str) -> Value {
    let search = |query| {
        let window = [("q", query), ("start", "1"), ("end", time), ("limit", "100")];
        let traces = read(address, "/tempo/api/search", &window, "/traces");
        Value::from_iter(
            traces
                .as_array()
                .unwrap()
                .iter()
                .map(|trace| trace["traceID"].clone()),
        )
    };
    json!({
        "all traces": search("{}"),
        "failed traces": search("{ status = error }"),
        "a trace": read(address, "/jaeger/api/traces/a", &[], "/data"),
        "services": read(address, "/jaeger/api/services", &[], "/data"),
        "dashboards": read(address, "/api/v1/dashboards", &[], "/data"),
        "dashboard": without_report(read(address, "/api/v1/dashboards/hosts", &[], "/data")),
        "acknowledgement": read(address, "/api/v1/alert_summary", &[], "/data/alerts/0/acknowledgement"),
        "sample": read(address, "/api/v1/query", &[("query", "last_over_time(kept[1h])"), ("time", time)], "/data/result/0"),
    })
}

/// Removes a dashboard's report, because a later version may show more panels of the same file.
fn without_report(mut dashboard: Value) -> Value {
    dashboard["report"].take();
    dashboard
}

/// Runs a released binary to create the fixtures in `release`. The node is killed, so the last spans are only in the
/// Raft log.
pub(crate) fn record(program: &dyn Fn() -> Command, release: &Path) {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::new();
    let dashboard = store.directory().join("hosts.json").display().to_string();
    std::fs::write(&dashboard, dashboards::FILE).unwrap();

    let cluster = Cluster::start_by(program(), dir.path(), 1, &LASTING);
    let address = cluster.http(0);
    post(address, "/v1/traces", &traces::body(1..21, 10));
    post(address, "/api/v1/import/prometheus", "kept 1\n");
    post(
        address,
        "/alertmanager/api/v1/alerts",
        &json!({"alertmanager_config": ROUTES}).to_string(),
    );
    let alerts = json!([{"labels": {"alertname": "Handled"}, "endsAt": "2200-01-01T00:00:00Z"}]);
    post(address, "/alertmanager/api/v2/alerts", &alerts.to_string());
    run(
        program(),
        &cluster,
        "alerts ack Handled --author ana --comment mine",
    );
    run(program(), &cluster, &format!("dashboards apply {dashboard}"));
    run(program(), &cluster, "traces delete 2 --yes");
    cluster.stop();

    let cluster = store.start_node(program(), dir.path(), &LASTING);
    post(cluster.http(0), "/v1/traces", &traces::body(21..26, 10));
    run(program(), &cluster, "backup create");
    let time = (now_ms() / 1_000 + 600).to_string();
    let backup = answers(cluster.http(0), &time);
    post(cluster.http(0), "/v1/traces", &traces::body(26..31, 10));
    let expected = json!({"time": time, "backup": backup, "node": answers(cluster.http(0), &time)});
    kill(cluster);
    std::fs::write(release.join(ANSWERS), format!("{expected:#}\n")).unwrap();
    archive::pack(dir.path(), &release.join(ARCHIVE));
    archive::pack(store.directory(), &release.join(BACKUP));
}

/// Whether the release's folder has this module's fixtures. The releases before format level 6 had none of the features
/// that they cover.
pub(crate) fn is_recorded(release: &Path) -> bool {
    release.join(ARCHIVE).exists()
}

/// Checks that this version gives the recorded answers from a release's data and from its backup, and can take over the
/// release's store.
pub(crate) fn check(release: &Path, is_below_level_7: bool) {
    let mut expected: Value = serde_json::from_slice(&std::fs::read(release.join(ANSWERS)).unwrap()).unwrap();
    for source in ["node", "backup"] {
        expected[source]["dashboard"] = without_report(expected[source]["dashboard"].take());
    }
    let time = expected["time"].as_str().unwrap();
    let dir = tempfile::tempdir().unwrap();
    archive::unpack(&release.join(ARCHIVE), dir.path());
    for when in ["as released", "after a stop by this version"] {
        let cluster = Cluster::start(dir.path(), 1);
        assert_eq!(
            answers(cluster.http(0), time),
            expected["node"],
            "{}, {when}",
            release.display()
        );
        if is_below_level_7 {
            check_before_finalization(&cluster);
        }
        cluster.stop();
    }

    let store = Store::unpack(&release.join(BACKUP));
    let restored = store.restore();
    assert_eq!(
        answers(restored.http(1), time),
        expected["backup"],
        "{}",
        release.display()
    );
    restore_tenant(&store, time, &expected["backup"]);

    restored.run("cluster resume");
    restored.run("backup create --take-over");
    let in_store = format!("{} --store-key-file {}", store.url(), store.key_file());
    let listed = restored.run(&format!("backup list {in_store}"));
    assert_contains!(listed, "It is held until");
    restored.run(&format!("backup verify --read {in_store}"));
}

/// Checks that alert routing works before finalization, and that LogQL rules are refused, or skipped with
/// `--if-finalized`.
fn check_before_finalization(cluster: &Cluster) {
    assert_contains!(output(&mut cluster.command("alerts route a=b")), "team");
    assert_contains!(
        get(cluster.http(0), "/alertmanager/api/v2/receivers", &[]).1,
        "boss"
    );
    let apply = |flags: &str| {
        let mut command = cluster.command(&format!("rules apply{flags}"));
        let file = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../deploy/rules/kubernetes-events.yml"
        );
        let done = command.arg(file).output().unwrap();
        assert_contains!(said(&done), "quorate cluster finalize");
        done.status.success()
    };
    assert_eq!(["", " --if-finalized"].map(apply), [false, true]);
}

/// Restores the tenant of a released backup into a running cluster.
fn restore_tenant(store: &Store, time: &str, expected: &Value) {
    let nodes = Nodes::bootstrap(1);
    let restore = format!(
        "backup restore {} --store-key-file {} --kind receivers,dashboards,spans",
        store.url(),
        store.key_file()
    );
    // The restore must be refused while the spans are older than the retention. They are older than one minute, unless
    // the release was recorded just now.
    nodes.run("cluster limits set span_retention=1m --for default");
    nodes.assert_refused(
        &restore,
        "`quorate cluster limits set span_retention=DURATION --tenant default`",
    );
    nodes.run("cluster limits set span_retention=36500d --for default");
    nodes.run(&restore);
    let address = nodes.http(1);
    assert_contains!(nodes.run("alerts config show"), "escalations");
    assert_eq!(
        read(address, "/api/v1/dashboards/hosts", &[], "/data/json"),
        expected["dashboard"]["json"]
    );
    assert_eq!(
        read(address, "/jaeger/api/traces/a", &[], "/data"),
        expected["a trace"]
    );
    let all = [("q", "{}"), ("start", "1"), ("end", time), ("limit", "100")];
    let traces = read(address, "/tempo/api/search", &all, "/traces");
    let ids = traces
        .as_array()
        .unwrap()
        .iter()
        .map(|trace| trace["traceID"].clone());
    assert_eq!(Value::from_iter(ids), expected["all traces"]);
}
