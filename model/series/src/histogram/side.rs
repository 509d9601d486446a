//! The positive or the negative side of a histogram: its spans and bucket counts. A count is a plain float, or a sum
//! that also tracks its rounding error.

use super::Span;
use super::bounds::exponential_bound;

/// What a bucket holds while histograms are added up.
pub(super) trait Number: Copy + Default {
    /// Adds a plain number.
    fn add(&mut self, increment: f64);
    /// Adds another number of the same type.
    fn merge(&mut self, other: Self);
    /// Whether nothing was counted.
    fn is_zero(self) -> bool;
}

impl Number for f64 {
    fn add(&mut self, increment: f64) {
        *self += increment;
    }

    fn merge(&mut self, other: f64) {
        *self += other;
    }

    fn is_zero(self) -> bool {
        self == 0.0
    }
}

/// Returns the index and the content of each bucket, in ascending order of index.
pub(super) fn forward<'a, T: Copy>(
    spans: &'a [Span],
    buckets: &'a [T],
) -> impl Iterator<Item = (i64, T)> + 'a {
    let ranges = spans.iter().scan(0_i64, |next, span| {
        let start = *next + i64::from(span.offset);
        *next = start + i64::from(span.length);
        Some(start..*next)
    });
    ranges.flatten().zip(buckets.iter().copied())
}

/// Returns the index and the content of each bucket, in descending order of index.
pub(super) fn reverse<'a, T: Copy>(
    spans: &'a [Span],
    buckets: &'a [T],
) -> impl Iterator<Item = (i64, T)> + 'a {
    let reach = |span: &Span| i64::from(span.offset) + i64::from(span.length);
    let end: i64 = spans.iter().map(reach).sum();
    let ranges = spans.iter().rev().scan(end, |end, span| {
        let range = *end - i64::from(span.length)..*end;
        *end = range.start - i64::from(span.offset);
        Some(range.rev())
    });
    ranges.flatten().zip(buckets.iter().rev().copied())
}

/// Buckets and the spans they are in.
#[derive(Clone, Debug, Default)]
pub(super) struct Side<T> {
    pub(super) spans: Vec<Span>,
    pub(super) buckets: Vec<T>,
    /// One past the index of the last bucket.
    end: i64,
}

impl<T: Number> Side<T> {
    pub(super) fn with_capacity(buckets: usize) -> Side<T> {
        Side {
            spans: Vec::new(),
            buckets: Vec::with_capacity(buckets),
            end: 0,
        }
    }

    /// Creates a side from spans and their buckets.
    pub(super) fn of(spans: Vec<Span>, buckets: Vec<T>) -> Side<T> {
        let reach = |span: &Span| i64::from(span.offset) + i64::from(span.length);
        let end = spans.iter().map(reach).sum();
        Side { spans, buckets, end }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (i64, T)> + '_ {
        forward(&self.spans, &self.buckets)
    }

    /// Appends a bucket, or merges it into the last one if it has the same index. Indexes must not decrease.
    fn push(&mut self, index: i64, content: T) {
        match (self.buckets.last_mut(), self.spans.last_mut()) {
            (Some(last), _) if index < self.end => {
                last.merge(content);
                return;
            }
            (_, Some(span)) if index == self.end && span.length < u32::MAX => span.length += 1,
            _ => self.spans.push(Span {
                // The offset fits in an `i32` if the layout is valid.
                offset: i32::try_from(index - self.end).unwrap_or(i32::MAX),
                length: 1,
            }),
        }
        self.end = index + 1;
        self.buckets.push(content);
    }

    /// Returns a copy in which each bucket's index is mapped through `new_index`. The new indexes must not decrease.
    fn moved(&self, new_index: impl Fn(i64) -> i64) -> Side<T> {
        let mut moved = Side::with_capacity(self.buckets.len());
        self.iter()
            .for_each(|(index, content)| moved.push(new_index(index), content));
        moved
    }

    /// Converts the side from `schema` to the coarser schema `target`.
    pub(super) fn reduced(&self, schema: i32, target: i32) -> Side<T> {
        self.moved(|index| ((index - 1) >> (schema - target)) + 1)
    }

