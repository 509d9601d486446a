//! Reads the values of some series at the points of their history, a day at a time.
//!
//! Points are the times that are multiples of `POINT_MS`. A series' *group* consists of the series that can only be
//! evaluated together with it. A series has a gap at a point if the expression fails at that point even when it is
//! restricted to the series' group.

use std::collections::BTreeSet;
use std::ops::Range;

use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_query::ast::functions::SelectorUse;
use quorate_query::ast::{DurationValue, Expr, VectorSelector};
use quorate_query::parse::DurationContext;
use quorate_query::source::FitRequest;
use quorate_query::steps::Reach;
use quorate_query::value::{EvalError, EvalOptions, Evaluated, Value};
use quorate_series::Labels;
use quorate_statistics::history::{DAY, HOUR, POINT_MS};
use quorate_statistics::scattered;
use quorate_storage::Changed;

use super::batch::Splitter;

/// The number of samples that a failed evaluation adds to the samples read, so that batches shrink if many evaluations
/// fail.
const FAILURE_SAMPLES: u64 = 20_000;

/// The samples that histories are read from.
pub(crate) trait Stored {
    /// The shards that an expression may read.
    fn shards(&self, expr: &Expr) -> Vec<u32>;

    /// Returns the changes in each given shard after the given log index.
    fn changes(&self, since: &[(u32, u64)], window_ms: (i64, i64)) -> Result<Vec<Changed>, EvalError>;

    /// Returns, for each of these shards, a log index that all reads so far have seen. Returns `None` if one of the
    /// shards has not been read.
    fn applied(&self, shards: &[u32]) -> Option<Vec<(u32, u64)>>;

    /// Evaluates a range query.
    fn range(
        &self,
        expr: &Expr,
        times: (i64, i64, i64),
        options: &EvalOptions<'_>,
    ) -> Result<Evaluated, EvalError>;

    /// Accounts for the memory of histories.
    fn reserve(&self, bytes: u64) -> Result<(), EvalError>;
}

/// The values of some series at the same points; NaN where there is none.
pub(super) struct Histories {
    first: i64,
    values: Vec<Vec<f64>>,
    /// The number of stored samples from which the values were computed.
    pub(super) samples_read: u64,
}

impl Histories {
    /// Evaluates the request's expression for `series`, which must be sorted.
    pub(super) fn read(
        stored: &dyn Stored,
        request: &FitRequest<'_>,
        series: &[Labels],
        points: Range<i64>,
    ) -> Result<Histories, EvalError> {
        let count = (points.end - points.start) as usize;
        stored.reserve((series.len() as u64).saturating_mul((count * size_of::<f64>()) as u64))?;
        let mut histories = Histories {
            first: points.start,
            values: vec![vec![f64::NAN; count]; series.len()],
            samples_read: 0,
        };
        let options = EvalOptions {
            fixed_order: true,
            ..*request.options
        };
        let wanted = FitRequest {
            series,
            options: &options,
            ..*request
        };
        let splitter = Splitter::new(request.expr, series.iter());
        let expr = splitter.restricted(&Vec::from_iter(series));
        let mut first = points.start;
        let mut slice = DAY as i64;
        while first < points.end {
            // End the read at the boundary of a day, because storage keeps the samples of a day together.
            let end = points.end.min(first - first.rem_euclid(slice) + slice);
            let read = match evaluate(stored, &wanted, &expr, first..end) {
                Ok(Some(evaluated)) => {
                    histories.add(&wanted, evaluated, |_| true);
                    Ok(())
                }
                Ok(None) => histories.add_around_failures(stored, &wanted, &splitter, first..end),
                Err(error) => Err(error),
            };
            match read {
                Ok(()) => first = end,
                Err(error) if is_too_large(&error) && slice > HOUR as i64 => slice /= 2,
                Err(error) => return Err(error),
            }
        }
        Ok(histories)
    }

    /// Bisects a failed evaluation, first by groups and then by points, until the failure is narrowed to one group at
    /// one point. The values of the halves that succeed are added. In the worst case, this takes fewer than two
    /// evaluations per group and point. Isolating a single failure takes about twenty.
    fn add_around_failures(
        &mut self,
        stored: &dyn Stored,
        wanted: &FitRequest<'_>,
        splitter: &Splitter<'_>,
        points: Range<i64>,
    ) -> Result<(), EvalError> {
        let groups = splitter.groups(wanted.series, 0..wanted.series.len());
        let mut failed = vec![(&groups[..], points)];
        while let Some((groups, points)) = failed.pop() {
            self.samples_read += FAILURE_SAMPLES;
            let (low, high) = groups.split_at(groups.len() / 2);
            let middle = points.start.midpoint(points.end);
            let halves = match (groups.len(), points.end - points.start) {
                (2.., _) => [(low, points.clone()), (high, points)],
                (_, 2..) => [(groups, points.start..middle), (groups, middle..points.end)],
                _ => continue,
            };
            for (groups, points) in halves {
                let numbers: BTreeSet<usize> = groups.iter().flatten().copied().collect();
                let series = Vec::from_iter(numbers.iter().map(|number| &wanted.series[*number]));
                match evaluate(stored, wanted, &splitter.restricted(&series), points.clone())? {
                    // Only the selected series are added. The result may have other series, but the restricted
                    // expression may not have read all of their inputs.
                    Some(evaluated) => self.add(wanted, evaluated, |number| numbers.contains(number)),
                    None => failed.push((groups, points)),
                }
            }
        }
        Ok(())
    }

