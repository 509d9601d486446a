//! Injects a seeded plan of overlapping faults, and records each before it is injected and after it is healed.
//!
//! A [`plan`] says which fault comes next, and a [`mixes::Mix`] says which kinds of faults go together. A [`Nemesis`]
//! has several lanes, which are threads that run one fault at a time. A lane takes the next fault of the plan, chooses
//! its victims, waits until no other fault holds the resources that it needs ([`claims`]), and runs the fault to its
//! end. A fault repairs what it broke when it ends. When all lanes have ended, each kind of fault that has had no
//! effect is tried again. Such a retry is called a *redraw*.

pub mod claims;
pub mod context;
pub mod mixes;
pub mod plan;

mod clock;
mod crash;
mod damage;
mod disk;
mod fault;
mod impair;
mod kill;
mod leadership;
mod moves;
mod network;
mod power;
mod resources;
mod sending;
mod store;
mod wire;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use rand::SeedableRng as _;
use rand::rngs::StdRng;

use claims::Claim;
use context::FaultContext;
use fault::Fault;
use impair::Impair;
use mixes::Mix;
use plan::{Plan, Planned};

use crate::checker::RECOVERY;
use crate::history::{Action, FaultKind, Impairment, Observation, Phase, Stage};

pub use impair::{DISTANCES_MS, NARROW_KBIT_PER_S, random_cuts};

/// How long a fault may wait for others to end.
const WAIT_LIMIT: Duration = Duration::from_secs(240);
/// The maximum number of times that victims are chosen. They are chosen again if they lost their role, such as leader,
/// while the fault waited for its claims.
const CHOICES: usize = 5;

/// Injects the faults of a mix until it is stopped.
#[derive(Debug)]
pub struct Nemesis<'a> {
    context: &'a FaultContext<'a>,
    mix: Mix,
    plan: Mutex<Plan>,
    stop: &'a AtomicBool,
    deadline: Instant,
    fired: Mutex<BTreeMap<FaultKind, u64>>,
    troubles: Mutex<Vec<String>>,
}

/// What a nemesis did.
#[derive(Debug, Clone, Default)]
pub struct Injected {
    /// How often each kind was injected, had an effect, and was healed.
    pub fired: BTreeMap<FaultKind, u64>,
    /// How often each kind was retried, because none of its earlier faults had an effect.
    pub redrawn: BTreeMap<FaultKind, u64>,
    /// Faults that could not be injected, or from which the cluster did not come back in time.
    pub troubles: Vec<String>,
}

