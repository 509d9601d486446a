//! Tests of the endpoint, with a fake node behind it.

mod bounds;
mod protocol;
mod tools;

use std::sync::Arc;

use axum::Router;
use axum::body::{Body, to_bytes};
use http::{HeaderMap, Request};
use quorate_access::{AccessControl, Tls};
use quorate_backend::Apis;
use quorate_config::Config;
use quorate_fakes::lines::FakeLines;
use quorate_fakes::{Fake, NOW_MS};
use quorate_http_server::Backend;
use quorate_http_server::app::{App, HttpLimits};
use quorate_metrics::Metrics;
use quorate_runtime::Clock;
use serde_json::{Value, json};
use tower::ServiceExt as _;

use crate::report::MAX_RESULT_BYTES;

struct FixedClock;

impl Clock for FixedClock {
    fn now_ms(&self) -> i64 {
        NOW_MS
    }
}

struct Node {
    app: App,
    router: Router,
    fake: Arc<Fake>,
    lines: Arc<FakeLines>,
}

struct Reply {
    status: u16,
    headers: HeaderMap,
    /// The body of the response, or null if there is none.
    body: Value,
}

fn node() -> Node {
    node_with(|_| {})
}

fn node_with(change: impl FnOnce(&mut Config)) -> Node {
    let mut config = Config::default();
    change(&mut config);
    let backend = Backend::new();
    let metrics = Metrics::new(&config);
    let clock = Arc::new(FixedClock);
    let fake = Arc::new(Fake::default());
    let lines = Arc::new(FakeLines::default());
    backend.open(Apis {
        lines: lines.clone(),
        ..fake.apis()
    });
    let access = AccessControl::new(&config, &Tls::none(), clock.clone(), &metrics);
    let app = App::new(backend, metrics, HttpLimits::new(&config), clock, access);
    Node {
        router: app.routes(crate::sections()),
        app,
        fake,
        lines,
    }
}

fn request(method: &str, params: Value) -> Value {
    json!({"jsonrpc": "2.0", "id": 7, "method": method, "params": params})
}

fn tool_call(name: &str, arguments: Value) -> Value {
    request("tools/call", json!({"name": name, "arguments": arguments}))
}

impl Node {
    async fn post(&self, headers: &[(&str, &str)], body: impl ToString) -> Reply {
        let mut request = Request::post("/mcp");
        for (name, value) in headers.iter().chain(&[("content-type", "application/json")]) {
            request = request.header(*name, *value);
        }
        let request = request.body(Body::from(body.to_string())).unwrap();
        let (head, body) = self.router.clone().oneshot(request).await.unwrap().into_parts();
        let body = to_bytes(body, usize::MAX).await.unwrap();
        Reply {
            status: head.status.as_u16(),
            headers: head.headers,
            body: if body.is_empty() {
                Value::Null
            } else {
                serde_json::from_slice(&body).unwrap()
            },
        }
    }

    /// Calls a tool and returns its result. Asserts that the tool has failed if, and only if, `is_error` is set.
    async fn outcome(&self, name: &str, arguments: Value, is_error: bool) -> Value {
        let reply = self.post(&[], tool_call(name, arguments)).await;
        let result = &reply.body["result"];
        assert_eq!(
            (reply.status, &result["isError"]),
            (200, &json!(is_error)),
            "{}",
            reply.body
        );
        parsed(result["content"][0]["text"].as_str().unwrap())
    }

    async fn call(&self, name: &str, arguments: Value) -> Value {
        self.outcome(name, arguments, false).await
    }

    async fn failure(&self, name: &str, arguments: Value) -> Value {
        self.outcome(name, arguments, true).await
    }

    /// Returns the last request that the fake node has received.
    fn asked(&self) -> String {
        self.fake.asked.lock().last().cloned().unwrap_or_default()
    }
}

/// Parses a result, and checks it against the size limit. Every result that a test reads passes through here.
fn parsed(text: &str) -> Value {
    assert!(text.len() <= MAX_RESULT_BYTES, "{} bytes", text.len());
    serde_json::from_str(text).unwrap()
}

fn length(list: &Value) -> usize {
    list.as_array().unwrap().len()
}

#[track_caller]
fn assert_says(value: &Value, words: &str) {
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    assert!(text.contains(words), "{words:?} is not in {text}");
}
