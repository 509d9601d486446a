//! Chooses which of several targets takes the next request. The code is pure: time and randomness are arguments.
//!
//! The round robin and weighted strategies use nginx's *smooth weighted round robin*. Every pick credits each eligible
//! target with its weight, takes the target with the most credit, and charges it the sum of the weights handed out.
//! Round robin is the case of equal weights. Unlike a rotating index, this algorithm stays fair while targets come and
//! go: the load of a failing target is spread over all other targets instead of falling to its successor.
//!
//! The random strategies track the same credits. They draw by weight, and give somewhat better odds to a target that
//! has fallen behind its share. So the shares are accurate over hundreds of picks, and not only over millions.
//!
//! A target that fails is avoided for an exponentially growing, jittered time. Then one pick probes it, and further
//! picks avoid it until the probe's outcome is reported. When every target is failing, the one whose retry is due
//! soonest is returned anyway, because trying is better than refusing the request.

mod load;
#[cfg(test)]
mod simulated;

use std::time::Duration;

use load::{InFlight, Load};
use quorate_backoff::Backoff;

/// A target's odds are highest when it is this many picks behind its share, and lowest when it is this many ahead.
const FULL_CORRECTION_PICKS: f64 = 4.0;
/// The maximum fraction by which the odds of a draw differ from the weights.
const MAX_CORRECTION: f64 = 0.5;
/// The maximum credit that a target can accumulate, measured in picks. A target that was avoided because of its load
/// must not get all picks when it recovers.
const MAX_OWED_PICKS: f64 = 16.0;
/// [`Strategy::LeastLoaded`] draws two targets, and takes the second only if the load of the first is higher by more
/// than this factor. A smaller difference is noise.
const LOAD_MARGIN: f64 = 1.5;

/// The subset of [`Strategy`] that needs no random numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Policy {
    /// Picks each target equally often, and ignores weights.
    #[default]
    RoundRobin,
    /// Picks each target in proportion to its weight.
    Weighted,
}

/// How picks are spread over the targets that work.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum Strategy {
    /// Picks each target equally often, and ignores weights.
    #[default]
    RoundRobin,
    /// Picks each target in proportion to its weight.
    Weighted,
    /// Picks each target in proportion to its weight, in random order.
    Random,
    /// Draws two targets by weight, and picks the one with the lower load. The load is (requests in flight per weight +
    /// 1) × recent latency. Callers report latencies with [`Balancer::observe`].
    LeastLoaded,
}

impl From<Policy> for Strategy {
    fn from(policy: Policy) -> Strategy {
        match policy {
            Policy::RoundRobin => Strategy::RoundRobin,
            Policy::Weighted => Strategy::Weighted,
        }
    }
}

/// How long a failing target is avoided.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BackoffOptions {
    /// The pause after the first failure.
    pub initial_ms: u64,
    /// The longest pause. Each failed probe doubles the pause until it reaches this.
    pub max_ms: u64,
    /// A probe whose outcome nobody reported is forgotten after this time.
    pub probe_timeout_ms: u64,
}

impl Default for BackoffOptions {
    fn default() -> Self {
        Self {
            initial_ms: 100,
            max_ms: 10_000,
            probe_timeout_ms: 10_000,
        }
    }
}

impl BackoffOptions {
    /// Returns the pause after `failures` consecutive failures, which must be at least 1. It lies between half and all
    /// of the exponential backoff, depending on `jitter` in `0.0..=1.0`.
    pub fn pause_ms(&self, failures: u32, jitter: f64) -> u64 {
        let [initial, max] = [self.initial_ms, self.max_ms].map(Duration::from_millis);
        let pause = Backoff::new(initial, max).pause(failures, jitter);
        u64::try_from(pause.as_millis()).unwrap_or(u64::MAX)
    }
}

/// A pick, to be handed back to [`Balancer::succeeded`] or [`Balancer::failed`]. It counts as a request in flight
/// until it is dropped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pick<T> {
    /// The target to ask.
    pub target: T,
    /// Whether this pick is a probe, which retries a target that was failing.
    pub probe: bool,
    at_ms: u64,
    in_flight: InFlight,
}

