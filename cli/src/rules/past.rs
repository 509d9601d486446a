//! Evaluates a rule's expression at each evaluation time (tick) of a past time range. The range is queried in pieces of
//! bounded size.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use quorate_alerting::rules::{Language, Reading, Rule, RuleGroup, RuleKind};
use quorate_api::histogram_message;
use quorate_client::{Client, ClientError, ErrorCode, QueryOptions, RangeWindow, ReadLevel};
use quorate_query::Features;
use quorate_query::value::VectorSample;
use quorate_ruler_files::{Naming, RuleSet};
use quorate_series::Labels;

use crate::connect::{ConnectArgs, parse_duration};
use crate::print::{self, counted};
use crate::time::{millis, now_ms, parse_time, show_time};

/// The maximum number of samples in a piece, unless the piece has only one tick. A histogram counts once for each
/// bucket.
const MAX_PIECE_SAMPLES: usize = 1_000_000;
/// The maximum number of ticks in a piece.
const MAX_PIECE_TICKS: i64 = 2_000;
/// The factor by which a piece may be longer than the previous one.
const GROWTH: i64 = 8;
/// The maximum number of ticks of a rule: a little more than a year at an interval of 5 s.
const MAX_TICKS: i64 = 10_000_000;
/// A rule is abandoned after this many consecutive failed ticks, because each costs a query.
const MAX_FAILURES_IN_A_ROW: u32 = 1_000;

/// Flags of the commands that run rules over the past.
#[derive(Debug, Args)]
pub(super) struct PastArgs {
    /// Rule files, PrometheusRule manifests, SLOs, directories, or quoted glob patterns.
    #[arg(required = true)]
    files: Vec<PathBuf>,
    /// The start time: RFC 3339, Unix seconds, or relative, such as -7d.
    #[arg(long, value_parser = parse_time, allow_hyphen_values = true, value_name = "TIME")]
    start: i64,
    /// The end time. Default: now.
    #[arg(long, value_parser = parse_time, allow_hyphen_values = true, value_name = "TIME")]
    end: Option<i64>,
    /// Evaluate only the rules with this name. Can be repeated.
    #[arg(long = "rule", value_name = "NAME")]
    rules: Vec<String>,
    /// The evaluation interval of groups that don't set one, like the cluster's alerting.evaluation_interval.
    #[arg(long, value_parser = parse_duration, default_value = "1m", value_name = "DURATION")]
    interval: Duration,
    #[command(flatten)]
    pub(super) connect: ConnectArgs,
}

impl PastArgs {
    /// The groups of the files, with only the wanted rules of this kind.
    pub(super) fn groups(&self, kind: RuleKind) -> anyhow::Result<Vec<RuleGroup>> {
        let reading = Reading {
            features: Features::ALL,
            ignores_unknown_keys: false,
            language: None,
        };
        let set = RuleSet::read(&self.files, &Naming::default(), reading);
        print::warnings(&set.warnings);
        let mut groups = set.into_groups()?;
        let is_wanted = |rule: &Rule| self.rules.is_empty() || self.rules.contains(&rule.name);
        for group in &mut groups {
            group.rules.retain(|rule| rule.kind == kind && is_wanted(rule));
        }
        groups.retain(|group| !group.rules.is_empty());
        if let Some(group) = groups.iter().find(|group| group.language == Language::LogQl) {
            bail!(
                "the group {:?} is in LogQL, and only rules in PromQL can be evaluated over the past; select those with --rule",
                group.name
            );
        }
        let what = match kind {
            RuleKind::Recording => "recording rule",
            RuleKind::Alerting => "alerting rule",
        };
        for name in &self.rules {
            let mut rules = groups.iter().flat_map(|group| &group.rules);
            ensure!(
                rules.any(|rule| rule.name == *name),
                "the files have no {what} named {name}"
            );
        }
        ensure!(!groups.is_empty(), "the files have no {what}");
        Ok(groups)
    }

    /// Returns the ticks of each group. Ticks are multiples of the group's interval, so that a second run uses the same
    /// times.
    pub(super) fn windows(&self, groups: &[RuleGroup]) -> anyhow::Result<Vec<RangeWindow>> {
        let now_ms = now_ms();
        let end_ms = self.end.unwrap_or(now_ms);
        ensure!(end_ms <= now_ms, "--end is in the future");
        ensure!(
            (0..=end_ms).contains(&self.start),
            "--start must be between 1970 and --end"
        );
        let window = |group: &RuleGroup| {
            let step_ms = if group.interval_ms > 0 {
                group.interval_ms
            } else {
                millis(self.interval).max(1)
            };
            let start_ms = self.start.saturating_add((-self.start).rem_euclid(step_ms));
            let name = &group.name;
            ensure!(
                start_ms <= end_ms,
                "group {name} has no tick between --start and --end"
            );
            ensure!(
                (end_ms - start_ms) / step_ms < MAX_TICKS,
                "group {name} has more than {MAX_TICKS} ticks between --start and --end"
            );
            Ok(RangeWindow {
                start_ms,
                end_ms,
                step_ms,
            })
        };
        groups.iter().map(window).collect()
    }
}

/// A tick in Unix milliseconds, and the result of the expression at that time.
pub(super) type Tick = (i64, Vec<VectorSample>);

/// The ticks at which a rule failed. As in the cluster, they produce no samples.
#[derive(Debug, Default)]
pub(super) struct Failures {
    ticks: u64,
    first: Option<(i64, String)>,
}

impl Failures {
    pub(super) fn add(&mut self, time_ms: i64, error: impl ToString) {
        self.ticks += 1;
        self.first.get_or_insert_with(|| (time_ms, error.to_string()));
    }

