//! Sorts a request's series into one part for each shard: known series as ids, others with labels.

pub(crate) mod deltas;
mod extras;
mod histogram;
mod starts;

use std::collections::HashSet;
use std::time::Instant;

use quorate_api::Refused;
use quorate_ingest::{Batch, CacheHasher, CanonicalLabels, DecodeLimits, MetadataRef, SeriesError};
use quorate_replica::Shards;
use quorate_ring::{Ring, shard_key};
use quorate_storage::{PartBuilder, labels_for_placement};

use super::described::DescribedFamilies;
use super::series_cache::{KnownSeries, SeriesCache};
pub use extras::InvalidExtras;
use extras::{add_exemplars, exemplars_of, metadata_of};
use histogram::histograms_of;

/// What placing needs to know of the node.
pub struct Placer<'a> {
    /// Which shard has a series.
    pub ring: &'a Ring,
    /// Local replicas, for ids of series that the cache lacks.
    pub shards: &'a Shards,
    /// Ids by hash of raw label bytes.
    pub cache: &'a SeriesCache,
    /// Makes the cache's keys.
    pub hasher: &'a CacheHasher,
    /// Metric families that need no description again yet.
    pub described: &'a DescribedFamilies,
    /// Whether start timestamps are stored.
    pub starts: bool,
    /// Limits of one series.
    pub limits: &'a DecodeLimits,
    /// The request's tenant.
    pub tenant: &'a str,
}

/// A series of the request and its place in a part.
#[derive(Debug, Clone, Copy)]
pub struct Placed {
    /// Its position in the request.
    pub position: u32,
    /// Its key in the series cache.
    pub key: u128,
    /// How the part names it.
    pub name: Name,
}

/// How a part names a series.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Name {
    /// By the id that the shard gave it.
    Known(u64),
    /// By labels, under this ordinal of the part.
    New(u32),
}

/// The part of a request that one shard gets.
pub struct ShardPart {
    /// The shard.
    pub shard: u32,
    /// The encoded samples, in the making.
    pub builder: PartBuilder,
    /// The series in it.
    pub series: Vec<Placed>,
    /// Whether it holds start timestamps, and nothing else.
    pub starts: bool,
}

/// A request, placed.
#[derive(Default)]
pub struct PlacedRequest {
    /// One for each shard touched, and one for each with start timestamps.
    pub parts: Vec<ShardPart>,
    /// What is refused before any shard sees it.
    pub refused: Vec<Refused>,
    /// Exemplars that are in the parts.
    pub exemplars: u64,
    /// Metric families whose metadata is in the parts or in the shards, if it comes with every request.
    pub described: HashSet<u128>,
    /// Left out without telling the sender, who would think that samples were refused.
    pub invalid: InvalidExtras,
}

