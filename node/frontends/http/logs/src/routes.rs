//! The routes of Loki's API that read and delete lines.

use axum::extract::{Request, State};
use quorate_api::Need;
use quorate_http_server::build_info::BuildInfo;
use quorate_http_server::routes::description::Body::{self, Data, Empty, Form, Json, Media};
use quorate_http_server::routes::description::{ErrorFormat, Parameter, optional, required};
use quorate_http_server::routes::parameters::READ_OPTIONS;
use quorate_http_server::routes::route::Method::{Delete, Get, Post, Put};
use quorate_http_server::routes::route::{ADMIN, READ, Route, Section, route};
use quorate_http_server::routes::schema::Schema::{
    self, Any, AnyOf, Array, Boolean, Enum, Integer, Named, Object, Text,
};
use quorate_http_server::routes::schema::{LABELS, TEXTS};

use crate::call::Stats;
use crate::{delete, fields, follow, labels, patterns, query, status, tail, volume};

const START: Parameter = optional(
    "start",
    Text,
    "The start of the range. Default: `since` before its end, or before now if that is earlier.",
);
const SINCE: Parameter = optional(
    "since",
    Text,
    "The length of a range without `start`. Default: `1h`.",
);
const RANGE: &[Parameter] = &[
    START,
    optional("end", Text, "The end of the range. Default: now."),
    SINCE,
];
const STEP: Parameter = optional(
    "step",
    Text,
    "The time between samples. Default: a 250th of the range, in whole seconds.",
);
const LOG_QUERY: Parameter = required("query", Text, "A log query.");
const SELECTOR: Parameter = required(
    "query",
    Text,
    "A stream selector without stages. `{}` selects all streams.",
);
const OPTIONAL_SELECTOR: Parameter = optional("query", Text, "A stream selector. Default: all streams.");
#[rustfmt::skip]
const VOLUME: &[Parameter] = &[
    SELECTOR,
    optional("targetLabels", Text, "The labels to group by, with commas between them. Streams without them are left out. Default: those of the selector."),
    optional("aggregateBy", Enum(&["series", "labels"]), "With `labels`, group by the names of labels instead of their values."),
    optional("limit", Integer, "The maximum number of series. The largest are returned. Default: 100."),
];
#[rustfmt::skip]
const FIELDS: &[Parameter] = &[
    LOG_QUERY,
    optional("line_limit", Integer, "The number of the newest lines to read, up to 10,000. Default: 100."),
    optional("limit", Integer, "The maximum number of results, up to 10,000. It may also be named `field_limit`. Default: 1,000."),
];
const SAMPLES: Schema = Named(
    "LokiSamples",
    &Object(&[
        ("resultType", Enum(&["vector", "matrix", "scalar"])),
        ("result", Array(&Any)),
        ("stats", Schema::of::<Stats>()),
    ]),
);
const SAMPLES_OR_LINES: Schema = AnyOf(&[SAMPLES, Schema::of::<query::Lines<'static>>()]);
const REASON: Body = Media(&["text/plain"], "the reason");

pub(crate) fn section() -> Section {
    let reads = reads()
        .into_iter()
        .map(|route| route.parameters(READ_OPTIONS).request(Form).errors(&[422]));
    let routes = reads.chain(others()).map(|route| route.also_below("/logs"));
    Section {
        title: "Logs: Loki's API",
        introduction: "A time is Unix seconds, Unix nanoseconds or RFC 3339. [Loki's API](logql.md) explains paging, tails and \
                       the differences from Loki.",
        error_format: ErrorFormat::Text,
        routes: routes.collect(),
    }
}

/// The routes that read lines, by `GET` or with a form.
#[rustfmt::skip]
fn reads() -> Vec<Route> {
    vec![
        route(&[Get, Post], "/loki/api/v1/query_range", query::range)
            .guard(READ, "loki_query_range")
            .describe("Query logs over a time range", 200, Data(SAMPLES_OR_LINES))
            .details("A log query excludes the end of the range. A metric query is evaluated at multiples of `step`.")
            .parameters(&[
                required("query", Text, "A log query or a metric query in LogQL."),
                optional("limit", Integer, "The maximum number of lines, up to 10,000. Default: 100."),
                optional("direction", Enum(&["backward", "forward"]), "The order of the lines. Default: `backward`, the newest first."),
                optional("cursor", Text, "The `nextCursor` of the page before. It needs the same `query`, `start`, `end` and `direction`."),
                optional("interval", Text, "Skip the lines that are closer than this duration to the one before."),
                STEP,
            ])
            .parameters(RANGE),
        route(&[Get, Post], "/loki/api/v1/query", query::instant)
            .guard(READ, "loki_query")
            .describe("Compute samples from logs at one time", 200, Data(SAMPLES))
            .parameters(&[required("query", Text, "A metric query in LogQL."), optional("time", Text, "The time of the evaluation. Default: now.")]),
        route(&[Get, Post], "/loki/api/v1/follow", follow::follow)
            .guard(READ, "loki_follow")
            .describe("Get the log lines that have arrived", 200, Data(Schema::of::<follow::Followed<'static>>()))
            .details("Without `position`, it returns the newest lines since `start`. Loki doesn't have this route.")
            .parameters(&[
                LOG_QUERY,
                optional("position", Text, "The `position` of the response before, from any node."),
                optional("limit", Integer, "The maximum number of lines to begin with, up to 10,000. Default: 100."),
                START,
                SINCE,
            ]),
        route(&[Get, Post], "/loki/api/v1/labels", labels::names)
            .guard(READ, "loki_labels")
            .describe("List the labels of log streams", 200, Data(TEXTS))
            .also_at(&["/loki/api/v1/label", "/logs/loki/api/v1/label"])
            .parameters(&[OPTIONAL_SELECTOR]).parameters(RANGE),
        route(&[Get, Post], "/loki/api/v1/label/{name}/values", labels::values)
            .guard(READ, "loki_labels")
            .describe("List the values of a label of log streams", 200, Data(TEXTS))
            .parameters(&[required("name", Text, "The name of the label."), OPTIONAL_SELECTOR]).parameters(RANGE),
        route(&[Get, Post], "/loki/api/v1/series", labels::series)
            .guard(READ, "loki_series")
            .describe("List log streams", 200, Data(Array(&LABELS)))
            .parameters(&[optional("match[]", TEXTS, "A stream selector. It may also be named `match`. Default: all streams.")]).parameters(RANGE),
        route(&[Get, Post], "/loki/api/v1/index/stats", volume::stats)
            .guard(READ, "loki_volume")
            .describe("Count log streams, lines and bytes", 200, Json(Schema::of::<volume::IndexStats>()))
            .parameters(&[SELECTOR]).parameters(RANGE),
        route(&[Get, Post], "/loki/api/v1/index/volume", volume::instant)
            .guard(READ, "loki_volume")
            .describe("Get the volume of logs", 200, Data(Schema::of::<volume::Volumes<'static>>()))
            .parameters(VOLUME).parameters(RANGE),
        route(&[Get, Post], "/loki/api/v1/index/volume_range", volume::range)
            .guard(READ, "loki_volume")
            .describe("Get the volume of logs in each step", 200, Data(Schema::of::<volume::Volumes<'static>>()))
            .parameters(VOLUME).parameters(RANGE).parameters(&[STEP]),
        route(&[Get, Post], "/loki/api/v1/detected_labels", labels::detected)
            .guard(READ, "loki_detected")
            .describe("Count the values of the labels of log streams", 200, Json(Schema::of::<labels::DetectedLabels<'static>>()))
            .details("It leaves out labels whose values are all numbers or UUIDs, except `cluster`, `namespace`, `instance` and `pod`.")
            .parameters(&[OPTIONAL_SELECTOR]).parameters(RANGE),
        route(&[Get, Post], "/loki/api/v1/detected_fields", fields::fields)
            .guard(READ, "loki_detected")
            .describe("Detect the fields of log lines", 200, Json(Schema::of::<fields::DetectedFields>()))
            .details("Fields are structured metadata, and what `json` or else `logfmt` extracts.")
            .parameters(FIELDS).parameters(RANGE),
        route(&[Get, Post], "/loki/api/v1/detected_field/{name}/values", fields::values)
            .guard(READ, "loki_detected")
            .describe("List the values of a field of log lines", 200, Json(Schema::of::<fields::DetectedValues>()))
            .parameters(&[required("name", Text, "The name of the field.")]).parameters(FIELDS).parameters(RANGE),
        route(&[Get, Post], "/loki/api/v1/patterns", patterns::patterns)
            .guard(READ, "loki_detected")
            .describe("Group log lines by their patterns", 200, Data(Schema::of::<Vec<patterns::Pattern>>()))
            .details("It reads all lines of the query, and returns the most frequent pattern first. `step` is rounded up to whole seconds.")
            .parameters(&[LOG_QUERY, optional("limit", Integer, "The maximum number of patterns, up to 5,000. Default: 1,000."), STEP]).parameters(RANGE),
    ]
}

#[rustfmt::skip]
fn others() -> Vec<Route> {
    let permits = tail::permits();
    vec![
        route(&[Get], "/loki/api/v1/tail", move |State(app), request: Request| tail::tail(app, permits.clone(), request))
            .guard(READ, tail::LABEL)
            .describe("Follow logs over a WebSocket", 101, Json(Schema::of::<tail::TailMessage<'static>>()))
            .details("It sends the newest lines since `start`, and then each line that arrives. Each message has the form of the response.")
            .parameters(&[LOG_QUERY, optional("limit", Integer, "The maximum number of lines to begin with, up to 10,000. Default: 100."), START, SINCE])
            .parameters(READ_OPTIONS).errors(&[422]),
        route(&[Post, Put], "/loki/api/v1/delete", delete::delete)
            .guard(ADMIN, "delete_lines")
            .describe("Delete log lines", 204, Empty)
            .details(
                "It hides the lines at once. If the cluster has a store, it makes a backup first. Lines that arrive later are \
                 stored. It returns 503 unless `enable_admin_api` is set.",
            )
            .parameters(&[
                required("query", Text, "A stream selector, with filters of the text and of structured metadata."),
                required("start", Text, "The earliest time of a line."),
                optional("end", Text, "The latest time of a line. Default: now."),
                optional("no_backup", Boolean, "With `true`, no backup is made first."),
                optional("timeout", Text, "The longest duration to wait. Default and maximum: `read.timeout`."),
            ])
            .request(Form),
        route(&[Get], "/loki/api/v1/delete", delete::pending)
            .guard(ADMIN, "loki_status")
            .describe("Check that deleted log lines are erased", 200, Json(Schema::of::<Vec<delete::Erasure>>()))
            .details("The list is empty when no node has bytes of the tenant's deleted lines."),
        route(&[Delete], "/loki/api/v1/delete", delete::cancel)
            .guard(ADMIN, "loki_status")
            .describe("Refuse to cancel a deletion of log lines", 400, REASON),
        route(&[Get, Post], "/loki/api/v1/format_query", query::format)
            .guard(READ, "loki_status")
            .describe("Format a LogQL query", 200, Data(Text))
            .parameters(&[required("query", Text, "A query in LogQL.")]).request(Form).errors(&[422]),
        route(&[Get], "/loki/api/v1/status/buildinfo", status::build_info)
            .guard(Need::Login, "loki_status")
            .describe("Get the version of Loki's API", 200, Json(Schema::of::<BuildInfo>())),
        route(&[Get], "/loki/api/v1/drilldown-limits", status::drilldown_limits)
            .guard(READ, "loki_status")
            .describe("Get the limits for Logs Drilldown", 200, Json(Schema::of::<status::DrilldownLimits>())),
    ]
}
