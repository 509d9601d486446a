//! Ways in which a single link can be impaired without being cut. A link can refuse connections, be slow, be narrow
//! (have little bandwidth), lose packets, be a black hole (drop all large messages), or be replaced by a relay.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::random::Random;

/// An address in the network: a node, or the clients.
pub type Address = u64;
/// A directed link from one address to another.
pub type Pair = (Address, Address);

/// The time that Linux adds to the round trip before it first retransmits a packet.
const MIN_RETRANSMISSION_TIMEOUT: Duration = Duration::from_millis(200);

/// The factor by which the size of entries is multiplied on a narrow link, because simulated entries are much smaller
/// than real ones.
const ENTRY_SCALE: u32 = 250;
/// The maximum time for which entries that are queued on a narrow link delay the messages of other connections.
const BUFFER_DELAY: Duration = Duration::from_millis(100);

/// The size in bytes from which a link that is a black hole drops a message.
const MTU: usize = 1_400;
/// A delay that is longer than any network fault lasts.
const NEVER_IN_TIME: Duration = Duration::from_secs(120);

/// The size of a message in bytes. The variant says which kind of connection carries the message.
#[derive(Debug, Clone, Copy)]
pub enum Size {
    /// A message on the connection for entries. It queues behind the earlier entries.
    Entries(usize),
    /// The message has a connection of its own.
    Other(usize),
    /// The message is the first on a new connection, so it doesn't wait for a lost packet of another message.
    First(usize),
}

/// The impairments of individual links. A link that is in none of these fields works normally.
#[derive(Debug, Default)]
pub struct Impairments {
    /// Links whose source can't connect to the destination, and has its open connections reset. Connections in the
    /// other direction work.
    pub refused: BTreeSet<Pair>,
    /// Like `refused`, but open connections keep working.
    pub refused_if_new: BTreeSet<Pair>,
    /// Links whose source makes no new connections, and sends all traffic over a connection that is already open.
    pub shared: BTreeSet<Pair>,
    /// Links on which Raft has failed to connect since the source last checked for that.
    pub failed_dials: BTreeSet<Pair>,
    /// The extra one-way delay of each link.
    pub delays: BTreeMap<Pair, Duration>,
    /// The maximum random delay that is added to a message on a link in `delays`.
    pub jitter: Duration,
    /// The share of the messages on delayed links that TCP has to retransmit, in permille. Later messages wait for the
    /// retransmission.
    pub repeated_permille: u64,
    /// The bandwidth of each narrow link, in bytes per second.
    pub rates: BTreeMap<Pair, u64>,
    /// Links that carry only small messages, and no entries.
    pub black_holes: BTreeSet<Pair>,
    /// The node through which the source of a link connects to the destination.
    pub relays: BTreeMap<Pair, Address>,
    /// The round trip that the source of a link has measured to the destination.
    pub round_trips: BTreeMap<Pair, Duration>,
    /// Until when each narrow link is busy.
    busy_until: BTreeMap<Pair, Duration>,
    /// The time at which the latest message arrives, for each link in `delays`. Later messages don't overtake it.
    last_arrival: BTreeMap<Pair, Duration>,
}

/// Returns the directed links of a path, from its source to its destination.
pub fn hops(path: &[Address]) -> impl Iterator<Item = Pair> + '_ {
    path.windows(2).map(|pair| (pair[0], pair[1]))
}

impl Impairments {
    /// Returns the addresses that a connection passes, including both ends.
    pub fn path(&self, from: Address, to: Address) -> Vec<Address> {
        let relay = self.relays.get(&(from, to)).copied();
        [Some(from), relay, Some(to)].into_iter().flatten().collect()
    }

    /// Whether no link delays messages.
    pub fn is_prompt(&self) -> bool {
        self.delays.is_empty() && self.rates.is_empty() && self.black_holes.is_empty()
    }

    /// Whether a link on `path` refuses a new connection, or resets an open connection if `is_new` is false.
    pub fn refuses(&self, path: &[Address], is_new: bool) -> bool {
        hops(path).any(|hop| self.refused.contains(&hop) || (is_new && self.refused_if_new.contains(&hop)))
    }

    /// Returns the extra delay along `path` for a message of this size that is sent `now`.
    pub fn delay(&mut self, path: &[Address], size: Size, now: Duration, random: &mut Random) -> Duration {
        let mut at = now;
        for hop in hops(path) {
            if self.black_holes.contains(&hop) && !matches!(size, Size::Other(..MTU) | Size::First(..MTU)) {
                at += NEVER_IN_TIME;
            }
            if let Some(rate) = self.rates.get(&hop) {
                let time = |bytes: usize| Duration::from_micros(bytes as u64 * 1_000_000 / rate);
                let busy_until = self.busy_until.entry(hop).or_default();
                at = match size {
                    Size::Entries(bytes) => {
                        *busy_until = at.max(*busy_until) + time(bytes) * ENTRY_SCALE;
                        *busy_until
                    }
                    Size::Other(bytes) | Size::First(bytes) => {
                        at.max(*busy_until).min(at + BUFFER_DELAY) + time(bytes)
                    }
                };
            }
            let Some(delay) = self.delays.get(&hop).copied() else {
                continue;
            };
            at += delay + Duration::from_micros(random.between(0, self.jitter.as_micros() as u64));
            let mut timeout = 2 * delay + MIN_RETRANSMISSION_TIMEOUT;
            while random.permille(self.repeated_permille) {
                at += timeout;
                timeout *= 2;
            }
            if !matches!(size, Size::First(_)) {
                let last = self.last_arrival.entry(hop).or_default();
                *last = at.max(*last);
                at = *last;
            }
        }
        at - now
    }
}
