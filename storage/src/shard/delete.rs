//! Applies a deletion. Samples in memory are removed at once, and flushed ones are hidden by a tombstone.

use std::sync::Arc;

use quorate_fault::mutant;
use roaring::RoaringBitmap;

use crate::disk::index::Selection;
use crate::disk::tombstones::Tombstone;
use crate::entry::Deletion;
use crate::error::StorageError;
use crate::head::chunk::{self, Chunk, ChunkError};
use crate::head::histogram_chunk;
use crate::head::series::{SeriesChunks, SeriesState};
use crate::shard::apply::PredecessorCache;
use crate::shard::{Frozen, Shard, State};

/// The oldest and the newest timestamp of the series that a deletion affects. The tombstone's window is limited to this
/// range, so that the blocks of other days need not be searched for deleted samples.
struct Lives(i64, i64);

impl Lives {
    fn add(&mut self, (oldest_ms, newest_ms): (i64, i64)) {
        *self = Self(self.0.min(oldest_ms), self.1.max(newest_ms));
    }
}

impl Shard {
    /// Deletes the samples of the matching series in the window. The log alone determines which series and samples are
    /// affected. Replicas differ only in where they store them.
    pub(crate) fn apply_deletion(&self, state: &mut State, deletion: &Deletion) -> Result<(), StorageError> {
        let start_ms = deletion.start_ms;
        let end_ms = deletion.end_ms;
        if start_ms > end_ms {
            return Ok(());
        }
        // Use the watermark, and not the time from which samples are visible. Samples that a shortened retention merely
        // hides must be deleted too, or they would come back if the retention is lengthened again.
        let watermark_ms = state.retentions.watermark_ms(&deletion.tenant, &state.clock);
        let mut series = matching(state, deletion);
        state.exemplars.remove(&deletion.tenant, |exemplar| {
            let meant = u32::try_from(exemplar.series).is_ok_and(|id| series.contains(id));
            meant && (start_ms..=end_ms).contains(&exemplar.timestamp_ms)
        });
        let mut whole = RoaringBitmap::new();
        if state.clock.limits().active_series {
            whole.extend(series.iter().filter(|id| {
                let (oldest_ms, newest_ms) = state.table.life_ms(u64::from(*id));
                // A series without samples is deleted if the window covers every timestamp that a sample of it could
                // have.
                let life_ms = if oldest_ms > newest_ms {
                    (watermark_ms, state.clock.now_ms)
                } else {
                    (oldest_ms, newest_ms)
                };
                takes_whole(deletion, life_ms, watermark_ms)
            }));
        }
        let mut lives = Lives(i64::MAX, i64::MIN);
        let in_window = matching_in_window(state, &mut series, start_ms, end_ms);
        // If the window begins at or before the watermark, extend it to all expired samples. This deletion may reset
        // the bounds of a series' timestamps, and later deletions would then not find the series' expired samples. If
        // those samples were spared, a longer retention would bring them back.
        let is_expired = start_ms <= watermark_ms && !mutant!("deletion_spares_expired_samples");
        let start_ms = if is_expired { i64::MIN } else { start_ms };
        for id in in_window {
            lives.add(state.table.life_ms(id));
            self.delete_from_head(state, id, (start_ms, end_ms), watermark_ms)?;
        }
        self.retire_series(state, &whole)?;
        series |= self.delete_from_index(state, deletion, watermark_ms, &mut lives)?;
        series.optimize();
        if series.is_empty() {
            return Ok(());
        }
        self.remove_from_frozen(state, &series, (start_ms, end_ms))?;
        // The bound is `next_block`. That also covers the samples that a running flush has frozen, because their blocks
        // already have lower numbers.
        let tombstone = Tombstone {
            series,
            start_ms: start_ms.max(lives.0),
            end_ms: end_ms.min(lives.1),
            before: state.next_block,
        };
        if state.archived.is_reached_from(tombstone.start_ms) {
            let index = state.next_index();
            Arc::make_mut(&mut state.archived).delete(index, &tombstone);
        }
        Arc::make_mut(&mut state.tombstones).add(tombstone);
        Ok(())
    }

