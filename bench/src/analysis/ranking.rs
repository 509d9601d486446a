//! Measures at which rank a diagnosis lists the culprit, which is the service that caused a fault.

use anyhow::Result;
use serde::Deserialize;

use super::queries::Labels;
use super::report::{self, percent, row};
use crate::tenant::Tenant;

/// The values of N for which the top-N hit rate is computed.
const TOPS: [usize; 3] = [1, 3, 5];
const MIN_IN_FIRST_THREE: f64 = 0.75;
/// The number of result lines that a diagnosis is asked for. It is enough to cover five services.
const LIMIT: &str = "20";

#[derive(Debug, Default, Deserialize)]
pub(super) struct Diagnosis {
    pub(super) changes: Vec<Line>,
    pub(super) compared: usize,
    pub(super) warnings: Vec<String>,
    pub(super) logs: Option<Logs>,
}

#[derive(Debug, Default, Deserialize)]
pub(super) struct Logs {
    pub(super) compared: u64,
    pub(super) patterns: Vec<Pattern>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Pattern {
    pattern: String,
    service: String,
    after: u64,
    #[serde(default)]
    similar: Vec<Pattern>,
}

impl Logs {
    /// Finds the pattern of `service` that contains `words`, and returns two ranks, counted from 1. The first is the
    /// rank of that pattern itself. The second is the rank of the first pattern that either is that pattern or lists it
    /// as similar.
    pub(super) fn ranks(&self, service: &str, words: &str) -> (Option<usize>, Option<usize>) {
        let is_it = |one: &Pattern| one.service == service && one.pattern.contains(words);
        let has_it = |one: &Pattern| is_it(one) || one.similar.iter().any(is_it);
        let own = self.patterns.iter().position(is_it);
        let folded = self.patterns.iter().position(has_it);
        (own.map(|at| at + 1), folded.map(|at| at + 1))
    }

    pub(super) fn show(&self, name: &str, warnings: &[String]) {
        println!("{name}: {warnings:?}");
        for (one, rank) in self.patterns.iter().zip(1..=6) {
            println!("  {rank}. {} × {}: {:?}", one.after, one.service, one.pattern);
            for one in &one.similar {
                println!("       {} × {}: {:?}", one.after, one.service, one.pattern);
            }
        }
    }
}

#[derive(Debug, Deserialize)]
pub(super) struct Line {
    metric: Labels,
    query: String,
    /// The queries of the first few similar series that are folded into this line.
    similar: Vec<String>,
    correlation: f64,
}

/// The service that caused a fault, and the service that showed its symptom.
#[derive(Debug, Clone, Copy)]
pub(super) struct Truth<'t> {
    /// The label that names the service of a series.
    pub(super) label: &'t str,
    pub(super) culprit: &'t str,
    pub(super) alerting: &'t str,
}

/// The culprit's rank, counted from 1, for three ways to read a diagnosis.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Ranks {
    /// The rank of the first line whose main series belongs to the culprit. The benchmark's target applies to this
    /// rank.
    pub(super) own: Option<usize>,
    /// The rank of the first line that has a series of the culprit, either as its main series or as a similar one.
    pub(super) folded: Option<usize>,
    /// The culprit's rank among the distinct services of the lines, not counting the service that alerts. Research
    /// papers count this way.
    pub(super) service: Option<usize>,
}

impl Diagnosis {
    pub(super) fn ask(tenant: &Tenant, subject: &[(&str, &str)]) -> Result<Diagnosis> {
        tenant.get("analysis/diagnose", &[subject, &[("limit", LIMIT)]].concat())
    }

    /// Like `ask`, but if the node explains why it has no diagnosis, prints the reason and returns an empty diagnosis.
    pub(super) fn ask_or_miss(tenant: &Tenant, subject: &[(&str, &str)]) -> Result<Diagnosis> {
        Diagnosis::ask(tenant, subject).or_else(|error| {
            let text = error.to_string();
            if !text.contains(": 400 ") && !text.contains(": 422 ") {
                return Err(error);
            }
            eprintln!("counted as a miss: {text}");
            Ok(Diagnosis::default())
        })
    }

    pub(super) fn ranks(&self, truth: Truth<'_>) -> Ranks {
        let matcher = format!("{}={:?}", truth.label, truth.culprit);
        let is_own = |line: &Line| {
            line.metric
                .get(truth.label)
                .is_some_and(|name| name == truth.culprit)
        };
        let is_folded = |line: &Line| line.similar.iter().any(|query| query.contains(&matcher));
        let mut services = Vec::new();
        for name in self
            .changes
            .iter()
            .filter_map(|line| line.metric.get(truth.label))
        {
            if !services.contains(&name) && (name != truth.alerting || name == truth.culprit) {
                services.push(name);
            }
        }
        let from_one = |index: Option<usize>| index.map(|index| index + 1);
        Ranks {
            own: from_one(self.changes.iter().position(is_own)),
            folded: from_one(
                self.changes
                    .iter()
                    .position(|line| is_own(line) || is_folded(line)),
            ),
            service: from_one(services.iter().position(|name| *name == truth.culprit)),
        }
    }

