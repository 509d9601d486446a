//! Routes that read and delete traces.

use quorate_api::Need;
use quorate_http_server::build_info::BuildInfo;
use quorate_http_server::routes::description::Body::{self, Empty, Form, Json, Media};
use quorate_http_server::routes::description::{ErrorFormat, Parameter, optional, required};
use quorate_http_server::routes::parameters::READ_OPTIONS;
use quorate_http_server::routes::route::Method::{Get, Post};
use quorate_http_server::routes::route::{ADMIN, READ, Section, route};
use quorate_http_server::routes::schema::Schema::{
    self, Any, AnyOf, Array, Boolean, Enum, Integer, Map, Named, Null, Object, Text,
};
use quorate_http_server::routes::schema::TEXTS;

use super::tempo_series::{TempoInstantSeries, TempoMetrics, TempoRangeSeries};
use super::{delete, jaeger, jaeger_v3, tempo, tempo_metrics, tempo_tags};

const TRACE_ID: Parameter = required("trace_id", Text, "Up to 32 hexadecimal digits.");
const RAW: &str = "Leave the ids that clients and servers share as they were sent.";
const WARNINGS: (&str, Schema) = ("warnings?", TEXTS);

const TEMPO_RANGE: &[Parameter] = &[
    optional(
        "start",
        Integer,
        "The earliest start of a span, in Unix seconds. Default: no bound.",
    ),
    optional(
        "end",
        Integer,
        "The latest start of a span, in Unix seconds. Default: no bound.",
    ),
];
const TEMPO_LIST: &[Parameter] = &[
    optional(
        "q",
        Text,
        "TraceQL that narrows the spans down. Unfinished comparisons, or else all of an invalid query, are ignored with a warning.",
    ),
    optional(
        "limit",
        Integer,
        "The maximum number of results. Default: all, up to 10,000.",
    ),
];
#[rustfmt::skip]
const TEMPO_METRICS: &[Parameter] = &[
    required("q", Text, "A TraceQL query with a metrics function. The parameter may also be named `query`."),
    optional("start", Text, "The start of the range, in Unix seconds or nanoseconds, or in RFC 3339. Default: `since` before its end."),
    optional("end", Text, "The end of the range. Default and maximum: now."),
    optional("since", Text, "The length of a range without `start`. Default: `1h`."),
];
const SCOPE: Parameter = optional(
    "scope",
    Enum(&[
        "resource",
        "span",
        "event",
        "link",
        "instrumentation",
        "intrinsic",
    ]),
    "List only the tags of this scope.",
);
const TEMPO_TRACE: Body = Media(
    &["application/json", "application/protobuf"],
    "the spans in OTLP, as protobuf if `Accept` names it",
);
const SPAN_SET: Schema = Named(
    "TempoSpanSet",
    &Object(&[
        (
            "spans",
            Array(&Object(&[
                ("spanID", Text),
                ("name", Text),
                ("startTimeUnixNano", Text),
                ("durationNanos", Text),
                ("attributes", Array(&Any)),
            ])),
        ),
        ("matched", Integer),
        ("attributes", Array(&Any)),
    ]),
);
const FOUND: Schema = Named(
    "TempoTrace",
    &Object(&[
        ("traceID", Text),
        ("rootServiceName", Text),
        ("rootTraceName", Text),
        ("startTimeUnixNano", Text),
        ("durationMs", Integer),
        (
            "serviceStats",
            Map(&Object(&[("spanCount", Integer), ("errorCount", Integer)])),
        ),
        ("spanSet?", SPAN_SET),
        ("spanSets", Array(&SPAN_SET)),
    ]),
);

/// The schema of a response of Tempo's searches, with its list in the field `$name`.
macro_rules! tempo_list {
    ($name:literal, $item:expr) => {
        Json(const { Object(&[($name, Array(&$item)), ("metrics", Map(&Integer))]) })
    };
}

