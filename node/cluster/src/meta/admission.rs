//! The commands with which nodes are invited and admitted. Each command is idempotent.
//!
//! Enforces IDS-7.

use std::sync::Arc;

use quorate_ring::MAX_NODES;
use serde::{Deserialize, Serialize};

use super::cluster::Cluster;
use super::invitations::Invitation;
use super::moves::allot;
use super::nodes::NodeInfo;
use super::placement::META_GROUP;

/// The maximum number of invitations, used or not.
const MAX_INVITATIONS: usize = 1_024;
/// How long an invitation is kept after it has expired, so that a node that comes late learns why it is refused.
const KEPT_MS: i64 = 24 * 60 * 60 * 1_000;

/// A step of a join. Variants are stored by position, so new ones must be appended.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum AdmissionCommand {
    /// Adds an invitation, and forgets old ones.
    Invite {
        /// The SHA-256 of the invitation's secret.
        hash: [u8; 32],
        /// The invitation.
        invitation: Invitation,
        /// The time by the proposer's clock, in milliseconds since 1970.
        now_ms: i64,
    },
    /// Makes a node a member, and gives it a learner replica of the meta group. A member that has lost its data gets
    /// new replicas.
    Admit(Admit),
}

/// A node's request to be admitted.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Admit {
    /// The node. If its id is 0, it gets the id that its invitation is for, or else the next unused id.
    pub node: NodeInfo,
    /// The SHA-256 of the secret that the node has shown, or `None` if the proposer has verified its certificate
    /// instead.
    pub invitation: Option<[u8; 32]>,
    /// Identifies the data directory, so that a repeated request gets the same response.
    pub nonce: u64,
    /// The newest formats that the node knows.
    pub highest_level: u32,
    /// The time by the proposer's clock, in milliseconds since 1970.
    pub now_ms: i64,
}

/// Why an [`AdmissionCommand`] is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AdmissionError {
    /// No invitation has this secret.
    #[error("this cluster doesn't know the token; `quorate cluster invite` makes a new one")]
    UnknownToken,
    /// The invitation has expired.
    #[error("the token has expired; `quorate cluster invite` makes a new one")]
    Expired,
    /// The invitation was already used, and this request can't count as a repetition: it comes from another data
    /// directory, the invitation has expired since, or the node has joined again since.
    #[error(
        "node {0} has used the token already; `quorate cluster invite` makes one for another node, and \
         `quorate cluster invite --node {0}` one for node {0} if it has lost its data or hasn't finished joining"
    )]
    Used(u64),
    /// The node asks for an id that differs from the id in the invitation.
    #[error("the token is for node {0}; unset node_id")]
    ForOtherNode(u64),
    /// A new node wants the id of a member.
    #[error(
        "node {0} is a member already; unset node_id, or use `quorate cluster invite --node {0}` if this is that node \
         and it has lost its data"
    )]
    IdTaken(u64),
    /// The id belongs to a node that was removed.
    #[error("node {0} was removed from the cluster, and ids are never used again; join under another id")]
    Removed(u64),
    /// An invitation is for a node that isn't a member.
    #[error("node {0} is not a member; `quorate cluster status` lists the members")]
    NotMember(u64),
    /// A member has the node's address.
    #[error(
        "node {0} has the gRPC address {1}; if this is that node with an empty disk, use a token from `quorate cluster invite \
         --node {0}`. Otherwise set another grpc_advertise, or remove that node first"
    )]
    AddressTaken(u64, String),
    /// The node can't read what the cluster writes.
    #[error(
        "the node knows the formats up to level {0}, and the cluster is at {1}; install the version of the others"
    )]
    Outdated(u32, u32),
    /// The cluster has the maximum number of nodes, or no node id is left.
    #[error("the cluster has {MAX_NODES} nodes, which is the most, or no id is left; remove a node first")]
    Full,
    /// The cluster has the maximum number of invitations.
    #[error(
        "the cluster has {MAX_INVITATIONS} invitations, which is the most; each is forgotten a day after it expires"
    )]
    TooManyInvitations,
}

