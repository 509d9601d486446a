//! What a backup consists of: a manifest names an index for each Raft group, and an index names the objects of its rows.
//!
//! All of these are stored by the position of their fields.

use std::fmt;
use std::str::FromStr;

use jiff::Timestamp;
use quorate_archive::ItemRef;
use serde::{Deserialize, Serialize};

use crate::keys::Name;

pub(crate) const MANIFESTS: &str = "backups";
pub(crate) const OBJECTS: &str = "objects";

/// The name of a backup: the time at which it began, in Unix milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct BackupId(pub i64);

impl BackupId {
    pub(crate) fn path(self) -> String {
        format!("{MANIFESTS}/{self}")
    }
}

impl fmt::Display for BackupId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = Timestamp::from_millisecond(self.0).unwrap_or_default();
        time.strftime("%Y%m%dT%H%M%S%.3fZ").fmt(out)
    }
}

impl FromStr for BackupId {
    type Err = ();

    fn from_str(text: &str) -> Result<BackupId, ()> {
        let id = BackupId(text.parse::<Timestamp>().map_err(drop)?.as_millisecond());
        (id.to_string() == text).then_some(id).ok_or(())
    }
}

/// Which backup of a store is meant.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Choice {
    /// The backup that began last.
    #[default]
    Newest,
    /// The backup with this name.
    Named(BackupId),
    /// The last backup that had finished by this time, in Unix milliseconds. It contains nothing that happened later.
    Before(i64),
}

impl Choice {
    /// Returns the command-line argument that selects this choice.
    pub fn as_argument(self) -> String {
        match self {
            Choice::Newest => String::new(),
            Choice::Named(id) => id.to_string(),
            Choice::Before(ms) => Timestamp::from_millisecond(ms).unwrap_or_default().to_string(),
        }
    }
}

impl FromStr for Choice {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Choice, &'static str> {
        match (text, text.parse(), text.parse::<Timestamp>()) {
            ("", ..) => Ok(Choice::Newest),
            (_, Ok(id), _) => Ok(Choice::Named(id)),
            (_, _, Ok(time)) => Ok(Choice::Before(time.as_millisecond())),
            _ => Err(
                "expected the name of a backup like 20261121T120000.000Z, or a time like 2026-11-21T12:30:00Z",
            ),
        }
    }
}

impl fmt::Display for Choice {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Choice::Newest => out.write_str("finished backup"),
            Choice::Named(id) => write!(out, "backup {id}"),
            Choice::Before(ms) => {
                let time = Timestamp::from_millisecond(*ms).unwrap_or_default();
                write!(out, "backup that was finished by {time}")
            }
        }
    }
}

/// Why a backup was made.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reason {
    /// The backup was due by the schedule.
    Schedule,
    /// An operator asked for it.
    Request,
    /// The backup was made before a change that deletes samples. The string describes the change.
    Before(String),
}

impl fmt::Display for Reason {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reason::Schedule => out.write_str("schedule"),
            Reason::Request => out.write_str("request"),
            Reason::Before(change) => write!(out, "before: {change}"),
        }
    }
}

/// An object of rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ObjectRef {
    /// The group that has written the object.
    pub group: u32,
    pub(crate) name: Name,
    /// The size of the object in the store.
    pub bytes: u64,
    /// The number of rows in the object.
    pub rows: u64,
}

pub(crate) fn folder_of(group: u32) -> String {
    format!("{OBJECTS}/{group}")
}

pub(crate) fn path_of(group: u32, name: Name) -> String {
    format!("{}/{:032x}", folder_of(group), u128::from_be_bytes(name))
}

/// Returns the group and the name of the object at `path`, or `None` if that is not a valid path for an object.
pub(crate) fn object_at(path: &str) -> Option<(u32, Name)> {
    let mut parts = path.split('/').skip(1);
    let group = parts.next()?.parse().ok()?;
    let name = u128::from_str_radix(parts.next()?, 16).ok()?.to_be_bytes();
    (path_of(group, name) == path).then_some((group, name))
}

impl ObjectRef {
    /// Returns the object's path in the store.
    pub fn path(&self) -> String {
        path_of(self.group, self.name)
    }
}

/// Rows that belong together, such as those of one block.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SectionEntry {
    /// Identifies the section. Its meaning depends on the kind of the group.
    pub prefix: Vec<u8>,
    /// The meaning depends on the section.
    /// - For rows that never change, this identifies their content: a section of a later backup with the same prefix
    ///   and source has the same objects.
    /// - For an archived item, this is set if the item is only prepared. It is an index of the group's log at which the
    ///   group doesn't list the item yet, so the other sections still have the item's data.
    pub source: Option<u64>,
    /// The objects, in the order of their rows.
    pub objects: Vec<ObjectRef>,
}

