//! Manages the tokens, users and sessions that the meta group stores, and keeps access control up to date.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_access::{AccessControl, NewSecret, PASSWORD_BYTES, Refusals, Tokens, Users, hash_password};
use quorate_api::{
    AccessApi, ApiError, Change, Grant, NewToken, NewUser, RefusedBy, Scope, Session, Sessions, Token, User,
};
use quorate_cluster::meta::{
    Access, Command, DocumentKind, DocumentsByName, MetaState, Reply, StoredChange, StoredToken, StoredUser,
};
use quorate_cluster::{Audit, CurrentView, DocumentStore, MetaReplica, Peers, View, flush_meta};
use quorate_proto::ErrorCode;
use quorate_runtime::{Clock as _, SystemClock};
use quorate_sorting::Order as _;
use tokio::sync::watch;

use crate::sessions;

/// How long this node waits for its own view to show a change that it made.
const LEARNED_WITHIN: Duration = Duration::from_secs(2);
const MAX_NAME_BYTES: usize = 128;
const MAX_SCOPES: usize = 64;

/// The credentials of the cluster.
pub struct Credentials {
    /// The other nodes.
    pub peers: Arc<Peers>,
    /// The local view of the meta group's state.
    pub view: Arc<CurrentView>,
    /// The local replica of the meta group.
    pub meta: MetaReplica,
    /// Records changes.
    pub audit: Audit,
    /// The requests that this node has refused.
    pub refusals: Arc<Refusals>,
    /// Whether an administrator can authenticate without a token: by a certificate, a sign-in or a declared credential.
    pub has_other_logins: bool,
}

impl Credentials {
    fn documents(&self) -> DocumentStore {
        DocumentStore::new(self.view.clone(), self.peers.clone(), self.meta.clone())
    }

    fn check(&self, new: &NewToken, view: &View) -> Result<(), ApiError> {
        let refuse = |what: String| Err(ApiError::new(ErrorCode::BadData, what));
        if new.name.is_empty() || new.name.len() > MAX_NAME_BYTES || new.name.contains(char::is_control) {
            return refuse(format!(
                "a token needs a name of 1 to {MAX_NAME_BYTES} bytes that says what it is for"
            ));
        }
        if new.scopes.is_empty() || new.scopes.len() > MAX_SCOPES {
            return refuse(format!(
                "a token needs 1 to {MAX_SCOPES} roles, such as write@team-a"
            ));
        }
        if new.lifetime_ms == 0 {
            return refuse("a token needs a lifetime".into());
        }
        let locks_out =
            !self.has_other_logins && view.access.tokens().is_empty() && !new.scopes.contains(&Scope::ADMIN);
        if locks_out {
            return refuse(
                "from the first token on everybody needs one, so the first has to be able to make others: give it the role \
                 admin@*"
                    .into(),
            );
        }
        Ok(())
    }

    fn check_user(&self, new: &NewUser, view: &View) -> Result<(), ApiError> {
        let refuse = |what: String| Err(ApiError::new(ErrorCode::BadData, what));
        let is_name = |name: &str| !name.is_empty() && !name.contains(|c: char| c == ':' || c.is_control());
        if !is_name(&new.name) || new.name.len() > MAX_NAME_BYTES {
            return refuse(format!(
                "a user needs a name of 1 to {MAX_NAME_BYTES} bytes without a colon"
            ));
        }
        if new.scopes.is_empty() || new.scopes.len() > MAX_SCOPES {
            return refuse(format!(
                "a user needs 1 to {MAX_SCOPES} roles, such as read@team-a"
            ));
        }
        if !PASSWORD_BYTES.contains(&new.password.len()) {
            let (least, most) = PASSWORD_BYTES.into_inner();
            return refuse(format!("a password has {least} to {most} bytes"));
        }
        if !self.has_other_logins && view.access.tokens().is_empty() {
            return refuse(
                "from the first user on everybody has to log in, and commands take no passwords: make a token with the role \
                 admin@* first"
                    .into(),
            );
        }
        Ok(())
    }

