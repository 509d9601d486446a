//! Queries and their typed results.

use crate::call::{Attempt, AttemptLimit, Client};
use crate::error::ClientError;
use crate::report::ReadReport;
use crate::series::{LabelSet, Sample, SeriesData};
use crate::series_stream::{SeriesAnswer, SeriesStream};
use quorate_proto::v1;
use std::sync::Arc;
use std::time::Duration;

/// How fresh a response has to be.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ReadLevel {
    /// The server's default, linearizable unless configured otherwise.
    #[default]
    ServerDefault,
    /// Every write that was acknowledged before the query began is visible, on every shard that the query reads.
    Linearizable,
    /// The data is at most this stale.
    Bounded(Duration),
    /// The data of any replica, however stale.
    Local,
}

/// The options of any query.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct QueryOptions {
    /// How fresh the response has to be.
    pub read: ReadLevel,
    /// The evaluation time of an instant query, in milliseconds since the Unix epoch. Default: now, by the server's
    /// clock.
    pub time_ms: Option<i64>,
    /// The lookback delta: how old a sample may be to count as current. Default: the server's, 5 minutes.
    pub lookback: Option<Duration>,
    /// The maximum number of series to return; 0 means all.
    pub limit: u64,
}

/// The steps of a range query, in milliseconds since the Unix epoch; both ends are inclusive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RangeWindow {
    /// The time of the first step.
    pub start_ms: i64,
    /// The latest time that a step may have.
    pub end_ms: i64,
    /// The distance between steps, which must be positive.
    pub step_ms: i64,
}

/// The options of requests for labels and series.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LabelOptions {
    /// Series selectors, such as `up{job="node"}`. An empty list selects all series.
    pub matches: Vec<String>,
    /// Earliest time, milliseconds since the Unix epoch.
    pub start_ms: i64,
    /// Latest time, milliseconds since the Unix epoch.
    pub end_ms: i64,
    /// The maximum number of results; 0 means all.
    pub limit: u64,
    /// How fresh the response has to be.
    pub read: ReadLevel,
}

/// The value of an instant query.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    /// A number.
    Scalar(Sample),
    /// A number for each series.
    Vector(Vec<(LabelSet, Sample)>),
    /// Samples of each series.
    Matrix(Vec<SeriesData>),
    /// The evaluation time in milliseconds since the Unix epoch, and a text.
    String(i64, String),
}

/// The response to an instant query.
#[derive(Debug, Clone, PartialEq)]
pub struct Answer {
    /// The result.
    pub value: Value,
    /// The samples of a vector that are native histograms. The vector in `value` has only the float samples.
    pub histograms: Vec<(LabelSet, v1::Histogram)>,
    /// Warnings that the result may be wrong.
    pub warnings: Vec<String>,
    /// Informational annotations about the query.
    pub infos: Vec<String>,
    /// The replicas that were read.
    pub report: ReadReport,
}

/// Label names or values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Strings {
    /// The names or values, sorted.
    pub strings: Vec<String>,
    /// Warnings that the result may be wrong.
    pub warnings: Vec<String>,
    /// The replicas that were read.
    pub report: ReadReport,
}

impl ReadLevel {
    pub(crate) fn to_proto(self, timeout: Duration) -> v1::ReadOptions {
        let (level, bound) = match self {
            ReadLevel::ServerDefault => (v1::ReadLevel::Unspecified, Duration::ZERO),
            ReadLevel::Linearizable => (v1::ReadLevel::Linearizable, Duration::ZERO),
            ReadLevel::Bounded(bound) => (v1::ReadLevel::Bounded, bound),
            ReadLevel::Local => (v1::ReadLevel::Local, Duration::ZERO),
        };
        let max_staleness_ms = as_ms(bound);
        v1::ReadOptions {
            level: level.into(),
            max_staleness_ms,
            timeout_ms: as_ms(timeout).max(1),
            partial_response: false,
        }
    }
}

