//! The workload of a tenant that is kept at its series limit. New pods land on different shards, so quota has to move
//! between shards.

use std::ops::Range;

use rand::RngExt as _;
use rand::rngs::StdRng;

use super::executor::Executor;
use crate::retention::{Deletion, Extent, INACTIVE_MS, Order, series_of_pod};
use crate::workload::now_ms;

pub(super) const FIRST_LIMIT: u64 = 200;
const LATER_LIMITS: Range<u64> = 100..800;
/// The number of series of a pod.
pub(super) const POD_SERIES: u32 = 20;

/// Returns one of three writes: samples with the current time for a new pod, old samples for a new pod, or samples with
/// the current time for a pod that has only old samples. Old samples use no quota.
pub(super) fn next_page(executor: &Executor, rng: &mut StdRng) -> Option<Order> {
    let inactive = &mut executor.memory.lock().inactive;
    let (pod, age_ms) = match rng.random_range(0..4) {
        0 => {
            let pod = executor.new_pod();
            inactive.push(pod);
            (pod, INACTIVE_MS)
        }
        // Some of these pods still have their series in memory. The series of the others have become ended series on
        // disk.
        1 if inactive.len() > 1 => (inactive.remove(rng.random_range(0..inactive.len() - 1)), 0),
        _ => (executor.new_pod(), 0),
    };
    let series = series_of_pod(pod, POD_SERIES);
    Some(Order::Write(executor.page(series, now_ms() - age_ms)))
}

/// Returns a deletion of all series of an active pod, which frees their quota.
pub(super) fn next_deletion(executor: &Executor, rng: &mut StdRng) -> Option<Order> {
    let active = &mut executor.memory.lock().active;
    let at = (!active.is_empty()).then(|| rng.random_range(0..active.len()))?;
    let series = series_of_pod(active.swap_remove(at), POD_SERIES);
    Some(Order::Delete(Deletion::whole(series)))
}

pub(super) fn next_read(_: &Executor, _: &mut StdRng) -> Option<Order> {
    Some(Order::Read(Extent::Active))
}

pub(super) fn next_limit(_: &Executor, rng: &mut StdRng) -> Option<Order> {
    Some(Order::MaxSeries(rng.random_range(LATER_LIMITS)))
}
