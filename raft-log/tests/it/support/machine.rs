//! A state machine that keeps all applied commands in order. Its state becomes durable only when a test flushes it.

use std::collections::HashSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};

use bytes::{BufMut, Bytes, BytesMut};
use parking_lot::{Condvar, Mutex};
use quorate_lanes::{Lane, thread_lane};
use quorate_raft_log::{
    Durable, LogPosition, Payload, SnapshotOut, SnapshotReader, SnapshotWriter, StagedSnapshot, StateMachine,
};

/// What one replica applied.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Applied {
    pub position: Option<LogPosition>,
    pub membership: Option<Bytes>,
    pub commands: Vec<Bytes>,
}

/// The durable part, which survives a restart.
#[derive(Clone, Default)]
pub struct MachineDisk(Arc<Mutex<Applied>>, Option<Staging>);

/// The bytes of a large snapshot that have arrived so far.
type Staging = Arc<Mutex<BytesMut>>;

impl MachineDisk {
    /// The disk of a machine whose snapshots are large and can be resumed.
    pub fn large() -> Self {
        Self(Arc::default(), Some(Staging::default()))
    }

    pub fn load(&self) -> Applied {
        self.0.lock().clone()
    }

    /// Copies the durable state of another disk, as an installed snapshot would.
    pub fn copy_from(&self, other: &MachineDisk) {
        let applied = other.load();
        *self.0.lock() = applied;
    }

    /// Loses everything, as a disk swap would.
    pub fn wipe(&self) {
        *self.0.lock() = Applied::default();
    }
}

