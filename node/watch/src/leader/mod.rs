//! What the leader of the watch group does: evaluates rules, decides who is told, and has it sent.
//!
//! All state is in the group's table. The leader holds it in memory, changes it there, and commits the changes before
//! anybody hears of them: before an answer, and before a notification is sent. If a commit fails, it begins anew from
//! the table.

pub(crate) mod requests;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use quorate_alerting::notify::{Alert, Context, Fate};
use quorate_alerting::rules::{ActiveAlert, AlertState, RuleGroup};
use quorate_api::{ApiError, WatchAnswer};
use quorate_fault::mutant;
use quorate_proto::{DEFAULT_TENANT, ErrorCode};
use quorate_series::Labels;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::{JoinError, JoinSet};

use crate::ask::{Ask, Call};
use crate::evaluate::{Evaluator, Job, end_of};
use crate::ground::Log;
use crate::schedule::Schedule;
use crate::table::{Change, Table, decode_reply};
use crate::tenant::{GroupName, Progress, Tenant, load};
use crate::{Watch, send};

/// How long an election may take to be confirmed.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(2);
/// Shortest and longest sleep.
const PAUSE: (Duration, Duration) = (Duration::from_millis(5), Duration::from_secs(1));

/// What came of a bundle's evaluation.
struct Evaluated {
    tenant: Arc<str>,
    jobs: Vec<Job>,
    result: Result<(), ApiError>,
}

/// The state of the watch group, at its leader.
pub(crate) struct Leader<'a> {
    pub(crate) watch: &'a Arc<Watch>,
    evaluator: Evaluator,
    log: Arc<dyn Log>,
    term: u64,
    /// The number of the state that the tenants are.
    number: u64,
    pub(crate) tenants: BTreeMap<String, Tenant>,
    schedules: BTreeMap<String, Schedule>,
    /// Notifications that the leader before may still be sending.
    held: HashSet<(String, String)>,
    /// They end with the lead.
    evaluations: JoinSet<Evaluated>,
    turns: Arc<Semaphore>,
}

/// Leads until this replica doesn't any more, or something fails.
pub(crate) async fn lead(
    watch: &Arc<Watch>,
    evaluator: Evaluator,
    table: &Table,
    (log, term): (&Arc<dyn Log>, u64),
    calls: &mut mpsc::Receiver<Call>,
) -> Result<(), ApiError> {
    log.catch_up(CONFIRM_TIMEOUT).await?;
    let state = table.state();
    let tenants = load(&state.rows).map_err(|what| ApiError::new(ErrorCode::Internal, what))?;
    let mut handed_over = std::pin::pin!(tokio::time::timeout(
        send::LONGEST_ATTEMPT,
        watch.others_are_quiet()
    ));
    let mut leader = Leader {
        watch,
        evaluator,
        log: log.clone(),
        term,
        number: state.number,
        tenants,
        schedules: BTreeMap::new(),
        held: HashSet::new(),
        evaluations: JoinSet::new(),
        turns: Arc::new(Semaphore::new(watch.options.max_concurrent)),
    };
    leader.take_over();
    if leader.number == 0 {
        leader.plant().await;
    }
    loop {
        if log.lead_term() != Some(term) {
            return Ok(());
        }
        leader.evaluate_due();
        leader.flush_due();
        if mutant!("told_before_commit") {
            leader.send_all();
        }
        leader.commit().await?;
        leader.send_all();
        let pause = leader.pause();
        tokio::select! {
            _ = log.changed(Some(term)) => return Ok(()),
            Some(call) = calls.recv() => leader.serve(call, calls).await?,
            Some(evaluated) = leader.evaluations.join_next() => {
                leader.evaluated(evaluated)?;
                while let Some(evaluated) = leader.evaluations.try_join_next() {
                    leader.evaluated(evaluated)?;
                }
            }
            _ = &mut handed_over, if !leader.held.is_empty() => leader.held.clear(),
            () = tokio::time::sleep(pause) => {}
        }
    }
}

