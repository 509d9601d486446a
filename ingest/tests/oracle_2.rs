//! Compares the decoder of remote write 2.0 with prost, and with the decoder of 1.0. Whatever both protocols can
//! express must decode to the same result.

use proptest::collection::vec;
use proptest::prelude::*;
use prost::Message;
use quorate_ingest::{Batch, DecodeError, DecodeLimits, decode_snappy_write_request_2, decode_write_request};

use crate::messages::*;

/// `io.prometheus.write.v2.Request`. Texts are bytes, because UTF-8 is validated per series and not here.
#[derive(Clone, PartialEq, Message)]
struct Request2 {
    #[prost(bytes = "vec", repeated, tag = "4")]
    symbols: Vec<Vec<u8>>,
    #[prost(message, repeated, tag = "5")]
    timeseries: Vec<TimeSeries2>,
}

#[derive(Clone, PartialEq, Message)]
struct TimeSeries2 {
    #[prost(uint32, repeated, tag = "1")]
    labels_refs: Vec<u32>,
    #[prost(message, repeated, tag = "2")]
    samples: Vec<Sample2>,
    #[prost(message, repeated, tag = "3")]
    histograms: Vec<Histogram>,
    #[prost(message, repeated, tag = "4")]
    exemplars: Vec<Exemplar2>,
    #[prost(message, optional, tag = "5")]
    metadata: Option<Metadata2>,
    #[prost(int64, tag = "6")]
    created_timestamp: i64,
}

#[derive(Clone, PartialEq, Message)]
struct Sample2 {
    #[prost(double, tag = "1")]
    value: f64,
    #[prost(int64, tag = "2")]
    timestamp: i64,
    #[prost(int64, tag = "3")]
    start_timestamp: i64,
}

#[derive(Clone, PartialEq, Message)]
struct Exemplar2 {
    // This field is not packed, although real senders always pack it. The decoder accepts both forms.
    #[prost(uint32, repeated, packed = "false", tag = "1")]
    labels_refs: Vec<u32>,
    #[prost(double, tag = "2")]
    value: f64,
    #[prost(int64, tag = "3")]
    timestamp: i64,
}

#[derive(Clone, PartialEq, Message)]
struct Metadata2 {
    #[prost(int32, tag = "1")]
    kind: i32,
    #[prost(uint32, tag = "3")]
    help_ref: u32,
    #[prost(uint32, tag = "4")]
    unit_ref: u32,
}

/// A symbol table, which gives each distinct text a number.
struct Symbols(Vec<Vec<u8>>);

impl Symbols {
    fn of(&mut self, text: &[u8]) -> u32 {
        let known = self.0.iter().position(|symbol| symbol == text);
        known.unwrap_or_else(|| {
            self.0.push(text.into());
            self.0.len() - 1
        }) as u32
    }

    fn labels(&mut self, labels: &[Label]) -> Vec<u32> {
        let pair = |label: &Label| [self.of(&label.name), self.of(&label.value)];
        labels.iter().flat_map(pair).collect()
    }
}

/// Translates a request of remote write 1.0 to 2.0. The samples get start timestamps from `starts`. These timestamps
/// must not affect anything else that is decoded.
fn translated(request: &WriteRequest, starts: &[i64]) -> Request2 {
    let mut symbols = Symbols(vec![vec![]]);
    let mut starts = starts.iter().copied().cycle();
    let mut start = || starts.next().unwrap_or_default();
    let mut timeseries = Vec::new();
    for series in &request.timeseries {
        let sample = |sample: &Sample| Sample2 {
            value: sample.value,
            timestamp: sample.timestamp,
            start_timestamp: start(),
        };
        let samples = series.samples.iter().map(sample).collect();
        let labels_refs = symbols.labels(&series.labels);
        let exemplar = |exemplar: &Exemplar| Exemplar2 {
            labels_refs: symbols.labels(&exemplar.labels),
            value: exemplar.value,
            timestamp: exemplar.timestamp,
        };
        timeseries.push(TimeSeries2 {
            labels_refs,
            samples,
            histograms: series.histograms.clone(),
            exemplars: series.exemplars.iter().map(exemplar).collect(),
            metadata: Some(Metadata2::default()),
            created_timestamp: start(),
        });
    }
    Request2 {
        symbols: symbols.0,
        timeseries,
    }
}

fn labels() -> impl Strategy<Value = Vec<Label>> {
    // Texts are never empty, because senders of 1.0 omit empty fields.
    let text = || prop_oneof![8 => vec(b'a'..b'e', 1..6), 1 => vec(any::<u8>(), 1..300)];
    vec(
        (text(), text()).prop_map(|(name, value)| Label { name, value }),
        0..5,
    )
}

fn series() -> impl Strategy<Value = TimeSeries> {
    let pair = || (any::<u64>().prop_map(f64::from_bits), any::<i64>());
    let sample = pair().prop_map(|(value, timestamp)| Sample { value, timestamp });
    let exemplar = (labels(), pair()).prop_map(|(labels, (value, timestamp))| Exemplar {
        labels,
        value,
        timestamp,
    });
    (
        labels(),
        vec(sample, 1..4),
        vec(exemplar, 0..3),
        vec(histogram(), 0..3),
    )
        .prop_map(|(labels, samples, exemplars, histograms)| TimeSeries {
            labels,
            samples,
            exemplars,
            histograms,
        })
}

fn request() -> impl Strategy<Value = WriteRequest> {
    vec(series(), 0..5).prop_map(|timeseries| WriteRequest {
        timeseries,
        metadata: vec![],
    })
}

