//! Texts that nobody may see, and where they come from.

use std::fmt;
use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize, Serializer};

use crate::Error;

const MASK: &str = "<secret>";
/// More than any list of authorities has.
const MAX_FILE_BYTES: u64 = 16 << 20;

/// A password, token or key. It is shown as `<secret>`, also when a configuration is written out.
#[derive(Clone, Default, PartialEq, Eq, Hash, Deserialize)]
#[serde(transparent)]
pub struct Secret(String);

impl Secret {
    /// Hides a text.
    pub fn new(text: impl Into<String>) -> Secret {
        Secret(text.into())
    }

    /// The text itself, for the one who has to send it.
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

/// Reads YAML that holds secrets.
///
/// # Errors
/// Name line and column, but don't show the lines.
pub fn from_yaml<T: DeserializeOwned>(text: &str) -> Result<T, Error> {
    serde_saphyr::from_str(text).map_err(|error| Error::Config(error.without_snippet().to_string()))
}

/// A URL that is shown without its password.
#[derive(Clone, Default, PartialEq, Eq, Hash, Deserialize)]
#[serde(transparent)]
pub struct MaskedUrl(String);

impl MaskedUrl {
    /// Of a text that may be any.
    pub fn new(text: impl Into<String>) -> MaskedUrl {
        MaskedUrl(text.into())
    }

    /// With the password.
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for MaskedUrl {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let start = self.0.find("://").map_or(0, |at| at + 3);
        let (scheme, rest) = self.0.split_at(start);
        let authority = rest.find(['/', '?', '#']).unwrap_or(rest.len());
        // A password with an unescaped `/`, `?` or `#` ends the authority early, with a port that is no number.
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

/// A text that stands in the configuration, or in a file that may change at any time.
#[derive(Debug, Clone)]
pub(crate) enum Source {
    Text(Secret),
    File(PathBuf),
}

impl Source {
    /// Of the keys `name` and `name_file`. Both at once are refused; empty ones count as none.
    pub(crate) fn of(
        name: &str,
        text: Option<&str>,
        file: Option<&PathBuf>,
        folder: &Path,
    ) -> Result<Option<Source>, Error> {
        let text = text.filter(|text| !text.is_empty());
        let file = file.filter(|file| !file.as_os_str().is_empty());
        match (text, file) {
            (Some(_), Some(_)) => Err(Error::Config(format!(
                "{name} and {name}_file are both given; keep one"
            ))),
            (Some(text), None) => Ok(Some(Source::Text(Secret::new(text)))),
            (None, Some(file)) => Ok(Some(Source::File(folder.join(file)))),
            (None, None) => Ok(None),
        }
    }

    /// The text as it is now, without space around it: editors end files with a new line.
    pub(crate) fn read(&self) -> Result<String, Error> {
        match self {
            Source::Text(text) => Ok(text.reveal().to_owned()),
            Source::File(path) => {
                let bytes = read_file(path)?;
                let text = std::str::from_utf8(&bytes)
                    .map_err(|_| Error::Config(format!("{} holds no text in UTF-8", path.display())))?;
                Ok(text.trim().to_owned())
            }
        }
    }

    /// The bytes as they are now.
    pub(crate) fn read_bytes(&self) -> Result<Vec<u8>, Error> {
        match self {
            Source::Text(text) => Ok(text.reveal().as_bytes().to_vec()),
            Source::File(path) => read_file(path),
        }
    }
}

fn read_file(path: &Path) -> Result<Vec<u8>, Error> {
    let failed = |error| Error::File {
        path: path.to_owned(),
        error,
    };
    let mut bytes = Vec::new();
    let file = File::open(path).map_err(failed)?;
    file.take(MAX_FILE_BYTES + 1)
        .read_to_end(&mut bytes)
        .map_err(failed)?;
    if bytes.len() as u64 > MAX_FILE_BYTES {
        return Err(Error::Config(format!(
            "{} is larger than {MAX_FILE_BYTES} bytes, so it can't be what is meant",
            path.display()
        )));
    }
    Ok(bytes)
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
