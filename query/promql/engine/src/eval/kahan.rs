//! Neumaier's improvement of Kahan's compensated summation, with the same sequence of operations as in Prometheus.

use std::hint::select_unpredictable;

/// Adds `increment` to `sum`; `compensation` collects what rounding lost.
#[inline]
pub(super) fn add(increment: f64, sum: f64, compensation: f64) -> (f64, f64) {
    let total = sum + increment;
    // Select values instead of branching, so that the compiler can vectorize the additions of several steps.
    let is_larger = sum.abs() >= increment.abs();
    let larger = select_unpredictable(is_larger, sum, increment);
    let smaller = select_unpredictable(is_larger, increment, sum);
    let compensation = compensation + ((larger - total) + smaller);
    (
        total,
        select_unpredictable(total.is_infinite(), 0.0, compensation),
    )
}

/// A compensated sum.
#[derive(Clone, Copy, Default, Debug)]
pub(super) struct Sum {
    sum: f64,
    compensation: f64,
}

impl Sum {
    #[inline]
    pub(super) fn first(value: f64) -> Sum {
        Sum {
            sum: value,
            compensation: 0.0,
        }
    }

    #[inline]
    pub(super) fn add(&mut self, increment: f64) {
        (self.sum, self.compensation) = add(increment, self.sum, self.compensation);
    }

    #[inline]
    pub(super) fn total(self) -> f64 {
        self.sum + self.compensation
    }

    /// Adds a sum that was computed separately.
    pub(super) fn merge(&mut self, other: Sum) {
        self.add(other.sum);
        if !self.sum.is_infinite() {
            self.compensation += other.compensation;
        }
    }

    /// Returns the sum and its compensation.
    pub(super) fn to_numbers(self) -> [f64; 2] {
        [self.sum, self.compensation]
    }

    /// The inverse of [`Sum::to_numbers`].
    pub(super) fn from_numbers([sum, compensation]: [f64; 2]) -> Sum {
        Sum { sum, compensation }
    }
}

/// A mean. It is computed as a compensated sum divided by the count. Once that sum would overflow, it is computed as an
/// incremental mean instead.
#[derive(Clone, Copy, Default, Debug)]
pub(super) struct Mean {
    /// The sum of the values, or their mean if `incremental` is set.
    value: f64,
    compensation: f64,
    count: f64,
    incremental: bool,
}

impl Mean {
    #[inline]
    pub(super) fn first(value: f64) -> Mean {
        Mean {
            value,
            compensation: 0.0,
            count: 1.0,
            incremental: false,
        }
    }

    #[inline]
    pub(super) fn add(&mut self, value: f64) {
        self.count += 1.0;
        if !self.incremental {
            let (sum, compensation) = add(value, self.value, self.compensation);
            if !sum.is_infinite() {
                self.value = sum;
                self.compensation = compensation;
                return;
            }
            self.incremental = true;
            self.value /= self.count - 1.0;
            self.compensation /= self.count - 1.0;
        }
        let kept = (self.count - 1.0) / self.count;
        (self.value, self.compensation) =
            add(value / self.count, kept * self.value, kept * self.compensation);
    }

    #[inline]
    pub(super) fn mean(self) -> f64 {
        if self.incremental {
            self.value + self.compensation
        } else {
            self.value / self.count + self.compensation / self.count
        }
    }

    /// Adds the values of another mean.
    pub(super) fn merge(&mut self, other: Mean) {
        if !self.incremental && !other.incremental {
            let (sum, compensation) = add(other.value, self.value, self.compensation);
            if !sum.is_infinite() {
                self.value = sum;
                self.compensation = compensation + other.compensation;
                self.count += other.count;
                return;
            }
        }
        let own = self.to_incremental();
        let other = other.to_incremental();
        let count = own.count + other.count;
        let own_part = own.count / count;
        let other_part = other.count / count;
        let (value, compensation) = add(
            other_part * other.value,
            own_part * own.value,
            own_part * own.compensation,
        );
        *self = Mean {
            value,
            compensation: compensation + other_part * other.compensation,
            count,
            incremental: true,
        };
    }

    fn to_incremental(self) -> Mean {
        if self.incremental {
            return self;
        }
        Mean {
            value: self.value / self.count,
            compensation: self.compensation / self.count,
            count: self.count,
            incremental: true,
        }
    }

    /// Returns the sum or the incremental mean, its compensation, and the count. The count is negated if the first
    /// number is a mean.
    pub(super) fn to_numbers(self) -> [f64; 3] {
        let count = if self.incremental { -self.count } else { self.count };
        [self.value, self.compensation, count]
    }

    /// The inverse of [`Mean::to_numbers`].
    pub(super) fn from_numbers([value, compensation, count]: [f64; 3]) -> Mean {
        Mean {
            value,
            compensation,
            count: count.abs(),
            incremental: count < 0.0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mean(values: &[f64]) -> f64 {
        let mut mean = Mean::first(values[0]);
        values[1..].iter().for_each(|value| mean.add(*value));
        mean.mean()
    }

    #[test]
    fn small_values_survive_large_ones() {
        let mut sum = Sum::default();
        [2.0, 8.0, 1e100, -1e100].iter().for_each(|value| sum.add(*value));
        assert_eq!(sum.total(), 10.0);
        assert_eq!(mean(&[2.0, 8.0, 1e100, -1e100]), 2.5);
    }

    #[test]
    fn parts_add_up_to_the_whole() {
        let part_of = |values: &[f64]| {
            let mut sum = Sum::first(values[0]);
            values[1..].iter().for_each(|value| sum.add(*value));
            Sum::from_numbers(sum.to_numbers())
        };
        let mut sum = part_of(&[1e100, 0.1]);
        sum.merge(part_of(&[-1e100, 0.2, 3.0]));
        assert_eq!(sum.total(), 3.3000000000000003);
        sum.merge(part_of(&[f64::INFINITY, 1.0]));
        assert_eq!(sum.total(), f64::INFINITY);
        sum.merge(part_of(&[f64::NEG_INFINITY]));
        assert!(sum.total().is_nan());

        let part_of = |values: &[f64]| {
            let mut mean = Mean::first(values[0]);
            values[1..].iter().for_each(|value| mean.add(*value));
            Mean::from_numbers(mean.to_numbers())
        };
        let mut mean = part_of(&[1e100, 2.0]);
        mean.merge(part_of(&[8.0, -1e100]));
        assert_eq!(mean.mean(), 2.5);
        // The first merge has a part whose own sum has already overflowed. In the second merge, only the combined sum
        // overflows.
        let mut mean = part_of(&[1.2e308]);
        mean.merge(part_of(&[1.2e308, 1.2e308]));
        assert!((mean.mean() / 1.2e308 - 1.0).abs() < 1e-15);
        let mut mean = part_of(&[1.2e308]);
        mean.merge(part_of(&[1.2e308]));
        assert!((mean.mean() / 1.2e308 - 1.0).abs() < 1e-15);
    }

    #[test]
    fn the_mean_outlives_an_overflow_of_the_sum() {
        assert_eq!(mean(&[1.2e308, 1.2e308, 1.2e308]), 1.2e308);
        assert_eq!(mean(&[f64::INFINITY, 0.0, f64::INFINITY]), f64::INFINITY);
        assert!(mean(&[f64::INFINITY, f64::NEG_INFINITY]).is_nan());
    }
}
