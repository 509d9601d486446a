//! Finds out whether a link is down, and then which node can relay for it (AVL-3).

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::TryFutureExt as _;
use futures_util::future::join;

use super::link::Reach;
use super::table::Connectivity;

/// A link is checked if a probe on its open connection takes longer than this.
pub const SUSPECT_AFTER: Duration = Duration::from_secs(1);
/// The maximum number of relays that one check tries.
const MAX_RELAYS_TRIED: usize = 2;

/// The connection over which a ping is sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Connection {
    /// The open connection that carries the probes. It leads through the relay if the link has one.
    Open,
    /// A new direct connection.
    New,
    /// A new connection through the relay with this node id.
    Relayed(u64),
}

/// What a check needs from the node that runs it. The simulation has its own implementation.
pub trait Prober: Sync {
    /// Why a ping has failed.
    type Error: Send;

    /// Returns the current time on the clock that the node's [`Connectivity`] uses.
    fn now(&self) -> Duration;

    /// Succeeds if `node` responds to a padded request within [`PING_TIMEOUT`](super::PING_TIMEOUT).
    fn ping(&self, node: u64, connection: Connection)
    -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Runs `change` on the state of the links. Afterwards, requests to `node` use the link's new route.
    fn with_link<T>(&self, node: u64, change: impl FnOnce(&mut Connectivity) -> T) -> T;
}

/// What a check has found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Checked<E> {
    /// The link is up, and needs no further check.
    Up,
    /// The link still counts as down, although it works again or only flaps. It keeps its relay until it has worked for
    /// long enough.
    Recovering,
    /// A new connection has failed with this error.
    Failing(E),
}

/// Pings `node` on the open connection and on a new one. If neither responds in time, the link is down and gets a
/// relay.
///
/// A link that flaps gets a relay sooner: as soon as `node` has responded twice through a relay, and has responded to
/// neither of the two pings. This is needed because each outage of such a link may end before a ping times out.
/// Requests can still hang through several outages, because TCP waits longer and longer before it retransmits a lost
/// packet.
pub async fn check_link<P: Prober>(prober: &P, node: u64, uses_relays: bool) -> Checked<P::Error> {
    let began = prober.now();
    let flaps = prober.with_link(node, |links| links.flaps(node, began));
    let has_relay = prober.with_link(node, |links| links.relay(node).is_some());
    let has_responded = AtomicBool::new(false);
    let ping = |connection| {
        let response = prober.ping(node, connection);
        response.inspect_ok(|()| has_responded.store(true, Ordering::Relaxed))
    };
    let pings = join(ping(Connection::New), ping(Connection::Open));
    // The relay is used only if neither ping has had a response yet. A response on one connection shows that the link
    // works, even if the other connection is stalled by its own traffic.
    let faster_relay = async {
        let relay = find_twice_responding_relay(prober, node).await?;
        (!has_responded.load(Ordering::Relaxed)).then_some(relay)
    };
    let (on_new, on_open) = tokio::select! {
        biased;
        outcomes = pings => outcomes,
        Some(relay) = faster_relay, if flaps && uses_relays => {
            prober.with_link(node, |links| {
                links.checked(node, Reach::Nothing, began, prober.now());
                links.set_relay(node, Some(relay));
            });
            return Checked::Recovering;
        }
    };
    let connects = on_new.is_ok();
    let open_responds = on_open.is_ok();
    let reach = if connects {
        Reach::NewConnections
    } else if open_responds && !has_relay {
        Reach::OpenConnection
    } else {
        Reach::Nothing
    };
    // A relay that carries traffic is kept, even if busy nodes can't make a new connection through it in time.
    let relay_works = has_relay && open_responds;
    let is_down = prober.with_link(node, |links| {
        if connects && !relay_works {
            links.set_relay(node, None);
        }
        links.checked(node, reach, began, prober.now());
        links.is_down(node)
    });
    if is_down && uses_relays && !relay_works {
        let candidates = prober.with_link(node, |links| links.relay_candidates(node, prober.now()));
        let relay = find_relay(prober, node, candidates).await;
        prober.with_link(node, |links| links.set_relay(node, relay));
    }
    match on_new {
        Err(cause) => Checked::Failing(cause),
        Ok(()) if is_down => Checked::Recovering,
        Ok(()) => Checked::Up,
    }
}