    /// Merges custom buckets with the bounds `bounds` into buckets with the bounds `fewer`, which must be a subset of
    /// `bounds`.
    pub(super) fn with_bounds(&self, bounds: &[f64], fewer: &[f64]) -> Side<T> {
        self.moved(|index| {
            let bound = usize::try_from(index).ok().and_then(|index| bounds.get(index));
            let new_index = match bound {
                Some(bound) => fewer.partition_point(|other| other < bound),
                None => fewer.len(),
            };
            new_index as i64
        })
    }

    /// Keeps the buckets for whose index and content `keep` returns true.
    pub(super) fn retain(&mut self, keep: impl Fn(i64, T) -> bool) {
        let mut kept = Side::with_capacity(self.buckets.len());
        for (index, content) in self.iter() {
            if keep(index, content) {
                kept.push(index, content);
            }
        }
        *self = kept;
    }

    /// Adds `sign` times each bucket of `other`, which must have the same schema. For exponential buckets, the argument
    /// `zero_threshold` is a pair of the zero bucket's threshold and the schema. Buckets that end at or below that
    /// threshold are skipped, because their counts are already in the zero bucket.
    pub(super) fn add(&mut self, other: &Side<f64>, sign: f64, zero_threshold: Option<(f64, i32)>) {
        let is_inside_zero = |index: i64| {
            zero_threshold.is_some_and(|(threshold, schema)| exponential_bound(index, schema) <= threshold)
        };
        let begins_outside = other
            .iter()
            .next()
            .is_none_or(|(index, _)| !is_inside_zero(index));
        if begins_outside && self.spans == other.spans {
            for (sum, more) in self.buckets.iter_mut().zip(&other.buckets) {
                sum.add(sign * more);
            }
            return;
        }
        let mut sum = Side::with_capacity(self.buckets.len() + other.buckets.len());
        let mut own = self.iter().peekable();
        for (index, more) in other.iter().skip_while(|(index, _)| is_inside_zero(*index)) {
            while let Some((before, content)) = own.next_if(|(own, _)| *own < index) {
                sum.push(before, content);
            }
            let mut content = own
                .next_if(|(own, _)| *own == index)
                .map_or_else(T::default, |(_, content)| content);
            content.add(sign * more);
            sum.push(index, content);
        }
        own.for_each(|(index, content)| sum.push(index, content));
        drop_spare(&mut sum.buckets);
        *self = sum;
    }
}

/// Shrinks the vector if much of its capacity is unused.
fn drop_spare<T>(buckets: &mut Vec<T>) {
    if buckets.capacity() > buckets.len() * 2 {
        buckets.shrink_to_fit();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn side(start: i32, buckets: &[f64]) -> Side<f64> {
        let span = Span {
            offset: start,
            length: buckets.len() as u32,
        };
        Side::of(vec![span], buckets.to_vec())
    }

    fn pairs(side: &Side<f64>) -> Vec<(i64, f64)> {
        side.iter().collect()
    }

    #[test]
    fn adding_joins_both_sets_of_buckets() {
        let mut sum = side(0, &[1.0, 2.0]);
        sum.add(&side(1, &[10.0]), 1.0, None);
        sum.add(&side(4, &[5.0]), -1.0, None);
        assert_eq!(pairs(&sum), [(0, 1.0), (1, 12.0), (4, -5.0)]);
        assert_eq!(
            sum.spans,
            [Span { offset: 0, length: 2 }, Span { offset: 2, length: 1 }]
        );
        let mut low = Side::default();
        low.add(&side(-2, &[1.0, 2.0, 4.0]), 1.0, Some((0.5, 0)));
        assert_eq!(pairs(&low), [(0, 4.0)]);
    }

    #[test]
    fn coarser_buckets_take_the_finer_in() {
        let reduced = side(-3, &[1.0, 2.0, 4.0, 8.0, 16.0]).reduced(1, 0);
        assert_eq!(pairs(&reduced), [(-1, 1.0 + 2.0), (0, 4.0 + 8.0), (1, 16.0)]);
        let fewer = side(0, &[1.0, 2.0, 4.0, 8.0]).with_bounds(&[1.0, 2.0, 3.0], &[2.0]);
        assert_eq!(pairs(&fewer), [(0, 3.0), (1, 12.0)]);
    }
}
