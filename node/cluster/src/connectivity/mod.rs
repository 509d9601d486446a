//! Tracks which links between the nodes work. The choice of leaders and of relays depends on that. A relay is a third
//! node that carries the traffic of a link that is down (`docs/internals/adr/0032-half-working-networks.md`).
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
