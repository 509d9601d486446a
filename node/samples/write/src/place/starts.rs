//! Places the start timestamps of a request. They are stored as the samples of a hidden companion series, which has the
//! labels of the original series and one additional label.
//!
//! They are sent in parts of their own. So they don't count as samples that were sent, and the sender gets no error if
//! a start timestamp is refused.

use quorate_ingest::{Batch, SeriesRef, Start};
use quorate_series::Labels;
use quorate_series::labels::MAX_LABELS_BYTES;
use quorate_storage::{START_TIMESTAMP_LABEL, hidden_start_labels};

use super::split::{PIECE_SAMPLES, PartSplitter, Piece};
use super::{Name, Placed, Placer, ShardPart, companion_bytes};
use crate::series_cache::KnownSeries;

/// Derives a companion's key in the series cache from the key of its series.
const COMPANION: u128 = 0x5374_6172_7420_7469_6d65_7374_616d_7073;

impl Placer<'_> {
    /// Parts with the start timestamps of `batch`, if they are to be stored.
    pub(super) fn place_starts(&self, batch: &Batch, salt: u128) -> Vec<ShardPart> {
        if !self.starts {
            return Vec::new();
        }
        let mut parts = PartSplitter::new(self.tenant, self.ring.epoch(), true);
        let mut cached = self.cache.look_up();
        for (series, starts) in with_series(batch) {
            let key = self.hasher.hash(series.raw_labels()) ^ salt ^ COMPANION;
            let (shard, name) = match cached.get(key) {
                Some(known) => (known.shard, Ok(known.id)),
                None => {
                    let Some((shard, companion)) = self.companion_of(&series) else {
                        continue;
                    };
                    let id = self.find(shard, companion.as_bytes());
                    if let Some(id) = id {
                        cached.learn(key, KnownSeries { shard, id });
                    }
                    (shard, id.ok_or(companion))
                }
            };
            for from in (0..starts.len()).step_by(PIECE_SAMPLES) {
                let piece = Piece::of(from..starts.len().min(from + PIECE_SAMPLES));
                add_starts(starts, piece, (key, name.as_ref().copied()), shard, &mut parts);
            }
        }
        let learnt = cached.finish();
        self.cache.insert(learnt);
        parts.all
    }

    /// Builds parts with start timestamps that identify their `companions` by labels, because the shard doesn't know
    /// their ids.
    pub(crate) fn starts_with_labels(
        &self,
        batch: &Batch,
        shard: u32,
        companions: &[Placed],
    ) -> Vec<ShardPart> {
        let mut parts = PartSplitter::new(self.tenant, self.ring.epoch(), true);
        for one in companions {
            let series = batch.get(one.position as usize);
            let Some((_, companion)) = series.and_then(|series| self.companion_of(&series)) else {
                continue;
            };
            let starts = batch.starts_of(one.position);
            add_starts(starts, one.piece, (one.key, Err(&companion)), shard, &mut parts);
        }
        parts.all
    }

    /// Returns the shard of a series, and the labels of its companion, which is on the same shard. Returns `None` if
    /// the series is refused or is itself a companion, or if the companion's labels would be too large.
    fn companion_of(&self, series: &SeriesRef<'_>) -> Option<(u32, Labels)> {
        let mut canonical = Vec::new();
        let labels = series.canonicalize(self.limits, &mut canonical).ok()?;
        let shard = self.shard_of(&labels);
        let labels = Labels::from_canonical(labels.as_bytes()).ok()?;
        let is_companion = labels.get(START_TIMESTAMP_LABEL.0).is_some();
        let fits = companion_bytes(labels.as_bytes(), START_TIMESTAMP_LABEL) <= MAX_LABELS_BYTES;
        (fits && !is_companion).then(|| (shard, hidden_start_labels(&labels)))
    }
}

/// Returns each series that has start timestamps, together with them.
fn with_series(batch: &Batch) -> impl Iterator<Item = (SeriesRef<'_>, &[Start])> {
    batch.starts().filter_map(|starts| {
        // Deltas are skipped: the start timestamp of a delta is not the start timestamp of the summed series.
        let position = Some(starts.first()?.series).filter(|position| !batch.is_delta(*position))?;
        Some((batch.get(position as usize)?, starts))
    })
}

