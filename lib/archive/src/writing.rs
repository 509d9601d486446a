//! What a backup asks of a state machine to archive its old data.
//!
//! A backup does this for each group, in this order:
//!
//! 1. The leader commits the [opening entry](Archivable::opening_entry).
//! 2. One replica is flushed and [prepares](Archivable::prepare) items, which are uploaded and read back.
//! 3. The other replicas read the items too, and [digest](Archivable::digest) their own copies of that data. An item that differs is left out.
//! 4. The backup's manifest names the items.
//! 5. The leader commits the [entry that lists them](Archivable::listing_entry). Every replica then drops its copy.
//!
//! Any step may be the last, and a former coordinator's entry may arrive late. So apply takes an item only if no opening entry
//! has come since it was prepared, and if the data that it stands for has not changed in a way that it would hide.

use std::io;
use std::ops::ControlFlow;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::item::ItemRef;
use crate::rows::Row;

/// Takes the rows of a new item.
pub trait ItemWriter {
    /// Adds a row. It may block. A break means that nobody waits for the item any more.
    fn push(&mut self, row: Row<'_>) -> ControlFlow<()>;

    /// Whether nobody waits for the item any more. Long work asks this between rows.
    fn is_stopped(&self) -> bool;
}

/// A summary of local data that is to be archived. It doesn't depend on how a replica has flushed and compacted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Digest {
    /// A hash of the deletions, watermarks and writes that concern the data. Replicas with different ones are at different
    /// places of the log, and can't be compared.
    pub basis: u64,
    /// A hash of the data.
    pub sum: u64,
}

/// What a state machine says of an item that it has written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Draft {
    /// Where to go on: [`Archivable::prepare`] takes it as `after`.
    pub cursor: i64,
    /// The last entry of the log whose effect it has.
    pub as_of: u64,
    /// What messages call it, such as `2026-03-01`.
    pub name: String,
    /// What it stands for, in the terms of its state machine.
    pub description: Vec<u8>,
    /// `None` if it replaces no local data.
    pub digest: Option<Digest>,
}

/// A draft with its item, which is in the store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prepared {
    /// What it stands for.
    pub draft: Draft,
    /// `None` if it has no rows.
    pub item: Option<ItemRef>,
}

/// How much of a replica's data is where.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveUsage {
    /// The bytes of flushed data on the node's disk.
    pub local_bytes: u64,
    /// The bytes of its items in the store.
    pub archived_bytes: u64,
    /// The number of its items.
    pub items: u64,
    /// For how long the oldest local data has been due for the archive, in milliseconds.
    pub overdue_ms: u64,
    /// The deletions whose data may still be in items.
    pub pending_deletions: u64,
}

/// A replica whose old data can move to the archive. Data from before `before_ms` is due, and none if that is `None`. Items
/// that hold deleted or expired data are due for a rewrite in either case. Times are Unix milliseconds.
pub trait Archivable: Send + Sync {
    /// The entry with which a backup begins, at the leader's time. `None` if the group has no use for the archive.
    fn opening_entry(&self, now_ms: i64, before_ms: Option<i64>) -> Option<Bytes>;

    /// The last entry that is flushed. Only the flushed state is prepared and digested.
    fn durable_index(&self) -> u64;

    /// Writes the rows of the first item that is due after the [cursor](Draft::cursor) `after`. It blocks. `None` if there
    /// is none, or if the writer has stopped.
    fn prepare(
        &self,
        before_ms: Option<i64>,
        after: Option<i64>,
        writer: &mut dyn ItemWriter,
    ) -> io::Result<Option<Draft>>;

    /// The digest of this replica's copy of what another has prepared. It is flushed through [`Draft::as_of`]. It blocks, and
    /// may fail once `stop` says so.
    fn digest(&self, draft: &Draft, stop: &dyn Fn() -> bool) -> io::Result<Digest>;

    /// The entry that replaces local data, or earlier items, by these. It fails for a description that it can't read.
    fn listing_entry(&self, now_ms: i64, items: &[Prepared]) -> io::Result<Bytes>;

    /// The entry that gives up these items, because their objects are lost. Apply ignores those that it doesn't list.
    /// With `forgets_newest`, which needs format level 8, a shard also forgets the newest samples that were in these items.
    fn discarding_entry(&self, now_ms: i64, items: &[ItemRef], forgets_newest: bool) -> Bytes;

    /// The items that the applied state lists, each with what messages call it.
    fn items(&self) -> Vec<(ItemRef, String)>;

    /// How much is where. It reads nothing.
    fn usage(&self, before_ms: Option<i64>) -> ArchiveUsage;

    /// Reads of later times never wait for the store. `None` if it lists no item.
    fn archived_until_ms(&self) -> Option<i64>;
}
