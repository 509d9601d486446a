//! Rules, alerts, a silence and a pending notification, as a release has stored them.

use std::path::Path;
use std::process::Command;

use quorate_mocks::{MockServer, Response};
use quorate_proto::TENANT_HEADER;
use serde_json::{Value, json};

use super::archive;
use crate::support::{Cluster, agent, get_with, wait_for, wait_until};

const ARCHIVE: &str = "alerting.tar.gz";
const ANSWERS: &str = "alerting.json";
const TENANT: &str = "on-call";
/// The receiver's configuration. The file `hook-url` is missing while the release runs, so the notification stays
/// pending.
const CONFIG: &str = "
route: {receiver: hook, group_wait: 0s}
receivers: [{name: hook, webhook_configs: [{url_file: hook-url}]}]
";
const RULES: &str = "
name: always
interval: 1s
rules:
- {alert: Firing, expr: vector(1), annotations: {summary: 'The value is {{ $value }}'}}
- {alert: Silenced, expr: vector(1)}
- {alert: Pending, expr: vector(1), for: 100y}
";

fn post(cluster: &Cluster, path: &str, body: &str) {
    wait_until(path, || {
        let request = agent().post(format!("http://{}{path}", cluster.http(0)));
        let answer = request.header(TENANT_HEADER, TENANT).send(body).unwrap();
        answer.status().is_success()
    });
}

fn get(cluster: &Cluster, path: &str) -> String {
    wait_for(path, || {
        let (status, text) = get_with(cluster.http(0), path, (TENANT_HEADER, TENANT));
        (200..300).contains(&status).then_some(text)
    })
}

/// Returns the given fields of each item of a list.
fn listed(cluster: &Cluster, path: &str, list: &str, fields: &[&str]) -> Value {
    let answer: Value = serde_json::from_str(&get(cluster, path)).unwrap();
    let items = answer.pointer(list).unwrap().as_array().unwrap().iter();
    items
        .map(|item| {
            fields
                .iter()
                .map(|field| item.pointer(field).cloned())
                .collect::<Value>()
        })
        .collect()
}

fn answers(cluster: &Cluster) -> Value {
    let alerts = ["/labels", "/annotations", "/startsAt", "/status/silencedBy"];
    let silences = ["/id", "/matchers", "/startsAt", "/endsAt", "/comment"];
    json!({
        "rules": get(cluster, "/config/v1/rules"),
        "active": listed(cluster, "/api/v1/alerts", "/data/alerts", &["/labels", "/state", "/activeAt"]),
        "alerts": listed(cluster, "/alertmanager/api/v2/alerts", "", &alerts),
        "silences": listed(cluster, "/alertmanager/api/v2/silences", "", &silences),
    })
}

/// Runs a released binary to create the fixtures in `release`.
pub(crate) fn record(program: Command, release: &Path) {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::start_by(program, dir.path(), 1, &[]);
    let silence = json!({
        "matchers": [{"name": "alertname", "value": "Sil.*", "isRegex": true}],
        "startsAt": "2020-01-01T00:00:00Z",
        "endsAt": "2200-01-01T00:00:00Z",
        "createdBy": "me",
        "comment": "for long",
    });
    post(&cluster, "/alertmanager/api/v2/silences", &silence.to_string());
    post(
        &cluster,
        "/alertmanager/api/v1/alerts",
        &json!({"alertmanager_config": CONFIG}).to_string(),
    );
    post(&cluster, "/config/v1/rules/file", RULES);
    wait_until("an attempt", || {
        let is_failed =
            |line: &str| line.starts_with("quorate_notification_attempts") && line.contains("\"failed\"");
        get(&cluster, "/metrics").lines().any(is_failed)
    });
    std::fs::write(release.join(ANSWERS), format!("{:#}\n", answers(&cluster))).unwrap();
    cluster.stop();
    archive::pack(dir.path(), &release.join(ARCHIVE));
}

/// Whether the release's folder has the alerting fixtures. The first release had no alerts.
pub(crate) fn is_recorded(release: &Path) -> bool {
    release.join(ARCHIVE).exists()
}

/// Starts a node on the data that a release has stored. Checks that the node sends the pending notification and gives
/// the recorded answers.
pub(crate) fn check(release: &Path) {
    let expected = std::fs::read(release.join(ANSWERS)).unwrap();
    let expected: Value = serde_json::from_slice(&expected).unwrap();
    let dir = tempfile::tempdir().unwrap();
    archive::unpack(&release.join(ARCHIVE), dir.path());
    let hook = MockServer::start(|_| Response::ok());
    std::fs::write(dir.path().join("node-1/data/hook-url"), hook.url("/")).unwrap();
    let cluster = Cluster::start_with(dir.path(), 1, &[]);
    let request = wait_for("the notification that waited", || {
        hook.requests().into_iter().next()
    });
    let body: Value = serde_json::from_slice(&request.body).unwrap();
    assert_eq!(body["commonAnnotations"]["summary"], "The value is 1");
    assert_eq!(answers(&cluster), expected, "{}", release.display());
    cluster.stop();
}
