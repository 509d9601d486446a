//! The store of a cluster under test: a mock bucket and its encryption key. The bucket can be made unavailable or slow,
//! or can lose its responses.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};
use parking_lot::Mutex;
use quorate_backup_store::{BackupStore, GRACE_MS};
use quorate_config::{BackupConfig, StoreConfig};
use quorate_mocks::{Bucket, Incoming, Response};
use quorate_test_support::s3::{BUCKET, S3Server, SECRET};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// The value of `store.url`.
pub const URL: &str = Bucket::URL;

/// How the bucket treats the requests of nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Condition {
    /// The bucket works.
    Working,
    /// The bucket accepts connections, and never responds.
    Silent,
    /// The bucket closes each connection.
    HangsUp,
    /// The bucket responds with this status.
    Refuses(u16),
    /// The bucket forbids writes of objects whose names contain this text.
    Forbids(&'static str),
    /// The bucket has no space for any write.
    Full,
    /// Each request is delayed by up to this many milliseconds in total, partly before and partly after it takes
    /// effect.
    Slow(u64),
    /// One in this many requests takes effect but gets no response.
    LosesResponses(u32),
}

/// A bucket with its server, which ends when this is dropped.
#[derive(Debug)]
pub struct Store {
    shared: Arc<Shared>,
    /// The MinIO server, if one was started. This field is declared before `files` so that the server stops before its
    /// data there is removed.
    minio: Option<S3Server>,
    files: TempDir,
    endpoint: String,
    /// The endpoint at which the test itself reaches the bucket. It works regardless of the bucket's condition.
    own_endpoint: String,
    _servers: JoinSet<()>,
}

#[derive(Debug)]
struct Shared {
    bucket: Bucket,
    condition: watch::Sender<Condition>,
    rng: Mutex<StdRng>,
    disturbed: AtomicU64,
}

impl Store {
    /// Starts an empty bucket that nodes reach at `host`.
    pub async fn start(host: &str, seed: u64) -> Result<Store> {
        let shared = Arc::new(Shared {
            bucket: Bucket::default(),
            condition: watch::Sender::new(Condition::Working),
            rng: Mutex::new(StdRng::seed_from_u64(seed)),
            disturbed: AtomicU64::new(0),
        });
        let mut servers = JoinSet::new();
        let mut endpoints = [String::new(), String::new()];
        for ((host, is_own), endpoint) in [(host, false), ("127.0.0.1", true)]
            .into_iter()
            .zip(&mut endpoints)
        {
            let listener = TcpListener::bind((host, 0)).await;
            let listener = listener.context("the bucket can't listen")?;
            *endpoint = format!("http://{}", listener.local_addr()?);
            let shared = shared.clone();
            servers.spawn(quorate_mocks::serve(listener, move |incoming| {
                shared.clone().respond(incoming, is_own)
            }));
        }
        let [endpoint, own_endpoint] = endpoints;
        let store = Store {
            shared,
            files: tempfile::tempdir()?,
            endpoint,
            own_endpoint,
            minio: None,
            _servers: servers,
        };
        std::fs::write(store.path("credentials"), Bucket::CREDENTIALS)?;
        store.set_keys(&[0])?;
        Ok(store)
    }

    /// Starts the `minio` from `PATH` in addition to the mock. It serves all store URLs below [`Store::minio_url`].
    pub fn start_minio(&mut self) -> Result<()> {
        let directory = self.path("minio");
        std::fs::create_dir(&directory)?;
        self.minio = Some(S3Server::minio(Path::new("minio"), &directory)?);
        self.set_minio_refuses(false)
    }

    /// The bucket of MinIO.
    pub fn minio_url() -> String {
        format!("s3://{BUCKET}")
    }

    /// Gives nodes and commands a wrong secret for MinIO, or restores the right secret. No other [`Condition`] can be
    /// simulated with MinIO.
    pub fn set_minio_refuses(&self, refuses: bool) -> Result<()> {
        let Some(minio) = &self.minio else { return Ok(()) };
        let secret = if refuses { "mistyped" } else { SECRET };
        let credentials = std::fs::read_to_string(&minio.credentials_file)?;
        self.replace("minio-credentials", &credentials.replace(SECRET, secret))
    }

    fn minio_of(&self, url: &str) -> Option<&S3Server> {
        self.minio
            .as_ref()
            .filter(|_| url.starts_with(&Store::minio_url()))
    }

    /// Replaces a file atomically, so that no node reads half of it.
    fn replace(&self, name: &str, text: &str) -> Result<()> {
        std::fs::write(self.path("draft"), text)?;
        Ok(std::fs::rename(self.path("draft"), self.path(name))?)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory().join(name)
    }

    /// Returns a directory that is removed together with the store.
    pub fn directory(&self) -> &Path {
        self.files.path()
    }

