//! The token that a client logs in with.

use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use tonic::metadata::{Ascii, MetadataValue};

use crate::error::ClientError;

/// The minimum time between two reads of a token file.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// The value of `authorization`.
type Header = MetadataValue<Ascii>;

#[derive(Debug)]
pub(crate) enum Bearer {
    Fixed(Header),
    /// A token file, with its last content and the time of the last read.
    File(PathBuf, Mutex<(Header, Instant)>),
}

impl Bearer {
    pub(crate) fn fixed(token: &str) -> Result<Bearer, ClientError> {
        header(token).map(Bearer::Fixed)
    }

    pub(crate) fn in_file(path: PathBuf) -> Result<Bearer, ClientError> {
        let first = read(&path)?;
        Ok(Bearer::File(path, Mutex::new((first, Instant::now()))))
    }

    pub(crate) fn header(&self) -> Header {
        match self {
            Bearer::Fixed(header) => header.clone(),
            Bearer::File(path, last) => {
                let mut last = last.lock().unwrap_or_else(PoisonError::into_inner);
                let (header, read_at) = &mut *last;
                if read_at.elapsed() >= RELOAD_INTERVAL {
                    *read_at = Instant::now();
                    // Keep the old token if the file can't be read, as may happen while it is being replaced.
                    if let Ok(new) = read(path) {
                        *header = new;
                    }
                }
                header.clone()
            }
        }
    }
}

fn read(path: &Path) -> Result<Header, ClientError> {
    let unreadable =
        |error| ClientError::InvalidCredentials(format!("can't read {}: {error}", path.display()));
    header(&std::fs::read_to_string(path).map_err(unreadable)?)
}

fn header(token: &str) -> Result<Header, ClientError> {
    let value = Header::try_from(format!("Bearer {}", token.trim()));
    let mut value = value.map_err(|_| ClientError::InvalidToken)?;
    value.set_sensitive(true);
    Ok(value)
}
