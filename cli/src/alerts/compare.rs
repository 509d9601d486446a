//! `quorate alerts compare`: compares how an Alertmanager and the cluster route the same alerts.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::PathBuf;

use anyhow::{Context as _, anyhow, ensure};
use clap::Args;
use http::StatusCode;
use quorate_alerting::notify::{NotifyConfig, Overrides};
use quorate_client::{Client, FindRoutesRequest};
use quorate_proto::ErrorCode;
use quorate_ruler_api::alert_preview;
use quorate_series::Labels;
use quorate_transfer::export::Endpoint;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::matchers;
use crate::connect::ConnectArgs;
use crate::print::{self, counted, one_line};
use crate::table::{show_labels, table};
use crate::time::now_ms;

/// The size limit of a response from the Alertmanager.
const MAX_RESPONSE_BYTES: usize = 256 << 20;
/// The name of the example alerts. They are compared in addition to the current alerts, of which there may be few.
const EXAMPLE: &str = "ExampleAlert";
/// How many characters of an alert's labels are printed.
const SHOWN_CHARACTERS: usize = 300;
/// The index of the root route.
const ROOT: usize = 0;

/// Flags of `quorate alerts compare`.
#[derive(Debug, Args)]
pub(super) struct CompareArgs {
    /// The URL of the Alertmanager, such as http://127.0.0.1:9093. The command changes nothing there.
    url: String,
    /// A file with the Alertmanager's credentials and TLS settings, in the format of Prometheus's http_config.
    #[arg(long, value_name = "FILE")]
    http_config_file: Option<PathBuf>,
    /// Compare only the alerts that match, such as those of one tenant: namespace=~"shop|pay". Can be repeated.
    #[arg(long = "matcher", value_name = "MATCHER")]
    matchers: Vec<String>,
    #[command(flatten)]
    connect: ConnectArgs,
}

#[derive(Deserialize)]
struct Status {
    config: StatusConfig,
}

#[derive(Deserialize)]
struct StatusConfig {
    original: String,
}

#[derive(Deserialize)]
struct Alert {
    labels: HashMap<String, String>,
    receivers: Vec<Receiver>,
}

#[derive(Deserialize)]
struct Receiver {
    name: String,
}

/// The receivers that an alert reaches, counting only those with an integration.
type Reached = BTreeSet<String>;

/// The labels of the alerts that are routed differently. Each key is a pair: the receivers that the alerts reach in the
/// Alertmanager, and those that they reach in the cluster.
type Differences = BTreeMap<(Reached, Reached), Vec<HashMap<String, String>>>;

pub(super) async fn run(args: CompareArgs) -> anyhow::Result<()> {
    let status: Status = get(&args, "status").await?;
    let config = NotifyConfig::read_stored(&status.config.original, &[]).map_err(|errors| {
        let why = errors.first().map_or("", |error| &error.what);
        anyhow!("can't read the Alertmanager's configuration: {why}")
    })?;
    let wanted = matchers::parse(&args.matchers)?;
    let is_wanted = |alert: &Alert| {
        let value = |name: &str| alert.labels.get(name).map_or("", String::as_str);
        wanted
            .iter()
            .all(|matcher| matcher.matches(value(matcher.name())))
    };
    let mut current: Vec<Alert> = get(&args, "alerts").await?;
    current.retain(is_wanted);
    let mut examples = examples(&config)?;
    examples.retain(is_wanted);
    ensure!(
        !current.is_empty() || !examples.is_empty(),
        "no alert and no route of the Alertmanager matches --matcher"
    );
    let compared = counted(current.len() as u64, "current alert");
    let client = args.connect.client().await?;
    let mut differences = Differences::new();
    for alert in current.into_iter().chain(examples) {
        let names = alert.receivers.into_iter().map(|receiver| receiver.name);
        let before = Reached::from_iter(names.filter(|name| !config.integrations(name).is_empty()));
        let after = reached_in_cluster(&client, &config, &alert.labels).await?;
        if before != after {
            differences.entry((before, after)).or_default().push(alert.labels);
        }
    }
    if differences.is_empty() {
        return print::line(format!(
            "{compared} and the examples for each route reach the same receivers"
        ));
    }
    print::line(show(&differences))?;
    let lost = differences.iter().filter(|((_, after), _)| after.is_empty());
    let lost: usize = lost.map(|(_, alerts)| alerts.len()).sum();
    ensure!(
        lost == 0,
        "{} would reach nobody. Keep the Alertmanager running, and compare its routes with `quorate alerts config show`. \
         `quorate scrape targets` lists the AlertmanagerConfigs that are refused",
        counted(lost as u64, "alert")
    );
    print::line("every alert still reaches somebody, but those above reach other receivers")
}