    /// Writes the keys with these numbers to the key file. The first is the current key.
    pub fn set_keys(&self, keys: &[u32]) -> Result<()> {
        self.write_keys("key", keys).map(drop)
    }

    /// Like `set_keys`, but writes the key file `name` and returns its path.
    pub fn write_keys(&self, name: &str, keys: &[u32]) -> Result<String> {
        let line = |key: &u32| format!("only for tests: 0123456789abcdefghij-{key}\n");
        self.replace(name, &String::from_iter(keys.iter().map(line)))?;
        Ok(self.path(name).display().to_string())
    }

    /// Returns the configuration with which a node or a command uses the store at `url`, which is in a bucket or a
    /// directory.
    pub fn settings(&self, url: &str) -> Vec<(String, String)> {
        let file = |name| self.path(name).display().to_string();
        let mut settings = vec![("store.url", url.to_owned()), ("store.key_file", file("key"))];
        if let Some(minio) = self.minio_of(url) {
            settings.push(("store.endpoint", format!("http://{}", minio.address)));
            settings.push(("store.credentials_file", file("minio-credentials")));
        } else if url.starts_with(URL) {
            settings.push(("store.endpoint", self.endpoint.clone()));
            settings.push(("store.credentials_file", file("credentials")));
        }
        let owned = |(key, value): (&str, String)| (key.to_owned(), value);
        settings.into_iter().map(owned).collect()
    }

    /// Changes the condition. Requests that are waiting because the bucket was silent lose their connections.
    pub fn set(&self, condition: Condition) {
        self.shared.condition.send_replace(condition);
    }

    /// Returns how many requests were disturbed by the bucket's condition.
    pub fn disturbed(&self) -> u64 {
        self.shared.disturbed.load(Ordering::Relaxed)
    }

    /// Opens the store at `url` in the test's process.
    pub async fn open(&self, url: &str) -> Result<BackupStore> {
        let (endpoint, credentials_file) = match self.minio_of(url) {
            Some(minio) => (
                format!("http://{}", minio.address),
                minio.credentials_file.clone(),
            ),
            None => (self.own_endpoint.clone(), self.path("credentials")),
        };
        let config = StoreConfig {
            key_file: Some(self.path("key")),
            endpoint,
            credentials_file: Some(credentials_file),
            ..StoreConfig::default()
        };
        let url = url.parse().map_err(|error| anyhow!("{url}: {error}"))?;
        Ok(BackupStore::open(&config, &url).await?)
    }

    /// Adds a day to the elapsed time that the store at `url` counts. Pruned backups are then removed, and garbage
    /// collection runs after the next backup. Changing a wall clock wouldn't have that effect.
    pub async fn pass_day(&self, url: &str) -> Result<()> {
        let store = self.open(url).await?;
        let day = Duration::from_millis(GRACE_MS);
        let now_ms = jiff::Timestamp::now().as_millisecond();
        store.thin_out(&BackupConfig::default(), now_ms, day).await?;
        Ok(())
    }
}

impl Shared {
    async fn respond(self: Arc<Self>, incoming: Incoming, is_own: bool) -> Response {
        let Some(request) = incoming.read().await else {
            return Response::hang_up();
        };
        let mut conditions = self.condition.subscribe();
        let condition = match *conditions.borrow_and_update() {
            _ if is_own => Condition::Working,
            Condition::LosesResponses(one_in) if !self.rng.lock().random_ratio(1, one_in) => {
                Condition::Working
            }
            Condition::Forbids(text) if request.method() != "PUT" || !request.path().contains(text) => {
                Condition::Working
            }
            Condition::Full if request.method() != "PUT" => Condition::Working,
            condition => condition,
        };
        self.disturbed
            .fetch_add(u64::from(condition != Condition::Working), Ordering::Relaxed);
        match condition {
            Condition::Working => self.bucket.respond(&request),
            Condition::Silent => {
                let _changed = conditions.changed().await;
                Response::hang_up()
            }
            Condition::HangsUp => Response::hang_up(),
            Condition::Refuses(status) => Response::new(status, "<Error><Code>Refused</Code></Error>"),
            Condition::Forbids(_) => Response::new(403, "<Error><Code>AccessDenied</Code></Error>"),
            Condition::Full => Response::new(403, "<Error><Code>QuotaExceeded</Code></Error>"),
            Condition::Slow(max_ms) => {
                let [before, after] = [(); 2].map(|()| self.rng.lock().random_range(0..=max_ms / 2));
                tokio::time::sleep(Duration::from_millis(before)).await;
                let response = self.bucket.respond(&request);
                tokio::time::sleep(Duration::from_millis(after)).await;
                response
            }
            Condition::LosesResponses(_) => {
                drop(self.bucket.respond(&request));
                Response::hang_up()
            }
        }
    }
}
