//! The state of the link from this node to one peer, from the outcomes of its probes and checks.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quorate_fault::mutant;
use quorate_raft_log::MAX_ROUND_TRIP;

use super::hold_down::HoldDown;

/// The timeout of a ping. It covers a new connection, its handshake and one request, and allows for a lost packet.
pub const PING_TIMEOUT: Duration = Duration::from_millis(1_500);
/// The number of recent probes whose lowest time is taken as the round trip. Several are needed, because a lost packet
/// delays a single probe.
const SAMPLES: usize = 3;
/// A link is reported as slow after this many slow probes in a row. Fewer wouldn't do, because a lossy link
/// occasionally has three in a row.
const SLOW_SAMPLES: usize = 5;
/// A link's *usual* round trip is the lowest one in the current or the previous period of this length. Probes that were
/// made while a node's CPUs were busy don't count.
const USUAL_PERIOD: Duration = Duration::from_secs(3_600);
/// A link flaps if two of its probes were overdue within this time.
const FLAP_PERIOD: Duration = Duration::from_secs(60);
/// The margin for noise. A round trip counts as much longer than another only if it is longer than twice the other plus
/// this margin.
const NOISE: Duration = Duration::from_millis(30);

/// Whether `round_trip` exceeds `other` by enough to slow writes down.
pub(super) fn is_much_longer(round_trip: Duration, other: Duration) -> bool {
    round_trip > 2 * other + NOISE
}

/// How a link from one node to another works.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LinkState {
    /// The link works.
    Up,
    /// The link's round trip is above [`MAX_ROUND_TRIP`], or much longer than usual.
    Slow,
    /// Neither an open connection nor a new one works, or the link flaps. The other node may be down too.
    Down,
}

/// What a check has found to work on a direct link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reach {
    /// A new connection can be made and used.
    NewConnections,
    /// Only the connection that carries the probes works, as behind a firewall that blocks new connections but keeps
    /// established ones.
    OpenConnection,
    /// No request gets through.
    Nothing,
}

/// What a node knows of its link to a peer. All times are on the clock of the node that holds this value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Observation {
    pub(super) state: LinkState,
    /// When the link entered this state, or when new connections started or stopped failing. For a link that is down,
    /// this is when the first failed check began.
    pub(super) since: Duration,
    /// When the last successful probe began. If the link is down, when the last failed check began.
    pub(super) probed: Duration,
    /// The part of a probe's time that is spent on the network. `None` until there are enough probes.
    pub(super) round_trip: Option<Duration>,
    /// The node through which the peer is reached while the link is down.
    pub(super) relay: Option<u64>,
    /// Whether new connections fail while the link works. All requests then share the connection that is already open.
    pub(super) refuses_connections: bool,
}

impl Observation {
    /// Whether requests get to the peer, directly or through a relay.
    pub(super) fn is_usable(&self) -> bool {
        self.state != LinkState::Down || self.relay.is_some()
    }
}

/// The time of one probe.
#[derive(Debug, Clone, Copy)]
struct Sample {
    total: Duration,
    /// The total minus the time that the two nodes may have waited for a CPU.
    on_network: Duration,
}

/// This node's link to one peer.
#[derive(Debug)]
pub(super) struct Link {
    pub(super) seen: Observation,
    /// The last probes, of which the newest is first.
    samples: VecDeque<Sample>,
    /// The lowest round trips of the present and the previous [`USUAL_PERIOD`].
    lowest: [Duration; 2],
    period_began: Duration,
    /// Keeps traffic on the relay while the direct link flaps.
    hold_down: HoldDown,
    /// When the last two overdue probes were noticed, the newest first.
    overdue: [Option<Duration>; 2],
    /// Whether there were requests or entries since the last call of `take_idleness`.
    has_traffic: AtomicBool,
}

impl Link {
    pub(super) fn new(now: Duration) -> Link {
        Link {
            seen: Observation {
                state: LinkState::Up,
                since: now,
                probed: now,
                round_trip: None,
                relay: None,
                refuses_connections: false,
            },
            samples: VecDeque::new(),
            lowest: [Duration::MAX; 2],
            period_began: now,
            hold_down: HoldDown::default(),
            overdue: [None; 2],
            has_traffic: AtomicBool::new(false),
        }
    }

