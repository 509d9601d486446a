//! Tests of stores in a directory, and what they share.

mod archive;
mod copy;
mod damage;
mod encryption;
mod format;
mod lifecycle;
mod ownership;

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use futures_util::TryStreamExt as _;
use proptest::prelude::*;
use quorate_config::{BackupConfig, StoreConfig, StoreUrl};
use tempfile::TempDir;

use crate::catalog::{Catalog, Marks};
use crate::collector::Unused;
use crate::keys::{Keys, Secret};
use crate::store::{StoreLocation, rows_of};
use crate::*;

const KEY: &str = "0123456789abcdef0123456789abcdef";
const OTHER_KEY: &str = "fedcba9876543210fedcba9876543210";
const DAY_MS: i64 = 86_400_000;
const DAY: Duration = Duration::from_millis(GRACE_MS);
const START_MS: i64 = 1_800_000_000_000;

/// Injects faults: makes one request fail, or all requests that change an object.
#[derive(Default)]
pub(crate) struct Faults {
    requests: AtomicU64,
    /// The number of the request that fails, starting at 1.
    failing: AtomicU64,
    /// Whether the failing request still takes effect.
    arrives: AtomicBool,
    is_immutable: AtomicBool,
    /// Whether there is no space for a new object.
    is_full: AtomicBool,
}

impl Faults {
    pub(crate) fn check_mutable(&self) -> object_store::Result<()> {
        if !self.is_immutable.load(SeqCst) {
            return Ok(());
        }
        // This is Azure's wording. GCS's wording is covered by the mock bucket in the node's tests.
        Err(object_store::Error::Generic {
            store: "test",
            source: "Bulk delete request failed for key a: This operation is not permitted as the blob is immutable due to a policy. (code: 409)".into(),
        })
    }

    pub(crate) fn check_space(&self) -> object_store::Result<()> {
        if !self.is_full.load(SeqCst) {
            return Ok(());
        }
        Err(object_store::Error::Generic {
            store: "test",
            source: "No space left on device (os error 28)".into(),
        })
    }

    pub(crate) async fn around<T>(
        &self,
        request: impl Future<Output = object_store::Result<T>>,
    ) -> object_store::Result<T> {
        if self.requests.fetch_add(1, SeqCst) + 1 != self.failing.load(SeqCst) {
            return request.await;
        }
        if self.arrives.load(SeqCst) {
            request.await?;
        }
        Err(object_store::Error::Generic {
            store: "test",
            source: "PUT https://host/object?sig=hunter2 failed: no space left".into(),
        })
    }
}

struct Fixture {
    dir: TempDir,
    config: StoreConfig,
    url: StoreUrl,
}

impl Fixture {
    fn new() -> Fixture {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("store")).unwrap();
        let fixture = Fixture {
            config: StoreConfig {
                key_file: Some(dir.path().join("key")),
                ..StoreConfig::default()
            },
            url: StoreUrl::Directory(dir.path().join("store")),
            dir,
        };
        fixture.set_keys(&[KEY]);
        fixture
    }

    fn set_keys(&self, keys: &[&str]) {
        std::fs::write(self.dir.path().join("key"), keys.join("\n")).unwrap();
    }

    async fn writable(&self) -> BackupStore {
        let opened = BackupStore::open_or_create(&self.config, &self.url, true).await;
        let mut store = opened.unwrap();
        store.mend_headers(KeyChange::Complete).await.unwrap();
        store
    }

    async fn open(&self) -> Result<BackupStore, StoreError> {
        BackupStore::open(&self.config, &self.url).await
    }

    fn file(&self, path: &str) -> PathBuf {
        self.dir.path().join("store").join(path)
    }

    fn files(&self, folder: &str) -> Vec<PathBuf> {
        fn below(folder: &Path) -> Vec<PathBuf> {
            let paths = std::fs::read_dir(folder)
                .unwrap()
                .map(|entry| entry.unwrap().path());
            paths
                .flat_map(|path| if path.is_dir() { below(&path) } else { vec![path] })
                .collect()
        }
        below(&self.dir.path().join("store").join(folder))
    }
}

