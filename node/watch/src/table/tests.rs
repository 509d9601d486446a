use super::*;

fn apply(table: &Table, index: u64, from: u64, key: &str, value: Option<&str>) -> Result<u64, u64> {
    let change = Change {
        from,
        rows: vec![(key.into(), value.map(Into::into))],
    };
    let bytes = change.encode().unwrap();
    let position = LogPosition::new(1, index);
    decode_reply(&table.apply(position, Payload::Command(&bytes), true).unwrap())
}

#[test]
fn only_changes_of_the_newest_state_count() {
    let tmp = tempfile::tempdir().unwrap();
    let table = Table::open(database(tmp.path()), 7).unwrap();
    assert_eq!(apply(&table, 1, 0, "a", Some("1")), Ok(1));
    assert_eq!(
        apply(&table, 2, 0, "a", Some("2")),
        Err(1),
        "made from an old state"
    );
    assert_eq!(apply(&table, 3, 1, "b", Some("3")), Ok(2));
    assert_eq!(table.rows_with(b"a"), Rows::from([("a".into(), "1".into())]));
    assert_eq!(apply(&table, 4, 2, "a", None), Ok(3));
    assert_eq!(table.state().rows, Rows::from([("b".into(), "3".into())]));
}

#[test]
fn rows_survive_a_restart_and_a_snapshot() {
    let (tmp, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let db = database(tmp.path());
    let table = Table::open(db.clone(), 7).unwrap();
    let long = "x".repeat(PIECE_BYTES);
    for (index, key) in (0..3).zip(["a", "b", "c"]) {
        apply(&table, index + 1, index, key, Some(&long)).unwrap();
    }
    assert!(table.snapshot().is_err(), "nothing is durable yet");
    assert_eq!(table.flush().unwrap(), Some(3));
    apply(&table, 4, 3, "a", None).unwrap();
    apply(&table, 5, 4, "d", Some("1")).unwrap();
    assert_eq!(table.flush().unwrap(), Some(5));
    let state = table.state();

    let opened = Table::open(db.clone(), 7).unwrap();
    assert_eq!(
        (opened.state().number, opened.state().rows),
        (5, state.rows.clone())
    );
    let copy = Table::open(database(other.path()), 9).unwrap();
    let mut snapshot = table.snapshot().unwrap();
    let mut install = copy.begin_install().unwrap();
    while let Some(chunk) = snapshot.chunks.next_chunk().unwrap() {
        install.write(chunk).unwrap();
    }
    install.finish(snapshot.position, snapshot.membership).unwrap();
    assert_eq!((copy.state().number, copy.state().rows), (5, state.rows));
    assert_eq!(copy.durable().unwrap().position, Some(LogPosition::new(1, 5)));

    let next = Table::open(db.clone(), 8).unwrap();
    assert!(next.state().rows.is_empty());
    assert!(
        Table::open(db, 7).unwrap().state().rows.is_empty(),
        "a replica's rows go with it"
    );
}

#[test]
fn a_change_has_the_same_bytes_for_ever() {
    let change = Change {
        from: 300,
        rows: vec![(b"k".to_vec(), Some(b"v".to_vec())), (b"l".to_vec(), None)],
    };
    let bytes = change.encode().unwrap();
    let body = [0xac, 0x02, 2, 1, b'k', 1, 1, b'v', 1, b'l', 0];
    let crc = crc32c::crc32c(&body).to_le_bytes();
    assert_eq!(bytes, [b"QWCH".as_slice(), &[1], &crc, &body].concat());
    assert_eq!(framed::decode::<Change>(CHANGE_MAGIC, 1, &bytes), Ok(change));
}
