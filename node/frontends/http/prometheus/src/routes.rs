//! Routes that read series.

use quorate_api::Need;
use quorate_http_server::routes::description::Body::{Data, Form, Media};
use quorate_http_server::routes::description::{ErrorFormat, Parameter, optional, required};
use quorate_http_server::routes::parameters::{END, LIMIT, READ_OPTIONS, SELECTORS, START};
use quorate_http_server::routes::route::Method::{Get, Post};
use quorate_http_server::routes::route::{READ, Section, route};
use quorate_http_server::routes::schema::Schema::{
    self, Any, AnyOf, Array, Boolean, Enum, Integer, Map, Named, Number, Object, Text, Tuple,
};
use quorate_http_server::routes::schema::{LABELS, TEXTS};

use super::{expressions, extras, federate, query, remote_read};

const QUERY: Parameter = required("query", Text, "A PromQL expression.");
const LOOKBACK: Parameter = optional(
    "lookback_delta",
    Text,
    "The duration that a selector looks back for a sample. Default: `read.lookback`.",
);
const MATCH: Parameter = optional(
    "match[]",
    TEXTS,
    "Look only at the series that match one of these selectors.",
);
const EVALUATION: &[Parameter] = &[
    LIMIT,
    LOOKBACK,
    optional(
        "stats",
        Text,
        "Any value adds timings and sample counts to the result.",
    ),
    optional(
        "push_down",
        Boolean,
        "`false` evaluates everything on the node that receives the query.",
    ),
];

const SAMPLE: Schema = Named("Sample", &Tuple(&[Number, Text]));
const HISTOGRAM: Schema = Named(
    "HistogramSample",
    &Tuple(&[
        Number,
        Object(&[
            ("count", Text),
            ("sum", Text),
            ("buckets?", Array(&Tuple(&[Integer, Text, Text, Text]))),
        ]),
    ]),
);
const SERIES: Schema = Named(
    "Series",
    &Object(&[
        ("metric", LABELS),
        ("value?", SAMPLE),
        ("histogram?", HISTOGRAM),
        ("values?", Array(&SAMPLE)),
        ("histograms?", Array(&HISTOGRAM)),
    ]),
);
const STATS: (&str, Schema) = (
    "stats?",
    Object(&[("timings", Map(&Number)), ("samples", Map(&Integer))]),
);
const RESULT: Schema = Named(
    "QueryResult",
    &AnyOf(&[
        Object(&[
            ("resultType", Enum(&["vector", "matrix"])),
            ("result", Array(&SERIES)),
            STATS,
        ]),
        Object(&[
            ("resultType", Enum(&["scalar", "string"])),
            ("result", SAMPLE),
            STATS,
        ]),
    ]),
);
const EXEMPLARS: Schema = Named(
    "SeriesExemplars",
    &Object(&[
        ("seriesLabels", LABELS),
        (
            "exemplars",
            Array(&Object(&[
                ("labels", LABELS),
                ("value", Text),
                ("timestamp", Number),
            ])),
        ),
    ]),
);
const METADATA: Schema = Named(
    "Metadata",
    &Object(&[("type", Text), ("unit", Text), ("help", Text)]),
);

pub(super) fn queries() -> Section {
    let routes = vec![
        route(&[Get, Post], "/api/v1/query", query::instant)
            .guard(READ, "query")
            .describe("Evaluate an instant query", 200, Data(RESULT))
            .parameters(&[
                QUERY,
                optional("time", Text, "The timestamp of the evaluation. Default: now."),
            ])
            .parameters(EVALUATION)
            .parameters(READ_OPTIONS)
            .request(Form)
            .errors(&[422]),
        route(&[Get, Post], "/api/v1/query_range", query::range)
            .guard(READ, "query_range")
            .describe("Evaluate a range query", 200, Data(RESULT))
            .details("The range may have at most 11,000 steps.")
            .parameters(&[
                QUERY,
                required("start", Text, "The timestamp of the first step."),
                required("end", Text, "The timestamp after which there is no step."),
                required("step", Text, "The duration between two steps."),
                optional(
                    "nocache",
                    Boolean,
                    "Bypass the query cache. The header `Cache-Control: no-store` does the same.",
                ),
            ])
            .parameters(EVALUATION)
            .parameters(READ_OPTIONS)
            .request(Form)
            .errors(&[422]),
        route(&[Get, Post], "/api/v1/query_exemplars", extras::exemplars)
            .guard(READ, "query_exemplars")
            .describe(
                "Find the exemplars of a query's selectors",
                200,
                Data(Array(&EXEMPLARS)),
            )
            .details("An expression without a selector returns 204.")
            .parameters(&[QUERY, START, END])
            .parameters(READ_OPTIONS)
            .request(Form),
        route(&[Get, Post], "/api/v1/format_query", expressions::format)
            .guard(Need::Login, "format_query")
            .describe("Format an expression", 200, Data(Text))
            .parameters(&[QUERY])
            .request(Form),
        route(&[Get, Post], "/api/v1/parse_query", expressions::parse)
            .guard(Need::Login, "parse_query")
            .describe("Return the syntax tree of an expression", 200, Data(Map(&Any)))
            .parameters(&[QUERY])
            .request(Form),
    ];
    Section {
        title: "Queries",
        introduction: "These routes follow Prometheus's API. [PromQL](promql.md) describes the language. A sample is a \
                       Unix timestamp in seconds and its value as a string.",
        error_format: ErrorFormat::Prometheus,
        routes,
    }
}

