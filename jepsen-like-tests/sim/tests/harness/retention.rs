//! Tests of the rules about what is kept: deletions, retention, limits of series, histograms and exemplars. Each rule
//! has to accept correct behaviour and reject wrong behaviour.

use std::collections::BTreeMap;

use quorate_raft_log::LogPosition;
use quorate_sim::content::{Content, Erasure, Named, Order, Part};
use quorate_sim::extras::Extras;
use quorate_sim::model::{Expected, Samples};
use quorate_sim::observer::{Kind, Observer};
use quorate_sim::series::Selector;
use quorate_sim::value::Value;
use quorate_storage::entry::UNREGISTERED;
use quorate_storage::{
    ACTIVITY_SPAN_MS, ApplyOutcome, Limits, PartOutcome, Quota, RETENTION_GRACE_MS, RejectReason, Rejection,
};
use xxhash_rust::xxh3::xxh3_64;

const NOW: i64 = 1_700_000_000_000;

fn part(samples: &[(i64, Value)]) -> Part {
    Part {
        series: vec![0],
        samples: samples
            .iter()
            .map(|(t, value)| (Named::Labels(0), NOW + t, *value))
            .collect(),
        ..Part::default()
    }
}

fn write(samples: &[(i64, Value)]) -> Order {
    Order::Write(vec![part(samples)])
}

fn erase(start: i64, end: i64) -> Order {
    Order::Delete(Erasure {
        selector: Selector {
            tenant: 0,
            matchers: Vec::new(),
        },
        start_ms: NOW + start,
        end_ms: NOW + end,
    })
}

/// Returns an observer that has seen a replica apply these commands. Each command has its time as an offset from
/// [`NOW`].
fn applied(orders: &[(i64, Order)]) -> Observer {
    let mut observer = Observer::default();
    observer.stands(1, None);
    for (index, (time, order)) in (0u64..).zip(orders) {
        let parts = match order {
            Order::Write(parts) => parts.iter().map(outcome).collect(),
            _ => Vec::new(),
        };
        let content = Content {
            now_ms: NOW + time,
            order: order.clone(),
        };
        let command = index.to_le_bytes();
        observer.proposing(&command, content);
        let kind = Kind::Command(xxh3_64(&command));
        observer.applied(1, LogPosition::new(1, index), kind, &ApplyOutcome { parts });
    }
    assert_eq!(observer.violation(), None);
    observer
}

/// Returns the outcome of a part in which every sample is stored, except those of series numbered [`REFUSED`] or
/// higher.
fn outcome(part: &Part) -> PartOutcome {
    let refused = part.series.iter().filter(|series| **series >= REFUSED).count() as u64;
    let ids = (1..).zip(&part.series);
    let rejection = Rejection {
        reason: RejectReason::TenantSeriesLimit,
        samples: refused,
        first: String::new(),
    };
    PartOutcome {
        stored: part.samples.len() as u64 - refused,
        new_ids: ids
            .map(|(id, series)| if *series >= REFUSED { UNREGISTERED } else { id })
            .collect(),
        rejections: (refused > 0).then_some(rejection).into_iter().collect(),
        ..PartOutcome::default()
    }
}

/// The first series that the tenant's limit refuses.
const REFUSED: u32 = 4;

fn samples(all: &[(i64, Value)]) -> Samples {
    let all: Vec<_> = all.iter().map(|(t, value)| (NOW + t, *value)).collect();
    if all.is_empty() {
        Samples::new()
    } else {
        BTreeMap::from([(0, all)])
    }
}

/// The observer's verdict on a replica that has these samples after an index.
fn check(orders: &[(i64, Order)], index: u64, found: &[(i64, Value)]) -> Option<&'static str> {
    let mut observer = applied(orders);
    let expected = observer.model.read(Some(index), |_| true, i64::MIN, i64::MAX);
    observer.read("a read", Some(index), &samples(found), &expected);
    observer.violation().map(|violation| violation.checker)
}

const A: Value = Value::Float(1);
const B: Value = Value::Float(2);
const H: Value = Value::Histogram(4_611_686_018_427_387_904);

#[test]
fn deleted_samples_stay_gone_and_later_ones_stay() {
    let orders = [
        (0, write(&[(1, A), (2, H), (3, A)])),
        (0, erase(1, 2)),
        (0, write(&[(2, B)])),
    ];
    assert_eq!(check(&orders, 0, &[(1, A), (2, H), (3, A)]), None);
    assert_eq!(check(&orders, 1, &[(3, A)]), None);
    assert_eq!(check(&orders, 2, &[(2, B), (3, A)]), None);
    assert_eq!(check(&orders, 1, &[(2, H), (3, A)]), Some("undeleted"));
    assert_eq!(check(&orders, 2, &[(1, A), (2, B), (3, A)]), Some("undeleted"));
    assert_eq!(check(&orders, 2, &[(2, H), (3, A)]), Some("altered"));
    assert_eq!(check(&orders, 2, &[(3, A)]), Some("lost"));
    assert_eq!(check(&orders, 0, &[(1, A), (3, A)]), Some("lost"));
}

#[test]
fn acknowledgements_count_until_a_deletion() {
    let orders = [
        (0, write(&[(1, A), (2, A)])),
        (0, erase(1, 1)),
        (0, write(&[(1, B)])),
    ];
    let scanned = |found: &[(i64, Value)]| {
        let mut observer = applied(&orders);
        for (index, sent) in [(0u64, vec![(1, A), (2, A)]), (2, vec![(1, B)])] {
            let sent: Vec<_> = sent.into_iter().map(|(t, value)| (0, NOW + t, value)).collect();
            observer.sending(sent.clone());
            let outcome = Expected::from(&PartOutcome {
                stored: sent.len() as u64,
                new_ids: vec![1],
                ..PartOutcome::default()
            });
            let command = index.to_le_bytes();
            observer.acknowledged(LogPosition::new(1, index), &command, &[outcome], sent);
        }
        observer.scanned("a scan", &samples(found));
        observer.violation().map(|violation| violation.checker)
    };
    assert_eq!(scanned(&[(1, B), (2, A)]), None);
    assert_eq!(scanned(&[(1, A), (2, A)]), Some("altered"));
    assert_eq!(scanned(&[(2, A)]), Some("lost"));
}