#[rustfmt::skip]
pub(super) fn tempo() -> Section {
    let routes = vec![
        route(&[Get], "/tempo/api/search", tempo::search)
            .guard(READ, "tempo_search")
            .describe("Search for traces with TraceQL", 200, tempo_list!("traces", FOUND))
            .details("It returns the newest traces that match. An incomplete search that has found none fails with 503.")
            .parameters(&[
                optional("q", Text, "A TraceQL query. It excludes `tags`, `minDuration` and `maxDuration`."),
                optional("tags", Text, "The attributes of one span, in logfmt: `service.name=shop name=\"GET /\"`."),
                optional("minDuration", Text, "The shortest duration of the trace, such as `1.5s`."),
                optional("maxDuration", Text, "The longest duration of the trace."),
                optional("limit", Integer, "The maximum number of traces, up to 2,000. Default: 20."),
                optional("spss", Integer, "The maximum number of spans of each span set, up to 100. Default: 3."),
            ])
            .parameters(TEMPO_RANGE).parameters(READ_OPTIONS).errors(&[422]),
        route(&[Get], "/tempo/api/v2/traces/{trace_id}", tempo::trace_v2)
            .guard(READ, "tempo_trace")
            .describe("Get a trace from Tempo's API", 200, TEMPO_TRACE)
            .details(
                "The spans are in the field `trace`, which is empty for an unknown id. If spans are left out, `status` is \
                 `PARTIAL` and `message` says how many.",
            )
            .parameters(&[TRACE_ID]).parameters(READ_OPTIONS).errors(&[422]),
        route(&[Get], "/tempo/api/traces/{trace_id}", tempo::trace)
            .guard(READ, "tempo_trace")
            .describe("Get a trace from Tempo's first API", 200, TEMPO_TRACE)
            .details("In JSON, the spans are in the field `batches`.")
            .parameters(&[TRACE_ID]).parameters(READ_OPTIONS).errors(&[404, 422]),
        route(&[Get], "/tempo/api/v2/search/tags", tempo_tags::tags_v2)
            .guard(READ, "tempo_tags")
            .describe("List the tags of spans by scope", 200, tempo_list!("scopes", Object(&[("name", Text), ("tags", TEXTS)])))
            .parameters(&[SCOPE]).parameters(TEMPO_LIST).parameters(TEMPO_RANGE).parameters(READ_OPTIONS),
        route(&[Get], "/tempo/api/search/tags", tempo_tags::tags)
            .guard(READ, "tempo_tags")
            .describe("List the tags of spans", 200, tempo_list!("tagNames", Text))
            .parameters(&[SCOPE]).parameters(TEMPO_LIST).parameters(TEMPO_RANGE).parameters(READ_OPTIONS),
        route(&[Get], "/tempo/api/v2/search/tag/{tag}/values", tempo_tags::values_v2)
            .guard(READ, "tempo_tag_values")
            .describe("List the typed values of a tag", 200, tempo_list!("tagValues", Object(&[("type", Text), ("value", Text)])))
            .parameters(&[required("tag", Text, "A field of TraceQL, such as `resource.service.name` or `kind`.")])
            .parameters(TEMPO_LIST).parameters(TEMPO_RANGE).parameters(READ_OPTIONS),
        route(&[Get], "/tempo/api/search/tag/{tag}/values", tempo_tags::values)
            .guard(READ, "tempo_tag_values")
            .describe("List the values of a tag", 200, tempo_list!("tagValues", Text))
            .parameters(&[required("tag", Text, "The key of an attribute of any scope, or an intrinsic field.")])
            .parameters(TEMPO_LIST).parameters(TEMPO_RANGE).parameters(READ_OPTIONS),
        route(&[Get], "/tempo/api/echo", tempo::echo)
            .guard(READ, "tempo_status")
            .describe("Test a Tempo data source", 200, Media(&["text/plain"], "the word `echo`")),
        route(&[Get], "/tempo/api/status/buildinfo", tempo::build_info)
            .guard(Need::Login, "tempo_status")
            .describe("Get the version of Tempo's API", 200, Json(Schema::of::<BuildInfo>())),
        route(&[Get], "/tempo/api/metrics/query_range", tempo_metrics::range)
            .guard(READ, "tempo_metrics")
            .describe("Compute time series from spans", 200, Json(Schema::of::<TempoMetrics<TempoRangeSeries>>()))
            .details("[TraceQL](traceql.md#metrics) describes the functions and the steps.")
            .parameters(TEMPO_METRICS)
            .parameters(&[
                optional("step", Text, "The time that each sample covers, as a duration or in seconds. Default: about a 240th of the range."),
                optional("exemplars", Integer, "The maximum number of exemplars. Default and maximum: 100."),
            ])
            .parameters(READ_OPTIONS).errors(&[422]),
        route(&[Get], "/tempo/api/metrics/query", tempo_metrics::instant)
            .guard(READ, "tempo_metrics")
            .describe("Compute one value for each series from spans", 200, Json(Schema::of::<TempoMetrics<TempoInstantSeries>>()))
            .parameters(TEMPO_METRICS).parameters(READ_OPTIONS).errors(&[422]),
        route(&[Get], "/tempo/api/metrics/summary", tempo_metrics::summary)
            .guard(READ, "tempo_metrics")
            .describe("Refuse Tempo's former summary of metrics", 400, Media(&["text/plain"], "the route to use instead")),
    ];
    Section {
        title: "Traces: Tempo's API",
        introduction: "[Trace APIs](trace-apis.md) shows how to connect Grafana, and lists the differences from Tempo. \
                       The header `Quorate-Warning` says why a successful response is incomplete.",
        error_format: ErrorFormat::Text,
        routes,
    }
}

