//! Measures small differences in the cost of a sample. A machine's speed changes by a tenth within seconds, so several
//! clusters run side by side and get their load in short turns.

use std::path::PathBuf;

use anyhow::Result;

use crate::load::LoadOptions;
use crate::measure::now_ms;
use crate::servers::{DataArgs, Product};
use crate::table;

const SERIES: usize = 100_000;
const SCRAPES_PER_TURN: u32 = 2;
const INTERVAL_MS: i64 = 15_000;

/// Compare the CPU time of a sample with that of a cluster with TLS, or of other builds.
#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Other builds of quorate. Without any, TLS is measured.
    programs: Vec<PathBuf>,
    /// The number of turns that each cluster gets.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(2..))]
    turns: u32,
    #[command(flatten)]
    data: DataArgs,
}

pub(super) fn run(args: &Args) -> Result<()> {
    let own = Product::Quorate.program()?;
    let mut wanted = vec![(Product::Quorate, &own)];
    wanted.extend(args.programs.iter().map(|program| (Product::Quorate, program)));
    if args.programs.is_empty() {
        wanted.push((Product::QuorateEncrypted, &own));
    }
    let mut clusters = Vec::new();
    for (product, program) in &wanted {
        let directory = args.data.directory()?;
        clusters.push((
            product.start_program(program, directory.path(), |_| {})?,
            directory,
        ));
    }
    let mut load = LoadOptions {
        series: SERIES,
        scrapes: SCRAPES_PER_TURN,
        interval_ms: INTERVAL_MS,
        start_ms: now_ms() - i64::from(args.turns * SCRAPES_PER_TURN + 1) * INTERVAL_MS,
        ..LoadOptions::DEFAULT
    };
    let mut costs_us = vec![Vec::new(); clusters.len()];
    for turn in 0..args.turns {
        // Rotate the order in each turn, because going first may affect a cluster's cost.
        let mut order: Vec<_> = clusters.iter().zip(&mut costs_us).collect();
        order.rotate_left(turn as usize % clusters.len());
        for ((running, _), costs_us) in order {
            let before_s = running.cpu_seconds()?;
            let acked = running.send(&load)?.acked;
            costs_us.push((running.cpu_seconds()? - before_s) * 1e6 / acked as f64);
        }
        load.start_ms = load.end_ms();
    }
    let mut rows = vec![
        ["", "CPU µs/sample", "more, %", "standard error"]
            .map(str::to_owned)
            .to_vec(),
    ];
    let base_us = mean(&costs_us[0]);
    for ((product, program), own_us) in wanted.iter().zip(&costs_us) {
        let pairs = own_us.iter().zip(&costs_us[0]);
        let more: Vec<f64> = pairs
            .map(|(own, first)| (own - first) / base_us * 100.0)
            .collect();
        let squares: Vec<f64> = more.iter().map(|one| (one - mean(&more)).powi(2)).collect();
        rows.push(vec![
            format!("{} {}", product.name(), program.display()),
            format!("{:.3}", mean(own_us)),
            format!("{:+.1}", mean(&more)),
            format!("{:.1}", (mean(&squares) / f64::from(args.turns - 1)).sqrt()),
        ]);
    }
    println!("{}", table::render(&rows));
    clusters
        .into_iter()
        .try_for_each(|(running, _directory)| running.stop())
}

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}
