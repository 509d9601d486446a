//! The audit log: who changed what. The meta group stores it.

use std::sync::Arc;

use quorate_api::{ApiError, Change};

use crate::level;
use crate::meta::{Command, StoredChange};
use crate::meta_replica::MetaReplica;
use crate::peers::Peers;
use crate::view::CurrentView;

/// The maximum length of a change's description. A longer description is truncated.
const MAX_DESCRIPTION_CHARS: usize = 1_000;

/// Adds records to the audit log, from any node.
#[derive(Clone)]
pub struct Audit {
    /// The nodes through which the leader of the meta group is reached.
    pub peers: Arc<Peers>,
    /// The view, for the format level.
    pub view: Arc<CurrentView>,
    /// This node's replica of the meta group.
    pub meta: MetaReplica,
}

impl Audit {
    /// Records a change that is about to be made in a group other than the meta group. Call this before making the
    /// change, so that no change lacks its record.
    pub async fn record(&self, change: Change) -> Result<(), ApiError> {
        let command = Command::Record(logged(change));
        // The first release can't store records. At its format level, the change only appears in this node's log
        // output.
        if self.view.known()?.level > level::FIRST {
            self.meta.command(&self.peers, &command).await?;
        }
        Ok(())
    }

    /// Wraps a command of the meta group with its record, so that both are applied or neither.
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
    let what = what.chars().take(MAX_DESCRIPTION_CHARS).collect();
    StoredChange {
        time_ms,
        who,
        from,
        what,
    }
}
