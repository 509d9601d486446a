//! A wrong clock removes nothing, and writes continue once it is corrected (CLK-2, STO-6).

use std::collections::BTreeMap;

use proptest::prelude::*;
use quorate_series::{Labels, SampleColumns};
use quorate_storage::{
    Deletion, Delta, DeltaSeries, Limits, PartBuilder, PartOutcome, RETENTION_GRACE_MS, RejectReason,
    SelectLimits, encode_deletion_entry, encode_limits_entry, encode_retentions_entry, encode_time_entry,
    encode_write_entry, hidden_delta_labels,
};

use crate::support::{BASE_MS, Disk, Replica, labels};

const TENANT: &str = "acme";
const HOUR: i64 = 3_600_000;
const DAY: i64 = 24 * HOUR;
const YEARS: i64 = 5 * 365 * DAY;

fn limits(retention_ms: i64) -> Limits {
    Limits {
        retention_ms: retention_ms as u64,
        max_series_per_shard: 4,
        active_series: true,
        ..Limits::default()
    }
}

fn replica(now_ms: i64) -> Replica {
    let mut replica = Replica::new();
    replica.append(encode_limits_entry(now_ms, &limits(15 * DAY)));
    replica.append(encode_time_entry(now_ms, now_ms));
    replica
}

fn send(replica: &mut Replica, now_ms: i64, fill: impl FnOnce(&mut PartBuilder)) -> PartOutcome {
    let mut part = PartBuilder::new(TENANT, 1);
    fill(&mut part);
    let entry = encode_write_entry(now_ms, &[part.finish()]);
    replica.append(entry).parts.remove(0)
}

/// Writes a sample to each of four series, and an exemplar to the first.
fn write(replica: &mut Replica, now_ms: i64, timestamp_ms: i64) -> PartOutcome {
    send(replica, now_ms, |part| {
        for series in 0..4 {
            let ordinal = part.series(labels(series).as_bytes());
            part.sample(ordinal, timestamp_ms, 1.0);
        }
        part.exemplar(0, timestamp_ms, 1.0, &Labels::empty());
    })
}

/// Flushes and compacts, which removes from the disk all samples that may be removed.
fn settle(replica: &Replica) {
    replica.node.flush();
    while replica.node.compact_and_swap() {}
}

fn read(replica: &Replica) -> Vec<SampleColumns> {
    let selected = replica
        .node
        .shard
        .select(TENANT, &[], i64::MIN, i64::MAX, &SelectLimits::default());
    let samples = selected.unwrap().into_iter().map(|series| {
        let mut columns = SampleColumns::new();
        series.samples(&mut columns).unwrap();
        columns
    });
    samples.collect()
}

/// Returns the timestamps of the series that [`write`] writes to, and asserts that all of these series have the same
/// timestamps.
fn timestamps(replica: &Replica) -> Vec<i64> {
    let all: Vec<Vec<i64>> = read(replica)
        .into_iter()
        .map(|series| series.timestamps)
        .collect();
    let first = all.first().cloned().unwrap_or_default();
    assert!(first.is_empty() || all == vec![first.clone(); 4], "{all:?}");
    first
}

fn assert_equals_a_replay(replica: &Replica) {
    let disk = Disk::new();
    let other = disk.open();
    other.catch_up(&replica.log);
    let state = |shard: &quorate_storage::Shard| (shard.checksum().unwrap(), shard.stats().active_series);
    assert_eq!(state(&other.shard), state(&replica.node.shard));
}

