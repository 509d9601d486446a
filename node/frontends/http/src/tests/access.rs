//! Calls every route with every kind of credential.

use futures_util::FutureExt as _;
use quorate_access::{NewSecret, Tokens};
use quorate_api::parsing::QUEUE;

use super::*;

/// What a route needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Needs {
    Nothing,
    Login,
    /// A scope for one tenant, or for all tenants.
    Scope(&'static str),
}
use Needs::{Login, Nothing, Scope};

const ROUTES: &[(&str, &str, Needs)] = &[
    ("GET", "/", Nothing),
    ("GET", "/explore", Nothing),
    ("GET", "/app.js", Nothing),
    ("GET", "/-/healthy", Nothing),
    ("GET", "/-/ready", Nothing),
    ("GET", "/ready", Nothing),
    ("GET", "/logs/ready", Nothing),
    ("GET", "/alertmanager/-/healthy", Nothing),
    ("GET", "/alertmanager/-/ready", Nothing),
    ("GET", "/tenants/a/alerts", Nothing),
    ("GET", "/ping", Nothing),
    ("GET", "/health", Nothing),
    ("GET", "/influx/ping", Nothing),
    ("GET", "/influx/health", Nothing),
    ("GET", "/api/v1/status/buildinfo", Login),
    ("GET", "/alertmanager/api/v1/status/buildinfo", Login),
    ("GET", "/mimir/api/v1/status/buildinfo", Login),
    ("GET", "/api/v1/features", Login),
    ("GET", "/api/v1/format_query?query=up", Login),
    ("GET", "/api/v1/parse_query?query=up", Login),
    ("POST", "/api/v1/write", Scope("write@a")),
    ("POST", "/api/v1/push", Scope("write@a")),
    ("POST", "/api/v1/receive", Scope("write@a")),
    ("POST", "/v1/traces", Scope("write@a")),
    ("POST", "/api/v1/otlp/v1/traces", Scope("write@a")),
    ("POST", "/opentelemetry/v1/traces", Scope("write@a")),
    ("POST", "/api/v2/spans", Scope("write@a")),
    ("POST", "/loki/api/v1/push", Scope("write@a")),
    ("POST", "/logs/loki/api/v1/push", Scope("write@a")),
    ("POST", "/v1/logs", Scope("write@a")),
    ("POST", "/otlp/v1/logs", Scope("write@a")),
    ("POST", "/api/v1/import/logs", Scope("write@a")),
    ("POST", "/elasticsearch/_bulk", Scope("write@a")),
    ("GET", "/elasticsearch", Scope("write@a")),
    ("POST", "/metrics/job/a", Scope("write@a")),
    ("POST", "/metrics/job@base64/YQ", Scope("write@a")),
    ("GET", "/api/v1/metrics", Scope("read@a")),
    ("GET", "/api/v1/query?query=up", Scope("read@a")),
    ("POST", "/api/v1/query", Scope("read@a")),
    ("GET", "/api/v1/query_range", Scope("read@a")),
    ("GET", "/api/v1/series", Scope("read@a")),
    ("GET", "/api/v1/labels", Scope("read@a")),
    ("GET", "/api/v1/label/job/values", Scope("read@a")),
    ("GET", "/api/v1/metadata", Scope("read@a")),
    ("GET", "/api/v1/query_exemplars", Scope("read@a")),
    ("POST", "/api/v1/read", Scope("read@a")),
    ("GET", "/federate", Scope("read@a")),
    ("GET", "/api/v1/status/caller", Login),
    ("GET", "/api/v1/status/limits", Scope("read@a")),
    ("GET", "/api/v1/status/tsdb", Scope("read@a")),
    ("GET", "/api/v1/status/cardinality", Scope("read@a")),
    ("GET", "/api/v1/analysis/advise", Scope("read@a")),
    ("POST", "/mcp", Scope("read@a")),
    ("GET", "/api/v1/alerts", Scope("read@a")),
    ("GET", "/api/v1/rules", Scope("read@a")),
    ("GET", "/api/v1/targets", Scope("read@a")),
    ("GET", "/api/v1/alert_events", Scope("read@a")),
    ("GET", "/api/v1/alert_summary", Scope("read@a")),
    ("GET", "/api/v1/dashboards", Scope("read@a")),
    ("GET", "/api/v1/dashboards/a", Scope("read@a")),
    ("POST", "/api/v1/dashboards", Scope("rules@a")),
    ("POST", "/api/v1/dashboard_check", Scope("read@a")),
    ("GET", "/api/v1/dashboards/a/versions", Scope("read@a")),
    ("GET", "/api/annotations", Scope("read@a")),
    ("POST", "/api/annotations", Scope("write@a")),
    ("POST", "/api/annotations/graphite", Scope("write@a")),
    ("GET", "/mimir/alertmanager/api/v2/status", Scope("read@a")),
    ("POST", "/mimir/api/v1/alerts", Scope("rules@a")),
    ("GET", "/api/v1/alert_counts", Scope("read@a")),
    ("POST", "/api/v1/alerts/acknowledge", Scope("rules@a")),
    ("POST", "/api/v1/alerts/unacknowledge", Scope("rules@a")),
    ("GET", "/api/v1/on_call", Scope("read@a")),
    ("GET", "/api/v1/on_call/calendar?person=a", Scope("read@a")),
    ("POST", "/api/v1/on_call/overrides", Scope("rules@a")),
    ("DELETE", "/api/v1/on_call/overrides/a", Scope("rules@a")),
    ("POST", "/api/v1/on_call/calendar_links", Scope("rules@a")),
    (
        "DELETE",
        "/api/v1/on_call/calendar_links?person=a",
        Scope("rules@a"),
    ),
    ("GET", "/calendars/tenant/secret", Nothing),
    ("POST", "/api/v1/rule_check", Scope("read@a")),
    ("POST", "/api/v1/rule_preview", Scope("read@a")),
    ("POST", "/api/v1/notification_check", Scope("rules@a")),
    ("GET", "/api/v1/status/sign_in", Nothing),
    ("GET", "/sign-in", Nothing),
    ("GET", "/sign-in/callback", Nothing),
    ("POST", "/api/v1/access/sign_out", Login),
    ("GET", "/api/v1/access/sessions", Scope("admin@*")),
    ("DELETE", "/api/v1/access/sessions?person=a", Scope("admin@*")),
    ("GET", "/config/v1/rules", Scope("read@a")),
    ("GET", "/config/v1/rules/a", Scope("read@a")),
    ("POST", "/config/v1/rules/a", Scope("rules@a")),
    ("GET", "/prometheus/config/v1/rules/a/b", Scope("read@a")),
    ("GET", "/logs/api/prom/rules/a/b", Scope("read@a")),
    ("POST", "/loki/api/v1/rules/a", Scope("rules@a")),
    ("GET", "/logs/prometheus/api/v1/rules", Scope("read@a")),
    ("GET", "/alertmanager/api/v2/status", Scope("read@a")),
    ("GET", "/alertmanager/api/v2/receivers", Scope("read@a")),
    ("GET", "/alertmanager/api/v2/alerts", Scope("read@a")),
    ("GET", "/alertmanager/api/v2/alerts/groups", Scope("read@a")),
    ("POST", "/alertmanager/api/v2/alerts", Scope("write@a")),
    ("GET", "/alertmanager/api/v2/silences", Scope("read@a")),
    ("POST", "/alertmanager/api/v2/silences", Scope("rules@a")),
    ("GET", "/alertmanager/api/v2/silence/a", Scope("read@a")),
    ("GET", "/alertmanager/api/v1/alerts", Scope("rules@a")),
    ("POST", "/alertmanager/api/v1/alerts", Scope("rules@a")),
    ("POST", "/api/v1/alert_receivers/a/test", Scope("rules@a")),
    ("POST", "/api/v1/admin/tsdb/delete_series", Scope("admin@a")),
    ("POST", "/api/v1/admin/tsdb/clean_tombstones", Scope("admin@a")),
    ("POST", "/api/v1/admin/traces/delete", Scope("admin@a")),
    ("GET", "/tempo/api/status/buildinfo", Login),
    ("GET", "/tempo/api/echo", Scope("read@a")),
    ("GET", "/tempo/api/search", Scope("read@a")),
    ("GET", "/tempo/api/v2/traces/a", Scope("read@a")),
    ("GET", "/tempo/api/v2/search/tags", Scope("read@a")),
    ("GET", "/jaeger/api/traces", Scope("read@a")),
    ("GET", "/jaeger/api/dependencies", Scope("read@a")),
    ("GET", "/jaeger/api/v3/traces/a", Scope("read@a")),
    ("GET", "/loki/api/v1/status/buildinfo", Login),
    ("GET", "/logs/loki/api/v1/status/buildinfo", Login),
    ("GET", "/loki/api/v1/query_range", Scope("read@a")),
    ("POST", "/logs/loki/api/v1/labels", Scope("read@a")),
    ("GET", "/loki/api/v1/tail", Scope("read@a")),
    ("GET", "/loki/api/v1/follow", Scope("read@a")),
    ("GET", "/loki/api/v1/delete", Scope("admin@a")),
    ("POST", "/loki/api/v1/delete", Scope("admin@a")),
    ("GET", "/metrics", Scope("read@*")),
    ("GET", "/api/v1/status/cluster", Scope("read@*")),
    ("GET", "/api/v1/status/membership", Scope("read@*")),
    ("GET", "/api/v1/status/archive", Scope("read@*")),
    ("GET", "/api/v1/access/tokens", Scope("admin@*")),
    ("GET", "/api/v1/access/users", Scope("admin@*")),
    ("GET", "/api/v1/access/changes", Scope("admin@*")),
    ("GET", "/api/v1/access/refusals", Scope("admin@*")),
    ("GET", "/api/v1/status/config", Scope("read@*")),
    ("GET", "/api/v1/status/flags", Scope("read@*")),
    ("GET", "/api/v1/status/runtimeinfo", Scope("read@*")),
];

