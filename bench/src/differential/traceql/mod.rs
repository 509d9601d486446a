//! Sends the same random TraceQL queries over the same random traces to a node and to a real Tempo.

mod data;
mod generate;
mod known;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result};
use quorate_ingest::spans::encode_protobuf;

use super::Difference;
use super::compare::{Answer, difference};
use super::tempo_api::{Request, Route, TempoApi};
use crate::batches::{self, Batch};
use crate::measure::now_ms;
use crate::servers::Product;
use generate::{Generator, Query};
use known::{KNOWN, Known, Remedy};

/// The age of the generated spans. They are this old so that Tempo answers from its blocks alone, which it does if the
/// queried range ended at least 15 minutes ago. Tempo writes new spans to a block within a minute.
const AGE_S: u64 = 3_600;
const COMPARE: &str = "compare(";
const VISIBLE: Duration = Duration::from_secs(300);

/// The result of the searches, or of the metrics queries.
#[derive(Debug, Default)]
pub struct Report {
    /// Queries with equal answers.
    pub equal: Count,
    /// Queries whose answers are equal after the causes of known differences are removed.
    pub excused: Count,
    /// The excused queries, keyed by cause. A query may count under several causes.
    pub causes: BTreeMap<&'static str, Count>,
    /// All other queries, including those that both servers have refused.
    pub differences: Vec<Difference>,
}

/// A number of queries.
#[derive(Debug, Default, Clone, Copy)]
pub struct Count {
    /// The total.
    pub queries: u64,
    /// The number of those queries whose answer has a span, or a sample other than 0.
    pub non_empty: u64,
}

impl Count {
    fn add(&mut self, answer: &Answer) {
        self.queries += 1;
        self.non_empty += u64::from(!answer.is_empty());
    }
}

/// Starts both servers below `directory`, and sends them random queries from `seed`. `counts` has the number of
/// searches and the number of metrics queries. At the end, `look` gets the reports and both URLs while the servers
/// still run.
pub fn run(
    (seed, counts): (u64, [u64; 2]),
    (tempo, directory): (&Path, &Path),
    look: impl FnOnce(&[Report; 2], &str, &str),
) -> Result<[Report; 2]> {
    // The start is aligned with this period, which is a multiple of every step. So a seed gives the same results
    // whenever it is run.
    const PERIOD_S: u64 = 2_100;
    let start_s = (now_ms().cast_unsigned() / 1_000 - AGE_S) / PERIOD_S * PERIOD_S;
    let spans = data::generate(seed, start_s);
    let start = |product: Product, program: &Path| {
        let running = product.start_program(program, directory, |_| {})?;
        batches::send_all(&[Batch::plain(encode_protobuf(&spans))], &running.span_urls[..1])?;
        anyhow::Ok((TempoApi::new(product, &running), running))
    };
    let (theirs, _tempo) = start(Product::Tempo, tempo)?;
    let (ours, node) = start(Product::QuorateAlone, &Product::QuorateAlone.program()?)?;
    let all = Request {
        route: Route::Instant,
        start_s: start_s - 1,
        end_s: start_s + 3 * data::LENGTH_S,
    };
    for api in [&ours, &theirs] {
        api.await_spans(all, spans.len() as u64, VISIBLE)?;
    }
    let mut reports = [Report::default(), Report::default()];
    for ((report, count), next) in reports
        .iter_mut()
        .zip(counts)
        .zip([Generator::search, Generator::metrics])
    {
        let mut generator = Generator::new(seed, start_s);
        for number in 0..count {
            let (query, request) = next(&mut generator);
            let ask = |side: usize, query: &Query, is_earlier: bool| {
                let start_s = if is_earlier { all.start_s } else { request.start_s };
                [&ours, &theirs][side].ask(&query.to_string(), Request { start_s, ..request })
            };
            let outcome = report.compare(&query, &ask);
            if let Some(what) = outcome.with_context(|| query.to_string())? {
                let parameters = vec![("q", query.to_string()), ("request", format!("{request:?}"))];
                report.differences.push(Difference {
                    number,
                    parameters,
                    what,
                });
            }
        }
    }
    look(&reports, &ours.url, &theirs.url);
    node.stop()?;
    Ok(reports)
}

/// Sends a query to the server with the given index. The flag selects a range that begins before the first span,
/// instead of the query's own range.
type Ask<'a> = &'a dyn Fn(usize, &Query, bool) -> Result<Answer>;

const OURS: usize = 0;
const THEIRS: usize = 1;

/// Returns how the answers differ. A refusal is a difference even if both servers refuse, because all generated queries
/// are valid.
fn mismatch(ours: &Answer, theirs: &Answer) -> Option<String> {
    match ours {
        Answer::Refused(status, text) => Some(format!("refused: {status}: {text}")),
        Answer::Values(_) => difference(ours, theirs, false),
    }
}