fn rows(section: u8) -> Rows {
    let mut rows = Rows::default();
    (0..10).for_each(|row| rows.push(&[section, row], format!("password {section} {row}").as_bytes()));
    rows
}

/// Makes a backup of one group with these sections, as a cluster does.
async fn back_up(
    store: &BackupStore,
    at_ms: i64,
    sections: &[u8],
    recheck: Recheck,
) -> Result<Written, StoreError> {
    store.claim("c/1", |_| false).await?;
    let previous = match store.find(Choice::Newest).await {
        Err(StoreError::NoBackup { .. }) => None,
        newest => Some(newest?.groups[0].index),
    };
    let mut writer = GroupWriter::begin(store, 1, previous, recheck).await?;
    for &section in sections {
        if writer.begin_section(vec![section], Some(section.into())).await? {
            writer.add(rows(section)).await?;
        }
    }
    let written = writer.finish(b"head".to_vec()).await?;
    store.commit(&manifest(at_ms, written.index)).await?;
    Ok(written)
}

fn manifest(at_ms: i64, index: ObjectRef) -> Manifest {
    Manifest {
        id: BackupId(at_ms),
        finished_ms: at_ms + 10,
        level: 6,
        cluster: "c/1".into(),
        reason: Reason::Schedule,
        groups: vec![GroupEntry {
            group: 1,
            node: 2,
            log_index: 3,
            index,
            bytes: 4,
            uploaded_bytes: 5,
            samples: Some(Samples {
                count: 6,
                oldest_ms: Some(-7),
            }),
        }],
    }
}

async fn restored(store: &BackupStore, choice: Choice) -> Vec<Rows> {
    let index = store
        .index(&store.find(choice).await.unwrap().groups[0].index)
        .await
        .unwrap();
    let read = store.read_all(index.objects().copied().collect());
    read.map_ok(|(_, rows)| rows).try_collect().await.unwrap()
}

/// Returns the problems that `quorate backup verify --read` would find.
async fn problems(store: &BackupStore) -> Vec<String> {
    let inventory = store.inventory(&store.backups().await.unwrap()).await.unwrap();
    let found = inventory
        .problems
        .into_iter()
        .chain(store.check_bookkeeping().await.unwrap());
    let mut found: Vec<String> = found.map(|problem| problem.what).collect();
    for object in inventory.objects.keys() {
        found.extend(store.check(object).await.err().map(|error| error.to_string()));
    }
    found
}

/// Thins and collects like a cluster that keeps two hourly backups. Returns how many backups and objects were removed.
async fn maintain(store: &BackupStore, now_ms: i64, elapsed: Duration) -> (usize, u64) {
    let keep = BackupConfig {
        keep_hourly: 2,
        ..BackupConfig::default()
    };
    let thinned = store.thin_out(&keep, now_ms, elapsed).await.unwrap();
    (
        thinned.removed.len(),
        collect_if_due(store).await.unwrap().objects,
    )
}

/// Makes three hourly backups, of which [`maintain`] thins the first. Only the first backup has section 1.
async fn three_backups(store: &BackupStore) -> [BackupId; 3] {
    let ids = [0, 1, 2].map(|hour| BackupId(START_MS + hour * 3_600_000));
    for (id, sections) in ids.into_iter().zip([[1, 2], [2, 3], [4, 5]]) {
        back_up(store, id.0, &sections, Recheck::NONE).await.unwrap();
    }
    ids
}

async fn states(store: &BackupStore) -> Vec<State> {
    store
        .list()
        .await
        .unwrap()
        .iter()
        .map(|backup| backup.state)
        .collect()
}

fn flip(file: &Path, bit: usize) {
    let mut bytes = std::fs::read(file).unwrap();
    bytes[bit / 8] ^= 1 << (bit % 8);
    std::fs::write(file, bytes).unwrap();
}

async fn collect_if_due(store: &BackupStore) -> Result<Collected, StoreError> {
    match store.due_pass().await? {
        Some(pass) => store.collect(pass).await,
        None => Ok(Collected::default()),
    }
}