#[test]
fn nothing_is_lost_to_a_clock_that_was_years_ahead() {
    for own_retentions in [BTreeMap::new(), [(TENANT.to_owned(), 14 * DAY as u64)].into()] {
        let mut replica = replica(BASE_MS);
        replica.append(encode_retentions_entry(BASE_MS, &own_retentions));
        let mut expected = vec![BASE_MS - 13 * DAY, BASE_MS];
        for timestamp_ms in &expected {
            assert_eq!(write(&mut replica, BASE_MS, *timestamp_ms).stored, 4);
        }

        // Samples are accepted both from a sender with the right time and from a sender with the wrong time.
        let wrong_ms = BASE_MS + YEARS;
        for timestamp_ms in [BASE_MS + 1, wrong_ms] {
            assert_eq!(write(&mut replica, wrong_ms, timestamp_ms).stored, 4);
        }
        assert_eq!(timestamps(&replica), [wrong_ms]);
        replica.append(encode_time_entry(wrong_ms + HOUR, BASE_MS + HOUR));
        settle(&replica);
        replica.crash();
        replica.move_to_another_disk();

        // The series with samples in the future don't count toward the limit of four.
        for timestamp_ms in [BASE_MS + 2 * HOUR, BASE_MS + 2 * HOUR + 1] {
            let outcome = write(&mut replica, timestamp_ms, timestamp_ms);
            assert_eq!((outcome.stored, outcome.rejections), (4, vec![]));
            expected.push(timestamp_ms);
        }
        assert_eq!(write(&mut replica, BASE_MS + 2 * HOUR, BASE_MS).duplicates, 4);
        let ahead = write(&mut replica, BASE_MS + 2 * HOUR, wrong_ms + 1);
        assert_eq!(ahead.rejections[0].reason, RejectReason::TooFarAhead);
        expected.extend([BASE_MS + 1, wrong_ms]);
        expected.sort_unstable();
        for _ in 0..2 {
            assert_eq!(timestamps(&replica), expected);
            let found = replica
                .node
                .shard
                .exemplars(TENANT, &[Vec::new()], 0, i64::MAX)
                .unwrap();
            let mut times: Vec<i64> = found[0].exemplars.iter().map(|one| one.timestamp_ms).collect();
            times.dedup();
            assert_eq!((found.len(), &times), (1, &expected));
            assert_equals_a_replay(&replica);
            settle(&replica);
            replica.crash();
        }
    }
}

/// After a restart the removal time lags, so some samples are hidden but not removed, and a longer retention shows them
/// again. The result is the same if the retention is shortened first, and if a later entry has an earlier removal time.
#[test]
fn a_longer_retention_shows_only_what_the_removal_time_has_not_reached() {
    for retentions in [&[60 * DAY][..], &[10 * DAY, 60 * DAY]] {
        let mut replica = replica(BASE_MS);
        let removed_ms = BASE_MS;
        let hidden_ms = BASE_MS + 2_000;
        for timestamp_ms in [removed_ms, hidden_ms] {
            assert_eq!(write(&mut replica, timestamp_ms, timestamp_ms).stored, 4);
        }
        let now_ms = hidden_ms + 15 * DAY + 1_000;
        replica.append(encode_time_entry(now_ms, now_ms - 2_000));
        assert!(timestamps(&replica).is_empty());
        for retention_ms in retentions {
            replica.append(encode_time_entry(now_ms, now_ms - 600_000));
            replica.append(encode_limits_entry(now_ms, &limits(*retention_ms)));
        }
        assert_eq!(timestamps(&replica), [hidden_ms], "{retentions:?}");
        assert_equals_a_replay(&replica);
    }
}

/// The deletion begins between two expired samples. Before format level 6, the series isn't retired, but it forgets the
/// bounds of its timestamps.
#[test]
fn a_longer_retention_brings_nothing_back_of_a_deleted_series() {
    for is_flushed in [false, true] {
        let before = Limits {
            active_series: false,
            ..limits(15 * DAY)
        };
        let mut replica = Replica::new();
        replica.append(encode_limits_entry(BASE_MS, &before));
        for hours in [0, 2, 3] {
            let timestamp_ms = BASE_MS + hours * HOUR;
            assert_eq!(write(&mut replica, timestamp_ms, timestamp_ms).stored, 4);
        }
        if is_flushed {
            replica.node.flush();
        }
        let now_ms = BASE_MS + 15 * DAY + 2 * HOUR + 1;
        let deletion = Deletion {
            tenant: TENANT.to_owned(),
            matcher_sets: vec![Vec::new()],
            start_ms: BASE_MS + HOUR,
            end_ms: now_ms,
        };
        replica.append(encode_deletion_entry(now_ms, &deletion));
        assert_eq!(write(&mut replica, now_ms, now_ms).stored, 4);
        replica.append(encode_limits_entry(now_ms, &limits(30 * DAY)));
        assert_eq!(timestamps(&replica), [now_ms]);
        assert_equals_a_replay(&replica);
    }
}

