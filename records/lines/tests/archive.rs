//! Lines in the archive.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use quorate_archive::Archivable;
use quorate_line::{Direction, Entry, Line, LineField, LineFilter};
use quorate_line_store::{line_table, missing_part, unchanged, visit_tenant};
use quorate_memory_archive::MemoryArchive;
use quorate_records::{Options, Position, encode_message};

use crate::replica::{ALL, Replica, TENANT, contains, line, request, texts};

const DAY_NS: u64 = 86_400_000_000_000;

fn replica(row_group_records: usize) -> (Replica, Arc<MemoryArchive>) {
    // Frames have the same size as in the real store.
    let archive = MemoryArchive::new(64 << 10);
    let options = Options {
        row_group_records,
        min_archived_bytes: 0,
        archive: archive.clone(),
        ..Options::default()
    };
    (Replica::with(options), archive)
}

fn back_up(replica: &Replica, archive: &MemoryArchive) {
    let store = &*replica.store;
    let before_ms = Some(i64::MAX);
    let commit = |entry: &[u8]| {
        let term = 1;
        let index = replica.next_index();
        assert_eq!(store.apply(Position { term, index }, entry).unwrap(), []);
        replica.flush();
    };
    commit(&store.opening_entry(1_000, before_ms).unwrap());
    commit(
        &store
            .listing_entry(1_000, &archive.prepare_all(store, before_ms))
            .unwrap(),
    );
    replica.compact();
    assert_eq!(store.stats().blocks, 0);
}

fn id(number: u64) -> String {
    format!("{:032x}", xxhash_rust::xxh3::xxh3_128(&number.to_le_bytes()))
}

/// Writes one block for each of 30 days.
fn write_days(replica: &Replica, lines_per_day: u64) {
    for day in 0..30 {
        let one = |number: u64| {
            let text = format!(
                "served order {} of user {number}",
                id(day * lines_per_day + number)
            );
            line("shop", day * DAY_NS + number / 3, &text)
        };
        replica.write(&[&Vec::from_iter((0..lines_per_day).map(one))]);
        replica.flush();
    }
}

fn pages(replica: &Replica, direction: Direction) -> Vec<Entry> {
    let mut request = request(direction, 100);
    let mut entries = Vec::new();
    loop {
        let page = replica.lines().page(&ALL, &request, &mut unchanged).unwrap();
        request.after = request.next(&page);
        entries.extend(page.lines.into_iter().map(|(_, entry)| entry));
        if request.after.is_none() {
            return entries;
        }
    }
}

#[test]
fn pages_followers_and_restores_get_the_same_lines_from_the_archive() {
    let (replica, archive) = replica(16);
    let start = replica.lines().tail();
    write_days(&replica, 40);
    let answers = || {
        let mut tail = start;
        let mut restored = Vec::<Line>::new();
        let followed = replica
            .lines()
            .arrived(&ALL, &mut tail, (usize::MAX, usize::MAX), &mut unchanged);
        let mut add = |lines| {
            restored.extend(lines);
            true
        };
        visit_tenant(&replica.store, TENANT, 0, &mut add).unwrap();
        let message = encode_message(line_table(&Vec::from_iter(&restored)));
        let (missing, _) = missing_part(&replica.store, TENANT, &message).unwrap();
        let pages = [Direction::Forward, Direction::Backward].map(|direction| pages(&replica, direction));
        (pages, followed.unwrap().lines, restored, missing)
    };
    let before = answers();
    assert_eq!((before.0[0].len(), before.1.len(), before.3), (1_200, 1_200, 0));
    back_up(&replica, &archive);
    assert!(answers() == before);
    assert_eq!(archive.unannounced_frames.load(Relaxed), 0);

    replica.delete(&contains(&id(7)));
    back_up(&replica, &archive);
    assert_eq!(
        (replica.find(&ALL).len(), replica.store.pending_deletions()),
        (1_199, 0)
    );

    // Reading the newest lines, following new lines and restoring a recent line all work while the archive is
    // unavailable.
    let mut tail = replica.lines().tail();
    let recent = [line("shop", 30 * DAY_NS, "new")];
    replica.write(&[&recent]);
    archive.is_away.store(true, Relaxed);
    let newest = replica
        .lines()
        .page(&ALL, &request(Direction::Backward, 1), &mut unchanged);
    let followed = replica
        .lines()
        .arrived(&ALL, &mut tail, (9, usize::MAX), &mut unchanged);
    assert_eq!(newest.unwrap().lines, followed.unwrap().lines);
    let message = encode_message(line_table(&[&recent[0]]));
    assert!(!replica.store.archive_may_have(TENANT, &message).unwrap());
    assert_eq!(missing_part(&replica.store, TENANT, &message).unwrap().0, 0);
}

#[test]
fn any_part_of_an_id_is_found_whatever_the_longest_id_of_its_block_is() {
    let (replica, archive) = replica(16);
    let ids = [8, 15, 16, 17, 27, 32].map(|length| format!("a{}", &id(length as u64)[1..length]));
    for id in &ids {
        replica.write(&[&[line("shop", 1, &format!("order {id} is paid"))]]);
        replica.flush();
    }
    back_up(&replica, &archive);
    for id in &ids {
        for (start, end) in (0..id.len()).flat_map(|start| [(start, id.len()), (0, id.len() - start)]) {
            let found = texts(replica.find(&contains(&id[start..end])));
            assert!(
                found.iter().any(|text| text.contains(id)),
                "{start}..{end} of {id}"
            );
        }
    }
}

/// Searches 30 archived days for an id, with a cold cache. Returns the number of bytes that the search fetches, and the
/// size of the archive.
fn cost_of_an_id(lines_per_day: u64) -> (u64, u64) {
    let (replica, archive) = replica(Options::default().row_group_records);
    write_days(&replica, lines_per_day);
    back_up(&replica, &archive);
    let wanted = id(12 * lines_per_day + 5);
    let filter = LineFilter::All(vec![
        LineFilter::equal(LineField::Label("app".into()), "shop"),
        contains(&wanted),
    ]);
    assert_eq!(
        texts(replica.find(&filter)),
        [format!("served order {wanted} of user 5")]
    );
    assert_eq!(archive.unannounced_frames.load(Relaxed), 0);
    (
        archive.fetched_bytes.load(Relaxed),
        replica.store.usage(None).archived_bytes,
    )
}

#[test]
#[ignore = "long: make test-long"]
fn an_id_among_thirty_archived_days_of_a_megabyte_reads_a_fiftieth_of_them() {
    let (fetched_bytes, archived_bytes) = cost_of_an_id(50_000);
    println!("{fetched_bytes} of {archived_bytes} bytes");
    assert!(50 * fetched_bytes <= archived_bytes);
}
