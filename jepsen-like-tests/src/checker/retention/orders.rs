//! The requests of the tenants of the retention workload, and the time range in which each request can have taken
//! effect.

use std::collections::{BTreeMap, HashMap};

use crate::history::{Action, Operation, Phase, Stage};
use crate::retention::{Deletion, LATE, Order, PROMPT, Sample};

/// The times at which a request was sent, was acknowledged, and could no longer take effect.
#[derive(Debug, Clone, Copy)]
pub(super) struct Time {
    pub(super) began_us: u64,
    /// When the request was acknowledged as a whole.
    acked_us: Option<u64>,
    /// The latest time at which the request can have taken effect. `None` if it had no successful response, so that it
    /// may take effect at any time.
    settled_us: Option<u64>,
}

impl Time {
    /// Whether the request could no longer take effect at `time_us`.
    pub(super) fn is_settled_by(self, time_us: u64) -> bool {
        self.settled_us.is_some_and(|settled_us| settled_us < time_us)
    }

    /// Whether the whole request had been acknowledged before `time_us`.
    pub(super) fn is_acked_by(self, time_us: u64) -> bool {
        self.acked_us.is_some_and(|acked_us| acked_us < time_us)
    }
}

/// All requests of the tenants of the retention workload.
#[derive(Debug, Default)]
pub(super) struct Orders<'a> {
    /// Each sample, with the times of every request that carried it.
    pub(super) written: BTreeMap<Sample, Vec<Time>>,
    /// Deletions and expiries, by series.
    deletions: HashMap<u32, Vec<(&'a Deletion, Time)>>,
    /// The highest limit of series, if one was set.
    pub(super) max_series: Option<u64>,
    /// The series limit that the tenant tried to fill with new series at the end of the run, if it did.
    pub(super) refilled: Option<u64>,
}

impl<'a> Orders<'a> {
    pub(super) fn of(history: &'a [Operation]) -> Orders<'a> {
        let mut orders = Orders::default();
        for (order, time) in timed(history) {
            match order {
                Order::Write(page) => {
                    for sample in page.samples() {
                        orders.written.entry(sample).or_default().push(time);
                    }
                }
                Order::Delete(deletion) | Order::Expire(deletion) => {
                    for series in &deletion.series {
                        orders
                            .deletions
                            .entry(*series)
                            .or_default()
                            .push((deletion, time));
                    }
                }
                Order::MaxSeries(max) => orders.max_series = orders.max_series.max(Some(*max)),
                Order::Refill(max) => orders.refilled = Some(*max),
                Order::Retention { .. } | Order::LocalRetention { .. } | Order::Clean | Order::Read(_) => {}
            }
        }
        orders
    }

    /// The deletions that cover a sample.
    pub(super) fn taking(&self, sample: Sample) -> impl Iterator<Item = Time> {
        let of_series = self.deletions.get(&sample.series).into_iter().flatten();
        let taking =
            of_series.filter(move |(deletion, _)| deletion.takes(sample.series, sample.timestamp_ms));
        taking.map(|(_, time)| *time)
    }

    /// Whether a deletion had certainly removed the sample before `by_us`. `written` is the time of the write that
    /// stored the sample.
    pub(super) fn is_deleted(&self, sample: Sample, written: Time, by_us: u64) -> bool {
        self.taking(sample)
            .any(|deleted| deleted.is_acked_by(by_us) && written.is_settled_by(deleted.began_us))
    }

    /// Whether a deletion may have removed the sample between `from_us` and `to_us`.
    pub(super) fn may_be_deleted(&self, sample: Sample, from_us: u64, to_us: u64) -> bool {
        self.taking(sample)
            .any(|deleted| deleted.began_us <= to_us && !deleted.is_settled_by(from_us))
    }
}

/// Returns every request with its times. If a request was answered promptly while no fault was in effect, no attempt of
/// it can take effect later.
fn timed(history: &[Operation]) -> impl Iterator<Item = (&Order, Time)> {
    let mut orders: BTreeMap<u64, (&Order, Time)> = BTreeMap::new();
    let mut faults = 0_u64;
    let mut last_fault_us = None;
    for operation in history {
        let now_us = operation.time_us;
        match &operation.action {
            Action::Fault { phase, .. } => {
                faults = match phase {
                    Phase::Begin => faults + 1,
                    Phase::End => faults.saturating_sub(1),
                };
                last_fault_us = Some(now_us);
            }
            Action::Keep {
                id, order, refused, ..
            } => {
                let time = Time {
                    began_us: now_us,
                    acked_us: None,
                    settled_us: None,
                };
                let (_, time) = orders.entry(*id).or_insert((order, time));
                if operation.stage == Stage::Ok {
                    let is_prompt = u128::from(now_us - time.began_us) <= PROMPT.as_micros();
                    let is_calm = is_prompt && faults == 0 && last_fault_us < Some(time.began_us);
                    let late_us = if is_calm { 0 } else { LATE.as_micros() as u64 };
                    time.settled_us = Some(now_us + late_us);
                    time.acked_us = (*refused == 0).then_some(now_us);
                }
            }
            _ => {}
        }
    }
    orders.into_values()
}
