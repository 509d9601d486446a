//! Manages a tenant's rule groups at the leader. It starts their evaluations, applies the results, and postpones or
//! suspends groups.
//!
//! Enforces ALR-4 and ALR-5.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_alerting::rules::{ActiveAlert, Rule, RuleGroup, RuleKind};
use quorate_proto::RULE_SUSPENDED;
use quorate_ruler_api::RuleAlerts;
use tokio::sync::OwnedSemaphorePermit;

use super::evaluations::Evaluated;
use super::worker::Worker;
use crate::health::NOT_EVALUATED;
use crate::job::{Job, Scope};
use crate::message::Message;
use crate::rows::Formats;
use crate::rule_step::{bytes_of, stale_marker};
use crate::schedule::Carried;
use crate::tenant::{GroupName, Progress};
use crate::transition::{AlertChange, Transition, changes};

/// A group is suspended after this many evaluations in a row during which the leader died.
const MAX_UNFINISHED: u32 = 3;
/// How long an evaluation may be postponed, for example during an election, before its rules show the error.
const QUIET_FOR_MS: i64 = 2_000;
/// The maximum length of a rule's error message, in bytes.
const MAX_ERROR_BYTES: usize = 2_000;
/// The row of a rule with more alerts than this counts as large.
const MANY_ALERTS: usize = 500;

/// Groups that are evaluated together.
pub(super) struct Bundle {
    jobs: Vec<Job>,
    /// The permit from `Leadership::suspects`. A bundle holds it if one more unfinished evaluation would suspend its
    /// group.
    suspect: Option<OwnedSemaphorePermit>,
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

/// Returns an identifier for each rule. It stays the same when the rule moves within its group, or is edited without a
/// change of its name or labels.
fn identities(name: &GroupName, group: &RuleGroup) -> Vec<Arc<str>> {
    let mut seen = HashMap::new();
    let identities = group.rules.iter().map(|rule| {
        let same: &mut u32 = seen
            .entry((rule.kind == RuleKind::Alerting, &rule.name, &rule.labels))
            .or_default();
        *same += 1;
        let identity = (
            &name.namespace,
            &name.group,
            rule.kind,
            &rule.name,
            &rule.labels,
            *same,
        );
        format!("{identity:?}").into()
    });
    identities.collect()
}

impl Worker {
    /// Schedules the groups that were loaded.
    pub(super) fn schedule_all(&mut self) {
        let tenant = &mut self.tenant;
        let has_rule = |(name, at): &(GroupName, u32)| {
            tenant
                .rules
                .get(name)
                .is_some_and(|group| (*at as usize) < group.rules.len())
        };
        let orphans: Vec<_> = tenant
            .active
            .iter()
            .map(|(key, _)| key)
            .filter(|key| !has_rule(key))
            .cloned()
            .collect();
        for key in orphans {
            tenant.active.remove(&key);
        }
        let tenant = &self.tenant;
        for (name, group) in tenant.rules.iter() {
            let ruler = &self.leadership.ruler;
            let identities = identities(name, group);
            // Pass the loaded alerts on to the code that sends to the tenant's own Alertmanagers. The previous leader
            // has sent these alerts there, so this leader has to notify those Alertmanagers when the alerts resolve.
            for ((_, at), alerts) in tenant.active.range((name.clone(), 0)..(name.clone(), u32::MAX)) {
                let generator_url = self.link(group, &group.rules[*at as usize]);
                self.evaluations
                    .set_bytes((name.clone(), *at), bytes_of(alerts, generator_url.len()));
                self.uncommitted.rule_alerts.push(RuleAlerts {
                    tenant: self.name.clone(),
                    rule: identities[*at as usize].clone(),
                    tick_ms: tenant
                        .progress
                        .get(name)
                        .map_or(0, |progress| progress.last_tick_ms),
                    interval_ms: ruler.interval_ms(group),
                    generator_url,
                    alerts: alerts.clone(),
                    is_deleted: false,
                });
            }
            self.evaluations.schedule.add(
                ruler,
                (&self.name, tenant),
                (name, group),
                identities,
                Carried::default(),
            );
        }
    }

