//! The observations that the availability checker needs: the state of the links, and when the cluster did its work.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A line of the history about availability.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Observation {
    /// Every service works, and is probed from now on.
    Began {
        /// The time in milliseconds since the Unix epoch, which helps to find the matching lines in the nodes' logs.
        at_ms: i64,
        /// The voters of the Raft groups. Groups with the same voters are listed once.
        voters: Vec<Vec<u64>>,
        /// The background work of the cluster.
        tasks: Vec<Task>,
    },
    /// The effect that a fault has from now on. The effect is unknown before this is recorded, and also if
    /// `impairments` is `None`.
    Impaired {
        /// The id of the fault.
        fault: u64,
        /// Everything that the fault breaks.
        impairments: Option<Vec<Impairment>>,
    },
    /// A node's response at `/-/ready`.
    Readiness {
        /// The node.
        node: u64,
        /// Why the node isn't ready.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        error: Option<String>,
    },
    /// A request to one node, without retries. It is recorded when it ends.
    Request {
        /// The node.
        node: u64,
        /// The kind of request.
        service: Service,
        /// When the request was sent, since the history's start.
        began_us: u64,
        /// Why the request failed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        error: Option<String>,
    },
    /// A task has made progress.
    Progress {
        /// The task.
        task: Task,
        /// The time of the evaluation, scrape, message or notification, since the history's start.
        due_us: u64,
        /// When a client saw the result.
        seen_us: u64,
    },
    /// Nothing is probed any more.
    Ended,
    /// What the probes' tenant holds in the shards.
    Stored {
        /// The number of series.
        series: u64,
        /// The number of samples in those series.
        samples: u64,
    },
}

/// A kind of request that a ready node has to serve.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Service {
    /// A write to all shards.
    Write,
    /// A linearizable query of all shards.
    Query,
    /// A write of spans, and a linearizable read of one of their traces.
    Spans,
    /// A write of lines, and a linearizable search.
    Lines,
    /// A change of a limit, which needs the meta group and all shards. It is retried in the same way as the `quorate`
    /// command would retry it.
    Command,
}

/// Background work that some node has to do about once a second.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Task {
    /// Evaluating a recording rule.
    Rule,
    /// Sending notifications.
    Notifications,
    /// Scraping the target with this number.
    Target(u32),
    /// Consuming the Kafka partition with this number.
    Partition(u32),
}

/// The direction from one node to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Link {
    /// The node that sends or dials.
    pub from: u64,
    /// The other node.
    pub to: u64,
}

impl Link {
    /// All links among some nodes.
    pub fn among(nodes: &[u64]) -> Vec<Link> {
        let from = |&from: &u64| nodes.iter().map(move |&to| Link { from, to });
        let all = nodes.iter().flat_map(from);
        all.filter(|link| link.from != link.to).collect()
    }

    /// The opposite direction.
    #[must_use]
    pub fn reversed(self) -> Link {
        Link {
            from: self.to,
            to: self.from,
        }
    }

    /// Whether `node` is one of the link's ends.
    pub fn touches(self, node: u64) -> bool {
        self.from == node || self.to == node
    }
}

/// What happens to the packets of a link.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Latency {
    /// The minimum delay in this direction.
    pub delay_ms: u64,
    /// The maximum random delay that is added to `delay_ms`.
    pub jitter_ms: u64,
    /// The share of packets that are lost.
    pub loss_percent: u32,
}

/// What goes wrong when a node looks up the name of a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ResolverFault {
    /// The answer takes longer than a node waits for a new connection.
    Slow,
    /// The look-up fails, after a delay as long as that of `Slow`.
    Dead,
    /// The answer is the address of another node.
    Wrong,
}

/// One thing that a fault breaks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Impairment {
    /// All packets in this direction are lost, so no connection between the two nodes works.
    Lost(Link),
    /// Dials in this direction are refused, and open connections that were dialled in this direction are reset.
    Refused(Link),
    /// Dials in this direction are refused, but open connections keep working.
    Closed(Link),
    /// Large packets in this direction are lost, and small ones arrive.
    BlackHole(Link),
    /// Both directions fail and work in turn.
    Flapping(Link),
    /// Packets in this direction are late, and some may be lost.
    Slow(Link, Latency),
    /// A node has this bandwidth to other nodes, in kbit/s.
    Narrow(u64, u32),
    /// A node's look-ups of its peers go wrong.
    Resolver(u64, ResolverFault),
    /// A node can't reach the discovery server.
    NoDiscovery(u64),
    /// A node can't reach the Kafka brokers.
    NoKafka(u64),
    /// A node has no reliable link to clients, targets and receivers.
    NoClients(u64),
    /// A node doesn't run.
    Down(u64),
}

impl fmt::Display for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.from, self.to)
    }
}

impl fmt::Display for Impairment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Impairment::Lost(link) => write!(f, "{link} lost"),
            Impairment::Refused(link) => write!(f, "{link} refused"),
            Impairment::Closed(link) => write!(f, "{link} closed"),
            Impairment::BlackHole(link) => write!(f, "{link} without large packets"),
            Impairment::Flapping(link) => write!(f, "{link} flapping"),
            Impairment::Slow(link, latency) => write!(
                f,
                "{link} {}+{} ms, {} % loss",
                latency.delay_ms, latency.jitter_ms, latency.loss_percent
            ),
            Impairment::Narrow(node, kbit_per_s) => write!(f, "node {node} at {kbit_per_s} kbit/s"),
            Impairment::Resolver(node, ResolverFault::Slow) => write!(f, "node {node} with slow look-ups"),
            Impairment::Resolver(node, ResolverFault::Dead) => write!(f, "node {node} without look-ups"),
            Impairment::Resolver(node, ResolverFault::Wrong) => write!(f, "node {node} with wrong look-ups"),
            Impairment::NoDiscovery(node) => write!(f, "node {node} without discovery"),
            Impairment::NoKafka(node) => write!(f, "node {node} without Kafka"),
            Impairment::NoClients(node) => write!(f, "node {node} without clients"),
            Impairment::Down(node) => write!(f, "node {node} down"),
        }
    }
}

impl Impairment {
    /// Formats a list of impairments for display.
    pub fn describe(all: &[Impairment]) -> String {
        if all.is_empty() {
            return "no fault".to_owned();
        }
        Vec::from_iter(all.iter().map(Impairment::to_string)).join("; ")
    }

    /// Returns impairments that give each of `links` the same latency.
    pub fn slow(links: impl IntoIterator<Item = Link>, latency: Latency) -> Vec<Impairment> {
        let slow = |link| Impairment::Slow(link, latency);
        links.into_iter().map(slow).collect()
    }

    /// Returns the impairments that put `node` a round trip of `round_trip_ms` away from the other `nodes`.
    pub fn distant(node: u64, nodes: &[u64], round_trip_ms: u64) -> Vec<Impairment> {
        let latency = Latency {
            delay_ms: round_trip_ms / 2,
            ..Latency::default()
        };
        let links = Link::among(nodes).into_iter();
        Impairment::slow(links.filter(|link| link.touches(node)), latency)
    }
}
