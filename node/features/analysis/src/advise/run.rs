//! The state of one request for advice: helpers for its queries, and the report so far. The request's *history* is the
//! period before now that the advice examines.

use std::collections::BTreeSet;
use std::time::Instant;

use futures_util::TryStreamExt as _;
use quorate_analysis_api::advise::{Advice, AdviseParams, Kind, Report};
use quorate_api::{
    ApiError, Caller, InstantParams, MetaParams, QueryResponse, RawParams, RawScope, RawSeries, ReadLevel,
    ReadOptions,
};
use quorate_context::Context;
use quorate_proto::{DEFAULT_TENANT, ErrorCode};
use quorate_query::parse::{format_duration, quote};
use quorate_query::{Value, parse_selector};
use quorate_read::Read;
use quorate_runtime::off_worker;
use quorate_series::{Labels, STALE_NAN_BITS, show_time_ms};

pub(super) const NAME: &str = "__name__";
pub(super) const HOUR_MS: i64 = 60 * 60 * 1_000;
pub(super) const DAY_MS: i64 = 24 * HOUR_MS;
/// The maximum number of selectors in one read. It is needed because the regular expressions of a request share one
/// limit.
const SELECTORS_PER_READ: usize = 20;
/// The maximum number of series that are processed on the async worker. Processing more takes milliseconds, so that
/// work moves off the worker.
const QUICK_SERIES: usize = 500;
/// The maximum number of names that a warning lists.
const MAX_LISTED: usize = 5;

/// The options of every read. Advice must not be based on stale or partial data.
pub(super) const COMPLETE: ReadOptions = ReadOptions {
    level: Some(ReadLevel::Linearizable),
    max_staleness_ms: None,
    partial_response: false,
    no_push_down: false,
    no_cache: true,
};

pub(super) struct AdviceRun<'a> {
    pub context: &'a Context,
    pub caller: Caller,
    pub params: AdviseParams,
    pub now_ms: i64,
    pub report: Report,
    /// The metrics that already have a line of advice. They get no second line, because two snippets for one metric
    /// would contradict each other.
    pub advised: BTreeSet<String>,
    /// The first error with which a part of the report failed for lack of time, a quorum or a leader.
    pub unanswered: Option<ApiError>,
}

