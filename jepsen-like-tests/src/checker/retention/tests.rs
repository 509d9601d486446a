use super::*;
use crate::checker::testing::Script;
use crate::history::{FaultKind, Level, Phase, Stage};
use crate::retention::{
    ARCHIVE_PODS, CLEANED_PODS, DAY_MS, Deletion, INACTIVE_MS, LATE, LIMITED_PODS, Order, PROMPT, Page,
    series_of_pod,
};

const LATE_US: u64 = LATE.as_micros() as u64;
const NOW_MS: i64 = 100 * DAY_MS;

fn page(number: u64, at_ms: i64) -> Page {
    Page {
        number,
        series: vec![0, 1, 2],
        timestamp_ms: NOW_MS + at_ms,
        backfill: false,
    }
}

fn pod_page(number: u64, pod: u32, series: u32, age_ms: i64) -> Page {
    Page {
        series: series_of_pod(pod, series).collect(),
        ..page(number, -age_ms)
    }
}

/// Deletes two of the three series, up to a time.
fn deletion(end_ms: i64) -> Order {
    Order::Delete(Deletion {
        series: vec![0, 1],
        start_ms: NOW_MS,
        end_ms: NOW_MS + end_ms,
    })
}

fn note(script: &mut Script, id: u64, order: &Order, stage: Stage, refused: u64) {
    let order = order.clone();
    let error = None;
    script.add(
        stage,
        Action::Keep {
            id,
            order,
            refused,
            error,
        },
    );
}

/// A request that is answered promptly.
fn request(script: &mut Script, order: Order, end: Stage) {
    let id = script.operations.len() as u64;
    for stage in [Stage::Invoke, end] {
        note(script, id, &order, stage, 0);
    }
}

/// The result of a read that begins now.
fn kept(script: &Script, extent: Extent, samples: Vec<Sample>) -> Kept {
    let listed: BTreeSet<u32> = samples.iter().map(|sample| sample.series).collect();
    Kept {
        node: 1,
        level: Level::Linearizable,
        extent,
        began_us: script.now_us + 1,
        at_ms: NOW_MS + 60_000,
        samples,
        listed: listed.into_iter().collect(),
    }
}

fn check_kept(script: &mut Script, kept: Kept) -> Vec<&'static str> {
    script.add(Stage::Ok, Action::Kept(Box::new(kept)));
    let (violations, _) = check_retention(&script.operations);
    script.operations.pop();
    violations.iter().map(Violation::checker).collect()
}

fn check(script: &mut Script, samples: Vec<Sample>) -> Vec<&'static str> {
    let kept = kept(script, Extent::All, samples);
    check_kept(script, kept)
}

fn samples(pages: &[&Page]) -> Vec<Sample> {
    pages.iter().flat_map(|page| page.samples()).collect()
}

#[test]
fn what_was_deleted_has_to_be_gone_and_nothing_else() {
    let first = page(1, 1);
    let second = page(2, 2);
    let mut script = Script::default();
    request(&mut script, Order::Write(first.clone()), Stage::Ok);
    request(&mut script, Order::Write(second.clone()), Stage::Ok);
    request(&mut script, deletion(1), Stage::Ok);
    let mut left = samples(&[&first, &second]);
    left.retain(|sample| sample.series == 2 || sample.timestamp_ms > NOW_MS + 1);
    assert!(check(&mut script, left.clone()).is_empty());
    assert_eq!(check_retention(&script.operations).1, 2);
    let back = [left.clone(), samples(&[&first])[..1].to_vec()].concat();
    assert_eq!(check(&mut script, back), ["undeleted"]);
    for gone in 0..left.len() {
        let mut less = left.clone();
        less.remove(gone);
        assert_eq!(check(&mut script, less), ["vanished"], "{gone}");
    }
}

#[test]
fn a_write_under_a_fault_shortly_before_a_deletion_or_of_unknown_outcome_may_be_there_or_not() {
    let written = page(1, 1);
    for (outcome, pause_us) in [(Stage::Ok, 0), (Stage::Info, 2 * LATE_US)] {
        let mut script = Script::default();
        script.fault(1, FaultKind::Pause, Phase::Begin, &[1]);
        request(&mut script, Order::Write(written.clone()), outcome);
        script.now_us += pause_us;
        request(&mut script, deletion(5), Stage::Ok);
        let all = samples(&[&written]);
        assert!(check(&mut script, all.clone()).is_empty());
        assert!(check(&mut script, vec![all[2]]).is_empty());
    }
}

#[test]
fn a_deletion_of_unknown_outcome_may_have_happened_or_not() {
    let written = page(1, 1);
    let mut script = Script::default();
    request(&mut script, Order::Write(written.clone()), Stage::Ok);
    request(&mut script, deletion(5), Stage::Info);
    let all = samples(&[&written]);
    assert!(check(&mut script, all.clone()).is_empty());
    assert!(check(&mut script, vec![all[2]]).is_empty());
    assert_eq!(
        check(&mut script, vec![all[0]]),
        ["vanished"],
        "the third is not meant"
    );
}

