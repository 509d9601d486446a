//! Diagnoses of the faults that the authors of the PetShop data set injected.
//!
//! A case has only 25 minutes of samples, so fault-free samples of the same scenario are put before it. The result
//! depends on which samples are chosen, so each case is tried with several such histories, each in its own tenant.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use serde::Deserialize;

use super::queries::{HOUR_S, Points};
use super::ranking::{self, Diagnosis, Trial, Truth};
use super::report::{self, percent, row};
use crate::measure::now_ms;
use crate::servers::Product;
use crate::tenant::Tenant;
use crate::wire::{encode_labels, put_series};

/// The time between two rows.
const INTERVAL_S: i64 = 300;
/// The number of fault-free rows that are put before a case. They cover two hours.
const PAST_ROWS: usize = 24;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The folder with PetShop's scenarios, or a part of it. Every folder below with a `target.json` is a case.
    folder: PathBuf,
    /// The number of different fault-free histories with which each case is tried.
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u16).range(1..))]
    pasts: u16,
    /// Print the first lines of each diagnosis.
    #[arg(long)]
    verbose: bool,
}

/// A `target.json`.
#[derive(Debug, Deserialize)]
struct Case {
    target: Target,
    root_cause: RootCause,
}

#[derive(Debug, Deserialize)]
struct Target {
    node: String,
    metric: String,
    agg: String,
    timestamp: f64,
}

#[derive(Debug, Deserialize)]
struct RootCause {
    node: String,
}

/// The component, the metric and the statistic.
type Column = [String; 3];

/// A `metrics.csv`.
#[derive(Debug)]
struct Metrics {
    columns: Vec<Column>,
    rows: Vec<(i64, Vec<Option<f64>>)>,
}

impl Metrics {
    fn read(path: &Path) -> Result<Metrics> {
        let read = || Metrics::parse(&std::fs::read_to_string(path)?);
        read().with_context(|| path.display().to_string())
    }

    fn parse(text: &str) -> Result<Metrics> {
        let lines = text.lines().filter(|line| !line.is_empty());
        let lines: Vec<Vec<&str>> = lines.map(|line| line.split(',').collect()).collect();
        let ([components, metrics, statistics], rest) =
            lines.split_first_chunk().context("it has no header")?;
        ensure!(
            lines.iter().all(|line| line.len() == components.len()),
            "its lines differ in length"
        );
        let column = |at: usize| [components[at], metrics[at], statistics[at]].map(str::to_owned);
        let mut rows = Vec::new();
        // Skip the fourth line of the header, which has only the name of the first column.
        for cells in rest
            .iter()
            .filter(|cells| cells[1..].iter().any(|cell| !cell.is_empty()) || cells[0].parse::<f64>().is_ok())
        {
            let number = |cell: &str| {
                cell.parse::<f64>()
                    .with_context(|| format!("{cell:?} is no number"))
            };
            let values = cells[1..]
                .iter()
                .map(|cell| (!cell.is_empty()).then(|| number(cell)).transpose());
            rows.push((number(cells[0])? as i64, values.collect::<Result<_>>()?));
        }
        ensure!(!rows.is_empty(), "it has no samples");
        rows.sort_by_key(|(time_s, _)| *time_s);
        Ok(Metrics {
            columns: (1..components.len()).map(column).collect(),
            rows,
        })
    }
}

/// Returns the samples of a fault, preceded by the fault-free rows that start at `first_row`.
fn join<'m>(fault_free: &'m Metrics, first_row: usize, fault: &'m Metrics) -> BTreeMap<&'m Column, Points> {
    let mut series = BTreeMap::<_, Points>::new();
    let mut add = |columns: &'m [Column], time_s: i64, values: &[Option<f64>]| {
        for (column, value) in columns.iter().zip(values) {
            if let Some(value) = value {
                series.entry(column).or_default().insert(time_s, *value);
            }
        }
    };
    let start_s = fault.rows[0].0 - PAST_ROWS as i64 * INTERVAL_S;
    for (at, (_, values)) in (0..).zip(&fault_free.rows[first_row..first_row + PAST_ROWS]) {
        add(&fault_free.columns, start_s + at * INTERVAL_S, values);
    }
    for (time_s, values) in &fault.rows {
        add(&fault.columns, *time_s, values);
    }
    series
}

fn find_cases(folder: &Path, found: &mut Vec<PathBuf>) -> Result<()> {
    for entry in std::fs::read_dir(folder).with_context(|| folder.display().to_string())? {
        let path = entry?.path();
        if path.join("target.json").is_file() {
            found.push(path);
        } else if path.is_dir() {
            find_cases(&path, found)?;
        }
    }
    Ok(())
}

