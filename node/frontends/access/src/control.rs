//! Decides which requests are admitted, by their credentials.
//!
//! Enforces ACC-1 and ACC-3.

mod declarations;
mod declared;
mod presented;

use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use arc_swap::{ArcSwap, ArcSwapOption};
use http::header::AUTHORIZATION;
use http::{Extensions, HeaderMap};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use quorate_api::{ApiError, Grant, Need, Role, Scope, Session, Token, User};
use quorate_config::Config;
use quorate_fault::mutant;
use quorate_metrics::Metrics;
use quorate_proto::{DEFAULT_TENANT, ErrorCode, TENANT_HEADER};
use quorate_runtime::Clock;

use self::declared::Declared;
use crate::expiries::{Expiries, ExpiryMetric};
use crate::oidc::{self, SignIn, TokenError};
use crate::passwords::{Attempt, DUMMY_ARGON, Passwords, Verdict};
use crate::refusals::Sender;
use crate::sessions::{KnownSessions, SessionTable};
use crate::token::{self, TokenHash};
use crate::{Provider, Refusals, Remote, Subject, Tls, WebLogin};
pub use presented::Presented;

/// The user name in a certificate that may do everything. Such a certificate serves for the first login, and for
/// regaining access.
pub const ADMIN: &str = "admin";

/// Authenticates and authorizes requests.
pub struct AccessControl {
    needed: Needed,
    /// The cluster whose certificates are accepted.
    cluster: Option<String>,
    clock: Arc<dyn Clock>,
    /// The cluster's tokens. `None` until this node has loaded them.
    tokens: ArcSwapOption<Tokens>,
    /// The token of `quorate dev`. It is kept apart from the other tokens, so that its existence doesn't make a node
    /// require credentials (see `Needed::OnceThereIsOne`).
    dev_token: Option<TokenHash>,
    users: ArcSwap<Users>,
    /// The credentials from `credentials_dir` (the *declared* credentials). They take precedence over the cluster's
    /// tokens and users.
    declared: ArcSwap<Declared>,
    declaration_errors: Gauge,
    passwords: Passwords,
    /// The removed nodes, whose certificates are no longer accepted as a login.
    removed_nodes: ArcSwap<BTreeSet<u64>>,
    /// The OpenID Connect provider, if there is one.
    provider: OnceLock<Arc<Provider>>,
    sessions: SessionTable,
    expiries: Arc<Expiries>,
    refused: Family<ReasonLabels, Counter>,
    refusals: Arc<Refusals>,
}

/// When a credential is needed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Needed {
    Never,
    Always,
    /// A credential is needed as soon as a token or a user exists. This applies to a node that is reachable only from
    /// its own machine.
    OnceThereIsOne,
}

/// Tokens with their hashes, by id.
pub type Tokens = HashMap<String, (Token, TokenHash)>;

/// Users with the hashes of their passwords, by name.
pub type Users = HashMap<String, (User, String)>;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ReasonLabels {
    reason: &'static str,
}

/// Why a credential is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Refusal {
    Missing,
    Unreadable,
    Unknown,
    Expired,
    /// The node has not loaded the cluster's tokens yet.
    Starting,
    /// The user doesn't exist, or the password is wrong.
    Password,
    /// Too many wrong passwords came from the client's address.
    Throttled,
    /// The token of an identity provider is invalid.
    Oidc(TokenError),
    /// The cookie belongs to no session, or to one that has ended.
    Session,
}

struct Login {
    who: String,
    scopes: Vec<Scope>,
}

/// The credentials of an open stream. They are checked for each message, since a token may expire or be revoked.
#[derive(Clone)]
pub struct StreamCredentials {
    access: Arc<AccessControl>,
    need: Need,
    headers: HeaderMap,
    extensions: Extensions,
}

impl StreamCredentials {
    /// Admits the next message if the credentials are still valid.
    pub fn admit(&self) -> Result<Grant, ApiError> {
        let presented = Presented::of(&self.headers, &self.extensions).asking("gRPC", "an open stream");
        self.access.admit(self.need, &presented)
    }
}

