//! Parts of queries, evaluated at the replicas that hold the series: `client` sends a part to a replica, `evaluate`
//! runs the part over a replica, `message` encodes requests and responses, and `receiver` unpacks a response.
//!
//! Results are sent instead of the samples that they are computed from. A replica must satisfy the same read level as
//! for a read of its samples. If a replica fails, another replica is asked.

mod client;
mod evaluate;
pub(super) mod message;
mod receiver;

use std::sync::atomic::{AtomicU64, Ordering};

use quorate_api::{ApiError, ParsedQuery};
use quorate_proto::ErrorCode;
use quorate_query::ast::functions::FunctionSpec;
use quorate_query::part::{PartRequest, PartSpec};

use crate::fetched::{Fetched, FetchedPart};
use crate::memory::Lease;

pub(super) use client::at_node;
pub(super) use evaluate::{ReplicaSource, evaluate, here};
pub(super) use receiver::unpack_fetched;

/// The version of the push-down protocol. It covers the numbering of expressions, the states of aggregations, which
/// labels remain, and how functions use start timestamps. A node that doesn't know a request's version sends samples
/// instead of a result.
pub(super) const VERSION: u32 = 3;
/// The protocol version for a query that calls Quorate's own functions. A node that knows only [`VERSION`] can't parse
/// such a query.
pub(super) const VERSION_WITH_EXTENSIONS: u32 = 4;
/// The protocol version for a part with a join or with `absent_over_time`. Releases up to 0.7.0 can't evaluate such a
/// part.
pub(super) const VERSION_WITH_JOINS_AND_ABSENCE: u32 = 5;

/// The memory that one number of a response takes, together with its step.
const BYTES_PER_NUMBER: u64 = 12;

/// Returns the oldest protocol version that supports the requested part of `query`.
pub(super) fn version(query: &ParsedQuery, request: &PartRequest<'_>) -> u32 {
    if request.has_join || request.is_absence {
        VERSION_WITH_JOINS_AND_ABSENCE
    } else if query.expr.calls(FunctionSpec::is_extension) {
        VERSION_WITH_EXTENSIONS
    } else {
        VERSION
    }
}

/// A part that several shards are asked to evaluate.
#[derive(Debug)]
pub(super) struct PushDown {
    query: std::sync::Arc<ParsedQuery>,
    spec: PartSpec,
    /// The oldest protocol version that supports this part.
    version: u32,
    /// How many more numbers may be received, from all shards together.
    room: AtomicU64,
    /// The memory that the responses take.
    memory: std::sync::Arc<Lease>,
}

impl PushDown {
    pub(super) fn new(
        query: std::sync::Arc<ParsedQuery>,
        spec: PartSpec,
        version: u32,
        memory: std::sync::Arc<Lease>,
    ) -> PushDown {
        let room = AtomicU64::new(spec.max_samples);
        PushDown {
            query,
            spec,
            version,
            room,
            memory,
        }
    }

    /// Takes the result of this part over `shard` out of `fetched`, if a batch has fetched that result.
    pub(super) fn take_from(&self, fetched: &Fetched, shard: u32) -> Option<FetchedPart> {
        fetched.take(shard, &self.query, &self.spec)
    }

    /// Returns an empty reservation for the response of one replica.
    fn room(&self) -> Room<'_> {
        Room { part: self, taken: 0 }
    }
}

/// The memory that one response has reserved, out of the limit for all responses. It is released if the response fails.
struct Room<'p> {
    part: &'p PushDown,
    taken: u64,
}

impl Room<'_> {
    /// Reserves room for more numbers. Fails if they exceed the query's limits.
    fn take(&mut self, numbers: u64) -> Result<(), ApiError> {
        let take = |room: u64| room.checked_sub(numbers);
        let taken = self
            .part
            .room
            .try_update(Ordering::Relaxed, Ordering::Relaxed, take);
        let room = taken.map_err(|_| {
            let message = format!(
                "query processing would load too many samples into memory: the limit is read.max_samples={}",
                self.part.spec.max_samples
            );
            ApiError::new(ErrorCode::QueryLimit, message)
        })?;
        self.taken += numbers;
        let all = self.part.spec.max_samples - room + numbers;
        self.part.memory.receive(all.saturating_mul(BYTES_PER_NUMBER))
    }

    /// Keeps the reservation, because the response is complete.
    fn keep(mut self) {
        self.taken = 0;
    }
}

impl Drop for Room<'_> {
    fn drop(&mut self) {
        self.part.room.fetch_add(self.taken, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use quorate_cluster::memory::MemoryBudget;
    use quorate_query::Features;

    use super::*;
    use crate::memory::{Purpose, QueryMemory};

    #[test]
    fn an_answer_that_broke_off_gives_its_room_back() {
        let spec = PartSpec {
            expression: 0,
            may_prune: false,
            query_times: (0, 0, 0),
            start_ms: 0,
            step_ms: 0,
            steps: 1,
            lookback_ms: 1,
            default_subquery_step_ms: 1,
            delayed_name_removal: false,
            use_start_timestamps: false,
            max_samples: 10,
            max_memory_bytes: 1,
            max_steps: 1,
        };
        let memory = QueryMemory::new(MemoryBudget::new(1 << 30), 1 << 20);
        let query = std::sync::Arc::new(ParsedQuery::parse("x".into(), Features::NONE).unwrap());
        let part = PushDown::new(
            query,
            spec,
            VERSION,
            memory.lease(Purpose::Received, "a", std::time::Instant::now()),
        );
        let mut broken = part.room();
        broken.take(8).unwrap();
        assert_eq!(broken.take(3).unwrap_err().code, ErrorCode::QueryLimit);
        drop(broken);
        let mut complete = part.room();
        complete.take(8).unwrap();
        complete.keep();
        assert!(part.room().take(3).is_err());
        assert!(part.room().take(2).is_ok());
    }
}
