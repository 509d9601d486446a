//! The invitations with which nodes join.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Invitations by the SHA-256 of their secret.
pub type Invitations = BTreeMap<[u8; 32], Invitation>;

/// Lets one node join.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invitation {
    /// In milliseconds since 1970.
    pub expires_ms: i64,
    /// The member that comes back with it; `None` for a new node.
    pub for_member: Option<u64>,
    /// The node that has joined with it, and the nonce of its request.
    pub used_by: Option<(u64, u64)>,
}
