//! `quorate.v1.Query`: PromQL, metadata and raw samples.

use std::pin::Pin;
use std::time::Duration;

use futures_util::{Stream, StreamExt as _, stream};
use quorate_api::histogram_message::message;
use quorate_api::parsing::parse_for_selectors;
use quorate_api::{
    Caller, ExemplarParams, InstantParams, MetaParams, MetadataParams, QueryApi, RangeParams, RawParams,
    RawPart, RawScope, RawSeries, ReadLevel, ReadOptions, ReadReport,
};
use quorate_promql::parse_selector;
use quorate_promql::value::{MatrixSeries, Value};
use quorate_proto::v1::query_server::Query;
use quorate_proto::v1::{self, instant_response};
use quorate_proto::{ErrorCode, status};
use quorate_runtime::off_worker;
use quorate_series::Exemplar;
use tonic::{Request, Response, Status};

use super::caller::caller;
use super::labels::labels;
use super::pieces::{cut, pack};
use super::{Frontend, Inside, histogram};

/// The timeout of a query whose request sets none. The node's own limit may shorten it.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(600);
/// A message with at least this many series takes milliseconds to build, so that is done off the worker thread.
const MANY_SERIES: usize = 1_000;

/// The service.
pub(super) struct QueryService(pub(super) Frontend);

pub(super) type Messages<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

impl QueryService {
    pub(super) fn enter<T>(
        &self,
        request: &Request<T>,
        read: Option<v1::ReadOptions>,
    ) -> Result<(Inside, &dyn QueryApi, Caller, ReadOptions), Status> {
        let inside = self.0.gate.enter()?;
        let read = read.unwrap_or_default();
        let max_timeout = if read.timeout_ms == 0 {
            DEFAULT_TIMEOUT
        } else {
            Duration::from_millis(read.timeout_ms)
        };
        let caller = caller(request, max_timeout)?;
        let level = match v1::ReadLevel::try_from(read.level) {
            Ok(v1::ReadLevel::Unspecified) => None,
            Ok(v1::ReadLevel::Linearizable) => Some(ReadLevel::Linearizable),
            Ok(v1::ReadLevel::Bounded) => Some(ReadLevel::Bounded),
            Ok(v1::ReadLevel::Local) => Some(ReadLevel::Local),
            Err(_) => {
                return Err(status(
                    ErrorCode::BadData,
                    format!("read level {} is unknown", read.level),
                ));
            }
        };
        let max_staleness_ms = (read.max_staleness_ms > 0).then_some(read.max_staleness_ms);
        Ok((
            inside,
            &*self.0.apis()?.query,
            caller,
            ReadOptions {
                level,
                max_staleness_ms,
                partial_response: read.partial_response,
                no_push_down: false,
                no_cache: false,
            },
        ))
    }

    fn now_ms(&self) -> i64 {
        self.0.clock.now_ms()
    }
}

/// Converts a query result to its message, with at most `limit` series. A `limit` of 0 means no limit.
pub(super) fn value_message(value: Value, limit: u64, warnings: &mut Vec<String>) -> instant_response::Value {
    match value {
        Value::Scalar { timestamp_ms, value } => instant_response::Value::Scalar(v1::ScalarValue {
            timestamp: timestamp_ms,
            value: Some(value),
        }),
        Value::String { timestamp_ms, value } => instant_response::Value::String(v1::StringValue {
            timestamp: timestamp_ms,
            value,
        }),
        Value::Vector(mut samples) => {
            truncate(&mut samples, limit, warnings);
            let samples = samples.into_iter().map(|s| v1::VectorSample {
                labels: labels(&s.labels),
                timestamp: s.timestamp_ms,
                value: Some(s.value),
                histogram: s.histogram.map(|h| message(s.timestamp_ms, &h)),
            });
            instant_response::Value::Vector(v1::Vector {
                samples: samples.collect(),
            })
        }
        Value::Matrix(mut series) => {
            truncate(&mut series, limit, warnings);
            let series = series.into_iter().map(histogram::split);
            instant_response::Value::Matrix(v1::Matrix {
                series: series.collect(),
            })
        }
    }
}

