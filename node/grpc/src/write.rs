//! `quorate.v1.Write`: unary, and a stream with one acknowledgement for each message.

use std::pin::Pin;

use futures_util::{Stream, StreamExt as _};
use prost::Message as _;
use quorate_access::StreamCredentials;
use quorate_api::{ApiError, Caller, WriteOutcome};
use quorate_ingest::{Batch, DecodeError, DecodeLimits, MetadataRef};
use quorate_intake::Options;
use quorate_proto::v1::write_server::Write;
use quorate_proto::v1::{Error, Receipt, Rejection, WriteRequest, WriteResponse};
use quorate_proto::{BACKFILL_HEADER, RETRY_AFTER_MS};
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::caller::{admitted, caller, flag};
use super::gate::stopping;
use super::stream_order::StreamOrder;
use super::{Frontend, histogram};

/// Messages of one stream that are worked on at a time; more wait in the stream.
const STREAM_IN_FLIGHT: usize = 16;

/// The service.
pub(super) struct WriteService(pub(super) Frontend);

#[tonic::async_trait]
impl Write for WriteService {
    async fn write(&self, request: Request<WriteRequest>) -> Result<Response<WriteResponse>, Status> {
        let _inside = self.0.gate.enter()?;
        let caller = caller(&request, self.0.write_timeout)?;
        let outcome = store(
            &self.0,
            caller,
            request.get_ref(),
            flag(&request, BACKFILL_HEADER)?,
        )
        .await?;
        match outcome.failure {
            // The call fails if nothing is acknowledged. Otherwise the response says which parts are.
            Some(error) if outcome.receipts.is_empty() => Err(Status::from(error)),
            _ => Ok(Response::new(response(request.get_ref().sequence, outcome))),
        }
    }

    type WriteStreamStream = Pin<Box<dyn Stream<Item = Result<WriteResponse, Status>> + Send>>;

    async fn write_stream(
        &self,
        request: Request<Streaming<WriteRequest>>,
    ) -> Result<Response<Self::WriteStreamStream>, Status> {
        let inside = self.0.gate.enter()?;
        let stream_credentials = admitted::<StreamCredentials, _>(&request)?.clone();
        let (frontend, backfill) = (self.0.clone(), flag(&request, BACKFILL_HEADER)?);
        let messages = request.into_inner();
        let (out, responses) = mpsc::channel(STREAM_IN_FLIGHT);
        tokio::spawn(async move {
            let _inside = inside;
            let (mut order, answered) = (StreamOrder::default(), watch::Sender::new(0));
            let in_turn = |message: Result<WriteRequest, Status>| {
                let mut answered = answered.subscribe();
                let turn = message
                    .as_ref()
                    .map_or(0, |message| order.next(message, *answered.borrow()));
                let answer = answer(&frontend, &stream_credentials, message, backfill);
                async move {
                    // The sender outlives all messages.
                    let _ = answered.wait_for(|answered| *answered >= turn).await;
                    answer.await
                }
            };
            let mut answers = std::pin::pin!(
                messages
                    // A stopping node takes no more messages; those before are answered.
                    .take_until(frontend.gate.closing())
                    .map(in_turn)
                    .buffered(STREAM_IN_FLIGHT)
            );
            while let Some(answer) = answers.next().await {
                answered.send_modify(|answered| *answered += 1);
                let last = answer.is_err();
                if out.send(answer).await.is_err() || last {
                    return;
                }
            }
            if frontend.gate.closed() {
                // Tells the sender that what it sent since was not taken. It may have gone.
                let _ = out.send(Err(stopping())).await;
            }
        });
        Ok(Response::new(Box::pin(ReceiverStream::new(responses))))
    }
}

async fn answer(
    frontend: &Frontend,
    stream_credentials: &StreamCredentials,
    message: Result<WriteRequest, Status>,
    backfill: bool,
) -> Result<WriteResponse, Status> {
    let message = message?;
    let outcome = match stream_credentials.admit() {
        Ok(grant) => {
            // The stream's own timeout bounds the stream; each message has its time.
            let caller = Caller {
                tenant: grant.tenant,
                deadline: std::time::Instant::now() + frontend.write_timeout,
            };
            store(frontend, caller, &message, backfill).await
        }
        Err(refused) => Err(refused),
    };
    let outcome = outcome.unwrap_or_else(|failure| WriteOutcome {
        failure: Some(failure),
        ..WriteOutcome::default()
    });
    Ok(response(message.sequence, outcome))
}

async fn store(
    frontend: &Frontend,
    caller: Caller,
    message: &WriteRequest,
    backfill: bool,
) -> Result<WriteOutcome, ApiError> {
    let api = &*frontend.apis()?.write;
    let request = quorate_intake::Request {
        protocol: "grpc",
        caller: &caller,
        charge: frontend.bytes_in_flight.charge(message.encoded_len() as u64)?,
        // Tonic has parsed the message already.
        options: Options {
            backfill,
            charge_covers_batch: true,
            ..Options::default()
        },
    };
    let received = quorate_intake::receive(api, &frontend.metrics, request, |limits, batch, _| {
        fill(batch, limits, message)?;
        Ok(None)
    });
    Ok(received.await?.outcome)
}

fn fill(batch: &mut Batch, limits: &DecodeLimits, request: &WriteRequest) -> Result<(), DecodeError> {
    for series in &request.timeseries {
        let labels = series.labels.iter().map(|l| (l.name.as_str(), l.value.as_str()));
        let samples = series.samples.iter().map(|s| (s.timestamp, s.value));
        batch.push_series(labels, samples, limits)?;
        for sent in &series.histograms {
            histogram::push(batch, sent, limits)?;
        }
        for sent in &series.exemplars {
            let labels = sent.labels.iter().map(|l| (l.name.as_str(), l.value.as_str()));
            batch.push_exemplar(labels, (sent.timestamp, sent.value), limits)?;
        }
    }
    for sent in &request.metadata {
        let metadata = MetadataRef {
            kind: sent.r#type,
            family: sent.metric_family_name.as_bytes(),
            help: sent.help.as_bytes(),
            unit: sent.unit.as_bytes(),
        };
        batch.push_metadata(&metadata, limits)?;
    }
    Ok(())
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
