//! Series of a replica, for another node.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use quorate_api::{ApiError, matcher_from_proto};
use quorate_proto::internal::{ReadShardRequest, ReadShardResponse};
use quorate_proto::{ErrorCode, status};
use quorate_query::source::CURSOR_BYTES;
use quorate_series::{Needs, SampleColumns};
use quorate_storage::SelectedSeries;
use tokio::sync::mpsc;
use tonic::Status;

use crate::columns::{Packer, keep_newest};
use crate::local::{self, Selection, storage_error};
use crate::memory::Purpose;
use crate::reader::Reader;
use crate::remote::shard_series;
use crate::replica_request::level_asked;
use crate::tier::Tier;

/// A message is full once it holds this many samples.
const SAMPLES_PER_MESSAGE: usize = 64 * 1024;
/// One native histogram takes about as much memory as this many samples.
const SAMPLES_PER_HISTOGRAM: usize = 10;
/// A message is full once it holds this many series.
const SERIES_PER_MESSAGE: usize = 4 * 1024;

/// Serves a peer's read, in messages of bounded size.
pub fn serve_shard(
    reader: Arc<Reader>,
    node: u64,
    request: ReadShardRequest,
    out: mpsc::Sender<Result<ReadShardResponse, Status>>,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        if let Err(e) = serve(reader, node, request, &out).await {
            // A failure to send is ignored, because it only means that the peer has disconnected.
            let _ = out.send(Err(status(e.code, e.message))).await;
        }
    })
}

async fn serve(
    reader: Arc<Reader>,
    node: u64,
    request: ReadShardRequest,
    out: &mpsc::Sender<Result<ReadShardResponse, Status>>,
) -> Result<(), ApiError> {
    let deadline = Instant::now() + Duration::from_millis(request.timeout_ms.into());
    let matchers = request
        .matchers
        .iter()
        .map(matcher_from_proto)
        .collect::<Result<Vec<_>, _>>()?;
    let level = level_asked(request.max_staleness_ms, request.min_applied);
    let replica = reader
        .fresh_replica(request.shard, level, request.min_applied, deadline)
        .await?;
    let tier = reader.tier_here(request.shard, request.samples.then_some(request.start_ms));
    // A read of the archive needs a permit on this node too. A thread that waits for the store keeps running after the
    // peer's query has given up, so the peer's permits don't limit the number of such threads.
    let permit = match tier {
        Tier::Local => None,
        Tier::Archive => Some(reader.part_permit(&request.tenant, false, tier, deadline).await?),
    };
    let out = out.clone();
    let work = tokio::task::spawn_blocking(move || -> Result<(), ApiError> {
        let _permit = permit;
        if out.is_closed() {
            return Ok(());
        }
        let selection = Selection {
            tenant: &request.tenant,
            matchers: &matchers,
            start_ms: request.start_ms,
            end_ms: request.end_ms,
            needs: Needs {
                newest_only: request.newest_only,
                ..Needs::default()
            },
            limits: reader.limits(),
        };
        let (selected, read) = local::select(&replica, reader.freshness(), level, node, selection)?;
        let memory = reader
            .memory()
            .lease_in(tier, Purpose::Part, &request.tenant, deadline);
        memory.grow_to((selected.len() * CURSOR_BYTES) as u64)?;
        let Some(mut message) = send_series(selected, &request, &out)? else {
            return Ok(());
        };
        message.last = true;
        message.applied_before = read.applied_before;
        message.applied_after = read.applied_after;
        message.staleness_ms = read.staleness_ms;
        // A peer that has disconnected needs no response.
        let _ = out.blocking_send(Ok(message));
        Ok(())
    });
    work.await
        .map_err(|_| ApiError::new(ErrorCode::ShuttingDown, "the node is stopping"))?
}

/// Sends the selected series, and returns the last message unsent. Returns `None` if the peer has disconnected.
fn send_series(
    selected: Vec<SelectedSeries>,
    request: &ReadShardRequest,
    out: &mpsc::Sender<Result<ReadShardResponse, Status>>,
) -> Result<Option<ReadShardResponse>, ApiError> {
    let mut packer = Packer::default();
    let mut message = ReadShardResponse::default();
    let mut samples = 0;
    let mut wanted_samples = request.enough_samples.unwrap_or(u64::MAX);
    for series in selected {
        if wanted_samples == 0 {
            break;
        }
        let mut columns = SampleColumns::default();
        if request.samples {
            series.samples(&mut columns).map_err(|e| storage_error(&e))?;
        }
        if request.newest_only {
            keep_newest(&mut columns);
        }
        wanted_samples = wanted_samples.saturating_sub(columns.len() as u64);
        samples += columns.timestamps.len();
        samples += columns.histograms.len() * SAMPLES_PER_HISTOGRAM;
        message
            .series
            .push(shard_series(&mut packer, &series.labels, &columns));
        if samples >= SAMPLES_PER_MESSAGE || message.series.len() >= SERIES_PER_MESSAGE {
            samples = 0;
            if out.blocking_send(Ok(std::mem::take(&mut message))).is_err() {
                return Ok(None);
            }
        }
    }
    Ok(Some(message))
}
