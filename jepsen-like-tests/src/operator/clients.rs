//! The clients that a scenario has beside the usual workload.

use std::time::Duration;

use anyhow::Result;
use quorate_client::ReadLevel;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::checker::Reading;
use crate::cluster::Node;
use crate::history::{Action, Recorder, Stage};
use crate::values::{Batch, Entry, Kind, SeriesId};
use crate::workload::{conclude, series_of};

/// How long one read or write may take.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The initial pause between two readings of one node. It doubles after every eighth reading, up to 64 times its
/// length. That limits the number of readings, each of which is checked against every sample.
const PAUSE: Duration = Duration::from_millis(400);

/// Readers that repeatedly read a few series from every node. They catch a node that gives a wrong response even if the
/// node stops soon afterwards.
pub(super) struct Readers {
    stop: watch::Sender<bool>,
    tasks: JoinSet<Vec<Reading>>,
}

impl Readers {
    /// Starts the readers on the caller's runtime.
    pub(super) fn start(nodes: &[Node], recorder: &Recorder) -> Readers {
        let (stop, stopped) = watch::channel(false);
        let mut tasks = JoinSet::new();
        for node in nodes {
            let node = node.clone();
            let recorder = recorder.clone();
            let mut stopped = stopped.clone();
            tasks.spawn(async move {
                let mut readings = Vec::new();
                let reading = async {
                    loop {
                        readings.extend(read(&node, Some(Kind::Whole), &recorder).await.ok());
                        tokio::time::sleep(PAUSE * (1 << (readings.len() / 8).min(6))).await;
                    }
                };
                tokio::select! {
                    _ = stopped.changed() => {}
                    _ = reading => {}
                }
                readings
            });
        }
        Readers { stop, tasks }
    }

    /// Stops the readers, and returns all their successful readings.
    pub(super) async fn stop(self) -> Vec<Reading> {
        self.stop.send_replace(true);
        self.tasks.join_all().await.concat()
    }
}

/// One linearizable read at one node.
pub(super) async fn read(node: &Node, only: Option<Kind>, recorder: &Recorder) -> Result<Reading> {
    let selector = match only {
        Some(kind) => format!("{{job=\"{}\"}}", kind.job()),
        None => "{__name__!=\"\"}".to_owned(),
    };
    let client = node.client().max_attempts(1).timeout(TIMEOUT).connect()?;
    let mut reading = Reading {
        node: node.id,
        began_us: recorder.now_us(),
        only,
        ..Reading::default()
    };
    let mut stream = client
        .read_stream(&selector, 0, i64::MAX / 2, ReadLevel::Linearizable)
        .await?;
    while let Some(piece) = stream.next().await? {
        let Some(series) = SeriesId::from_labels(piece.labels.iter()) else {
            reading.strangers.push(piece.labels.to_string());
            continue;
        };
        reading.entries.extend(piece.samples().map(|sample| Entry {
            series,
            timestamp_ms: sample.timestamp_ms,
            bits: sample.value.to_bits(),
        }));
    }
    reading.ended_us = recorder.now_us();
    reading.entries.sort_unstable();
    Ok(reading)
}

/// Sends a batch without retries, and records the outcome. Returns whether the batch was acknowledged.
pub(super) async fn write(client: &quorate_client::Client, batch: Batch, recorder: &Recorder) -> bool {
    let sent = Action::Write {
        batch,
        receipts: Vec::new(),
        counts: None,
        error: None,
    };
    recorder.record(Stage::Invoke, sent);
    let result = client.with_timeout(TIMEOUT).write(series_of(batch)).await;
    let is_acked = result.as_ref().is_ok_and(|result| result.rejections.is_empty());
    conclude(batch, result, recorder);
    is_acked
}