/// Returns the first of `candidates` that can relay to `node`. A relay is chosen only after a ping has succeeded
/// through it.
async fn find_relay(prober: &impl Prober, node: u64, candidates: Vec<u64>) -> Option<u64> {
    for relay in candidates.into_iter().take(MAX_RELAYS_TRIED) {
        if prober.ping(node, Connection::Relayed(relay)).await.is_ok() {
            return Some(relay);
        }
    }
    None
}

/// Returns a relay with a short round trip through which `node` has responded twice. One response would not show that
/// the direct link is at fault, because a node that was busy responds on all connections at once.
async fn find_twice_responding_relay(prober: &impl Prober, node: u64) -> Option<u64> {
    let candidates = prober.with_link(node, |links| links.near_relay_candidates(node, prober.now()));
    let relay = find_relay(prober, node, candidates).await?;
    prober.ping(node, Connection::Relayed(relay)).await.ok()?;
    Some(relay)
}

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;

    use super::*;

    /// A mock of node 1, on which only the connections in `working` work.
    struct Node {
        links: Mutex<Connectivity>,
        working: Vec<Connection>,
        /// The time that a ping takes on the direct link. A ping through a relay takes [`RELAYED_PING`].
        direct_ping: Duration,
        /// The time by which the open connection is slower than a new one.
        open_stall: Duration,
        /// The connections of all pings so far.
        pinged: Mutex<Vec<Connection>>,
    }

    const NOW: Duration = Duration::from_secs(1 << 30);
    const RELAYED_PING: Duration = Duration::from_millis(10);

    impl Prober for Node {
        /// The connection that has failed.
        type Error = Connection;

        fn now(&self) -> Duration {
            NOW
        }

        async fn ping(&self, _: u64, connection: Connection) -> Result<(), Connection> {
            self.pinged.lock().push(connection);
            let time = match connection {
                Connection::Open => self.direct_ping + self.open_stall,
                Connection::New => self.direct_ping,
                Connection::Relayed(_) => RELAYED_PING,
            };
            tokio::time::sleep(time).await;
            if self.working.contains(&connection) {
                Ok(())
            } else {
                Err(connection)
            }
        }

        fn with_link<T>(&self, _: u64, change: impl FnOnce(&mut Connectivity) -> T) -> T {
            change(&mut self.links.lock())
        }
    }

    const FAILING: Checked<Connection> = Checked::Failing(Connection::New);

    /// Returns a node whose link to node 3 is down.
    async fn cut_off(relay: Option<u64>) -> Node {
        let node = Node {
            links: Mutex::new(Connectivity::new(1)),
            working: Vec::new(),
            direct_ping: Duration::ZERO,
            open_stall: Duration::ZERO,
            pinged: Mutex::default(),
        };
        assert_eq!(check_link(&node, 3, true).await, FAILING);
        assert!(node.links.lock().is_down(3));
        node.links.lock().set_relay(3, relay);
        node
    }

    /// Returns a node whose link to node 3 is in an outage that ends before a ping times out. Node 2 can relay.
    /// `overdue_seconds_ago` lists how many seconds ago each earlier probe was overdue.
    fn in_short_outage(overdue_seconds_ago: &[u64]) -> Node {
        let mut of_relay = Connectivity::new(2);
        of_relay.responded(3, NOW, NOW);
        let mut links = Connectivity::new(1);
        links.responded(2, NOW, NOW);
        links.responded(3, NOW, NOW);
        links.reported(2, &of_relay.report(1, NOW), NOW);
        for seconds in overdue_seconds_ago {
            links.note_overdue_probe(3, NOW - Duration::from_secs(*seconds));
        }
        Node {
            links: Mutex::new(links),
            working: vec![Connection::Open, Connection::New, Connection::Relayed(2)],
            direct_ping: Duration::from_secs(1),
            open_stall: Duration::ZERO,
            pinged: Mutex::default(),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_second_short_outage_within_a_minute_gives_a_link_a_relay() {
        let mut node = in_short_outage(&[50, 0]);

        assert_eq!(check_link(&node, 3, true).await, Checked::Recovering);
        assert_eq!(node.links.lock().relay(3), Some(2));

        node.direct_ping = Duration::ZERO;
        assert_eq!(check_link(&node, 3, true).await, Checked::Recovering);
        assert_eq!(node.links.lock().relay(3), Some(2));
    }

    #[tokio::test(start_paused = true)]
    async fn rare_short_outages_leave_a_link_up() {
        for overdue_seconds_ago in [&[0][..], &[70, 0]] {
            let node = in_short_outage(overdue_seconds_ago);
            assert_eq!(check_link(&node, 3, true).await, Checked::Up);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_link_that_flaps_stays_up_unless_a_relay_is_clearly_faster() {
        let relays_off = in_short_outage(&[5, 0]);
        assert_eq!(check_link(&relays_off, 3, false).await, Checked::Up);

        let mut broken_relay = in_short_outage(&[5, 0]);
        broken_relay.working = vec![Connection::Open, Connection::New];
        assert_eq!(check_link(&broken_relay, 3, true).await, Checked::Up);

        let mut busy_peer = in_short_outage(&[5, 0]);
        busy_peer.direct_ping = RELAYED_PING + RELAYED_PING / 2;
        assert_eq!(check_link(&busy_peer, 3, true).await, Checked::Up);
    }

    #[tokio::test(start_paused = true)]
    async fn stalls_of_only_the_open_connection_cause_no_relay() {
        let mut node = in_short_outage(&[5, 0]);
        node.direct_ping = Duration::from_millis(1);
        node.open_stall = Duration::from_secs(1);

        assert_eq!(check_link(&node, 3, true).await, Checked::Up);
        assert_eq!(node.links.lock().relay(3), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_link_that_flaps_gets_one_ping_on_each_direct_connection() {
        let node = in_short_outage(&[5, 0]);

        check_link(&node, 3, true).await;

        let relayed = Connection::Relayed(2);
        assert_eq!(
            *node.pinged.lock(),
            [Connection::New, Connection::Open, relayed, relayed]
        );
    }

    /// Returns a node in a short outage, whose direct link usually takes 1 ms. The relay takes `round_trip`.
    fn with_relay_at(round_trip: Duration) -> Node {
        let node = in_short_outage(&[5, 0]);
        let mut links = Connectivity::new(1);
        let mut of_relay = Connectivity::new(2);
        of_relay.responded(3, NOW, NOW);
        links.reported(2, &of_relay.report(1, NOW), NOW);
        for _ in 0..5 {
            links.responded(2, NOW - round_trip, NOW);
            links.responded(3, NOW - Duration::from_millis(1), NOW);
        }
        links.note_overdue_probe(3, NOW);
        links.note_overdue_probe(3, NOW);
        *node.links.lock() = links;
        node
    }

    #[tokio::test(start_paused = true)]
    async fn a_link_that_flaps_gets_only_a_relay_that_it_keeps() {
        let mut near = with_relay_at(Duration::from_millis(32));
        assert_eq!(check_link(&near, 3, true).await, Checked::Recovering);
        near.direct_ping = Duration::ZERO;
        assert_eq!(check_link(&near, 3, true).await, Checked::Recovering);

        let distant = with_relay_at(Duration::from_millis(33));
        assert_eq!(check_link(&distant, 3, true).await, Checked::Up);
    }

    #[tokio::test(start_paused = true)]
    async fn a_link_that_is_down_gets_even_a_distant_relay() {
        let mut node = with_relay_at(Duration::from_millis(100));
        node.working = vec![Connection::Relayed(2)];

        assert_eq!(check_link(&node, 3, true).await, FAILING);
        assert_eq!(node.links.lock().relay(3), Some(2));
    }

    #[tokio::test]
    async fn a_relay_stays_while_its_open_connection_works() {
        let mut node = cut_off(Some(2)).await;

        node.working = vec![Connection::Open];
        assert_eq!(check_link(&node, 3, true).await, FAILING);
        assert_eq!(node.links.lock().relay(3), Some(2));

        node.working.clear();
        assert_eq!(check_link(&node, 3, true).await, FAILING);
        assert_eq!(node.links.lock().relay(3), None);
    }

    #[tokio::test]
    async fn a_link_that_was_down_is_up_again_once_its_open_connection_responds() {
        let mut node = cut_off(None).await;

        node.working = vec![Connection::Open];
        assert_eq!(check_link(&node, 3, false).await, FAILING);
        assert!(!node.links.lock().is_down(3));
        assert!(node.links.lock().refuses_connections(3));
    }

    #[tokio::test]
    async fn a_link_that_works_again_is_used_at_once_only_if_its_relay_fails() {
        let mut node = cut_off(Some(2)).await;

        node.working = vec![Connection::Open, Connection::New];
        assert_eq!(check_link(&node, 3, true).await, Checked::Recovering);
        assert_eq!(node.links.lock().relay(3), Some(2));

        node.working = vec![Connection::New];
        assert_eq!(check_link(&node, 3, true).await, Checked::Up);
        assert_eq!(node.links.lock().relay(3), None);
    }
}