    /// Removes the samples in an inclusive window from the frozen chunks that a flush is writing.
    pub(super) fn remove_from_frozen(
        &self,
        state: &mut State,
        series: &RoaringBitmap,
        (start_ms, end_ms): (i64, i64),
    ) -> Result<(), StorageError> {
        if let Some(frozen) = state.frozen.take() {
            let kept = without_frozen(&frozen, series, start_ms, end_ms)
                .map_err(StorageError::chunk(self.key.shard, 0))?;
            state.frozen = Some(Arc::new(kept));
        }
        Ok(())
    }

    /// Records the series in index blocks that the deletion removes completely. Returns all series in index blocks that
    /// may lose samples.
    fn delete_from_index(
        &self,
        state: &mut State,
        deletion: &Deletion,
        watermark_ms: i64,
        lives: &mut Lives,
    ) -> Result<RoaringBitmap, StorageError> {
        state.predecessors = PredecessorCache::default();
        let mut series = RoaringBitmap::new();
        let mut whole = RoaringBitmap::new();
        let window_ms = (deletion.start_ms, deletion.end_ms);
        let index_blocks = self
            .disk_index(&state.flushed)
            .index_blocks(&deletion.tenant, window_ms);
        for index_block in index_blocks.filter(|_| !mutant!("deletion_skips_ended_series")) {
            for matchers in &deletion.matcher_sets {
                let selection = Selection {
                    matchers,
                    window_ms,
                    deleted: &state.deleted,
                };
                index_block.each(selection, |found| {
                    let one = found.series;
                    series.insert(one.id);
                    lives.add((one.oldest_ms, one.newest_ms));
                    if takes_whole(deletion, (one.oldest_ms, one.newest_ms), watermark_ms) {
                        whole.insert(one.id);
                    }
                    Ok(())
                })?;
            }
        }
        if !whole.is_empty() {
            *Arc::make_mut(&mut state.deleted) |= whole;
        }
        Ok(series)
    }

    /// Takes the samples of an inclusive window out of a head. The series' oldest and newest timestamps stay as they
    /// are.
    pub(super) fn remove_from_head(
        &self,
        state: &mut State,
        id: u64,
        (start_ms, end_ms): (i64, i64),
    ) -> Result<(), StorageError> {
        let damaged = || StorageError::chunk(self.key.shard, id);
        let taken = state.table.take_head(id).map_err(damaged())?;
        let (kept, removed) = without(&taken.floats, start_ms, end_ms).map_err(damaged())?;
        if !kept.is_empty() {
            state.table.put_back(id, &kept);
        }
        state.head_samples = state.head_samples.saturating_sub(removed);
        let (kept, removed) = without_histograms(&taken.histograms, start_ms, end_ms).map_err(damaged())?;
        if !kept.is_empty() {
            state.table.put_back_histograms(id, &kept);
        }
        state.head_samples = state.head_samples.saturating_sub(removed);
        Ok(())
    }

    fn delete_from_head(
        &self,
        state: &mut State,
        id: u64,
        (start_ms, end_ms): (i64, i64),
        watermark_ms: i64,
    ) -> Result<(), StorageError> {
        self.remove_from_head(state, id, (start_ms, end_ms))?;
        let Some(known) = state.table.state_of(id).filter(|s| s.newest_ms <= end_ms) else {
            return Ok(());
        };
        // The cast is lossless, because ids fit in 32 bits (see `SERIES_MAX`).
        let short = id as u32;
        if start_ms <= known.oldest_ms.max(watermark_ms) {
            // Nothing is left: the series is as if it had never had a sample.
            let nothing = SeriesState {
                oldest_ms: i64::MAX,
                newest_ms: i64::MIN,
                newest_bits: 0,
            };
            // This can't fail, because the series was found by its labels.
            let _ = state.table.restore(id, nothing);
            state.vacant.remove(short);
        } else if start_ms <= known.newest_ms {
            // The newest sample is deleted, but its timestamp still decides whether later writes are in order. Record
            // that the value in the head is no longer valid.
            state.vacant.insert(short);
        }
        Ok(())
    }
}

