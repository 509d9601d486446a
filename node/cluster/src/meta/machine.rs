//! The meta group's state machine. It keeps the [`MetaState`] in memory, and stores it as one row of the database.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use quorate_raft_log::{
    Durable, LogKey, LogPosition, Payload, ReplicaId, SnapshotOut, SnapshotReader, SnapshotWriter,
    StateMachine,
};
use rocksdb::{ColumnFamilyDescriptor, Options, WriteBatch, WriteOptions};
use tokio::sync::watch;

use super::row::{Row, RowError};
use super::state::{Command, MetaState, Reply};
use crate::db::{Db, META_CF, meta_family, replicas_under};
use crate::identity::REJOIN;
use crate::{framed, level};

const KEY_PREFIX: &[u8] = b"meta/";
const COMMAND_MAGIC: &[u8; 4] = b"QCMD";
const REPLY_MAGIC: &[u8; 4] = b"QREP";
const VERSION: u8 = 2;

struct Inner {
    position: Option<LogPosition>,
    membership: Bytes,
    state: MetaState,
    durable: Option<Row>,
}

/// The state machine of one replica of the meta group. Clones share it.
#[derive(Clone)]
pub struct MetaMachine(Arc<Core>);

struct Core {
    db: Arc<Db>,
    replica: ReplicaId,
    inner: Mutex<Inner>,
    /// Held while the row is written, so that an older state never replaces a newer one.
    storing: Mutex<()>,
    changed: watch::Sender<Arc<MetaState>>,
}

/// The column family that [`MetaMachine`] needs.
pub fn column_family() -> ColumnFamilyDescriptor {
    ColumnFamilyDescriptor::new(META_CF, Options::default())
}

/// Encodes a command for the log.
pub fn encode_command(command: &Command) -> Result<Bytes, String> {
    framed::encode(COMMAND_MAGIC, VERSION, command).map(Bytes::from)
}

/// Decodes a command from the log or from a peer.
pub fn decode_command(bytes: &[u8]) -> Result<Command, String> {
    match framed::decode(COMMAND_MAGIC, VERSION, bytes)? {
        command @ (Command::RaiseLevel(level) | Command::BootstrapAtLevel { level, .. }) => {
            level::check(level).map(|()| command)
        }
        command => Ok(command),
    }
}

/// Encodes the reply to a command.
pub fn encode_reply(reply: &Reply) -> Result<Bytes, String> {
    framed::encode(REPLY_MAGIC, VERSION, reply).map(Bytes::from)
}

/// Decodes the reply to a command.
pub fn decode_reply(bytes: &[u8]) -> Result<Reply, String> {
    framed::decode(REPLY_MAGIC, VERSION, bytes)
}

/// Whether a replica has been removed from its group, according to the meta state that a stopped node has stored. Such
/// a replica may be incomplete, because a crash can interrupt its erasure. Returns `false` if no state can be read.
pub fn has_left(db: &Db, LogKey { group, replica }: LogKey) -> bool {
    let newest = || {
        let own = stored_replicas(db).ok()?.into_iter().max()?;
        let bytes = db.get_cf(&meta_family(db).ok()?, key(own)).ok()??;
        Row::decode(&bytes).ok()?.state.cluster
    };
    newest().is_some_and(|cluster| {
        let info = cluster.groups.get(&group);
        replica < cluster.next_replica
            && info.is_none_or(|info| info.members().all(|(held, _)| held.replica != replica))
    })
}

