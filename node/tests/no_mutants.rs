//! The program that people run contains no planted bug: not one of their names is in it.

use std::collections::BTreeSet;
use std::path::Path;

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

/// Which of `names` occur in `program`, in one pass over it.
fn occurring<'n>(program: &[u8], names: &'n [String]) -> BTreeSet<&'n str> {
    let pair = |bytes: &[u8]| usize::from(bytes[0]) << 8 | usize::from(bytes[1]);
    let mut begins = vec![Vec::new(); 1 << 16];
    for name in names {
        begins[pair(name.as_bytes())].push(name.as_str());
    }
    let mut found = BTreeSet::new();
    for (at, two) in program.windows(2).enumerate() {
        let candidates = &begins[pair(two)];
        found.extend(
            candidates
                .iter()
                .filter(|name| program[at..].starts_with(name.as_bytes())),
        );
    }
    found
}

#[test]
fn quorate_contains_no_mutant_and_no_crash_point() {
    let program = std::fs::read(env!("CARGO_BIN_EXE_quorate")).unwrap();
    let mut looked_for = vec!["QUORATE_MUTANT".to_owned(), "QUORATE_CRASH_AT".to_owned()];
    looked_for.extend(names());
    assert!(looked_for.len() > 30, "{looked_for:?}");
    let there = "disk_reserve_bytes".to_owned();
    looked_for.push(there.clone());
    assert_eq!(occurring(&program, &looked_for), BTreeSet::from([there.as_str()]));
}
