//! Tests in which a client acknowledges alerts at random while leaders fail. A leader often fails in the first few
//! simulated operations after an acknowledgement (ALR-7, ALR-8).

use std::time::Duration;

use quorate_alerting::notify::{Alert, show_time};
use quorate_proto::ErrorCode;
use quorate_ruler_api::{AcknowledgeChange, AlertSelection, RulerRequest, RulerResponse};
use quorate_series::Labels;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::time::{sleep, timeout};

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
/// The longest delay of an escalation. Killing a leader can delay the first notification by two seconds, and the
/// escalation step by another two.
const MAX_DELAY_MS: i64 = 4_000;
/// The margin before and after an outage within which a request is attributed to that outage. This is unambiguous,
/// because the outages of an instance are far apart.
const MARGIN_MS: i64 = 60_000;

/// A request to acknowledge an alert, which may or may not have taken effect.
#[derive(Debug)]
struct Attempt {
    instance: String,
    at_ms: i64,
    confirmed_at_ms: Option<i64>,
}

/// One variant of the test: how the simulation's alerts are produced, and which faults occur.
#[derive(Debug, Clone, Copy)]
struct Variant {
    trouble: Trouble,
    /// Whether all alerts share one group.
    is_grouped: bool,
    /// Whether a client posts the alerts. Posted alerts time out during long elections.
    is_posted: bool,
}

const VARIANTS: [Variant; 4] = [
    Variant {
        trouble: Trouble::Kills,
        is_grouped: false,
        is_posted: false,
    },
    Variant {
        trouble: Trouble::Any,
        is_grouped: false,
        is_posted: false,
    },
    Variant {
        trouble: Trouble::Any,
        is_grouped: true,
        is_posted: false,
    },
    Variant {
        trouble: Trouble::Kills,
        is_grouped: true,
        is_posted: true,
    },
];
const NO_ALERTS: &str = "name: hosts\nrules: [{alert: Down, expr: '0'}]\n";

fn acknowledgement(filter: &str) -> AcknowledgeChange {
    AcknowledgeChange {
        alerts: AlertSelection::parse(&[], &[filter.to_owned()]).unwrap(),
        by: "ana".to_owned(),
        comment: Some(String::new()),
        if_unacknowledged: false,
    }
}

fn posted(pairs: &[(&str, &str)], starts_at_ms: i64, ends_at_ms: i64) -> Alert {
    Alert {
        labels: Labels::from_pairs(pairs.iter().copied()).unwrap(),
        annotations: Default::default(),
        starts_at_ms,
        ends_at_ms,
        updated_at_ms: 0,
        generator_url: "".into(),
    }
}

/// Posts the alerts that the rule would produce, in the way that Prometheus posts alerts to an Alertmanager.
async fn post_outages(world: &World) {
    loop {
        sleep(Duration::from_secs(2)).await;
        let alerts = (0..INSTANCES).filter_map(|instance| {
            let tick_ms = world.last_outage_ms(instance)?;
            let ends_at_ms = (tick_ms + DOWN_MS).min(world.now_ms() + 20_000);
            Some(posted(
                &[("alertname", "Down"), ("instance", &instance.to_string())],
                tick_ms,
                ends_at_ms,
            ))
        });
        let post = world.message_to_any_node(RulerRequest::PutAlerts(alerts.collect()));
        // An error is ignored, because the next post sends the alerts again.
        let _ = timeout(Duration::from_secs(2), post).await;
    }
}

fn play(seed: u64, variant: Variant) -> (World, Vec<Attempt>) {
    let setting = Setting {
        trouble: variant.trouble,
        has_long_elections: variant.is_posted,
        ..Setting::USUAL
    };
    let group_by = if variant.is_grouped {
        "[alertname]"
    } else {
        "[instance]"
    };
    let rules = if variant.is_posted { NO_ALERTS } else { RULES };
    let mut asked = Vec::new();
    let world = World::with(seed, setting, async |world| {
        world
            .set_up("default", &CONFIG.replace("[instance]", group_by), rules)
            .await;
        tokio::select! {
            biased;
            () = world.fail_leaders(50) => {}
            () = acknowledge_at_random(world, seed, &mut asked) => {}
            () = post_outages(world), if variant.is_posted => {}
        }
    });
    (world, asked)
}