impl Placer<'_> {
    /// Places every series of `batch`.
    pub fn place(&self, batch: &Batch) -> PlacedRequest {
        let mut request = PlacedRequest::default();
        // Shards are few and numbered from 1: position + 1 in `parts`, 0 for none yet.
        let mut part_of: Vec<usize> = Vec::new();
        let mut cached = self.cache.look_up();
        let salt = self.hasher.hash(self.tenant.as_bytes());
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
            // Nearly all series go this short way.
            if let Some(KnownSeries { shard, id }) = known
                && let ([timestamp_ms], [value]) = (series.timestamps(), series.values())
                && series.has_only_floats()
                && !batch.is_delta(position)
            {
                let (part, name) = (
                    self.part(&mut request.parts, &mut part_of, shard),
                    Name::Known(id),
                );
                part.builder.known(id, *timestamp_ms, *value);
                part.series.push(Placed { position, key, name });
                continue;
            }
            let histograms = histograms_of(&series, &mut request.refused);
            // Senders may send exemplars apart from samples, as Prometheus does.
            let exemplars = exemplars_of(&series, &mut request.invalid.exemplars);
            let samples = (series.timestamps().len() + histograms.len()) as u64;
            if samples == 0 && exemplars.is_empty() {
                continue;
            }
            let (shard, id) = match known {
                Some(known) => (known.shard, Some(known.id)),
                None => match self.look_up(&series, &mut canonical) {
                    Ok((shard, id)) => {
                        if let Some(id) = id {
                            cached.learn(key, KnownSeries { shard, id });
                        }
                        (shard, id)
                    }
                    Err(e) => {
                        request.invalid.exemplars += exemplars.len() as u64;
                        if samples == 0 {
                            continue;
                        }
                        refuse(&mut request.refused, e.reason.as_str(), samples, || e.detail);
                        continue;
                    }
                },
            };
            let part = self.part(&mut request.parts, &mut part_of, shard);
            if batch.is_delta(position) {
                let ids = id.zip(cached.get(key ^ deltas::COMPANION).map(|known| known.id));
                match self.add_deltas((position, &series), ids, &mut part.builder) {
                    Ok(both) => part.series.extend(both),
                    Err(e) => refuse(&mut request.refused, e.reason.as_str(), samples, || e.detail),
                }
                continue;
            }
            let samples = series.timestamps().iter().zip(series.values());
            let name = match id {
                Some(id) => {
                    samples.for_each(|(ts, value)| part.builder.known(id, *ts, *value));
                    for (ts, histogram) in &histograms {
                        part.builder.known_histogram(id, *ts, histogram);
                    }
                    Name::Known(id)
                }
                None => {
                    let ordinal = part.builder.series(&canonical);
                    samples.for_each(|(ts, value)| part.builder.sample(ordinal, *ts, *value));
                    for (ts, histogram) in &histograms {
                        part.builder.histogram(ordinal, *ts, histogram);
                    }
                    Name::New(ordinal)
                }
            };
            add_exemplars(&exemplars, name, &mut part.builder);
            request.exemplars += exemplars.len() as u64;
            part.series.push(Placed { position, key, name });
        }
        let learnt = cached.finish();
        self.cache.insert(learnt);
        self.place_metadata(batch, salt, &mut request, &mut part_of);
        self.place_starts(batch, salt, &mut request);
        request
    }

    /// Sends metadata to the shards of the families' names, unless this node's replica knows it. What comes with every
    /// request is looked at once in a while.
    fn place_metadata(
        &self,
        batch: &Batch,
        salt: u128,
        request: &mut PlacedRequest,
        part_of: &mut Vec<usize>,
    ) {
        let mut due: Vec<MetadataRef<'_>> = batch.metadata().collect();
        if batch.metadata_repeats() && !due.is_empty() {
            let lately = self.described.at(Instant::now());
            due.retain(|sent| {
                // Turned, so that a tenant and a family that share a name don't cancel each other out.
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
            self.part(&mut request.parts, part_of, shard)
                .builder
                .metadata(family, &metadata);
        }
    }

    /// A part that carries the labels of `series`, because the shard does not know their ids.
    pub(super) fn with_labels(&self, batch: &Batch, shard: u32, series: &[Placed]) -> ShardPart {
        let mut builder = PartBuilder::new(self.tenant, self.ring.epoch());
        let mut canonical = Vec::new();
        let mut placed: Vec<Placed> = Vec::with_capacity(series.len());
        for one in series {
            let Some(source) = batch.get(one.position as usize) else {
                continue;
            };
            // These labels were valid when the id was learnt, so they still are, unless limits shrank;
            // then the shard keeps what it has and the series stays out.
            if source.canonicalize(self.limits, &mut canonical).is_err() {
                continue;
            }
            if batch.is_delta(one.position) {
                // Both the series and its companion may have been asked for.
                if placed.last().is_none_or(|last| last.position != one.position) {
                    let both = self.add_deltas((one.position, &source), None, &mut builder);
                    placed.extend(both.into_iter().flatten());
                }
                continue;
            }
            let ordinal = builder.series(&canonical);
            for (ts, value) in source.timestamps().iter().zip(source.values()) {
                builder.sample(ordinal, *ts, *value);
            }
            // What is refused was counted when the request was placed.
            for (ts, histogram) in histograms_of(&source, &mut Vec::new()) {
                builder.histogram(ordinal, ts, &histogram);
            }
            add_exemplars(&exemplars_of(&source, &mut 0), Name::New(ordinal), &mut builder);
            placed.push(Placed {
                name: Name::New(ordinal),
                ..*one
            });
        }
        ShardPart {
            shard,
            builder,
            series: placed,
            starts: false,
        }
    }

    /// The shard of a series that the cache lacks and, when the local replica has applied its
    /// registration, its id. `canonical` holds its labels afterwards.
    fn look_up(
        &self,
        series: &quorate_ingest::SeriesRef<'_>,
        canonical: &mut Vec<u8>,
    ) -> Result<(u32, Option<u64>), SeriesError> {
        let labels = series.canonicalize(self.limits, canonical)?;
        let shard = self.shard_of(&labels);
        Ok((shard, self.find(shard, labels.as_bytes())))
    }

    /// The id of a series of these labels, if the local replica has applied its registration.
    pub(super) fn find(&self, shard: u32, canonical: &[u8]) -> Option<u64> {
        let local = self.shards.get(shard)?;
        local.storage().find_series(self.tenant, canonical)
    }

    /// Where a series belongs.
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

    #[inline]
    pub(super) fn part<'p>(
        &self,
        parts: &'p mut Vec<ShardPart>,
        part_of: &mut Vec<usize>,
        shard: u32,
    ) -> &'p mut ShardPart {
        let slot = shard as usize;
        if part_of.len() <= slot {
            part_of.resize(slot + 1, 0);
        }
        if part_of[slot] == 0 {
            let builder = PartBuilder::new(self.tenant, self.ring.epoch());
            parts.push(ShardPart {
                shard,
                builder,
                series: Vec::new(),
                starts: false,
            });
            part_of[slot] = parts.len();
        }
        &mut parts[part_of[slot] - 1]
    }
}

