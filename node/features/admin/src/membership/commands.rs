//! Turns an operator's request into commands of the meta group, or refuses it.

use std::collections::BTreeSet;

use quorate_api::settings::{REBALANCE, SETTINGS, Setting};
use quorate_api::{ApiError, MembershipChange};
use quorate_cluster::level;
use quorate_cluster::meta::{
    Cluster, Command, MemberCommand, MetaState, NodeState, Reply, ScrubCommand, SettingChange,
};
use quorate_fault::mutant;
use quorate_proto::ErrorCode;
use quorate_proto::v1::{PlanMovesRequest, SetNodeRequest, SetSettingsRequest};

/// The longest maintenance window. Every window must end, because the replicas of a node in a forgotten window would
/// never be rebuilt elsewhere.
const MAX_MAINTENANCE_DAYS: u64 = 30;
const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// Why a request is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum MembershipError {
    #[error("the cluster is still forming; retry")]
    Forming,
    #[error("nodes can't change while an upgrade isn't finished; run `quorate cluster finalize` first")]
    Unfinalized,
    #[error("the request names no {0}")]
    Empty(&'static str),
    #[error(
        "a maintenance window lasts at most {MAX_MAINTENANCE_DAYS} days; drain a node that is away for longer"
    )]
    LongMaintenance,
    #[error(
        "lowering the replication factor from {from} to {to} deletes replicas; confirm it with allow_fewer_replicas"
    )]
    Unconfirmed { from: u32, to: u32 },
    #[error("the replicas of node {node} can't be moved, so nothing was changed: {obstacle}")]
    Undrainable { node: u64, obstacle: String },
    /// The meta group refuses the command, with this message.
    #[error("{0}")]
    Refused(String),
}

impl From<MembershipError> for ApiError {
    fn from(error: MembershipError) -> ApiError {
        let code = match error {
            MembershipError::Forming => ErrorCode::Starting,
            _ => ErrorCode::BadData,
        };
        ApiError::new(code, error.to_string())
    }
}

/// Returns the cluster, or fails if it is still forming or not all of its nodes understand membership commands.
pub(super) fn supported(cluster: Option<Cluster>) -> Result<Cluster, MembershipError> {
    match cluster {
        None => Err(MembershipError::Forming),
        Some(cluster) if cluster.level < level::MEMBERS => Err(MembershipError::Unfinalized),
        Some(cluster) => Ok(cluster),
    }
}

/// The cluster as it would be after `commands`.
pub(super) fn applied(cluster: Cluster, commands: &[MemberCommand]) -> Result<Cluster, MembershipError> {
    let mut state = MetaState {
        cluster: Some(cluster),
    };
    for command in commands {
        if let Reply::Refused(why) = state.apply(Command::Members(command.clone())) {
            return Err(MembershipError::Refused(why));
        }
    }
    supported(state.cluster)
}

/// Returns the nodes that `command` newly drains or removes. The caller refuses a command if the moves off these nodes
/// are blocked. A repeated command has no such nodes, so it is never refused for that reason.
pub(super) fn drained_by(command: &MemberCommand, state_of: impl Fn(u64) -> NodeState) -> Vec<u64> {
    let MemberCommand::SetState { nodes, state } = command else {
        return Vec::new();
    };
    let is_new = |node: &u64| match (state_of(*node), state) {
        (_, NodeState::Active) => false,
        (NodeState::Active, _) | (NodeState::Draining, NodeState::Removing) => true,
        _ => mutant!("repeated_removal_refused"),
    };
    nodes.iter().copied().filter(is_new).collect()
}

/// Returns the commands that `request` describes, so that a plan can show their effect.
pub(super) fn for_plan(request: PlanMovesRequest) -> Vec<MemberCommand> {
    let states = [
        (request.undrain, NodeState::Active),
        (request.drain, NodeState::Draining),
    ];
    let states = states.into_iter().filter(|(nodes, _)| !nodes.is_empty());
    let states = states.map(|(nodes, state)| set_state(nodes.into_iter().collect(), state));
    let rebalance = request
        .rebalance
        .then(|| MemberCommand::Set(vec![SettingChange::new(&REBALANCE, 1)]));
    states.chain(rebalance).collect()
}

