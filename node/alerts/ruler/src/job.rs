//! The input and the result of a rule group's evaluation, which the leader exchanges with the evaluator. A *tick* is
//! the time for which an evaluation is scheduled.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use quorate_alerting::rules::{ActiveAlert, RuleError, RuleGroup};
use quorate_api::{ParsedQuery, RuleQueries, RuleQuery};
use quorate_ruler_api::AlertLabeling;
use quorate_series::Labels;

use crate::backend::Sample;
use crate::plan::{Expression, Planned};
use crate::pools::{Account, Reservation};
use crate::record::{AlertSeries, Problem};
use crate::tenant::GroupName;
use crate::transition::AlertChange;

/// The minimum timeout of a query, and of a rule's templates. The timeout is the group's interval if that is longer.
const MIN_TIMEOUT: Duration = Duration::from_secs(10);

/// The series that a rule wrote at a tick.
pub(crate) type Written = Arc<[Labels]>;

/// One version of a rule group, which lasts until the group is changed.
pub(crate) struct Version {
    pub(crate) name: GroupName,
    pub(crate) group: RuleGroup,
    /// An identifier for each rule, used when its alerts are sent to the tenant's own Alertmanagers.
    pub(crate) identities: Vec<Arc<str>>,
    /// For each rule, the last error of writing its `ALERTS`.
    pub(crate) problems: Vec<Problem>,
    pub(crate) interval_ms: i64,
    /// The query offset: how long before the tick the queries are evaluated. The resulting samples get that earlier
    /// timestamp too.
    pub(crate) offset_ms: i64,
    /// The parsed rules. They are planned at the first evaluation, so that the leader's loop doesn't wait for that.
    pub(crate) plan: OnceLock<Vec<Planned>>,
    /// Set when the group is changed or deleted, or the leadership ends. The group's templates then stop running.
    pub(crate) is_obsolete: AtomicBool,
}

impl Version {
    pub(crate) fn timeout(&self) -> Duration {
        Duration::from_millis(self.interval_ms.unsigned_abs()).max(MIN_TIMEOUT)
    }

    /// Returns how much longer the templates of a rule may run. Fails if the timeout has passed or this version is
    /// obsolete.
    pub(crate) fn time_left(&self, started: Instant) -> Result<Duration, RuleError> {
        let left = self.timeout().checked_sub(started.elapsed());
        left.filter(|_| !self.is_obsolete.load(Ordering::Relaxed))
            .ok_or(RuleError::TooSlow(self.timeout()))
    }

    /// Whether a PromQL rule may read archived samples at a tick. `None` until the group is planned.
    pub(crate) fn reads_archive(&self, queries: &dyn RuleQueries, tick_ms: i64) -> Option<bool> {
        let reads = |planned: &Planned| match &planned.query {
            Ok(Expression::PromQl(query)) => queries.reads_archive(query, tick_ms - self.offset_ms),
            _ => false,
        };
        Some(self.plan.get()?.iter().any(reads))
    }

    pub(crate) fn query(&self, query: Arc<ParsedQuery>, time_ms: i64) -> RuleQuery {
        let timeout = self.timeout();
        RuleQuery {
            query,
            time_ms,
            timeout,
        }
    }
}

/// One evaluation of a group.
pub(crate) struct Job {
    pub(crate) version: Arc<Version>,
    /// The time of the tick, in Unix milliseconds.
    pub(crate) tick_ms: i64,
    /// The previous tick, if there was one.
    pub(crate) last_tick_ms: Option<i64>,
    /// Whether the samples of this tick may have been written already.
    pub(crate) may_be_repeat: bool,
    /// Whether the group may be slow, because its previous tick took long or because there was no previous tick.
    pub(crate) may_be_slow: bool,
    /// Whether a rule may call a function that fits a baseline to the history of a series, which can be slow.
    pub(crate) may_fit: bool,
    /// Whether a rule may read archived samples, and so may have to wait for the store. `None` until the group is
    /// planned.
    pub(crate) reads_archive: Option<bool>,
    /// Before the evaluation, the outcome of each rule at the previous tick. The evaluation replaces these with the
    /// outcomes of this tick.
    pub(crate) rules: Vec<RuleOutcome>,
}

/// The result of one evaluation of a rule.
pub(crate) struct RuleOutcome {
    /// Why the evaluation failed; empty if it didn't.
    pub(crate) error: String,
    pub(crate) took: Duration,
    pub(crate) alerts: Arc<[ActiveAlert]>,
    /// How the alerts differ from those of the previous tick.
    pub(crate) changes: Vec<AlertChange>,
    /// `ALERTS` samples whose write is deferred until the notifications are sent, because there are too many of them.
    pub(crate) deferred: Vec<Sample>,
    /// A reservation of the additional memory that the new alerts take. It is held until the tenant's `Worker` has
    /// charged the alerts to the tenant's memory account.
    pub(crate) reservation: Option<Reservation>,
    /// The series that the rule wrote, or `None` if this leader hasn't evaluated the rule yet.
    pub(crate) written: Option<Written>,
}

/// What the evaluations of one tenant share.
pub(crate) struct Scope {
    pub(crate) tenant: Arc<str>,
    /// The external URL of the tenant's web UI.
    pub(crate) url: Arc<str>,
    pub(crate) labeling: Option<Arc<dyn AlertLabeling>>,
    pub(crate) budget: Arc<Account>,
    pub(crate) series: AlertSeries,
}
