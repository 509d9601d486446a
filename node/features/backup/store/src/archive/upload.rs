//! Writes an item. Every object is read back, even if an earlier backup uploaded it (ARC-5).

use std::collections::VecDeque;

use quorate_archive::ItemRef;
use quorate_fault::crash_point;
use tokio::task::spawn_blocking;
use tokio_util::task::AbortOnDropHandle;

use super::directory::StoredDirectory;
use crate::error::StoreError;
use crate::manifest::ObjectRef;
use crate::object::{Layout, Rows};
use crate::store::{BackupStore, rows_of};
use crate::writer::IN_FLIGHT;

/// An object that has been read back from the store.
pub(super) struct Checked {
    pub(super) object: ObjectRef,
    layout: Layout,
    pub(super) uploaded_bytes: u64,
}

/// An item that is being written. Dropping it stops the uploads, and the collector later deletes the objects that were
/// already uploaded.
pub struct ItemUpload {
    store: BackupStore,
    group: u32,
    uploads: VecDeque<AbortOnDropHandle<Result<Checked, StoreError>>>,
    directory: StoredDirectory,
    uploaded_bytes: u64,
}

impl ItemUpload {
    /// Begins an item of a group.
    pub fn new(store: &BackupStore, group: u32) -> ItemUpload {
        ItemUpload {
            store: store.clone(),
            group,
            uploads: VecDeque::new(),
            directory: StoredDirectory::default(),
            uploaded_bytes: 0,
        }
    }

    /// Adds the next rows, as one object.
    pub async fn add(&mut self, rows: Rows) -> Result<(), StoreError> {
        if rows.bytes() > 0 {
            self.await_uploads(IN_FLIGHT - 1).await?;
            let upload = self.store.clone().write_checked(self.group, rows);
            self.uploads
                .push_back(AbortOnDropHandle::new(tokio::spawn(upload)));
        }
        Ok(())
    }

    async fn await_uploads(&mut self, leaving: usize) -> Result<(), StoreError> {
        while self.uploads.len() > leaving
            && let Some(upload) = self.uploads.pop_front()
        {
            let checked = upload.await??;
            self.uploaded_bytes += checked.uploaded_bytes;
            self.directory.objects.push((checked.object, checked.layout));
            crash_point!("archive_half_uploaded");
        }
        Ok(())
    }

    /// Writes the directory. Returns the item (`None` if it has no rows) and the number of bytes that were new to the
    /// store.
    pub async fn finish(mut self) -> Result<(Option<ItemRef>, u64), StoreError> {
        self.await_uploads(0).await?;
        if self.directory.objects.is_empty() {
            return Ok((None, 0));
        }
        crash_point!("archive_before_directory");
        let directory = self
            .store
            .clone()
            .write_checked(self.group, rows_of(&self.directory))
            .await?;
        // Test that the store supports range requests. Queries depend on them, so a server or a proxy that ignores
        // ranges must not hold the only copy of any data.
        self.store
            .backend
            .get_range(&directory.object.path(), 1..2)
            .await?;
        let objects = self.directory.objects.iter().map(|(object, _)| object);
        let item = ItemRef {
            group: self.group,
            name: directory.object.name,
            directory_bytes: directory.object.bytes,
            bytes: objects
                .chain([&directory.object])
                .map(|object| object.bytes)
                .sum(),
        };
        Ok((Some(item), self.uploaded_bytes + directory.uploaded_bytes))
    }
}

impl BackupStore {
    /// Writes an object, unless an intact copy can already be read from the store.
    pub(super) async fn write_checked(self, group: u32, rows: Rows) -> Result<Checked, StoreError> {
        let keys = self.keys.clone();
        let (name, rows) = spawn_blocking(move || (rows.name(&keys), rows)).await?;
        let object = ObjectRef {
            group,
            name,
            bytes: 0,
            rows: rows.iter().count() as u64,
        };
        let is_missing = match self.read_back(object).await {
            Err(error) if error.is_damage() => matches!(error, StoreError::Missing(_)),
            read => return read,
        };
        let store = self.clone();
        let sealed = spawn_blocking(move || store.seal(&object.path(), &rows)).await??;
        if is_missing {
            self.backend.create(&object.path(), sealed).await?;
        } else {
            self.backend.put(&object.path(), sealed).await?;
        }
        let checked = self.read_back(object).await?;
        Ok(Checked {
            uploaded_bytes: checked.object.bytes,
            ..checked
        })
    }

    async fn read_back(&self, object: ObjectRef) -> Result<Checked, StoreError> {
        let path = object.path();
        let keys = self.keys.clone();
        let sealed = self.backend.get(&path).await?;
        let location = self.backend.location(&path);
        let object = ObjectRef {
            bytes: sealed.len() as u64,
            ..object
        };
        let read = spawn_blocking(move || match Rows::open_with_layout(&keys, &path, &sealed)? {
            (rows, layout) if rows.name(&keys) == object.name => Ok(layout),
            _ => Err("its rows are not those of its name"),
        });
        let layout = read.await?.map_err(|why| StoreError::Damaged { location, why })?;
        Ok(Checked {
            object,
            layout,
            uploaded_bytes: 0,
        })
    }
}
