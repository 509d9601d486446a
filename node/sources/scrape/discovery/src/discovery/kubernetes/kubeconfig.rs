//! `kubeconfig_file`: the server and the login of its current context.
//!
//! Every user who may read targets sees the errors. So errors name lines and keys but never values, since a secret may
//! have been put under the wrong key.

use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use quorate_outgoing::{BasicAuth, HttpConfig, MaskedUrl, Secret, TlsConfig};
use quorate_yaml::{Node, Value};

use crate::keys::{FileError, ForbiddenPath, Reading, parse_flag, read_file};

/// The keys of a user entry that are refused. If such a key were ignored, the requests would use different credentials
/// from those that the file asks for.
const UNSUPPORTED: [&str; 3] = ["exec", "auth-provider", "as"];

/// Why a kubeconfig can't be used.
#[derive(Debug, thiserror::Error)]
pub(super) enum KubeconfigError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error("line {}: {}", .0.line, .0.message)]
    Yaml(quorate_yaml::SyntaxError),
    #[error("line {line}: `{key}` {problem}")]
    Key {
        line: u64,
        key: String,
        problem: KeyProblem,
    },
}

/// What is wrong with one key. The message follows the key's name.
#[derive(Debug, thiserror::Error)]
pub(super) enum KeyProblem {
    #[error("is missing")]
    Missing,
    #[error("is not supported; use a token or a client certificate")]
    Unsupported,
    #[error("takes {0}")]
    Expected(&'static str),
    #[error("and a token are both given; keep one login")]
    ConflictsWithToken,
    #[error("and an authority are both given; keep one")]
    ConflictsWithAuthority,
    #[error("and `client-key` need each other")]
    UnpairedCertificate,
    #[error("names none of the `{kind}s`")]
    UnknownEntry { kind: &'static str },
    #[error("names no file that can be read here")]
    NoFile,
    #[error(transparent)]
    Forbidden(ForbiddenPath),
}

#[derive(Clone)]
pub(super) struct Kubeconfig {
    pub path: PathBuf,
    /// Resolves the paths that the kubeconfig names.
    reading: Reading,
}

impl Kubeconfig {
    pub(super) fn new(path: PathBuf, reading: &Reading) -> Kubeconfig {
        let reading = Reading {
            folder: path.parent().map(Path::to_path_buf).unwrap_or_default(),
            ..reading.clone()
        };
        Kubeconfig { path, reading }
    }

    /// Reads the file, and returns the URL of the server and how to connect. This blocks on the disk.
    pub(super) fn read(&self) -> Result<(String, HttpConfig), KubeconfigError> {
        self.parse(&read_file(&self.path)?)
    }

    fn parse(&self, text: &str) -> Result<(String, HttpConfig), KubeconfigError> {
        let root = Node::parse(text).map_err(KubeconfigError::Yaml)?;
        let root = Section(Some(&root));
        let context = root.entry("context", root, "current-context")?;
        let cluster = root.entry("cluster", context, "cluster")?;
        let user = match context.get("user") {
            Some(_) => root.entry("user", context, "user")?,
            None => Section(None),
        };
        let server = match cluster.required("server")?.trim_end_matches('/') {
            url if url.contains("://") => url.to_owned(),
            host => format!("https://{host}"),
        };
        let mut config = self.login(user)?;
        config.tls_config = Some(self.tls(cluster, user)?);
        config.proxy_url = cluster.text("proxy-url")?.map(MaskedUrl::new);
        Ok((server, config))
    }

    fn login(&self, user: Section<'_>) -> Result<HttpConfig, KubeconfigError> {
        if let Some(key) = UNSUPPORTED.into_iter().find(|key| user.get(key).is_some()) {
            return Err(user.error(key, KeyProblem::Unsupported));
        }
        let token = user.text("token")?;
        let token_file = self.file(user, "tokenFile")?;
        let username = user.text("username")?;
        let password = user.text("password")?;
        let is_basic = username.is_some() || password.is_some();
        if is_basic && (token.is_some() || token_file.is_some()) {
            return Err(user.error("password", KeyProblem::ConflictsWithToken));
        }
        Ok(HttpConfig {
            basic_auth: is_basic.then(|| BasicAuth {
                username: username.map(str::to_owned),
                password: password.map(Secret::new),
                ..BasicAuth::default()
            }),
            // The token file takes precedence, because it is the one that gets rotated.
            bearer_token: token.filter(|_| token_file.is_none()).map(Secret::new),
            bearer_token_file: token_file,
            ..HttpConfig::default()
        })
    }

    fn tls(&self, cluster: Section<'_>, user: Section<'_>) -> Result<TlsConfig, KubeconfigError> {
        const INSECURE: &str = "insecure-skip-tls-verify";
        let (ca, ca_file) = self.pem(cluster, "certificate-authority")?;
        let (cert, cert_file) = self.pem(user, "client-certificate")?;
        let (key, key_file) = self.pem(user, "client-key")?;
        if (cert.is_some() || cert_file.is_some()) != (key.is_some() || key_file.is_some()) {
            return Err(user.error("client-certificate", KeyProblem::UnpairedCertificate));
        }
        let insecure_skip_verify = cluster
            .text(INSECURE)?
            .map(parse_flag)
            .transpose()
            .map_err(|_| cluster.error(INSECURE, KeyProblem::Expected("true or false")))?;
        if insecure_skip_verify == Some(true) && (ca.is_some() || ca_file.is_some()) {
            return Err(cluster.error(INSECURE, KeyProblem::ConflictsWithAuthority));
        }
        Ok(TlsConfig {
            ca,
            ca_file,
            cert,
            cert_file,
            key: key.map(Secret::new),
            key_file,
            server_name: cluster.text("tls-server-name")?.map(str::to_owned),
            insecure_skip_verify,
            ..TlsConfig::default()
        })
    }

    /// Returns either the PEM text that `KEY-data` holds in base64 or, if that key is absent, the path of the file that
    /// `KEY` names.
    fn pem(
        &self,
        section: Section<'_>,
        key: &str,
    ) -> Result<(Option<String>, Option<PathBuf>), KubeconfigError> {
        let data_key = format!("{key}-data");
        let Some(data) = section.text(&data_key)? else {
            return Ok((None, self.file(section, key)?));
        };
        let bytes = BASE64
            .decode(data.replace(char::is_whitespace, ""))
            .unwrap_or_default();
        match String::from_utf8(bytes) {
            Ok(pem) if !pem.is_empty() => Ok((Some(pem), None)),
            _ => Err(section.error(&data_key, KeyProblem::Expected("PEM in base64"))),
        }
    }

    fn file(&self, section: Section<'_>, key: &str) -> Result<Option<PathBuf>, KubeconfigError> {
        let Some(name) = section.text(key)? else {
            return Ok(None);
        };
        let path = self
            .reading
            .locate(name)
            .map_err(|error| section.error(key, KeyProblem::Forbidden(error)))?;
        // Check here that the file exists. The HTTP client's error would show the file's name, which may be a secret
        // under the wrong key.
        if path.is_file() {
            Ok(Some(path))
        } else {
            Err(section.error(key, KeyProblem::NoFile))
        }
    }
}

/// A YAML mapping, or `None` if it is absent. Unknown keys are not errors, and empty values count as absent.
#[derive(Clone, Copy)]
struct Section<'a>(Option<&'a Node>);

impl<'a> Section<'a> {
    fn get(self, key: &str) -> Option<&'a Node> {
        let Value::Mapping(entries) = &self.0?.value else {
            return None;
        };
        let (_, node) = entries.iter().find(|(own, _)| own.name == key)?;
        (!matches!(node.value, Value::Null) && node.text() != Some("")).then_some(node)
    }

