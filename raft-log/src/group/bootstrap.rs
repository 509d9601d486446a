//! How the initial voters start a new group (RFT-19).
//!
//! openraft's `initialize` isn't used, because it refuses a replica that has voted. If the first candidate failed
//! before it had sent an entry, the replicas that voted for it would never learn the membership, and none of them could
//! stand for election.

use std::io;
use std::time::Duration;

use openraft::{AsyncRuntime, Raft};
use quorate_fault::mutant;

use crate::config::Bootstrap;
use crate::force::voters_record;
use crate::log::{DeviceOp, LogWriter, RecoveredLog};
use crate::machine::Machine;
use crate::position::{LogKey, LogPosition};
use crate::type_config::TypeConfig;

/// Stores the first entry of an empty log, which names the voters. Every initial voter stores the same entry.
pub(super) async fn store_voters(
    writer: &LogWriter,
    log: LogKey,
    recovered: &mut RecoveredLog,
    bootstrap: &Bootstrap,
) -> io::Result<()> {
    if mutant!("only_candidate_knows_voters") && !bootstrap.delay.is_zero() {
        return Ok(());
    }
    let position = LogPosition::new(0, 0);
    let record = voters_record(position, &bootstrap.voters)?;
    writer.durable(DeviceOp::Append(log, vec![record])).await?;
    recovered.first = Some(position.index);
    recovered.last = Some(position);
    Ok(())
}

/// Starts the group's first election after `delay`, unless another voter has started one by then.
pub(super) async fn first_election<R: AsyncRuntime>(raft: Raft<TypeConfig<R>, Machine<R>>, delay: Duration) {
    let wait = raft.wait(Some(delay));
    let begun = wait.metrics(|metrics| metrics.current_term > 0, "the first election");
    if begun.await.is_err() {
        // An election may already be under way, because the metrics don't show a vote that is still being synced. Use a
        // pre-vote, so that this replica doesn't unseat the winner of that election.
        let with_pre_vote = true;
        // The call fails only if the replica has stopped, which its status reports.
        let _ = raft.trigger().elect(with_pre_vote).await;
    }
}
