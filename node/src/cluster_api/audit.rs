//! Keeps the record of who changed what, in the meta group.

use std::sync::Arc;

use quorate_api::{ApiError, Change};
use quorate_cluster::meta::{Command, StoredChange};
use quorate_cluster::{CurrentView, MetaReplica, Peers, level};

/// Most characters of a record.
const MAX_WORDS: usize = 1_000;

#[derive(Clone)]
pub(crate) struct Audit {
    pub peers: Arc<Peers>,
    pub view: Arc<CurrentView>,
    pub meta: MetaReplica,
}

impl Audit {
    /// For a change that another group makes: first the record, then the deed.
    pub(super) async fn record(&self, change: Change) -> Result<(), ApiError> {
        let command = Command::Record(logged(change));
        // The first release can't keep it; the log of this node has it.
        if self.view.known()?.level > level::FIRST {
            self.meta.command(&self.peers, &command).await?;
        }
        Ok(())
    }

    /// For a change of the meta group: the command with its record inside.
    pub(crate) async fn recorded(&self, change: Change, command: Command) -> Result<Command, ApiError> {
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
    let what = what.chars().take(MAX_WORDS).collect();
    StoredChange {
        time_ms,
        who,
        from,
        what,
    }
}