/// The first byte of `SectionEntry::prefix` for an archived item. The prefixes of a shard's other sections begin with 1
/// or 2.
const ARCHIVED: u8 = 0xac;

impl SectionEntry {
    /// Returns the section of an item. Its only object is the item's directory. The item's other objects are added
    /// before the backup is finished.
    pub(crate) fn of_item(item: &ItemRef) -> SectionEntry {
        let mut prefix = vec![ARCHIVED];
        item.encode(&mut prefix);
        SectionEntry {
            prefix,
            source: None,
            objects: vec![directory_object(item)],
        }
    }

    /// Returns the archived item that this section stands for, if any. A restore doesn't read the objects of such a
    /// section.
    pub fn item(&self) -> Option<ItemRef> {
        ItemRef::decode_all(self.prefix.strip_prefix(&[ARCHIVED])?)?.pop()
    }
}

/// The object with an item's directory.
pub(crate) fn directory_object(item: &ItemRef) -> ObjectRef {
    ObjectRef {
        group: item.group,
        name: item.name,
        bytes: item.directory_bytes,
        rows: 1,
    }
}

/// The state of one group in a backup.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupIndex {
    /// The data that the group needs before it can install its rows, such as the meta row of a shard.
    pub head: Vec<u8>,
    /// The group's rows, in sections.
    pub sections: Vec<SectionEntry>,
}

impl GroupIndex {
    /// Returns the index without the sections of archived items.
    #[must_use]
    pub fn without_items(mut self) -> GroupIndex {
        self.sections.retain(|section| section.item().is_none());
        self
    }

    /// The objects of all sections.
    pub fn objects(&self) -> impl Iterator<Item = &ObjectRef> {
        self.sections.iter().flat_map(|section| &section.objects)
    }
}

/// The samples of a shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Samples {
    /// The number of samples, including deleted ones that aren't compacted yet.
    pub count: u64,
    /// The time of the oldest sample, in Unix milliseconds.
    pub oldest_ms: Option<i64>,
}

/// The entry of one group in a manifest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupEntry {
    /// The id of the group.
    pub group: u32,
    /// The node whose replica was read.
    pub node: u64,
    /// The index of the last log entry that the state contains.
    pub log_index: u64,
    /// The object that holds the group's [`GroupIndex`].
    pub index: ObjectRef,
    /// The size of all of the group's objects.
    pub bytes: u64,
    /// The size of the objects that were new to the store.
    pub uploaded_bytes: u64,
    /// The samples of a shard. `None` for any other group.
    pub samples: Option<Samples>,
}

/// A finished backup. It is written after all objects that it names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The name of the backup, which is also the time at which it began. The backup has everything that was
    /// acknowledged before then.
    pub id: BackupId,
    /// When the backup's last object was written, in Unix milliseconds.
    pub finished_ms: i64,
    /// The format level of the cluster.
    pub level: u32,
    /// The cluster's id and origin.
    pub cluster: String,
    /// Why the backup was made.
    pub reason: Reason,
    /// All groups, by id.
    pub groups: Vec<GroupEntry>,
}

impl Manifest {
    /// The entry of a group.
    pub fn group(&self, group: u32) -> Option<&GroupEntry> {
        self.groups.iter().find(|entry| entry.group == group)
    }

    /// Whether this backup belongs to the history of `earlier`, and so has all the data of `earlier` that the cluster
    /// hasn't deleted since.
    ///
    /// A restore, a recovery and a new cluster are each detected by their new origin. But old clusters have no origin,
    /// and disks that were rolled back to a snapshot keep their origin. These two cases are detected by a decrease in
    /// the log index of the first group, which otherwise grows with every backup.
    pub(crate) fn continues(&self, earlier: &Manifest) -> bool {
        let position = |manifest: &Manifest| manifest.groups.first().map(|entry| entry.log_index);
        self.cluster == earlier.cluster && position(self) >= position(earlier)
    }

    /// Returns the size of all of the backup's objects.
    pub fn bytes(&self) -> u64 {
        self.groups.iter().map(|entry| entry.bytes).sum()
    }

    /// The size of the objects that the store didn't have.
    pub fn uploaded_bytes(&self) -> u64 {
        self.groups.iter().map(|entry| entry.uploaded_bytes).sum()
    }
}
