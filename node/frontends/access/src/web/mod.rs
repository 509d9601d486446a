//! Prometheus's web configuration file, for the HTTP port: TLS, passwords, headers, and the rate limit.

mod clients;
mod file;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context as _;
use arc_swap::ArcSwap;
use http::{HeaderName, HeaderValue};
use parking_lot::Mutex;
use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use rustls::ServerConfig;
use tokio::time::Instant;

use crate::passwords::{Attempt, Passwords, Verdict};
use crate::token;
use file::{File, Material, Rate};

/// The web configuration that is in force.
pub struct WebConfig {
    path: PathBuf,
    current: ArcSwap<Current>,
    passwords: Passwords,
    /// The state of the rate limit: when the next request would be accepted if no burst had been saved up.
    next: Mutex<Option<Instant>>,
}

struct Current {
    /// The file contents that the other fields were built from.
    seen: Seen,
    tls: Option<Arc<ServerConfig>>,
    headers: Vec<(HeaderName, HeaderValue)>,
    users: BTreeMap<String, String>,
    rate: Option<Rate>,
}

#[derive(PartialEq, Eq)]
struct Seen {
    text: String,
    tls: Option<Material>,
}

/// The result of checking a request against the file's users.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WebLogin {
    /// The request has the password of this user.
    User(Arc<str>),
    /// The request doesn't have the correct password of a user in the file, so it needs another credential.
    Needed,
    /// The client has sent too many wrong passwords.
    Limited,
}

impl WebConfig {
    /// Reads a web configuration file, and all files that it names.
    ///
    /// # Errors
    /// Fails if a file is unreadable or invalid. The error names the file and the problem.
    pub fn open(path: &Path) -> anyhow::Result<WebConfig> {
        let current = Current::read(path, None)?.context("nothing was seen before")?;
        Ok(WebConfig {
            path: path.to_owned(),
            current: ArcSwap::from_pointee(current),
            passwords: Passwords::default(),
            next: Mutex::default(),
        })
    }

    /// Reloads the configuration if the file, or a file that it names, has changed. Needless reloads are avoided
    /// because clients have to set up their TLS sessions again after each reload. After an error, the previous
    /// configuration stays in force.
    pub(crate) fn reload(&self) -> anyhow::Result<()> {
        let changed = Current::read(&self.path, Some(&self.current.load().seen))?;
        if let Some(changed) = changed {
            self.current.store(Arc::new(changed));
        }
        Ok(())
    }

    /// Returns the TLS configuration, if the file enables TLS.
    pub(crate) fn tls(&self) -> Option<Arc<ServerConfig>> {
        self.current.load().tls.clone()
    }

    /// Headers for every response.
    pub fn headers(&self) -> Vec<(HeaderName, HeaderValue)> {
        self.current.load().headers.clone()
    }

    /// Checks the user and the password of a request. Returns `None` if the file has no users.
    pub async fn login(
        &self,
        basic: Option<(String, String)>,
        from: Option<IpAddr>,
    ) -> Result<Option<WebLogin>, ApiError> {
        let current = self.current.load_full();
        if current.users.is_empty() {
            return Ok(None);
        }
        let Some((user, password)) = basic.filter(|(_, password)| token::parts(password).is_none()) else {
            return Ok(Some(WebLogin::Needed));
        };
        let hash = current.users.get(&user).map(String::as_str);
        let attempt = Attempt {
            from,
            user: &user,
            password: &password,
            hash,
        };
        Ok(Some(match self.passwords.check(attempt).await? {
            Verdict::Right => WebLogin::User(user.into()),
            Verdict::Wrong => WebLogin::Needed,
            Verdict::Limited => WebLogin::Limited,
        }))
    }

    /// Counts a request against the file's rate limit, and fails if the limit is exceeded.
    pub fn take(&self) -> Result<(), ApiError> {
        let Some(Rate { burst, interval }) = self.current.load().rate else {
            return Ok(());
        };
        let now = Instant::now();
        let mut next = self.next.lock();
        let due = next.unwrap_or(now).max(now);
        if due.duration_since(now) >= interval * burst {
            let what = "more requests came than rate_limit in the web configuration file allows; retry";
            return Err(ApiError::new(ErrorCode::RateLimited, what));
        }
        *next = Some(due + interval);
        Ok(())
    }
}

impl Current {
    /// Reads the file and those that it names. Returns `None` if nothing differs from `before`.
    fn read(path: &Path, before: Option<&Seen>) -> anyhow::Result<Option<Current>> {
        let location = || format!("web_config_file {}", path.display());
        let text = quorate_config::read_file(path).context("web_config_file")?;
        let file = File::parse(&text).with_context(location)?;
        let folder = path.parent().unwrap_or(Path::new(""));
        let section = file.tls_server_config.as_ref().filter(|section| section.is_on());
        let material = section.map(|section| section.read(folder)).transpose();
        let seen = Seen {
            text,
            tls: material.with_context(location)?,
        };
        if before == Some(&seen) {
            return Ok(None);
        }
        let tls = section
            .zip(seen.tls.as_ref())
            .map(|(section, material)| clients::server(section, material))
            .transpose();
        Ok(Some(Current {
            tls: tls.with_context(location)?,
            headers: file.headers().with_context(location)?,
            users: file.users().with_context(location)?,
            rate: file.rate().with_context(location)?,
            seen,
        }))
    }
}

#[cfg(test)]
mod tests;
