use std::sync::Arc;

use proptest::prelude::*;
use quorate_raft_log::{LogPosition, Payload, StateMachine as _};

use super::disk::Disk;
use super::snapshot::{MAX_VALUE_BYTES, PIECE_BYTES};
use super::*;
use crate::db::Db;

static SPEC: TableSpec = TableSpec {
    name: "the test's group",
    group: 0x1_0000,
    prefix: b"watch/",
    level: crate::level::FIRST,
    leader_lease: std::time::Duration::ZERO,
    ignores_shortages: false,
};

/// An empty database.
fn database(path: &std::path::Path) -> Arc<Db> {
    let mut options = rocksdb::Options::default();
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    Arc::new(Db::open_cf_descriptors(&options, path, [crate::meta::column_family()]).unwrap())
}

fn apply(table: &Table, index: u64, from: u64, key: &str, value: Option<&str>) -> Result<u64, u64> {
    let rows = vec![Row::new(
        key.to_owned(),
        value.map(|value| value.to_owned().into()),
    )];
    apply_change(table, index, from, rows, Vec::new())
}

fn apply_change(table: &Table, index: u64, from: u64, rows: Vec<Row>, unpack: Vec<u64>) -> Result<u64, u64> {
    let change = Change { from, rows, unpack };
    let bytes = change.encode().unwrap();
    let position = LogPosition::new(1, index);
    decode_reply(&table.apply(position, Payload::Command(&bytes), true).unwrap())
}

#[test]
fn only_changes_of_the_newest_state_count() {
    let tmp = tempfile::tempdir().unwrap();
    let table = Table::open(database(tmp.path()), &SPEC, 7).unwrap();
    assert_eq!(apply(&table, 1, 0, "a", Some("1")), Ok(1));
    assert_eq!(
        apply(&table, 2, 0, "a", Some("2")),
        Err(1),
        "made from an old state"
    );
    assert_eq!(apply(&table, 3, 1, "b", Some("3")), Ok(2));
    assert_eq!(table.rows_with(&[b"a".to_vec()]), [("a".into(), "1".into())]);
    assert_eq!(apply(&table, 4, 2, "a", None), Ok(3));
    assert_eq!(table.state().rows, Rows::from([("b".into(), "3".into())]));
}

#[test]
fn rows_survive_a_restart_and_a_snapshot() {
    let tmp = tempfile::tempdir().unwrap();
    let other = tempfile::tempdir().unwrap();
    let db = database(tmp.path());
    let table = Table::open(db.clone(), &SPEC, 7).unwrap();
    let long = "x".repeat(PIECE_BYTES);
    for (index, key) in (0..3).zip(["a", "b", "c"]) {
        apply(&table, index + 1, index, key, Some(&long)).unwrap();
    }
    assert!(table.snapshot().is_err(), "nothing is durable yet");
    assert_eq!(table.flush().unwrap(), Some(3));
    apply(&table, 4, 3, "a", None).unwrap();
    let longest: String = (0..2 * MAX_VALUE_BYTES + 1)
        .map(|at| ['a', 'b', 'c'][at % 3])
        .collect();
    apply(&table, 5, 4, "bb", Some(&longest)).unwrap();
    assert_eq!(table.flush().unwrap(), Some(5));
    let state = table.state();

    let opened = Table::open(db.clone(), &SPEC, 7).unwrap();
    assert_eq!(
        (opened.state().number, opened.state().rows),
        (5, state.rows.clone())
    );
    let copy = Table::open(database(other.path()), &SPEC, 9).unwrap();
    let mut snapshot = table.snapshot().unwrap();
    let mut install = copy.begin_install().unwrap();
    while let Some(chunk) = snapshot.chunks.next_chunk().unwrap() {
        assert!(chunk.len() < MAX_VALUE_BYTES + 2 * PIECE_BYTES);
        install.write(chunk).unwrap();
    }
    install.finish(snapshot.position, snapshot.membership).unwrap();
    assert_eq!((copy.state().number, copy.state().rows), (5, state.rows));
    assert_eq!(copy.durable().unwrap().position, Some(LogPosition::new(1, 5)));

    let next = Table::open(db.clone(), &SPEC, 8).unwrap();
    assert!(next.state().rows.is_empty());
    apply(&next, 1, 0, "a", Some("1")).unwrap();
    next.flush().unwrap();
    assert_eq!(Disk::replicas(&db, &SPEC).unwrap(), [7, 8]);
    Disk::new(db.clone(), &SPEC, 7).erase().unwrap();
    assert_eq!(Disk::replicas(&db, &SPEC).unwrap(), [8]);
    assert!(
        Table::open(db, &SPEC, 7).unwrap().state().rows.is_empty(),
        "a replica's rows go with it"
    );
}

