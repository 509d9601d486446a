//! The loop of one tenant: it takes its inputs, does a slice of the pending work, commits, and only then acts (ALR-1).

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

/// The most alerts that are routed and flushed between two commits. Silences and other changes come in between.
const SLICE: usize = 2_000;
/// A slice that takes longer is followed by a smaller one: routes and silences can make an alert costly.
const SLICE_TIME: Duration = Duration::from_millis(200);
/// Work on fewer alerts isn't worth a thread of its own.
const FEW: usize = 100;
/// After a takeover, escalations wait at most this long for the rules, so that one that hangs doesn't stop them.
const MAX_CATCH_UP_MS: i64 = 60_000;
/// Shortest and longest sleep.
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
    /// Responses that are held back until the previous leader has stopped sending. They answer acknowledgements of
    /// alerts that it may be about to escalate (ALR-7).
    after_handover: Vec<(oneshot::Sender<Reply>, Reply)>,
    /// The latest clock reading that the state may contain.
    latest_ms: i64,
    pub(super) silences_swept_ms: i64,
    /// How many alerts the next slice has.
    slice: usize,
}

/// What waits for the next commit.
#[derive(Default)]
pub(super) struct Uncommitted {
    responses: Vec<(oneshot::Sender<Reply>, Reply)>,
    /// The attempts that wait for their outcome to be committed.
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
    /// Works for a tenant until a commit fails, or the tenant has nothing left.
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
                // A caller that races with this retries, and gets a new worker.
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

    /// Whether stored times that lie in the future may be set back to `now_ms`. They may not if only this node's clock
    /// is behind, because they are then right for the next leader.
    fn may_set_back(&self, now_ms: i64) -> bool {
        let view = self.leadership.ruler.view.get();
        self.leadership.ruler.clock.is_trusted()
            && !view.is_some_and(|view| view.is_ahead_of(now_ms))
            && !mutant!("ruler_stays_ahead")
    }

    /// Handles a jump of the clock. If it was set back, this fails, so that the leader restarts with new timers
    /// (CLK-3).
    fn follow_clock(&mut self) -> Result<(), ApiError> {
        let now_ms = self.now_ms();
        if self.latest_ms.saturating_sub(now_ms) > MAX_CLOCK_LAG_MS && self.may_set_back(now_ms) {
            return Err(ApiError::new(ErrorCode::ClockSkew, "the clock was set back"));
        }
        if now_ms.saturating_sub(self.latest_ms) > MAX_CLOCK_LAG_MS {
            // The clock has jumped ahead. Treat that like a time without a leader, so that an acknowledged alert
            // doesn't end just because it has timed out.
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

    /// Whether the tenant has nothing stored, and nothing under way.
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

    /// Changes the tenant's notifications.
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
        // A caller may have stopped waiting.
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

    /// Returns how many alerts this step may flush, or `None` if the groups have to wait for the backlog.
    fn alerts_to_flush(&self) -> Option<usize> {
        if self.backlog.is_reconciling {
            return None;
        }
        if !self.backlog.is_within_batch {
            return Some(self.slice);
        }
        // The alerts of one evaluation go out together, because a later one may join the group of an earlier one, or
        // inhibit it. Where neither can happen, a few are flushed meanwhile: enough to keep a receiver busy, but too
        // few to slow down the routing, which the tenant's next ticks wait for.
        self.tenant
            .config
            .notifies_each_alert_alone()
            .then_some(FEW.min(self.slice))
    }

    /// Resumes escalations once the rules with alerts have caught up. They may have missed ticks before the takeover or
    /// while the cluster was quiet, and an alert may have ended in those ticks.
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

    /// Reconciles after the external labels or the relabelling have changed, because that can change the labels, and so
    /// the identity, of every alert of a rule.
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
