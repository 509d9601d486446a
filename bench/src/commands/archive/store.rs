//! The store of one run: a directory, or MinIO behind the proxy.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;
use quorate_test_support::s3::{BUCKET, S3Server};

use super::proxy::{Proxy, Traffic};

/// Where archives are kept.
#[derive(Debug, clap::Args)]
pub(super) struct StoreArgs {
    /// The program of MinIO. Without it, the store is a directory, whose requests are neither delayed nor counted.
    #[arg(long, value_name = "PATH")]
    pub(super) minio: Option<PathBuf>,
    /// The delay that the proxy in front of MinIO adds to each request, in milliseconds.
    #[arg(long, default_value_t = 30, requires = "minio")]
    delay_ms: u64,
}

impl StoreArgs {
    /// Returns a description of the store.
    pub(super) fn describe(&self) -> String {
        match self.minio {
            Some(_) => format!("MinIO behind a proxy that adds {} ms", self.delay_ms),
            None => "a directory".to_owned(),
        }
    }
}

pub(super) struct Store {
    /// The store's URL, as the value for `store.url` and `restore_from`.
    pub(super) url: String,
    /// The other flags that a node or a command needs to use the store.
    pub(super) flags: Vec<String>,
    delay: Duration,
    bucket: Option<(Proxy, S3Server)>,
}

impl Store {
    /// Creates an empty store below `directory`.
    pub(super) fn create(args: &StoreArgs, directory: &Path) -> Result<Store> {
        let folder = directory.join("store");
        let key_file = directory.join("key");
        std::fs::create_dir(&folder)?;
        std::fs::write(&key_file, "a key that protects nothing but a benchmark")?;
        let mut store = Store {
            url: folder.display().to_string(),
            flags: vec![format!("--store-key-file={}", key_file.display())],
            delay: Duration::from_millis(args.delay_ms),
            bucket: None,
        };
        if let Some(program) = &args.minio {
            let server = S3Server::minio(&std::path::absolute(program)?, &folder)?;
            let proxy = Proxy::start(server.address.clone())?;
            proxy.set_delay(store.delay);
            store.url = format!("s3://{BUCKET}/archive");
            store.flags.extend([
                format!("--store-endpoint=http://{}", proxy.address),
                format!("--store-credentials-file={}", server.credentials_file.display()),
            ]);
            store.bucket = Some((proxy, server));
        }
        Ok(store)
    }

    fn proxy(&self) -> Option<&Proxy> {
        self.bucket.as_ref().map(|(proxy, _)| proxy)
    }

    /// Returns the result of `work`, and the proxy's traffic while it ran. A store in a directory has no proxy.
    pub(super) fn count<T>(&self, work: impl FnOnce() -> Result<T>) -> Result<(T, Option<Traffic>)> {
        self.proxy().map(Proxy::take_traffic);
        Ok((work()?, self.proxy().map(Proxy::take_traffic)))
    }

    /// Runs work that is not timed, with the proxy's delay turned off.
    pub(super) fn without_delay<T>(&self, work: impl FnOnce() -> T) -> T {
        self.proxy().inspect(|proxy| proxy.set_delay(Duration::ZERO));
        let result = work();
        self.proxy().inspect(|proxy| proxy.set_delay(self.delay));
        result
    }

    /// Takes the store down while `work` runs: a bucket stops responding, and a directory disappears.
    pub(super) fn down_during<T>(&self, work: impl FnOnce() -> Result<T>) -> Result<T> {
        if let Some(proxy) = self.proxy() {
            return proxy.hold_during(work);
        }
        let away = Path::new(&self.url).with_extension("away");
        std::fs::rename(&self.url, &away)?;
        let result = work();
        std::fs::rename(&away, &self.url)?;
        result
    }
}
