//! Objects by path, in a directory or a bucket. Every request has a time limit.

use std::collections::BTreeMap;
use std::fs::Metadata;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use http::StatusCode;
use object_store::client::{HttpError, HttpErrorKind};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{Error, ObjectStore, ObjectStoreExt as _, PutMode, RetryError};
use quorate_config::{StoreConfig, StoreUrl};
use quorate_fault::mutant;
use quorate_lanes::PIECE_BYTES;
use tokio::task::spawn_blocking;

use crate::bucket::Retries;
use crate::error::StoreError;
use crate::object::MAX_OBJECT_BYTES;
use crate::{bucket, paced};

/// The timeout of a request including all its retries. It also applies to a file system that hangs.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(180);
/// The maximum number of characters that are reported from a server's error. A server may respond with a whole page.
const MAX_DETAIL_CHARS: usize = 600;
/// The phrases, in lower case, by which GCS, Azure, R2, S3 and MinIO report that an object is immutable. The HTTP
/// statuses don't help, because other refusals have the same ones.
const IMMUTABLE: [&str; 8] = [
    "retentionpolicynotmet",
    "subject to bucket's retention policy",
    "objectunderactivehold",
    "blobimmutabledueto",
    // For a batch of deletions, the client library drops the error codes, so the reason phrases are listed too.
    "blob is immutable",
    "objectlockedbybucketpolicy",
    "protected by object lock",
    "is worm protected",
];

#[derive(Clone)]
pub(crate) struct Backend {
    objects: Arc<dyn ObjectStore>,
    /// The directory of the store, or `None` for a bucket.
    directory: Option<PathBuf>,
    /// Whether large writes are throttled, because the directory shares its disk with the journal of this node.
    pub(crate) is_paced: bool,
    url: Arc<str>,
    #[cfg(test)]
    pub(crate) faults: Arc<crate::tests::Faults>,
}

impl Backend {
    /// Creates the backend for `url`. This reads local files, but sends no request.
    pub(crate) fn connect(
        config: &StoreConfig,
        url: &StoreUrl,
        retries: Retries,
    ) -> Result<Backend, StoreError> {
        let wrong = |error: &dyn std::fmt::Display| StoreError::Config(format!("can't use {url}: {error}"));
        let objects: Arc<dyn ObjectStore> = match url {
            StoreUrl::Directory(path) => {
                // The directory isn't created, because that would hide a volume that isn't mounted.
                std::fs::read_dir(path)
                    .map_err(|error| wrong(&format!("{error}; create or mount this directory")))?;
                let directory = LocalFileSystem::new_with_prefix(path).map_err(|error| wrong(&error))?;
                Arc::new(directory.with_fsync(true))
            }
            StoreUrl::Bucket {
                provider,
                bucket,
                prefix,
            } => {
                let client = bucket::connect(
                    config,
                    (*provider, bucket),
                    &|name| std::env::var(name).ok(),
                    retries,
                )?;
                Arc::new(PrefixStore::new(
                    client,
                    Path::parse(prefix).map_err(|error| wrong(&error))?,
                ))
            }
        };
        Ok(Backend {
            objects,
            directory: match url {
                StoreUrl::Directory(path) => Some(path.clone()),
                StoreUrl::Bucket { .. } => None,
            },
            is_paced: false,
            url: url.to_string().into(),
            #[cfg(test)]
            faults: Arc::default(),
        })
    }

    /// Enables the pacing of large writes if the store is on the file system of `data_dir`. On any other file system,
    /// pacing would only slow the writes down.
    pub(crate) async fn pace_beside(&mut self, data_dir: &std::path::Path) {
        let Some(directory) = &self.directory else { return };
        let paths = [directory.clone(), data_dir.to_owned()];
        let devices = spawn_blocking(|| paths.map(|path| path.metadata().map(|found| found.dev())));
        // Errors are ignored here, because the next request reports a directory that is gone or hangs.
        let devices = tokio::time::timeout(TIMEOUT, devices).await;
        self.is_paced = matches!(devices, Ok(Ok([Ok(store), Ok(node)])) if store == node);
    }

    pub(crate) fn url(&self) -> &str {
        &self.url
    }

    /// Returns the name of an object for messages.
    pub(crate) fn location(&self, path: &str) -> String {
        format!("{}/{path}", self.url)
    }

