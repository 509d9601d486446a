//! Finds damaged replicas of shards and record groups, and has them replaced from intact ones
//! (`docs/internals/scrub.md`).
//!
//! Each node reads its own replicas and reports to the meta group. The leader of a group begins the repair.

mod passes;
mod repairs;
mod schedule;
mod scrubber;

pub use scrubber::{Scrubber, ScrubberContext};

/// Scrubs this node's replicas, reports their damage, and begins the repairs of the groups that it leads. It never returns.
pub async fn run(scrubber: std::sync::Arc<Scrubber>) {
    // The loops are separate, so that no repair waits for a scrub's disk reads or for its rate limit.
    tokio::join!(
        passes::keep_scrubbing(&scrubber),
        repairs::keep_repairing(&scrubber)
    );
}
