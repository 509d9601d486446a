//! Exemplars and metadata of a replica, for another node.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use quorate_api::ApiError;
use quorate_proto::internal::{ReadExtrasRequest, ReadExtrasResponse};
use quorate_proto::{ErrorCode, status};
use tokio::sync::mpsc;
use tonic::Status;

use crate::local;
use crate::reader::Reader;
use crate::remote_extras::{asked, messages};
use crate::replica_request::level_asked;

/// Serves a peer's request for exemplars or metadata.
pub fn serve_extras(
    reader: Arc<Reader>,
    node: u64,
    request: ReadExtrasRequest,
    out: mpsc::Sender<Result<ReadExtrasResponse, Status>>,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        match serve(reader, node, request).await {
            Ok(messages) => {
                for message in messages {
                    if out.send(Ok(message)).await.is_err() {
                        // The peer has disconnected, so the remaining messages aren't sent.
                        return;
                    }
                }
            }
            Err(e) => {
                // A failure to send is ignored, because it only means that the peer has disconnected.
                let _ = out.send(Err(status(e.code, e.message))).await;
            }
        }
    })
}

async fn serve(
    reader: Arc<Reader>,
    node: u64,
    request: ReadExtrasRequest,
) -> Result<Vec<ReadExtrasResponse>, ApiError> {
    let deadline = Instant::now() + Duration::from_millis(request.timeout_ms.into());
    let query = asked(request.wanted)?;
    let level = level_asked(request.max_staleness_ms, request.min_applied);
    let replica = reader
        .fresh_replica(request.shard, level, request.min_applied, deadline)
        .await?;
    let work = tokio::task::spawn_blocking(move || {
        let (found, read) = local::reported(&replica, reader.freshness(), level, node, |storage| {
            query.read(&request.tenant, storage)
        })?;
        let mut all = messages(found);
        if let Some(last) = all.last_mut() {
            last.last = true;
            last.applied_before = read.applied_before;
            last.applied_after = read.applied_after;
            last.staleness_ms = read.staleness_ms;
        }
        Ok(all)
    });
    work.await
        .map_err(|_| ApiError::new(ErrorCode::ShuttingDown, "the node is stopping"))?
}