const SERVICE: Parameter = required("service", Text, "The name of a service.");
const SPAN_KIND: Parameter = optional(
    "spanKind",
    Enum(&[
        "server",
        "client",
        "producer",
        "consumer",
        "internal",
        "unspecified",
    ]),
    "List only the operations of this kind.",
);
const OPERATION: Schema = Named("JaegerOperation", &Object(&[("name", Text), ("spanKind", Text)]));
const ERRORS: Schema = Named(
    "JaegerErrors",
    &AnyOf(&[Null, Array(&Object(&[("msg", Text), ("traceID?", Text)]))]),
);
const JAEGER_TRACE: Schema = Named(
    "JaegerTrace",
    &Object(&[
        ("traceID", Text),
        ("spans", Array(&Any)),
        ("processes", Map(&Any)),
        ("warnings", AnyOf(&[Null, TEXTS])),
    ]),
);

/// The response of Jaeger's first API.
macro_rules! jaeger_list {
    ($item:expr) => {
        Json(
            const {
                Object(&[
                    ("data", Array(&$item)),
                    ("total", Integer),
                    ("limit", Integer),
                    ("offset", Integer),
                    ("errors", ERRORS),
                ])
            },
        )
    };
}

#[rustfmt::skip]
pub(super) fn jaeger() -> Section {
    let routes = vec![
        route(&[Get], "/jaeger/api/traces", jaeger::search)
            .guard(READ, "jaeger_search")
            .describe("Search for whole traces in Jaeger's format", 200, jaeger_list!(JAEGER_TRACE))
            .details("It returns the newest traces in which one span meets all conditions.")
            .parameters(&[
                optional("service", Text, "The service of the span."),
                optional("operation", Text, "The name of the span."),
                optional("tags", Text, "Attributes as a JSON object of strings, such as `{\"error\":\"true\"}`."),
                optional("tag", TEXTS, "An attribute as `KEY:VALUE`."),
                optional("minDuration", Text, "The shortest duration of the span, such as `1.5s`."),
                optional("maxDuration", Text, "The longest duration of the span."),
                optional("start", Integer, "The earliest start of the span, in Unix microseconds. Default: no bound."),
                optional("end", Integer, "The latest start of the span, in Unix microseconds. Default: no bound."),
                optional("limit", Integer, "The maximum number of traces, up to 2,000. Default: 100."),
                optional("traceID", TEXTS, "Return these traces instead of searching."),
            ])
            .parameters(READ_OPTIONS).errors(&[422]),
        route(&[Get], "/jaeger/api/traces/{trace_id}", jaeger::trace)
            .guard(READ, "jaeger_trace")
            .describe("Get a trace in Jaeger's format", 200, jaeger_list!(JAEGER_TRACE))
            .parameters(&[TRACE_ID, optional("raw", Boolean, RAW)])
            .parameters(READ_OPTIONS).errors(&[404, 422]),
        route(&[Get], "/jaeger/api/services", jaeger::services)
            .guard(READ, "jaeger_services")
            .describe("List services in Jaeger's format", 200, jaeger_list!(Text))
            .parameters(READ_OPTIONS),
        route(&[Get], "/jaeger/api/services/{service}/operations", jaeger::operation_names)
            .guard(READ, "jaeger_operations")
            .describe("List the names of a service's operations", 200, jaeger_list!(Text))
            .parameters(&[SERVICE, SPAN_KIND]).parameters(READ_OPTIONS),
        route(&[Get], "/jaeger/api/operations", jaeger::operations)
            .guard(READ, "jaeger_operations")
            .describe("List operations in Jaeger's format", 200, jaeger_list!(OPERATION))
            .parameters(&[SERVICE, SPAN_KIND]).parameters(READ_OPTIONS),
        route(&[Get], "/jaeger/api/dependencies", jaeger::dependencies)
            .guard(READ, "jaeger_dependencies")
            .describe(
                "Count the requests between services", 200,
                jaeger_list!(Object(&[("parent", Text), ("child", Text), ("callCount", Integer)])),
            )
            .details("The counts come from the metric `traces_service_graph_request_total`.")
            .parameters(&[
                optional("endTs", Integer, "The end of the time range, in Unix milliseconds. Default: now."),
                optional("lookback", Integer, "Its length in milliseconds. Default: a day."),
                optional("service", Text, "Count only the requests from and to this service."),
            ])
            .parameters(READ_OPTIONS).errors(&[422]),
        route(&[Get], "/jaeger/api/metrics/{metric}", jaeger::metrics)
            .guard(READ, "jaeger_metrics")
            .describe("Refuse a metrics query of Jaeger's UI", 501, Json(Any))
            .parameters(&[required("metric", Text, "Any name, such as `calls`.")]),
        route(&[Post], "/jaeger/api/transform", jaeger::transform)
            .guard(READ, "jaeger_transform")
            .describe("Refuse to convert a file for Jaeger's UI", 501, Json(Any)),
    ];
    Section {
        title: "Traces: Jaeger's API",
        introduction: "`errors` holds the reason for a failure, and also says why a successful response is incomplete. \
                       [Trace APIs](trace-apis.md) lists the differences from Jaeger.",
        error_format: ErrorFormat::OfProtocol,
        routes,
    }
}