#[derive(Debug, Clone)]
struct Entry<T> {
    target: T,
    weight: f64,
    /// The target's balance of credit in smooth weighted round robin.
    current: f64,
    /// Consecutive failures; 0 while the target works.
    failures: u32,
    failed_at_ms: u64,
    retry_at_ms: u64,
    /// The time until which a probe counts as running.
    probing_until_ms: Option<u64>,
    load: Load,
}

impl<T> Entry<T> {
    fn new(target: T, weight: f64) -> Self {
        Self {
            target,
            weight: if weight.is_finite() && weight > 0.0 {
                weight
            } else {
                0.0
            },
            current: 0.0,
            failures: 0,
            failed_at_ms: 0,
            retry_at_ms: 0,
            probing_until_ms: None,
            load: Load::default(),
        }
    }

    fn due_for_probe(&self, now_ms: u64) -> bool {
        self.failures > 0
            && now_ms >= self.retry_at_ms
            && self.probing_until_ms.is_none_or(|until_ms| now_ms >= until_ms)
    }
}

/// Spreads requests over targets. Share it behind a mutex: a pick costs one pass over the targets.
///
/// `now_ms` is any clock that does not go back, in milliseconds; all calls use the same one.
#[derive(Debug, Clone)]
pub struct Balancer<T> {
    strategy: Strategy,
    /// The state of the SplitMix64 generator.
    random: u64,
    backoff: BackoffOptions,
    entries: Vec<Entry<T>>,
}

impl<T: Clone + PartialEq> Balancer<T> {
    /// A balancer without targets.
    pub fn new(policy: Policy, backoff: BackoffOptions) -> Self {
        Self::with_strategy(policy.into(), backoff, 0)
    }

    /// A balancer without targets. Its random choices follow from `seed`, which should differ between balancers.
    pub fn with_strategy(strategy: Strategy, backoff: BackoffOptions, seed: u64) -> Self {
        Self {
            strategy,
            random: seed,
            backoff,
            entries: Vec::new(),
        }
    }

    /// Replaces the targets and their weights. Targets that stay keep their failures and their load, but all credits
    /// are reset. A weight that is not a positive number counts as 0: such a target is picked only when no other is
    /// left, unless the strategy ignores weights. Setting the same list again changes nothing.
    pub fn set_targets(&mut self, targets: impl IntoIterator<Item = (T, f64)>) {
        let targets: Vec<(T, f64)> = targets.into_iter().collect();
        let known = self.entries.iter().map(|entry| (&entry.target, entry.weight));
        if known.eq(targets.iter().map(|(target, weight)| (target, *weight))) {
            return;
        }
        let mut old = std::mem::take(&mut self.entries);
        for (target, weight) in targets {
            if self.entries.iter().any(|entry| entry.target == target) {
                continue;
            }
            let mut entry = Entry::new(target, weight);
            if let Some(at) = old.iter().position(|known| known.target == entry.target) {
                let weight = entry.weight;
                entry = Entry {
                    weight,
                    ..old.swap_remove(at)
                };
            }
            self.entries.push(entry);
        }
        // Reset all credits. They balance only in total, so without the credits of the removed targets, some of the
        // remaining targets would be favoured or starved.
        for entry in &mut self.entries {
            entry.current = 0.0;
        }
    }

    /// The targets, in the order given.
    pub fn targets(&self) -> impl Iterator<Item = &T> {
        self.entries.iter().map(|entry| &entry.target)
    }

    /// Whether the target is known, and has not failed since it last responded.
    pub fn is_healthy(&self, target: &T) -> bool {
        self.entries
            .iter()
            .any(|entry| entry.target == *target && entry.failures == 0)
    }

    /// The next target. `None` if there are no targets.
    pub fn pick(&mut self, now_ms: u64) -> Option<Pick<T>> {
        self.pick_among(now_ms, |_| true)
    }

