//! Sends the same random queries over the same random data to a cluster and to a real Prometheus.

pub(crate) mod compare;
mod data;
mod generate;
#[cfg(test)]
mod in_parts;
pub(crate) mod logql;
pub(crate) mod loki_api;
pub(crate) mod tempo_api;
pub mod traceql;

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result};

use crate::measure::now_ms;
use crate::random::Random;
use crate::servers::{Product, Running, ask, until};
use compare::{Answer, difference};
use generate::Generator;

/// How long data may take to become visible.
const VISIBLE: Duration = Duration::from_secs(60);

/// The result of a run.
#[derive(Debug, Default)]
pub struct Report {
    /// The number of queries that were sent.
    pub queries: u64,
    /// The number of queries that Prometheus refused.
    pub refused: u64,
    /// The number of queries that Prometheus answered with an empty result.
    pub empty: u64,
    /// Queries whose results differ.
    pub differences: Vec<Difference>,
}

/// A query that was answered differently.
#[derive(Debug)]
pub struct Difference {
    /// The number of the query within the run.
    pub number: u64,
    /// The parameters of the request.
    pub parameters: Vec<(&'static str, String)>,
    /// What differs.
    pub what: String,
}

impl std::fmt::Display for Difference {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "query {}: {}", self.number, self.what)?;
        let mut parameters = self.parameters.iter();
        parameters.try_for_each(|(name, value)| write!(out, "\n  {name}={value}"))
    }
}

/// Starts both servers below `directory`, and sends them `queries` queries that are generated from `seed`. At the end,
/// `look` is called with the addresses of both servers while they are still running.
pub fn run(seed: u64, queries: u64, directory: &Path, look: impl FnOnce(&str, &str)) -> Result<Report> {
    let now_s = now_ms() / 1_000;
    let length_s = data::SAMPLES as i64 * data::INTERVAL_MS / 1000;
    let start_s = now_s / 60 * 60 - length_s;
    let series = data::generate(seed, start_s * 1000);
    let ours = Product::Quorate.start(directory)?;
    let theirs = Product::Prometheus.start(directory)?;
    for server in [&ours, &theirs] {
        let target = server.targets.first().context("no target")?;
        data::send(&series, target)?;
        until(VISIBLE, || {
            let seen = server.query(
                "count(last_over_time({__name__=~\".+\"}[2h]))",
                (start_s + length_s) * 1000,
            )?;
            anyhow::ensure!(
                seen == [series.len() as f64],
                "{seen:?} of {} series",
                series.len()
            );
            Ok(())
        })?;
    }
    let mut report = Report::default();
    let mut random = Random::new(seed ^ 0xd1ff);
    let mut generator = Generator::new(seed, start_s + 2_407);
    for number in 0..queries {
        let query = generator.query();
        let at_s = start_s + 600 + 15 * random.below(length_s as u64 / 15 - 45) as i64 + 7;
        let parameters = if random.percent(50) {
            vec![("query", query), ("time", at_s.to_string())]
        } else {
            let step_s = *random.pick(&[15, 30, 45, 60]);
            let end_s = at_s + step_s * random.below(40) as i64;
            let start = at_s.to_string();
            let end = end_s.to_string();
            vec![
                ("query", query),
                ("start", start),
                ("end", end),
                ("step", step_s.to_string()),
            ]
        };
        report.ask(number, parameters, &ours, &theirs)?;
    }
    look(&ours.targets[0], &theirs.targets[0]);
    ours.stop()?;
    theirs.stop()?;
    Ok(report)
}

impl Report {
    fn ask(
        &mut self,
        number: u64,
        parameters: Vec<(&'static str, String)>,
        ours: &Running,
        theirs: &Running,
    ) -> Result<()> {
        // The queries go to the nodes of the cluster in turn.
        let node = &ours.targets[number as usize % ours.targets.len()];
        let found = answer(node, &parameters)?;
        let expected = answer(&theirs.targets[0], &parameters)?;
        self.queries += 1;
        match &expected {
            Answer::Refused(..) => self.refused += 1,
            Answer::Values(values) if values.is_empty() => self.empty += 1,
            Answer::Values(_) => {}
        }
        let query = parameters.first().map_or("", |(_, query)| query.as_str());
        let by_rank = query.starts_with("topk") || query.starts_with("bottomk");
        if let Some(what) = difference(&found, &expected, by_rank) {
            self.differences.push(Difference {
                number,
                parameters,
                what,
            });
        }
        Ok(())
    }
}

fn answer(target: &str, parameters: &[(&str, String)]) -> Result<Answer> {
    let path = match parameters.len() {
        2 => "query",
        _ => "query_range",
    };
    let parameters: Vec<(&str, &str)> = parameters.iter().map(|(n, v)| (*n, v.as_str())).collect();
    Answer::parse(&ask(target, path, &parameters)?)
}
