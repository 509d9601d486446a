//! The state that a browser keeps in a cookie between the beginning of a sign-in and its callback.
//!
//! OAuth's `state`, the nonce and the PKCE verifier are hashes of the whole cookie. So any node can check them without
//! a shared key, and a tampered cookie matches none of them.

use aws_lc_rs::constant_time::verify_slices_are_equal;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::HeaderMap;
use oauth2::url::Url;

use crate::cookies::{self, Cookie};
use crate::token::hash_secret;

/// How long a person may take to sign in at the provider.
pub(super) const LIFETIME_S: i64 = 600;
/// The maximum length of the return path, to which the browser is sent after the sign-in. It has to fit into a cookie,
/// which browsers limit to 4 KiB.
const MAX_RETURN_BYTES: usize = 2_000;

/// A sign-in that has begun.
pub(super) struct Flow {
    /// The value of the cookie: a random secret, the start time in seconds and the return path, separated by dots.
    pub(super) cookie: String,
}

/// Whether appending `target` to the external URL gives a URL that is still below the external URL.
pub(super) fn is_own_path(target: &str) -> bool {
    let path = target.split(['?', '#']).next().unwrap_or_default();
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"/-_".contains(&byte);
    path.starts_with('/')
        && !path.contains("//")
        && path.bytes().all(is_plain)
        && target.bytes().all(|byte| byte.is_ascii_graphic())
}

/// Returns the cookie for a sign-in. Each sign-in has its own, so that two tabs don't disturb each other.
pub(super) fn cookie(state: &str, external_url: &Url) -> Cookie {
    let start: String = state
        .chars()
        .filter(char::is_ascii_alphanumeric)
        .take(8)
        .collect();
    Cookie::new(&format!("quorate_sign_in_{start}"), external_url, "/")
}

impl Flow {
    pub(super) fn new(mut return_to: &str, now_ms: i64) -> Flow {
        if return_to.len() > MAX_RETURN_BYTES {
            let path = return_to.split(['?', '#']).next();
            return_to = path.filter(|path| path.len() <= MAX_RETURN_BYTES).unwrap_or("/");
        }
        let [secret, path] = [&rand::random::<[u8; 32]>()[..], return_to.as_bytes()]
            .map(|bytes| URL_SAFE_NO_PAD.encode(bytes));
        Flow {
            cookie: format!("{secret}.{}.{path}", now_ms / 1_000),
        }
    }

    /// Finds the sign-in with this `state` among the browser's cookies, and returns it with its return path. Returns
    /// `None` if there is no such cookie, if it has expired, or if its return path is invalid.
    pub(super) fn find(
        headers: &HeaderMap,
        state: &str,
        external_url: &Url,
        now_ms: i64,
    ) -> Option<(Flow, String)> {
        let name = cookie(state, external_url).name;
        let flow = cookies::values(headers, &name)
            .map(|cookie| Flow {
                cookie: cookie.to_owned(),
            })
            .find(|flow| verify_slices_are_equal(flow.state().as_bytes(), state.as_bytes()).is_ok())?;
        let mut parts = flow.cookie.split('.').skip(1);
        let age_s = (now_ms / 1_000).abs_diff(parts.next()?.parse().ok()?);
        let return_to = String::from_utf8(URL_SAFE_NO_PAD.decode(parts.next()?).ok()?).ok()?;
        (age_s <= LIFETIME_S.unsigned_abs() && is_own_path(&return_to)).then_some((flow, return_to))
    }

    pub(super) fn state(&self) -> String {
        self.derive("state")
    }

    pub(super) fn nonce(&self) -> String {
        self.derive("nonce")
    }

    pub(super) fn verifier(&self) -> String {
        self.derive("verifier")
    }

    fn derive(&self, purpose: &str) -> String {
        URL_SAFE_NO_PAD.encode(hash_secret(&format!("{purpose}.{}", self.cookie)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_unchanged_cookie_finishes_a_sign_in_and_only_in_time() {
        let flow = Flow::new("/alerts?a=%2F#b", 0);
        let url = "https://a.example/q".parse().unwrap();
        let find = |cookie: &str, now_ms| {
            let line = format!(
                "other=\u{e4}; {}={cookie}",
                super::cookie(&flow.state(), &url).name
            );
            let headers =
                HeaderMap::from_iter([(http::header::COOKIE, line.into_bytes().try_into().unwrap())]);
            Flow::find(&headers, &flow.state(), &url, now_ms).map(|(_, path)| path)
        };
        assert_eq!(find(&flow.cookie, 600_000).as_deref(), Some("/alerts?a=%2F#b"));
        assert_eq!(find(&flow.cookie, 601_000), None);
        assert_eq!(find(&flow.cookie.replace(".0.", ".1."), 0), None);
        assert_eq!(find(&Flow::new("/", 0).cookie, 0), None);
    }

    #[test]
    fn a_return_path_can_not_leave_the_external_url() {
        for foreign in [
            "",
            "https://a.example",
            "//a.example",
            "/\\a.example",
            "/../a",
            "/%2e%2e/a",
            "@a.example",
            ".a.example",
            "/a?\r\nb",
        ] {
            assert!(!is_own_path(foreign), "{foreign:?}");
        }
        assert!(is_own_path("/") && is_own_path("/explore?q=a//b..c"));
    }
}