    /// Picks the next target among those that `allowed` accepts. Returns `None` if it accepts no target.
    pub fn pick_among(&mut self, now_ms: u64, allowed: impl Fn(&T) -> bool) -> Option<Pick<T>> {
        let allowed: Vec<bool> = self.entries.iter().map(|entry| allowed(&entry.target)).collect();
        let mut total = 0.0;
        let mut probe: Option<usize> = None;
        for (at, entry) in self.entries.iter_mut().enumerate().filter(|(at, _)| allowed[*at]) {
            let due = entry.due_for_probe(now_ms);
            if entry.failures > 0 && !due {
                continue;
            }
            let weight = match self.strategy {
                Strategy::RoundRobin => 1.0,
                Strategy::Weighted | Strategy::Random | Strategy::LeastLoaded => entry.weight,
            };
            entry.current += weight;
            total += weight;
            if due && probe.is_none() {
                probe = Some(at);
            }
        }
        // A target that is due for a probe is picked first. Otherwise a target with a low weight would stay unused for
        // a long time after it recovers.
        let at = probe.or_else(|| self.choose(&allowed, total, now_ms));
        let at = at.or_else(|| self.last_resort(&allowed))?;
        let entry = &mut self.entries[at];
        entry.current -= total;
        let is_probe = entry.failures > 0;
        if is_probe {
            entry.probing_until_ms = Some(now_ms.saturating_add(self.backoff.probe_timeout_ms));
        }
        Some(Pick {
            target: entry.target.clone(),
            probe: is_probe,
            at_ms: now_ms,
            in_flight: entry.load.begin(),
        })
    }

    /// Applies the strategy to the allowed targets that work. `total` is the credit that one pick costs.
    fn choose(&mut self, allowed: &[bool], total: f64, now_ms: u64) -> Option<usize> {
        let ignores_weights = self.strategy == Strategy::RoundRobin;
        let works = |entry: &Entry<T>| entry.failures == 0 && (ignores_weights || entry.weight > 0.0);
        let mut eligible: Vec<usize> = (0..self.entries.len()).collect();
        eligible.retain(|at| allowed[*at] && works(&self.entries[*at]));
        match self.strategy {
            Strategy::RoundRobin | Strategy::Weighted => {
                let credit = |at: usize| self.entries[at].current;
                let richer = |best, at| if credit(at) > credit(best) { at } else { best };
                eligible.into_iter().reduce(richer)
            }
            Strategy::Random => self.draw_by_share(&eligible, total),
            Strategy::LeastLoaded => {
                let first = self.draw_by_share(&eligible, total)?;
                eligible.retain(|at| *at != first);
                let second = self.draw(&eligible, |entry| entry.weight);
                let second = second.filter(|second| self.is_less_loaded(*second, first, now_ms));
                second.or(Some(first))
            }
        }
    }

    /// Draws a target by weight. A target that is behind its share of picks gets better odds, and a target that is
    /// ahead gets worse odds.
    fn draw_by_share(&mut self, eligible: &[usize], total: f64) -> Option<usize> {
        let max = MAX_OWED_PICKS * total;
        for at in eligible {
            let entry = &mut self.entries[*at];
            entry.current = entry.current.max(-max).min(max);
        }
        self.draw(eligible, |entry| {
            let behind = (entry.current / total / FULL_CORRECTION_PICKS).clamp(-1.0, 1.0);
            entry.weight * (1.0 + MAX_CORRECTION * behind)
        })
    }

    fn draw(&mut self, eligible: &[usize], odds: impl Fn(&Entry<T>) -> f64) -> Option<usize> {
        let all: f64 = eligible.iter().map(|at| odds(&self.entries[*at])).sum();
        let mut rest = all * self.next_random();
        let drawn = eligible.iter().find(|at| {
            rest -= odds(&self.entries[**at]);
            rest < 0.0
        });
        // Rounding errors may leave a remainder, so fall back to the last target.
        drawn.or(eligible.last()).copied()
    }

    /// A number in `0.0..1.0`.
    fn next_random(&mut self) -> f64 {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut bits = self.random;
        bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((bits ^ (bits >> 31)) >> 11) as f64 / (1u64 << 53) as f64
    }

    fn is_less_loaded(&self, one: usize, other: usize, now_ms: u64) -> bool {
        let one = &self.entries[one];
        let other = &self.entries[other];
        let (one_s, other_s) = match (one.load.latency_s(now_ms), other.load.latency_s(now_ms)) {
            (Some(one_s), Some(other_s)) => (one_s, other_s),
            // Prefer an untried target, so that it gets measured. Until then, there is nothing to compare the other
            // target's latency with, so that target can't be recognized as slow.
            (None, Some(_)) if !one.load.was_tried() => return true,
            (Some(_), None) if !other.load.was_tried() => return false,
            // A target that was tried but not measured gets no such preference, because not every request ends in a
            // measurement. Only the requests in flight are compared.
            _ => (1.0, 1.0),
        };
        let mean_weight = f64::midpoint(one.weight, other.weight);
        let queue = |entry: &Entry<T>| f64::from(entry.load.in_flight()) * mean_weight / entry.weight + 1.0;
        queue(one) * one_s * LOAD_MARGIN < queue(other) * other_s
    }

