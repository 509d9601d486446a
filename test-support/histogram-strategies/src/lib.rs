//! Histograms for property tests, of `quorate-series` and of crates that store them.

/// Defines the module `strategies` with the function `histograms`.
///
/// This is a macro because the unit tests of `quorate-series` use it. A function would need `quorate-series` as a
/// dependency, which Cargo would build a second time, so its `Histogram` would be a different type from the one under
/// test.
#[macro_export]
macro_rules! define {
    () => {
        mod strategies {
            use proptest::collection::vec;
            use proptest::prelude::*;
            use quorate_series::histogram::{CUSTOM_SCHEMA, MAX_SCHEMA, MIN_SCHEMA, Span};
            use quorate_series::{CounterResetHint, Histogram};

            /// Spans, and a count for each of their buckets.
            fn side(integral: bool) -> impl Strategy<Value = (Vec<Span>, Vec<f64>)> {
                vec((0..9_i32, 0..5_u32), 0..4).prop_flat_map(move |raw| {
                    let spans: Vec<Span> = raw
                        .into_iter()
                        .enumerate()
                        .map(|(index, (offset, length))| Span {
                            offset: if index == 0 { offset - 4 } else { offset },
                            length,
                        })
                        .collect();
                    let buckets: u32 = spans.iter().map(|span| span.length).sum();
                    let count = (0..1_000_u32, any::<f64>()).prop_map(move |(whole, float)| {
                        if integral {
                            f64::from(whole)
                        } else {
                            float.abs()
                        }
                    });
                    (Just(spans), vec(count, buckets as usize))
                })
            }

            /// Histograms with a valid layout.
            pub(crate) fn histograms() -> impl Strategy<Value = Histogram> {
                any::<bool>().prop_flat_map(|integral| {
                    let zero_threshold = prop_oneof![Just(0.0), Just(2f64.powi(-128)), 0.0..1.0];
                    let counts =
                        (0..100_000_u32, 0..1000_u32).prop_map(|(a, b)| (f64::from(a), f64::from(b)));
                    let sum = prop_oneof![any::<f64>(), Just(Histogram::stale().sum)];
                    let head = (
                        0..4_u8,
                        MIN_SCHEMA..=MAX_SCHEMA + 2,
                        zero_threshold,
                        counts,
                        sum,
                    );
                    (head, side(integral), side(integral)).prop_map(|(head, positive, negative)| {
                        let (hint, schema, zero_threshold, (count, zero_count), sum) = head;
                        let mut histogram = Histogram {
                            counter_reset_hint: CounterResetHint::of_code(hint).unwrap(),
                            schema,
                            zero_threshold,
                            zero_count,
                            count,
                            sum,
                            positive_spans: positive.0,
                            positive_buckets: positive.1,
                            negative_spans: negative.0,
                            negative_buckets: negative.1,
                            custom_values: Vec::new(),
                        };
                        if schema > MAX_SCHEMA {
                            make_custom(&mut histogram);
                        }
                        histogram
                    })
                })
            }

            fn make_custom(histogram: &mut Histogram) {
                histogram.schema = CUSTOM_SCHEMA;
                histogram.zero_threshold = 0.0;
                histogram.zero_count = 0.0;
                histogram.negative_spans.clear();
                histogram.negative_buckets.clear();
                if let Some(first) = histogram.positive_spans.first_mut() {
                    first.offset = first.offset.abs();
                }
                let buckets: i64 = histogram
                    .positive_spans
                    .iter()
                    .map(|span| i64::from(span.offset) + i64::from(span.length))
                    .sum();
                histogram.custom_values = (0..buckets).map(|index| index as f64 * 2.5 - 3.0).collect();
            }
        }
    };
}
