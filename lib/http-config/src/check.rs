//! Finds keys that contradict each other. Files aren't opened: they may exist only on the nodes.

use std::path::PathBuf;

use crate::{ConfigError, HttpConfig, OAuth2, ProxyKeys, Secret, TlsConfig};

/// Headers that belong to the connection, or that the sender sets itself.
const RESERVED_HEADERS: [&str; 18] = [
    "accept-encoding",
    "authorization",
    "connection",
    "content-encoding",
    "content-length",
    "content-type",
    "host",
    "keep-alive",
    "proxy-authenticate",
    "proxy-authorization",
    "user-agent",
    "www-authenticate",
    "x-amz-content-sha256",
    "x-amz-date",
    "x-amz-security-token",
    "x-prometheus-remote-read-version",
    "x-prometheus-remote-write-version",
    "x-prometheus-scrape-timeout-seconds",
];
/// The `grant_type` of a client that signs an assertion.
pub const JWT_BEARER: &str = "urn:ietf:params:oauth:grant-type:jwt-bearer";

impl HttpConfig {
    /// Checks that a client can be built from this configuration.
    ///
    /// # Errors
    /// Fails if keys contradict each other, or if a key has a value that it doesn't allow.
    pub fn check(&self) -> Result<(), ConfigError> {
        let logins = [
            ("basic_auth", self.basic_auth.is_some()),
            ("authorization", self.authorization.is_some()),
            ("oauth2", self.oauth2.is_some()),
            (
                "bearer_token",
                is_given(
                    "bearer_token",
                    reveal(&self.bearer_token),
                    &self.bearer_token_file,
                )?,
            ),
        ];
        let logins: Vec<&str> = logins
            .into_iter()
            .filter_map(|(name, is)| is.then_some(name))
            .collect();
        if logins.len() > 1 {
            return Err(ConfigError::new(format!(
                "one login is enough, and {} are given",
                logins.join(" and ")
            )));
        }
        if let Some(basic) = &self.basic_auth {
            is_given(
                "basic_auth.username",
                basic.username.as_deref(),
                &basic.username_file,
            )?;
            is_given(
                "basic_auth.password",
                reveal(&basic.password),
                &basic.password_file,
            )?;
        }
        if let Some(given) = &self.authorization {
            if given
                .kind
                .as_ref()
                .is_some_and(|kind| kind.trim().eq_ignore_ascii_case("basic"))
            {
                return Err(ConfigError::new(
                    "authorization.type: for user and password there is basic_auth",
                ));
            }
            is_given(
                "authorization.credentials",
                reveal(&given.credentials),
                &given.credentials_file,
            )?;
        }
        for (name, given) in self.http_headers.iter().flatten() {
            if RESERVED_HEADERS.contains(&name.to_ascii_lowercase().as_str()) {
                return Err(ConfigError::new(format!(
                    "http_headers: {name} has a meaning of its own and can't be set here"
                )));
            }
            let values = given.values.iter().map(String::as_str);
            check_header(
                "http_headers",
                name,
                values.chain(given.secrets.iter().map(Secret::reveal)),
            )?;
        }
        self.oauth2.iter().try_for_each(OAuth2::check)?;
        self.tls_config.iter().try_for_each(TlsConfig::check)?;
        self.proxy().check()
    }
}

impl OAuth2 {
    fn check(&self) -> Result<(), ConfigError> {
        if self.client_id.is_empty() || !has_scheme(self.token_url.reveal(), &["http", "https"]) {
            return Err(ConfigError::new(
                "oauth2 needs client_id, and a token_url with http:// or https://",
            ));
        }
        match self.grant_type.as_deref().unwrap_or_default() {
            "" | "client_credentials" => {
                is_given(
                    "oauth2.client_secret",
                    reveal(&self.client_secret),
                    &self.client_secret_file,
                )?;
            }
            JWT_BEARER => {
                let name = "oauth2.client_certificate_key";
                if !is_given(
                    name,
                    reveal(&self.client_certificate_key),
                    &self.client_certificate_key_file,
                )? {
                    return Err(ConfigError::new(format!(
                        "this grant_type needs {name} or {name}_file"
                    )));
                }
                let algorithm = self.signature_algorithm.as_deref().unwrap_or_default();
                if !matches!(algorithm, "" | "RS256" | "RS384" | "RS512") {
                    return Err(ConfigError::new(format!(
                        "oauth2.signature_algorithm: expected RS256, RS384 or RS512, found {algorithm:?}"
                    )));
                }
            }
            other => {
                return Err(ConfigError::new(format!(
                    "oauth2.grant_type: expected client_credentials or {JWT_BEARER}, found {other:?}"
                )));
            }
        }
        self.tls_config.iter().try_for_each(TlsConfig::check)?;
        self.proxy().check()
    }
}

