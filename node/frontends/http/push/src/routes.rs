//! Routes of other systems' write protocols.

use axum::extract::{Request, State};
use quorate_api::Need;
use quorate_http_server::routes::description::Body::{self, Empty, Json, Media};
use quorate_http_server::routes::description::{ErrorFormat, Parameter, optional, required};
use quorate_http_server::routes::route::Method::{Get, Post, Put};
use quorate_http_server::routes::route::{Route, Section, WRITE, route};
use quorate_http_server::routes::schema::Schema::{
    self, Any, Array, Boolean, Enum, Integer, Map, Object, Text,
};
use quorate_http_server::routes::schema::TEXTS;
use quorate_ingest::push::Format;

use super::receiver::{Endpoint, push};
use super::replies::Dialect;
use super::{datadog, influx, lines, spans};

const TEXT: &[&str] = &["text/plain"];
const JSON: &[&str] = &["application/json"];
const PROTOBUF_OR_JSON: &[&str] = &["application/x-protobuf", "application/json"];

pub(super) const BACKFILL: Parameter = optional(
    "backfill",
    Boolean,
    "Accept samples that are older than the newest sample of their series.",
);
pub(super) const GROUPING_KEY: Parameter = required(
    "key",
    Text,
    "The job, followed by any pairs `/NAME/VALUE`. After `job@base64` or `NAME@base64`, the value is in base64url.",
);
const EXTRA_LABEL: Parameter = optional(
    "extra_label",
    TEXTS,
    "A label to add to every series, as `NAME=VALUE`.",
);
const TIMESTAMP: Parameter = optional(
    "timestamp",
    Integer,
    "The Unix time in milliseconds of samples without one. Default: now.",
);
const INFLUX: &[Parameter] = &[
    optional(
        "precision",
        Text,
        "The unit of timestamps: `ns`, `us`, `ms`, `s`, `m`, `h` or `auto`, the default.",
    ),
    optional("db", Text, "The value of the label `db`."),
];
const CSV: &[Parameter] = &[
    required(
        "format",
        Text,
        "The columns, separated by commas: `N:metric:NAME`, `N:label:NAME` or `N:time:FORMAT`.",
    ),
    optional(
        "delimiter",
        Enum(&["comma", "semicolon", "tab", "pipe"]),
        "What separates cells. Default: detected.",
    ),
    optional("decimal", Enum(&["point", "comma"]), "The decimal separator."),
    TIMESTAMP,
];
const EVENTS: &[Parameter] = &[
    optional("name", Text, "The prefix of the metric names."),
    optional(
        "labels",
        Text,
        "The fields that become labels, separated by commas.",
    ),
    optional(
        "values",
        Text,
        "The fields that become samples. Default: all numbers and booleans.",
    ),
    optional(
        "time",
        Text,
        "The field with the timestamp. Default: `@timestamp`, `time`, `timestamp` or `date`.",
    ),
];
const LOKI_PUSH: &[Parameter] = &[optional(
    "only_missing",
    Boolean,
    "Store only the lines that equal no stored line in stream, time, text and metadata. It makes a resend harmless, and costs a read.",
)];
const JSON_LINES: &[Parameter] = &[
    optional(
        "time",
        Text,
        "The fields that may have the time, separated by commas. Default: `@timestamp,time,timestamp,ts,date`.",
    ),
    optional(
        "message",
        Text,
        "The fields that may have the text. The others then become structured metadata. Default: the text is the whole line.",
    ),
    optional(
        "labels",
        Text,
        "The fields that become labels, separated by commas.",
    ),
    optional(
        "extra_label",
        TEXTS,
        "A label to add to every stream, as `NAME=VALUE`.",
    ),
];
const ZABBIX: &[Parameter] = &[
    optional(
        "groups",
        Text,
        "Add a label `group_NAME` with this value for each host group.",
    ),
    optional("empty_tags", Text, "The value of tags that have none."),
];