const SCOPES: [&str; 8] = [
    "write@a", "read@a", "rules@a", "admin@a", "write@*", "read@*", "admin@*", "admin@b",
];

pub(super) fn token(tokens: &mut Tokens, scope: &str, expires_ms: i64) -> String {
    let secret = NewSecret::random();
    let token = Token {
        id: secret.id.clone(),
        name: scope.into(),
        scopes: vec![scope.parse().unwrap()],
        created_ms: 0,
        expires_ms,
    };
    tokens.insert(secret.id, (token, secret.hash));
    secret.text
}

impl Server {
    fn status(&self, (method, path, _): (&str, &str, Needs), authorization: Option<&str>) -> u16 {
        let mut headers = vec![("x-scope-orgid", "a")];
        headers.extend(authorization.map(|value| ("authorization", value)));
        if method == "POST" {
            return self.post(path, &headers, &[]).status;
        }
        let mut request = match method {
            "DELETE" => self.agent.delete(self.url(path)),
            _ => self.agent.get(self.url(path)),
        };
        for (name, value) in headers {
            request = request.header(name, value);
        }
        Self::read(request.call()).status
    }
}

/// Checks ACC-1.
#[test]
fn each_route_lets_in_who_has_its_role_and_nobody_else() {
    let server = server();
    let mut tokens = Tokens::new();
    let by_scope = SCOPES.map(|scope| (scope, token(&mut tokens, scope, NOW_MS + 1)));
    let expired = format!("Bearer {}", token(&mut tokens, "admin@*", NOW_MS));
    let foreign = format!("Bearer {}", NewSecret::random().text);
    server.access.set_tokens(tokens);
    for &route in ROUTES {
        let needs = route.2;
        let is_write = matches!(needs, Scope(scope) if scope.starts_with("write"));
        let missing = match needs {
            Nothing if route.1.ends_with("/ping") => 204,
            // These give 404, because the calendar link is unknown, and this node has no sign-in.
            Nothing if route.1.starts_with("/calendars/") || route.1.starts_with("/sign-in") => 404,
            Nothing => 200,
            _ => 401,
        };
        assert_eq!(
            server.status(route, None),
            missing,
            "{route:?} without a credential"
        );
        // A write gets a 503, so that senders keep their samples while somebody corrects the credential.
        let wrong = if is_write { 503 } else { missing };
        for credential in [&expired, &foreign, "Bearer x", "Basic x"] {
            assert_eq!(
                server.status(route, Some(credential)),
                wrong,
                "{route:?} {credential}"
            );
        }
        for (scope, token) in &by_scope {
            let status = server.status(route, Some(&format!("Bearer {token}")));
            let (role, tenant) = scope.split_once('@').unwrap();
            let is_allowed = match needs {
                Nothing | Login => true,
                Scope(needed) => {
                    let (needed_role, needed_tenant) = needed.split_once('@').unwrap();
                    (role == needed_role || role == "admin") && (tenant == needed_tenant || tenant == "*")
                }
            };
            assert_eq!(
                is_allowed,
                status != 403 && status != 401,
                "{route:?} by {scope}: {status}"
            );
        }
    }
}

