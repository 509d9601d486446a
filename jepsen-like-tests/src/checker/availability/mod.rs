//! Checks AVL-1 to AVL-5:
//!
//! * If a majority of a group's voters can talk to each other both ways, the group works within 10 s and keeps working.
//! * A node that reports itself as ready accepts writes and answers linearizable queries.
//! * Work that one node can't do goes to a node that can.
//! * A node that serves requests over working connections reports itself as ready.
//!
//! The history is divided into *periods* in which no fault begins or ends. A period is checked only if the state of its
//! links is known, and its first [`RECOVERY`] is skipped. A request that hangs counts as failed even if it succeeds
//! once the fault is healed. If a time bound is missed while other work starves the nodes of CPU, the run is reported
//! as void (inconclusive) instead of failed.

mod links;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use links::Links;

use super::Violation;
use super::starvation::{Overrun, Starvation};
use crate::history::{Action, Impairment, Observation, Operation, Phase, Service, Task};

/// How long a cluster may take to work again after a change of its links.
pub const RECOVERY: Duration = Duration::from_secs(10);
/// How long a request or a task may take on links without delay. It is far more than they need on a busy machine.
pub const MAX_DELAY: Duration = Duration::from_secs(5);
/// The default of `write.request_timeout`. No request may take longer, however slow the links are.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The number of network round trips that a request or a task may take in addition to [`MAX_DELAY`].
const ROUND_TRIPS: u64 = 4;
/// How many times faster than real time a task has to work off the backlog from the recovery period.
const CATCH_UP_SPEED: u64 = 2;
/// The maximum time between two responses that count as simultaneous. It is needed because nodes are polled at
/// different moments.
const POLL_SKEW_US: u64 = 1_000_000;

const RECOVERY_US: u64 = RECOVERY.as_micros() as u64;
const MAX_DELAY_US: u64 = MAX_DELAY.as_micros() as u64;
const REQUEST_TIMEOUT_US: u64 = REQUEST_TIMEOUT.as_micros() as u64;

/// The result of [`check_availability`].
#[derive(Debug, Default)]
pub struct Availability {
    /// The periods with a fault that were long enough to be checked.
    pub periods: u64,
    /// How many of those periods had a connected majority.
    pub with_majority: u64,
    /// The violations, at most one for each period, rule, node and service.
    pub violations: Vec<Violation>,
}

/// Checks the availability in a history. A history without availability probes has no violations.
pub fn check_availability(history: &[Operation]) -> Availability {
    let mut result = Availability::default();
    let Some(observed) = Observed::of(history) else {
        return result;
    };
    let starvation = Starvation::of(history);
    for period in periods(history) {
        let check = Check {
            starvation: &starvation,
            observed: &observed,
            links: Links(&period.impairments),
            period: &period,
            checked_us: period.span_us.start + RECOVERY_US..period.span_us.end,
        };
        if check.checked_us.start + MAX_DELAY_US >= check.checked_us.end {
            continue;
        }
        let majority = check.majority();
        if !period.impairments.is_empty() {
            result.periods += 1;
            result.with_majority += u64::from(majority.is_some());
        }
        result.violations.extend(check.all(majority.as_ref()));
    }
    result
}

/// A time in which the links don't change.
#[derive(Debug)]
struct Period {
    span_us: Range<u64>,
    impairments: Vec<Impairment>,
}

/// The periods in which services were probed and the effect of every fault is known.
fn periods(history: &[Operation]) -> Vec<Period> {
    let mut periods = Vec::new();
    let mut faults: BTreeMap<u64, Option<&[Impairment]>> = BTreeMap::new();
    let mut is_probed = false;
    let mut since_us = 0;
    for operation in history {
        let before = (is_probed, faults.clone());
        match &operation.action {
            Action::Fault { id, phase, .. } => match phase {
                Phase::Begin => _ = faults.insert(*id, None),
                Phase::End => _ = faults.remove(id),
            },
            Action::Availability { observation } => match observation {
                Observation::Began { .. } => is_probed = true,
                Observation::Ended => is_probed = false,
                Observation::Impaired { fault, impairments } => {
                    faults.insert(*fault, impairments.as_deref());
                }
                _ => continue,
            },
            _ => continue,
        }
        let known: Option<Vec<&[Impairment]>> = before.1.into_values().collect();
        periods.extend(known.filter(|_| before.0).map(|known| Period {
            span_us: since_us..operation.time_us,
            impairments: known.concat(),
        }));
        since_us = operation.time_us;
    }
    periods
}

