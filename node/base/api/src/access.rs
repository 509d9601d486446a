//! Access control: roles, credentials and the audit log.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use quorate_proto::ErrorCode;
use quorate_runtime::{Clock as _, SystemClock};

use crate::{ApiError, check_tenant};

/// What a client may do with the data of a tenant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Role {
    /// Allows sending samples.
    Write,
    /// Allows running queries.
    Read,
    /// Allows changing rules, silences and receivers.
    Rules,
    /// Allows everything, including deletion.
    Admin,
}

impl Role {
    /// All roles.
    pub const ALL: [Role; 4] = [Role::Write, Role::Read, Role::Rules, Role::Admin];

    /// Returns the role's name as it is written in a scope, such as `write` in `write@team-a`.
    pub fn name(self) -> &'static str {
        match self {
            Role::Write => "write",
            Role::Read => "read",
            Role::Rules => "rules",
            Role::Admin => "admin",
        }
    }
}

/// A role for one tenant or for all, as in `write@team-a` or `read@*`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Scope {
    /// The role.
    pub role: Role,
    /// The tenant. `None` means all tenants, and the cluster itself.
    pub tenant: Option<String>,
}

impl Scope {
    /// The role `admin` for all tenants and the cluster.
    pub const ADMIN: Scope = Scope {
        role: Role::Admin,
        tenant: None,
    };

    /// Whether the scope grants `role` for a tenant, or for all tenants if `tenant` is `None`.
    pub fn allows(&self, role: Role, tenant: Option<&str>) -> bool {
        let includes = self.role == role || self.role == Role::Admin;
        includes && (self.tenant.is_none() || self.tenant.as_deref() == tenant)
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "{}@{}",
            self.role.name(),
            self.tenant.as_deref().unwrap_or("*")
        )
    }
}

impl FromStr for Scope {
    type Err = String;

    fn from_str(text: &str) -> Result<Scope, String> {
        let wrong = || {
            format!(
                "expected ROLE@TENANT with the role write, read, rules or admin, like write@team-a or read@*, found `{text}`"
            )
        };
        let (role, tenant) = text.split_once('@').ok_or_else(wrong)?;
        let role = Role::ALL
            .into_iter()
            .find(|known| known.name() == role)
            .ok_or_else(wrong)?;
        if tenant == "*" {
            return Ok(Scope { role, tenant: None });
        }
        check_tenant(tenant).map_err(|error| error.message)?;
        Ok(Scope {
            role,
            tenant: Some(tenant.to_owned()),
        })
    }
}

/// The permission that a request requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Need {
    /// No credential. This is for health probes, which can't log in.
    Nothing,
    /// Any valid credential.
    Login,
    /// A role for the tenant that the request is about.
    Tenant(Role),
    /// A role for all tenants. Requests about the cluster itself need this.
    Cluster(Role),
}

/// The identity and permissions of an authorized request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Grant {
    /// The sender's name, for logs and the audit log.
    pub who: Arc<str>,
    /// Whether the sender may do everything: `admin@*`.
    pub is_admin: bool,
    /// Whether the sender may read every tenant: `read@*`.
    pub reads_all: bool,
    /// The sender's address.
    pub from: Option<IpAddr>,
    /// The tenant that the request is about.
    pub tenant: Arc<str>,
}

impl Grant {
    /// The name of the sender of a request that needs no credential.
    pub const ANYBODY: &str = "anybody";

    /// Returns the audit record for a change that the sender is requesting now. `what` describes the change.
    pub fn asks(&self, what: String) -> Change {
        Change {
            time_ms: SystemClock.now_ms(),
            who: self.who.to_string(),
            from: self.from.map(|address| address.to_string()).unwrap_or_default(),
            what,
        }
    }

    /// Refuses a configuration that names a file, unless the sender has `admin@*`. Otherwise a client could make a node
    /// send any of the node's files anywhere, including its private keys.
    ///
    /// `key` is the result of searching the configuration for a key that names a file: that key, `None`, or a syntax
    /// error. A syntax error is refused too.
    pub fn check_file_key(&self, key: Result<Option<String>, impl ToString>) -> Result<(), ApiError> {
        if self.is_admin {
            return Ok(());
        }
        let Some(key) = key.map_err(|error| ApiError::new(ErrorCode::BadData, error.to_string()))? else {
            return Ok(());
        };
        let what = format!("{key} names a file of the nodes, which needs admin@*; give the value itself");
        Err(ApiError::new(ErrorCode::Forbidden, what))
    }
}

/// An audit record: a change that a client requested.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// When the change was requested, in milliseconds since 1970.
    pub time_ms: i64,
    /// The name of the client.
    pub who: String,
    /// The client's address, or empty if that isn't known.
    pub from: String,
    /// A description of the change.
    pub what: String,
}

/// A summary of similar requests that a node has refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RefusedRequests {
    /// When the first request came, in milliseconds since 1970.
    pub first_ms: i64,
    /// When the last request came.
    pub last_ms: i64,
    /// The number of requests.
    pub times: u64,
    /// The name that the sender gave; empty if it gave none.
    pub who: String,
    /// The address that the requests came from.
    pub from: String,
    /// What the requests asked for.
    pub what: String,
    /// Why the requests were refused.
    pub why: String,
}

/// A node's id, with either the requests that the node has refused, or the error if the node couldn't be asked.
pub type RefusedBy = (u64, Result<Vec<RefusedRequests>, String>);

