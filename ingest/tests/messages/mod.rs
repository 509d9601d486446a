//! The messages of remote write as prost types, and strategies that generate arbitrary ones.

use proptest::collection::vec;
use proptest::prelude::*;
use prost::Message;

/// `prometheus.WriteRequest`. Texts are bytes, because UTF-8 is validated per series and not here.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct WriteRequest {
    #[prost(message, repeated, tag = "1")]
    pub(crate) timeseries: Vec<TimeSeries>,
    #[prost(message, repeated, tag = "3")]
    pub(crate) metadata: Vec<Metadata>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct TimeSeries {
    #[prost(message, repeated, tag = "1")]
    pub(crate) labels: Vec<Label>,
    #[prost(message, repeated, tag = "2")]
    pub(crate) samples: Vec<Sample>,
    #[prost(message, repeated, tag = "3")]
    pub(crate) exemplars: Vec<Exemplar>,
    #[prost(message, repeated, tag = "4")]
    pub(crate) histograms: Vec<Histogram>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Exemplar {
    #[prost(message, repeated, tag = "1")]
    pub(crate) labels: Vec<Label>,
    #[prost(double, tag = "2")]
    pub(crate) value: f64,
    #[prost(int64, tag = "3")]
    pub(crate) timestamp: i64,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Metadata {
    #[prost(int32, tag = "1")]
    pub(crate) kind: i32,
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) family: Vec<u8>,
    #[prost(bytes = "vec", tag = "4")]
    pub(crate) help: Vec<u8>,
    #[prost(bytes = "vec", tag = "5")]
    pub(crate) unit: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Histogram {
    #[prost(oneof = "Count", tags = "1, 2")]
    pub(crate) count: Option<Count>,
    #[prost(double, tag = "3")]
    pub(crate) sum: f64,
    #[prost(sint32, tag = "4")]
    pub(crate) schema: i32,
    #[prost(double, tag = "5")]
    pub(crate) zero_threshold: f64,
    #[prost(oneof = "ZeroCount", tags = "6, 7")]
    pub(crate) zero_count: Option<ZeroCount>,
    #[prost(message, repeated, tag = "8")]
    pub(crate) negative_spans: Vec<Span>,
    #[prost(sint64, repeated, tag = "9")]
    pub(crate) negative_deltas: Vec<i64>,
    #[prost(double, repeated, tag = "10")]
    pub(crate) negative_counts: Vec<f64>,
    #[prost(message, repeated, tag = "11")]
    pub(crate) positive_spans: Vec<Span>,
    // This field is not packed, which is how old senders write it. The decoder accepts both forms.
    #[prost(sint64, repeated, packed = "false", tag = "12")]
    pub(crate) positive_deltas: Vec<i64>,
    #[prost(double, repeated, packed = "false", tag = "13")]
    pub(crate) positive_counts: Vec<f64>,
    #[prost(int32, tag = "14")]
    pub(crate) reset_hint: i32,
    #[prost(int64, tag = "15")]
    pub(crate) timestamp: i64,
    #[prost(double, repeated, tag = "16")]
    pub(crate) custom_values: Vec<f64>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(crate) enum Count {
    #[prost(uint64, tag = "1")]
    Int(u64),
    #[prost(double, tag = "2")]
    Float(f64),
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(crate) enum ZeroCount {
    #[prost(uint64, tag = "6")]
    Int(u64),
    #[prost(double, tag = "7")]
    Float(f64),
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Span {
    #[prost(sint32, tag = "1")]
    pub(crate) offset: i32,
    #[prost(uint32, tag = "2")]
    pub(crate) length: u32,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Label {
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) name: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) value: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Sample {
    #[prost(double, tag = "1")]
    pub(crate) value: f64,
    #[prost(int64, tag = "2")]
    pub(crate) timestamp: i64,
}

/// Generates a field that none of these messages has. It may have any wire type, including a group.
pub(crate) fn unknown_field() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![
        any::<u64>().prop_map(|value| {
            let mut bytes = vec![0xa0, 0x06]; // 100, varint
            prost::encoding::encode_varint(value, &mut bytes);
            bytes
        }),
        any::<[u8; 8]>().prop_map(|payload| [&[0xa1, 0x06], &payload[..]].concat()),
        any::<[u8; 4]>().prop_map(|payload| [&[0xa5, 0x06], &payload[..]].concat()),
        vec(any::<u8>(), 0..20).prop_map(|payload| field(100, &payload)),
        Just(vec![0xa3, 0x06, 0x08, 0x01, 0xab, 0x06, 0xac, 0x06, 0xa4, 0x06]), // group 100 { 1: 1, group 101 {} }
    ]
}

pub(crate) fn field(number: u32, payload: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    prost::encoding::encode_varint(u64::from(number) << 3 | 2, &mut bytes);
    prost::encoding::encode_varint(payload.len() as u64, &mut bytes);
    bytes.extend_from_slice(payload);
    bytes
}

/// Generates the given fields mixed with some unknown ones, in any order.
pub(crate) fn with_extras(fields: Vec<Vec<u8>>) -> impl Strategy<Value = Vec<u8>> {
    vec(unknown_field(), 0..3)
        .prop_map(move |extras| [fields.clone(), extras].concat())
        .prop_shuffle()
        .prop_map(|fields| fields.concat())
}

pub(crate) fn spans() -> impl Strategy<Value = Vec<Span>> {
    vec(
        (any::<i32>(), any::<u32>()).prop_map(|(offset, length)| Span { offset, length }),
        0..3,
    )
}

pub(crate) fn doubles() -> impl Strategy<Value = Vec<f64>> {
    vec(any::<u64>().prop_map(f64::from_bits), 0..4)
}

pub(crate) fn histogram() -> impl Strategy<Value = Histogram> {
    let double = || any::<u64>().prop_map(f64::from_bits);
    let count = prop_oneof![
        Just(None),
        any::<u64>().prop_map(|n| Some(Count::Int(n))),
        double().prop_map(|n| Some(Count::Float(n))),
    ];
    let zero_count = prop_oneof![
        Just(None),
        any::<u64>().prop_map(|n| Some(ZeroCount::Int(n))),
        double().prop_map(|n| Some(ZeroCount::Float(n))),
    ];
    let fixed = (
        count,
        zero_count,
        double(),
        double(),
        any::<i32>(),
        any::<i32>(),
        any::<i64>(),
    );
    let integers = (vec(any::<i64>(), 0..4), vec(any::<i64>(), 0..4));
    let repeated = (spans(), spans(), integers, doubles(), doubles(), doubles());
    (fixed, repeated).prop_map(|(fixed, repeated)| {
        let (count, zero_count, sum, zero_threshold, schema, reset_hint, timestamp) = fixed;
        let (negative_spans, positive_spans, deltas, negative_counts, positive_counts, custom_values) =
            repeated;
        Histogram {
            count,
            sum,
            schema,
            zero_threshold,
            zero_count,
            negative_spans,
            negative_deltas: deltas.0,
            negative_counts,
            positive_spans,
            positive_deltas: deltas.1,
            positive_counts,
            reset_hint,
            timestamp,
            custom_values,
        }
    })
}