    fn text(self, key: &str) -> Result<Option<&'a str>, KubeconfigError> {
        self.get(key)
            .map(|node| {
                node.text()
                    .ok_or_else(|| self.error(key, KeyProblem::Expected("a single value")))
            })
            .transpose()
    }

    fn required(self, key: &str) -> Result<&'a str, KubeconfigError> {
        self.text(key)?
            .ok_or_else(|| self.error(key, KeyProblem::Missing))
    }

    /// Looks up an entry of the kubeconfig, which is `self`. `kind` is `context`, `cluster` or `user`, and the entry's
    /// name is the value of `key` in the section `by`.
    fn entry(self, kind: &'static str, by: Section<'_>, key: &str) -> Result<Section<'a>, KubeconfigError> {
        let name = by.required(key)?;
        let items: &[Node] = match self.get(&format!("{kind}s")).map(|node| &node.value) {
            Some(Value::Sequence(items)) => items,
            _ => &[],
        };
        items
            .iter()
            .map(|item| Section(Some(item)))
            .find(|item| item.get("name").and_then(Node::text) == Some(name))
            .map(|item| Section(item.get(kind)))
            .ok_or_else(|| by.error(key, KeyProblem::UnknownEntry { kind }))
    }

    fn error(self, key: &str, problem: KeyProblem) -> KubeconfigError {
        let line = self.get(key).or(self.0).map_or(1, |node| node.line);
        KubeconfigError::Key {
            line,
            key: key.to_owned(),
            problem,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "
current-context: b
contexts: [{name: a}, {name: b, context: {cluster: c, user: u}}]
clusters: [{name: c, cluster: {server: 'https://k.invalid/', CLUSTER}}]
users: [{name: a, user: {exec: {}}}, {name: u, user: {USER}}]
";

    /// Parses a kubeconfig in `dir`, beside a file `f`.
    fn parse(dir: &Path, cluster: &str, user: &str) -> Result<(String, HttpConfig), KubeconfigError> {
        std::fs::write(dir.join("f"), "").unwrap();
        let reading = Reading {
            allowed: Some(vec![dir.to_path_buf()]),
            ..Reading::default()
        };
        Kubeconfig::new(dir.join("config"), &reading)
            .parse(&FILE.replace("CLUSTER", cluster).replace("USER", user))
    }

    #[test]
    fn the_current_context_becomes_an_http_config() {
        let dir = tempfile::tempdir().unwrap();
        for (cluster, user, expected) in [
            (
                "certificate-authority-data: YQ==, certificate-authority: unused",
                "client-certificate-data: Yg==, client-key-data: Yw==, token: t",
                "{tls_config: {ca: a, cert: b, key: c}, bearer_token: t}",
            ),
            (
                "certificate-authority: f, tls-server-name: s",
                "client-certificate: f, client-key: f, token: t, tokenFile: f",
                "{tls_config: {ca_file: F, cert_file: F, key_file: F, server_name: s}, bearer_token_file: F}",
            ),
            (
                "insecure-skip-tls-verify: true, proxy-url: 'http://p.invalid'",
                "username: u, password: 1.10, exec: null",
                "tls_config: {insecure_skip_verify: true}\nproxy_url: http://p.invalid\n\
                 basic_auth: {username: u, password: '1.10'}",
            ),
        ] {
            let expected = expected.replace('F', dir.path().join("f").to_str().unwrap());
            let expected = HttpConfig::from_yaml(&expected).unwrap();
            assert_eq!(
                parse(dir.path(), cluster, user).unwrap(),
                ("https://k.invalid".to_owned(), expected)
            );
        }
    }

    #[test]
    fn errors_name_keys_and_no_values() {
        let dir = tempfile::tempdir().unwrap();
        for (user, said) in [
            ("exec: {command: hush}", "line 5: `exec` is not supported"),
            ("auth-provider: {name: hush}", "`auth-provider` is not supported"),
            ("tokenFile: ../hush", "scrape.folders"),
            ("client-key: /hush", "scrape.folders"),
            ("tokenFile: hush", "names no file"),
            ("client-key-data: hush!", "base64"),
            ("client-key: f", "need each other"),
            ("token: hush, password: hush", "keep one"),
            ("token: [hush]", "single value"),
            ("token: *hush ", "begins with * needs quotes"),
        ] {
            let error = parse(dir.path(), "", user).unwrap_err().to_string();
            assert!(error.contains(said) && !error.contains("hush"), "{error}");
        }
    }
}
