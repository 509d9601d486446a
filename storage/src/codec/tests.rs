//! The float codec, with the golden files of the storage format.

use super::CodecError;
use super::values::{ValuesDecoder, ValuesEncoder};
use crate::head::chunk;
use proptest::prelude::*;
use quorate_series::STALE_NAN_BITS;

fn encode(bits: &[u64]) -> Vec<u8> {
    let mut bytes = Vec::new();
    ValuesEncoder::new().encode(bits, &mut bytes);
    bytes
}

fn decode(bytes: &[u8], count: usize) -> Result<Vec<u64>, CodecError> {
    let mut out = Vec::new();
    ValuesDecoder::new().decode(bytes, count, &mut out)?;
    Ok(out.into_iter().map(f64::to_bits).collect())
}

fn size(values: &[f64]) -> usize {
    let bits: Vec<u64> = values.iter().map(|v| v.to_bits()).collect();
    let bytes = encode(&bits);
    assert_eq!(decode(&bytes, bits.len()).unwrap(), bits);
    bytes.len()
}

/// Generates a column of realistic measurements and of every special case of the format.
fn column() -> impl Strategy<Value = Vec<u64>> {
    let odd = prop_oneof![
        Just(STALE_NAN_BITS),
        Just(0x7ff8_0000_0000_0001u64),
        Just((-0.0f64).to_bits()),
        Just(f64::INFINITY.to_bits()),
        Just(f64::NEG_INFINITY.to_bits()),
        Just(f64::MAX.to_bits()),
        Just(5e-324f64.to_bits()),
        Just((0.1f64 + 0.2).to_bits()),
        any::<u64>(),
    ];
    let decimal = (any::<i32>(), 0..=15).prop_map(|(m, e)| (f64::from(m) / 10f64.powi(e)).to_bits());
    let mostly = prop_oneof![Just(1u32), Just(0u32), Just(30u32),];
    (mostly, -1000i64..1000, 0..6).prop_flat_map(move |(odds, start, e)| {
        let step = (-50i64..50).prop_map(move |d| ((start + d) as f64 / 10f64.powi(e)).to_bits());
        let value = prop_oneof![40 => step, odds => odd.clone(), odds.min(1) => decimal.clone()];
        proptest::collection::vec(value, 1..600)
    })
}

#[test]
fn golden() {
    let mut sum = 0.0;
    let columns: [(&str, Vec<f64>); 5] = [
        (
            "sum",
            (0..60)
                .map(|i| {
                    sum += f64::from(i * 37 % 100) / 100.0;
                    sum
                })
                .collect(),
        ),
        ("counter", (0..100).map(|i| f64::from(i * 37 + i % 7)).collect()),
        (
            "cents",
            (0..300).map(|i| f64::from((i * 7919) % 1000) / 100.0).collect(),
        ),
        ("noise", (0..70).map(|i| (f64::from(i) * 0.37).sin()).collect()),
        (
            "odd",
            (0..40)
                .map(|i| match i {
                    7 => f64::from_bits(STALE_NAN_BITS),
                    9 => -0.0,
                    11 => f64::INFINITY,
                    i => f64::from(i / 5),
                })
                .collect(),
        ),
    ];
    for (name, values) in columns {
        let bits: Vec<u64> = values.iter().map(|v| v.to_bits()).collect();
        let bytes = encode(&bits);
        crate::golden::check(&format!("values-{name}-v1"), &bytes);
        assert_eq!(decode(&bytes, bits.len()).unwrap(), bits);
    }
}

#[test]
fn short_decimals_take_few_bits() {
    assert!(size(&[42.5; 1000]) <= 6);
    let counter: Vec<f64> = (0..1000).map(|i| f64::from(i * 15)).collect();
    assert!(size(&counter) <= 6);
    let mut stale = vec![3.0; 100];
    stale[50] = f64::from_bits(STALE_NAN_BITS);
    assert!(size(&stale) <= 8);
    let cents: Vec<f64> = (0..1024).map(|i| f64::from(i * 7919 % 256) / 100.0).collect();
    assert!(size(&cents) <= 1024 + 20);
}

/// A counter that adds cents as floats drifts away from exact cents, and must still compress well.
#[test]
fn sums_of_decimals_take_little_more_than_decimals() {
    let mut sum = 17.31;
    let sums: Vec<f64> = (0..1024)
        .map(|i| {
            sum += f64::from(i * 7919 % 1500) / 100.0;
            sum
        })
        .collect();
    assert!(size(&sums) < 1024 * 14 / 8);
}

#[test]
fn an_unknown_codec_is_named() {
    assert_eq!(decode(&[17, 8, 0], 3), Err(CodecError::UnknownCodec(17)));
    assert_eq!(decode(&[0x90, 8, 0], 3), Err(CodecError::UnknownCodec(0x90)));
}

proptest! {
    #[test]
    fn any_bits_round_trip(bits in proptest::collection::vec(any::<u64>(), 1..600)) {
        prop_assert_eq!(decode(&encode(&bits), bits.len()).unwrap(), bits);
    }

    /// Checks that this codec and the codec of open chunks decode to the same values.
    #[test]
    fn agrees_with_the_codec_of_open_chunks(bits in column()) {
        let samples: Vec<(i64, u64)> = (0i64..).zip(bits.iter().copied()).collect();
        let mut other = Vec::new();
        for chunk in chunk::encode_all(&samples) {
            chunk::decode(&chunk.bytes, |_, bits| {
                other.push(bits);
                true
            })
            .unwrap();
        }
        prop_assert_eq!(&decode(&encode(&bits), bits.len()).unwrap(), &other);
        prop_assert_eq!(other, bits);
    }

    #[test]
    fn garbage_never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..200), count in 0usize..600) {
        let _ = decode(&bytes, count);
    }
}
