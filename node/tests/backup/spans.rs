//! Span groups are backed up like shards.

use super::{Store, metric};
use crate::traces::{body, search, send};

#[test]
fn spans_are_uploaded_once_and_restored_without_the_deleted_ones() {
    let store = Store::directory();
    let nodes = store.nodes(&[]).founded(1, 1);
    let uploaded_bytes = || {
        nodes.run("backup create");
        metric(&nodes, 1, "quorate_backup_uploaded_bytes_total")
    };
    send(&nodes, 1, &body(1..1_001, 2_000));
    let first_bytes = uploaded_bytes();
    send(&nodes, 1, &body(1_001..1_011, 2_000));
    let second_bytes = uploaded_bytes() - first_bytes;
    assert!(
        second_bytes < first_bytes / 4.0,
        "{first_bytes}, then {second_bytes}"
    );
    nodes.run("traces delete 1 --yes");
    nodes.run("backup create");
    let backup = store.newest(&nodes);
    drop(nodes);

    let restored = store.restore(&backup, 3);
    send(&restored, 2, &body(1_011..1_012, 10));
    for node in 1..=3 {
        assert_eq!(search(&restored, node, "{}"), Vec::from_iter(2..=1_011));
    }
}
