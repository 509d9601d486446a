//! Stores the rows of a table in the database. The key of a replica's `Head` is `prefix replica[8 BE] 0`, and the key
//! of a row is `prefix replica[8 BE] 1 key`.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use quorate_raft_log::ReplicaId;
use rocksdb::{Direction, IteratorMode, WriteBatch, WriteOptions};
use serde::{Deserialize, Serialize};

use super::change::Rows;
use super::spec::TableSpec;
use crate::db::{Db, meta_family, replicas_under};
use crate::framed;
use crate::identity::REJOIN;

const HEAD_MAGIC: &[u8; 4] = b"QWHD";
const VERSION: u8 = 1;
/// The byte after the replica id in a key, which distinguishes the head from a row.
const HEAD: u8 = 0;
const ROW: u8 = 1;
/// The maximum overhead of a row in a write batch, in addition to its key and value.
const ROW_BYTES: usize = 32;

/// The position in the log that the stored rows belong to.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Head {
    pub(super) term: u64,
    pub(super) index: u64,
    pub(super) membership: Vec<u8>,
    pub(super) number: u64,
}

/// The stored rows of one replica.
pub(super) struct Disk {
    db: Arc<Db>,
    name: &'static str,
    /// The prefix of all keys of the replica.
    prefix: Vec<u8>,
}

impl Disk {
    pub(super) fn new(db: Arc<Db>, spec: &TableSpec, replica: ReplicaId) -> Disk {
        Disk {
            db,
            name: spec.name,
            prefix: [spec.prefix, &replica.to_be_bytes()].concat(),
        }
    }

    /// Returns the replicas that have stored rows of the table `spec`.
    pub(super) fn replicas(db: &Db, spec: &TableSpec) -> io::Result<Vec<ReplicaId>> {
        replicas_under(db, spec.prefix)
    }

    fn key(&self, kind: u8, key: &[u8]) -> Vec<u8> {
        [&self.prefix[..], &[kind], key].concat()
    }

    fn damaged(&self, what: impl std::fmt::Display) -> io::Error {
        let what = format!("the stored rows of {} are damaged ({what}). {REJOIN}", self.name);
        io::Error::new(io::ErrorKind::InvalidData, what)
    }

    /// Calls `visit` with each key and value of the replica. The key is passed without the replica's prefix.
    fn scan(&self, mut visit: impl FnMut(&[u8], &[u8]) -> io::Result<()>) -> io::Result<()> {
        let from = IteratorMode::From(&self.prefix, Direction::Forward);
        for entry in self.db.iterator_cf(&meta_family(&self.db)?, from) {
            let (key, value) = entry.map_err(io::Error::other)?;
            let Some(key) = key.strip_prefix(&self.prefix[..]) else {
                break;
            };
            visit(key, &value)?;
        }
        Ok(())
    }

    /// Loads the replica's head and rows. Returns `None` if it has never stored any.
    pub(super) fn load(&self) -> io::Result<Option<(Head, Rows)>> {
        let mut head = None;
        let mut rows = Rows::new();
        self.scan(|key, value| {
            match key {
                [HEAD] => {
                    let decoded = framed::decode(HEAD_MAGIC, VERSION, value);
                    head = Some(decoded.map_err(|what| self.damaged(what))?);
                }
                [ROW, key @ ..] => {
                    let value = unseal(value).map_err(|what| self.damaged(what))?;
                    rows.insert(Bytes::copy_from_slice(key), value);
                }
                _ => return Err(self.damaged("a key is neither the head nor a row")),
            }
            Ok(())
        })?;
        Ok(head.map(|head| (head, rows)))
    }

    /// Writes the head, and the rows that differ from the stored rows in `before`, all in one batch.
    pub(super) fn store(&self, head: &Head, rows: &Rows, before: &Rows) -> io::Result<()> {
        let family = meta_family(&self.db)?;
        // A value that has not changed is the same allocation, so its bytes needn't be read.
        let is_same = |old: &[u8], new: &[u8]| std::ptr::eq(old, new) || old == new;
        let changed = rows
            .iter()
            .filter(|(key, value)| !before.get(*key).is_some_and(|old| is_same(old, value)));
        let changed: Vec<(&Bytes, &Bytes)> = changed.collect();
        // The batch is allocated at its full size, because growing it would briefly take twice the memory.
        let bytes = changed
            .iter()
            .map(|(key, value)| ROW_BYTES + key.len() + value.len());
        let mut batch = WriteBatch::with_capacity_bytes(bytes.sum::<usize>() + (1 << 20));
        for (key, value) in changed {
            batch.put_cf(&family, self.key(ROW, key), seal(value));
        }
        for key in before.keys().filter(|key| !rows.contains_key(*key)) {
            batch.delete_cf(&family, self.key(ROW, key));
        }
        let head = framed::encode(HEAD_MAGIC, VERSION, head).map_err(io::Error::other)?;
        batch.put_cf(&family, self.key(HEAD, &[]), head);
        self.write_synced(batch)
    }

    /// Deletes the head and all rows in one batch.
    pub(super) fn erase(&self) -> io::Result<()> {
        let family = meta_family(&self.db)?;
        let mut batch = WriteBatch::default();
        self.scan(|key, _| {
            batch.delete_cf(&family, [&self.prefix[..], key].concat());
            Ok(())
        })?;
        self.write_synced(batch)
    }

    /// Writes a batch and syncs it. Every write is synced, because the next start couldn't otherwise distinguish a
    /// power cut from damage.
    fn write_synced(&self, batch: WriteBatch) -> io::Result<()> {
        let mut sync = WriteOptions::default();
        sync.set_sync(true);
        self.db.write_opt(batch, &sync).map_err(io::Error::other)
    }
}

/// Encodes a value as `crc32c[4 LE] value`.
fn seal(value: &[u8]) -> Vec<u8> {
    [&crc32c::crc32c(value).to_le_bytes(), value].concat()
}

fn unseal(sealed: &[u8]) -> Result<Bytes, &'static str> {
    let (crc, value) = sealed.split_first_chunk::<4>().ok_or("a row is too short")?;
    if u32::from_le_bytes(*crc) != crc32c::crc32c(value) {
        return Err("a row has a wrong checksum");
    }
    Ok(Bytes::copy_from_slice(value))
}