impl<'a> Nemesis<'a> {
    /// Creates a nemesis. After `duration`, it only finishes the first round of the plan and retries the kinds that
    /// have had no effect. Once `stop` is set, it begins no more faults.
    pub fn new(
        context: &'a FaultContext<'a>,
        mix: Mix,
        seed: u64,
        duration: Duration,
        stop: &'a AtomicBool,
    ) -> Nemesis<'a> {
        Nemesis {
            context,
            plan: Mutex::new(Plan::new(seed, &mix)),
            mix,
            stop,
            deadline: Instant::now() + duration,
            fired: Mutex::default(),
            troubles: Mutex::default(),
        }
    }

    /// Runs until the time is up and every fault is undone. Each lane has a thread.
    pub fn run(self) -> Injected {
        std::thread::scope(|scope| {
            for _ in 0..self.mix.lanes {
                scope.spawn(|| self.lane());
            }
        });
        let redrawn = self.redraw();
        Injected {
            redrawn,
            fired: self.fired.into_inner().unwrap_or_else(PoisonError::into_inner),
            troubles: self.troubles.into_inner().unwrap_or_else(PoisonError::into_inner),
        }
    }

    fn lane(&self) {
        loop {
            let planned = self.plan.lock().unwrap_or_else(PoisonError::into_inner).next();
            let Some(planned) = planned.filter(|planned| !self.is_over_before(planned)) else {
                return;
            };
            self.play(&planned);
        }
    }

    /// Retries the kinds of faults that have had no effect, and returns the number of retries of each kind. Each retry
    /// runs alone, because when a fault has no effect, the usual cause is another fault.
    fn redraw(&self) -> BTreeMap<FaultKind, u64> {
        let mut redrawn = BTreeMap::new();
        while let Some(planned) = self.next_redraw() {
            *redrawn.entry(planned.kind).or_default() += 1;
            self.play(&planned);
        }
        redrawn
    }

    fn next_redraw(&self) -> Option<Planned> {
        let fired = self.fired.lock().unwrap_or_else(PoisonError::into_inner);
        let mut plan = self.plan.lock().unwrap_or_else(PoisonError::into_inner);
        plan.redraw(&fired)
            .filter(|planned| !self.is_over_before(planned))
    }

    /// Waits for the pause that precedes a fault, and then runs the fault unless the time is up.
    fn play(&self, planned: &Planned) {
        self.context.hold(planned.gap, || self.is_over_before(planned));
        if self.is_over_before(planned) {
            return;
        }
        if let Err(error) = self.run_fault(planned) {
            let trouble = format!("fault {} {}: {error:#}", planned.number, planned.kind.name());
            self.troubles
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .push(trouble);
            // Stop all further faults, because the cluster is no longer in the state that the plan assumes.
            self.stop.store(true, Ordering::Relaxed);
        }
    }

    /// Whether it is too late to begin a fault. Two sorts of faults run even after the deadline: those in the first
    /// round of a plan, which has every kind, and redraws.
    fn is_over_before(&self, planned: &Planned) -> bool {
        let first_round = planned.number <= self.mix.kinds.len() as u64;
        let is_required = first_round || planned.redraw.is_some();
        self.stop.load(Ordering::Relaxed) || (Instant::now() >= self.deadline && !is_required)
    }

    /// Chooses victims, waits for the fault's claims, and injects the fault.
    fn run_fault(&self, planned: &Planned) -> Result<()> {
        let mut rng = StdRng::seed_from_u64(planned.seed);
        for choice in 1..=CHOICES {
            let mut fault = choose(planned.kind, self.context, &mut rng)?;
            let Some(_held) = self
                .context
                .claims
                .take(self.claims(planned, fault.as_ref()), WAIT_LIMIT)
            else {
                bail!("what it needs was not free for {WAIT_LIMIT:?}");
            };
            if self.is_over_before(planned) {
                return Ok(());
            }
            if choice == CHOICES || fault.still_fits(self.context) {
                return self.inject(planned, fault.as_mut());
            }
        }
        Ok(())
    }

    fn inject(&self, planned: &Planned, fault: &mut dyn Fault) -> Result<()> {
        let trouble = inject(self.context, planned, fault);
        if fault.had_effect() {
            let mut fired = self.fired.lock().unwrap_or_else(PoisonError::into_inner);
            *fired.entry(planned.kind).or_default() += 1;
        }
        trouble
    }

    /// Returns the claims of a fault. A lasting fault, during which availability is checked, excludes all other faults
    /// of its mix, because each change of the links would restart the recovery period.
    fn claims(&self, planned: &Planned, fault: &dyn Fault) -> Vec<Claim> {
        let mut claims = fault.claims();
        if planned.is_lasting {
            claims.extend([
                Claim::Cuts,
                Claim::Wire,
                Claim::Rate,
                Claim::Resets,
                Claim::Firewall,
            ]);
            claims.extend(self.context.ids().into_iter().map(Claim::Process));
        }
        claims
    }
}

