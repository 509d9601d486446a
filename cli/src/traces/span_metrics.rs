//! `quorate traces span-metrics`.

use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand};
use quorate_client::set_span_metrics_settings_request::{Buckets, Labels};
use quorate_client::{SetSpanMetricsSettingsRequest, SpanMetricsSettings};
use quorate_config::duration;
use serde_json::json;

use crate::connect::{ConnectArgs, needs_newer_node, parse_duration};
use crate::print;

/// Flags of `quorate traces span-metrics`.
#[derive(Debug, Args)]
pub struct SpanMetricsArgs {
    #[command(subcommand)]
    command: SpanMetricsCommand,
}

#[derive(Debug, Subcommand)]
enum SpanMetricsCommand {
    /// Show the tenant's settings.
    Show {
        /// Print the settings as JSON.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Change some of the tenant's settings, for the spans that are not counted yet. It needs the role admin.
    Set {
        #[command(flatten)]
        change: ChangeArgs,
        #[command(flatten)]
        connect: ConnectArgs,
    },
}

/// The settings that are changed.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("change").required(true).multiple(true))]
struct ChangeArgs {
    /// The attributes of resources or spans that become additional labels, separated by commas. Give the flag without a
    /// value to add no labels.
    #[arg(long, group = "change", value_name = "KEY", num_args = 0.., value_delimiter = ',')]
    attributes: Option<Vec<String>>,
    /// The upper bounds of the histograms' buckets, such as 10ms,1s,1m. Give the flag without a value for the default
    /// buckets, from 2ms to 16s.
    #[arg(long, group = "change", value_name = "DURATION", num_args = 0.., value_delimiter = ',', value_parser = parse_duration)]
    buckets: Option<Vec<Duration>>,
    /// A span that arrives more than this long after its end is stored, but not counted in the metrics. With 0, all
    /// spans are counted.
    #[arg(long, group = "change", value_name = "DURATION", value_parser = parse_age)]
    max_age: Option<Duration>,
}

fn parse_age(text: &str) -> Result<Duration, String> {
    duration::parse(text).ok_or_else(|| "expected 0, or a duration like 30s or 5m".to_owned())
}

impl ChangeArgs {
    fn request(self) -> SetSpanMetricsSettingsRequest {
        let saturated = |number: u128| u64::try_from(number).unwrap_or(u64::MAX);
        SetSpanMetricsSettingsRequest {
            labels: self.attributes.map(|keys| Labels { keys }),
            buckets: self.buckets.map(|bounds| Buckets {
                bounds_ns: bounds.iter().map(|bound| saturated(bound.as_nanos())).collect(),
            }),
            max_age_ms: self.max_age.map(|age| saturated(age.as_millis())),
        }
    }
}

pub(super) async fn run(args: SpanMetricsArgs) -> anyhow::Result<()> {
    match args.command {
        SpanMetricsCommand::Show { json, connect } => {
            let settings = connect.client().await?.span_metrics_settings().await;
            let settings =
                settings.map_err(|error| needs_newer_node(error, "show the settings of span metrics"))?;
            if !json {
                return print::line(in_words(&settings));
            }
            print::line(
                json!({"labels": settings.labels, "bucketsNs": settings.buckets_ns, "maxAgeMs": settings.max_age_ms}),
            )
        }
        SpanMetricsCommand::Set { change, connect } => {
            let client = connect.client().await?;
            let settings = client.set_span_metrics_settings(&change.request()).await;
            let settings =
                settings.map_err(|error| needs_newer_node(error, "change the settings of span metrics"))?;
            print::line(in_words(&settings))
        }
    }
}

fn in_words(settings: &SpanMetricsSettings) -> String {
    let attributes = match settings.labels.as_slice() {
        [] => "none".to_owned(),
        keys => print::one_line(&keys.join(",")),
    };
    let buckets = settings
        .buckets_ns
        .iter()
        .map(|ns| duration::format(Duration::from_nanos(*ns)));
    format!(
        "attributes: {attributes}\nbuckets:    {}\nmax age:    {}",
        Vec::from_iter(buckets).join(","),
        duration::format_ms(settings.max_age_ms)
    )
}
