//! What months of short-lived series cost, played in fast motion. `QUORATE_BIN` names another build to measure.

mod deletion;
mod quarter;
mod queries;
mod year;

use anyhow::Result;
use clap::Parser;

const DAY_MS: i64 = 86_400_000;

/// Measure months of short-lived series. QUORATE_BIN names another build of Quorate.
#[derive(Debug, Parser)]
enum Args {
    /// Memory and restarts after a month and after a year of one target whose series are replaced daily.
    Year(year::Args),
    /// Queries over 90 days of pods that live for four hours, beside VictoriaMetrics; then a deletion.
    Quarter(quarter::Args),
}

fn main() -> Result<()> {
    match Args::parse() {
        Args::Year(args) => year::run(&args),
        Args::Quarter(args) => quarter::run(&args),
    }
}

fn mebibytes(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}

fn yes_or_no(holds: bool) -> String {
    if holds { "yes" } else { "NO" }.to_owned()
}
