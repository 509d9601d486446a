//! `targets`, `scrape_pools` and `alertmanagers`: what the cluster scrapes and sends alerts to, in Prometheus's shape.

use std::collections::BTreeMap;

use axum::extract::State;
use http::request::Parts;
use quorate_http_server::app::{App, tenant};
use quorate_http_server::long_uri;
use quorate_http_server::params::Params;
use quorate_http_server::response::{Envelope, JsonResult, Rfc3339, constant};
use quorate_http_server::routes::description::Body::Data;
use quorate_http_server::routes::description::{ErrorFormat, optional};
use quorate_http_server::routes::route::Method::Get;
use quorate_http_server::routes::route::{READ, Section, route, typed_route};
use quorate_http_server::routes::schema::Schema::{Any, Array, Enum, Text};
use quorate_promql::parse::format_duration;
use quorate_proto::v1::{ScrapeJob, ScrapeTarget};
use quorate_runtime::off_worker;
use quorate_series::show_time_ms;
use schemars::JsonSchema;
use serde::Serialize;

/// Go's time for "never".
const NEVER: &str = "0001-01-01T00:00:00Z";

pub(super) fn section() -> Section {
    let routes = vec![
        typed_route(&[Get], "/api/v1/targets", targets)
            .guard(READ, "status")
            .describe("List scrape targets")
            .details("`warnings` names problems of discovery and of nodes.")
            .parameters(&[
                optional(
                    "state",
                    Enum(&["active", "dropped", "any"]),
                    "Which targets to return. Default: `any`.",
                ),
                optional("scrapePool", Text, "Return only the targets of this job."),
            ]),
        typed_route(&[Get], "/api/v1/scrape_pools", pools)
            .guard(READ, "status")
            .describe("List scrape jobs"),
        route(&[Get], "/api/v1/targets/metadata", async || constant("[]"))
            .guard(READ, "status")
            .describe("List the metadata of targets", 200, Data(Array(&Any)))
            .details("The list is always empty. Use `/api/v1/metadata`."),
        typed_route(&[Get], "/api/v1/alertmanagers", alertmanagers)
            .guard(READ, "status")
            .describe("List the external Alertmanagers")
            .details("`warnings` names failed requests and dropped alerts."),
    ];
    Section {
        title: "Targets",
        introduction: "These routes follow Prometheus's API, and cover the whole cluster.",
        error_format: ErrorFormat::Prometheus,
        routes,
    }
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct ScrapePools {
    scrape_pools: Vec<String>,
}

async fn pools(State(app): State<App>, head: Parts) -> JsonResult<ScrapePools> {
    let tenant = tenant(&head.extensions)?;
    let scrape_pools = app.backend.apis()?.scrape.jobs(&tenant);
    Envelope::of(&ScrapePools { scrape_pools })
}

#[derive(Default, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct TargetList<'a> {
    active_targets: Vec<Target<'a>>,
    dropped_targets: Vec<DroppedTarget<'a>>,
    /// The number of dropped targets by job, including the targets that are not listed.
    dropped_target_counts: BTreeMap<&'a str, u64>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct Target<'a> {
    discovered_labels: BTreeMap<&'a String, &'a String>,
    labels: BTreeMap<&'a String, &'a String>,
    scrape_pool: &'a str,
    scrape_url: &'a str,
    global_url: &'a str,
    last_error: &'a str,
    last_scrape: Rfc3339,
    last_scrape_duration: f64,
    #[schemars(extend("enum" = ["up", "down", "unknown"]))]
    health: &'a str,
    scrape_interval: String,
    scrape_timeout: String,
    /// The node that scraped the target last.
    node: Option<u64>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct DroppedTarget<'a> {
    discovered_labels: BTreeMap<&'a String, &'a String>,
    scrape_pool: &'a str,
}

/// Lists the targets. Problems of discovery and of nodes become warnings.
async fn targets(State(app): State<App>, head: Parts) -> JsonResult<TargetList<'static>> {
    let params = Params::new(&[], long_uri::query(&head))?;
    let state = params.get("state").unwrap_or_default().to_ascii_lowercase();
    let mut all = app
        .backend
        .apis()?
        .scrape
        .targets(&tenant(&head.extensions)?)
        .await;
    all.jobs
        .retain(|job| params.get("scrapePool").is_none_or(|pool| pool == job.name));
    off_worker(!all.jobs.is_empty(), || {
        Envelope::with_warnings(&targets_of(&all.jobs, &state), all.problems)
    })
}

fn targets_of<'a>(jobs: &'a [ScrapeJob], state: &str) -> TargetList<'a> {
    let mut targets = TargetList::default();
    for job in jobs {
        if state != "dropped" {
            let active = job.targets.iter().map(|target| active_target(&job.name, target));
            targets.active_targets.extend(active);
        }
        if state != "active" {
            let dropped = job.dropped.iter().map(|target| DroppedTarget {
                discovered_labels: target.discovered_labels.iter().collect(),
                scrape_pool: &job.name,
            });
            targets.dropped_targets.extend(dropped);
            targets.dropped_target_counts.insert(&job.name, job.dropped_count);
        }
    }
    targets
}

fn active_target<'a>(job: &'a str, target: &'a ScrapeTarget) -> Target<'a> {
    let last = target.last.as_ref();
    Target {
        discovered_labels: target.discovered_labels.iter().collect(),
        labels: target.labels.iter().collect(),
        scrape_pool: job,
        scrape_url: &target.url,
        global_url: &target.url,
        last_error: last.map_or("", |last| &last.error),
        last_scrape: Rfc3339(last.map_or(NEVER.into(), |last| show_time_ms(last.time_ms))),
        last_scrape_duration: last.map_or(0.0, |last| last.duration_seconds),
        health: last.map_or("unknown", |last| if last.up { "up" } else { "down" }),
        scrape_interval: format_duration(target.interval_ms),
        scrape_timeout: format_duration(target.timeout_ms),
        node: last.map(|last| last.node),
    }
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct Alertmanagers {
    active_alertmanagers: Vec<Alertmanager>,
    dropped_alertmanagers: Vec<Alertmanager>,
}

#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
struct Alertmanager {
    url: String,
}

/// Lists the external Alertmanagers. Failed requests and dropped alerts become warnings.
async fn alertmanagers(State(app): State<App>, head: Parts) -> JsonResult<Alertmanagers> {
    let all = app
        .backend
        .apis()?
        .scrape
        .alertmanagers(&tenant(&head.extensions)?)
        .await;
    let list = |urls: Vec<String>| urls.into_iter().map(|url| Alertmanager { url }).collect();
    let data = Alertmanagers {
        active_alertmanagers: list(all.active),
        dropped_alertmanagers: list(all.dropped),
    };
    Envelope::with_warnings(&data, all.problems)
}
