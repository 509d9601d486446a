//! Random numbers that depend on the seed alone.

/// A SplitMix64 generator. Streams forked under different names are independent, so that drawing more in
/// one part of a run changes nothing in another.
#[derive(Debug, Clone)]
pub struct Random(u64);

impl Random {
    /// Creates a generator from a seed.
    pub fn new(seed: u64) -> Self {
        Self(mix(seed ^ 0x5155_4f52_4154_4500))
    }

    /// Returns an independent stream, without advancing this generator.
    pub fn fork(&self, name: &str, number: u64) -> Self {
        let name = xxhash_rust::xxh3::xxh3_64_with_seed(name.as_bytes(), number);
        Self(mix(self.0 ^ mix(name)))
    }

    /// The next 64 bits.
    pub fn bits(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        mix(self.0)
    }

    /// Returns a number in `0..bound`, or 0 if `bound` is 0.
    pub fn below(&mut self, bound: u64) -> u64 {
        if bound == 0 { 0 } else { self.bits() % bound }
    }

    /// A number from `low` to `high`, both included.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high - low + 1)
    }

    /// Returns `true` with the given probability, in permille.
    pub fn permille(&mut self, chance: u64) -> bool {
        self.below(1000) < chance
    }

    /// Returns a random item.
    pub fn pick<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        &items[self.below(items.len() as u64) as usize]
    }

    /// Puts the items into a random order.
    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for at in (1..items.len()).rev() {
            items.swap(at, self.below(at as u64 + 1) as usize);
        }
    }
}

fn mix(seed: u64) -> u64 {
    quorate_statistics::scattered(seed.wrapping_add(0x9e37_79b9_7f4a_7c15))
}