impl Leader<'_> {
    fn take_over(&mut self) {
        let now_ms = self.watch.clock.now_ms();
        for (name, tenant) in &mut self.tenants {
            let config = tenant.config.clone();
            tenant.notifications.regroup(self.watch.context(&config, now_ms));
            let intents = tenant
                .notifications
                .intents
                .iter()
                .map(|(id, _)| (name.clone(), id.clone()));
            if !mutant!("no_wait_for_old_leader") {
                self.held.extend(intents);
            }
            let schedule = self.schedules.entry(name.clone()).or_default();
            for (group_name, group) in tenant.rules.iter() {
                let unknown = vec![None; group.rules.len()];
                schedule.add(self.watch, (name, tenant), (group_name, group), unknown);
            }
        }
        self.watch.metrics.leading.set(1);
        tracing::info!(
            tenants = self.tenants.len(),
            "this node evaluates rules and sends notifications now"
        );
    }

    /// Gives a new cluster what it is to begin with.
    async fn plant(&mut self) {
        for request in self.watch.options.seed.clone() {
            if let Err(error) = requests::answer(self, DEFAULT_TENANT, request).await {
                tracing::error!(%error, "a file of rules or notifications isn't used");
            }
        }
    }

    /// Has the tenant's notifications changed.
    pub(crate) fn with_notifications<T>(
        &mut self,
        tenant: &str,
        change: impl FnOnce(&mut quorate_alerting::notify::Notifications, Context<'_>) -> T,
    ) -> T {
        let now_ms = self.watch.clock.now_ms();
        let tenant = self.tenants.entry(tenant.to_owned()).or_default();
        let config = tenant.config.clone();
        change(&mut tenant.notifications, self.watch.context(&config, now_ms))
    }

    /// Begins to evaluate each group whose next tick has come.
    fn evaluate_due(&mut self) {
        for (name, schedule) in &mut self.schedules {
            let Some(tenant) = self.tenants.get(name) else {
                continue;
            };
            for mut jobs in schedule.take_due(self.watch, tenant) {
                let (evaluator, turns) = (self.evaluator.clone(), self.turns.clone());
                let tenant = Arc::from(name.as_str());
                self.evaluations.spawn(async move {
                    let _turn = turns.acquire_owned().await;
                    let result = evaluator.run(&tenant, &mut jobs).await;
                    Evaluated { tenant, jobs, result }
                });
            }
        }
    }

    fn evaluated(&mut self, evaluated: Result<Evaluated, JoinError>) -> Result<(), ApiError> {
        let Evaluated { tenant, jobs, result } =
            evaluated.map_err(|error| ApiError::new(ErrorCode::Internal, error.to_string()))?;
        for job in jobs {
            let Some(schedule) = self.schedules.get_mut(&*tenant) else {
                break;
            };
            if let Err(error) = &result {
                schedule.postpone(self.watch, &job);
                self.watch.metrics.failed_ticks.inc();
                tracing::debug!(%tenant, group = job.version.name.group, %error, "a tick isn't evaluated yet");
            } else if schedule.done(self.watch, &job) {
                self.count(&tenant, job);
            }
        }
        Ok(())
    }

    /// Takes what a tick made into the state.
    fn count(&mut self, tenant_name: &str, job: Job) {
        let Some(tenant) = self.tenants.get_mut(tenant_name) else {
            return;
        };
        let (name, url) = (&job.version.name, &self.watch.options.external_url);
        self.watch.metrics.tick(&job, self.watch.clock.now_ms());
        let took = job
            .rules
            .iter()
            .map(|rule| (rule.error.clone(), micros(rule.took)));
        let progress = Progress {
            last_tick_ms: job.tick_ms,
            rules: took.collect(),
        };
        tenant.progress.put(name.clone(), progress);
        let (mut row, mut news) = ((name.clone(), 0), Vec::new());
        for ((at, done), rule) in (0..).zip(job.rules).zip(&job.version.group.rules) {
            row.1 = at;
            let before = tenant.active.get(&row).map(Vec::as_slice).unwrap_or_default();
            news.extend(changes(before, &done.alerts, &rule.expr, job.tick_ms, url));
            match done.alerts.is_empty() {
                true => drop(tenant.active.remove(&row)),
                false => tenant.active.put(row.clone(), done.alerts),
            }
        }
        self.tell(tenant_name, news);
    }

    fn tell(&mut self, tenant: &str, news: Vec<Alert>) {
        self.with_notifications(tenant, |notifications, context| {
            for alert in news {
                notifications.put(alert, context);
            }
        });
    }

    /// A rule group was added, changed or removed; `old` is what it was. A rule that has the same name and labels keeps
    /// its alerts, wherever it stands now. Alerts and series of the other old rules end.
    pub(crate) fn replaced(&mut self, tenant_name: &str, name: &GroupName, old: &RuleGroup) {
        let (now_ms, url) = (self.watch.clock.now_ms(), &self.watch.options.external_url);
        let Some(tenant) = self.tenants.get_mut(tenant_name) else {
            return;
        };
        let schedule = self.schedules.entry(tenant_name.to_owned()).or_default();
        let mut left = Vec::new();
        for ((at, rule), written) in (0..).zip(&old.rules).zip(schedule.remove(name)) {
            left.push((rule, tenant.active.remove(&(name.clone(), at)), written));
        }
        if let Some(group) = tenant.rules.get(name) {
            let mut all_written = Vec::new();
            for (at, rule) in (0..).zip(&group.rules) {
                let same = left.iter().position(|(old, ..)| {
                    (old.kind, &old.name, &old.labels) == (rule.kind, &rule.name, &rule.labels)
                });
                let (_, alerts, written) = same.map_or((rule, None, None), |same| left.remove(same));
                if let Some(alerts) = alerts {
                    tenant.active.put((name.clone(), at), alerts);
                }
                all_written.push(written);
            }
            schedule.add(self.watch, (tenant_name, tenant), (name, group), all_written);
        } else {
            tenant.progress.remove(name);
        }
        let (mut over, mut ends) = (Vec::new(), Vec::new());
        // A tick may have begun in this very millisecond.
        let end_ms = now_ms + 1 - self.watch.query_offset_ms(old);
        for (rule, alerts, written) in left {
            over.extend(changes(&alerts.unwrap_or_default(), &[], &rule.expr, now_ms, url));
            ends.extend(
                written
                    .unwrap_or_default()
                    .iter()
                    .map(|labels| (end_ms, end_of(labels))),
            );
        }
        self.tell(tenant_name, over);
        let (recorder, tenant) = (self.evaluator.recorder.clone(), Arc::from(tenant_name));
        // If this fails, the series end with the lookback of queries.
        tokio::spawn(async move { recorder.write(tenant, ends).await });
    }

    fn flush_due(&mut self) {
        let now_ms = self.watch.clock.now_ms();
        let due = self.tenants.iter().filter(|(_, tenant)| {
            tenant
                .notifications
                .next_flush_ms()
                .is_some_and(|at| at <= now_ms)
        });
        let due: Vec<String> = due.map(|(name, _)| name.clone()).collect();
        for name in due {
            self.with_notifications(&name, |notifications, context| {
                notifications.flush(context, &mut send::new_id);
            });
        }
    }

    /// Commits what changed. Afterwards others may know of it.
    async fn commit(&mut self) -> Result<(), ApiError> {
        let mut rows = Vec::new();
        for (name, tenant) in &mut self.tenants {
            tenant.take_changes(name, &mut rows);
        }
        if rows.is_empty() {
            return Ok(());
        }
        let change = Change {
            from: self.number,
            rows,
        };
        let bytes = change
            .encode()
            .map_err(|what| ApiError::new(ErrorCode::Internal, what))?;
        match decode_reply(&self.log.propose(bytes).await?) {
            Ok(number) => {
                self.number = number;
                Ok(())
            }
            Err(number) => Err(ApiError::new(
                ErrorCode::NotLeader,
                format!("the state has changed from {} to {number}", self.number),
            )),
        }
    }

    /// Sends what is decided and not being sent.
    fn send_all(&mut self) {
        for (name, tenant) in &self.tenants {
            for (id, intent) in tenant.notifications.intents.iter() {
                let key = (name.clone(), id.clone());
                if intent.fate != Fate::Open || self.held.contains(&key) {
                    continue;
                }
                let Some(turn) = send::Turn::take(self.watch, key) else {
                    continue;
                };
                let receiver = tenant.config.receivers.get(&intent.group.receiver);
                let integration = receiver.and_then(|all| all.get(intent.integration as usize));
                let sending = send::Sending {
                    turn,
                    log: self.log.clone(),
                    term: self.term,
                    intent: intent.clone(),
                    config: tenant.config.clone(),
                    integration: integration.cloned(),
                };
                tokio::spawn(sending.run());
            }
        }
    }

    /// Answers a call, and those that wait behind it, with one commit.
    async fn serve(&mut self, call: Call, calls: &mut mpsc::Receiver<Call>) -> Result<(), ApiError> {
        let mut answers = Vec::new();
        let mut next = Some(call);
        while let Some(call) = next {
            let answer = match call.ask {
                Ask::Request { tenant, request } => requests::answer(self, &tenant, request).await,
                Ask::IsQuiet => Err(ApiError::new(ErrorCode::Internal, "a question came as a change")),
                Ask::Outcome {
                    tenant,
                    intent,
                    attempts,
                    failure,
                } => {
                    self.with_notifications(&tenant, |notifications, context| match failure {
                        None => notifications.delivered(&intent, attempts, context),
                        Some((fate, why)) => notifications.failed(&intent, fate, &why, context),
                    });
                    Ok(WatchAnswer::Done)
                }
            };
            answers.push((call.reply, answer));
            next = calls.try_recv().ok();
        }
        let committed = self.commit().await;
        for (reply, answer) in answers {
            let answer = match &committed {
                Ok(()) => answer,
                Err(error) => answer.and(Err(error.clone())),
            };
            // The caller may have gone.
            let _ = reply.send(answer);
        }
        committed
    }

    /// Until something is due.
    fn pause(&self) -> Duration {
        let now_ms = self.watch.clock.now_ms();
        let flushes = self
            .tenants
            .values()
            .filter_map(|tenant| tenant.notifications.next_flush_ms());
        let ticks = self.schedules.values().filter_map(Schedule::next_ms);
        let next_ms = flushes.chain(ticks).min().unwrap_or(i64::MAX);
        let until = u64::try_from(next_ms.saturating_sub(now_ms)).unwrap_or_default();
        Duration::from_millis(until).clamp(PAUSE.0, PAUSE.1)
    }
}

