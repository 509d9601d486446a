//! `quorate alerts route` and `render`: what a configuration would do with an alert.

use std::collections::HashMap;
use std::fs::File;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow, ensure};
use clap::Args;
use quorate_alerting::notify::NotifyConfig;
use quorate_client::{ExampleAlert, FindRoutesRequest, FoundRoute, RenderTemplateRequest};
use quorate_config::text_input::read_text;
use quorate_query::parse::{format_duration, quote};
use quorate_ruler_api::alert_preview;
use quorate_ruler_files::read_notify_file;
use quorate_series::MatchOp;
use serde::Deserialize;
use serde_json::{Value, json};

use super::history::in_braces;
use super::matchers;
use crate::connect::{ConnectArgs, needs_newer_node};
use crate::print::{self, one_line};
use crate::table::show_labels;
use crate::time::{now_ms, parse_time};

/// The size limit of a file with alerts.
const MAX_ALERTS_BYTES: u64 = 16 << 20;
/// How long an example alert has been firing.
const EXAMPLE_AGE_MS: i64 = 10 * 60_000;

/// Flags of `quorate alerts route`.
#[derive(Debug, Args)]
pub(super) struct RouteArgs {
    /// The labels of the alert, such as DiskFull severity=page.
    #[arg(required = true)]
    labels: Vec<String>,
    /// The notification configuration to use. Default: the cluster's active one.
    #[arg(long = "alerting-notify-file", alias = "config", value_name = "FILE")]
    config: Option<PathBuf>,
    /// The time at which to evaluate time intervals: RFC 3339, Unix seconds, or relative, such as +8h. Default: now.
    #[arg(long, alias = "time", value_parser = parse_time, allow_hyphen_values = true, value_name = "TIME")]
    at: Option<i64>,
    /// Fail unless the matching routes have exactly these comma-separated receivers, in this order.
    #[arg(long, value_delimiter = ',', value_name = "RECEIVER")]
    expect: Vec<String>,
    /// Print JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// Flags of `quorate alerts render`.
#[derive(Debug, Args)]
pub(super) struct RenderArgs {
    /// The name of a template, such as slack.default.title, or template text that contains {{ }}.
    template: String,
    /// The labels of one alert, such as DiskFull severity=page. Default: two example alerts.
    labels: Vec<String>,
    /// An annotation to add to the alerts. Can be repeated.
    #[arg(long = "annotation", value_name = "NAME=TEXT")]
    annotations: Vec<String>,
    /// A JSON file with alerts: the output of `quorate alerts --json` or of Alertmanager's API, or a webhook body.
    #[arg(long, value_name = "FILE", conflicts_with = "labels")]
    alerts: Option<PathBuf>,
    /// Treat the alerts as resolved.
    #[arg(long)]
    resolved: bool,
    /// Escape values as in an HTML email.
    #[arg(long)]
    html: bool,
    /// The notification configuration whose templates to use. Default: the cluster's active one.
    #[arg(long = "alerting-notify-file", alias = "config", value_name = "FILE")]
    config: Option<PathBuf>,
    /// The value of .ExternalURL in the template.
    #[arg(long, default_value = "https://quorate.example.org", value_name = "URL")]
    external_url: String,
    #[command(flatten)]
    connect: ConnectArgs,
}

fn read_config(path: &Path) -> anyhow::Result<NotifyConfig> {
    let file = read_notify_file(path)?;
    print::warnings(&file.warnings);
    Ok(file.config)
}

fn labels(arguments: &[String]) -> anyhow::Result<HashMap<String, String>> {
    let mut labels = HashMap::new();
    for matcher in matchers::parse(arguments)? {
        let name = matcher.name();
        ensure!(
            matcher.op() == MatchOp::Eq,
            "an alert has labels, not matchers: write {name}=VALUE"
        );
        let known = labels.insert(name.to_owned(), matcher.value().to_owned());
        ensure!(known.is_none(), "the label {name} is given twice");
    }
    Ok(labels)
}

pub(super) async fn route(args: RouteArgs) -> anyhow::Result<()> {
    let request = FindRoutesRequest {
        labels: labels(&args.labels)?,
        time_ms: args.at,
    };
    let routes = match &args.config {
        Some(path) => alert_preview::routes(&read_config(path)?, &Default::default(), &request, now_ms())
            .map_err(|error| anyhow!(error.message))?,
        None => {
            let routes = args.connect.client().await?.routes(&request).await;
            routes.map_err(|error| {
                needs_newer_node(error, "find routes; name a file with --alerting-notify-file")
            })?
        }
    };
    if args.json {
        print::line(routes.iter().map(route_as_json).collect::<Value>())?;
    } else {
        print::text(routes.iter().map(describe_route).collect::<Vec<_>>().join("\n"))?;
    }
    let found: Vec<&str> = routes.iter().map(|route| route.receiver.as_str()).collect();
    let expected = &args.expect;
    ensure!(
        expected.is_empty() || *expected == found,
        "expected the receivers {}, found {}",
        expected.join(","),
        found.join(",")
    );
    Ok(())
}

fn describe_route(route: &FoundRoute) -> String {
    let steps = in_braces(&route.key).into_iter().skip(1);
    let steps = steps.map(|matchers| {
        if matchers.is_empty() {
            "any alert"
        } else {
            matchers
        }
    });
    let path: Vec<&str> = ["root"].into_iter().chain(steps).collect();
    let integrations = match route.integrations.as_slice() {
        [] => "it has no integration, so nothing is sent".to_owned(),
        kinds => kinds.join(", "),
    };
    let group = show_labels(
        route
            .group_labels
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str())),
    );
    let [wait, interval, repeat] = [
        route.group_wait_ms,
        route.group_interval_ms,
        route.repeat_interval_ms,
    ]
    .map(format_duration);
    let steps = route.escalations.iter();
    let steps = steps.map(|step| format!("to {} after {}", step.receiver, format_duration(step.after_ms)));
    let lines = [
        ("receiver", format!("{} ({integrations})", route.receiver)),
        (
            "on call",
            route
                .on_call
                .as_ref()
                .map(super::on_call::who)
                .unwrap_or_default(),
        ),
        ("route", path.join(" > ")),
        (
            "group",
            if group.is_empty() {
                "all alerts of the route".to_owned()
            } else {
                group
            },
        ),
        (
            "timing",
            format!("group_wait {wait}, group_interval {interval}, repeat_interval {repeat}"),
        ),
        ("escalates", steps.collect::<Vec<_>>().join(", ")),
        ("muted", route.muted.clone()),
    ];
    let lines = lines.into_iter().filter(|(_, text)| !text.is_empty());
    lines
        .map(|(name, text)| format!("{name:<9} {}\n", one_line(&text)))
        .collect()
}