/// A route that stores samples in `format` and responds in `dialect`.
fn receiver(
    path: &'static str,
    format: Format,
    dialect: Dialect,
    summary: &'static str,
    request: Body,
) -> Route {
    const DATADOG: Schema = Object(&[("status", Text), ("errors", TEXTS)]);
    const ZABBIX: Schema = Object(&[("response", Text)]);
    let (status, response) = match dialect {
        Dialect::Otlp => (
            200,
            Media(
                PROTOBUF_OR_JSON,
                "an `ExportMetricsServiceResponse`, with refused points in `partial_success`",
            ),
        ),
        Dialect::Datadog => (202, Json(DATADOG)),
        Dialect::Zabbix => (200, Json(ZABBIX)),
        Dialect::Plain200 => (200, Empty),
        Dialect::Influx1 | Dialect::Influx2 | Dialect::Influx3 | Dialect::OpenTsdb | Dialect::Plain => {
            (204, Empty)
        }
    };
    let endpoint = Endpoint {
        format,
        dialect,
        has_grouping_key: path.ends_with("{*key}"),
    };
    route(&[Post, Put], path, move |State(app), request: Request| {
        push(app, endpoint, request)
    })
    .guard(WRITE, format.protocol())
    .describe(summary, status, response)
    .with_agent_tokens()
    .parameters(&[EXTRA_LABEL, BACKFILL])
    .request(request)
    .errors(&[415])
}

pub(crate) fn samples() -> Section {
    Section {
        title: "Other write protocols",
        introduction: "[Protocols](protocols.md) describes each format and how its series are named. A body may be \
                       compressed with `gzip`, `deflate`, `zstd`, `snappy` or `lz4`.",
        error_format: ErrorFormat::OfProtocol,
        routes: of_agents().into_iter().chain(imports()).collect(),
    }
}

pub(crate) fn spans() -> Section {
    let response = Media(
        PROTOBUF_OR_JSON,
        "an `ExportTraceServiceResponse`, with rejected spans in `partial_success`",
    );
    let export = route(&[Post, Put], "/v1/traces", spans::export)
        .guard(WRITE, "otlp_traces")
        .describe("Store OpenTelemetry spans", 200, response)
        .also_at(&["/api/v1/otlp/v1/traces", "/opentelemetry/v1/traces"])
        .with_agent_tokens()
        .for_write_origins()
        .request(Media(PROTOBUF_OR_JSON, "an `ExportTraceServiceRequest`"))
        .errors(&[415]);
    let warning = Media(TEXT, "nothing, or a warning if spans were truncated");
    let zipkin = route(&[Post], "/api/v2/spans", spans::zipkin)
        .guard(WRITE, "zipkin_spans")
        .describe("Store Zipkin spans", 202, warning)
        .details("If spans are rejected, the others are stored, and the status is 400.")
        .with_agent_tokens()
        .for_write_origins()
        .request(Media(JSON, "a list of spans in Zipkin's JSON, version 2"))
        .errors(&[415]);
    Section {
        title: "Span ingestion",
        introduction: "[Protocols](protocols.md#spans) says which spans are rejected or truncated. A body may be \
                       compressed with `gzip`, `deflate`, `zstd`, `snappy` or `lz4`.",
        error_format: ErrorFormat::OfProtocol,
        routes: vec![export, zipkin],
    }
}

pub(crate) fn lines() -> Section {
    let loki = route(&[Post], "/loki/api/v1/push", lines::loki)
        .guard(WRITE, "loki_push")
        .describe("Store log lines by Loki's push", 204, Empty)
        .also_below("/logs")
        .parameters(LOKI_PUSH)
        .request(Media(
            PROTOBUF_OR_JSON,
            "a `PushRequest`, as protobuf in a snappy block or as JSON",
        ));
    let response = Media(
        PROTOBUF_OR_JSON,
        "an `ExportLogsServiceResponse`, with a warning in `partial_success` if lines were truncated",
    );
    let export = route(&[Post, Put], "/v1/logs", lines::export)
        .guard(WRITE, "otlp_logs")
        .describe("Store OpenTelemetry log records", 200, response)
        .also_at(&[
            "/otlp/v1/logs",
            "/logs/v1/logs",
            "/logs/otlp/v1/logs",
            "/api/v1/otlp/v1/logs",
            "/opentelemetry/v1/logs",
        ])
        .for_write_origins()
        .request(Media(PROTOBUF_OR_JSON, "an `ExportLogsServiceRequest`"));
    let import = route(&[Post, Put], "/api/v1/import/logs", lines::import)
        .guard(WRITE, "import_logs")
        .describe("Import log lines", 204, Empty)
        .parameters(JSON_LINES)
        .request(Media(
            &["application/x-ndjson", "application/json", "text/plain"],
            "an object or any text on each line, or a list of objects",
        ));
    let routes = [loki, export, import].map(|route| route.with_agent_tokens().errors(&[415]));
    Section {
        title: "Log ingestion",
        introduction: "[Log lines](logs.md) says how each protocol is mapped, and what is truncated. A body may be \
                       compressed with `gzip`, `deflate`, `zstd`, `snappy` or `lz4`.",
        error_format: ErrorFormat::OfProtocol,
        routes: routes.into(),
    }
}