#[test]
fn what_is_written_after_a_deletion_stays() {
    let before = page(1, 1);
    let after = page(2, 1);
    let mut script = Script::default();
    request(&mut script, Order::Write(before.clone()), Stage::Ok);
    request(&mut script, deletion(5), Stage::Ok);
    let again = Page {
        series: vec![0, 1],
        ..after
    };
    request(&mut script, Order::Write(again.clone()), Stage::Ok);
    let third = samples(&[&before])[2];
    let left = [samples(&[&again]), vec![third]].concat();
    assert!(check(&mut script, left).is_empty());
    assert_eq!(check(&mut script, vec![third]), ["vanished", "vanished"]);
    let old = samples(&[&before]);
    let found = check(&mut script, old);
    assert_eq!(found, ["undeleted", "undeleted", "vanished", "vanished"]);
}

#[test]
fn other_bits_are_seen() {
    let written = page(1, 1);
    let mut script = Script::default();
    request(&mut script, Order::Write(written.clone()), Stage::Ok);
    let mut all = samples(&[&written]);
    all[1].bits ^= 1;
    let found = check(&mut script, all);
    assert_eq!(found, ["altered", "vanished"]);
}

#[test]
fn only_what_is_older_than_the_shortest_retention_may_go() {
    let old = page(1, -MIN_RETENTION_MS);
    let young = page(2, CLOCKS_MS + 60_000 - MIN_RETENTION_MS);
    let mut script = Script::default();
    for page in [&old, &young] {
        request(&mut script, Order::Write(page.clone()), Stage::Ok);
    }
    let hour = Order::Retention {
        tenant: Some(KEPT.to_owned()),
        ms: Some(MIN_RETENTION_MS as u64),
    };
    request(&mut script, hour, Stage::Ok);
    assert!(check(&mut script, samples(&[&young])).is_empty());
    assert_eq!(check(&mut script, samples(&[&old])), ["vanished"; 3]);
}

#[test]
fn a_slow_write_may_take_effect_again_but_only_for_a_while() {
    let written = page(1, 1);
    let order = Order::Write(written.clone());
    for (pause_us, found) in [(0, 0), (LATE_US, 2)] {
        let mut script = Script::default();
        note(&mut script, 77, &order, Stage::Invoke, 0);
        script.now_us += PROMPT.as_micros() as u64;
        note(&mut script, 77, &order, Stage::Ok, 0);
        script.now_us += pause_us;
        request(&mut script, deletion(5), Stage::Ok);
        assert_eq!(check(&mut script, samples(&[&written])), vec!["undeleted"; found]);
    }
}

#[test]
fn a_deleted_sample_that_is_sent_again_has_to_be_there() {
    let written = page(1, 1);
    let mut script = Script::default();
    for order in [
        Order::Write(written.clone()),
        deletion(5),
        Order::Write(written.clone()),
    ] {
        request(&mut script, order, Stage::Ok);
    }
    let all = samples(&[&written]);
    assert!(check(&mut script, all.clone()).is_empty());
    assert_eq!(check(&mut script, vec![all[2]]), ["vanished"; 2]);
}

#[test]
fn another_value_neither_replaces_a_sample_nor_stands_beside_it() {
    let first = page(1, 1);
    let second = page(2, 1);
    let mut script = Script::default();
    request(&mut script, Order::Write(first.clone()), Stage::Ok);
    let order = Order::Write(second.clone());
    note(&mut script, 77, &order, Stage::Invoke, 0);
    note(&mut script, 77, &order, Stage::Ok, 3);
    assert!(check(&mut script, samples(&[&first])).is_empty());
    assert_eq!(check(&mut script, samples(&[&second])), ["vanished"; 3]);
    assert_eq!(check(&mut script, samples(&[&first, &second])), ["repeated"; 3]);
    // If the second write is acknowledged too, both values would have to be stored, so every response is a violation.
    request(&mut script, order, Stage::Ok);
    assert_eq!(check(&mut script, samples(&[&first])), ["vanished"; 3]);
}

#[test]
fn a_series_is_listed_once() {
    let written = page(1, 1);
    let mut script = Script::default();
    request(&mut script, Order::Write(written.clone()), Stage::Ok);
    let mut split = kept(&script, Extent::All, samples(&[&written]));
    split.listed.push(1);
    assert_eq!(check_kept(&mut script, split), ["repeated"]);
}

#[test]
fn a_shorter_retention_may_hide_samples_until_it_is_undone() {
    let [archived, cleaned] =
        [ARCHIVE_PODS, CLEANED_PODS].map(|pods| pod_page(1, pods.start, 1, 25 * DAY_MS));
    let young = pod_page(2, ARCHIVE_PODS.start, 1, 3 * DAY_MS);
    let mut script = Script::default();
    for page in [&archived, &cleaned, &young] {
        request(&mut script, Order::Write(page.clone()), Stage::Ok);
    }
    for (pages, found) in [(&[&young][..], 0), (&[], 1)] {
        let meanwhile = kept(&script, Extent::Series(young.series.clone()), samples(pages));
        assert_eq!(check_kept(&mut script, meanwhile), vec!["vanished"; found]);
    }
    assert!(check(&mut script, samples(&[&archived, &young])).is_empty());
    assert_eq!(check(&mut script, samples(&[&cleaned, &young])), ["vanished"]);
}