/// Returns the paths of a router, which reveals them only in its `Debug` output.
pub(super) fn paths(router: &impl std::fmt::Debug) -> Vec<String> {
    let printed = format!("{router:?}");
    let paths = printed
        .split('"')
        .filter(|text| text.starts_with('/') && !text.contains("fallback"));
    paths.map(|path| path.replace(['{', '}', '*'], "")).collect()
}

/// Also covers the paths and methods that the table above lacks. Checks ACC-1.
#[test]
fn no_route_is_open_unless_the_table_says_so() {
    let server = server();
    let mut tokens = Tokens::new();
    let [neighbour, reader] =
        ["admin@b", "read@*"].map(|scope| format!("Bearer {}", token(&mut tokens, scope, NOW_MS + 1)));
    let expired = format!("Bearer {}", token(&mut tokens, "admin@*", NOW_MS));
    let foreign = format!("Bearer {}", NewSecret::random().text);
    server.access.set_tokens(tokens);
    // Links to a tenant only redirect to the web UI.
    let page = [
        paths(&quorate_http_server::ui::routes("")),
        vec!["/tenants/tenant".to_owned(), "/tenants/tenant/view".to_owned()],
    ]
    .concat();
    let mut all = paths(&server.app.routes(sections()));
    let needs = |path: &str, needs| {
        ROUTES
            .iter()
            .any(|row| row.1.split('?').next() == Some(path) && row.2 == needs)
    };
    all.retain(|path| !page.contains(path) && !needs(path, Nothing) && !path.starts_with("/-/refused/"));
    assert!(all.len() > 50, "{all:?}");
    for path in all {
        for method in ["GET", "POST", "PUT", "DELETE"] {
            let is_refused = |credential: Option<&str>, statuses: &[u16]| {
                let mut request = http::Request::builder()
                    .method(method)
                    .uri(server.url(&path))
                    .header("x-scope-orgid", "a");
                if let Some(credential) = credential {
                    request = request.header("authorization", credential);
                }
                let status = Server::read(server.agent.run(request.body("").unwrap())).status;
                assert!(
                    status == 405 || statuses.contains(&status),
                    "{method} {path} {credential:?}: {status}"
                );
            };
            is_refused(None, &[401]);
            for credential in [&expired, &foreign, "Bearer x"] {
                is_refused(Some(credential), &[401, 503]);
            }
            if !needs(&path, Login) {
                is_refused(Some(&neighbour), &[403]);
            }
            if ["PUT", "DELETE"].contains(&method) {
                is_refused(Some(&reader), &[403]);
            }
        }
    }
}