impl Client {
    /// Evaluates a PromQL expression at one time.
    pub async fn instant(&self, query: &str, options: &QueryOptions) -> Result<Answer, ClientError> {
        self.call(AttemptLimit::WholeCall, async |attempt| {
            let message = v1::InstantRequest {
                query: query.to_owned(),
                time_ms: options.time_ms,
                lookback_ms: as_ms(options.lookback.unwrap_or_default()),
                read: Some(options.read.to_proto(attempt.timeout)),
                limit: options.limit,
            };
            let reply = attempt
                .query()
                .instant(self.request(message, Some(attempt.timeout)))
                .await;
            decode_instant(
                &attempt.endpoint,
                reply.map_err(|status| attempt.error(&status))?.into_inner(),
            )
        })
        .await
    }

    /// Evaluates a PromQL expression at every step of a window.
    pub async fn range(
        &self,
        query: &str,
        window: RangeWindow,
        options: &QueryOptions,
    ) -> Result<SeriesAnswer, ClientError> {
        self.call(AttemptLimit::WholeCall, async |attempt| {
            self.open_range(attempt, query, window, options)
                .await?
                .collect()
                .await
        })
        .await
    }

    /// Like [`Client::range`], but returns the series one by one as they arrive. A series of more than 2 MiB comes in
    /// pieces. The call is retried only until the first message has arrived.
    pub async fn range_stream(
        &self,
        query: &str,
        window: RangeWindow,
        options: &QueryOptions,
    ) -> Result<SeriesStream, ClientError> {
        self.call(AttemptLimit::WholeCall, |attempt| {
            self.open_range(attempt, query, window, options)
        })
        .await
    }

    /// Stored samples of the series that a selector matches, bit for bit, stale markers included. The
    /// range is in milliseconds since the Unix epoch and inclusive.
    pub async fn read(
        &self,
        selector: &str,
        start_ms: i64,
        end_ms: i64,
        level: ReadLevel,
    ) -> Result<SeriesAnswer, ClientError> {
        self.call(AttemptLimit::WholeCall, async |attempt| {
            self.open_read(attempt, selector, start_ms, end_ms, level)
                .await?
                .collect()
                .await
        })
        .await
    }

    /// Like [`Client::read`], but returns the series as they arrive. A long series may come in several pieces, in time
    /// order. The call is retried only until the first message has arrived.
    pub async fn read_stream(
        &self,
        selector: &str,
        start_ms: i64,
        end_ms: i64,
        level: ReadLevel,
    ) -> Result<SeriesStream, ClientError> {
        self.call(AttemptLimit::WholeCall, |attempt| {
            self.open_read(attempt, selector, start_ms, end_ms, level)
        })
        .await
    }

    /// The label sets of matching series.
    pub async fn series(&self, options: &LabelOptions) -> Result<(Vec<LabelSet>, ReadReport), ClientError> {
        let message = |timeout| v1::SeriesRequest {
            r#match: options.matches.clone(),
            start_ms: options.start_ms,
            end_ms: options.end_ms,
            limit: options.limit,
            read: Some(options.read.to_proto(timeout)),
        };
        let send = async |at: Attempt, request| at.query().series(request).await;
        let response = self.unary_with(AttemptLimit::WholeCall, message, send).await?;
        let series = response.series.into_iter().map(|set| set.labels.into()).collect();
        Ok((series, response.report.into()))
    }

    /// The names of labels of matching series.
    pub async fn label_names(&self, options: &LabelOptions) -> Result<Strings, ClientError> {
        let message = |timeout| v1::LabelNamesRequest {
            r#match: options.matches.clone(),
            start_ms: options.start_ms,
            end_ms: options.end_ms,
            limit: options.limit,
            read: Some(options.read.to_proto(timeout)),
        };
        let send = async |at: Attempt, request| at.query().label_names(request).await;
        let response = self.unary_with(AttemptLimit::WholeCall, message, send).await?;
        let strings = response.names;
        let warnings = response.warnings;
        Ok(Strings {
            strings,
            warnings,
            report: response.report.into(),
        })
    }

