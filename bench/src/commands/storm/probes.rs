//! The requests that tenants make during an alert storm, and how long the tenants wait for the responses.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Result;
use serde_json::json;

use crate::measure::now_ms;
use crate::servers::until;
use crate::tenant::{Tenant, silence};
use crate::webhook::NotifiedAlerts;

/// The pause between two requests of the same kind.
const PAUSE: Duration = Duration::from_millis(250);
/// How long a failing request is retried.
const WAIT_LIMIT: Duration = Duration::from_secs(60);

/// A span of time in Unix milliseconds.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Span {
    pub from_ms: i64,
    pub to_ms: i64,
}

impl Span {
    pub(crate) fn seconds(self) -> f64 {
        (self.to_ms - self.from_ms) as f64 / 1_000.0
    }

    fn overlaps(self, other: Span) -> bool {
        self.from_ms <= other.to_ms && other.from_ms <= self.to_ms
    }
}

/// The longest of some waits, in seconds. `usual_s` covers only the waits that don't overlap the election.
#[derive(Debug)]
pub(crate) struct Worst {
    pub usual_s: Option<f64>,
    /// The longest of the waits that overlap the election.
    pub election_s: Option<f64>,
}

impl Worst {
    pub(crate) fn of(waits: &[Span], election: Option<Span>) -> Worst {
        let longest = |in_election| {
            let overlaps =
                |wait: &&Span| election.is_some_and(|election| wait.overlaps(election)) == in_election;
            waits
                .iter()
                .filter(overlaps)
                .map(|wait| wait.seconds())
                .reduce(f64::max)
        };
        Worst {
            usual_s: longest(false),
            election_s: longest(true),
        }
    }
}

/// Retries a request until it succeeds, and returns the time span from the first attempt to the success.
pub(crate) fn timed<T>(request: impl FnMut() -> Result<T>) -> Result<Span> {
    let from_ms = now_ms();
    until(WAIT_LIMIT, request)?;
    Ok(Span {
        from_ms,
        to_ms: now_ms(),
    })
}

/// Keeps creating silences that match nothing until the storm is over, and returns how long each request took.
pub(crate) fn silence_repeatedly(tenant: &Tenant, is_over: &AtomicBool) -> Result<Vec<Span>> {
    repeat(is_over, |round| {
        let body = silence(&[("instance", "=", format!("spare-{round}"))]);
        timed(|| tenant.ask("POST", "/alertmanager/api/v2/silences", &body))
    })
}

/// Adds a rule and deletes it, until the storm is over. Only the deletions are timed.
pub(crate) fn delete_repeatedly(tenant: &Tenant, is_over: &AtomicBool) -> Result<Vec<Span>> {
    let group = json!({"name": "spare", "rules": [{"alert": "Spare", "expr": "vector(0) > 1"}]});
    repeat(is_over, |_| {
        until(WAIT_LIMIT, || tenant.put_rules("spare", &group))?;
        std::thread::sleep(PAUSE);
        timed(|| tenant.delete_rules("spare"))
    })
}

fn repeat(is_over: &AtomicBool, request: impl Fn(usize) -> Result<Span>) -> Result<Vec<Span>> {
    let mut waits = Vec::new();
    while !is_over.load(Ordering::Relaxed) {
        waits.push(request(waits.len())?);
        std::thread::sleep(PAUSE);
    }
    Ok(waits)
}

/// Returns how long a tenant waited for its notifications. The tenant's rule starts a new alert at every tick
/// (evaluation), and each alert is numbered by the second of its tick.
///
/// A wait starts at a tick, and ends when an alert of any later tick arrives. That is how long it takes to learn of a
/// condition that begins just after the tick. So a wait includes the evaluation interval and any skipped ticks.
pub(crate) fn alert_waits(notified: &NotifiedAlerts, storm: Span) -> Vec<Span> {
    let mut ticks: Vec<(i64, i64)> = notified
        .iter()
        .map(|(second, notified)| (second.cast_signed() * 1_000, notified.first_ms))
        .collect();
    ticks.sort_unstable();
    let mut waits = Vec::new();
    let mut to_ms = storm.to_ms;
    for (from_ms, arrived_ms) in ticks.into_iter().rev() {
        waits.push(Span { from_ms, to_ms });
        to_ms = to_ms.min(arrived_ms);
    }
    waits.retain(|wait| wait.overlaps(storm));
    waits
}

#[cfg(test)]
mod tests {
    use crate::webhook::Notified;

    use super::*;

    #[test]
    fn ticks_that_were_left_out_lengthen_the_wait() {
        let arrivals = [(10, 10_100), (11, 11_100), (15, 15_500), (16, 16_200)];
        let notified = arrivals.map(|(second, first_ms)| (second, Notified { first_ms, times: 1 }));
        let span = |from_ms, to_ms| Span { from_ms, to_ms };
        let waits = alert_waits(&notified.into(), span(10_000, 16_500));
        let worst = Worst::of(&waits, Some(span(12_000, 13_000)));
        assert_eq!((worst.usual_s, worst.election_s), (Some(1.2), Some(4.5)));
    }
}
