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
            delta_starts: true,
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
    // The labels are sent unsorted. Their order doesn't affect the shard key.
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
        let samples = part.series.len() as u64 * 2;
        let bytes = part.builder.finish();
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
    let again = placer
        .with_labels(&request, second.shard, &second.series)
        .remove(0);
    assert_eq!(again.series[0].name, Name::New(0));
    assert_eq!(again.builder.samples(), 2);
}

#[test]
fn a_lowered_limit_applies_to_known_series_too() {
    let request = batch(&[vec![("__name__", "up"), ("job", "api")]]);
    let lowerings: [fn(&mut DecodeLimits); 4] = [
        |limits| limits.max_labels_per_series = 1,
        |limits| limits.max_label_name_bytes = 2,
        |limits| limits.max_label_value_bytes = 2,
        |limits| limits.max_metric_name_bytes = 1,
    ];
    for lower in lowerings {
        let mut bench = Bench::new();
        let part = bench.placer("t").place(&request).parts.remove(0);
        let shard = part.shard;
        let id = 42;
        bench
            .cache
            .insert([(part.series[0].key, KnownSeries { shard, id })]);
        lower(&mut bench.limits);
        let placed = bench.placer("t").place(&request);
        assert_eq!((placed.parts.len(), placed.refused.len()), (0, 1));
    }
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
    let first = named[0].shard;
    let key = named[0].series[0].key;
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
    assert!(!with_labels[0].builder.is_empty());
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
