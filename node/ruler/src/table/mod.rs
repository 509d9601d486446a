//! The state machine of the rules group: rows by key, changed by whoever knows them all.
//!
//! What rows mean is decided by the leader alone, before a change is proposed. A replica only checks that the change
//! was made from the newest state, so replicas of different versions can't come to different states. A leader that was
//! deposed without knowing can't get anything in: the new one has changed the state, or will read it as it is.

mod change;
mod snapshot;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
pub(crate) use change::{Blob, Change, Row, STAGED, stage};
use parking_lot::Mutex;
use quorate_cluster::meta::META_CF;
use quorate_cluster::{Db, REJOIN, framed};
use quorate_fault::mutant;
use quorate_raft_log::{Durable, LogPosition, Payload, ReplicaId, SnapshotOut, SnapshotWriter, StateMachine};
use rocksdb::{Direction, IteratorMode, WriteBatch, WriteOptions};
use serde::{Deserialize, Serialize};
use snapshot::{Install, Pieces};

/// Keys begin with it. The rows lie beside that of the meta group, in a column family that every release knows.
const PREFIX: &[u8] = b"watch/";
const HEAD_MAGIC: &[u8; 4] = b"QWHD";
const VERSION: u8 = 1;
/// Behind the replica's id in a key: the head, or a row.
const HEAD: u8 = 0;
const ROW: u8 = 1;
/// At most what a row takes in a write batch besides its key and value.
const ROW_BYTES: usize = 32;

/// Values by key.
pub(crate) type Rows = BTreeMap<Bytes, Bytes>;

/// The state at one point of the log.
#[derive(Debug, Clone, Default)]
pub(crate) struct State {
    /// How many changes made it.
    pub(crate) number: u64,
    pub(crate) rows: Rows,
}

/// What stands beside the rows on the disk.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Head {
    term: u64,
    index: u64,
    membership: Vec<u8>,
    number: u64,
}

struct Stored {
    head: Head,
    rows: Arc<Rows>,
}

#[derive(Default)]
struct Inner {
    position: Option<LogPosition>,
    membership: Bytes,
    state: State,
    durable: Option<Stored>,
}

/// One replica's rows. Clones share them.
#[derive(Clone)]
pub struct Table(Arc<Core>);

struct Core {
    db: Arc<Db>,
    replica: ReplicaId,
    inner: Mutex<Inner>,
    /// Held while rows are written, so that an older state never replaces a newer one.
    storing: Mutex<()>,
}

fn damaged(what: impl std::fmt::Display) -> io::Error {
    let what = format!("the stored rules and alerts are damaged ({what}). {REJOIN}");
    io::Error::new(io::ErrorKind::InvalidData, what)
}

impl Table {
    /// Reads what `replica` stored, and deletes what former replicas of this node left.
    pub fn open(db: Arc<Db>, replica: ReplicaId) -> io::Result<Table> {
        let core = Core {
            db,
            replica,
            inner: Mutex::default(),
            storing: Mutex::default(),
        };
        let (head, rows) = core.load()?;
        if let Some(head) = head {
            let mut inner = core.inner.lock();
            inner.position = Some(LogPosition::new(head.term, head.index));
            inner.membership = head.membership.clone().into();
            inner.state = State {
                number: head.number,
                rows: rows.clone(),
            };
            inner.durable = Some(Stored {
                head,
                rows: Arc::new(rows),
            });
        }
        Ok(Table(Arc::new(core)))
    }

    /// Says why the payload of an entry can't be read, if so.
    pub fn check_entry(payload: &[u8]) -> Result<(), String> {
        Change::decode(payload).map(drop)
    }

    /// The state as applied.
    pub(crate) fn state(&self) -> State {
        self.0.inner.lock().state.clone()
    }

