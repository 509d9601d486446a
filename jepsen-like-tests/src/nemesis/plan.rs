//! The plan of which faults are injected, for how long and in which order. It is derived entirely from one seed.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::mixes::Mix;
use crate::history::FaultKind;

/// The duration of a lasting fault, in milliseconds. Availability is checked during such a fault, so it lasts for the
/// recovery period, and then for longer than a request may take.
const LASTING_MS: RangeInclusive<u64> = 22_000..=28_000;

/// The maximum number of retries for a kind of fault that has had no effect.
pub const MAX_REDRAWS: u64 = 3;

/// A fault to come.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Planned {
    /// The fault's number in the plan, counted from 1.
    pub number: u64,
    /// The kind of fault.
    pub kind: FaultKind,
    /// The pause in the lane before the fault.
    pub gap: Duration,
    /// How long the fault lasts.
    pub hold: Duration,
    /// Whether the fault runs alone, and long enough for availability to be checked.
    pub is_lasting: bool,
    /// The seed of the fault's other random choices: victims, sides and sizes.
    pub seed: u64,
    /// Set if this fault is a redraw, which retries a kind that has had no effect. It counts the redraws of that kind,
    /// from 1.
    pub redraw: Option<u64>,
}

impl Planned {
    /// Extends the description of a fault with a note if the fault is a redraw.
    pub(super) fn describe(&self, detail: String) -> String {
        match self.redraw {
            Some(redraw) => format!("redraw {redraw} of {MAX_REDRAWS}: {detail}"),
            None => detail,
        }
    }
}

/// An endless plan. It consists of rounds that each have every kind of the mix in a random order, so that no kind is
/// left out.
#[derive(Debug)]
pub struct Plan {
    seed: u64,
    rng: StdRng,
    mix: Mix,
    round: Vec<FaultKind>,
    number: u64,
    redraws: BTreeMap<FaultKind, u64>,
}

impl Plan {
    /// The plan of a seed.
    pub fn new(seed: u64, mix: &Mix) -> Plan {
        Plan {
            seed,
            rng: StdRng::seed_from_u64(seed),
            mix: *mix,
            round: Vec::new(),
            number: 0,
            redraws: BTreeMap::new(),
        }
    }

    /// Plans another fault of a kind that is missing in `fired`. Returns `None` if every kind has fired, or has already
    /// been retried [`MAX_REDRAWS`] times.
    pub fn redraw(&mut self, fired: &BTreeMap<FaultKind, u64>) -> Option<Planned> {
        let has_redraws_left = |kind| self.redraws.get(kind).is_none_or(|count| *count < MAX_REDRAWS);
        let mut kinds = self.mix.kinds.iter();
        let kind = *kinds.find(|kind| !fired.contains_key(kind) && has_redraws_left(*kind))?;
        let redraw = self.redraws.entry(kind).or_default();
        *redraw += 1;
        // Use a new generator. The state of `self.rng` depends on how many faults fit into the run's time, so it is not
        // reproducible from the seed.
        let of_kind = u64::from(crc32c::crc32c(kind.name().as_bytes())) << 32;
        let mut rng = StdRng::seed_from_u64(self.seed ^ of_kind ^ *redraw);
        self.number += 1;
        let is_lasting = self.mix.lasting_every == Some(1);
        Some(Planned {
            redraw: Some(*redraw),
            ..draw(self.number, kind, is_lasting, self.mix.max_gap, &mut rng)
        })
    }
}

impl Iterator for Plan {
    type Item = Planned;

    fn next(&mut self) -> Option<Planned> {
        if self.round.is_empty() {
            self.round.extend(self.mix.kinds);
            self.round.shuffle(&mut self.rng);
        }
        let kind = self.round.pop()?;
        self.number += 1;
        let is_lasting = self
            .mix
            .lasting_every
            .is_some_and(|every| self.number.is_multiple_of(every));
        Some(draw(
            self.number,
            kind,
            is_lasting,
            self.mix.max_gap,
            &mut self.rng,
        ))
    }
}

fn draw(number: u64, kind: FaultKind, is_lasting: bool, max_gap: Duration, rng: &mut StdRng) -> Planned {
    let max_gap_ms = u64::try_from(max_gap.as_millis()).unwrap_or(u64::MAX);
    let hold_ms = if is_lasting { LASTING_MS } else { hold_ms(kind) };
    Planned {
        number,
        kind,
        gap: Duration::from_millis(rng.random_range(max_gap_ms / 5..=max_gap_ms)),
        hold: Duration::from_millis(rng.random_range(hold_ms)),
        is_lasting,
        seed: rng.random(),
        redraw: None,
    }
}