/// Returns the command that makes a change. Returns `None` if the change removes nodes that are all gone already, as in
/// a retry.
pub(super) fn for_change(
    change: MembershipChange,
    cluster: &Cluster,
    now_ms: i64,
) -> Result<Option<MemberCommand>, MembershipError> {
    use MembershipChange::{Drain, Maintenance, Node, Remove, Scrub, Settings, Undrain};
    Ok(Some(match change {
        Drain(nodes) | Undrain(nodes) | Remove(nodes) if nodes.is_empty() => {
            return Err(MembershipError::Empty("node"));
        }
        Drain(nodes) => set_state(nodes, NodeState::Draining),
        Undrain(nodes) => set_state(nodes, NodeState::Active),
        Remove(nodes) if nodes.is_subset(&cluster.members.removed) => return Ok(None),
        Remove(nodes) => set_state(&nodes - &cluster.members.removed, NodeState::Removing),
        Maintenance { duration_ms, .. } if duration_ms > MAX_MAINTENANCE_DAYS * DAY_MS => {
            return Err(MembershipError::LongMaintenance);
        }
        Maintenance { node, duration_ms } => MemberCommand::SetMaintenance {
            node,
            until_ms: (duration_ms > 0).then(|| now_ms.saturating_add_unsigned(duration_ms)),
        },
        Node(SetNodeRequest {
            zone: None,
            weight: None,
            ..
        }) => return Err(MembershipError::Empty("zone or weight")),
        Node(SetNodeRequest { node, zone, weight }) => MemberCommand::SetNode { node, zone, weight },
        Scrub => MemberCommand::Scrub(ScrubCommand::Request),
        Settings(request) => set(request, cluster.replication_factor)?,
    }))
}

fn set_state(nodes: BTreeSet<u64>, state: NodeState) -> MemberCommand {
    let nodes = nodes.into_iter().collect();
    MemberCommand::SetState { nodes, state }
}

fn set(request: SetSettingsRequest, from: u32) -> Result<MemberCommand, MembershipError> {
    // A factor of 0 is left to the meta group, which refuses it with a better message.
    if let Some(to) = request.replication_factor.filter(|to| (1..from).contains(to))
        && !request.allow_fewer_replicas
    {
        return Err(MembershipError::Unconfirmed { from, to });
    }
    let change = |setting: &Setting| Some(SettingChange::new(setting, (setting.requested)(&request)?));
    let settings: Vec<SettingChange> = SETTINGS.iter().filter_map(change).collect();
    if settings.is_empty() {
        Err(MembershipError::Empty("setting"))
    } else {
        Ok(MemberCommand::Set(settings))
    }
}

#[cfg(test)]
mod tests {
    use quorate_api::settings::REPLICATION_FACTOR;

    use super::*;

    #[test]
    fn a_lower_replication_factor_needs_confirming() {
        let request = |factor, allow_fewer_replicas| SetSettingsRequest {
            replication_factor: Some(factor),
            allow_fewer_replicas,
            ..SetSettingsRequest::default()
        };
        assert_eq!(
            set(request(1, false), 3),
            Err(MembershipError::Unconfirmed { from: 3, to: 1 })
        );
        for (factor, is_confirmed) in [(1_u32, true), (3, false), (5, false)] {
            let command = MemberCommand::Set(vec![SettingChange::new(&REPLICATION_FACTOR, factor.into())]);
            assert_eq!(set(request(factor, is_confirmed), 3), Ok(command));
        }
        assert_eq!(
            set(SetSettingsRequest::default(), 3),
            Err(MembershipError::Empty("setting"))
        );
    }

    #[test]
    fn a_plan_takes_nodes_back_before_it_drains_others() {
        let commands = for_plan(PlanMovesRequest {
            drain: vec![5, 4, 5],
            undrain: vec![3],
            rebalance: false,
        });
        let drained = commands
            .iter()
            .map(|command| drained_by(command, |_| NodeState::Active));
        assert_eq!(drained.collect::<Vec<_>>(), [&[][..], &[4, 5]]);
    }

    #[test]
    fn a_repeated_drain_or_removal_begins_nothing() {
        let states = [NodeState::Active, NodeState::Draining, NodeState::Removing];
        let begun =
            states.map(|state| drained_by(&set_state([0, 1, 2].into(), state), |node| states[node as usize]));
        assert_eq!(begun, [&[][..], &[0], &[0, 1]]);
    }
}
