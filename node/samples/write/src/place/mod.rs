//! Divides the series of a request into parts for their shards. A part refers to a known series by its id, and to any
//! other by its labels.

mod content;
pub(crate) mod deltas;
mod extras;
mod histogram;
mod order;
mod split;
mod starts;

use std::collections::HashSet;
use std::time::Instant;

use quorate_api::Refused;
use quorate_ingest::{
    Batch, CacheHasher, CanonicalLabels, DecodeLimits, MetadataRef, SeriesError, SeriesRef, Start,
};
use quorate_replica::Shards;
use quorate_ring::{Ring, shard_key};
use quorate_series::labels::MAX_LABELS_BYTES;
use quorate_storage::{PartBuilder, labels_for_placement};

use super::described::DescribedFamilies;
use super::series_cache::{KnownSeries, LookUp, SeriesCache};
use content::Content;
pub use extras::InvalidExtras;
use extras::metadata_of;
use order::Rounds;
use split::{PartSplitter, Piece};

/// Divides requests into parts, and holds the state of the node that this needs.
pub struct Placer<'a> {
    /// The ring, which says which shard has a series.
    pub ring: &'a Ring,
    /// The local replicas, in which the ids of series that the cache lacks are looked up.
    pub shards: &'a Shards,
    /// The ids of series, keyed by a hash of their raw label bytes.
    pub cache: &'a SeriesCache,
    /// Makes the cache's keys.
    pub hasher: &'a CacheHasher,
    /// Metric families whose metadata was stored recently.
    pub described: &'a DescribedFamilies,
    /// Whether start timestamps are stored.
    pub starts: bool,
    /// Whether the format level allows deltas to have their start times.
    pub delta_starts: bool,
    /// Limits of one series.
    pub limits: &'a DecodeLimits,
    /// The request's tenant.
    pub tenant: &'a str,
}

/// A series of the request, or a piece of it, that has been put into a part.
#[derive(Debug, Clone, Copy)]
pub struct Placed {
    /// The position of the series in the request.
    pub position: u32,
    /// The key of the series in the series cache.
    pub key: u128,
    /// How the part refers to the series.
    pub name: Name,
    /// The range of the series' items that is in the part.
    piece: Piece,
}

/// How a part names a series.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Name {
    /// By the id that the shard gave it.
    Known(u64),
    /// By its labels. The number is the series' ordinal among the new series of the part.
    New(u32),
}

/// The share of a request that goes to one shard, or as much of that share as fits into one log entry.
pub struct ShardPart {
    /// The shard.
    pub shard: u32,
    /// The samples encoded so far.
    pub builder: PartBuilder,
    /// The series in the part.
    pub series: Vec<Placed>,
    /// Whether the part holds start timestamps, and nothing else.
    pub starts: bool,
}

/// A request that has been divided into parts.
#[derive(Default)]
pub struct PlacedRequest {
    /// The parts. The parts of one shard have to be committed in this order. Start timestamps are in separate parts,
    /// which are ordered only among themselves.
    pub parts: Vec<ShardPart>,
    /// The items that are refused before any shard sees them.
    pub refused: Vec<Refused>,
    /// The number of exemplars in the parts.
    pub exemplars: u64,
    /// Metric families whose metadata is in the parts or already in the shards. This is tracked only for protocols that
    /// repeat the metadata in every request.
    pub described: HashSet<u128>,
    /// Exemplars and metadata that were dropped. The sender gets no error, because it would conclude from an error that
    /// samples were refused.
    pub invalid: InvalidExtras,
}

/// A piece of a series on its way into a part.
struct Source<'a> {
    position: u32,
    key: u128,
    series: SeriesRef<'a>,
    is_delta: bool,
    starts: &'a [Start],
    piece: Piece,
    content: Content<'a>,
}