/// Returns how long a fault of this kind lasts, in milliseconds. If the rest of the cluster has to work without the
/// victim, the time is long compared with an election (250 to 375 ms). If nothing can be acknowledged during the fault,
/// the time is short.
fn hold_ms(kind: FaultKind) -> RangeInclusive<u64> {
    match kind {
        FaultKind::KillAll | FaultKind::PowerCutAll => 0..=500,
        FaultKind::KillLeader | FaultKind::KillRandom | FaultKind::PowerCutOne => 0..=2_500,
        FaultKind::Pause => 500..=5_000,
        FaultKind::HungDisk => 500..=6_000,
        FaultKind::TornLogTail | FaultKind::BitRot | FaultKind::WipedDisk => 0..=1_500,
        FaultKind::InterruptedSnapshot | FaultKind::RollingRestart | FaultKind::CrashPoint => 0..=500,
        // The fault must last long enough for two of the node's own checks, which are a second apart, to see the wrong
        // clock or the full disk.
        FaultKind::ClockForward | FaultKind::ClockBack | FaultKind::DiskFull => 1_500..=8_000,
        // The store doesn't respond for two thirds of this time, which is longer than a request may take.
        FaultKind::StoreAway => 18_000..=24_000,
        FaultKind::SlowStore | FaultKind::LostResponses => 4_000..=12_000,
        _ => 1_000..=8_000,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::history::FaultKind::{SlowDisk, TransferStorm};
    use crate::nemesis::mixes::{CHAOS, ROTATION};

    fn fired_except(missing: &[FaultKind]) -> BTreeMap<FaultKind, u64> {
        let fired = CHAOS.kinds.iter().filter(|kind| !missing.contains(kind));
        fired.map(|kind| (*kind, 1)).collect()
    }

    #[test]
    fn a_kind_is_drawn_again_until_it_has_an_effect() {
        let mut plan = Plan::new(1, &CHAOS);
        let last = plan.nth(20).unwrap();
        let again = plan.redraw(&fired_except(&[TransferStorm])).unwrap();
        assert_eq!(again.kind, TransferStorm);
        assert_eq!(again.number, last.number + 1);
        assert_eq!(again.describe("x".to_owned()), "redraw 1 of 3: x");
        assert_eq!(last.describe("x".to_owned()), "x");
        assert_eq!(plan.redraw(&fired_except(&[])), None);
    }

    #[test]
    fn each_kind_has_a_limited_number_of_different_redraws() {
        let mut plan = Plan::new(1, &CHAOS);
        let fired = fired_except(&[SlowDisk, TransferStorm]);
        let redraws = Vec::from_iter(std::iter::from_fn(|| plan.redraw(&fired)).take(100));
        let kinds = Vec::from_iter(redraws.iter().map(|planned| planned.kind));
        assert_eq!(kinds, [[SlowDisk; 3], [TransferStorm; 3]].concat());
        let seeds = BTreeSet::from_iter(redraws.iter().map(|planned| planned.seed));
        assert_eq!(seeds.len(), redraws.len());
    }

    #[test]
    fn a_redraw_follows_from_the_seed_however_many_faults_had_time() {
        let redraw = |seed, played| {
            let mut plan = Plan::new(seed, &CHAOS);
            plan.nth(played);
            let planned = plan.redraw(&fired_except(&[TransferStorm])).unwrap();
            Planned { number: 0, ..planned }
        };
        assert_eq!(redraw(7, 20), redraw(7, 31));
        assert_ne!(redraw(7, 20), redraw(8, 20));
    }

    #[test]
    fn a_seed_is_a_plan() {
        for mix in &ROTATION {
            let take = |seed| Plan::new(seed, mix).take(200).collect::<Vec<_>>();
            assert_eq!(take(7), take(7));
            assert_ne!(take(7), take(8));
        }
    }

    #[test]
    fn every_kind_comes_once_a_round() {
        for mix in &ROTATION {
            let plan: Vec<Planned> = Plan::new(1, mix).take(3 * mix.kinds.len()).collect();
            for round in plan.chunks(mix.kinds.len()) {
                let kinds: BTreeSet<String> = round
                    .iter()
                    .map(|planned| format!("{:?}", planned.kind))
                    .collect();
                assert_eq!(kinds.len(), mix.kinds.len());
            }
        }
    }
}