    /// The rows whose keys begin with one of `prefixes`, as applied.
    pub(crate) fn rows_with(&self, prefixes: &[Vec<u8>]) -> Vec<(Bytes, Bytes)> {
        let inner = self.0.inner.lock();
        let rows = prefixes.iter().flat_map(|prefix| {
            let from = inner.state.rows.range(Bytes::copy_from_slice(prefix)..);
            from.take_while(|(key, _)| key.starts_with(prefix))
        });
        rows.map(|(key, value)| (key.clone(), value.clone())).collect()
    }

    /// Writes the state durably. Returns the index up to which the log may be purged.
    pub fn flush(&self) -> io::Result<Option<u64>> {
        let _turn = self.0.storing.lock();
        let (head, rows, before) = {
            let inner = self.0.inner.lock();
            let Some(position) = inner.position else {
                return Ok(None);
            };
            let head = Head {
                term: position.term,
                index: position.index,
                membership: inner.membership.to_vec(),
                number: inner.state.number,
            };
            let before = inner.durable.as_ref().map(|stored| stored.rows.clone());
            (
                head,
                Arc::new(inner.state.rows.clone()),
                before.unwrap_or_default(),
            )
        };
        self.0.store(&head, &rows, &before)?;
        let index = head.index;
        self.0.inner.lock().durable = Some(Stored { head, rows });
        Ok(Some(index))
    }
}

impl Core {
    fn family(&self) -> io::Result<Arc<rocksdb::BoundColumnFamily<'_>>> {
        self.db
            .cf_handle(META_CF)
            .ok_or_else(|| io::Error::other(format!("column family {META_CF} is missing")))
    }

    fn key(&self, kind: u8, key: &[u8]) -> Vec<u8> {
        [PREFIX, &self.replica.to_be_bytes(), &[kind], key].concat()
    }

    fn load(&self) -> io::Result<(Option<Head>, Rows)> {
        let family = self.family()?;
        let (mut head, mut rows, mut old) = (None, Rows::new(), WriteBatch::default());
        for entry in self
            .db
            .iterator_cf(&family, IteratorMode::From(PREFIX, Direction::Forward))
        {
            let (key, value) = entry.map_err(io::Error::other)?;
            let Some(of_replica) = key.strip_prefix(PREFIX) else {
                break;
            };
            match of_replica.strip_prefix(&self.replica.to_be_bytes()) {
                Some([HEAD]) => {
                    head = Some(framed::decode(HEAD_MAGIC, VERSION, &value).map_err(damaged)?);
                }
                Some([ROW, key @ ..]) => {
                    rows.insert(Bytes::copy_from_slice(key), unseal(&value).map_err(damaged)?);
                }
                _ => old.delete_cf(&family, key),
            }
        }
        if !old.is_empty() {
            self.write_synced(old)?;
        }
        Ok((head, rows))
    }

    /// Writes what differs from what is stored.
    fn store(&self, head: &Head, rows: &Rows, before: &Rows) -> io::Result<()> {
        let family = self.family()?;
        let changed = rows.iter().filter(|(key, value)| before.get(*key) != Some(value));
        let changed: Vec<(&Bytes, &Bytes)> = changed.collect();
        // A batch that has to grow needs twice its size for a moment, and after a storm that is much.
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

    /// Every write is synced, or a start could not tell a power cut from damage.
    fn write_synced(&self, batch: WriteBatch) -> io::Result<()> {
        let mut sync = WriteOptions::default();
        sync.set_sync(true);
        self.db.write_opt(batch, &sync).map_err(io::Error::other)
    }

    fn install(&self, head: Head, rows: Rows) -> io::Result<()> {
        let _turn = self.storing.lock();
        let before = self
            .inner
            .lock()
            .durable
            .as_ref()
            .map(|stored| stored.rows.clone());
        self.store(&head, &rows, &before.unwrap_or_default())?;
        let mut inner = self.inner.lock();
        inner.position = Some(LogPosition::new(head.term, head.index));
        inner.membership = head.membership.clone().into();
        inner.state = State {
            number: head.number,
            rows: rows.clone(),
        };
        inner.durable = Some(Stored {
            head,
            rows: Arc::new(rows),
        });
        Ok(())
    }
}

