//! Resolves the Secrets, ConfigMaps and files that an object's fields name, and builds the keys of `http_config` from
//! them.

use std::collections::BTreeSet;

use super::fields::{Fields, Keys, put};
use crate::entries::Parsed;
use crate::report::Findings;
use crate::secrets::{Secrets, Source, SourceKind};

/// The maximum number of Secrets and ConfigMaps of one object. Every node reads each of them periodically.
const MAX_SOURCES: usize = 64;

/// Resolves the references of one object. An object can refer only to Secrets and ConfigMaps in its own namespace.
pub(crate) struct References<'a> {
    namespace: &'a str,
    may_name_files: bool,
    /// The contents of the Secrets and ConfigMaps. It is `None` if the object is only validated, without reading them.
    secrets: Option<&'a Secrets>,
    /// The sources that the object names.
    sources: BTreeSet<Source>,
    /// Whether one of the sources hasn't been read yet.
    is_waiting: bool,
}

impl<'a> References<'a> {
    pub(crate) fn new(
        namespace: &'a str,
        may_name_files: bool,
        secrets: Option<&'a Secrets>,
    ) -> References<'a> {
        References {
            namespace,
            may_name_files,
            secrets,
            sources: BTreeSet::new(),
            is_waiting: false,
        }
    }

    /// Returns the result of reading the object. `build` runs only if there is no error so far and all sources have
    /// been read. It may add findings.
    pub(crate) fn finish<T>(
        self,
        mut findings: Findings,
        build: impl FnOnce(&mut Findings) -> T,
    ) -> Parsed<T> {
        let is_complete = findings.errors.is_empty() && !self.is_waiting;
        let value = is_complete.then(|| build(&mut findings));
        Parsed {
            value: value.filter(|_| findings.errors.is_empty()),
            findings,
            sources: self.sources,
        }
    }

    /// Reads the logins, certificates and proxies of a client.
    pub(crate) fn http(&mut self, endpoint: &mut Fields<'_>, job: &mut Keys) {
        endpoint.rename(
            &[
                ("followRedirects", "follow_redirects"),
                ("enableHttp2", "enable_http2"),
                ("enableHTTP2", "enable_http2"),
            ],
            job,
        );
        self.connection(endpoint, job);
        put(job, "bearer_token_file", self.file(endpoint, "bearerTokenFile"));
        put(job, "bearer_token", self.token(endpoint, "bearerTokenSecret"));
        if let Some(mut fields) = endpoint.section("basicAuth") {
            let mut keys = Keys::new();
            for key in ["username", "password"] {
                put(&mut keys, key, self.secret(&mut fields, key));
            }
            fields.finish();
            put(job, "basic_auth", Some(keys));
        }
        if let Some(mut fields) = endpoint.section("authorization") {
            let mut keys = Keys::new();
            fields.rename(&[("type", "type")], &mut keys);
            put(&mut keys, "credentials", self.token(&mut fields, "credentials"));
            fields.finish();
            put(job, "authorization", Some(keys));
        }
        if let Some(mut fields) = endpoint.section("oauth2") {
            let mut keys = Keys::new();
            fields.rename(
                &[
                    ("tokenUrl", "token_url"),
                    ("scopes", "scopes"),
                    ("endpointParams", "endpoint_params"),
                ],
                &mut keys,
            );
            put(
                &mut keys,
                "client_id",
                self.secret_or_config_map(&mut fields, "clientId"),
            );
            put(
                &mut keys,
                "client_secret",
                self.secret(&mut fields, "clientSecret"),
            );
            self.connection(&mut fields, &mut keys);
            fields.finish();
            put(job, "oauth2", Some(keys));
        }
    }

    /// Reads the TLS and proxy settings, which an endpoint and its `oauth2` both have.
    pub(crate) fn connection(&mut self, fields: &mut Fields<'_>, keys: &mut Keys) {
        fields.rename(
            &[
                ("proxyUrl", "proxy_url"),
                ("noProxy", "no_proxy"),
                ("proxyFromEnvironment", "proxy_from_environment"),
            ],
            keys,
        );
        if let Some(mut headers) = fields.section("proxyConnectHeader") {
            let mut all = Keys::new();
            for name in headers.keys() {
                let values = headers.sections(&name).into_iter();
                let values: Vec<String> = values
                    .filter_map(|value| self.value(value, SourceKind::Secret))
                    .collect();
                all.insert(name, values.into());
            }
            put(keys, "proxy_connect_header", Some(all));
        }
        put(
            keys,
            "tls_config",
            fields.section("tlsConfig").map(|tls| self.tls(tls)),
        );
    }

    fn tls(&mut self, mut fields: Fields<'_>) -> Keys {
        let mut keys = Keys::new();
        let names = [
            ("insecureSkipVerify", "insecure_skip_verify"),
            ("serverName", "server_name"),
            ("minVersion", "min_version"),
            ("maxVersion", "max_version"),
        ];
        fields.rename(&names, &mut keys);
        for key in ["ca", "cert"] {
            put(&mut keys, key, self.secret_or_config_map(&mut fields, key));
        }
        put(&mut keys, "key", self.secret(&mut fields, "keySecret"));
        for (field, key) in [
            ("caFile", "ca_file"),
            ("certFile", "cert_file"),
            ("keyFile", "key_file"),
        ] {
            put(&mut keys, key, self.file(&mut fields, field));
        }
        fields.finish();
        keys
    }

    fn file(&self, fields: &mut Fields<'_>, key: &str) -> Option<String> {
        let path = fields.text(key)?;
        if !self.may_name_files {
            fields.error(
                key,
                "only monitors in operator.trusted_namespaces may name files; use a Secret",
            );
            return None;
        }
        Some(path)
    }

    pub(crate) fn secret(&mut self, fields: &mut Fields<'_>, key: &str) -> Option<String> {
        self.value(fields.section(key)?, SourceKind::Secret)
    }

    /// Reads a token. As in the operator, a reference without a name counts as absent, even if it has a key.
    fn token(&mut self, fields: &mut Fields<'_>, key: &str) -> Option<String> {
        let reference = fields.section(key).filter(|reference| reference.has("name"))?;
        self.value(reference, SourceKind::Secret)
    }

    fn secret_or_config_map(&mut self, fields: &mut Fields<'_>, key: &str) -> Option<String> {
        let mut either = fields.section(key)?;
        let given = (either.section("secret"), either.section("configMap"));
        either.finish();
        match given {
            (Some(_), Some(_)) => {
                fields.error(key, "`secret` and `configMap` are both given; keep one");
                None
            }
            (Some(secret), None) => self.value(secret, SourceKind::Secret),
            (None, config_map) => self.value(config_map?, SourceKind::ConfigMap),
        }
    }

    /// Returns the value that a reference's `name` and `key` select. Returns `None` if the reference is empty or has an
    /// error, or if its source hasn't been read yet.
    fn value(&mut self, mut reference: Fields<'_>, kind: SourceKind) -> Option<String> {
        let name = reference.text("name").unwrap_or_default();
        let key = reference.text("key").unwrap_or_default();
        // An empty reference counts as absent, because programs in Go write one when the field isn't set.
        if name.is_empty() && key.is_empty() {
            return None;
        }
        let is_optional = reference.flag("optional") == Some(true);
        let mut value = None;
        match Source::new(kind, self.namespace, &name) {
            None => reference.error(
                "name",
                &format!("expected the name of a {kind:?}, found {name:?}"),
            ),
            Some(source) if self.sources.len() == MAX_SOURCES && !self.sources.contains(&source) => {
                reference.error(
                    "name",
                    &format!("an object may name at most {MAX_SOURCES} Secrets and ConfigMaps"),
                );
            }
            Some(source) => {
                let field = if self.secrets.is_some_and(|secrets| secrets.has_data(&source)) {
                    "key"
                } else {
                    "name"
                };
                match self.secrets.and_then(|secrets| secrets.get(&source, &key)) {
                    Some(Ok(found)) => value = Some(found.to_owned()),
                    Some(Err(why)) if is_optional => {
                        reference.error(
                            field,
                            &format!("{why}; as for the operator, `optional` has no effect"),
                        );
                    }
                    Some(Err(why)) => reference.error(field, &why),
                    None => self.is_waiting = true,
                }
                self.sources.insert(source);
            }
        }
        reference.finish();
        value
    }
}
