//! The scenarios of the mix `full`: which resource fills up, and which signal fills it.

use std::fmt;

/// What a tenant sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Signal {
    /// Samples of new series.
    Samples,
    /// Spans.
    Spans,
    /// Log lines.
    Lines,
}

impl Signal {
    pub(super) const ALL: [Signal; 3] = [Signal::Samples, Signal::Spans, Signal::Lines];

    pub(super) fn name(self) -> &'static str {
        match self {
            Signal::Samples => "samples",
            Signal::Spans => "spans",
            Signal::Lines => "lines",
        }
    }
}

/// One scenario of the mix.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Full {
    /// A flood makes the free space of this many nodes drop below their reserve.
    Disks(u64, Signal),
    /// A node with a full disk is only a few entries behind, so it won't get a snapshot.
    LittleBehind(Signal),
    /// A node with a full disk falls behind, and then another node dies.
    DiskAndDeath(Signal),
    /// Like `DiskAndDeath`, but another program has left the full node so little space that it can't catch up.
    FloorAndDeath,
    /// Another program leaves a node less space than the flush of its log needs.
    NoSpaceToFlush(Signal),
    /// All disks are full, and only a shorter retention frees them.
    Expiry(Signal),
    /// New series make this many nodes exceed their memory budget.
    Memory(u64),
    /// A flood exceeds the disk limit of its signal, and then old records are imported.
    RecordLimit(Signal),
    /// A flood sends far more lines than the disks can hold, but the signal's disk limit bounds the stored lines. So
    /// only the Raft logs could fill the disks.
    LongLogs,
    /// The store of backups takes no more writes.
    Store,
}

impl Full {
    /// The scenarios of each kind.
    pub(in crate::operator) fn by_kind() -> [Vec<Full>; 5] {
        let disks = |nodes| Signal::ALL.map(|signal| Full::Disks(nodes, signal));
        let records = [Signal::Spans, Signal::Lines];
        [
            [&disks(2)[..], &disks(3), &records.map(Full::Expiry)].concat(),
            [
                &disks(1)[..],
                &[Signal::Samples, Signal::Lines].map(Full::LittleBehind),
                &Signal::ALL.map(Full::DiskAndDeath),
                &[Full::FloorAndDeath],
                &[Signal::Samples, Signal::Lines].map(Full::NoSpaceToFlush),
            ]
            .concat(),
            (1..=3).map(Full::Memory).collect(),
            [&records.map(Full::RecordLimit)[..], &[Full::LongLogs]].concat(),
            vec![Full::Store],
        ]
    }
}

/// Formats the scenario's name, such as `disks-2-lines`.
impl fmt::Display for Full {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Full::Disks(nodes, signal) => write!(f, "disks-{nodes}-{}", signal.name()),
            Full::LittleBehind(signal) => write!(f, "little-behind-{}", signal.name()),
            Full::DiskAndDeath(signal) => write!(f, "disk-and-death-{}", signal.name()),
            Full::FloorAndDeath => f.write_str("floor-and-death"),
            Full::NoSpaceToFlush(signal) => write!(f, "no-space-to-flush-{}", signal.name()),
            Full::Expiry(signal) => write!(f, "expiry-{}", signal.name()),
            Full::Memory(nodes) => write!(f, "memory-{nodes}"),
            Full::RecordLimit(signal) => write!(f, "limit-{}", signal.name()),
            Full::LongLogs => f.write_str("long-logs"),
            Full::Store => f.write_str("store-full"),
        }
    }
}
