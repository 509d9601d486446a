//! Turns writes into log entries: decides which parts the leader of a shard admits, and builds the entry that it
//! proposes for a batch of parts.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_api::ApiError;
use quorate_cluster::groups::{self, BatchLimits, Proposer, Replica};
use quorate_cluster::{Gate, propose_error};
use quorate_fault::mutant;
use quorate_proto::ErrorCode;
use quorate_raft_log::{GroupStatus, Role};
use quorate_replica::decode_outcome;
use quorate_storage::{PartOutcome, check_part, encode_write_entry};

/// The maximum size of a part with a node's own metrics that is stored even while `Room` reports a shortage for its
/// shard. Such parts usually take a few tens of KiB. A larger part is admitted by the same rules as any other part.
const MAX_OWN_PART_BYTES: usize = 1 << 20;

/// Where the samples of a write come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// Any client. Such writes are refused while their shard has no room, that is, while `Room` reports a shortage.
    Outside,
    /// A node's own metrics. They are stored even if the shard has no room, because they report that shortage. They
    /// are still refused if this node's disk is at its floor. Each node sends one batch of them at a time.
    OwnMetrics,
}

impl Origin {
    fn ignores_shortages(self, part_bytes: usize) -> bool {
        self == Origin::OwnMetrics && part_bytes <= MAX_OWN_PART_BYTES
    }
}

/// A committed and applied part.
#[derive(Debug, Clone)]
pub struct Committed {
    /// The outcome of applying the part.
    pub outcome: PartOutcome,
    /// Term of the entry.
    pub term: u64,
    /// Log index of the entry.
    pub index: u64,
}

/// The batchers of the shards on this node.
pub struct Batchers {
    batchers: groups::Batchers<WriteEntries>,
    gate: Arc<Gate>,
}

impl Batchers {
    /// Creates batchers that batch within `limits` and propose while `gate` is open.
    pub fn new(limits: BatchLimits, gate: Arc<Gate>) -> Batchers {
        Batchers {
            batchers: groups::Batchers::new(limits, WriteEntries { gate: gate.clone() }),
            gate,
        }
    }

    /// Commits a part at a leader replica. The caller must have checked that the part is well-formed.
    pub(crate) async fn submit(
        &self,
        replica: &Arc<Replica>,
        part: Bytes,
        origin: Origin,
    ) -> Result<Committed, ApiError> {
        self.gate.stamp()?;
        if origin.ignores_shortages(part.len()) {
            self.gate.room().admit_own_metrics(replica.id())?;
        } else {
            self.gate.room().admit(replica.id())?;
        }
        self.batchers.submit(replica, part).await
    }

    /// Returns the number of parts that are queued for a shard.
    pub fn depth(&self, shard: u32) -> usize {
        self.batchers.depth(shard)
    }
}

struct WriteEntries {
    gate: Arc<Gate>,
}

impl Proposer for WriteEntries {
    type Outcome = Committed;

    async fn propose(&self, replica: &Replica, parts: Vec<Bytes>) -> Result<Vec<Committed>, ApiError> {
        commit(replica, &parts, self.gate.stamp()?).await
    }
}

async fn commit(replica: &Replica, parts: &[Bytes], now_ms: i64) -> Result<Vec<Committed>, ApiError> {
    let entry = encode_write_entry(now_ms, parts);
    if mutant!("ack_before_quorum") {
        return respond_early(replica, entry, parts, |status| status.last_log).await;
    }
    if mutant!("reply_before_apply") {
        let committed = |status: &GroupStatus| status.committed.map(|at| at.index);
        return respond_early(replica, entry, parts, committed).await;
    }
    let committed = replica
        .group()
        .propose(entry)
        .await
        .map_err(|e| propose_error(&e))?;
    let internal = |what: String| ApiError::new(ErrorCode::Internal, what);
    let outcomes = decode_outcome(&committed.reply)
        .map_err(|e| internal(format!("shard {}: unreadable outcome: {e}", replica.id())))?;
    if outcomes.len() != parts.len() {
        return Err(internal(format!(
            "shard {}: {} outcomes for {} parts",
            replica.id(),
            outcomes.len(),
            parts.len()
        )));
    }
    let term = committed.position.term;
    let index = committed.position.index;
    Ok(outcomes
        .into_iter()
        .map(|outcome| Committed { outcome, term, index })
        .collect())
}

/// A planted bug: proposes the entry, and responds as soon as `reached` returns an index beyond the last one that the
/// log had before the proposal. The outcome of apply is not known yet, so every sample is reported as stored.
async fn respond_early(
    replica: &Replica,
    entry: Bytes,
    parts: &[Bytes],
    reached: fn(&GroupStatus) -> Option<u64>,
) -> Result<Vec<Committed>, ApiError> {
    let before = replica.group().status();
    let group = replica.group().clone();
    let proposed = tokio::spawn(async move { group.propose(entry).await });
    let there = |now: &GroupStatus| now.role == Role::Leader && reached(now) > before.last_log;
    tokio::select! {
        biased;
        Ok(Err(error)) = proposed => return Err(propose_error(&error)),
        Ok(_) = replica.group().wait_for("the entry", Duration::from_secs(60), there) => {}
        else => return Err(ApiError::new(ErrorCode::NotLeader, "the shard's replica was closed; retry")),
    }
    let term = before.term;
    let index = before.last_log.unwrap_or(0) + 1;
    let stored = |part: &Bytes| check_part(part).map_or(0, |info| info.samples);
    let outcome = |part| PartOutcome {
        stored: stored(part),
        ..PartOutcome::default()
    };
    Ok(parts
        .iter()
        .map(|part| Committed {
            outcome: outcome(part),
            term,
            index,
        })
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_own_metrics_of_a_bounded_size_pass_a_shortage() {
        assert!(Origin::OwnMetrics.ignores_shortages(MAX_OWN_PART_BYTES));
        assert!(!Origin::OwnMetrics.ignores_shortages(MAX_OWN_PART_BYTES + 1));
        assert!(!Origin::Outside.ignores_shortages(1));
    }
}
