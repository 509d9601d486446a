//! Tests paging, tailing and deletions against a plain list of lines.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use proptest::prelude::*;
use quorate_attribute::{Test, Window};
use quorate_line::{Direction, Line, LineField, LineFilter, LineStream, Needs};
use quorate_line_store::{Lines, PageRequest, Tail, line_table, merge_pages, unchanged};
use quorate_records::{Command, PartOutcome, StoreError, encode_part};

use crate::replica::{ALL, Replica, TENANT, contains, labels, line, request, texts};

/// Generates entries. An entry is a list of parts, and a part is a list with the stream and timestamp of each line.
/// Most lines have the same stream and timestamp as some other line.
fn entries() -> impl Strategy<Value = Vec<Vec<Vec<(u8, u64)>>>> {
    let part = prop::collection::vec((0..3u8, 0..4u64), 1..9);
    prop::collection::vec(prop::collection::vec(part, 1..4), 1..7)
}

/// Returns the lines of an entry, and appends them to `all`. Their texts continue the numbering of `all`.
fn numbered(entry: &[Vec<(u8, u64)>], all: &mut Vec<Line>) -> Vec<Vec<Line>> {
    let mut next = |(stream, time_ns): &(u8, u64)| {
        all.push(line(
            &stream.to_string(),
            *time_ns,
            &format!("line {}", all.len()),
        ));
        all[all.len() - 1].clone()
    };
    entry
        .iter()
        .map(|part| part.iter().map(&mut next).collect())
        .collect()
}

fn slices(parts: &[Vec<Line>]) -> Vec<&[Line]> {
    parts.iter().map(Vec::as_slice).collect()
}

/// Writes to three replicas of one group: one never flushes, one flushes, and one also compacts.
fn write_to_all(replicas: &[Replica; 3], parts: &[Vec<Line>]) {
    replicas.iter().for_each(|replica| replica.write(&slices(parts)));
    replicas[1..].iter().for_each(Replica::flush);
    replicas[2].compact();
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn pages_lose_and_repeat_no_line_whichever_replicas_are_read(
        entries in entries(),
        limit in 1..9usize,
        max_bytes in prop_oneof![Just(usize::MAX), 1..900usize],
        is_forward in any::<bool>(),
    ) {
        let groups = [(); 2].map(|()| [1, 2, 7].map(Replica::new));
        let mut all = Vec::new();
        for entry in &entries {
            let parts = numbered(entry, &mut all);
            for (number, replicas) in (0..).zip(&groups) {
                let of_group = |part: &Vec<Line>| part.iter().filter(|line| line.time_ns % 2 == number).cloned().collect();
                write_to_all(replicas, &Vec::from_iter(parts.iter().map(of_group)));
            }
        }
        let direction = if is_forward { Direction::Forward } else { Direction::Backward };
        let mut request = PageRequest { max_bytes, ..request(direction, limit) };
        let mut found = Vec::new();
        for turn in 0.. {
            let pages = groups.iter().map(|replicas| replicas[turn % 3].lines().page(&ALL, &request, &mut unchanged).unwrap());
            let page = merge_pages(&request, pages.collect());
            assert!(page.lines.len() == limit || !page.is_cut || max_bytes < usize::MAX);
            request.after = request.next(&page);
            found.extend(page.lines.into_iter().map(|(_, entry)| entry.text));
            if request.after.is_none() {
                break;
            }
        }
        all.sort_by_key(|line| (line.time_ns, line.stream.key()));
        if !is_forward {
            all.reverse();
        }
        assert_eq!(found, Vec::from_iter(all.into_iter().map(|line| line.text)));
    }

    #[test]
    fn a_follower_gets_each_later_line_once_also_from_a_replica_that_is_behind(entries in entries(), limit in 1..9usize) {
        let replicas = [1, 2, 7].map(Replica::new);
        let behind = Replica::new(1);
        let mut all = Vec::new();
        write_to_all(&replicas, &[vec![line("0", 9, "before")]]);
        let mut tail = replicas[0].lines().tail();
        let mut found = Vec::new();
        let mut turns = 0..;
        let mut follow = |tail: &mut Tail| {
            let before = *tail;
            let page = behind.lines().arrived(&ALL, tail, (limit, usize::MAX), &mut unchanged).unwrap();
            assert_eq!((page.lines.len(), *tail), (0, before));
            let replica = &replicas[turns.next().unwrap() % 3];
            let page = replica.lines().arrived(&ALL, tail, (limit, usize::MAX), &mut unchanged).unwrap();
            found.extend(page.lines.into_iter().map(|(_, entry)| entry.text));
            page.is_cut
        };
        for entry in &entries {
            write_to_all(&replicas, &numbered(entry, &mut all));
            follow(&mut tail);
        }
        while follow(&mut tail) | follow(&mut tail) {}
        let mut expected = Vec::from_iter(all.into_iter().map(|line| line.text));
        found.sort();
        expected.sort();
        assert_eq!(found, expected);
    }
}

