//! The faults that a plan can contain.

use std::time::Duration;

use crate::network::{Address, Conditions};
use crate::records::files::Work;
use crate::runtime::Death;

/// The node that a fault hits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Victim {
    /// The leader at that moment.
    Leader,
    /// The node with this address.
    Node(Address),
}

/// How a process is made to end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Crash {
    /// SIGKILL.
    Kill,
    /// The power is cut.
    Power,
}

impl Crash {
    /// How the process ends.
    pub fn death(self) -> Death {
        match self {
            Crash::Kill => Death::Killed,
            Crash::Power => Death::PowerCut,
        }
    }
}

/// A step of a move.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MoveStep {
    /// The leader adds the new replica as a learner.
    AddLearner,
    /// The learner gets a snapshot or the log.
    CatchUp,
    /// The leader asks the meta group to promote the learner.
    Promote,
    /// If the leader's own replica is leaving, the leader hands over to a voter that stays.
    HandOver,
    /// The leader changes the voters.
    Switch,
    /// The group is in the joint configuration that `Switch` began.
    Joint,
    /// The leader asks the meta group to revert the move, because the target is down.
    Revert,
    /// The leader asks the meta group to end the move.
    Finish,
    /// The leader removes the replica that has left.
    RemoveLearner,
    /// The replica that has left is erased.
    Erase,
}

impl MoveStep {
    /// All steps, in order.
    pub const ALL: [MoveStep; 10] = [
        Self::AddLearner,
        Self::CatchUp,
        Self::Promote,
        Self::HandOver,
        Self::Switch,
        Self::Joint,
        Self::Revert,
        Self::Finish,
        Self::RemoveLearner,
        Self::Erase,
    ];
}

/// A node's role in a move.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Party {
    /// The node that has the old replica.
    Source,
    /// The node that gets the new replica.
    Target,
    /// The leader of the simulated group.
    Leader,
    /// The leader of the meta group, which holds no replica of the simulated group.
    MetaLeader,
}

impl Party {
    /// All parties.
    pub const ALL: [Party; 4] = [Self::Source, Self::Target, Self::Leader, Self::MetaLeader];
}

/// A crash during a move.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MoveCrash {
    /// The step in which the crash happens.
    pub step: MoveStep,
    /// The node that crashes.
    pub party: Party,
    /// The time from the beginning of the step to the crash.
    pub after: Duration,
    /// How the node crashes.
    pub crash: Crash,
    /// How long the node stays down.
    pub down: Duration,
}

/// A crash during a call to a record store, just before the store syncs a file or directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SyncCrash {
    /// What the store is doing.
    pub work: Work,
    /// The number of syncs during such work that succeed before the crash, counted over all nodes.
    pub after_syncs: u64,
    /// How the node crashes.
    pub crash: Crash,
    /// How long the node stays down.
    pub down: Duration,
}

/// A point in a node's work near which a crash can be injected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Point {
    /// The rows of a flush are in RocksDB, and its meta row is about to be written.
    Flush,
    /// A flush is visible, and the log is about to be purged.
    Purge,
    /// A vote is about to be written.
    Vote,
    /// Entries that conflict with the leader's log are about to be truncated.
    Truncate,
    /// A snapshot was installed.
    Install,
    /// A replica that has left is about to be erased.
    Erase,
}

/// One fault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fault {
    /// A process crashes after its tasks have been polled `polls` times since the fault began.
    CrashAt {
        /// The node.
        victim: Victim,
        /// How the node crashes.
        crash: Crash,
        /// The number of polls until the crash.
        polls: u64,
        /// How long the node stays down.
        down: Duration,
    },
    /// Several processes end at once.
    CrashTogether {
        /// The nodes.
        nodes: Vec<Address>,
        /// How the nodes crash.
        crash: Crash,
        /// How long each stays down.
        down: Duration,
    },
    /// Links are cut, each one way.
    Cut {
        /// The source and destination of each link.
        links: Vec<(Address, Address)>,
        /// How long the links stay cut.
        lasts: Duration,
    },
    /// The current leader is partitioned from the others.
    CutLeader {
        /// How long the partition lasts.
        lasts: Duration,
        /// Whether only the messages that the leader sends are lost.
        one_way: bool,
        /// Whether clients are cut off from the leader too. Otherwise they keep calling a deposed leader.
        clients: bool,
    },
    /// A fault that tries to get a second leader elected during the old leader's lease. While nothing is written, a
    /// follower is cut off until it stands for election. Then the other followers restart, and are cut off from the
    /// leader too. They must not grant their votes right after the restart, because the lease is still valid.
    LeaseTrap {
        /// The minimum time for which the follower is cut off before the other followers restart.
        first: Duration,
    },
    /// A process ends soon after it reaches a point of its work.
    CrashNear {
        /// The node.
        victim: Victim,
        /// The point.
        point: Point,
        /// The number of polls from the point to the crash.
        polls: u64,
        /// How the node crashes.
        crash: Crash,
        /// How long the node stays down.
        down: Duration,
    },
    /// A process crashes during a call to its record store, just before a sync.
    CrashBeforeSync(SyncCrash),
    /// Links are worse for a while.
    BadLinks {
        /// The conditions meanwhile.
        conditions: Conditions,
        /// How long the conditions last.
        lasts: Duration,
    },
    /// Syncs of a node take long.
    SlowDisk {
        /// The node.
        victim: Victim,
        /// How long each sync takes at most.
        sync: Duration,
        /// How long the disk stays slow.
        lasts: Duration,
    },
    /// A sync of a node fails.
    FailSync {
        /// The node.
        victim: Victim,
        /// How long the node stays down.
        down: Duration,
    },
    /// A process is paused.
    Pause {
        /// The node.
        victim: Victim,
        /// How long the pause lasts.
        lasts: Duration,
    },
    /// A node's clock is set to a wrong time, and is not corrected afterwards.
    Clock {
        /// The node.
        node: Address,
        /// The offset of the node's clock.
        offset_ms: i64,
    },
    /// Leadership is transferred repeatedly.
    Transfers {
        /// The number of transfers.
        times: u64,
    },
    /// All nodes are stopped and started in turn.
    RollingRestart,
    /// A node is down for long, then crashes again while it receives a snapshot.
    CrashInSnapshot {
        /// The node.
        node: Address,
        /// How long the node is down at first.
        down: Duration,
        /// The frame of the snapshot after which the node crashes.
        frame: u64,
        /// The number of polls from that frame to the crash.
        polls: u64,
    },
    /// A node's disk is replaced by an empty one; the node comes back under a new replica id.
    Wipe {
        /// The node.
        node: Address,
    },
    /// A replica moves to the node that has none.
    Move {
        /// The node that loses its replica. Here the number in `Victim::Node` is not an address, but an index into the
        /// nodes that have a replica.
        source: Victim,
        /// The crashes during the move.
        crashes: Vec<MoveCrash>,
        /// The time after which the planner tries to cancel the move, if it does.
        cancel_after: Option<Duration>,
    },
}