    /// The values of one label in matching series.
    pub async fn label_values(&self, name: &str, options: &LabelOptions) -> Result<Strings, ClientError> {
        let message = |timeout| v1::LabelValuesRequest {
            name: name.to_owned(),
            r#match: options.matches.clone(),
            start_ms: options.start_ms,
            end_ms: options.end_ms,
            limit: options.limit,
            read: Some(options.read.to_proto(timeout)),
        };
        let send = async |at: Attempt, request| at.query().label_values(request).await;
        let response = self.unary_with(AttemptLimit::WholeCall, message, send).await?;
        let strings = response.values;
        let warnings = response.warnings;
        Ok(Strings {
            strings,
            warnings,
            report: response.report.into(),
        })
    }

    async fn open_range(
        &self,
        attempt: Attempt,
        query: &str,
        window: RangeWindow,
        options: &QueryOptions,
    ) -> Result<SeriesStream, ClientError> {
        let message = v1::RangeRequest {
            query: query.to_owned(),
            start_ms: window.start_ms,
            end_ms: window.end_ms,
            step_ms: window.step_ms,
            lookback_ms: as_ms(options.lookback.unwrap_or_default()),
            read: Some(options.read.to_proto(attempt.timeout)),
            limit: options.limit,
        };
        let reply = attempt
            .query()
            .range(self.request(message, Some(attempt.timeout)))
            .await;
        let stream = reply.map_err(|status| attempt.error(&status))?.into_inner();
        SeriesStream::open(stream, attempt).await
    }

    async fn open_read(
        &self,
        attempt: Attempt,
        selector: &str,
        start_ms: i64,
        end_ms: i64,
        level: ReadLevel,
    ) -> Result<SeriesStream, ClientError> {
        let read = Some(level.to_proto(attempt.timeout));
        let message = v1::ReadRequest {
            r#match: selector.to_owned(),
            start_ms,
            end_ms,
            read,
        };
        let reply = attempt
            .query()
            .read(self.request(message, Some(attempt.timeout)))
            .await;
        let stream = reply.map_err(|status| attempt.error(&status))?.into_inner();
        SeriesStream::open(stream, attempt).await
    }
}

pub(crate) fn decode_instant(
    endpoint: &Arc<str>,
    response: v1::InstantResponse,
) -> Result<Answer, ClientError> {
    let incomplete = |message: &str| ClientError::Protocol {
        endpoint: endpoint.clone(),
        message: message.to_owned(),
    };
    let mut histograms = Vec::new();
    let value = match response
        .value
        .ok_or_else(|| incomplete("an answer without a value"))?
    {
        v1::instant_response::Value::Scalar(scalar) => Value::Scalar(Sample {
            timestamp_ms: scalar.timestamp,
            value: scalar.value.unwrap_or_default(),
        }),
        v1::instant_response::Value::Vector(vector) => {
            let mut numbers = Vec::with_capacity(vector.samples.len());
            for sample in vector.samples {
                let labels = sample.labels.into();
                match sample.histogram {
                    Some(histogram) => histograms.push((labels, histogram)),
                    None => numbers.push((
                        labels,
                        Sample {
                            timestamp_ms: sample.timestamp,
                            value: sample.value.unwrap_or_default(),
                        },
                    )),
                }
            }
            Value::Vector(numbers)
        }
        v1::instant_response::Value::Matrix(matrix) => {
            let series: Option<Vec<_>> = matrix.series.into_iter().map(SeriesData::from_proto).collect();
            Value::Matrix(series.ok_or_else(|| incomplete("columns of unequal length"))?)
        }
        v1::instant_response::Value::String(string) => Value::String(string.timestamp, string.value),
    };
    let warnings = response.warnings;
    let infos = response.infos;
    Ok(Answer {
        value,
        histograms,
        warnings,
        infos,
        report: response.report.into(),
    })
}

fn as_ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
