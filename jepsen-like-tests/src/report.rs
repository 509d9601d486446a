//! The output of tests. The test harness hides what passing tests print with `println!`. Measurements and notices of
//! skipped tests bypass the harness, so that they are always visible.

use std::fmt::Display;
use std::io::Write as _;

pub use quorate_test_support::number_from_env;
use rand::SeedableRng as _;
use rand::rngs::StdRng;

/// Prints a line even when the test passes.
pub fn say(line: impl Display) {
    // A closed standard output is no reason to fail a test.
    let _unprinted = writeln!(std::io::stdout().lock(), "{line}");
}

/// Announces that a test did not run, and why.
///
/// # Panics
/// If `QUORATE_TEST_REQUIRE=1` is set, so that a skipped test fails.
pub fn skip(test: &str, missing: impl Display) {
    let required = std::env::var("QUORATE_TEST_REQUIRE").is_ok_and(|value| value == "1");
    assert!(!required, "{test} could not run: {missing}");
    say(format_args!("SKIPPED {test}: {missing}"));
}

/// The seed of a test's random choices: `QUORATE_TEST_SEED`, or else a new one. It is printed, so that a failure can be
/// repeated.
pub fn seed(test: &str) -> u64 {
    let seed = number_from_env("QUORATE_TEST_SEED", u64::from(rand::random::<u32>()));
    say(format_args!("{test}: QUORATE_TEST_SEED={seed} repeats it"));
    seed
}

/// A generator of random numbers from the test's [`seed`].
pub fn seeded_rng(test: &str) -> StdRng {
    StdRng::seed_from_u64(seed(test))
}

/// Returns the quantile `share` (0 to 1) of the sorted values, by the nearest-rank method.
pub fn quantile<T: Copy>(sorted: &[T], share: f64) -> Option<T> {
    let rank = (share * sorted.len() as f64).ceil() as usize;
    sorted.get(rank.clamp(1, sorted.len().max(1)) - 1).copied()
}

/// Formats a measurement with its target `max`, and says whether the target was met.
pub fn against(what: &str, figure: f64, max: f64) -> String {
    let verdict = if figure <= max { "met" } else { "MISSED" };
    format!("{what}: {figure:.2} (target: at most {max}, {verdict})")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_of_nearest_rank() {
        let values: Vec<u32> = (1..=200).collect();
        assert_eq!(quantile(&values, 0.5), Some(100));
        assert_eq!(quantile(&values, 0.99), Some(198));
        assert_eq!(quantile(&values, 1.0), Some(200));
        assert_eq!(quantile(&[7], 0.01), Some(7));
        assert_eq!(quantile::<u32>(&[], 0.5), None);
    }
}