    async fn command(
        &self,
        command: Command,
        record: Change,
        is_known: impl Fn(&View) -> bool,
    ) -> Result<(), ApiError> {
        let command = self.audit.recorded(record, command).await?;
        if let Reply::Refused(why) = self.meta.command(&self.peers, &command).await? {
            return Err(ApiError::new(ErrorCode::BadData, why));
        }
        self.view.learn(LEARNED_WITHIN, is_known).await;
        Ok(())
    }
}

impl AccessApi for Credentials {
    fn create_token(
        &self,
        new: NewToken,
        record: Change,
    ) -> BoxFuture<'_, Result<(Token, String), ApiError>> {
        async move {
            self.check(&new, &*self.view.known()?)?;
            let secret = NewSecret::random();
            let created_ms = SystemClock.now_ms();
            let token = Token {
                id: secret.id,
                name: new.name,
                scopes: new.scopes,
                created_ms,
                expires_ms: created_ms.saturating_add_unsigned(new.lifetime_ms),
            };
            let stored = StoredToken {
                name: token.name.clone(),
                hash: secret.hash,
                scopes: token.scopes.iter().map(ToString::to_string).collect(),
                created_ms,
                expires_ms: token.expires_ms,
            };
            let id = token.id.clone();
            let command = Command::AddToken { id, token: stored };
            self.command(command, record, |view| {
                view.access.tokens().contains_key(&token.id)
            })
            .await?;
            Ok((token, secret.text))
        }
        .boxed()
    }

    fn tokens(&self) -> Result<Vec<Token>, ApiError> {
        let view = self.view.known()?;
        let mut tokens: Vec<Token> = known(&view.access)
            .into_values()
            .map(|(token, _)| token)
            .collect();
        tokens.order_by(|a, b| (&a.name, &a.id).cmp(&(&b.name, &b.id)));
        Ok(tokens)
    }

    fn add_user(&self, new: NewUser, record: Change) -> BoxFuture<'_, Result<(), ApiError>> {
        async move {
            self.check_user(&new, &*self.view.known()?)?;
            let NewUser {
                name,
                scopes,
                password,
            } = new;
            let hashed = tokio::task::spawn_blocking(move || hash_password(&password)).await;
            let user = StoredUser {
                hash: hashed.map_err(|error| ApiError::new(ErrorCode::Internal, error.to_string()))?,
                scopes: scopes.iter().map(ToString::to_string).collect(),
                created_ms: SystemClock.now_ms(),
            };
            let command = Command::AddUser {
                name: name.clone(),
                user: user.clone(),
            };
            self.command(command, record, |view| {
                view.access.users().get(&name) == Some(&user)
            })
            .await
        }
        .boxed()
    }

    fn users(&self) -> Result<Vec<User>, ApiError> {
        let view = self.view.known()?;
        let mut users: Vec<User> = known_users(&view.access)
            .into_values()
            .map(|(user, _)| user)
            .collect();
        users.order_by(|a, b| a.name.cmp(&b.name));
        Ok(users)
    }

    fn remove_user(&self, name: String, record: Change) -> BoxFuture<'_, Result<(), ApiError>> {
        async move {
            if !self.view.known()?.access.users().contains_key(&name) {
                return Err(ApiError::new(
                    ErrorCode::NotFound,
                    format!("there is no user {name}"),
                ));
            }
            let command = Command::RemoveUser(name.clone());
            self.command(command, record, |view| !view.access.users().contains_key(&name))
                .await
        }
        .boxed()
    }

    fn open_session(
        &self,
        session: Session,
        hash: [u8; 32],
        record: Change,
    ) -> BoxFuture<'_, Result<(), ApiError>> {
        async move { sessions::open(&self.documents(), session, hash, record).await }.boxed()
    }

    fn sessions(&self) -> Result<Vec<Session>, ApiError> {
        let known = sessions::known(&self.view.known()?.documents);
        let now_ms = SystemClock.now_ms();
        let mut all: Vec<Session> = known.into_values().map(|(session, _)| session).collect();
        all.retain(|session| session.expires_ms > now_ms);
        all.order_by(|a, b| (&a.name, a.created_ms).cmp(&(&b.name, b.created_ms)));
        Ok(all)
    }

    fn end_sessions(&self, which: Sessions, record: Change) -> BoxFuture<'_, Result<usize, ApiError>> {
        async move { sessions::end(&self.documents(), which, record).await }.boxed()
    }

    fn record(&self, by: &Grant, what: String) -> BoxFuture<'_, Result<(), ApiError>> {
        self.audit.record(by.asks(what)).boxed()
    }

    fn changes(&self) -> Result<Vec<Change>, ApiError> {
        let view = self.view.known()?;
        let change = |stored: &StoredChange| Change {
            time_ms: stored.time_ms,
            who: stored.who.clone(),
            from: stored.from.clone(),
            what: stored.what.clone(),
        };
        Ok(view.access.changes().iter().map(change).collect())
    }

    fn refusals(&self) -> BoxFuture<'_, Vec<RefusedBy>> {
        super::refusals::of_all(&self.peers, &self.refusals).boxed()
    }

    fn revoke_token(&self, id: String, record: Change) -> BoxFuture<'_, Result<(), ApiError>> {
        async move {
            if !self.view.known()?.access.tokens().contains_key(&id) {
                return Err(ApiError::new(
                    ErrorCode::NotFound,
                    "there is no token with this id; `quorate access token list` shows the ids",
                ));
            }
            let command = Command::RevokeToken(id.clone());
            self.command(command, record, |view| !view.access.tokens().contains_key(&id))
                .await
        }
        .boxed()
    }
}