fn of_agents() -> Vec<Route> {
    let otlp = Media(PROTOBUF_OR_JSON, "an `ExportMetricsServiceRequest`");
    let lines = Media(TEXT, "InfluxDB's line protocol");
    let points = Media(JSON, "a data point or a list of them");
    let series_1 = Media(JSON, "Datadog's series, version 1");
    let series_2 = Media(PROTOBUF_OR_JSON, "Datadog's series, version 2");
    let items = Media(&["application/x-ndjson"], "an item value on each line");
    vec![
        receiver(
            "/v1/metrics",
            Format::Otlp,
            Dialect::Otlp,
            "Store OpenTelemetry metrics",
            otlp,
        )
        .also_at(&["/api/v1/otlp/v1/metrics", "/opentelemetry/v1/metrics"])
        .for_write_origins(),
        receiver(
            "/write",
            Format::Influx,
            Dialect::Influx1,
            "Store lines as InfluxDB 1",
            lines,
        )
        .also_below("/influx")
        .parameters(INFLUX),
        receiver(
            "/api/v2/write",
            Format::Influx,
            Dialect::Influx2,
            "Store lines as InfluxDB 2",
            lines,
        )
        .also_below("/influx")
        .parameters(INFLUX),
        receiver(
            "/api/v3/write_lp",
            Format::Influx3,
            Dialect::Influx3,
            "Store lines as InfluxDB 3",
            lines,
        )
        .also_below("/influx")
        .parameters(INFLUX)
        .parameters(&[optional(
            "accept_partial",
            Boolean,
            "`false` stores nothing if a line is invalid.",
        )]),
        receiver(
            "/api/put",
            Format::OpenTsdbJson,
            Dialect::OpenTsdb,
            "Store OpenTSDB data points",
            points,
        )
        .parameters(&[
            optional(
                "summary",
                Text,
                "If present, return 200 with the counts `success` and `failed`.",
            ),
            optional("details", Text, "The same as `summary`."),
        ]),
        // Version 1 of Datadog's API needs the prefix `/datadog`, because `/api/v1/series` belongs to Prometheus's API.
        receiver(
            "/datadog/api/v1/series",
            Format::DatadogJson,
            Dialect::Datadog,
            "Store Datadog series, version 1",
            series_1,
        ),
        receiver(
            "/api/v2/series",
            Format::Datadog,
            Dialect::Datadog,
            "Store Datadog series, version 2",
            series_2,
        )
        .also_below("/datadog"),
        receiver(
            "/zabbixconnector/api/v1/history",
            Format::ZabbixConnector,
            Dialect::Zabbix,
            "Store the item values of a Zabbix connector",
            items,
        )
        .parameters(ZABBIX),
    ]
}

fn imports() -> Vec<Route> {
    let import = |path, format, summary, request| receiver(path, format, Dialect::Plain, summary, request);
    let exposition = Media(TEXT, "Prometheus's text format");
    let collectd = Media(
        &["application/json", "text/plain"],
        "value lists in JSON, or `PUTVAL` lines",
    );
    vec![
        import(
            "/api/v1/import",
            Format::JsonLines,
            "Import JSON lines",
            Media(JSON, "a series on each line, as VictoriaMetrics exports it"),
        ),
        import(
            "/api/v1/import/prometheus",
            Format::Text,
            "Import Prometheus's text format",
            exposition,
        )
        .parameters(&[TIMESTAMP]),
        receiver(
            "/api/v1/import/prometheus/metrics/job/{*key}",
            Format::Text,
            Dialect::Plain200,
            "Import the text format with labels from the path",
            exposition,
        )
        .also_at(&["/api/v1/import/prometheus/metrics/job@base64/{*key}"])
        .details("Unlike a group of the Pushgateway, the samples are stored only once.")
        .parameters(&[GROUPING_KEY, TIMESTAMP]),
        import(
            "/api/v1/import/csv",
            Format::Csv,
            "Import CSV",
            Media(&["text/csv"], "rows in UTF-8"),
        )
        .parameters(CSV),
        import(
            "/api/v1/import/graphite",
            Format::Graphite,
            "Import Graphite lines",
            Media(TEXT, "Graphite's plaintext protocol"),
        ),
        import(
            "/api/v1/import/events",
            Format::Events,
            "Import the numbers in JSON events",
            Media(JSON, "objects, as a list or one on each line"),
        )
        .parameters(EVENTS),
        import(
            "/api/v1/import/xml",
            Format::Xml,
            "Import XML",
            Media(&["application/xml"], "an element `metrics`"),
        ),
        receiver(
            "/api/v1/import/collectd",
            Format::Collectd,
            Dialect::Plain200,
            "Store the values of collectd",
            collectd,
        ),
    ]
}

