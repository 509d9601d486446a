//! The cookies of a sign-in and of a session.

use http::HeaderMap;
use http::header::COOKIE;
use oauth2::url::Url;

const SESSION: &str = "quorate_session";
/// The maximum number of cookies with the same name that are read. A browser sends one cookie per matching path, so a
/// few may belong to other clusters on the same host.
const MAX_OF_A_NAME: usize = 4;

/// The values of a cookie in a request.
pub(crate) fn values<'a>(headers: &'a HeaderMap, name: &'a str) -> impl Iterator<Item = &'a str> {
    // Split the header as bytes, because the cookies of other programs on this host needn't be ASCII.
    let pairs = headers.get_all(COOKIE).iter();
    let pairs = pairs.flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
    let own = pairs.filter_map(move |pair| {
        str::from_utf8(pair)
            .ok()?
            .trim()
            .strip_prefix(name)?
            .strip_prefix('=')
    });
    own.take(MAX_OF_A_NAME)
}

/// The name and the scope of a cookie.
pub(crate) struct Cookie {
    pub(crate) name: String,
    path: String,
    is_secure: bool,
}

impl Cookie {
    /// A cookie that is sent to `path` and below, on the host of `url`.
    pub(crate) fn new(name: &str, url: &Url, path: &str) -> Cookie {
        let is_secure = url.scheme() == "https";
        // With this prefix, browsers let no other host of the same domain set the cookie.
        let prefix = if is_secure && path == "/" { "__Host-" } else { "" };
        Cookie {
            name: format!("{prefix}{name}"),
            path: path.to_owned(),
            is_secure,
        }
    }

    pub(crate) fn of_session(external_url: &Url) -> Cookie {
        Cookie::new(SESSION, external_url, external_url.path())
    }

    /// Returns the value of the `Set-Cookie` header. If `max_age_s` is 0, the header removes the cookie.
    pub(crate) fn set(&self, value: &str, max_age_s: i64) -> String {
        let (Cookie { name, path, .. }, secure) = (self, if self.is_secure { "; Secure" } else { "" });
        // Use `SameSite=Lax`. With `Strict`, the browser would withhold the cookie when somebody follows the link in a
        // notification.
        format!("{name}={value}; Path={path}; Max-Age={max_age_s}; HttpOnly; SameSite=Lax{secure}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cookie_is_as_narrow_as_the_external_url_allows() {
        let set = |url: &str| {
            Cookie::of_session(&url.parse().unwrap())
                .set("v", 1)
                .replace("; Max-Age=1; HttpOnly; SameSite=Lax", "")
        };
        assert_eq!(
            set("https://a.example"),
            "__Host-quorate_session=v; Path=/; Secure"
        );
        assert_eq!(set("https://a.example/q"), "quorate_session=v; Path=/q; Secure");
        assert_eq!(set("http://localhost:7400"), "quorate_session=v; Path=/");
    }
}
