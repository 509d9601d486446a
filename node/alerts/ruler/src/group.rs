//! Defines the rules group as a `GroupKind`, so that nodes can run it as a Raft group.

use std::sync::Arc;
use std::time::Duration;

use quorate_cluster::groups::GroupKind;
use quorate_cluster::meta::RULES_GROUP;
use quorate_cluster::table::{TableKind, TableSpec};
use quorate_cluster::{Db, level};

/// How long an attempt to notify may continue after the leadership was last confirmed. A new leader waits at most this
/// long for the old leader's attempts.
pub(crate) const LEASE: Duration = Duration::from_secs(10);

/// The table that holds rules, alerts and notifications.
pub static RULES_TABLE: TableSpec = TableSpec {
    name: "the rules group",
    group: RULES_GROUP,
    prefix: b"watch/",
    level: level::RULES,
    // The group accepts writes even when the disk is nearly full, especially so that the alert about the full disk can
    // be sent. The group's log stays small, because it is purged every minute.
    ignores_shortages: true,
    leader_lease: LEASE,
};

/// The kind of the rules group, which stores its replicas in `db`.
pub fn group_kind(db: Arc<Db>) -> Arc<dyn GroupKind> {
    Arc::new(TableKind::new(db, &RULES_TABLE))
}
