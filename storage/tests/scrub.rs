//! A scrub finds damage in every kind of row and in the files, and so do other readers.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use quorate_series::{Histogram, Labels, MatchOp, Matcher, SampleColumns};
use quorate_storage::{
    CF_CHUNKS, CF_SERIES, CF_SHARD_META, Compaction, Limits, PartBuilder, Scrub, SelectLimits, Shard,
    StorageError, encode_limits_entry, encode_write_entry,
};

use crate::support::{BASE_MS, Disk, Node, Replica, labels};

const DAY_MS: i64 = 86_400_000;
const LATER_MS: i64 = BASE_MS + 10 * DAY_MS;

/// Writes and flushes noise, which doesn't compress, with histograms and exemplars.
fn write(replica: &mut Replica, now_ms: i64, series: std::ops::Range<usize>, samples: i64) {
    let mut part = PartBuilder::new("acme", 1);
    let mut noise = now_ms as u64;
    for series in series {
        let ordinal = part.series(labels(series).as_bytes());
        for step in 0..samples {
            noise = noise.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            part.sample(ordinal, now_ms - samples + step, f64::from_bits(noise >> 2));
        }
        part.histogram(ordinal, now_ms, &Histogram::default());
        // Only the later series get an exemplar, because a series with an exemplar never ends.
        if now_ms >= LATER_MS {
            part.exemplar(ordinal, now_ms, 0.5, &Labels::empty());
        }
    }
    replica.append(encode_write_entry(now_ms, &[part.finish()]));
    replica.node.flush();
}

/// Returns a replica with ended series, and with two blocks of one day that a compaction would merge.
fn filled(samples: i64) -> Replica {
    let mut replica = Replica::new();
    let limits = Limits {
        retention_ms: 400 * DAY_MS as u64,
        active_series: true,
        ..Limits::default()
    };
    replica.append(encode_limits_entry(BASE_MS, &limits));
    write(&mut replica, BASE_MS, 0..3, 5);
    write(&mut replica, BASE_MS + 5 * DAY_MS, 3..13, 5);
    write(&mut replica, LATER_MS, 3..13, samples);
    write(&mut replica, LATER_MS + 60_000, 3..13, samples);
    replica
}

fn finish(shard: &Shard, mut scrub: Scrub) -> Result<u64, StorageError> {
    while shard.scrub_step(&mut scrub)?.is_some() {}
    Ok(scrub.bytes())
}

fn scrub(shard: &Shard) -> Result<u64, StorageError> {
    finish(shard, shard.begin_scrub())
}

/// A key and its value.
type Row = (Box<[u8]>, Box<[u8]>);

fn rows(node: &Node, family: &str) -> Vec<Row> {
    let cf = node.db.cf_handle(family).unwrap();
    let rows = node.db.iterator_cf(&cf, rocksdb::IteratorMode::Start);
    rows.map(Result::unwrap).collect()
}

/// Checks SCB-3.
#[test]
fn a_flipped_bit_is_found_in_each_kind_of_row() {
    let replica = filled(5);
    let node = &replica.node;
    let mut kinds = BTreeSet::new();
    for family in [CF_CHUNKS, CF_SERIES, CF_SHARD_META] {
        let cf = node.db.cf_handle(family).unwrap();
        for (key, value) in rows(node, family) {
            kinds.insert(format!(
                "{family} {}",
                key.get(20).map_or('-', |kind| char::from(*kind))
            ));
            for at in [0, value.len() / 2, value.len() - 1] {
                let mut damaged = value.clone();
                damaged[at] ^= 4;
                node.db.put_cf(&cf, &key, &damaged).unwrap();
                let found = scrub(&node.shard).is_err_and(|error| error.is_damage());
                assert!(
                    found && node.shard.damage().is_some(),
                    "{family}, byte {at} of {key:02x?}"
                );
            }
            node.db.put_cf(&cf, &key, &value).unwrap();
            scrub(&node.shard).unwrap();
            assert!(node.shard.damage().is_none());
        }
    }
    assert_eq!(
        Vec::from_iter(kinds).join(", "),
        "chunks H, chunks S, chunks T, series A, series I, series L, series T, series X, shard_meta -"
    );
}

/// Checks SCB-1.
#[test]
fn damage_that_a_reader_finds_during_a_scrub_is_not_forgotten() {
    let replica = filled(5);
    let node = &replica.node;
    let cf = node.db.cf_handle(CF_CHUNKS).unwrap();
    let (key, intact) = rows(node, CF_CHUNKS).remove(0);
    // Damages the row, lets a second scrub find that, and repairs the row. To the first scrub, this looks like damage
    // in a row that it has already checked.
    let find_damage = || {
        node.db.put_cf(&cf, &key, b"damaged").unwrap();
        assert!(scrub(&node.shard).unwrap_err().is_damage());
        node.db.put_cf(&cf, &key, &intact).unwrap();
    };

    // In the second round, the replica has damage already when the scrub begins.
    for round in 0..2 {
        let begun = node.shard.begin_scrub();
        find_damage();
        assert!(finish(&node.shard, begun).unwrap_err().is_damage(), "{round}");
        assert!(node.shard.damage().is_some(), "{round}");
    }

    scrub(&node.shard).unwrap();
    assert!(node.shard.damage().is_none());
}

