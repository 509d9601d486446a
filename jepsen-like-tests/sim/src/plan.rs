//! The plan of a run, which is derived entirely from the seed. A shrunk run has the same plan, but with fewer faults,
//! fewer clients or a shorter duration.

use std::time::Duration;

use quorate_raft_log::{GroupConfig, Lane};
use quorate_storage::Limits;

use crate::disk::DiskBehaviour;
use crate::network::{Address, Conditions};
use crate::network_case::Case;
use crate::random::Random;
use crate::records::files::Work;
use crate::records::record::SimulatedSignal;
use crate::records::spans::SimulatedSpans;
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

/// What a client does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Duty {
    /// The client writes samples or records.
    Write,
    /// The client deletes samples, and changes limits, quotas and retentions. In a group of records, it deletes some
    /// records and lets others expire.
    Operate,
    /// The client makes the leader run the steps that compute span metrics.
    Count,
}

/// A client in a plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Client {
    /// What the client does.
    pub duty: Duty,
    /// The client's number, which selects its stream of random numbers.
    pub number: u64,
    /// The longest pause between two requests.
    pub pause: Duration,
}

/// The plan of one run.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The seed from which the plan is derived.
    pub seed: u64,
    /// The number of replicas. Nodes 1 to this number have them at first, and one more node is empty.
    pub nodes: u64,
    /// How long faults are injected and clients run.
    pub lasts: Duration,
    /// The state of links while there is no fault.
    pub conditions: Conditions,
    /// The state of disks while there is no fault.
    pub behaviour: DiskBehaviour,
    /// Time between flushes of a node.
    pub flush_every: Duration,
    /// The number of entries that a purge keeps in the log.
    pub keep_entries: u64,
    /// How long the log is kept for the receiver of a snapshot.
    pub purge_hold: Duration,
    /// Milliseconds on the nodes' clocks per millisecond of virtual time. It is large in some runs, because expiry and
    /// retirement take days.
    pub pace: i64,
    /// Limits of the shard.
    pub limits: Limits,
    /// The number of series in the fixed set that all clients write to.
    pub series: u32,
    /// Faults with their times, in order.
    pub faults: Vec<(Duration, Fault)>,
    /// Clients.
    pub clients: Vec<Client>,
    /// What is wrong with the network, in a run that checks availability. Such a run has no other faults.
    pub network: Option<Case>,
    /// Whether the group holds records, and not the samples of a shard.
    pub has_records: bool,
    /// The signal of the records, if `has_records` is set.
    pub signal: &'static dyn SimulatedSignal,
}

/// Which parts of a plan to keep; `None` keeps all.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Selection {
    /// The indexes of the faults to keep.
    pub faults: Option<Vec<usize>>,
    /// The indexes of the clients to keep.
    pub clients: Option<Vec<usize>>,
    /// How long faults are injected and clients run.
    pub lasts: Option<Duration>,
}

impl Plan {
    /// The plan of a seed.
    pub fn new(seed: u64) -> Self {
        let mut random = Random::new(seed).fork("plan", 0);
        let r = &mut random;
        let nodes = if r.permille(150) { 5 } else { 3 };
        let lasts = Duration::from_millis(r.between(6_000, 14_000));
        let delay_min = Duration::from_micros(r.between(50, 2_000));
        let conditions = Conditions {
            delay_min,
            delay_max: delay_min + Duration::from_micros(r.between(100, 12_000)),
            loss_permille: *r.pick(&[0, 0, 2, 10]),
            duplicate_permille: *r.pick(&[0, 5, 30]),
        };
        let sync_min = Duration::from_micros(r.between(100, 2_000));
        let behaviour = DiskBehaviour {
            sync_min,
            sync_max: sync_min + Duration::from_micros(r.between(0, 15_000)),
            fail_next_sync: false,
        };
        let (pace, limits) = limits(r, seed);
        let mut faults: Vec<(Duration, Fault)> = (0..r.between(2, 9))
            .map(|_| {
                let at = Duration::from_millis(r.between(800, lasts.as_millis() as u64));
                (at, fault(r, nodes, conditions))
            })
            .collect();
        faults.sort_by_key(|(at, _)| *at);
        // Replace at most one disk. Replacing two could lose an entry that a majority had stored.
        let mut wiped = false;
        faults.retain(|(_, fault)| {
            !matches!(fault, Fault::Wipe { .. }) || !std::mem::replace(&mut wiped, true)
        });
        add_moves(&mut faults, seed, nodes, lasts);
        let writers = (0..r.between(1, 4)).map(|number| Client {
            duty: Duty::Write,
            number,
            pause: Duration::from_millis(*r.pick(&[10, 30, 80])),
        });
        let mut clients: Vec<Client> = writers.collect();
        if limits.quota_epoch > 0 || r.permille(600) {
            clients.push(Client {
                duty: Duty::Operate,
                number: 100,
                pause: Duration::from_millis(*r.pick(&[100, 400, 1_500])),
            });
        }
        Self {
            seed,
            nodes,
            lasts,
            conditions,
            behaviour,
            flush_every: Duration::from_millis(*r.pick(&[500, 1_500, 4_000])),
            keep_entries: *r.pick(&[0, 5, 50, 512]),
            purge_hold: Duration::from_millis(*r.pick(&[0, 1_000, 60_000])),
            pace,
            limits,
            series: *r.pick(&[4, 20, 60]),
            faults,
            clients,
            network: None,
            has_records: false,
            signal: &SimulatedSpans,
        }
    }

