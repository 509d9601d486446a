//! The fuzzer's seeds, and small changes of them.

use proptest::prelude::*;
use proptest::sample::{Index, select};
use quorate_logql_checks::check;

fn seeds() -> Vec<Vec<u8>> {
    let folder = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../query/logql/fuzz/seeds/logql-query"
    );
    let mut paths: Vec<_> = std::fs::read_dir(folder)
        .unwrap()
        .map(|file| file.unwrap().path())
        .collect();
    paths.sort();
    paths.iter().map(|path| std::fs::read(path).unwrap()).collect()
}

#[test]
fn the_seeds_pass() {
    assert!(seeds().iter().filter(|seed| check(seed)).count() >= 5);
}

proptest! {
    #[test]
    fn changed_seeds_pass(
        mut seed in select(seeds()),
        changes in prop::collection::vec((any::<Index>(), 0..4_usize, select(&b"\"\\{}[]()<>=,|. 09ue-\n\xc3"[..])), 1..4),
    ) {
        for (at, removed, byte) in changes {
            let at = at.index(seed.len());
            seed.splice(at..(at + removed).min(seed.len()), [byte]);
        }
        check(&seed);
    }
}