#[tonic::async_trait]
impl Query for QueryService {
    async fn instant(
        &self,
        request: Request<v1::InstantRequest>,
    ) -> Result<Response<v1::InstantResponse>, Status> {
        let (_inside, queries, caller, read) = self.enter(&request, request.get_ref().read)?;
        let request = request.into_inner();
        let limit = request.limit;
        let params = InstantParams {
            query: request.query,
            time_ms: request.time_ms.unwrap_or_else(|| self.now_ms()),
            lookback_ms: lookback(request.lookback_ms)?,
            read,
        };
        let mut response = queries.instant(caller, params).await?;
        let value = value_message(response.value, limit, &mut response.warnings);
        Ok(Response::new(v1::InstantResponse {
            value: Some(value),
            warnings: response.warnings,
            infos: response.infos,
            report: Some(report(&response.report)),
        }))
    }

    type RangeStream = Messages<v1::RangeResponse>;

    async fn range(&self, request: Request<v1::RangeRequest>) -> Result<Response<Self::RangeStream>, Status> {
        let (inside, queries, caller, read) = self.enter(&request, request.get_ref().read)?;
        let request = request.into_inner();
        if request.step_ms <= 0 || request.end_ms < request.start_ms {
            return Err(status(
                ErrorCode::BadData,
                "step_ms must be positive and end_ms not before start_ms",
            ));
        }
        let params = RangeParams {
            query: request.query,
            start_ms: request.start_ms,
            end_ms: request.end_ms,
            step_ms: request.step_ms,
            lookback_ms: lookback(request.lookback_ms)?,
            read,
        };
        let mut response = queries.range(caller, params).await?;
        let mut series = match response.value {
            Value::Matrix(series) => series,
            _ => Vec::new(),
        };
        truncate(&mut series, request.limit, &mut response.warnings);
        let last = v1::RangeResponse {
            series: Vec::new(),
            warnings: response.warnings,
            infos: response.infos,
            report: Some(report(&response.report)),
        };
        let parts = pack(series.into_iter().map(histogram::split).flat_map(cut));
        Ok(in_messages(
            inside,
            last,
            response.memory.keep_during(parts),
            |message, series| message.series = series,
        ))
    }