impl Report {
    /// Compares the answers to a query. Counts the query if the answers are equal or their difference is known, and
    /// otherwise returns the difference.
    fn compare(&mut self, query: &Query, ask: Ask<'_>) -> Result<Option<String>> {
        let mut answers = BTreeMap::new();
        let mut ask = |side: usize, query: &Query, is_earlier: bool| {
            anyhow::Ok(match answers.entry((side, query.to_string(), is_earlier)) {
                Entry::Occupied(entry) => Answer::clone(entry.get()),
                Entry::Vacant(entry) => entry.insert(ask(side, query, is_earlier)?).clone(),
            })
        };
        let found = ask(OURS, query, false)?;
        let Some(what) = mismatch(&found, &ask(THEIRS, query, false)?) else {
            self.equal.add(&found);
            return Ok(None);
        };
        let mut last = String::new();
        for causes in choices(query) {
            let Some(queries) = rewritten(query, &causes) else {
                continue;
            };
            let is_earlier = causes.iter().any(|cause| matches!(cause.1, Remedy::Earlier));
            if is_earlier && !has_zeros(&ask(THEIRS, &queries[THEIRS], false)?) {
                continue;
            }
            let part = |answer| compared_part(answer, &queries[THEIRS], &causes);
            let found = part(ask(OURS, &queries[OURS], is_earlier)?);
            if let Some(rest) = mismatch(&found, &part(ask(THEIRS, &queries[THEIRS], is_earlier)?)) {
                last = format!("\n  and for {}: {rest}", queries[THEIRS]);
                continue;
            }
            self.excused.add(&found);
            for name in BTreeSet::from_iter(causes.iter().map(|cause| cause.0)) {
                self.causes.entry(name).or_default().add(&found);
            }
            return Ok(None);
        }
        Ok(Some(what + &last))
    }
}

/// Returns the sets of causes that may affect a query. The smallest sets come first, so that the query is counted only
/// under the causes that it needs.
fn choices(query: &Query) -> Vec<Vec<&'static Known>> {
    let widened = known::reading_all_values(query);
    let may_apply = |cause: &&Known| match cause.1 {
        Remedy::Without(_) => query.to_string().contains(COMPARE),
        _ => [query, &widened]
            .iter()
            .any(|query| rewritten(query, &[cause]).is_some()),
    };
    let mut choices = vec![Vec::new()];
    for cause in KNOWN.iter().filter(may_apply) {
        let with = Vec::from_iter(choices.iter().map(|others| [&others[..], &[cause]].concat()));
        choices.extend(with);
    }
    choices.sort_by_key(Vec::len);
    choices.split_off(1)
}

fn has_zeros(answer: &Answer) -> bool {
    matches!(answer, Answer::Values(all) if all.values().any(|samples| samples.values().all(|value| *value == 0.0)))
}

/// Returns the rewritten queries for Quorate and for Tempo, or `None` if one of the causes can't affect the query.
fn rewritten(query: &Query, causes: &[&Known]) -> Option<[Query; 2]> {
    let mut ours = query.clone();
    let mut theirs = query.clone();
    for (name, remedy) in causes {
        if *name == known::ITEMS && known::is_plain(&theirs) {
            return None;
        }
        if let Remedy::Equivalent(rewrite) | Remedy::Narrower(rewrite) = remedy {
            theirs = Some(rewrite(&theirs)).filter(|changed| changed.to_string() != theirs.to_string())?;
        }
        if let Remedy::Narrower(rewrite) = remedy {
            ours = rewrite(&ours);
        }
    }
    Some([ours, theirs])
}

/// Returns the answer without the series of `compare()` that the causes affect.
fn compared_part(mut answer: Answer, query: &Query, causes: &[&Known]) -> Answer {
    let text = query.to_string();
    if let (Answer::Values(all), Some((before, _))) = (&mut answer, text.split_once(COMPARE)) {
        all.retain(|series, _| {
            // The attribute is the label after `__meta_type`.
            let key = series.split([',', '=']).nth(2).unwrap_or_default();
            !causes
                .iter()
                .any(|cause| matches!(cause.1, Remedy::Without(hides) if hides(before, key, series)))
        });
    }
    answer
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the causes that excuse a difference in the filter `condition`. The fake Tempo agrees with Quorate only
    /// on queries that contain `part`.
    fn causes(condition: &str, part: &str) -> Option<Vec<&'static str>> {
        let answer = |value| Ok(Answer::Values([("a".to_owned(), [(0, value)].into())].into()));
        let ask = |side, query: &Query, _| {
            let agrees = side == OURS || query.to_string().contains(part);
            answer(if agrees { 1.0 } else { 2.0 })
        };
        let mut report = Report::default();
        let unknown = report.compare(&Query::Filter(condition.to_owned()), &ask);
        unknown
            .unwrap()
            .is_none()
            .then(|| report.causes.into_keys().collect())
    }

    #[test]
    fn a_difference_is_known_only_if_it_goes_away_with_its_cause() {
        assert_eq!(causes(".a ^ 3 > 1", ".a"), Some(Vec::new()));
        assert_eq!(causes(".a ^ 3 > 1", ".a * .a * .a > 1"), Some(vec![KNOWN[0].0]));
        assert_eq!(causes(".a ^ 3 > 1", "never"), None);
        assert_eq!(
            causes("span:childCount > 1", "span.rooted").map(|names| names.len()),
            Some(1)
        );
        assert_eq!(causes(".a > 1", "span.rooted"), None);
    }
}
