//! The backup before a shorter retention.

use super::Store;

#[test]
fn each_way_to_shorten_a_retention_makes_a_backup_first() {
    let store = Store::directory();
    let nodes = store.nodes(&[]).bootstrapped(1, 1);
    let set = |arguments: &str| nodes.run(&format!("cluster limits set {arguments}"));

    set("line_retention=30d span_retention=30d --tenant a");
    set("line_retention=20d --tenant a --no-backup");
    set("line_retention=10d");
    set("line_retention=18d --tenant a");
    set("span_retention=default max_series=5 --tenant a");
    set("line_retention=default --tenant b");

    assert_eq!(store.backups(&nodes).len(), 3);
}
