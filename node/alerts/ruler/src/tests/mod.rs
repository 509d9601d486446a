//! Tests of alerts and notifications while leaders are killed, paused and cut off, in virtual time. A leader can fail
//! at any *step*, which is a simulated operation such as a commit or a query. Rule evaluation, alert state and sending
//! use a node's real code. The log, the network, the stored series and the receiver are simulated (ALR-1, ALR-2,
//! ALR-3).

mod clock;
mod dashboards;
mod escalation;
mod fragments;
mod limits;
mod logql;
mod moves;
mod on_call;
mod revisions;
mod schedule;
mod storm;
mod warnings;
mod world;

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_alerting::notify::show_time;
use quorate_alerting::rules::{Reading, RuleGroup, read_rule_group};
use quorate_test_support::number_from_env;
use world::{Delivery, Setting, Storage, Trouble, World};

use crate::group::LEASE;
use crate::rows::Formats;

/// The longest time that an attempt to deliver a notification may take.
const LONGEST_ATTEMPT_MS: i64 = 10_000;
/// The default number of leader failures. `QUORATE_TEST_ROUNDS` overrides it.
const FAILURES: u64 = 150;

/// Parses a rule group from its YAML.
pub(crate) fn group(text: &str) -> RuleGroup {
    let reading = Reading {
        features: quorate_promql::Features::ALL,
        ignores_unknown_keys: false,
        language: None,
    };
    read_rule_group(text, reading).unwrap()
}

/// Returns how many simulations (worlds) a test runs. Each has 50 leader failures.
fn rounds() -> u64 {
    number_from_env("QUORATE_TEST_ROUNDS", FAILURES).div_ceil(50)
}

fn worlds(trouble: Trouble) -> impl Iterator<Item = (u64, World)> {
    (1..=rounds()).map(move |seed| {
        let usual = Setting {
            trouble,
            ..Setting::USUAL
        };
        let setting = match seed % 4 {
            _ if trouble == Trouble::Kills => usual,
            1 => Setting {
                has_storm: true,
                ..usual
            },
            2 => Setting {
                storage: Storage::Silent,
                ..usual
            },
            3 => Setting {
                storage: Storage::Full,
                formats: Formats::Level3,
                ..usual
            },
            _ => usual,
        };
        (seed, World::run(seed, 50, setting))
    })
}

#[test]
fn everybody_is_notified_once_whatever_leaders_do() {
    for (seed, world) in worlds(Trouble::Any) {
        check_deliveries(&world, seed);
    }
}

/// The delay is measured from the evaluation that sees the outage. The threshold itself is crossed at most one interval
/// before that evaluation.
#[test]
fn the_message_follows_its_tick_within_two_seconds_though_leaders_die() {
    let mut longest_ms = 0;
    for (seed, world) in worlds(Trouble::Kills) {
        check_deliveries(&world, seed);
        let delivered = world.deliveries();
        for (instance, tick_ms) in world.outages() {
            let event = (instance, show_time(tick_ms), false);
            let first = delivered.iter().find(|delivery| delivery.alerts.contains(&event));
            longest_ms = longest_ms.max(first.unwrap().at_ms - tick_ms);
            assert!(
                longest_ms <= 2_000,
                "seed {seed}: {event:?} was notified after {longest_ms} ms"
            );
        }
    }
    println!("from a tick to its message: at most {longest_ms} ms");
}

/// A new leader waits for `LEASE` if it can't reach a former leader. If each further leader restarted that wait, the
/// balancing of leaders after a partition would delay a notification for up to twice as long.
#[test]
fn a_second_change_of_leader_does_not_prolong_the_wait_for_one_that_is_cut_off() {
    let setting = Setting {
        respond_after_ms: 3_000,
        ..Setting::USUAL
    };
    World::with(1, setting, async |world| {
        world.set_up("default", world::CONFIG, world::RULES).await;
        world.cut_off_sending_leader().await;
        let replaced_ms = world.now_ms();
        world.transfer_lead();
        tokio::time::sleep(LEASE * 4 / 5).await;
        world.transfer_lead();
        tokio::time::sleep(2 * LEASE).await;
        let held = world
            .deliveries()
            .into_iter()
            .find(|delivery| delivery.began_ms > replaced_ms);
        let waited_ms = held.unwrap().began_ms - replaced_ms;
        assert!((10_000..10_500).contains(&waited_ms), "{waited_ms} ms");
    });
}

