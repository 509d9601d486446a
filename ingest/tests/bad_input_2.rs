//! Tests each way in which a remote write 2.0 request, or a series in it, can be invalid. Also tests the decoding of
//! metadata and start timestamps.

use quorate_ingest::{
    Batch, DecodeError, DecodeLimits, InvalidReason, MetadataRef, Start, decode_snappy_write_request_2,
};

const SYMBOLS: [&str; 8] = [
    "",
    "__name__",
    "up",
    "job",
    "node",
    "Whether it is up.",
    "seconds",
    "took_sum",
];

/// Encodes a field of less than 128 bytes.
fn field(number: u8, payload: &[u8]) -> Vec<u8> {
    [&[number << 3 | 2, payload.len() as u8], payload].concat()
}

fn symbols() -> Vec<u8> {
    SYMBOLS
        .iter()
        .flat_map(|text| field(4, text.as_bytes()))
        .collect()
}

/// Encodes a sample with the timestamp 1 and the value 0.
fn sample() -> Vec<u8> {
    field(2, &[0x10, 1])
}

fn series(labels: &[u8], rest: &[u8]) -> Vec<u8> {
    field(5, &[&field(1, labels), rest].concat())
}

fn decode(raw: &[u8], limits: &DecodeLimits) -> Result<Batch, DecodeError> {
    let body = snap::raw::Encoder::new().compress_vec(raw).unwrap();
    let mut batch = Batch::new();
    decode_snappy_write_request_2(&body, limits, &mut batch).map(|()| batch)
}

/// Decodes a good series, a bad one and another good one. Returns the reasons, messages and sample counts of what was
/// refused.
fn refused(bad: &[u8]) -> Vec<(InvalidReason, String, u64)> {
    let good = series(&[1, 2], &sample());
    let raw = [&symbols()[..], &good, bad, &good].concat();
    let batch = decode(&raw, &DecodeLimits::DEFAULT).unwrap();
    assert_eq!((batch.len(), batch.samples(), batch.exemplars()), (2, 2, 0));
    let mut canonical = Vec::new();
    for series in batch.iter() {
        let labels = series.canonicalize(&DecodeLimits::DEFAULT, &mut canonical);
        assert_eq!((labels.unwrap().metric(), series.timestamps()), ("up", &[1][..]));
    }
    let refused = batch.refused().iter();
    refused
        .map(|refused| {
            (
                refused.first.reason,
                refused.first.detail.clone(),
                refused.samples,
            )
        })
        .collect()
}

#[test]
fn bad_references_refuse_a_series() {
    let two = [sample(), sample()].concat();
    let detail = r#"a reference to symbol 8, of 8 from 0 on, in series {"__name__"="up"}"#;
    assert_eq!(
        refused(&series(&[1, 2, 3, 8], &two)),
        [(InvalidReason::BadSymbolReference, detail.into(), 2)]
    );
    let detail = r#"a label with a reference to its name and none to its value in series {"__name__"="up"}"#;
    assert_eq!(
        refused(&series(&[1, 2, 3], &two)),
        [(InvalidReason::BadSymbolReference, detail.into(), 2)]
    );
    for metadata in [[0x18, 9], [0x20, 9]] {
        let described = [sample(), field(5, &metadata)].concat();
        let refused = refused(&series(&[1, 2], &described));
        assert_eq!(
            (refused[0].0, refused[0].2),
            (InvalidReason::BadSymbolReference, 1)
        );
    }
}

#[test]
fn bad_references_refuse_an_exemplar_and_not_its_series() {
    let exemplar = |labels: &[u8]| field(4, &field(1, labels));
    for labels in [&[3, 99][..], &[3]] {
        let bad = [sample(), exemplar(labels), exemplar(&[3, 4])].concat();
        let batch = decode(
            &[symbols(), series(&[1, 2], &bad)].concat(),
            &DecodeLimits::DEFAULT,
        )
        .unwrap();
        assert_eq!((batch.samples(), batch.exemplars()), (1, 1));
        let refused = &batch.refused()[0];
        assert_eq!(
            (refused.first.reason, refused.samples),
            (InvalidReason::BadSymbolReference, 0)
        );
    }
}

