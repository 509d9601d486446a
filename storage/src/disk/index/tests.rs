//! Tests of index blocks in a real database, compared with testing every series one by one.

use std::collections::BTreeSet;

use proptest::prelude::*;
use quorate_series::varint::put_bytes;
use quorate_series::{Labels, MatchOp, Matcher};
use roaring::RoaringBitmap;

use super::{ALL_TIME, DiskIndex, EndedSeries, IndexBlock, IndexBlocks, Selection, rows, write_block};
use crate::disk::rows::{CF_SERIES, Db, ReplicaKey, column_families};

const KEY: ReplicaKey = ReplicaKey { shard: 1, replica: 2 };

type Rows = Vec<(Vec<u8>, Vec<u8>)>;

fn rows_of(series: &[(EndedSeries, Labels)]) -> (IndexBlock, Rows) {
    let mut rows = Rows::new();
    let block = write_block(7, series.to_vec(), &mut |key, row| {
        rows.push((key.to_vec(), row.to_vec()));
        Ok(())
    });
    assert!(
        rows.is_sorted_by(|a, b| a.0 < b.0),
        "an SST file takes ascending keys"
    );
    (block.unwrap(), rows)
}

/// A database with one block.
struct Stored {
    db: Db,
    index_blocks: IndexBlocks,
    _dir: tempfile::TempDir,
}

impl Stored {
    fn new(block: IndexBlock, rows: &Rows) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut options = rocksdb::Options::default();
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        let db = Db::open_cf_descriptors(&options, dir.path(), column_families(None)).unwrap();
        for (key, row) in rows {
            let key = [&KEY.index_block(0, block.number), &key[..]].concat();
            db.put_cf(&db.cf_handle(CF_SERIES).unwrap(), key, row).unwrap();
        }
        let index_blocks = IndexBlocks {
            next_number: block.number + 1,
            by_tenant: [("acme".to_owned(), vec![block])].into(),
        };
        Self {
            db,
            index_blocks,
            _dir: dir,
        }
    }

    fn reader(&self) -> super::IndexBlockReader<'_> {
        DiskIndex::new(&self.db, KEY, None).reader(self.index_blocks.of("acme")[0])
    }
}

fn three() -> Vec<(EndedSeries, Labels)> {
    let series = |(id, pod): (u32, &str)| {
        let ended = EndedSeries {
            id,
            metric: 0xfeed,
            oldest_ms: 1_700_000_000_000 + i64::from(id),
            newest_ms: 1_700_000_900_000,
            with_histograms: id == 9,
        };
        (
            ended,
            Labels::from_pairs([("__name__", "up"), ("pod", pod)]).unwrap(),
        )
    };
    [(3, "a"), (9, "b"), (70_000, "a")].map(series).to_vec()
}

#[test]
fn golden() {
    let (block, rows) = rows_of(&three());
    let mut bytes = Vec::new();
    for (key, row) in &rows {
        put_bytes(&mut bytes, key);
        put_bytes(&mut bytes, row);
    }
    crate::golden::check("index-block-v1", &bytes);
    let mut found = Vec::new();
    let none = RoaringBitmap::new();
    let stored = Stored::new(block, &rows);
    let read = stored
        .reader()
        .each(Selection::within(ALL_TIME, &none), |mut one| {
            one.labels().map(|labels| found.push((one.series, labels)))
        });
    read.unwrap();
    assert_eq!(found, three());
}

#[test]
fn a_row_that_is_missing_or_damaged_is_an_error() {
    let (block, rows) = rows_of(&three());
    Stored::new(block, &rows).reader().check_rows().unwrap();
    for at in 0..rows.len() {
        let mut damaged = rows.clone();
        damaged[at].1[1] ^= 4;
        assert!(Stored::new(block, &damaged).reader().check_rows().is_err());
        damaged.remove(at);
        assert!(Stored::new(block, &damaged).reader().check_rows().is_err());
    }
}

