//! How well and how cheaply the analyzer finds anomalies, forecasts and diagnoses.

use clap::Parser as _;

fn main() -> anyhow::Result<()> {
    quorate_bench::analysis::Args::parse().run()
}
