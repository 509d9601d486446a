//! Somebody acknowledges alerts at random while leaders fail, often in the steps right after that (ALR-7, ALR-8).

use std::time::Duration;

use quorate_alerting::notify::show_time;
use quorate_proto::ErrorCode;
use quorate_ruler_api::{AcknowledgeChange, AlertSelection, RulerRequest};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::time::sleep;

use super::rounds;
use super::world::{DOWN_MS, Delivery, INSTANCES, RULES, Setting, Trouble, World};

const CONFIG: &str = "
route:
  receiver: phone
  group_by: [instance]
  group_wait: 0s
  group_interval: 5s
  escalations: [{after: 10s, receiver: second}, {after: 25s, receiver: third}]
receivers:
- {name: phone, webhook_configs: [{url: 'http://phone.test'}]}
- {name: second, webhook_configs: [{url: 'http://second.test'}]}
- {name: third, webhook_configs: [{url: 'http://third.test'}]}
";
const STEPS: [(&str, i64); 2] = [("second", 10_000), ("third", 25_000)];
/// Kills can delay the first notification and the step by two seconds each.
const MAX_DELAY_MS: i64 = 4_000;
/// The outages of an instance are so far apart that a request within this time of one can't be about another.
const MARGIN_MS: i64 = 60_000;

/// A request that may have acknowledged an alert.
#[derive(Debug)]
struct Asked {
    instance: String,
    at_ms: i64,
    confirmed_at_ms: Option<i64>,
}

async fn acknowledge_at_random(world: &World, seed: u64, all: &mut Vec<Asked>) {
    let mut dice = StdRng::seed_from_u64(seed);
    loop {
        sleep(Duration::from_millis(dice.random_range(0..20_000))).await;
        let instance = dice.random_range(0..INSTANCES).to_string();
        let change = AcknowledgeChange {
            alerts: AlertSelection::parse(&[], &[format!("instance={instance}")]).unwrap(),
            by: "ana".to_owned(),
            comment: Some(String::new()),
        };
        if dice.random() {
            world.fail_within(dice.random_range(1..6));
        }
        let at_ms = world.now_ms();
        // A request that is cut short by the end of the run may have had its effect.
        all.push(Asked {
            instance,
            at_ms,
            confirmed_at_ms: None,
        });
        match world.message_to_any_node(RulerRequest::Acknowledge(change)).await {
            Ok(_) => all.last_mut().unwrap().confirmed_at_ms = Some(world.now_ms()),
            Err(error) if error.code == ErrorCode::NotFound => drop(all.pop()),
            Err(_) => {}
        }
    }
}

#[test]
fn alerts_are_escalated_until_they_are_acknowledged_whatever_leaders_do() {
    let (mut escalated, mut spared) = (0, 0);
    for seed in 1..=rounds().max(2) {
        let trouble = if seed % 2 == 0 {
            Trouble::Any
        } else {
            Trouble::Kills
        };
        let mut asked = Vec::new();
        let world = World::with(
            seed,
            Setting {
                trouble,
                ..Setting::USUAL
            },
            async |world| {
                world.set_up("default", CONFIG, RULES).await;
                tokio::select! {
                    () = world.fail_leaders(50) => {}
                    () = acknowledge_at_random(world, seed, &mut asked) => {}
                }
            },
        );
        let deliveries = world.deliveries();
        for (instance, tick_ms) in world.outages() {
            let window = tick_ms - MARGIN_MS..tick_ms + DOWN_MS + MARGIN_MS;
            let asked = asked
                .iter()
                .filter(|asked| asked.instance == instance && window.contains(&asked.at_ms));
            let asked: Vec<&Asked> = asked.collect();
            for (receiver, after_ms) in STEPS {
                let [firing, resolved] = [false, true].map(|is_over| {
                    let event = (instance.clone(), show_time(tick_ms), is_over);
                    let own = |delivery: &&Delivery| {
                        delivery.receiver == receiver && delivery.alerts.contains(&event)
                    };
                    deliveries.iter().filter(own).collect::<Vec<_>>()
                });
                let due_ms = tick_ms + after_ms;
                let latest_ms = if trouble == Trouble::Kills {
                    due_ms + MAX_DELAY_MS
                } else {
                    tick_ms + DOWN_MS
                };
                if let Some(rule) = broken_rule(&asked, &firing, &resolved, due_ms, latest_ms) {
                    panic!(
                        "broken rule `{rule}`, seed {seed}: instance {instance} was due at {receiver} at {due_ms}\n\
                         {asked:?}\n{firing:?}\nfailures: {:?}",
                        world.failures(window.start, window.end)
                    );
                }
                *if firing.is_empty() {
                    &mut spared
                } else {
                    &mut escalated
                } += 1;
            }
        }
    }
    println!("{escalated} steps were taken, and {spared} were stopped by an acknowledgement");
    assert!(escalated > 0 && spared > 0);
}

/// Judges what the receiver of one step got about one outage.
fn broken_rule(
    asked: &[&Asked],
    firing: &[&Delivery],
    resolved: &[&Delivery],
    due_ms: i64,
    latest_ms: i64,
) -> Option<&'static str> {
    let confirmed_ms = asked
        .iter()
        .filter_map(|asked| asked.confirmed_at_ms)
        .min()
        .unwrap_or(i64::MAX);
    let is_excused = asked.iter().any(|asked| asked.at_ms <= latest_ms);
    let rules = [
        (
            "escalated_after_acknowledgement",
            firing.iter().any(|sent| sent.began_ms > confirmed_ms),
        ),
        (
            "escalated_early",
            firing.iter().any(|sent| sent.began_ms < due_ms),
        ),
        (
            "not_escalated",
            !is_excused && !firing.iter().any(|sent| sent.at_ms <= latest_ms),
        ),
        (
            "told_twice",
            firing.windows(2).any(|pair| pair[0].id != pair[1].id),
        ),
        ("untold", !firing.is_empty() && resolved.is_empty()),
    ];
    rules
        .into_iter()
        .find(|(_, is_broken)| *is_broken)
        .map(|(rule, _)| rule)
}