#[test]
fn a_series_needs_a_sample_or_an_exemplar() {
    let detail = r#"neither samples nor histograms in series {"__name__"="up", "job"="node"}"#;
    assert_eq!(
        refused(&series(&[1, 2, 3, 4], &field(5, &[0x08, 1]))),
        [(InvalidReason::NoSamples, detail.into(), 0)]
    );
    let exemplar = series(&[1, 2], &field(4, &field(1, &[3, 4])));
    let batch = decode(&[symbols(), exemplar].concat(), &DecodeLimits::DEFAULT).unwrap();
    assert_eq!((batch.len(), batch.samples(), batch.exemplars()), (1, 0, 1));
    assert!(batch.refused().is_empty());
}

#[test]
fn names_are_validated_as_those_of_1_0() {
    let limits = DecodeLimits::DEFAULT;
    for (labels, reason) in [
        (&[3, 4][..], InvalidReason::MissingMetricName),
        (&[], InvalidReason::MissingMetricName),
        (&[1, 2, 3, 4, 3, 6], InvalidReason::DuplicateLabelName),
        (&[1, 2, 0, 4], InvalidReason::EmptyLabelName),
    ] {
        let batch = decode(&[symbols(), series(labels, &sample())].concat(), &limits).unwrap();
        let error = batch
            .get(0)
            .unwrap()
            .canonicalize(&limits, &mut Vec::new())
            .unwrap_err();
        assert_eq!(error.reason, reason);
    }
}

#[test]
fn too_many_labels_are_not_even_written_out() {
    let limits = DecodeLimits {
        max_labels_per_series: 2,
        ..DecodeLimits::DEFAULT
    };
    let raw = |labels: &[u8]| [symbols(), series(labels, &sample())].concat();
    assert_eq!(decode(&raw(&[1, 2, 3, 4]), &limits).unwrap().len(), 1);
    for labels in [&[1, 2, 3, 4, 5][..], &[1, 2, 3, 4, 5, 6], &[1; 100]] {
        let batch = decode(&raw(labels), &limits).unwrap();
        assert_eq!(batch.refused()[0].first.reason, InvalidReason::TooManyLabels);
    }
}

#[test]
fn labels_are_bounded_though_references_are_short() {
    let limits = DecodeLimits {
        max_decompressed_bytes: 10_000,
        ..DecodeLimits::DEFAULT
    };
    let long = [&[0x22, 0xe8, 0x07][..], &[b'x'; 1_000]].concat();
    let raw = |count: usize, last: u8| {
        let one = series(&[0, 0, 0, last], &sample());
        [&field(4, b"")[..], &long, &one.repeat(count)].concat()
    };
    assert_eq!(decode(&raw(9, 1), &limits).unwrap().len(), 9);
    // The limit also applies if every series is refused in the end.
    let refused = |count: usize| {
        let one = series(&[0, 1, 0, 9], &sample());
        [&field(4, b"")[..], &long, &one.repeat(count)].concat()
    };
    assert_eq!(decode(&refused(9), &limits).unwrap().refused()[0].samples, 9);
    for raw in [raw(10, 1), refused(10)] {
        let error = decode(&raw, &limits).map(drop).unwrap_err();
        assert!(matches!(
            error,
            DecodeError::TooLarge {
                limit: "max_decompressed_bytes",
                max: 10_000,
                ..
            }
        ));
    }
}

