//! Compares the notifications of this crate, run in virtual time, with those of a real Alertmanager that has the same
//! configuration. The input is 1,000 random alerts with silences. The comparison covers who is notified of what at
//! which second.
//!
//! `notifications.txt` was recorded from Debian's Alertmanager 0.25. With `QUORATE_ALERTMANAGER_SEED=N`, the test
//! instead runs a real Alertmanager for a minute, on the alerts of that seed. With the seed 1, it also rewrites that
//! file.

mod real;
mod scenario;
mod webhook;

use std::collections::BTreeMap;

use quorate_alerting::notify::{Context, DeliveryDetails, Notifications, NotifyConfig, fingerprint};
use quorate_series::Labels;
use scenario::{SECONDS, Scenario};
use serde_json::Value;

const CONFIG: &str = include_str!("config.yml");
const RECORDED_SEED: u64 = 1;

#[test]
fn the_same_receivers_get_the_same_notifications_at_the_same_second() {
    let seed = std::env::var("QUORATE_ALERTMANAGER_SEED")
        .ok()
        .map(|seed| seed.parse().unwrap());
    let theirs = seed.map_or_else(|| include_str!("notifications.txt").to_owned(), real::notified);
    if seed == Some(RECORDED_SEED) {
        let file = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/tests/alertmanager/notifications.txt"
        );
        std::fs::write(file, &theirs).unwrap();
    }
    let ours = notified(seed.unwrap_or(RECORDED_SEED));
    let mut surplus: BTreeMap<&str, i32> = BTreeMap::new();
    for (text, sign) in [(&ours, 1), (&theirs, -1)] {
        text.lines()
            .for_each(|line| *surplus.entry(line).or_default() += sign);
    }
    surplus.retain(|_, count| *count != 0);
    println!(
        "{} notifications, {} differences",
        theirs.lines().count(),
        surplus.len()
    );
    assert!(
        surplus.is_empty(),
        "1: only ours, -1: only Alertmanager's\n{surplus:#?}"
    );
    assert!(ours.lines().count() > 500);
}

fn notified(seed: u64) -> String {
    let config = NotifyConfig::read(CONFIG, &[]).unwrap();
    let begin_ms = 1_800_000_000_000;
    let scenario = Scenario::new(seed, begin_ms);
    let mut state = Notifications::default();
    let mut ids = 0..;
    let mut notified = String::new();
    let mut new_id = || ids.next().unwrap().to_string();
    for silence in &scenario.silences {
        state.silences.put(new_id(), silence.clone(), begin_ms);
    }
    for second in 0..SECONDS {
        let context = Context {
            config: &config,
            external_url: "",
            now_ms: begin_ms + second * 1_000,
            max_events: 1,
        };
        for alert in scenario.sent_at(context.now_ms) {
            state.put(alert.clone(), context);
        }
        state.flush(context, &mut new_id);
        for id in state.take_opened() {
            let position = state.intents.get(&id).unwrap().integration as usize;
            let notification = state.claim(&id, context).unwrap();
            let integration = &config.receivers[&notification.receiver][position];
            notified += &line(second, &webhook::body(&config, integration, &notification));
            state.delivered(&id, 1, DeliveryDetails::default(), context);
        }
    }
    notified
}

/// Summarises a webhook's message as one line. The line has the second, the receiver, the alerts in order (`+` if
/// firing, `-` if resolved), and a hash of the other fields except times and links.
fn line(second: i64, message: &Value) -> String {
    let mut line = format!("{second:02} {}", message["receiver"].as_str().unwrap());
    let keys = [
        "status",
        "groupKey",
        "groupLabels",
        "commonLabels",
        "commonAnnotations",
        "truncatedAlerts",
    ];
    let mut rest = keys.map(|key| message[key].to_string()).concat();
    for alert in message["alerts"].as_array().unwrap() {
        line += if alert["status"] == "firing" { " +" } else { " -" };
        line += alert["labels"]["instance"].as_str().unwrap();
        rest += &["labels", "annotations", "fingerprint"]
            .map(|key| alert[key].to_string())
            .concat();
    }
    let hash = fingerprint(&Labels::from_pairs([("rest", rest)]).unwrap());
    format!("{line} {:08x}\n", hash >> 32)
}
