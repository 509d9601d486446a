//! A compact form of a pattern. Memory matters, because the fit cache has two patterns for each series of a rule.

/// `N` numbers, each stored as a multiple of `unit` in an integer of type `T`. The unit is chosen so that the largest
/// number just fits in `T`.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Profile<T, const N: usize> {
    unit: f64,
    multiples: [T; N],
}

impl<T: Copy + Default + Into<f64> + TryFrom<i32>, const N: usize> Profile<T, N> {
    const MAX: f64 = ((1u32 << (8 * size_of::<T>() - 1)) - 1) as f64;

    /// Stores `number(part)` for each part.
    pub(crate) fn of(number: impl Fn(usize) -> f64) -> Profile<T, N> {
        let numbers: [f64; N] = std::array::from_fn(number);
        let largest = numbers.iter().fold(0.0, |max: f64, value| max.max(value.abs()));
        let multiple =
            |value: f64| T::try_from((value / largest * Self::MAX).round() as i32).unwrap_or_default();
        Profile {
            unit: largest / Self::MAX,
            multiples: numbers.map(multiple),
        }
    }

    /// Returns the number that is stored for a part. Parts wrap around after the last one.
    pub(crate) fn get(&self, part: usize) -> f64 {
        self.multiples[part % N].into() * self.unit
    }
}