    /// A summary of the failures, or `None` if there are none.
    pub(super) fn describe(&self) -> Option<String> {
        let (time_ms, error) = self.first.as_ref()?;
        let ticks = counted(self.ticks, "evaluation");
        let time = show_time(*time_ms, true);
        Some(format!("{ticks} failed, first at {time}: {error}"))
    }
}

/// Reads the results of a rule's expression piece by piece. While the results are small, each piece covers more ticks
/// than the last. A piece that is too large or fails is halved.
pub(super) struct Pieces<'a> {
    client: &'a Client,
    rule: &'a Rule,
    /// The ticks that are left.
    left: RangeWindow,
    ticks: i64,
    max_ticks: i64,
    failures_in_a_row: u32,
    warnings: BTreeSet<String>,
    pub(super) failures: Failures,
}

impl<'a> Pieces<'a> {
    pub(super) fn new(client: &'a Client, rule: &'a Rule, window: RangeWindow) -> Pieces<'a> {
        Pieces {
            client,
            rule,
            left: window,
            ticks: 1,
            max_ticks: if quorate_alerting::rules::sees_the_range(&rule.expr) {
                1
            } else {
                MAX_PIECE_TICKS
            },
            failures_in_a_row: 0,
            warnings: BTreeSet::new(),
            failures: Failures::default(),
        }
    }

    /// Returns the next ticks in order, skipping those that fail. Returns `None` after the last one.
    pub(super) async fn next(&mut self) -> anyhow::Result<Option<Vec<Tick>>> {
        while self.left.start_ms <= self.left.end_ms {
            let RangeWindow {
                start_ms,
                end_ms,
                step_ms,
            } = self.left;
            let ticks = self.ticks.min((end_ms - start_ms) / step_ms + 1);
            let end_ms = start_ms + (ticks - 1) * step_ms;
            match self.query(RangeWindow { end_ms, ..self.left }, ticks).await {
                Ok(Some((piece, samples))) => {
                    let fitting = ticks * (MAX_PIECE_SAMPLES / 2) as i64 / samples.max(1) as i64;
                    self.ticks = fitting.min(ticks * GROWTH).clamp(1, self.max_ticks);
                    self.left.start_ms = end_ms.saturating_add(step_ms);
                    self.failures_in_a_row = 0;
                    return Ok(Some(piece));
                }
                Err(error) if !depends_on_the_piece(&error) => {
                    let location = format!("{} at {}", self.rule.name, show_time(start_ms, true));
                    return Err(error).context(location);
                }
                Err(error) if ticks == 1 => {
                    self.failures.add(start_ms, &error);
                    self.left.start_ms = start_ms.saturating_add(step_ms);
                    self.failures_in_a_row += 1;
                    if self.failures_in_a_row == MAX_FAILURES_IN_A_ROW || error.is_retryable() {
                        let name = &self.rule.name;
                        let time = show_time(start_ms, true);
                        return Err(error).with_context(|| format!("gave up on {name} at {time}"));
                    }
                }
                Ok(None) | Err(_) => self.ticks = (ticks / 2).max(1),
            }
        }
        Ok(None)
    }

    /// The ticks of a window and their number of samples, or `None` if there are too many samples.
    async fn query(
        &mut self,
        window: RangeWindow,
        ticks: i64,
    ) -> Result<Option<(Vec<Tick>, usize)>, ClientError> {
        // Read linearizably, because a rule must see the samples that were just written for the rules before it.
        let options = QueryOptions {
            read: ReadLevel::Linearizable,
            ..QueryOptions::default()
        };
        let mut stream = self
            .client
            .range_stream(&self.rule.expr, window, &options)
            .await?;
        let times = (0..ticks).map(|at| window.start_ms + at * window.step_ms);
        let mut piece: Vec<Tick> = times.map(|time_ms| (time_ms, Vec::new())).collect();
        let mut samples = 0;
        while let Some(series) = stream.next().await? {
            let labels = Labels::from_pairs(series.labels.iter()).unwrap_or_default();
            let numbers = series
                .samples()
                .map(|sample| (sample.timestamp_ms, sample.value, None));
            let histograms = series.histograms.iter().map(|sent| {
                let histogram = histogram_message::histogram(sent);
                (sent.timestamp, histogram.sum, Some(Arc::new(histogram)))
            });
            for (timestamp_ms, value, histogram) in numbers.chain(histograms) {
                let buckets = histogram
                    .as_ref()
                    .map(|all| all.positive_buckets.len() + all.negative_buckets.len());
                samples += 1 + buckets.unwrap_or_default();
                if let Ok(at) = piece.binary_search_by_key(&timestamp_ms, |(time_ms, _)| *time_ms) {
                    let labels = labels.clone();
                    piece[at].1.push(VectorSample {
                        labels,
                        timestamp_ms,
                        value,
                        histogram,
                    });
                }
            }
            if samples > MAX_PIECE_SAMPLES && ticks > 1 {
                return Ok(None);
            }
        }
        self.warn(stream.warnings());
        Ok(Some((piece, samples)))
    }

    /// Prints the first few different warnings of the queries.
    fn warn(&mut self, warnings: &[String]) {
        const MAX_WARNINGS: usize = 5;
        for warning in warnings {
            if self.warnings.len() < MAX_WARNINGS && self.warnings.insert(warning.clone()) {
                print::note(format_args!("warning: {}: {warning}", self.rule.name));
            }
        }
    }
}

fn depends_on_the_piece(error: &ClientError) -> bool {
    matches!(error, ClientError::DeadlineExceeded { .. })
        || matches!(
            error.code(),
            Some(ErrorCode::Execution | ErrorCode::QueryLimit | ErrorCode::Timeout)
        )
}