/// Whether a deletion removes all unexpired samples of a series whose timestamps lie between `oldest_ms` and
/// `newest_ms`.
fn takes_whole(deletion: &Deletion, (oldest_ms, newest_ms): (i64, i64), watermark_ms: i64) -> bool {
    deletion.start_ms <= oldest_ms.max(watermark_ms)
        && (deletion.start_ms..=deletion.end_ms).contains(&newest_ms)
}

fn matching(state: &State, deletion: &Deletion) -> RoaringBitmap {
    let table = &state.table;
    let mut all = RoaringBitmap::new();
    let Some(index) = table.index_of(&deletion.tenant) else {
        return all;
    };
    for matchers in &deletion.matcher_sets {
        all |= index.resolve(matchers, Some(index.all()), |id| table.pairs_of(u64::from(id)));
    }
    all
}

/// Reduces `series` to those that may have samples in the window, and returns them as a list.
fn matching_in_window(state: &State, series: &mut RoaringBitmap, start_ms: i64, end_ms: i64) -> Vec<u64> {
    *series = state.table.living_in(std::mem::take(series), (start_ms, end_ms));
    series.iter().map(u64::from).collect()
}

fn without_frozen(
    frozen: &Frozen,
    series: &RoaringBitmap,
    start_ms: i64,
    end_ms: i64,
) -> Result<Frozen, ChunkError> {
    let mut samples = frozen.samples;
    let mut kept_of = |all: &SeriesChunks, without: Without| -> Result<SeriesChunks, ChunkError> {
        let mut kept = Vec::with_capacity(all.len());
        for (id, chunks) in all {
            let meant = u32::try_from(*id).is_ok_and(|id| series.contains(id));
            if !meant {
                kept.push((*id, chunks.clone()));
                continue;
            }
            let (chunks, removed) = without(chunks, start_ms, end_ms)?;
            samples = samples.saturating_sub(removed);
            if !chunks.is_empty() {
                kept.push((*id, chunks));
            }
        }
        Ok(kept)
    };
    Ok(Frozen {
        series: kept_of(&frozen.series, without)?,
        histograms: kept_of(&frozen.histograms, without_histograms)?,
        samples,
        bytes: frozen.bytes,
    })
}

/// A function that removes the samples of a window from chunks of one kind, and also returns how many it removed.
type Without = fn(&[Chunk], i64, i64) -> Result<(Vec<Chunk>, u64), ChunkError>;

/// Returns the chunks of histograms without the samples in the window, and the number of removed samples.
fn without_histograms(chunks: &[Chunk], start_ms: i64, end_ms: i64) -> Result<(Vec<Chunk>, u64), ChunkError> {
    let mut kept = Vec::with_capacity(chunks.len());
    let mut removed = 0;
    for chunk in chunks {
        if !chunk.overlaps(start_ms, end_ms) {
            kept.push(chunk.clone());
            continue;
        }
        let mut samples = histogram_chunk::decode(&chunk.bytes)?;
        let before = samples.len();
        samples.retain(|(t, _)| !(start_ms..=end_ms).contains(t));
        removed += (before - samples.len()) as u64;
        kept.extend(histogram_chunk::encode_all(&samples));
    }
    Ok((kept, removed))
}

/// Returns the chunks without the samples in the window, and the number of removed samples.
fn without(chunks: &[Chunk], start_ms: i64, end_ms: i64) -> Result<(Vec<Chunk>, u64), ChunkError> {
    let mut kept = Vec::with_capacity(chunks.len());
    let mut removed = 0;
    let mut samples = Vec::new();
    for chunk in chunks {
        if !chunk.overlaps(start_ms, end_ms) {
            kept.push(chunk.clone());
            continue;
        }
        samples.clear();
        chunk::decode(&chunk.bytes, |t, bits| {
            if (start_ms..=end_ms).contains(&t) {
                removed += 1
            } else {
                samples.push((t, bits))
            }
            true
        })?;
        kept.extend(chunk::encode_all(&samples));
    }
    Ok((kept, removed))
}
