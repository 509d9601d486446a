//! Which metrics and labels have the most series, where memory and disk go, and the deletion of series.

use std::time::Instant;

use axum::extract::{Request, State};
use axum::response::{IntoResponse as _, Response};
use http::StatusCode;
use http::request::Parts;
use quorate_api::{ApiError, Counts, DeleteParams, SeriesMemory, SpanChurn};
use quorate_http_server::app::{App, grant};
use quorate_http_server::long_uri;
use quorate_http_server::params::{MAX_TIME_MS, MIN_TIME_MS, Params};
use quorate_http_server::query_call::{QueryCall, read_call};
use quorate_http_server::response::{Envelope, Failure, JsonResult, with_warnings};
use quorate_http_server::routes::description::Body::{self, Empty};
use quorate_http_server::routes::description::{ErrorFormat, Parameter, optional};
use quorate_http_server::routes::parameters::{END, SELECTORS, START};
use quorate_http_server::routes::route::Method::{Get, Post, Put};
use quorate_http_server::routes::route::{ADMIN, READ, Section, route, typed_route};
use quorate_http_server::routes::schema::Schema::{Boolean, Integer, Text};
use quorate_proto::ErrorCode;
use schemars::JsonSchema;
use serde::Serialize;

const DEFAULT_LIMIT: usize = 10;
/// The largest `limit`, as in Prometheus.
const MAX_LIMIT: usize = 10_000;
/// The maximum time that `clean_tombstones` waits. It rewrites whole days of data, so the timeout of queries would be
/// too short.
const CLEANING_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(3600);
const STILL_ARCHIVED: &str = "deleted samples may still be in the archive: they leave the store when the next backup has \
                              rewritten their days, and the older backups are gone";

