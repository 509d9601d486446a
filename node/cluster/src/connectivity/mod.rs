//! Tracks which links between the nodes work. From that it chooses leaders, and relays: third nodes that carry the
//! traffic of a link that is down (`docs/internals/adr/0032-half-working-networks.md`).
//!
//! This module has no clock and no network, so the simulation runs it too. [`Peers`](crate::Peers) feeds it with probes.

mod check;
mod hold_down;
mod leadership;
mod link;
mod rating;
mod report;
mod table;
#[cfg(test)]
mod tests;

pub use check::{Checked, Connection, Prober, SUSPECT_AFTER, check_link};
pub use leadership::{Candidates, Handover, LeaderChoice};
pub use link::{LinkState, PING_TIMEOUT, Reach};
pub use rating::{Drawback, Voters};
pub use table::{Connectivity, LinkStatus};
