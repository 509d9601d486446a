//! The workload of [months of history](super::months) with local retentions added, so that imports, deletions and reads
//! affect archived days.

use anyhow::Result;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

use super::executor::Executor;
use super::{Duty, months, steady};
use crate::retention::{ARCHIVE_PODS, DAY_MS, Order, series_of_pod};

/// The node configuration that this workload needs. A shard has room for the active series and the span metrics, but
/// not for all the series that become inactive over time.
pub const ARCHIVE_SETTINGS: [(&str, &str); 4] = [
    ("flush.interval", "2s"),
    ("limits.max_series_per_shard", "250"),
    ("limits.retention", "15d"),
    ("backup.interval", "1d"),
];
/// The time from the write of the first samples until they expire. They have been archived by then.
const EXPIRES_IN_MS: i64 = 15_000;
/// The age of a day into which nothing is imported after the start, so that only deletions cause its item to be
/// rewritten.
const QUIET_AGE_MS: i64 = 8 * DAY_MS;
/// The name of each local retention, and the values that the workload gives it. The first value is the initial one. The
/// value 0 stops archiving.
const LOCAL_RETENTIONS_MS: [(&str, [i64; 4]); 3] = [
    ("local_retention", [2 * DAY_MS, DAY_MS, 20 * DAY_MS, 0]),
    ("span_local_retention", [2_000, 5_000, 10_000, 0]),
    ("line_local_retention", [2_000, 5_000, 10_000, 0]),
];

/// The requests of this workload. Imports are rarer than in `months`, because a backup doesn't archive a day that gets
/// new samples during the backup.
pub(super) const DUTIES: [Duty; 9] = [
    (500, steady::next_page),
    (3_000, steady::next_deletion),
    (600, months::next_page),
    (1_500, months::next_deletion),
    (3_000, months::next_retention),
    (500, months::next_read),
    (12_000, |_, _| Some(Order::Clean)),
    (15_000, next_local_retention),
    // This sets a local retention back to its first value. Otherwise a short run might archive nothing of a signal.
    (7_000, |_, rng| {
        let (limit, values_ms) = LOCAL_RETENTIONS_MS.choose(rng)?;
        Some(local_retention(limit, values_ms[0]))
    }),
];

/// Sets the local retentions, and imports history. Backups have to run meanwhile.
pub(super) async fn prepare(executor: &Executor) -> Result<()> {
    for (limit, values_ms) in LOCAL_RETENTIONS_MS {
        months::until_done(executor, local_retention(limit, values_ms[0])).await?;
    }
    let series = ARCHIVE_PODS.flat_map(|pod| series_of_pod(pod, months::SERIES));
    months::backfill_all(executor, series, months::minute_at(QUIET_AGE_MS, 0)).await?;
    months::prepare(executor, EXPIRES_IN_MS).await
}

fn local_retention(limit: &str, ms: i64) -> Order {
    Order::LocalRetention {
        limit: limit.to_owned(),
        ms: ms.unsigned_abs(),
    }
}

fn next_local_retention(_: &Executor, rng: &mut StdRng) -> Option<Order> {
    let (limit, values_ms) = LOCAL_RETENTIONS_MS.choose(rng)?;
    Some(local_retention(limit, *values_ms.choose(rng)?))
}
