//! Reads Sloth's own format, as a plain file and as a Kubernetes object.

use quorate_yaml::{Fields, Node};

use super::plugins::Chain;
use super::sli_plugins::error_ratio_query;
use super::{Alert, Indicator, Objective, Queries, section};
use crate::rules::group::RuleGroup;
use crate::rules::slo::{
    DEFAULT_WINDOW_MS, SloReader, Texts, merged, parse_percentage, parse_window, read_name, require, required,
};

const VERSION: &str = "prometheus/v1";

/// What differs between the plain file and the Kubernetes object.
struct Dialect {
    origin: (&'static str, &'static str),
    slo_plugins: &'static str,
    error_query: &'static str,
    total_query: &'static str,
    error_ratio_query: &'static str,
    alerts: [&'static str; 2],
}

const PLAIN: Dialect = Dialect {
    origin: ("cli-gen-prom", VERSION),
    slo_plugins: "slo_plugins",
    error_query: "error_query",
    total_query: "total_query",
    error_ratio_query: "error_ratio_query",
    alerts: ["page_alert", "ticket_alert"],
};

const KUBERNETES: Dialect = Dialect {
    origin: ("cli-gen-k8s", "sloth.slok.dev/v1"),
    slo_plugins: "sloPlugins",
    error_query: "errorQuery",
    total_query: "totalQuery",
    error_ratio_query: "errorRatioQuery",
    alerts: ["pageAlert", "ticketAlert"],
};

/// What the SLOs of a document share.
struct Service<'a> {
    dialect: &'a Dialect,
    name: Option<String>,
    labels: Texts,
    window_ms: i64,
    chain: Chain<'a>,
}

/// Reads a document with the key `version`, and returns its rule groups.
pub(in crate::rules) fn read_sloth_file(node: &Node, reader: &mut SloReader<'_>) -> Vec<RuleGroup> {
    let mut fields = Fields::of(node, reader.diagnostics);
    let version = fields.scalar("version");
    if version.map(|(_, version)| version) != Some(VERSION) {
        let what =
            format!("`version`: expected {VERSION} in a file of Sloth; Quorate's own format has no such key");
        reader
            .diagnostics
            .at(version.map_or(node, |(node, _)| node), what);
        return Vec::new();
    }
    read_service(fields, &PLAIN, reader)
}

/// Reads the `spec` of a `PrometheusServiceLevel`, and returns its rule groups.
pub(in crate::rules) fn read_service_level(spec: &Node, reader: &mut SloReader<'_>) -> Vec<RuleGroup> {
    read_service(Fields::of(spec, reader.diagnostics), &KUBERNETES, reader)
}

fn read_service(mut fields: Fields<'_>, dialect: &Dialect, reader: &mut SloReader<'_>) -> Vec<RuleGroup> {
    let service = Service {
        dialect,
        name: read_name(&mut fields, "service"),
        labels: fields.map("labels"),
        // Only Quorate reads the key `window`. Sloth ignores it, and takes the window from a command-line flag.
        window_ms: fields.read("window", parse_window).unwrap_or(DEFAULT_WINDOW_MS),
        chain: Chain::default().extended(section(&mut fields, dialect.slo_plugins), reader),
    };
    let items = fields.list("slos");
    if items.is_empty() {
        fields.error("`slos` needs at least one SLO");
    }
    reader.warn_of_rest(fields);
    let mut groups = Vec::new();
    for node in items {
        if reader.is_full() {
            break;
        }
        groups.extend(read_slo(node, &service, reader).unwrap_or_default());
    }
    groups
}

