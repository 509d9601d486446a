//! Runs one alert storm on a new cluster.

use std::fmt::Write as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::ScopedJoinHandle;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use serde_json::{Value, json};

use super::probes::{self, Span, Worst};
use super::report::Figures;
use super::{Args, Grouping, Kill};
use crate::measure::{self, now_ms};
use crate::servers::{Product, Running, until};
use crate::tenant::Tenant;
use crate::webhook::Webhook;

const STORM_PATH: &str = "/storm";
const OTHER_PATH: &str = "/other";
const LEADER_METRIC: &str = "quorate_group_leader_node{group=\"65536\"} ";
const SERIES_PER_REQUEST: u64 = 10_000;
/// The timeout of each step of the preparation, and of the election.
const WAIT_LIMIT: Duration = Duration::from_secs(120);
/// The lead time before the evaluation that starts the storm (the tick). Probes begin this long before the tick, and
/// the rule is applied at about the same time.
const LEAD_MS: i64 = 1_500;
/// How long the measurement continues after each of two events: the tick after the storm, at which alerts may be
/// repeated, and the deletion of the rule.
const AFTERMATH_MS: i64 = 4_000;

struct Storm<'a> {
    args: &'a Args,
    kill: Kill,
    running: Running,
    webhook: Webhook,
    /// The storm's tenant, and the other one.
    tenants: [Tenant; 2],
}

/// What happened to the cluster.
#[derive(Default)]
struct Course {
    /// The index of the killed node, and its peak memory in bytes.
    killed: Option<(usize, u64)>,
    election: Option<Span>,
    last_error: String,
    final_deletion: Option<Span>,
}

pub(crate) fn measure(args: &Args, grouping: Grouping, kill: Kill) -> Result<Figures> {
    eprintln!(
        "{}",
        format!("grouping {grouping:?}, kill {kill:?} ...").to_lowercase()
    );
    let directory = args.data.directory()?;
    let running = Product::Quorate.start_with(directory.path(), |command| {
        // Each series gets only one sample, so the lookback must cover the whole run.
        command.env("QUORATE_READ_LOOKBACK", "2h");
        command.envs(
            args.max_alerts
                .map(|most| ("QUORATE_ALERTING_MAX_ALERTS", most.to_string())),
        );
    })?;
    // Send requests to a follower first, because that is where two out of three requests arrive.
    let mut targets = running.targets.clone();
    targets.rotate_left(until(WAIT_LIMIT, || leader(&running.targets[0]))? + 1);
    let storm = Storm {
        args,
        kill,
        running,
        webhook: Webhook::start(),
        tenants: ["storm", "other"].map(|name| Tenant::new(name, targets.clone())),
    };
    let tick_ms = storm.prepare(grouping)?;
    let figures = storm.observe(grouping, tick_ms)?;
    storm.running.kill()?;
    if !figures.failures.is_empty() {
        eprintln!("logs and data stay in {}", directory.keep().display());
    }
    Ok(figures)
}

