//! Months of history: short-lived series with old timestamps, which end and later return. Meanwhile their retention is
//! raised and lowered, and some of their samples are deleted.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, IteratorRandom as _};

use super::Duty;
use super::executor::Executor;
use super::limited::POD_SERIES;
use crate::retention::{
    ARCHIVE, ARCHIVE_PODS, CLEANED, CLEANED_PODS, DAY_MS, Deletion, Extent, INACTIVE_MS,
    MIN_MONTHS_RETENTION_MS, Order, Page, min_refilled, pod_of, series_of_pod,
};
use crate::wait;
use crate::workload::now_ms;

/// The node configuration that this workload needs. The series limit of a shard is high enough for all active series of
/// a light load. When a shard's inactive series reach that limit too, they become ended series.
pub const MONTHS_SETTINGS: [(&str, &str); 3] = [
    ("flush.interval", "2s"),
    ("limits.max_series_per_shard", "200"),
    ("limits.retention", "15d"),
];
/// The retention that [`MONTHS_SETTINGS`] configures.
const FIRST_RETENTION_MS: i64 = 15 * DAY_MS;
/// The values to which the default retention, or the retention of one tenant, is later set.
const RETENTIONS_MS: [i64; 4] = [MIN_MONTHS_RETENTION_MS, 20 * DAY_MS, 60 * DAY_MS, 60 * DAY_MS];
/// The final retention. It is longer than all earlier retentions. So if a shard accepts samples that are too old for
/// every earlier retention, it must have received the final one.
const LAST_RETENTION_MS: i64 = 62 * DAY_MS;
/// The ages of samples. None is within a day of a retention, so none expires by chance during a run.
const AGES_MS: [i64; 5] = [INACTIVE_MS, 3 * DAY_MS, 13 * DAY_MS, 25 * DAY_MS, 45 * DAY_MS];
/// The number of distinct timestamps for each age. There are only a few, on whole minutes, so that writes collide with
/// stored samples.
const MINUTES: i64 = 6;
const MINUTE_MS: i64 = 60_000;
/// The number of series of a short-lived pod.
pub(super) const SERIES: u32 = 10;
/// The series limit of the limited tenant.
const MAX_SERIES: u64 = 60;
/// The time from the write of the first samples until they expire.
pub(super) const EXPIRES_IN_MS: i64 = 2_000;
/// How long a healed cluster may take for each step of `conclude`.
const WAIT_LIMIT: Duration = Duration::from_secs(60);
/// How long freed quota may take to reach the shard that needs it.
const REFILL: Duration = Duration::from_secs(20);

pub(super) const DUTIES: [Duty; 6] = [
    (120, next_page),
    (600, next_deletion),
    (1_200, next_retention),
    (400, next_read),
    (4_000, |_, _| Some(Order::Clean)),
    // Each change of the limit begins a new epoch of quotas. The two limits differ by only one series, so that the
    // checker's bound stays tight.
    (7_000, |_, rng| {
        Some(Order::MaxSeries(MAX_SERIES - rng.random_range(0..2)))
    }),
];

/// Writes old samples before any fault, so that the checker knows for certain what later deletions remove.
pub(super) async fn prepare(executor: &Executor, expires_in_ms: i64) -> Result<()> {
    until_done(executor, Order::MaxSeries(MAX_SERIES - 1)).await?;
    for pods in [ARCHIVE_PODS, CLEANED_PODS] {
        for age_ms in AGES_MS.into_iter().filter(|age_ms| *age_ms < FIRST_RETENTION_MS) {
            let series = pods.clone().flat_map(|pod| series_of_pod(pod, SERIES));
            backfill_all(executor, series, minute_at(age_ms, 0)).await?;
        }
    }
    let series = ARCHIVE_PODS.flat_map(|pod| series_of_pod(pod, 2));
    let page = backfill_of(executor, series, now_ms() - FIRST_RETENTION_MS + expires_in_ms);
    executor.carry_out(Order::Write(page.clone())).await?;
    // A restart sets a node's removal time back. If a retention is then raised, samples that a shard has only hidden
    // become visible again. So before the faults begin, each shard has to learn a removal time that is past the
    // samples' expiry. A shard learns the removal time with any change of its limits, so the series limit is set
    // afterwards.
    wait::until_async("the removal time", WAIT_LIMIT, async || {
        let early_ms = page.timestamp_ms + FIRST_RETENTION_MS - executor.removal_ms().await?;
        ensure!(early_ms < 0, "it is {early_ms} ms before the expiry");
        Ok(())
    })
    .await?;
    until_done(executor, Order::MaxSeries(MAX_SERIES)).await?;
    let mut memory = executor.memory.lock();
    // These samples must not be sent again, because a shard would legitimately store them after the retention has been
    // raised.
    memory.pages.retain(|stored| *stored != page);
    memory.expiring = Some(Deletion {
        series: page.series,
        start_ms: page.timestamp_ms,
        end_ms: page.timestamp_ms,
    });
    memory.first_retentions_ms = vec![MIN_MONTHS_RETENTION_MS, 60 * DAY_MS];
    Ok(())
}

