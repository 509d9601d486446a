//! Compares alerts from `anomaly_score` with alerts from plain PromQL, on the series of the Numenta Anomaly Benchmark
//! (NAB).

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::Result;

use super::alerts::{Count, FOR_S, firing};
use super::labelled::{self, Folder, Labelled};
use super::queries::{self, DAY_S, MINUTE_S};
use super::report::{self, percent, row};
use crate::tenant::Tenant;

/// The time at the start of a series in which no method is evaluated, because there is too little history to know the
/// usual values.
const WARM_UP_S: i64 = DAY_S;
const MIN_FOUND: f64 = 0.75;
const MAX_FALSE_RATE: f64 = 1.1;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(flatten)]
    folder: Folder,
    /// The evaluation interval, in minutes. Most series have a sample every five minutes.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(i64).range(1..=15))]
    step_minutes: i64,
    /// The scores that are tried as thresholds besides 1.
    #[arg(long, value_delimiter = ',', default_value = "1.5,2")]
    thresholds: Vec<f64>,
}

pub(super) fn run(args: &Args, directory: &Path) -> Result<()> {
    let all = args.folder.read()?;
    let (node, tenant) = labelled::start(&all, directory)?;
    let step_s = args.step_minutes * MINUTE_S;
    for sigmas in [3.0, 2.5] {
        let rule = |x: &str| {
            format!("abs({x} - avg_over_time({x}[1w:5m])) > {sigmas} * stddev_over_time({x}[1w:5m])")
        };
        let name = format!("{sigmas} standard deviations");
        measure(&name, rule, &all, &tenant, step_s)?;
    }
    for threshold in &args.thresholds {
        let rule = |x: &str| format!("abs(anomaly_score({x})) > {threshold}");
        let name = format!("anomaly_score above {threshold}");
        measure(&name, rule, &all, &tenant, step_s)?;
    }
    let rule = |x: &str| format!("abs(anomaly_score({x})) > 1");
    let total = measure("anomaly_score", rule, &all, &tenant, step_s)?;
    report::print_bars(&[
        (
            "windows found",
            percent(total.found_share()),
            format!("at least {}", percent(MIN_FOUND)),
            total.found_share() >= MIN_FOUND,
        ),
        (
            "false alerts for a series and week",
            format!("{:.2}", total.false_rate()),
            format!("at most {MAX_FALSE_RATE}"),
            total.false_rate() <= MAX_FALSE_RATE,
        ),
    ]);
    node.stop()?;
    Ok(())
}

/// Prints a rule's detections and false alerts for each folder of series, and returns their total.
fn measure(
    name: &str,
    rule: impl Fn(&str) -> String,
    all: &[Labelled],
    tenant: &Tenant,
    step_s: i64,
) -> Result<Count> {
    let mut total = Count::default();
    let mut by_folder = BTreeMap::<&str, Count>::new();
    let mut rates = Vec::new();
    for series in all {
        let start_s = (series.span.start() + WARM_UP_S) / step_s * step_s;
        let end_s = start_s.max(*series.span.end());
        let held = queries::range(tenant, &rule(&series.expression()), start_s, end_s, step_s)?;
        let firing = firing(held.into_keys(), step_s, FOR_S);
        let count = Count::of(&firing, &series.windows, step_s, end_s - start_s);
        let folder = series.name.split_once('/').map_or(".", |(folder, _)| folder);
        *by_folder.entry(folder).or_default() += count;
        total += count;
        rates.extend((count.evaluated_s > 0).then(|| count.false_rate()));
    }
    let mut rows = vec![row![
        name,
        "windows",
        "found",
        "false alerts",
        "for a series and week",
        "time firing outside"
    ]];
    for (folder, count) in by_folder.into_iter().chain([("all", total)]) {
        rows.push(row![
            folder,
            format!("{} of {}", count.found, count.windows),
            percent(count.found_share()),
            count.false_alerts,
            format!("{:.2}", count.false_rate()),
            percent(count.firing_outside_s as f64 / count.evaluated_s as f64),
        ]);
    }
    // This row gives each series the same weight. The other rows divide all false alerts by all weeks, which gives long
    // series more weight.
    let mean = rates.iter().sum::<f64>() / rates.len() as f64;
    rows.push(row![
        "the mean of the series' own rates",
        "",
        "",
        "",
        format!("{mean:.2}")
    ]);
    report::print(&rows);
    Ok(total)
}