    /// Takes the groups that are due, and counts their evaluations as unfinished. That count has to be committed before
    /// the evaluations start, so that the next leader sees it if an evaluation crashes this node.
    pub(super) fn take_due(&mut self) -> Vec<Bundle> {
        // No evaluation begins until the alerts of the previous evaluations are routed.
        if self.backlog.len() > 0 {
            return Vec::new();
        }
        let mut bundles = Vec::new();
        let leadership = self.leadership.clone();
        for mut jobs in self.evaluations.schedule.take_due(
            &leadership.ruler,
            &self.tenant,
            &*leadership.evaluator.queries,
        ) {
            for job in jobs
                .extract_if(.., |job| !self.may_be_bundled(job))
                .collect::<Vec<_>>()
            {
                bundles.extend(self.alone(job));
            }
            bundles.extend((!jobs.is_empty()).then_some(Bundle { jobs, suspect: None }));
        }
        for job in bundles.iter().flat_map(|bundle| &bundle.jobs) {
            let name = &job.version.name;
            self.evaluations.deferred.release_group(name);
            self.tenant
                .unfinished
                .put(name.clone(), self.unfinished(name) + 1);
        }
        bundles
    }

    fn unfinished(&self, name: &GroupName) -> u32 {
        self.tenant.unfinished.get(name).copied().unwrap_or_default()
    }

    fn may_be_bundled(&self, job: &Job) -> bool {
        self.leadership.ruler.options.evaluates_rules
            && self.unfinished(&job.version.name) + 1 < MAX_UNFINISHED
    }

    /// Handles a group that must not be bundled with others.
    ///
    /// The group is suspended if it has `MAX_UNFINISHED` unfinished evaluations, or if this node doesn't evaluate
    /// rules. Otherwise the group is a suspect, which one more unfinished evaluation would suspend, and it runs in a
    /// bundle of its own. Only one suspect runs at a time, so the group is postponed if another suspect is running.
    fn alone(&mut self, job: Job) -> Option<Bundle> {
        let ruler = self.leadership.ruler.clone();
        let name = &job.version.name;
        let why = if !ruler.options.evaluates_rules {
            let node = ruler.client.network().own();
            format!("{NOT_EVALUATED}node {node} leads, and was started with alerting.evaluate_rules: false")
        } else if self.unfinished(name) >= MAX_UNFINISHED {
            tracing::error!(
                tenant = &*self.name,
                name.namespace,
                name.group,
                "a rule group is suspended"
            );
            format!(
                "{RULE_SUSPENDED}the evaluating node died {MAX_UNFINISHED} times in a row while it evaluated this group; \
                 change the group, or delete it and apply it again"
            )
        } else if let Ok(turn) = self.leadership.suspects.clone().try_acquire_owned() {
            return Some(Bundle {
                jobs: vec![job],
                suspect: Some(turn),
            });
        } else {
            self.evaluations.schedule.postpone(&ruler, &job);
            return None;
        };
        self.evaluations.schedule.suspend(&job);
        self.fail_all_rules(&job, &why);
        None
    }

    fn fail_all_rules(&mut self, job: &Job, why: &str) {
        let name = &job.version.name;
        let known = self.tenant.progress.get(name);
        let progress = Progress {
            last_tick_ms: known.map_or(job.tick_ms - 1, |known| known.last_tick_ms),
            rules: vec![(shortened(why), 0); job.rules.len()],
        };
        self.tenant.progress.put(name.clone(), progress);
        self.evaluations.are_metrics_old = true;
    }

    /// Starts evaluations. The record of their start must already be committed.
    pub(super) fn evaluate(&mut self, bundles: Vec<Bundle>) {
        for Bundle { mut jobs, suspect } in bundles {
            let scope = Scope {
                tenant: self.name.clone(),
                url: self.url.clone(),
                labeling: self.leadership.evaluator.external.labeling(&self.name),
                budget: self.accounts.alerts.clone(),
                series: self.evaluations.series.clone(),
            };
            let leadership = self.leadership.clone();
            self.evaluations.running.spawn(async move {
                let slot = leadership.ruler.slots.acquire(&scope.tenant, &jobs).await;
                let result = match slot {
                    Ok(_permits) => leadership.evaluator.run(&scope, &mut jobs).await,
                    Err(error) => Err(error.into()),
                };
                drop(suspect);
                Evaluated { jobs, result }
            });
        }
    }

