//! The paths that a node serves, with the HTTP methods of each.

use std::collections::BTreeSet;

use crate::support::agent;

/// Every path of the HTTP API. Add a new path here, so that the next release records it as part of its stable
/// interface.
const PATHS: &[&str] = &[
    "/",
    "/-/healthy",
    "/-/ready",
    "/api/v1/admin/tsdb/clean_tombstones",
    "/api/v1/admin/tsdb/delete_series",
    "/api/v1/alertmanagers",
    "/api/v1/alerts",
    "/api/v1/features",
    "/api/v1/format_query",
    "/api/v1/label/job/values",
    "/api/v1/labels",
    "/api/v1/metadata",
    "/api/v1/notifications",
    "/api/v1/parse_query",
    "/api/v1/push",
    "/api/v1/query",
    "/api/v1/query_exemplars",
    "/api/v1/query_range",
    "/api/v1/read",
    "/api/v1/receive",
    "/api/v1/rules",
    "/api/v1/scrape_pools",
    "/api/v1/series",
    "/api/v1/status/buildinfo",
    "/api/v1/status/cardinality",
    "/api/v1/status/cluster",
    "/api/v1/status/config",
    "/api/v1/status/flags",
    "/api/v1/status/runtimeinfo",
    "/api/v1/status/tsdb",
    "/api/v1/status/walreplay",
    "/api/v1/targets",
    "/api/v1/targets/metadata",
    "/api/v1/write",
    "/federate",
    "/metrics",
    "/api/put",
    "/api/v1/import",
    "/api/v1/import/collectd",
    "/api/v1/import/csv",
    "/api/v1/import/events",
    "/api/v1/import/graphite",
    "/api/v1/import/prometheus",
    "/api/v1/import/prometheus/metrics/job/a",
    "/api/v1/import/xml",
    "/api/v1/otlp/v1/metrics",
    "/api/v2/buckets",
    "/api/v2/orgs",
    "/api/v2/series",
    "/api/v2/write",
    "/api/v3/write_lp",
    "/datadog/api/v1/series",
    "/datadog/api/v2/series",
    "/health",
    "/influx/api/v2/write",
    "/influx/write",
    "/opentelemetry/v1/metrics",
    "/ping",
    "/query",
    "/v1/metrics",
    "/write",
    "/zabbixconnector/api/v1/history",
];
const METHODS: [&str; 6] = ["DELETE", "GET", "HEAD", "OPTIONS", "POST", "PUT"];

/// Returns `METHOD /path` for each route that responds, even if only to say that parameters are missing.
pub(crate) fn routes(address: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for path in PATHS {
        for method in METHODS {
            let request = ureq::http::Request::builder()
                .method(method)
                .uri(format!("http://{address}{path}"))
                .body(())
                .unwrap();
            let status = agent().run(request).unwrap().status().as_u16();
            if !matches!(status, 404 | 405) {
                found.insert(format!("{method} {path}"));
            }
        }
    }
    found
}