#[test]
fn a_missing_row_of_samples_is_found() {
    let replica = filled(5);
    let node = &replica.node;
    let cf = replica.node.db.cf_handle(CF_CHUNKS).unwrap();
    node.db.delete_cf(&cf, &rows(node, CF_CHUNKS)[0].0).unwrap();
    let error = scrub(&node.shard).unwrap_err().to_string();
    assert!(error.contains("rows were written"), "{error}");
}

#[test]
fn every_row_is_read_once_in_small_steps() {
    let replica = filled(20_000);
    let shard = &replica.node.shard;
    let mut steps = Vec::new();
    let mut scrub = shard.begin_scrub();
    while let Some(bytes) = shard.scrub_step(&mut scrub).unwrap() {
        steps.push(bytes);
    }
    let all = [CF_CHUNKS, CF_SERIES]
        .into_iter()
        .flat_map(|family| rows(&replica.node, family));
    assert_eq!(
        scrub.bytes(),
        all.map(|(key, value)| (key.len() + value.len()) as u64)
            .sum::<u64>()
    );
    assert!(
        (1 << 20..5 << 18).contains(steps.iter().max().unwrap()),
        "{steps:?}"
    );
}

#[test]
fn a_scrub_keeps_no_compacted_rows_on_the_disk() {
    let replica = filled(5);
    let node = &replica.node;
    let mut begun = node.shard.begin_scrub();
    node.shard.scrub_step(&mut begun).unwrap();
    assert!(node.compact_and_swap());
    let stored: BTreeSet<Vec<u8>> = rows(node, CF_CHUNKS)
        .iter()
        .map(|(key, _)| key[..20].to_vec())
        .collect();
    assert_eq!(stored.len() as u64, node.shard.stats().generations);
    finish(&node.shard, begun).unwrap();
}

/// Flips a bit in the middle of the largest file while the database is closed.
fn with_a_rotten_file() -> Replica {
    let mut replica = filled(2_000);
    let files = replica.node.shard.files().unwrap().into_iter();
    let file = files.max_by_key(|file| file.metadata().unwrap().len()).unwrap();
    let other = Disk::new();
    replica.node = other.open();
    let mut bytes = std::fs::read(&file).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&file, bytes).unwrap();
    replica.node = replica.disk.open();
    assert!(replica.node.shard.damage().is_none());
    replica
}

#[test]
fn a_scrub_a_query_and_a_compaction_each_note_a_rotten_block() {
    let readers: [fn(&Node) -> bool; 3] = [
        |node| scrub(&node.shard).is_err(),
        |node| {
            let all = [Matcher::new(MatchOp::Eq, "__name__", "m").unwrap()];
            let selected = node
                .shard
                .select("acme", &all, 0, i64::MAX, &SelectLimits::default());
            let mut selected = selected.unwrap().into_iter();
            selected.any(|series| series.samples(&mut SampleColumns::new()).is_err())
        },
        |node| {
            node.shard
                .compact(Compaction::All, &mut |_| ControlFlow::Continue(()))
                .is_err()
        },
    ];
    for (number, fails) in readers.into_iter().enumerate() {
        let replica = with_a_rotten_file();
        assert!(fails(&replica.node), "reader {number}");
        let damage = replica.node.shard.damage().unwrap().to_string();
        assert!(damage.contains("checksum"), "reader {number}: {damage}");
    }
}

#[test]
fn a_replica_whose_first_blocks_are_rotten_is_listed_and_erased_and_keeps_no_other_from_opening() {
    let replica = filled(5);
    let node = &replica.node;
    let files = replica.node.shard.files().unwrap();
    for file in &files {
        let mut bytes = std::fs::read(file).unwrap();
        bytes[10] ^= 1;
        std::fs::write(file, bytes).unwrap();
    }
    assert!(scrub(&node.shard).unwrap_err().is_damage());
    // This other replica must still open, although its keys come just before the damaged ones.
    node.store.open_shard(1, 4).unwrap();
    assert_eq!(node.store.stored_replicas().unwrap(), [(1, 5)]);
    assert!(
        node.store
            .drop_shard(1, 5, &mut || ControlFlow::Continue(()))
            .unwrap()
    );
    assert!(replica.disk.is_empty(node, CF_CHUNKS));
}