/// A response at `/-/ready`.
#[derive(Debug)]
struct Poll<'a> {
    time_us: u64,
    error: Option<&'a str>,
}

#[derive(Debug)]
struct Request<'a> {
    span_us: Range<u64>,
    error: Option<&'a str>,
}

/// What the probes saw.
#[derive(Debug, Default)]
struct Observed<'a> {
    /// The start of the history, in milliseconds since the Unix epoch.
    start_ms: i64,
    voters: &'a [Vec<u64>],
    polls: BTreeMap<u64, Vec<Poll<'a>>>,
    requests: BTreeMap<(u64, Service), Vec<Request<'a>>>,
    /// The results of each task, sorted by the time at which they were seen. Each pair has the time at which a result
    /// was seen, and the time at which it was due.
    progress: BTreeMap<Task, Vec<(u64, u64)>>,
}

impl<'a> Observed<'a> {
    fn of(history: &'a [Operation]) -> Option<Observed<'a>> {
        let mut observed = Observed::default();
        for operation in history {
            let (time_us, Action::Availability { observation }) = (operation.time_us, &operation.action)
            else {
                continue;
            };
            match observation {
                Observation::Began { at_ms, voters, tasks } => {
                    observed.start_ms = at_ms - (time_us / 1_000) as i64;
                    observed.voters = voters;
                    for task in tasks {
                        observed.progress.entry(*task).or_default();
                    }
                }
                Observation::Readiness { node, error } => {
                    let error = error.as_deref();
                    let polls = observed.polls.entry(*node).or_default();
                    polls.push(Poll { time_us, error });
                }
                Observation::Request {
                    node,
                    service,
                    began_us,
                    error,
                } => {
                    let span_us = *began_us..time_us;
                    let error = error.as_deref();
                    let requests = observed.requests.entry((*node, *service)).or_default();
                    requests.push(Request { span_us, error });
                }
                Observation::Progress {
                    task,
                    due_us,
                    seen_us,
                } => {
                    let progress = observed.progress.entry(*task).or_default();
                    progress.push((*seen_us, *due_us));
                }
                Observation::Impaired { .. } | Observation::Ended | Observation::Stored { .. } => {}
            }
        }
        observed.progress.values_mut().for_each(|all| all.sort_unstable());
        (!observed.voters.is_empty()).then_some(observed)
    }

    fn nodes(&self) -> Vec<u64> {
        Vec::from_iter(BTreeSet::from_iter(self.voters.iter().flatten().copied()))
    }

    fn polls_in(&self, node: u64, span_us: &Range<u64>) -> &[Poll<'a>] {
        let polls = self.polls.get(&node).map_or(&[][..], Vec::as_slice);
        let position = |time_us| polls.partition_point(|poll| poll.time_us < time_us);
        let found = polls.get(position(span_us.start)..position(span_us.end));
        found.unwrap_or_default()
    }

    /// Whether the node's last response at `/-/ready` before this time said that it was ready.
    fn was_ready(&self, node: u64, time_us: u64) -> bool {
        let last = self.polls_in(node, &(0..time_us)).last();
        last.is_some_and(|poll| poll.error.is_none())
    }
}

/// The check of one period.
struct Check<'a> {
    observed: &'a Observed<'a>,
    starvation: &'a Starvation,
    period: &'a Period,
    links: Links<'a>,
    checked_us: Range<u64>,
}

