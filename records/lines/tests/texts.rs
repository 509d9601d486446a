//! Tests that texts are read back unchanged, and that neither the index nor the templates change what a search finds.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use proptest::prelude::*;
use proptest::sample::Index;
use quorate_attribute::{Test, ValueRef, Window};
use quorate_line::{Line, LineField, LineFilter, Needs};
use quorate_line_store::stored_filter;

use crate::replica::{ALL, Replica, TENANT, contains, line, texts};

/// Pieces of texts: variables, text that almost qualifies as a variable, and characters that surround variables.
const PIECE: &str = "[0-9]{1,3}|[0-9]{8,40}|[0-9a-f]{3,40}|[0-9A-F]{3,20}|0x[0-9a-f]{0,18}|[a-fx]{1,9}|[a-zA-Z]{1,9}|[-:., ]{1,2}|\
    [0-2][0-9]:[0-6][0-9]:[0-6][0-9]([.,][0-9]{0,11})?|([0-2]?[0-9]{1,2}\\.){3}[0-9]{1,3}|\
    [0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9A-F]{8}(-[0-9A-F]{4}){3}-[0-9A-F]{12}|[äÿ日本\u{0}\u{1f600}\n\"=]{1,4}| | |T|Z";

fn text() -> impl Strategy<Value = String> {
    prop::collection::vec(PIECE, 0..8).prop_map(|pieces| pieces.concat())
}

pub(crate) fn lines_of(texts: &[String]) -> Vec<Line> {
    let times = (1..).map(|number: u64| number * 1_234_567_891);
    texts
        .iter()
        .zip(times)
        .map(|(text, time_ns)| line("x", time_ns, text))
        .collect()
}

pub(crate) fn substring(text: &str, from: Index, length: usize) -> String {
    let from = from.index(text.chars().count() + 1);
    text.chars().skip(from).take(length).collect()
}

proptest! {
    #[test]
    fn the_index_never_changes_an_answer(
        all in prop::collection::vec(text(), 1..24),
        parts in prop::collection::vec((any::<Index>(), any::<Index>(), 0..40usize, any::<bool>()), 48),
        row_group_records in 1..6usize,
    ) {
        let replica = Replica::new(row_group_records);
        let lines = lines_of(&all);
        let test = |(which, from, length, ignores_case): &(Index, Index, usize, bool)| {
            let part = substring(which.get::<String>(&all), *from, *length);
            if *ignores_case { Test::ContainsIgnoringCase(part.to_ascii_uppercase().into()) } else { Test::Contains(part.into()) }
        };
        let tests: Vec<Test> = parts.iter().map(test).collect();
        let check = || {
            assert_eq!(texts(replica.find(&ALL)), all);
            for test in &tests {
                let expected = all.iter().filter(|text| test.passes(ValueRef::Text(text)));
                let found = replica.find(&LineFilter::Test(LineField::Text, test.clone()));
                assert_eq!(texts(found), Vec::from_iter(expected.cloned()), "{test:?}");
            }
        };
        let (first, second) = lines.split_at(lines.len() / 2);
        replica.write(&Vec::from_iter(first.chunks(2)));
        replica.flush();
        replica.write(&Vec::from_iter(second.chunks(1)));
        let checksum = replica.store.checksum().unwrap();
        check();
        replica.flush();
        replica.compact();
        check();
        assert_eq!(replica.store.checksum().unwrap(), checksum);
    }

    /// The columns are long enough to use every encoding: separate planes, dictionaries, differences and predictions.
    #[test]
    fn columns_of_any_distribution_come_back(count in 1..3_000u64, kinds in 1..2_000u64, step in any::<u64>(), shift in 0..64u32) {
        let numbered = |number: u64| {
            let random = number.wrapping_mul(step) >> shift;
            let time_ns = number * 987_654_321;
            let seconds = time_ns / 1_000_000_000 + kinds;
            let millis = time_ns / 1_000_000 % 1_000;
            let clock = format!("{:02}:{:02}:{:02}.{millis:03}", seconds / 3_600, seconds / 60 % 60, seconds % 60);
            let repeated = (random % kinds).wrapping_mul(step);
            let recent = (number / 3 + random % 4).wrapping_mul(step);
            line("x", time_ns, &format!("{clock} a={random} b=0x{repeated:016x} c=0x{recent:016x} d={}", kinds + number))
        };
        let replica = Replica::new(4_096);
        let lines = Vec::from_iter((0..count).map(numbered));
        replica.write(&[&lines]);
        replica.flush();
        assert_eq!(texts(replica.find(&ALL)), Vec::from_iter(lines.into_iter().map(|line| line.text)));
    }
}

