//! The chunks that a flush writes.

use criterion::{Criterion, Throughput};
use quorate_storage::codec::values::{ValuesDecoder, ValuesEncoder};

use crate::fleet::{Requests, decoded};

/// 1,000 series.
const HOSTS: usize = 2;
/// Two hours.
const SCRAPES: usize = 480;

/// The values of each chunk, without their timestamps, which the series of a host share.
pub(crate) fn chunks(c: &mut Criterion) {
    let mut columns: Vec<Vec<u64>> = Vec::new();
    for request in Requests::new(HOSTS).take(SCRAPES) {
        let batch = decoded(&request);
        columns.resize_with(batch.len(), Vec::new);
        for (column, value) in columns.iter_mut().zip(batch.values()) {
            column.push(value.to_bits());
        }
    }
    let mut group = c.benchmark_group("chunk");
    group.throughput(Throughput::Elements((columns.len() * SCRAPES) as u64));
    let (mut encoder, mut bytes) = (ValuesEncoder::new(), Vec::new());
    group.bench_function("encode", |b| {
        b.iter(|| {
            for column in &columns {
                bytes.clear();
                encoder.encode(column, &mut bytes);
            }
        });
    });
    let encoded = columns.iter().map(|column| {
        let mut bytes = Vec::new();
        encoder.encode(column, &mut bytes);
        bytes
    });
    let encoded: Vec<Vec<u8>> = encoded.collect();
    let (mut decoder, mut values) = (ValuesDecoder::new(), Vec::new());
    group.bench_function("decode", |b| {
        b.iter(|| {
            for column in &encoded {
                values.clear();
                decoder
                    .decode(column, SCRAPES, &mut values)
                    .expect("a valid column");
            }
        });
    });
}
