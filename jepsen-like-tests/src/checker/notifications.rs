//! Checks that a notification is sent when an alert begins and when it ends. A notification may be repeated only with
//! the same id, and only if a node failed before it could record the delivery (ALR-1).

use std::collections::{BTreeMap, BTreeSet};

use super::Violation;

/// The maximum time from the kill of a node until the receiver reads a request that the node had already sent.
const READ_LATER_MS: i64 = 2_000;

/// The beginning or the end of an alert.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct AlertEvent {
    /// The alert's number. Each alert fires once.
    pub alert: u64,
    /// True for the beginning of the alert, and false for its end.
    pub is_firing: bool,
}

/// A request that a webhook has received.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Notification {
    /// The request's `Idempotency-Key`.
    pub id: String,
    /// When the request arrived, in milliseconds since the Unix epoch.
    pub at_ms: i64,
}

/// Checks the notifications for each alert event that the test has caused, in the order of their arrival. `kills_ms`
/// are the times at which nodes were killed.
pub fn check_notifications(
    events: &BTreeMap<AlertEvent, Vec<Notification>>,
    kills_ms: &[i64],
) -> Vec<Violation> {
    let mut violations = Vec::new();
    for (event, received) in events {
        let ids: BTreeSet<&str> = received.iter().map(|one| one.id.as_str()).collect();
        let is_unexplained = |(first, second): (&Notification, &Notification)| {
            let between = first.at_ms - READ_LATER_MS..=second.at_ms;
            !kills_ms.iter().any(|at_ms| between.contains(at_ms))
        };
        if received.is_empty() {
            violations.push(Violation::NotNotified(format!("{event:?}")));
        } else if ids.len() > 1 || received.iter().zip(received.iter().skip(1)).any(is_unexplained) {
            violations.push(Violation::NotifiedTwice(format!("{event:?}: {received:?}")));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    fn broken(received: &[(&str, i64)], kills_ms: &[i64]) -> Vec<&'static str> {
        let event = AlertEvent {
            alert: 1,
            is_firing: true,
        };
        let received = received.iter().map(|&(id, at_ms)| Notification {
            id: id.to_owned(),
            at_ms,
        });
        let violations = check_notifications(&[(event, received.collect())].into(), kills_ms);
        violations.iter().map(Violation::checker).collect()
    }

    #[test]
    fn only_a_kill_explains_a_repeat_and_only_with_the_same_id() {
        let twice = [("a", 10_000), ("a", 12_000)];
        assert!(broken(&[("a", 10_000)], &[]).is_empty());
        assert!(broken(&twice, &[10_001]).is_empty());
        assert_eq!(broken(&[], &[10_001]), ["untold"]);
        assert_eq!(broken(&twice, &[1_000, 13_000]), ["told_twice"]);
        assert_eq!(broken(&[("a", 10_000), ("b", 12_000)], &[10_001]), ["told_twice"]);
    }
}
