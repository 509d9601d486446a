//! Exports samples by remote write. The export proceeds hour by hour, because Prometheus rejects samples that are more
//! than an hour older than its newest sample.
//!
//! Prometheus also rejects a request that it has already received. So before each request, the position is saved
//! together with the request's last series. A resumed run ends its first request at the same series. If that request is
//! rejected as a repeat, the receiver already has all of its samples.

use std::collections::{HashMap, HashSet};
use std::ops::RangeInclusive;

use anyhow::{Context as _, bail};
use quorate_client::{Exemplar, LabelSet, MetricMetadata, SeriesData};
use quorate_series::show_time_ms;
use quorate_terminal::print::counted;
use quorate_terminal::progress::warn;
use serde::{Deserialize, Serialize};

use super::families::{by_name, described};
use super::job::Job;
use super::openmetrics::Exemplars;
use super::pieces::{Piece, Plan};
use super::receiver::Receiver;
use super::remote_write::{Body, runs};
use super::source::hour_around;

/// The progress of an export.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Position {
    /// The piece that is being sent. All earlier pieces have been delivered.
    piece: Option<Piece>,
    /// The position within that piece up to which samples were delivered.
    sent: Option<SavedCursor>,
    /// The position up to which samples may have been delivered, if it is later than `sent`.
    in_doubt: Option<SavedCursor>,
}

/// A position within a piece: the number of a pass, and the labels of a series. A piece is sent in passes over its
/// series, and each pass sends the next `Run` of every series.
type Cursor<'a> = (usize, &'a LabelSet);
type SavedCursor = (usize, Vec<(String, String)>);

fn saved((pass, labels): Cursor<'_>) -> SavedCursor {
    let labels = labels
        .iter()
        .map(|(name, value)| (name.to_owned(), value.to_owned()));
    (pass, labels.collect())
}

/// Whether a cursor is at or before the saved cursor `end`. Returns false if there is no `end`.
fn is_within((pass, labels): Cursor<'_>, end: Option<&SavedCursor>) -> bool {
    end.is_some_and(|(last_pass, last)| (pass, labels) <= (*last_pass, &LabelSet::from_iter(last.clone())))
}

struct Export<'a> {
    job: &'a mut Job<Position>,
    receiver: Receiver,
    /// The exemplars that have not been sent yet.
    exemplars: Exemplars,
    metadata: HashMap<String, MetricMetadata>,
    /// Families whose metadata this run has sent.
    described: HashSet<String>,
}

/// Sends everything from the job's position on.
pub(super) async fn export(job: &mut Job<Position>, receiver: Receiver) -> anyhow::Result<()> {
    let metadata = job.source.client.metadata(job.source.read).await;
    let mut export = Export {
        exemplars: job.source.exemplars(&job.times_ms()).await?,
        metadata: by_name(metadata.context("can't read the metadata")?),
        described: HashSet::new(),
        job,
        receiver,
    };
    let sent = export.all().await;
    let job = &*export.job;
    match &job.state.position {
        _ if sent.is_ok() => {}
        Position { in_doubt: None, .. } if job.state.samples == 0 => job.forget(),
        // Save the state again, because the state in memory is more precise than the state that was saved before the
        // last request.
        _ => job.save()?,
    }
    sent
}

