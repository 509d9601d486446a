//! Routes of Alertmanager's API, and of the notification configuration.

use quorate_api::Need;
use quorate_http_server::routes::description::Body::{self, Data, Empty, Json, Media};
use quorate_http_server::routes::description::{ErrorFormat, Parameter, optional, required};
use quorate_http_server::routes::route::Method::{Delete, Get, Post};
use quorate_http_server::routes::route::{READ, RULES, Route, Section, WRITE, route, typed_route};
use quorate_http_server::routes::schema::Schema::{
    self, Any, Array, Boolean, Map, Named, Null, Object, Text, Time,
};
use quorate_http_server::routes::schema::{LABELS, TEXTS};

use crate::alertmanager::{alerts, config, silences, status};
use crate::routes::{FILTER, RECEIVER};

const RECEIVER_MATCHERS: Parameter = optional(
    "receiver_matchers",
    TEXTS,
    "A matcher for the labels of receivers, which include `name`.",
);
const ALERT_FILTERS: &[Parameter] = &[
    FILTER,
    RECEIVER,
    RECEIVER_MATCHERS,
    optional(
        "active",
        Boolean,
        "`false` leaves out alerts that are neither silenced nor inhibited.",
    ),
    optional("silenced", Boolean, "`false` leaves out silenced alerts."),
    optional("inhibited", Boolean, "`false` leaves out inhibited alerts."),
    optional(
        "unprocessed",
        Boolean,
        "Has no effect: an alert is routed as soon as it is accepted.",
    ),
];

const ALERT: Schema = Schema::of::<alerts::RoutedAlert<'_>>();
const GROUP: Schema = Schema::of::<alerts::AlertGroup<'_, Vec<alerts::RoutedAlert<'_>>>>();
const SILENCE: Schema = Schema::of::<silences::SilenceJson<'_>>();
const POSTED_ALERT: Schema = Named(
    "PostedAlert",
    &Object(&[
        ("labels", LABELS),
        ("annotations?", LABELS),
        ("startsAt?", Time),
        ("endsAt?", Time),
        ("generatorURL?", Text),
    ]),
);
const STATUS: Schema = Named(
    "AlertmanagerStatus",
    &Object(&[
        (
            "cluster",
            Object(&[("name", Text), ("status", Text), ("peers", Array(&Any))]),
        ),
        (
            "config",
            Object(&[
                ("original", Text),
                ("fragments?", Array(&Object(&[("name", Text), ("text", Text)]))),
            ]),
        ),
        ("uptime", Time),
        ("versionInfo", Map(&Text)),
    ]),
);
const POSTED_SILENCE: Schema = Named(
    "PostedSilence",
    &Object(&[
        ("id?", Text),
        ("matchers", Array(&silences::MATCHER)),
        ("startsAt", Time),
        ("endsAt", Time),
        ("createdBy", Text),
        ("comment", Text),
    ]),
);

/// Also serves a route below the prefixes that Grafana needs.
///
/// When Grafana treats the node as Mimir, it appends `/alertmanager` to the data source's URL, which may end in
/// `/alertmanager` or in `/mimir`. In that mode, Grafana's test of the data source fails if Alertmanager's own paths,
/// such as `/api/v2/status`, also respond directly below the data source's URL. They do below `/alertmanager`, so the
/// test passes only with a URL that ends in `/mimir`.
fn for_grafana_too(route: Route) -> Route {
    route.also_below("/alertmanager").also_below("/mimir")
}

pub(crate) fn alerts() -> Section {
    let routes = [
        route(&[Get], "/alertmanager/api/v2/alerts", alerts::alerts)
            .guard(READ, "alertmanager")
            .describe("List routed alerts", 200, Json(Array(&ALERT)))
            .details("The field `deliveries` is Quorate's own. It shows the state of each notification.")
            .parameters(ALERT_FILTERS),
        route(&[Post], "/alertmanager/api/v2/alerts", alerts::put)
            .guard(WRITE, "alertmanager_alerts")
            .describe("Send alerts", 200, Empty)
            .details("If some alerts are invalid, the status is 400 and the valid ones are accepted.")
            .request(Json(Array(&POSTED_ALERT))),
        route(&[Get], "/alertmanager/api/v2/alerts/groups", alerts::groups)
            .guard(READ, "alertmanager")
            .describe("List alerts by notification group", 200, Json(Array(&GROUP)))
            .parameters(ALERT_FILTERS)
            .parameters(&[optional(
                "muted",
                Boolean,
                "`false` leaves out groups that a time interval mutes.",
            )]),
        route(&[Get], "/alertmanager/api/v2/receivers", status::receivers)
            .guard(READ, "alertmanager")
            .describe("List receivers", 200, Json(Schema::of::<Vec<status::Receiver>>()))
            .parameters(&[RECEIVER_MATCHERS]),
        route(&[Get], "/alertmanager/api/v2/status", status::status)
            .guard(READ, "alertmanager")
            .describe("Get the Alertmanager status", 200, Json(STATUS))
            .details(
                "`config.original` is the notification configuration with its secrets masked. It includes the \
                 AlertmanagerConfigs of Kubernetes, which `config.fragments` also lists on their own.",
            ),
    ];
    Section {
        title: "Alertmanager",
        introduction: "These routes follow version 2 of Alertmanager's API. Give `amtool` or Prometheus the URL \
                       `http://NODE:7400/alertmanager`, and Grafana `http://NODE:7400/mimir`.",
        error_format: ErrorFormat::JsonString,
        routes: routes.map(for_grafana_too).into(),
    }
}

