//! An open store: its key, its manifests, and the reading of objects.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, stream};
use quorate_config::{StoreConfig, StoreUrl};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::task::spawn_blocking;
use tokio_util::task::AbortOnDropHandle;

use crate::backend::{Backend, TIMEOUT};
use crate::bucket::Retries;
use crate::error::StoreError;
use crate::headers::{HEADERS, HeaderState};
use crate::keys::{HeaderError, Keys, Secret};
use crate::manifest::{BackupId, GroupIndex, MANIFESTS, Manifest, ObjectRef, path_of};
use crate::object::Rows;
use crate::unwritten::Unwritten;

/// The number of newest backups on which keys are tested. Keys that open none of these backups are assumed to belong to
/// another store.
const MANIFESTS_TRIED: usize = 8;
/// The id of a store is the object name that its keys compute for these bytes.
const STORE_ID: &[u8] = b"id";
/// The key of the only row in an object that holds a value. The key is the format version of that value.
const VALUE_V1: &[u8] = &[1];
/// The number of objects that a reader fetches ahead of the object that it is processing.
const READ_AHEAD: usize = 2;
/// The maximum number of small objects that are requested at a time.
pub(crate) const CONCURRENT_REQUESTS: usize = 8;

/// A store whose key is known. Clones share its connections.
#[derive(Clone)]
pub struct BackupStore {
    pub(crate) backend: Backend,
    pub(crate) keys: Arc<Keys>,
    /// A header that opened the store. Until a key change is complete, this is the header that is wrapped with the
    /// former key.
    pub(crate) header: Bytes,
    /// The states of the headers, in the order of [`HEADERS`].
    pub(crate) headers: [HeaderState; 2],
    /// The lines of the key file.
    pub(crate) secrets: Arc<[Secret]>,
    /// See [`BackupStore::freeing`].
    pub(crate) unwritten: Option<Unwritten>,
}

/// The keys in a header, the line of the key file that opened the header, and the header's bytes.
type OpenedHeader = Result<(Keys, usize, Bytes), HeaderError>;

/// A location that may hold a store, and the keys that may open it.
pub(crate) struct StoreLocation {
    pub(crate) backend: Backend,
    secrets: Arc<[Secret]>,
    key_file: String,
    may_be_plain: bool,
}

impl StoreLocation {
    pub(crate) async fn connect(config: &StoreConfig, url: &StoreUrl) -> Result<StoreLocation, StoreError> {
        StoreLocation::connect_with(config, url, Retries::Many).await
    }

    async fn connect_with(
        config: &StoreConfig,
        url: &StoreUrl,
        retries: Retries,
    ) -> Result<StoreLocation, StoreError> {
        let hangs = StoreError::Request {
            action: "open",
            location: url.to_string(),
            detail: "the file system doesn't respond".into(),
        };
        let config = config.clone();
        let url = url.clone();
        let connect = move || {
            let file = config.key_file.as_deref();
            Ok(StoreLocation {
                secrets: Secret::of(&config)?.into(),
                key_file: file.map(|file| file.display().to_string()).unwrap_or_default(),
                backend: Backend::connect(&config, &url, retries)?,
                may_be_plain: !config.encrypt,
            })
        };
        tokio::time::timeout(TIMEOUT, spawn_blocking(connect))
            .await
            .map_err(|_| hangs)??
    }

    /// Opens the store. Returns `None` if neither header exists.
    pub(crate) async fn open(&self) -> Result<Option<BackupStore>, StoreError> {
        let (states, found) = self.read_headers().await?;
        let clearest = found.into_iter().min_by_key(|opened| match opened {
            // A header that a former key opens is preferred, because some nodes may still lack the new key, which is
            // the first in the key file.
            Ok((_, 1.., _)) => 0,
            Ok(_) => 1,
            Err(HeaderError::Damaged) => 3,
            Err(_) => 2,
        });
        let Some(opened) = clearest else { return Ok(None) };
        let (keys, _, header) = opened.map_err(|error| self.explain(error))?;
        Ok(Some(self.store_with(keys, header, states)))
    }

