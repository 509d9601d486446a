//! Tests that row groups with strings give the same answers as a plain scan, even when they are read or merged together
//! with row groups that have no strings.

use proptest::prelude::*;
use proptest::sample::Index;
use quorate_attribute::{Test, ValueRef};
use quorate_line::{Direction, Entry, Line, LineField, LineFilter};
use quorate_line_store::{line_table, missing_part};
use quorate_logql::parse_lines;
use quorate_records::encode_message;
use xxhash_rust::xxh3::xxh3_128;

use crate::replica::{ALL, Replica, TENANT, contains, request, texts};
use crate::texts::{lines_of, substring, tables_read};

/// Pieces of values: words, affixes, numbers, ids, escapes, delimiters, and characters that are not ASCII.
const PIECE: &str = r#"[a-zA-Z]{1,8}|[g-z]{4,8}|[a-fx]{1,9}|[0-9]{1,12}|[-A-Za-z0-9_]{22}|[0-9a-f]{4,20}|[-a-f]{8,20}|/api/|@b\.org|[-/@?:.,= ]|\\["\\n]|\\u00e4|[äÄ日本\u{1f600}]{1,3}|10\.0\.0\.[0-9]|12:00:0[0-9]|["\\\n]"#;

fn text() -> impl Strategy<Value = String> {
    let value = || prop::collection::vec(PIECE, 0..4).prop_map(|pieces| pieces.concat());
    (0..4, value(), value(), 0..300).prop_map(|(format, one, other, number)| match format {
        0 => format!(r#"{{"level":"info","user":"{one}","n":{number},"path":"{other}"}}"#),
        1 => format!(r#"{{"user": "{one}", "path": ["{other}","{one}"]}}"#),
        2 => format!(r#"level=warn path="{other}" n={number} user={one}"#),
        _ => format!(r#"level=info user=nobody n={number}"#),
    })
}

/// Describes a substring to search for: the line that it is taken from, its offset, its length, and whether the search
/// ignores case.
type Search = (Index, Index, usize, bool);

fn test_of(all: &[String], (which, from, length, ignores_case): &Search) -> Test {
    let part = substring(which.get::<String>(all), *from, *length);
    if *ignores_case {
        Test::ContainsIgnoringCase(part.to_ascii_uppercase().into())
    } else {
        Test::Contains(part.into())
    }
}

fn filter_of(test: &Test) -> LineFilter {
    LineFilter::Test(LineField::Text, test.clone())
}

fn assert_scan_agrees(replica: &Replica, all: &[String], tests: &[Test]) {
    assert_eq!(texts(replica.find(&ALL)), all);
    for test in tests {
        let expected = all.iter().filter(|text| test.passes(ValueRef::Text(text)));
        let found = texts(replica.find(&filter_of(test)));
        assert_eq!(found, Vec::from_iter(expected.cloned()), "{test:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn searches_and_deletions_agree_with_a_plain_scan(
        mut all in prop::collection::vec(text(), 60..120),
        searches in prop::collection::vec((any::<Index>(), any::<Index>(), 0..30usize, any::<bool>()), 48),
        row_group_records in 20..130usize,
        writes_strings in [prop::bool::weighted(0.8); 4],
    ) {
        let tests = Vec::from_iter(searches.iter().map(|search| test_of(&all, search)));
        let replica = Replica::new(row_group_records);
        let without_strings = Replica::new(row_group_records);
        let lines = lines_of(&all);
        for (lines, writes_strings) in lines.chunks(lines.len().div_ceil(3)).zip(writes_strings) {
            replica.store.set_writes_strings(writes_strings);
            replica.write(&[lines]);
            replica.flush();
            without_strings.write(&[lines]);
        }
        assert_scan_agrees(&replica, &all, &tests);
        replica.store.set_writes_strings(writes_strings[3]);
        replica.compact();
        assert_scan_agrees(&replica, &all, &tests);
        assert_eq!(replica.store.checksum().unwrap(), without_strings.store.checksum().unwrap());

        for test in &tests[..2] {
            replica.delete(&filter_of(test));
            all.retain(|text| !test.passes(ValueRef::Text(text)));
            assert_eq!(texts(replica.find(&ALL)), all, "{test:?}");
            replica.flush();
            replica.compact();
            assert_eq!(replica.store.stats().records, all.len() as u64, "{test:?}");
        }
        assert_scan_agrees(&replica, &all, &tests);
    }

    /// Covers the substrings that the query engine derives from regular expressions and from filters on parsed fields.
    #[test]
    fn queries_agree_with_a_plain_scan(
        all in prop::collection::vec(text(), 60..120),
        searches in prop::collection::vec((any::<Index>(), any::<Index>(), 1..20usize), 8),
    ) {
        let lines = lines_of(&all);
        let replica = flushed(&lines, 200, true);
        let without_strings = flushed(&lines, 200, false);
        for (which, from, length) in searches {
            let text: &String = which.get(&all);
            let part = substring(text, from, length);
            let regex = String::from_iter(part.chars().map(|letter| format!("\\x{{{:x}}}", u32::from(letter))));
            let after_name = text.split_once("user").unwrap().1.trim_start_matches(['"', ':', ' ', '=']);
            let user = after_name.split('"').next().unwrap();
            for stages in [
                format!("|~ `{regex}`"),
                format!("|~ `(?i){regex}.*[a-z]`"),
                format!("!~ `nobody|{regex}`"),
                format!("| json | user=`{user}`"),
                format!("| json | path=~`.*{regex}.*`"),
                format!("| logfmt | user=`{user}`"),
            ] {
                // The engine never moves a filter in front of a stage that rewrites the line. So the leading
                // `line_format` turns this query into a plain scan.
                let expected = query(&without_strings, &format!("| line_format `{{{{ __line__ }}}}` {stages}"));
                assert_eq!(query(&replica, &stages), expected, "{stages}");
            }
        }
    }
}

/// Returns the result of a query with these stages.
fn query(replica: &Replica, stages: &str) -> Vec<Entry> {
    let query = parse_lines(&format!(r#"{{app="x"}} {stages}"#), false).unwrap();
    let mut pipeline = query.pipeline();
    let page = replica.lines().page(
        &query.filter(),
        &request(Direction::Forward, usize::MAX),
        &mut |batch, visit| pipeline.run(batch, visit),
    );
    Vec::from_iter(page.unwrap().lines.into_iter().map(|(_, entry)| entry))
}

/// Returns random letters that can't be mistaken for hexadecimal digits, and so never become a variable.
fn word(number: u64) -> String {
    let bytes = xxh3_128(&number.to_le_bytes()).to_le_bytes();
    String::from_iter(bytes[..12].iter().map(|byte| char::from(b'g' + byte % 16)))
}

/// Returns lines with a varying email address and path.
pub(crate) fn requests(count: u64) -> Vec<Line> {
    let text = |number: u64| {
        let user = word(number);
        let path = word(!(number % 50));
        format!(r#"{{"level":"info","user":"{user}@example.com","n":{number},"path":"/v1/größe/{path}"}}"#)
    };
    lines_of(&Vec::from_iter((0..count).map(text)))
}

fn flushed(lines: &[Line], row_group_records: usize, writes_strings: bool) -> Replica {
    let replica = Replica::new(row_group_records);
    replica.store.set_writes_strings(writes_strings);
    replica.write(&[lines]);
    replica.flush();
    assert_eq!(replica.strings() > 0, writes_strings);
    replica
}

#[test]
fn blocks_of_both_formats_are_merged_into_the_format_that_is_allowed() {
    let lines = requests(120);
    for writes_strings in [false, true] {
        let replica = flushed(&lines[..30], 200, true);
        for (lines, has_strings) in lines[30..].chunks(30).zip([false, true, false]) {
            replica.store.set_writes_strings(has_strings);
            replica.write(&[lines]);
            replica.flush();
        }
        let checksum = replica.store.checksum().unwrap();
        replica.store.set_writes_strings(writes_strings);
        replica.compact();
        assert_eq!(replica.store.stats().blocks, 1);
        assert_eq!(replica.strings(), if writes_strings { 170 } else { 0 });
        assert_eq!(replica.store.checksum().unwrap(), checksum);
    }
}

#[test]
fn a_word_in_a_string_is_found_by_the_index_and_erased() {
    let lines = requests(1_000);
    let replica = flushed(&lines, 100, true);
    let filter = contains(&word(777)[1..]);
    assert_eq!(texts(replica.find(&filter)), [&*lines[777].text]);
    assert!(tables_read(&replica, &filter) <= 2);
    replica.delete(&filter);
    replica.flush();
    replica.compact();
    assert_eq!(replica.store.stats().records, 999);
}

#[test]
fn random_strings_get_no_keys_and_are_still_found() {
    let text = |number| format!("level=info request={}{}", word(number), word(!number));
    let lines = lines_of(&Vec::from_iter((0..1_000).map(text)));
    let replica = flushed(&lines, 4_096, true);
    assert_eq!(texts(replica.find(&contains(&word(777)))), [text(777)]);
    // The random letters of a line carry twelve bytes of entropy. Index keys for them would add more than twenty bytes
    // per line.
    let disk_bytes = replica.store.stats().disk_bytes;
    assert!(disk_bytes < 14_000, "{disk_bytes}");
}

#[test]
fn strings_keep_their_keys_up_to_the_limit() {
    // Each string is one gram, the four-character unit that the index has keys for. The grams all have different
    // hashes, so the index counts every one of them.
    let gram = |number: u32| {
        let letter = |digit: u32| char::from(b'g' + (number / 16u32.pow(digit) % 16) as u8);
        String::from_iter([0, 1, 2, 3].map(letter))
    };
    for (grams, tables) in [(4_096, 0), (4_097, 1)] {
        let values = Vec::from_iter((0..grams).map(|number| format!("a={} ", gram(number))));
        let lines = lines_of(&Vec::from_iter(values.chunks(100).map(<[String]>::concat)));
        let replica = flushed(&lines, 4_096, true);
        assert_eq!(tables_read(&replica, &contains("zzzz")), tables, "{grams}");
    }
}

#[test]
fn a_line_is_not_missing_whichever_format_stores_it() {
    let lines = requests(100);
    let message = encode_message(line_table(&Vec::from_iter(&lines)));
    for writes_strings in [false, true] {
        let replica = flushed(&lines[..70], 100, writes_strings);
        replica.store.set_writes_strings(true);
        assert_eq!(missing_part(&replica.store, TENANT, &message).unwrap().0, 30);
    }
}