/// Why the labels of a series are refused: the name of the reason, and a message for the sender.
struct BadLabels(&'static str, String);

impl From<SeriesError> for BadLabels {
    fn from(error: SeriesError) -> BadLabels {
        BadLabels(error.reason.as_str(), error.detail)
    }
}

impl Placer<'_> {
    /// Places every series of `batch`.
    pub fn place(&self, batch: &Batch) -> PlacedRequest {
        let mut request = PlacedRequest::default();
        let mut rounds = Rounds::new(self.tenant, self.ring.epoch());
        // A shard refuses samples for archived days if their part has deltas. So in a backfill, the deltas get separate
        // parts.
        let mut delta_parts = PartSplitter::new(self.tenant, self.ring.epoch(), false);
        let mut cached = self.cache.look_up();
        let salt = self.salt();
        let mut canonical = Vec::new();
        for unread in batch.refused() {
            let reason = unread.first.reason.as_str();
            refuse(&mut request.refused, reason, unread.samples, || {
                unread.first.detail.clone()
            });
        }
        for (position, series) in (0u32..).zip(batch.iter()) {
            let key = self.hasher.hash(series.raw_labels()) ^ salt;
            let known = cached.get(key);
            // The fast path, which nearly all series take.
            if let Some(KnownSeries { shard, id }) = known
                && let ([timestamp_ms], [value]) = (series.timestamps(), series.values())
                && series.has_only_floats()
                && !batch.is_delta(position)
            {
                let part = rounds.for_piece(key, true, false).for_sample(shard);
                let name = Name::Known(id);
                let piece = Piece::SINGLE;
                part.builder.known(id, *timestamp_ms, *value);
                part.series.push(Placed {
                    position,
                    key,
                    name,
                    piece,
                });
                continue;
            }
            for piece in order::pieces(&series) {
                let source = Source {
                    position,
                    key,
                    series,
                    is_delta: batch.is_delta(position),
                    starts: batch.starts_of(position),
                    piece,
                    content: Content::of(&series, piece, &mut request),
                };
                let samples = source.content.samples();
                let exemplars = source.content.exemplars.len() as u64;
                // A piece without samples is skipped only if it has no exemplars either. Senders may send exemplars
                // apart from samples, as Prometheus does.
                if samples + exemplars == 0 {
                    continue;
                }
                let has_histograms = !source.content.histograms.is_empty();
                let parts = match source.is_delta {
                    true if batch.is_backfill() => &mut delta_parts,
                    true => rounds.first(),
                    false => rounds.for_piece(key, source.content.has_numbers(), has_histograms),
                };
                match self.add(&source, known, &mut cached, &mut canonical, parts) {
                    Ok(()) => request.exemplars += exemplars,
                    Err(BadLabels(reason, detail)) => {
                        request.invalid.exemplars += exemplars;
                        if samples > 0 {
                            refuse(&mut request.refused, reason, samples, || detail);
                        }
                    }
                }
            }
        }
        let learnt = cached.finish();
        self.cache.insert(learnt);
        self.place_metadata(batch, salt, &mut request, rounds.first());
        request.parts = rounds.into_parts();
        request.parts.append(&mut delta_parts.all);
        request
            .parts
            .iter_mut()
            .for_each(|part| part.builder.sort_deltas());
        request.parts.extend(self.place_starts(batch, salt));
        request
    }

    /// Returns the salt for the cache keys of a tenant's series. A cached series isn't validated again, so the salt
    /// depends on the limits: if they change, the series misses the cache.
    fn salt(&self) -> u128 {
        let limits = [
            self.limits.max_labels_per_series,
            self.limits.max_label_name_bytes,
            self.limits.max_label_value_bytes,
            self.limits.max_metric_name_bytes,
        ];
        let limits = limits.map(usize::to_le_bytes);
        self.hasher
            .hash(&[limits.as_flattened(), self.tenant.as_bytes()].concat())
    }

    /// Adds a piece to a part of its shard. The part refers to the series by id if the cache or the local replica knows
    /// the id.
    fn add(
        &self,
        source: &Source<'_>,
        known: Option<KnownSeries>,
        cached: &mut LookUp<'_>,
        canonical: &mut Vec<u8>,
        parts: &mut PartSplitter<'_>,
    ) -> Result<(), BadLabels> {
        let (shard, id) = match known {
            Some(known) => (known.shard, Some(known.id)),
            None => self.look_up(&source.series, canonical)?,
        };
        if let (None, Some(id)) = (known, id) {
            cached.learn(source.key, KnownSeries { shard, id });
        }
        if source.is_delta {
            let companion = cached.get(source.key ^ deltas::COMPANION).map(|known| known.id);
            return self.add_deltas(source, id.zip(companion), shard, parts);
        }
        match id {
            Some(id) => source.add_to(parts.for_piece(shard, 0), Name::Known(id)),
            None => source.add_with(canonical, shard, parts)?,
        }
        Ok(())
    }

    /// Adds the metadata of each family to a part for the family's shard, unless this node's replica of that shard
    /// already has it. If the protocol repeats metadata in every request, a family is checked only periodically.
    fn place_metadata(
        &self,
        batch: &Batch,
        salt: u128,
        request: &mut PlacedRequest,
        parts: &mut PartSplitter<'_>,
    ) {
        let mut due: Vec<MetadataRef<'_>> = batch.metadata().collect();
        if batch.metadata_repeats() && !due.is_empty() {
            let lately = self.described.at(Instant::now());
            due.retain(|sent| {
                // The salt is rotated, so that the hashes of a tenant and a family with the same name don't cancel out.
                let family = self.hasher.hash(sent.family) ^ salt.rotate_left(1);
                !lately.contains(family) && request.described.insert(family)
            });
        }
        for sent in due {
            let Some((family, metadata)) = metadata_of(&sent) else {
                request.invalid.metadata += 1;
                continue;
            };
            let shard = self.ring.shard_of_family(self.tenant, family);
            let local = self.shards.get(shard);
            let known = local.and_then(|r| r.storage().metadata(self.tenant, Some(family)).ok());
            if known.is_some_and(|known| known.get(family) == Some(&metadata)) {
                continue;
            }
            parts.for_piece(shard, 0).builder.metadata(family, &metadata);
        }
    }

    /// Builds the parts in which `series` are sent again with their labels, because the shard doesn't know their ids or
    /// had no quota to register them.
    pub(super) fn with_labels(&self, batch: &Batch, shard: u32, series: &[Placed]) -> Vec<ShardPart> {
        let mut parts = PartSplitter::new(self.tenant, self.ring.epoch(), false);
        // Refusals are ignored here, because they were counted when the request was first placed.
        let mut canonical = Vec::new();
        let mut uncounted = PlacedRequest::default();
        let salt = self.salt();
        // `series` may list both a series of deltas and its companion. One call adds both of them, so the two items are
        // handled as one.
        for asked in series.chunk_by(|one, next| (one.position, one.piece) == (next.position, next.piece)) {
            let Placed { position, piece, .. } = asked[0];
            let Some(series) = batch.get(position as usize) else {
                continue;
            };
            let source = Source {
                position,
                key: self.hasher.hash(series.raw_labels()) ^ salt,
                series,
                is_delta: batch.is_delta(position),
                starts: batch.starts_of(position),
                piece,
                content: Content::of(&series, piece, &mut uncounted),
            };
            // Errors are ignored. These labels were valid when the id was learnt, so they can only be invalid now if
            // the limits were lowered. In that case the series is left out, and the shard keeps the samples that it
            // has.
            if source.is_delta {
                let _ = self.add_deltas(&source, None, shard, &mut parts);
            } else if series.canonicalize(self.limits, &mut canonical).is_ok() {
                let _ = source.add_with(&canonical, shard, &mut parts);
            }
        }
        parts.all
    }

    /// Returns the shard of a series that the cache lacks, and its id if the local replica has applied its
    /// registration. `canonical` holds the series' labels afterwards.
    fn look_up(
        &self,
        series: &SeriesRef<'_>,
        canonical: &mut Vec<u8>,
    ) -> Result<(u32, Option<u64>), SeriesError> {
        let labels = series.canonicalize(self.limits, canonical)?;
        let shard = self.shard_of(&labels);
        Ok((shard, self.find(shard, labels.as_bytes())))
    }

    /// Returns the id of the series with these labels, if the local replica has applied its registration.
    pub(super) fn find(&self, shard: u32, canonical: &[u8]) -> Option<u64> {
        let local = self.shards.get(shard)?;
        local.storage().find_series(self.tenant, canonical)
    }

    /// Returns the shard that a series belongs to.
    pub(super) fn shard_of(&self, labels: &CanonicalLabels<'_>) -> u32 {
        let by = labels.shard_labels();
        let ring = self.ring;
        let hash = shard_key(
            self.tenant,
            by.job,
            by.instance,
            by.metric,
            &labels_for_placement(labels.as_bytes()),
            ring.spread(),
        );
        ring.shard_of_key(hash)
    }
}

