//! Messages, revisions, origins and credentials.

use std::time::Duration;

use quorate_access::{NewSecret, Tokens};
use quorate_api::Token;
use tokio_util::sync::CancellationToken;

use super::*;
use crate::endpoint::{MAX_BATCH, MAX_REQUEST_BYTES};
use crate::protocol::{MAX_ID_BYTES, REVISIONS};

const VERSION: &str = "mcp-protocol-version";
const MODERN: (&str, &str) = (VERSION, "2026-07-28");

fn in_revision(revision: &str, mut request: Value) -> Value {
    request["params"]["_meta"] = json!({
        "io.modelcontextprotocol/protocolVersion": revision,
        "io.modelcontextprotocol/clientCapabilities": {},
    });
    request
}

fn up() -> Value {
    tool_call("query", json!({"query": "up"}))
}

fn error_of(reply: &Reply) -> (u16, i64) {
    (
        reply.status,
        reply.body["error"]["code"].as_i64().unwrap_or_default(),
    )
}

#[tokio::test]
async fn legacy_clients_negotiate_and_get_no_session() {
    let node = node();
    let same = REVISIONS[1..].iter().map(|revision| (*revision, *revision));
    for (wanted, offered) in same.chain([("2099-01-01", "2025-11-25"), ("2026-07-28", "2025-11-25")]) {
        let reply = node
            .post(&[], request("initialize", json!({"protocolVersion": wanted})))
            .await;
        assert_eq!(reply.body["result"]["protocolVersion"], offered);
        assert_eq!(reply.body["result"]["capabilities"], json!({"tools": {}}));
        assert!(!reply.headers.contains_key("mcp-session-id"));
        let headers = [(VERSION, offered), ("mcp-session-id", "of another server")];
        let ping = node.post(&headers, request("ping", json!({}))).await;
        assert_eq!(ping.body, json!({"jsonrpc": "2.0", "id": 7, "result": {}}));
    }
    let notified = node
        .post(
            &[],
            json!({"jsonrpc": "2.0", "method": "notifications/initialized"}),
        )
        .await;
    assert_eq!((notified.status, notified.body), (202, Value::Null));
    assert_eq!(
        error_of(&node.post(&[], request("prompts/list", json!({}))).await),
        (200, -32601)
    );
    let unknown = node.post(&[], tool_call("delete_series", json!({}))).await;
    assert_eq!(error_of(&unknown), (200, -32602));
    assert_says(&unknown.body, "query_range");
    for request in [Request::get("/mcp"), Request::delete("/mcp")] {
        let response = node
            .router
            .clone()
            .oneshot(request.body(Body::empty()).unwrap())
            .await;
        assert_eq!(response.unwrap().status(), 405);
    }
}

#[tokio::test]
async fn modern_requests_stand_alone_and_their_headers_must_agree() {
    let node = node();
    for method in ["server/discover", "tools/list"] {
        let reply = node
            .post(
                &[MODERN, ("mcp-method", method)],
                in_revision(MODERN.1, request(method, json!({}))),
            )
            .await;
        let result = &reply.body["result"];
        assert_eq!(
            [&result["resultType"], &result["cacheScope"]],
            ["complete", "public"]
        );
        assert!(result["ttlMs"].is_u64());
        assert_eq!(
            result["_meta"]["io.modelcontextprotocol/serverInfo"]["name"],
            "quorate"
        );
    }
    let method = ("mcp-method", "tools/call");
    let name = ("mcp-name", "query");
    for (headers, expected) in [
        (&[MODERN, method, name][..], (200, 0)),
        (&[MODERN, method, ("mcp-name", "=?base64?cXVlcnk=?=")], (200, 0)),
        (&[MODERN, method, ("mcp-name", "list_alerts")], (400, -32020)),
        (
            &[MODERN, method, name, ("mcp-name", "list_alerts")],
            (400, -32020),
        ),
        (&[MODERN, method], (400, -32020)),
        (&[MODERN, ("mcp-method", "tools/list"), name], (400, -32020)),
        (&[method, name], (400, -32020)),
        (&[(VERSION, "2025-11-25"), method, name], (400, -32020)),
    ] {
        let reply = node.post(headers, in_revision(MODERN.1, up())).await;
        assert_eq!(
            (error_of(&reply), &reply.body["id"]),
            (expected, &json!(7)),
            "{headers:?}"
        );
    }
    assert_eq!(node.fake.asked.lock().len(), 2);
    assert_eq!(
        error_of(&node.post(&[MODERN, method, name], up()).await),
        (400, -32602)
    );
    let future = node
        .post(
            &[(VERSION, "2099-01-01"), method, name],
            in_revision("2099-01-01", up()),
        )
        .await;
    assert_eq!(error_of(&future), (400, -32022));
    assert_eq!(
        future.body["error"]["data"],
        json!({"supported": REVISIONS, "requested": "2099-01-01"})
    );
    let removed = node
        .post(
            &[MODERN, ("mcp-method", "ping")],
            in_revision(MODERN.1, request("ping", json!({}))),
        )
        .await;
    assert_eq!(error_of(&removed), (404, -32601));
}

