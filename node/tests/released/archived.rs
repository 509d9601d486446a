//! An archive of samples, spans and log lines, local lines, an annotation and a schedule, as a release has stored them.

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use super::archive;
use super::features::{kill, post, read, run};
use super::store::Store;
use crate::support::{Cluster, assert_contains, exposed_metric, get, now_ms, wait_until};
use crate::{logs, traces};

pub(super) const NODE: &str = "archived.tar.gz";
pub(super) const BUCKET: &str = "archived-store.tar.gz";
const ANSWERS: &str = "archived.json";
const HOUR_S: i64 = 3_600;
const HOURS: i64 = 120;
/// The settings of the node. The retentions are so long that nothing expires while this test exists.
pub(super) const SETTINGS: [(&str, &str); 5] = [
    ("QUORATE_LIMITS_RETENTION", "36500d"),
    ("QUORATE_LIMITS_SPAN_RETENTION", "36500d"),
    ("QUORATE_LIMITS_LINE_RETENTION", "36500d"),
    ("QUORATE_LOGS_STORE_OWN", "false"),
    ("QUORATE_BACKUP_INTERVAL", "1h"),
];
const SCHEDULE: &str = "
route: {receiver: db}
people: [{name: ann, receiver: team}]
receivers:
- {name: team}
- {name: db, on_call: {fallback: team, layers: [{people: [ann], start: 2020-01-01 00:00, shift: 1w}]}}
";

/// Returns a node's responses to queries about the time up to `end_s`.
fn answers(address: &str, end_s: i64) -> Value {
    let end = end_s.to_string();
    let start = (end_s - 6 * HOUR_S).to_string();
    let lines = [
        ("query", logs::ALL),
        ("start", &start),
        ("end", &end),
        ("limit", "1000"),
    ];
    let samples = [("query", "old[10d]"), ("time", &end)];
    json!({
        "samples": read(address, "/api/v1/query", &samples, "/data/result"),
        "trace": read(address, "/jaeger/api/traces/a", &[], "/data"),
        "lines": read(address, "/loki/api/v1/query_range", &lines, "/data/result"),
        "annotations": read(address, "/api/annotations", &[("tags", "deploy")], ""),
    })
}

/// A sample for each of the last [`HOURS`], in OpenMetrics.
fn old_samples(now_s: i64) -> String {
    let samples = (1..=HOURS)
        .rev()
        .map(|hour| format!("old {hour} {}\n", now_s - hour * HOUR_S));
    samples.collect::<String>() + "# EOF\n"
}

/// Runs a released binary to create the fixtures in `release`. The node is killed, so the last lines are only in the
/// Raft log.
pub(crate) fn record(program: &dyn Fn() -> Command, release: &Path) {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::new();
    let began_ms = now_ms();
    let push = |cluster: &Cluster, age_h: i64, numbers| {
        let body = logs::body(began_ms - age_h * HOUR_S * 1_000, numbers);
        post(cluster.http(0), "/loki/api/v1/push", &body);
    };

    let cluster = store.start_node(program(), dir.path(), &SETTINGS);
    let address = cluster.http(0);
    let samples = store.directory().join("samples.txt");
    std::fs::write(&samples, old_samples(began_ms / 1_000)).unwrap();
    run(
        program(),
        &cluster,
        &format!("import --openmetrics {}", samples.display()),
    );
    post(address, "/v1/traces", &traces::body(1..21, 10));
    push(&cluster, 4, 0..40);
    post(
        address,
        "/api/annotations",
        r#"{"text": "v2", "tags": ["deploy"]}"#,
    );
    let schedule = json!({"alertmanager_config": SCHEDULE});
    post(address, "/alertmanager/api/v1/alerts", &schedule.to_string());
    let stored =
        || ["span", "line"].map(|record| exposed_metric(address, &format!("quorate_stored_{record}s")));
    wait_until("the counts of records", || stored() == [60.0, 40.0]);
    let limits = "cluster limits set local_retention=2d span_local_retention=1s line_local_retention=1s";
    run(program(), &cluster, limits);
    wait_until("archived records", || {
        run(program(), &cluster, "backup create");
        stored() == [0.0; 2]
    });
    run(program(), &cluster, "cluster limits set line_local_retention=0");
    push(&cluster, 2, 40..60);
    cluster.stop();

    let cluster = store.start_node(program(), dir.path(), &SETTINGS);
    run(program(), &cluster, "backup create");
    let end_s = now_ms() / 1_000 + 600;
    let backup = answers(cluster.http(0), end_s);
    push(&cluster, 1, 60..80);
    let expected = json!({"end_s": end_s, "backup": backup, "node": answers(cluster.http(0), end_s)});
    kill(cluster);
    std::fs::write(release.join(ANSWERS), format!("{expected:#}\n")).unwrap();
    archive::pack(dir.path(), &release.join(NODE));
    archive::pack(store.directory(), &release.join(BUCKET));
}

/// Whether the release's folder has this module's fixtures. The releases before format level 7 had none of the features
/// that they cover.
pub(crate) fn is_recorded(release: &Path) -> bool {
    release.join(NODE).exists()
}

/// Checks that this version gives the recorded answers, both from a release's data and archive, and after restoring the
/// release's backup.
pub(crate) fn check(release: &Path) {
    let expected: Value = serde_json::from_slice(&std::fs::read(release.join(ANSWERS)).unwrap()).unwrap();
    let end_s = expected["end_s"].as_i64().unwrap();
    let count = |series: &Value| series["values"].as_array().unwrap().len();
    let lines = expected["node"]["lines"].as_array().unwrap();
    assert_eq!(lines.iter().map(count).sum::<usize>(), 80);
    assert_eq!(count(&expected["node"]["samples"][0]), HOURS as usize);

    let dir = tempfile::tempdir().unwrap();
    archive::unpack(&release.join(NODE), dir.path());
    let store = Store::unpack(&release.join(BUCKET));
    assert_eq!(answers(store.restore().http(1), end_s), expected["backup"]);
    for when in ["as released", "after a stop by this version"] {
        let cluster = store.start_node(crate::support::quorate(), dir.path(), &SETTINGS);
        let found = answers(cluster.http(0), end_s);
        assert_eq!(found, expected["node"], "{}, {when}", release.display());
        assert_contains!(get(cluster.http(0), "/api/v1/on_call", &[]).1, "ann");
        cluster.stop();
    }
}
