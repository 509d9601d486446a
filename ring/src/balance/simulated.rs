//! The strategies against simulated servers, in virtual time.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{BackoffOptions, Balancer, Pick, Strategy};

const REQUESTS: u64 = 10_000;
const SEEDS: u64 = 10;

fn balancer(strategy: Strategy, weights: &[f64], seed: u64) -> Balancer<usize> {
    let mut balancer = Balancer::with_strategy(strategy, BackoffOptions::default(), seed);
    balancer.set_targets(weights.iter().copied().enumerate());
    balancer
}

/// Sends a request every `gap_us`, and returns the target and the latency of each. A request takes 0.5 to 1.5 times
/// `mean_us(target, request)`.
fn run(mut balancer: Balancer<usize>, gap_us: u64, mean_us: impl Fn(usize, u64) -> u64) -> Vec<(usize, u64)> {
    let mut noise = Balancer::<usize>::with_strategy(Strategy::Random, balancer.backoff, !balancer.random);
    let mut running: BTreeMap<(u64, u64), (Pick<usize>, u64)> = BTreeMap::new();
    let mut served = Vec::new();
    for request in 0..REQUESTS {
        let now_us = request * gap_us;
        while let Some(done) = running.first_entry().filter(|done| done.key().0 <= now_us) {
            let ((end_us, _), (pick, took_us)) = done.remove_entry();
            balancer.observe(&pick, Duration::from_micros(took_us), end_us / 1_000);
            balancer.succeeded(&pick);
        }
        let pick = balancer.pick(now_us / 1_000).unwrap();
        let took_us = (mean_us(pick.target, request) as f64 * (0.5 + noise.next_random())) as u64;
        served.push((pick.target, took_us));
        running.insert((now_us + took_us, request), (pick, took_us));
    }
    served
}

fn share(served: &[(usize, u64)], target: usize) -> f64 {
    served.iter().filter(|(at, _)| *at == target).count() as f64 / served.len() as f64
}

fn p99_us(served: &[(usize, u64)]) -> u64 {
    let mut latencies: Vec<u64> = served.iter().map(|(_, took_us)| *took_us).collect();
    latencies.sort_unstable();
    latencies[latencies.len() * 99 / 100]
}

#[test]
fn equally_fast_targets_get_their_shares_within_2_percent() {
    use Strategy::{LeastLoaded, Random, RoundRobin, Weighted};
    for strategy in [RoundRobin, Weighted, Random, LeastLoaded] {
        for weights in [&[1.0, 1.0, 1.0][..], &[2.0, 1.0, 1.0], &[1.0, 2.5, 1.7, 4.0, 1.0]] {
            let weigh = |weight: &f64| if strategy == RoundRobin { 1.0 } else { *weight };
            let total: f64 = weights.iter().map(weigh).sum();
            // With the first gap, one request is in flight at a time. With the second, about twenty are.
            for (seed, gap_us) in (0..SEEDS).zip([20_000, 500].into_iter().cycle()) {
                let served = run(balancer(strategy, weights, seed), gap_us, |_, _| 10_000);
                for (target, weight) in weights.iter().enumerate() {
                    let of_ideal = share(&served, target) / (weigh(weight) / total);
                    assert!(
                        (of_ideal - 1.0).abs() <= 0.02,
                        "{strategy:?}, {weights:?}, seed {seed}: target {target} has {of_ideal} of its share"
                    );
                }
            }
        }
    }
}

#[test]
fn random_has_no_fixed_order_and_follows_its_seed() {
    let order = |seed| -> Vec<usize> {
        let mut balancer = balancer(Strategy::Random, &[1.0; 3], seed);
        (0..3_000).map(|_| balancer.pick(0).unwrap().target).collect()
    };
    assert_eq!(order(1), order(1));
    assert_ne!(order(1), order(2));
    let repeats = order(1).windows(2).filter(|pair| pair[0] == pair[1]).count();
    assert!((800..1_100).contains(&repeats), "{repeats}");
}

#[test]
fn with_one_slow_target_least_loaded_halves_the_p99_of_round_robin() {
    let mean_us = |target, _| if target == 1 { 100_000 } else { 10_000 };
    for targets in [3, 5] {
        for (seed, gap_us) in (0..SEEDS).zip([20_000, 2_000].into_iter().cycle()) {
            let weights = vec![1.0; targets];
            let p99 = |strategy| p99_us(&run(balancer(strategy, &weights, seed), gap_us, mean_us));
            let least_loaded = p99(Strategy::LeastLoaded);
            let round_robin = p99(Strategy::RoundRobin);
            assert!(
                least_loaded * 2 <= round_robin,
                "{targets} targets, seed {seed}: {least_loaded} µs against {round_robin} µs"
            );
        }
    }
}

#[test]
fn a_target_that_was_slow_gets_its_share_back() {
    let mean_us = |target, request| {
        if target == 1 && request < 3_000 {
            100_000
        } else {
            10_000
        }
    };
    let served = run(balancer(Strategy::LeastLoaded, &[1.0; 3], 1), 20_000, mean_us);
    assert!(share(&served[..3_000], 1) < 0.01);
    assert!((share(&served[6_000..], 1) * 3.0 - 1.0).abs() <= 0.02);
}

#[test]
fn a_slow_target_gets_one_request_whichever_is_drawn_first() {
    for seed in 0..1_000 {
        let mut balancer = balancer(Strategy::LeastLoaded, &[1.0, 1.0], seed);
        let mut now_ms = 0;
        let mut requests = [0, 0];
        for _ in 0..50 {
            let pick = balancer.pick(now_ms).unwrap();
            let took_ms = [1, 1_000][pick.target];
            now_ms += took_ms;
            balancer.observe(&pick, Duration::from_millis(took_ms), now_ms);
            requests[pick.target] += 1;
        }
        assert_eq!(requests, [49, 1], "seed {seed}");
    }
}

#[test]
fn a_target_that_is_never_measured_gets_only_its_share() {
    let mut balancer = balancer(Strategy::LeastLoaded, &[1.0, 1.0], 1);
    let measured = balancer.pick_among(0, |target| *target == 0).unwrap();
    balancer.observe(&measured, Duration::from_millis(1), 0);
    drop(measured);
    let picks = (0..1_000).filter(|_| balancer.pick(0).unwrap().target == 1);
    assert!((480..=520).contains(&picks.count()));
}

#[test]
fn a_pick_is_in_flight_until_its_last_clone_is_dropped() {
    let mut balancer = balancer(Strategy::LeastLoaded, &[1.0, 1.0], 1);
    let stuck = balancer.pick_among(0, |target| *target == 0).unwrap();
    let clone = stuck.clone();
    drop(stuck);
    assert!((0..100).all(|_| balancer.pick(0).unwrap().target == 1));
    drop(clone);
    assert!((0..100).any(|_| balancer.pick(0).unwrap().target == 0));
}

#[test]
fn the_random_strategies_avoid_failing_targets_and_those_without_weight() {
    for strategy in [Strategy::Random, Strategy::LeastLoaded] {
        let mut balancer = balancer(strategy, &[1.0, 1.0, 0.0], 1);
        let pick = balancer.pick_among(0, |target| *target == 0).unwrap();
        balancer.failed(&pick, 0, 1.0);
        assert!((0..100).all(|_| balancer.pick(1).unwrap().target == 1));
        assert_eq!(balancer.pick_among(1, |target| *target != 1).unwrap().target, 2);
        assert!(balancer.pick(100).unwrap().probe);
    }
}