#[tokio::test]
async fn malformed_and_large_requests_are_refused() {
    let node = node();
    let ping = |id: Value| json!({"jsonrpc": "2.0", "id": id, "method": "ping"});
    assert_eq!(error_of(&node.post(&[], "{").await), (400, -32700));
    for message in [
        json!(1),
        json!([]),
        json!({"id": 1, "method": "ping"}),
        json!({"jsonrpc": "2.0", "id": 1, "result": {}}),
        request("ping", json!([])),
        ping(Value::Null),
        ping("x".repeat(MAX_ID_BYTES + 1).into()),
        vec![ping(1.into()); MAX_BATCH + 1].into(),
    ] {
        assert_eq!(
            error_of(&node.post(&[], &message).await),
            (400, -32600),
            "{message}"
        );
    }
    let mut batch = vec![ping("x".repeat(MAX_ID_BYTES).into()); MAX_BATCH - 1];
    batch.push(json!({"jsonrpc": "2.0", "method": "notifications/initialized"}));
    assert_eq!(
        length(&node.post(&[], Value::from(batch)).await.body),
        MAX_BATCH - 1
    );
    assert_eq!(
        node.post(&[("content-type", "text/plain")], ping(1.into()))
            .await
            .status,
        415
    );
    let text = ping(1.into()).to_string();
    let padded = |bytes: usize| format!("{text}{}", " ".repeat(bytes - text.len()));
    assert_eq!(node.post(&[], padded(MAX_REQUEST_BYTES)).await.status, 200);
    assert_eq!(node.post(&[], padded(MAX_REQUEST_BYTES + 1)).await.status, 413);
}

#[tokio::test]
async fn only_listed_pages_may_call() {
    let usual = node_with(|config| config.alerting.external_url = "https://example.org/q".into());
    let listing = node_with(|config| config.http_cors_origin.0 = "https://chat\\.example".into());
    for (node, origin, status) in [
        (&usual, "https://example.org", 200),
        (&usual, "http://localhost:6274", 200),
        (&usual, "http://[::1]:6274", 200),
        (&usual, "http://rebound.example:7400", 403),
        (&usual, "http://localhost.example", 403),
        (&usual, "null", 403),
        (&listing, "https://chat.example", 200),
        (&listing, "http://localhost:6274", 403),
    ] {
        // These are the headers of a DNS rebinding attack. The page's host name points at the node, so the browser
        // treats the request as same-origin.
        let headers = [
            ("origin", origin),
            ("host", "rebound.example:7400"),
            ("sec-fetch-site", "same-origin"),
        ];
        assert_eq!(node.post(&headers, up()).await.status, status, "{origin}");
    }
    assert_eq!(usual.fake.asked.lock().len(), 3);
    assert_eq!(usual.app.access.refusals().all()[0].what, "POST /mcp query");
}