#[test]
fn an_id_is_found_in_texts_and_in_metadata_whether_or_not_the_index_knows_it() {
    let ids = [
        "4bf92f3577b34da6a3ce929d0e0e4736",
        "00f067aa0ba902b7c1d2e3f405162738",
    ];
    let replica = Replica::new(10);
    replica.write(&[&[line("x", 1, &format!("text {}", ids[0]))]]);
    replica.flush();
    let with_id = |time_ns, id, text| Line {
        metadata: labels(&[("trace_id", id)]),
        ..line("x", time_ns, text)
    };
    replica.write(&[&[with_id(2, ids[0], "first"), with_id(3, ids[1], "second")]]);
    replica.flush();
    let anywhere = |id: &str| {
        let test = Test::ContainsIgnoringCase(id.to_uppercase().as_str().into());
        LineFilter::any(
            [LineField::Text, LineField::AnyValue].map(|field| LineFilter::Test(field, test.clone())),
        )
    };
    let found = |filter| texts(replica.find(&filter));
    assert_eq!(
        found(anywhere(ids[0])),
        [format!("text {}", ids[0]), "first".into()]
    );
    assert_eq!(found(anywhere(ids[1])), ["second"]);
    assert_eq!(found(LineFilter::Not(Box::new(anywhere(ids[0])))), ["second"]);
    assert_eq!(found(LineFilter::all(ids.map(anywhere))), [""; 0]);
}

#[test]
fn labels_and_both_kinds_of_metadata_are_filtered_and_read_as_needed() {
    let with = |shared: &str, own: &[(&str, &str)], text| Line {
        stream: Arc::new(LineStream::new(
            labels(&[("app", "x")]),
            labels(&[("host", shared)]),
        )),
        metadata: labels(own),
        ..line("x", 1, text)
    };
    let replica = Replica::new(10);
    replica.write(&[&[
        with("h", &[("id", "7"), ("level", "info")], "one"),
        with("i", &[("host", "h")], "two"),
        line("y", 2, "three"),
    ]]);
    for _ in 0..2 {
        let found = |field, value: &str| texts(replica.find(&LineFilter::equal(field, value)));
        assert_eq!(found(LineField::Metadata("host".into()), "h"), ["one", "two"]);
        assert_eq!(found(LineField::Metadata("host".into()), "i"), [""; 0]);
        assert_eq!(found(LineField::Metadata("id".into()), "7"), ["one"]);
        assert_eq!(found(LineField::Label("app".into()), "y"), ["three"]);
        assert_eq!(found(LineField::Label("host".into()), "h"), [""; 0]);
        assert_eq!(found(LineField::AnyValue, "h"), ["one", "two"]);
        assert_eq!(found(LineField::AnyValue, "7"), ["one"]);
        assert_eq!(found(LineField::AnyValue, "y"), ["three"]);
        assert_eq!(found(LineField::AnyValue, "host"), [""; 0]);
        let needs = Needs {
            text: false,
            metadata: Some(vec!["level".into()]),
        };
        let mut seen = Vec::new();
        let mut visit = |batch: &quorate_line::LineBatch| {
            seen.push((batch.times_ns.len(), batch.texts.clone(), batch.metadata.clone()));
            Some(0)
        };
        replica
            .lines()
            .scan(&ALL, Window::ALL, &needs, &mut visit)
            .unwrap();
        assert_eq!(seen, [(3, String::new(), labels(&[("level", "info")]))]);
        replica.flush();
    }
}