fn route_as_json(route: &FoundRoute) -> Value {
    let steps = route.escalations.iter();
    let steps = steps.map(|step| json!({"afterMs": step.after_ms, "receiver": step.receiver}));
    json!({
        "receiver": route.receiver,
        "integrations": route.integrations,
        "route": route.key,
        "groupLabels": route.group_labels,
        "groupWaitMs": route.group_wait_ms,
        "groupIntervalMs": route.group_interval_ms,
        "repeatIntervalMs": route.repeat_interval_ms,
        "muted": route.muted,
        "onCall": route.on_call.as_ref().map(|shift| json!({"person": shift.person, "receiver": shift.receiver})),
        "escalations": steps.collect::<Value>(),
    })
}

pub(super) async fn render(args: RenderArgs) -> anyhow::Result<()> {
    let text = if args.template.contains("{{") {
        args.template.clone()
    } else {
        format!("{{{{ template {} . }}}}", quote(args.template.as_bytes()))
    };
    let Examples { alerts, group_labels } = examples(&args)?;
    let request = RenderTemplateRequest {
        text,
        is_html: args.html,
        alerts,
        has_group_labels: group_labels.is_some(),
        group_labels: group_labels.unwrap_or_default(),
        external_url: args.external_url,
    };
    let text = match &args.config {
        Some(path) => alert_preview::render(&read_config(path)?, &request, now_ms())
            .map_err(|error| anyhow!(error.message))?,
        None => {
            let text = args.connect.client().await?.render(&request).await;
            text.map_err(|error| {
                needs_newer_node(error, "render templates; name a file with --alerting-notify-file")
            })?
        }
    };
    print::line(text.strip_suffix('\n').unwrap_or(&text))
}

/// The alerts of a notification, and the labels of its group if they are known.
struct Examples {
    alerts: Vec<ExampleAlert>,
    group_labels: Option<HashMap<String, String>>,
}

