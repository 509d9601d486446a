//! A node's replica of a record group: its flushes and compactions, and a wrapper around the production state machine
//! that reports to the observer.

use std::cell::RefCell;
use std::io;
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use quorate_raft_log::{
    AsyncRuntime, Durable, LogPosition, Payload, SnapshotOut, SnapshotWriter, StagedSnapshot, StateMachine,
};
use quorate_record_machine::Machine;
use quorate_records::{Options, Store, StoreError};
use quorate_storage::ApplyOutcome;

use super::World;
use super::machine::CHECKSUM_EVERY;
use crate::network::Address;
use crate::observer::Violation;
use crate::random::Random;
use crate::records::files::Work;
use crate::records::model::{REMEMBERED_PARTS, RecordModel};
use crate::records::record::{Choice, Shown, SimulatedSignal};
use crate::runtime::{NodeRuntime as R, abort};

/// Opens a store whose row groups and blocks are so small that a run has many.
pub fn open(signal: &dyn SimulatedSignal, dir: &Path) -> Result<Arc<Store>, StoreError> {
    let options = Options {
        row_group_records: 16,
        min_compacted_blocks: 2,
        max_block_bytes: 32 << 10,
        max_fingerprints: REMEMBERED_PARTS,
        ..Options::default()
    };
    let store = Store::open(signal.signal(), dir, options)?;
    // At some restarts, turn off the row group format with dictionaries of strings, so that a store has row groups of
    // both formats.
    store.set_writes_strings(applied(&store) % 3 != 1);
    Ok(store)
}

/// Returns the index that a store has applied, or 0 if it has applied nothing. Entry 0 is a membership, so the two
/// cases are equivalent.
fn applied(store: &Store) -> u64 {
    store.applied().map_or(0, |position| position.index)
}

/// Calls `check` with the model and the store's applied index, and reports a violation if it returns one.
pub fn verify(
    world: &World,
    node: Address,
    store: &Store,
    what: &str,
    check: impl FnOnce(&mut RecordModel, u64) -> Result<(), Violation>,
) {
    let index = applied(store);
    let checked = check(&mut world.observer().records, index);
    if let Err(Violation { checker, detail }) = checked {
        world.violate(
            checker,
            format!("node {node} at index {index}, after {what}: {detail}"),
        );
    }
}

fn unreadable(error: StoreError) -> Violation {
    Violation {
        checker: "crashed",
        detail: error.to_string(),
    }
}

/// Returns the records that were stored by the entries after `entries.0`, up to and including `entries.1`.
pub fn arrivals(world: &World, store: &Store, entries: (u64, u64)) -> Result<Vec<Shown>, Violation> {
    world.plan.signal.arrivals(store, entries).map_err(unreadable)
}

/// Compares all that a store holds with the model, and its checksum with those of other replicas at its index.
pub fn check_all(world: &World, node: Address, store: &Store, what: &str) {
    let mut sum = 0;
    verify(world, node, store, what, |model, index| {
        model.check_checkpoint(index, store.checkpoint())?;
        model.check_records(
            world.plan.signal,
            index,
            (0, index),
            &arrivals(world, store, (0, index))?,
        )?;
        let checksum = store.checksum().map_err(unreadable)?;
        sum = checksum.sum as u64;
        model.check_copies(index, checksum.records)
    });
    world.observer().checksum(node, applied(store), sum);
}

/// Searches a store, compares the result with the model, and returns the store's index.
pub fn search(world: &World, node: Address, store: &Store, choice: &Choice) -> Option<u64> {
    verify(world, node, store, "a search", |model, index| {
        let found = world.plan.signal.search(store, choice).map_err(unreadable)?;
        model.check_search(world.plan.signal, index, choice, found)
    });
    world.observer().reads += 1;
    store.applied().map(|position| position.index)
}

/// Flushes, and returns the index up to which the log may be purged.
pub fn flush(world: &World, node: Address, store: &Store) -> Result<Option<u64>, StoreError> {
    if let Some(index) = world.working(node, Work::Flush, || store.flush())? {
        world.counts().flushes += 1;
        world.trace(format_args!("node {node} flushed up to {index}"));
    }
    Ok(store.durable().0.map(|position| position.index))
}

