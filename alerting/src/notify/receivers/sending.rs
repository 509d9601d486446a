//! The state and the helper methods that a receiver uses during one delivery attempt.

use std::sync::OnceLock;

use quorate_http_config::HttpConfig;
use quorate_sorting::Order as _;
use serde::Serialize;

use super::keys::{Secret, Source, is_http_url};
use super::logins;
use super::signature::sha256_hex;
use crate::notify::exchange::{Method, Outcome, Request, ServiceResponse, Transport, Verdict};
use crate::notify::notification::Notification;
use crate::notify::render::{Renderer, RouteTemplates, Text};
use crate::text::{cut, escape_path, escape_query};

/// The maximum length of an error message, which may quote a service's response. It is limited because errors are
/// stored and shown.
const MAX_ERROR_CHARS: usize = 400;
const MAX_RECEIPT_BYTES: usize = 1 << 10;
/// The minimum length of a secret that is removed from error messages. Shorter secrets would match parts of ordinary
/// words.
const MIN_HIDDEN_BYTES: usize = 6;

pub(super) struct Sending<'a> {
    pub(super) notification: &'a Notification,
    /// The time of this attempt, in Unix milliseconds.
    pub(super) now_ms: i64,
    pub(super) render: Renderer<'a>,
    pub(super) transport: &'a dyn Transport,
    /// The value that the group's next notification gets as [`Notification::receipt`].
    pub(super) receipt: Option<String>,
    /// The secrets that this attempt has used. They are removed from its error message, because a service may quote
    /// them when it refuses a request.
    hidden: Vec<String>,
    /// The HTTP configuration that the requests were made with. It is kept so that its credentials can be removed from
    /// an error message. All requests of an integration use the same configuration.
    http_config: OnceLock<HttpConfig>,
}

