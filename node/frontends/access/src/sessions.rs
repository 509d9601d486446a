//! Recognises the cookies of sessions (ACC-8).
//!
//! A cookie consists of the time at which its session began, a dot, and a secret in the form of a token. The cluster
//! stores only the hash of the secret.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::Session;
use tokio::sync::watch;

use crate::token::{self, TokenHash};

/// If a cookie's session is unknown but younger than this, the request waits for it. Another node may have stored the
/// session, and it may not have been replicated to this node yet.
const NEW_MS: u64 = 10_000;
const LONGEST_WAIT: Duration = Duration::from_secs(2);

/// Sessions with the hashes of their secrets, by id.
pub type KnownSessions = HashMap<String, (Session, TokenHash)>;

pub(crate) fn cookie_value(session: &Session, token: &str) -> String {
    format!("{}.{token}", session.created_ms)
}

/// Splits a cookie into its session's start time, id and secret.
fn parts(cookie: &str) -> Option<(i64, &str, &str)> {
    let (created_ms, text) = cookie.split_once('.')?;
    let (id, secret) = token::parts(text)?;
    Some((created_ms.parse().ok()?, id, secret))
}

/// The sessions of the cluster, once this node knows them.
#[derive(Default)]
pub(crate) struct SessionTable(watch::Sender<Option<Arc<KnownSessions>>>);

impl SessionTable {
    pub(crate) fn set(&self, sessions: KnownSessions) {
        self.0.send_replace(Some(Arc::new(sessions)));
    }

    pub(crate) fn is_loaded(&self) -> bool {
        self.0.borrow().is_some()
    }

    /// Waits for a session that has just begun at another node.
    pub(crate) async fn learn(&self, cookie: &str, now_ms: i64) {
        if let Some((created_ms, id, _)) = parts(cookie)
            && now_ms.abs_diff(created_ms) < NEW_MS
        {
            let mut known = self.0.subscribe();
            let arrived = known.wait_for(|all| all.as_ref().is_some_and(|all| all.contains_key(id)));
            // A timeout is ignored here. The session is then treated as unknown.
            let _ = tokio::time::timeout(LONGEST_WAIT, arrived).await;
        }
    }

    /// The session of a cookie, unless it has ended.
    pub(crate) fn find(&self, cookie: &str, now_ms: i64) -> Option<Session> {
        let (created_ms, id, secret) = parts(cookie)?;
        let known = self.0.borrow().clone()?;
        let (session, hash) = known.get(id)?;
        let is_valid = token::is_secret(secret, hash) && created_ms == session.created_ms;
        (is_valid && now_ms < session.expires_ms).then(|| session.clone())
    }
}
