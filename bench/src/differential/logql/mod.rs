//! Sends the same LogQL queries over the same random lines to a node and to a real Loki.

mod data;
mod generate;
mod known;
mod stages;

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use serde_json::Value;

use super::compare::{Answer, difference};
use super::loki_api::{LokiApi, Request};
use crate::batches;
use crate::measure::now_ms;
use data::{Data, LENGTH_S};
use generate::{ALL_LINES, Generator, Query};
use known::{KNOWN, Known};

const VISIBLE: Duration = Duration::from_secs(30);
const DAY_S: u64 = 86_400;

/// The result of some requests.
#[derive(Debug, Default)]
pub(crate) struct Report {
    /// The number of requests with each outcome, not counting requests whose answers differ.
    pub(crate) outcomes: BTreeMap<String, u64>,
    /// The requests whose answers differ, each with a description of the difference. The key is the kind of the
    /// difference.
    pub(crate) differences: BTreeMap<String, Vec<(Request, String)>>,
}

enum Outcome {
    /// The answers are equal, or differ for a known cause. The string is the name under which the outcome is counted.
    Known(String),
    /// The answers differ. The fields are the kind of the difference and its full description.
    Different(&'static str, String),
}

/// Two servers that have the same lines.
pub(crate) struct Comparison<'a> {
    /// Quorate and Loki.
    apis: [&'a LokiApi; 2],
    seed: u64,
    start_s: u64,
}

impl<'a> Comparison<'a> {
    /// Sends the lines that `seed` generates to each server that doesn't have them yet. A seed gives the same
    /// timestamps throughout a day.
    pub(crate) fn load(apis: [&'a LokiApi; 2], seed: u64) -> Result<Comparison<'a>> {
        let start_s = (now_ms().cast_unsigned() / 1_000 - 2 * LENGTH_S) / DAY_S * DAY_S;
        let all =
            Request::range(r#"{service_name=~".+"}"#, start_s, start_s + LENGTH_S).with("limit", ALL_LINES);
        for api in apis {
            let count = || match api.ask(&all)?.answer(&all, &|_| {})? {
                Answer::Values(lines) => Ok(lines.values().flat_map(BTreeMap::values).sum::<f64>() as u64),
                Answer::Refused(_, text) => bail!("{} refuses {all}: {text}", api.url),
            };
            if count()? == 0 {
                for (path, batch) in Data::generate(seed, start_s).requests() {
                    batches::send_all(&[batch], &[format!("{}{path}", api.url)])?;
                }
            }
            quorate_test_support::wait::until_every(Duration::from_secs(1), "the lines", VISIBLE, || {
                let found = count()?;
                ensure!(
                    found == LENGTH_S,
                    "{} has {found} lines instead of {LENGTH_S}",
                    api.url
                );
                Ok(())
            })?;
        }
        Ok(Comparison { apis, seed, start_s })
    }

    /// Sends `count` random queries. If the answers to a query differ, the query is simplified for as long as they keep
    /// differing in the same way. The difference is then classified by the features that the simplified query uses.
    pub(crate) fn generated(&self, count: u64) -> Result<Report> {
        let mut generator = Generator::new(self.seed, self.start_s);
        let mut report = Report::default();
        for _ in 0..count {
            let (mut query, mut request) = generator.next();
            let mut ask = |query: &Query| {
                request.parameters[0].1 = query.to_string();
                self.compare(&request, false)
            };
            let mut outcome = ask(&query)?;
            while let Outcome::Different(how, _) = outcome {
                let mut tries = query
                    .simpler()
                    .into_iter()
                    .map(|simpler| Ok((ask(&simpler)?, simpler)));
                let same = tries.find(|tried: &Result<_>| match tried {
                    Ok((Outcome::Different(other, _), _)) => *other == how,
                    other => other.is_err(),
                });
                let Some(same) = same else { break };
                (outcome, query) = same?;
            }
            request.parameters[0].1 = query.to_string();
            if let (Outcome::Different(..), Some(cause)) = (&outcome, known::cause(&query.names())) {
                outcome = Outcome::Known(format!("different because of {cause}"));
            }
            report.add(&query.names().join(", "), request, outcome);
        }
        Ok(report)
    }

    /// Asks for the names and values of labels, and for streams.
    pub(crate) fn labels(&self) -> Result<Report> {
        let mut report = Report::default();
        let names = [
            "app",
            "env",
            "team",
            "service_name",
            "k8s_pod_name",
            "trace_id",
            "absent",
        ];
        let routes = names.map(|name| format!("label/{name}/values"));
        let selectors = stages::SELECTORS.map(|(matchers, _)| Some(format!("{{{matchers}}}")));
        for route in routes.iter().map(String::as_str).chain(["labels", "series"]) {
            for selector in selectors.iter().chain([&None]) {
                let mut request = Request::new(route)
                    .with("start", self.start_s)
                    .with("end", self.start_s + LENGTH_S);
                if let Some(selector) = selector {
                    request = request.with(if route == "series" { "match[]" } else { "query" }, selector);
                }
                let outcome = self.compare(&request, false)?;
                report.add(route, request, outcome);
            }
        }
        Ok(report)
    }

    /// Sends each query once, over all lines. Ties can't be avoided here, so for `topk` and `bottomk` only the values
    /// are compared.
    pub(crate) fn given(&self, queries: &[&str]) -> Result<Report> {
        let mut report = Report::default();
        for query in queries {
            let request = Request::range(query, self.start_s, self.start_s + LENGTH_S);
            let request = request.with("step", 120).with("limit", ALL_LINES);
            let outcome = self.compare(
                &request,
                query.starts_with("topk") || query.starts_with("bottomk"),
            )?;
            report.add(query, request, outcome);
        }
        Ok(report)
    }

    fn compare(&self, request: &Request, values_only: bool) -> Result<Outcome> {
        let [ours, theirs] = [self.apis[0].ask(request)?, self.apis[1].ask(request)?];
        let answers = |causes: &[Known]| {
            let change = |json: &mut Value| causes.iter().for_each(|(_, remove)| remove(json));
            anyhow::Ok((ours.answer(request, &change)?, theirs.answer(request, &change)?))
        };
        // Compare repeatedly, and remove the effect of one more known cause in each round.
        let mut causes = &KNOWN[..0];
        loop {
            let (ours, theirs) = answers(causes)?;
            return Ok(match (difference(&ours, &theirs, values_only), &ours, &theirs) {
                (None, ..) => Outcome::Known(match (causes.last(), &ours) {
                    (Some((cause, _)), _) => format!("equal but for {cause}"),
                    (None, Answer::Refused(..)) => "refused by both".to_owned(),
                    _ if ours.is_empty() => "equal, and empty or 0".to_owned(),
                    _ => "equal".to_owned(),
                }),
                (Some(what), Answer::Refused(..), _) => Outcome::Different("refused", what),
                (Some(what), _, Answer::Refused(..))
                    if ours.is_empty() && what.contains("duplicate series on the right") =>
                {
                    Outcome::Known("empty, where Loki refuses duplicates that match nothing".to_owned())
                }
                (Some(what), _, Answer::Refused(..)) => Outcome::Different("not refused", what),
                _ if causes.len() < KNOWN.len() => {
                    causes = &KNOWN[..=causes.len()];
                    continue;
                }
                (Some(what), ..) => {
                    Outcome::Different("another result", what + &first_surplus(&ours, &theirs))
                }
            });
        }
    }
}

/// Describes a line or series that only Quorate returned. This helps to explain why a line or series of Loki's answer
/// is missing from Quorate's. A line or series with the same timestamp as the missing one is preferred.
fn first_surplus(ours: &Answer, theirs: &Answer) -> String {
    let (Answer::Values(ours), Answer::Values(theirs)) = (ours, theirs) else {
        return String::new();
    };
    let Some((_, missing)) = theirs.iter().find(|(name, _)| !ours.contains_key(*name)) else {
        return String::new();
    };
    let surplus = ours.iter().filter(|(name, _)| !theirs.contains_key(*name));
    let nearest = surplus.min_by_key(|(_, values)| !values.keys().any(|time| missing.contains_key(time)));
    nearest.map_or_else(String::new, |(name, _)| format!("\n  {name} is there instead"))
}

impl Report {
    fn add(&mut self, kind: &str, request: Request, outcome: Outcome) {
        match outcome {
            Outcome::Known(name) => *self.outcomes.entry(name).or_default() += 1,
            Outcome::Different(how, what) => {
                self.differences
                    .entry(format!("{how}: {kind}"))
                    .or_default()
                    .push((request, what));
            }
        }
    }
}
