//! The reports of links that nodes exchange. Times are sent as ages, so the nodes' clocks don't have to agree.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_proto::internal::{ConnectivityReport, LinkReport};

use super::link::{LinkState, Observation};

/// What one node has reported.
#[derive(Debug, Clone)]
pub(super) struct Report {
    pub(super) received: Duration,
    /// The reporting node's links, keyed by the node that each leads to.
    pub(super) links: BTreeMap<u64, Observation>,
    pub(super) failing_sources: u32,
    pub(super) incarnation: u64,
    /// The reporting node's *CPU delay*: how long its requests wait for a CPU. `None` if the node runs release 0.7.0,
    /// which doesn't report that.
    pub(super) cpu_delay: Option<Duration>,
}

impl Report {
    pub(super) fn decode(report: &ConnectivityReport, now: Duration) -> Report {
        let at = |age_ms| now.saturating_sub(Duration::from_millis(age_ms));
        let links = report.links.iter().map(|link| {
            let state = match (link.is_down, link.is_slow) {
                (true, _) => LinkState::Down,
                (false, true) => LinkState::Slow,
                (false, false) => LinkState::Up,
            };
            let seen = Observation {
                state,
                since: at(link.age_ms),
                probed: at(link.probed_ms_ago),
                round_trip: link.round_trip_us.map(|us| Duration::from_micros(us.into())),
                relay: link.relay,
                refuses_connections: link.refuses_connections,
            };
            (link.to, seen)
        });
        Report {
            received: now,
            links: links.collect(),
            failing_sources: report.failing_sources,
            incarnation: report.start_count,
            cpu_delay: report.cpu_delay_us.map(|us| Duration::from_micros(us.into())),
        }
    }
}

pub(super) fn encode_link(to: u64, seen: &Observation, now: Duration) -> LinkReport {
    let age_ms = |at| u64::try_from(now.saturating_sub(at).as_millis()).unwrap_or(u64::MAX);
    LinkReport {
        to,
        is_down: seen.state == LinkState::Down,
        is_slow: seen.state == LinkState::Slow,
        age_ms: age_ms(seen.since),
        probed_ms_ago: age_ms(seen.probed),
        round_trip_us: seen.round_trip.map(micros),
        relay: seen.relay,
        refuses_connections: seen.refuses_connections,
    }
}

pub(super) fn micros(time: Duration) -> u32 {
    u32::try_from(time.as_micros()).unwrap_or(u32::MAX)
}
