//! OpenTelemetry's `MetricsService`, `TraceService` and `LogsService`. They use no generated code, because the crate
//! `ingest` decodes their requests from the raw bytes.

use std::task::{Context, Poll};

use futures_util::future::{BoxFuture, FutureExt as _};
use prost::bytes::Bytes;
use quorate_ingest::lines::LineFormat;
use quorate_ingest::push::{self, Format, otlp};
use quorate_ingest::spans::SpanFormat;
use quorate_intake::{Options, Received, lines, records, spans};
use quorate_proto::DEFAULT_TENANT;
use tonic::body::Body;
use tonic::codec::CompressionEncoding;
use tonic::server::{Grpc, NamedService};
use tonic::{Code, Request, Response, Status};
use tower::{Service, service_fn};

use super::Frontend;
use super::caller::caller;
use super::raw::Raw;

pub(super) const METRICS_SERVICE: &str = "opentelemetry.proto.collector.metrics.v1.MetricsService";
pub(super) const TRACE_SERVICE: &str = "opentelemetry.proto.collector.trace.v1.TraceService";
pub(super) const LOGS_SERVICE: &str = "opentelemetry.proto.collector.logs.v1.LogsService";

/// The values of the const parameter of [`OtlpService`]. They are integers because a const parameter can't be an enum.
pub(super) const METRICS: u8 = 0;
pub(super) const TRACES: u8 = 1;
pub(super) const LOGS: u8 = 2;

/// One of the three services. [`Admission`](super::Admission) lets only its method `Export` through.
#[derive(Clone)]
pub struct OtlpService<const SIGNAL: u8 = METRICS>(pub(super) Frontend);

impl<const SIGNAL: u8> NamedService for OtlpService<SIGNAL> {
    const NAME: &str = match SIGNAL {
        TRACES => TRACE_SERVICE,
        LOGS => LOGS_SERVICE,
        _ => METRICS_SERVICE,
    };
}

impl<const SIGNAL: u8> Service<http::Request<Body>> for OtlpService<SIGNAL> {
    type Response = http::Response<Body>;
    type Error = !;
    type Future = BoxFuture<'static, Result<Self::Response, !>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), !>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let frontend = self.0.clone();
        Box::pin(async move {
            let max_bytes = match frontend.apis() {
                // Any tenant will do here, because this limit is the same for all tenants.
                Ok(apis) => apis.write.decode_limits(DEFAULT_TENANT).max_decompressed_bytes,
                Err(error) => return Ok(Status::from(error).into_http()),
            };
            let mut grpc = Grpc::new(Raw)
                .accept_compressed(CompressionEncoding::Gzip)
                .max_decoding_message_size(max_bytes);
            let export = |request| match SIGNAL {
                TRACES => export_spans(&frontend, max_bytes, request).boxed(),
                LOGS => export_lines(&frontend, max_bytes, request).boxed(),
                _ => export_metrics(&frontend, request).boxed(),
            };
            let response = grpc.unary(service_fn(export), request).await;
            Ok(match Status::from_header_map(response.headers()) {
                // `OutOfRange` is tonic's status code for a message that is too large. Exporters retry after
                // `OutOfRange`, and would resend the message forever, so respond with `ResourceExhausted` instead.
                Some(status) if status.code() == Code::OutOfRange => {
                    Status::resource_exhausted(status.message()).into_http()
                }
                _ => response,
            })
        })
    }
}

/// Charges a message of spans or lines to the memory budget that both share. Returns the request, which holds the
/// charge, and the message.
fn charged(
    frontend: &Frontend,
    max_decompressed_bytes: usize,
    request: Request<Bytes>,
) -> Result<(records::Request, Bytes), Status> {
    let caller = caller(&request, frontend.write_timeout)?;
    let message = request.into_inner();
    let request = records::Request {
        caller,
        charge: frontend
            .metrics
            .span_bytes_in_flight()
            .charge(message.len() as u64)?,
        encoding: None,
        max_decompressed_bytes,
    };
    Ok((request, message))
}

async fn export_spans(
    frontend: &Frontend,
    max_decompressed_bytes: usize,
    request: Request<Bytes>,
) -> Result<Response<Vec<u8>>, Status> {
    let _inside = frontend.gate.enter()?;
    let (request, message) = charged(frontend, max_decompressed_bytes, request)?;
    let api = &*frontend.apis()?.traces;
    let partial_success = spans::receive(api, request, SpanFormat::Protobuf, message).await?;
    Ok(Response::new(otlp::spans_response(partial_success, false)))
}

async fn export_lines(
    frontend: &Frontend,
    max_decompressed_bytes: usize,
    request: Request<Bytes>,
) -> Result<Response<Vec<u8>>, Status> {
    let _inside = frontend.gate.enter()?;
    let (request, message) = charged(frontend, max_decompressed_bytes, request)?;
    let options = lines::Options {
        format: LineFormat::Otlp,
        parameters: &[],
        now_ms: frontend.clock.now_ms(),
    };
    let warning = lines::receive(&*frontend.apis()?.lines, request, options, message).await?;
    Ok(Response::new(otlp::lines_response(warning, false)))
}

async fn export_metrics(frontend: &Frontend, request: Request<Bytes>) -> Result<Response<Vec<u8>>, Status> {
    let _inside = frontend.gate.enter()?;
    let caller = caller(&request, frontend.write_timeout)?;
    let api = &*frontend.apis()?.write;
    let message = request.into_inner();
    let request = quorate_intake::Request {
        protocol: Format::Otlp.protocol(),
        caller: &caller,
        charge: frontend.bytes_in_flight.charge(message.len() as u64)?,
        options: Options {
            encoded_bytes: message.len(),
            ..Options::default()
        },
    };
    let received = quorate_intake::receive(api, &frontend.metrics, request, move |limits, batch, _| {
        let context = push::Context {
            now_ms: frontend.clock.now_ms(),
            limits,
            naming: &frontend.naming,
            parameters: &[],
        };
        Ok(Some(Format::Otlp.decode(&message, &context, batch)?))
    });
    let Received { outcome, decoded } = received.await?;
    match outcome.failure {
        Some(failure) => Err(failure.into()),
        None => Ok(Response::new(otlp::response(
            outcome.report.rejected_points(decoded.points),
            false,
        ))),
    }
}
