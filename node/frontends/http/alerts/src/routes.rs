//! Routes of the ruler: rules, their alerts, and what happened to them.

use quorate_alerting::rules::Language;
use quorate_http_server::routes::description::Body::{self, Data, Media};
use quorate_http_server::routes::description::{ErrorFormat, Parameter, optional, required};
use quorate_http_server::routes::parameters::{END, LIMIT, START};
use quorate_http_server::routes::route::Method::{Delete, Get, Post};
use quorate_http_server::routes::route::{READ, RULES, Route, Section, route, typed_route};
use quorate_http_server::routes::schema::Schema::{self, Array, Boolean, Enum, Integer, Null, Text};
use quorate_http_server::routes::schema::TEXTS;

use crate::dialect::{Dialect, Loki, Mimir};
use crate::{checks, events, preview, prometheus, ruler, summary};

pub(super) const FILTER: Parameter = optional(
    "filter",
    TEXTS,
    "A label matcher, such as `severity=\"page\"`. All must match.",
);
pub(super) const RECEIVER: Parameter = optional(
    "receiver",
    Text,
    "The name of a receiver, or a regular expression for it.",
);
const SEARCH: Parameter = optional("search", Text, "A text to find, regardless of case and quotes.");
const LIMIT_ALERTS: Parameter = optional(
    "limit_alerts",
    Integer,
    "The maximum length of each list of alerts. Firing alerts come first, and `totals` counts all.",
);
const LANGUAGES: Schema = Enum(&["promql", "logql", "all"]);
const RULE_FILTERS: &[Parameter] = &[
    optional(
        "type",
        Enum(&["alert", "record"]),
        "Return only alerting rules, or only recording rules.",
    ),
    optional("rule_name[]", TEXTS, "Return only rules with these names."),
    optional("rule_group[]", TEXTS, "Return only groups with these names."),
    optional("file[]", TEXTS, "Return only groups in these namespaces."),
    optional(
        "match[]",
        TEXTS,
        "Return only rules whose labels match one of these selectors.",
    ),
    optional("exclude_alerts", Boolean, "Leave out the alerts of each rule."),
    LIMIT_ALERTS,
    optional(
        "group_limit",
        Integer,
        "The maximum number of groups in a response.",
    ),
    optional(
        "group_next_token",
        Text,
        "The `groupNextToken` of the previous response. It needs `group_limit`.",
    ),
];

const SUMMARY_PARAMETERS: &[Parameter] = &[
    FILTER,
    RECEIVER,
    SEARCH,
    optional(
        "state",
        Array(&Enum(&[
            "firing",
            "pending",
            "unhandled",
            "acknowledged",
            "silenced",
            "inhibited",
            "retrying",
        ])),
        "Return only alerts in one of these states. An unhandled alert fires, and is not acknowledged, silenced or inhibited.",
    ),
    optional(
        "fingerprint",
        TEXTS,
        "Return only the alerts with these fingerprints.",
    ),
    optional(
        "sort",
        Enum(&["severity"]),
        "Sort by severity, then unhandled alerts first, then the newest first. Default: by urgency, the oldest first.",
    ),
    optional(
        "group_by",
        Text,
        "A label. The alerts are sorted by severity, and listed in `groups`, at most 1,000 in all.",
    ),
    optional(
        "limit_per_group",
        Integer,
        "How many alerts of each group to list. Default: 5.",
    ),
    optional(
        "limit_alerts",
        Integer,
        "How many alerts, groups and failing rules to list. Default: 100. Maximum: 1,000.",
    ),
];

