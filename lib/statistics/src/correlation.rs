//! Covariance and correlation of two series whose samples may have different times.

/// Samples in ascending order of time.
#[derive(Clone, Copy, Debug)]
pub struct Samples<'a> {
    /// The times of the samples, in milliseconds.
    pub times_ms: &'a [i64],
    /// One value for each time.
    pub values: &'a [f64],
    /// The time to which the samples' times are relative.
    pub origin_ms: i64,
}

impl Samples<'_> {
    /// The time of a sample relative to the origin.
    pub(crate) fn time_ms(&self, at: usize) -> Option<i64> {
        Some(self.times_ms.get(at)?.saturating_sub(self.origin_ms))
    }

    /// Interpolates the value at `time_ms`, which must be later than sample `next - 1` and no later than sample `next`.
    /// Returns `None` if a sample that is needed doesn't exist.
    fn interpolated(&self, next: usize, time_ms: i64) -> Option<f64> {
        let next_ms = self.time_ms(next)?;
        let value = self.values[next];
        if next_ms == time_ms {
            return Some(value);
        }
        let before = next.checked_sub(1)?;
        let share = next_ms.abs_diff(time_ms) as f64 / next_ms.abs_diff(self.time_ms(before)?) as f64;
        Some(value + (self.values[before] - value) * share)
    }
}

/// The second central moments of pairs of values.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub struct Moments {
    count: f64,
    means: (f64, f64),
    squares: (f64, f64),
    products: f64,
}

impl Moments {
    /// Computes the moments of two series. A pair of values is formed at each time at which either series has a sample.
    /// The other series must have a sample at that time too, or a sample on each side to interpolate between. Returns
    /// `None` if there are fewer than two pairs.
    pub fn of(a: Samples<'_>, b: Samples<'_>) -> Option<Moments> {
        let mut moments = Moments::default();
        let mut next_a = 0;
        let mut next_b = 0;
        // Subtracting the first value preserves the precision of small variations in large values.
        let first = (*a.values.first()?, *b.values.first()?);
        while let Some((a_ms, b_ms)) = a.time_ms(next_a).zip(b.time_ms(next_b)) {
            let time_ms = a_ms.min(b_ms);
            if let Some((a, b)) = a
                .interpolated(next_a, time_ms)
                .zip(b.interpolated(next_b, time_ms))
            {
                moments.add(a - first.0, b - first.1);
            }
            next_a += usize::from(a_ms == time_ms);
            next_b += usize::from(b_ms == time_ms);
        }
        (moments.count >= 2.0).then_some(moments)
    }

    /// Adds a pair of values, with Welford's online algorithm.
    fn add(&mut self, a: f64, b: f64) {
        let from_a = a - self.means.0;
        let from_b = b - self.means.1;
        let weight = self.count / (self.count + 1.0);
        self.count += 1.0;
        self.means = (
            self.means.0 + from_a / self.count,
            self.means.1 + from_b / self.count,
        );
        self.squares.0 += from_a * from_a * weight;
        self.squares.1 += from_b * from_b * weight;
        self.products += from_a * from_b * weight;
    }

    /// The population covariance.
    pub fn covariance(&self) -> f64 {
        self.products / self.count
    }

    /// Pearson's coefficient. It is NaN if a series is constant, or if its variance overflows.
    pub fn correlation(&self) -> f64 {
        let spread = match self.squares.0 * self.squares.1 {
            product if product.is_normal() => product.sqrt(),
            _ => self.squares.0.sqrt() * self.squares.1.sqrt(),
        };
        if spread.is_normal() {
            (self.products / spread).clamp(-1.0, 1.0)
        } else {
            f64::NAN
        }
    }
}
