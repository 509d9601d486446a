//! Logins by OpenID Connect. There are two kinds: a client presents a token that an identity provider has signed and
//! that contains its roles and tenants, or a person signs in with a browser.

mod claims;
mod flow;
mod jwt;
mod keys;
mod roles;
mod sign_in;

use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use arc_swap::ArcSwap;
use aws_lc_rs::digest::{SHA256, digest};
use futures_util::future::BoxFuture;
use http::{HeaderMap, Method};
use jsonwebtoken::Header;
use oauth2::url::Url;
use parking_lot::Mutex;
use prometheus_client::metrics::gauge::Gauge;
use quorate_api::Scope;
use quorate_config::{Config, OidcConfig};
use quorate_metrics::Metrics;
use quorate_outgoing::{Client, HttpConfig, Request};
use quorate_proto::with_causes;
use quorate_runtime::{Clock as _, SystemClock};
use serde::Deserialize;
use serde_json::{Map, Value};
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::Instant;

use crate::cookies::Cookie;
pub(crate) use jwt::is_jwt;
use keys::Key;
pub use sign_in::{Account, Person, SignIn, SignInError};

/// The tolerated clock skew between this node and the provider.
const LEEWAY_S: i64 = 60;
/// Keys are refreshed at this interval even if no unknown key is seen, so that revoked keys stop being accepted.
const REFRESH_INTERVAL: Duration = Duration::from_secs(3_600);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a request waits for new keys.
const LONGEST_WAIT: Duration = Duration::from_secs(5);
const MAX_RESPONSE_BYTES: usize = 1 << 20;
const MAX_REMEMBERED: usize = 4_096;
/// The maximum number of sign-ins that contact the provider concurrently. The limit is needed because anybody can begin
/// a sign-in.
const MAX_SIGN_INS: usize = 32;

/// Verifies the tokens of an identity provider with the keys that it publishes.
pub struct Provider {
    config: OidcConfig,
    client: Client,
    /// The external URL of the web UI, and the session cookie. `None` if people can't sign in.
    site: Option<(Url, Cookie)>,
    sign_ins: Semaphore,
    known: ArcSwap<Known>,
    /// Signals that a client has sent a token with an unknown key.
    wanted: Notify,
    /// Signals the end of each attempt to fetch keys.
    tries: watch::Sender<()>,
    /// A cache of verified tokens, by hash. Agents send their token with each request, and verifying a signature costs
    /// more than a look-up.
    checked: Mutex<HashMap<[u8; 32], Arc<Identity>>>,
}

#[derive(Default)]
struct Known {
    keys: Vec<Key>,
    endpoints: Option<Arc<Discovered>>,
    /// When the last fetch ended.
    tried: Option<Instant>,
    /// Whether the last fetch succeeded.
    is_answered: bool,
}

/// The subject of a verified token, with its roles and its period of validity.
pub(crate) struct Identity {
    pub(crate) who: String,
    pub(crate) scopes: Vec<Scope>,
    begins_s: i64,
    ends_s: i64,
}

/// Why a token is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TokenError {
    /// The token can't be parsed, or was signed with an algorithm that isn't accepted.
    Unreadable,
    /// None of the provider's keys has signed the token.
    Unsigned,
    /// The token has another audience or another issuer.
    Foreign,
    /// The token has expired, or is not valid yet.
    Expired,
    /// The provider can't be asked for its keys.
    Unreachable,
}

impl TokenError {
    /// The label `reason` of the metric, and the message for the client.
    pub(crate) fn explained(self) -> (&'static str, &'static str) {
        match self {
            TokenError::Unreadable => (
                "unreadable",
                "the token can't be read: it has to be a JWT with an end, signed by RS256, ES256 or EdDSA",
            ),
            TokenError::Unsigned => (
                "unknown",
                "none of the identity provider's keys has signed this token",
            ),
            TokenError::Foreign => (
                "foreign",
                "the token is for another audience or by another issuer than oidc.audience and oidc.issuer say",
            ),
            TokenError::Expired => (
                "expired",
                "the token has expired, or isn't valid yet; log in again",
            ),
            TokenError::Unreachable => (
                "provider",
                "the identity provider's keys aren't known, so the token can't be checked; retry",
            ),
        }
    }
}

#[derive(Deserialize)]
struct Discovered {
    issuer: String,
    jwks_uri: String,
    authorization_endpoint: Option<String>,
    token_endpoint: Option<String>,
    userinfo_endpoint: Option<String>,
    token_endpoint_auth_methods_supported: Option<Vec<String>>,
}

