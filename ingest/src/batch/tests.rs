use super::*;

fn push(batch: &mut Batch, limits: &DecodeLimits, value: &str, samples: usize) -> Result<(), DecodeError> {
    let samples = (0..samples).map(|i| (i as i64, i as f64));
    batch.push_series([("__name__", "m"), ("a", value)], samples, limits)
}

#[test]
fn a_series_beyond_a_limit_leaves_the_batch_as_it_was() {
    let limits = DecodeLimits {
        max_series_per_request: 2,
        max_samples_per_request: 5,
        max_decompressed_bytes: 60,
        ..DecodeLimits::DEFAULT
    };
    let mut batch = Batch::new();
    push(&mut batch, &limits, "1", 3).unwrap();
    let limit_of = |error| match error {
        DecodeError::TooLarge { limit, .. } => limit,
        other => panic!("{other}"),
    };
    let error = push(&mut batch, &limits, "2", 3).unwrap_err();
    assert_eq!(limit_of(error), "max_samples_per_request");
    let error = push(&mut batch, &limits, &"2".repeat(60), 1).unwrap_err();
    assert_eq!(limit_of(error), "max_decompressed_bytes");
    assert_eq!((batch.len(), batch.samples()), (1, 3));

    push(&mut batch, &limits, "3", 2).unwrap();
    let error = push(&mut batch, &limits, "4", 0).unwrap_err();
    assert_eq!(limit_of(error), "max_series_per_request");
    assert_eq!(batch.get(1).unwrap().timestamps(), [0, 1]);
    assert_eq!(batch.get(1).unwrap().values(), [0.0, 1.0]);
    assert!(batch.get(2).is_none());
}

#[test]
fn exemplars_and_metadata_are_as_if_they_had_been_sent() {
    let limits = DecodeLimits {
        max_series_per_request: 2,
        max_samples_per_request: 2,
        ..DecodeLimits::DEFAULT
    };
    let metadata = MetadataRef {
        kind: 2,
        family: b"m",
        help: b"Some help.",
        unit: b"",
    };
    let mut batch = Batch::new();
    // This exemplar is dropped, because the batch has no series that it could belong to.
    batch.push_exemplar([("a", "b")], (1, 0.5), &limits).unwrap();
    for _ in 0..2 {
        batch.clear();
        batch.push_metadata(&metadata, &limits).unwrap();
        push(&mut batch, &limits, "1", 1).unwrap();
        push(&mut batch, &limits, "2", 0).unwrap();
        batch
            .push_exemplar([("trace_id", "x"), ("b", "")], (7, 0.5), &limits)
            .unwrap();
        batch.push_exemplar([], (8, 1.5), &limits).unwrap();
        batch.push_metadata(&metadata, &limits).unwrap();
        assert_eq!(batch.metadata().collect::<Vec<_>>(), [metadata, metadata]);
        assert_eq!(batch.get(0).unwrap().exemplars().len(), 0);
        let exemplars: Vec<_> = batch.get(1).unwrap().exemplars().collect();
        let labels: Vec<_> = exemplars[0].labels().collect();
        assert_eq!(labels, [(&b"trace_id"[..], &b"x"[..]), (b"b", b"")]);
        let samples: Vec<_> = exemplars.iter().map(|e| (e.timestamp_ms, e.value)).collect();
        assert_eq!(samples, [(7, 0.5), (8, 1.5)]);
        assert_eq!(exemplars[1].labels().count(), 0);
    }
    assert!(batch.push_exemplar([], (9, 2.5), &limits).is_err());
    assert!(batch.push_metadata(&metadata, &limits).is_err());
}

#[test]
fn a_cleared_batch_is_refilled_in_the_same_memory() {
    let limits = DecodeLimits::DEFAULT;
    let mut batch = Batch::new();
    for _ in 0..3 {
        push(&mut batch, &limits, "x", 100).unwrap();
    }
    let retained = batch.retained_bytes();
    assert!(retained >= 300 * 16);
    let raw = batch.get(0).unwrap().raw_labels().to_vec();
    for _ in 0..5 {
        batch.clear();
        assert!(batch.is_empty() && batch.samples() == 0 && batch.metadata().len() == 0);
        for _ in 0..3 {
            push(&mut batch, &limits, "x", 100).unwrap();
        }
        assert!(batch.iter().all(|series| series.raw_labels() == raw));
    }
    assert_eq!(batch.retained_bytes(), retained);
}
