//! Stores the dashboards and annotations of tenants as rows of the rules group
//! (docs/internals/adr/0030-dashboards-in-the-rules-group.md).
//!
//! The node that receives a request parses and compresses the dashboard, in [`Dashboards`]. The group sees only
//! compressed text: the ruler passes each [`Request`] to [`decide`], and commits the rows that this function returns.

mod annotations;
mod decide;
mod limits;
mod memory;
mod request;
mod rows;
mod service;
#[cfg(test)]
mod tests;
mod versions;

pub use decide::{Decision, decide};
pub use limits::Limits;
pub use memory::{held_bytes, replaced_bytes};
pub use request::{Change, DashboardGroup, Draft, Request, Response};
pub use rows::{PREFIX, Packed, is_own_key, read_row, tenant_prefix};
pub use service::Dashboards;
