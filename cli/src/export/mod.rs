//! `quorate export`: samples as OpenMetrics text, or sent on by remote write.

mod families;
mod openmetrics;
mod remote_write;

use std::collections::{HashMap, HashSet, VecDeque};
use std::io::BufWriter;
use std::path::PathBuf;

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use quorate_client::{Client, Exemplar, LabelOptions, LabelSet, SeriesData};

use self::openmetrics::LeftOut;
use super::connect::{ConnectArgs, ReadArgs};
use super::time::{now_ms, parse_time};
use crate::print;

/// Export samples as OpenMetrics text, or send them on by remote write
///
/// Metric by metric, so that no more than a part of one metric is in memory at a time. Metrics are read one
/// after the other: what is written meanwhile may be in some and not in others; give an end to have the same
/// moment for all.
#[derive(Debug, Args)]
#[group(id = "target", required = true, multiple = false, args = ["openmetrics", "remote_write"])]
pub struct ExportArgs {
    /// Write OpenMetrics text to a file, or to stdout with `-`, with what is known of each metric and with exemplars.
    /// Markers of staleness have no form in it and are left out. Native histograms have none either: if there are any,
    /// the export ends with an error.
    #[arg(long, value_name = "FILE")]
    openmetrics: Option<PathBuf>,
    /// With --openmetrics: succeed although native histograms are left out.
    #[arg(long, conflicts_with = "remote_write")]
    without_native_histograms: bool,
    /// Send everything to a remote-write endpoint, such as http://host:9090/api/v1/write. Native histograms are
    /// sent as float histograms.
    #[arg(long, value_name = "URL")]
    remote_write: Option<String>,
    /// With --remote-write: a file that says how to connect and log in there, with the keys of Prometheus's http_config,
    /// such as basic_auth and tls_config.
    #[arg(long, value_name = "FILE", conflicts_with = "openmetrics")]
    http_config_file: Option<PathBuf>,
    /// Only series that match this selector, may be repeated. Default: all.
    #[arg(long = "match", value_name = "SELECTOR")]
    matches: Vec<String>,
    /// The first time: RFC 3339, Unix seconds, or such as now-1h. Default: the beginning.
    #[arg(long, value_parser = parse_time, allow_hyphen_values = true, value_name = "TIME")]
    start: Option<i64>,
    /// The last time. Default: now.
    #[arg(long, value_parser = parse_time, allow_hyphen_values = true, value_name = "TIME")]
    end: Option<i64>,
    #[command(flatten)]
    read: ReadArgs,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// Runs `quorate export`.
pub async fn run(args: ExportArgs) -> anyhow::Result<()> {
    let client = args.connect.client().await?;
    let (start_ms, end_ms) = (args.start.unwrap_or(0), args.end.unwrap_or_else(now_ms));
    ensure!(start_ms <= end_ms, "the end is before the start");
    let span = Span {
        matches: match args.matches.is_empty() {
            true => vec!["{__name__!=\"\"}".to_owned()],
            false => args.matches.clone(),
        },
        start_ms,
        end_ms,
        read: args.read.level(),
    };
    match (&args.openmetrics, &args.remote_write) {
        (Some(path), _) if path.as_os_str() == "-" => {
            let written = write_text(&span, &client, BufWriter::new(std::io::stdout())).await;
            match written {
                Err(error) if is_closed_pipe(&error) => Ok(()),
                written => report(&written?, args.without_native_histograms),
            }
        }
        (Some(path), _) => {
            let file =
                std::fs::File::create(path).with_context(|| format!("can't create {}", path.display()))?;
            let written = write_text(&span, &client, BufWriter::with_capacity(1 << 20, file)).await?;
            report(&written, args.without_native_histograms)
        }
        (None, Some(url)) => {
            let mut out = remote_write::Sender::new(url, args.http_config_file.as_deref())?;
            let mut counted = Counted::default();
            for metric in span.metrics(&client).await? {
                let take = async |piece| out.series(&piece).await;
                span.each(&client, &metric, &mut counted, take).await?;
            }
            out.end().await?;
            report(&(counted, LeftOut::default()), true)
        }
        (None, None) => bail!("expected --openmetrics or --remote-write"),
    }
}

/// Whether who reads the output has seen enough.
fn is_closed_pipe(error: &anyhow::Error) -> bool {
    let kind = error.downcast_ref::<std::io::Error>().map(std::io::Error::kind);
    kind == Some(std::io::ErrorKind::BrokenPipe)
}

/// Says what was exported, and what was not.
fn report((counted, left_out): &(Counted, LeftOut), may_lack_histograms: bool) -> anyhow::Result<()> {
    let LeftOut {
        stale,
        histograms,
        exemplars,
    } = left_out;
    print::note(format_args!(
        "{} of {} series",
        crate::table::counted(counted.samples - histograms - stale, "sample"),
        counted.series
    ));
    if *stale > 0 {
        print::note(format_args!("{stale} markers of staleness were left out"));
    }
    if *exemplars > 0 {
        print::note(format_args!(
            "{exemplars} exemplars were left out: no sample follows them"
        ));
    }
    if *histograms > 0 {
        let fact =
            format!("{histograms} native histograms were left out: OpenMetrics text has no form for them");
        ensure!(
            may_lack_histograms,
            "{fact}; --without-native-histograms allows that, --remote-write sends them"
        );
        print::note(fact);
    }
    Ok(())
}

/// Writes everything as text, the metrics of a family together.
async fn write_text(
    span: &Span,
    client: &Client,
    out: impl std::io::Write,
) -> anyhow::Result<(Counted, LeftOut)> {
    let mut out = openmetrics::Writer::new(out);
    let mut counted = Counted::default();
    let metrics = span.metrics(client).await?;
    let metadata = client.metadata(span.read).await.context("metadata")?;
    for family in families::group(&metrics, metadata) {
        out.family(&family);
        for metric in &family.metrics {
            if family.has_exemplars(metric) {
                out.exemplars(span.exemplars(client, metric).await?);
            }
            let take = async |piece| out.series(&piece);
            span.each(client, metric, &mut counted, take).await?;
        }
    }
    out.end()?;
    Ok((counted, out.left_out))
}

#[derive(Debug, Default)]
struct Counted {
    series: u64,
    samples: u64,
}

/// What is exported.
struct Span {
    matches: Vec<String>,
    start_ms: i64,
    end_ms: i64,
    read: quorate_client::ReadLevel,
}

impl Span {
    /// The names of all metrics.
    async fn metrics(&self, client: &Client) -> anyhow::Result<Vec<String>> {
        let options = LabelOptions {
            matches: self.matches.clone(),
            start_ms: self.start_ms,
            end_ms: self.end_ms,
            read: self.read,
            ..LabelOptions::default()
        };
        Ok(client.label_values("__name__", &options).await?.strings)
    }

