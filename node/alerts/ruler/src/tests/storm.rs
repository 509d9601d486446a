//! Tests which work is done before the first notification of an alert storm, and which work is deferred until after it.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::world::{AlertsWrite, CONFIG, Delivery, Setting, Storage, World, until};
use crate::rows::{self, Kind};

/// The smallest number of alerts at which writing their `ALERTS` samples is deferred.
const ALERTS: usize = 5_000;
const POLL: Duration = Duration::from_millis(10);
/// How often a rule's status is read. This is rare, because each response copies all alerts of the storm.
const STATUS_POLL: Duration = Duration::from_secs(5);
const LARGE: Setting = Setting {
    limits_factor: 25,
    ..Setting::USUAL
};
/// A setting in which the receiver is so slow that the deferred samples are written before it responds.
const SLOW_RECEIVER: Setting = Setting {
    respond_after_ms: 9_000,
    ..LARGE
};

/// Starts a storm whose alerts are all in one group. `more_rules` are added to the rule group after the storm's rule.
async fn start_storm(world: &World, interval: &str, more_rules: &str) {
    let config = CONFIG.replace("[instance]", "[alertname]");
    let rules = format!("{{alert: Storm, expr: '{ALERTS}'}}, {more_rules}");
    let group = format!("{{name: g, interval: {interval}, rules: [{rules}]}}");
    world.set_up("t", &config, &group).await;
}

async fn first_delivery(world: &World) -> Delivery {
    until("a delivery", POLL, || !world.deliveries().is_empty()).await;
    world.deliveries().remove(0)
}

async fn first_write(world: &World) -> AlertsWrite {
    until("a write of ALERTS", POLL, || !world.alerts_writes().is_empty()).await;
    world.alerts_writes().remove(0)
}

async fn first_error(world: &World) -> String {
    loop {
        let groups = world.loaded_groups("t").await;
        let error = &groups[0].rules[0].last_error;
        if !error.is_empty() {
            return error.to_string();
        }
        sleep(STATUS_POLL).await;
    }
}

#[test]
fn the_series_of_a_storm_are_written_right_after_its_notification() {
    let setting = Setting {
        respond_after_ms: 2_000,
        ..LARGE
    };
    World::with(1, setting, async |world| {
        start_storm(world, "5m", "").await;
        let delivery = first_delivery(world).await;
        let write = first_write(world).await;
        assert_eq!(delivery.alerts.len(), ALERTS);
        assert_eq!(write.samples, ALERTS);
        let later_ms = write.began_ms - delivery.at_ms;
        assert!((0..100).contains(&later_ms), "{later_ms} ms");
    });
}

#[test]
fn the_series_of_a_storm_wait_five_seconds_for_a_slow_receiver() {
    World::with(1, SLOW_RECEIVER, async |world| {
        start_storm(world, "5m", "").await;
        world.until_sending().await;
        // `until_sending` returns a second after the decision to notify.
        let decided_ms = world.now_ms() - 1_000;
        let waited_ms = first_write(world).await.began_ms - decided_ms;
        // The range is over a second wide, because an idle worker wakes up only once a second.
        assert!((4_900..6_100).contains(&waited_ms), "{waited_ms} ms");
    });
}

#[test]
fn a_node_that_loses_the_leadership_writes_the_series_that_waited() {
    World::with(1, SLOW_RECEIVER, async |world| {
        start_storm(world, "5m", "").await;
        world.until_sending().await;
        assert!(world.alerts_writes().is_empty());
        let lost_ms = world.now_ms();
        world.transfer_lead();
        let write = first_write(world).await;
        assert_eq!(write.samples, ALERTS);
        assert!(write.time_ms < lost_ms, "the samples are of a later tick");
    });
}

#[test]
fn the_series_that_waited_are_written_before_their_stale_markers() {
    World::with(1, SLOW_RECEIVER, async |world| {
        start_storm(world, "5m", "").await;
        world.until_sending().await;
        world
            .put_rules("t", "{name: g, rules: [{record: r, expr: '1'}]}")
            .await;
        until("two writes", POLL, || world.alerts_writes().len() == 2).await;
        let writes = world.alerts_writes();
        assert!(writes[0].time_ms < writes[1].time_ms, "{writes:?}");
    });
}

