//! Tests changes that are conditional on a revision (compare-and-set), on real nodes over HTTP and gRPC.

use quorate_client::{Client, ErrorCode, RuleChange};
use serde_json::json;

use crate::support::nodes::Nodes;
use crate::support::{agent, wait_for};

/// Sends a request, and returns the status, the `ETag` and the body of the response.
pub(crate) fn send(
    nodes: &Nodes,
    node: u64,
    line: &str,
    headers: &[(&str, &str)],
    body: &str,
) -> (u16, String, String) {
    let (method, path) = line.split_once(' ').unwrap();
    wait_for(line, || {
        let mut request = http::Request::builder()
            .method(method)
            .uri(format!("http://{}{path}", nodes.http(node)))
            .header("content-type", "application/json");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let mut response = agent().run(request.body(body).unwrap()).unwrap();
        let tag = response
            .headers()
            .get("etag")
            .map(|tag| tag.to_str().unwrap().to_owned());
        let status = response.status().as_u16();
        let text = response.body_mut().read_to_string().unwrap();
        (status != 503).then_some((status, tag.unwrap_or_default(), text))
    })
}

/// Checks that conditional requests succeed only with the object's latest revision. The requests create, change and
/// delete the object through different nodes. `body(n)` returns version `n` of the object.
fn follows_its_revision(nodes: &Nodes, post_path: &str, path: &str, body: impl Fn(u32) -> String) {
    let [post, get, delete] = [("POST", post_path), ("GET", path), ("DELETE", path)]
        .map(|(method, path)| format!("{method} {path}"));
    let status =
        |node, line: &str, header: (&str, &str), body: &str| match send(nodes, node, line, &[header], body).0
        {
            200..300 => 200,
            status => status,
        };
    assert_eq!(status(1, &post, ("if-match", "*"), &body(1)), 412, "{path}");
    assert_eq!(status(1, &post, ("if-none-match", "*"), &body(1)), 200, "{path}");
    assert_eq!(status(2, &post, ("if-none-match", "*"), &body(1)), 412, "{path}");
    let first = send(nodes, 3, &get, &[], "").1;
    assert_eq!(
        status(1, &post, ("if-match", first.trim_matches('"')), &body(2)),
        400,
        "{path}"
    );
    assert_eq!(
        status(2, &post, ("if-match", &format!("\"other\", {first}")), &body(2)),
        200,
        "{path}"
    );
    let (refused, _, message) = send(nodes, 3, &post, &[("if-match", &first)], &body(3));
    assert!(
        refused == 412 && message.contains("has changed since it was read"),
        "{path}: {message}"
    );
    assert_eq!(status(1, &delete, ("if-match", &first), ""), 412, "{path}");
    let second = send(nodes, 2, &get, &[], "").1;
    assert_eq!(status(3, &delete, ("if-match", &second), ""), 200, "{path}");
    assert_eq!(send(nodes, 1, &get, &[], "").0, 404, "{path}");
}

fn an_extension_does_not_revive_a_silence(nodes: &Nodes) {
    let id = nodes.run("silence add DiskFull").trim().to_owned();
    let path = format!("/alertmanager/api/v2/silence/{id}");
    let (_, first, _) = send(nodes, 1, &format!("GET {path}"), &[], "");
    nodes.run(&format!("silence extend {id}"));
    let (_, second, silence) = send(nodes, 2, &format!("GET {path}"), &[], "");
    let post = |tag: &str| {
        send(
            nodes,
            3,
            "POST /alertmanager/api/v2/silences",
            &[("if-match", tag)],
            &silence,
        )
        .0
    };
    assert_eq!((post(&first), post(&second)), (412, 200));
    let (_, third, _) = send(nodes, 1, &format!("GET {path}"), &[], "");
    nodes.run(&format!("silence delete {id}"));
    assert_eq!(post(&third), 412);
    assert_eq!(nodes.run("silence list"), "no silences\n");
}

async fn grpc_has_the_same_revisions(nodes: &Nodes) {
    let client = Client::builder().endpoint(nodes.grpc(2)).connect().unwrap();
    let edit = async |group: &str, yaml: &str, revision| {
        let change = RuleChange {
            namespace: "c".to_owned(),
            group: group.to_owned(),
            yaml: yaml.to_owned(),
            revision,
        };
        client
            .edit_rules(vec![change])
            .await
            .map_err(|error| error.code().unwrap())
    };
    assert_eq!(
        edit(
            "",
            "groups: [{name: g, rules: []}, {name: h, rules: []}]",
            Some(0)
        )
        .await,
        Ok(())
    );
    assert_eq!(
        edit("g", "{name: other, rules: []}", None).await,
        Err(ErrorCode::BadData)
    );
    let listed = client.rules().await.unwrap().remove(0);
    let tag = |path| {
        send(nodes, 1, path, &[], "")
            .1
            .trim_matches('"')
            .parse::<u64>()
            .unwrap()
    };
    assert_eq!(listed.revision, tag("GET /config/v1/rules/c/g"));
    assert_eq!(listed.namespace_revision, tag("GET /config/v1/rules/c"));
    assert_eq!(
        edit("h", "", Some(listed.revision)).await,
        Err(ErrorCode::Conflict)
    );
    assert_eq!(edit("g", "", Some(listed.revision)).await, Ok(()));
    assert_eq!(
        edit("", "", Some(listed.namespace_revision)).await,
        Err(ErrorCode::Conflict)
    );
    assert_eq!(client.rules().await.unwrap()[0].name, "h");

    let text = "route: {receiver: r}\nreceivers: [{name: r}]";
    assert_eq!(client.notify_config().await.unwrap().revision, Some(0));
    client.set_notify_files_at(0, text, Vec::new()).await.unwrap();
    let refused = client.set_notify_files_at(0, "", Vec::new()).await.unwrap_err();
    assert_eq!(refused.code(), Some(ErrorCode::Conflict));
    let revision = client.notify_config().await.unwrap().revision;
    assert_eq!(revision, Some(tag("GET /alertmanager/api/v1/alerts")));
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_refuses_a_change_at_an_old_revision() {
    let nodes = Nodes::bootstrap(3);
    let group =
        |version| json!({"name": "g", "rules": [{"alert": "A", "expr": format!("vector(0) > {version}")}]});
    follows_its_revision(&nodes, "/config/v1/rules/a", "/config/v1/rules/a/g", |version| {
        group(version).to_string()
    });
    let file = |version| format!("groups: [{}]", group(version));
    follows_its_revision(&nodes, "/config/v1/rules/b", "/config/v1/rules/b", file);
    let config = |secret| {
        let text = format!(
            "route: {{receiver: r}}\nreceivers: [{{name: r, webhook_configs: [{{url: 'http://127.0.0.1:1/{secret}'}}]}}]"
        );
        json!({"alertmanager_config": text}).to_string()
    };
    follows_its_revision(
        &nodes,
        "/alertmanager/api/v1/alerts",
        "/alertmanager/api/v1/alerts",
        config,
    );
    let dashboard =
        |version| json!({"uid": "d", "title": format!("Version {version}"), "panels": []}).to_string();
    follows_its_revision(&nodes, "/api/v1/dashboards", "/api/v1/dashboards/d", dashboard);
    an_extension_does_not_revive_a_silence(&nodes);
    grpc_has_the_same_revisions(&nodes).await;
}