impl AccessControl {
    /// Keeps the credentials of a request that opens a stream.
    pub fn stream_credentials(
        self: &Arc<Self>,
        need: Need,
        headers: &HeaderMap,
        extensions: &Extensions,
    ) -> StreamCredentials {
        let kept = headers
            .iter()
            .filter(|(name, _)| **name == AUTHORIZATION || *name == TENANT_HEADER);
        let mut own = Extensions::new();
        if let Some(remote) = extensions.get::<Arc<Remote>>() {
            own.insert(remote.clone());
        }
        StreamCredentials {
            access: self.clone(),
            need,
            headers: kept.map(|(name, value)| (name.clone(), value.clone())).collect(),
            extensions: own,
        }
    }

    /// Creates the access control that the configuration describes.
    pub fn new(config: &Config, tls: &Tls, clock: Arc<dyn Clock>, metrics: &Metrics) -> Arc<AccessControl> {
        let refused = Family::<ReasonLabels, Counter>::default();
        let expiries = tls.expiries().unwrap_or_default();
        let declaration_errors = Gauge::default();
        metrics.register(|registry| {
            registry.register_collector(Box::new(ExpiryMetric(expiries.clone(), clock.clone())));
            registry.register(
                "quorate_refused_credentials",
                "Requests refused because of their credential, by reason",
                refused.clone(),
            );
            registry.register(
                "quorate_declared_credential_errors",
                "Entries of credentials_dir that declare nothing because of an error, or 1 if it can't be read",
                declaration_errors.clone(),
            );
        });
        let needed = if config.admits_everybody() {
            Needed::Never
        } else if tls.cluster().is_some() || config.always_needs_credentials() {
            Needed::Always
        } else {
            Needed::OnceThereIsOne
        };
        Arc::new(AccessControl {
            needed,
            cluster: tls.cluster().map(str::to_owned),
            clock,
            tokens: ArcSwapOption::empty(),
            dev_token: config.dev_token_sha256.0,
            users: ArcSwap::default(),
            declared: ArcSwap::default(),
            declaration_errors,
            removed_nodes: ArcSwap::default(),
            passwords: Passwords::new(DUMMY_ARGON),
            provider: OnceLock::new(),
            sessions: SessionTable::default(),
            expiries,
            refused,
            refusals: tls.refusals().clone(),
        })
    }

    /// Accepts the tokens of an identity provider too. Only the first call has an effect.
    pub fn trust(&self, provider: Arc<Provider>) {
        let _ = self.provider.set(provider);
    }

    /// Does the asynchronous part of authentication: checks a password, fetches the key of a JWT, or waits for a new
    /// session. Must be awaited before [`AccessControl::admit`].
    ///
    /// Fails if too many passwords are being checked.
    pub async fn learn(&self, presented: &Presented<'_>) -> Result<(), ApiError> {
        for cookie in Vec::from_iter(presented.session_cookies(self.sign_in())) {
            self.sessions.learn(cookie, self.clock.now_ms()).await;
        }
        let (Some(Ok(text)), None | Some(WebLogin::Needed)) = (presented.token(), presented.web) else {
            return Ok(());
        };
        if oidc::is_jwt(&text) {
            if let Some(provider) = self.provider.get() {
                provider.learn(&text).await;
            }
            return Ok(());
        }
        if let Some((name, password)) = presented.basic()
            && !(self.users.load().is_empty() && self.declared.load().users.is_empty())
            && token::parts(&text).is_none()
            && self.by_declared_token(&text).is_none()
        {
            let known = self.user(&name);
            let hash = known.as_ref().map(|(_, hash)| hash.as_str());
            let attempt = Attempt {
                from: presented.address(),
                user: &name,
                password: &password,
                hash,
            };
            self.passwords.check(attempt).await?;
        }
        Ok(())
    }

