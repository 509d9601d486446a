//! The steps between a request's bytes and the write path, which HTTP, gRPC and sockets share: take a batch, decode
//! into it, charge its memory, store it and count what was skipped.
//!
//! A frontend reads the request, calls [`receive`] with its decoder, and turns the outcome into its protocol's
//! response. The modules [`spans`] and [`lines`] have the corresponding steps for spans and log lines.

pub mod lines;
pub mod records;
pub mod spans;
#[cfg(test)]
mod tests;

use std::time::Instant;

use quorate_api::{ApiError, Caller, Charge, WriteApi, WriteOutcome, hold};
use quorate_ingest::push::Decoded;
use quorate_ingest::{Batch, DecodeLimits, Pace};
use quorate_metrics::Metrics;
use quorate_runtime::{LARGE_BODY_BYTES, off_worker};

/// A write request that is not decoded yet.
pub struct Request<'a> {
    /// The label `protocol` in metrics.
    pub protocol: &'static str,
    /// The tenant, and the deadline of the write.
    pub caller: &'a Caller,
    /// The memory that the request holds already. It is released when the write has ended.
    pub charge: Charge,
    /// The options that depend on the protocol.
    pub options: Options,
}

/// The ways in which protocols differ.
#[derive(Debug, Clone, Copy, Default)]
pub struct Options {
    /// The number of bytes that the decoder parses. If it is at least [`LARGE_BODY_BYTES`], decoding runs off the async
    /// worker, so that it doesn't block other tasks.
    pub encoded_bytes: usize,
    /// Whether the samples may be older than the newest one of their series.
    pub backfill: bool,
    /// Whether the write may be delayed, so that it shares a replication batch with other writes.
    pub pace: Pace,
    /// Whether `Request::charge` already covers the memory of the batch, because the batch replaces an uncompressed
    /// request in memory.
    pub charge_covers_batch: bool,
    /// Whether a batch without series always succeeds. A stateful decoder needs this, because it would count its input
    /// twice if the sender retried.
    pub empty_batch_succeeds: bool,
    /// The deadline until which the node itself retries a retryable failure. It is set for clients that never resend.
    pub retry_until: Option<Instant>,
}

/// The result of a request that could be decoded.
#[derive(Debug)]
pub struct Received {
    /// What was stored, rejected or left unresolved.
    pub outcome: WriteOutcome,
    /// What the decoder counted.
    pub decoded: Decoded,
}

/// Decodes a request into a batch and stores it, on the caller's task.
///
/// `decode` adds any other memory that it needs to the charge. It returns `None` if its protocol never skips values.
/// It is dropped before the batch is stored, so a body that it owns is freed early.
///
/// # Errors
/// If the request can't be decoded, the node has no memory for it, or the retries of [`Options::retry_until`] have
/// failed. Any other failure to store is in [`Received::outcome`], since a part of the batch may be stored.
pub async fn receive(
    write: &dyn WriteApi,
    metrics: &Metrics,
    request: Request<'_>,
    decode: impl FnOnce(&DecodeLimits, &mut Batch, &mut Charge) -> Result<Option<Decoded>, ApiError>,
) -> Result<Received, ApiError> {
    let Request {
        protocol,
        caller,
        mut charge,
        options,
    } = request;
    let mut batch = write.batch()?;
    let limits = write.decode_limits(&caller.tenant);
    let is_large = options.encoded_bytes >= LARGE_BODY_BYTES;
    let decoded = off_worker(is_large, || decode(&limits, &mut batch, &mut charge))?;
    batch.set_backfill(options.backfill);
    batch.set_pace(options.pace);

    let must_succeed = options.empty_batch_succeeds && batch.is_empty();
    if !options.charge_covers_batch && !must_succeed {
        charge.grow_by_held(batch.retained_bytes())?;
    }

    let store = || write.store(protocol, caller, &batch);
    let mut outcome = match options.retry_until {
        Some(until) if !must_succeed => hold(until, || async { resolved(store().await) }).await?,
        _ => store().await,
    };
    if must_succeed {
        outcome.failure = None;
    }

    // A request that failed isn't counted now, because it will be sent again and counted then.
    if let (Some(decoded), None) = (&decoded, &outcome.failure) {
        metrics.count_skipped(protocol, decoded.skipped);
    }
    let decoded = decoded.unwrap_or_default();
    Ok(Received { outcome, decoded })
}

fn resolved(mut outcome: WriteOutcome) -> Result<WriteOutcome, ApiError> {
    outcome.failure.take().map_or(Ok(outcome), Err)
}
