//! Decoding a request, and splitting it into parts for shards.

use std::time::Instant;

use criterion::{Criterion, Throughput};
use quorate_ingest::{Batch, CacheHasher, DecodeLimits, decode_snappy_write_request};
use quorate_replica::Shards;
use quorate_ring::{Ring, ShardWeight};
use quorate_write::{DescribedFamilies, KnownSeries, Placer, SeriesCache};

use crate::fleet::{Requests, TENANT, decoded};

/// 2,000 series.
const HOSTS_PER_REQUEST: usize = 4;
const SHARDS: u32 = 8;

/// Decodes Snappy and protobuf into a reused batch.
pub(crate) fn decode(c: &mut Criterion) {
    // Distinct requests, so that branch predictors see a stream and not one message.
    let bodies: Vec<Vec<u8>> = Requests::new(HOSTS_PER_REQUEST)
        .take(16)
        .map(|request| {
            let mut encoder = snap::raw::Encoder::new();
            encoder.compress_vec(&request).expect("it fits a snappy block")
        })
        .collect();
    let mut batch = Batch::new();
    let mut decode = |body: &[u8]| {
        decode_snappy_write_request(body, &DecodeLimits::DEFAULT, &mut batch).expect("a valid request");
        batch.samples() as u64
    };
    let samples = decode(&bodies[0]);
    let mut bodies = bodies.iter().cycle();
    let mut group = c.benchmark_group("request");
    group.throughput(Throughput::Elements(samples));
    group.bench_function("decode", |b| {
        b.iter(|| bodies.next().map(|body| decode(body)));
    });
}

/// Looks up each series, and builds the parts for all shards.
pub(crate) fn place(c: &mut Criterion) {
    let batch = Requests::new(HOSTS_PER_REQUEST)
        .next()
        .map(|request| decoded(&request))
        .expect("a request");
    let weights: Vec<ShardWeight> = (1..=SHARDS)
        .map(|shard| ShardWeight { shard, weight: 1.0 })
        .collect();
    let placer = Placer {
        ring: &Ring::build(1, 8, &weights).expect("a ring"),
        shards: &Shards::default(),
        cache: &SeriesCache::new(1_000_000),
        hasher: &CacheHasher::new(7),
        described: &DescribedFamilies::new(Instant::now()),
        starts: false,
        delta_starts: true,
        limits: &DecodeLimits::DEFAULT,
        tenant: TENANT,
    };
    let mut group = c.benchmark_group("request");
    group.throughput(Throughput::Elements(batch.samples() as u64));
    // No shard assigns ids here, so the series stay new.
    group.bench_function("place new series", |b| b.iter(|| placer.place(&batch)));
    let mut keys: Vec<(u32, u128, u32)> = placer
        .place(&batch)
        .parts
        .iter()
        .flat_map(|part| part.series.iter().map(|one| (one.position, one.key, part.shard)))
        .collect();
    keys.sort_unstable();
    let known = keys.into_iter().map(|(position, key, shard)| {
        let id = u64::from(position) + 1;
        (key, KnownSeries { shard, id })
    });
    placer.cache.insert(known);
    group.bench_function("place known series", |b| b.iter(|| placer.place(&batch)));
}