/// A token without its secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Token {
    /// The public part of the token.
    pub id: String,
    /// A description of the token's purpose.
    pub name: String,
    /// What the token allows.
    pub scopes: Vec<Scope>,
    /// When the token was created, in milliseconds since 1970.
    pub created_ms: i64,
    /// When the token expires.
    pub expires_ms: i64,
}

/// The parameters of a token that is to be created.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewToken {
    /// A description of the token's purpose.
    pub name: String,
    /// What the token allows.
    pub scopes: Vec<Scope>,
    /// How long the token is valid.
    pub lifetime_ms: u64,
}

/// A user who logs in with a password. The struct doesn't hold the password.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct User {
    /// The name.
    pub name: String,
    /// What the login allows.
    pub scopes: Vec<Scope>,
    /// When the password was set, in milliseconds since 1970.
    pub created_ms: i64,
}

/// A user to be added. The struct doesn't implement `Debug`, so that the password can't be printed by accident.
pub struct NewUser {
    /// The name.
    pub name: String,
    /// What the login allows.
    pub scopes: Vec<Scope>,
    /// The password.
    pub password: String,
}

/// The sign-in of a person in one browser.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Session {
    /// The session's id, which is not a secret.
    pub id: String,
    /// The person's name.
    pub name: String,
    /// The identity provider. The session is valid only while this is the configured provider.
    pub issuer: String,
    /// The identity provider's id for the person. This id never changes.
    pub subject: String,
    /// The roles that the person got at their latest sign-in.
    pub scopes: Vec<Scope>,
    /// When the session began, in milliseconds since 1970.
    pub created_ms: i64,
    /// When the session expires.
    pub expires_ms: i64,
}

impl Session {
    /// Returns the person's name as the audit log, acknowledgements and silences show it.
    pub fn who(&self) -> String {
        Session::who_of(&self.name)
    }

    /// Like `who`, for a person with this name, who may have no session.
    pub fn who_of(name: &str) -> String {
        format!("person {name}")
    }
}

/// A selection of sessions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Sessions {
    /// All sessions of the person whose `subject` is this text. If nobody has that subject, the sessions of the person
    /// with this name.
    OfPerson(String),
    /// All sessions of the person with this subject, if there are any.
    OfSubject(String),
    /// A single session.
    One(Session),
}

/// Manages the credentials that a cluster issues. Each change is stored together with its audit record, the parameter
/// `record`.
pub trait AccessApi: Send + Sync {
    /// Creates a token, and returns it with its secret text, which can't be retrieved later.
    fn create_token(&self, new: NewToken, record: Change)
    -> BoxFuture<'_, Result<(Token, String), ApiError>>;
    /// All tokens that were not revoked.
    fn tokens(&self) -> Result<Vec<Token>, ApiError>;
    /// Revokes a token.
    fn revoke_token(&self, id: String, record: Change) -> BoxFuture<'_, Result<(), ApiError>>;
    /// Adds a user, or replaces an existing user of the same name.
    fn add_user(&self, new: NewUser, record: Change) -> BoxFuture<'_, Result<(), ApiError>>;
    /// All users.
    fn users(&self) -> Result<Vec<User>, ApiError>;
    /// Removes a user.
    fn remove_user(&self, name: String, record: Change) -> BoxFuture<'_, Result<(), ApiError>>;
    /// Stores a session with the SHA-256 of its secret.
    fn open_session(
        &self,
        session: Session,
        hash: [u8; 32],
        record: Change,
    ) -> BoxFuture<'_, Result<(), ApiError>>;
    /// The sessions that haven't expired.
    fn sessions(&self) -> Result<Vec<Session>, ApiError>;
    /// Ends sessions, and returns how many there were.
    fn end_sessions(&self, which: Sessions, record: Change) -> BoxFuture<'_, Result<usize, ApiError>>;
    /// Writes an audit record of a change that is about to be made. If this fails, the change must not be made.
    fn record(&self, by: &Grant, what: String) -> BoxFuture<'_, Result<(), ApiError>>;
    /// Returns the most recent changes, the oldest first.
    fn changes(&self) -> Result<Vec<Change>, ApiError>;
    /// Returns the requests that each node has most recently refused.
    fn refusals(&self) -> BoxFuture<'_, Vec<RefusedBy>>;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scopes_are_read_as_they_are_written() {
        for text in ["write@team-a", "read@*", "rules@a", "admin@default"] {
            assert_eq!(text.parse::<Scope>().unwrap().to_string(), text);
        }
        for wrong in ["write", "write@", "owner@a", "write@a b", "", "@a"] {
            assert!(wrong.parse::<Scope>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_scope_allows_its_role_for_its_tenant_alone() {
        let scope = |text: &str| text.parse::<Scope>().unwrap();
        assert!(scope("write@a").allows(Role::Write, Some("a")));
        assert!(!scope("write@a").allows(Role::Read, Some("a")));
        assert!(!scope("write@a").allows(Role::Write, Some("b")));
        assert!(
            !scope("admin@a").allows(Role::Read, None),
            "the cluster is everybody's"
        );
        assert!(scope("admin@a").allows(Role::Write, Some("a")));
        assert!(scope("read@*").allows(Role::Read, Some("b")) && scope("read@*").allows(Role::Read, None));
    }
}