impl Storm<'_> {
    /// Stores the series and starts the other tenant's alerts. Returns the time of one of the ticks of the storm's rule
    /// group.
    fn prepare(&self, grouping: Grouping) -> Result<i64> {
        let [tenant, other] = &self.tenants;
        let group_by = match grouping {
            Grouping::One => "alertname",
            Grouping::Each => "...",
        };
        until(WAIT_LIMIT, || {
            tenant.configure_notifications(&self.routing(STORM_PATH, group_by, "1s"))
        })?;
        other.configure_notifications(&self.routing(OTHER_PATH, "...", "0s"))?;
        // This rule records the times of the group's ticks. A group keeps its ticks when it is edited, so they are also
        // the times at which the storm can begin.
        self.put_rule(&json!({"record": "storm:tick", "expr": "vector(time())"}))?;
        for from in (0..self.args.alerts).step_by(SERIES_PER_REQUEST as usize) {
            store_series(tenant, from..self.args.alerts.min(from + SERIES_PER_REQUEST))?;
        }
        store_series(other, 0..1)?;
        let expr = "count_values('instance', vector(time()) and on () up == 0)";
        let rules = json!({"name": "other", "interval": "1s", "rules": [{"alert": "Tick", "expr": expr}]});
        other.put_rules("other", &rules)?;
        until(WAIT_LIMIT, || {
            let is_notified = self.webhook.notified(OTHER_PATH, |all| !all.is_empty());
            ensure!(
                is_notified,
                "the other tenant isn't notified even before the storm"
            );
            let answer: Value =
                serde_json::from_str(&tenant.ask("GET", "/api/v1/query?query=storm:tick", "")?)?;
            let second = answer["data"]["result"][0]["value"][1].as_str();
            Ok(second
                .context("the storm's group isn't evaluated")?
                .parse::<i64>()?
                * 1_000)
        })
    }

    fn routing(&self, path: &str, group_by: &str, group_wait: &str) -> Value {
        json!({
            "route": {"receiver": "hook", "group_by": [group_by], "group_wait": group_wait, "group_interval": "10s"},
            "receivers": [{"name": "hook", "webhook_configs": [{"url": self.webhook.url(path)}]}],
        })
    }

    fn put_rule(&self, rule: &Value) -> Result<()> {
        let group = json!({"name": "storm", "interval": format!("{}s", self.args.interval), "rules": [rule]});
        self.tenants[0].put_rules("storm", &group)
    }

    /// Returns the first tick after `after_ms`, given the time of any tick.
    fn next_tick_ms(&self, some_tick_ms: i64, after_ms: i64) -> i64 {
        let interval_ms = i64::from(self.args.interval) * 1_000;
        after_ms - (after_ms - some_tick_ms).rem_euclid(interval_ms) + interval_ms
    }

    fn observe(&self, grouping: Grouping, some_tick_ms: i64) -> Result<Figures> {
        let tick_ms = self.next_tick_ms(some_tick_ms, now_ms() + LEAD_MS);
        sleep_until(tick_ms - LEAD_MS);
        let reset = |pid: &u32| measure::reset_peak_memory(*pid).and_then(|()| measure::memory_bytes(*pid));
        let memory_before = self
            .running
            .pids
            .iter()
            .map(reset)
            .collect::<Result<Vec<u64>>>()?;
        if self.kill == Kill::Sending {
            self.webhook.hold(STORM_PATH);
        }
        self.put_rule(&instance_down())?;
        let is_over = AtomicBool::new(false);
        let mut course = Course::default();
        let mut failures = Vec::new();
        let (end_ms, waits) = std::thread::scope(|scope| {
            let is_over = &is_over;
            let probes = [probes::silence_repeatedly, probes::delete_repeatedly].map(|probe| {
                self.tenants
                    .each_ref()
                    .map(|tenant| scope.spawn(move || probe(tenant, is_over)))
            });
            failures.extend(self.follow(tick_ms, &mut course).err());
            let end_ms = now_ms();
            is_over.store(true, Ordering::Relaxed);
            let mut join = |probe: ScopedJoinHandle<'_, Result<Vec<Span>>>| {
                let waits = probe.join().unwrap_or_else(|_| Err(anyhow!("a probe panicked")));
                let waits = waits.map_err(|error| failures.push(error)).unwrap_or_default();
                Worst::of(&waits, course.election)
            };
            (end_ms, probes.map(|of_tenants| of_tenants.map(&mut join)))
        });
        let mut memory_growth_mib = Vec::new();
        for (node, (pid, before)) in self.running.pids.iter().zip(memory_before).enumerate() {
            let peak = match course.killed {
                Some((killed, peak)) if killed == node => Ok(peak),
                _ => measure::peak_memory_bytes(*pid).with_context(|| format!("node {} has ended", node + 1)),
            };
            let peak = peak.map_err(|error| failures.push(error)).unwrap_or_default();
            memory_growth_mib.push(peak.saturating_sub(before) >> 20);
        }
        let since_tick = |to_ms| Span {
            from_ms: tick_ms,
            to_ms,
        };
        let other_waits = self
            .webhook
            .notified(OTHER_PATH, |all| probes::alert_waits(all, since_tick(end_ms)));
        let notified = self.webhook.notified(STORM_PATH, Clone::clone);
        let arrivals = || {
            notified
                .values()
                .map(|alert| since_tick(alert.first_ms).seconds())
        };
        let [silences, deletions] = waits;
        let expected = if self.args.is_over_limit() {
            0
        } else {
            self.args.alerts
        };
        Ok(Figures {
            grouping,
            kill: self.kill,
            delivered: notified.len() as u64,
            missing: (0..expected)
                .filter(|number| !notified.contains_key(number))
                .count() as u64,
            repeated: notified.values().map(|alert| u64::from(alert.times - 1)).sum(),
            first_s: arrivals().reduce(f64::min),
            last_s: arrivals().reduce(f64::max),
            killed_s: course
                .election
                .map(|election| since_tick(election.from_ms).seconds()),
            election_s: course.election.map(Span::seconds),
            killed: course.killed.map(|(node, _)| node),
            memory_growth_mib,
            other_alerts: Worst::of(&other_waits, course.election),
            silences,
            deletions,
            final_deletion_s: course.final_deletion.map(Span::seconds),
            last_error: course.last_error,
            failures: failures.iter().map(|error| format!("{error:#}")).collect(),
        })
    }

    /// Follows the storm from the tick until the rule is deleted.
    fn follow(&self, tick_ms: i64, course: &mut Course) -> Result<()> {
        let deadline_ms = tick_ms + i64::from(self.args.timeout) * 1_000;
        let outcome = if self.args.is_over_limit() {
            self.await_limit(deadline_ms)
        } else {
            self.kill_leader(tick_ms, deadline_ms, course)
                .and_then(|()| self.await_delivered(self.args.alerts, deadline_ms))
        };
        sleep_until(self.next_tick_ms(tick_ms, now_ms()) + AFTERMATH_MS);
        course.last_error = self
            .last_error()
            .unwrap_or_else(|error| format!("unknown: {error:#}"));
        let deletion = probes::timed(|| self.tenants[0].delete_rules("storm"));
        course.final_deletion = deletion.as_ref().ok().copied();
        outcome.and(deletion)?;
        let deleted_ms = now_ms();
        sleep_until(deleted_ms + AFTERMATH_MS);
        until(WAIT_LIMIT, || {
            let is_later = |second: &u64| second.cast_signed() * 1_000 > deleted_ms;
            let goes_on = self.webhook.notified(OTHER_PATH, |all| all.keys().any(is_later));
            ensure!(goes_on, "the other tenant's alerts are missing");
            Ok(())
        })
    }

    fn kill_leader(&self, tick_ms: i64, deadline_ms: i64, course: &mut Course) -> Result<()> {
        let targets = &self.running.targets;
        match self.kill {
            Kill::Never => return Ok(()),
            Kill::Tick => sleep_until(tick_ms + i64::from(self.args.kill_after_ms)),
            Kill::Half => self.await_delivered(self.args.alerts.div_ceil(2), deadline_ms)?,
            Kill::Sending => until(left_until(deadline_ms), || {
                ensure!(self.webhook.is_holding(), "no notification was begun");
                Ok(())
            })?,
        }
        let node = until(WAIT_LIMIT, || leader(&targets[0]))?;
        course.killed = Some((node, measure::peak_memory_bytes(self.running.pids[node])?));
        self.running.kill_node(node)?;
        let from_ms = now_ms();
        self.webhook.release();
        until(WAIT_LIMIT, || {
            ensure!(
                leader(&targets[(node + 1) % targets.len()])? != node,
                "no other node leads the rules"
            );
            Ok(())
        })?;
        course.election = Some(Span {
            from_ms,
            to_ms: now_ms(),
        });
        Ok(())
    }

    fn await_delivered(&self, alerts: u64, deadline_ms: i64) -> Result<()> {
        until(left_until(deadline_ms), || {
            let delivered = self.webhook.notified(STORM_PATH, |all| all.len() as u64);
            ensure!(
                delivered >= alerts,
                "{delivered} of {} alerts were delivered",
                self.args.alerts
            );
            Ok(())
        })
    }

    fn await_limit(&self, deadline_ms: i64) -> Result<()> {
        until(left_until(deadline_ms), || {
            let error = self.last_error()?;
            ensure!(
                error.contains("alerting.max_alerts"),
                "the rule's lastError names no limit: {error:?}"
            );
            Ok(())
        })
    }

    fn last_error(&self) -> Result<String> {
        let answer = self.tenants[0].ask("GET", "/api/v1/rules?exclude_alerts=true", "")?;
        let answer: Value = serde_json::from_str(&answer)?;
        let mut groups = answer["data"]["groups"].as_array().into_iter().flatten();
        let group = groups
            .find(|group| group["name"] == "storm")
            .context("the rule is gone")?;
        Ok(group["rules"][0]["lastError"]
            .as_str()
            .unwrap_or_default()
            .to_owned())
    }
}

