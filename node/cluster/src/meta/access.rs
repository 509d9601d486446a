//! The tokens and users of the cluster, and the audit log of changes.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

/// The maximum number of tokens. Each command copies the meta state, so that state has to stay small.
const MAX_TOKENS: usize = 4_096;

/// The maximum number of users.
const MAX_USERS: usize = 4_096;

/// The maximum number of changes that are remembered.
const MAX_CHANGES: usize = 4_096;

/// The tokens by id, the audit log of changes, and the users by name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Access {
    tokens: BTreeMap<String, StoredToken>,
    changes: VecDeque<StoredChange>,
    users: BTreeMap<String, StoredUser>,
}

/// A user without the password.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredUser {
    /// The password's hash, which also says how it was made: `$argon2id$...`.
    pub hash: String,
    /// What the login allows, as in `write@team-a`.
    pub scopes: Vec<String>,
    /// When the password was set, in milliseconds since 1970.
    pub created_ms: i64,
}

/// An entry of the audit log: a change that somebody asked for.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredChange {
    /// When the change was requested, in milliseconds since 1970 by the clock of the node that was asked.
    pub time_ms: i64,
    /// Who requested the change.
    pub who: String,
    /// The address that the request came from.
    pub from: String,
    /// A description of the change.
    pub what: String,
}

/// A token without its secret.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredToken {
    /// What the token is for.
    pub name: String,
    /// The SHA-256 of the token's secret.
    pub hash: [u8; 32],
    /// What the token allows, as in `write@team-a`.
    pub scopes: Vec<String>,
    /// When the token was made, in milliseconds since 1970.
    pub created_ms: i64,
    /// When the token expires. The expiry is checked by the node that receives the token in a request, and not by the
    /// state machine, because replicas share no clock.
    pub expires_ms: i64,
}

impl Access {
    /// All tokens.
    pub fn tokens(&self) -> &BTreeMap<String, StoredToken> {
        &self.tokens
    }

    pub(super) fn add(&mut self, id: String, token: StoredToken) -> Result<(), String> {
        if self.tokens.len() >= MAX_TOKENS && !self.tokens.contains_key(&id) {
            return Err(format!(
                "the cluster has {MAX_TOKENS} tokens, which is the most; revoke one that isn't used any more"
            ));
        }
        self.tokens.insert(id, token);
        Ok(())
    }

    /// All users by name.
    pub fn users(&self) -> &BTreeMap<String, StoredUser> {
        &self.users
    }

    pub(super) fn add_user(&mut self, name: String, user: StoredUser) -> Result<(), String> {
        if self.users.len() >= MAX_USERS && !self.users.contains_key(&name) {
            return Err(format!(
                "the cluster has {MAX_USERS} users, which is the most; remove one that isn't needed any more"
            ));
        }
        self.users.insert(name, user);
        Ok(())
    }

    pub(super) fn remove_user(&mut self, name: &str) {
        self.users.remove(name);
    }

    /// The last changes, the oldest first.
    pub fn changes(&self) -> &VecDeque<StoredChange> {
        &self.changes
    }

    pub(super) fn record(&mut self, change: StoredChange) {
        if self.changes.len() >= MAX_CHANGES {
            self.changes.pop_front();
        }
        self.changes.push_back(change);
    }

    pub(super) fn revoke(&mut self, id: &str) {
        self.tokens.remove(id);
    }
}
