//! Retry storms: the same batch is sent to every node at once by both protocols, and is sent again while the first
//! requests are in flight.

use std::time::Duration;

use anyhow::Result;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::now_ms;
use super::pace::{Batches, Pace};
use super::send::{Target, send};
use crate::cluster::Node;
use crate::history::Recorder;

/// The number of series of a writer.
pub(super) const SERIES: u32 = 16;
/// The time between two batches.
const INTERVAL: Duration = Duration::from_millis(500);

pub(super) fn start(
    tasks: &mut JoinSet<()>,
    nodes: &[Node],
    writer: u32,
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
        let mut batches = Batches::new(writer, SERIES, 0);
        let mut pace = Pace::new(INTERVAL, stopped);
        while let Some(permit) = pace.next().await {
            let batch = batches.next(now_ms());
            let mut permit = Some(permit);
            for target in &targets {
                // If there are more targets than permits, the last requests wait for a permit, and still overlap
                // earlier ones.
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
