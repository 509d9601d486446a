//! Streams the tenant's series through the scorer. One thread reads while other threads compare, and only the best
//! candidates are kept.

use std::sync::Arc;

use futures_util::stream::FuturesUnordered;
use futures_util::{StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;
use quorate_analysis_api::diagnose::{Change, Doubt};
use quorate_api::{ApiError, MetadataParams, RawScope, RawSeries};
use quorate_proto::ErrorCode;
use quorate_series::{Labels, MatchOp, Matcher, MetricType, show_time_ms};

use super::doubt;
use super::histograms::{Families, MAX_FAMILY_BYTES};
use super::incident::MIN_HISTORY;
use super::meaning::NAME;
use super::measure::Measurer;
use super::rank::Ranking;
use super::request::{Request, blocking};
use super::score::{Candidate, Scorer};
use super::signal::{Measure, Signal, matcher};
use super::turnover::{Note, Turnover};
use super::unusable::{self, Unusable};

/// The labels that decide how closely a series is related to the subject, the most significant first.
const NEAR: [&str; 5] = ["instance", "pod", "service", "job", "namespace"];
/// How many histograms a thread takes at a time. A canceled diagnosis stops at the end of such a batch.
const FAMILIES_PER_TASK: usize = 256;
/// The beginning or end of a series doesn't count as a change if it is this close to the beginning or end of all
/// scanned data.
const EDGE_MS: i64 = 30_000;
/// The sample limit of a scan, as a multiple of the limit of a query. A scan may read more because it holds only a few
/// samples at a time.
const SAMPLES_FACTOR: u64 = 4;

/// The bounds of a scan.
#[derive(Debug, Clone, Copy)]
pub(super) struct ScanLimits {
    pub(super) max_series: usize,
    /// The value of `read.max_samples`. The scan has to enforce it, because a stream of series doesn't.
    pub(super) max_samples: u64,
    pub(super) threads: usize,
}

/// Which series are compared, and how many changes are wanted.
pub(super) struct Selection {
    /// A series is compared if it passes all matchers of any set.
    pub(super) sets: Vec<Vec<Matcher>>,
    /// Series that share `NEAR` labels with this label set are compared first.
    pub(super) near: Labels,
    pub(super) limit: usize,
}

/// The result of a scan.
pub(super) struct Scanned {
    pub(super) subject: Option<Change>,
    pub(super) changes: Vec<Change>,
    pub(super) compared: usize,
    pub(super) doubts: Vec<Doubt>,
}

/// What the threads of a scan share.
struct Comparison {
    measurer: Measurer,
    scorer: Scorer,
    families: Mutex<Families>,
    ranking: Mutex<Ranking>,
    turnover: Mutex<Turnover>,
    unusable: Mutex<Unusable>,
}

/// What has been read.
struct Progress {
    compared: usize,
    samples: u64,
    first_ms: i64,
    last_ms: i64,
}

pub(super) async fn scan(
    request: &Request,
    scorer: Scorer,
    selection: Selection,
    limits: ScanLimits,
    warnings: &mut Vec<String>,
) -> Result<Scanned, ApiError> {
    let params = MetadataParams {
        family: None,
        max_results: None,
        read: request.read,
    };
    let metadata = request
        .query
        .metadata(request.caller.clone(), params)
        .await?
        .value;
    let types = metadata.into_iter().map(|(name, metadata)| (name, metadata.kind));
    let comparison = Arc::new(Comparison {
        measurer: Measurer {
            grid: scorer.grid,
            lookback_ms: request.lookback_ms,
            types: types.filter(|(_, kind)| *kind != MetricType::Unknown).collect(),
        },
        unusable: Mutex::new(Unusable::near(scorer.time_ms)),
        scorer,
        families: Mutex::new(Families::new(MAX_FAMILY_BYTES)),
        ranking: Mutex::default(),
        turnover: Mutex::default(),
    });
    let progress = compare_series(request, &comparison, &selection, limits, warnings).await?;
    compare_families(&comparison, limits.threads, warnings).await?;
    warnings.extend(comparison.unusable.lock().warning("the compared series"));
    let compared = progress.compared;
    let grid = comparison.scorer.grid;
    let edge_ms = EDGE_MS.max(3 * grid.step_ms);
    if compared == 0 {
        warnings.push("no series has samples in the compared range".to_owned());
    } else if progress.last_ms + edge_ms < grid.end_ms().min(comparison.scorer.time_ms) {
        warnings.push(format!(
            "no compared series has samples after {}",
            show_time_ms(progress.last_ms)
        ));
    }
    let mut doubts = Vec::new();
    let history_ms = comparison.scorer.time_ms - progress.first_ms.max(grid.start_ms);
    if comparison.scorer.subject.is_none() && compared > 0 && history_ms < MIN_HISTORY as i64 * grid.step_ms {
        doubts.push(doubt::short_history(history_ms));
    }
    let (stands_out, (subject, changes)) = blocking(move || {
        let mut ranking = std::mem::take(&mut *comparison.ranking.lock());
        let subject = comparison.scorer.subject.as_ref();
        // Without a subject, the range may extend beyond the data. All series then seem to appear or to vanish at the
        // edge of the data, so drop such candidates.
        ranking.retain(|candidate| {
            let onset_ms = grid.time_ms(candidate.shift.during.start);
            let is_at_edge = onset_ms - edge_ms <= progress.first_ms || onset_ms > progress.last_ms;
            let is_of_presence = matches!(
                candidate.signal.measure,
                Measure::Presence | Measure::RateOrZero(_)
            );
            subject.is_some() || !(is_at_edge && is_of_presence)
        });
        let turnover = comparison.turnover.lock();
        let replaced = ranking
            .candidates()
            .filter(|candidate| turnover.explains(candidate));
        replaced.for_each(Candidate::discount);
        let stands_out = ranking
            .candidates()
            .any(|candidate| candidate.stands_out(compared));
        (stands_out, ranking.finish(subject, grid, selection.limit))
    })
    .await?;
    if !stands_out && !changes.is_empty() {
        doubts.push(doubt::no_clear_match());
    }
    Ok(Scanned {
        subject,
        changes,
        compared,
        doubts,
    })
}

async fn compare_series(
    request: &Request,
    comparison: &Arc<Comparison>,
    selection: &Selection,
    limits: ScanLimits,
    warnings: &mut Vec<String>,
) -> Result<Progress, ApiError> {
    let grid = comparison.scorer.grid;
    let near: Vec<_> = NEAR
        .iter()
        .filter_map(|name| Some((*name, selection.near.get(name)?)))
        .collect();
    let mut parts = request.stream(
        nearest_first(&selection.sets, &near),
        grid.read_from_ms(),
        grid.end_ms(),
        RawScope::All,
    );
    let mut progress = Progress {
        compared: 0,
        samples: 0,
        first_ms: i64::MAX,
        last_ms: i64::MIN,
    };
    let mut tasks = FuturesUnordered::new();
    let mut left_out = None;
    let mut next = None;
    while left_out.is_none()
        && let Some(part) = parts.next().await
    {
        let mut series = match part {
            Ok(part) => part.series,
            Err(error) if error.code == ErrorCode::QueryLimit && progress.compared > 0 => {
                left_out = Some(error.message);
                break;
            }
            Err(error) => return Err(error),
        };
        series.retain(Measurer::takes);
        let before = progress.compared;
        if let Err(why) = series.iter().try_for_each(|series| progress.take(series, limits)) {
            if progress.compared == 0 {
                return Err(ApiError::new(
                    ErrorCode::QueryLimit,
                    format!("no series can be compared: {why}"),
                ));
            }
            let taken = progress.compared - before;
            next = Some(series[taken].labels.clone());
            series.truncate(taken);
            left_out = Some(why);
        }
        if tasks.len() >= limits.threads {
            tasks.try_next().await?;
        }
        let comparison = comparison.clone();
        tasks.push(blocking(move || comparison.compare(&series)));
    }
    drop(parts);
    tasks.try_collect::<()>().await?;
    if let Some(name) = next.as_ref().and_then(|next| next.get(NAME)) {
        comparison.families.lock().cut_within(name);
    }
    if let Some(why) = left_out {
        let near: Vec<String> = near
            .iter()
            .map(|(name, value)| format!("{name}={value:?}"))
            .collect();
        let order = if near.is_empty() {
            String::new()
        } else {
            format!(", first those with {}", near.join(", then "))
        };
        let compared = progress.compared;
        warnings.push(format!(
            "only {compared} series were compared{order}: {why}; choose the series with match[]"
        ));
    }
    Ok(progress)
}

async fn compare_families(
    comparison: &Arc<Comparison>,
    threads: usize,
    warnings: &mut Vec<String>,
) -> Result<(), ApiError> {
    let (mut families, left_out) = {
        let mut families = comparison.families.lock();
        (families.take(), families.left_out)
    };
    if left_out > 0 {
        let mib = MAX_FAMILY_BYTES >> 20;
        warnings.push(format!("{left_out} series of histograms and summaries were left out, because a diagnosis holds at most {mib} MiB of them; choose the series with match[]"));
    }
    let mut tasks = FuturesUnordered::new();
    while !families.is_empty() {
        if tasks.len() >= threads {
            tasks.try_next().await?;
        }
        let batch = families.split_off(families.len().saturating_sub(FAMILIES_PER_TASK));
        let comparison = comparison.clone();
        tasks.push(blocking(move || {
            let signals = batch
                .into_iter()
                .flat_map(|(labels, family)| family.signals(&labels));
            comparison.keep(
                signals
                    .filter_map(|signal| comparison.scorer.score(signal))
                    .collect(),
            );
        }));
    }
    tasks.try_collect().await
}

/// Splits the matcher sets into disjoint tiers. The first tier selects the series with the first `near` label, the
/// second selects the remaining series with the second label, and so on. The last tier selects the rest.
fn nearest_first(sets: &[Vec<Matcher>], near: &[(&str, &str)]) -> Vec<Vec<Matcher>> {
    let tiers = (0..=near.len()).map(|tier| {
        let nearer = near[..tier]
            .iter()
            .map(|(name, value)| matcher(MatchOp::Ne, name, value));
        nearer
            .chain(
                near.get(tier)
                    .map(|(name, value)| matcher(MatchOp::Eq, name, value)),
            )
            .collect::<Vec<_>>()
    });
    tiers
        .flat_map(|tier| sets.iter().map(move |set| [&set[..], &tier].concat()))
        .collect()
}

impl Progress {
    /// Counts a series against the limits, or fails with the limit that it would exceed.
    fn take(&mut self, series: &RawSeries, limits: ScanLimits) -> Result<(), String> {
        let timestamps = &series.samples.timestamps;
        let samples = self.samples + timestamps.len() as u64;
        if self.compared == limits.max_series {
            return Err("that is the limit of a diagnosis".to_owned());
        }
        if samples > limits.max_samples.saturating_mul(SAMPLES_FACTOR) {
            return Err(format!(
                "the range has more samples than {SAMPLES_FACTOR} times read.max_samples={}, so shorten it with before and after",
                limits.max_samples
            ));
        }
        self.compared += 1;
        self.samples = samples;
        self.first_ms = timestamps
            .first()
            .map_or(self.first_ms, |first| self.first_ms.min(*first));
        self.last_ms = timestamps
            .last()
            .map_or(self.last_ms, |last| self.last_ms.max(*last));
        Ok(())
    }
}

impl Comparison {
    fn compare(&self, series: &[RawSeries]) {
        for RawSeries { labels, samples } in series {
            if samples.histograms.is_empty()
                && let Some(first) = unusable::first(&samples.timestamps, &samples.values)
            {
                self.unusable.lock().add(labels, first);
            }
        }
        let mut candidates = Vec::new();
        let mut notes = Vec::new();
        let mut score = |signal: Signal| {
            notes.extend(Note::of(&signal, self.scorer.focus));
            candidates.extend(self.scorer.score(signal));
        };
        let pieces: Vec<_> = series
            .iter()
            .filter_map(|series| self.measurer.measure(series, &mut score))
            .collect();
        let mut families = self.families.lock();
        pieces.into_iter().for_each(|piece| families.add(piece));
        drop(families);
        let mut turnover = self.turnover.lock();
        notes.into_iter().for_each(|note| turnover.add(note));
        drop(turnover);
        self.keep(candidates);
    }

    fn keep(&self, candidates: Vec<Candidate>) {
        let mut ranking = self.ranking.lock();
        for candidate in candidates {
            ranking.add(candidate, self.scorer.subject.as_ref());
        }
    }
}