    /// Records the response to a probe. `cpu_delay` is an upper bound of the time that the probe spent waiting for a
    /// CPU on the two nodes.
    pub(super) fn responded(&mut self, began: Duration, cpu_delay: Duration, now: Duration) {
        let total = now.saturating_sub(began);
        // A probe through a relay says nothing about the direct link. A probe slower than `PING_TIMEOUT` is ignored
        // too, because the next check would fail on such a link.
        if self.is_down() && (self.seen.relay.is_some() || total > PING_TIMEOUT) {
            return;
        }
        self.hold_down.observe(true, now);
        if now.saturating_sub(self.period_began) >= USUAL_PERIOD {
            self.lowest = [Duration::MAX, self.lowest[0]];
            self.period_began = now;
        }
        // Update the usual round trip only while the CPUs aren't busy. The first probes are left out too, because the
        // CPU delay isn't measured yet at that time.
        if cpu_delay < NOISE && self.samples.len() >= SAMPLES {
            self.lowest[0] = self.lowest[0].min(total);
        }
        // `cpu_delay` is only an upper bound, so subtracting it may remove too much. The result is therefore kept at or
        // above the usual round trip. Otherwise a busy node would seem nearer than it is.
        let on_network = total
            .saturating_sub(cpu_delay)
            .max(self.usual().unwrap_or_default())
            .min(total);
        self.samples.push_front(Sample { total, on_network });
        self.samples.truncate(SLOW_SAMPLES);
        self.seen.probed = began;
        self.seen.round_trip = self.lowest_on_network(SAMPLES);
        let is_slow = self
            .lowest_on_network(SLOW_SAMPLES)
            .is_some_and(|time| self.is_slow(time));
        self.enter(if is_slow { LinkState::Slow } else { LinkState::Up }, began);
    }

    pub(super) fn note_overdue_probe(&mut self, now: Duration) {
        self.overdue = [Some(now), self.overdue[0]];
    }

    /// Whether the link flaps: it counts as up, although its probes keep being overdue. A slow link doesn't count as
    /// flapping, because its probes are overdue only from waiting in a queue.
    pub(super) fn flaps(&self, now: Duration) -> bool {
        let is_recent = |noticed: Duration| now.saturating_sub(noticed) < FLAP_PERIOD;
        self.seen.state == LinkState::Up && self.overdue[1].is_some_and(is_recent)
    }

    /// Returns the lowest network time of the last `count` probes, or `None` if there were fewer probes.
    fn lowest_on_network(&self, count: usize) -> Option<Duration> {
        let times = self.samples.iter().take(count).map(|sample| sample.on_network);
        times.min().filter(|_| self.samples.len() >= count)
    }

    fn is_slow(&self, round_trip: Duration) -> bool {
        round_trip > MAX_ROUND_TRIP || self.is_unusually_long(round_trip)
    }

    /// Whether `round_trip` is much longer than the usual one of this link.
    pub(super) fn is_unusually_long(&self, round_trip: Duration) -> bool {
        self.usual()
            .is_some_and(|usual| is_much_longer(round_trip, usual))
    }

    fn usual(&self) -> Option<Duration> {
        let lowest = self.lowest[0].min(self.lowest[1]);
        (lowest != Duration::MAX).then_some(lowest)
    }

    /// Notes the outcome of a check. `relayed` is the round trip through the relay, if the link has one.
    pub(super) fn checked(
        &mut self,
        reach: Reach,
        relayed: Option<Duration>,
        began: Duration,
        now: Duration,
    ) {
        let works = match reach {
            Reach::NewConnections => true,
            Reach::OpenConnection => !mutant!("new_connections_decide"),
            Reach::Nothing => false,
        };
        let refuses_connections = works && reach == Reach::OpenConnection;
        if refuses_connections != self.seen.refuses_connections {
            self.seen.refuses_connections = refuses_connections;
            self.seen.since = began;
        }
        let is_trusted = self.hold_down.observe(works, now);
        let is_relay_slow =
            relayed.is_some_and(|time| self.is_unusually_long(time) && !mutant!("slow_relay_kept"));
        if !works {
            self.enter(LinkState::Down, began);
            self.samples.clear();
            self.seen.probed = began;
            self.seen.round_trip = None;
        } else if self.is_down() && (is_trusted || is_relay_slow || self.seen.relay.is_none()) {
            self.enter(LinkState::Up, began);
            self.seen.probed = began;
            self.seen.relay = None;
        }
    }

    pub(super) fn is_down(&self) -> bool {
        self.seen.state == LinkState::Down
    }

    fn enter(&mut self, state: LinkState, at: Duration) {
        if self.seen.state != state {
            self.seen.state = state;
            self.seen.since = at;
        }
    }

    /// Returns the shortest time of the recent probes, including the delays of busy nodes. It is known from the first
    /// probe on.
    pub(super) fn request_time(&self) -> Option<Duration> {
        self.samples.iter().take(SAMPLES).map(|sample| sample.total).min()
    }

    /// Whether the next probes are unlikely to change anything.
    pub(super) fn is_settled(&self) -> bool {
        let (Some(round_trip), Some(last)) = (self.seen.round_trip, self.samples.front()) else {
            return false;
        };
        !is_much_longer(last.total, round_trip)
            && self.is_slow(round_trip) == (self.seen.state == LinkState::Slow)
    }

    pub(super) fn note_traffic(&self) {
        // Every request runs this, so the flag is read first: an unconditional write would make the threads contend.
        if !self.has_traffic.load(Ordering::Relaxed) {
            self.has_traffic.store(true, Ordering::Relaxed);
        }
    }

    /// Whether the link is up, is settled, and has had no traffic since the last call.
    pub(super) fn take_idleness(&self) -> bool {
        let had_traffic = self.has_traffic.swap(false, Ordering::Relaxed);
        !had_traffic && self.seen.state == LinkState::Up && self.is_settled()
    }
}
