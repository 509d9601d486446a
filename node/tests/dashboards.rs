//! Dashboards in a cluster of real nodes, by command and over HTTP.

use serde_json::{Value, json};

use crate::support::nodes::Nodes;
use crate::support::{agent, assert_contains, status_and_text, wait_until};

/// A dashboard as an editor on Windows saves it. One of its two panels can't be shown.
pub(crate) const FILE: &str = "\u{feff}{\"uid\": \"hosts\",  \"title\": \"Hosts é\", \"tags\": [\"linux\"],\r\n\
    \"panels\": [{\"type\": \"timeseries\"}, {\"type\": \"geomap\", \"title\": \"Map\"}]}\r\n";
const ALL: &str = "/api/v1/dashboards";
const HOSTS: &str = "/api/v1/dashboards/hosts";
const MAX_BYTES: usize = 2 << 20;

/// Sends a request with a token, and returns the status with `data` or `error`.
fn send(address: &str, token: &str, method: &str, path: &str, body: &str) -> (u16, Value) {
    let request = http::Request::builder()
        .method(method)
        .uri(format!("http://{address}{path}"))
        .header("authorization", format!("Bearer {token}"))
        .header("connection", "close");
    let (status, text) = status_and_text(agent().run(request.body(body).unwrap()));
    let field = if status < 300 { "data" } else { "error" };
    (
        status,
        serde_json::from_str::<Value>(&text).unwrap()[field].take(),
    )
}

/// Returns a dashboard of this size. It compresses badly, so it takes several entries of the log.
fn large(bytes: usize) -> String {
    let empty = json!({"uid": "large", "title": "Large", "panels": [], "description": ""}).to_string();
    let mut state = 1_u64;
    let letters = std::iter::repeat_with(|| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        char::from(b'a' + u8::try_from((state >> 33) % 26).unwrap())
    });
    let letters: String = letters.take(bytes - empty.len()).collect();
    empty.replace("\"\"", &format!("\"{letters}\""))
}