impl Provider {
    /// Returns the provider that the configuration names, if any.
    ///
    /// # Errors
    /// If `alerting.external_url` is invalid, or a file that the `oidc` settings name can't be used.
    pub fn open(config: &Config) -> anyhow::Result<Option<Arc<Provider>>> {
        let url = &config.alerting.external_url;
        let config = config.oidc.clone();
        if config.issuer.is_empty() {
            return Ok(None);
        }
        let external_url = (!config.client_id.is_empty()).then(|| Url::parse(url.trim_end_matches('/')));
        let external_url = external_url.transpose().context("alerting.external_url")?;
        sign_in::client_secret(&config)?;
        let (http, folder) = match &config.http_config_file {
            None => (HttpConfig::default(), Path::new("")),
            Some(path) => {
                let location = || format!("oidc.http_config_file {}", path.display());
                let text = quorate_config::read_file(path).context("oidc.http_config_file")?;
                let parsed = HttpConfig::from_yaml(&text).with_context(location)?;
                (parsed, path.parent().unwrap_or(Path::new("")))
            }
        };
        Ok(Some(Arc::new(Provider {
            client: Client::new(&http, folder).context("oidc.http_config_file")?,
            config,
            site: external_url.map(|url| (url.clone(), Cookie::of_session(&url))),
            sign_ins: Semaphore::new(MAX_SIGN_INS),
            known: ArcSwap::default(),
            wanted: Notify::new(),
            tries: watch::Sender::new(()),
            checked: Mutex::default(),
        })))
    }