async fn acknowledge_at_random(world: &World, seed: u64, all: &mut Vec<Attempt>) {
    let mut dice = StdRng::seed_from_u64(seed);
    loop {
        sleep(Duration::from_millis(dice.random_range(0..20_000))).await;
        let instance = dice.random_range(0..INSTANCES).to_string();
        let change = acknowledgement(&format!("instance={instance}"));
        if dice.random() {
            world.fail_within(dice.random_range(1..6));
        }
        let at_ms = world.now_ms();
        // The attempt is recorded before it is sent, because a request that is cut short by the end of the run may
        // still have taken effect.
        all.push(Attempt {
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
    let mut escalated = 0;
    let mut spared = 0;
    for (seed, variant) in (1..=rounds().max(4)).zip(VARIANTS.into_iter().cycle()) {
        let (world, asked) = play(seed, variant);
        let deliveries = world.deliveries();
        for (instance, tick_ms) in world.outages() {
            let window = tick_ms - MARGIN_MS..tick_ms + DOWN_MS + MARGIN_MS;
            let asked = asked
                .iter()
                .filter(|asked| asked.instance == instance && window.contains(&asked.at_ms));
            let asked: Vec<&Attempt> = asked.collect();
            for (receiver, after_ms) in STEPS {
                let [firing, resolved] = [false, true].map(|is_over| {
                    let event = (instance.clone(), show_time(tick_ms), is_over);
                    let own = |delivery: &&Delivery| {
                        delivery.receiver == receiver && delivery.alerts.contains(&event)
                    };
                    deliveries.iter().filter(own).collect::<Vec<_>>()
                });
                let due_ms = tick_ms + after_ms;
                let latest_ms = if variant.trouble == Trouble::Kills && !variant.is_grouped {
                    due_ms + MAX_DELAY_MS
                } else {
                    tick_ms + DOWN_MS
                };
                // Only the first notification counts for a shared group, because later ones repeat the alerts that the
                // receiver already knows.
                let first = firing.iter().min_by_key(|sent| sent.began_ms);
                let firing = if variant.is_grouped {
                    first.copied().into_iter().collect()
                } else {
                    firing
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

/// Waits until `receiver` has received a notification.
async fn until_notified(world: &World, receiver: &str) {
    let is_notified = || world.deliveries().iter().any(|sent| sent.receiver == receiver);
    let notified = async {
        while !is_notified() {
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(Duration::from_secs(600), notified).await.unwrap();
}

async fn acknowledge(world: &World, change: AcknowledgeChange) -> Result<(usize, usize), ErrorCode> {
    match world.message("default", RulerRequest::Acknowledge(change)).await {
        Ok(RulerResponse::Acknowledged { matched, changed }) => Ok((matched, changed)),
        other => Err(other.unwrap_err().code),
    }
}

#[test]
fn an_acknowledgement_is_confirmed_only_when_the_previous_leader_is_done_with_its_alert() {
    let setting = Setting {
        respond_after_ms: 4_000,
        ..Setting::USUAL
    };
    World::with(1, setting, async |world| {
        world.set_up("default", CONFIG, RULES).await;
        until_notified(world, "phone").await;
        // This sleep ends two seconds after the first escalation step has begun.
        sleep(Duration::from_secs(8)).await;
        world.transfer_lead();
        let is_escalated = || world.deliveries().iter().any(|sent| sent.receiver == "second");
        assert!(!is_escalated());
        acknowledge(world, acknowledgement("alertname=Down"))
            .await
            .unwrap();
        assert!(is_escalated());
    });
}

#[test]
fn an_alert_that_has_ended_while_nobody_led_is_not_escalated() {
    let world = World::with(1, Setting::USUAL, async |world| {
        world.set_up("default", CONFIG, RULES).await;
        until_notified(world, "phone").await;
        world.stay_without_leader(Duration::from_secs(140)).await;
        sleep(Duration::from_secs(60)).await;
    });
    let deliveries = world.deliveries();
    assert!(
        deliveries.iter().all(|sent| sent.receiver == "phone"),
        "{deliveries:?}"
    );
    assert!(
        deliveries
            .iter()
            .flat_map(|sent| &sent.alerts)
            .any(|(.., is_over)| *is_over)
    );
}

#[test]
fn a_rule_that_hangs_after_an_outage_does_not_stop_escalations() {
    World::with(1, Setting::USUAL, async |world| {
        world.set_up("default", CONFIG, RULES).await;
        until_notified(world, "phone").await;
        world
            .put_rules("default", &RULES.replace("up == 0", "hangs"))
            .await;
        world.stay_without_leader(Duration::from_secs(30)).await;
        let began_ms = world.now_ms();
        until_notified(world, "second").await;
        assert!(world.now_ms() - began_ms <= 62_000);
    });
}

#[test]
fn a_request_spares_watchdogs_and_others_acknowledgements_and_keeps_the_limit() {
    World::with(1, Setting::USUAL, async |world| {
        world.set_up("default", CONFIG, NO_ALERTS).await;
        let alert =
            |severity, instance: &str| posted(&[("severity", severity), ("instance", instance)], 0, 0);
        let watchdog = alert("none", "w");
        let others = (0..190).map(|at| alert("page", &at.to_string()));
        let post = RulerRequest::PutAlerts(others.chain([watchdog.clone()]).collect());
        world.message("default", post).await.unwrap();
        let mut change = acknowledgement("instance=w");
        assert_eq!(acknowledge(world, change.clone()).await, Err(ErrorCode::NotFound));
        change.alerts.fingerprints.insert(watchdog.fingerprint());
        assert_eq!(acknowledge(world, change).await, Ok((1, 1)));

        let commented = |filter| AcknowledgeChange {
            comment: Some("x".repeat(1_000)),
            ..acknowledgement(filter)
        };
        assert_eq!(
            acknowledge(world, commented("instance=~.+")).await,
            Err(ErrorCode::TooLarge)
        );
        assert_eq!(acknowledge(world, commented("instance=0")).await, Ok((1, 1)));
        let mut change = acknowledgement("instance=~.+");
        change.if_unacknowledged = true;
        assert_eq!(acknowledge(world, change.clone()).await, Ok((190, 189)));
        change.comment = None;
        change.if_unacknowledged = false;
        assert_eq!(acknowledge(world, change).await, Ok((191, 191)));
    });
}

/// Checks the notifications that the receiver of one escalation step got about one outage. Returns the name of the
/// first of this checker's rules that they break, if any.
fn broken_rule(
    asked: &[&Attempt],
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
