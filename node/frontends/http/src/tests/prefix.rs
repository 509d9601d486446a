//! Behind a proxy: routes below a prefix, redirects, and the page's origin.

use super::*;

fn behind(external_url: &str, prefix: &str) -> Server {
    server_with(|config| {
        config.alerting.external_url = external_url.into();
        config.http_route_prefix = prefix.into();
    })
}

/// Sends a request as a browser would. Returns the status, followed by the target of a redirect, or by `page` if the
/// response is the web UI.
fn visit(server: &Server, method_and_path: &str) -> String {
    let text = read_all(server.raw(&format!(
        "{method_and_path} HTTP/1.0\r\naccept: text/html\r\n\r\n"
    )));
    let location = text.lines().find_map(|line| line.strip_prefix("location: "));
    let page = text.contains("./app.js").then_some("page");
    format!("{} {}", &text[9..12], location.or(page).unwrap_or_default())
}

#[test]
fn routes_are_served_with_the_prefix_and_without() {
    for server in [behind("https://example.org/a/q/", ""), behind("", "a/q")] {
        for prefix in ["", "/a/q", "//a//q/"] {
            for path in [
                "/api/v1/query?query=up",
                "/api/v1/label/job/values",
                "/alertmanager/-/ready",
                "/app.js",
                "/metrics",
            ] {
                assert_eq!(
                    server.get(&format!("{prefix}{path}")).status,
                    200,
                    "{prefix}{path}"
                );
            }
            let snappy = [("content-type", MEDIA), ("content-encoding", "snappy")];
            assert_eq!(
                server
                    .post(&format!("{prefix}/api/v1/write"), &snappy, NOTHING)
                    .status,
                204
            );
            assert_eq!(server.get(&format!("{prefix}/api/v1/write")).status, 405);
        }
        for path in [
            "/a",
            "/a/qapi/v1/labels",
            "/a/q/a/q/api/v1/labels",
            "/a/q/nothing",
        ] {
            assert_eq!(server.get(path).status, 404, "{path}");
        }
    }
    assert_eq!(behind("https://example.org/q", "/").get("/q/-/ready").status, 404);
}

#[test]
fn the_prefix_opens_nothing() {
    let server = behind("https://example.org/q", "");
    let delete = "POST /q/api/v1/admin/tsdb/delete_series?match[]=up";
    assert_eq!(visit(&server, delete), "404 ");
    let mut tokens = quorate_access::Tokens::new();
    access::token(&mut tokens, "read@a", NOW_MS + 1);
    server.access.set_tokens(tokens);
    assert_eq!(server.get("/q/api/v1/labels").status, 401);
    assert_eq!(server.get("/q/-/healthy").status, 200);
}

#[test]
fn a_prefix_hides_no_route() {
    let server = behind("", "/metrics");
    assert!(server.get("/metrics").text().contains("quorate_http"));
    assert!(server.get("/metrics/metrics").text().contains("quorate_http"));
    assert_eq!(visit(&server, "GET /metrics/"), "200 page");
}

#[test]
fn addresses_of_pages_lead_to_the_page_by_relative_redirects() {
    let server = behind("", "/a/q");
    assert_eq!(visit(&server, "GET /a/q?tz=utc"), "302 ./q/?tz=utc");
    for prefix in ["", "/a/q"] {
        for (method, path, expected) in [
            ("GET", "/", "200 page"),
            ("GET", "/query?g0.expr=up", "200 page"),
            ("GET", "/query", "200 page"),
            ("GET", "/query?q=SHOW+DATABASES", "200 "),
            ("GET", "/query/?g0.expr=up", "302 ../query?g0.expr=up"),
            ("GET", "/explore/?q=up", "302 ../explore?q=up"),
            ("GET", "/alertmanager/", "302 ../alerts"),
            ("GET", "/status", "302 ./"),
            ("GET", "/tenants/b/", "302 ../../?tenant=b"),
            ("GET", "/tenants/b/graph", "302 ../../graph?tenant=b"),
            (
                "POST",
                "/api/v1/admin/tsdb/delete_series/?a",
                "308 ../../../../../api/v1/admin/tsdb/delete_series?a",
            ),
        ] {
            assert_eq!(
                visit(&server, &format!("{method} {prefix}{path}")),
                expected,
                "{prefix}{path}"
            );
        }
    }
}

#[test]
fn a_page_at_the_external_url_may_change_something() {
    let server = behind("http://example.org:80/q", "");
    let status = |origin: &str| {
        let headers = [
            ("content-type", MEDIA),
            ("content-encoding", "snappy"),
            ("origin", origin),
        ];
        server.post("/q/api/v1/write", &headers, NOTHING).status
    };
    assert_eq!(status("http://example.org"), 204);
    for other in [
        "http://example.org:81",
        "https://example.org",
        "http://example.org.test",
    ] {
        assert_eq!(status(other), 403, "{other}");
    }
}