impl Check<'_> {
    /// Returns the nodes that are in a connected majority of some group, or `None` unless every group has such a
    /// majority.
    fn majority(&self) -> Option<BTreeSet<u64>> {
        let mut all = BTreeSet::new();
        for voters in self.observed.voters {
            let connected = self.links.connected_majority(voters);
            if connected.is_empty() {
                return None;
            }
            all.extend(connected);
        }
        Some(all)
    }

    fn all(&self, majority: Option<&BTreeSet<u64>>) -> Vec<Violation> {
        let nodes = self.observed.nodes();
        let mut violations = Vec::new();
        for &node in nodes.iter().filter(|node| self.links.is_observable(**node)) {
            if self.observed.polls_in(node, &self.checked_us).is_empty() {
                violations.push(Violation::Idle("a node's readiness was not polled"));
            }
            violations.extend(self.serves_if_ready(node, Service::Write));
            violations.extend(self.serves_if_ready(node, Service::Query));
            // Readiness only covers the shards, and these services use other groups. So they are required to work only
            // if every group has a connected majority.
            for service in [Service::Spans, Service::Lines, Service::Command] {
                violations.extend(majority.and_then(|_| self.serves_if_ready(node, service)));
            }
            violations.extend(majority.and_then(|_| self.commands_end(node)));
            if !self.period.impairments.is_empty() && self.links.can_relay_all(&nodes) {
                violations.extend(self.one_is_ready("not_relayed", &[node]));
            } else if self.links.spare_open_connections() && self.has_served(node) {
                violations.extend(self.one_is_ready("serving_but_unready", &[node]));
            }
        }
        let Some(majority) = majority else {
            return violations;
        };
        if majority.iter().all(|node| self.links.is_observable(*node)) {
            violations.extend(self.one_is_ready("nobody_ready", &Vec::from_iter(majority.iter().copied())));
        }
        if self.links.all_reach_clients() {
            violations.extend(self.tasks_go_on());
        }
        violations
    }

    fn max_delay_us(&self, node: Option<u64>) -> u64 {
        if node.is_some_and(|node| self.links.is_unsteady(node)) {
            return REQUEST_TIMEOUT_US;
        }
        (MAX_DELAY_US + ROUND_TRIPS * 1_000 * self.links.max_round_trip_ms(node)).min(REQUEST_TIMEOUT_US)
    }

    fn serves_if_ready(&self, node: u64, service: Service) -> Option<Violation> {
        let observed = self.observed;
        let max_us = self.max_delay_us(Some(node));
        let has_warned = |request: &Request<'_>| {
            let polls = observed.polls_in(node, &(request.span_us.start..request.span_us.end + POLL_SKEW_US));
            self.links.is_unsteady(node) && polls.iter().any(|poll| poll.error.is_some())
        };
        let is_promised = |request: &&Request<'_>| {
            let began_us = request.span_us.start;
            self.checked_us.contains(&began_us) && observed.was_ready(node, began_us) && !has_warned(request)
        };
        let has_failed = |request: &&Request<'_>| {
            let Range { start, end } = request.span_us;
            // Count only the time up to the end of the period, because a later delay may be due to the next change of
            // the links.
            let is_late = end.min(self.checked_us.end) > start + max_us;
            is_late || (request.error.is_some() && end < self.checked_us.end)
        };
        let promised = Vec::from_iter(
            observed
                .requests
                .get(&(node, service))?
                .iter()
                .filter(is_promised),
        );
        let mut failed = Vec::from_iter(promised.iter().copied().filter(has_failed));
        failed.sort_by_key(|request| request.span_us.start);
        let overruns = failed.iter().map(|request| {
        let Range { start, end } = request.span_us;
        let what = format!(
            "node {node} was ready, but {} of {} requests of the kind {service:?} failed or hung; this one ended after \
                 {:.1} s: {}",
            failed.len(),
            promised.len(),
            seconds(end - start),
            request.error.unwrap_or("success")
        );
        // Look for CPU starvation in the `max_us` before the request failed or became late. If the request failed at
        // once, that window lies before the request, which is where the cause would be.
        let breach_us = end.min(start + max_us);
        self.overrun(start, breach_us.saturating_sub(max_us)..breach_us, &what)
        });
        self.starvation.judge("ready_but_failing", overruns)
    }

    /// Checks the commands that are in flight when the recovery period ends. They have the same deadline as a command
    /// that begins at that moment.
    fn commands_end(&self, node: u64) -> Option<Violation> {
        let recovered_us = self.checked_us.start;
        let due_us = recovered_us + self.max_delay_us(Some(node));
        if due_us >= self.checked_us.end || !self.observed.was_ready(node, recovered_us) {
            return None;
        }
        let commands = self.observed.requests.get(&(node, Service::Command))?.iter();
        let hanging =
            commands.filter(|command| command.span_us.start < recovered_us && command.span_us.end > due_us);
        let overruns = hanging.map(|command| {
            let Range { start, end } = command.span_us;
            let what = format!(
                "node {node} was ready, but a command that was under way ended only after {:.1} s: {}",
                seconds(end - start),
                command.error.unwrap_or("success")
            );
            self.overrun(start, recovered_us..due_us, &what)
        });
        self.starvation.judge("command_hangs", overruns)
    }

    /// Whether a node got both writes and queries in the checked time, and all of them succeeded.
    fn has_served(&self, node: u64) -> bool {
        [Service::Write, Service::Query].into_iter().all(|service| {
            let requests = self.observed.requests.get(&(node, service)).into_iter().flatten();
            let mut checked = requests
                .filter(|request| self.checked_us.contains(&request.span_us.start))
                .peekable();
            checked.peek().is_some() && checked.all(|request| request.error.is_none())
        })
    }

    /// Checks that at least one of `nodes` is ready throughout the checked time.
    fn one_is_ready(&self, rule: &'static str, nodes: &[u64]) -> Option<Violation> {
        let is_covered = |poll: &Poll<'_>| {
            let around_us = poll.time_us - POLL_SKEW_US..poll.time_us + POLL_SKEW_US;
            let mut polls = nodes
                .iter()
                .flat_map(|node| self.observed.polls_in(*node, &around_us));
            polls.any(|poll| poll.error.is_none())
        };
        let polls = nodes.iter().flat_map(|node| {
            let polls = self.observed.polls_in(*node, &self.checked_us);
            polls.iter().map(move |poll| (node, poll))
        });
        let mut uncovered = Vec::from_iter(polls.filter(|(_, poll)| !is_covered(poll)));
        uncovered.sort_by_key(|(_, poll)| poll.time_us);
        let overruns = uncovered.into_iter().map(|(node, poll)| {
            let reason = poll.error.unwrap_or_default();
            let what = format!("none of the nodes {nodes:?} was ready; node {node}: {reason}");
            // Look for CPU starvation in the whole `RECOVERY` before the poll, because a cluster may take that long to
            // become ready again.
            self.overrun(
                poll.time_us,
                poll.time_us.saturating_sub(RECOVERY_US)..poll.time_us,
                &what,
            )
        });
        self.starvation.judge(rule, overruns)
    }

    fn tasks_go_on(&self) -> Option<Violation> {
        let max_us = self.max_delay_us(None);
        let mut tasks = BTreeSet::new();
        let mut times_us = BTreeSet::new();
        for (task, progress) in &self.observed.progress {
            for since_us in stalls(progress, &self.checked_us, max_us) {
                tasks.insert(*task);
                times_us.insert(since_us);
            }
        }
        let tasks = Vec::from_iter(tasks);
        let what = format!("{tasks:?} fell behind by more than {:.1} s", seconds(max_us));
        let overrun = |since_us| self.overrun(since_us, since_us..since_us + max_us, &what);
        self.starvation
            .judge("work_stalled", times_us.into_iter().map(overrun))
    }

    fn overrun(&self, time_us: u64, window_us: Range<u64>, what: &str) -> Overrun {
        let time = jiff::Timestamp::from_millisecond(self.observed.start_ms + (time_us / 1_000) as i64);
        // The time may be before the change of the links, because a command that hangs may have been sent earlier.
        let changed_us = self.period.span_us.start;
        let relation = if time_us < changed_us { "before" } else { "after" };
        let detail = format!(
            "[{}] at {}, {:.1} s {relation} the change: {what}",
            Impairment::describe(&self.period.impairments),
            time.unwrap_or_default(),
            seconds(time_us.abs_diff(changed_us))
        );
        Overrun { window_us, detail }
    }
}

