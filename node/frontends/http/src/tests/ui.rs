//! The web UI, as browsers and scripts request it.

use super::*;

fn get(server: &Server, path: &str, headers: &[(&str, &str)]) -> Reply {
    let mut request = server.agent.get(server.url(path));
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    Server::read(request.call())
}

const BROWSER: &str = "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8";

#[test]
fn browsers_get_the_web_ui_and_scripts_get_text() {
    let server = server();
    let text = server.get("/");
    assert_eq!(
        (text.text(), text.header("content-type")),
        (
            "This is a node of Quorate. It answers Prometheus's API at /api/v1.\n",
            "text/plain; charset=utf-8"
        )
    );
    assert!(text.headers.get_all("vary").iter().any(|value| value == "Accept"));
    let page = get(&server, "/", &[("accept", BROWSER)]);
    assert_eq!(page.header("content-type"), "text/html; charset=utf-8");
    assert!(page.text().contains("./app.js"), "{}", page.text());
    // These paths are part of a release, and must keep working. Views that are added later are checked as well.
    let released = [
        "/explore",
        "/hosts",
        "/changes",
        "/metrics-browser",
        "/cardinality",
        "/map",
        "/alerts",
        "/graph",
    ];
    for view in released.iter().chain(quorate_http_server::ui::VIEWS.iter()) {
        assert_eq!(server.get(view).body, page.body, "{view}");
    }
    for path in ["/overview", "/views.txt", "/unknown", "/explore/more"] {
        assert_eq!(get(&server, path, &[("accept", BROWSER)]).status, 404, "{path}");
    }
}

#[test]
fn a_link_of_grafana_leads_to_the_dashboard() {
    let server = server();
    for (path, location) in [
        ("/d/a-B_1", "../dashboards?uid=a-B_1"),
        (
            "/d-solo/x/hosts?panelId=2",
            "../../dashboards?uid=x&kiosk&panelId=2",
        ),
        ("/d/x/hosts?var-job=a%26b", "../../dashboards?uid=x&var-job=a%26b"),
    ] {
        let request = server
            .agent
            .get(server.url(path))
            .config()
            .max_redirects(0)
            .build();
        let reply = Server::read(request.call());
        assert_eq!((reply.status, reply.header("location")), (302, location));
    }
    assert_eq!(server.get("/d/x&tenant=other").status, 404);
}

#[test]
fn files_have_a_content_security_policy_and_an_etag() {
    let server = server();
    for path in [
        "/explore",
        "/app.js",
        "/style.css",
        "/editor.js",
        "/icon.svg",
        "/licences.txt",
    ] {
        let file = get(&server, path, &[("accept-encoding", "identity")]);
        assert_eq!(file.status, 200, "{path}");
        let policy = file.header("content-security-policy");
        assert!(
            policy.starts_with("default-src 'none'; script-src 'self'"),
            "{policy}"
        );
        assert!(!policy.contains("unsafe"), "{policy}");
        assert_eq!(file.header("cache-control"), "no-cache");
        let tag = file.header("etag").to_owned();
        let again = get(&server, path, &[("if-none-match", &format!("\"x\", {tag}"))]);
        assert_eq!((again.status, again.body.len()), (304, 0), "{path}");
        assert_eq!(
            get(&server, path, &[("if-none-match", "\"x\"")]).status,
            200,
            "{path}"
        );
    }
}

#[test]
fn files_are_compressed_if_the_client_accepts_gzip() {
    let server = server();
    let head = "GET /app.js HTTP/1.1\r\nhost: x\r\nconnection: close\r\naccept-encoding: gzip\r\n\r\n";
    let mut stream = server.raw(head);
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).unwrap();
    let end = answer.windows(4).position(|four| four == b"\r\n\r\n").unwrap();
    assert!(String::from_utf8_lossy(&answer[..end]).contains("content-encoding: gzip"));
    let mut plain = Vec::new();
    let mut decoder = flate2::read::GzDecoder::new(&answer[end + 4..]);
    decoder.read_to_end(&mut plain).unwrap();
    assert_eq!(
        plain,
        get(&server, "/app.js", &[("accept-encoding", "identity")]).body
    );
}

#[test]
fn a_node_that_starts_says_what_it_waits_for() {
    let readiness = Arc::new(Readiness::default());
    readiness.wait_for("cluster", "node 2");
    let server = server_behind(Backend::starting(readiness), |config| config.node_id = 3);
    let reply = server.get("/api/v1/status/cluster");
    let answer: serde_json::Value = serde_json::from_str(reply.text()).unwrap();
    assert_eq!(answer["data"]["node"], 3, "{answer}");
    assert_eq!(
        answer["data"]["waitsFor"],
        serde_json::json!(["starting", "cluster: node 2"])
    );
}

#[test]
fn tenant_links_redirect_to_the_web_ui_with_that_tenant() {
    let server = server();
    let answer = |path: &str| {
        read_all(server.raw(&format!(
            "GET {path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n"
        )))
    };
    for (path, location) in [
        ("/tenants/a", "../?tenant=a"),
        ("/tenants/a/", "../../?tenant=a"),
        ("/tenants/a%28b%29//alerts/", "../../../../alerts?tenant=a%28b%29"),
        (
            "/tenants/a/graph?g0.expr=up+%3E+0&tenant=b",
            "../../graph?g0.expr=up+%3E+0&tenant=a",
        ),
    ] {
        let answer = answer(path);
        assert!(answer.starts_with("HTTP/1.1 302"), "{answer}");
        assert!(answer.contains(&format!("location: {location}\r\n")), "{answer}");
    }
    for (path, status) in [
        ("/tenants/a/api/v1/query", 404),
        ("/tenants/a/%2F%2Fexample.org", 404),
        ("/tenants/a%0D%0Ab", 400),
    ] {
        assert!(answer(path).starts_with(&format!("HTTP/1.1 {status}")), "{path}");
    }
}