pub(super) fn minute_at(age_ms: i64, minute: i64) -> i64 {
    let hour_ms = 60 * MINUTE_MS;
    (now_ms() - age_ms) / hour_ms * hour_ms + minute * MINUTE_MS
}

fn backfill_of(executor: &Executor, series: impl IntoIterator<Item = u32>, timestamp_ms: i64) -> Page {
    Page {
        backfill: true,
        ..executor.page(series, timestamp_ms)
    }
}

/// Backfills one page, and retries until all its samples are stored.
pub(super) async fn backfill_all(
    executor: &Executor,
    series: impl IntoIterator<Item = u32>,
    timestamp_ms: i64,
) -> Result<()> {
    until_done(
        executor,
        Order::Write(backfill_of(executor, series, timestamp_ms)),
    )
    .await
}

pub(super) async fn until_done(executor: &Executor, order: Order) -> Result<()> {
    wait::until_async("an order to be carried out", WAIT_LIMIT, async || {
        let refused = executor.carry_out(order.clone()).await?;
        ensure!(refused == 0, "{refused} samples were refused");
        Ok(())
    })
    .await
}

/// Picks a stored page at random, and returns the part of it that belongs to one pod.
fn stored_page(executor: &Executor, rng: &mut StdRng) -> Option<Page> {
    let mut page = executor.memory.lock().pages.choose(rng)?.clone();
    let pod = pod_of(*page.series.choose(rng)?);
    page.series.retain(|series| pod_of(*series) == pod);
    Some(page)
}

pub(super) fn next_page(executor: &Executor, rng: &mut StdRng) -> Option<Order> {
    let pod = rng.random_range(ARCHIVE_PODS.start..CLEANED_PODS.end);
    let page = match rng.random_range(0..10) {
        // Write stored samples again, with the same values.
        0 => stored_page(executor, rng)?,
        // Write different values at the timestamps of stored samples.
        1 => {
            let stored = stored_page(executor, rng)?;
            backfill_of(executor, stored.series, stored.timestamp_ms)
        }
        // A few of the series with old samples also get current samples.
        2 => executor.page(series_of_pod(pod - pod % 4, 1), now_ms()),
        _ => {
            let timestamp_ms = minute_at(*AGES_MS.choose(rng)?, rng.random_range(0..MINUTES));
            Page {
                backfill: rng.random_ratio(4, 5),
                ..executor.page(series_of_pod(pod, SERIES), timestamp_ms)
            }
        }
    };
    Some(Order::Write(page))
}

/// Returns a deletion of some series of a pod. Its time range is unbounded, bounded only at the end, bounded only at
/// the start, or a few minutes long.
pub(super) fn next_deletion(executor: &Executor, rng: &mut StdRng) -> Option<Order> {
    let page = stored_page(executor, rng)?;
    let count = rng.random_range(1..5);
    let at_ms = page.timestamp_ms;
    let (start_ms, end_ms) = match rng.random_range(0..6) {
        0 | 1 => (i64::MIN, i64::MAX),
        2 => (i64::MIN, at_ms),
        3 => (at_ms, i64::MAX),
        _ => (at_ms, at_ms + rng.random_range(0..MINUTES) * MINUTE_MS),
    };
    let series = page.series.into_iter().sample(rng, count);
    Some(Order::Delete(Deletion {
        series,
        start_ms,
        end_ms,
    }))
}