#[test]
fn a_deletion_hides_at_once_and_is_unerased_until_blocks_and_log_are_clean() {
    let (replica, unerased) = (Replica::new(10), |replica: &Replica| {
        replica.store.unerased_deletions("a")
    });
    replica.write(&[&[line("x", 1, "user secret 17"), line("x", 2, "user secret 18")]]);
    replica.flush();
    replica.delete(&contains("secret 17"));
    replica.write(&[&[line("x", 3, "later secret 17")]]);
    let left = ["user secret 18", "later secret 17"];
    assert_eq!(texts(replica.find(&ALL)), left);
    assert_eq!(
        (unerased(&replica), replica.store.last_flushed_deletion()),
        (1, None)
    );
    replica.flush();
    replica.compact();
    let replica = replica.reopen();
    assert_eq!(
        (replica.store.stats().records, replica.store.pending_deletions()),
        (2, 0)
    );
    assert_eq!(
        (unerased(&replica), replica.store.last_flushed_deletion()),
        (1, Some(2))
    );
    replica.store.release_deletions(2).unwrap();
    assert_eq!(
        (unerased(&replica), replica.store.last_flushed_deletion()),
        (0, None)
    );
    assert_eq!(texts(replica.find(&ALL)), left);

    let replica = replica.reopen();
    assert_eq!(unerased(&replica), 0);

    // The deleted lines may be purged from the Raft log before compaction has erased them from the blocks.
    replica.delete(&contains("18"));
    replica.flush();
    replica.store.release_deletions(4).unwrap();
    assert_eq!(unerased(&replica), 1);
    replica.compact();
    assert_eq!((unerased(&replica), replica.store.stats().records), (0, 1));
}

#[test]
fn a_request_is_a_repeat_also_after_a_deletion() {
    let replica = Replica::new(10);
    let lines = [line("x", 1, "kept"), line("x", 2, "deleted")];
    let write = Command::Write(vec![encode_part(TENANT, line_table(&Vec::from_iter(&lines)), 1)]);
    replica.apply(&write);
    replica.delete(&contains("deleted"));
    assert_eq!(replica.apply(&write), [PartOutcome::Repeated]);
    assert_eq!(texts(replica.find(&ALL)), ["kept"]);
}

#[test]
fn a_page_fails_if_its_stages_were_stopped() {
    let replica = Replica::new(10);
    let is_stopped = Arc::new(AtomicBool::new(false));
    replica.write(&[&[line("x", 1, "skipped")]]);
    let seen = is_stopped.clone();
    let lines = Lines::new(replica.store.reader(TENANT, Arc::new(move || seen.load(Relaxed))));
    let page = lines.page(&ALL, &request(Direction::Forward, 1), &mut |_, _| {
        is_stopped.store(true, Relaxed)
    });
    assert!(matches!(page, Err(StoreError::Stopped)));
}

#[test]
fn a_deletion_between_two_pages_loses_no_other_line_of_their_time() {
    let letters = "abcdefghijklmnopqrstuvwxyz";
    // Each case has the length of the first page, the lines that are deleted, and the expected second page. That page
    // is `None` if the cursor is lost.
    for (first, deleted, second) in [
        (3, "ac", Some(&letters[3..])),
        (16, &letters[..16], Some(&letters[16..])),
        (20, "etu", Some(&letters[21..])),
        (20, "d", None),
        (20, &letters[..25], None),
    ] {
        let replica = Replica::new(100);
        replica.write(&[&Vec::from_iter(
            letters.chars().map(|letter| line("x", 1, &letter.to_string())),
        )]);
        let read = |request: &PageRequest| replica.lines().page(&ALL, request, &mut unchanged).unwrap();
        let first = request(Direction::Forward, first);
        let after = first.next(&read(&first));
        deleted
            .chars()
            .for_each(|letter| replica.delete(&contains(&letter.to_string())));
        replica.flush();
        replica.compact();
        let page = read(&PageRequest {
            after,
            limit: 100,
            ..first
        });
        let found = String::from_iter(page.lines.into_iter().map(|(_, entry)| entry.text));
        assert_eq!((!page.has_lost_cursor).then_some(&*found), second, "{deleted}");
    }
}