/// Passes every change of tokens, users and sessions on to access control.
pub async fn follow_tokens(
    mut states: watch::Receiver<Arc<MetaState>>,
    access: Arc<AccessControl>,
    meta: MetaReplica,
) {
    let mut last = None;
    let mut last_people = None;
    loop {
        let state = states.borrow_and_update().clone();
        let current = state.cluster.as_ref().map(|cluster| cluster.access.clone());
        let mut has_changed = false;
        if let Some(cluster) = &state.cluster {
            let people = cluster.documents.of_tenant(DocumentKind::Sessions, "").cloned();
            let before = last_people.replace(people.clone());
            let address =
                |people: &Option<Arc<DocumentsByName>>| people.as_ref().map(|all| Arc::as_ptr(all).addr());
            if before.as_ref().map(address) != Some(address(&people)) {
                access.set_sessions(sessions::known(&cluster.documents));
                has_changed = before.is_some() || people.is_some();
            }
        }
        // Most meta commands leave tokens and users alone, so they are reloaded only if `access` was replaced.
        if let Some(current) = current
            && last.as_ref().is_none_or(|last| !Arc::ptr_eq(last, &current))
        {
            access.set_users(known_users(&current));
            access.set_tokens(known(&current));
            let before: Arc<Access> = last.replace(current.clone()).unwrap_or_default();
            has_changed |= (before.tokens(), before.users()) != (current.tokens(), current.users());
        }
        // Flush the meta state now, so that the state on disk holds no revoked credential. After a crash, the node
        // checks credentials against the state on disk until the meta group has a leader.
        if has_changed {
            flush_meta(&meta).await;
        }
        if states.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}

fn known(access: &Access) -> Tokens {
    let tokens = access.tokens().iter().map(|(id, stored)| {
        let token = Token {
            id: id.clone(),
            name: stored.name.clone(),
            scopes: scopes(&stored.scopes),
            created_ms: stored.created_ms,
            expires_ms: stored.expires_ms,
        };
        (id.clone(), (token, stored.hash))
    });
    tokens.collect()
}

fn known_users(access: &Access) -> Users {
    let users = access.users().iter().map(|(name, stored)| {
        let user = User {
            name: name.clone(),
            scopes: scopes(&stored.scopes),
            created_ms: stored.created_ms,
        };
        (name.clone(), (user, stored.hash.clone()))
    });
    users.collect()
}

/// Parses stored scopes. Skips those that only a newer version knows, so they grant nothing on this node.
fn scopes(stored: &[String]) -> Vec<Scope> {
    stored.iter().filter_map(|scope| scope.parse().ok()).collect()
}