    /// Replaces the known tokens by those of the cluster.
    pub fn set_tokens(&self, tokens: Tokens) {
        self.expiries.set_tokens(tokens.values().map(|(token, _)| token));
        self.tokens.store(Some(Arc::new(tokens)));
    }

    /// Replaces the known sessions by those of the cluster.
    pub fn set_sessions(&self, sessions: KnownSessions) {
        self.sessions.set(sessions);
    }

    /// Returns the handler with which people sign in, or `None` if sign-in isn't configured.
    pub fn sign_in(&self) -> Option<SignIn<'_>> {
        self.provider.get()?.sign_in()
    }

    /// Returns the session that the request's cookie belongs to, if there is one.
    pub fn session(&self, presented: &Presented<'_>) -> Option<Session> {
        let sign_in = self.sign_in()?;
        let cookies = presented.session_cookies(Some(sign_in));
        let mut sessions = cookies.filter_map(|cookie| self.sessions.find(cookie, self.clock.now_ms()));
        sessions.find(|session| session.issuer == sign_in.issuer())
    }

    /// The tokens and certificates that expire soon.
    pub fn expiries(&self) -> &Arc<Expiries> {
        &self.expiries
    }

    /// Replaces the known users by those of the cluster.
    pub fn set_users(&self, users: Users) {
        self.users.store(Arc::new(users));
    }

    /// Replaces the set of nodes that were removed from the cluster.
    pub fn set_removed_nodes(&self, nodes: BTreeSet<u64>) {
        self.removed_nodes.store(Arc::new(nodes));
    }

    /// Whether every request is admitted.
    pub fn is_open(&self) -> bool {
        match self.needed {
            Needed::Never => true,
            Needed::Always => false,
            Needed::OnceThereIsOne => {
                self.users.load().is_empty()
                    && self.tokens.load().as_ref().is_none_or(|tokens| tokens.is_empty())
            }
        }
    }

    /// Whether every request is admitted because of the setting `insecure`, whatever credentials exist.
    pub fn admits_everybody(&self) -> bool {
        self.needed == Needed::Never
    }

    /// Whether every request is admitted only because no credentials exist yet and no other machine can reach the node.
    pub fn trusts_this_machine(&self) -> bool {
        self.needed == Needed::OnceThereIsOne && self.is_open()
    }

    /// Admits a request, or returns an error that says which credential or role it lacks.
    pub fn admit(&self, need: Need, presented: &Presented<'_>) -> Result<Grant, ApiError> {
        let wanted = match need {
            Need::Tenant(_) => presented.tenant()?,
            _ => None,
        };
        let from = presented.address();
        if need == Need::Nothing || (self.is_open() && presented.web.is_none()) {
            return Ok(Grant {
                who: Grant::ANYBODY.into(),
                is_admin: need != Need::Nothing,
                reads_all: need != Need::Nothing,
                from,
                tenant: wanted.unwrap_or(DEFAULT_TENANT).into(),
            });
        }
        let login = self
            .login(presented)
            .map_err(|why| self.refuse(need, why, presented))?;
        login
            .grant(need, wanted, from)
            .inspect_err(|error| self.note_refusal(presented, &login.who, "role", &error.message))
    }

    /// Refuses an admitted request if its tenant is ambiguous (see `Login::check_one_tenant`). This is for requests
    /// that change or delete data and need only the role `write`.
    pub fn check_writers_tenant(&self, presented: &Presented<'_>) -> Result<(), ApiError> {
        if presented.tenant()?.is_some() || (self.is_open() && presented.web.is_none()) {
            return Ok(());
        }
        let login = self
            .login(presented)
            .map_err(|why| self.refuse(Need::Login, why, presented))?;
        login
            .check_one_tenant(Role::Write)
            .inspect_err(|error| self.note_refusal(presented, &login.who, "role", &error.message))
    }

    /// Returns what the sender of an admitted request may do, or `None` if the node needs no login.
    pub fn permissions(&self, presented: &Presented<'_>) -> Result<Option<Permissions>, ApiError> {
        if self.is_open() && presented.web.is_none() {
            return Ok(None);
        }
        let login = self
            .login(presented)
            .map_err(|why| self.refuse(Need::Login, why, presented))?;
        Ok(Some(Permissions {
            tenant: login.only_tenant(Role::Read).to_owned(),
            scopes: login.scopes,
        }))
    }

    fn login(&self, presented: &Presented<'_>) -> Result<Login, Refusal> {
        if let Some(login) = presented.remote.and_then(|remote| self.by_certificate(remote)) {
            return Ok(login);
        }
        if presented.web == Some(&WebLogin::Limited) {
            return Err(Refusal::Throttled);
        }
        if let Some(WebLogin::User(name)) = presented.web {
            return Ok(Login::of_default_tenant(format!("user {name}"), Role::Admin));
        }
        if presented.session_cookies(self.sign_in()).next().is_some() {
            return match self.session(presented) {
                Some(session) => Ok(Login {
                    who: session.who(),
                    scopes: session.scopes,
                }),
                None if self.sessions.is_loaded() => Err(Refusal::Session),
                None => Err(Refusal::Starting),
            };
        }
        let text = presented.token().ok_or(Refusal::Missing)??;
        if self.dev_token.is_some_and(|hash| token::is_secret(&text, &hash)) {
            return Ok(Login::of_default_tenant(
                "the development cluster".into(),
                Role::Write,
            ));
        }
        if let Some(login) = self.by_declared_token(&text) {
            return Ok(login);
        }
        if let Some(provider) = self.provider.get().filter(|_| oidc::is_jwt(&text)) {
            let identity = provider
                .check(&text, self.clock.now_ms())
                .map_err(Refusal::Oidc)?;
            return Ok(Login {
                who: identity.who.clone(),
                scopes: identity.scopes.clone(),
            });
        }
        let tokens = self.tokens.load();
        let Some((id, secret)) = token::parts(&text) else {
            return match presented.basic() {
                Some((name, _)) if tokens.is_none() && self.user(&name).is_none() => Err(Refusal::Starting),
                Some((name, password)) => self.by_password(&name, &password, presented.address()),
                None => Err(Refusal::Unreadable),
            };
        };
        let tokens = tokens.as_ref().ok_or(Refusal::Starting)?;
        let (token, hash) = tokens.get(id).ok_or(Refusal::Unknown)?;
        if !token::is_secret(secret, hash) {
            return Err(Refusal::Unknown);
        }
        if self.clock.now_ms() >= token.expires_ms {
            return Err(Refusal::Expired);
        }
        Ok(Login {
            who: format!("token {}", token.name),
            scopes: token.scopes.clone(),
        })
    }

    /// Logs a user in by a password that [`AccessControl::learn`] has verified.
    fn by_password(&self, name: &str, password: &str, from: Option<IpAddr>) -> Result<Login, Refusal> {
        let known = self.user(name);
        let known = known.as_ref();
        let attempt = Attempt {
            from,
            user: name,
            password,
            hash: known.map(|(_, hash)| hash.as_str()),
        };
        match (self.passwords.known(attempt), known) {
            (Some(Verdict::Right), Some((user, _))) => Ok(Login {
                who: format!("user {name}"),
                scopes: user.scopes.clone(),
            }),
            (Some(Verdict::Limited), _) => Err(Refusal::Throttled),
            _ => Err(Refusal::Password),
        }
    }

    fn by_certificate(&self, remote: &Remote) -> Option<Login> {
        let admin = |who: String| Login {
            who,
            scopes: vec![Scope::ADMIN],
        };
        match remote.subject.as_ref()? {
            Subject::User { cluster, name } if Some(cluster) == self.cluster.as_ref() && name == ADMIN => {
                Some(admin(name.clone()))
            }
            Subject::User { cluster, name }
                if Some(cluster) == self.cluster.as_ref() && !remote.scopes.is_empty() =>
            {
                Some(Login {
                    who: format!("certificate {name}"),
                    scopes: remote.scopes.clone(),
                })
            }
            // A node counts as an administrator, because it can write to every Raft log anyway.
            Subject::Node { cluster, node } if Some(cluster) == self.cluster.as_ref() => {
                (!self.removed_nodes.load().contains(node)).then(|| admin(format!("node {node}")))
            }
            _ => None,
        }
    }

    fn refuse(&self, need: Need, why: Refusal, presented: &Presented<'_>) -> ApiError {
        let (reason, what) = match why {
            Refusal::Missing => (
                "missing",
                "this needs a credential: a token as `Authorization: Bearer TOKEN`, or as the password of basic \
                 authentication; the command `access token add` makes one",
            ),
            Refusal::Unreadable => ("unreadable", "the credential is no token of Quorate, or mistyped"),
            Refusal::Password => (
                "password",
                "there is no such user, the password is wrong, or it is a mistyped token",
            ),
            Refusal::Throttled => (
                "guessing",
                "ten wrong passwords for this user came from this address within a minute; wait a minute",
            ),
            Refusal::Unknown => ("unknown", "the token is unknown or was revoked"),
            Refusal::Expired => (
                "expired",
                "the token has expired; the command `access token add` makes another",
            ),
            Refusal::Starting => (
                "starting",
                "this node doesn't know the cluster's tokens yet; retry",
            ),
            Refusal::Oidc(error) => error.explained(),
            Refusal::Session => ("session", "the session has ended; sign in again"),
        };
        // Cut the advice off the message for the record of refusals, because the advice is meant for the client.
        let fact = what.split([':', ';']).next().unwrap_or(what);
        self.note_refusal_of(presented, self.claimed(presented), reason, fact);
        let code = match why {
            Refusal::Starting => ErrorCode::Starting,
            Refusal::Missing => ErrorCode::Unauthenticated,
            // The credential may be valid, so the client should retry.
            Refusal::Throttled | Refusal::Oidc(TokenError::Unreachable) => ErrorCode::CredentialRefused,
            // This error code makes the sender keep its samples and retry, until the sender gets another token or this
            // node learns of the token that was sent.
            _ if need == Need::Tenant(Role::Write) => ErrorCode::CredentialRefused,
            _ => ErrorCode::Unauthenticated,
        };
        ApiError::new(code, what)
    }

    /// Returns who the sender of a refused request claims to be. Unknown user names are left out, because people type
    /// passwords into that field by mistake.
    fn claimed(&self, presented: &Presented<'_>) -> Sender {
        let Some(Ok(text)) = presented.token() else {
            return Sender::named("");
        };
        if let Some((id, _)) = token::parts(&text) {
            let tokens = self.tokens.load();
            return match tokens.as_ref().and_then(|tokens| tokens.get(id)) {
                Some((token, _)) => Sender::Named(format!("token {}", token.name)),
                None => Sender::Unknown(format!("token {id}")),
            };
        }
        match presented.basic().filter(|(name, _)| self.user(name).is_some()) {
            Some((name, _)) => Sender::Named(format!("user {name}")),
            None => Sender::named(""),
        }
    }

    /// The requests that this node has refused.
    pub fn refusals(&self) -> &Arc<Refusals> {
        &self.refusals
    }

    /// Counts a refusal under `reason`, and keeps a record of it.
    pub fn note_refusal(&self, presented: &Presented<'_>, who: &str, reason: &'static str, why: &str) {
        self.note_refusal_of(presented, Sender::named(who), reason, why);
    }

    fn note_refusal_of(&self, presented: &Presented<'_>, sender: Sender, reason: &'static str, why: &str) {
        self.refusals
            .note_of(presented.address(), sender, &presented.asks.join(" "), why);
        self.refused.get_or_create(&ReasonLabels { reason }).inc();
    }
}