impl<'a> Sending<'a> {
    pub(super) fn new(
        templates: RouteTemplates<'a>,
        notification: &'a Notification,
        now_ms: i64,
        transport: &'a dyn Transport,
    ) -> Sending<'a> {
        Sending {
            render: Renderer::new(templates, notification, Some(transport)),
            notification,
            now_ms,
            transport,
            receipt: None,
            hidden: Vec::new(),
            http_config: OnceLock::new(),
        }
    }

    /// Whether any alert fires.
    pub(super) fn is_firing(&self) -> bool {
        self.render.message().is_firing()
    }

    /// Returns `firing` if any alert fires, and otherwise `resolved`.
    pub(super) fn by_status<T>(&self, firing: T, resolved: T) -> T {
        if self.is_firing() { firing } else { resolved }
    }

    /// Returns the SHA-256 of the group key in hexadecimal. Alertmanager identifies a group to services in the same
    /// way.
    pub(super) fn group_hash(&self) -> String {
        sha256_hex(self.notification.group_key.as_bytes())
    }

    /// Registers a secret to be removed from this attempt's error message, also in its URL-encoded and JSON-escaped
    /// forms. A secret that is shorter than `MIN_HIDDEN_BYTES` is ignored.
    pub(super) fn hide(&mut self, secret: &str) {
        if secret.len() >= MIN_HIDDEN_BYTES {
            let in_json = secret.replace('\\', "\\\\").replace('"', "\\\"");
            self.hidden.extend([
                secret.to_owned(),
                escape_path(secret),
                escape_query(secret),
                in_json.replace('/', "\\/"),
                in_json,
            ]);
        }
    }

    /// Returns the value of a secret. The content of a file is trimmed of surrounding whitespace.
    pub(super) async fn secret(&mut self, secret: &Secret) -> Result<String, Verdict> {
        let value = match &secret.source {
            Source::Inline(text) => text.to_string(),
            Source::File(path) => self.transport.read_file(path).await?.trim().to_owned(),
        };
        self.hide(&value);
        Ok(value)
    }

    /// Returns the value of a secret that is a URL.
    pub(super) async fn secret_url(&mut self, secret: &Secret) -> Result<String, Verdict> {
        let url = self.secret(secret).await?;
        self.checked_url(secret.key, url)
    }

    /// Renders a secret that may be a template, such as a key that comes from a label.
    pub(super) async fn templated_secret(&mut self, secret: &Secret) -> Result<String, Verdict> {
        let text = self.secret_template(secret).await?;
        let value = self.render.exactly(&text).map_err(|_| broken(secret))?;
        let key = secret.key;
        let value = value.trim();
        if value.is_empty() {
            return Err(Verdict::Never(format!("`{key}` is empty for these alerts")));
        }
        if value.contains(char::is_control) {
            return Err(Verdict::Never(format!(
                "`{key}` has a line break or another control character"
            )));
        }
        self.hide(value);
        Ok(value.to_owned())
    }

    /// Renders a secret URL that may be a template. Inserted values are escaped, so a value can't change other parts of
    /// the URL.
    pub(super) async fn templated_url(&mut self, secret: &Secret) -> Result<String, Verdict> {
        let text = self.secret_template(secret).await?;
        let url = self.render.url(&text).map_err(|_| broken(secret))?;
        let url = self.checked_url(secret.key, url.trim().to_owned())?;
        let path = url.split(['?', '#']).next().unwrap_or_default();
        if text.literal().is_none() && path.split('/').any(is_dot_segment) {
            return Err(Verdict::Never(format!(
                "`{}` has `.` or `..` in its path for these alerts",
                secret.key
            )));
        }
        Ok(url)
    }

    async fn secret_template(&mut self, secret: &Secret) -> Result<Text, Verdict> {
        let text = self.secret(secret).await?;
        Text::parse(secret.key, &text).map_err(|_| broken(secret))
    }

    fn checked_url(&mut self, key: &str, url: String) -> Result<String, Verdict> {
        if !is_http_url(&url) {
            return Err(Verdict::Never(format!(
                "`{key}` is no address that begins with http:// or https://"
            )));
        }
        // Alertmanager's HTTP client accepts a space in a path and encodes it, so the same is done here.
        let url = url.replace(' ', "%20");
        // Hide the path on its own too. It is the secret part of the URL, and 404 pages often quote it.
        let behind_host = format!("/{}", url.splitn(4, '/').nth(3).unwrap_or_default());
        self.hide(&behind_host);
        for secret in logins::of_url(&url) {
            self.hide(&secret);
        }
        if let Some((path, _)) = behind_host.split_once('?') {
            self.hide(path);
        }
        Ok(url)
    }

    /// Renders a template whose result must not be empty, such as the room that a message goes to.
    pub(super) fn required(&mut self, text: &Text) -> Result<String, Verdict> {
        match self.render.exactly(text) {
            Ok(value) if !value.trim().is_empty() => Ok(value),
            Ok(_) => Err(Verdict::Never(format!(
                "`{}` is empty for these alerts",
                text.key()
            ))),
            Err(error) => Err(Verdict::Never(format!(
                "`{}` can't be rendered: {error}",
                text.key()
            ))),
        }
    }

    /// Builds a POST request with a JSON body and an idempotency key, by which the service can detect a duplicate.
    pub(super) fn post(&self, url: impl Into<String>, body: &impl Serialize) -> Request {
        Request::json(Method::Post, url, body).header("Idempotency-Key", &self.notification.id)
    }

    /// Makes a request and returns the response, whatever its status.
    pub(super) async fn request(
        &self,
        config: &HttpConfig,
        request: Request,
    ) -> Result<ServiceResponse, Verdict> {
        self.http_config.get_or_init(|| config.clone());
        self.transport.http(config, request).await
    }

    /// Makes a request and returns the response if its status is 2xx.
    pub(super) async fn deliver(
        &self,
        config: &HttpConfig,
        request: Request,
    ) -> Result<ServiceResponse, Verdict> {
        self.request(config, request).await?.accepted(self.now_ms)
    }

    pub(super) async fn finish(mut self, sent: Result<(), Verdict>) -> Outcome {
        let mut verdict = sent.err().unwrap_or(Verdict::Delivered);
        if let Some(why) = verdict.why_mut() {
            if let Some(config) = self.http_config.take() {
                let mut secrets = logins::of_config(&config, self.transport).await;
                if config.oauth2.is_some() {
                    secrets.extend(logins::bearer_tokens(why));
                }
                for secret in secrets {
                    self.hide(&secret);
                }
            }
            self.hidden.order_by_key(|secret| std::cmp::Reverse(secret.len()));
            for secret in &self.hidden {
                *why = why.replace(secret, "<secret>");
            }
            *why = cut(why, MAX_ERROR_CHARS).replace(char::is_control, " ");
        }
        Outcome {
            verdict,
            receipt: self.receipt.filter(|receipt| receipt.len() <= MAX_RECEIPT_BYTES),
            warning: self.render.into_warning(),
        }
    }
}

/// Returns the failure for a secret whose template can't be rendered. The template engine's own error isn't used,
/// because it would quote the secret.
fn broken(secret: &Secret) -> Verdict {
    Verdict::Never(format!(
        "the template in `{}` can't be rendered for these alerts",
        secret.key
    ))
}

/// Whether a server reads a path segment as `.` or `..`.
pub(super) fn is_dot_segment(segment: &str) -> bool {
    matches!(
        segment.to_ascii_lowercase().replace("%2e", ".").as_str(),
        "." | ".."
    )
}
