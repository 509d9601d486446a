//! Writes the objects of one group, skipping those that the store already has.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;

use quorate_archive::ItemRef;
use quorate_fault::mutant;
use tokio::task::spawn_blocking;
use tokio_util::task::AbortOnDropHandle;

use crate::error::StoreError;
use crate::keys::Name;
use crate::manifest::{GroupIndex, ObjectRef, SectionEntry, folder_of, path_of};
use crate::object::Rows;
use crate::recheck::Recheck;
use crate::store::{BackupStore, rows_of};

/// The maximum number of objects that are sealed and sent at a time. This bounds the writer's memory.
pub(crate) const IN_FLIGHT: usize = 3;

/// What a [`GroupWriter`] has done.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Written {
    /// The object with the group's index.
    pub index: ObjectRef,
    /// The size of all objects of the group.
    pub bytes: u64,
    /// The size of the objects that were uploaded.
    pub uploaded_bytes: u64,
    /// How many objects of earlier backups were missing or damaged, and have been written again.
    pub repaired: u64,
}

/// What the tasks of a writer share.
struct Target {
    store: BackupStore,
    group: u32,
    /// The sizes of the group's objects in the store, by path.
    listed: BTreeMap<String, u64>,
    /// The sizes of objects as the previous backup has recorded them, by name.
    recorded: HashMap<Name, u64>,
    recheck: Recheck,
}

/// Why an object is in the store.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    Reused,
    Uploaded,
    Repaired,
}

type Upload = AbortOnDropHandle<Result<(ObjectRef, Source), StoreError>>;

/// Writes the state of one group. Dropping the writer stops the uploads; a later writer reuses the objects that have
/// arrived.
pub struct GroupWriter {
    target: Arc<Target>,
    previous: HashMap<(Vec<u8>, u64), Vec<ObjectRef>>,
    sections: Vec<SectionEntry>,
    /// The running uploads, each with the index of its section.
    uploads: VecDeque<(usize, Upload)>,
    uploaded_bytes: u64,
    repaired: u64,
}

impl GroupWriter {
    /// Creates a writer. `previous` is the group's index in the last backup.
    pub async fn begin(
        store: &BackupStore,
        group: u32,
        previous: Option<ObjectRef>,
        recheck: Recheck,
    ) -> Result<GroupWriter, StoreError> {
        // If the previous index is damaged, all rows are read, and their objects are found by their names.
        let index = store.previous_index(previous).await?;
        let mut recorded: HashMap<Name, u64> = index
            .objects()
            .map(|object| (object.name, object.bytes))
            .collect();
        // Record the previous index with the size 0, which no object has. If the new index is identical, the size
        // mismatch makes the writer read it back instead of trusting it.
        recorded.extend(previous.map(|previous| (previous.name, 0)));
        let target = Target {
            listed: store.backend.list(&folder_of(group)).await?,
            store: store.clone(),
            group,
            recorded,
            recheck,
        };
        let sections = index.sections.into_iter();
        let reusable =
            sections.filter_map(|section| Some(((section.prefix, section.source?), section.objects)));
        Ok(GroupWriter {
            target: Arc::new(target),
            previous: reusable.collect(),
            sections: Vec::new(),
            uploads: VecDeque::new(),
            uploaded_bytes: 0,
            repaired: 0,
        })
    }

    /// Begins a section. Returns whether its rows have to be [added](Self::add). That isn't necessary if the previous
    /// backup has the rows from the same `source`, and the store still has their objects.
    pub async fn begin_section(&mut self, prefix: Vec<u8>, source: Option<u64>) -> Result<bool, StoreError> {
        let mut objects = source.and_then(|source| self.previous.remove(&(prefix.clone(), source)));
        for object in objects.clone().into_iter().flatten() {
            if self.target.intact_bytes(object.name).await? != Some(object.bytes) {
                objects = None;
                break;
            }
        }
        let needs_rows = objects.is_none();
        self.sections.push(SectionEntry {
            prefix,
            source,
            objects: objects.unwrap_or_default(),
        });
        Ok(needs_rows)
    }