impl MetaMachine {
    /// Loads the durable state of `replica`, or starts empty if it has none. Every applied state is sent to `changed`.
    pub fn open(
        db: Arc<Db>,
        replica: ReplicaId,
        changed: watch::Sender<Arc<MetaState>>,
    ) -> io::Result<MetaMachine> {
        let stored = db
            .get_cf(&meta_family(&db)?, key(replica))
            .map_err(|error| match error.kind() {
                rocksdb::ErrorKind::Corruption => {
                    io::Error::other(format!("the database is damaged: {error}. {REJOIN}"))
                }
                _ => io::Error::other(error),
            });
        let durable = match stored? {
            None => None,
            Some(bytes) => Some(Row::decode(&bytes).map_err(|error| {
                let what = match &error {
                    RowError::Damaged(_) => format!("meta replica {replica}: {error}. {REJOIN}"),
                    RowError::OtherVersion(_) => format!("meta replica {replica}: {error}"),
                };
                io::Error::new(io::ErrorKind::InvalidData, what)
            })?),
        };
        let inner = Inner {
            position: durable.as_ref().map(Row::position),
            membership: durable
                .as_ref()
                .map(|d| d.membership.clone().into())
                .unwrap_or_default(),
            state: durable.as_ref().map(|d| d.state.clone()).unwrap_or_default(),
            durable,
        };
        changed.send_replace(Arc::new(inner.state.clone()));
        Ok(MetaMachine(Arc::new(Core {
            db,
            replica,
            inner: Mutex::new(inner),
            storing: Mutex::default(),
            changed,
        })))
    }

    /// The state as applied.
    pub fn state(&self) -> MetaState {
        self.0.inner.lock().state.clone()
    }

    /// The index of the last entry applied; 0 before the first.
    pub fn applied_index(&self) -> u64 {
        self.0.inner.lock().position.map_or(0, |position| position.index)
    }

    /// Whether `wanted` is true of the applied state.
    pub fn is(&self, wanted: impl FnOnce(&MetaState) -> bool) -> bool {
        wanted(&self.0.inner.lock().state)
    }

    /// Reads the state as applied, with the index of its last entry.
    pub fn read<T>(&self, read: impl FnOnce(u64, &MetaState) -> T) -> T {
        let inner = self.0.inner.lock();
        read(inner.position.map_or(0, |position| position.index), &inner.state)
    }

    /// Whether another clone exists, or a snapshot is being installed.
    pub(crate) fn is_shared(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }

    /// Writes the current state durably. Returns the index up to which the log may be purged, or `None` if no entry has
    /// been applied yet.
    pub fn flush(&self) -> io::Result<Option<u64>> {
        let _turn = self.0.storing.lock();
        let row = {
            let inner = self.0.inner.lock();
            let Some(position) = inner.position else {
                return Ok(None);
            };
            Row {
                term: position.term,
                index: position.index,
                membership: inner.membership.to_vec(),
                state: inner.state.clone(),
            }
        };
        self.0.store(&row)?;
        let index = row.index;
        self.0.inner.lock().durable = Some(row);
        Ok(Some(index))
    }
}

impl Core {
    fn store(&self, row: &Row) -> io::Result<()> {
        let bytes = row.encode().map_err(io::Error::other)?;
        let mut batch = WriteBatch::default();
        batch.put_cf(&meta_family(&self.db)?, key(self.replica), bytes);
        let mut sync = WriteOptions::default();
        sync.set_sync(true);
        self.db.write_opt(batch, &sync).map_err(io::Error::other)
    }

    fn install(&self, row: Row) -> io::Result<()> {
        let _turn = self.storing.lock();
        self.store(&row)?;
        let mut inner = self.inner.lock();
        inner.position = Some(row.position());
        inner.membership = row.membership.clone().into();
        inner.state = row.state.clone();
        inner.durable = Some(row);
        self.changed.send_replace(Arc::new(inner.state.clone()));
        Ok(())
    }

    /// Applies a command. If the command can't be decoded, this returns an error, which stops the group. The command
    /// must not be skipped, because other replicas may understand it, and their state would then differ.
    fn command(&self, inner: &mut Inner, bytes: &[u8]) -> io::Result<Reply> {
        let command = decode_command(bytes).map_err(|what| {
            let what = format!(
                "an entry of the meta group can't be read ({what}). If another node runs a newer version, start this \
                 node with that version"
            );
            io::Error::new(io::ErrorKind::InvalidData, what)
        })?;
        let reply = inner.state.apply(command);
        self.changed.send_replace(Arc::new(inner.state.clone()));
        Ok(reply)
    }
}