/// What a login may do.
#[derive(Debug)]
pub struct Permissions {
    /// The roles of the login.
    pub scopes: Vec<Scope>,
    /// The tenant that the login reads if a request names none.
    pub tenant: String,
}

impl Login {
    /// Returns a login that has `role` for the tenant `default`, and may read everything.
    fn of_default_tenant(who: String, role: Role) -> Login {
        let scope = |role, tenant| Scope { role, tenant };
        let scopes = vec![
            scope(role, Some(DEFAULT_TENANT.to_owned())),
            scope(Role::Read, None),
        ];
        Login { who, scopes }
    }

    fn grant(&self, need: Need, wanted: Option<&str>, from: Option<IpAddr>) -> Result<Grant, ApiError> {
        let (role, tenant) = match need {
            Need::Nothing | Need::Login => (None, None),
            Need::Cluster(role) => (Some(role), None),
            Need::Tenant(role) => (Some(role), Some(wanted.unwrap_or_else(|| self.only_tenant(role)))),
        };
        let allowed =
            |role| self.scopes.iter().any(|scope| scope.allows(role, tenant)) || mutant!("any_role");
        if let Some(role) = role.filter(|role| !allowed(*role)) {
            let needed = Scope {
                role,
                tenant: tenant.map(str::to_owned),
            };
            let mut what = format!("{} may not do this: it needs {needed}", self.who);
            if tenant.is_some()
                && self
                    .scopes
                    .iter()
                    .any(|scope| scope.allows(role, scope.tenant.as_deref()))
            {
                what.push_str(
                    "; choose one of its tenants by X-Scope-OrgID or --tenant, or in the web UI's menu",
                );
            }
            return Err(ApiError::new(ErrorCode::Forbidden, what));
        }
        // Writes aren't checked for an ambiguous tenant, so that a sender that may write to only one tenant keeps
        // writing to it. Deletions with the role `write` call `check_writers_tenant` instead.
        if let (Need::Tenant(role @ (Role::Rules | Role::Admin)), None) = (need, wanted) {
            self.check_one_tenant(role)?;
        }
        Ok(Grant {
            tenant: tenant.unwrap_or(DEFAULT_TENANT).into(),
            who: self.who.as_str().into(),
            is_admin: self.scopes.contains(&Scope::ADMIN),
            reads_all: self.scopes.iter().any(|scope| scope.allows(Role::Read, None)),
            from,
        })
    }

