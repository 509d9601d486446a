//! Secrets, which are masked wherever they are shown.

use std::fmt;

use serde::{Deserialize, Serialize, Serializer};

const MASK: &str = "<secret>";

/// A password, token or key. It is shown as `<secret>`, also when a configuration is written out.
#[derive(Clone, Default, PartialEq, Eq, Hash, Deserialize)]
#[serde(transparent)]
pub struct Secret(String);

impl Secret {
    /// Wraps a text as a secret.
    pub fn new(text: impl Into<String>) -> Secret {
        Secret(text.into())
    }

    /// The secret itself, for the code that sends it.
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Secret {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(if self.0.is_empty() { "" } else { MASK })
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, out)
    }
}

impl Serialize for Secret {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// A URL that is shown without its password.
#[derive(Clone, Default, PartialEq, Eq, Hash, Deserialize)]
#[serde(transparent)]
pub struct MaskedUrl(String);

impl MaskedUrl {
    /// Wraps any text, even one that is not a valid URL.
    pub fn new(text: impl Into<String>) -> MaskedUrl {
        MaskedUrl(text.into())
    }

    /// The whole URL, with its password.
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for MaskedUrl {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let start = self.0.find("://").map_or(0, |at| at + 3);
        let (scheme, rest) = self.0.split_at(start);
        let authority = rest.find(['/', '?', '#']).unwrap_or(rest.len());
        // If the password contains an unescaped `/`, `?` or `#`, the authority seems to end early, and the start of the
        // password looks like an invalid port. In that case, look for the `@` in the whole URL, so that the password is
        // still masked.
        let port = rest[..authority].rsplit_once(':').map(|(_, port)| port);
        let is_cut = port.is_some_and(|port| port.parse::<u16>().is_err() && !port.ends_with(']'));
        match rest[..authority]
            .rfind('@')
            .or_else(|| rest.rfind('@').filter(|_| is_cut))
        {
            Some(at) => {
                let user = rest[..at].split(':').next().unwrap_or_default();
                write!(out, "{scheme}{user}:{MASK}{}", &rest[at..])
            }
            None => out.write_str(&self.0),
        }
    }
}

impl fmt::Debug for MaskedUrl {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, out)
    }
}

impl Serialize for MaskedUrl {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_never_shown() {
        let secret = Secret::new("hush");
        let shown = format!("{secret} {secret:?} {}", serde_json::to_string(&secret).unwrap());
        assert_eq!(shown, "<secret> <secret> \"<secret>\"");
        assert_eq!(Secret::default().to_string(), "");
    }

    #[test]
    fn urls_are_shown_without_their_password() {
        for (url, shown) in [
            ("http://ann:hush@proxy:1/a@b", "http://ann:<secret>@proxy:1/a@b"),
            ("http://hush@proxy", "http://hush:<secret>@proxy"),
            ("http://ann:hu@sh@proxy", "http://ann:<secret>@proxy"),
            ("http://proxy/a:b@c", "http://proxy/a:b@c"),
            ("http://ann:hu/sh@proxy", "http://ann:<secret>@proxy"),
            ("ann:hush@proxy", "ann:<secret>@proxy"),
        ] {
            assert_eq!(MaskedUrl::new(url).to_string(), shown);
        }
    }
}
