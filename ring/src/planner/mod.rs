//! Which replicas and leaders of a running cluster have to move (`docs/internals/planner.md`).
//!
//! [`plan`] starts from where the replicas will be after the moves under way. So it can be called again at any time, and it
//! keeps no state between calls.

mod layout;
mod leaders;
mod model;
mod rebalance;
mod shares;
mod voters;

pub use model::{
    Blocked, Cluster, Group, GroupKind, Health, LeaderChange, Learners, MAX_META_VOTERS, Node, Obstacle,
    Plan, PlannedMove, Reason,
};

use crate::RingError;
use layout::Layout;
use rebalance::Scope;

/// Plans the moves that `cluster` needs. In order, the goals are: repairs, drains, the replication factor, spreading
/// over zones, balancing bytes by weight, and balancing leaders. A group has at most one move in a plan.
///
/// # Errors
/// Refuses a node that is listed twice, a weight or factor out of range, and a replica on a node that isn't listed.
pub fn plan(cluster: &Cluster) -> Result<Plan, RingError> {
    let mut layout = Layout::new(cluster)?;
    let mut blocked = voters::restore(&mut layout);
    // Don't rebalance while a node with shards is down, because the right balance depends on whether it comes back.
    let rebalances = cluster.rebalance && layout.are_all_holders_up();
    if rebalances {
        blocked.extend(voters::spread_over_zones(&mut layout));
    }
    rebalance::even_out(&mut layout, Scope::PlannedReplicas);
    if rebalances {
        rebalance::even_out(&mut layout, Scope::AllReplicas);
    }
    let moves = layout.moves();
    let is_settled = moves.is_empty() && cluster.groups.iter().all(|group| !group.is_moving);
    Ok(Plan {
        leaders: if rebalances && is_settled {
            leaders::even_out(&layout)
        } else {
            Vec::new()
        },
        learners: layout.learners(),
        moves,
        blocked,
    })
}