const V3_QUERY: &[Parameter] = &[
    optional("query.serviceName", Text, "The service of a span."),
    optional("query.operationName", Text, "The name of the span."),
    optional(
        "query.attributes",
        Text,
        "Its attributes, as a JSON object of strings.",
    ),
    optional(
        "query.durationMin",
        Text,
        "Its shortest duration, such as `1.5s`.",
    ),
    optional("query.durationMax", Text, "Its longest duration."),
    optional(
        "query.startTimeMin",
        Text,
        "Its earliest start, in RFC 3339. Default: no bound.",
    ),
    optional(
        "query.startTimeMax",
        Text,
        "Its latest start, in RFC 3339. Default: no bound.",
    ),
    optional(
        "query.searchDepth",
        Integer,
        "The maximum number of traces, up to 2,000. Default: 100.",
    ),
];
const OTLP: Schema = Object(&[("result", Object(&[("resourceSpans", Array(&Any))])), WARNINGS]);
const SUMMARY: Schema = Named(
    "JaegerTraceSummary",
    &Object(&[
        ("traceId", Text),
        ("rootServiceName", Text),
        ("rootOperationName", Text),
        ("minStartTimeUnixNano", Text),
        ("maxEndTimeUnixNano", Text),
        ("spanCount", Integer),
        ("errorSpanCount", Integer),
        ("orphanSpanCount", Integer),
        (
            "services",
            Array(&Object(&[
                ("name", Text),
                ("spanCount", Integer),
                ("errorSpanCount", Integer),
            ])),
        ),
    ]),
);