#[tokio::test]
async fn tokens_and_tenants_apply_and_refusals_are_audited_with_their_tool() {
    let node = node();
    let mut tokens = Tokens::new();
    let [reader, writer] = ["read@a", "write@a"].map(|scope| {
        let NewSecret { id, hash, text, .. } = NewSecret::random();
        let token = Token {
            id: id.clone(),
            name: scope.into(),
            scopes: vec![scope.parse().unwrap()],
            created_ms: 0,
            expires_ms: i64::MAX,
        };
        tokens.insert(id, (token, hash));
        format!("Bearer {text}")
    });
    node.app.access.set_tokens(tokens);
    assert_eq!(node.post(&[("authorization", &reader)], up()).await.status, 200);
    assert!(node.asked().starts_with("a InstantParams"));

    let missing = node.post(&[], request("tools/list", json!({}))).await;
    assert_eq!(error_of(&missing), (401, 401));
    assert_eq!(missing.headers["www-authenticate"], "Bearer realm=\"quorate\"");
    let wrong = node
        .post(&[("authorization", "Bearer x")], tool_call("a secret", json!({})))
        .await;
    assert!(
        wrong.headers["www-authenticate"]
            .to_str()
            .unwrap()
            .ends_with("error=\"invalid_token\"")
    );
    let neighbour = node
        .post(&[("authorization", &reader), ("x-scope-orgid", "b")], up())
        .await;
    assert_eq!(error_of(&neighbour), (403, 403));
    assert_says(&neighbour.body["error"]["message"], "it needs read@b");
    assert_eq!(
        node.post(&[("authorization", &writer)], tool_call("list_alerts", json!({})))
            .await
            .status,
        403
    );

    assert_eq!(node.fake.asked.lock().len(), 1);
    let records = node.app.access.refusals().all();
    assert_eq!(
        Vec::from_iter(records.iter().map(|record| (&*record.who, &*record.what))),
        [
            ("", "POST /mcp"),
            ("", "POST /mcp"),
            ("token read@a", "POST /mcp query"),
            ("token write@a", "POST /mcp list_alerts")
        ]
    );
}

#[tokio::test]
async fn a_call_ends_at_the_timeout_of_queries_and_is_counted_as_over_http() {
    let node = node_with(|config| config.read.timeout = Duration::from_millis(20));
    node.call("query", json!({"query": "up"})).await;
    node.failure("query", json!({})).await;
    *node.fake.hold.lock() = Some(CancellationToken::new());
    let late = node.failure("query", json!({"query": "up"})).await;
    assert_eq!(late["code"], "timeout");
    assert_says(&late["notes"], "shorten the time range");
    node.post(&[], request("tools/list", json!({}))).await;
    let metrics = node.app.metrics.render().unwrap();
    for (handler, code) in [
        ("mcp_query", 200),
        ("mcp_query", 400),
        ("mcp_query", 503),
        ("mcp", 200),
    ] {
        let line = format!("quorate_http_requests_total{{handler=\"{handler}\",code=\"{code}\"}} 1\n");
        assert!(metrics.contains(&line), "{line}");
    }
    node.app.backend.stop();
    assert_says(
        &node.failure("list_alerts", json!({})).await["notes"],
        "Repeat it in 1 s",
    );
}

#[tokio::test]
async fn errors_have_the_id_if_it_is_known_and_newer_revisions_have_no_batches() {
    let node = node();
    let invalid = json!({"jsonrpc": "2.0", "id": 7, "method": "ping", "params": []});
    assert_eq!(node.post(&[], invalid).await.body["id"], 7);
    for (revision, status) in [("2025-03-26", 200), ("2025-06-18", 400), (MODERN.1, 400)] {
        let reply = node.post(&[(VERSION, revision)], json!([up()])).await;
        assert_eq!(reply.status, status, "{revision}");
    }
}