impl Admit {
    /// Returns the id under which the node would be admitted, or has been, without changing anything.
    pub fn check(&self, cluster: &Cluster) -> Result<u64, AdmissionError> {
        if self.highest_level < cluster.level {
            return Err(AdmissionError::Outdated(self.highest_level, cluster.level));
        }
        let id = match &self.invitation {
            Some(hash) => self.invited_id(cluster, hash)?,
            None => self.node.id,
        };
        if cluster.members.removed.contains(&id) {
            return Err(AdmissionError::Removed(id));
        }
        if !cluster.nodes.contains_key(&id) && cluster.nodes.len() >= MAX_NODES {
            return Err(AdmissionError::Full);
        }
        let mut others = cluster.nodes.values().filter(|other| other.id != id);
        match others.find(|other| other.grpc == self.node.grpc) {
            Some(other) => Err(AdmissionError::AddressTaken(other.id, other.grpc.clone())),
            None => Ok(id),
        }
    }

    fn invited_id(&self, cluster: &Cluster, hash: &[u8; 32]) -> Result<u64, AdmissionError> {
        let invitation = cluster.members.invitations.get(hash);
        let invitation = invitation.ok_or(AdmissionError::UnknownToken)?;
        let wanted = self.node.id;
        let invited = match invitation.used_by {
            // A repeated request would get a new certificate. So it must be refused after the invitation expires, just
            // like a first request.
            Some((id, _)) if self.now_ms >= invitation.expires_ms => return Err(AdmissionError::Used(id)),
            // The request can't be repeated after a later join, because its response would name replicas that are gone.
            Some((id, nonce)) if nonce == self.nonce && cluster.joins.get(&id) == Some(&nonce) => Some(id),
            Some((id, _)) => return Err(AdmissionError::Used(id)),
            None if self.now_ms >= invitation.expires_ms => return Err(AdmissionError::Expired),
            None => invitation.for_member,
        };
        match invited {
            Some(id) if wanted == 0 || wanted == id => Ok(id),
            Some(id) => Err(AdmissionError::ForOtherNode(id)),
            None if cluster.nodes.contains_key(&wanted) => Err(AdmissionError::IdTaken(wanted)),
            None if wanted != 0 => Ok(wanted),
            None => {
                let last = cluster.nodes.keys().chain(&cluster.members.removed).max();
                last.unwrap_or(&0).checked_add(1).ok_or(AdmissionError::Full)
            }
        }
    }
}

/// Applies a command. After an error, nothing has changed.
pub(super) fn apply(cluster: &mut Cluster, command: AdmissionCommand) -> Result<(), AdmissionError> {
    match command {
        AdmissionCommand::Invite {
            hash,
            invitation,
            now_ms,
        } => invite(cluster, hash, invitation, now_ms),
        AdmissionCommand::Admit(request) => admit(cluster, request),
    }
}

fn invite(
    cluster: &mut Cluster,
    hash: [u8; 32],
    invitation: Invitation,
    now_ms: i64,
) -> Result<(), AdmissionError> {
    match invitation.for_member {
        Some(id) if !cluster.nodes.contains_key(&id) => return Err(AdmissionError::NotMember(id)),
        None if cluster.nodes.len() >= MAX_NODES => return Err(AdmissionError::Full),
        _ => {}
    }
    let mut invitations = cluster.members.invitations.clone();
    invitations.retain(|_, kept| now_ms < kept.expires_ms.saturating_add(KEPT_MS));
    invitations.entry(hash).or_insert(invitation);
    if invitations.len() > MAX_INVITATIONS {
        return Err(AdmissionError::TooManyInvitations);
    }
    Arc::make_mut(&mut cluster.members).invitations = invitations;
    Ok(())
}

fn admit(cluster: &mut Cluster, request: Admit) -> Result<(), AdmissionError> {
    let id = request.check(cluster)?;
    let members = Arc::make_mut(&mut cluster.members);
    if let Some(invitation) = request
        .invitation
        .and_then(|hash| members.invitations.get_mut(&hash))
    {
        invitation.used_by = Some((id, request.nonce));
    }
    // A repeated request may bring corrected addresses.
    let node = members.overridden(NodeInfo { id, ..request.node });
    let is_new = cluster.nodes.insert(id, node).is_none();
    if cluster.joins.insert(id, request.nonce) != Some(request.nonce) {
        cluster.replace_replicas(id);
    }
    if is_new {
        let learner = allot(cluster, id);
        if let Some(meta) = cluster.groups.get_mut(&META_GROUP) {
            meta.learners.push(learner);
        }
    }
    Ok(())
}
