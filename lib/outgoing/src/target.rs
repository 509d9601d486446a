//! Parses the URL to which a request is sent.

use http::Uri;
use http::uri::Scheme;
use percent_encoding::percent_decode_str;

use crate::{Error, MaskedUrl};

/// A URL, split into the address of the request and the login that the URL may contain.
#[derive(Debug, Clone)]
pub(crate) struct Target {
    /// The URL without user, password and fragment.
    pub(crate) uri: Uri,
    /// The user and the password from the URL.
    pub(crate) login: Option<(String, String)>,
}

impl Target {
    pub(crate) fn parse(text: &str) -> Result<Target, Error> {
        let wrong = |why: &str| {
            // The error message leaves the path out, because a path may be as secret as a password.
            let shown = MaskedUrl::new(text.split(['?', '#']).next().unwrap_or_default()).to_string();
            let end = shown.find("://").map_or(0, |at| at + 3);
            let end = shown[end..].find('/').map_or(shown.len(), |at| end + at);
            Error::Config(format!("{:?} is no URL to send to: {why}", &shown[..end]))
        };
        let text_sent = text.split('#').next().unwrap_or_default();
        let uri: Uri = text_sent.parse().map_err(|error| wrong(&format!("{error}")))?;
        let is_http = uri.scheme() == Some(&Scheme::HTTP) || uri.scheme() == Some(&Scheme::HTTPS);
        if !is_http {
            return Err(wrong("expected http:// or https://"));
        }
        let authority = uri.authority().map_or("", |authority| authority.as_str());
        let (login, address) = match authority.rsplit_once('@') {
            Some((login, address)) => (Some(login), address.to_owned()),
            None => (None, authority.to_owned()),
        };
        if uri.host().is_none_or(str::is_empty) {
            return Err(wrong("there is no host"));
        }
        let login = login.map(|login| {
            let (user, password) = login.split_once(':').unwrap_or((login, ""));
            (decoded(user), decoded(password))
        });
        let mut parts = uri.into_parts();
        parts.authority = Some(address.parse().map_err(|error| wrong(&format!("{error}")))?);
        let uri = Uri::from_parts(parts).map_err(|error| wrong(&format!("{error}")))?;
        Ok(Target { uri, login })
    }

    /// Resolves the `location` of a redirect against this target.
    pub(crate) fn join(&self, location: &str) -> Result<Target, Error> {
        let has_scheme = location
            .split(['/', '?', '#'])
            .next()
            .is_some_and(|first| first.contains(':'));
        let scheme = self.uri.scheme_str().unwrap_or("http");
        let text = match location {
            _ if has_scheme => location.to_owned(),
            _ if location.starts_with("//") => format!("{scheme}:{location}"),
            _ if location.starts_with('/') => format!("{}{location}", self.server()),
            _ if location.starts_with('?') => format!("{}{}{location}", self.server(), self.uri.path()),
            _ => format!("{}{}", self.server(), beside(self.uri.path(), location)),
        };
        Target::parse(&text)
    }

    /// `scheme://host:port`, for messages.
    pub(crate) fn server(&self) -> String {
        let part = |text: Option<&str>| text.unwrap_or_default().to_owned();
        format!(
            "{}://{}",
            part(self.uri.scheme_str()),
            part(self.uri.authority().map(|authority| authority.as_str()))
        )
    }

    pub(crate) fn is_encrypted(&self) -> bool {
        self.uri.scheme() == Some(&Scheme::HTTPS)
    }

    /// Whether data that was meant for this server may also be sent to `other`. That is so if `other` has the same
    /// host, and doesn't downgrade from TLS to plain text.
    pub(crate) fn trusts(&self, other: &Target) -> bool {
        let is_same = match (self.uri.host(), other.uri.host()) {
            (Some(one), Some(other)) => one.eq_ignore_ascii_case(other),
            _ => false,
        };
        is_same && (other.is_encrypted() || !self.is_encrypted())
    }
}

/// Resolves the path `relative` against `path`.
fn beside(path: &str, relative: &str) -> String {
    let (relative, rest) = relative.split_at(relative.find(['?', '#']).unwrap_or(relative.len()));
    let folder = path.rsplit_once('/').map_or("", |(folder, _)| folder);
    let mut parts: Vec<&str> = folder.split('/').skip(1).collect();
    let mut steps = relative.split('/').peekable();
    while let Some(step) = steps.next() {
        let is_last = steps.peek().is_none();
        match step {
            "." | ".." => {
                if step == ".." {
                    parts.pop();
                }
                if is_last {
                    parts.push("");
                }
            }
            step => parts.push(step),
        }
    }
    format!("/{}{rest}", parts.join("/"))
}

fn decoded(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logins_are_taken_out_of_urls() {
        let target = Target::parse("http://ann:a%40b%3a@host:1/x?y=1#z").unwrap();
        assert_eq!(target.uri, "http://host:1/x?y=1");
        assert_eq!(target.login, Some(("ann".into(), "a@b:".into())));
        assert_eq!(target.server(), "http://host:1");
    }

    #[test]
    fn what_is_no_url_is_refused_without_its_secrets() {
        for wrong in [
            "",
            "host:1",
            "ftp://host/hush",
            "http://",
            "https://ann:hush@ho st/hush?hush",
        ] {
            let said = Target::parse(wrong).unwrap_err().to_string();
            assert!(!said.contains("hush") && said.contains("URL"), "{said}");
        }
    }

    #[test]
    fn answers_point_from_where_they_are() {
        let from = Target::parse("https://host:1/a/b?c").unwrap();
        for (location, leads_to) in [
            ("http://other/x", "http://other/x"),
            ("//other/x", "https://other/x"),
            ("/x?y", "https://host:1/x?y"),
            ("?y", "https://host:1/a/b?y"),
            ("x", "https://host:1/a/x"),
            ("x/", "https://host:1/a/x/"),
            ("./x:y", "https://host:1/a/x:y"),
            ("../x/./y?../z", "https://host:1/x/y?../z"),
            ("..", "https://host:1/"),
            ("../../../x", "https://host:1/x"),
        ] {
            assert_eq!(from.join(location).unwrap().uri, leads_to, "{location}");
        }
        assert!(from.join("mailto:ann").is_err());
    }

    #[test]
    fn credentials_stay_with_their_host() {
        let trusts = |one: &str, other: &str| {
            let parse = |text| Target::parse(text).unwrap();
            parse(one).trusts(&parse(other))
        };
        assert!(trusts("http://a/x", "https://A/y"));
        assert!(!trusts("https://a/x", "http://a/x"));
        assert!(!trusts("https://a", "https://b.a"));
    }
}