#[test]
fn what_has_expired_does_not_return() {
    let old = pod_page(1, ARCHIVE_PODS.start, 1, 15 * DAY_MS);
    let mut script = Script::default();
    request(&mut script, Order::Write(old.clone()), Stage::Ok);
    request(
        &mut script,
        Order::Expire(Deletion::whole(old.series.clone())),
        Stage::Ok,
    );
    assert!(check(&mut script, Vec::new()).is_empty());
    assert_eq!(check(&mut script, samples(&[&old])), ["undeleted"]);
}

#[test]
fn a_read_is_held_only_to_what_was_acknowledged_before_it() {
    let first = page(1, 1);
    let second = page(2, 9);
    let mut script = Script::default();
    request(&mut script, Order::Write(first.clone()), Stage::Ok);
    let early = kept(&script, Extent::Series(first.series.clone()), samples(&[&first]));
    request(&mut script, deletion(5), Stage::Ok);
    request(&mut script, Order::Write(second), Stage::Ok);
    assert!(check_kept(&mut script, early.clone()).is_empty());
    let began_us = script.now_us + 1;
    let found = check_kept(&mut script, Kept { began_us, ..early });
    assert_eq!(
        found,
        ["undeleted", "undeleted", "vanished", "vanished", "vanished"]
    );
}

#[test]
fn the_highest_limit_that_was_asked_for_counts_active_series() {
    let inactive = pod_page(1, LIMITED_PODS, 50, INACTIVE_MS);
    let active = pod_page(2, LIMITED_PODS, 5, 0);
    let more = pod_page(3, LIMITED_PODS + 1, 1, 0);
    let mut script = Script::default();
    for page in [&inactive, &active, &more] {
        request(&mut script, Order::Write(page.clone()), Stage::Info);
    }
    let all = samples(&[&inactive, &active, &more]);
    assert!(check(&mut script, all.clone()).is_empty(), "none was set");
    request(&mut script, Order::MaxSeries(3), Stage::Ok);
    request(&mut script, Order::MaxSeries(5), Stage::Info);
    request(&mut script, Order::MaxSeries(1), Stage::Ok);
    assert!(check(&mut script, samples(&[&inactive, &active])).is_empty());
    assert_eq!(check(&mut script, all), ["over_limit"]);
}

#[test]
fn a_series_that_is_deleted_during_a_read_may_have_passed_its_quota_on() {
    let old = pod_page(1, LIMITED_PODS, 5, 0);
    let new = pod_page(2, LIMITED_PODS + 1, 5, 0);
    let mut script = Script::default();
    request(&mut script, Order::MaxSeries(5), Stage::Ok);
    request(&mut script, Order::Write(old.clone()), Stage::Ok);
    let both = kept(&script, Extent::Active, samples(&[&old, &new]));
    request(&mut script, Order::Write(new), Stage::Ok);
    assert_eq!(check_kept(&mut script, both.clone()), ["over_limit"]);
    request(&mut script, Order::Delete(Deletion::whole(old.series)), Stage::Ok);
    assert!(check_kept(&mut script, both).is_empty());
}

#[test]
fn freed_quota_has_to_be_usable() {
    let written = pod_page(1, LIMITED_PODS, 60, 0);
    let mut script = Script::default();
    request(&mut script, Order::Write(written.clone()), Stage::Info);
    request(&mut script, Order::Refill(60), Stage::Ok);
    let all = samples(&[&written]);
    assert!(check(&mut script, all[..57].to_vec()).is_empty());
    assert_eq!(check(&mut script, all[..56].to_vec()), ["quota_lost"]);
}

#[test]
fn only_in_archived_time_may_an_import_yield_to_an_earlier_sample() {
    let check = |has_archive: bool, age_ms, kept_page: usize| {
        let mut script = Script::default();
        if has_archive {
            let limit = "local_retention".to_owned();
            let ms = DAY_MS as u64;
            request(&mut script, Order::LocalRetention { limit, ms }, Stage::Ok);
        }
        let pages = [1, 2].map(|number| pod_page(number, ARCHIVE_PODS.start, 1, age_ms));
        for page in &pages {
            request(&mut script, Order::Write(page.clone()), Stage::Ok);
        }
        let kept = kept(&script, Extent::All, pages[kept_page].samples().collect());
        check_kept(&mut script, kept)
    };
    assert!(check(true, 3 * DAY_MS, 0).is_empty());
    assert_eq!(check(true, 3 * DAY_MS, 1), ["vanished"]);
    assert_eq!(check(true, INACTIVE_MS, 0), ["vanished"]);
    assert_eq!(check(false, 3 * DAY_MS, 0), ["vanished"]);
}