fn files_are_checked_before_any_is_applied(nodes: &Nodes) {
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| std::fs::write(folder.path().join(name), text).unwrap();
    let line = |verb: &str| format!("dashboards {verb} {}", folder.path().display());
    write("a.json", FILE);
    let checked: Value = serde_json::from_str(&nodes.run(&line("check --json"))).unwrap();
    assert_eq!((&checked["panels"], &checked["shown"]), (&json!(2), &json!(1)));
    write("b.json", FILE);
    nodes.assert_refused(&line("apply"), "both have the uid hosts");
    write("b.json", "{");
    nodes.assert_refused(&line("apply"), "b.json: the dashboard is not valid JSON");
    assert_eq!(nodes.run("dashboards list --json").trim(), "[]");

    write("b.json", r#"{"dashboard": {"title": "another", "panels": []}}"#);
    let applied = nodes.run(&line("apply"));
    assert_contains!(applied, "saved \"Hosts é\" (uid hosts), 1 of 2 panels shown");
    assert_contains!(applied, "\"Map\" (/panels/1) needs the panel type \"geomap\"");
    assert_eq!(nodes.run(&line("apply")).matches("unchanged").count(), 2);
    let listed: Value = serde_json::from_str(&nodes.run("dashboards list --json")).unwrap();
    assert_eq!([&listed[0]["title"], &listed[1]["title"]], ["another", "Hosts é"]);
    nodes.run(&format!(
        "dashboards delete {}",
        listed[0]["uid"].as_str().unwrap()
    ));
}

/// `editor` and `reader` are tokens for the same tenant, which has no dashboard yet.
fn roles_and_revisions_guard_changes(nodes: &Nodes, editor: &str, reader: &str) {
    let edit = |method: &str, path: &str, body: &str| send(nodes.http(1), editor, method, path, body);
    let read = |method: &str, path: &str, body: &str| send(nodes.http(2), reader, method, path, body);
    let save_at = |revision: &Value, body: &str| edit("POST", &format!("{ALL}?revision={revision}"), body);
    assert_eq!(read("GET", ALL, ""), (200, json!([])));
    assert_eq!(
        (read("GET", HOSTS, "").0, edit("DELETE", HOSTS, "").0),
        (404, 404)
    );
    assert_eq!(
        (read("POST", ALL, FILE).0, read("DELETE", HOSTS, "").0),
        (403, 403)
    );
    assert_eq!(read("POST", "/api/v1/dashboard_check", FILE).1["shown"], 1);

    let (status, first) = save_at(&json!(0), FILE);
    assert_eq!((status, &first["tags"]), (200, &json!(["linux"])), "{first}");
    assert!(first["updatedBy"].as_str().unwrap().contains("editor"), "{first}");
    let changed = FILE.replace("Hosts", "Machines");
    assert_eq!(save_at(&json!(0), &changed).0, 409);
    let (_, second) = save_at(&first["revision"], &changed);
    assert!(
        second["revision"].as_u64() > first["revision"].as_u64(),
        "{second}"
    );
    assert_eq!(save_at(&first["revision"], FILE).0, 409);
    let (_, found) = read("GET", HOSTS, "");
    assert_eq!(
        (&found["json"], &found["report"]),
        (&json!(changed), &second["report"])
    );
    let (_, versions) = read("GET", &format!("{HOSTS}/versions"), "");
    assert_eq!(
        [&versions[0]["title"], &versions[1]["title"]],
        ["Machines é", "Hosts é"]
    );
    let (_, earlier) = read("GET", &format!("{HOSTS}?revision={}", first["revision"]), "");
    assert_eq!(earlier["json"], FILE);
    assert_eq!(edit("DELETE", HOSTS, ""), (200, Value::Null));
    assert_eq!(save_at(&second["revision"], FILE).0, 409);

    assert_eq!(edit("POST", ALL, &large(MAX_BYTES)).0, 200);
    assert!(read("GET", "/api/v1/dashboards/large", "").1["json"] == large(MAX_BYTES));
}

#[test]
fn dashboards_are_replicated_audited_kept_apart_and_readable_without_a_majority() {
    let mut nodes = Nodes::bootstrap(3);
    nodes.token = Some(
        nodes
            .run("access token add admin --role admin@*")
            .trim()
            .to_owned(),
    );
    let [editor, reader] = ["editor --role rules@team", "reader --role read@team"]
        .map(|token| nodes.run(&format!("access token add {token}")).trim().to_owned());
    for node in 1..=3 {
        wait_until("the tokens and the rules group", || {
            send(nodes.http(node), "wrong", "GET", ALL, "").0 == 401
                && send(nodes.http(node), &reader, "GET", ALL, "").0 == 200
        });
    }
    files_are_checked_before_any_is_applied(&nodes);
    roles_and_revisions_guard_changes(&nodes, &editor, &reader);

    // Changes that were refused or had no effect have left no record.
    let audit = nodes.run("audit --json");
    for (what, times) in [
        (r#"save dashboard hosts (\"Hosts é\") of tenant default"#, 1),
        (r#"save dashboard hosts (\"Hosts é\") of tenant team"#, 1),
        ("delete dashboard hosts of tenant team", 1),
        ("delete dashboard hosts of tenant default", 0),
    ] {
        assert_eq!(audit.matches(what).count(), times, "{what}: {audit}");
    }

    nodes.stop(1);
    nodes.kill(2);
    assert_eq!(nodes.run("dashboards show hosts"), FILE);
    nodes.kill(3);
    nodes.start_again(1);
    nodes.restart(2);
    nodes.await_all_ready();
    assert_eq!(nodes.run("dashboards show hosts"), FILE);
    let (_, listed) = send(nodes.http(2), &reader, "GET", ALL, "");
    assert_eq!((&listed[0]["uid"], &listed[1]), (&json!("large"), &Value::Null));
}
