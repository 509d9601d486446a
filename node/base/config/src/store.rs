//! The keys of the store and of backups.

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use crate::setting::{Setting, leaf, section, wrong};
use crate::values::ByteSize;

const EXPECTED: &str = "an absolute path, s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or azure://CONTAINER/PREFIX";
/// The maximum length of a store's URL. It is limited because the cluster's state holds the URLs of requested backups
/// that haven't run yet.
const MAX_URL_BYTES: usize = 1_024;

section! {
    /// The store of backups.
    pub struct StoreConfig {
        /// A directory that all nodes share, or a bucket: `s3://BUCKET/PREFIX`, `gs://BUCKET/PREFIX` or
        /// `azure://CONTAINER/PREFIX`. It must exist. If empty, the cluster makes no backups on its own.
        pub url: Option<StoreUrl> = None,
        /// A store from which archived data is read, and to which nothing is written. It is for a node without
        /// `url`, such as one that reads a copy of a data directory.
        pub read_only_url: Option<StoreUrl> = None,
        /// A file with the key that encrypts the backups: a line of at least 32 random characters, as `openssl rand
        /// -base64 32` prints it. Without this key, no backup can be restored. To change the key, put the new key in a
        /// line above the old one.
        pub key_file: Option<PathBuf> = None,
        /// With false, a store needs no `key_file`. Whoever can read the store can then read all samples,
        /// and the passwords of receivers and scrape jobs.
        pub encrypt: bool = true,
        /// The URL of the bucket's server, such as `https://minio.example.com:9000`. If empty, the standard endpoint of
        /// Amazon, Google or Microsoft is used.
        pub endpoint: String = String::new(),
        /// The region of an S3 bucket. If empty, it is `AWS_REGION`, or else `us-east-1`.
        pub region: String = String::new(),
        /// A file with the bucket's credentials. For S3 and Azure it has lines like
        /// `AWS_ACCESS_KEY_ID=...`, and for GCS the JSON key of a service account. If empty, the provider's
        /// usual environment variables are read.
        pub credentials_file: Option<PathBuf> = None,
        /// Allows asking the cloud for the credentials of this machine or pod.
        pub instance_credentials: bool = false,
        /// A file with the keys of Prometheus's `http_config`, for the certificate authority of the bucket's
        /// server or a proxy.
        pub http_config_file: Option<PathBuf> = None,
        /// The rate at which this node reads its data for a backup. With 0, there is no limit.
        pub bytes_per_second: ByteSize = ByteSize::mib(128),
        /// The disk space in `data_dir` for caching data that queries have read from the archive. With 0, it is a
        /// twentieth of the disk, and at most 16 GiB. The cache is empty after a start, and shrinks when the disk
        /// fills.
        pub cache_bytes: ByteSize = ByteSize(0),
    }
}

section! {
    /// The schedule of backups.
    pub struct BackupConfig {
        /// The time between two backups. With 0, backups are made only on request and before deletions.
        pub interval: Duration = Duration::from_secs(3_600),
        /// The number of hours for which the last backup of the hour is kept. Hours without a backup don't count.
        pub keep_hourly: u32 = 48,
        /// The number of days for which the last backup of the day is kept. Days without a backup don't count. Backups
        /// that were made on request or before a deletion are kept for this many days too.
        pub keep_daily: u32 = 14,
        /// The number of weeks for which the last backup of the week is kept. Weeks without a backup don't count.
        pub keep_weekly: u32 = 8,
    }
}

/// Where a store is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StoreUrl {
    /// An absolute path.
    Directory(PathBuf),
    /// A bucket, or a container of Azure.
    Bucket {
        /// The provider whose API the bucket has.
        provider: Provider,
        /// The bucket's name.
        bucket: String,
        /// The common prefix of all object names, without a slash at either end. It may be empty.
        prefix: String,
    },
}