#[test]
fn refusals_say_what_is_missing_in_the_form_that_is_read() {
    let server = server();
    let mut tokens = Tokens::new();
    let reader = format!("Bearer {}", token(&mut tokens, "read@a", NOW_MS + 1));
    server.access.set_tokens(tokens);
    let unknown = server.get("/api/v1/labels");
    assert!(
        unknown.header("www-authenticate").contains("Basic"),
        "{:?}",
        unknown.headers
    );
    let error: serde_json::Value = serde_json::from_str(unknown.text()).unwrap();
    assert_eq!(error["errorType"], "unauthorized");
    let forbidden = server.post("/api/v1/write", &[("authorization", &reader)], &[]);
    assert_eq!(
        (forbidden.status, forbidden.header("content-type")),
        (403, "text/plain; charset=utf-8")
    );
    assert!(
        forbidden.text().contains("it needs write@"),
        "{}",
        forbidden.text()
    );
}

/// Checks ACC-7.
#[test]
fn pages_of_other_sites_change_nothing() {
    let server = server();
    let mut tokens = Tokens::new();
    let admin = format!("Bearer {}", token(&mut tokens, "admin@*", NOW_MS + 1));
    server.access.set_tokens(tokens);
    let delete = "/api/v1/admin/tsdb/delete_series?match[]=up";
    let own = format!("http://{}", server.address);
    for (header, value, status) in [
        ("sec-fetch-site", "cross-site", 403),
        ("sec-fetch-site", "same-site", 403),
        ("sec-fetch-site", "same-origin", 204),
        ("origin", "http://evil.example", 403),
        ("origin", "null", 403),
        ("origin", &own, 204),
    ] {
        let headers = [("authorization", admin.as_str()), (header, value)];
        assert_eq!(
            server.post(delete, &headers, &[]).status,
            status,
            "{header}: {value}"
        );
    }
    // Behind a proxy, the node may get a different host name than the browser has in the origin.
    let headers = [
        ("authorization", admin.as_str()),
        ("origin", "https://proxy"),
        ("quorate-page", "1"),
    ];
    assert_eq!(server.post(delete, &headers, &[]).status, 204);
    // This node needs no login. It still refuses foreign pages, because a browser may reach nodes that strangers can't
    // reach.
    let open = self::server();
    let foreign = [("origin", "http://evil.example")];
    assert_eq!(open.post(delete, &foreign, &[]).status, 403);
    let rebound = [("origin", "http://evil.example:7400"), ("quorate-page", "1")];
    for (method, path, needs) in ROUTES {
        if *method == "POST" && matches!(needs, Scope(scope) if !scope.starts_with("read")) {
            assert_eq!(open.post(path, &foreign, NOTHING).status, 403, "{path}");
            assert_eq!(open.post(path, &rebound, NOTHING).status, 403, "{path}");
        }
    }
    assert_eq!(
        open.post(delete, &[("origin", "http://localhost:7400"), rebound[1]], &[])
            .status,
        204
    );
    assert_eq!(open.post(delete, &[], &[]).status, 204);
}

