//! Streams series to a client in parts.

use std::time::Instant;

use quorate_api::{ApiError, RawPart, RawSeries, ReadReport, SAMPLES_PER_PART};
use quorate_query::value::Abort;
use tokio::runtime::Handle;
use tokio::sync::mpsc;

use crate::activity::aborted;

/// Collects series, and sends them when there are enough for a part. Blocks while the channel to the client is full.
pub(super) struct PartSender {
    out: mpsc::Sender<Result<RawPart, ApiError>>,
    runtime: Handle,
    deadline: Instant,
    series: Vec<RawSeries>,
    samples: usize,
}

impl PartSender {
    /// Creates a sender. If a part is still waiting for the client at `deadline`, the stream is cut off, so that a
    /// query can't hold its permit for ever. The sender uses `runtime` to block on futures.
    pub(super) fn new(
        out: mpsc::Sender<Result<RawPart, ApiError>>,
        runtime: Handle,
        deadline: Instant,
    ) -> PartSender {
        PartSender {
            out,
            runtime,
            deadline,
            series: Vec::new(),
            samples: 0,
        }
    }

    pub(super) fn push(&mut self, series: RawSeries) -> Result<(), ApiError> {
        self.samples += series.samples.timestamps.len();
        self.series.push(series);
        if self.samples < SAMPLES_PER_PART {
            return Ok(());
        }
        self.samples = 0;
        let part = RawPart {
            series: std::mem::take(&mut self.series),
            report: None,
        };
        let sent = tokio::time::timeout_at(self.deadline.into(), self.out.send(Ok(part)));
        match self.runtime.block_on(sent) {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) => Err(aborted(Abort::Canceled, "reading samples")),
            Err(_) => Err(aborted(Abort::Timeout, "reading samples")),
        }
    }

    /// Returns the last part, with the remaining series and the report.
    pub(super) fn last(self, report: ReadReport) -> RawPart {
        RawPart {
            series: self.series,
            report: Some(report),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use quorate_api::ReadLevel;
    use quorate_proto::ErrorCode;
    use quorate_series::{Labels, SampleColumns};

    use super::*;

    fn series(samples: usize) -> RawSeries {
        let mut columns = SampleColumns::new();
        (0..samples).for_each(|at| columns.push(at as i64, 1.0));
        RawSeries {
            labels: Labels::from_pairs([("a", "b")]).unwrap(),
            samples: columns,
        }
    }

    /// Pushes series with the given numbers of samples from a blocking thread. The channel to the receiver has room for
    /// one part.
    async fn push(
        parts: Option<mpsc::Receiver<Result<RawPart, ApiError>>>,
        out: mpsc::Sender<Result<RawPart, ApiError>>,
        within: Duration,
        samples: &'static [usize],
    ) -> Result<RawPart, ApiError> {
        let mut sending = PartSender::new(out, Handle::current(), Instant::now() + within);
        let pushed = tokio::task::spawn_blocking(move || {
            samples
                .iter()
                .try_for_each(|samples| sending.push(series(*samples)))?;
            Ok(sending.last(ReadReport {
                level: ReadLevel::Local,
                shards: vec![],
            }))
        });
        let pushed = pushed.await.unwrap();
        drop(parts);
        pushed
    }

    #[tokio::test]
    async fn a_part_is_sent_when_it_has_its_samples() {
        let (out, mut parts) = mpsc::channel(1);
        let last = push(None, out, Duration::from_secs(60), &[1, SAMPLES_PER_PART - 1, 2])
            .await
            .unwrap();
        let first = parts.recv().await.unwrap().unwrap();
        assert_eq!((first.series.len(), first.report), (2, None));
        assert_eq!((last.series.len(), last.report.is_some()), (1, true));
        assert!(parts.recv().await.is_none());
    }

    #[tokio::test]
    async fn who_takes_nothing_or_has_gone_gets_no_more() {
        let (out, parts) = mpsc::channel(1);
        let full = &[SAMPLES_PER_PART, SAMPLES_PER_PART];
        let error = push(Some(parts), out, Duration::from_millis(50), full)
            .await
            .unwrap_err();
        assert_eq!(error.code, ErrorCode::Timeout);
        let (out, parts) = mpsc::channel(1);
        drop(parts);
        let error = push(None, out, Duration::from_secs(60), full).await.unwrap_err();
        assert_eq!(error.code, ErrorCode::Canceled);
    }
}
