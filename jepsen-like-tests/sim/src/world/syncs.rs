//! Tracks the syncs of the record stores, and ends processes just before a sync.

use std::path::Path;

use super::World;
use crate::network::Address;
use crate::plan::SyncCrash;
use crate::records::files::Work;
use crate::runtime::die;

/// What the stores are doing, and the crashes that are planned for that work.
#[derive(Default)]
pub(super) struct Syncs {
    /// The node that is inside a call of its store, and the work of that call. Such calls don't yield, so there is at
    /// most one.
    working: Option<(Address, Work)>,
    armed: Vec<SyncCrash>,
}

impl World {
    /// Plans a crash for whichever node next reaches the given sync of the given work.
    pub fn arm(&self, crash: SyncCrash) {
        self.syncs.lock().armed.push(crash);
    }

    /// Cancels the crashes of [`arm`](Self::arm) that have not happened yet.
    pub fn disarm(&self) {
        self.syncs.lock().armed.clear();
    }

    /// Runs a call of a node's store. It doesn't return if the node crashes in it.
    pub fn working<T>(&self, node: Address, work: Work, call: impl FnOnce() -> T) -> T {
        self.syncs.lock().working = Some((node, work));
        let result = call();
        self.syncs.lock().working = None;
        result
    }

    /// Handles a store's imminent sync of a file or directory. Records the sync, or crashes the node if a crash is due.
    pub fn before_sync(&self, path: &Path) {
        let due = self.syncs.lock().take_due();
        for node in self.all_nodes() {
            let disk = self.with_node(node, |state| state.disk.clone());
            let noted = match due {
                None => disk.sync_records(path),
                Some((victim, _)) if victim == node => disk.freeze_records(),
                Some(_) => Ok(()),
            };
            if let Err(error) = noted {
                self.violate("harness", format!("the disk of node {node}: {error}"));
            }
        }
        if let Some((node, crash)) = due {
            self.with_node(node, |state| state.set_down(crash.down));
            self.counts().records.crashes[crash.work as usize] += 1;
            self.trace(format_args!(
                "node {node} crashes before a sync of its {:?}",
                crash.work
            ));
            die(crash.crash.death());
        }
    }
}

impl Syncs {
    /// Counts a sync, and returns the crash that is due before this sync, if any.
    fn take_due(&mut self) -> Option<(Address, SyncCrash)> {
        let (node, work) = self.working?;
        let at = self.armed.iter().position(|crash| crash.work == work)?;
        if let Some(left) = self.armed[at].after_syncs.checked_sub(1) {
            self.armed[at].after_syncs = left;
            return None;
        }
        self.working = None;
        Some((node, self.armed.remove(at)))
    }
}