    /// Returns the states of both headers, and the contents of each header that exists.
    async fn read_headers(&self) -> Result<([HeaderState; 2], Vec<OpenedHeader>), StoreError> {
        let mut states = [HeaderState::Broken; 2];
        let mut found = Vec::new();
        for (path, state) in HEADERS.into_iter().zip(&mut states) {
            if let Some(header) = self.backend.find(path).await? {
                let opened = Keys::of_header(&header, &self.secrets);
                *state = HeaderState::of(&opened);
                found.push(opened.map(|(keys, line)| (keys, line, header)));
            }
        }
        // If the headers hold different keys, find out which is foreign. One header may come from another store with
        // the same key file, for example if the two stores were synchronised.
        if let [Ok((first, ..)), Ok((second, ..))] = &found[..]
            && first.name(STORE_ID) != second.name(STORE_ID)
        {
            let foreign = if self.is_opened_by(second).await? { 0 } else { 1 };
            states[foreign] = HeaderState::Broken;
            found[foreign] = Err(HeaderError::Damaged);
        }
        Ok((states, found))
    }

    fn store_with(&self, keys: Keys, header: Bytes, headers: [HeaderState; 2]) -> BackupStore {
        BackupStore {
            backend: self.backend.clone(),
            keys: Arc::new(keys),
            header,
            headers,
            secrets: self.secrets.clone(),
            unwritten: None,
        }
    }

