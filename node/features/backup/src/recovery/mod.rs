//! Revives a cluster from its survivors, after groups have lost their majority.
//!
//! A client collects a survey from each survivor, asks one survivor to make the plan, and sends the plan to all of
//! them. Each node stores the plan and restarts. Before it opens any group, it adopts the cluster's new origin, and
//! makes each replica that the plan has chosen the only voter of its group. Groups that have kept their majority only
//! drop the replicas of the lost nodes.

mod assessment;
mod pending;
mod plan;
mod service;
mod source;
mod survey;
#[cfg(test)]
mod tests;

pub use pending::{PendingError, adopt_origin, force_groups};
pub use service::Recovery;