/// The API of a bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Provider {
    /// Amazon S3, or a server with its API.
    S3,
    /// Google Cloud Storage.
    Gcs,
    /// Azure Blob Storage.
    Azure,
}

impl Provider {
    const ALL: [Provider; 3] = [Provider::S3, Provider::Gcs, Provider::Azure];

    fn scheme(self) -> &'static str {
        match self {
            Provider::S3 => "s3",
            Provider::Gcs => "gs",
            Provider::Azure => "azure",
        }
    }
}

impl StoreUrl {
    /// Whether the store is `dir` or a directory below it. Symbolic links are not resolved, because the store may be on
    /// a mount that hangs.
    pub fn is_inside(&self, dir: &Path) -> bool {
        let dir = std::path::absolute(dir);
        matches!((self, dir), (StoreUrl::Directory(store), Ok(dir)) if store.starts_with(&dir))
    }
}

impl FromStr for StoreUrl {
    type Err = String;

    fn from_str(text: &str) -> Result<StoreUrl, String> {
        if text.contains("://") && text.contains(['@', '?']) {
            // The message doesn't repeat the URL, because it may hold a secret.
            return Err(format!(
                "expected {EXPECTED}, without credentials or parameters; other keys of the store take those"
            ));
        }
        let wrong = || wrong(EXPECTED, text);
        if text.len() > MAX_URL_BYTES || text.contains(char::is_control) {
            return Err(wrong());
        }
        let path = text.strip_prefix("file://").unwrap_or(text);
        if path.starts_with('/') {
            return Ok(StoreUrl::Directory(PathBuf::from(path).components().collect()));
        }
        let (scheme, rest) = text.split_once("://").ok_or_else(wrong)?;
        let provider = Provider::ALL.into_iter().find(|known| known.scheme() == scheme);
        let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        let prefix = prefix.trim_end_matches('/');
        let is_name = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        let is_plain = prefix.is_empty() || prefix.split('/').all(|part| !["", ".", ".."].contains(&part));
        if bucket.is_empty() || !bucket.bytes().all(is_name) || !is_plain {
            return Err(wrong());
        }
        Ok(StoreUrl::Bucket {
            provider: provider.ok_or_else(wrong)?,
            bucket: bucket.into(),
            prefix: prefix.into(),
        })
    }
}

impl fmt::Display for StoreUrl {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StoreUrl::Directory(path) => path.display().fmt(out),
            StoreUrl::Bucket {
                provider,
                bucket,
                prefix,
            } => {
                let slash = if prefix.is_empty() { "" } else { "/" };
                write!(out, "{}://{bucket}{slash}{prefix}", provider.scheme())
            }
        }
    }
}

leaf!(Option<StoreUrl>);

impl Setting for Option<StoreUrl> {
    fn set(&mut self, text: &str) -> Result<(), String> {
        *self = (!text.is_empty()).then(|| text.parse()).transpose()?;
        Ok(())
    }
    fn show(&self) -> String {
        self.as_ref().map(ToString::to_string).unwrap_or_default()
    }
    fn expected(&self) -> &'static str {
        EXPECTED
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_store_has_one_spelling_and_no_secret_is_repeated() {
        for (given, shown) in [
            ("/mnt//backups/", "/mnt/backups"),
            ("file:///mnt/backups", "/mnt/backups"),
            ("s3://bucket/", "s3://bucket"),
            ("gs://bucket/a/b/", "gs://bucket/a/b"),
            ("azure://container/a", "azure://container/a"),
        ] {
            assert_eq!(given.parse::<StoreUrl>().unwrap().to_string(), shown);
        }
        for refused in [
            "backups",
            "s3://",
            "s3://b/a/../c",
            "s3://b//a",
            "https://b/a",
            "s3://host:9000/b",
        ] {
            assert!(refused.parse::<StoreUrl>().is_err(), "{refused}");
        }
        let error = "s3://user:hunter2@b".parse::<StoreUrl>().unwrap_err();
        assert!(!error.contains("hunter2"), "{error}");
    }
}