/// Reads a resource of Alertmanager's API.
async fn get<T: DeserializeOwned>(args: &CompareArgs, resource: &str) -> anyhow::Result<T> {
    ensure!(
        args.url.contains("://"),
        "the URL must begin with http:// or https://"
    );
    let url = format!("{}/api/v2/{resource}", args.url.trim_end_matches('/'));
    let endpoint = Endpoint::new(&url, args.http_config_file.as_deref(), args.connect.timeout())?;
    let response = endpoint.get(MAX_RESPONSE_BYTES).await?;
    ensure!(
        response.status != StatusCode::UNAUTHORIZED,
        "{}; give its credentials with --http-config-file",
        endpoint.summary(&response)
    );
    ensure!(response.status.is_success(), endpoint.summary(&response));
    serde_json::from_slice(&response.body).with_context(|| {
        format!("the response for api/v2/{resource} is not that of an Alertmanager; check the URL")
    })
}

/// Returns example alerts with the usual severities for each route, and for a namespace that no route names.
fn examples(config: &NotifyConfig) -> anyhow::Result<Vec<Alert>> {
    let mut all_labels = BTreeSet::new();
    for severity in ["critical", "warning"] {
        let mut labels = BTreeMap::from([("alertname", EXAMPLE), ("severity", severity)]);
        add_labels_of_routes(config, ROOT, labels.clone(), &mut all_labels);
        labels.insert("namespace", "example");
        all_labels.insert(labels);
    }
    let mut examples = Vec::new();
    for labels in all_labels {
        let routes = config.routes.of(&Labels::from_pairs(labels.clone())?);
        let routes = routes.into_iter().filter_map(|at| config.routes.get(at));
        let receivers = routes.map(|route| Receiver {
            name: route.receiver.clone(),
        });
        let labels = labels
            .into_iter()
            .map(|(name, value)| (name.into(), value.into()));
        examples.push(Alert {
            labels: labels.collect(),
            receivers: receivers.collect(),
        });
    }
    Ok(examples)
}

/// Adds to `all` a label set that leads to `route`, and one for each route below it. For a matcher with a regular
/// expression, a matching label value is found only if one of the expression's alternatives is plain text.
fn add_labels_of_routes<'a>(
    config: &'a NotifyConfig,
    route: usize,
    mut labels: BTreeMap<&'a str, &'a str>,
    all: &mut BTreeSet<BTreeMap<&'a str, &'a str>>,
) {
    let Some(route) = config.routes.get(route) else {
        return;
    };
    for matcher in &route.matchers {
        let value = matcher.value();
        let alternatives = value.split(['|', '(', ')', '^', '$']);
        let mut candidates = [value].into_iter().chain(alternatives);
        if let Some(value) = candidates.find(|value| !value.is_empty() && matcher.matches(value)) {
            labels.insert(matcher.name(), value);
        }
    }
    for child in &route.routes {
        add_labels_of_routes(config, *child, labels.clone(), all);
    }
    all.insert(labels);
}

/// Returns the receivers that an alert with `labels` reaches in the cluster. `old` is the Alertmanager's configuration.
/// A muted route is left out, unless `old` currently mutes the same receiver too.
async fn reached_in_cluster(
    client: &Client,
    old: &NotifyConfig,
    labels: &HashMap<String, String>,
) -> anyhow::Result<Reached> {
    let now_ms = now_ms();
    let request = FindRoutesRequest {
        labels: labels.clone(),
        time_ms: Some(now_ms),
    };
    let old_routes = alert_preview::routes(old, &Overrides::default(), &request, now_ms)?;
    let was_muted = |receiver: &str| {
        let mut muted = old_routes.iter().filter(|route| !route.muted.is_empty());
        muted.any(|route| route.receiver == receiver)
    };
    let routes = match client.routes(&request).await {
        // The tenant has no notification configuration, so the alert reaches nobody.
        Err(error) if error.code() == Some(ErrorCode::NotFound) => Vec::new(),
        found => found?,
    };
    let notifying = routes.into_iter().filter(|route| !route.integrations.is_empty());
    let notifying = notifying.filter(|route| route.muted.is_empty() || was_muted(&route.receiver));
    Ok(notifying.map(|route| route.receiver).collect())
}

fn show(differences: &Differences) -> String {
    let names = |reached: &Reached| match Vec::from_iter(reached.iter().map(String::as_str)).as_slice() {
        [] => "nobody".to_owned(),
        names => one_line(&names.join(", ")),
    };
    let mut table = table(["Alertmanager", "Quorate", "alerts", "such as"], &[2]);
    for ((before, after), alerts) in differences {
        let first = alerts.iter().take(1).flatten();
        let labels = show_labels(first.map(|(name, value)| (name.as_str(), value.as_str())));
        table.add_row([
            names(before),
            names(after),
            alerts.len().to_string(),
            format!("{:.SHOWN_CHARACTERS$}", one_line(&labels)),
        ]);
    }
    table.to_string()
}