    /// The fallback for when no working target has a positive weight. Picks a working target if there is one, and
    /// otherwise the target whose retry is due soonest.
    fn last_resort(&self, allowed: &[bool]) -> Option<usize> {
        (0..self.entries.len())
            .filter(|at| allowed[*at])
            .min_by_key(|at| (self.entries[*at].failures > 0, self.entries[*at].retry_at_ms))
    }

    /// Reports that the pick's target responded, so that it is used normally again.
    pub fn succeeded(&mut self, pick: &Pick<T>) {
        let Some(entry) = self.entry_mut(&pick.target) else {
            return;
        };
        // A response to a request from before the failure does not show that the target has recovered.
        if entry.failures > 0 && pick.at_ms < entry.failed_at_ms {
            return;
        }
        entry.failures = 0;
        entry.probing_until_ms = None;
    }

    /// Reports how long the pick's target took to respond, or how long the caller waited without a response.
    pub fn observe(&mut self, pick: &Pick<T>, latency: Duration, now_ms: u64) {
        if let Some(entry) = self.entry_mut(&pick.target) {
            entry.load.observe(latency, now_ms);
        }
    }

    /// Reports that the pick's target failed, so that it is avoided for a while. `jitter` is a random number in
    /// `0.0..=1.0`.
    pub fn failed(&mut self, pick: &Pick<T>, now_ms: u64, jitter: f64) {
        let backoff = self.backoff;
        let Some(entry) = self.entry_mut(&pick.target) else {
            return;
        };
        // Ignore requests that began before the last failure. If a target dies with a hundred requests in flight, that
        // counts as one failure.
        if entry.failures > 0 && !pick.probe && pick.at_ms <= entry.failed_at_ms {
            return;
        }
        entry.failures = entry.failures.saturating_add(1);
        entry.failed_at_ms = now_ms;
        entry.retry_at_ms = now_ms.saturating_add(backoff.pause_ms(entry.failures, jitter));
        entry.probing_until_ms = None;
    }

    /// Reports that the pick ended without saying anything about its target, for example because the caller gave up.
    pub fn inconclusive(&mut self, pick: &Pick<T>) {
        if let Some(entry) = self.entry_mut(&pick.target)
            && pick.probe
        {
            entry.probing_until_ms = None;
        }
    }

