//! The keys of Prometheus's web configuration file.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use http::{HeaderName, HeaderValue};
use quorate_config::duration;
use quorate_yaml::{Node, Value};
use serde::Deserialize;

/// The headers that may be set, with the values that each accepts. An empty list accepts any value.
const HEADERS: [(&str, &[&str]); 5] = [
    ("Strict-Transport-Security", &[]),
    ("X-Content-Type-Options", &["nosniff"]),
    ("X-Frame-Options", &["deny", "sameorigin"]),
    ("X-XSS-Protection", &[]),
    ("Content-Security-Policy", &[]),
];

/// The web configuration file. An empty section counts as absent.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct File {
    pub(super) tls_server_config: Option<TlsSection>,
    http_server_config: Option<HttpSection>,
    basic_auth_users: Option<BTreeMap<String, String>>,
    rate_limit: Option<RateSection>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct TlsSection {
    cert: Option<String>,
    key: Option<String>,
    client_ca: Option<String>,
    cert_file: Option<PathBuf>,
    key_file: Option<PathBuf>,
    client_ca_file: Option<PathBuf>,
    pub(super) client_auth_type: Option<String>,
    pub(super) client_allowed_sans: Option<Vec<String>>,
    pub(super) cipher_suites: Option<Vec<String>>,
    pub(super) curve_preferences: Option<Vec<String>>,
    pub(super) min_version: Option<String>,
    pub(super) max_version: Option<String>,
    /// Ignored, as in Go: the server always chooses the cipher suite.
    #[serde(rename = "prefer_server_cipher_suites")]
    _prefer_server_cipher_suites: Option<bool>,
}

/// The contents of the files that the TLS section names.
#[derive(PartialEq, Eq)]
pub(super) struct Material {
    pub(super) certificate: Vec<u8>,
    pub(super) key: Vec<u8>,
    pub(super) client_authorities: Option<Vec<u8>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct HttpSection {
    /// Ignored: this server speaks HTTP/1.1, which every client of HTTP/2 supports too.
    #[serde(rename = "http2")]
    _http2: Option<bool>,
    headers: Option<BTreeMap<String, String>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct RateSection {
    burst: Option<u32>,
    interval: Option<String>,
}

/// A token bucket: a burst of requests, and one more after each interval.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Rate {
    pub(super) burst: u32,
    pub(super) interval: Duration,
}

/// Returns a text that is given either inline, or in another file that the configuration names.
fn text(inline: Option<&String>, file: Option<&PathBuf>, folder: &Path) -> anyhow::Result<Option<Vec<u8>>> {
    match (file.filter(|file| !file.as_os_str().is_empty()), inline) {
        (Some(file), _) => {
            let path = folder.join(file);
            let read = std::fs::read(&path).with_context(|| format!("can't read {}", path.display()))?;
            Ok(Some(read))
        }
        (None, Some(text)) if !text.is_empty() => Ok(Some(text.as_bytes().to_vec())),
        _ => Ok(None),
    }
}

impl TlsSection {
    /// Whether the section asks for TLS at all.
    pub(super) fn is_on(&self) -> bool {
        let texts = [&self.cert, &self.key, &self.client_ca, &self.client_auth_type];
        let files = [&self.cert_file, &self.key_file, &self.client_ca_file];
        texts.into_iter().flatten().any(|text| !text.is_empty())
            || files
                .into_iter()
                .flatten()
                .any(|file| !file.as_os_str().is_empty())
    }

    /// Reads the certificate, the key and the client CAs of the section, whether they are inline or in files.
    pub(super) fn read(&self, folder: &Path) -> anyhow::Result<Material> {
        let certificate = text(self.cert.as_ref(), self.cert_file.as_ref(), folder)?;
        let key = text(self.key.as_ref(), self.key_file.as_ref(), folder)?;
        Ok(Material {
            certificate: certificate.context("missing one of cert and cert_file")?,
            key: key.context("missing one of key and key_file")?,
            client_authorities: text(self.client_ca.as_ref(), self.client_ca_file.as_ref(), folder)?,
        })
    }
}

/// Returns the innermost YAML key that begins at or before the given line and column.
fn key_at(node: &Node, location: (u64, u64)) -> Option<&str> {
    let Value::Mapping(entries) = &node.value else {
        return None;
    };
    let (key, value) = entries
        .iter()
        .rfind(|(key, _)| (key.line, key.column) <= location)?;
    key_at(value, location).or(Some(key.name.as_str()))
}

impl File {
    /// Parses the file. Errors quote no values, since any of them may be a secret.
    pub(super) fn parse(text: &str) -> anyhow::Result<File> {
        let expected = "a key of Prometheus's web configuration, with a value of its kind";
        let file = quorate_yaml::deserialize(text, expected).map_err(|error| {
            let root = Node::parse(text).ok();
            let key = root
                .as_ref()
                .and_then(|root| key_at(root, (error.line, error.column)));
            let key = key.map(|key| format!("`{key}`: ")).unwrap_or_default();
            anyhow::anyhow!("{}:{}: {key}{}", error.line, error.column, error.message)
        })?;
        Ok(file.unwrap_or_default())
    }

    pub(super) fn headers(&self) -> anyhow::Result<Vec<(HeaderName, HeaderValue)>> {
        let headers = self
            .http_server_config
            .as_ref()
            .and_then(|section| section.headers.as_ref());
        let header = |(name, value): (&String, &String)| {
            let Some((_, allowed)) = HEADERS.iter().find(|(known, _)| known == name) else {
                bail!("http_server_config.headers: {name} can't be set");
            };
            ensure!(
                allowed.is_empty() || allowed.contains(&value.as_str()),
                "http_server_config.headers: {name} takes {}, not {value:?}",
                allowed.join(" or ")
            );
            Ok((name.parse()?, HeaderValue::from_bytes(value.as_bytes())?))
        };
        headers.into_iter().flatten().map(header).collect()
    }

    /// Users with their hashed passwords.
    pub(super) fn users(&self) -> anyhow::Result<BTreeMap<String, String>> {
        let users = self.basic_auth_users.clone().unwrap_or_default();
        for (name, hash) in &users {
            // Parsing checks that the hash has bcrypt's format and length.
            let parts = hash.parse::<bcrypt::HashParts>();
            ensure!(
                parts.is_ok(),
                "basic_auth_users: the password of {name} isn't hashed with bcrypt"
            );
        }
        Ok(users)
    }

    pub(super) fn rate(&self) -> anyhow::Result<Option<Rate>> {
        let Some(section) = &self.rate_limit else {
            return Ok(None);
        };
        let interval = section.interval.as_deref().unwrap_or("0s");
        let interval = duration::parse(interval).with_context(|| {
            format!("rate_limit.interval: expected a duration like 100ms, found {interval:?}")
        })?;
        let burst = section.burst.unwrap_or_default();
        Ok((!interval.is_zero()).then_some(Rate { burst, interval }))
    }
}