/// Writes the series so that the fault was one to two hours ago, and asks what changed with the case's target.
fn diagnose(case: &Case, series: &BTreeMap<&Column, Points>, tenant: &Tenant) -> Result<Diagnosis> {
    let Target {
        node,
        metric,
        agg,
        timestamp,
    } = &case.target;
    let shift_s = (now_ms() / 1_000 - *timestamp as i64) / HOUR_S * HOUR_S - HOUR_S;
    let mut request = Vec::new();
    for ([component, metric, statistic], points) in series {
        let name = format!("petshop_{metric}");
        let labels = encode_labels([
            ("__name__", name.as_str()),
            ("service", component),
            ("statistic", statistic),
        ]);
        put_series(
            &mut request,
            &labels,
            points
                .iter()
                .map(|(time_s, value)| ((time_s + shift_s) * 1_000, *value)),
        );
    }
    tenant.write(&request)?;
    let query = format!("petshop_{metric}{{service={node:?},statistic={agg:?}}}");
    let time = (*timestamp as i64 + shift_s).to_string();
    Diagnosis::ask_or_miss(tenant, &[("query", &query), ("time", &time)])
}

fn try_case(args: &Args, folder: &Path, number: usize, targets: &[String]) -> Result<(Case, Vec<Trial>)> {
    let case: Case = serde_json::from_slice(&std::fs::read(folder.join("target.json"))?)?;
    let fault = Metrics::read(&folder.join("metrics.csv"))?;
    let mut above = folder
        .ancestors()
        .map(|scenario| scenario.join("noissue/metrics.csv"));
    let fault_free = Metrics::read(
        &above
            .find(|path| path.is_file())
            .context("no folder above has noissue/metrics.csv")?,
    )?;
    let spare_rows = fault_free
        .rows
        .len()
        .checked_sub(PAST_ROWS)
        .context("the fault-free samples are too few")?;
    let truth = Truth {
        label: "service",
        culprit: &case.root_cause.node,
        alerting: &case.target.node,
    };
    let pasts = usize::from(args.pasts);
    let mut trials = Vec::new();
    for past in 0..pasts {
        let series = join(&fault_free, spare_rows * (2 * past + 1) / (2 * pasts), &fault);
        let tenant = Tenant::new(&format!("case-{number}-past-{past}"), targets.to_vec());
        let diagnosis = diagnose(&case, &series, &tenant)?;
        if args.verbose {
            diagnosis.show(&format!("{}, past {past}", folder.display()));
        }
        trials.push(Trial {
            ranks: diagnosis.ranks(truth),
            series: series.len(),
            culprit_series: series
                .keys()
                .filter(|[component, ..]| component == truth.culprit)
                .count(),
        });
    }
    Ok((case, trials))
}

pub(super) fn run(args: &Args, directory: &Path) -> Result<()> {
    let mut folders = Vec::new();
    find_cases(&args.folder, &mut folders)?;
    ensure!(
        !folders.is_empty(),
        "no folder below {} has a target.json",
        args.folder.display()
    );
    folders.sort();
    let node = Product::QuorateServer.start(directory)?;
    let mut groups = BTreeMap::<String, Vec<Trial>>::new();
    for (number, folder) in folders.iter().enumerate() {
        let (case, trials) =
            try_case(args, folder, number, &node.targets).with_context(|| folder.display().to_string())?;
        let part = folder
            .parent()
            .and_then(|parent| parent.strip_prefix(&args.folder).ok());
        let name = format!("{}, {}", part.unwrap_or(folder).display(), case.target.metric);
        groups.entry(name).or_default().extend(trials);
    }
    node.stop()?;
    let mut rows = vec![row![
        "among the first three",
        "diagnoses",
        "lines",
        "with similar",
        "services"
    ]];
    for (name, trials) in &groups {
        rows.push(row![
            name,
            trials.len(),
            percent(ranking::share(trials, 3, |ranks| ranks.own)),
            percent(ranking::share(trials, 3, |ranks| ranks.folded)),
            percent(ranking::share(trials, 3, |ranks| ranks.service)),
        ]);
    }
    report::print(&rows);
    ranking::summarize(&groups.into_values().flatten().collect::<Vec<_>>());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_past_ends_one_interval_before_the_fault_and_columns_are_matched_by_name() {
        let rows: String = (0..30).map(|row| format!("{}.0,{row},\n", row * 300)).collect();
        let header = "metric,latency,latency\nstatistic,p50,p50\nunix_timestamp,,\n";
        let fault_free = Metrics::parse(&format!("microservice,a,b\n{header}{rows}")).unwrap();
        let fault = Metrics::parse(&format!("microservice,b,a\n{header}90000.0,7,\n90300.0,8,99\n")).unwrap();
        let series: Vec<Points> = join(&fault_free, 2, &fault).into_values().collect();
        assert_eq!(series[0].len(), PAST_ROWS + 1);
        assert_eq!(
            [82_800, 89_700, 90_300].map(|time_s| series[0][&time_s]),
            [2.0, 25.0, 99.0]
        );
        assert_eq!(series[1], Points::from([(90_000, 7.0), (90_300, 8.0)]));
    }
}
