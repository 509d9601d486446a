//! Installs the state of one group from a backup in an empty state machine.

use std::io;

use bytes::Bytes;
use futures_util::StreamExt as _;
use quorate_archive::LAST_PIECE;
use quorate_backup_store::{BackupStore, GroupEntry, GroupIndex, ObjectRef, Rows, StoreError};
use quorate_raft_log::{LogPosition, ReplicaId, SnapshotWriter, StateMachine, seed_of};
use quorate_storage::{Child, Needed, Seed, Split};
use tokio_util::sync::CancellationToken;

use super::RestoreError;
use crate::background;

/// The parameters for downloading and installing one group of a backup.
pub struct Download<'a> {
    /// The store that has the backup.
    pub store: &'a BackupStore,
    /// The group's entry in the manifest.
    pub entry: &'a GroupEntry,
    /// The voters of the new group.
    pub voters: &'a [ReplicaId],
    /// Until this time, samples that pass their retention are hidden but not deleted.
    pub held_until_ms: i64,
    /// Blocks without samples in this inclusive window are left out.
    pub window_ms: (i64, i64),
    /// Ends the download early.
    pub stop: &'a CancellationToken,
    /// Called with the share of the download that is done, from 0 to 1.
    pub progress: &'a dyn Fn(f64),
}

/// The part of one section of a shard's backup that still has to be downloaded.
struct SectionDownload<'a> {
    prefix: &'a [u8],
    /// The bytes that are written in place of the rows that aren't downloaded. Rows aren't downloaded if an earlier
    /// attempt has already staged them on disk, or if the split of the shard has replaced them by other rows.
    skip_frame: Option<Bytes>,
    /// The objects with the remaining rows. The first `skipped_rows` rows of the first object are already staged.
    objects: &'a [ObjectRef],
    skipped_rows: usize,
}

impl Download<'_> {
    /// Installs the state durably. This call blocks. If it fails, a shard keeps the rows that have arrived, and the
    /// next call resumes from there.
    pub fn install(&self, machine: &dyn StateMachine) -> Result<(), RestoreError> {
        self.install_part(machine, None)
    }

    /// Like `install`, but if the shard is split, installs only what belongs to `child`.
    pub(super) fn install_part(
        &self,
        machine: &dyn StateMachine,
        child: Option<&dyn Child>,
    ) -> Result<(), RestoreError> {
        let (position, membership) = seed_of(self.entry.log_index, self.voters).map_err(io::Error::other)?;
        let staged = machine.staged()?.description;
        let mut writer = machine.begin_install()?;
        match self.entry.samples {
            Some(_) => self.write_shard(position, &staged, child, &mut *writer)?,
            None => self.read_chunks(|chunk| Ok(writer.write(chunk)?))?,
        }
        Ok(writer.finish(position, membership)?)
    }

    fn wait<T>(&self, work: impl Future<Output = Result<T, StoreError>>) -> Result<T, StoreError> {
        let ended = background::runtime()?.block_on(self.stop.run_until_cancelled(work));
        ended.unwrap_or(Err(StoreError::Interrupted))
    }

    fn index(&self) -> Result<GroupIndex, StoreError> {
        self.wait(self.store.index(&self.entry.index))
            .map(GroupIndex::without_items)
    }

    /// Returns a function that yields the rows of `objects`, one object per call.
    fn reader(
        &self,
        index: &GroupIndex,
        objects: Vec<ObjectRef>,
    ) -> impl FnMut() -> Result<Rows, StoreError> + use<'_> {
        let all_bytes: u64 = index.objects().map(|object| object.bytes).sum();
        let mut left_bytes: u64 = objects.iter().map(|object| object.bytes).sum();
        let mut objects = Box::pin(self.store.read_all(objects));
        move || {
            (self.progress)(1.0 - left_bytes as f64 / all_bytes.max(1) as f64);
            let (object, rows) =
                self.wait(async { objects.next().await.unwrap_or(Err(StoreError::Interrupted)) })?;
            left_bytes -= object.bytes;
            Ok(rows)
        }
    }

    /// Calls `take` with each chunk of the group's snapshot. The group must not be a shard.
    pub fn read_chunks(
        &self,
        mut take: impl FnMut(Bytes) -> Result<(), RestoreError>,
    ) -> Result<(), RestoreError> {
        let index = self.index()?;
        let objects: Vec<ObjectRef> = index.objects().copied().collect();
        let count = objects.len();
        let mut next_rows = self.reader(&index, objects);
        let mut chunk = Vec::new();
        for _ in 0..count {
            for (key, piece) in next_rows()?.iter() {
                chunk.extend_from_slice(piece);
                if key == LAST_PIECE {
                    take(std::mem::take(&mut chunk).into())?;
                }
            }
        }
        Ok(())
    }

    fn write_shard(
        &self,
        position: LogPosition,
        staged: &[u8],
        child: Option<&dyn Child>,
        writer: &mut dyn SnapshotWriter,
    ) -> Result<(), RestoreError> {
        let LogPosition { term, index } = position;
        let position = quorate_storage::LogPosition { term, index };
        let index = self.index()?;
        let mut seed = Seed::new(self.entry.group, &index.head, position, staged)?;
        seed.hold_retention(self.held_until_ms);
        seed.keep_only(self.window_ms.0, self.window_ms.1);
        if let Some(child) = child {
            let mut split = seed.begin_split(child);
            self.read_series(&index, &mut split)?;
            seed.finish_split(split)?;
        }
        writer.write(seed.first_frame())?;
        let parts = needed_parts(&mut seed, &index);
        let mut next_rows = self.reader(
            &index,
            parts.iter().flat_map(|part| part.objects).copied().collect(),
        );
        for mut part in parts {
            part.skip_frame.map_or(Ok(()), |frame| writer.write(frame))?;
            for _ in part.objects {
                let frame = seed.rows_frame(
                    part.prefix,
                    next_rows()?.iter().skip(std::mem::take(&mut part.skipped_rows)),
                );
                writer.write(frame)?;
            }
        }
        Ok(writer.write(seed.last_frame())?)
    }

    /// Reads the rows of series in a separate first pass, because the first frame must already say which series belong
    /// to the child shard.
    fn read_series(&self, index: &GroupIndex, split: &mut Split<'_>) -> Result<(), RestoreError> {
        (self.progress)(0.0);
        let download = Download {
            progress: &|_| {},
            ..*self
        };
        let sections = index.sections.iter();
        for section in sections.filter(|section| Split::reads(&section.prefix)) {
            let mut next_rows = download.reader(index, section.objects.clone());
            for _ in &section.objects {
                split.add(&section.prefix, next_rows()?.iter())?;
            }
        }
        Ok(())
    }
}

fn needed_parts<'a>(seed: &mut Seed, index: &'a GroupIndex) -> Vec<SectionDownload<'a>> {
    let mut parts = Vec::new();
    for section in &index.sections {
        let (skip_frame, mut staged_rows) = match seed.begin_section(&section.prefix) {
            Needed::All => (None, 0),
            Needed::After { rows, frame } => (Some(frame), rows),
            Needed::Replaced(frames) => (Some(frames), u64::MAX),
            Needed::Nothing => continue,
        };
        let mut objects = &section.objects[..];
        while let [first, rest @ ..] = objects
            && first.rows <= staged_rows
        {
            objects = rest;
            staged_rows -= first.rows;
        }
        parts.push(SectionDownload {
            prefix: &section.prefix,
            skip_frame,
            objects,
            skipped_rows: staged_rows as usize,
        });
    }
    parts
}