/// Adds a piece of a series' `starts` to a part. `key` is the companion's key in the series cache. `companion` is its
/// id if that is known, and otherwise its labels.
fn add_starts(
    starts: &[Start],
    piece: Piece,
    (key, companion): (u128, Result<u64, &Labels>),
    shard: u32,
    parts: &mut PartSplitter<'_>,
) {
    let part = parts.for_piece(shard, companion.err().map_or(0, |labels| labels.as_bytes().len()));
    let name = match companion {
        Ok(id) => Name::Known(id),
        Err(labels) => Name::New(part.builder.series(labels.as_bytes())),
    };
    for start in &starts[piece.among(0, starts.len())] {
        let timestamp_ms = start.timestamp_ms;
        let value = start.start_ms as f64;
        match name {
            Name::Known(id) => part.builder.known(id, timestamp_ms, value),
            Name::New(ordinal) => part.builder.sample(ordinal, timestamp_ms, value),
        }
    }
    let position = starts[0].series;
    part.series.push(Placed {
        position,
        key,
        name,
        piece,
    });
}

#[cfg(test)]
mod tests {
    use quorate_ingest::{DecodeLimits, decode_snappy_write_request_2};
    use quorate_storage::PartBuilder;

    use super::*;
    use crate::place::tests::Bench;

    /// Returns a request with three series: `up`, one without a name, and one that is a companion. Each has a sample at
    /// time 9 with the start timestamp 5.
    fn request() -> Batch {
        let field = |key: u8, payload: &[u8]| [&[key, payload.len() as u8], payload].concat();
        let mut raw = Vec::new();
        for symbol in [
            "",
            "__name__",
            "up",
            START_TIMESTAMP_LABEL.0,
            START_TIMESTAMP_LABEL.1,
        ] {
            raw.extend(field(0x22, symbol.as_bytes()));
        }
        for labels in [&[1, 2][..], &[0, 0], &[1, 2, 3, 4]] {
            let sample = field(0x12, &[0x10, 9, 0x18, 5]);
            raw.extend(field(0x2a, &[field(0x0a, labels), sample].concat()));
        }
        let body = snap::raw::Encoder::new().compress_vec(&raw).unwrap();
        let mut batch = Batch::new();
        decode_snappy_write_request_2(&body, &DecodeLimits::DEFAULT, &mut batch).unwrap();
        assert_eq!(batch.starts().count(), 3);
        batch
    }

    /// Returns the only part that is expected: the companion of `up`, by labels.
    fn expected() -> Vec<u8> {
        let mut builder = PartBuilder::new("t", 1);
        let up = Labels::from_pairs([("__name__", "up")]).unwrap();
        let companion = builder.series(hidden_start_labels(&up).as_bytes());
        builder.sample(companion, 9, 5.0);
        builder.finish().to_vec()
    }

    #[test]
    fn starts_go_beside_their_series_and_apart_from_its_samples() {
        let bench = Bench::new();
        let batch = request();
        let placer = bench.placer("t");
        let placed = placer.place(&batch);
        let refused: u64 = placed.refused.iter().map(|refused| refused.samples).sum();
        assert_eq!(refused, 1, "the sample without a name, and not its start");
        let (mut starts, samples): (Vec<_>, Vec<_>) = placed.parts.into_iter().partition(|part| part.starts);
        let of_up = samples.iter().find(|part| part.series[0].position == 0).unwrap();
        assert_eq!((starts.len(), starts[0].shard), (1, of_up.shard));
        let ShardPart {
            shard,
            builder,
            series,
            ..
        } = starts.remove(0);
        assert_eq!(builder.finish(), expected());

        bench
            .cache
            .insert([(series[0].key, KnownSeries { shard, id: 42 })]);
        let again = placer.place(&batch).parts.into_iter().find(|part| part.starts);
        let again = again.unwrap();
        assert_eq!(again.series[0].name, Name::Known(42));
        let with_labels = placer.starts_with_labels(&batch, shard, &again.series).remove(0);
        assert!(with_labels.starts);
        assert_eq!(with_labels.builder.finish(), expected());
    }

    #[test]
    fn nobody_pays_for_starts_that_are_not_wanted() {
        let bench = Bench::new();
        let batch = request();
        let placer = Placer {
            starts: false,
            ..bench.placer("t")
        };
        assert!(placer.place(&batch).parts.iter().all(|part| !part.starts));
    }
}
