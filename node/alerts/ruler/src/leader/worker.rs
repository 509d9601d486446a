//! The worker loop of one tenant. Each round takes the inputs, does a slice of the pending work, and commits. Only then
//! does it respond or send anything (ALR-1).
//!
//! To *flush* alerts means here, as in Alertmanager, to decide on the notifications of the alert groups that are due.

use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_alerting::notify::{Context, Notifications};
use quorate_api::ApiError;
use quorate_fault::mutant;
use quorate_proto::ErrorCode;
use quorate_ruler_api::{AlertLabeling, RuleAlerts, RulerResponse};
use quorate_runtime::off_worker;
use quorate_series::MAX_CLOCK_LAG_MS;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinError;

use super::Leadership;
use super::accounts::Accounts;
use super::backlog::Backlog;
use super::evaluations::{Evaluated, Evaluations};
use super::outbox::{AttemptResult, Outbox};
use crate::message::Call;
use crate::rows;
use crate::send::new_id;
use crate::tenant::Tenant;

/// The maximum number of alerts that are routed and flushed between two commits. Silences and other changes are handled
/// between such slices.
const SLICE: usize = 2_000;
/// The target duration of a slice. If a slice takes longer, the next one is smaller, because routes and silences can
/// make each alert costly.
const SLICE_TIME: Duration = Duration::from_millis(200);
/// The number of alerts below which work isn't worth moving to a separate thread.
const FEW: usize = 100;
/// How long escalations wait for the rules to catch up after a takeover. The wait is limited so that a rule that hangs
/// can't stop escalations.
const MAX_CATCH_UP_MS: i64 = 60_000;
/// The shortest and the longest time that the worker sleeps.
const PAUSE: (Duration, Duration) = (Duration::from_millis(5), Duration::from_secs(1));

type Reply = Result<RulerResponse, ApiError>;

/// The state of one tenant, at the leader.
pub(super) struct Worker {
    pub(super) leadership: Arc<Leadership>,
    pub(super) name: Arc<str>,
    /// The external URL of the tenant's web UI.
    pub(super) url: Arc<str>,
    pub(super) tenant: Tenant,
    pub(super) accounts: Accounts,
    pub(super) labeling: Option<Arc<dyn AlertLabeling>>,
    pub(super) evaluations: Evaluations,
    pub(super) backlog: Backlog,
    pub(super) outbox: Outbox,
    pub(super) uncommitted: Uncommitted,
    /// Responses that are held back until the previous leader has stopped sending. They are the responses to
    /// acknowledgements of alerts that the previous leader may be about to escalate (ALR-7).
    after_handover: Vec<(oneshot::Sender<Reply>, Reply)>,
    /// The latest reading of the clock that may have been stored in the state. It is used to detect jumps of the clock.
    latest_ms: i64,
    pub(super) silences_swept_ms: i64,
    /// How many alerts the next slice has.
    slice: usize,
}

/// The work that waits for the next commit.
#[derive(Default)]
pub(super) struct Uncommitted {
    responses: Vec<(oneshot::Sender<Reply>, Reply)>,
    /// The channels of finished attempts, which are signalled once the attempts' outcomes are committed.
    pub(super) noted: Vec<oneshot::Sender<()>>,
    /// The evaluations to pass on to the tenant's own Alertmanagers.
    pub(super) rule_alerts: Vec<RuleAlerts>,
    /// Whether many or large rows have changed.
    pub(super) is_large: bool,
}

enum Input {
    Call(Call),
    Evaluated(Result<Evaluated, JoinError>),
    AttemptResult(AttemptResult),
}

impl Worker {
    /// Runs the worker of a tenant until a commit fails, or until the tenant has no state left.
    pub(super) async fn run(
        leadership: Arc<Leadership>,
        name: Arc<str>,
        rows: rows::Stored,
        is_seeded: bool,
        mut calls: mpsc::Receiver<Call>,
    ) -> Result<(), ApiError> {
        let mut worker = match off_worker(!rows.is_empty(), || {
            Worker::take_over(leadership, name.clone(), rows)
        }) {
            Ok(worker) => worker,
            Err(error) => return refuse_all(&name, &error, calls).await,
        };
        if is_seeded {
            worker.apply_seed();
        }
        loop {
            worker.step().await?;
            let mut input = worker.wait(&mut calls).await;
            worker.follow_clock()?;
            if input.is_none() && worker.is_unused() {
                // A caller whose request races with this exit retries, and then gets a new worker.
                return Ok(());
            }
            while let Some(next) = input {
                worker.take(next)?;
                let is_full = worker.uncommitted.responses.len() >= super::MAX_CALLS;
                input = if is_full { None } else { worker.waiting(&mut calls) };
            }
        }
    }