#[test]
fn the_removal_time_frees_the_disk_also_while_it_is_behind() {
    let mut replica = replica(BASE_MS);
    for days in [14, 10, 0] {
        write(&mut replica, BASE_MS, BASE_MS - days * DAY);
    }
    let stored_after = |replica: &mut Replica, entry| {
        replica.append(entry);
        settle(replica);
        replica.node.shard.stats().flushed_samples
    };
    let later_ms = BASE_MS + 30 * DAY;
    assert_eq!(
        stored_after(&mut replica, encode_time_entry(later_ms, BASE_MS)),
        12
    );
    assert_eq!(
        stored_after(&mut replica, encode_time_entry(later_ms, BASE_MS + 2 * DAY)),
        8
    );
    // The grace period of a shortened retention is also measured by the removal time, and not by the log's time.
    assert_eq!(
        stored_after(&mut replica, encode_limits_entry(later_ms, &limits(5 * DAY))),
        8
    );
    assert_eq!(
        stored_after(&mut replica, encode_write_entry(later_ms + YEARS, &[])),
        8
    );
    let graced_ms = BASE_MS + 2 * DAY + RETENTION_GRACE_MS;
    assert_eq!(
        stored_after(&mut replica, encode_time_entry(later_ms, graced_ms)),
        4
    );
    assert_eq!(
        stored_after(&mut replica, encode_time_entry(later_ms, later_ms)),
        0
    );
}

#[test]
fn a_shard_that_has_only_known_a_wrong_time_takes_current_samples() {
    let mut replica = Replica::new();
    replica.append(encode_limits_entry(BASE_MS + YEARS, &limits(15 * DAY)));
    write(&mut replica, BASE_MS + YEARS, BASE_MS + YEARS);
    replica.append(encode_time_entry(BASE_MS, BASE_MS));
    assert_eq!(write(&mut replica, BASE_MS, BASE_MS).stored, 4);
    assert_eq!(timestamps(&replica), [BASE_MS, BASE_MS + YEARS]);
}

#[test]
fn a_sum_of_deltas_goes_on_at_the_right_time() {
    let mut replica = replica(BASE_MS);
    for now_ms in [BASE_MS, BASE_MS + YEARS, BASE_MS + HOUR, BASE_MS + HOUR + 1] {
        send(&mut replica, now_ms, |part| {
            let both = [labels(0), hidden_delta_labels(labels(0).as_bytes())];
            let ordinals = both.map(|labels| part.series(labels.as_bytes()));
            part.delta(DeltaSeries::New(ordinals), now_ms, Delta::Float(1.0));
        });
    }
    let sum = read(&replica).remove(0);
    assert_eq!(
        sum.timestamps,
        [BASE_MS, BASE_MS + HOUR, BASE_MS + HOUR + 1, BASE_MS + YEARS]
    );
    assert_eq!(sum.values[..3], [1.0, 2.0, 3.0]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    /// The clock jumps both ways, while the replica flushes, crashes and moves.
    #[test]
    fn every_stored_sample_outlives_wrong_clocks(
        steps in prop::collection::vec((prop::sample::select(vec![0, YEARS, -YEARS, 2 * DAY, -2 * DAY, HOUR, -HOUR]), 0..5u8), 1..14),
    ) {
        let mut replica = replica(BASE_MS);
        let mut true_ms = BASE_MS;
        let mut expected = Vec::new();
        for (error_ms, action) in steps.into_iter().chain([(0, 0)]) {
            true_ms += 7 * 60_001;
            let now_ms = true_ms + error_ms;
            let outcome = write(&mut replica, now_ms, now_ms);
            prop_assert_eq!((outcome.stored, outcome.rejections), (4, vec![]));
            expected.extend((error_ms != -YEARS).then_some(now_ms));
            match action {
                1 => settle(&replica),
                2 => replica.crash(),
                3 => replica.move_to_another_disk(),
                4 => drop(replica.append(encode_time_entry(now_ms, true_ms))),
                _ => {}
            }
        }
        expected.sort_unstable();
        prop_assert_eq!(timestamps(&replica), expected);
        assert_equals_a_replay(&replica);
    }
}