impl TlsConfig {
    /// Checks that a connection can be made with this configuration.
    ///
    /// # Errors
    /// Fails if keys contradict each other, or if a key has a value that it doesn't allow.
    pub fn check(&self) -> Result<(), ConfigError> {
        is_given("tls_config.ca", self.ca.as_deref(), &self.ca_file)?;
        let has_certificate = is_given("tls_config.cert", self.cert.as_deref(), &self.cert_file)?;
        if has_certificate != is_given("tls_config.key", reveal(&self.key), &self.key_file)? {
            return Err(ConfigError::new(
                "tls_config: a certificate needs its key and the other way round: give cert_file and key_file",
            ));
        }
        for (name, pem) in [("ca", &self.ca), ("cert", &self.cert)] {
            if pem
                .as_ref()
                .is_some_and(|pem| !pem.is_empty() && !pem.contains("-----BEGIN CERTIFICATE-----"))
            {
                return Err(ConfigError::new(format!(
                    "tls_config: {name} holds no certificate in PEM; for a path there is {name}_file"
                )));
            }
        }
        let version = |given: &Option<String>, default| match given.as_deref().unwrap_or_default() {
            "" => Ok(default),
            "TLS10" | "TLS11" => Ok(11),
            "TLS12" => Ok(12),
            "TLS13" => Ok(13),
            other => Err(ConfigError::new(format!(
                "tls_config: unknown version {other:?}; expected TLS12 or TLS13"
            ))),
        };
        if version(&self.min_version, 12)?.max(12) > version(&self.max_version, 13)? {
            return Err(ConfigError::new(
                "tls_config: no version from min_version to max_version is offered; allow TLS12 or TLS13",
            ));
        }
        Ok(())
    }
}

impl ProxyKeys<'_> {
    fn check(self) -> Result<(), ConfigError> {
        let url = self.url.filter(|url| !url.is_empty());
        let has_exceptions = self.except.is_some_and(|except| !except.is_empty());
        if self.from_environment && (url.is_some() || has_exceptions) {
            return Err(ConfigError::new(
                "proxy_from_environment takes proxy and exceptions from there; leave proxy_url and no_proxy out",
            ));
        }
        if url.is_none() && has_exceptions {
            return Err(ConfigError::new("no_proxy needs proxy_url"));
        }
        if url.is_some_and(|url| {
            url.contains("://") && !has_scheme(url, &["http", "https", "socks5", "socks5h"])
        }) {
            return Err(ConfigError::new(
                "proxy_url is no URL with http://, https:// or socks5://",
            ));
        }
        for (name, values) in self.connect_header.into_iter().flatten() {
            if url.is_none() && !self.from_environment && !values.is_empty() {
                return Err(ConfigError::new(
                    "proxy_connect_header needs proxy_url or proxy_from_environment",
                ));
            }
            check_header("proxy_connect_header", name, values.iter().map(Secret::reveal))?;
        }
        Ok(())
    }
}

fn reveal(secret: &Option<Secret>) -> Option<&str> {
    secret.as_ref().map(Secret::reveal)
}

/// Whether `name` or `name_file` is given. Fails if both are.
fn is_given(name: &str, text: Option<&str>, file: &Option<PathBuf>) -> Result<bool, ConfigError> {
    let has_text = text.is_some_and(|text| !text.is_empty());
    let has_file = file.as_ref().is_some_and(|file| !file.as_os_str().is_empty());
    if has_text && has_file {
        return Err(ConfigError::new(format!(
            "{name} and {name}_file are both given; keep one"
        )));
    }
    Ok(has_text || has_file)
}

fn has_scheme(url: &str, schemes: &[&str]) -> bool {
    url.split_once("://").is_some_and(|(scheme, rest)| {
        !rest.is_empty() && schemes.iter().any(|known| known.eq_ignore_ascii_case(scheme))
    })
}

fn check_header<'a>(
    key: &str,
    name: &str,
    mut values: impl Iterator<Item = &'a str>,
) -> Result<(), ConfigError> {
    let is_token = |byte: u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte);
    if name.is_empty() || !name.bytes().all(is_token) {
        return Err(ConfigError::new(format!(
            "{key}: {name:?} is no name of a header"
        )));
    }
    if values.any(|value| value.contains(|c: char| c.is_ascii_control() && c != '\t')) {
        return Err(ConfigError::new(format!(
            "{key}: a value of {name} has a line break or another control character"
        )));
    }
    Ok(())
}