#[test]
fn retention_takes_what_is_older_and_nothing_else() {
    let own = |ms| Order::Retentions([(0, ms)].into());
    let orders = [
        (0, write(&[(1, A), (20, A)])),
        (30, own(20)),
        // A longer retention doesn't bring back what is gone.
        (30, own(1_000)),
    ];
    assert_eq!(check(&orders, 0, &[(1, A), (20, A)]), None);
    for index in [1, 2] {
        assert_eq!(check(&orders, index, &[(20, A)]), None);
        assert_eq!(check(&orders, index, &[(1, A), (20, A)]), Some("unexpired"));
        assert_eq!(check(&orders, index, &[]), Some("lost"));
    }
}

fn level_6(retention_ms: u64) -> Order {
    Order::Limits(Limits {
        retention_ms,
        active_series: true,
        ..Limits::default()
    })
}

#[test]
fn a_shorter_retention_can_be_undone_only_for_a_while() {
    let long_ms = 100 * RETENTION_GRACE_MS as u64;
    let both = [(1, A), (20, A)];
    for (raised, is_back) in [
        (30 + RETENTION_GRACE_MS - 1, true),
        (30 + RETENTION_GRACE_MS, false),
    ] {
        let orders = [
            (0, level_6(long_ms)),
            (0, write(&both)),
            (30, level_6(20)),
            (raised, level_6(long_ms)),
        ];
        assert_eq!(check(&orders, 2, &[(20, A)]), None);
        assert_eq!(check(&orders, 2, &both), Some("unexpired"));
        assert_eq!(check(&orders, 3, &both), (!is_back).then_some("undeleted"));
        assert_eq!(check(&orders, 3, &[]), is_back.then_some("lost"));
    }
}

#[test]
fn series_that_are_deleted_or_silent_stop_counting() {
    let long_ms = 100 * ACTIVITY_SPAN_MS as u64;
    for last in [(0, erase(0, 5)), (2 * ACTIVITY_SPAN_MS, level_6(long_ms))] {
        let orders = [(0, level_6(long_ms)), (0, write(&[(1, A)])), last];
        for (index, series, found) in [(1, 1, None), (2, 0, None), (2, 1, Some("over_limit"))] {
            let mut observer = applied(&orders);
            observer.registered(1, index, &[series, 0]);
            assert_eq!(observer.violation().map(|violation| violation.checker), found);
        }
    }
}

#[test]
fn no_replica_registers_more_series_than_a_tenant_may_have() {
    let limits = Limits {
        quota_epoch: 1,
        retention_ms: 10,
        ..Limits::default()
    };
    let quota = |series| Order::Quota(0, Quota { epoch: 1, series });
    let series = |all: &[u32]| {
        let samples = (0..all.len()).map(|at| (Named::Labels(at), NOW, A));
        Order::Write(vec![Part {
            series: all.to_vec(),
            samples: samples.collect(),
            ..Part::default()
        }])
    };
    let orders = [
        (0, Order::Limits(limits)),
        (0, series(&[4])),
        (0, quota(2)),
        (0, series(&[0, 2, 4])),
        (10 * ACTIVITY_SPAN_MS, quota(2)),
    ];
    let check = |index, series| {
        let mut observer = applied(&orders);
        observer.registered(1, index, &[series, 0]);
        observer.violation().map(|violation| violation.checker)
    };
    assert_eq!(check(1, 0), None, "nothing was given out yet");
    assert_eq!(check(3, 2), None);
    assert_eq!(check(3, 3), Some("over_limit"));
    assert_eq!(check(3, 1), Some("diverged"));
    assert_eq!(check(4, 0), None, "both are retired");
    assert_eq!(check(4, 2), Some("over_limit"));
}

#[test]
fn exemplars_and_metadata_are_those_of_the_log() {
    let limits = Limits {
        max_exemplars_per_shard: 2,
        max_metadata_per_shard: 1,
        ..Limits::default()
    };
    let part = Part {
        exemplars: (1..4)
            .map(|n| (Named::Labels(0), NOW + i64::from(n), n))
            .collect(),
        families: vec![(3, 1), (4, 1), (3, 2)],
        ..part(&[(1, A)])
    };
    let orders = [
        (0, Order::Limits(limits)),
        (0, Order::Write(vec![part])),
        (0, erase(3, 3)),
    ];
    let check = |index, exemplars: &[u32], revision| {
        let mut observer = applied(&orders);
        let exemplars = exemplars.iter().map(|n| (NOW + i64::from(*n), *n)).collect();
        let found = Extras {
            exemplars: [(0, exemplars)].into(),
            families: [((0, 3), revision)].into(),
        };
        observer.read_extras("a read", Some(index), &found);
        observer.violation().map(|violation| violation.checker)
    };
    assert_eq!(check(1, &[2, 3], 2), None);
    assert_eq!(check(2, &[2], 2), None);
    assert_eq!(check(1, &[1, 2, 3], 2), Some("extras"));
    assert_eq!(check(1, &[2, 3], 1), Some("extras"));
    assert_eq!(check(2, &[2, 3], 2), Some("extras"));
}
