//! What distinguishes one table from another.

use std::time::Duration;

use quorate_raft_log::GroupId;

/// The fixed properties of a table.
#[derive(Debug)]
pub struct TableSpec {
    /// The name of the table's group in messages, such as `the rules group`.
    pub name: &'static str,
    /// The id of the table's group.
    pub group: GroupId,
    /// The prefix of the table's keys in the column family of the meta group. It ends with a slash, because it must not
    /// be the beginning of another prefix in that column family.
    pub prefix: &'static [u8],
    /// The [format level](crate::level) from which a cluster has the group.
    pub level: u32,
    /// See [`KindSpec::ignores_shortages`](crate::groups::KindSpec::ignores_shortages).
    pub ignores_shortages: bool,
    /// See [`KindSpec::leader_lease`](crate::groups::KindSpec::leader_lease).
    pub leader_lease: Duration,
}