/// Adds to the refusals of a request.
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
pub(super) mod tests {
    use super::*;
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use quorate_ring::ShardWeight;
    use quorate_series::Labels;
    use quorate_storage::check_part;

    const SHARDS: u32 = 8;

    pub(crate) struct Bench {
        ring: Ring,
        shards: Arc<Shards>,
        pub(crate) cache: SeriesCache,
        hasher: CacheHasher,
        described: DescribedFamilies,
        limits: DecodeLimits,
    }

    impl Bench {
        pub(crate) fn new() -> Bench {
            let weights: Vec<_> = (1..=SHARDS)
                .map(|shard| ShardWeight { shard, weight: 1.0 })
                .collect();
            Bench {
                ring: Ring::build(1, 8, &weights).unwrap(),
                shards: Arc::default(),
                cache: SeriesCache::new(1_000),
                hasher: CacheHasher::new(7),
                described: DescribedFamilies::new(Instant::now()),
                limits: DecodeLimits::DEFAULT,
            }
        }

        pub(crate) fn placer<'a>(&'a self, tenant: &'a str) -> Placer<'a> {
            let Bench {
                ring,
                shards,
                cache,
                hasher,
                described,
                limits,
            } = self;
            Placer {
                ring,
                shards,
                cache,
                hasher,
                described,
                starts: true,
                limits,
                tenant,
            }
        }
    }

    fn batch(series: &[Vec<(&str, &str)>]) -> Batch {
        let mut batch = Batch::default();
        for labels in series {
            batch
                .push_series(
                    labels.iter().copied(),
                    [(1, 1.0), (2, 2.0)],
                    &DecodeLimits::DEFAULT,
                )
                .unwrap();
        }
        batch
    }

    #[test]
    fn every_series_goes_to_the_shard_of_its_key() {
        let bench = Bench::new();
        let names: Vec<String> = (0..100).map(|n| format!("m{n}")).collect();
        // The order of labels as they came is kept in the request, not in the key.
        let series: Vec<_> = names
            .iter()
            .map(|n| vec![("job", "a"), ("__name__", n.as_str())])
            .collect();
        let placed = bench.placer("t").place(&batch(&series));
        assert!(placed.refused.is_empty());
        let mut seen = 0;
        for part in placed.parts {
            for one in &part.series {
                let metric = names[one.position as usize].as_str();
                let labels = Labels::from_pairs([("__name__", metric), ("job", "a")]).unwrap();
                let key = shard_key("t", Some("a"), None, metric, labels.as_bytes(), 8);
                assert_eq!(bench.ring.shard_of_key(key), part.shard);
                seen += 1;
            }
            let (samples, bytes) = (part.series.len() as u64 * 2, part.builder.finish());
            let info = check_part(&bytes).unwrap();
            assert_eq!((info.samples, info.ring_epoch), (samples, 1));
        }
        assert_eq!(seen, names.len());
    }

