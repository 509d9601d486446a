//! The audit log, which the meta group stores.

use std::sync::Arc;

use quorate_api::{ApiError, Change};
use quorate_cluster::meta::{Command, StoredChange};
use quorate_cluster::{CurrentView, MetaReplica, Peers, level};

/// Most characters of a record.
const MAX_RECORD_CHARS: usize = 1_000;

/// Writes the audit log.
#[derive(Clone)]
pub struct Audit {
    /// The other nodes.
    pub peers: Arc<Peers>,
    /// This node's view of the meta group's state.
    pub view: Arc<CurrentView>,
    /// This node's replica of the meta group.
    pub meta: MetaReplica,
}

impl Audit {
    /// Writes the record of a change that another group will make. Call it before making the change.
    pub(super) async fn record(&self, change: Change) -> Result<(), ApiError> {
        let command = Command::Record(logged(change));
        // The first release can't keep it; the log of this node has it.
        if self.view.known()?.level > level::FIRST {
            self.meta.command(&self.peers, &command).await?;
        }
        Ok(())
    }

    /// Wraps a command of the meta group with its record, so that both are committed together.
    pub async fn recorded(&self, change: Change, command: Command) -> Result<Command, ApiError> {
        if self.view.known()?.level < level::RECORDED {
            self.record(change).await?;
            return Ok(command);
        }
        Ok(Command::Recorded(logged(change), Box::new(command)))
    }
}

fn logged(change: Change) -> StoredChange {
    let Change {
        time_ms,
        who,
        from,
        what,
    } = change;
    tracing::info!(who, from, what, "change");
    let what = what.chars().take(MAX_RECORD_CHARS).collect();
    StoredChange {
        time_ms,
        who,
        from,
        what,
    }
}