    /// Adds a section for each of the group's archived items. Call it after the last ordinary section.
    /// [`BackupStore::name_items`] later adds the items' objects.
    pub fn note_items(&mut self, items: &[ItemRef]) {
        self.sections.extend(items.iter().map(SectionEntry::of_item));
    }

    /// Adds the next rows of the current section, as one object.
    pub async fn add(&mut self, rows: Rows) -> Result<(), StoreError> {
        if rows.bytes() == 0 {
            return Ok(());
        }
        self.await_uploads(IN_FLIGHT - 1).await?;
        let upload = AbortOnDropHandle::new(tokio::spawn(self.target.clone().write(rows)));
        self.uploads
            .push_back((self.sections.len().saturating_sub(1), upload));
        Ok(())
    }

    /// The bytes that were uploaded so far.
    pub fn uploaded_bytes(&self) -> u64 {
        self.uploaded_bytes
    }

    async fn await_uploads(&mut self, leaving: usize) -> Result<(), StoreError> {
        while self.uploads.len() > leaving
            && let Some((section, upload)) = self.uploads.pop_front()
        {
            let object = self.count(upload.await??);
            if let Some(section) = self.sections.get_mut(section) {
                section.objects.push(object);
            }
        }
        Ok(())
    }

    fn count(&mut self, (object, source): (ObjectRef, Source)) -> ObjectRef {
        self.uploaded_bytes += if source == Source::Reused { 0 } else { object.bytes };
        self.repaired += u64::from(source == Source::Repaired);
        object
    }

    /// Waits for all objects, and writes the index.
    pub async fn finish(mut self, head: Vec<u8>) -> Result<Written, StoreError> {
        self.await_uploads(0).await?;
        let sections = std::mem::take(&mut self.sections);
        let index = GroupIndex { head, sections };
        let written = self.target.clone().write(rows_of(&index)).await?;
        let object = self.count(written);
        Ok(Written {
            index: object,
            bytes: index.objects().chain([&object]).map(|object| object.bytes).sum(),
            uploaded_bytes: self.uploaded_bytes,
            repaired: self.repaired,
        })
    }
}

impl Target {
    /// Returns the size of an object, or `None` if it is missing or damaged. The object is read only if it is due for a
    /// recheck, or if its size differs from the recorded one.
    async fn intact_bytes(&self, name: Name) -> Result<Option<u64>, StoreError> {
        let path = path_of(self.group, name);
        let Some(&bytes) = self.listed.get(&path) else {
            return Ok(None);
        };
        if !self.recheck.has(name) && self.recorded.get(&name).is_none_or(|recorded| *recorded == bytes) {
            return Ok(Some(bytes));
        }
        Ok(self.store.is_intact(&path).await?.then_some(bytes))
    }

    async fn write(self: Arc<Self>, rows: Rows) -> Result<(ObjectRef, Source), StoreError> {
        let keys = self.store.keys.clone();
        let (name, rows) = spawn_blocking(move || (rows.name(&keys), rows)).await?;
        let mut object = ObjectRef {
            group: self.group,
            name,
            bytes: 0,
            rows: rows.iter().count() as u64,
        };
        if let Some(bytes) = self.intact_bytes(name).await? {
            return Ok((ObjectRef { bytes, ..object }, Source::Reused));
        }
        let store = self.store.clone();
        let path = object.path();
        let sealed = spawn_blocking(move || store.seal(&object.path(), &rows)).await??;
        object.bytes = sealed.len() as u64;
        let backend = &self.store.backend;
        if self.listed.contains_key(&path) {
            backend.put(&path, sealed).await?;
            return Ok((object, Source::Repaired));
        }
        let is_created = match backend.create(&path, sealed.clone()).await {
            Err(_) if mutant!("manifest_before_objects") => true,
            created => created?,
        };
        // The object is written even though it seems to exist. S3 reports the same conflict while another write of the
        // object is under way, and that write may fail.
        if !is_created {
            match backend.put(&path, sealed).await {
                // This error proves that the object exists, because only an existing object can be immutable.
                Err(StoreError::Immutable { .. }) => {}
                written => written?,
            }
        }
        if self.recorded.contains_key(&name) {
            Ok((object, Source::Repaired))
        } else {
            Ok((object, Source::Uploaded))
        }
    }
}
