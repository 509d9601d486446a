//! Tests of snapshots that are interrupted, damaged or backed up, or that are installed while other work is running.

use std::collections::HashMap;
use std::sync::Once;

use bytes::Bytes;
use quorate_records::{PartOutcome, Position, StoreError};
use quorate_span::Filter;

use crate::replica::{Replica, at, chunks, small, span};

fn sender() -> Replica {
    let replica = Replica::new(small());
    for id in 1..=3 {
        replica.write(&[span(id, 1)]);
        replica.flush();
    }
    replica
}

#[test]
fn an_interrupted_snapshot_is_resumed_after_a_restart() {
    let sender = sender();
    let receiver = Replica::new(small());
    assert!(receiver.store.snapshot().is_err());
    let all = chunks(&mut sender.store.snapshot().unwrap());
    let mut install = receiver.store.begin_install().unwrap();
    [&all[0][..], &[], &all[1]]
        .iter()
        .for_each(|chunk| install.write(chunk).unwrap());
    drop(install);
    let receiver = receiver.reopen();
    let (staged_bytes, description) = receiver.store.staged();
    let mut snapshot = sender.store.snapshot().unwrap();
    snapshot.resume(&description);
    assert!(staged_bytes > 0 && snapshot.skipped_bytes() == staged_bytes);
    receiver.install(snapshot);
    assert_eq!(receiver.store.staged(), (0, Vec::new()));
    let receiver = receiver.reopen();
    assert_eq!(
        receiver.store.checksum().unwrap(),
        sender.store.checksum().unwrap()
    );
    assert_eq!(receiver.write(&[span(1, 1)]), PartOutcome::Repeated);
}

#[test]
fn a_snapshot_with_a_missing_or_changed_chunk_leaves_the_state_alone() {
    let all = chunks(&mut sender().store.snapshot().unwrap());
    let receiver = Replica::new(small());
    receiver.write(&[span(9, 1)]);
    for (bad, is_missing) in (0..all.len()).flat_map(|bad| [(bad, true), (bad, false)]) {
        let mut chunks: Vec<Vec<u8>> = all.iter().map(|chunk| chunk.to_vec()).collect();
        chunks[bad][9] ^= 1;
        chunks[bad].retain(|_| !is_missing);
        let mut install = receiver.store.begin_install().unwrap();
        let written = chunks.iter().try_for_each(|chunk| install.write(chunk));
        let finished = written.and_then(|()| install.finish(at(3), Bytes::new()));
        assert!(matches!(finished, Err(StoreError::Snapshot(_))), "{finished:?}");
        assert_eq!(receiver.find(&Filter::EVERY_RECORD), [9]);
    }
    let mut first = receiver.store.begin_install().unwrap();
    let _second = receiver.store.begin_install().unwrap();
    assert!(first.write(&all[0]).is_err());
}

#[test]
fn a_backup_reuses_sections_and_is_restored_at_term_0() {
    let sender = sender();
    let receiver = Replica::new(small());
    let mut stored = HashMap::new();
    let mut order = Vec::new();
    let mut skipped_bytes = 0;
    for id in [4, 5] {
        sender.write(&[span(id, 1)]);
        sender.flush();
        let mut snapshot = sender.store.snapshot().unwrap();
        order.clear();
        while let Some(hash) = snapshot.next_section() {
            order.push(hash);
            match stored.get(&hash) {
                Some(_) => snapshot.skip_section(),
                None => drop(stored.insert(hash, snapshot.next_chunk().unwrap().unwrap())),
            }
        }
        assert_eq!(snapshot.next_chunk().unwrap(), None);
        skipped_bytes = snapshot.skipped_bytes();
    }
    assert!(skipped_bytes > sender.store.stats().disk_bytes / 2);
    let mut install = receiver.store.begin_install().unwrap();
    let position = Position { term: 0, index: 5 };
    order
        .iter()
        .for_each(|hash| install.write(&stored[hash]).unwrap());
    install.finish(position, Bytes::from("new")).unwrap();
    let receiver = receiver.reopen();
    assert_eq!(
        receiver.store.durable(),
        (Some(position), Some(Bytes::from("new")))
    );
    assert_eq!(receiver.find(&Filter::EVERY_RECORD), [5, 4, 3, 2, 1]);
}

#[test]
fn an_install_voids_a_compaction_that_has_begun() {
    let receiver = sender();
    let other = Replica::new(small());
    let once = Once::new();
    receiver.write(&[span(4, 1)]);
    receiver.flush();
    other.write(&[span(9, 1)]);
    other.flush();
    let install = || {
        once.call_once(|| receiver.install(other.store.snapshot().unwrap()));
        false
    };
    assert!(!receiver.store.compact(&install).unwrap() && once.is_completed());
    assert_eq!(receiver.files("QRGN").len(), 1);
    assert_eq!(receiver.reopen().find(&Filter::EVERY_RECORD), [9]);
}

#[test]
fn a_large_block_is_sent_in_chunks() {
    let sender = Replica::new(small());
    let receiver = Replica::new(small());
    let mut large = span(1, 1);
    let noise: Vec<u8> = (0..100_000u32)
        .flat_map(|seed| xxhash_rust::xxh3::xxh3_128(&seed.to_le_bytes()).to_le_bytes())
        .collect();
    large.attributes.push(quorate_attribute::Attribute::new(
        "k",
        quorate_attribute::Value::Bytes(noise.into()),
    ));
    sender.write(std::slice::from_ref(&large));
    sender.flush();
    let mut snapshot = sender.store.snapshot().unwrap();
    assert!(snapshot.next_chunk().unwrap().unwrap().len() < 1_100_000 && snapshot.next_section().is_none());
    receiver.install(sender.store.snapshot().unwrap());
    assert!(receiver.trace(1) == [large]);
}
