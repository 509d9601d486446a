//! The flushes of groups whose kind has no schedule of its own.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_cluster::level;
use quorate_cluster::table::{Change, Row, Table, TableKind, TableSpec, decode_reply};
use quorate_raft_log::{GroupId, StateMachine as _};
use quorate_testbed::{LIMIT, Layout, Testbed, until};

const GROUP: GroupId = 0x7_0000;
static TABLE: TableSpec = TableSpec {
    name: "the table of large rows",
    group: GROUP,
    prefix: b"large/",
    level: level::HIGHEST,
    ignores_shortages: false,
    leader_lease: Duration::ZERO,
};
const MIB: usize = 1 << 20;

#[tokio::test(flavor = "multi_thread")]
async fn a_table_with_eight_mebibytes_of_changes_is_flushed_before_its_interval_ends() {
    let layout = Layout {
        flush_interval: Duration::from_hours(24),
        ..Layout::default()
    };
    let bed = Testbed::start_with(layout, |db| Arc::new(TableKind::new(db, &TABLE))).await;
    let [leader, follower, _] = bed.roles(GROUP).await;
    let leading = leader.host.replicas.until_open(GROUP).await;
    let mut last_index = 0;
    for number in 0..8 {
        let change = Change {
            from: *leading.state::<Table>().unwrap().subscribe().borrow(),
            rows: vec![Row::new(vec![number], Some(Bytes::from(vec![0; MIB])))],
            unpack: Vec::new(),
        };
        let proposed = leading.group().propose_within(change.encode().unwrap(), LIMIT);
        let committed = proposed.await.unwrap();
        decode_reply(&committed.reply).unwrap();
        last_index = committed.position.index;
    }
    for node in [leader, follower] {
        let replica = node.host.replicas.until_open(GROUP).await;
        let table = replica.state::<Table>().unwrap();
        let flushed_index = || table.durable().unwrap().position.map_or(0, |at| at.index);
        until("the flush", || flushed_index() >= last_index).await;
    }
    drop(leading);
    bed.stop().await;
}
