//! Requests of the gRPC service are read like those of remote write.

use proptest::collection::vec;
use proptest::prelude::*;
use prost::Message as _;
use quorate_ingest::{Batch, DecodeError, DecodeLimits, decode_write_request, grpc};

use crate::messages::{Label, Sample, TimeSeries, WriteRequest};

#[derive(Clone, PartialEq, prost::Message)]
struct Request {
    #[prost(uint64, tag = "1")]
    sequence: u64,
    #[prost(message, repeated, tag = "2")]
    timeseries: Vec<TimeSeries>,
    /// An unknown field, as a later version of the gRPC API might add. Remote write 2.0 uses the same field number.
    #[prost(string, tag = "4")]
    unknown: String,
}

fn series(value: String, samples: i64) -> TimeSeries {
    let name = String::from("__name__").into();
    TimeSeries {
        labels: vec![Label {
            name,
            value: value.into(),
        }],
        samples: (0..samples)
            .map(|timestamp| Sample {
                timestamp,
                value: 1.5,
            })
            .collect(),
        ..TimeSeries::default()
    }
}

fn request() -> impl Strategy<Value = Request> {
    let one = ("\\PC{0,150}", 0..4_i64).prop_map(|(value, samples)| series(value, samples));
    (any::<u64>(), vec(one, 0..5), "x?").prop_map(|(sequence, timeseries, unknown)| Request {
        sequence,
        timeseries,
        unknown,
    })
}

#[test]
fn only_labels_count_for_the_limit_of_bytes() {
    let limits = DecodeLimits {
        max_decompressed_bytes: 100,
        ..DecodeLimits::DEFAULT
    };
    let mut batch = Batch::new();
    let mut decode = |value_bytes| {
        let timeseries = vec![series("m".repeat(value_bytes), 1_000)];
        grpc::decode(
            &Request {
                timeseries,
                ..Request::default()
            }
            .encode_to_vec(),
            &limits,
            &mut batch,
        )
    };
    decode(86).unwrap();
    assert!(matches!(decode(87), Err(DecodeError::TooLarge { .. })));
    assert!(batch.is_empty());
}

proptest! {
    #[test]
    fn series_are_those_of_remote_write(request in request()) {
        let raw = request.encode_to_vec();
        let mut ours = Batch::new();
        let mut remote = Batch::new();
        let mut count = 0;
        prop_assert_eq!(grpc::outline(&raw, |_| count += 1).unwrap(), request.sequence);
        grpc::decode(&raw, &DecodeLimits::DEFAULT, &mut ours).unwrap();
        let same = WriteRequest { timeseries: request.timeseries, metadata: Vec::new() };
        decode_write_request(&same.encode_to_vec(), &DecodeLimits::DEFAULT, &mut remote).unwrap();
        prop_assert_eq!([count, ours.len()], [remote.len(); 2]);
        for (ours, remote) in ours.iter().zip(remote.iter()) {
            prop_assert_eq!(ours.raw_labels(), remote.raw_labels());
            prop_assert_eq!((ours.timestamps(), ours.values()), (remote.timestamps(), remote.values()));
        }
    }

    /// A write stream needs the hash of each series to keep the series' samples in order. So every series that can be
    /// decoded must have a hash.
    #[test]
    fn no_damaged_request_is_stored_with_a_series_that_has_no_hash(request in request(), at: usize, byte: u8) {
        let mut raw = request.encode_to_vec();
        let mut hashed = 0;
        let mut batch = Batch::new();
        if let Some(at) = at.checked_rem(raw.len()) {
            raw[at] = byte;
        }
        let outlined = grpc::outline(&raw, |series| hashed += usize::from(series.hash_labels().is_ok()));
        if grpc::decode(&raw, &DecodeLimits::DEFAULT, &mut batch).is_ok() && outlined.is_ok() {
            prop_assert_eq!(hashed, batch.len());
        }
    }
}
