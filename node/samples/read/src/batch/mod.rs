//! Batches evaluate the small parts (pushed-down subexpressions) of many rules over one replica in one call. `client`
//! sends a batch to another node, and `evaluate` runs a batch over a replica of this node.
//!
//! A batch is only an optimization. It may leave out any part, and the rule then asks for that part separately. So no
//! error of a batch reaches a rule.

mod client;
mod evaluate;
#[cfg(test)]
pub(crate) mod tests;

use std::sync::Arc;

use prost::Message as _;
use quorate_api::ParsedQuery;
use quorate_proto::internal::{BatchedResult, PartSeries};
use quorate_query::part::PartSpec;

pub(crate) use client::at_node;
pub(crate) use evaluate::{BatchRead, evaluate};

/// The maximum memory that the results of a batch may take, over all shards together.
pub(crate) const MAX_BYTES: u64 = 4 << 20;
/// The approximate memory of a decoded result, not counting its encoded bytes and its series.
const RESULT_BYTES: usize = 384;
/// The approximate memory of a decoded series, not counting its encoded bytes and its histograms.
const SERIES_BYTES: usize = 320;
/// The approximate memory of a packed histogram, not counting its encoded bytes.
const HISTOGRAM_BYTES: usize = 64;

/// A part of a rule's query.
#[derive(Debug, Clone)]
pub(crate) struct BatchPart {
    pub(crate) query: Arc<ParsedQuery>,
    pub(crate) spec: PartSpec,
    /// The oldest version of the push-down protocol that supports this part.
    pub(crate) version: u32,
}

/// The parts that one shard is asked for.
#[derive(Debug)]
pub(crate) struct ShardBatch {
    pub(crate) shard: u32,
    pub(crate) parts: Vec<BatchPart>,
    /// No part reads samples older than this.
    pub(crate) oldest_ms: i64,
    /// The shard's share of [`MAX_BYTES`].
    pub(crate) max_bytes: u64,
}

/// Returns the memory that a result takes until its rule unpacks it. That is always more than its encoded size.
pub(crate) fn memory_bytes(result: &BatchedResult) -> u64 {
    let series = result.response.iter().flat_map(|response| &response.series);
    let of_series = |series: &PartSeries| SERIES_BYTES + series.histograms.len() * HISTOGRAM_BYTES;
    (RESULT_BYTES + result.encoded_len() + series.map(of_series).sum::<usize>()) as u64
}