pub(super) fn alerts() -> Section {
    let routes = vec![
        typed_route(&[Get], "/api/v1/rules", prometheus::rules)
            .guard(READ, "rules")
            .describe("List rules with their state")
            .parameters(RULE_FILTERS)
            .parameters(&[optional("language", LANGUAGES, "Return only groups in this language. Default: promql, which Prometheus's clients expect.")]),
        typed_route(&[Get], "/api/v1/alerts", prometheus::alerts)
            .guard(READ, "alerts")
            .describe("List pending and firing alerts")
            .parameters(&[LIMIT_ALERTS, optional("language", LANGUAGES, "Return only the alerts of rules in this language. Default: all.")]),
        typed_route(&[Get], "/api/v1/alert_summary", summary::summary)
            .guard(READ, "alerts")
            .describe("Count alerts and list the most urgent ones")
            .parameters(SUMMARY_PARAMETERS),
        typed_route(&[Get], "/api/v1/alert_counts", summary::counts)
            .guard(READ, "alerts")
            .describe("Count firing alerts, failing receivers and failing rules")
            .details("In a storm, a node reuses its response for up to 5 seconds."),
        route(&[Get], "/api/v1/alert_events", events::events)
            .guard(READ, "alert_events")
            .describe("List the history of alerts and notifications", 200, Data(Schema::of::<Vec<events::AlertEvent<'_>>>()))
            .details("The newest event comes first. The header `Quorate-History-Start` has the time of the oldest event that the tenant keeps, whatever the filters.")
            .parameters(&[START, END, optional("kind", Schema::of::<Vec<events::KindName>>(), "Return only events of these kinds."), RECEIVER, SEARCH, LIMIT])
            .parameters(&[optional("alert", Text, "All labels of one alert, such as `{alertname=\"DiskFull\",job=\"node\"}`. Return only its events, and those of its groups while it fired.")]),
    ];
    Section {
        title: "Rules and alerts",
        introduction: "`/api/v1/rules` and `/api/v1/alerts` follow Prometheus's API. The others are Quorate's own.",
        error_format: ErrorFormat::Prometheus,
        routes,
    }
}

pub(super) fn editors() -> Section {
    const LANGUAGE: Parameter = optional(
        "language",
        Enum(&["promql", "logql"]),
        "The language of the rules. Default: promql.",
    );
    const GROUP: Body = Media(&["application/yaml"], "one rule group");
    let routes = vec![
        typed_route(&[Post], "/api/v1/rule_check", checks::rules)
            .guard(READ, "rule_check")
            .describe("Check a rule group")
            .parameters(&[LANGUAGE])
            .request(GROUP),
        typed_route(&[Post], "/api/v1/rule_preview", preview::preview)
            .guard(READ, "rule_preview")
            .describe("Show when the alerting rules of a group would have fired, and who would have been notified")
            .details("It assumes today's notification configuration, and that nobody has acknowledged or silenced an alert. It ends when the client disconnects.")
            .parameters(&[
                LANGUAGE,
                optional("start", Text, "The earliest evaluation. Default: a day before `end`."),
                optional("end", Text, "The latest evaluation. Default: now."),
            ])
            .request(GROUP)
            .errors(&[422]),
        typed_route(&[Post], "/api/v1/notification_check", checks::notifications)
            .guard(RULES, "notification_check")
            .describe("Check a notification configuration")
            .request(Media(&["application/json", "application/yaml"], "`alertmanager_config` and `template_files`, as they would be stored")),
    ];
    Section {
        title: "Checks and previews",
        introduction: "These routes are Quorate's own. They store and send nothing.",
        error_format: ErrorFormat::Prometheus,
        routes,
    }
}

/// Returns the routes that read and change rule groups. The arguments are three paths: that of all groups, that of one
/// namespace, and that of one group.
fn group_routes<D: Dialect>([all, namespace, group]: [&'static str; 3]) -> [Route; 6] {
    const NAMESPACE: Parameter = required(
        "namespace",
        Text,
        "The namespace, which takes the place of a rule file.",
    );
    const NAME: Parameter = required("group", Text, "The name of the rule group.");
    const YAML: &[&str] = &["application/yaml"];
    const NAMESPACES: Body = Media(YAML, "a list of rule groups for each namespace");
    let summary = |promql: &'static str, logql: &'static str| match D::LANGUAGE {
        Language::PromQl => promql,
        Language::LogQl => logql,
    };
    [
        route(&[Get], all, ruler::all::<D>).guard(READ, "ruler").describe(
            summary("Get all rule groups", "Get all LogQL rule groups"),
            200,
            NAMESPACES,
        ),
        route(&[Get], namespace, ruler::namespace::<D>)
            .guard(READ, "ruler")
            .describe(
                summary(
                    "Get the rule groups of a namespace",
                    "Get the LogQL rule groups of a namespace",
                ),
                200,
                NAMESPACES,
            )
            .with_etag()
            .parameters(&[NAMESPACE])
            .errors(&[404]),
        route(&[Post], namespace, ruler::put::<D>)
            .guard(RULES, "ruler_change")
            .describe(
                summary(
                    "Set a rule group, or replace a namespace",
                    "Set a LogQL rule group, or replace those of a namespace",
                ),
                202,
                Data(Null),
            )
            .conditional()
            .parameters(&[NAMESPACE])
            .request(Media(
                YAML,
                "one rule group, or a rule file with `groups` that replaces the whole namespace",
            )),
        route(&[Delete], namespace, ruler::delete_namespace::<D>)
            .guard(RULES, "ruler_change")
            .describe(
                summary(
                    "Delete a namespace",
                    "Delete the LogQL rule groups of a namespace",
                ),
                202,
                Data(Null),
            )
            .conditional()
            .parameters(&[NAMESPACE])
            .errors(&[404]),
        route(&[Get], group, ruler::group::<D>)
            .guard(READ, "ruler")
            .describe(
                summary("Get a rule group", "Get a LogQL rule group"),
                200,
                Media(YAML, "the rule group"),
            )
            .with_etag()
            .parameters(&[NAMESPACE, NAME])
            .errors(&[404]),
        route(&[Delete], group, ruler::delete_group::<D>)
            .guard(RULES, "ruler_change")
            .describe(
                summary("Delete a rule group", "Delete a LogQL rule group"),
                202,
                Data(Null),
            )
            .conditional()
            .parameters(&[NAMESPACE, NAME])
            .errors(&[404]),
    ]
}

pub(super) fn rule_groups() -> Section {
    let routes = group_routes::<Mimir>([
        "/config/v1/rules",
        "/config/v1/rules/{namespace}",
        "/config/v1/rules/{namespace}/{group}",
    ]);
    Section {
        title: "Rule configuration",
        introduction: "These routes follow the API of Mimir's ruler, which Grafana and `mimirtool` use. They see and change only groups in PromQL.",
        error_format: ErrorFormat::Prometheus,
        routes: routes.map(|route| route.also_below("/prometheus")).into(),
    }
}

pub(super) fn logql_rules() -> Section {
    let of_groups = group_routes::<Loki>([
        "/loki/api/v1/rules",
        "/loki/api/v1/rules/{namespace}",
        "/loki/api/v1/rules/{namespace}/{group}",
    ]);
    let of_groups = of_groups.map(|route| {
        let older = route.paths[0].replacen("/loki/api/v1", "/api/prom", 1);
        route
            .also_below("/logs")
            .also_at(&[&older, &format!("/logs{older}")])
    });
    let of_state = [
        typed_route(&[Get], "/logs/prometheus/api/v1/rules", prometheus::logql_rules)
            .guard(READ, "rules")
            .describe("List LogQL rules with their state")
            .parameters(RULE_FILTERS),
        typed_route(&[Get], "/logs/prometheus/api/v1/alerts", prometheus::logql_alerts)
            .guard(READ, "alerts")
            .describe("List the pending and firing alerts of LogQL rules")
            .parameters(&[LIMIT_ALERTS]),
    ];
    Section {
        title: "Rules in LogQL",
        introduction: "These routes follow the API of Loki's ruler, which Grafana and `lokitool` use. They see and change only groups in LogQL.",
        error_format: ErrorFormat::Prometheus,
        routes: of_groups.into_iter().chain(of_state).collect(),
    }
}
