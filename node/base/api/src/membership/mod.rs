//! Draining and removing nodes, and the moves of replicas between them.

mod names;

use std::collections::BTreeSet;
use std::fmt;

use futures_util::future::BoxFuture;
use quorate_proto::v1::{
    MembershipStatus, NodeEndpoint, PlanMovesRequest, SetNodeRequest, SetSettingsRequest,
};

use crate::settings::SETTINGS;
use crate::{ApiError, Change};

pub use names::EnumName;

/// A change that an operator requests. Its `Display` text is recorded in the audit log.
#[derive(Debug, Clone, PartialEq)]
pub enum MembershipChange {
    /// Moves all replicas off nodes.
    Drain(BTreeSet<u64>),
    /// Lets nodes hold replicas again.
    Undrain(BTreeSet<u64>),
    /// Drains nodes, and then removes them.
    Remove(BTreeSet<u64>),
    /// Begins or ends a maintenance window.
    Maintenance {
        /// The node.
        node: u64,
        /// The length of the window from now; 0 ends it.
        duration_ms: u64,
    },
    /// Overrides a node's zone or weight.
    Node(SetNodeRequest),
    /// Changes settings of the cluster.
    Settings(SetSettingsRequest),
    /// Scrubs all replicas now.
    Scrub,
}

impl fmt::Display for MembershipChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Drain(nodes) => write_nodes(f, "drain", nodes),
            Self::Undrain(nodes) => write_nodes(f, "undrain", nodes),
            Self::Remove(nodes) => write_nodes(f, "remove", nodes),
            Self::Maintenance { node, duration_ms: 0 } => write!(f, "end the maintenance of node {node}"),
            Self::Maintenance { node, duration_ms } => {
                write!(f, "begin a maintenance of node {node} for {duration_ms} ms")
            }
            Self::Scrub => f.write_str("start a scrub"),
            Self::Node(change) => {
                write!(f, "change node {}:", change.node)?;
                write_value(f, "zone", change.zone.as_ref())?;
                write_value(f, "weight", change.weight)
            }
            Self::Settings(change) => {
                f.write_str("change the cluster's settings:")?;
                SETTINGS.iter().try_for_each(|setting| {
                    write_value(
                        f,
                        setting.field,
                        (setting.requested)(change).map(|value| setting.show(value)),
                    )
                })
            }
        }
    }
}

fn write_nodes(f: &mut fmt::Formatter<'_>, verb: &str, nodes: &BTreeSet<u64>) -> fmt::Result {
    write!(f, "{verb} node{}", if nodes.len() == 1 { "" } else { "s" })?;
    nodes.iter().try_for_each(|node| write!(f, " {node}"))
}

fn write_value(f: &mut fmt::Formatter<'_>, key: &str, value: Option<impl fmt::Display>) -> fmt::Result {
    value.map_or(Ok(()), |value| write!(f, " {key}={value}"))
}

/// The nodes of the cluster, and the moves of replicas between them.
pub trait MembershipApi: Send + Sync {
    /// Returns the nodes, the placement and the moves as this node sees them. Needs no quorum.
    fn status(&self) -> BoxFuture<'_, Result<MembershipStatus, ApiError>>;
    /// Whether any replica is moving or damaged, or any node is in maintenance or isn't active. This is answered
    /// without asking other nodes.
    fn is_changing(&self) -> bool;
    /// The addresses of all members.
    fn endpoints(&self) -> Result<Vec<NodeEndpoint>, ApiError>;
    /// Returns the status as it would be after a change. Fails if the change would be refused.
    fn plan(&self, change: PlanMovesRequest) -> BoxFuture<'_, Result<MembershipStatus, ApiError>>;
    /// Stores a change with its audit record. Returns an index of the meta group's log that includes it.
    fn change(&self, change: MembershipChange, record: Change) -> BoxFuture<'_, Result<u64, ApiError>>;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_audit_log_names_only_what_changes() {
        let settings = SetSettingsRequest {
            replication_factor: Some(5),
            rebalance: Some(false),
            ..SetSettingsRequest::default()
        };
        assert_eq!(
            MembershipChange::Settings(settings).to_string(),
            "change the cluster's settings: replication_factor=5 rebalance=false"
        );
        assert_eq!(
            MembershipChange::Remove([5, 4].into()).to_string(),
            "remove nodes 4 5"
        );
    }
}
