//! The directory of an item: its objects, and where their frames are. Its fields are stored by position.

use std::ops::Range;
use std::sync::Arc;

use quorate_archive::Directory;
use serde::{Deserialize, Serialize};

use crate::keys::Salt;
use crate::manifest::ObjectRef;
use crate::object::{FIRST_FRAME_AT, Layout};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredDirectory {
    /// The objects of the item, in the order of their rows.
    pub(crate) objects: Vec<(ObjectRef, Layout)>,
}

/// Where a frame is.
#[derive(Debug, Clone)]
pub(super) struct FrameLocation {
    /// The index of the frame's object in the item.
    pub(super) object: usize,
    /// The number of the frame within its object.
    pub(super) number: u64,
    /// The byte range of the frame in the stored object, where it is sealed (compressed, and possibly encrypted).
    pub(super) sealed: Range<usize>,
    /// The byte range of the frame's content among the object's rows.
    pub(super) rows: Range<usize>,
}

/// A directory as readers use it.
pub(super) struct OpenDirectory {
    pub(super) starts: Arc<Directory>,
    pub(super) objects: Vec<(ObjectRef, Salt)>,
    pub(super) frames: Vec<FrameLocation>,
}

impl OpenDirectory {
    pub(super) fn of(stored: &StoredDirectory) -> OpenDirectory {
        let mut starts = Directory::default();
        let mut frames = Vec::new();
        for (object, (_, layout)) in stored.objects.iter().enumerate() {
            let mut sealed = 0..FIRST_FRAME_AT;
            let mut rows = 0..0;
            for (number, (frame, value_bytes)) in (0..).zip(&layout.frames) {
                sealed = sealed.end..sealed.end + frame.sealed_bytes;
                rows = rows.end..rows.end + frame.rows_bytes;
                frames.push(FrameLocation {
                    object,
                    number,
                    sealed: sealed.clone(),
                    rows: rows.clone(),
                });
                starts.push(&frame.first_key, *value_bytes);
            }
        }
        OpenDirectory {
            starts: Arc::new(starts),
            objects: stored
                .objects
                .iter()
                .map(|(object, layout)| (*object, layout.salt))
                .collect(),
            frames,
        }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.starts.memory_bytes()
            + self.objects.capacity() * size_of::<(ObjectRef, Salt)>()
            + self.frames.capacity() * size_of::<FrameLocation>()
    }
}
