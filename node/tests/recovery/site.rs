//! A *site* is the machines, disks and store on which an operator works.

use quorate_cluster::ClusterInstance;

/// A set of series, with one bit for each.
pub(super) type Series = u128;

/// Identifies a data directory. Directories are numbered in the order in which they were first mounted.
pub(super) type Disk = usize;

/// The configuration of a node.
#[derive(Debug, Clone, Default)]
pub(super) struct Keys {
    /// The nodes with ids up to this number are configured with `peers`, and the other nodes with `join`.
    pub(super) initial_members: u64,
    pub(super) allows_bootstrap: bool,
    /// The backup to restore.
    pub(super) restore: Option<String>,
}

pub(super) trait Site {
    /// Starts a node that isn't running, with the current clock and certificates.
    fn start(&mut self, node: u64, disk: Disk, keys: &Keys);
    /// Kills a node if it runs.
    fn stop(&mut self, node: u64);
    fn is_running(&mut self, node: u64) -> bool;
    fn is_ready(&mut self, node: u64) -> bool;
    /// Waits until all running nodes are ready, or it is clear that some won't be.
    fn settle(&mut self);
    /// Waits for a condition, and panics if it doesn't come true.
    fn await_that(&mut self, what: &str, holds: impl FnMut(&mut Self) -> bool);
    /// Returns the cluster instance that a disk belongs to, and the id of the disk's replica of the meta group.
    fn identity(&self, disk: Disk) -> Option<(ClusterInstance, u64)>;
    /// Deletes the file `YIELDED` if a disk has it, so that the disk's cluster no longer yields to another cluster.
    fn keep_cluster(&mut self, disk: Disk);
    /// Writes series through a node, and returns whether the write was acknowledged.
    fn write(&mut self, node: u64, series: Series) -> bool;
    /// Returns the series that a node shows, or `None` if the query fails.
    fn query(&mut self, node: u64) -> Option<Series>;
    /// Runs `quorate cluster recover`, and returns whether that has changed anything.
    fn recover(&mut self, node: u64, lost: &[u64]) -> bool;
    /// Tries to make a backup, and returns whether it was made.
    fn back_up(&mut self, node: u64, takes_over: bool) -> bool;
    /// The backups that aren't thinned, the oldest first.
    fn backups(&mut self) -> Vec<String>;
    fn pass_hours(&mut self, hours: i64);
    /// Issues all certificates from a new CA. They are for the cluster `cluster_id`, or for a new cluster if that is
    /// `None`.
    fn renew_ca(&mut self, cluster_id: Option<&str>);
    fn set_clock(&mut self, error_years: i64);
    fn export_backup(&mut self, backup: &str) -> Series;
    /// Reads the series of a directory by following `recover.md`, while no other node runs.
    fn export_disk(&mut self, node: u64, disk: Disk) -> Series;
}