/// Returns the number of parts and row groups that a scan with `filter` reads.
pub(crate) fn tables_read(replica: &Replica, filter: &LineFilter) -> usize {
    let polls = Arc::new(AtomicUsize::new(0));
    let counted = polls.clone();
    let reader = replica.store.reader(
        TENANT,
        Arc::new(move || counted.fetch_add(1, Relaxed) == usize::MAX),
    );
    let filter = stored_filter(filter);
    let scan = reader.scan(&filter, Window::ALL).unwrap();
    polls.store(0, Relaxed);
    scan.run(&mut |_| Ok(())).unwrap();
    polls.load(Relaxed)
}

#[test]
fn ids_words_and_their_substrings_are_found_without_reading_other_tables() {
    let id = |number: u64| u128::from(number + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835);
    let text = |number| format!("2026-01-02 request trace={:032x} took {number}ms", id(number));
    let mut all: Vec<String> = (0..2_000).map(text).collect();
    all[777] += " Panicked at 3f2504e0-4f89-11d3-9a0c-0305e82c3301 order=1234567890 数据库";
    let replica = Replica::new(20);
    let trace = format!("{:032x}", id(777));
    replica.write(&Vec::from_iter(lines_of(&all).chunks(20)));
    let parts = [
        &trace,
        &trace[5..21],
        "anick",
        "3f2504e0-4f89-11d3-9a0c-0305e82c3301",
        "=1234567890",
        "据库",
    ];
    // The first round searches the head and the second a block. The Bloom filters of the head are less exact than the
    // index of a block, so the first round may read more tables.
    for most in [25, 2] {
        for part in parts {
            assert_eq!(texts(replica.find(&contains(part))), all[777..778], "{part}");
            assert!(tables_read(&replica, &contains(part)) <= most, "{part}");
        }
        assert_eq!(tables_read(&replica, &contains("took")), 100);
        replica.flush();
    }
}

#[test]
fn a_row_group_with_too_many_grams_is_still_searched() {
    let word = |number: u32| -> String {
        let letter = |offset| char::from(b'g' + (number / 17u32.pow(offset) % 17) as u8);
        (0..4).map(letter).chain([' ']).collect()
    };
    let replica = Replica::new(10);
    let text = (0..40_000).map(word).collect::<String>();
    replica.write(&[&[line("x", 1, &text)]]);
    replica.flush();
    assert_eq!(replica.find(&contains(&word(39_999))).len(), 1);
    assert!(replica.store.stats().disk_bytes < text.len() as u64 / 2 + 30_000);
}

#[test]
fn equal_long_lines_are_read_in_bounded_batches() {
    let replica = Replica::new(100);
    let lines = lines_of(&vec!["long ".repeat(50_000); 40]);
    replica.write(&[&lines]);
    replica.flush();
    let mut sizes = Vec::new();
    let mut visit = |batch: &quorate_line::LineBatch| {
        sizes.push(batch.texts.len());
        Some(0)
    };
    replica
        .lines()
        .scan(&ALL, Window::ALL, &Needs::ALL, &mut visit)
        .unwrap();
    assert_eq!(
        (sizes.iter().sum::<usize>(), sizes.iter().max()),
        (10_000_000, Some(&750_000))
    );
}