    fn take_over(
        leadership: Arc<Leadership>,
        name: Arc<str>,
        rows: rows::Stored,
    ) -> Result<Worker, rows::LoadError> {
        let mut tenant = rows::load(rows, leadership.ruler.clock.now_ms())?;
        tenant.notifications.take_over(leadership.ruler.clock.now_ms());
        let mut worker = Worker {
            url: leadership.ruler.url_of(&name),
            accounts: Accounts::open(&leadership.ruler, &name, &tenant),
            labeling: labeling(&leadership, &name),
            evaluations: Evaluations::new(&leadership, &name),
            backlog: Backlog::default(),
            outbox: Outbox::new(tenant.notifications.hold_open_intents()),
            uncommitted: Uncommitted::default(),
            after_handover: Vec::new(),
            latest_ms: i64::MAX,
            silences_swept_ms: 0,
            slice: FEW,
            leadership,
            name,
            tenant,
        };
        worker.reserve_routing();
        let now_ms = worker.now_ms();
        if worker.may_set_back(now_ms) {
            let latest_ms = now_ms.saturating_add(MAX_CLOCK_LAG_MS);
            worker.tenant.set_rules_back(now_ms, latest_ms);
            worker.with_notifications(|notifications, context| notifications.set_back(latest_ms, context));
            worker.latest_ms = now_ms;
        } else {
            worker.with_notifications(Notifications::regroup);
        }
        worker.schedule_all();
        worker.reconcile();
        worker.settle_accounts();
        Ok(worker)
    }

    /// Whether stored times that lie in the future may be set back to `now_ms`. That isn't allowed if only this node's
    /// clock is behind, because the stored times are then correct, and the next leader needs them.
    fn may_set_back(&self, now_ms: i64) -> bool {
        let view = self.leadership.ruler.view.get();
        self.leadership.ruler.clock.is_trusted()
            && !view.is_some_and(|view| view.is_ahead_of(now_ms))
            && !mutant!("ruler_stays_ahead")
    }

    /// Handles a jump of the clock. If the clock was set back, it returns an error, so that the leader restarts with
    /// new timers (CLK-3).
    fn follow_clock(&mut self) -> Result<(), ApiError> {
        let now_ms = self.now_ms();
        if self.latest_ms.saturating_sub(now_ms) > MAX_CLOCK_LAG_MS && self.may_set_back(now_ms) {
            return Err(ApiError::new(ErrorCode::ClockSkew, "the clock was set back"));
        }
        if now_ms.saturating_sub(self.latest_ms) > MAX_CLOCK_LAG_MS {
            // The clock has jumped ahead. Treat the skipped time like a period without a leader, so that an
            // acknowledged alert doesn't end just because it seems to have timed out.
            self.tenant.notifications.take_over(now_ms);
        }
        self.latest_ms = self.latest_ms.max(now_ms);
        Ok(())
    }

    /// Applies the rules and the configuration that a new cluster starts with.
    fn apply_seed(&mut self) {
        for request in self.leadership.ruler.options.seed.clone() {
            if let Err(error) = self.change(request) {
                tracing::error!(%error, "a file of rules or notifications isn't used");
            }
        }
    }

    /// Whether the tenant has no stored state and no work in progress.
    fn is_unused(&self) -> bool {
        let tenant = &self.tenant;
        let notifications = &self.tenant.notifications;
        tenant.rules.is_empty()
            && tenant.source.is_empty()
            && tenant.fragments.is_empty()
            && notifications.alerts.is_empty()
            && notifications.silences.rows().is_empty()
            && notifications.overrides.is_empty()
            && notifications.events.is_empty()
            && self.backlog.len() == 0
    }

    pub(super) fn now_ms(&self) -> i64 {
        self.leadership.ruler.clock.now_ms()
    }