#[test]
fn the_series_that_waited_are_written_when_the_next_tick_begins() {
    World::with(1, SLOW_RECEIVER, async |world| {
        start_storm(world, "1s", "").await;
        world.until_sending().await;
        assert_eq!(
            world.alerts_writes().first().map(|write| write.samples),
            Some(ALERTS)
        );
    });
}

#[test]
fn a_later_rule_of_the_group_sees_the_series_of_a_storm_at_the_same_tick() {
    let setting = Setting {
        storage: Storage::Slow,
        limits_factor: 50,
        ..LARGE
    };
    World::with(1, setting, async |world| {
        start_storm(world, "5m", "{alert: Reader, expr: ALERTS}").await;
        first_delivery(world).await;
        let groups = world.loaded_groups("t").await;
        let alerts = groups[0].rules[1].alerts.iter();
        let seen = Vec::from_iter(alerts.filter_map(|alert| alert.labels.get("instance")));
        assert_eq!(seen, [format!("sees {ALERTS}")]);
    });
}

/// Starts a rule group with two rules: the first fires three alerts, and the second reads their `ALERTS`. Waits for the
/// first notification, and returns the first rule's error and the second rule's number of alerts.
async fn few_alerts_and_their_reader(world: &World) -> (String, usize) {
    let group = "{name: g, interval: 5m, rules: [{alert: Few, expr: '3'}, {alert: Reader, expr: ALERTS}]}";
    world.set_up("t", CONFIG, group).await;
    first_delivery(world).await;
    let groups = world.loaded_groups("t").await;
    let rules = &groups[0].rules;
    (rules[0].last_error.to_string(), rules[1].alerts.len())
}

#[test]
fn a_later_rule_sees_a_few_series_although_storage_is_slow() {
    let setting = Setting {
        storage: Storage::Slow,
        ..Setting::USUAL
    };
    World::with(1, setting, async |world| {
        assert_eq!(few_alerts_and_their_reader(world).await, (String::new(), 1));
    });
}

/// Checks ALR-3.
#[test]
fn a_rule_says_so_if_a_later_rule_could_not_wait_for_its_series() {
    let setting = Setting {
        storage: Storage::Silent,
        ..Setting::USUAL
    };
    World::with(1, setting, async |world| {
        let (error, seen) = few_alerts_and_their_reader(world).await;
        assert!(error.contains("within 3s, so later rules may miss it"), "{error}");
        assert_eq!(seen, 0);
    });
}

/// Checks ALR-3.
#[test]
fn a_storm_is_sent_and_its_rule_says_so_if_its_series_are_not_stored() {
    let setting = Setting {
        storage: Storage::Full,
        ..LARGE
    };
    World::with(1, setting, async |world| {
        start_storm(world, "1m", "").await;
        assert_eq!(first_delivery(world).await.alerts.len(), ALERTS);
        // The error appears in the rule's status only at the next evaluation.
        let shown = timeout(Duration::from_mins(1) + STATUS_POLL, first_error(world)).await;
        let error = shown.expect("the rule shows no error");
        assert!(error.contains("ALERTS is not stored"), "{error}");
    });
}

/// Returns how many of a storm's alerts were stored as routed when the first of them had been delivered.
fn routed_at_first_delivery(config: &str) -> usize {
    let mut routed = 0;
    World::with(1, LARGE, async |world| {
        let group = format!("{{name: g, rules: [{{alert: Storm, expr: '{ALERTS}'}}]}}");
        world.set_up("t", config, &group).await;
        first_delivery(world).await;
        let ruler = world.any_ruler(0);
        let (table, _) = ruler.replica.lock().clone().unwrap();
        routed = rows::of_kinds(&table, "t", &[Kind::Alert]).len();
    });
    routed
}

#[test]
fn only_alerts_that_cannot_affect_each_other_are_sent_before_all_are_routed() {
    let alone = CONFIG.replace("[instance]", "['...']");
    let routed = routed_at_first_delivery(&alone);
    assert!(routed < ALERTS, "{routed}");
    let grouped_below = alone.replace("4h}", "4h, routes: [{matchers: [a=b], group_by: [a]}]}");
    assert_eq!(routed_at_first_delivery(&grouped_below), ALERTS);
    let inhibited = format!("{alone}inhibit_rules: [{{source_matchers: [a=b], target_matchers: [a=c]}}]");
    assert_eq!(routed_at_first_delivery(&inhibited), ALERTS);
}