impl Export<'_> {
    async fn all(&mut self) -> anyhow::Result<()> {
        let (mut next_ms, end_ms) = self.job.times_ms().into_inner();
        let mut plan = Plan::default();
        if let Some(piece) = self.job.state.position.piece.clone() {
            self.job.note_resumed(&show_time_ms(piece.start_ms));
            let found = self.job.source.again(&piece).await?;
            self.piece(&piece, &found).await?;
            let hour_ms = self.hour_of(&piece);
            let mut metrics = self.job.source.metrics(hour_ms.clone(), "").await?;
            metrics.retain(|metric| Some(metric) > piece.metrics.last());
            plan.begin(metrics, &hour_ms);
            plan.resume_after(&piece);
            next_ms = hour_ms.end() + 1;
        }
        loop {
            while let Some((piece, found)) = self.job.source.next(&mut plan).await? {
                if !found.is_empty() {
                    self.job.state.position = Position {
                        piece: Some(piece.clone()),
                        ..Position::default()
                    };
                    self.piece(&piece, &found).await?;
                }
            }
            let Some((hour_ms, metrics)) = self.job.source.first_hour(next_ms..=end_ms).await? else {
                return self.last_exemplars().await;
            };
            plan.begin(metrics, &hour_ms);
            next_ms = hour_ms.end() + 1;
        }
    }

    /// Returns the whole hour that contains a piece, limited to the time range of the export.
    fn hour_of(&self, piece: &Piece) -> RangeInclusive<i64> {
        let (start_ms, end_ms) = self.job.times_ms().into_inner();
        let (first_ms, last_ms) = hour_around(piece.start_ms).into_inner();
        first_ms.max(start_ms)..=last_ms.min(end_ms)
    }

    /// Sends the rest of a piece in passes. Each pass has the next run of every series. No request spans two passes.
    async fn piece(&mut self, piece: &Piece, found: &[SeriesData]) -> anyhow::Result<()> {
        self.describe(&piece.metrics).await?;
        let sent = self.job.state.position.sent.clone();
        let mut left: Vec<_> = found
            .iter()
            .map(|series| (&series.labels, runs(series).peekable()))
            .collect();
        let mut pass = 0;
        while !left.is_empty() {
            let mut body = Body::default();
            let mut last = None;
            for (labels, runs) in &mut left {
                let Some(run) = runs.next() else { continue };
                let exemplars = due(&mut self.exemplars, labels, run.last_ms());
                if is_within((pass, labels), sent.as_ref()) {
                    continue;
                }
                let in_doubt = self.job.state.position.in_doubt.as_ref();
                let ends_doubt = in_doubt.is_some() && !is_within((pass, labels), in_doubt);
                if let Some(last) = last.filter(|_| ends_doubt && body.samples > 0) {
                    self.send(piece, std::mem::take(&mut body), (pass, last)).await?;
                }
                if ends_doubt {
                    self.job.state.position.in_doubt = None;
                }
                self.job.note_series(labels);
                body.push(labels, Some(&run), &exemplars);
                last = Some(*labels);
                if body.is_full() {
                    self.send(piece, std::mem::take(&mut body), (pass, labels))
                        .await?;
                }
            }
            if let Some(labels) = last.filter(|_| body.samples > 0) {
                self.send(piece, body, (pass, labels)).await?;
            }
            left.retain_mut(|(_, runs)| runs.peek().is_some());
            pass += 1;
        }
        Ok(())
    }

    async fn send(&mut self, piece: &Piece, body: Body, last: Cursor<'_>) -> anyhow::Result<()> {
        let earlier = self.job.state.position.in_doubt.clone();
        let mut in_doubt = earlier.is_some();
        self.job
            .state
            .position
            .in_doubt
            .get_or_insert_with(|| saved(last));
        self.job.save()?;
        let accepted = self.receiver.send(&body.bytes, &mut in_doubt).await;
        if accepted.is_ok() || !in_doubt {
            self.job.state.position.in_doubt = earlier;
        }
        let at = show_time_ms(piece.start_ms);
        if !accepted.with_context(|| format!("can't send the samples from {at} on"))? {
            self.check_arrival(&body)
                .await
                .with_context(|| format!("can't send the samples from {at} on"))?;
            warn(format_args!(
                "a request with {} from {at} on was sent again and refused as out of order, as Prometheus \
                 does if the first try has arrived",
                counted(body.samples, "sample")
            ));
        }
        self.job.state.position.sent = Some(saved(last));
        self.job.state.samples += body.samples;
        let (start_ms, end_ms) = self.job.times_ms().into_inner();
        self.job.show(
            (piece.start_ms - start_ms) as f64 / (end_ms - start_ms + 1) as f64,
            &at,
        );
        Ok(())
    }

    /// Checks that a request that was rejected as out of order really was a repeat. To do so, it sends parts of the
    /// request again, and fails if the receiver accepts any of them.
    async fn check_arrival(&mut self, body: &Body) -> anyhow::Result<()> {
        for probe in body.probes() {
            if self.receiver.send(probe, &mut true).await? {
                self.job.state.position.in_doubt = None;
                bail!(
                    "the receiver refuses them as out of order, because it has newer samples of some of their series; \
                     a Prometheus needs an out_of_order_time_window as long as the history"
                );
            }
        }
        Ok(())
    }

    /// Sends the metadata of these metrics, except for metadata that this run has already sent.
    async fn describe(&mut self, metrics: &[String]) -> anyhow::Result<()> {
        let mut body = Body::default();
        for meta in metrics
            .iter()
            .filter_map(|metric| described(metric, &self.metadata))
        {
            if self.described.insert(meta.metric_family_name.clone()) {
                body.push_metadata(meta);
            }
        }
        self.send_extras(body).await.context("can't send metadata")
    }

    /// Sends the remaining exemplars, which have no later sample to be sent with.
    async fn last_exemplars(&mut self) -> anyhow::Result<()> {
        let mut body = Body::default();
        for (labels, exemplars) in std::mem::take(&mut self.exemplars) {
            let exemplars = Vec::from(exemplars);
            if !exemplars.is_empty() {
                body.push(&labels, None, &exemplars);
            }
            if body.is_full() {
                self.send_extras(std::mem::take(&mut body))
                    .await
                    .context("can't send exemplars")?;
            }
        }
        self.send_extras(body).await.context("can't send exemplars")
    }

    async fn send_extras(&mut self, body: Body) -> anyhow::Result<()> {
        if !body.bytes.is_empty() {
            self.receiver.send(&body.bytes, &mut false).await?;
        }
        Ok(())
    }
}

/// Removes and returns a series' exemplars up to a time. They are sent together with the series' samples, because
/// Prometheus drops exemplars of series that are not in its head block.
fn due(exemplars: &mut Exemplars, labels: &LabelSet, until_ms: i64) -> Vec<Exemplar> {
    let Some(waiting) = exemplars.get_mut(labels) else {
        return Vec::new();
    };
    let count = waiting.partition_point(|exemplar| exemplar.timestamp <= until_ms);
    waiting.drain(..count).collect()
}