pub(super) fn metadata() -> Section {
    let routes = vec![
        route(&[Get, Post], "/api/v1/series", query::series)
            .guard(READ, "series")
            .describe("Find series by selectors", 200, Data(Array(&LABELS)))
            .parameters(&[SELECTORS, START, END, LIMIT])
            .parameters(READ_OPTIONS)
            .request(Form)
            .errors(&[422]),
        route(&[Get, Post], "/api/v1/labels", query::label_names)
            .guard(READ, "labels")
            .describe("List label names", 200, Data(TEXTS))
            .parameters(&[MATCH, START, END, LIMIT])
            .parameters(READ_OPTIONS)
            .request(Form)
            .errors(&[422]),
        route(&[Get], "/api/v1/label/{name}/values", query::label_values)
            .guard(READ, "label_values")
            .describe("List the values of a label", 200, Data(TEXTS))
            .parameters(&[
                required(
                    "name",
                    Text,
                    "The label. It may be escaped: `U__http_2e_status` is `http.status`.",
                ),
                MATCH,
                START,
                END,
                LIMIT,
            ])
            .parameters(READ_OPTIONS)
            .errors(&[422]),
        route(&[Get], "/api/v1/metadata", extras::metadata)
            .guard(READ, "metadata")
            .describe(
                "List the type, unit and help of metrics",
                200,
                Data(Map(&Array(&METADATA))),
            )
            .parameters(&[
                optional("metric", Text, "Return only this metric family."),
                optional(
                    "limit",
                    Integer,
                    "The maximum number of metric families. Default: all.",
                ),
                optional(
                    "limit_per_metric",
                    Integer,
                    "Has no effect: a metric family has one entry.",
                ),
            ])
            .parameters(READ_OPTIONS),
    ];
    Section {
        title: "Series and labels",
        introduction: "These routes follow Prometheus's API.",
        error_format: ErrorFormat::Prometheus,
        routes,
    }
}

pub(super) fn raw_samples() -> Section {
    let read_response = Media(
        &["application/x-protobuf", "application/x-streamed-protobuf"],
        "a `prometheus.ReadResponse` in snappy, or a stream of `prometheus.ChunkedReadResponse`",
    );
    let exposition = Media(
        &["text/plain", "application/vnd.google.protobuf"],
        "the exposition format that `Accept` prefers",
    );
    let routes = vec![
        route(&[Post], "/api/v1/read", remote_read::read)
            .guard(READ, "read")
            .describe("Read samples by remote read", 200, read_response)
            .details("A request may hold at most 100 queries. The route ignores `partial_response`.")
            .parameters(READ_OPTIONS)
            .request(Media(&["application/x-protobuf"], "a `prometheus.ReadRequest` in snappy"))
            .errors(&[422]),
        route(&[Get], "/federate", federate::federate)
            .guard(READ, "federate")
            .describe("Return the newest sample of each series", 200, exposition)
            .details(
                "As in Prometheus, the text format leaves exponential histograms out. Names that Prometheus 2 can't read \
                 get underscores, unless `Accept` names another `escaping`. The route ignores `partial_response`.",
            )
            .parameters(&[optional("match[]", TEXTS, "A series selector. Without one, the response is empty."), LOOKBACK])
            .parameters(READ_OPTIONS)
            .errors(&[422]),
    ];
    Section {
        title: "Remote read and federation",
        introduction: "Another Prometheus can read from Quorate through these routes.",
        error_format: ErrorFormat::Text,
        routes,
    }
}