/// Returns the start of each stall of a task. After a stall, the check starts over as it does after the recovery
/// period. So a task that stalled during CPU starvation, and is still behind after the starvation has ended, gets a
/// second stall that isn't excused.
fn stalls(progress: &[(u64, u64)], checked_us: &Range<u64>, max_us: u64) -> impl Iterator<Item = u64> {
    let next = move |since_us: &u64| stalled_since(progress, &(since_us + max_us..checked_us.end), max_us);
    std::iter::successors(stalled_since(progress, checked_us, max_us), next)
}

/// If a task fell behind by more than `max_us`, returns the time up to which it had done its work. Returns `None`
/// otherwise. `progress` is as in [`Observed`].
fn stalled_since(progress: &[(u64, u64)], checked_us: &Range<u64>, max_us: u64) -> Option<u64> {
    // No progress is required before `checked_us`, while the cluster may still be recovering. Afterwards, a recording
    // rule first evaluates the ticks that it has missed, in order, so working off that backlog counts as progress.
    let (before, after) =
        progress.split_at(progress.partition_point(|(seen_us, _)| *seen_us <= checked_us.start));
    let backlog_from_us = before.iter().map(|(_, due_us)| *due_us).max();
    let mut done_until_us = backlog_from_us.unwrap_or(0).max(checked_us.start);
    for (seen_us, due_us) in after {
        if *seen_us > done_until_us + max_us {
            break;
        }
        let caught_up_us = backlog_from_us.map_or(0, |from_us| due_us.saturating_sub(from_us));
        let earned_us = (checked_us.start + caught_up_us / CATCH_UP_SPEED).min(*seen_us);
        done_until_us = done_until_us.max(*due_us).max(earned_us);
    }
    (done_until_us + max_us < checked_us.end).then_some(done_until_us)
}

fn seconds(us: u64) -> f64 {
    us as f64 / 1e6
}
