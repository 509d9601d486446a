//! Reports to the observer what a node's state machine applies and installs.

use std::io;
use std::sync::{Arc, Weak};

use quorate_raft_log::{LogPosition, Payload, describe_membership};
use quorate_replica::Observer;
use quorate_storage::{ApplyOutcome, Shard};
use xxhash_rust::xxh3::xxh3_64;

use super::World;
use crate::disk::Disk;
use crate::network::Address;
use crate::observer::Kind;
use crate::series::TENANTS;

/// Checksums are compared at every index that is a multiple of this.
pub const CHECKSUM_EVERY: u64 = 32;

impl World {
    /// Reports an entry that a node applies.
    pub fn applied(
        &self,
        node: Address,
        at: LogPosition,
        entry: &Payload<'_>,
        outcome: &ApplyOutcome,
    ) -> io::Result<()> {
        let kind = match entry {
            Payload::Command(entry) => Kind::Command(xxh3_64(entry)),
            Payload::Blank => Kind::Blank,
            Payload::Membership(membership) => Kind::Membership(xxh3_64(membership)),
        };
        let mut observer = self.observer();
        observer.applied(node, at, kind, outcome);
        if let Payload::Membership(membership) = entry {
            let (voters, _) = describe_membership(membership).map_err(io::Error::other)?;
            observer.replicated(|copies| copies.membership(at.index, voters));
        }
        Ok(())
    }
}

/// Watches the state machine of a node's shard.
pub struct Watched {
    /// The shard.
    pub shard: Arc<Shard>,
    /// The node's disk.
    pub disk: Arc<Disk>,
    /// The node.
    pub node: Address,
    /// The world, whose observer gets the reports.
    pub world: Weak<World>,
}

impl Observer for Watched {
    fn applied(&self, at: LogPosition, entry: &Payload<'_>, outcome: &ApplyOutcome) -> io::Result<()> {
        let Some(world) = self.world.upgrade() else {
            return Ok(());
        };
        world.applied(self.node, at, entry, outcome)?;
        let compare = at.index.is_multiple_of(CHECKSUM_EVERY);
        let checksum = if compare {
            Some(self.shard.checksum().map_err(io::Error::other)?.checksum)
        } else {
            None
        };
        let registered = TENANTS.map(|tenant| self.shard.tenant_series(tenant).0);
        let mut observer = world.observer();
        observer.registered(self.node, at.index, &registered);
        if let Some(checksum) = checksum {
            observer.checksum(self.node, at.index, checksum);
        }
        drop(observer);
        world.trace(format_args!("node {} applied {at}", self.node));
        Ok(())
    }

    fn install_begins(&self) {
        if let Some(world) = self.world.upgrade() {
            world.observer().begins_install(self.node);
        }
    }

    fn chunk_written(&self) {
        self.disk.note_ingested();
    }

    fn installed(&self, position: LogPosition) -> io::Result<()> {
        // Notify the simulated disk of the installation. It is the only write of the storage layer that is synced by
        // the storage layer itself, and not by a later sync of the log.
        self.disk.note_ingested();
        if !self.disk.has_journal() {
            self.disk.note_synced()?;
        }
        if let Some(world) = self.world.upgrade() {
            world.snapshot_installed(self.node, position);
            world.check_installed(self.node, &self.shard);
        }
        Ok(())
    }

    fn install_ends(&self) {
        if let Some(world) = self.world.upgrade() {
            world.observer().ends_install(self.node);
        }
    }
}