    pub(super) fn evaluated(&mut self, Evaluated { jobs, result }: Evaluated) {
        let ruler = self.leadership.ruler.clone();
        for job in jobs {
            if let Err(error) = &result {
                let Some(for_ms) = self.evaluations.schedule.postpone(&ruler, &job) else {
                    continue;
                };
                ruler.metrics.failed_ticks.inc();
                self.survived(&job.version.name);
                if for_ms >= QUIET_FOR_MS {
                    self.fail_all_rules(&job, &format!("the evaluation is postponed: {}", error.message));
                }
            } else if self.evaluations.schedule.done(&ruler, &job) {
                self.count(job);
            }
        }
    }

    /// Records that an evaluation has ended without a result, but did not crash its node. The evaluation no longer
    /// counts as unfinished, and the group is resumed if it was suspended.
    pub(super) fn survived(&mut self, name: &GroupName) {
        match self.unfinished(name) {
            0 | 1 => drop(self.tenant.unfinished.remove(name)),
            count => self.tenant.unfinished.put(name.clone(), count - 1),
        }
        self.evaluations.schedule.resume(name);
        self.evaluations.are_metrics_old = true;
    }

    /// Applies the results of an evaluation to the tenant's state.
    fn count(&mut self, job: Job) {
        self.leadership.ruler.metrics.tick(&job, self.now_ms());
        let version = &job.version;
        let took = job
            .rules
            .iter()
            .map(|rule| (shortened(&rule.error), micros(rule.took)));
        let progress = Progress {
            last_tick_ms: job.tick_ms,
            rules: took.collect(),
        };
        self.tenant.progress.put(version.name.clone(), progress);
        self.tenant.unfinished.remove(&version.name);
        self.evaluations.are_metrics_old = true;
        for ((at, done), rule) in (0..).zip(job.rules).zip(&version.group.rules) {
            if rule.kind == RuleKind::Recording {
                continue;
            }
            if !done.deferred.is_empty() {
                let problem = version.problems[at as usize].clone();
                self.evaluations
                    .deferred
                    .push(version.name.clone(), done.deferred, problem);
            }
            let generator_url = self.link(&version.group, rule);
            self.set_active((version.name.clone(), at), done.alerts.clone());
            self.count_broken_templates(rule, &done.changes);
            self.backlog
                .push(done.changes, job.tick_ms, generator_url.clone());
            self.uncommitted.rule_alerts.push(RuleAlerts {
                tenant: self.name.clone(),
                rule: version.identities[at as usize].clone(),
                tick_ms: job.tick_ms,
                interval_ms: version.interval_ms,
                generator_url,
                alerts: done.alerts,
                is_deleted: false,
            });
            // Charge the new alerts to the account before `done.reservation` is dropped, so that their memory is
            // counted at all times.
            self.count_alerts();
        }
    }

    /// Logs and counts the templates that failed. As in Prometheus, a failed template expands to its error message, and
    /// the rule stays healthy.
    fn count_broken_templates(&self, rule: &Rule, changes: &[AlertChange]) {
        let alerts = changes
            .iter()
            .filter(|(transition, _)| *transition != Transition::Resolved);
        let mut errors = alerts.filter_map(|(_, alert)| alert.template_error());
        if let Some(error) = errors.next() {
            tracing::warn!(
                tenant = &*self.name,
                alert = rule.name,
                error = shortened(error),
                "a template of a rule fails"
            );
            self.leadership
                .ruler
                .metrics
                .broken_templates
                .inc_by(1 + errors.count() as u64);
        }
    }

    /// Sets the alerts of a rule, and returns the rule's previous alerts.
    fn set_active(&mut self, key: (GroupName, u32), alerts: Arc<[ActiveAlert]>) -> Arc<[ActiveAlert]> {
        let before = self.tenant.active.get(&key).cloned().unwrap_or_default();
        if Arc::ptr_eq(&before, &alerts) {
            return before;
        }
        let group = self.tenant.rules.get(&key.0);
        let rule = group.and_then(|group| Some((group, group.rules.get(key.1 as usize)?)));
        let link_bytes = rule.map_or(0, |(group, rule)| self.link(group, rule).len());
        self.evaluations
            .set_bytes(key.clone(), bytes_of(&alerts, link_bytes));
        self.uncommitted.is_large |= alerts.len() > MANY_ALERTS;
        if alerts.is_empty() {
            self.tenant.active.remove(&key);
        } else {
            self.tenant.active.put(key, alerts);
        }
        before
    }