    /// The plan of a [`Case`], on a fast network with fast disks.
    pub fn of_network_case(number: u64) -> Self {
        let case = Case::new(number);
        let plan = Plan::new(number);
        let us = Duration::from_micros;
        Self {
            nodes: case.voters,
            conditions: Conditions {
                delay_min: us(100),
                delay_max: us(400),
                loss_permille: 0,
                duplicate_permille: 0,
            },
            behaviour: DiskBehaviour {
                sync_min: us(500),
                sync_max: us(3_000),
                fail_next_sync: false,
            },
            flush_every: Duration::from_secs(20),
            faults: Vec::new(),
            clients: vec![Client {
                duty: Duty::Write,
                number: 0,
                pause: Duration::from_millis(200),
            }],
            network: Some(case),
            ..plan
        }
    }

    /// The settings of the group. Availability is checked with the timeouts that a node has by default.
    pub fn group_config(&self) -> GroupConfig {
        let config = GroupConfig {
            lane: if self.has_records { Lane::Low } else { Lane::High },
            purge_hold_ms: self.purge_hold.as_millis() as u64,
            spare_lag_ms: self.seed % 2 * 120,
            ..GroupConfig::default()
        };
        if self.network.is_none() {
            return config;
        }
        GroupConfig {
            heartbeat_interval_ms: 75,
            election_timeout_min_ms: 250,
            election_timeout_max_ms: 375,
            spare_lag_ms: 120,
            ..config
        }
    }

    /// Whether replicas move.
    pub fn has_moves(&self) -> bool {
        self.faults
            .iter()
            .any(|(_, fault)| matches!(fault, Fault::Move { .. }))
    }

    /// Returns the highest address of a node that has a replica at some time during the run.
    pub fn last_node(&self) -> Address {
        self.nodes + u64::from(self.has_moves())
    }

    /// The plan with only the selected parts.
    pub fn select(mut self, selection: &Selection) -> Self {
        fn keep<T: Clone>(items: &mut Vec<T>, kept: &Option<Vec<usize>>) {
            if let Some(kept) = kept {
                *items = kept.iter().filter_map(|at| items.get(*at).cloned()).collect();
            }
        }
        keep(&mut self.faults, &selection.faults);
        keep(&mut self.clients, &selection.clients);
        self.lasts = selection.lasts.unwrap_or(self.lasts).min(self.lasts);
        self
    }
}

/// Adds moves to two out of five runs. It also removes `Fault::Wipe` from those runs, because the harness can track
/// only one membership change at a time.
fn add_moves(faults: &mut Vec<(Duration, Fault)>, seed: u64, nodes: u64, lasts: Duration) {
    let r = &mut Random::new(seed).fork("moves", 0);
    if !r.permille(400) {
        return;
    }
    faults.retain(|(_, fault)| !matches!(fault, Fault::Wipe { .. }));
    for _ in 0..r.between(1, 3) {
        let at = millis(r, 800, lasts.as_millis() as u64 * 2 / 3);
        let source = victim(r, nodes);
        let mut crashes: Vec<MoveCrash> = (0..r.between(0, 4)).map(|_| move_crash(r)).collect();
        if r.permille(200) {
            // The target stays down after its promotion, so that the move is reverted.
            let step = MoveStep::Promote;
            let party = Party::Target;
            let down = millis(r, 1_500, 4_000);
            crashes = vec![
                MoveCrash {
                    step,
                    party,
                    down,
                    ..move_crash(r)
                },
                MoveCrash {
                    step: MoveStep::Revert,
                    ..move_crash(r)
                },
            ];
        }
        let cancel_after = r.permille(100).then(|| millis(r, 0, 400));
        faults.push((
            at,
            Fault::Move {
                source,
                crashes,
                cancel_after,
            },
        ));
    }
    faults.sort_by_key(|(at, _)| *at);
}

fn move_crash(r: &mut Random) -> MoveCrash {
    let within_us = *r.pick(&[1, 1_000, 10_000]);
    MoveCrash {
        step: *r.pick(&MoveStep::ALL),
        party: *r.pick(&Party::ALL),
        after: Duration::from_micros(r.below(within_us)),
        crash: crash(r),
        down: millis(r, 0, 1_500),
    }
}

