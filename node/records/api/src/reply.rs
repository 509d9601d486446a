//! What the calls of all signals return.

use futures_util::future::BoxFuture;
use quorate_api::ApiError;
use serde::{Deserialize, Serialize};

/// The most entries of a list of keys, values, operations or streams.
pub const MAX_LISTED: usize = 10_000;

/// The result of a call.
pub type Reply<'a, T> = BoxFuture<'a, Result<T, ApiError>>;

/// Distinct entries, in ascending order.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Listed<T> {
    /// At most [`MAX_LISTED`] entries.
    pub entries: Vec<T>,
    /// Whether there may be more, because the limit or the time ran out.
    pub is_incomplete: bool,
}

/// The outcome of restoring records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Restored {
    /// How many of the records the tenant didn't have.
    pub added: u64,
    /// For how long the tenant keeps such records.
    pub retention_ms: u64,
}