    /// Handles a rule group that was added, changed or removed. `old` is its previous version. A rule that still has
    /// the same name and labels keeps its alerts, whatever its new position. For all other old rules, the alerts are
    /// resolved and the series get stale markers.
    pub(super) fn replaced(&mut self, name: &GroupName, old: &RuleGroup) {
        self.evaluations.deferred.release_group(name);
        self.tenant.unfinished.remove(name);
        self.evaluations.are_metrics_old = true;
        let mut left = HashMap::new();
        let mut carried = self.evaluations.schedule.remove(name);
        let written = std::mem::take(&mut carried.written);
        for (((at, rule), written), identity) in (0..).zip(&old.rules).zip(written).zip(identities(name, old))
        {
            left.insert(
                identity,
                (rule, self.set_active((name.clone(), at), Arc::default()), written),
            );
        }
        if let Some(group) = self.tenant.rules.get(name).cloned() {
            let identities = identities(name, &group);
            for (at, identity) in (0..).zip(&identities) {
                let (alerts, written) = left
                    .remove(identity)
                    .map(|(_, alerts, written)| (alerts, written))
                    .unzip();
                self.set_active((name.clone(), at), alerts.unwrap_or_default());
                carried.written.push(written.flatten());
            }
            // Clear the errors, because each is stored by the position of its rule, and that position may now belong to
            // another rule.
            self.tenant.progress.change(name, |progress| {
                progress.rules.iter_mut().for_each(|rule| rule.0.clear())
            });
            let ruler = &self.leadership.ruler;
            let tenant = (&*self.name, &self.tenant);
            self.evaluations
                .schedule
                .add(ruler, tenant, (name, &group), identities, carried);
        } else {
            self.tenant.progress.remove(name);
        }
        // The stale markers are stamped one millisecond after the current query time, because an evaluation may already
        // have written samples for that time.
        let end_ms = self.now_ms() + 1 - self.leadership.ruler.query_offset_ms(old);
        for (identity, (rule, alerts, written)) in left {
            let ends = written
                .iter()
                .flat_map(|written| written.iter())
                .map(|labels| (end_ms, stale_marker(labels)));
            // The result of the write is ignored. If it fails, the series still disappear, but only after the lookback
            // period of queries.
            drop(self.evaluations.series.write(ends.collect(), Default::default()));
            self.deleted(identity, old, rule, &alerts);
        }
    }

    fn deleted(&mut self, identity: Arc<str>, group: &RuleGroup, rule: &Rule, alerts: &[ActiveAlert]) {
        if rule.kind == RuleKind::Alerting {
            let now_ms = self.now_ms();
            let generator_url = self.link(group, rule);
            self.backlog
                .push(changes(alerts, &[]), now_ms, generator_url.clone());
            self.uncommitted.rule_alerts.push(RuleAlerts {
                tenant: self.name.clone(),
                rule: identity,
                tick_ms: now_ms,
                interval_ms: self.leadership.ruler.interval_ms(group),
                generator_url,
                alerts: Arc::default(),
                is_deleted: true,
            });
        }
    }

    pub(super) fn update_metrics(&mut self) {
        let metrics = &self.leadership.ruler.metrics;
        metrics
            .not_routed
            .inc_by(self.tenant.notifications.take_not_routed());
        if std::mem::take(&mut self.evaluations.are_metrics_old) && !self.tenant.rules.is_empty() {
            let rules = self
                .tenant
                .progress
                .iter()
                .flat_map(|(_, progress)| &progress.rules);
            let failing = rules.filter(|(error, _)| !error.is_empty()).count();
            let suspended = self.evaluations.schedule.suspended();
            let suspended = suspended
                .filter(|name| self.unfinished(name) >= MAX_UNFINISHED)
                .count();
            metrics.set_rules(&self.name, Some((failing, suspended)));
        } else if self.tenant.rules.is_empty() {
            metrics.set_rules(&self.name, None);
        }
    }
}

/// A node that loses the leadership tells the next leader that its running evaluations did not crash it.
impl Drop for Worker {
    fn drop(&mut self) {
        let groups: Vec<GroupName> = self.evaluations.schedule.busy().cloned().collect();
        if !groups.is_empty()
            && self.leadership.log.formats() >= Formats::Level6
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            let ruler = self.leadership.ruler.clone();
            let tenant = self.name.to_string();
            runtime.spawn(async move { ruler.report(Message::Survived { tenant, groups }).await });
        }
    }
}

fn shortened(error: &str) -> String {
    error[..error.floor_char_boundary(MAX_ERROR_BYTES)].to_owned()
}