    /// Prints the first lines and the warnings to standard error.
    pub(super) fn show(&self, title: &str) {
        eprintln!("{title}: {} series compared", self.compared);
        for line in self.changes.iter().take(TOPS[2]) {
            eprintln!("  {:+.2} {}", line.correlation, line.query);
        }
        for warning in &self.warnings {
            eprintln!("  warning: {warning}");
        }
    }
}

pub(super) fn rank_or_none(rank: Option<usize>) -> String {
    rank.map_or("none".to_owned(), |rank| rank.to_string())
}

/// One diagnosis of one fault.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Trial {
    pub(super) ranks: Ranks,
    /// The number of the tenant's series. `culprit_series` is the number of those that belong to the culprit.
    pub(super) series: usize,
    pub(super) culprit_series: usize,
}

impl Trial {
    /// The probability that `top` series, drawn at random, include one of the culprit's.
    fn chance(&self, top: usize) -> f64 {
        let others = self.series - self.culprit_series;
        let misses = (0..top.min(self.series))
            .map(|drawn| others.saturating_sub(drawn) as f64 / (self.series - drawn) as f64);
        1.0 - misses.product::<f64>()
    }
}

/// Returns the share of trials in which the culprit's rank is at most `top`. `rank` selects which of the `Ranks` is
/// used.
pub(super) fn share(trials: &[Trial], top: usize, rank: fn(&Ranks) -> Option<usize>) -> f64 {
    let is_hit = |trial: &&Trial| rank(&trial.ranks).is_some_and(|rank| rank <= top);
    trials.iter().filter(is_hit).count() as f64 / trials.len() as f64
}

/// Prints the hit rates and their target.
pub(super) fn summarize(trials: &[Trial]) {
    let rates = |name: &str, rate: &dyn Fn(usize) -> f64| {
        [row![name], TOPS.map(|top| percent(rate(top))).to_vec()].concat()
    };
    let chance = |top| trials.iter().map(|trial| trial.chance(top)).sum::<f64>() / trials.len() as f64;
    report::print(&[
        row![
            format!("the culprit in {} diagnoses", trials.len()),
            "first",
            "first 3",
            "first 5"
        ],
        rates("lines, by their own series", &|top| {
            share(trials, top, |ranks| ranks.own)
        }),
        rates("lines, with their similar series", &|top| {
            share(trials, top, |ranks| ranks.folded)
        }),
        rates("services other than the alerting one", &|top| {
            share(trials, top, |ranks| ranks.service)
        }),
        rates("series drawn at random", &chance),
    ]);
    let hits = share(trials, 3, |ranks| ranks.own);
    let bar = format!("at least {}", percent(MIN_IN_FIRST_THREE));
    report::print_bars(&[(
        "the culprit among the first three lines",
        percent(hits),
        bar,
        hits >= MIN_IN_FIRST_THREE,
    )]);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_way_of_reading_has_its_own_rank() {
        let line = |job: &str, similar: &str| Line {
            metric: [
                ("job".to_owned(), job.to_owned()),
                ("peer".to_owned(), "db".to_owned()),
            ]
            .into(),
            query: String::new(),
            similar: vec![format!("up{{job={similar:?}}}")],
            correlation: 1.0,
        };
        let changes = vec![
            line("web", "db2"),
            line("api", "web"),
            line("api", "db"),
            line("db", "web"),
        ];
        let diagnosis = Diagnosis {
            changes,
            ..Diagnosis::default()
        };
        let ranks = |culprit| {
            diagnosis.ranks(Truth {
                label: "job",
                culprit,
                alerting: "web",
            })
        };
        assert_eq!(
            ranks("db"),
            Ranks {
                own: Some(4),
                folded: Some(3),
                service: Some(2)
            }
        );
        assert_eq!(ranks("web").service, Some(1));
        assert_eq!(ranks("cache"), Ranks::default());
        let trials = ["db", "web", "api", "cache"].map(|culprit| Trial {
            ranks: ranks(culprit),
            ..Trial::default()
        });
        assert_eq!(
            [1, 3, 4].map(|top| share(&trials, top, |ranks| ranks.own)),
            [0.25, 0.5, 0.75]
        );
    }

    #[test]
    fn chance_draws_without_replacement() {
        let trial = Trial {
            series: 4,
            culprit_series: 1,
            ..Trial::default()
        };
        assert_eq!([1, 2, 5].map(|top| trial.chance(top)), [0.25, 0.5, 1.0]);
        assert_eq!(Trial::default().chance(3), 0.0);
    }
}
