//! Tests when alerts are sent, and with which end times.

use super::*;
use crate::rules::{MAX_RESOLVED_BYTES, Rules};

/// Returns the end times of the alerts that are sent, in seconds.
fn ends(rules: &mut Rules, evaluation: &RuleAlerts, now_s: i64) -> Vec<i64> {
    let due = rules.evaluated(evaluation, now_s * 1_000);
    due.iter().map(|alert| alert.ends_ms / 1_000).collect()
}

#[test]
fn an_alert_is_sent_when_it_fires_and_ends_and_then_every_minute() {
    let mut rules = Rules::default();
    let mut sent = Vec::new();
    for tick_s in (0..1_500).step_by(15) {
        let mut alert = firing("a", 30_000);
        if tick_s < 30 {
            alert.state = AlertState::Pending;
        }
        let evaluation = evaluation(tick_s * 1_000, (tick_s < 165).then_some(alert));
        sent.extend(
            ends(&mut rules, &evaluation, tick_s + 1)
                .into_iter()
                .map(|end_s| (tick_s, end_s)),
        );
    }
    let resolved = (0..15).map(|minute| (165 + minute * 60, 165));
    assert_eq!(
        sent,
        [(30, 270), (90, 330), (150, 390)]
            .into_iter()
            .chain(resolved)
            .collect::<Vec<_>>()
    );
    assert_eq!(rules.alerts_of("down"), 0);
}

#[test]
fn a_resolved_alert_is_not_repeated_once_its_labels_are_pending_again() {
    let pending = || ActiveAlert {
        state: AlertState::Pending,
        ..firing("a", 0)
    };
    let mut rules = Rules::default();
    assert_eq!(ends(&mut rules, &evaluation(0, [firing("a", 0)]), 0), [240]);
    assert_eq!(ends(&mut rules, &evaluation(15_000, []), 15), [15]);
    assert!(ends(&mut rules, &evaluation(90_000, [pending()]), 90).is_empty());
    assert!(ends(&mut rules, &evaluation(180_000, []), 180).is_empty());
    assert!(rules.sent(180_000).is_empty());

    // A resolved alert that was held back while the leader caught up is sent once.
    ends(&mut rules, &evaluation(300_000, [firing("a", 300_000)]), 300);
    assert!(ends(&mut rules, &evaluation(315_000, []), 345).is_empty());
    assert_eq!(ends(&mut rules, &evaluation(345_000, [pending()]), 345), [315]);
    assert!(ends(&mut rules, &evaluation(420_000, [pending()]), 420).is_empty());
}

#[test]
fn the_end_is_four_long_intervals_ahead_and_never_overflows() {
    for (interval_ms, end) in [
        (300_000, "1970-01-01T00:20:00.000Z"),
        (i64::MAX, "9999-12-30T22:00:00.999Z"),
    ] {
        let evaluation = RuleAlerts {
            interval_ms,
            ..evaluation(0, [firing("a", 0)])
        };
        let due = Rules::default().evaluated(&evaluation, 500);
        assert_eq!(serde_json::to_value(&due[0]).unwrap()["endsAt"], end);
    }
}

#[test]
fn catching_up_resolves_only_what_has_ended_for_good() {
    let mut rules = Rules::default();
    let now_ms = 1_800_000;
    let mut resolved = Vec::new();
    for tick_ms in (0..=now_ms).step_by(15_000) {
        let alerts = [
            Some(firing("steady", 0)),
            (tick_ms < 60_000).then(|| firing("ended", 0)),
            (tick_ms < 60_000).then(|| firing("again", 0)),
            (tick_ms >= 600_000).then(|| firing("again", 600_000)),
        ];
        let due = rules.evaluated(&evaluation(tick_ms, alerts.into_iter().flatten()), now_ms);
        let ending = due.into_iter().filter(|alert| alert.ends_ms < now_ms + 180_000);
        resolved.extend(ending.map(|alert| (alert.labels, alert.ends_ms)));
    }
    assert_eq!(resolved, [(labels("ended"), 60_000)]);
}

#[test]
fn a_rule_that_is_always_late_resolves_after_a_minute() {
    let mut rules = Rules::default();
    assert_eq!(ends(&mut rules, &evaluation(0, [firing("a", 0)]), 20), [240]);
    let sent = [15, 30, 45, 60].map(|tick_s| ends(&mut rules, &evaluation(tick_s * 1_000, []), tick_s + 20));
    assert_eq!(sent, [vec![], vec![], vec![], vec![15]]);
}

#[test]
fn a_deleted_rule_resolves_its_alerts_once() {
    let mut rules = Rules::default();
    ends(&mut rules, &evaluation(0, [firing("a", 0)]), 0);
    let deletion = RuleAlerts {
        is_deleted: true,
        ..evaluation(5_000, [])
    };
    assert_eq!(ends(&mut rules, &deletion, 5), [5]);
    assert!(rules.sent(5_000).is_empty());
}

#[test]
fn resolved_alerts_beyond_their_limit_are_sent_once() {
    let annotations = Arc::new([("long".to_owned(), "x".repeat(MAX_RESOLVED_BYTES / 10 - 1_000))].into());
    let alerts = (0..12).map(|number| ActiveAlert {
        annotations: Arc::clone(&annotations),
        ..firing(&number.to_string(), 0)
    });
    let mut rules = Rules::default();
    ends(&mut rules, &evaluation(0, alerts), 0);
    let sent = [15, 75].map(|tick_s| ends(&mut rules, &evaluation(tick_s * 1_000, []), tick_s).len());
    assert_eq!(sent, [12, 10]);
}
