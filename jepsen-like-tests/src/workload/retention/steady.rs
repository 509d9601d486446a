//! The *steady* series: a few series that get samples all the time. Time ranges of their samples are deleted, and some
//! of those are written again.

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, IteratorRandom as _};

use super::executor::{Executor, Memory};
use crate::retention::{Deletion, KEPT, LATE, MIN_RETENTION_MS, Order, SERIES, tenant_of};
use crate::workload::now_ms;

/// The age of samples when they are written. It is so far below the shortest retention that they can't expire during a
/// run.
const AGE_MS: i64 = 30 * 60_000;

/// Returns a write of the next timestamp for all series. Now and then it instead returns a write that restores deleted
/// samples at one timestamp.
pub(super) fn next_page(executor: &Executor, rng: &mut StdRng) -> Option<Order> {
    let mut memory = executor.memory.lock();
    if rng.random_ratio(1, 6)
        && let Some(deletion) = settled_deletion(&memory, rng)
        && let Some(at) = memory
            .times
            .iter()
            .filter(|at| deletion.takes(deletion.series[0], **at))
            .choose(rng)
    {
        return Some(Order::Write(executor.page(deletion.series, *at)));
    }
    let newest_ms = memory.times.last().copied().unwrap_or(0);
    let timestamp_ms = (now_ms() - AGE_MS).max(newest_ms + 1);
    memory.times.push(timestamp_ms);
    Some(Order::Write(executor.page(0..SERIES, timestamp_ms)))
}

/// Picks a past deletion that is old enough that no delayed attempt of it can still take effect.
fn settled_deletion(memory: &Memory, rng: &mut StdRng) -> Option<Deletion> {
    let settled = memory
        .deleted
        .iter()
        .filter(|(acked, deletion)| acked.elapsed() > LATE && tenant_of(deletion.series[0]) == KEPT);
    settled.choose(rng).map(|(_, deletion)| deletion.clone())
}

/// Returns a deletion of a few series, whose time range covers a few consecutive writes.
pub(super) fn next_deletion(executor: &Executor, rng: &mut StdRng) -> Option<Order> {
    let times = &executor.memory.lock().times;
    let first = rng.random_range(0..times.len().max(1));
    let last = first + rng.random_range(0..20);
    // Sometimes the range extends to the samples that are being written.
    let end_ms = times.get(last).copied().unwrap_or(now_ms() - AGE_MS);
    let series = rng.random_range(1..4);
    Some(Order::Delete(Deletion {
        series: (0..SERIES).sample(rng, series),
        start_ms: times.get(first).copied().unwrap_or(end_ms),
        end_ms,
    }))
}

pub(super) fn next_retention(_: &Executor, rng: &mut StdRng) -> Option<Order> {
    let hours: Option<u64> = *[None, Some(1), Some(1), Some(2)].choose(rng)?;
    Some(Order::Retention {
        tenant: Some(KEPT.to_owned()),
        ms: hours.map(|hours| hours * MIN_RETENTION_MS as u64),
    })
}
