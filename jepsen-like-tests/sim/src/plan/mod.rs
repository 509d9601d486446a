//! The plan of a run, which is derived entirely from the seed. A shrunk run has the same plan, but with fewer faults,
//! fewer clients or a shorter duration.

mod faults;
mod random_faults;

use std::time::Duration;

use quorate_raft_log::{GroupConfig, Lane};
use quorate_storage::Limits;

pub use self::faults::{Crash, Fault, MoveCrash, MoveStep, Party, Point, SyncCrash, Victim};
use self::random_faults::{add_moves, fault};
pub(crate) use self::random_faults::{crash, millis};
use crate::disk::DiskBehaviour;
use crate::network::{Address, Conditions};
use crate::network_case::Case;
use crate::random::Random;
use crate::records::record::SimulatedSignal;
use crate::records::spans::SimulatedSpans;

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
