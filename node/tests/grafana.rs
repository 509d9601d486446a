//! The requests of Grafana, replayed from its source code at the addresses of `deploy/grafana/datasources.yaml`. Grafana itself
//! doesn't run.

use quorate_mocks::{MockServer, Response};
use serde_json::{Value, json};

use crate::support::{Cluster, JSON, agent, assert_contains, get, now_ms, post, status_and_text, wait_until};

const SOURCES: &str = include_str!("../../deploy/grafana/datasources.yaml");

fn sources() -> Vec<Value> {
    serde_json::from_value(serde_saphyr::from_str::<Value>(SOURCES).unwrap()["datasources"].take()).unwrap()
}

/// The path in the URL of the data source of a type.
fn base(kind: &str) -> String {
    let source = sources()
        .into_iter()
        .find(|source| source["type"] == kind)
        .unwrap();
    source["url"]
        .as_str()
        .unwrap()
        .strip_prefix("$QUORATE_URL")
        .unwrap()
        .to_owned()
}

fn send(address: &str, method: &str, path: &str, body: &str) -> (u16, String) {
    let request = http::Request::builder()
        .method(method)
        .uri(format!("http://{address}{path}"));
    status_and_text(agent().run(request.header("connection", "close").body(body).unwrap()))
}

fn json_of((status, text): (u16, String)) -> Value {
    assert!(status < 300, "{status}: {text}");
    serde_json::from_str(&text).unwrap()
}

fn each_source_passes_its_test(address: &str) {
    let ask = |kind: &str, path: &str| send(address, "GET", &(base(kind) + path), "");
    let sum = json_of(ask("prometheus", "/api/v1/query?query=1%2B1&time=4"));
    assert_eq!(sum["data"]["result"][1], "2");
    let sum = json_of(ask(
        "loki",
        "/loki/api/v1/query?query=vector(1)%2Bvector(1)&time=4000000000",
    ));
    assert_eq!(sum["data"]["result"][0]["value"][1], "2");
    assert_eq!(ask("tempo", "/api/echo").0, 200);
    assert!(json_of(ask("jaeger", "/api/services")).get("data").is_some());
    assert_eq!(ask("alertmanager", "/api/v2/status").0, 404);
    let status = json_of(ask("alertmanager", "/alertmanager/api/v2/status"));
    assert_contains!(status["config"]["original"].as_str().unwrap(), "route:");
    assert_eq!(
        json_of(ask("alertmanager", "/api/v1/status/buildinfo"))["data"]["application"],
        "Grafana Mimir"
    );
}

fn rules_can_be_edited(address: &str) {
    for (kind, path, expr) in [
        ("prometheus", "/config/v1/rules", "up == 0"),
        ("loki", "/api/prom/rules", "count_over_time({a=\"b\"}[1m]) > 0"),
    ] {
        let path = format!("{}{path}/{kind}", base(kind));
        let group = json!({"name": "g", "rules": [{"alert": "A", "expr": expr}]});
        assert_eq!(send(address, "POST", &path, &group.to_string()).0, 202);
        assert_contains!(send(address, "GET", &format!("{path}/g"), "").1, "alert: A");
        assert_eq!(send(address, "DELETE", &format!("{path}/g"), "").0, 202);
    }
}

fn notification_settings_can_be_edited_around_a_secret(address: &str) {
    let receiver = MockServer::start(|_| Response::ok());
    let path = base("alertmanager") + "/api/v1/alerts";
    assert_contains!(
        get(address, &path, &[]).1,
        "alertmanager storage object not found"
    );
    let config = format!(
        "route: {{receiver: desk, group_wait: 45s}}\nreceivers: [{{name: desk, webhook_configs: [{{url: '{}', max_alerts: 7}}]}}]",
        receiver.url("/hidden")
    );
    json_of(post(
        address,
        &path,
        &[],
        json!({"alertmanager_config": config}).to_string(),
    ));
    let read = get(address, &path, &[]).1;
    assert!(!read.contains("hidden"), "{read}");
    json_of(post(address, &path, &[], read.replace("45s", "20s")));
    let (status, refusal) = post(
        address,
        &path,
        &[],
        read.replace("max_alerts: 7", "http_config: {proxy_url: 'http://127.0.0.1:9'}"),
    );
    assert!(
        status == 400 && refusal.contains("would go elsewhere"),
        "{refusal}"
    );
    assert_contains!(get(address, &path, &[]).1, "20s");
    json_of(post(address, "/api/v1/alert_receivers/desk/test", &[], ""));
    assert_eq!(receiver.requests()[0].path(), "/hidden");
}

fn deploys_can_be_marked(address: &str) {
    let all = "/api/annotations";
    let time = now_ms();
    let ask = |method: &str, path: &str, body: Value| {
        send(address, method, &format!("{all}{path}"), &body.to_string())
    };
    let deploy = json!({"text": "v2", "tags": ["deploy", "shop"], "time": time, "timeEnd": 0, "dashboardId": 0, "data": null});
    let id = json_of(post(address, all, &[JSON], deploy.to_string()))["id"].take();
    json_of(ask(
        "POST",
        "/graphite",
        json!({"what": "a", "data": "b", "tags": "deploy cart", "when": time / 1_000 - 60}),
    ));
    json_of(ask("PATCH", &format!("/{id}"), json!({"timeEnd": time + 5})));
    let found = json_of(get(address, all, &[("tags", "deploy")]));
    assert_eq!(
        [&found[0]["timeEnd"], &found[0]["tags"][1], &found[1]["text"]],
        [&json!(time + 5), &json!("shop"), &json!("a\nb")]
    );
    assert_eq!(found[1]["time"], (time / 1_000 - 60) * 1_000);
    let in_milliseconds = ask("POST", "/graphite", json!({"what": "a", "when": time}));
    assert_contains!(in_milliseconds.1, "give seconds since 1970");
    assert_eq!(
        crate::support::get_with(address, all, ("x-scope-orgid", "other")).1,
        "[]"
    );
    assert_contains!(
        ask("POST", "", json!({"text": "x", "dashboardId": 4})).1,
        "give dashboardUID"
    );
    assert_eq!(
        [(); 2].map(|()| ask("DELETE", &format!("/{id}"), Value::Null).0),
        [200, 404]
    );
}

#[test]
fn the_provisioned_data_sources_pass_their_tests_and_can_edit() {
    let cluster = Cluster::temporary(1, &[]);
    let address = cluster.http(0);
    wait_until("the rules group", || {
        get(address, "/api/annotations", &[]).0 == 200
    });
    each_source_passes_its_test(address);
    rules_can_be_edited(address);
    notification_settings_can_be_edited_around_a_secret(address);
    deploys_can_be_marked(address);
}

#[test]
fn the_data_sources_link_only_to_each_other() {
    let uids = Vec::from_iter(
        sources()
            .iter()
            .map(|source| source["uid"].as_str().unwrap().to_owned()),
    );
    let linked = Vec::from_iter(
        SOURCES
            .lines()
            .filter_map(|line| Some(line.split_once("Uid: ")?.1.to_owned())),
    );
    assert!(
        linked.len() > 5 && linked.iter().all(|uid| uids.contains(uid)),
        "{linked:?}"
    );
}
