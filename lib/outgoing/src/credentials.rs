//! The credentials of a request, and the headers that the configuration adds.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderName, HeaderValue};

use crate::secret::Source;
use crate::{Error, HttpConfig, Secret};

/// The sources of a client's login and of its configured headers.
pub(crate) struct Credentials {
    login: Login,
    headers: Vec<(HeaderName, Source)>,
}

enum Login {
    /// No login, or OAuth 2.0, whose token the client fetches and adds separately.
    Other,
    Basic {
        user: Option<Source>,
        password: Option<Source>,
    },
    Typed {
        kind: String,
        credentials: Option<Source>,
    },
}

impl Credentials {
    pub(crate) fn new(config: &HttpConfig, folder: &Path) -> Result<Credentials, Error> {
        Ok(Credentials {
            login: login(config, folder),
            headers: headers(config, folder)?,
        })
    }

    /// Returns the configured headers and the header `Authorization`. Values that come from files are read anew in each
    /// call.
    pub(crate) fn read(&self) -> Result<HeaderMap, Error> {
        let mut headers = HeaderMap::new();
        for (name, source) in &self.headers {
            headers.append(name, secret_value(&source.read()?, name.as_str())?);
        }
        let read = |source: &Option<Source>| source.as_ref().map_or(Ok(String::new()), Source::read);
        let login = match &self.login {
            Login::Other => return Ok(headers),
            Login::Basic { user, password } => basic(&read(user)?, &read(password)?),
            Login::Typed { kind, credentials } => format!("{kind} {}", read(credentials)?),
        };
        headers.insert(AUTHORIZATION, secret_value(login.trim_end(), "authorization")?);
        Ok(headers)
    }
}

/// Returns the value of the `Authorization` header for basic authentication.
pub(crate) fn basic(user: &str, password: &str) -> String {
    format!("Basic {}", STANDARD.encode(format!("{user}:{password}")))
}

pub(crate) fn header_name(name: &str) -> Result<HeaderName, Error> {
    name.parse()
        .map_err(|_| Error::Config(format!("{name:?} is no name of a header")))
}

/// A header value that is marked as sensitive, so that it is never printed.
pub(crate) fn secret_value(text: &str, name: &str) -> Result<HeaderValue, Error> {
    let mut value = HeaderValue::from_bytes(text.as_bytes()).map_err(|_| {
        Error::Config(format!(
            "the value for the header {name} holds characters that can't be sent, such as a line break"
        ))
    })?;
    value.set_sensitive(true);
    Ok(value)
}

fn login(config: &HttpConfig, folder: &Path) -> Login {
    let secret = |text: &Option<Secret>, file: &Option<_>| {
        Source::of(text.as_ref().map(Secret::reveal), file.as_ref(), folder)
    };
    if let Some(basic) = &config.basic_auth {
        return Login::Basic {
            user: Source::of(basic.username.as_deref(), basic.username_file.as_ref(), folder),
            password: secret(&basic.password, &basic.password_file),
        };
    }
    if let Some(given) = &config.authorization {
        let kind = given.kind.as_deref().unwrap_or_default().trim();
        return Login::Typed {
            kind: if kind.is_empty() { "Bearer" } else { kind }.to_owned(),
            credentials: secret(&given.credentials, &given.credentials_file),
        };
    }
    match secret(&config.bearer_token, &config.bearer_token_file) {
        Some(token) => Login::Typed {
            kind: "Bearer".into(),
            credentials: Some(token),
        },
        None => Login::Other,
    }
}

fn headers(config: &HttpConfig, folder: &Path) -> Result<Vec<(HeaderName, Source)>, Error> {
    let mut headers = Vec::new();
    for (name, given) in config.http_headers.iter().flatten() {
        let header = header_name(name)?;
        let texts = given
            .values
            .iter()
            .map(Secret::new)
            .chain(given.secrets.iter().cloned());
        let files = given.files.iter().map(|file| Source::File(folder.join(file)));
        let sources = texts.map(Source::Text).chain(files);
        headers.extend(sources.map(|source| (header.clone(), source)));
    }
    Ok(headers)
}
