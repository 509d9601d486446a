//! The released program contains no planted bug: none of the bugs' names occurs in it.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

/// The names of all planted bugs and crash points.
fn names() -> Vec<String> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../lib/fault/src/switched.rs");
    let text = std::fs::read_to_string(path).unwrap();
    let lists = ["MUTANTS: &[&str] = &[", "CRASH_POINTS: &[&str] = &["].map(|list| {
        let (_, rest) = text.split_once(list).unwrap();
        rest.split_once(']').unwrap().0
    });
    let quoted = lists.iter().flat_map(|list| list.split('"').skip(1).step_by(2));
    quoted.map(str::to_owned).collect()
}

/// Returns which of `names` occur in `program`. It uses `grep`, because a loop in this unoptimised test would take
/// twenty seconds.
fn occurring(program: &str, names: &[String]) -> BTreeSet<String> {
    let mut grep = Command::new("grep");
    grep.env("LC_ALL", "C");
    grep.args([
        "--text",
        "--only-matching",
        "--fixed-strings",
        &names.join("\n"),
        program,
    ]);
    let found = String::from_utf8(grep.output().unwrap().stdout).unwrap();
    found.lines().map(str::to_owned).collect()
}

#[test]
fn quorate_contains_no_mutant_and_no_crash_point() {
    let program = crate::support::binary();
    let mut looked_for = vec!["QUORATE_MUTANT".to_owned(), "QUORATE_CRASH_AT".to_owned()];
    looked_for.extend(names());
    assert!(looked_for.len() > 30, "{looked_for:?}");
    let there = "disk_reserve_bytes".to_owned();
    looked_for.push(there.clone());
    assert_eq!(
        occurring(program.to_str().unwrap(), &looked_for),
        BTreeSet::from([there])
    );
}