fn read_slo(node: &Node, service: &Service<'_>, reader: &mut SloReader<'_>) -> Option<Vec<RuleGroup>> {
    let mut fields = Fields::of(node, reader.diagnostics);
    let name = read_name(&mut fields, "name");
    let percent = required(&mut fields, "objective", parse_percentage);
    // The description is for readers of the file, and appears in no rule.
    fields.take("description");
    let labels = merged([&service.labels, &fields.map("labels")]);
    let chain = service.chain.extended(section(&mut fields, "plugins"), reader);
    let indicator = read_indicator(section(&mut fields, "sli"), service, reader);
    let [page, ticket] = read_alerts(section(&mut fields, "alerting"), service.dialect, reader);
    reader.warn_of_rest(fields);
    let slo = Objective {
        service: service.name.clone()?,
        name: name?,
        percent: percent?,
        window_ms: service.window_ms,
        labels,
        indicator: indicator?,
        page,
        ticket,
        origin: service.dialect.origin,
    };
    let groups = chain.run(&slo, reader.diagnostics);
    Some(reader.accept(node, &slo.id(), slo.window_ms, groups))
}

fn read_indicator(
    mut sli: Fields<'_>,
    service: &Service<'_>,
    reader: &mut SloReader<'_>,
) -> Option<Indicator> {
    let dialect = service.dialect;
    let kinds = (sli.take("events"), sli.take("raw"), sli.take("plugin"));
    let location = sli.node;
    reader.warn_of_rest(sli);
    let query = |fields: &mut Fields<'_>, key: &str, reader: &SloReader<'_>| -> Option<Queries> {
        require(fields, key);
        let (node, text) = fields.scalar(key)?;
        reader.queries(node, key, text, service.window_ms)
    };
    let (fields, indicator) = match kinds {
        (Some(node), None, None) => {
            let mut fields = Fields::of(node, reader.diagnostics);
            let errors = query(&mut fields, dialect.error_query, reader);
            let total = query(&mut fields, dialect.total_query, reader);
            if errors.is_some() && errors == total {
                fields.error("the queries of errors and of all events are the same");
            }
            let events = errors.zip(total);
            (
                fields,
                events.map(|(errors, total)| Indicator::Events { errors, total }),
            )
        }
        (None, Some(node), None) => {
            let mut fields = Fields::of(node, reader.diagnostics);
            let ratio = query(&mut fields, dialect.error_ratio_query, reader);
            (fields, ratio.map(Indicator::Ratio))
        }
        (None, None, Some(node)) => {
            let mut fields = Fields::of(node, reader.diagnostics);
            let ratio = match error_ratio_query(&fields.text("id"), &fields.map("options")) {
                Ok(text) => reader.queries(node, "options", &text, service.window_ms),
                Err(error) => {
                    fields.error(error.to_string());
                    None
                }
            };
            (fields, ratio.map(Indicator::Ratio))
        }
        _ => {
            let what = "`sli` needs exactly one of `events`, `raw` and `plugin`";
            reader.diagnostics.at(location, what);
            return None;
        }
    };
    reader.warn_of_rest(fields);
    indicator
}

/// Reads the page alert and the ticket alert. A disabled alert is `None`.
fn read_alerts(mut fields: Fields<'_>, dialect: &Dialect, reader: &mut SloReader<'_>) -> [Option<Alert>; 2] {
    let name = fields.text("name");
    let labels = fields.map("labels");
    let annotations = fields.map("annotations");
    let alerts = dialect.alerts.map(|key| {
        let mut own = section(&mut fields, key);
        let alert = Alert {
            name: name.clone(),
            labels: merged([&labels, &own.map("labels")]),
            annotations: merged([&annotations, &own.map("annotations")]),
        };
        let is_disabled = own.flag("disable").unwrap_or_default();
        reader.warn_of_rest(own);
        (!is_disabled).then_some(alert)
    });
    if name.is_empty() && alerts.iter().any(Option::is_some) {
        let [page, ticket] = dialect.alerts;
        fields.error(format!(
            "`alerting` needs a `name`, unless both `{page}` and `{ticket}` have `disable: true`"
        ));
    }
    reader.warn_of_rest(fields);
    alerts
}
