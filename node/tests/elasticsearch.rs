//! Elasticsearch's `_bulk` into real nodes, and exports from them to another tenant and to a mock of Elasticsearch.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use quorate_mocks::{MockServer, Request, Response};
use quorate_test_support::process::Process;
use serde_json::{Value, json};

use crate::logs::{ALL, exported};
use crate::support::nodes::Nodes;
use crate::support::{assert_contains, post, wait_for, wait_until};

/// A mock of Elasticsearch, which stores documents as the action `create` does.
#[derive(Default)]
struct Index {
    /// The messages by index and id.
    documents: BTreeMap<(String, String), String>,
    /// The failures to inject into the next requests, in reverse order.
    troubles: Vec<Trouble>,
}

#[derive(Clone, Copy, PartialEq)]
enum Trouble {
    Status(u16),
    /// Every other item gets 429.
    FullQueue,
    LostResponse,
}

impl Index {
    fn respond(&mut self, request: &Request) -> Response {
        let trouble = self.troubles.pop();
        if let Some(Trouble::Status(status)) = trouble {
            return Response::new(status, "not now");
        }
        assert!(request.path() == "/_bulk" && request.body.ends_with(b"\n"));
        let lines = serde_json::Deserializer::from_slice(&request.body).into_iter::<Value>();
        let lines = Vec::from_iter(lines.map(Result::unwrap));
        let item = |(number, pair): (usize, &[Value])| {
            let text = |value: &Value| value.as_str().unwrap().to_owned();
            let action = &pair[0]["create"];
            let message = text(&pair[1]["message"]);
            let key = (text(&action["_index"]), text(&action["_id"]));
            let (status, kind) = if trouble == Some(Trouble::FullQueue) && number % 2 == 0 {
                (429, "es_rejected_execution_exception")
            } else if message == "unmappable" {
                (400, "document_parsing_exception")
            } else if self.documents.insert(key, message).is_some() {
                (409, "version_conflict_engine_exception")
            } else {
                return json!({"create": {"status": 201}});
            };
            json!({"create": {"status": status, "error": {"type": kind, "reason": "because"}}})
        };
        let items = Value::from_iter(lines.chunks(2).enumerate().map(item));
        match trouble {
            Some(Trouble::LostResponse) => Response::hang_up(),
            _ => Response::new(200, json!({"items": items}).to_string()),
        }
    }

    fn messages(&self) -> String {
        let mut messages = Vec::from_iter(self.documents.values().map(String::as_str));
        messages.sort_unstable();
        messages.join(" ")
    }
}

/// Sends documents with these ids and messages until they are acknowledged. All documents have the same timestamp.
fn bulk(nodes: &Nodes, documents: &[(Option<u32>, &str)]) {
    let item = |(id, message): &(Option<u32>, &str)| {
        let document =
            json!({"@timestamp": "2026-03-01T10:00:00Z", "message": message, "host": {"name": "web"}});
        format!("{}\n{document}\n", json!({"index": {"_id": id}}))
    };
    let body = String::from_iter(documents.iter().map(item));
    wait_until("a bulk request", || {
        let (status, text) = post(nodes.http(1), "/elasticsearch/shop-2026.03.01/_bulk", &[], &body);
        assert!([200, 503].contains(&status), "{status} {text}");
        status == 200
    });
}

fn a_round_trip_can_be_repeated(nodes: &Nodes) {
    let config = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&config, "http_headers: {X-Scope-OrgID: {values: [copy]}}").unwrap();
    let node = nodes.http(1);
    let config = config.path().display();
    for _ in 0..2 {
        nodes.run(&format!(
            "logs export {ALL} --elasticsearch http://{node}/elasticsearch --http-config-file {config}"
        ));
    }
    let essentials = |tenant| {
        let of_line = |line: String| {
            let line: Value = serde_json::from_str(&line).unwrap();
            let labels = &line["labels"];
            json!([line["time"], line["text"], labels["service_name"], labels["host"]])
        };
        Vec::from_iter(exported(nodes, tenant).into_iter().map(of_line))
    };
    assert_eq!(essentials("copy"), essentials("default"));
}

#[test]
fn documents_are_stored_once_and_exported_once() {
    let nodes = Nodes::new(&[]).bootstrapped(1, 1);
    bulk(&nodes, &[(Some(1), "a"), (Some(2), "a")]);
    bulk(&nodes, &[(Some(2), "a"), (Some(3), "b")]);
    bulk(&nodes, &[(None, "c"), (None, "c")]);
    assert_eq!(exported(&nodes, "default").len(), 5);
    assert_eq!(nodes.run(r#"logs search {index="shop"}|_id="3" --raw"#), "b\n");
    a_round_trip_can_be_repeated(&nodes);

    let index = Arc::<Mutex<Index>>::default();
    let served = index.clone();
    let url = MockServer::start(move |request| served.lock().unwrap().respond(request)).url("");
    let export = format!("logs export {ALL} --elasticsearch {url} --index shop-%Y.%m");
    let await_messages = |expected: &str| {
        wait_for(expected, || {
            (index.lock().unwrap().messages() == expected).then_some(())
        });
    };
    use Trouble::*;
    index.lock().unwrap().troubles = vec![LostResponse, FullQueue, Status(413), Status(429)];
    nodes.run(&export);
    assert_eq!(index.lock().unwrap().messages(), "a a b c c");
    assert!(
        index
            .lock()
            .unwrap()
            .documents
            .keys()
            .all(|key| key.0 == "shop-2026.03")
    );
    assert_contains!(
        nodes.try_run(&export).stderr,
        "0 lines (5 more were there already)"
    );
    for (status, why) in [
        (401, "check the credentials"),
        (200, "expected a response of _bulk"),
    ] {
        index.lock().unwrap().troubles = vec![Status(status)];
        nodes.assert_refused(&export, why);
    }

    // The time range of the second run contains no lines, so it can find the lines only through its saved position.
    let follow = format!("{export} --follow");
    let log = tempfile::NamedTempFile::new().unwrap();
    let mut following = Process::spawn("export", nodes.command(&follow), log.path()).unwrap();
    bulk(&nodes, &[(None, "d")]);
    await_messages("a a b c c d");
    bulk(&nodes, &[(None, "d"), (None, "c")]);
    await_messages("a a b c c c d d");
    following.kill().unwrap();
    bulk(&nodes, &[(None, "d"), (None, "e"), (None, "unmappable")]);
    let resume = format!("{follow} --start now");
    nodes.assert_refused(&resume, "status 400: document_parsing_exception: because");
    let _following = Process::spawn(
        "export",
        nodes.command(&format!("{resume} --skip-refused")),
        log.path(),
    )
    .unwrap();
    await_messages("a a b c c c d d d e");
    nodes.assert_refused(&format!("{export} --skip-refused"), "left out 1 line");
}
