//! `quorate slos list`. It reads the recorded series, so it also shows SLOs whose rules Sloth has generated.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use quorate_alerting::rules::slo::retention_warning;
use quorate_alerting::rules::slo::series::{self, CURRENT_BURN_RATE, DAYS, ID, OBJECTIVE, REMAINING_BUDGET};
use quorate_client::{Client, ClientError, LabelSet, QueryOptions};
use quorate_series::DAY_MS;
use serde_json::{Value, json};

use super::warnings::retention_ms;
use crate::connect::ConnectArgs;
use crate::print::{self, one_line};
use crate::table;

/// Flags of `quorate slos list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    /// Print JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// An SLO, or its part for one value of the labels that it is split by.
#[derive(Clone, Debug, Default)]
struct Row {
    id: String,
    by: BTreeMap<String, String>,
    target: f64,
    days: i64,
    /// The hours of the window in which the SLO has samples.
    covered_hours: Option<i64>,
    burn_rate: Option<f64>,
    remaining: Option<f64>,
    /// `page` and `ticket`, if they fire.
    alerts: BTreeSet<String>,
}

impl Row {
    /// Returns the number of covered hours if more of the window is missing than a short outage would explain.
    fn partial_hours(&self) -> Option<i64> {
        self.covered_hours
            .filter(|hours| *hours as f64 <= self.days as f64 * 24.0 * 0.98)
    }
}

pub(super) async fn run(args: ListArgs) -> anyhow::Result<()> {
    let client = args.connect.client().await?;
    let names = [OBJECTIVE, DAYS, CURRENT_BURN_RATE, REMAINING_BUDGET, "ALERTS"].join("|");
    let query = format!("{{__name__=~\"{names}\", {ID}!=\"\", alertstate!=\"pending\"}}");
    let mut rows = rows(&vector(&client, &query).await?);
    let mut warnings = Vec::new();
    if let Err(error) = add_coverage(&client, &mut rows).await {
        warnings.push(format!(
            "can't tell how much of their windows the budgets cover: {error}"
        ));
    }
    warnings.extend(doubts(&rows, retention_ms(&client, &args.connect).await));
    crate::ruler_health::warn(&client).await;
    if args.json {
        print::line(rows.iter().map(as_json).collect::<Value>())?;
    } else if rows.is_empty() {
        print::line(
            "there are no SLOs; `quorate rules apply FILE` adds some, which appear after their first evaluation",
        )?;
    } else {
        print::line(describe(&rows))?;
    }
    print::warnings(&warnings);
    Ok(())
}

async fn vector(client: &Client, query: &str) -> Result<Vec<(LabelSet, f64)>, ClientError> {
    let answer = client.instant(query, &QueryOptions::default()).await?;
    print::warnings(&answer.warnings);
    let quorate_client::Value::Vector(samples) = answer.value else {
        return Ok(Vec::new());
    };
    Ok(samples
        .into_iter()
        .map(|(labels, sample)| (labels, sample.value))
        .collect())
}

fn rows(samples: &[(LabelSet, f64)]) -> Vec<Row> {
    let mut by_id: BTreeMap<&str, Vec<&(LabelSet, f64)>> = BTreeMap::new();
    for sample in samples {
        by_id
            .entry(sample.0.get(ID).unwrap_or_default())
            .or_default()
            .push(sample);
    }
    let of_each = by_id
        .into_iter()
        .filter_map(|(id, samples)| rows_of(id, &samples));
    of_each.flatten().collect()
}

/// Returns the rows of an SLO, or `None` if it has no target, as happens just after its removal.
fn rows_of(id: &str, samples: &[&(LabelSet, f64)]) -> Option<Vec<Row>> {
    let named = |name: &'static str| {
        samples
            .iter()
            .filter(move |(labels, _)| labels.metric_name() == Some(name))
    };
    let (own_labels, target) = named(OBJECTIVE).next()?;
    let blank = Row {
        id: id.to_owned(),
        target: *target,
        days: named(DAYS).next()?.1 as i64,
        ..Row::default()
    };
    // Find the labels that the SLO is split by. They come from the series of its events, so the series of its target
    // lacks them.
    let by = |labels: &LabelSet| -> BTreeMap<String, String> {
        let others = labels
            .iter()
            .filter(|(name, _)| own_labels.get(name).is_none() && *name != series::WINDOW);
        others
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect()
    };
    let mut parts: BTreeMap<BTreeMap<String, String>, Row> = BTreeMap::new();
    for (labels, value) in named(CURRENT_BURN_RATE) {
        parts.entry(by(labels)).or_insert_with(|| blank.clone()).burn_rate = Some(*value);
    }
    for (labels, value) in named(REMAINING_BUDGET) {
        parts.entry(by(labels)).or_insert_with(|| blank.clone()).remaining = Some(*value);
    }
    if parts.is_empty() {
        parts.insert(BTreeMap::new(), blank);
    }
    let complete = |(by, row): (BTreeMap<String, String>, Row)| {
        let is_own = |alert: &&LabelSet| {
            by.iter()
                .all(|(name, value)| alert.get(name) == Some(value.as_str()))
        };
        let firing = named("ALERTS").map(|(labels, _)| labels).filter(is_own);
        let alerts = firing
            .filter_map(|labels| labels.get(series::SEVERITY).map(str::to_owned))
            .collect();
        Row { by, alerts, ..row }
    };
    Some(parts.into_iter().map(complete).collect())
}