impl Source<'_> {
    /// Adds the piece with the `canonical` labels of its series.
    fn add_with(&self, canonical: &[u8], shard: u32, parts: &mut PartSplitter<'_>) -> Result<(), BadLabels> {
        self.check_labels(canonical.len())?;
        let part = parts.for_piece(shard, canonical.len());
        let ordinal = part.builder.series(canonical);
        self.add_to(part, Name::New(ordinal));
        Ok(())
    }

    fn add_to(&self, part: &mut ShardPart, name: Name) {
        self.content.add_to(&mut part.builder, name);
        part.series.push(self.placed(self.key, name));
    }

    fn placed(&self, key: u128, name: Name) -> Placed {
        Placed {
            position: self.position,
            key,
            name,
            piece: self.piece,
        }
    }

    /// Fails if a label set is larger than a shard can apply. This limit holds even if the tenant's limits are higher.
    fn check_labels(&self, bytes: usize) -> Result<(), BadLabels> {
        if bytes <= MAX_LABELS_BYTES {
            return Ok(());
        }
        let detail = format!(
            "the labels of series {} of the request take {bytes} bytes, and at most {MAX_LABELS_BYTES} can be \
             stored; shorten them",
            self.position + 1
        );
        Err(BadLabels("labels_too_large", detail))
    }
}

/// Returns the size of a companion's labels: the `canonical` labels of its series, plus one short label.
fn companion_bytes(canonical: &[u8], (name, value): (&str, &str)) -> usize {
    canonical.len() + name.len() + value.len() + 2
}

/// Counts `samples` as refused for `reason`. `first` builds the message, and is called only for the first refusal with
/// that reason.
pub(super) fn refuse(
    refused: &mut Vec<Refused>,
    reason: &'static str,
    samples: u64,
    first: impl FnOnce() -> String,
) {
    match refused.iter_mut().find(|r| r.reason == reason) {
        Some(known) => known.samples += samples,
        None => refused.push(Refused {
            reason,
            samples,
            first: first(),
        }),
    }
}

#[cfg(test)]
pub(super) mod tests;