/// The value of the metrics label `handler` for all probes. Like every label value that has been released, it must not
/// change.
const PROBE: &str = "greeting";

pub(super) fn probes() -> Section {
    let influx = influx_probes()
        .into_iter()
        .map(|route| route.also_below("/influx"));
    let datadog = datadog_probes()
        .into_iter()
        .map(|route| route.also_below("/datadog"));
    Section {
        title: "Probes of InfluxDB and Datadog clients",
        introduction: "Clients call these routes before they write, or beside their writes. None of them stores anything.",
        error_format: ErrorFormat::OfProtocol,
        routes: influx.chain(datadog).map(Route::with_agent_tokens).collect(),
    }
}

fn influx_probes() -> Vec<Route> {
    const HEALTH: Schema = Object(&[
        ("name", Text),
        ("status", Enum(&["pass", "fail"])),
        ("checks", Array(&Any)),
    ]);
    const RESULTS: Schema = Object(&[("results", Array(&Map(&Any)))]);
    const ORGANIZATIONS: Schema = Object(&[(
        "orgs",
        Array(&Object(&[("id", Text), ("name", Text), ("status", Text)])),
    )]);
    const BUCKET: Schema = Schema::Named(
        "InfluxBucket",
        &Object(&[
            ("id", Text),
            ("orgID", Text),
            ("type", Text),
            ("name", Text),
            ("retentionRules", Array(&Any)),
        ]),
    );
    vec![
        route(&[Get], "/ping", influx::ping)
            .guard(Need::Nothing, PROBE)
            .describe("Respond to an InfluxDB ping", 204, Empty),
        route(&[Get], "/health", influx::health)
            .guard(Need::Nothing, PROBE)
            .describe("Report readiness as InfluxDB does", 200, Json(HEALTH))
            .errors(&[503]),
        route(&[Get, Post], "/query", influx::query)
            .guard(WRITE, PROBE)
            .describe(
                "Respond to `SHOW DATABASES` and `CREATE` in InfluxQL",
                200,
                Json(RESULTS),
            )
            .details("Any other statement is an error. Without `q`, a browser gets the web UI.")
            .parameters(&[
                required("q", Text, "At most 20 statements, separated by semicolons."),
                optional("db", Text, "A database that `SHOW DATABASES` lists."),
            ])
            .request(Body::Form),
        route(&[Get], "/api/v2/orgs", influx::organizations)
            .guard(WRITE, PROBE)
            .describe(
                "Return the requested InfluxDB organization",
                200,
                Json(ORGANIZATIONS),
            )
            .parameters(&[
                optional("org", Text, "Its name."),
                optional("orgID", Text, "Its id."),
            ]),
        route(&[Get], "/api/v2/buckets", influx::buckets)
            .guard(WRITE, PROBE)
            .describe(
                "Return the requested InfluxDB bucket",
                200,
                Json(Object(&[("buckets", Array(&BUCKET))])),
            )
            .parameters(&[optional(
                "name",
                Text,
                "Its name. Default: those in `write.influx_databases`.",
            )]),
        route(&[Post], "/api/v2/buckets", influx::create_bucket)
            .guard(WRITE, PROBE)
            .describe(
                "Confirm a new InfluxDB bucket without creating it",
                201,
                Json(BUCKET),
            )
            .request(Json(Object(&[("name", Text)]))),
    ]
}

fn datadog_probes() -> Vec<Route> {
    vec![
        route(&[Get], "/api/v1/validate", datadog::validate)
            .guard(WRITE, PROBE)
            .describe(
                "Confirm the API key of a Datadog agent",
                200,
                Json(Object(&[("valid", Boolean)])),
            ),
        route(&[Post], "/api/v1/check_run", datadog::discard)
            .guard(WRITE, PROBE)
            .describe(
                "Discard Datadog's service checks, events and host metadata",
                202,
                Json(Object(&[("status", Text)])),
            )
            .also_at(&[
                "/api/v1/metadata",
                "/intake",
                "/datadog/api/v1/metadata",
                "/datadog/intake",
            ]),
        route(&[Post], "/api/beta/sketches", datadog::refuse_sketches)
            .guard(WRITE, PROBE)
            .describe(
                "Refuse Datadog's sketches",
                400,
                Json(Object(&[("errors", TEXTS)])),
            )
            .details("Send distributions to `sockets.statsd_listen` instead."),
    ]
}
