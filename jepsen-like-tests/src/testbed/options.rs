//! The options of a testbed, and the parameters of its faults.

use std::path::PathBuf;

use anyhow::{Result, ensure};

/// The options of a testbed.
#[derive(Debug, Clone)]
pub struct TestbedOptions {
    /// Number of nodes, 1 to 9.
    pub nodes: usize,
    /// What connects the nodes.
    pub network: Wire,
    /// Where the nodes' disks are.
    pub medium: Medium,
    /// The size of each disk. Its image is a sparse file, which takes space only as the disk fills.
    pub disk_mib: u64,
    /// The `quorate` binary. If the path is empty, [`crate::process::quorate_binary`] is used, as in other tests.
    pub binary: PathBuf,
    /// Configuration by key, as in `("flush.interval", "5s")`.
    pub settings: Vec<(String, String)>,
    /// Whether nodes and clients have certificates, and all connections are encrypted.
    pub certificates: bool,
    /// Whether nodes know each other by names, which the shim resolves, instead of by addresses.
    pub named_peers: bool,
    /// Environment of the nodes.
    pub environment: Vec<(String, String)>,
    /// Whether the logs and the disk images are kept when the testbed is removed.
    pub keep: bool,
    /// The seed of the switch's random choices.
    pub seed: u64,
}

impl Default for TestbedOptions {
    fn default() -> Self {
        TestbedOptions {
            nodes: 3,
            network: Wire::Bridge,
            medium: Medium::Memory,
            disk_mib: 1024,
            binary: PathBuf::new(),
            settings: Vec::new(),
            certificates: false,
            named_peers: false,
            environment: Vec::new(),
            keep: false,
            seed: 1,
        }
    }
}

impl TestbedOptions {
    pub(super) fn check(&self) -> Result<()> {
        ensure!(
            (1..=9).contains(&self.nodes),
            "{} nodes: a testbed has 1 to 9",
            self.nodes
        );
        ensure!(
            !(self.named_peers && self.certificates),
            "the certificates of a testbed have addresses, not names"
        );
        ensure!(self.disk_mib >= 64, "{} MiB is too small a disk", self.disk_mib);
        Ok(())
    }
}

/// What connects nodes with each other and with clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wire {
    /// The kernel's bridge.
    Bridge,
    /// A software switch in the orchestrator's process. Unlike the bridge, it can also delay, lose, duplicate and
    /// reorder frames.
    Switch,
}

/// Where disks are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Medium {
    /// In memory, where syncing takes no time.
    Memory,
    /// On the machine's disk, with real syncs.
    Disk,
}

/// An end of a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Peer {
    /// A node.
    Node(u64),
    /// Everything that isn't a node: the orchestrator and its clients.
    Clients,
}

/// Disturbances of frames on a link. A disturbance of one link overrides a disturbance of all links.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct Disturbance {
    /// The delay of each frame.
    pub delay_ms: u64,
    /// The largest random delay on top of `delay_ms`. It doesn't reorder frames.
    pub jitter_ms: u64,
    /// Share of frames that never arrive.
    pub loss_percent: f64,
    /// Share of frames that arrive twice.
    pub duplicate_percent: f64,
    /// Share of frames that are overtaken by later ones.
    pub reorder_percent: f64,
    /// The one link to disturb, in this direction. `None` means all links, including those of clients.
    pub only: Option<(Peer, Peer)>,
}

/// What a closed port refuses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    /// Only new connections.
    Dials,
    /// New and open connections. An open connection is reset when its client next sends.
    DialsAndConnections,
}

/// The numbers of frames that the switch has disturbed, by kind of disturbance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Switched {
    /// Frames that were dropped at random, or because the buffer was full.
    pub lost: u64,
    /// Frames that were dropped because their link was cut.
    pub cut: u64,
    /// Frames that were delayed.
    pub delayed: u64,
    /// Frames that were sent twice.
    pub duplicated: u64,
    /// Frames that were overtaken by later ones.
    pub reordered: u64,
}

/// A node's clock.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Clock {
    /// The offset of the wall clock from the true time, at the moment when the clock is set. A negative value puts the
    /// clock behind.
    pub offset_ms: i64,
    /// How fast the clock runs, where 1.0 is correct.
    pub rate: f64,
    /// Whether the monotonic clock runs at that rate, too. It never jumps.
    pub monotonic_too: bool,
}

impl Clock {
    /// The true time. A monotonic clock that has drifted continues from its current value, at the correct rate.
    pub const TRUE: Clock = Clock {
        offset_ms: 0,
        rate: 1.0,
        monotonic_too: false,
    };
}

/// What happens to syncs and writes of a node's data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskFault {
    /// Syncs and writes work normally.
    None,
    /// Every sync fails with EIO, and syncs nothing.
    FsyncEio,
    /// The next sync fails with EIO, and syncs nothing.
    FsyncEioOnce,
    /// Every sync takes longer by this time.
    Slow {
        /// The added time, in milliseconds.
        ms: u64,
    },
    /// Every sync blocks until this fault is replaced or cleared.
    Hang,
    /// Every sync succeeds at once without syncing, like a disk that ignores flushes or a program that doesn't sync.
    FsyncLies,
    /// Every write fails with ENOSPC.
    WriteNoSpace,
    /// Every write fails with EIO.
    WriteEio,
    /// Every write takes longer by this time.
    SlowWrites {
        /// The added time, in milliseconds.
        ms: u64,
    },
}

/// What disk faults have done to a node since its testbed was made.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Faked {
    /// Syncs that were made to fail.
    pub syncs_failed: u64,
    /// Syncs that were made slow, or hung.
    pub syncs_delayed: u64,
    /// Writes that were made to fail.
    pub writes_failed: u64,
    /// Writes that were made slow.
    pub writes_delayed: u64,
    /// Syncs that were skipped, but reported as successful.
    pub syncs_skipped: u64,
}

/// What a power cut leaves of the record that was being written to a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tear {
    /// The record's end is missing, and the file is shorter by that much.
    Short {
        /// How much is missing.
        bytes: u64,
    },
    /// The file has its full length, but zeros at its end.
    Zeros {
        /// How much is missing.
        bytes: u64,
    },
    /// The record's end is present, but an earlier part of it is missing. This can happen because pages reach a disk in
    /// any order.
    Hole,
}

/// One of the two write-ahead logs of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wal {
    /// The log of Raft entries and votes. Until the journal is enabled, entries and votes are in RocksDB's log, and
    /// this variant then selects that log.
    Journal,
    /// RocksDB's own log, which gets the rows of flushes.
    Database,
}

/// The kind of file in which bits are flipped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rot {
    /// The newest file of a write-ahead log.
    Wal(Wal),
    /// One of the tables of RocksDB.
    Sst,
    /// RocksDB's manifest, which lists its files.
    Manifest,
}