    async fn series(
        &self,
        request: Request<v1::SeriesRequest>,
    ) -> Result<Response<v1::SeriesResponse>, Status> {
        let (_inside, queries, caller, read) = self.enter(&request, request.get_ref().read)?;
        let v1::SeriesRequest {
            r#match,
            start_ms,
            end_ms,
            limit,
            ..
        } = request.into_inner();
        let params = meta_params(r#match, start_ms, end_ms, limit, read);
        let mut response = queries.series(caller, params).await?;
        truncate(&mut response.value, limit, &mut response.warnings);
        let series = response
            .value
            .iter()
            .map(|l| v1::LabelSet { labels: labels(l) })
            .collect();
        let report = Some(report(&response.report));
        Ok(Response::new(v1::SeriesResponse {
            series,
            warnings: response.warnings,
            report,
        }))
    }

    async fn label_names(
        &self,
        request: Request<v1::LabelNamesRequest>,
    ) -> Result<Response<v1::LabelNamesResponse>, Status> {
        let (_inside, queries, caller, read) = self.enter(&request, request.get_ref().read)?;
        let v1::LabelNamesRequest {
            r#match,
            start_ms,
            end_ms,
            limit,
            ..
        } = request.into_inner();
        let params = meta_params(r#match, start_ms, end_ms, limit, read);
        let mut response = queries.label_names(caller, params).await?;
        truncate(&mut response.value, limit, &mut response.warnings);
        Ok(Response::new(v1::LabelNamesResponse {
            report: Some(report(&response.report)),
            names: response.value,
            warnings: response.warnings,
        }))
    }

    async fn label_values(
        &self,
        request: Request<v1::LabelValuesRequest>,
    ) -> Result<Response<v1::LabelValuesResponse>, Status> {
        let (_inside, queries, caller, read) = self.enter(&request, request.get_ref().read)?;
        let v1::LabelValuesRequest {
            name,
            r#match,
            start_ms,
            end_ms,
            limit,
            ..
        } = request.into_inner();
        let params = meta_params(r#match, start_ms, end_ms, limit, read);
        let mut response = queries.label_values(caller, name, params).await?;
        truncate(&mut response.value, limit, &mut response.warnings);
        Ok(Response::new(v1::LabelValuesResponse {
            report: Some(report(&response.report)),
            values: response.value,
            warnings: response.warnings,
        }))
    }

    type ReadStream = Messages<v1::ReadResponse>;

    async fn read(&self, request: Request<v1::ReadRequest>) -> Result<Response<Self::ReadStream>, Status> {
        let (inside, queries, caller, read) = self.enter(&request, request.get_ref().read)?;
        let request = request.into_inner();
        let matchers = parse_selector(&request.r#match)
            .map_err(|e| status(ErrorCode::BadData, format!("invalid parameter \"match\": {e}")))?;
        let params = RawParams {
            matchers: vec![matchers],
            start_ms: request.start_ms,
            end_ms: end_or_all(request.end_ms),
            scope: RawScope::All,
            read,
        };
        let messages = queries.raw_stream(caller, params).flat_map(move |part| {
            // Move the guard into the stream, so that the request counts as running until the client has received the
            // last message or has disconnected.
            let _inside = &inside;
            stream::iter(match part {
                Ok(part) => off_worker(part.series.len() >= MANY_SERIES, || {
                    read_responses(part).map(Ok).collect()
                }),
                Err(error) => vec![Err(error.into())],
            })
        });
        Ok(Response::new(Box::pin(messages)))
    }

    async fn exemplars(
        &self,
        request: Request<v1::ExemplarsRequest>,
    ) -> Result<Response<v1::ExemplarsResponse>, Status> {
        let (_inside, queries, caller, read) = self.enter(&request, request.get_ref().read)?;
        let request = request.into_inner();
        let start_ms = request.start_ms;
        let end_ms = end_or_all(request.end_ms);
        if end_ms < start_ms {
            return Err(status(ErrorCode::BadData, "end_ms must not be before start_ms"));
        }
        let params = ExemplarParams {
            matchers: parse_for_selectors(&caller.tenant, request.query, self.0.features).await?,
            start_ms,
            end_ms,
            read,
        };
        let response = queries.exemplars(caller, params).await?;
        let exemplar = |exemplar: Exemplar| v1::Exemplar {
            labels: labels(&exemplar.labels),
            value: exemplar.value,
            timestamp: exemplar.timestamp_ms,
        };
        let series = response.value.into_iter().map(|series| v1::SeriesExemplars {
            labels: labels(&series.labels),
            exemplars: series.exemplars.into_iter().map(exemplar).collect(),
        });
        Ok(Response::new(v1::ExemplarsResponse {
            series: series.collect(),
            warnings: response.warnings,
            report: Some(report(&response.report)),
        }))
    }

    async fn metadata(
        &self,
        request: Request<v1::MetadataRequest>,
    ) -> Result<Response<v1::MetadataResponse>, Status> {
        let (_inside, queries, caller, read) = self.enter(&request, request.get_ref().read)?;
        let v1::MetadataRequest { metric, limit, .. } = request.into_inner();
        let params = MetadataParams {
            family: (!metric.is_empty()).then_some(metric),
            max_results: max_results(limit),
            read,
        };
        let mut response = queries.metadata(caller, params).await?;
        let families = response.value.into_iter();
        let mut metadata = families
            .map(|(metric_family_name, metadata)| v1::MetricMetadata {
                r#type: metadata.kind as i32,
                metric_family_name,
                help: metadata.help,
                unit: metadata.unit,
            })
            .collect();
        truncate(&mut metadata, limit, &mut response.warnings);
        Ok(Response::new(v1::MetadataResponse {
            metadata,
            warnings: response.warnings,
            report: Some(report(&response.report)),
        }))
    }
}

fn read_responses(part: RawPart) -> impl Iterator<Item = v1::ReadResponse> {
    let series = part
        .series
        .into_iter()
        .map(|RawSeries { labels, samples }| MatrixSeries {
            labels,
            timestamps_ms: samples.timestamps,
            values: samples.values,
            histograms: samples.histograms,
        });
    pack(series.map(histogram::split).flat_map(cut)).map(move |(series, is_last)| v1::ReadResponse {
        series,
        report: part.report.as_ref().filter(|_| is_last).map(report),
    })
}

/// Returns a stream with one message for each part. `put` stores a part in its message. The last message is initialized
/// to `last`, and the other messages to their default. The request counts as running until the client has received all
/// messages or has disconnected.
pub(super) fn in_messages<M: Default + Send + 'static, P: 'static>(
    inside: Inside,
    mut last: M,
    parts: impl Iterator<Item = (P, bool)> + Send + 'static,
    put: fn(&mut M, P),
) -> Response<Messages<M>> {
    let messages = parts.map(move |(part, is_last)| {
        let _inside = &inside;
        let mut message = if is_last {
            std::mem::take(&mut last)
        } else {
            M::default()
        };
        put(&mut message, part);
        Ok(message)
    });
    Response::new(Box::pin(stream::iter(messages)))
}

fn meta_params(
    matches: Vec<String>,
    start_ms: i64,
    end_ms: i64,
    limit: u64,
    read: ReadOptions,
) -> MetaParams {
    MetaParams {
        matches,
        start_ms,
        end_ms: end_or_all(end_ms),
        max_results: max_results(limit),
        read,
    }
}

/// Treats an end of 0 as not given, that is, as unbounded. A client that wants only the epoch's first millisecond can
/// pass 1.
fn end_or_all(end_ms: i64) -> i64 {
    if end_ms == 0 { i64::MAX } else { end_ms }
}

fn truncate<T>(values: &mut Vec<T>, limit: u64, warnings: &mut Vec<String>) {
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);
    if limit > 0 && values.len() > limit {
        values.truncate(limit);
        warnings.push("results truncated due to limit".into());
    }
}

/// Returns how many results to ask for. That is one more than the limit, which shows whether the result is truncated.
fn max_results(limit: u64) -> Option<usize> {
    let limit = usize::try_from(limit).ok().filter(|limit| *limit > 0);
    limit.map(|limit| limit.saturating_add(1))
}

fn lookback(ms: u64) -> Result<Option<i64>, Status> {
    match i64::try_from(ms) {
        Ok(0) => Ok(None),
        Ok(ms) => Ok(Some(ms)),
        Err(_) => Err(status(ErrorCode::BadData, "lookback_ms is too large")),
    }
}

fn report(report: &ReadReport) -> v1::ReadReport {
    let level = match report.level {
        ReadLevel::Linearizable => v1::ReadLevel::Linearizable,
        ReadLevel::Bounded => v1::ReadLevel::Bounded,
        ReadLevel::Local => v1::ReadLevel::Local,
    };
    let shards = report.shards.iter().map(|s| v1::ShardRead {
        shard: s.shard,
        node: s.node,
        applied_before: s.applied_before,
        applied_after: s.applied_after,
        staleness_ms: s.staleness_ms,
    });
    v1::ReadReport {
        level: level.into(),
        shards: shards.collect(),
    }
}
