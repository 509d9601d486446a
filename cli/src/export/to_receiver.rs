//! An export by remote write: hour by hour, since a Prometheus takes nothing that is further behind its newest sample.
//!
//! Prometheus refuses a request that it gets twice. So the position is saved before each request, and a later run
//! makes the same request of it: the only one of which it is unknown whether it arrived.

use std::collections::{HashMap, HashSet};
use std::ops::RangeInclusive;

use anyhow::Context as _;
use quorate_client::{Exemplar, LabelSet, MetricMetadata, SeriesData};
use quorate_series::show_time_ms;
use serde::{Deserialize, Serialize};

use super::families::{by_name, described};
use super::job::Job;
use super::openmetrics::Exemplars;
use super::pieces::{Piece, Plan};
use super::receiver::Receiver;
use super::remote_write::{Body, runs};
use super::source::hour_around;
use crate::import::progress::warn;
use crate::table::counted;

/// How far an export is.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Position {
    /// The piece that is being sent. All before it have arrived.
    piece: Option<Piece>,
    /// The last round and series of it that have arrived.
    sent: Option<(usize, Vec<(String, String)>)>,
    /// Whether the next request may have arrived too.
    in_doubt: bool,
}

struct Export<'a> {
    job: &'a mut Job<Position>,
    receiver: Receiver,
    /// What is not sent yet.
    exemplars: Exemplars,
    metadata: HashMap<String, MetricMetadata>,
    /// Families whose metadata this run has sent.
    described: HashSet<String>,
}

/// Sends everything, from where the job is.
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
        Position { in_doubt: false, .. } if job.state.samples == 0 => job.forget(),
        // What is in memory is more exact than what was saved before the last request.
        _ => job.save()?,
    }
    sent
}

impl Export<'_> {
    async fn all(&mut self) -> anyhow::Result<()> {
        let (mut next_ms, end_ms) = self.job.times_ms().into_inner();
        let mut plan = Plan::default();
        if let Some(piece) = self.job.state.position.piece.clone() {
            self.job.say_resumed(&show_time_ms(piece.start_ms));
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

    /// The whole hour of a piece, as far as it is exported.
    fn hour_of(&self, piece: &Piece) -> RangeInclusive<i64> {
        let (start_ms, end_ms) = self.job.times_ms().into_inner();
        let (first_ms, last_ms) = hour_around(piece.start_ms).into_inner();
        first_ms.max(start_ms)..=last_ms.min(end_ms)
    }

    /// Sends what is left of a piece, in rounds: each has the next run of every series, and requests of its own.
    async fn piece(&mut self, piece: &Piece, found: &[SeriesData]) -> anyhow::Result<()> {
        self.describe(&piece.metrics).await?;
        let sent = self.job.state.position.sent.clone();
        let sent = sent.map(|(round, labels)| (round, LabelSet::from_iter(labels)));
        let mut left: Vec<_> = found
            .iter()
            .map(|series| (&series.labels, runs(series).peekable()))
            .collect();
        let mut round = 0;
        while !left.is_empty() {
            let (mut body, mut last) = (Body::default(), None);
            for (labels, runs) in &mut left {
                let Some(run) = runs.next() else { continue };
                let exemplars = due(&mut self.exemplars, labels, run.last_ms());
                if sent
                    .as_ref()
                    .is_some_and(|sent| (round, *labels) <= (sent.0, &sent.1))
                {
                    continue;
                }
                self.job.note_series(labels);
                body.push(labels, Some(&run), &exemplars);
                last = Some(*labels);
                if body.is_full() {
                    self.send(piece, std::mem::take(&mut body), (round, labels))
                        .await?;
                }
            }
            if let Some(labels) = last.filter(|_| body.samples > 0) {
                self.send(piece, body, (round, labels)).await?;
            }
            left.retain_mut(|(_, runs)| runs.peek().is_some());
            round += 1;
        }
        Ok(())
    }

    async fn send(
        &mut self,
        piece: &Piece,
        body: Body,
        (round, last): (usize, &LabelSet),
    ) -> anyhow::Result<()> {
        let mut in_doubt = std::mem::replace(&mut self.job.state.position.in_doubt, true);
        self.job.save()?;
        let taken = self.receiver.send(&body.bytes, &mut in_doubt).await;
        self.job.state.position.in_doubt = in_doubt && taken.is_err();
        let at = show_time_ms(piece.start_ms);
        if !taken.with_context(|| format!("can't send the samples from {at} on"))? {
            warn(format_args!(
                "a request with {} from {at} on was sent again and refused as out of order, as Prometheus \
                 does if the first try has arrived",
                counted(body.samples, "sample")
            ));
        }
        let labels = last
            .iter()
            .map(|(name, value)| (name.to_owned(), value.to_owned()));
        self.job.state.position.sent = Some((round, labels.collect()));
        self.job.state.samples += body.samples;
        let (start_ms, end_ms) = self.job.times_ms().into_inner();
        self.job.show(
            (piece.start_ms - start_ms) as f64 / (end_ms - start_ms + 1) as f64,
            &at,
        );
        Ok(())
    }

    /// Sends the metadata of the metrics that are new to this run.
    async fn describe(&mut self, metrics: &[String]) -> anyhow::Result<()> {
        let mut body = Body::default();
        for about in metrics
            .iter()
            .filter_map(|metric| described(metric, &self.metadata))
        {
            if self.described.insert(about.metric_family_name.clone()) {
                body.push_metadata(about);
            }
        }
        self.send_extras(body).await.context("can't send metadata")
    }

    /// Sends the exemplars that no sample follows.
    async fn last_exemplars(&mut self) -> anyhow::Result<()> {
        let mut body = Body::default();
        for (labels, exemplars) in std::mem::take(&mut self.exemplars) {
            let exemplars = Vec::from(exemplars);
            if !exemplars.is_empty() {
                body.push(&labels, None, &exemplars);
            }
            if body.is_large() {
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

/// Takes the exemplars of a series up to a time. They go with its samples: Prometheus drops those of a series that it
/// doesn't have in memory.
fn due(exemplars: &mut Exemplars, labels: &LabelSet, until_ms: i64) -> Vec<Exemplar> {
    let Some(waiting) = exemplars.get_mut(labels) else {
        return Vec::new();
    };
    let count = waiting.partition_point(|exemplar| exemplar.timestamp <= until_ms);
    waiting.drain(..count).collect()
}
