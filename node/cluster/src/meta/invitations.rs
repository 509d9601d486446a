//! The invitations with which nodes join.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Invitations by the SHA-256 of their secret.
pub type Invitations = BTreeMap<[u8; 32], Invitation>;

/// Lets one node join.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invitation {
    /// When the invitation expires, in milliseconds since 1970.
    pub expires_ms: i64,
    /// The member that may rejoin with this invitation, or `None` if it is for a new node.
    pub for_member: Option<u64>,
    /// The node that has joined with this invitation, and the nonce of its request.
    pub used_by: Option<(u64, u64)>,
}
