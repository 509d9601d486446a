//! A workload that attempts to overwrite samples. Several batches have different values for the same series and
//! timestamp. They are sent through different nodes, either at the same time or long after each other. The value that
//! comes first in the shard's log is stored, and the other values are rejected.
//!
//! In this workload, a batch counts as acknowledged only if all of its values are stored.

use std::time::Duration;

use anyhow::Result;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::now_ms;
use super::pace::Pace;
use super::send::{Target, send};
use crate::cluster::Node;
use crate::history::Recorder;
use crate::values::Batch;

/// The number of series of a writer. A batch's values may be stored in some of them and rejected in others.
pub(super) const SERIES: u32 = 4;
/// The time between two rounds.
const INTERVAL: Duration = Duration::from_millis(400);

pub(super) fn start(
    tasks: &mut JoinSet<()>,
    nodes: &[Node],
    writer: u32,
    seed: u64,
    recorder: &Recorder,
    stopped: &watch::Receiver<bool>,
) -> Result<()> {
    let mut targets = Vec::new();
    for node in nodes {
        targets.extend(Target::of_node(node)?);
    }
    let recorder = recorder.clone();
    let stopped = stopped.clone();
    tasks.spawn(async move {
        let mut rounds = Rounds::new(writer, seed);
        let mut pace = Pace::new(INTERVAL, stopped);
        while let Some(permit) = pace.next().await {
            let mut permit = Some(permit);
            let first = rounds.rng.random_range(0..targets.len().max(1));
            let targets = targets.iter().cycle().skip(first);
            for (batch, target) in rounds.next(now_ms()).into_iter().zip(targets) {
                let Some(own) = (match permit.take() {
                    Some(permit) => Some(permit),
                    None => pace.another().await,
                }) else {
                    break;
                };
                send(batch, target, &recorder, own).await;
            }
        }
        pace.drain().await;
    });
    Ok(())
}

/// Generates the rounds of batches that compete for a timestamp.
#[derive(Debug)]
struct Rounds {
    next: Batch,
    /// Timestamps of earlier rounds.
    times: Vec<i64>,
    rng: StdRng,
}

impl Rounds {
    fn new(writer: u32, seed: u64) -> Rounds {
        Rounds {
            next: Batch {
                writer,
                number: 0,
                series: SERIES,
                timestamp_ms: 0,
            },
            times: Vec::new(),
            rng: StdRng::seed_from_u64(seed),
        }
    }

    /// Returns the competing batches of the next round. These are either two or three batches with a new timestamp, or
    /// one batch with the timestamp of an earlier round, whose samples may have been flushed to a file by now.
    fn next(&mut self, now_ms: i64) -> Vec<Batch> {
        let is_old = !self.times.is_empty() && self.rng.random_ratio(1, 3);
        let (timestamp_ms, contenders) = if is_old {
            let at = self.rng.random_range(0..self.times.len());
            (self.times.get(at).copied().unwrap_or(now_ms), 1)
        } else {
            let newest_ms = self.times.last().copied().unwrap_or(0);
            let timestamp_ms = now_ms.max(newest_ms + 1);
            self.times.push(timestamp_ms);
            (timestamp_ms, self.rng.random_range(2..=3))
        };
        let batch = |_| {
            let batch = Batch {
                timestamp_ms,
                ..self.next
            };
            self.next.number += 1;
            batch
        };
        (0..contenders).map(batch).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::values::Kind;

    #[test]
    fn contenders_have_one_time_and_different_values() {
        let mut rounds = Rounds::new(Kind::Overwrite.writer(0), 3);
        let mut old = 0;
        let mut bits = std::collections::HashSet::new();
        for at in 0..300 {
            let contenders = rounds.next(1_000 + at);
            let time = contenders[0].timestamp_ms;
            assert!(contenders.iter().all(|batch| batch.timestamp_ms == time));
            old += usize::from(contenders.len() == 1);
            for batch in contenders {
                bits.extend(batch.entries().map(|entry| entry.bits));
            }
        }
        assert!((50..150).contains(&old));
        // Each batch has its own values, so there must be many distinct ones.
        assert!(bits.len() > 1_500);
    }
}
