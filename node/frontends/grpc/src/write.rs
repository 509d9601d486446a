//! `quorate.v1.Write`: unary, and a stream with one acknowledgement for each message.

use std::future::ready;
use std::task::{Context, Poll};

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use prost::Message as _;
use prost::bytes::Bytes;
use quorate_access::StreamCredentials;
use quorate_api::{ApiError, Caller, WriteOutcome};
use quorate_ingest::grpc;
use quorate_intake::Options;
use quorate_proto::v1::{Error, Receipt, Rejection, WriteResponse, write_server};
use quorate_proto::{BACKFILL_HEADER, RETRY_AFTER_MS};
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tonic::body::Body;
use tonic::codec::CompressionEncoding;
use tonic::server::{Grpc, NamedService};
use tonic::{Request, Response, Status, Streaming};
use tower::{Service, service_fn};

use super::Frontend;
use super::admission::WRITE_STREAM;
use super::caller::{admitted, caller, flag};
use super::gate::stopping;
use super::raw::Raw;
use super::stream_order::StreamOrder;

/// The maximum number of messages of one stream that are processed at a time. Further messages wait in the stream.
const STREAM_IN_FLIGHT: usize = 16;

/// The service `quorate.v1.Write`. The generated server would allocate memory for each label, so `ingest` decodes the
/// raw requests instead. [`Admission`](super::Admission) lets only the service's two methods through.
#[derive(Clone)]
pub struct WriteService {
    pub(super) frontend: Frontend,
    pub(super) max_message_bytes: usize,
}

impl NamedService for WriteService {
    const NAME: &str = write_server::SERVICE_NAME;
}

impl Service<http::Request<Body>> for WriteService {
    type Response = http::Response<Body>;
    type Error = !;
    type Future = BoxFuture<'static, Result<Self::Response, !>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), !>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let frontend = self.frontend.clone();
        let mut grpc = Grpc::new(Raw)
            .accept_compressed(CompressionEncoding::Gzip)
            .max_decoding_message_size(self.max_message_bytes);
        Box::pin(async move {
            Ok(if request.uri().path() == WRITE_STREAM {
                let method = service_fn(|request| ready(write_stream(&frontend, request)));
                grpc.streaming(method, request).await
            } else {
                grpc.unary(service_fn(|request| write(&frontend, request)), request)
                    .await
            })
        })
    }
}

async fn write(frontend: &Frontend, request: Request<Bytes>) -> Result<Response<Vec<u8>>, Status> {
    let _inside = frontend.gate.enter()?;
    let caller = caller(&request, frontend.write_timeout)?;
    let backfill = flag(&request, BACKFILL_HEADER)?;
    let message = request.into_inner();
    let sequence = grpc::outline(&message, |_| {}).map_err(ApiError::from)?;
    let outcome = store(frontend, caller, message, backfill).await?;
    match outcome.failure {
        // The call fails only if no part was acknowledged. Otherwise the response says which parts were acknowledged.
        Some(error) if outcome.receipts.is_empty() => Err(Status::from(error)),
        _ => Ok(Response::new(response(sequence, outcome).encode_to_vec())),
    }
}

type Responses = ReceiverStream<Result<Vec<u8>, Status>>;

fn write_stream(
    frontend: &Frontend,
    request: Request<Streaming<Bytes>>,
) -> Result<Response<Responses>, Status> {
    let inside = frontend.gate.enter()?;
    let stream_credentials = admitted::<StreamCredentials, _>(&request)?.clone();
    let frontend = frontend.clone();
    let backfill = flag(&request, BACKFILL_HEADER)?;
    let messages = request.into_inner();
    let (out, responses) = mpsc::channel(STREAM_IN_FLIGHT);
    tokio::spawn(async move {
        let _inside = inside;
        let mut order = StreamOrder::default();
        let answered = watch::Sender::new(0);
        let in_turn = |message: Result<Bytes, Status>| {
            let mut answered = answered.subscribe();
            let frontend = &frontend;
            let credentials = &stream_credentials;
            let placed = message.map(|message| (order.next(&message, *answered.borrow()), message));
            async move {
                let (turn, message) = placed?;
                let turn = turn.map_err(ApiError::from)?;
                // Waiting can't fail, because the sender of `answered` outlives all messages.
                let _ = answered.wait_for(|answered| *answered >= turn.after).await;
                let outcome = store_streamed(frontend, credentials, message, backfill).await;
                Ok(response(turn.sequence, outcome).encode_to_vec())
            }
        };
        let mut replies = std::pin::pin!(
            messages
                // A stopping node accepts no more messages, but still answers the earlier ones.
                .take_until(frontend.gate.closing())
                .map(in_turn)
                .buffered(STREAM_IN_FLIGHT)
        );
        while let Some(reply) = replies.next().await {
            answered.send_modify(|answered| *answered += 1);
            let last = reply.is_err();
            if out.send(reply).await.is_err() || last {
                return;
            }
        }
        if frontend.gate.closed() {
            // Tell the client that its later messages were not accepted. An error is ignored, because the client may
            // have disconnected.
            let _ = out.send(Err(stopping())).await;
        }
    });
    Ok(Response::new(ReceiverStream::new(responses)))
}

async fn store_streamed(
    frontend: &Frontend,
    stream_credentials: &StreamCredentials,
    message: Bytes,
    backfill: bool,
) -> WriteOutcome {
    let outcome = match stream_credentials.admit() {
        Ok(grant) => {
            // Give each message a deadline of its own, because the call's gRPC timeout applies to the whole stream.
            let caller = Caller {
                tenant: grant.tenant,
                deadline: std::time::Instant::now() + frontend.write_timeout,
            };
            store(frontend, caller, message, backfill).await
        }
        Err(refused) => Err(refused),
    };
    outcome.unwrap_or_else(|failure| WriteOutcome {
        failure: Some(failure),
        ..WriteOutcome::default()
    })
}

async fn store(
    frontend: &Frontend,
    caller: Caller,
    message: Bytes,
    backfill: bool,
) -> Result<WriteOutcome, ApiError> {
    let api = &*frontend.apis()?.write;
    let request = quorate_intake::Request {
        protocol: "grpc",
        caller: &caller,
        charge: frontend.bytes_in_flight.charge(message.len() as u64)?,
        options: Options {
            encoded_bytes: message.len(),
            backfill,
            charge_covers_batch: true,
            ..Options::default()
        },
    };
    let received = quorate_intake::receive(api, &frontend.metrics, request, move |limits, batch, _| {
        grpc::decode(&message, limits, batch)?;
        Ok(None)
    });
    Ok(received.await?.outcome)
}

fn response(sequence: u64, outcome: WriteOutcome) -> WriteResponse {
    let WriteOutcome {
        report,
        receipts,
        failure,
    } = outcome;
    WriteResponse {
        sequence,
        receipts: receipts
            .into_iter()
            .map(|r| Receipt {
                shard: r.shard,
                epoch: r.epoch,
                term: r.term,
                index: r.index,
                samples: r.samples,
            })
            .collect(),
        samples_stored: report.stored,
        samples_duplicate: report.duplicates,
        rejections: report
            .rejections
            .into_iter()
            .map(|r| Rejection {
                reason: r.reason.into(),
                samples: r.samples,
                first: r.first,
            })
            .collect(),
        error: failure.map(|e| Error {
            code: e.code.name().into(),
            message: e.message,
            retryable: e.code.retryable(),
            retry_after_ms: e.retry_after_ms.unwrap_or(RETRY_AFTER_MS),
        }),
    }
}