    #[test]
    fn known_series_travel_as_ids_until_their_labels_are_asked_for() {
        let bench = Bench::new();
        let request = batch(&[vec![("__name__", "up")]]);
        let placer = bench.placer("t");
        let first = placer.place(&request).parts.remove(0);
        assert_eq!(first.series[0].name, Name::New(0));
        let known = KnownSeries {
            shard: first.shard,
            id: 42,
        };
        bench.cache.insert([(first.series[0].key, known)]);
        let second = placer.place(&request).parts.remove(0);
        assert_eq!(
            (second.shard, second.series[0].name),
            (first.shard, Name::Known(42))
        );
        assert!(second.builder.finish().len() < first.builder.finish().len());
        let again = placer.with_labels(&request, second.shard, &second.series);
        assert_eq!(again.series[0].name, Name::New(0));
        assert_eq!(again.builder.samples(), 2);
    }

    #[test]
    fn tenants_do_not_share_ids() {
        let bench = Bench::new();
        let request = batch(&[vec![("__name__", "up")]]);
        let part = bench.placer("t").place(&request).parts.remove(0);
        let known = KnownSeries {
            shard: part.shard,
            id: 42,
        };
        bench.cache.insert([(part.series[0].key, known)]);
        let other = bench.placer("u").place(&request).parts.remove(0);
        assert_eq!(other.series[0].name, Name::New(0));
    }

    #[test]
    fn exemplars_without_samples_go_to_their_series_and_bad_ones_are_no_error() {
        use super::extras::tests::{exemplar, family, request, series};
        let bench = Bench::new();
        let placer = bench.placer("t");
        let good = exemplar(&[("trace_id", "a")], 5);
        let too_long = exemplar(&[("trace_id", &"x".repeat(200))], 6);
        let nothing_else = series(&[("__name__", "down")], std::slice::from_ref(&too_long));
        let batch = request(
            &[
                series(&[("__name__", "up")], &[good.clone(), too_long]),
                series(&[("job", "without a name")], &[good]),
                nothing_else,
            ],
            &[family("up", "Whether it is up."), family("", "?")],
        );
        let placed = placer.place(&batch);
        assert!(placed.refused.is_empty(), "{:?}", placed.refused);
        assert_eq!((placed.invalid.exemplars, placed.invalid.metadata), (3, 1));
        let of_family = bench.ring.shard_of_family("t", "up");
        let mut shards: Vec<u32> = placed.parts.iter().map(|part| part.shard).collect();
        let named: Vec<&ShardPart> = placed.parts.iter().filter(|p| !p.series.is_empty()).collect();
        assert_eq!((named.len(), named[0].series[0].position), (1, 0));
        let (first, key) = (named[0].shard, named[0].series[0].key);
        shards.retain(|shard| *shard != first);
        assert!(shards == [of_family] || (shards.is_empty() && first == of_family));
        for part in placed.parts {
            let info = check_part(&part.builder.finish()).unwrap();
            assert_eq!(info.samples, 0);
        }
        let known = KnownSeries { shard: first, id: 42 };
        bench.cache.insert([(key, known)]);
        let again = placer.place(&batch).parts;
        let again = again.iter().find(|part| part.shard == first).unwrap();
        assert_eq!(again.series[0].name, Name::Known(42));
        let with_labels = placer.with_labels(&batch, first, &again.series);
        assert!(!with_labels.builder.is_empty());
    }

    #[test]
    fn bad_series_are_refused_by_reason_and_the_rest_is_kept() {
        let bench = Bench::new();
        let series = vec![
            vec![("__name__", "good")],
            vec![("job", "a")],
            vec![("job", "b")],
            vec![("__name__", "x"), ("a", "1"), ("a", "2")],
        ];
        let placed = bench.placer("t").place(&batch(&series));
        let kept: usize = placed.parts.iter().map(|p| p.series.len()).sum();
        assert_eq!(kept, 1);
        let refused: BTreeMap<_, _> = placed.refused.iter().map(|r| (r.reason, r.samples)).collect();
        assert_eq!(
            refused,
            BTreeMap::from([("missing_metric_name", 4), ("duplicate_label_name", 2)])
        );
    }
}