/// Returns the pace of the clocks, and limits that are scaled to it. A quarter of all runs begin before format level 6.
fn limits(r: &mut Random, seed: u64) -> (i64, Limits) {
    let pace: i64 = *r.pick(&[1, 1, 2_000, 30_000]);
    let scale = pace.unsigned_abs();
    let short = pace > 1 || r.permille(300);
    let limits = Limits {
        ooo_window_ms: *r.pick(&[2_000, 60_000, 30 * 60_000]) * scale,
        retention_ms: if short {
            *r.pick(&[3_000, 8_000, 20_000]) * scale
        } else {
            15 * 24 * 3_600_000
        },
        max_ahead_ms: 120_000 * scale,
        max_series_per_shard: if r.permille(100) { 25 } else { 10_000 },
        max_exemplars_per_shard: *r.pick(&[5, 40]),
        max_metadata_per_shard: *r.pick(&[3, 20]),
        quota_epoch: u64::from(r.permille(250)),
        active_series: seed % 4 != 3,
    };
    (pace, limits)
}

fn victim(r: &mut Random, nodes: u64) -> Victim {
    if r.permille(450) {
        Victim::Leader
    } else {
        Victim::Node(r.between(1, nodes))
    }
}

pub(crate) fn crash(r: &mut Random) -> Crash {
    *r.pick(&[Crash::Kill, Crash::Power, Crash::Power])
}

pub(crate) fn millis(r: &mut Random, low: u64, high: u64) -> Duration {
    Duration::from_millis(r.between(low, high))
}

fn fault(r: &mut Random, nodes: u64, calm: Conditions) -> Fault {
    let polls = if r.permille(500) {
        r.below(40)
    } else {
        r.below(2_000)
    };
    match r.below(100) {
        0..16 => Fault::CrashAt {
            victim: victim(r, nodes),
            crash: crash(r),
            polls,
            down: millis(r, 0, 3_000),
        },
        16..26 => {
            let mut all: Vec<Address> = (1..=nodes).collect();
            r.shuffle(&mut all);
            let several = r.between(nodes / 2 + 1, nodes) as usize;
            Fault::CrashTogether {
                nodes: all[..several].to_vec(),
                crash: crash(r),
                down: millis(r, 0, 1_500),
            }
        }
        26..38 => Fault::CutLeader {
            lasts: millis(r, 200, 4_000),
            one_way: r.permille(300),
            clients: r.permille(400),
        },
        38..46 => Fault::Cut {
            links: links(r, nodes),
            lasts: millis(r, 200, 4_000),
        },
        46..51 => Fault::BadLinks {
            conditions: Conditions {
                delay_min: calm.delay_min,
                delay_max: millis(r, 20, 150),
                loss_permille: r.between(0, 250),
                duplicate_permille: r.between(0, 300),
            },
            lasts: millis(r, 500, 4_000),
        },
        51..56 => Fault::SlowDisk {
            victim: victim(r, nodes),
            sync: millis(r, 50, 2_500),
            lasts: millis(r, 300, 3_000),
        },
        56..62 => Fault::FailSync {
            victim: victim(r, nodes),
            down: millis(r, 0, 1_500),
        },
        62..68 => Fault::Pause {
            victim: victim(r, nodes),
            lasts: millis(r, 300, 3_000),
        },
        68..71 => Fault::Clock {
            node: r.between(1, nodes),
            offset_ms: r.between(0, 100_000) as i64 - 50_000,
        },
        71..75 => Fault::Transfers {
            times: r.between(1, 6),
        },
        75..78 => Fault::RollingRestart,
        78..83 => Fault::CrashInSnapshot {
            node: r.between(1, nodes),
            down: millis(r, 1_500, 4_000),
            frame: r.below(4),
            polls: r.below(30),
        },
        83..88 => Fault::LeaseTrap {
            first: millis(r, 600, 1_600),
        },
        88..97 => Fault::CrashNear {
            victim: victim(r, nodes),
            point: *r.pick(&[
                Point::Flush,
                Point::Flush,
                Point::Purge,
                Point::Vote,
                Point::Truncate,
                Point::Install,
            ]),
            polls: r.below(8),
            crash: crash(r),
            down: millis(r, 0, 1_500),
        },
        _ => Fault::Wipe {
            node: r.between(1, nodes),
        },
    }
}

/// Returns links to cut, in one of four patterns: a minority is isolated, two sides are connected only by a bridge
/// node, the clients are cut off from one node, or a few random links are cut.
fn links(r: &mut Random, nodes: u64) -> Vec<(Address, Address)> {
    let mut all: Vec<Address> = (1..=nodes).collect();
    r.shuffle(&mut all);
    let both = |a: &[Address], b: &[Address]| -> Vec<(Address, Address)> {
        let pairs = a.iter().flat_map(|a| b.iter().map(move |b| (*a, *b)));
        pairs.flat_map(|(a, b)| [(a, b), (b, a)]).collect()
    };
    match r.below(4) {
        0 => {
            let (few, rest) = all.split_at(nodes as usize / 2);
            both(few, rest)
        }
        // Two sides that can't reach each other, although both reach the bridge node.
        1 => {
            let (left, right) = all[1..].split_at(nodes as usize / 2);
            both(left, right)
        }
        2 => both(&[crate::network::CLIENTS], &all[..1]),
        _ => (0..r.between(1, 4))
            .map(|_| (r.between(1, nodes), r.between(1, nodes)))
            .filter(|(from, to)| from != to)
            .collect(),
    }
}