pub(super) fn section() -> Section {
    const TOP: Parameter = optional(
        "limit",
        Integer,
        "The length of each list, from 1 to 10,000. Default: 10.",
    );
    let routes = vec![
        typed_route(&[Get], "/api/v1/status/tsdb", tsdb)
            .guard(READ, "tsdb_status")
            .describe("List the metrics and labels with the most series")
            .details("The figures cover the replicas on this node. `chunkCount` is 0 without the role `read@*`.")
            .parameters(&[TOP]),
        typed_route(&[Get], "/api/v1/status/cardinality", cardinality)
            .guard(READ, "cardinality")
            .describe("Analyze cardinality, churn, memory and disk")
            .details(
                "The figures cover the replicas on this node, and may take seconds. Once there is a second tenant, the \
                 totals of all tenants need the role `read@*`. Without it they are 0, and `hasTotals` is false.",
            )
            .parameters(&[TOP]),
        route(&[Post, Put], "/api/v1/admin/tsdb/delete_series", delete_series)
            .guard(ADMIN, "delete_series")
            .describe("Delete series", 204, Empty)
            .details(
                "If the cluster has a store, it makes a backup first, and deletes nothing if that fails. Archived samples \
                 are hidden at once, and leave the store when a backup has rewritten their days and the older backups are gone.",
            )
            .parameters(&[
                SELECTORS, START, END,
                optional("timeout", Text, "The longest duration to wait. Default and maximum: `read.timeout`."),
                optional("no_backup", Boolean, "With `true`, no backup is made first."),
            ])
            .request(Body::Form),
        route(&[Post, Put], "/api/v1/admin/tsdb/clean_tombstones", clean_tombstones)
            .guard(ADMIN, "clean_tombstones")
            .describe("Remove deleted samples from all disks", 204, Empty)
            .details(
                "If a node or a shard did not take part, or if deleted samples may still be in the archive, the status is \
                 200 and `warnings` says so.",
            )
            .parameters(&[optional("timeout", Text, "The longest duration to wait. Default and maximum: one hour.")])
            .request(Body::Form),
    ];
    Section {
        title: "Storage",
        introduction: "The routes below `/api/v1/admin` return 503 unless `enable_admin_api` is set.",
        error_format: ErrorFormat::Prometheus,
        routes,
    }
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct TsdbStatus {
    head_stats: HeadStats,
    series_count_by_metric_name: Vec<Count>,
    label_value_count_by_label_name: Vec<Count>,
    memory_in_bytes_by_label_name: Vec<Count>,
    series_count_by_label_value_pair: Vec<Count>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct HeadStats {
    num_series: u64,
    num_label_pairs: u64,
    chunk_count: u64,
    min_time: i64,
    max_time: i64,
}

#[derive(Serialize, JsonSchema)]
struct Count {
    name: String,
    value: u64,
}

/// The statistics of the replicas on this node, in Prometheus's shape.
async fn tsdb(State(app): State<App>, head: Parts) -> JsonResult<TsdbStatus> {
    let limit = limit(long_uri::query(&head))?;
    let grant = grant(&head.extensions)?;
    let cluster = &app.backend.apis()?.cluster;
    let mut stats = cluster.head_stats(grant.tenant.clone(), limit).await?;
    if !grant.reads_all {
        // Hide the number of chunks, because it includes those of other tenants.
        stats.chunks = 0;
    }
    Envelope::of(&tsdb_status(stats))
}

fn tsdb_status(stats: quorate_api::HeadStats) -> TsdbStatus {
    // Without active series, report the bounds that Prometheus reports for an empty head.
    let (min_time, max_time) = stats.newest_ms.unwrap_or((i64::MAX, i64::MIN));
    TsdbStatus {
        head_stats: HeadStats {
            num_series: stats.active_series,
            num_label_pairs: stats.label_pairs,
            chunk_count: stats.chunks,
            min_time,
            max_time,
        },
        series_count_by_metric_name: list(stats.series_by_metric),
        label_value_count_by_label_name: list(stats.values_by_label),
        memory_in_bytes_by_label_name: list(stats.value_bytes_by_label),
        series_count_by_label_value_pair: list(stats.series_by_pair),
    }
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct Cardinality {
    shards: u32,
    registered_series: u64,
    has_totals: bool,
    all_series: u64,
    head: TsdbStatus,
    churn: Churn,
    memory_in_bytes: SeriesMemory,
    head_samples: u64,
    flushed_samples: u64,
    flushed_bytes: u64,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct Churn {
    series: u64,
    spans: Vec<SpanChurn>,
    series_count_by_metric_name: Vec<Count>,
    series_count_by_label_value_pair: Vec<Count>,
    label_value_count_by_label_name: Vec<Count>,
}

/// Extended statistics of the replicas on this node. It reads flushed chunks, so it takes seconds.
async fn cardinality(State(app): State<App>, head: Parts) -> JsonResult<Cardinality> {
    let limit = limit(long_uri::query(&head))?;
    let grant = grant(&head.extensions)?;
    let cluster = &app.backend.apis()?.cluster;
    let mut stats = cluster.cardinality(grant.tenant.clone(), limit).await?;
    Envelope::of(&Cardinality {
        has_totals: stats.restrict(grant.reads_all),
        shards: stats.shards,
        registered_series: stats.registered_series,
        all_series: stats.all_series,
        head: tsdb_status(stats.head),
        churn: Churn {
            series: stats.churn.series,
            spans: stats.churn.spans,
            series_count_by_metric_name: list(stats.churn.series_by_metric),
            series_count_by_label_value_pair: list(stats.churn.series_by_pair),
            label_value_count_by_label_name: list(stats.churn.values_by_label),
        },
        memory_in_bytes: stats.memory,
        head_samples: stats.head_samples,
        flushed_samples: stats.flushed_samples,
        flushed_bytes: stats.flushed_bytes,
    })
}

fn list(entries: Counts) -> Vec<Count> {
    Vec::from_iter(entries.into_iter().map(|(name, value)| Count { name, value }))
}

fn limit(url_query: &[u8]) -> Result<usize, ApiError> {
    let params = Params::new(&[], url_query)?;
    let Some(text) = params.get("limit") else {
        return Ok(DEFAULT_LIMIT);
    };
    let limit = text.parse().ok().filter(|limit| (1..=MAX_LIMIT).contains(limit));
    limit.ok_or_else(|| {
        let message = format!("limit must be a number from 1 to {MAX_LIMIT}, not {text:?}");
        ApiError::new(ErrorCode::BadData, message)
    })
}

/// Deletes series, in Prometheus's form.
async fn delete_series(State(app): State<App>, request: Request) -> Result<StatusCode, Failure> {
    let grant = grant(request.extensions())?.clone();
    let (call, _) = read_call(&app, request).await?;
    let QueryCall {
        apis,
        mut caller,
        params,
    } = call;
    apis.admin.check()?;
    let delete = DeleteParams {
        matches: params.all("match[]"),
        start_ms: params.time_or("start", MIN_TIME_MS)?,
        end_ms: params.time_or("end", MAX_TIME_MS)?,
    };
    delete.parse()?;
    let what = delete.in_words(&caller.tenant);
    if params.flag("no_backup")? != Some(true) {
        // The backup has its own time limit, so its duration doesn't count against the request's deadline.
        let began = Instant::now();
        apis.backups.before(what.clone()).await?;
        caller.deadline += began.elapsed();
    }
    apis.access.record(&grant, what).await?;
    apis.admin.delete_series(caller, delete).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Removes deleted samples from all disks. The response has no content, as in Prometheus, unless there are warnings.
async fn clean_tombstones(State(app): State<App>, request: Request) -> Result<Response, Failure> {
    let grant = grant(request.extensions())?.clone();
    let arrived = Instant::now();
    let (mut call, _) = read_call(&app, request).await?;
    call.apis.admin.check()?;
    call.caller.deadline = arrived + call.params.timeout(CLEANING_TIMEOUT)?;
    let what = format!(
        "clean tombstones and delete the expired samples of tenant {}",
        call.caller.tenant
    );
    call.apis.access.record(&grant, what).await?;
    let mut warnings = call.apis.admin.clean_tombstones(call.caller).await?;
    let archive = call.apis.backups.archive_status().await?;
    let mut samples = archive.signals.iter().filter(|signal| signal.signal == "samples");
    if samples.any(|samples| samples.pending_deletions > 0) {
        warnings.push(STILL_ARCHIVED.to_owned());
    }
    if warnings.is_empty() {
        return Ok(StatusCode::NO_CONTENT.into_response());
    }
    Ok(with_warnings("null", &warnings))
}
