//! Keeps some of openraft's errors out of the log. openraft both logs and returns them, and they don't mean that the
//! node has failed.

use std::fmt::Debug;

use tracing::field::Field;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;

/// Hides the errors that openraft both logs and returns.
pub(super) struct HideReturnedErrors;

impl<S: Subscriber> Layer<S> for HideReturnedErrors {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        if *event.metadata().level() != Level::ERROR {
            return true;
        }
        match event.metadata().target() {
            // A refused membership change only means that the leader has just changed. The reconciler warns if changes
            // keep failing.
            "openraft::raft::api::management" => false,
            // Keep only the error about a running group that doesn't answer: that is a bug, and nothing else reports
            // it. A call to a stopped group is normal while a node stops, and a group that stops by itself logs its
            // reason under another target.
            "openraft::raft::raft_inner" => mentions(event, "while RaftCore is running"),
            _ => true,
        }
    }
}

fn mentions(event: &Event<'_>, text: &str) -> bool {
    let mut is_found = false;
    event.record(&mut |_: &Field, value: &dyn Debug| is_found |= format!("{value:?}").contains(text));
    is_found
}

#[cfg(test)]
mod tests {
    use std::io::{self, Read as _};
    use std::sync::Arc;

    use tracing::{error, warn};
    use tracing_subscriber::layer::SubscriberExt as _;

    use super::*;

    #[test]
    fn only_the_errors_of_stopped_groups_and_of_membership_changes_are_hidden() {
        let (mut reader, writer) = io::pipe().unwrap();
        let lines = tracing_subscriber::fmt::layer().with_writer(Arc::new(writer));
        let subscriber = tracing_subscriber::registry().with(lines.and_then(HideReturnedErrors));
        tracing::subscriber::with_default(subscriber, || {
            error!(target: "openraft::raft::api::management", "hidden: not the leader");
            error!(target: "openraft::raft::raft_inner", "hidden: failed to send RaftMsg to RaftCore");
            error!(target: "openraft::raft::raft_inner", "shown: response dropped without a reply while RaftCore is running");
            warn!(target: "openraft::raft::raft_inner", "shown: a warning");
            error!(target: "openraft::core::raft_core", "shown: the reason of a stop");
        });
        let mut log = String::new();
        reader.read_to_string(&mut log).unwrap();
        let counts = ["shown", "hidden"].map(|word| log.matches(word).count());
        assert_eq!(counts, [3, 0], "{log}");
    }
}