/// The names of the operations that have run, each with the lane of the thread that ran it.
type Lanes = Arc<Mutex<HashSet<(&'static str, Lane)>>>;

type OnMembership = Box<dyn Fn(&Bytes) + Send + Sync>;

#[derive(Default)]
pub struct TestMachine {
    live: Arc<Mutex<Applied>>,
    disk: MachineDisk,
    /// Bytes per snapshot chunk.
    chunk: usize,
    pub lanes: Lanes,
    pub fail_apply: AtomicBool,
    pub snapshots_taken: AtomicU64,
    pub snapshots_installed: Arc<AtomicU64>,
    on_membership: Mutex<Option<OnMembership>>,
    /// Makes everything durable as it is applied.
    flush_always: bool,
    paused: Mutex<bool>,
    resumed: Condvar,
}

impl TestMachine {
    pub fn open(disk: MachineDisk) -> Arc<Self> {
        let live = Arc::new(Mutex::new(disk.load()));
        Arc::new(Self {
            live,
            disk,
            chunk: 64,
            ..Self::default()
        })
    }

    /// Opens a machine that makes each entry durable as soon as it has applied it.
    pub fn open_flushing(disk: MachineDisk) -> Arc<Self> {
        let live = Arc::new(Mutex::new(disk.load()));
        Arc::new(Self {
            live,
            disk,
            chunk: 64,
            flush_always: true,
            ..Self::default()
        })
    }

    /// Makes what is applied durable.
    pub fn flush(&self) {
        *self.disk.0.lock() = self.live.lock().clone();
    }

    pub fn applied(&self) -> Applied {
        self.live.lock().clone()
    }

    /// Pauses or resumes `apply`. While it is paused, the thread that applies is blocked.
    pub fn pause(&self, paused: bool) {
        *self.paused.lock() = paused;
        self.resumed.notify_all();
    }

    pub fn on_membership(&self, call: impl Fn(&Bytes) + Send + Sync + 'static) {
        *self.on_membership.lock() = Some(Box::new(call));
    }
}

impl StateMachine for TestMachine {
    fn durable(&self) -> io::Result<Durable> {
        let Applied {
            position, membership, ..
        } = self.disk.load();
        Ok(Durable { position, membership })
    }

    fn apply(&self, position: LogPosition, payload: Payload<'_>, _want_reply: bool) -> io::Result<Bytes> {
        if self.fail_apply.load(SeqCst) {
            return Err(io::Error::other("injected apply failure"));
        }
        self.resumed.wait_while(&mut self.paused.lock(), |paused| *paused);
        let mut live = self.live.lock();
        let next = live.position.map_or(0, |at| at.index + 1);
        // Machines with `flush_always` are exempt from this check, because openraft's test suite uses them, and it
        // starts in the middle of a log.
        assert!(
            position.index == next || self.flush_always,
            "entries are applied in order, each once"
        );
        live.position = Some(position);
        match payload {
            Payload::Command(command) => {
                self.lanes.lock().insert(("apply", thread_lane()));
                live.commands.push(command.clone());
            }
            Payload::Blank => {}
            Payload::Membership(bytes) => {
                live.membership = Some(bytes.clone());
                if let Some(call) = &*self.on_membership.lock() {
                    call(&bytes);
                }
            }
        }
        if self.flush_always {
            *self.disk.0.lock() = live.clone();
        }
        Ok(Bytes::copy_from_slice(
            &(live.commands.len() as u64).to_le_bytes(),
        ))
    }

    fn snapshot(&self) -> io::Result<SnapshotOut> {
        let state = self.disk.load();
        let mut content = BytesMut::new();
        for command in &state.commands {
            content.put_u32_le(command.len() as u32);
            content.put_slice(command);
        }
        let position = state
            .position
            .ok_or_else(|| io::Error::other("nothing durable"))?;
        self.snapshots_taken.fetch_add(1, SeqCst);
        Ok(SnapshotOut {
            position,
            membership: state.membership.unwrap_or_default(),
            chunks: Box::new(Chunks {
                lanes: self.lanes.clone(),
                content: content.freeze(),
                chunk: self.chunk,
                skipped: 0,
                header: self.is_large().then_some(0),
            }),
        })
    }

    fn begin_install(&self) -> io::Result<Box<dyn SnapshotWriter>> {
        Ok(Box::new(Staged {
            lanes: self.lanes.clone(),
            live: self.live.clone(),
            disk: self.disk.clone(),
            installed: self.snapshots_installed.clone(),
            content: self.disk.1.clone().unwrap_or_default(),
            awaits_header: self.is_large(),
        }))
    }

    fn is_large(&self) -> bool {
        self.disk.1.is_some()
    }

    fn staged(&self) -> io::Result<StagedSnapshot> {
        let bytes = self
            .disk
            .1
            .as_ref()
            .map_or(0, |staging| staging.lock().len() as u64);
        Ok(StagedSnapshot {
            disk_bytes: bytes,
            description: bytes.to_le_bytes().to_vec(),
        })
    }
}

struct Chunks {
    lanes: Lanes,
    content: Bytes,
    chunk: usize,
    skipped: u64,
    /// The offset at which the content of a large snapshot begins. It is sent as the first chunk.
    header: Option<u64>,
}

impl SnapshotReader for Chunks {
    fn next_chunk(&mut self) -> io::Result<Option<Bytes>> {
        self.lanes.lock().insert(("read", thread_lane()));
        if let Some(offset) = self.header.take() {
            self.skipped = offset;
            return Ok(Some(Bytes::copy_from_slice(&offset.to_le_bytes())));
        }
        let len = self.chunk.min(self.content.len());
        Ok((len > 0).then(|| self.content.split_to(len)))
    }

    fn disk_bytes(&self) -> io::Result<u64> {
        Ok(self.content.len() as u64)
    }

    /// Commands are only appended, so the staged data is a prefix of every later snapshot.
    fn resume(&mut self, description: &[u8]) -> bool {
        let staged = u64::from_le_bytes(description.try_into().unwrap());
        self.content = self.content.slice(staged as usize..);
        self.header = Some(staged);
        true
    }

    fn skipped_bytes(&self) -> u64 {
        self.skipped
    }
}

struct Staged {
    lanes: Lanes,
    live: Arc<Mutex<Applied>>,
    disk: MachineDisk,
    installed: Arc<AtomicU64>,
    content: Staging,
    awaits_header: bool,
}

impl SnapshotWriter for Staged {
    fn write(&mut self, chunk: Bytes) -> io::Result<()> {
        self.lanes.lock().insert(("stage", thread_lane()));
        match chunk.first_chunk() {
            Some(offset) if std::mem::take(&mut self.awaits_header) => {
                self.content.lock().truncate(u64::from_le_bytes(*offset) as usize);
            }
            _ => self.content.lock().put_slice(&chunk),
        }
        Ok(())
    }

    fn finish(self: Box<Self>, position: LogPosition, membership: Bytes) -> io::Result<()> {
        self.lanes.lock().insert(("install", thread_lane()));
        let mut content = self.content.lock().split().freeze();
        let mut commands = Vec::new();
        while let Some((len, _)) = content.split_first_chunk::<4>() {
            let len = u32::from_le_bytes(*len) as usize;
            drop(content.split_to(4));
            commands.push(content.split_to(len));
        }
        let state = Applied {
            position: Some(position),
            membership: Some(membership),
            commands,
        };
        *self.disk.0.lock() = state.clone();
        *self.live.lock() = state;
        self.installed.fetch_add(1, SeqCst);
        Ok(())
    }
}