#[test]
fn too_many_series_or_samples() {
    let limits = DecodeLimits {
        max_series_per_request: 2,
        max_samples_per_request: 3,
        ..DecodeLimits::DEFAULT
    };
    let limit_of = |raw: &[u8]| match decode(raw, &limits) {
        Ok(_) => None,
        Err(DecodeError::TooLarge { limit, .. }) => Some(limit),
        Err(other) => panic!("{other}"),
    };
    // Refused series count towards the limit.
    for one in [series(&[], &sample()), series(&[9, 9], &sample())] {
        assert_eq!(limit_of(&one.repeat(2)), None);
        assert_eq!(limit_of(&one.repeat(3)), Some("max_series_per_request"));
    }
    for number in [2, 3, 4] {
        let of = |count| series(&[], &field(number, b"").repeat(count));
        assert_eq!(limit_of(&of(3)), None);
        assert_eq!(limit_of(&of(4)), Some("max_samples_per_request"));
    }
}

#[test]
fn remote_write_1_is_not_taken_for_an_empty_request() {
    for number in [1, 3] {
        let raw = [symbols(), field(number, b"")].concat();
        assert_eq!(
            decode(&raw, &DecodeLimits::DEFAULT).map(drop),
            Err(DecodeError::RemoteWrite1)
        );
    }
    let empty = decode(b"", &DecodeLimits::DEFAULT).unwrap();
    assert!(empty.is_empty() && empty.refused().is_empty());
}

#[test]
fn a_metric_is_described_once_for_each_name() {
    let described = |labels: &[u8], metadata: &[u8]| series(labels, &[sample(), field(5, metadata)].concat());
    let raw = [
        // The sender has no metadata.
        described(&[1, 2], &[]),
        described(&[3, 4, 1, 2], &[0x08, 2, 0x18, 5]),
        described(&[1, 2], &[0x08, 2, 0x18, 5]),
        described(&[1, 7], &[0x08, 5, 0x20, 6]),
        described(&[3, 4], &[0x08, 1]),
        symbols(),
    ];
    let batch = decode(&raw.concat(), &DecodeLimits::DEFAULT).unwrap();
    let up = MetadataRef {
        kind: 2,
        family: b"up",
        help: b"Whether it is up.",
        unit: b"",
    };
    let took = MetadataRef {
        kind: 5,
        family: b"took",
        help: b"",
        unit: b"seconds",
    };
    assert_eq!(batch.metadata().collect::<Vec<_>>(), [up, took]);
    assert!(batch.metadata_repeats() && batch.refused().is_empty());
    assert_eq!(batch.len(), 5);
}

#[test]
fn starts_are_those_of_samples_or_else_of_the_series() {
    // A sample at the time 9 and a histogram at the time 12, each with the given start time.
    let sample = |start: u8| field(2, &[0x10, 9, 0x18, start]);
    let histogram = |start: u8| field(3, &[0x78, 12, 0x88, 0x01, start]);
    let created = [0x30, 4];
    let raw = [
        symbols(),
        // One start is later than its sample.
        series(&[1, 2], &[sample(5), sample(10), histogram(6)].concat()),
        // This series is refused, so its start must not be attributed to any other.
        series(&[1, 99], &sample(5)),
        series(&[1, 2], &sample(0)),
        series(&[1, 2], &[&created[..], &sample(0), &histogram(0)].concat()),
        series(&[1, 2], &[&created[..], &sample(9)].concat()),
    ];
    let batch = decode(&raw.concat(), &DecodeLimits::DEFAULT).unwrap();
    let starts: Vec<Vec<_>> = batch
        .starts()
        .map(|starts| {
            let of_one = |start: &Start| (start.series, start.timestamp_ms, start.start_ms);
            starts.iter().map(of_one).collect()
        })
        .collect();
    let expected = [
        vec![(0, 9, 5), (0, 9, 10), (0, 12, 6)],
        vec![(2, 9, 4), (2, 12, 4)],
        vec![(3, 9, 9)],
    ];
    assert_eq!(starts, expected);
    assert_eq!(batch.starts_of(2).len(), 2);
    assert!(batch.starts_of(1).is_empty() && batch.starts_of(4).is_empty());
}
