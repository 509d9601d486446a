//! The commands of the log that concern the archive, from format level 7 on.

use std::ops::Range;

use quorate_archive::ItemRef;
use quorate_series::varint::{Reader, put_u64};

use crate::archived::{outline, put_outline};
use crate::block::Summary;
use crate::files::FileId;
use crate::page::{list, option, put_option, put_range, range};

const ADD: u8 = 0;
const REPLACE: u8 = 1;
const CLEAN: u8 = 2;

/// The kind of change that a draft makes to the archive's items.
pub(crate) enum Work {
    /// The draft adds an item with the visible records of these entries. The records were local until now.
    Add(Range<u64>),
    /// The draft has the visible records of these consecutive items, and replaces them.
    Replace(Vec<ItemRef>),
    /// The backup has found no deleted record in these items.
    Clean(Vec<ItemRef>),
}

/// The description of a draft.
pub(crate) struct Description {
    pub(crate) work: Work,
    /// The draft's block, or `None` if the draft has no records.
    pub(crate) block: Option<(FileId, Summary)>,
}

pub(crate) fn put_references(out: &mut Vec<u8>, items: &[ItemRef]) {
    put_u64(out, items.len() as u64);
    items.iter().for_each(|item| item.encode(out));
}

impl Description {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        match &self.work {
            Work::Add(entries) => {
                out.push(ADD);
                put_range(&mut out, entries);
            }
            Work::Replace(items) => {
                out.push(REPLACE);
                put_references(&mut out, items);
            }
            Work::Clean(items) => {
                out.push(CLEAN);
                put_references(&mut out, items);
            }
        }
        put_option(&mut out, self.block.as_ref(), |out, (file, summary)| {
            put_outline(out, *file, summary)
        });
        out
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Option<Description> {
        let work = match reader.u8()? {
            ADD => Work::Add(range(reader)?),
            REPLACE => Work::Replace(list(reader, ItemRef::decode)?),
            CLEAN => Work::Clean(list(reader, ItemRef::decode)?),
            _ => return None,
        };
        let block = option(reader, outline)?;
        Some(Description { work, block })
    }
}

/// A draft, in the form in which an `ArchiveCommand::List` entry carries it.
pub(crate) struct Change {
    pub(crate) as_of: u64,
    pub(crate) description: Description,
    /// The item in the archive. It is present exactly if the description has a block.
    pub(crate) item: Option<ItemRef>,
}

impl Change {
    pub(crate) fn put(out: &mut Vec<u8>, as_of: u64, description: &[u8], item: Option<ItemRef>) {
        put_u64(out, as_of);
        out.extend_from_slice(description);
        put_option(out, item, |out, item| item.encode(out));
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Option<Change> {
        let change = Change {
            as_of: reader.varint()?,
            description: Description::read(reader)?,
            item: option(reader, ItemRef::decode)?,
        };
        (change.item.is_some() == change.description.block.is_some()).then_some(change)
    }
}

pub(crate) enum ArchiveCommand {
    /// A backup begins to prepare items.
    Open,
    /// A backup has finished these drafts. An empty list says that no more follow.
    List(Vec<Change>),
    /// Removes items that are lost.
    Discard(Vec<ItemRef>),
    /// Deletes the local records up to and including the entry with this index, to enforce the disk limit.
    Evict(u64),
}
