//! The state machine of a table.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use quorate_fault::mutant;
use quorate_raft_log::{Durable, LogPosition, Payload, ReplicaId, SnapshotOut, SnapshotWriter, StateMachine};
use tokio::sync::watch;

use super::change::{Change, Rows};
use super::disk::{Disk, Head};
use super::snapshot::{Pieces, Received};
use super::spec::TableSpec;
use crate::db::Db;
use crate::groups::kind::InUse;

/// The state at one point of the log.
#[derive(Debug, Clone, Default)]
pub struct State {
    /// The number of changes that led to this state.
    pub number: u64,
    /// The rows of the table, including those under [`STAGED`](super::STAGED).
    pub rows: Rows,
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
    /// The size of the commands that were applied since the last flush began.
    unflushed_bytes: u64,
}

/// One replica's rows. Clones share them.
#[derive(Clone)]
pub struct Table(Arc<Core>);

struct Core {
    name: &'static str,
    disk: Disk,
    inner: Mutex<Inner>,
    /// Held while rows are written, so that an older state never replaces a newer one.
    storing: Mutex<()>,
    /// The number of the applied state.
    changes: watch::Sender<u64>,
}

impl Table {
    /// Loads what `replica` has stored; a new replica is empty.
    pub fn open(db: Arc<Db>, spec: &TableSpec, replica: ReplicaId) -> io::Result<Table> {
        let core = Core {
            name: spec.name,
            disk: Disk::new(db, spec, replica),
            inner: Mutex::default(),
            storing: Mutex::default(),
            changes: watch::Sender::default(),
        };
        if let Some((head, rows)) = core.disk.load()? {
            core.restore(head, rows);
        }
        Ok(Table(Arc::new(core)))
    }

    /// Returns a receiver of the [number](State::number) of the applied state. It is notified after every change and
    /// every installed snapshot.
    pub fn subscribe(&self) -> watch::Receiver<u64> {
        self.0.changes.subscribe()
    }

    /// Returns a check of whether the rows are in use. They are in use while a clone of the table exists, or a snapshot
    /// is being installed.
    pub(super) fn in_use(&self) -> InUse {
        InUse::while_shared(&self.0)
    }

    /// Fails if the payload of an entry can't be decoded.
    pub fn check_entry(payload: &[u8]) -> Result<(), String> {
        Change::decode(payload).map(drop)
    }

    /// The state as applied.
    pub fn state(&self) -> State {
        self.0.inner.lock().state.clone()
    }

    /// The rows whose keys begin with one of `prefixes`, as applied.
    pub fn rows_with(&self, prefixes: &[Vec<u8>]) -> Vec<(Bytes, Bytes)> {
        let inner = self.0.inner.lock();
        let rows = prefixes.iter().flat_map(|prefix| {
            let from = inner.state.rows.range(Bytes::copy_from_slice(prefix)..);
            from.take_while(|(key, _)| key.starts_with(prefix))
        });
        rows.map(|(key, value)| (key.clone(), value.clone())).collect()
    }

    /// Returns about how many bytes the next flush writes.
    pub(super) fn unflushed_bytes(&self) -> u64 {
        self.0.inner.lock().unflushed_bytes
    }

    /// Writes the state durably. Returns the index up to which the log may be purged, or `None` if no entry has been
    /// applied yet.
    pub fn flush(&self) -> io::Result<Option<u64>> {
        let _turn = self.0.storing.lock();
        let (head, rows, before) = {
            let mut inner = self.0.inner.lock();
            let Some(position) = inner.position else {
                return Ok(None);
            };
            inner.unflushed_bytes = 0;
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
        self.0.disk.store(&head, &rows, &before)?;
        let index = head.index;
        self.0.inner.lock().durable = Some(Stored { head, rows });
        Ok(Some(index))
    }
}

impl Core {
    fn install(&self, head: Head, rows: Rows) -> io::Result<()> {
        let _turn = self.storing.lock();
        let before = self
            .inner
            .lock()
            .durable
            .as_ref()
            .map(|stored| stored.rows.clone());
        self.disk.store(&head, &rows, &before.unwrap_or_default())?;
        self.restore(head, rows);
        Ok(())
    }

    /// Replaces the state in memory by a state that is already stored on disk.
    fn restore(&self, head: Head, rows: Rows) {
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
        self.changes.send_replace(inner.state.number);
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

    /// Applies an entry. The reply is the number of the state, with the highest bit set if the change was refused.
    fn apply(&self, position: LogPosition, payload: Payload<'_>, _want_reply: bool) -> io::Result<Bytes> {
        let mut inner = self.0.inner.lock();
        let mut is_refused = false;
        match payload {
            Payload::Command(bytes) => {
                inner.unflushed_bytes += bytes.len() as u64;
                let unreadable = |what| {
                    let what = format!(
                        "an entry of {} can't be read ({what}). If another node runs a newer version, start this node \
                         with that version",
                        self.0.name
                    );
                    io::Error::new(io::ErrorKind::InvalidData, what)
                };
                let change = Change::decode(bytes).map_err(unreadable)?;
                is_refused = change.from != inner.state.number && !mutant!("table_takes_old_changes");
                if !is_refused {
                    change.apply_to(&mut inner.state.rows).map_err(unreadable)?;
                    inner.state.number += 1;
                    self.0.changes.send_replace(inner.state.number);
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
            let what = format!("{} has no durable state to snapshot yet", self.0.name);
            io::Error::new(io::ErrorKind::NotFound, what)
        })?;
        Ok(SnapshotOut {
            position: LogPosition::new(stored.head.term, stored.head.index),
            membership: stored.head.membership.clone().into(),
            chunks: Box::new(Pieces::new(stored.head.number, stored.rows.clone())),
        })
    }

    fn begin_install(&self) -> io::Result<Box<dyn SnapshotWriter>> {
        Ok(Box::new(Install {
            core: self.0.clone(),
            received: Received::default(),
        }))
    }
}

struct Install {
    core: Arc<Core>,
    received: Received,
}

impl SnapshotWriter for Install {
    fn write(&mut self, chunk: Bytes) -> io::Result<()> {
        self.received.add(&chunk, |_| true).map_err(|what| {
            let what = format!("snapshot of {}: {what}", self.core.name);
            io::Error::new(io::ErrorKind::InvalidData, what)
        })
    }

    fn finish(self: Box<Self>, position: LogPosition, membership: Bytes) -> io::Result<()> {
        let (number, rows) = self.received.into_state();
        let head = Head {
            term: position.term,
            index: position.index,
            membership: membership.to_vec(),
            number,
        };
        self.core.install(head, rows)
    }
}

const REFUSED: u64 = 1 << 63;

fn encode_reply(number: u64, is_refused: bool) -> Bytes {
    let flag = if is_refused { REFUSED } else { 0 };
    Bytes::copy_from_slice(&(number | flag).to_le_bytes())
}

/// Decodes the reply to a [`Change`]. Returns the number of the state after the entry, in `Ok` if the change was
/// applied and in `Err` if it was refused.
pub fn decode_reply(reply: &[u8]) -> Result<u64, u64> {
    let bytes = <[u8; 8]>::try_from(reply).unwrap_or([0xff; 8]);
    match u64::from_le_bytes(bytes) {
        number if number & REFUSED == 0 => Ok(number),
        number => Err(number & !REFUSED),
    }
}