/// Takes a step of compaction from time to time, until the process ends.
pub async fn compactions(world: Weak<World>, node: Address, store: Arc<Store>, mut random: Random) {
    // Let some nodes compact rarely. Their deletions then stay pending, and a snapshot that they resend still has the
    // same files.
    let max_pause_ms = *random.pick(&[500, 4_000]);
    loop {
        R::sleep(Duration::from_millis(random.between(10, max_pause_ms))).await;
        let Some(world) = world.upgrade() else { return };
        let lots = RefCell::new(&mut random);
        // Simulate what another thread could do during the compaction. Whenever the compaction calls `stop`, there is a
        // small chance that it has to stop, or that a flush runs before it continues.
        let stop = || match lots.borrow_mut().below(200) {
            0 => true,
            1..4 => store.flush().is_err_and(|error| {
                abort(&format!("a flush failed: {error}"));
                true
            }),
            _ => false,
        };
        match world.working(node, Work::Compaction, || store.compact(&stop)) {
            Ok(true) => {
                world.counts().records.compactions += 1;
                world.trace(format_args!("node {node} compacted: {:?}", store.stats()));
                check_all(&world, node, &store, "a compaction");
            }
            Ok(false) => {}
            Err(error) => abort(&format!("a compaction failed: {error}")),
        }
    }
}

/// Wraps production's state machine, and reports what it applies and installs.
#[derive(Clone)]
pub struct Watched {
    machine: Arc<dyn StateMachine>,
    store: Arc<Store>,
    node: Address,
    world: Weak<World>,
}

impl Watched {
    /// The state machine of a node's store.
    pub fn new(world: &Arc<World>, node: Address, store: Arc<Store>) -> Watched {
        Watched {
            machine: Arc::new(Machine::new(store.clone())),
            store,
            node,
            world: Arc::downgrade(world),
        }
    }

    fn world(&self) -> io::Result<Arc<World>> {
        self.world
            .upgrade()
            .ok_or_else(|| io::Error::other("the run is over"))
    }
}

impl StateMachine for Watched {
    fn durable(&self) -> io::Result<Durable> {
        self.machine.durable()
    }

    fn apply(&self, at: LogPosition, payload: Payload<'_>, want_reply: bool) -> io::Result<Bytes> {
        let world = self.world()?;
        let node = self.node;
        let store = &*self.store;
        world.applied(node, at, &payload, &ApplyOutcome::default())?;
        let before = store.stats().records;
        let reply = self.machine.apply(at, payload, want_reply)?;
        verify(&world, node, store, "an entry", |model, index| {
            model.check_stored(index, store.stats().records - before)?;
            model.check_checkpoint(index, store.checkpoint())
        });
        if at.index.is_multiple_of(CHECKSUM_EVERY) {
            check_all(&world, node, store, "an entry");
        }
        world.trace(format_args!("node {node} applied {at}"));
        Ok(reply)
    }

    fn snapshot(&self) -> io::Result<SnapshotOut> {
        self.machine.snapshot()
    }

    fn begin_install(&self) -> io::Result<Box<dyn SnapshotWriter>> {
        let writer = self.machine.begin_install()?;
        self.world()?.observer().begins_install(self.node);
        Ok(Box::new(Incoming {
            writer,
            received_bytes: 0,
            installing: Installing(self.clone()),
        }))
    }

    fn is_large(&self) -> bool {
        self.machine.is_large()
    }

    fn staged(&self) -> io::Result<StagedSnapshot> {
        self.machine.staged()
    }
}

/// A guard that exists until a snapshot is installed or abandoned.
struct Installing(Watched);

impl Drop for Installing {
    fn drop(&mut self) {
        if let Ok(world) = self.0.world() {
            world.observer().ends_install(self.0.node);
        }
    }
}

struct Incoming {
    writer: Box<dyn SnapshotWriter>,
    received_bytes: u64,
    installing: Installing,
}

impl SnapshotWriter for Incoming {
    fn write(&mut self, chunk: Bytes) -> io::Result<()> {
        let watched = &self.installing.0;
        self.received_bytes += chunk.len() as u64;
        watched
            .world()?
            .working(watched.node, Work::Receipt, || self.writer.write(chunk))
    }

    fn finish(self: Box<Self>, position: LogPosition, membership: Bytes) -> io::Result<()> {
        let Incoming {
            writer,
            received_bytes,
            installing,
        } = *self;
        let (world, Watched { node, store, .. }) = (installing.0.world()?, &installing.0);
        world.working(*node, Work::Install, || writer.finish(position, membership))?;
        world.counts().records.resumed += u64::from(received_bytes < store.stats().disk_bytes);
        world.snapshot_installed(*node, position);
        check_all(&world, *node, store, "an installed snapshot");
        Ok(())
    }
}