    async fn request<T>(
        &self,
        (action, path): (&'static str, &str),
        request: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, StoreError> {
        #[cfg(test)]
        let request = self.faults.around(request);
        match tokio::time::timeout(TIMEOUT, request).await {
            Ok(response) => response.map_err(|error| self.explain((action, path), &error)),
            Err(_) => Err(StoreError::Request {
                action,
                location: self.location(path),
                detail: format!("there is no response within {} s", TIMEOUT.as_secs()),
            }),
        }
    }

    fn explain(&self, (action, path): (&'static str, &str), error: &Error) -> StoreError {
        let location = self.location(path);
        let text = match error {
            // Use the text of the inner error, because that of the outer error only names the library's type.
            Error::Generic { source, .. } => source.to_string(),
            error => error.to_string(),
        };
        let lower_case = text.to_lowercase();
        if IMMUTABLE.iter().any(|words| lower_case.contains(words)) && !mutant!("immutability_unrecognized") {
            return StoreError::Immutable { action, location };
        }
        let status = status_of(error);
        let detail = without_secrets(&status.and_then(|status| reason_in(&text, status)).unwrap_or(text));
        let is_unreachable = cause::<HttpError>(error)
            .is_some_and(|error| matches!(error.kind(), HttpErrorKind::Connect | HttpErrorKind::Request));
        if is_unreachable || status.is_some_and(is_transient) {
            return StoreError::Unavailable {
                action,
                location,
                detail,
                has_responded: status.is_some(),
            };
        }
        StoreError::Request {
            action,
            location,
            detail,
        }
    }

    /// Reads an object. Returns `None` if it doesn't exist.
    pub(crate) async fn find(&self, path: &str) -> Result<Option<Bytes>, StoreError> {
        let get = async {
            match self.objects.get(&path.into()).await {
                // An oversized object is returned as empty, so that the caller finds it damaged.
                Ok(found) if found.meta.size > MAX_OBJECT_BYTES as u64 => Ok(Some(Bytes::new())),
                Ok(found) => found.bytes().await.map(Some),
                Err(Error::NotFound { .. }) => Ok(None),
                Err(error) => Err(error),
            }
        };
        self.request(("read", path), get).await
    }

    pub(crate) async fn get(&self, path: &str) -> Result<Bytes, StoreError> {
        self.find(path)
            .await?
            .ok_or_else(|| StoreError::Missing(self.location(path)))
    }

    /// Reads a range of an object. Returns fewer bytes, possibly none, if the object ends before the range does.
    pub(crate) async fn get_range(
        &self,
        path: &str,
        range: std::ops::Range<usize>,
    ) -> Result<Bytes, StoreError> {
        let location = path.into();
        let range = range.start as u64..range.end as u64;
        let get = async {
            match self.objects.get_range(&location, range.clone()).await {
                Err(Error::NotFound { .. }) => Ok(None),
                Err(error) if status_of(&error) == Some(StatusCode::RANGE_NOT_SATISFIABLE) => {
                    Ok(Some(Bytes::new()))
                }
                // A directory store has no specific error for a range beyond the end, so check the object's size.
                Err(_)
                    if self.directory.is_some() && self.objects.head(&location).await?.size < range.end =>
                {
                    Ok(Some(Bytes::new()))
                }
                read => read.map(Some),
            }
        };
        self.request(("read", path), get)
            .await?
            .ok_or_else(|| StoreError::Missing(self.location(path)))
    }

    /// Writes an object unless it exists, and returns whether it wrote it. `false` may also mean that an earlier
    /// attempt of this request succeeded.
    pub(crate) async fn create(&self, path: &str, bytes: Bytes) -> Result<bool, StoreError> {
        let put = async {
            #[cfg(test)]
            self.faults.check_space()?;
            if let Some(directory) = self.directory.clone()
                && self.is_paced
                && bytes.len() > PIECE_BYTES
            {
                let path = path.to_owned();
                let created = spawn_blocking(move || paced::create(&directory, &path, &bytes)).await?;
                return created.map(Some).map_err(of_directory);
            }
            match self
                .objects
                .put_opts(&path.into(), bytes.into(), PutMode::Create.into())
                .await
            {
                Err(Error::AlreadyExists { .. }) => Ok(Some(false)),
                Err(error) if status_of(&error) == Some(StatusCode::NOT_IMPLEMENTED) => Ok(None),
                written => written.map(|_| Some(true)),
            }
        };
        match self.request(("write", path), put).await {
            // This error means that the object exists. The bucket checks its retention policy before it checks the
            // write's condition.
            Err(StoreError::Immutable { .. }) => Ok(false),
            written => written?.ok_or_else(|| StoreError::Unconditional(self.url().into())),
        }
    }

    /// In a directory store, gives the file at `path` and its folder the same owner as the file `like`. Otherwise the
    /// nodes couldn't use files that an administrator has written with sudo.
    pub(crate) async fn match_owner(&self, path: &str, like: &str) {
        let Some(directory) = &self.directory else { return };
        let file = directory.join(path);
        let like = directory.join(like);
        let change = move || {
            let owner = std::fs::metadata(like)?;
            let mut paths = file.ancestors().take(2);
            paths.try_for_each(|path| std::os::unix::fs::chown(path, Some(owner.uid()), Some(owner.gid())))
        };
        // Errors are ignored, because only root may change the owner. If another user writes a file, access to it
        // depends on that user's groups and on the directory's mode.
        let _ = tokio::time::timeout(TIMEOUT, spawn_blocking(change)).await;
    }

    pub(crate) async fn put(&self, path: &str, bytes: Bytes) -> Result<(), StoreError> {
        let put = async {
            #[cfg(test)]
            self.faults.check_mutable()?;
            self.objects.put(&path.into(), bytes.into()).await.map(drop)
        };
        self.request(("write", path), put).await
    }

    /// Deletes an object unless it is still immutable. Returns whether the object is gone.
    pub(crate) async fn delete_if_mutable(&self, path: &str) -> Result<bool, StoreError> {
        let delete = async {
            #[cfg(test)]
            self.faults.check_mutable()?;
            match self.objects.delete(&path.into()).await {
                Err(Error::NotFound { .. }) => Ok(()),
                deleted => deleted,
            }
        };
        match self.request(("delete", path), delete).await {
            Err(StoreError::Immutable { .. }) => Ok(false),
            deleted => deleted.map(|()| true),
        }
    }

    /// The sizes of all objects below a folder, by their paths.
    pub(crate) async fn list(&self, folder: &str) -> Result<BTreeMap<String, u64>, StoreError> {
        if let Some(directory) = self.directory.clone() {
            return self.list_directory(directory, folder).await;
        }
        let mut objects = self.objects.list(Some(&folder.into()));
        let mut sizes = BTreeMap::new();
        while let Some(object) = self
            .request(("list", folder), async { objects.next().await.transpose() })
            .await?
        {
            sizes.insert(object.location.into(), object.size);
        }
        Ok(sizes)
    }

    /// Lists a directory without `object_store`, which ends a listing at the first foreign file that it can't name or
    /// read, such as macOS's `Icon\r`.
    async fn list_directory(
        &self,
        directory: PathBuf,
        folder: &str,
    ) -> Result<BTreeMap<String, u64>, StoreError> {
        let mut folders = vec![folder.to_owned()];
        let mut sizes = BTreeMap::new();
        while let Some(folder) = folders.pop() {
            let path = directory.join(&folder);
            let read = async {
                spawn_blocking(move || own_entries(&path))
                    .await?
                    .map_err(of_directory)
            };
            for (name, found) in self.request(("list", &folder), read).await? {
                if found.is_dir() {
                    folders.push(format!("{folder}/{name}"));
                } else {
                    sizes.insert(format!("{folder}/{name}"), found.len());
                }
            }
        }
        Ok(sizes)
    }
}

fn of_directory(error: io::Error) -> Error {
    Error::Generic {
        store: "directory",
        source: error.into(),
    }
}

/// The first error of this type among the causes of `error`.
fn cause<T: std::error::Error + 'static>(error: &Error) -> Option<&T> {
    let first: &(dyn std::error::Error + 'static) = error;
    std::iter::successors(Some(first), |error| error.source()).find_map(|error| error.downcast_ref())
}

/// The status of the server's last response.
fn status_of(error: &Error) -> Option<StatusCode> {
    cause::<RetryError>(error)?.status()
}

fn is_transient(status: StatusCode) -> bool {
    matches!(status.as_u16(), 408 | 429 | 500 | 502 | 503 | 504)
}

/// Lists the entries of a folder whose names could belong to a group, an object, a backup or a version.
fn own_entries(folder: &std::path::Path) -> io::Result<Vec<(String, Metadata)>> {
    fn unless_gone<T>(found: io::Result<T>) -> io::Result<Option<T>> {
        match found {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            found => found.map(Some),
        }
    }
    let is_own = |name: &String| {
        name.bytes()
            .all(|byte| byte.is_ascii_hexdigit() || b"T.Z".contains(&byte))
    };
    let mut entries = Vec::new();
    for entry in unless_gone(std::fs::read_dir(folder))?.into_iter().flatten() {
        if let Some(name) = entry?.file_name().into_string().ok().filter(is_own) {
            let found = unless_gone(folder.join(&name).metadata())?;
            entries.extend(found.map(|found| (name, found)));
        }
    }
    Ok(entries)
}

/// Extracts the status, the code and the message from an error in XML. The library's text before the XML is dropped,
/// because it only guesses the cause from the status.
fn reason_in(text: &str, status: StatusCode) -> Option<String> {
    let element = |name: &str| {
        let (_, rest) = text.split_once(&format!("<{name}>"))?;
        Some(rest.split_once('<')?.0.trim().trim_end_matches('.'))
    };
    let message = element("Message").map(|message| format!(": {message}"));
    Some(format!(
        "{status}, {}{}",
        element("Code")?,
        message.unwrap_or_default()
    ))
}

/// Returns the text on one line, without secrets, and truncated to `MAX_DETAIL_CHARS`. Azure's credentials may be in
/// the parameters of URLs, and S3 repeats credentials after its message.
fn without_secrets(text: &str) -> String {
    let text = text.split_once("</Message>").map_or(text, |(said, _)| said);
    let words = text.split_whitespace().map(|word| match word.split_once('?') {
        Some((url, _)) if url.contains("://") => url,
        _ => word,
    });
    words
        .collect::<Vec<_>>()
        .join(" ")
        .chars()
        .take(MAX_DETAIL_CHARS)
        .collect()
}