impl StateMachine for MetaMachine {
    fn durable(&self) -> io::Result<Durable> {
        let inner = self.0.inner.lock();
        Ok(Durable {
            position: inner.durable.as_ref().map(Row::position),
            membership: inner.durable.as_ref().map(|d| d.membership.clone().into()),
        })
    }

    fn apply(&self, position: LogPosition, payload: Payload<'_>, want_reply: bool) -> io::Result<Bytes> {
        let mut inner = self.0.inner.lock();
        let reply = match payload {
            Payload::Command(bytes) => Some(self.0.command(&mut inner, bytes)?),
            Payload::Blank => None,
            Payload::Membership(membership) => {
                inner.membership = membership;
                None
            }
        };
        inner.position = Some(position);
        match reply {
            Some(reply) if want_reply => encode_reply(&reply).map_err(io::Error::other),
            _ => Ok(Bytes::new()),
        }
    }

    fn snapshot(&self) -> io::Result<SnapshotOut> {
        let inner = self.0.inner.lock();
        let row = inner.durable.as_ref().ok_or_else(|| {
            io::Error::new(
                io::ErrorKind::NotFound,
                "the meta group has no durable state to snapshot yet",
            )
        })?;
        let bytes = row.encode().map_err(io::Error::other)?;
        Ok(SnapshotOut {
            position: row.position(),
            membership: row.membership.clone().into(),
            chunks: Box::new(OneChunk(Some(bytes.into()))),
        })
    }

    fn begin_install(&self) -> io::Result<Box<dyn SnapshotWriter>> {
        Ok(Box::new(Install {
            core: self.0.clone(),
            received: Vec::new(),
        }))
    }
}

struct OneChunk(Option<Bytes>);

impl SnapshotReader for OneChunk {
    fn next_chunk(&mut self) -> io::Result<Option<Bytes>> {
        Ok(self.0.take())
    }
}

struct Install {
    core: Arc<Core>,
    received: Vec<u8>,
}

impl SnapshotWriter for Install {
    fn write(&mut self, chunk: Bytes) -> io::Result<()> {
        self.received.extend_from_slice(&chunk);
        Ok(())
    }

    fn finish(self: Box<Self>, position: LogPosition, membership: Bytes) -> io::Result<()> {
        let mut row = Row::decode(&self.received)
            .map_err(|what| io::Error::new(io::ErrorKind::InvalidData, format!("meta snapshot: {what}")))?;
        row.term = position.term;
        row.index = position.index;
        row.membership = membership.to_vec();
        self.core.install(row)
    }
}

/// The key of a replica's row.
pub(crate) fn key(replica: ReplicaId) -> Vec<u8> {
    [KEY_PREFIX, &replica.to_be_bytes()].concat()
}

/// The replicas that have a row.
pub(crate) fn stored_replicas(db: &Db) -> io::Result<Vec<ReplicaId>> {
    replicas_under(db, KEY_PREFIX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_of_a_newer_version_stops_the_replica() {
        let tmp = tempfile::tempdir().unwrap();
        let mut options = Options::default();
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        let db = Db::open_cf_descriptors(&options, tmp.path(), [column_family()]).unwrap();
        let (changed, _) = watch::channel(Arc::default());
        let machine = MetaMachine::open(Arc::new(db), 1, changed).unwrap();
        let apply = |index, bytes: &Bytes| {
            let position = LogPosition { term: 1, index };
            machine.apply(position, Payload::Command(bytes), true)
        };
        let known = encode_command(&Command::SetLimits {
            tenant: None,
            changes: Vec::new(),
        });
        apply(1, &known.unwrap()).unwrap();
        // A command that this version lacks.
        let unknown = framed::encode(COMMAND_MAGIC, VERSION, &250u8).unwrap();
        let error = apply(2, &unknown.into()).unwrap_err().to_string();
        assert!(error.contains("start this node with that version"), "{error}");
        let position = machine.0.inner.lock().position;
        assert_eq!(position, Some(LogPosition { term: 1, index: 1 }));
    }
}