impl Drop for Leader<'_> {
    fn drop(&mut self) {
        self.watch.metrics.leading.set(0);
    }
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

/// What somebody may be told of after an evaluation.
fn changes(
    before: &[ActiveAlert],
    after: &[ActiveAlert],
    expr: &str,
    tick_ms: i64,
    external_url: &str,
) -> Vec<Alert> {
    let firing = |alert: &&ActiveAlert| alert.state == AlertState::Firing;
    let alert = |alert: &ActiveAlert, ends_at_ms| Alert {
        labels: alert.labels.clone(),
        annotations: alert.annotations.clone(),
        starts_at_ms: alert.fired_at_ms,
        ends_at_ms,
        updated_at_ms: tick_ms,
        generator_url: quorate_alerting::chart_link(external_url, expr).into(),
    };
    let known: HashMap<&Labels, &ActiveAlert> = before
        .iter()
        .filter(firing)
        .map(|alert| (&alert.labels, alert))
        .collect();
    let still: HashSet<&Labels> = after.iter().filter(firing).map(|alert| &alert.labels).collect();
    let is_news = |now: &&ActiveAlert| {
        known
            .get(&now.labels)
            .is_none_or(|known| known.annotations != now.annotations)
    };
    let ended = known.values().filter(|alert| !still.contains(&alert.labels));
    let began = after.iter().filter(firing).filter(is_news);
    began
        .map(|now| alert(now, 0))
        .chain(ended.map(|was| alert(was, tick_ms)))
        .collect()
}
