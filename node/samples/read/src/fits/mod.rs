//! Fits series to their history for `anomaly_score` and `forecast`, in batches, and caches the fits.
//!
//! A fit applies for a period of two hours. It is used only after the replicas have confirmed that its history is
//! unchanged, so the cache never changes a result. Replicas know at which times samples changed, but not in which
//! series. So the hours with changes are read again and compared by a hash, and only fits whose input differs are
//! dropped. The hours that one evaluation can't compare in time are left for the next evaluation.
//!
//! A history ends well before its period begins. A rule uses the time in between to fit the next period, a few series
//! at each evaluation. A repeated query, such as a dashboard's, does the same.

mod batch;
mod history;
mod job;
mod store;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_query::source::{FitRequest, Fits, SourceError};
use quorate_query::value::{Abort, EvalError};
use quorate_statistics::history::PERIOD;

pub(crate) use history::Stored;
use job::{Job, Period};
use store::Store;

/// The value of `retry_after_ms` that marks the errors for which [`may_continue`] returns `true`.
const AT_ONCE_MS: u64 = 0;
/// Once a query has been repeated for this long, it will probably be repeated in the next period too, so that period is
/// fitted ahead of time.
const REPEATED_MS: i64 = 5 * 60_000;
const PERIOD_POINTS: i64 = PERIOD as i64;

/// The query or rule that requests fits.
#[derive(Clone, Copy, Debug)]
pub(super) struct Requester<'a> {
    pub(super) tenant: &'a Arc<str>,
    pub(super) ring_epoch: u64,
    /// Whether the requester is a rule. A rule is evaluated repeatedly, so its request is refused if the cache has no
    /// room for its fits.
    pub(super) is_rule: bool,
    pub(super) deadline: Instant,
}

/// The fits of this node's rules and queries.
#[derive(Debug)]
pub(super) struct FitCache {
    store: Mutex<Store>,
    max_bytes: u64,
    hits: Counter,
    fitted: Counter,
    invalidated: Counter,
    bytes: Gauge,
}

impl FitCache {
    /// A cache that holds at most `max_bytes`.
    pub(super) fn new(max_bytes: u64) -> FitCache {
        FitCache {
            store: Mutex::new(Store::new(max_bytes, Instant::now())),
            max_bytes,
            hits: Counter::default(),
            fitted: Counter::default(),
            invalidated: Counter::default(),
            bytes: Gauge::default(),
        }
    }

    pub(super) fn register(&self, registry: &mut Registry) {
        registry.register(
            "quorate_fit_cache_hits",
            "Fits for anomaly functions and forecasts that were taken from the fit cache",
            self.hits.clone(),
        );
        registry.register(
            "quorate_fits",
            "Fits that were computed. A series that a rule watches needs one in two hours",
            self.fitted.clone(),
        );
        registry.register(
            "quorate_fit_cache_invalidations",
            "Cached fits that were dropped because samples of their history may have changed",
            self.invalidated.clone(),
        );
        registry.register(
            "quorate_fit_cache_bytes",
            "Memory that the fit cache holds or has reserved for rules, which read.fit_cache_bytes limits",
            self.bytes.clone(),
        );
    }

    /// Implements [`Source::fits`](quorate_query::Source::fits) with the cache.
    pub(super) fn fits(
        &self,
        stored: &dyn Stored,
        requester: Requester<'_>,
        request: &FitRequest<'_>,
    ) -> Result<Fits, EvalError> {
        let job = Job::new(self, stored, requester, request)?;
        let next = request.ends[request.ends.len() - 1] + PERIOD_POINTS;
        if requester.is_rule {
            job.pin(next)?;
        }
        // A rule leaves time for the rest of its expression, and continues fitting at its next evaluation.
        let until = job.after_share_of_time(if requester.is_rule { 0.5 } else { 1.0 });
        let periods = request.ends.iter().map(|end| job.load(*end, until));
        let mut periods = periods.collect::<Result<Vec<_>, _>>()?;
        let progress = |periods: &[Period]| periods.iter().map(Period::known).sum::<usize>();
        let cached = progress(&periods);
        self.hits.inc_by(cached as u64);
        match job.fit(&mut periods, 1.0, until) {
            Err(error) if !is_timeout(&error) => return Err(error),
            _ => {}
        }
        let known = periods.iter().map(Period::known).min().unwrap_or(0);
        if known < request.series.len() {
            let error = job.out_of_time(known, &periods);
            let may_continue = requester.is_rule && progress(&periods) > cached;
            return Err(refusal(if may_continue {
                error.retry_after(AT_ONCE_MS)
            } else {
                error
            }));
        }
        let is_repeated = |period: &Period| request.last_ms - period.first_asked_ms >= REPEATED_MS;
        if (requester.is_rule || periods.last().is_some_and(is_repeated))
            && let Err(error) = job.fit_ahead(next)
        {
            // Only log the error. If it persists, it is reported when these fits are needed.
            tracing::debug!(%error, "can't fit the next period ahead of time");
        }
        let fits = |period: Period| period.fits.into_iter().map(Option::flatten).collect();
        Ok(periods.into_iter().map(fits).collect())
    }

    fn change<T>(&self, change: impl FnOnce(&mut Store) -> T) -> T {
        let mut store = self.store.lock();
        let result = change(&mut store);
        self.bytes.set(i64::try_from(store.bytes()).unwrap_or(i64::MAX));
        result
    }
}

fn is_timeout(error: &EvalError) -> bool {
    match error {
        EvalError::Source(error) => error
            .get::<ApiError>()
            .is_some_and(|error| error.code == ErrorCode::Timeout),
        other => matches!(other, EvalError::Aborted(Abort::Timeout)),
    }
}

fn refusal(error: ApiError) -> EvalError {
    EvalError::Source(SourceError::new(error))
}

/// Whether `error` means that a rule's query ran out of time but made progress in fitting, so that another attempt
/// would continue where this one stopped.
pub(super) fn may_continue(error: &ApiError) -> bool {
    error.code == ErrorCode::QueryLimit && error.retry_after_ms == Some(AT_ONCE_MS)
}
