//! The credentials of a request.

use std::net::IpAddr;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::header::AUTHORIZATION;
use http::{Extensions, HeaderMap};
use quorate_api::{ApiError, check_tenant};
use quorate_proto::TENANT_HEADER;

use super::Refusal;
use crate::{Remote, SignIn, WebLogin, cookies};

/// The headers, the client certificate and the address of a request.
pub struct Presented<'a> {
    headers: &'a HeaderMap,
    pub(super) remote: Option<&'a Remote>,
    /// The result of checking the request against the users of the web configuration file, if that has any.
    pub(super) web: Option<&'a WebLogin>,
    /// The method and the path of the request.
    pub(super) asks: [&'a str; 2],
}

impl<'a> Presented<'a> {
    /// Reads the credentials of a request, whose extensions describe the client's connection.
    pub fn of(headers: &'a HeaderMap, extensions: &'a Extensions) -> Presented<'a> {
        Presented {
            headers,
            remote: extensions.get::<Arc<Remote>>().map(|remote| &**remote),
            web: extensions.get::<WebLogin>(),
            asks: ["", ""],
        }
    }

    /// Adds the method and the path, for the record of refusals. The path is without its query, which may hold secrets.
    #[must_use]
    pub fn asking(self, method: &'a str, path: &'a str) -> Presented<'a> {
        Presented {
            asks: [method, path],
            ..self
        }
    }

    /// The address of the client.
    pub fn address(&self) -> Option<IpAddr> {
        self.remote.and_then(|remote| remote.address)
    }

    /// The tenant that the request names.
    pub(super) fn tenant(&self) -> Result<Option<&str>, ApiError> {
        let Some(value) = self.headers.get(TENANT_HEADER) else {
            return Ok(None);
        };
        let name = value.to_str().unwrap_or_default();
        check_tenant(name)?;
        Ok(Some(name))
    }

    /// Returns the session cookies. They are ignored if the request has an `Authorization` header, or if sign-in isn't
    /// configured.
    pub(super) fn session_cookies(
        &self,
        sign_in: Option<SignIn<'a>>,
    ) -> impl Iterator<Item = &'a str> + use<'a> {
        let headers = self.headers;
        let sign_in = sign_in.filter(|_| !self.headers.contains_key(AUTHORIZATION));
        sign_in
            .into_iter()
            .flat_map(|sign_in| cookies::values(headers, sign_in.session_cookie_name()))
    }

    /// Returns the bearer token, or the password of basic authentication. `None` without an `Authorization` header.
    pub(super) fn token(&self) -> Option<Result<String, Refusal>> {
        let text = self.headers.get(AUTHORIZATION)?.to_str().unwrap_or_default();
        let (scheme, value) = text.split_once(' ').unwrap_or((text, ""));
        Some(match scheme.to_ascii_lowercase().as_str() {
            "bearer" => Ok(value.trim().to_owned()),
            "basic" => self
                .basic()
                .map(|(_, password)| password)
                .ok_or(Refusal::Unreadable),
            _ => Err(Refusal::Unreadable),
        })
    }

    /// User and password of basic authentication.
    pub fn basic(&self) -> Option<(String, String)> {
        let (scheme, value) = self.headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
        let decoded = scheme
            .eq_ignore_ascii_case("basic")
            .then(|| STANDARD.decode(value.trim()).ok())??;
        let (user, password) = std::str::from_utf8(&decoded).ok()?.split_once(':')?;
        Some((user.to_owned(), password.to_owned()))
    }
}