fn instance_down() -> Value {
    json!({
        "alert": "InstanceDown",
        "expr": "up == 0",
        "labels": {"severity": "critical", "team": "platform"},
        "annotations": {
            "summary": "Instance {{ $labels.instance }} is down",
            "description": "{{ $labels.instance }} of job {{ $labels.job }} in {{ $labels.cluster }} doesn't answer: up is {{ $value }}.",
        },
    })
}

fn store_series(tenant: &Tenant, numbers: std::ops::Range<u64>) -> Result<()> {
    let mut text = String::new();
    for number in numbers {
        let cluster = number % 10;
        let namespace = number % 97;
        writeln!(
            text,
            r#"up{{job="node",instance="host-{number:07}.example.net:9100",cluster="eu-west-{cluster}",namespace="team-{namespace}",pod="node-exporter-{number:x}"}} 0"#
        )?;
    }
    until(WAIT_LIMIT, || {
        tenant.ask("POST", "/api/v1/import/prometheus", &text)
    })?;
    Ok(())
}

/// Returns the index of the node that leads the rules group, according to the node at `target`.
fn leader(target: &str) -> Result<usize> {
    let text = ureq::get(format!("http://{target}/metrics"))
        .call()?
        .body_mut()
        .read_to_string()?;
    let id = text
        .lines()
        .find_map(|line| line.strip_prefix(LEADER_METRIC)?.parse::<usize>().ok());
    id.and_then(|id| id.checked_sub(1))
        .context("no node leads the rules")
}

fn left_until(time_ms: i64) -> Duration {
    Duration::from_millis(u64::try_from(time_ms - now_ms()).unwrap_or(0))
}

fn sleep_until(time_ms: i64) {
    std::thread::sleep(left_until(time_ms));
}
