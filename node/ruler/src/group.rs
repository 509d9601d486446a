//! The rules group as a kind of Raft group.

use std::sync::Arc;

use quorate_cluster::groups::GroupKind;
use quorate_cluster::meta::RULES_GROUP;
use quorate_cluster::table::{TableKind, TableSpec};
use quorate_cluster::{Db, level};

/// The table that holds rules, alerts and notifications.
pub static RULES_TABLE: TableSpec = TableSpec {
    name: "the rules group",
    group: RULES_GROUP,
    prefix: b"watch/",
    level: level::RULES,
    // Alerts go on when the disk is nearly full, above all the alert about that. Their log is purged every minute.
    uses_disk_reserve: true,
};

/// The kind of the rules group, which stores its replicas in `db`.
pub fn group_kind(db: Arc<Db>) -> Arc<dyn GroupKind> {
    Arc::new(TableKind::new(db, &RULES_TABLE))
}