impl<'a> AdviceRun<'a> {
    pub(super) fn new(context: &'a Context, caller: Caller, params: AdviseParams) -> AdviceRun<'a> {
        AdviceRun {
            context,
            caller,
            params,
            now_ms: context.clock.now_ms(),
            report: Report::default(),
            advised: BTreeSet::new(),
            unanswered: None,
        }
    }

    pub(super) fn add(&mut self, advice: Advice) {
        self.report.advice.push(advice);
    }

    pub(super) fn is_full(&self, kind: Kind) -> bool {
        let of_kind = self.report.advice.iter().filter(|line| line.kind == kind);
        of_kind.count() >= self.params.limit
    }

    pub(super) fn warn(&mut self, warning: String) {
        self.report.warnings.push(warning);
    }

    /// Adds a warning that lists `names`, unless the list is empty.
    pub(super) fn warn_of(&mut self, what: &str, names: &[String]) {
        if !names.is_empty() {
            self.warn(format!("{what}: {}.", listed(names)));
        }
    }

    /// Ends a part of the report. If the part failed, its error becomes a warning and doesn't affect the other parts.
    pub(super) fn finish(&mut self, what: &str, checked: Result<(), ApiError>) {
        if let Err(error) = checked {
            self.warn(format!("{what} can't be judged: {}.", error.message));
            if matches!(
                error.code,
                ErrorCode::Timeout | ErrorCode::NoQuorum | ErrorCode::NoLeader
            ) {
                self.unanswered.get_or_insert(error);
            }
        }
    }

    /// Formats the `history` of the request, as in `1w`.
    pub(super) fn history(&self) -> String {
        format_duration(self.params.history_ms)
    }

    /// Returns the time at which the requested history begins.
    pub(super) fn history_start_ms(&self) -> i64 {
        self.now_ms - self.params.history_ms
    }

    /// Returns a `quorate` command line for this tenant. `words` must already be quoted for the shell.
    pub(super) fn command(&self, words: &str) -> String {
        match &*self.caller.tenant {
            DEFAULT_TENANT => format!("quorate {words}"),
            tenant => format!("quorate {words} --tenant={}", shell_word(tenant)),
        }
    }

    /// The command line that runs a query.
    pub(super) fn query_command(&self, query: &str) -> String {
        // A leading minus would be taken for a flag.
        if query.starts_with('-') {
            self.command(&format!("query {}", shell_word(&format!("({query})"))))
        } else {
            self.command(&format!("query {}", shell_word(query)))
        }
    }

    fn since(&self, matches: Vec<String>, start_ms: i64) -> MetaParams {
        MetaParams {
            matches,
            start_ms,
            end_ms: self.now_ms,
            max_results: None,
            read: COMPLETE,
        }
    }

    /// Fails unless all of the tenant's shards can be read.
    pub(super) async fn check_readable(&self) -> Result<(), ApiError> {
        let few = vec![selector(&[(NAME, "up")])];
        self.values(NAME, few, self.now_ms - HOUR_MS).await.map(drop)
    }

    /// Returns the time halfway to the deadline. A part of the report that looks at many metrics must end by then, so
    /// that the later parts have time too.
    pub(super) fn half_time(&self) -> Instant {
        let now = Instant::now();
        now + self.caller.deadline.saturating_duration_since(now) / 2
    }

    /// How far a query looks back for the latest sample of a series.
    pub(super) fn lookback_ms(&self) -> i64 {
        i64::try_from(self.context.config.read.lookback.as_millis()).unwrap_or(i64::MAX)
    }

    /// The series of the whole cluster that a selector matches.
    pub(super) async fn series(
        &self,
        selector: &str,
        start_ms: i64,
    ) -> Result<QueryResponse<Vec<Labels>>, ApiError> {
        let params = self.since(vec![selector.to_owned()], start_ms);
        self.context.query.series(self.caller.clone(), params).await
    }

    /// Visits the series that an instant query of `selector` would find now, with their samples within the lookback.
    /// These are the series that still receive samples. They are read shard by shard, and are neither sorted nor kept.
    pub(super) async fn each_current(
        &self,
        selector: &str,
        mut visit: impl FnMut(&RawSeries) -> Result<(), ApiError>,
    ) -> Result<(), ApiError> {
        let matchers = off_worker(selector.contains('~'), || parse_selector(selector));
        let params = RawParams {
            matchers: vec![matchers.map_err(|error| ApiError::new(ErrorCode::Internal, error.to_string()))?],
            start_ms: self.now_ms.saturating_sub(self.lookback_ms()),
            end_ms: self.now_ms,
            scope: RawScope::All,
            read: COMPLETE,
        };
        let is_current = |series: &&RawSeries| {
            series
                .samples
                .values
                .last()
                .is_some_and(|value| value.to_bits() != STALE_NAN_BITS)
        };
        let mut parts = self.context.query.raw_stream(self.caller.clone(), params);
        while let Some(part) = parts.try_next().await? {
            let mut current = part.series.iter().filter(is_current);
            off_worker(part.series.len() > QUICK_SERIES, || {
                current.try_for_each(&mut visit)
            })?;
        }
        Ok(())
    }

    /// Returns the values of a label in the series that any selector matches. The result may include values of slightly
    /// older series.
    pub(super) async fn values(
        &self,
        label: &str,
        selectors: Vec<String>,
        start_ms: i64,
    ) -> Result<BTreeSet<String>, ApiError> {
        let caller = self.caller.clone();
        let params = self.since(selectors, start_ms);
        let found = self.context.query.label_values(caller, label.to_owned(), params);
        Ok(found.await?.value.into_iter().collect())
    }

    /// Returns the metrics that `reads` name, and the metrics of the series that their selectors match in the last day.
    pub(super) async fn metrics_of(&self, reads: Vec<Read>) -> Result<BTreeSet<String>, ApiError> {
        let mut metrics = BTreeSet::new();
        let mut selectors = BTreeSet::new();
        for read in reads {
            match read {
                Read::Metric(name) => _ = metrics.insert(name),
                Read::Selector(text) => _ = selectors.insert(text),
                Read::Everything | Read::Unknown => {}
            }
        }
        for some in Vec::from_iter(selectors).chunks(SELECTORS_PER_READ) {
            metrics.extend(self.values(NAME, some.to_vec(), self.now_ms - DAY_MS).await?);
        }
        Ok(metrics)
    }

    /// How many series a selector matches now, and the shards that it reads.
    pub(super) async fn count(&self, selector: &str) -> Result<(usize, BTreeSet<u32>), ApiError> {
        let found = self.instant(format!("count({selector})"), self.now_ms).await?;
        let count = match &found.value {
            Value::Vector(samples) => samples.first().map_or(0, |sample| sample.value as usize),
            _ => 0,
        };
        Ok((count, found.report.shards.iter().map(|read| read.shard).collect()))
    }

    /// Whether a metric had samples in the hour before the history began. `one` is any one series of the metric, if
    /// known. That series is checked first, because it is the cheapest to read.
    pub(super) async fn is_old(&self, metric: &str, one: Option<&Labels>) -> Result<bool, ApiError> {
        let of_one = one.map(|labels| {
            let matchers = labels
                .iter()
                .map(|(name, value)| format!("{}={}", quoted(name), quoted(value)));
            format!(
                "count(last_over_time({{{}}}[1h]))",
                Vec::from_iter(matchers).join(",")
            )
        });
        // The cheaper queries come first, and usually settle the question. The last one reads an hour of all the
        // metric's series.
        let all = selector(&[(NAME, metric)]);
        for query in of_one.into_iter().chain([
            format!("count({all})"),
            format!("count(last_over_time({all}[1h]))"),
        ]) {
            let found = self.instant(query, self.history_start_ms()).await?;
            if matches!(found.value, Value::Vector(samples) if !samples.is_empty()) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the metrics that may have had samples in the hour before the history began. Only the index is read.
    pub(super) async fn old_metrics(&self) -> Result<BTreeSet<String>, ApiError> {
        self.metrics_between(self.history_start_ms() - HOUR_MS, self.history_start_ms())
            .await
    }

    /// The metrics that may have had samples between two times.
    pub(super) async fn metrics_between(
        &self,
        start_ms: i64,
        end_ms: i64,
    ) -> Result<BTreeSet<String>, ApiError> {
        let params = MetaParams {
            end_ms,
            ..self.since(Vec::new(), start_ms)
        };
        let found = self
            .context
            .query
            .label_values(self.caller.clone(), NAME.to_owned(), params);
        Ok(found.await?.value.into_iter().collect())
    }

    async fn instant(&self, query: String, time_ms: i64) -> Result<QueryResponse<Value>, ApiError> {
        let params = InstantParams {
            query,
            time_ms,
            lookback_ms: None,
            read: COMPLETE,
        };
        self.context.query.instant(self.caller.clone(), params).await
    }
}

/// The times at which a target is scraped, or a rule group writes its results.
#[derive(Debug, Clone, Copy)]
pub(super) struct Cycle {
    pub interval_ms: i64,
    pub phase_ms: i64,
}

impl Cycle {
    /// Creates a cycle from its interval and any one of its times, `time_ms`.
    pub(super) fn new(interval_ms: i64, time_ms: i64) -> Cycle {
        let interval_ms = interval_ms.max(1);
        Cycle {
            interval_ms,
            phase_ms: time_ms.rem_euclid(interval_ms),
        }
    }

    pub(super) fn has(self, time_ms: i64) -> bool {
        time_ms.rem_euclid(self.interval_ms) == self.phase_ms
    }
}

/// Joins the first `MAX_LISTED` names, and appends how many others there are.
pub(super) fn listed(names: &[String]) -> String {
    let mut list = names[..names.len().min(MAX_LISTED)].join(", ");
    if names.len() > MAX_LISTED {
        list += &format!(" and {} more", names.len() - MAX_LISTED);
    }
    list
}

/// Quotes a text as a PromQL string.
pub(super) fn quoted(text: &str) -> String {
    quote(text.as_bytes())
}

/// The selector of the series that have these labels.
pub(super) fn selector(labels: &[(&str, &str)]) -> String {
    let matchers = labels
        .iter()
        .map(|(name, value)| format!("{name}={}", quoted(value)));
    format!("{{{}}}", Vec::from_iter(matchers).join(","))
}

/// The selector of one or more metrics.
pub(super) fn metrics_selector(names: &[String]) -> String {
    if let [name] = names {
        return selector(&[(NAME, name)]);
    }
    let patterns: Vec<String> = names.iter().map(|name| regex_syntax::escape(name)).collect();
    format!("{{{NAME}=~{}}}", quoted(&patterns.join("|")))
}

/// Formats a time for the evidence, with a precision of one second.
pub(super) fn show_second(time_ms: i64) -> String {
    show_time_ms(time_ms - time_ms.rem_euclid(1_000))
}

fn shell_word(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_stay_text_in_selectors() {
        let odd = "a.\"}\n|b".to_owned();
        for names in [vec![odd.clone()], vec![odd.clone(), "c".to_owned()]] {
            let matchers = parse_selector(&metrics_selector(&names)).unwrap();
            assert!(matchers.len() == 1 && matchers[0].matches(&odd));
            assert!(!matchers[0].matches("b") && !matchers[0].matches(&odd.replace('.', "x")));
        }
    }

    #[test]
    fn a_shell_reads_a_word_as_it_was() {
        let text = "a'b \"$HOME\" `id`\n\\";
        let script = format!("printf %s {}", shell_word(text));
        let output = std::process::Command::new("sh").args(["-c", &script]).output();
        assert_eq!(output.unwrap().stdout, text.as_bytes());
    }
}
