//! Elasticsearch's `_bulk` API, and the calls that senders make before they use it. `docs/reference/logs.md` describes
//! them.

mod bulk;
mod filter_path;
mod items;
mod probes;

use quorate_http_server::routes::description::Body::{Json, Media};
use quorate_http_server::routes::description::{ErrorFormat, Parameter, optional, required};
use quorate_http_server::routes::route::Method::{Delete, Get, Post, Put};
use quorate_http_server::routes::route::{Route, Section, Unguarded, WRITE, route};
use quorate_http_server::routes::schema::Schema::{
    self, Any, Array, Boolean, Enum, Integer, Map, Object, Text,
};
use quorate_http_server::routes::schema::TEXTS;

/// The value of the metrics label `handler` for all routes except `_bulk`.
const PROBE: &str = "elasticsearch_probe";
const PLAIN: &[&str] = &["text/plain"];
const INDEX: Parameter = required("index", Text, "The name of an index, an alias or a data stream.");
const BULK: &[Parameter] = &[
    optional(
        "time",
        Text,
        "The fields that may have the time, separated by commas. Default: `@timestamp` and others.",
    ),
    optional(
        "message",
        Text,
        "The fields that may have the text. Default: `message`, `log`, `msg` and others.",
    ),
    optional(
        "labels",
        Text,
        "The fields that become labels beside `index`. Default: the service, host, namespace, pod and container.",
    ),
    optional(
        "extra_label",
        TEXTS,
        "A label to add to every stream, as `NAME=VALUE`.",
    ),
    optional(
        "pipeline",
        Text,
        "An ingest pipeline. It is not run; the lines get the metadata `ignored_pipeline`.",
    ),
    optional(
        "filter_path",
        Text,
        "The fields of the response, such as `errors,items.*.status`.",
    ),
];

pub(crate) fn section() -> Section {
    let routes = [bulks(), server(), definitions()].into_iter().flatten();
    Section {
        title: "Elasticsearch's bulk API",
        introduction: "[Log lines](logs.md#elasticsearch) says how documents are mapped, and what each sender does. Every \
                       response has the header `X-Elastic-Product`. A token may also be sent as `Authorization: ApiKey`.",
        error_format: ErrorFormat::Text,
        routes: routes.map(Route::with_agent_tokens).collect(),
    }
}

fn bulks() -> Vec<Route> {
    const OUTCOME: Schema = Schema::of::<items::Outcome<'_>>();
    const RESPONSE: Schema = Object(&[
        ("took?", Integer),
        ("errors?", Boolean),
        ("items?", Array(&Map(&OUTCOME))),
    ]);
    let describe = |route: Unguarded, summary| {
        route
            .guard(WRITE, "elasticsearch_bulk")
            .describe(summary, 200, Json(RESPONSE))
            .parameters(BULK)
            .request(Media(
                &["application/x-ndjson", "application/json"],
                "an action on one line and its document on the next, any number of times",
            ))
            .errors(&[415])
    };
    vec![
        describe(
            route(&[Post, Put], "/elasticsearch/_bulk", bulk::to_any_index),
            "Store documents as log lines",
        ),
        describe(
            route(&[Post, Put], "/elasticsearch/{index}/_bulk", bulk::to_index),
            "Store documents with a default index",
        )
        .parameters(&[INDEX]),
    ]
}

fn server() -> Vec<Route> {
    const VERSION: Schema = Object(&[
        ("name", Text),
        ("cluster_name", Text),
        ("cluster_uuid", Text),
        ("version", Map(&Any)),
        ("tagline", Text),
    ]);
    const HEALTH: Schema = Object(&[
        ("cluster_name", Text),
        ("status", Enum(&["green"])),
        ("timed_out", Boolean),
    ]);
    const LICENSE: Schema = Object(&[("license", Map(&Text)), ("features", Map(&Map(&Boolean)))]);
    const SHARDS: Schema = Object(&[("_shards", Map(&Integer))]);
    vec![
        route(&[Get], "/elasticsearch", probes::version)
            .guard(WRITE, PROBE)
            .describe("Report a version of Elasticsearch", 200, Json(VERSION)),
        route(&[Get], "/elasticsearch/_cluster/health", probes::health)
            .guard(WRITE, PROBE)
            .describe("Report readiness as Elasticsearch does", 200, Json(HEALTH)),
        route(&[Get], "/elasticsearch/_cat/health", probes::health_as_text)
            .guard(WRITE, PROBE)
            .describe(
                "Report readiness to rsyslog",
                200,
                Media(PLAIN, "the time, a name and `green`"),
            ),
        route(&[Get], "/elasticsearch/_license", probes::license)
            .guard(WRITE, PROBE)
            .describe("Report an active licence of Elasticsearch", 200, Json(LICENSE))
            .also_at(&["/elasticsearch/_xpack", "/elasticsearch/_xpack/license"]),
        route(&[Get, Post], "/elasticsearch/{index}/_refresh", probes::refresh)
            .guard(WRITE, PROBE)
            .describe("Confirm that an index is refreshed", 200, Json(SHARDS))
            .details("A line can be read as soon as it is acknowledged, so this does nothing.")
            .parameters(&[INDEX]),
    ]
}

fn definitions() -> Vec<Route> {
    const ACKNOWLEDGED: Schema = Object(&[("acknowledged?", Boolean)]);
    const NOT_STORED: &str =
        "`GET` and `HEAD` find every name, without a definition. A definition that is sent is not stored.";
    vec![
        route(
            &[Get, Post, Put],
            "/elasticsearch/_index_template/{name}",
            probes::definition,
        )
        .guard(WRITE, PROBE)
        .describe(
            "Confirm a template, policy, pipeline, alias or data stream",
            200,
            Json(ACKNOWLEDGED),
        )
        .also_at(&[
            "/elasticsearch/_template/{name}",
            "/elasticsearch/_cat/templates/{name}",
            "/elasticsearch/_component_template/{name}",
            "/elasticsearch/_ilm/policy/{name}",
            "/elasticsearch/_ingest/pipeline/{name}",
            "/elasticsearch/_alias/{name}",
            "/elasticsearch/_data_stream/{name}",
        ])
        .details(NOT_STORED)
        .parameters(&[required("name", Text, "Its name.")]),
        route(&[Get, Post], "/elasticsearch/_aliases", probes::definition)
            .guard(WRITE, PROBE)
            .describe("Confirm a list of aliases or policies", 200, Json(ACKNOWLEDGED))
            .also_at(&["/elasticsearch/_ilm/policy"]),
        route(
            &[Get, Post, Put],
            "/elasticsearch/{index}/_alias/{name}",
            probes::definition,
        )
        .guard(WRITE, PROBE)
        .describe("Confirm an alias of an index", 200, Json(ACKNOWLEDGED))
        .parameters(&[INDEX, required("name", Text, "The name of the alias.")]),
        route(&[Get, Post, Put, Delete], "/elasticsearch/{index}", probes::index)
            .guard(WRITE, PROBE)
            .describe("Confirm an index", 200, Json(ACKNOWLEDGED))
            .details("`GET` and `HEAD` find every index, and `PUT` stores nothing. `POST`, `DELETE` and names that begin with `_` get 400.")
            .parameters(&[INDEX]),
        route(
            &[Get, Post, Put, Delete],
            "/elasticsearch/{index}/{*rest}",
            probes::unsupported,
        )
        .guard(WRITE, PROBE)
        .describe(
            "Refuse the rest of Elasticsearch's API",
            400,
            Media(PLAIN, "what to use instead"),
        )
        .parameters(&[INDEX, required("rest", Text, "Any other path, such as `_search`.")]),
    ]
}
