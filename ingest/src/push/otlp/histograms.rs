//! The buckets of histograms.

use super::fields::{EXPONENTIAL_BUCKET_COUNTS, HISTOGRAM_BUCKET_COUNTS, HISTOGRAM_EXPLICIT_BOUNDS};
use crate::message::Message;
use crate::push::sink::PushError;
use crate::{BucketSpan, HistogramRef, WireCount, wire};

const MAX_BUCKETS: usize = 16 << 10;
const TOO_MANY: &str = "it has more than 16,384 buckets";
const TOO_LARGE: &str = "a bucket's count or index is too large";
/// The valid exponential schemas of native histograms range from `COARSEST` to `FINEST`. `CUSTOM` is the schema for
/// custom buckets.
const COARSEST: i32 = -4;
const FINEST: i32 = 8;
const CUSTOM: i32 = -53;
/// The zero threshold that Prometheus uses if none is given.
const ZERO_THRESHOLD: f64 = 1e-128;

/// The buckets of a `HistogramDataPoint`.
pub(super) struct Explicit {
    /// The upper bounds of the buckets, without `+Inf`.
    pub(super) bounds: Vec<f64>,
    /// One count for each bound, and one for the values above the last bound.
    pub(super) counts: Vec<u64>,
}

impl Explicit {
    pub(super) fn read(point: Message<'_>) -> Result<Explicit, PushError> {
        let counts = point
            .repeated(HISTOGRAM_BUCKET_COUNTS, wire::fixed64, MAX_BUCKETS)?
            .ok_or(TOO_MANY)?;
        let bounds = point
            .repeated(HISTOGRAM_EXPLICIT_BOUNDS, wire::fixed64, MAX_BUCKETS)?
            .ok_or(TOO_MANY)?;
        let mut bounds: Vec<f64> = bounds.into_iter().map(f64::from_bits).collect();
        bounds.pop_if(|last| *last == f64::INFINITY);
        if bounds.is_sorted_by(|one, next| one < next) {
            Ok(Explicit { bounds, counts })
        } else {
            Err("its bounds don't ascend".into())
        }
    }
}

/// The buckets of a native histogram.
#[derive(Default)]
pub(super) struct Native {
    schema: i32,
    zero_threshold: f64,
    zero_count: u64,
    positive: Side,
    negative: Side,
    bounds: Vec<f64>,
}

impl Native {
    pub(super) fn custom(Explicit { bounds, counts }: Explicit) -> Result<Native, PushError> {
        Ok(Native {
            schema: CUSTOM,
            positive: Side::of((0..).zip(counts))?,
            bounds,
            ..Native::default()
        })
    }

    /// Reads the buckets of an `ExponentialHistogramDataPoint`.
    pub(super) fn exponential(point: Message<'_>) -> Result<Native, PushError> {
        let [_, _, _, _, _, scale, zero_count, .., threshold] =
            point.numbers::<14>()?.map(Option::unwrap_or_default);
        let scale = sint32(scale);
        if scale < COARSEST {
            return Err("its scale is below -4".into());
        }
        let halvings = (scale - FINEST).clamp(0, 63);
        let side = |buckets: Message<'_>| -> Result<Side, PushError> {
            let [offset] = buckets.numbers()?.map(Option::unwrap_or_default);
            let counts = buckets
                .repeated(EXPONENTIAL_BUCKET_COUNTS, wire::varint, MAX_BUCKETS)?
                .ok_or(TOO_MANY)?;
            // OpenTelemetry's bucket 0 begins at the value 1, where Prometheus's bucket 0 ends, so indexes shift by
            // one.
            let indexes = (i64::from(sint32(offset))..).map(|index| (index >> halvings) + 1);
            Side::of(indexes.zip(counts))
        };
        let [.., positive, negative] = point.parts::<9>()?;
        Ok(Native {
            schema: scale.min(FINEST),
            zero_threshold: if threshold == 0 {
                ZERO_THRESHOLD
            } else {
                f64::from_bits(threshold)
            },
            zero_count,
            positive: side(positive)?,
            negative: side(negative)?,
            bounds: Vec::new(),
        })
    }

    pub(super) fn at(&self, timestamp_ms: i64, count: u64, sum: f64) -> HistogramRef<'_> {
        HistogramRef {
            timestamp_ms,
            count: WireCount::Int(count),
            sum,
            schema: self.schema,
            zero_threshold: self.zero_threshold,
            zero_count: WireCount::Int(self.zero_count),
            reset_hint: 0,
            negative_spans: &self.negative.spans,
            negative_deltas: &self.negative.differences,
            negative_counts: &[],
            positive_spans: &self.positive.spans,
            positive_deltas: &self.positive.differences,
            positive_counts: &[],
            custom_values: &self.bounds,
        }
    }
}

#[derive(Default)]
struct Side {
    spans: Vec<BucketSpan>,
    /// The bucket counts, each stored as the difference from the previous count.
    differences: Vec<i64>,
}

impl Side {
    /// Builds the positive or negative side of a histogram from pairs of index and count, in ascending order of index.
    /// Counts with the same index are added, and empty buckets are left out.
    fn of(buckets: impl Iterator<Item = (i64, u64)>) -> Result<Side, PushError> {
        let filled: Vec<_> = buckets.filter(|(_, count)| *count > 0).collect();
        let mut side = Side::default();
        let mut end = 0;
        let mut before = 0;
        for same in filled.chunk_by(|one, next| one.0 == next.0) {
            let index = same[0].0;
            let count = same
                .iter()
                .try_fold(0i64, |sum, (_, count)| sum.checked_add_unsigned(*count))
                .ok_or(TOO_LARGE)?;
            match side.spans.last_mut() {
                Some(span) if index == end => span.length += 1,
                _ => side.spans.push(BucketSpan {
                    offset: i32::try_from(index - end).map_err(|_| TOO_LARGE)?,
                    length: 1,
                }),
            }
            side.differences.push(count - before);
            end = index + 1;
            before = count;
        }
        Ok(side)
    }
}

fn sint32(coded: u64) -> i32 {
    (coded as u32 >> 1).cast_signed() ^ -((coded & 1) as i32)
}
