//! Tests that the encoding of lines doesn't change, and that no damage makes a reader panic.

use std::path::PathBuf;
use std::sync::Arc;

use quorate_attribute::{Test, Window};
use quorate_golden as golden;
use quorate_line::{Direction, Line, LineField, LineFilter, LineStream};
use quorate_line_store::{LINES, line_table, stored_filter, unchanged};
use quorate_records::{Command, PartOutcome, encode_entry, encode_part};

use crate::replica::{ALL, Replica, TENANT, contains, labels, line, request, texts};
use crate::strings::requests;

/// Lines with every kind of slot and of column.
fn examples() -> Vec<Line> {
    let stream = Arc::new(LineStream::new(
        labels(&[("service_name", "shop")]),
        labels(&[("host", "h")]),
    ));
    let numbered = |number: u64| Line {
        stream: stream.clone(),
        metadata: labels(&[("detected_level", "info")]),
        ..line(
            "",
            number * 7_000_000,
            &format!(
                "00:00:00.{:03} n={number} id=0x{:04x}",
                number * 7,
                number % 3 * 20_011
            ),
        )
    };
    let each_slot = "007 10.0.0.1 3f2504e0-4f89-11d3-9a0c-0305e82c3301 3F2504E0-4F89-11D3-9A0C-0305E82C3301 \
                     4bf92f3577b34da6a3 0xAB 23:59:59 01:02:03,5 größe";
    (0..24)
        .map(numbered)
        .chain([line("x", u64::MAX, each_slot)])
        .collect()
}

fn part() -> bytes::Bytes {
    encode_part(TENANT, line_table(&Vec::from_iter(&examples())), 1)
}

fn block_of(replica: &Replica) -> PathBuf {
    let is_block = |path: &PathBuf| std::fs::read(path).unwrap().starts_with(b"QRGN");
    replica.store.files().into_iter().find(is_block).unwrap()
}

#[test]
fn formats_are_those_of_the_golden_files() {
    golden::check("part", &part());
    let ignoring_case = LineFilter::Test(LineField::Text, Test::ContainsIgnoringCase("B".into()));
    let deletion = Command::Delete {
        tenant: TENANT.into(),
        filter: stored_filter(&LineFilter::All(vec![contains("a"), ignoring_case])),
        window: Window::ALL,
    };
    golden::check("entry-delete", &encode_entry(&LINES, 1_000, &deletion));
    let replica = Replica::new(100);
    replica.apply(&Command::Write(vec![part()]));
    replica.flush();
    golden::check("block", &std::fs::read(block_of(&replica)).unwrap());
    let expected = Vec::from_iter(examples().into_iter().map(|line| line.text));
    assert_eq!(texts(replica.reopen().find(&ALL)), expected);
}

/// Returns a replica with one block, whose row group stores field values as strings in a dictionary.
fn with_strings() -> Replica {
    let replica = Replica::new(100);
    replica.store.set_writes_strings(true);
    replica.write(&[&requests(60)]);
    replica.flush();
    assert_eq!(replica.strings(), 110);
    replica
}

#[test]
fn a_block_with_strings_is_that_of_its_golden_file() {
    let replica = with_strings();
    golden::check("block-strings", &std::fs::read(block_of(&replica)).unwrap());
    let expected = Vec::from_iter(requests(60).into_iter().map(|line| line.text));
    assert_eq!(texts(replica.reopen().find(&ALL)), expected);
}

/// The test repairs the checksum, so that the damage reaches the decoders, as the output of a faulty encoder would.
#[test]
fn a_malformed_part_is_refused_or_never_fails_reads_and_flushes() {
    let replica = Replica::new(100);
    let part = part();
    let mut refused = 0;
    let content = &part[..part.len() - 4];
    for (number, (offset, change)) in (0..content.len())
        .flat_map(|offset| [(offset, 1), (offset, 0x80)])
        .enumerate()
    {
        let mut damaged = content.to_vec();
        // Change the fingerprint, so that the part isn't dropped as a duplicate.
        damaged[6..14].copy_from_slice(&(number as u64).to_le_bytes());
        damaged[offset] ^= change;
        damaged.extend(crc32c::crc32c(&damaged).to_le_bytes());
        refused +=
            usize::from(replica.apply(&Command::Write(vec![damaged.into()])) == [PartOutcome::Malformed]);
    }
    let checksum = replica.store.checksum().unwrap();
    let found = replica.find(&contains("n=1"));
    assert!(refused > 0 && !found.is_empty());
    replica.flush();
    assert_eq!(
        (replica.store.checksum().unwrap(), replica.find(&contains("n=1"))),
        (checksum, found)
    );
}

#[test]
fn a_damaged_block_gives_an_error_or_the_right_lines() {
    let replica = Replica::new(100);
    replica.apply(&Command::Write(vec![part()]));
    replica.flush();
    damage_each_byte(&replica);
    damage_each_byte(&with_strings());
}

fn damage_each_byte(replica: &Replica) {
    let path = block_of(replica);
    let expected = replica.find(&contains("größe"));
    let bytes = std::fs::read(&path).unwrap();
    let mut errors = 0;
    for offset in 0..bytes.len() {
        let mut damaged = bytes.clone();
        damaged[offset] ^= 0x10;
        std::fs::write(&path, damaged).unwrap();
        match replica.lines().page(
            &contains("größe"),
            &request(Direction::Forward, 99),
            &mut unchanged,
        ) {
            Ok(page) => assert_eq!(
                Vec::from_iter(page.lines.into_iter().map(|(_, entry)| entry)),
                expected
            ),
            Err(_) => errors += 1,
        }
    }
    assert!(errors > bytes.len() / 2, "{errors}");
}
