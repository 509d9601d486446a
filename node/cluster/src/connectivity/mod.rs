//! Which links between the nodes work, and what follows from that: relays, and the choice of leaders
//! (`docs/internals/adr/0032-half-working-networks.md`).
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
