//! Order statistics. The functions reorder their input, and return NaN if it is empty.

/// The value at this rank, counted from 0 in ascending order.
pub fn nth(values: &mut [f64], rank: usize) -> f64 {
    if rank < values.len() {
        *values.select_nth_unstable_by(rank, f64::total_cmp).1
    } else {
        f64::NAN
    }
}

/// The quantile, rounded down to one of the values.
pub fn quantile(values: &mut [f64], share: f64) -> f64 {
    nth(values, (share * values.len().saturating_sub(1) as f64) as usize)
}

/// The middle value, or the mean of the two middle ones.
pub fn median(values: &mut [f64]) -> f64 {
    let middle = values.len() / 2;
    let upper = nth(values, middle);
    if values.len() % 2 == 1 {
        return upper;
    }
    let lower = values[..middle].iter().copied().max_by(f64::total_cmp);
    lower.map_or(upper, |lower| (lower + upper) / 2.0)
}

/// The values that are not NaN.
pub fn present(values: impl Iterator<Item = f64>) -> Vec<f64> {
    let mut all = Vec::with_capacity(values.size_hint().1.unwrap_or(0));
    all.extend(values);
    all.retain(|value| !value.is_nan());
    all
}

/// Returns the median of a few values, ignoring NaNs. It doesn't allocate, because a fit computes thousands of such
/// medians.
pub(crate) fn median_of<const N: usize>(values: [f64; N]) -> f64 {
    if let [a, b, c] = values[..]
        && !(a + b + c).is_nan()
    {
        return greater(lesser(c, greater(a, b)), lesser(a, b));
    }
    let mut known = [0.0; N];
    let mut count = 0;
    for value in values.into_iter().filter(|value| !value.is_nan()) {
        known[count] = value;
        count += 1;
    }
    median(&mut known[..count])
}

/// Returns the lesser of two values, or the first value if either is NaN. Unlike `f64::min`, it is a single
/// instruction.
pub(crate) fn lesser(first: f64, second: f64) -> f64 {
    if second < first { second } else { first }
}

/// Returns the greater of two values, or the first value if either is NaN.
pub(crate) fn greater(first: f64, second: f64) -> f64 {
    if second > first { second } else { first }
}