    /// Calls `change` with the tenant's notification state and the current context.
    pub(super) fn with_notifications<T>(
        &mut self,
        change: impl FnOnce(&mut Notifications, Context<'_>) -> T,
    ) -> T {
        change(
            &mut self.tenant.notifications,
            self.leadership.ruler.context(&self.tenant.config, &self.url),
        )
    }

    async fn step(&mut self) -> Result<(), ApiError> {
        self.follow_labeling();
        let notifications = &self.tenant.notifications;
        let is_flush_due = notifications
            .next_flush_ms()
            .is_some_and(|at_ms| at_ms <= self.now_ms());
        let is_large = std::mem::take(&mut self.uncommitted.is_large)
            || self.backlog.len() > FEW
            || (is_flush_due && notifications.alerts.len() > FEW);
        let formats = self.leadership.log.formats();
        let is_quiet = self.leadership.ruler.is_quiet();
        let (bundles, mut attempts, rows) = off_worker(is_large, || {
            let slice = self.slice;
            let began = Instant::now();
            self.route_backlog(slice);
            self.follow_catch_up(is_quiet);
            if !is_quiet && let Some(max) = self.alerts_to_flush() {
                self.with_notifications(|notifications, context| {
                    notifications.flush_some(max, context, &mut new_id)
                });
            }
            self.slice = match began.elapsed() {
                _ if !is_large => FEW,
                took if took > SLICE_TIME => slice.div_ceil(2),
                _ => SLICE.min(2 * slice),
            };
            let (bundles, attempts) = if is_quiet {
                (Vec::new(), Vec::new())
            } else {
                (self.take_due(), self.claim_attempts())
            };
            if self.backlog.len() == 0 {
                self.evaluations.deferred.release_unless(self.outbox.is_sending());
            }
            self.sweep_silences_if_due();
            self.settle_accounts();
            self.update_metrics();
            (
                bundles,
                attempts,
                rows::take_changes(&mut self.tenant, &self.name, formats),
            )
        });
        if mutant!("told_before_commit") {
            self.send(std::mem::take(&mut attempts));
        }
        self.leadership.committer.commit(rows).await?;
        let mut uncommitted = std::mem::take(&mut self.uncommitted);
        if *self.leadership.handed_over.borrow() {
            uncommitted.responses.append(&mut self.after_handover);
        }
        // Failed sends are ignored, because a caller may have stopped waiting.
        for (reply, response) in uncommitted.responses {
            let _ = reply.send(response);
        }
        for noted in uncommitted.noted {
            let _ = noted.send(());
        }
        self.send(attempts);
        self.evaluate(bundles);
        for alerts in uncommitted.rule_alerts.into_iter().filter(|_| !is_quiet) {
            self.leadership.evaluator.external.evaluated(alerts);
        }
        Ok(())
    }

    /// Returns how many alerts this step may flush, or `None` if flushing has to wait until the backlog is routed.
    fn alerts_to_flush(&self) -> Option<usize> {
        if self.backlog.is_reconciling {
            return None;
        }
        if !self.backlog.is_within_batch {
            return Some(self.slice);
        }
        // Only part of an evaluation's alerts has been routed. Normally nothing is flushed until all of them are
        // routed, because a later alert may join the group of an earlier alert, or inhibit it. If neither can happen
        // with this configuration, a few alerts are flushed meanwhile. A few are enough to keep a receiver busy.
        // Flushing more would slow down the routing, and the tenant's next evaluations wait for the routing to finish.
        self.tenant
            .config
            .notifies_each_alert_alone()
            .then_some(FEW.min(self.slice))
    }

    /// Resumes escalations once the rules that have alerts have caught up, or after `MAX_CATCH_UP_MS`. Escalations wait
    /// because those rules may have missed evaluations before the takeover, or while a restored cluster wasn't yet
    /// resumed, and an alert may have ended during that time.
    fn follow_catch_up(&mut self, is_quiet: bool) {
        let now_ms = self.now_ms();
        if is_quiet {
            return self.tenant.notifications.take_over(now_ms);
        }
        let Some(until_ms) = self.tenant.notifications.awaits_rules_until_ms() else {
            return;
        };
        let schedule = &self.evaluations.schedule;
        let is_behind = self.backlog.len() > 0
            || self
                .tenant
                .active
                .iter()
                .any(|((name, _), _)| schedule.is_behind(name, until_ms));
        if !is_behind || now_ms - until_ms >= MAX_CATCH_UP_MS {
            self.with_notifications(Notifications::rules_caught_up);
        }
    }

    /// Waits until an input arrives or work is due.
    async fn wait(&mut self, calls: &mut mpsc::Receiver<Call>) -> Option<Input> {
        if self.leadership.ruler.is_quiet() && self.backlog.len() == 0 {
            let call = tokio::time::timeout(PAUSE.1, calls.recv()).await;
            return call.ok().flatten().map(Input::Call);
        }
        let now_ms = self.now_ms();
        let flush_ms = self.tenant.notifications.next_flush_ms();
        if self.backlog.len() > 0 || flush_ms.is_some_and(|at_ms| at_ms <= now_ms) {
            tokio::task::yield_now().await;
            return self.waiting(calls);
        }
        let next_ms = [
            flush_ms,
            self.evaluations.schedule.next_ms(),
            self.outbox.next_ms(),
        ];
        let next_ms = next_ms.into_iter().flatten().min().unwrap_or(i64::MAX);
        let until = u64::try_from(next_ms.saturating_sub(now_ms)).unwrap_or_default();
        let mut handed_over = self.leadership.handed_over.subscribe();
        tokio::select! {
            Some(call) = calls.recv() => Some(Input::Call(call)),
            Some(attempted) = self.outbox.results.recv() => Some(Input::AttemptResult(attempted)),
            Some(evaluated) = self.evaluations.running.join_next() => Some(Input::Evaluated(evaluated)),
            _ = handed_over.wait_for(|is_over| *is_over), if !self.outbox.held.is_empty() => None,
            () = tokio::time::sleep(Duration::from_millis(until).clamp(PAUSE.0, PAUSE.1)) => None,
        }
    }

    /// Returns the next input that has already arrived, without waiting.
    fn waiting(&mut self, calls: &mut mpsc::Receiver<Call>) -> Option<Input> {
        let attempted = self.outbox.results.try_recv().ok().map(Input::AttemptResult);
        attempted
            .or_else(|| self.evaluations.running.try_join_next().map(Input::Evaluated))
            .or_else(|| calls.try_recv().ok().map(Input::Call))
    }

    fn take(&mut self, input: Input) -> Result<(), ApiError> {
        match input {
            Input::Call(Call { message, reply }) => {
                let response = self.handle(message);
                let acknowledges = matches!(response, Ok(RulerResponse::Acknowledged { .. }));
                if acknowledges && mutant!("acknowledged_before_commit") {
                    let _ = reply.send(response);
                    return Ok(());
                }
                if acknowledges && self.outbox.held.iter().any(|id| self.is_needless(id)) {
                    self.after_handover.push((reply, response));
                } else {
                    self.uncommitted.responses.push((reply, response));
                }
            }
            Input::Evaluated(evaluated) => {
                self.evaluated(
                    evaluated.map_err(|error| ApiError::new(ErrorCode::Internal, error.to_string()))?,
                );
            }
            Input::AttemptResult(attempted) => self.attempted(attempted),
        }
        Ok(())
    }

    /// Starts a reconciliation if the external labels or the relabelling have changed. Such a change can alter the
    /// labels of every alert of a rule, and thereby the alert's identity.
    fn follow_labeling(&mut self) {
        let labeling = labeling(&self.leadership, &self.name);
        let address =
            |labeling: &Option<Arc<dyn AlertLabeling>>| labeling.as_ref().map(|one| Arc::as_ptr(one).addr());
        if address(&labeling) != address(&self.labeling) {
            self.labeling = labeling;
            self.reconcile();
        }
    }
}

/// Returns how the alerts of rules are labelled for the tenant's routes. Below format level 6 they keep their labels,
/// because a leader of an earlier release would never resolve an alert whose labels aren't its rule's.
fn labeling(leadership: &Leadership, tenant: &str) -> Option<Arc<dyn AlertLabeling>> {
    leadership
        .evaluator
        .external
        .labeling(tenant)
        .filter(|_| leadership.log.formats() >= rows::Formats::Level6)
}

/// Refuses every call of a tenant whose rows can't be decoded. The rows stay, and other tenants are not affected.
async fn refuse_all(
    tenant: &str,
    error: &rows::LoadError,
    mut calls: mpsc::Receiver<Call>,
) -> Result<(), ApiError> {
    let what =
        format!("the stored rules and alerts of tenant {tenant} can't be read by this version ({error})");
    tracing::error!("{what}");
    while let Some(call) = calls.recv().await {
        let _ = call
            .reply
            .send(Err(ApiError::new(ErrorCode::Internal, what.clone())));
    }
    Ok(())
}
