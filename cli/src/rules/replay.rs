//! `quorate rules replay`: when alert rules would have been pending and firing.

use std::collections::BTreeMap;

use anyhow::ensure;
use clap::Args;
use quorate_alerting::rules::{
    ActivePeriod, AlertState, GroupContext, Replay, Rule, RuleGroup, RuleKind, reads_alerts,
};
use quorate_client::{Client, QueryOptions, RangeWindow};
use quorate_query::parse::format_duration;
use quorate_query::value::VectorSample;
use quorate_runtime::off_worker;
use quorate_series::Labels;
use serde_json::json;

use super::past::{PastArgs, Pieces};
use crate::print::counted;
use crate::print::{self, one_line};
use crate::table::{self, show_labels};
use crate::time::show_time;

/// Flags of `quorate rules replay`.
#[derive(Debug, Args)]
pub(super) struct ReplayArgs {
    #[command(flatten)]
    past: PastArgs,
    /// The maximum number of alerts in the table. The totals include all of them.
    #[arg(long, default_value_t = 200, conflicts_with = "json")]
    limit: u16,
    /// Print one line of JSON for each alert.
    #[arg(long)]
    json: bool,
}

/// The part of the output that lists the periods in which alerts were pending or firing.
struct Report {
    json: bool,
    limit: usize,
    /// The earliest periods.
    kept: BTreeMap<(i64, Labels, u64), ActivePeriod>,
    fired: u64,
    only_pending: u64,
}

pub(super) async fn run(args: ReplayArgs) -> anyhow::Result<()> {
    let groups = args.past.groups(RuleKind::Alerting)?;
    let windows = args.past.windows(&groups)?;
    let client = args.past.connect.client().await?;
    let mut report = Report {
        json: args.json,
        limit: args.limit.into(),
        kept: BTreeMap::new(),
        fired: 0,
        only_pending: 0,
    };
    let mut failures = Vec::new();
    for (group, window) in groups.iter().zip(windows) {
        for rule in &group.rules {
            if reads_alerts(&rule.expr) {
                print::warnings(&[format!(
                    "{} reads ALERTS or ALERTS_FOR_STATE: it sees only the stored series, not the alerts of this replay",
                    one_line(&rule.name)
                )]);
            }
            let failed = replay(&client, (group, rule), window, &mut report).await?;
            failures.extend(failed.map(|what| format!("{}: {what}", rule.name)));
        }
    }
    if !args.json {
        print::line(report.describe())?;
    }
    ensure!(failures.is_empty(), failures.join("\n"));
    Ok(())
}

/// Reports the periods of one rule. Returns which evaluations failed, if any did.
async fn replay(
    client: &Client,
    (group, rule): (&RuleGroup, &Rule),
    window: RangeWindow,
    report: &mut Report,
) -> anyhow::Result<Option<String>> {
    let mut replay = Replay::new(group, rule);
    let offset_ms = group.query_offset_ms.unwrap_or_default();
    let shifted = RangeWindow {
        start_ms: window.start_ms.saturating_sub(offset_ms),
        end_ms: window.end_ms.saturating_sub(offset_ms),
        ..window
    };
    let mut pieces = Pieces::new(client, rule, shifted);
    while let Some(piece) = pieces.next().await? {
        for (queried_ms, result) in piece {
            let tick_ms = queried_ms.saturating_add(offset_ms);
            let query = |expr: &str| Ok(query(client, expr, tick_ms)?);
            let (ended, error) = replay.tick(tick_ms, result, &query, GroupContext::default());
            if let Some(error) = error {
                pieces.failures.add(tick_ms, &error);
            }
            ended.into_iter().try_for_each(|period| report.add(period))?;
        }
    }
    replay.finish().try_for_each(|period| report.add(period))?;
    Ok(pieces.failures.describe())
}

/// Implements `query` in a label's template. This blocks.
fn query(client: &Client, expr: &str, time_ms: i64) -> Result<Vec<VectorSample>, String> {
    let options = QueryOptions {
        time_ms: Some(time_ms),
        ..QueryOptions::default()
    };
    let response = off_worker(true, || {
        tokio::runtime::Handle::current().block_on(client.instant(expr, &options))
    });
    let samples = match response.map_err(|error| error.to_string())?.value {
        quorate_client::Value::Vector(samples) => samples,
        quorate_client::Value::Scalar(sample) => vec![(Default::default(), sample)],
        _ => return Err("the query gives no vector".to_owned()),
    };
    let samples = samples.into_iter().map(|(labels, sample)| VectorSample {
        labels: Labels::from_pairs(labels.iter()).unwrap_or_default(),
        timestamp_ms: sample.timestamp_ms,
        value: sample.value,
        histogram: None,
    });
    Ok(samples.collect())
}

impl Report {
    fn add(&mut self, ActivePeriod { alert, ended_at_ms }: ActivePeriod) -> anyhow::Result<()> {
        let has_fired = alert.state == AlertState::Firing;
        self.fired += u64::from(has_fired);
        self.only_pending += u64::from(!has_fired);
        if self.json {
            return print::line(json!({
                "labels": alert.labels.iter().collect::<BTreeMap<_, _>>(),
                "activeAtMs": alert.active_at_ms,
                "firedAtMs": has_fired.then_some(alert.fired_at_ms),
                "endedAtMs": ended_at_ms,
            }));
        }
        let key = (
            alert.active_at_ms,
            alert.labels.clone(),
            self.fired + self.only_pending,
        );
        self.kept.insert(key, ActivePeriod { alert, ended_at_ms });
        if self.kept.len() > self.limit {
            self.kept.pop_last();
        }
        Ok(())
    }

    fn describe(&self) -> String {
        let all = self.fired + self.only_pending;
        if all == 0 {
            return "no alert would have been pending or firing".to_owned();
        }
        let mut rows = table::table(
            [
                "alert",
                "labels",
                "pending from",
                "firing from",
                "until",
                "fired for",
            ],
            &[],
        );
        for ActivePeriod { alert, ended_at_ms } in self.kept.values() {
            let fired_at_ms = (alert.state == AlertState::Firing).then_some(alert.fired_at_ms);
            let time = |time_ms: Option<i64>, otherwise: &str| {
                time_ms.map_or_else(|| otherwise.to_owned(), |time_ms| show_time(time_ms, true))
            };
            let lasted = fired_at_ms
                .zip(*ended_at_ms)
                .map(|(from_ms, to_ms)| format_duration(to_ms - from_ms));
            rows.add_row([
                one_line(alert.labels.get("alertname").unwrap_or_default()),
                show_labels(alert.labels.iter().filter(|(name, _)| *name != "alertname")),
                time(
                    Some(alert.active_at_ms).filter(|at_ms| Some(*at_ms) != fired_at_ms),
                    "-",
                ),
                time(fired_at_ms, "never"),
                time(*ended_at_ms, "the end"),
                lasted.unwrap_or_default(),
            ]);
        }
        let fired = counted(self.fired, "alert");
        let pending = self.only_pending;
        let mut out = format!("{rows}\n{fired} would have fired, and {pending} would only have been pending");
        if all > self.kept.len() as u64 {
            out.push_str(&format!(
                "; the first {} are shown, and --json prints all",
                self.kept.len()
            ));
        }
        out
    }
}