    fn entry_mut(&mut self, target: &T) -> Option<&mut Entry<T>> {
        self.entries.iter_mut().find(|entry| entry.target == *target)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;
    use std::sync::Mutex;
    use std::time::Instant;

    const PICKS: usize = 10_000;

    fn balancer(policy: Policy, weights: &[f64]) -> Balancer<usize> {
        let mut balancer = Balancer::new(policy, BackoffOptions::default());
        balancer.set_targets(weights.iter().copied().enumerate());
        balancer
    }

    /// Each target's share is within 2 % of its ideal.
    fn assert_shares(counts: &BTreeMap<usize, usize>, weights: &BTreeMap<usize, f64>) {
        let picks: usize = counts.values().sum();
        let total: f64 = weights.values().sum();
        for (target, weight) in weights {
            let ideal = picks as f64 * weight / total;
            let count = counts.get(target).copied().unwrap_or(0) as f64;
            assert!(
                (count - ideal).abs() <= ideal * 0.02,
                "target {target}: {count} of ideal {ideal}"
            );
        }
        assert_eq!(counts.len(), weights.len(), "{counts:?}");
    }

    fn ideal(policy: Policy, weights: &[f64], but: Option<usize>) -> BTreeMap<usize, f64> {
        let weigh = |weight: f64| if policy == Policy::RoundRobin { 1.0 } else { weight };
        let all = weights.iter().map(|weight| weigh(*weight)).enumerate();
        all.filter(|(target, _)| Some(*target) != but).collect()
    }

    #[test]
    fn distribution_is_within_2_percent_of_ideal() {
        for policy in [Policy::RoundRobin, Policy::Weighted] {
            for weights in [
                vec![1.0, 1.0, 1.0],
                vec![5.0, 1.0, 1.0],
                vec![0.3, 2.5, 1.7, 4.0],
                vec![7.0],
            ] {
                let mut balancer = balancer(policy, &weights);
                let mut counts = BTreeMap::new();
                for now_ms in 0..PICKS as u64 {
                    let pick = balancer.pick(now_ms).unwrap();
                    *counts.entry(pick.target).or_insert(0) += 1;
                    balancer.succeeded(&pick);
                }
                assert_shares(&counts, &ideal(policy, &weights, None));
            }
        }
    }

    #[test]
    fn weighted_is_smooth_like_nginx() {
        let mut balancer = balancer(Policy::Weighted, &[5.0, 1.0, 1.0]);
        let order: Vec<usize> = (0..7)
            .map(|now_ms| balancer.pick(now_ms).unwrap().target)
            .collect();
        assert_eq!(order, [0, 0, 1, 0, 2, 0, 0]);
    }

    #[test]
    fn distribution_holds_while_a_target_fails_and_after_it_returns() {
        for policy in [Policy::RoundRobin, Policy::Weighted] {
            let weights = [3.0, 2.0, 1.0, 4.0];
            let mut balancer = balancer(policy, &weights);
            let down = 5_000..25_000;
            let mut before = BTreeMap::new();
            let mut during = BTreeMap::new();
            let mut after = BTreeMap::new();
            let mut probes = 0;
            let mut rejoined_at_ms = None;
            let mut now_ms = 0;
            while after.values().sum::<usize>() < PICKS {
                let pick = balancer.pick(now_ms).unwrap();
                if pick.target == 1 && down.contains(&now_ms) {
                    probes += 1;
                    balancer.failed(&pick, now_ms, 0.5);
                } else {
                    balancer.succeeded(&pick);
                    let phase = if now_ms < down.start {
                        &mut before
                    } else if now_ms < down.end {
                        &mut during
                    } else if pick.target == 1 || rejoined_at_ms.is_some() {
                        rejoined_at_ms.get_or_insert(now_ms);
                        &mut after
                    } else {
                        now_ms += 1;
                        continue;
                    };
                    *phase.entry(pick.target).or_insert(0) += 1;
                }
                now_ms += 1;
            }
            assert_shares(&before, &ideal(policy, &weights, None));
            assert_shares(&during, &ideal(policy, &weights, Some(1)));
            assert_shares(&after, &ideal(policy, &weights, None));
            // During the 20 s of the outage, the pause doubles from 100 ms up to 10 s.
            assert!(
                (5..=12).contains(&probes),
                "{probes} requests went to the dead target"
            );
            let rejoined_at_ms = rejoined_at_ms.unwrap();
            assert!(
                rejoined_at_ms <= down.end + 10_000,
                "returned only at {rejoined_at_ms}"
            );
        }
    }

    #[test]
    fn distribution_holds_under_unequal_latency_and_concurrent_picks() {
        for policy in [Policy::RoundRobin, Policy::Weighted] {
            let weights = [1.0, 2.0, 3.0];
            let latency_us = [0, 40, 200];
            let shared = Mutex::new(balancer(policy, &weights));
            let counts = Mutex::new(BTreeMap::new());
            let started = Instant::now();
            std::thread::scope(|scope| {
                for _ in 0..8 {
                    scope.spawn(|| {
                        for _ in 0..PICKS / 8 {
                            let now_ms = started.elapsed().as_millis() as u64;
                            let pick = shared.lock().unwrap().pick(now_ms).unwrap();
                            let until = Instant::now() + Duration::from_micros(latency_us[pick.target]);
                            while Instant::now() < until {
                                std::thread::yield_now();
                            }
                            shared.lock().unwrap().succeeded(&pick);
                            *counts.lock().unwrap().entry(pick.target).or_insert(0) += 1;
                        }
                    });
                }
            });
            assert_shares(&counts.into_inner().unwrap(), &ideal(policy, &weights, None));
        }
    }

    #[test]
    fn a_burst_of_failures_in_flight_counts_once() {
        let mut balancer = balancer(Policy::RoundRobin, &[1.0]);
        let in_flight: Vec<_> = (0..100).map(|_| balancer.pick(10).unwrap()).collect();
        for pick in &in_flight {
            balancer.failed(pick, 20, 1.0);
        }
        assert_eq!(balancer.entries[0].retry_at_ms, 120);
    }

    #[test]
    fn a_late_answer_from_before_the_failure_does_not_clear_it() {
        let mut balancer = balancer(Policy::RoundRobin, &[1.0, 1.0]);
        let early = balancer.pick(0).unwrap();
        let other = balancer.pick(0).unwrap();
        let again = balancer.pick(0).unwrap();
        assert_eq!((early.target, other.target, again.target), (0, 1, 0));
        balancer.failed(&again, 50, 0.0);
        balancer.succeeded(&early);
        assert!(!balancer.is_healthy(&0));
        assert!((0..20).all(|_| balancer.pick(60).unwrap().target == 1));
    }

    #[test]
    fn only_one_probe_at_a_time_and_a_lost_probe_is_forgotten() {
        let mut balancer = balancer(Policy::RoundRobin, &[1.0, 1.0]);
        let pick = balancer.pick(0).unwrap();
        balancer.failed(&pick, 0, 1.0);
        assert!((0..10).all(|_| balancer.pick(99).unwrap().target == 1));
        let probe = balancer.pick(100).unwrap();
        assert_eq!((probe.target, probe.probe), (0, true));
        assert!((0..10).all(|_| balancer.pick(101).unwrap().target == 1));
        balancer.inconclusive(&probe);
        assert!(balancer.pick(102).unwrap().probe);
        assert!((0..10).all(|_| balancer.pick(10_101).unwrap().target == 1));
        assert!(
            balancer.pick(10_102).unwrap().probe,
            "an unreported probe is repeated"
        );
    }

    #[test]
    fn pauses_grow_to_the_maximum_and_jitter_covers_the_upper_half() {
        let backoff = BackoffOptions::default();
        assert_eq!((backoff.pause_ms(1, 0.0), backoff.pause_ms(1, 1.0)), (50, 100));
        assert_eq!((backoff.pause_ms(3, 0.0), backoff.pause_ms(3, 1.0)), (200, 400));
        assert_eq!(
            (backoff.pause_ms(u32::MAX, 0.0), backoff.pause_ms(u32::MAX, 7.0)),
            (5_000, 10_000)
        );
        assert!(backoff.pause_ms(2, f64::NAN) >= 100);
    }

    #[test]
    fn all_failing_returns_the_one_due_soonest() {
        let mut balancer = balancer(Policy::Weighted, &[1.0, 1.0]);
        for (failed_at_ms, jitter) in [(0, 1.0), (10, 0.0)] {
            let pick = balancer.pick(0).unwrap();
            balancer.failed(&pick, failed_at_ms, jitter);
        }
        assert_eq!(balancer.pick(20).unwrap().target, 1);
    }

    #[test]
    fn picks_respect_the_filter_and_zero_weight_is_a_last_resort() {
        let mut balancer = balancer(Policy::Weighted, &[1.0, 0.0, f64::NAN]);
        assert!((0..50).all(|now_ms| balancer.pick(now_ms).unwrap().target == 0));
        assert_eq!(balancer.pick_among(0, |target| *target == 1).unwrap().target, 1);
        assert!(balancer.pick_among(0, |_| false).is_none());
        assert!(
            Balancer::<u8>::new(Policy::RoundRobin, BackoffOptions::default())
                .pick(0)
                .is_none()
        );
    }

    #[test]
    fn changing_targets_keeps_what_is_known_of_those_that_stay() {
        let mut balancer = balancer(Policy::RoundRobin, &[1.0, 1.0]);
        let pick = balancer.pick(0).unwrap();
        balancer.failed(&pick, 0, 1.0);
        balancer.set_targets([(2, 1.0), (0, 1.0), (2, 5.0)]);
        assert!(!balancer.is_healthy(&0));
        assert_eq!(balancer.targets().copied().collect::<Vec<_>>(), [2, 0]);
        assert!((0..10).all(|_| balancer.pick(50).unwrap().target == 2));
    }
}
