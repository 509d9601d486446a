//! Where secrets come from.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use crate::{Error, Secret};

/// The maximum size of a file. It is more than any list of certificate authorities needs.
const MAX_FILE_BYTES: u64 = 16 << 20;

/// A text that is given in the configuration, or in a file that may change at any time.
#[derive(Debug, Clone)]
pub(crate) enum Source {
    Text(Secret),
    File(PathBuf),
}

impl Source {
    /// Returns the source for a pair of keys such as `password` and `password_file`. An empty value counts as absent.
    pub(crate) fn of(text: Option<&str>, file: Option<&PathBuf>, folder: &Path) -> Option<Source> {
        let text = text.filter(|text| !text.is_empty());
        let file = file.filter(|file| !file.as_os_str().is_empty());
        text.map(|text| Source::Text(Secret::new(text)))
            .or_else(|| file.map(|file| Source::File(folder.join(file))))
    }

    /// Returns the current text. A file's content is trimmed of surrounding whitespace, because editors end files with
    /// a newline.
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

    /// Returns the current bytes.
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
