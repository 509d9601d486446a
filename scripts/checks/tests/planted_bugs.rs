//! Checks that every planted bug and crash point is listed. An unlisted name is an error in a build with planted bugs,
//! but only the long tier of tests makes that build.

use crate::repository::{files, read, root, shown};

#[test]
fn every_planted_bug_and_crash_point_is_listed() {
    let lists = read(&root().join("lib/fault/src/switched.rs"));
    let mut used = 0;
    let mut unlisted = Vec::new();
    for file in files(&root(), "rs") {
        let source = read(&file);
        let calls = ["mutant!(", "crash_point!("].map(|call| source.split(call).skip(1));
        let arguments = calls.into_iter().flatten().map(str::trim_start);
        for (name, _) in arguments.filter_map(|text| text.strip_prefix('"')?.split_once('"')) {
            used += 1;
            if !file.ends_with(file!()) && !lists.contains(&format!("\"{name}\",")) {
                unlisted.push(format!("{}: {name}", shown(&file)));
            }
        }
    }
    assert!(used > 100, "only {used} were found");
    assert!(
        unlisted.is_empty(),
        "add these to lib/fault/src/switched.rs: {unlisted:#?}"
    );
}