    fn add(&mut self, wanted: &FitRequest<'_>, evaluated: Evaluated, is_meant: impl Fn(&usize) -> bool) {
        self.samples_read += evaluated.stats.samples_read;
        let Value::Matrix(matrix) = evaluated.value else {
            return;
        };
        for mut series in matrix {
            let Some(number) = wanted.number_of(&series.labels).filter(&is_meant) else {
                continue;
            };
            for (at, _) in &series.histograms {
                series.values[*at] = f64::NAN;
            }
            let values = &mut self.values[number];
            let first_ms = self.first * POINT_MS;
            for (time_ms, value) in series.timestamps_ms.iter().zip(series.values) {
                let known = &mut values[((time_ms - first_ms).unsigned_abs() / POINT_MS as u64) as usize];
                *known = known.max(value);
            }
        }
    }

    /// The values of one series at some points.
    pub(super) fn of(&self, series: usize, points: Range<i64>) -> &[f64] {
        &self.values[series][(points.start - self.first) as usize..(points.end - self.first) as usize]
    }

    /// Returns one hash for each hour of `points`, over the values that `series` have in that hour.
    pub(super) fn digests(&self, series: impl Iterator<Item = usize>, points: Range<i64>) -> Vec<u64> {
        let mut digests = vec![0u64; (points.end - points.start) as usize / HOUR];
        for series in series {
            for (digest, hour) in digests
                .iter_mut()
                .zip(self.of(series, points.clone()).chunks(HOUR))
            {
                let bits = |value: f64| if value.is_nan() { u64::MAX } else { value.to_bits() };
                // The values of an hour are hashed independently of each other, which the CPU does in parallel.
                let hashes = (0..)
                    .zip(hour)
                    .map(|(at, value)| scattered(bits(*value) ^ scattered(at)));
                *digest = scattered(*digest ^ hashes.fold(1, u64::wrapping_add));
            }
        }
        digests
    }
}

/// Evaluates an expression at `points`. Returns `None` if the samples cause an execution error.
fn evaluate(
    stored: &dyn Stored,
    request: &FitRequest<'_>,
    expr: &Expr,
    points: Range<i64>,
) -> Result<Option<Evaluated>, EvalError> {
    if let Some(abort) = (request.options.abort)() {
        return Err(EvalError::Aborted(abort));
    }
    let times = (points.start * POINT_MS, (points.end - 1) * POINT_MS, POINT_MS);
    match stored.range(expr, times, request.options) {
        Err(error) if is_failure(&error) => Ok(None),
        other => other.map(Some),
    }
}

fn is_failure(error: &EvalError) -> bool {
    match error {
        // The expression has failed in a part that a shard evaluated.
        EvalError::Source(error) => error
            .get::<ApiError>()
            .is_some_and(|error| error.code == ErrorCode::Execution),
        other => matches!(other, EvalError::Execution(_)),
    }
}

fn is_too_large(error: &EvalError) -> bool {
    match error {
        EvalError::Source(error) => error
            .get::<ApiError>()
            .is_some_and(|error| error.code == ErrorCode::QueryLimit),
        other => matches!(other, EvalError::Limit { .. }),
    }
}

/// Returns the time range, relative to the evaluation time, that an expression without `@` may read.
pub(super) fn reach(expr: &Expr, lookback_ms: i64) -> Reach {
    let millis = |duration: Option<&DurationValue>| {
        let context = DurationContext {
            step_ms: 0,
            range_ms: 0,
        };
        duration
            .and_then(|duration| duration.resolve_ms(context).ok())
            .unwrap_or(0)
    };
    let behind = |(oldest_ms, newest_ms): (i64, i64), range_ms: i64, offset_ms: i64| {
        (
            oldest_ms.saturating_sub(offset_ms).saturating_sub(range_ms),
            newest_ms.saturating_sub(offset_ms),
        )
    };
    let selected = |outer, selector: &VectorSelector, range_ms| {
        let (oldest_ms, newest_ms) = behind(outer, range_ms, millis(selector.offset.as_ref()));
        let outside_ms = if selector.boundary.is_some() {
            lookback_ms
        } else {
            0
        };
        (
            oldest_ms.saturating_sub(outside_ms),
            newest_ms.saturating_add(outside_ms),
        )
    };
    let mut found = Vec::new();
    let mut left = vec![(expr, (0, 0))];
    while let Some((expr, mut outer)) = left.pop() {
        match expr {
            Expr::VectorSelector(selector) => found.push(selected(outer, selector, lookback_ms)),
            Expr::MatrixSelector(matrix) => {
                found.push(selected(outer, &matrix.selector, millis(Some(&matrix.range))))
            }
            Expr::Subquery(node) => {
                outer = behind(outer, millis(Some(&node.range)), millis(node.offset.as_ref()))
            }
            Expr::Call(call) if call.func.facts.selectors == SelectorUse::LookUp => {
                found.push(behind(outer, lookback_ms, 0));
                found.extend(
                    expr.selectors()
                        .map(|selector| selected(outer, selector, lookback_ms)),
                );
            }
            _ => {}
        }
        left.extend(expr.children().into_iter().map(|child| (child, outer)));
    }
    Reach {
        oldest_ms: found.iter().map(|found| found.0).min().unwrap_or(0),
        newest_ms: found.iter().map(|found| found.1).max().unwrap_or(0),
    }
}
