//! A shard that is taken apart into sections, as a backup does, and seeded from them.

use std::ops::ControlFlow;

use proptest::prelude::*;
use quorate_storage::{Child, LogPosition, Needed, Seed, Split};

use crate::resuming::{assert_copy, delete, noise, three_days, write};
use crate::support::{Node, Replica};

/// The number of rows that are read at a time. It is small, so that sections are read in several pieces.
const ROWS_PER_PIECE: usize = 3;

type Row = (Vec<u8>, Vec<u8>);

fn borrowed(rows: &[Row]) -> impl Iterator<Item = (&[u8], &[u8])> {
    rows.iter().map(|(key, value)| (&key[..], &value[..]))
}

pub(crate) struct Backup {
    position: LogPosition,
    meta_row: Vec<u8>,
    /// The rows of each section, with its prefix and fingerprint.
    sections: Vec<(Vec<u8>, Option<u64>, Vec<Row>)>,
}

impl Backup {
    pub(crate) fn of(node: &Node) -> Backup {
        node.flush();
        let snapshot = node.shard.snapshot().unwrap();
        let sections = snapshot.sections().into_iter().map(|section| {
            let mut rows = Vec::new();
            let mut next = Some(Vec::new());
            while let Some(from) = next {
                let full = rows.len() + ROWS_PER_PIECE;
                let take = |key: &[u8], value: &[u8]| {
                    if rows.len() == full {
                        return ControlFlow::Break(());
                    }
                    rows.push((key.to_vec(), value.to_vec()));
                    ControlFlow::Continue(())
                };
                next = snapshot.read_section(&section, &from, take).unwrap();
            }
            (section.prefix, section.fingerprint, rows)
        });
        Backup {
            position: snapshot.position,
            meta_row: snapshot.meta_row(),
            sections: sections.collect(),
        }
    }

    /// Sends at most `max_frames` frames of the seed, and finishes the install if that is all of them.
    fn restore(&self, node: &Node, max_frames: usize) {
        self.restore_part(node, None, max_frames);
    }

    /// Like `restore`, but restores only what belongs to `child`, if one is given.
    pub(crate) fn restore_part(&self, node: &Node, child: Option<&dyn Child>, max_frames: usize) {
        let staged = node.shard.staged_rows().unwrap().description;
        let mut seed = Seed::new(1, &self.meta_row, self.position, &staged).unwrap();
        if let Some(child) = child {
            let mut split = seed.begin_split(child);
            for (prefix, _, rows) in self.sections.iter().filter(|section| Split::reads(&section.0)) {
                split.add(prefix, borrowed(rows)).unwrap();
            }
            seed.finish_split(split).unwrap();
        }
        let mut frames = vec![seed.first_frame()];
        for (prefix, _, rows) in &self.sections {
            let mut rows = &rows[..];
            match seed.begin_section(prefix) {
                Needed::After { rows: staged, frame } => {
                    frames.push(frame);
                    rows = &rows[staged as usize..];
                }
                Needed::Replaced(others) => {
                    frames.push(others);
                    rows = &[];
                }
                Needed::All | Needed::Nothing => {}
            }
            for piece in rows.chunks(ROWS_PER_PIECE) {
                frames.push(seed.rows_frame(prefix, borrowed(piece)));
            }
        }
        frames.push(seed.last_frame());
        let mut install = node.shard.begin_install().unwrap();
        frames
            .iter()
            .take(max_frames)
            .for_each(|frame| install.write(frame).unwrap());
        if frames.len() <= max_frames {
            install.finish(self.position, None).unwrap();
        }
    }
}

#[test]
fn samples_that_are_deleted_and_not_yet_compacted_stay_deleted() {
    let mut source = three_days(1.5);
    let mut copy = Replica::new();
    delete(&mut source, 1);
    Backup::of(&source.node).restore(&copy.node, usize::MAX);
    assert_copy(&source, &mut copy);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    /// A backup reuses the rows of the previous backup for each section whose prefix and fingerprint are unchanged, so
    /// the test checks that these sections have the same rows.
    #[test]
    fn an_incremental_backup_is_restored_as_its_source_after_an_interruption(
        steps in prop::collection::vec((0u8..4, 0i64..4), 1..12),
        frames in 1usize..8,
    ) {
        let mut source = three_days(1.5);
        let mut copy = Replica::new();
        let mut backup = Backup::of(&source.node);
        for (series, (step, day)) in (1..).zip(steps) {
            match step {
                0 => delete(&mut source, day),
                1 => _ = source.node.compact_and_swap(),
                _ => write(&mut source, series, day, noise(series as u64, 50)),
            }
            let last = std::mem::replace(&mut backup, Backup::of(&source.node));
            for (prefix, fingerprint, rows) in backup.sections.iter().filter(|section| section.1.is_some()) {
                let same = last.sections.iter().find(|old| (&old.0, &old.1) == (prefix, fingerprint));
                prop_assert!(same.is_none_or(|same| same.2 == *rows));
            }
        }
        backup.restore(&copy.node, frames);
        copy.crash();
        if copy.node.shard.durable().position.is_none() {
            backup.restore(&copy.node, usize::MAX);
        }
        assert_copy(&source, &mut copy);
    }
}