    /// Keeps the keys up to date for as long as the node runs.
    pub fn run(self: Arc<Self>, metrics: Arc<Metrics>) -> BoxFuture<'static, ()> {
        Box::pin(self.follow_keys(metrics))
    }

    async fn follow_keys(self: Arc<Self>, metrics: Arc<Metrics>) {
        let fetched = Gauge::<i64>::default();
        metrics.register(|registry| {
            registry.register(
                "quorate_oidc_keys_fetched_timestamp_seconds",
                "When the identity provider's keys were last fetched, or 0 if never",
                fetched.clone(),
            );
        });
        loop {
            let keys = self.fetch().await;
            let is_answered = keys.is_ok();
            let keys = match keys {
                Ok(keys) => {
                    fetched.set(SystemClock.now_ms() / 1_000);
                    Some(keys)
                }
                Err(error) => {
                    tracing::warn!(
                        error = %with_causes(error.as_ref()),
                        "the identity provider doesn't give its keys; those known before stay in force"
                    );
                    None
                }
            };
            self.learned(keys);
            tokio::time::sleep(self.config.refresh_pause).await;
            if is_answered {
                tokio::select! {
                    () = self.wanted.notified() => {}
                    () = tokio::time::sleep(REFRESH_INTERVAL) => {}
                }
            }
        }
    }

    fn learned(&self, keys: Option<(Vec<Key>, Discovered)>) {
        let is_answered = keys.is_some();
        let tried = Some(Instant::now());
        match keys {
            Some((keys, endpoints)) => {
                self.known.store(Arc::new(Known {
                    keys,
                    endpoints: Some(Arc::new(endpoints)),
                    tried,
                    is_answered,
                }));
                // Clear the cache, because a key that is now revoked may have signed some of the cached tokens.
                self.checked.lock().clear();
            }
            None => {
                self.known.rcu(|known| Known {
                    keys: known.keys.clone(),
                    endpoints: known.endpoints.clone(),
                    tried,
                    is_answered,
                });
            }
        }
        self.tries.send_replace(());
    }

    async fn fetch(&self) -> anyhow::Result<(Vec<Key>, Discovered)> {
        let issuer = &self.config.issuer;
        let location = format!(
            "{}/.well-known/openid-configuration",
            issuer.trim_end_matches('/')
        );
        let found = self.get(&location).await?;
        let found: Discovered =
            serde_json::from_slice(&found).with_context(|| format!("{location} says nothing of keys"))?;
        ensure!(
            found.issuer == *issuer,
            "oidc.issuer is {issuer:?}, and the provider calls itself {:?}; both have to be the same",
            found.issuer
        );
        ensure!(
            found.jwks_uri.starts_with("https://") || !issuer.starts_with("https://"),
            "the provider gives its keys without encryption, so anybody could"
        );
        let keys = keys::read(&self.get(&found.jwks_uri).await?).with_context(|| found.jwks_uri.clone())?;
        Ok((keys, found))
    }

    async fn get(&self, url: &str) -> anyhow::Result<Vec<u8>> {
        let response = self.send(Method::GET, url, HeaderMap::new(), Vec::new()).await?;
        ensure!(response.status.is_success(), "{url} answered {}", response.status);
        Ok(response.body.to_vec())
    }

    async fn send(
        &self,
        method: Method,
        url: &str,
        headers: HeaderMap,
        body: Vec<u8>,
    ) -> Result<quorate_outgoing::Response, quorate_outgoing::Error> {
        let request = Request {
            method,
            url: url.to_owned(),
            headers,
            body: body.into(),
            timeout: RESPONSE_TIMEOUT,
            max_response_bytes: MAX_RESPONSE_BYTES,
        };
        self.client.send(request).await
    }

    /// Returns the handler with which people sign in, or `None` if sign-in isn't configured.
    pub(crate) fn sign_in(&self) -> Option<SignIn<'_>> {
        let (external_url, session_cookie) = self.site.as_ref()?;
        Some(SignIn::new(self, external_url, session_cookie))
    }

    /// If no known key fits the token, requests the provider's keys and waits for them. Does nothing if the last fetch
    /// was too recent.
    pub(crate) async fn learn(&self, text: &str) {
        let Ok(header) = jwt::header(text) else {
            return;
        };
        let mut tries = self.tries.subscribe();
        // Try twice, because the first fetch that ends may have started before this request.
        for _ in 0..2 {
            let known = self.known.load_full();
            if !self.is_due(&known) || known.candidates(&header).next().is_some() {
                return;
            }
            self.wanted.notify_one();
            // A timeout is ignored here, because `check` then reports the error.
            let _late = tokio::time::timeout(LONGEST_WAIT, tries.changed()).await;
        }
    }

    /// Whether keys may be fetched again. The pause between fetches keeps tokens with made-up key ids from causing
    /// constant fetches.
    fn is_due(&self, known: &Known) -> bool {
        known
            .tried
            .is_none_or(|tried| tried.elapsed() >= self.config.refresh_pause)
    }

    /// The identity in a token, if the token is valid at `now_ms`.
    pub(crate) fn check(&self, text: &str, now_ms: i64) -> Result<Arc<Identity>, TokenError> {
        let mut hash = [0; 32];
        hash.copy_from_slice(digest(&SHA256, text.as_bytes()).as_ref());
        let remembered = self.checked.lock().get(&hash).cloned();
        let identity = match remembered {
            Some(identity) => identity,
            None => {
                let known = self.known.load_full();
                let identity = Arc::new(self.verify(text, &known)?);
                let mut checked = self.checked.lock();
                if checked.len() >= MAX_REMEMBERED {
                    checked.clear();
                }
                // The token isn't cached if the keys have changed meanwhile, because its key may have been revoked.
                if Arc::ptr_eq(&known, &self.known.load()) {
                    checked.insert(hash, identity.clone());
                }
                identity
            }
        };
        identity
            .is_valid(now_ms)
            .then_some(identity)
            .ok_or(TokenError::Expired)
    }

    fn verify(&self, text: &str, known: &Known) -> Result<Identity, TokenError> {
        if self.config.audience.is_empty() {
            return Err(TokenError::Foreign);
        }
        let header = jwt::header(text)?;
        let mut candidates = known.candidates(&header).peekable();
        if candidates.peek().is_none() {
            let is_due = self.is_due(known);
            if is_due {
                self.wanted.notify_one();
            }
            return Err(if known.is_answered && !is_due {
                TokenError::Unsigned
            } else {
                TokenError::Unreachable
            });
        }
        let claims = jwt::verify(text, candidates, &self.config.issuer, &self.config.audience)?;
        Identity::of(&claims, &self.config)
    }
}

impl Identity {
    fn of(claims: &Map<String, Value>, config: &OidcConfig) -> Result<Identity, TokenError> {
        let begins = ["nbf", "iat"].map(|name| claims::time_s(claims, name).unwrap_or(0));
        Ok(Identity {
            who: claims::who(claims),
            scopes: claims::scopes(claims, config),
            begins_s: begins[0].max(begins[1]),
            ends_s: claims::time_s(claims, "exp").ok_or(TokenError::Unreadable)?,
        })
    }

    fn is_valid(&self, now_ms: i64) -> bool {
        let now_s = now_ms / 1_000;
        self.begins_s.saturating_sub(LEEWAY_S) <= now_s && now_s < self.ends_s.saturating_add(LEEWAY_S)
    }
}

impl Known {
    /// Returns the keys that may have signed a token. If the token names a key id, these are the keys with that id or
    /// without an id. Otherwise they are all keys.
    fn candidates<'a>(&'a self, header: &'a Header) -> impl Iterator<Item = &'a Key> {
        let wanted = header.kid.as_deref();
        let keys = self.keys.iter();
        keys.filter(move |key| wanted.is_none() || key.id.is_none() || key.id.as_deref() == wanted)
    }
}

#[cfg(test)]
mod tests;