    /// Hands every series of a metric to `take`, in pieces that are in time order.
    async fn each(
        &self,
        client: &Client,
        metric: &str,
        counted: &mut Counted,
        mut take: impl AsyncFnMut(SeriesData) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        // Series that match several selectors are exported once.
        let mut seen = HashSet::new();
        for (number, selector) in self.matches.iter().enumerate() {
            let selector = narrowed(selector, metric)?;
            let mut stream = client
                .read_stream(&selector, self.start_ms, self.end_ms, self.read)
                .await
                .with_context(|| format!("metric {metric}"))?;
            let mut last = None;
            let mut own = HashSet::new();
            while let Some(piece) = stream.next().await? {
                if seen.contains(&piece.labels) {
                    continue;
                }
                if last.as_ref() != Some(&piece.labels) {
                    counted.series += 1;
                    if number + 1 < self.matches.len() {
                        own.insert(piece.labels.clone());
                    }
                    last = Some(piece.labels.clone());
                }
                counted.samples += piece.sample_count() as u64;
                take(piece).await?;
            }
            seen.extend(own);
        }
        Ok(())
    }

    /// The exemplars of a metric's series, in time order.
    async fn exemplars(
        &self,
        client: &Client,
        metric: &str,
    ) -> anyhow::Result<HashMap<LabelSet, VecDeque<Exemplar>>> {
        let mut found = HashMap::new();
        for selector in &self.matches {
            let selector = narrowed(selector, metric)?;
            let series = client
                .exemplars(&selector, self.start_ms, self.end_ms, self.read)
                .await
                .with_context(|| format!("exemplars of {metric}"))?;
            found.extend(
                series
                    .into_iter()
                    .map(|series| (series.labels, series.exemplars.into())),
            );
        }
        Ok(found)
    }
}

/// The selector with the metric's name added to its matchers.
fn narrowed(selector: &str, metric: &str) -> anyhow::Result<String> {
    let matchers = quorate_query::parse_selector(selector)
        .map_err(|error| anyhow::anyhow!("--match {selector}: {error}"))?;
    let mut parts = vec![format!("__name__={}", quoted(metric))];
    for matcher in matchers {
        let name = matcher.name();
        let plain = name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_')
            && !name.starts_with(|c: char| c.is_ascii_digit());
        let name = if plain { name.to_owned() } else { quoted(name) };
        parts.push(format!(
            "{name}{}{}",
            matcher.op().as_str(),
            quoted(matcher.value())
        ));
    }
    Ok(format!("{{{}}}", parts.join(",")))
}

/// A string as PromQL and OpenMetrics write it.
fn quoted(text: &str) -> String {
    format!("\"{}\"", escaped(text))
}

/// What stands in the quotes of a string.
fn escaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '\\' => out.push_str("\\\\"),
            '"' => out.push_str("\\\""),
            '\n' => out.push_str("\\n"),
            other => out.push(other),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selectors_are_narrowed_to_a_metric() {
        let text = narrowed("up{job=~\"a.*\",\"my label\"!=\"x\\\\y\"}", "up").unwrap();
        assert_eq!(
            text,
            r#"{__name__="up",job=~"a.*","my label"!="x\\y",__name__="up"}"#
        );
        assert!(quorate_query::parse_selector(&text).is_ok(), "{text}");
        assert!(narrowed("up{", "up").is_err());
    }
}