fn matcher() -> impl Strategy<Value = Matcher> {
    let op = proptest::sample::select(&[MatchOp::Eq, MatchOp::Ne, MatchOp::Re, MatchOp::Nre][..]);
    let values = [
        "", "a", "ab", "a.*", "a|b", ".*", ".+", "[ab]+", "zz", "b?", "a|", ".*b", "a1.*", "a17|b3",
    ];
    let names = ["x", "xy", "y", "long", "absent"];
    (
        op,
        proptest::sample::select(names.to_vec()),
        proptest::sample::select(values.to_vec()),
    )
        .prop_map(|(op, name, value)| Matcher::new(op, name, value).unwrap())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]

    #[test]
    fn a_block_answers_as_testing_every_series_does(
        kinds in proptest::collection::vec(
            (proptest::collection::btree_map("x|xy|y", "[ab]{1,2}", 1..4), 0u32..3, 0i64..50, 0i64..20), 1..20),
        copies in prop_oneof![Just(1u32), Just(70)],
        questions in proptest::collection::vec(
            (proptest::collection::vec(matcher(), 0..3), 0i64..150, 0i64..150, 1usize..9), 1..12),
    ) {
        let mut all = Vec::new();
        for copy in 0..copies {
            for (pairs, metric, oldest_ms, length) in &kinds {
                // Every other copy gets a long value, so that the values fill several rows.
                let long = (copy % 2 == 1).then(|| ("long".to_owned(), format!("a{copy}{}", "b".repeat(600))));
                let oldest_ms = oldest_ms + i64::from(copy);
                let series = EndedSeries {
                    id: all.len() as u32 * 3 + 1,
                    metric: *metric,
                    oldest_ms,
                    newest_ms: oldest_ms + length,
                    with_histograms: length % 2 == 0,
                };
                all.push((series, Labels::from_pairs(pairs.clone().into_iter().chain(long)).unwrap()));
            }
        }
        let (block, rows) = rows_of(&all);
        let stored = Stored::new(block, &rows);
        let reader = stored.reader();
        all.sort_by_key(|(series, _)| (series.metric, series.id));
        prop_assert_eq!(reader.ids().unwrap(), all.iter().map(|(series, _)| series.id).collect());
        for (_, labels) in all.iter().step_by(97) {
            let mut found = Vec::new();
            reader.find(labels, |series| found.push(series)).unwrap();
            let same = all.iter().filter(|(_, other)| other == labels);
            prop_assert_eq!(found, same.map(|(series, _)| *series).collect::<Vec<_>>());
        }
        for (matchers, start_ms, length, step) in questions {
            let deleted: RoaringBitmap = (0..5000).step_by(step).filter(|_| step > 4).collect();
            let selection = Selection { matchers: &matchers, window_ms: (start_ms, start_ms + length), deleted: &deleted };
            let mut expected = all.clone();
            expected.retain(|(series, labels)| {
                let passes = |matcher: &Matcher| matcher.matches(labels.get(matcher.name()).unwrap_or(""));
                series.overlaps(selection.window_ms) && !deleted.contains(series.id) && matchers.iter().all(passes)
            });
            let mut found = Vec::new();
            reader.each(selection, |mut one| one.labels().map(|labels| found.push((one.series, labels)))).unwrap();
            prop_assert_eq!(&found, &expected);
            let mut names = BTreeSet::new();
            reader.add_names(selection, &mut names).unwrap();
            let pairs = || expected.iter().flat_map(|(_, labels)| labels);
            prop_assert_eq!(names, pairs().map(|(name, _)| name.to_owned()).collect());
            for wanted in ["x", "long"] {
                let mut values = Vec::new();
                reader.add_values(selection, wanted, &mut values).unwrap();
                let of_name: BTreeSet<&str> = pairs().filter(|(name, _)| *name == wanted).map(|(_, value)| value).collect();
                prop_assert_eq!(BTreeSet::from_iter(values.iter().map(String::as_str)), of_name);
            }
        }
    }

    #[test]
    fn garbage_with_a_fitting_checksum_never_panics(fields in proptest::collection::vec(any::<u8>(), 0..60)) {
        let row = rows::row(|out| out.extend(&fields));
        if let Ok((series, mut labels)) = rows::decode_series(&row) {
            (0..=series.len()).for_each(|at| _ = labels.write(at, &mut Vec::new()));
        }
        let _ = rows::decode_ids(&row);
        let _ = rows::positions_of(&row, 5).map(Iterator::count);
        let _ = rows::any_run(&fields, 100, |run| {
            assert!(run.start < run.end && run.end <= 100);
            false
        });
    }
}
