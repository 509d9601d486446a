//! Fetches OAuth 2.0 tokens, either with the client credentials grant (RFC 6749, 4.4) or with a signed assertion.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use form_urlencoded::Serializer;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderValue, Method};
use http_body_util::Full;
use quorate_http_config::JWT_BEARER;
use serde::Deserialize;
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::assertion::Assertion;
use crate::credentials::{basic, secret_value};
use crate::secret::Source;
use crate::target::Target;
use crate::transport::{Deadline, Transport, blocking, read};
use crate::{Error, OAuth2, Secret};

/// How long before its expiry a token is renewed. A token that lives for less than twice this time is renewed after
/// half of its lifetime.
const MARGIN: Duration = Duration::from_secs(10);
/// The minimum age at which a token that the server has never accepted is replaced.
const RENEWAL_PAUSE: Duration = Duration::from_secs(30);
const CLIENT_CREDENTIALS: &str = "client_credentials";
const MAX_ANSWER_BYTES: usize = 1 << 20;

/// Fetches a token and caches it.
pub(crate) struct TokenSource {
    transport: Arc<Transport>,
    from: Target,
    id: String,
    /// The client's secret, or the key that signs its assertions.
    secret: Option<Source>,
    assertion: Option<Assertion>,
    /// The form parameters of the token request, apart from the login.
    form: Vec<(String, String)>,
    kept: Mutex<Kept>,
}

#[derive(Default)]
struct Kept {
    token: Option<Token>,
    /// Whether the server wants the client's login among the form parameters.
    in_form: bool,
}

struct Token {
    header: HeaderValue,
    /// The client secret for which the token was issued.
    secret: String,
    since: Instant,
    until: Option<Instant>,
    was_taken: bool,
}

#[derive(Deserialize)]
struct Granted {
    access_token: Secret,
    token_type: Option<String>,
    /// The lifetime in seconds. Some servers write it as a string.
    expires_in: Option<serde_json::Value>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Refused {
    error: String,
    error_description: String,
}

impl TokenSource {
    pub(crate) fn new(config: &OAuth2, folder: &Path, speaks_http2: bool) -> Result<TokenSource, Error> {
        let source = |text: &Option<Secret>, file: &Option<_>| {
            Source::of(text.as_ref().map(Secret::reveal), file.as_ref(), folder)
        };
        let grant = config
            .grant_type
            .as_deref()
            .filter(|grant| !grant.is_empty())
            .unwrap_or(CLIENT_CREDENTIALS);
        let (secret, assertion) = match grant {
            JWT_BEARER => (
                source(
                    &config.client_certificate_key,
                    &config.client_certificate_key_file,
                ),
                Some(Assertion::new(config)),
            ),
            _ => (source(&config.client_secret, &config.client_secret_file), None),
        };
        let mut form = vec![("grant_type".to_owned(), grant.to_owned())];
        if !config.scopes.is_empty() {
            form.push(("scope".into(), config.scopes.join(" ")));
        }
        form.retain(|(name, _)| !config.endpoint_params.contains_key(name));
        form.extend(config.endpoint_params.clone());
        Ok(TokenSource {
            transport: Arc::new(Transport::new(
                config.tls_config.as_ref(),
                config.proxy(),
                folder,
                speaks_http2,
            )?),
            from: Target::parse(config.token_url.reveal())?,
            id: config.client_id.clone(),
            secret,
            assertion,
            form,
            kept: Mutex::default(),
        })
    }

    /// Returns the value for the header `Authorization`. A new token is fetched if the cached one is about to expire,
    /// or if the client's secret has changed. Concurrent callers share one token request.
    pub(crate) async fn header(&self, deadline: Deadline) -> Result<HeaderValue, Error> {
        let secret = match self.secret.clone() {
            Some(source) => blocking(move || source.read()).await?,
            None => String::new(),
        };
        let mut kept = self.kept.lock().await;
        let now = Instant::now();
        let is_good = |token: &&Token| token.secret == secret && token.until.is_none_or(|until| now < until);
        if let Some(token) = kept.token.as_ref().filter(is_good) {
            return Ok(token.header.clone());
        }
        kept.token = None;
        let token = self.fetch(secret, &mut kept.in_form, deadline).await?;
        Ok(kept.token.insert(token).header.clone())
    }

