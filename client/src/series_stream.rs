//! Responses that arrive as a stream of series.

use crate::call::Attempt;
use crate::error::ClientError;
use crate::report::ReadReport;
use crate::series::SeriesData;
use futures_util::stream::{BoxStream, StreamExt as _};
use quorate_proto::v1;
use std::collections::VecDeque;
use tokio::time::Instant;
use tonic::{Status, Streaming};

/// A whole response made of series.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct SeriesAnswer {
    /// The series, ordered by their labels.
    pub series: Vec<SeriesData>,
    /// Warnings that the result may be wrong.
    pub warnings: Vec<String>,
    /// Informational annotations about the query.
    pub infos: Vec<String>,
    /// The replicas that were read.
    pub report: ReadReport,
}

/// A stream of series, which are returned as they arrive. The stream has the deadline of the call that opened it.
pub struct SeriesStream {
    messages: BoxStream<'static, Result<Piece, Status>>,
    ready: VecDeque<SeriesData>,
    attempt: Attempt,
    deadline: Instant,
    warnings: Vec<String>,
    infos: Vec<String>,
    report: Option<ReadReport>,
    ended: bool,
}

/// One message of the response to a range query or to a read of raw samples.
pub(crate) struct Piece {
    series: Vec<v1::MatrixSeries>,
    warnings: Vec<String>,
    infos: Vec<String>,
    report: Option<v1::ReadReport>,
}

impl From<v1::RangeResponse> for Piece {
    fn from(response: v1::RangeResponse) -> Self {
        let v1::RangeResponse {
            series,
            warnings,
            infos,
            report,
        } = response;
        Self {
            series,
            warnings,
            infos,
            report,
        }
    }
}

impl From<v1::ReadResponse> for Piece {
    fn from(response: v1::ReadResponse) -> Self {
        let v1::ReadResponse { series, report } = response;
        Self {
            series,
            warnings: Vec::new(),
            infos: Vec::new(),
            report,
        }
    }
}

impl SeriesStream {
    /// Opens the stream and waits for the first message, so that the call can still be retried if an error arrives
    /// instead.
    pub(crate) async fn open<M: Into<Piece> + Send + 'static>(
        messages: Streaming<M>,
        attempt: Attempt,
    ) -> Result<Self, ClientError> {
        let mut stream = Self {
            messages: messages.map(|message| message.map(Into::into)).boxed(),
            ready: VecDeque::new(),
            deadline: Instant::now() + attempt.timeout,
            attempt,
            warnings: Vec::new(),
            infos: Vec::new(),
            report: None,
            ended: false,
        };
        stream.receive().await?;
        Ok(stream)
    }

    /// Returns the next series, or the next piece of a long series. Returns `None` at the end of a complete response.
    pub async fn next(&mut self) -> Result<Option<SeriesData>, ClientError> {
        while self.ready.is_empty() && !self.ended {
            self.receive().await?;
        }
        Ok(self.ready.pop_front())
    }

    /// Returns the replicas that were read, or `None` until the last message of the stream has arrived.
    pub fn report(&self) -> Option<&ReadReport> {
        self.report.as_ref()
    }

    /// The warnings that have arrived so far.
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// Infos about the query that have arrived so far.
    pub fn infos(&self) -> &[String] {
        &self.infos
    }

    /// Reads the rest of the stream, and joins the pieces of each series.
    pub(crate) async fn collect(mut self) -> Result<SeriesAnswer, ClientError> {
        let mut series: Vec<SeriesData> = Vec::new();
        while let Some(piece) = self.next().await? {
            match series.last_mut() {
                Some(last) if last.labels == piece.labels => {
                    last.timestamps_ms.extend(piece.timestamps_ms);
                    last.values.extend(piece.values);
                    last.histograms.extend(piece.histograms);
                }
                _ => series.push(piece),
            }
        }
        let report = self.report.unwrap_or_default();
        Ok(SeriesAnswer {
            series,
            warnings: self.warnings,
            infos: self.infos,
            report,
        })
    }

    async fn receive(&mut self) -> Result<(), ClientError> {
        let endpoint = &self.attempt.endpoint;
        let Ok(message) = tokio::time::timeout_at(self.deadline, self.messages.next()).await else {
            let message = format!("no complete answer within {:?}", self.attempt.timeout);
            return Err(ClientError::Transport {
                endpoint: endpoint.clone(),
                message,
            });
        };
        let Some(piece) = message
            .transpose()
            .map_err(|status| self.attempt.error(&status))?
        else {
            self.ended = true;
            // The last message carries the report. A missing report is an error, because the response may have been cut
            // short.
            if self.report.is_none() {
                let message = "the answer ended without its report".to_owned();
                return Err(ClientError::Protocol {
                    endpoint: endpoint.clone(),
                    message,
                });
            }
            return Ok(());
        };
        for series in piece.series {
            let data = SeriesData::from_proto(series).ok_or_else(|| ClientError::Protocol {
                endpoint: endpoint.clone(),
                message: "columns of unequal length".to_owned(),
            })?;
            self.ready.push_back(data);
        }
        self.warnings.extend(piece.warnings);
        self.infos.extend(piece.infos);
        if piece.report.is_some() {
            self.report = Some(piece.report.into());
        }
        Ok(())
    }
}