#[test]
fn a_delivery_that_found_no_leader_within_the_lease_is_not_repeated() {
    let setting = Setting {
        respond_after_ms: 3_000,
        ..Setting::USUAL
    };
    // Each seed makes the election end at a different point between two attempts to report the delivery.
    for seed in 0..8 {
        let world = World::with(seed, setting, async |world| {
            world.set_up("default", world::CONFIG, world::RULES).await;
            world.until_sending().await;
            world.transfer_lead();
            tokio::time::sleep(Duration::from_secs(1)).await;
            let election = LEASE + Duration::from_millis(1_000 + 100 * seed);
            world.stay_without_leader(election).await;
            tokio::time::sleep(2 * LEASE).await;
        });
        assert!(!world.deliveries().is_empty());
        check_deliveries(&world, seed);
    }
}

#[test]
fn a_delivery_whose_report_hangs_at_a_frozen_leader_is_not_repeated() {
    let setting = Setting {
        respond_after_ms: 3_000,
        ..Setting::USUAL
    };
    let world = World::with(1, setting, async |world| {
        world.set_up("default", world::CONFIG, world::RULES).await;
        world.until_sending().await;
        world.transfer_lead();
        let is_delivered = || !world.deliveries().is_empty();
        world::until("a delivery", Duration::from_millis(1), is_delivered).await;
        world.pause_leader_at_next_call().await;
        world.transfer_lead();
        tokio::time::sleep(2 * LEASE).await;
    });
    check_deliveries(&world, 1);
}

#[test]
fn a_node_that_never_becomes_quiet_holds_a_new_leader_back_for_one_lease() {
    World::with(1, Setting::USUAL, async |world| {
        let unreported = ("default".into(), "id".to_owned());
        world.any_ruler(1).sending.lock().insert(unreported);
        let began = tokio::time::Instant::now();
        world.any_ruler(0).others_are_quiet(|_| began).await;
        assert_eq!(began.elapsed().as_secs(), LEASE.as_secs());
    });
}

/// Checks that every outage has one notification when it begins and one when it ends. A notification may be repeated
/// only if its first delivery couldn't be recorded, and the repetition must have the same id.
fn check_deliveries(world: &World, seed: u64) {
    let delivered = world.deliveries();
    let mut by_event: BTreeMap<(String, String, bool), Vec<&Delivery>> = BTreeMap::new();
    for delivery in &delivered {
        for (instance, began, is_over) in &delivery.alerts {
            let event = (instance.clone(), began.clone(), *is_over);
            by_event.entry(event).or_default().push(delivery);
        }
    }
    for (instance, tick_ms) in &world.outages() {
        let began = &show_time(*tick_ms);
        for is_over in [false, true] {
            let event = (instance.clone(), began.clone(), is_over);
            let same = |delivery: &&Delivery| {
                delivery
                    .alerts
                    .iter()
                    .any(|alert| (&alert.0, &alert.1) == (instance, began))
            };
            assert!(
                by_event.contains_key(&event),
                "broken rule `untold`, seed {seed}: nobody was notified of {event:?}
but of {:#?}
failures: {:?}",
                delivered.iter().filter(same).collect::<Vec<_>>(),
                world.failures(0, i64::MAX),
            );
        }
    }
    for (event, deliveries) in by_event {
        for pair in deliveries.windows(2) {
            let [before, after] = pair else { continue };
            // A failure of the sending node excuses a repetition, because a node that was cut off may still finish a
            // delivery that it had begun.
            let in_doubt = before.is_unanswered
                || world.failed_between(before.node, before.at_ms - LONGEST_ATTEMPT_MS, after.at_ms);
            assert!(
                before.id == after.id && in_doubt,
                "broken rule `told_twice`, seed {seed}: {event:?} was notified twice\n{pair:#?}\nfailures: {:?}",
                world.failures(before.at_ms - 30_000, after.at_ms)
            );
        }
    }
}