fn examples(args: &RenderArgs) -> anyhow::Result<Examples> {
    let mut group_labels = None;
    let mut alerts = match (&args.alerts, args.labels.as_slice()) {
        (Some(path), _) => {
            let read =
                read_alerts(path).with_context(|| format!("can't read alerts from {}", path.display()))?;
            group_labels = read.group_labels;
            read.alerts
        }
        (None, []) => vec![example("db-1:9100"), example("db-2:9100")],
        (None, arguments) => vec![ExampleAlert {
            labels: labels(arguments)?,
            ..ExampleAlert::default()
        }],
    };
    let now_ms = now_ms();
    for alert in &mut alerts {
        for annotation in &args.annotations {
            let (name, text) = annotation
                .split_once('=')
                .context("--annotation takes NAME=TEXT")?;
            alert.annotations.insert(name.to_owned(), text.to_owned());
        }
        if alert.starts_at_ms == 0 {
            alert.starts_at_ms = now_ms - EXAMPLE_AGE_MS;
        }
        if args.resolved {
            // End the alert a little in the past, because the clock of the node that renders it may be behind this
            // machine's.
            alert.ends_at_ms = now_ms - EXAMPLE_AGE_MS / 10;
        }
    }
    Ok(Examples { alerts, group_labels })
}

fn example(instance: &str) -> ExampleAlert {
    let owned = |(name, text): (&str, &str)| (name.to_owned(), text.to_owned());
    let labels = [
        ("alertname", "DiskFull"),
        ("instance", instance),
        ("job", "node"),
        ("severity", "critical"),
    ];
    let description = format!("The disk of {instance} has 4% left.");
    let annotations = [
        ("summary", "A disk is almost full"),
        ("description", &description),
    ];
    ExampleAlert {
        labels: labels.map(owned).into(),
        annotations: annotations.map(owned).into(),
        generator_url: "https://quorate.example.org/graph".to_owned(),
        ..ExampleAlert::default()
    }
}

/// An alert in any of the forms of JSON that Quorate and Alertmanager write.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct JsonAlert {
    labels: HashMap<String, String>,
    annotations: Option<HashMap<String, String>>,
    starts_at: Option<String>,
    starts_at_ms: Option<i64>,
    ends_at: Option<String>,
    #[serde(rename = "generatorURL")]
    generator_url: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct WebhookBody {
    alerts: Vec<JsonAlert>,
    group_labels: Option<HashMap<String, String>>,
}

fn read_alerts(path: &Path) -> anyhow::Result<Examples> {
    parse_alerts(&read_text(File::open(path)?, MAX_ALERTS_BYTES)?)
}

fn parse_alerts(text: &str) -> anyhow::Result<Examples> {
    let (alerts, group_labels) = if text.trim_start().starts_with('{') {
        let body: WebhookBody = serde_json::from_str(text)?;
        (body.alerts, body.group_labels)
    } else {
        (serde_json::from_str(text)?, None)
    };
    // Go writes an unset time as the year 1, so times before 1970 become 0, which means unset.
    let time_ms = |text: Option<String>| match text {
        Some(text) => quorate_config::time::parse_timestamp(&text)
            .map(|time_ms| time_ms.max(0))
            .map_err(|error| anyhow!("{text:?}: {error}")),
        None => Ok(0),
    };
    let alerts = alerts.into_iter().map(|alert| {
        Ok(ExampleAlert {
            labels: alert.labels,
            annotations: alert.annotations.unwrap_or_default(),
            starts_at_ms: alert.starts_at_ms.unwrap_or(time_ms(alert.starts_at)?),
            ends_at_ms: time_ms(alert.ends_at)?,
            generator_url: alert.generator_url.unwrap_or_default(),
        })
    });
    let alerts = alerts.collect::<anyhow::Result<_>>()?;
    Ok(Examples { alerts, group_labels })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_body_of_a_webhook_brings_its_group_labels() {
        let config = NotifyConfig::read(
            "{route: {receiver: r, group_by: [a]}, receivers: [{name: r}]}",
            &[],
        )
        .unwrap();
        for (key, expected) in [
            ("", "a"),
            (r#""groupLabels": {"b": "2"},"#, "b"),
            (r#""groupLabels": {},"#, ""),
        ] {
            let body = format!(r#"{{{key} "alerts": [{{"labels": {{"a": "1", "b": "2"}}}}]}}"#);
            let Examples { alerts, group_labels } = parse_alerts(&body).unwrap();
            let request = RenderTemplateRequest {
                text: "{{ range .GroupLabels.Names }}{{ . }}{{ end }}".to_owned(),
                alerts,
                has_group_labels: group_labels.is_some(),
                group_labels: group_labels.unwrap_or_default(),
                ..RenderTemplateRequest::default()
            };
            assert_eq!(alert_preview::render(&config, &request, 1).unwrap(), expected);
        }
    }
}
