//! Tests that decoding doesn't allocate if the batch has already been used for a request of the same size.

use quorate_allocations::allocations;
use quorate_ingest::{
    Batch, CacheHasher, DecodeError, DecodeLimits, decode_snappy_write_request, decode_snappy_write_request_2,
};

/// Builds a request with 100 series of 3 labels. In every tenth series, a sample is placed between the labels.
fn body() -> Vec<u8> {
    let mut raw = Vec::new();
    for index in 0..100u8 {
        let mut series = b"\x0a\x0d\x0a\x08__name__\x12\x01m".to_vec();
        let id = format!("\x0a\x08\x0a\x02id\x12\x02{index:02}");
        let sample = [
            &[0x12, 0x0b, 0x09][..],
            &f64::from(index).to_le_bytes(),
            &[0x10, index],
        ]
        .concat();
        if index % 10 == 0 {
            series.extend(&sample);
        }
        series.extend(id.as_bytes());
        series.extend(b"\x0a\x08\x0a\x03job\x12\x01j");
        series.extend(&sample);
        raw.extend([0x0a, series.len() as u8]);
        raw.extend(series);
    }
    snap::raw::Encoder::new().compress_vec(&raw).unwrap()
}

/// Builds the request of `body` in remote write 2.0, with metadata for the metric.
fn body_2() -> Vec<u8> {
    let mut raw = Vec::new();
    let mut symbol = |text: &str| {
        raw.extend([0x22, text.len() as u8]);
        raw.extend(text.as_bytes());
    };
    ["", "__name__", "m", "id", "job", "j"]
        .into_iter()
        .for_each(&mut symbol);
    (0..100).for_each(|index| symbol(&format!("{index:02}")));
    for index in 0..100u8 {
        let sample = [&[0x12, 0x0b, 0x09][..], &[0; 8], &[0x10, index]].concat();
        let labels = [0x0a, 6, 1, 2, 3, 6 + index, 4, 5];
        let metadata = [0x2a, 4, 0x08, 2, 0x18, 5];
        let samples = sample.repeat(if index % 10 == 0 { 2 } else { 1 });
        raw.extend([0x2a, (labels.len() + metadata.len() + samples.len()) as u8]);
        raw.extend([&labels[..], &samples, &metadata].concat());
    }
    snap::raw::Encoder::new().compress_vec(&raw).unwrap()
}

#[test]
fn steady_state_allocates_nothing() {
    allocates_nothing(&body(), decode_snappy_write_request);
    allocates_nothing(&body_2(), decode_snappy_write_request_2);
}

fn allocates_nothing(
    body: &[u8],
    decode_body: fn(&[u8], &DecodeLimits, &mut Batch) -> Result<(), DecodeError>,
) {
    let limits = DecodeLimits::DEFAULT;
    let hasher = CacheHasher::new(1);
    let mut batch = Batch::new();
    let mut canonical = Vec::new();
    let mut decode = || {
        let before = allocations();
        decode_body(body, &limits, &mut batch).unwrap();
        assert_eq!((batch.len(), batch.samples()), (100, 110));
        let mut keys = 0;
        for series in batch.iter() {
            keys ^= hasher.hash(series.raw_labels());
            assert_eq!(
                series
                    .canonicalize(&limits, &mut canonical)
                    .unwrap()
                    .shard_labels()
                    .job,
                Some("j")
            );
        }
        assert_ne!(keys, 0);
        allocations() - before
    };
    assert!(decode() > 0, "the counter doesn't count");
    for _ in 0..3 {
        assert_eq!(decode(), 0);
    }
}