/// `crc32c[4 LE] value`.
fn seal(value: &[u8]) -> Vec<u8> {
    [&crc32c::crc32c(value).to_le_bytes(), value].concat()
}

fn unseal(sealed: &[u8]) -> Result<Bytes, &'static str> {
    let (crc, value) = sealed.split_first_chunk::<4>().ok_or("a row is too short")?;
    match u32::from_le_bytes(*crc) == crc32c::crc32c(value) {
        true => Ok(Bytes::copy_from_slice(value)),
        false => Err("a row has another checksum"),
    }
}

impl StateMachine for Table {
    fn durable(&self) -> io::Result<Durable> {
        let inner = self.0.inner.lock();
        let head = inner.durable.as_ref().map(|stored| &stored.head);
        Ok(Durable {
            position: head.map(|head| LogPosition::new(head.term, head.index)),
            membership: head.map(|head| head.membership.clone().into()),
        })
    }

    /// The reply is the number of the state, with the highest bit if the change was refused.
    fn apply(&self, position: LogPosition, payload: Payload<'_>, _want_reply: bool) -> io::Result<Bytes> {
        let mut inner = self.0.inner.lock();
        let mut is_refused = false;
        match payload {
            Payload::Command(bytes) => {
                let unreadable = |what| {
                    let what = format!(
                        "an entry of the rules group can't be read ({what}). If another node runs a newer version, \
                         start this node with that version"
                    );
                    io::Error::new(io::ErrorKind::InvalidData, what)
                };
                let change = Change::decode(bytes).map_err(unreadable)?;
                is_refused = change.from != inner.state.number && !mutant!("table_takes_old_changes");
                if !is_refused {
                    change.apply_to(&mut inner.state.rows).map_err(unreadable)?;
                    inner.state.number += 1;
                }
            }
            Payload::Blank => {}
            Payload::Membership(membership) => inner.membership = membership,
        }
        inner.position = Some(position);
        Ok(encode_reply(inner.state.number, is_refused))
    }

    fn snapshot(&self) -> io::Result<SnapshotOut> {
        let inner = self.0.inner.lock();
        let stored = inner.durable.as_ref().ok_or_else(|| {
            let what = "the rules group has no durable state to snapshot yet";
            io::Error::new(io::ErrorKind::NotFound, what)
        })?;
        Ok(SnapshotOut {
            position: LogPosition::new(stored.head.term, stored.head.index),
            membership: stored.head.membership.clone().into(),
            chunks: Box::new(Pieces::new(stored.head.number, stored.rows.clone())),
        })
    }

    fn begin_install(&self) -> io::Result<Box<dyn SnapshotWriter>> {
        Ok(Box::new(Install::new(self.0.clone())))
    }
}

const REFUSED: u64 = 1 << 63;

fn encode_reply(number: u64, is_refused: bool) -> Bytes {
    let flag = if is_refused { REFUSED } else { 0 };
    Bytes::copy_from_slice(&(number | flag).to_le_bytes())
}

/// The number of the state after a change; `Err` with it if the change was refused.
pub(crate) fn decode_reply(reply: &[u8]) -> Result<u64, u64> {
    let bytes = <[u8; 8]>::try_from(reply).unwrap_or([0xff; 8]);
    match u64::from_le_bytes(bytes) {
        number if number & REFUSED == 0 => Ok(number),
        number => Err(number & !REFUSED),
    }
}

/// An empty database.
#[cfg(test)]
pub(crate) fn database(path: &std::path::Path) -> Arc<Db> {
    let mut options = rocksdb::Options::default();
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    Arc::new(Db::open_cf_descriptors(&options, path, [quorate_cluster::meta::column_family()]).unwrap())
}

#[cfg(test)]
mod tests;