/// Counts the hours with samples. This notices a short retention, a young SLO and a gap alike.
async fn add_coverage(client: &Client, rows: &mut [Row]) -> Result<(), ClientError> {
    let windows: BTreeSet<i64> = rows.iter().map(|row| row.days).collect();
    for days in windows {
        let query = format!("count_over_time(group by ({ID}) (slo:sli_error:ratio_rate5m)[{days}d:1h])");
        let counts = vector(client, &query).await?;
        let hours: BTreeMap<_, _> = counts
            .iter()
            .map(|(labels, hours)| (labels.get(ID), *hours as i64))
            .collect();
        for row in rows.iter_mut().filter(|row| row.days == days) {
            row.covered_hours = Some(hours.get(&Some(row.id.as_str())).copied().unwrap_or_default());
        }
    }
    Ok(())
}

/// Returns warnings about figures that may be misleading, with advice.
fn doubts(rows: &[Row], retention_ms: Option<i64>) -> Vec<String> {
    let windows = rows
        .iter()
        .map(|row| (row.id.as_str(), row.days.saturating_mul(DAY_MS)));
    let too_short = retention_ms.and_then(|retention_ms| retention_warning(windows, retention_ms));
    let first = |is: fn(&Row) -> bool| rows.iter().find(|row| is(row)).map(|row| one_line(&row.id));
    let partial = first(|row| row.remaining.is_some() && row.partial_hours().is_some()).map(|id| {
        let or_retention = if retention_ms.is_none() { ", if the retention is long enough" } else { "" };
        format!(
            "the budget of {id} covers only a part of its window; `quorate rules backfill` adds the time before its \
             rules were applied{or_retention}"
        )
    });
    let silent = first(|row| row.burn_rate.is_none() && row.remaining.is_none()).map(|id| {
        format!("the queries of {id} find no series, so it can't alert; check their metrics and labels")
    });
    let poisoned = first(|row| row.remaining.is_some_and(f64::is_nan)).map(|id| {
        format!(
            "the budget of {id} is NaN, as Sloth's rules make it after five minutes without events; \
             write the SLO in Quorate's format"
        )
    });
    [too_short.or(partial), silent, poisoned]
        .into_iter()
        .flatten()
        .collect()
}

fn describe(rows: &[Row]) -> String {
    let mut table = table::table(
        ["SLO", "target", "window", "burn rate", "budget left", "firing"],
        &[1, 2, 3, 4],
    );
    for row in rows {
        let by = table::show_labels(row.by.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        let window = match row.partial_hours() {
            None => format!("{}d", row.days),
            Some(hours @ ..48) => format!("{hours}h of {}d", row.days),
            Some(hours) => format!("{}d of {}d", (hours + 12) / 24, row.days),
        };
        let figure = |value: Option<f64>, show: fn(f64) -> String| match value {
            None => "no data".to_owned(),
            Some(value) if value.is_finite() => show(value),
            Some(value) => table::show_value(value),
        };
        table.add_row([
            format!("{} {by}", one_line(&row.id)).trim_end().to_owned(),
            format!("{}%", (row.target * 1e10).round() / 1e8),
            window,
            figure(row.burn_rate, |rate| format!("{rate:.2}")),
            figure(row.remaining, |share| format!("{:.1}%", share * 100.0)),
            one_line(&Vec::from_iter(row.alerts.iter().map(String::as_str)).join(", ")),
        ]);
    }
    table.to_string()
}

fn as_json(row: &Row) -> Value {
    json!({
        "id": row.id,
        "by": row.by,
        "target": row.target,
        "windowDays": row.days,
        "coveredHours": row.covered_hours,
        "burnRate": row.burn_rate,
        "remainingBudget": row.remaining,
        "firing": row.alerts,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_part_of_an_slo_has_a_row() {
        let sample = |name: &str, id: &str, others: &[(&str, &str)], value| {
            let own = [("__name__", name), (ID, id), ("team", "web")];
            (
                own.into_iter()
                    .chain(others.iter().copied())
                    .collect::<LabelSet>(),
                value,
            )
        };
        let mut samples = vec![
            sample(
                CURRENT_BURN_RATE,
                "shop",
                &[("region", "eu"), ("sloth_window", "5m")],
                20.0,
            ),
            sample(
                REMAINING_BUDGET,
                "shop",
                &[("region", "eu"), ("sloth_window", "30d")],
                -0.25,
            ),
            sample(
                "ALERTS",
                "shop",
                &[("region", "eu"), ("sloth_severity", "page")],
                1.0,
            ),
            sample(CURRENT_BURN_RATE, "shop", &[("region", "us")], 0.2),
            sample(REMAINING_BUDGET, "shop", &[("region", "us")], 0.8),
            sample(REMAINING_BUDGET, "idle", &[], f64::NAN),
            sample(REMAINING_BUDGET, "removed", &[], 1.0),
        ];
        for id in ["shop", "idle", "typo"] {
            samples.extend([
                sample(OBJECTIVE, id, &[], 99.9 / 100.0),
                sample(DAYS, id, &[], 30.0),
            ]);
        }
        let mut rows = rows(&samples);
        for (row, hours) in rows.iter_mut().zip([719, 360, 360, 0]) {
            row.covered_hours = Some(hours);
        }
        let text = format!("{}\n{}", describe(&rows), doubts(&rows, None).join("\n"));
        assert_listing!("list", text, as_json(&rows[1]));
        assert!(doubts(&rows, Some(15 * DAY_MS))[0].ends_with("retention=30d"));
    }
}