pub(super) fn next_retention(executor: &Executor, rng: &mut StdRng) -> Option<Order> {
    let mut memory = executor.memory.lock();
    if let Some(expiring) = memory.expiring.clone() {
        return Some(Order::Expire(expiring));
    }
    // These retentions come first, so that even a short run raises and shortens the retention.
    if let Some(ms) = memory.first_retentions_ms.pop() {
        let tenant = None;
        let ms = Some(ms.unsigned_abs());
        return Some(Order::Retention { tenant, ms });
    }
    let tenant = *[None, None, Some(ARCHIVE), Some(CLEANED)].choose(rng)?;
    let ms = RETENTIONS_MS.choose(rng)?.unsigned_abs();
    Some(Order::Retention {
        tenant: tenant.map(str::to_owned),
        ms: (tenant.is_none() || rng.random_ratio(2, 3)).then_some(ms),
    })
}

/// Returns a read of one pod. It usually picks a pod from which samples were recently deleted.
pub(super) fn next_read(executor: &Executor, rng: &mut StdRng) -> Option<Order> {
    let memory = executor.memory.lock();
    let pods = memory
        .deleted
        .iter()
        .rev()
        .take(20)
        .map(|(_, deletion)| pod_of(deletion.series[0]));
    let all = ARCHIVE_PODS.start..CLEANED_PODS.end;
    let pod = pods
        .filter(|pod| all.contains(pod))
        .chain([rng.random_range(all.clone())]);
    let series = series_of_pod(pod.choose(rng)?, SERIES);
    Some(Order::Read(Extent::Series(series.collect())))
}

/// Brings a healed cluster into the state in which it is read for the last time.
pub(super) async fn conclude(executor: &Executor) -> Result<()> {
    refill(executor).await.context("using freed quota")?;
    settle(executor).await
}

/// Waits until no delayed change of a retention can take effect any more. Then it gives all tenants the final
/// retention, which undoes every shortening.
pub(super) async fn settle(executor: &Executor) -> Result<()> {
    let unsettled_until = executor.memory.lock().unsettled_until;
    if let Some(until) = unsettled_until {
        tokio::time::sleep_until(until).await;
    }
    undo_shortenings(executor).await.context("the last retention")
}

/// Moves the limited tenant's quota between the shards, deletes all its active series, and then writes as many new
/// series to one shard as the whole limit allows. The checker verifies how many of them were accepted.
async fn refill(executor: &Executor) -> Result<()> {
    until_done(executor, Order::MaxSeries(MAX_SERIES)).await?;
    let active = async || anyhow::Ok(executor.read(Extent::Active).await?.active_series());
    // Shards are granted quota, return it, and are granted more.
    for pods in [8, 1, 8] {
        let series = (0..pods).flat_map(|_| series_of_pod(executor.new_pod(), MAX_SERIES as u32));
        executor
            .carry_out(Order::Write(executor.page(series, now_ms())))
            .await?;
        let series = wait::until_async("the active series", WAIT_LIMIT, active).await?;
        if !series.is_empty() {
            until_done(executor, Order::Delete(Deletion::whole(series))).await?;
        }
    }
    executor.carry_out(Order::Refill(MAX_SERIES)).await?;
    let pod = executor.new_pod();
    let refilled = wait::until_async("freed quota", REFILL, async || {
        let page = executor.page(series_of_pod(pod, MAX_SERIES as u32), now_ms());
        executor.carry_out(Order::Write(page)).await?;
        ensure!(
            active().await?.len() as u64 >= min_refilled(MAX_SERIES),
            "too few"
        );
        Ok(())
    });
    let _checked_later = refilled.await;
    // The limit is used up, so inactive series that get current samples must be rejected. Some of them may have become
    // ended series between the two writes.
    for _ in 0..3 {
        let series = series_of_pod(executor.new_pod(), POD_SERIES);
        for age_ms in [INACTIVE_MS, 0] {
            executor
                .carry_out(Order::Write(executor.page(series.clone(), now_ms() - age_ms)))
                .await?;
        }
    }
    Ok(())
}

async fn undo_shortenings(executor: &Executor) -> Result<()> {
    for tenant in [Some(ARCHIVE), Some(CLEANED), None] {
        let ms = tenant.is_none().then_some(LAST_RETENTION_MS.unsigned_abs());
        let tenant = tenant.map(str::to_owned);
        until_done(executor, Order::Retention { tenant, ms }).await?;
    }
    // Shards learn of a new retention with a short delay. These pods cover all shards, so the backfill succeeds only
    // once every shard has the new retention.
    let series = ARCHIVE_PODS.flat_map(|pod| series_of_pod(pod, 1));
    backfill_all(executor, series, now_ms() - LAST_RETENTION_MS + DAY_MS).await
}