pub(crate) fn silences() -> Section {
    const ID: Parameter = required("id", Text, "The id of the silence.");
    let routes = [
        route(&[Get], "/alertmanager/api/v2/silences", silences::all)
            .guard(READ, "alertmanager")
            .describe("List silences", 200, Json(Array(&SILENCE)))
            .parameters(&[
                optional(
                    "filter",
                    TEXTS,
                    "Return only silences that have exactly this matcher.",
                ),
                optional("active", Boolean, "`false` leaves out active silences."),
                optional(
                    "pending",
                    Boolean,
                    "`false` leaves out silences that have not started.",
                ),
                optional("expired", Boolean, "`false` leaves out expired silences."),
            ]),
        route(&[Post], "/alertmanager/api/v2/silences", silences::put)
            .guard(RULES, "alertmanager_change")
            .describe(
                "Create or update a silence",
                200,
                Json(Object(&[("silenceID", Text)])),
            )
            .conditional()
            .details("With `id`, the request updates that silence.")
            .request(Json(POSTED_SILENCE))
            .errors(&[404]),
        route(&[Get], "/alertmanager/api/v2/silence/{id}", silences::one)
            .guard(READ, "alertmanager")
            .describe("Get a silence", 200, Json(SILENCE))
            .with_etag()
            .parameters(&[ID])
            .errors(&[404]),
        route(&[Delete], "/alertmanager/api/v2/silence/{id}", silences::expire)
            .guard(RULES, "alertmanager_change")
            .describe("Expire a silence", 200, Empty)
            .parameters(&[ID])
            .errors(&[404]),
    ];
    Section {
        title: "Silences",
        introduction: "These routes follow version 2 of Alertmanager's API.",
        error_format: ErrorFormat::JsonString,
        routes: routes.map(for_grafana_too).into(),
    }
}

pub(crate) fn configuration() -> Section {
    const PATH: &str = "/alertmanager/api/v1/alerts";
    const OF_MIMIR: &[&str] = &["/mimir/api/v1/alerts"];
    const CONFIG: Body = Media(
        &["application/yaml"],
        "the configuration as a string in `alertmanager_config`, and templates by name in `template_files`",
    );
    let routes = vec![
        route(&[Get], PATH, config::show)
            .guard(RULES, "alertmanager_config")
            .describe("Get the notification configuration", 200, CONFIG)
            .with_etag()
            .details("Secrets read `<secret>`.")
            .parameters(&[optional("masks", Text, "With `named`, each secret of a receiver reads `<secret>#ID`. Such a mask keeps its secret when receivers are renamed or integrations are moved, and is refused once that secret may have been replaced. Default: `plain`, with which a receiver gets the secrets that are stored under its name.")])
            .also_at(OF_MIMIR)
            .errors(&[404]),
        route(&[Post], PATH, config::put)
            .guard(RULES, "alertmanager_config")
            .describe("Set the notification configuration", 201, Data(Null))
            .conditional()
            .details("`warnings` names the keys that have no effect. A key that names a file of the nodes needs `admin@*`. `<secret>` keeps the stored secret, unless the place that it is sent to has changed.")
            .request(CONFIG)
            .also_at(OF_MIMIR),
        route(&[Delete], PATH, config::delete)
            .guard(RULES, "alertmanager_config")
            .describe("Delete the notification configuration", 200, Data(Null))
            .conditional()
            .also_at(OF_MIMIR),
        typed_route(&[Post], "/api/v1/alert_receivers/{receiver}/test", config::test)
            .guard(RULES, "alert_test")
            .describe("Send a test notification")
            .parameters(&[required("receiver", Text, "The name of the receiver.")])
            .errors(&[404]),
        route(&[Get], "/alertmanager/api/v1/status/buildinfo", status::build_info)
            .guard(Need::Login, "status")
            .describe("Tell Grafana that the configuration can be edited", 200, Data(Map(&Any)))
            .also_at(&["/mimir/api/v1/status/buildinfo"]),
    ];
    Section {
        title: "Notification configuration",
        introduction: "Each tenant has one configuration, in Alertmanager's format. Grafana and `mimirtool` edit it as in Mimir.",
        error_format: ErrorFormat::Prometheus,
        routes,
    }
}
