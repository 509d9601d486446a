//! A part of another node's query, evaluated over a replica.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use quorate_api::{ApiError, ParsedQuery, parsing};
use quorate_proto::internal::{EvaluatePartRequest, EvaluatePartResponse};
use quorate_proto::{ErrorCode, status};
use quorate_query::value::{Abort, EvalError};
use tokio::sync::mpsc;
use tonic::Status;

use crate::parts::evaluate;
use crate::parts::message::{self, Writer, gather};
use crate::reader::Reader;
use crate::replica_request::level_asked;

/// Responds to a peer that asks for a part, in messages of bounded size.
pub fn serve_part(
    reader: Arc<Reader>,
    request: EvaluatePartRequest,
    out: mpsc::Sender<Result<EvaluatePartResponse, Status>>,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        if let Err(e) = serve(reader, request, &out).await {
            // A failure to send is ignored, because it only means that the peer has disconnected.
            let _ = out.send(Err(status(e.code, e.message))).await;
        }
    })
}

async fn serve(
    reader: Arc<Reader>,
    mut request: EvaluatePartRequest,
    out: &mpsc::Sender<Result<EvaluatePartResponse, Status>>,
) -> Result<(), ApiError> {
    let deadline = Instant::now() + Duration::from_millis(request.timeout_ms.into());
    let Some(features) = message::known_features(&request) else {
        let _ = out.send(Ok(gather())).await;
        return Ok(());
    };
    let spec = message::spec(&request, features);
    let tier = reader.tier_here(request.shard, request.oldest_ms);
    let permit = reader
        .part_permit(&request.tenant, request.is_rule, tier, deadline)
        .await?;
    let text = std::mem::take(&mut request.query);
    let query = parsing::parse_admitted(parsing::is_quick(&text), move || {
        ParsedQuery::parse(text, features).map_err(|e| ApiError::new(ErrorCode::BadData, e.to_string()))
    })
    .await?;
    let level = level_asked(request.max_staleness_ms, request.min_applied);
    let tenant = request.tenant.as_str().into();
    let source = reader
        .replica_source(request.shard, tenant, tier, level, request.min_applied, deadline)
        .await?;
    let out = out.clone();
    let work = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        let abort = || match () {
            () if out.is_closed() => Some(Abort::Canceled),
            () if Instant::now() >= deadline => Some(Abort::Timeout),
            () => None,
        };
        let mut writer = Writer::default();
        let mut send = |series| match writer.push(series) {
            None => Ok(()),
            // Sending fails if the peer has disconnected, and that aborts the evaluation.
            Some(full) => out
                .blocking_send(Ok(full))
                .map_err(|_| EvalError::Aborted(Abort::Canceled)),
        };
        let last = match evaluate(&source, &query, &spec, &abort, &mut send)? {
            None => gather(),
            Some((end, read)) => EvaluatePartResponse {
                applied_before: read.applied_before,
                applied_after: read.applied_after,
                staleness_ms: read.staleness_ms,
                ..writer.end(end)
            },
        };
        // A peer that has disconnected needs no response.
        let _ = out.blocking_send(Ok(last));
        Ok(())
    });
    work.await
        .map_err(|_| ApiError::new(ErrorCode::ShuttingDown, "the node is stopping"))?
}