/// Runs a fault from its beginning to its end, and records it.
fn inject(context: &FaultContext<'_>, planned: &Planned, fault: &mut dyn Fault) -> Result<()> {
    let Planned {
        number: id,
        kind,
        hold,
        ..
    } = *planned;
    let victims = fault.victims();
    let orphaned = if ends_processes(kind) {
        context.led_by_any(&victims)
    } else {
        Vec::new()
    };
    let note = |phase, detail, orphaned| {
        let action = Action::Fault {
            id,
            kind,
            phase,
            victims: victims.clone(),
            detail: planned.describe(detail),
            orphaned,
        };
        context.recorder.record(Stage::Info, action);
    };
    let note_effect = |impairments| {
        context.recorder.observe(Observation::Impaired {
            fault: id,
            impairments,
        })
    };
    note(Phase::Begin, fault.detail(), orphaned);
    let done = fault.begin(context).and_then(|()| {
        note_effect(fault.impairments(context));
        fault.during(context, hold)
    });
    // Record the effect as unknown, because the links change again while the fault is undone.
    note_effect(None);
    let undone = fault.end(context);
    let trouble = done.and(undone);
    let detail = match &trouble {
        Ok(()) if fault.had_effect() => fault.detail(),
        Ok(()) => format!("{}; no effect", fault.detail()),
        Err(error) => format!("{}; {error:#}", fault.detail()),
    };
    note(Phase::End, detail, Vec::new());
    trouble
}

/// Applies impairments for the time `hold`, outside of any plan.
pub fn impair(
    context: &FaultContext<'_>,
    kind: FaultKind,
    impairments: Vec<Impairment>,
    hold: Duration,
    seed: u64,
) -> Result<()> {
    impair_and_restart(context, kind, impairments, None, hold, seed)
}

/// Like `impair`, but also kills and restarts the node `restarted` once the impairments are in place.
pub fn impair_and_restart(
    context: &FaultContext<'_>,
    kind: FaultKind,
    impairments: Vec<Impairment>,
    restarted: Option<u64>,
    hold: Duration,
    seed: u64,
) -> Result<()> {
    let planned = Planned {
        // Use the length of the history as the fault's id, because no earlier fault can have that id.
        number: context.recorder.len() as u64,
        kind,
        gap: Duration::ZERO,
        hold,
        is_lasting: true,
        seed,
        redraw: None,
    };
    let mut fault = Impair::new(impairments, seed).restarting(restarted);
    inject(context, &planned, &mut fault)
}

/// The elections while links were slow.
#[derive(Debug, Clone, Copy)]
pub struct Elections {
    /// The number of elections within the recovery period.
    pub adapting: u64,
    /// The number of elections after the recovery period.
    pub adapted: u64,
}

/// Slows links for the recovery period and then for the duration `counted`, and counts the elections in each.
pub fn count_elections(
    context: &FaultContext<'_>,
    links: Vec<Impairment>,
    counted: Duration,
    seed: u64,
) -> Result<Elections> {
    let before = context.elections()?;
    std::thread::scope(|scope| {
        // Hold the fault a second longer, so that the links are healed only after the terms have been read for the last
        // time.
        let hold = RECOVERY + counted + Duration::from_secs(1);
        let fault = scope.spawn(move || impair(context, FaultKind::Delay, links, hold, seed));
        std::thread::sleep(RECOVERY);
        let recovered = context.elections()?;
        std::thread::sleep(counted);
        let elections = Elections {
            adapting: recovered - before,
            adapted: context.elections()? - recovered,
        };
        fault
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
        Ok(elections)
    })
}

/// Whether a fault of this kind ends the processes of its victims as soon as it begins, so that they lose their
/// leaderships.
fn ends_processes(kind: FaultKind) -> bool {
    matches!(
        kind,
        FaultKind::KillLeader
            | FaultKind::KillRandom
            | FaultKind::KillAll
            | FaultKind::PowerCutOne
            | FaultKind::PowerCutAll
            | FaultKind::TornLogTail
            | FaultKind::BitRot
            | FaultKind::WipedDisk
            | FaultKind::InterruptedSnapshot
    )
}