    /// Whether these keys open one of the store's `MANIFESTS_TRIED` newest backups.
    async fn is_opened_by(&self, keys: &Keys) -> Result<bool, StoreError> {
        let store = self.store_with(keys.clone(), Bytes::new(), [HeaderState::Broken; 2]);
        for backup in store.backups().await?.iter().rev().take(MANIFESTS_TRIED) {
            if store.is_intact(&backup.path()).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn explain(&self, error: HeaderError) -> StoreError {
        let store = self.backend.url().to_owned();
        match error {
            HeaderError::Damaged => damaged_header(&self.backend, HEADERS[0]),
            HeaderError::Newer => StoreError::Newer(store),
            HeaderError::NeedsKey => StoreError::NeedsKey(store),
            HeaderError::NotEncrypted => StoreError::NotEncrypted(store),
            HeaderError::WrongKey => StoreError::WrongKey {
                store,
                file: self.key_file.clone(),
            },
        }
    }

    /// Opens the store. If it has no header and `new_keys` are given, creates a store with these keys. If the location
    /// already has backups, `new_keys` must be their keys, and the lost headers are written again.
    pub(crate) async fn open_or_create(&self, new_keys: Option<&Keys>) -> Result<BackupStore, StoreError> {
        if let Some(store) = self.open().await? {
            return Ok(store);
        }
        let empty = || StoreError::Empty(self.backend.url().into());
        self.create(new_keys.ok_or_else(empty)?).await?;
        // The header is read back, because another cluster may have created the store first.
        let mut store = self.open().await?.ok_or_else(empty)?;
        if self.backend.create(HEADERS[1], store.header.clone()).await? {
            store.headers[1] = store.headers[0];
        }
        Ok(store)
    }

    async fn create(&self, keys: &Keys) -> Result<(), StoreError> {
        let backend = &self.backend;
        let url = self.backend.url().to_owned();
        if self.secrets.is_empty() && !self.may_be_plain {
            return Err(StoreError::Config(
                "a backup holds passwords, so set store.key_file on all nodes, or else store.encrypt to false".into(),
            ));
        }
        if !backend.list(MANIFESTS).await?.is_empty() && !self.is_opened_by(keys).await? {
            return Err(StoreError::KeyLost(url));
        }
        let probe = format!("probe-{:016x}", rand::random::<u64>());
        let first = backend.create(&probe, Bytes::from_static(b"first")).await;
        first.map_err(|error| {
            if url.starts_with('/') {
                StoreError::Config(format!("{error}, and that its file system has hard links"))
            } else {
                error
            }
        })?;
        let has_overwritten = backend.create(&probe, Bytes::from_static(b"second")).await;
        backend.delete_if_mutable(&probe).await?;
        if has_overwritten? {
            return Err(StoreError::Unconditional(url));
        }
        let header = keys.header(self.secrets.first(), rand::random())?;
        backend.create(HEADERS[0], header.into()).await.map(drop)
    }
}

pub(crate) fn damaged_header(backend: &Backend, path: &str) -> StoreError {
    StoreError::Damaged {
        location: backend.location(path),
        why: "its checksum doesn't match",
    }
}

/// Encodes one value as the rows of an object.
pub(crate) fn rows_of(value: &impl Serialize) -> Rows {
    let mut rows = Rows::default();
    // Encoding can't fail, because the value has only numbers, strings and lists.
    rows.push(VALUE_V1, &postcard::to_vec(value).unwrap_or_default());
    rows
}

impl BackupStore {
    /// Opens the store at `url` with the other settings of `config`. It writes nothing.
    pub async fn open(config: &StoreConfig, url: &StoreUrl) -> Result<BackupStore, StoreError> {
        BackupStore::open_with(config, url, Retries::Many).await
    }

    /// Like `open`, but with fewer retries, because a query waits for the requests.
    pub(crate) async fn open_for_queries(
        config: &StoreConfig,
        url: &StoreUrl,
    ) -> Result<BackupStore, StoreError> {
        BackupStore::open_with(config, url, Retries::Few).await
    }

    async fn open_with(
        config: &StoreConfig,
        url: &StoreUrl,
        retries: Retries,
    ) -> Result<BackupStore, StoreError> {
        let location = StoreLocation::connect_with(config, url, retries).await?;
        match location.open().await? {
            Some(store) => Ok(store),
            // Only a listing distinguishes a bucket that doesn't exist from an empty one.
            None if location.backend.list(MANIFESTS).await?.is_empty() => {
                Err(StoreError::Empty(url.to_string()))
            }
            None => Err(StoreError::KeyLost(url.to_string())),
        }
    }

    /// Opens a store. If the location is empty, a new store is created if `may_create` is set. Otherwise the call fails
    /// without writing anything.
    pub async fn open_or_create(
        config: &StoreConfig,
        url: &StoreUrl,
        may_create: bool,
    ) -> Result<BackupStore, StoreError> {
        let keys = may_create.then(|| Keys::new(rand::random()));
        let location = StoreLocation::connect(config, url).await?;
        location.open_or_create(keys.as_ref()).await
    }

    /// Opens the store at `url` with a copy of its [header](Self::header), whatever has happened to its own headers.
    /// Returns `None` if the key file doesn't open `header`, or if the key in `header` opens none of the newest
    /// backups. Nothing is written.
    pub async fn open_by_header(
        config: &StoreConfig,
        url: &StoreUrl,
        header: &[u8],
    ) -> Result<Option<BackupStore>, StoreError> {
        let location = StoreLocation::connect(config, url).await?;
        let Ok((keys, _)) = Keys::of_header(header, &location.secrets) else {
            return Ok(None);
        };
        if !location.is_opened_by(&keys).await? {
            return Ok(None);
        }
        let (states, _) = location.read_headers().await?;
        Ok(Some(location.store_with(
            keys,
            Bytes::copy_from_slice(header),
            states,
        )))
    }

    /// Makes the threads of the low lane pace their writes, if the store is a directory on the file system of a node's
    /// `data_dir`.
    pub async fn pace_beside(&mut self, data_dir: &std::path::Path) {
        self.backend.pace_beside(data_dir).await;
    }

    /// Returns the URL of the store.
    pub fn url(&self) -> &str {
        self.backend.url()
    }

    /// Returns the id that distinguishes the store from all others except its copies.
    pub fn id(&self) -> u128 {
        u128::from_be_bytes(self.keys.name(STORE_ID))
    }

    /// Writes a small object to a group's folder, to find out whether the store accepts uploads. The collector deletes
    /// the object later.
    pub async fn probe(&self, group: u32) -> Result<(), StoreError> {
        let path = path_of(group, rand::random());
        let sealed = self.seal(&path, &rows_of(&()))?;
        self.backend.create(&path, sealed).await.map(drop)
    }

    /// The names of all backups, thinned ones too, the oldest first.
    pub async fn backups(&self) -> Result<Vec<BackupId>, StoreError> {
        let paths = self.backend.list(MANIFESTS).await?.into_keys();
        Ok(paths
            .filter_map(|path| path.split_once('/')?.1.parse().ok())
            .collect())
    }

    /// Reads the manifest of one backup.
    pub async fn manifest(&self, id: BackupId) -> Result<Manifest, StoreError> {
        self.read_value(&id.path()).await
    }

    /// Reads all manifests, the oldest first. A manifest that is deleted meanwhile is left out.
    pub async fn manifests(&self) -> Result<Vec<(BackupId, Result<Manifest, StoreError>)>, StoreError> {
        let reads =
            stream::iter(self.backups().await?).map(|id| async move { (id, self.manifest(id).await) });
        let mut manifests: Vec<_> = reads.buffered(CONCURRENT_REQUESTS).collect().await;
        manifests.retain(|(_, manifest)| !matches!(manifest, Err(StoreError::Missing(_))));
        Ok(manifests)
    }

    /// Finishes a backup whose objects are all written.
    pub async fn commit(&self, manifest: &Manifest) -> Result<(), StoreError> {
        let path = manifest.id.path();
        let is_new = self
            .backend
            .create(&path, self.seal(&path, &rows_of(manifest))?)
            .await?;
        if is_new || self.manifest(manifest.id).await? == *manifest {
            return Ok(());
        }
        Err(StoreError::Request {
            action: "write",
            location: self.backend.location(&path),
            detail: "another backup has this name".into(),
        })
    }

    /// Reads the index of a group.
    pub async fn index(&self, object: &ObjectRef) -> Result<GroupIndex, StoreError> {
        self.read_value(&object.path()).await
    }

    /// Returns the index of a group in the last backup, or an empty index if there is none or it is damaged.
    pub(crate) async fn previous_index(&self, previous: Option<ObjectRef>) -> Result<GroupIndex, StoreError> {
        let Some(previous) = previous else {
            return Ok(GroupIndex::default());
        };
        match self.index(&previous).await {
            Err(error) if error.is_damage() => Ok(GroupIndex::default()),
            index => index,
        }
    }

    /// Reads objects in their order, a few ahead of the caller.
    pub fn read_all(
        &self,
        objects: Vec<ObjectRef>,
    ) -> impl Stream<Item = Result<(ObjectRef, Rows), StoreError>> + use<> {
        let store = self.clone();
        let reads = stream::iter(objects).map(move |object| {
            let store = store.clone();
            let read = async move { Ok((object, store.read(&object.path()).await?)) };
            AbortOnDropHandle::new(tokio::spawn(read))
        });
        reads.buffered(READ_AHEAD).map(|joined| joined?)
    }

    pub(crate) async fn read(&self, path: &str) -> Result<Rows, StoreError> {
        self.decode(path, self.backend.get(path).await?).await
    }

    /// Reads an object, and returns whether it exists and is undamaged.
    pub(crate) async fn is_intact(&self, path: &str) -> Result<bool, StoreError> {
        match self.read(path).await {
            Err(error) if error.is_damage() => Ok(false),
            read => read.map(|_| true),
        }
    }

    pub(crate) async fn decode(&self, path: &str, object: Bytes) -> Result<Rows, StoreError> {
        let keys = self.keys.clone();
        let location = self.backend.location(path);
        let path = path.to_owned();
        let rows = spawn_blocking(move || Rows::open(&keys, &path, &object)).await?;
        rows.map_err(|why| StoreError::Damaged { location, why })
    }

    pub(crate) async fn read_value<T: DeserializeOwned>(&self, path: &str) -> Result<T, StoreError> {
        let rows = self.read(path).await?;
        let row = rows.iter().next().filter(|(version, _)| *version == VALUE_V1);
        // The object is authentic, so a value that can't be decoded was written by another version of Quorate.
        row.and_then(|(_, value)| postcard::from_bytes(value).ok())
            .ok_or_else(|| StoreError::Newer(self.backend.location(path)))
    }

    pub(crate) fn seal(&self, path: &str, rows: &Rows) -> Result<Bytes, StoreError> {
        rows.seal(&self.keys, path, rand::random()).map(Bytes::from)
    }
}