#[test]
fn subscribers_hear_of_changes_and_snapshots_but_not_of_refusals() {
    let tmp = tempfile::tempdir().unwrap();
    let db = database(tmp.path());
    let [table, copy] = [7, 8].map(|replica| Table::open(db.clone(), &SPEC, replica).unwrap());
    let mut changes = table.subscribe();
    let mut installs = copy.subscribe();
    apply(&table, 1, 0, "a", Some("1")).unwrap();
    assert!(changes.has_changed().unwrap());
    assert_eq!(*changes.borrow_and_update(), 1);
    apply(&table, 2, 0, "a", Some("2")).unwrap_err();
    assert!(!changes.has_changed().unwrap());

    table.flush().unwrap();
    let mut snapshot = table.snapshot().unwrap();
    let mut install = copy.begin_install().unwrap();
    while let Some(chunk) = snapshot.chunks.next_chunk().unwrap() {
        install.write(chunk).unwrap();
    }
    install.finish(snapshot.position, snapshot.membership).unwrap();
    assert!(installs.has_changed().unwrap());
    assert_eq!(*installs.borrow_and_update(), 1);
}

#[test]
fn a_change_has_the_same_bytes_for_ever() {
    let rows = vec![Row::new("k", Some("v".into())), Row::new("l", None)];
    let plain = [0xac, 0x02, 2, 1, b'k', 1, 1, b'v', 1, b'l', 0];
    for (version, unpack, more) in [(1, vec![], &[][..]), (2, vec![7], &[1, 7])] {
        let from = 300;
        let rows = rows.clone();
        let change = Change { from, rows, unpack };
        let body = [&plain, more].concat();
        let bytes = change.encode().unwrap();
        let crc = crc32c::crc32c(&body).to_le_bytes();
        assert_eq!(bytes, [b"QWCH".as_slice(), &[version], &crc, &body].concat());
        assert_eq!(Change::decode(&bytes), Ok(change));
    }
}

#[test]
fn a_staged_change_is_read_for_ever() {
    let whole = Change {
        rows: vec![Row::new("k", Some("v".into()))],
        ..Change::default()
    };
    // The bytes are the length of the change, followed by an LZ4 block that has only literals.
    let packed = [&[16, 0, 0, 0, 0xf0, 1][..], &whole.encode().unwrap()].concat();
    let parts = (0..).zip(packed.chunks(11)).map(|(number, part)| {
        Row::new(
            vec![0, 0, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, number],
            Some(part.to_vec().into()),
        )
    });
    let change = Change {
        from: 0,
        rows: parts.collect(),
        unpack: vec![7],
    };
    let mut rows = Rows::new();
    change.apply_to(&mut rows).unwrap();
    assert_eq!(rows, Rows::from([("k".into(), "v".into())]));
}

#[test]
fn a_staged_change_counts_with_its_last_part_also_after_a_restart() {
    let tmp = tempfile::tempdir().unwrap();
    let db = database(tmp.path());
    let mut table = Table::open(db.clone(), &SPEC, 7).unwrap();
    let rows: Vec<Row> = (0..50)
        .map(|at| Row::new(format!("k{at}"), Some(format!("{at}").into())))
        .collect();
    let mut parts = stage(3, rows, 40).unwrap();
    let last = parts.pop().unwrap();
    let count = parts.len() as u64;
    for (from, part) in (0..).zip(parts) {
        apply_change(&table, from + 1, from, vec![part], Vec::new()).unwrap();
        table.flush().unwrap();
        table = Table::open(db.clone(), &SPEC, 7).unwrap();
        assert!(table.rows_with(&[b"k".to_vec()]).is_empty());
    }
    assert!(count > 3);
    apply_change(&table, count + 1, count, vec![last], vec![3]).unwrap();
    assert_eq!(
        (table.rows_with(&[b"k".to_vec()]).len(), table.state().rows.len()),
        (50, 50)
    );
}

proptest! {
    #[test]
    fn staging_changes_nothing_and_damage_is_noticed(
        rows in prop::collection::vec(("[a-c]{1,3}", prop::option::of("[xy]{0,300}")), 0..20),
        part_bytes in 1..200usize,
        (damaged, flip) in (any::<prop::sample::Index>(), 1..=255u8),
    ) {
        let rows: Vec<Row> = rows.into_iter().map(|(key, value)| Row::new(key, value.map(Into::into))).collect();
        let applied = |rows, unpack| {
            let mut state = Rows::from([("a".into(), "old".into())]);
            Change { from: 0, rows, unpack }.apply_to(&mut state).map(|()| state)
        };
        let expected = applied(rows.clone(), vec![]);
        let mut parts = stage(1, rows, part_bytes).unwrap();
        prop_assert_eq!(&applied(parts.clone(), vec![1]), &expected);
        let part = damaged.get_mut(&mut parts).value.as_mut().unwrap();
        let mut bytes = part.0.to_vec();
        *damaged.get_mut(&mut bytes) ^= flip;
        part.0 = bytes.into();
        let found = applied(parts, vec![1]);
        prop_assert!(found.is_err() || found == expected);
    }
}
