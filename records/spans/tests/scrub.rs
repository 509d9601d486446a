//! Scrubs, damage that readers detect, and the verification of a store that isn't open.

use std::path::Path;

use quorate_attribute::Attribute;
use quorate_records::{Options, Position, Store, StoreError, verify_directory};
use quorate_span::{Span, TraceId};
use quorate_span_store::SPANS;

use crate::random::Random;
use crate::replica::{Replica, TENANT, reader, scrub, small, span};

const STEP_BYTES: u64 = 1 << 20;

fn flip(path: &Path, at: impl Fn(usize) -> usize) {
    let mut bytes = std::fs::read(path).unwrap();
    let at = at(bytes.len());
    bytes[at] ^= 1;
    std::fs::write(path, bytes).unwrap();
}

/// Returns a replica with one block, whose scrub takes more than two steps.
fn large() -> Replica {
    let replica = Replica::new(Options::default());
    let mut random = Random::new(1);
    let noisy = |id| {
        let noise = (0..1_024).flat_map(|_| random.below(u64::MAX).to_le_bytes());
        let value = quorate_attribute::Value::Bytes(Vec::from_iter(noise).into());
        Span {
            attributes: vec![Attribute::new("noise", value)],
            ..span(1, id)
        }
    };
    replica.write(&Vec::from_iter((1..300).map(noisy)));
    replica.flush();
    replica
}

fn with_one_span() -> Replica {
    let replica = Replica::new(small());
    replica.write(&[span(1, 1)]);
    replica.flush();
    replica
}

#[test]
fn a_scrub_reads_every_byte_in_small_steps_and_keeps_no_file() {
    let replica = large();
    let steps = scrub(&replica.store).unwrap();
    assert_eq!(steps.iter().sum::<u64>(), replica.store.stats().disk_bytes);
    assert_eq!(steps.iter().max(), Some(&STEP_BYTES));
    let block = replica.files("QRGN").remove(0);
    flip(&block, |length| length / 2);
    assert!(scrub(&replica.store).unwrap_err().is_damage());
    flip(&block, |length| length / 2);

    let mut begun = replica.store.begin_scrub();
    while replica.store.scrub_step(&mut begun).unwrap() != Some(STEP_BYTES) {}
    replica.expire(1);
    replica.settle();
    assert!(!block.exists());
    assert_eq!(replica.store.scrub_step(&mut begun).unwrap(), Some(0));
    assert_eq!(replica.store.scrub_step(&mut begun).unwrap(), None);
}

/// Checks SCB-1.
#[test]
fn a_store_that_has_met_damage_says_so_and_sends_no_snapshot() {
    let replica = with_one_span();
    let store = &replica.store;
    let block = replica.files("QRGN").remove(0);
    let mut earlier = store.begin_scrub();
    for _ in 1..store.files().len() {
        assert!(store.scrub_step(&mut earlier).unwrap().is_some());
    }
    let intact = std::fs::read(&block).unwrap();
    std::fs::write(&block, vec![0; intact.len()]).unwrap();
    assert!(store.damage().is_none());
    assert!(reader(store, TENANT).trace(TraceId(1), 9, usize::MAX).is_err());
    let said = store.damage().unwrap().to_string();
    assert!(said.contains(block.to_str().unwrap()), "{said}");

    // The file is repaired, but only a scrub that began after the damage was found may declare the store intact.
    std::fs::write(&block, intact).unwrap();
    assert!(store.scrub_step(&mut earlier).unwrap_err().is_damage());
    assert!(store.snapshot().unwrap().next_chunk().unwrap_err().is_damage());
    scrub(store).unwrap();
    assert!(store.snapshot().unwrap().next_chunk().is_ok());
}

/// Checks SCB-1.
#[test]
fn damage_that_is_found_again_during_a_scrub_is_not_forgotten() {
    let replica = with_one_span();
    let store = &replica.store;
    let block = replica.files("QRGN").remove(0);
    let find_damage = || {
        flip(&block, |length| length / 2);
        assert!(scrub(store).unwrap_err().is_damage());
        flip(&block, |length| length / 2);
    };
    find_damage();
    let mut begun = store.begin_scrub();
    for _ in 1..store.files().len() {
        assert!(store.scrub_step(&mut begun).unwrap().is_some());
    }

    find_damage();

    assert!(store.scrub_step(&mut begun).unwrap_err().is_damage());
    assert!(store.damage().is_some());
}

/// Checks SCB-3.
#[test]
fn each_file_that_is_damaged_or_missing_is_found_whether_the_store_is_open_or_not() {
    let replica = with_one_span();
    let store = &replica.store;
    let dir = replica.dir.path();
    let orphan = dir.join("7.tmp");
    std::fs::write(&orphan, "left by a crash").unwrap();
    let sound = verify_directory(&SPANS, dir, None);
    assert_eq!(
        (sound.files, sound.bytes, sound.problems.len()),
        (2, store.stats().disk_bytes, 0)
    );
    assert!(orphan.exists(), "the check changes nothing");
    for path in store.files() {
        let intact = std::fs::read(&path).unwrap();
        let harms: [fn(&Path); 2] = [
            |path| flip(path, |length| length - 1),
            |path| std::fs::remove_file(path).unwrap(),
        ];
        for harm in harms {
            harm(&path);
            assert!(scrub(store).is_err());
            let mut found = verify_directory(&SPANS, dir, None).problems;
            found.extend(store.damage());
            let names_it = found
                .iter()
                .map(|error| error.to_string().contains(path.to_str().unwrap()));
            assert_eq!(Vec::from_iter(names_it), [true; 2], "{found:?}");
            std::fs::write(&path, &intact).unwrap();
            scrub(store).unwrap();
        }
    }
    Store::erase(dir).unwrap();
    assert!(verify_directory(&SPANS, dir, None).problems.is_empty());
}

#[test]
fn a_store_that_lacks_purged_entries_is_not_sound() {
    let problems = |dir: &Path, purged| verify_directory(&SPANS, dir, purged).problems.len();
    let replica = with_one_span();
    let dir = replica.dir.path();
    let durable = replica.store.durable().0;
    let later = durable.map(|Position { term, index }| Position {
        term,
        index: index + 1,
    });
    assert_eq!((problems(dir, durable), problems(dir, later)), (0, 1));
    let parent = tempfile::tempdir().unwrap();
    let lost = parent.path().join("lost");
    assert_eq!((problems(&lost, None), problems(&lost, durable)), (0, 1));
    drop(Store::open(&SPANS, &lost, Options::default()).unwrap());
    assert_eq!((problems(&lost, None), problems(&lost, durable)), (0, 1));
}

#[test]
fn a_checksum_that_is_stopped_is_no_damage() {
    let replica = with_one_span();
    let stopped = replica.store.checksum_unless(&|| true);
    assert!(matches!(stopped, Err(StoreError::Stopped)), "{stopped:?}");
    assert!(replica.store.damage().is_none());
}