#[test]
fn pages_of_write_origins_may_send_otlp_and_zipkin_and_nothing_else() {
    let server = server_behind(Backend::new(), |config| {
        config.http_write_origin.0 = "http://shop".to_owned();
        config.http_cors_origin.0 = "http://grafana".to_owned();
    });
    let mut apis = server.fake.apis();
    apis.lines = Arc::new(quorate_fakes::stored_lines::StoredLines::default());
    server.backend.open(apis);
    let post = |origin, path: &str| {
        let headers = [
            ("origin", origin),
            ("sec-fetch-site", "cross-site"),
            ("content-type", "application/json"),
        ];
        server.post(
            path,
            &headers,
            if path == "/api/v2/spans" { b"[]" } else { b"{}" },
        )
    };
    let preflight = |path: &str| {
        let request = server.agent.options(server.url(path));
        Server::read(request.header("origin", "http://shop").call())
    };
    let allowed = |reply: &Reply| {
        ["origin", "credentials"].map(|name| reply.header(&format!("access-control-allow-{name}")).to_owned())
    };
    let open = ["/v1/traces", "/v1/metrics", "/v1/logs", "/api/v2/spans"];
    for path in open {
        for reply in [preflight(path), post("http://shop", path)] {
            assert!(reply.status < 300, "{path}: {}", reply.text());
            assert_eq!(allowed(&reply), ["http://shop", "true"], "{path}");
        }
        for origin in ["http://shop.evil", "http://grafana", "null"] {
            assert_eq!(post(origin, path).status, 403, "{origin} {path}");
        }
    }
    for (method, path, needs) in ROUTES {
        if !open.iter().any(|open| path.ends_with(open)) {
            assert_eq!(allowed(&preflight(path)), ["", ""], "{path}");
            if *method == "POST" && matches!(needs, Scope(scope) if !scope.starts_with("read")) {
                assert_eq!(post("http://shop", path).status, 403, "{path}");
            }
        }
    }
    // An allowed origin doesn't replace a credential. The page can still read the refusal.
    let mut tokens = Tokens::new();
    token(&mut tokens, "write@a", NOW_MS + 1);
    server.access.set_tokens(tokens);
    let refused = post("http://shop", "/v1/traces");
    assert_eq!((refused.status, &*allowed(&refused)[0]), (401, "http://shop"));
}

/// The web UI must get no `Basic` challenge, because the browser would then ask for a password before the web UI can.
#[test]
fn the_page_is_not_answered_with_a_dialogue_of_the_browser() {
    let server = server();
    let mut tokens = Tokens::new();
    token(&mut tokens, "read@a", NOW_MS + 1);
    server.access.set_tokens(tokens);
    let refused = server.post("/api/v1/query", &[("quorate-page", "1")], b"query=up");
    assert_eq!(
        (refused.status, refused.header("www-authenticate")),
        (401, "Bearer")
    );
}

#[test]
fn a_sender_that_floods_the_parser_is_refused_while_others_are_served() {
    let server = server();
    let mut tokens = Tokens::new();
    let [busy, calm] = ["read@busy", "read@calm"].map(|scope| token(&mut tokens, scope, NOW_MS + 1));
    server.access.set_tokens(tokens);
    let mut flood = Vec::new();
    loop {
        let mut request = Box::pin(QUEUE.acquire("sender token read@busy", None));
        match request.as_mut().now_or_never() {
            Some(Err(_)) => break,
            permit => flood.push((request, permit)),
        }
    }
    let route = (
        "GET",
        "/api/v1/format_query?query=a%7Bb%3D~%22c%22%7D",
        Needs::Login,
    );
    let statuses = [busy, calm].map(|token| server.status(route, Some(&format!("Bearer {token}"))));
    assert_eq!(statuses, [503, 200]);
}
