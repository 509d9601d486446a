//! Decides which replicas and leaders move, and begins those moves (`docs/internals/planner.md`).
//!
//! The nodes' reports form a survey. An assessment combines the meta state with a survey: it says which nodes are lost,
//! and holds the plan from [`quorate_ring::planner`]. Any node can show an assessment as a [`Status`], and the leader
//! of the meta group turns it into commands. Only the [`Planner`] itself reads a clock or the network.

mod assessment;
mod commands;
mod healing;
mod stalls;
mod status;
mod survey;
mod task;
#[cfg(test)]
mod tests;

pub use assessment::future_voters;
pub use healing::{Healing, HealingBlocked};
pub use quorate_ring::planner::{Blocked, LeaderChange, Obstacle, PlannedMove, Reason};
pub use status::{Delay, DelayedMove, MoveStatus, NodeStatus, StallCause, Status};
pub use task::{Planner, PlannerContext};