/// Creates a fault of a kind, and chooses its victims.
fn choose(kind: FaultKind, context: &FaultContext<'_>, rng: &mut StdRng) -> Result<Box<dyn Fault>> {
    use FaultKind as Kind;
    Ok(match kind {
        Kind::KillLeader => Box::new(kill::Kill::leader(context, rng)),
        Kind::KillRandom => Box::new(kill::Kill::any(context, rng)),
        Kind::KillAll => Box::new(kill::KillAll::new(context, rng)),
        Kind::PowerCutOne => Box::new(power::PowerCut::one(context, rng)),
        Kind::PowerCutAll => Box::new(power::PowerCut::all(context, rng)),
        Kind::PartitionMajority => Box::new(network::Partition::follower_alone(context, rng)),
        Kind::PartitionMinority => Box::new(network::Partition::leader_alone(context, rng)),
        Kind::PartitionOneWay => Box::new(network::Partition::one_way(context, rng)),
        Kind::PartitionBridge => Box::new(network::Partition::bridge(context, rng)),
        Kind::PartitionClients => Box::new(network::Partition::from_clients(context, rng)),
        Kind::FlappingLink => Box::new(network::Flapping::new(context, rng)),
        Kind::Delay => Box::new(wire::Disturb::delay(context, rng)),
        Kind::Loss => Box::new(wire::Disturb::loss(context, rng)),
        Kind::Duplicate => Box::new(wire::Disturb::duplicate(context, rng)),
        Kind::Reorder => Box::new(wire::Disturb::reorder(context, rng)),
        Kind::SlowLink => Box::new(sending::SlowLink::new(context, rng)),
        Kind::ResetConnections => Box::new(sending::Resets::new(context, rng)),
        Kind::NarrowLink => Box::new(Impair::narrow_link(context, rng)),
        Kind::DistantNode => Box::new(Impair::distant_node(context, rng)),
        Kind::ClosedPort => Box::new(Impair::closed_port(context, rng)),
        Kind::RefusedDials => Box::new(Impair::refused_dials(context, rng)),
        Kind::MtuBlackHole => Box::new(Impair::mtu_black_hole(context, rng)),
        Kind::FlappingPair => Box::new(Impair::flapping_pair(context, rng)),
        Kind::DirectedCuts => Box::new(Impair::directed_cuts(context, rng)),
        Kind::NoDiscovery => Box::new(Impair::no_discovery(context, rng)),
        Kind::NoKafka => Box::new(Impair::no_kafka(context, rng)),
        Kind::Pause => Box::new(kill::Pause::new(context, rng)),
        Kind::ClockForward => Box::new(clock::WrongClock::jump(context, rng, 1)),
        Kind::ClockBack => Box::new(clock::WrongClock::jump(context, rng, -1)),
        Kind::ClockDrift => Box::new(clock::WrongClock::drift(context, rng)),
        Kind::DiskFull => Box::new(disk::Full::new(context, RESERVE_BYTES, rng)),
        Kind::SlowDisk => Box::new(disk::SlowSync::slow(context, rng)),
        Kind::HungDisk => Box::new(disk::SlowSync::hung(context, rng)),
        Kind::FsyncEio => Box::new(disk::SyncFails::new(context, rng)),
        Kind::TornLogTail => Box::new(damage::Damage::torn_tail(context, rng)),
        Kind::BitRot => Box::new(damage::Damage::rot(context, rng)),
        Kind::WipedDisk => Box::new(damage::Damage::wipe(context, rng)),
        Kind::InterruptedSnapshot => Box::new(damage::InterruptedSnapshot::new(context, rng)),
        Kind::TransferStorm => Box::new(leadership::TransferStorm::new(rng)),
        Kind::RollingRestart => Box::new(kill::RollingRestart::new(context, rng)),
        Kind::FdExhaustion => Box::new(resources::NoFiles::new(context, rng)),
        Kind::CpuStarvation => Box::new(resources::Starved::new(context, rng)),
        Kind::MemoryPressure => Box::new(resources::NoMemory::new(context, rng)),
        Kind::CrashPoint => Box::new(crash::CrashPoint::new(context, rng)?),
        Kind::StoreAway => Box::new(store::Outage::new(context, rng)?),
        Kind::SlowStore => Box::new(store::Flaky::slow(context, rng)?),
        Kind::LostResponses => Box::new(store::Flaky::losing(context, rng)?),
        Kind::Drain => Box::new(moves::Drain::new(context, rng)),
    })
}

/// The `disk_reserve_bytes` of the nodes under test. It is small compared with their disks.
pub const RESERVE_BYTES: u64 = 64 << 20;