#[rustfmt::skip]
pub(super) fn jaeger_v3() -> Section {
    let routes = vec![
        route(&[Get], "/jaeger/api/v3/trace-summaries", jaeger_v3::summaries)
            .guard(READ, "jaeger_search")
            .describe("Search for summaries of traces", 200, Json(Object(&[("summaries", Array(&SUMMARY)), WARNINGS])))
            .parameters(V3_QUERY).parameters(READ_OPTIONS).errors(&[422]),
        route(&[Get], "/jaeger/api/v3/traces", jaeger_v3::search)
            .guard(READ, "jaeger_search")
            .describe("Search for whole traces in OTLP", 200, Json(OTLP))
            .details("As in Jaeger, the status is 404 if no trace matches.")
            .parameters(V3_QUERY).parameters(READ_OPTIONS).errors(&[404, 422]),
        route(&[Get], "/jaeger/api/v3/traces/{trace_id}", jaeger_v3::trace)
            .guard(READ, "jaeger_trace")
            .describe("Get a trace in OTLP", 200, Json(OTLP))
            .parameters(&[TRACE_ID, optional("rawTraces", Boolean, RAW)])
            .parameters(READ_OPTIONS).errors(&[404, 422]),
        route(&[Get], "/jaeger/api/v3/services", jaeger_v3::services)
            .guard(READ, "jaeger_services")
            .describe("List services", 200, Json(Object(&[("services", TEXTS), WARNINGS])))
            .parameters(READ_OPTIONS),
        route(&[Get], "/jaeger/api/v3/operations", jaeger_v3::operations)
            .guard(READ, "jaeger_operations")
            .describe("List operations", 200, Json(Object(&[("operations", Array(&OPERATION)), WARNINGS])))
            .parameters(&[SERVICE, SPAN_KIND]).parameters(READ_OPTIONS),
    ];
    Section {
        title: "Traces: Jaeger's API v3",
        introduction: "The parameters may also have their older names, such as `query.service_name` and `query.num_traces`. \
                       An error is `{\"error\": {\"httpCode\": 400, \"message\": \"…\"}}`.",
        error_format: ErrorFormat::OfProtocol,
        routes,
    }
}

#[rustfmt::skip]
pub(super) fn deletion() -> Section {
    let routes = vec![
        route(&[Post], "/api/v1/admin/traces/delete", delete::delete)
            .guard(ADMIN, "delete_traces")
            .describe("Delete traces or spans", 204, Empty)
            .details("It takes either `trace_id` or `query`. If the cluster has a store, it makes a backup first. Spans that arrive later are stored.")
            .parameters(&[
                optional("trace_id", TEXTS, "Delete all spans of this trace. A request may name 1,000."),
                optional("query", Text, "Delete the spans that match one span set of TraceQL, such as `{ span.user.id = \"17\" }`."),
                optional("start", Text, "With `query`, the earliest start of a span. Default: no bound."),
                optional("end", Text, "With `query`, the latest start of a span. Default: no bound."),
                optional("no_backup", Boolean, "With `true`, no backup is made first."),
                optional("timeout", Text, "The longest duration to wait. Default and maximum: `read.timeout`."),
            ])
            .request(Form),
    ];
    Section {
        title: "Traces: deletion",
        introduction: "The route returns 503 unless `enable_admin_api` is set.",
        error_format: ErrorFormat::Prometheus,
        routes,
    }
}