/// Returns everything that a batch has about its series. Debug output is used so that NaNs can be compared.
fn contents(batch: &Batch) -> Vec<String> {
    let bits = |values: &[f64]| values.iter().map(|value| value.to_bits()).collect::<Vec<_>>();
    let series = batch.iter().map(|series| {
        let exemplar = |exemplar: quorate_ingest::ExemplarRef<'_>| {
            let labels: Vec<_> = exemplar.labels().collect();
            format!(
                "{labels:?} {} {}",
                exemplar.timestamp_ms,
                exemplar.value.to_bits()
            )
        };
        let exemplars: Vec<_> = series.exemplars().map(exemplar).collect();
        let histograms: Vec<_> = series.histograms().collect();
        let labels = series.raw_labels();
        let times = series.timestamps();
        let values = bits(series.values());
        format!("{labels:?} {times:?} {values:?} {exemplars:?} {histograms:?}")
    });
    series.collect()
}

fn decode(raw: &[u8], batch: &mut Batch) -> Result<(), DecodeError> {
    let body = snap::raw::Encoder::new().compress_vec(raw).unwrap();
    decode_snappy_write_request_2(&body, &DecodeLimits::DEFAULT, batch)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(512))]

    #[test]
    fn both_protocols_say_the_same(
        requests in vec((request(), vec(any::<i64>(), 1..4)), 1..3),
        turn: bool,
    ) {
        // Reuse the batches, to check that nothing of one request shows in the next.
        let mut first = Batch::new();
        let mut second = Batch::new();
        for (request, starts) in &requests {
            decode_write_request(&request.encode_to_vec(), &DecodeLimits::DEFAULT, &mut first).unwrap();
            let Request2 { symbols, timeseries } = translated(request, starts);
            let symbols = Request2 { symbols, timeseries: vec![] }.encode_to_vec();
            let timeseries = Request2 { symbols: vec![], timeseries }.encode_to_vec();
            // Symbols may come last.
            let raw = if turn { [timeseries, symbols] } else { [symbols, timeseries] }.concat();
            decode(&raw, &mut second).unwrap();
            prop_assert_eq!(contents(&first), contents(&second));
            prop_assert!(second.refused().is_empty() && second.metadata().len() == 0);
            prop_assert_eq!(
                (first.samples(), first.exemplars()),
                (second.samples(), second.exemplars())
            );
            std::mem::swap(&mut first, &mut second);
        }
    }

    #[test]
    fn damaged_requests_are_validated_as_by_prost(
        request in request(),
        extras in vec(unknown_field(), 0..3),
        flips in vec((any::<prop::sample::Index>(), prop_oneof![1u8..4, 253u8..=255, any::<u8>()]), 0..4),
        cut in any::<prop::sample::Index>(),
        cuts: bool,
    ) {
        let mut raw = translated(&request, &[0, 7]).encode_to_vec();
        extras.iter().for_each(|extra| raw.extend(extra));
        for (at, delta) in flips.iter().filter(|_| !raw.is_empty()).collect::<Vec<_>>() {
            let at = at.index(raw.len());
            raw[at] = raw[at].wrapping_add(*delta);
        }
        if cuts {
            raw.truncate(cut.index(raw.len() + 1));
        }
        let mut batch = Batch::new();
        match (decode(&raw, &mut batch), Request2::decode(&raw[..])) {
            (Err(DecodeError::RemoteWrite1), _) => {}
            (Err(_), Err(_)) => prop_assert!(batch.is_empty() && batch.refused().is_empty()),
            (Ok(()), Ok(request)) => {
                let samples: usize = request.timeseries.iter().map(|s| s.samples.len() + s.histograms.len()).sum();
                let refused: u64 = batch.refused().iter().map(|refused| refused.samples).sum();
                prop_assert_eq!(batch.samples() as u64 + refused, samples as u64);
            }
            (ours, theirs) => prop_assert!(false, "ours {ours:?}, prost {theirs:?}"),
        }
    }

    #[test]
    fn any_references_are_followed_or_refused(
        symbols in vec(vec(any::<u8>(), 0..3), 0..4),
        references in vec(vec(0u32..5, 0..5), 1..4),
        metadata in (0i32..9, 0u32..5, 0u32..5),
    ) {
        let (kind, help_ref, unit_ref) = metadata;
        let series = |labels_refs: &Vec<u32>| TimeSeries2 {
            labels_refs: labels_refs.clone(),
            samples: vec![Sample2::default()],
            metadata: Some(Metadata2 { kind, help_ref, unit_ref }),
            ..Default::default()
        };
        let timeseries = references.iter().map(series).collect();
        let mut batch = Batch::new();
        decode(&Request2 { symbols: symbols.clone(), timeseries }.encode_to_vec(), &mut batch).unwrap();
        let known = |reference: &u32| (*reference as usize) < symbols.len();
        let described = [help_ref, unit_ref].iter().all(|r| *r == 0 || known(r));
        let good = |refs: &&Vec<u32>| described && refs.len().is_multiple_of(2) && refs.iter().all(known);
        let good: Vec<&Vec<u32>> = references.iter().filter(good).collect();
        let refused: u64 = batch.refused().iter().map(|refused| refused.samples).sum();
        prop_assert_eq!((batch.len(), refused as usize), (good.len(), references.len() - good.len()));
        for (series, references) in batch.iter().zip(good) {
            let texts = TimeSeries::decode(series.raw_labels()).unwrap().labels;
            let texts = texts.iter().flat_map(|label| [&label.name, &label.value]);
            prop_assert!(texts.eq(references.iter().map(|r| &symbols[*r as usize])));
        }
    }
}