    /// Records whether the server accepted a token. Returns whether the request should be retried with a new token.
    pub(crate) async fn judge(&self, header: &HeaderValue, was_taken: bool) -> bool {
        let mut kept = self.kept.lock().await;
        let Some(token) = kept.token.as_mut().filter(|token| token.header == *header) else {
            return !was_taken;
        };
        if was_taken {
            token.was_taken = true;
            return false;
        }
        // A server that refuses a fresh token would refuse the next one too. So a token is replaced only if it has
        // worked before, or if it is older than `RENEWAL_PAUSE`.
        let is_old = token.was_taken || token.since.elapsed() > RENEWAL_PAUSE;
        if is_old {
            kept.token = None;
        }
        is_old
    }

    async fn fetch(&self, secret: String, in_form: &mut bool, deadline: Deadline) -> Result<Token, Error> {
        let (mut status, mut body) = self.ask(&secret, *in_form, deadline).await?;
        if !*in_form && self.assertion.is_none() && matches!(status, 400 | 401) {
            // Some servers accept the client's login only in the header, and others only in the form, without saying
            // which. So retry with the login in the form.
            let (second, answer) = self.ask(&secret, true, deadline).await?;
            if second == 200 {
                *in_form = true;
                status = second;
                body = answer;
            }
        }
        let refuse = |why: String| Error::Token {
            server: self.from.server(),
            why,
            is_passing: status == 429 || status >= 500,
        };
        if !(200..300).contains(&status) {
            let said: Refused = serde_json::from_slice(&body).unwrap_or_default();
            let said = [said.error, said.error_description].join(" ");
            return Err(refuse(format!("status {status} {said}").trim_end().to_owned()));
        }
        let granted: Granted = serde_json::from_slice(&body)
            .map_err(|_| refuse("the answer is no JSON with an access_token".into()))?;
        let kind = granted.token_type.unwrap_or_default();
        let kind = if kind.is_empty() || kind.eq_ignore_ascii_case("bearer") {
            "Bearer"
        } else {
            &kind
        };
        let header = format!("{kind} {}", granted.access_token.reveal());
        let seconds = granted.expires_in.and_then(|given| match given {
            serde_json::Value::String(text) => text.parse().ok(),
            other => other.as_u64(),
        });
        let since = Instant::now();
        let until = seconds.filter(|seconds| *seconds > 0).map(Duration::from_secs);
        Ok(Token {
            header: secret_value(&header, "authorization")?,
            secret,
            since,
            until: until.and_then(|lasts| since.checked_add(lasts - MARGIN.min(lasts / 2))),
            was_taken: false,
        })
    }

    async fn ask(&self, secret: &str, in_form: bool, deadline: Deadline) -> Result<(u16, Bytes), Error> {
        let request = self.request(secret, in_form)?;
        let answer = self.transport.exchange(&self.from, request, deadline).await?;
        let status = answer.status().as_u16();
        let body = read(&self.from, answer.into_body(), MAX_ANSWER_BYTES, deadline).await?;
        Ok((status, body))
    }

    fn request(&self, secret: &str, in_form: bool) -> Result<http::Request<Full<Bytes>>, Error> {
        let mut form = Serializer::new(String::new());
        form.extend_pairs(&self.form);
        if let Some(assertion) = &self.assertion {
            form.append_pair("assertion", &assertion.sign(secret)?);
        } else if in_form {
            form.append_pair("client_id", &self.id);
            if !secret.is_empty() {
                form.append_pair("client_secret", secret);
            }
        }
        let mut request = http::Request::new(Full::from(form.finish()));
        *request.method_mut() = Method::POST;
        *request.uri_mut() = self.from.uri.clone();
        let headers = request.headers_mut();
        headers.insert(
            CONTENT_TYPE,
            HeaderValue::from_static("application/x-www-form-urlencoded"),
        );
        headers.insert(ACCEPT, HeaderValue::from_static("application/json"));
        if !in_form && self.assertion.is_none() {
            let encoded = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
            let login = basic(&encoded(&self.id), &encoded(secret));
            headers.insert(AUTHORIZATION, secret_value(&login, "authorization")?);
        }
        Ok(request)
    }
}
