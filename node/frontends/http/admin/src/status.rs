//! The version and the configuration of the node, in the form of Prometheus's status routes.

use axum::extract::State;
use axum::response::Response;
use http::Extensions;
use quorate_api::{LimitValue, Need};
use quorate_http_server::app::{App, grant};
use quorate_http_server::build_info::BuildInfo;
use quorate_http_server::response::{Envelope, JsonResult, constant};
use quorate_http_server::routes::description::Body::Data;
use quorate_http_server::routes::description::ErrorFormat;
use quorate_http_server::routes::route::Method::Get;
use quorate_http_server::routes::route::{READ, READ_ALL, Section, route, typed_route};
use quorate_http_server::routes::schema::Schema::{Any, Array, Boolean, Integer, Map, Text};
use schemars::JsonSchema;
use serde::Serialize;

use super::features;

pub(super) fn section() -> Section {
    const NO_REPLAY: &str = r#"{"min":0,"max":0,"current":0}"#;
    let routes = vec![
        typed_route(&[Get], "/api/v1/status/config", config)
            .guard(READ_ALL, "status")
            .describe("Get the node's configuration as YAML"),
        route(&[Get], "/api/v1/status/flags", flags)
            .guard(READ_ALL, "status")
            .describe("Get the node's configuration as flags", 200, Data(Map(&Text))),
        route(&[Get], "/api/v1/status/runtimeinfo", runtime_info)
            .guard(READ_ALL, "status")
            .describe("Get the start time, host name and retention", 200, Data(Map(&Any))),
        route(&[Get], "/api/v1/status/buildinfo", build_info)
            .guard(Need::Login, "status")
            .describe("Get the version", 200, Data(Map(&Any)))
            .details("`version` is the Prometheus version whose API the node implements. `revision` has Quorate's version."),
        route(&[Get], "/api/v1/features", features::features)
            .guard(Need::Login, "status")
            .describe("List the enabled features of the API and PromQL", 200, Data(Map(&Map(&Boolean)))),
        route(&[Get], "/api/v1/status/walreplay", async || constant(NO_REPLAY))
            .guard(READ, "status")
            .describe("Get the progress of the WAL replay", 200, Data(Map(&Integer)))
            .details("The values are always 0. `/-/ready` says what a starting node waits for."),
        route(&[Get], "/api/v1/notifications", async || constant("[]"))
            .guard(READ, "status")
            .describe("List the server's notices", 200, Data(Array(&Any)))
            .details("The list is always empty. The route exists for clients of Prometheus."),
    ];
    Section {
        title: "Status",
        introduction: "These routes follow Prometheus's API.",
        error_format: ErrorFormat::Prometheus,
        routes,
    }
}

/// The release of Prometheus whose API is implemented. Grafana uses this version to decide which features to enable.
const PROMETHEUS_VERSION: &str = "3.14.0";

/// Prometheus's build info, with the field `features` that Mimir adds.
#[derive(Serialize)]
struct PrometheusBuildInfo {
    #[serde(flatten)]
    build: BuildInfo,
    features: MimirFeatures,
}

#[derive(Serialize)]
struct MimirFeatures {
    ruler_config_api: &'static str,
}

async fn build_info() -> JsonResult<PrometheusBuildInfo> {
    Envelope::of(&PrometheusBuildInfo {
        build: BuildInfo::new(PROMETHEUS_VERSION),
        features: MimirFeatures {
            ruler_config_api: "true",
        },
    })
}

/// Returns every key of the configuration with its value. As soon as the node knows the limits that are in force, for
/// the tenant or for all tenants, they replace the configured limits. The configured limits are only the initial values
/// of a new cluster.
fn settings(app: &App, tenant: Option<&str>) -> Vec<(String, String)> {
    let in_force = app.backend.apis().and_then(|apis| apis.cluster.limits(tenant));
    let mut settings = app.limits.settings.to_vec();
    for LimitValue { limit, value, .. } in in_force.map(|found| found.limits).unwrap_or_default() {
        let is_its = |key: &str| key.strip_prefix("limits.") == Some(limit.name);
        if let Some((_, shown)) = settings.iter_mut().find(|(key, _)| is_its(key)) {
            *shown = quorate_config::show_limit(limit, value);
        }
    }
    settings
}

/// The process, described in Prometheus's fields. The fields about Go's runtime have placeholders.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct RuntimeInfo {
    start_time: String,
    #[serde(rename = "CWD")]
    working_directory: String,
    hostname: String,
    server_time: String,
    reload_config_success: bool,
    last_config_time: String,
    corruption_count: u64,
    goroutine_count: u64,
    #[serde(rename = "GOMAXPROCS")]
    cores: usize,
    #[serde(rename = "GOMEMLIMIT")]
    go_memory_limit: i64,
    #[serde(rename = "GOGC")]
    go_gc: &'static str,
    #[serde(rename = "GODEBUG")]
    go_debug: &'static str,
    storage_retention: String,
}

async fn runtime_info(State(app): State<App>, extensions: Extensions) -> JsonResult<RuntimeInfo> {
    let now = jiff::Timestamp::from_millisecond(app.clock.now_ms()).unwrap_or_default();
    let started = jiff::Timestamp::from_millisecond(app.started_ms).unwrap_or_default();
    let tenant = grant(&extensions).ok().map(|grant| grant.tenant.clone());
    let mut settings = settings(&app, tenant.as_deref()).into_iter();
    let retention = settings.find_map(|(key, value)| (key == "limits.retention").then_some(value));
    let directory = std::env::current_dir().unwrap_or_default();
    let hostname = rustix::system::uname().nodename().to_string_lossy().into_owned();
    Envelope::of(&RuntimeInfo {
        start_time: started.to_string(),
        working_directory: directory.display().to_string(),
        hostname,
        server_time: now.to_string(),
        reload_config_success: true,
        last_config_time: started.to_string(),
        corruption_count: 0,
        goroutine_count: 0,
        cores: std::thread::available_parallelism().map_or(1, usize::from),
        go_memory_limit: i64::MAX,
        go_gc: "",
        go_debug: "",
        storage_retention: retention.unwrap_or_default(),
    })
}

#[derive(Serialize, JsonSchema)]
struct Configuration {
    yaml: String,
}

/// The configuration in force, as YAML.
async fn config(State(app): State<App>) -> JsonResult<Configuration> {
    let mut yaml = String::new();
    let mut section = "";
    let settings = settings(&app, None);
    for (path, value) in &settings {
        let (outer, name) = path.rsplit_once('.').unwrap_or(("", path));
        if outer != section && !outer.is_empty() {
            yaml.push_str(&format!("{outer}:\n"));
        }
        section = outer;
        let indent = if outer.is_empty() { "" } else { "  " };
        let value = serde_json::Value::from(value.as_str());
        yaml.push_str(&format!("{indent}{name}: {value}\n"));
    }
    Envelope::of(&Configuration { yaml })
}

/// The configuration in force, as flags.
async fn flags(State(app): State<App>) -> Response {
    let flags: serde_json::Map<String, serde_json::Value> = settings(&app, None)
        .iter()
        .map(|(path, value)| {
            let flag = quorate_config::flag(path);
            (flag.trim_start_matches('-').to_owned(), value.as_str().into())
        })
        .collect();
    constant(serde_json::Value::from(flags).to_string())
}