    /// Refuses a request that names no tenant, if the login implies one tenant for `role` and another for reading.
    /// Otherwise a client could read from one tenant, and then delete from the other based on what it read.
    fn check_one_tenant(&self, role: Role) -> Result<(), ApiError> {
        let read = self.only_tenant(Role::Read);
        let changed = self.only_tenant(role);
        let may_read = self
            .scopes
            .iter()
            .any(|scope| scope.allows(Role::Read, Some(read)));
        if !may_read || read == changed {
            return Ok(());
        }
        let what = format!(
            "{} reads the tenant {read} and has the role {} for {changed}, so this request has to name its tenant; do that \
             by X-Scope-OrgID or --tenant",
            self.who,
            role.name()
        );
        Err(ApiError::new(ErrorCode::Forbidden, what))
    }

    /// Returns the tenant for a request that names none. If the login has `role` for exactly one tenant, that tenant is
    /// returned, and otherwise the default tenant. If the login has `role` for no tenant, the tenant is chosen in the
    /// same way from its other roles, so that the refusal names that tenant.
    fn only_tenant(&self, role: Role) -> &str {
        let includes = |scope: &Scope| scope.role == role || scope.role == Role::Admin;
        let lacks_role = !self.scopes.iter().any(includes);
        let mut tenants = self.scopes.iter().filter(|scope| lacks_role || includes(scope));
        let first = tenants.next().and_then(|scope| scope.tenant.as_deref());
        let others = tenants.any(|scope| scope.tenant.as_deref() != first);
        first.filter(|_| !others).unwrap_or(DEFAULT_TENANT)
    }
}

#[cfg(test)]
mod tests;
