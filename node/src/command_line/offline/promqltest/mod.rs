//! `quorate promqltest`: runs test scripts in Prometheus's format against Quorate's storage and query engine.

mod storage;

use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use clap::Args;
use quorate_cli::print;
use quorate_proto::with_causes;
use quorate_query::promqltest::{Outcome, Settings, run_script};

use storage::{ScriptStorage, Spread};

/// Run Prometheus's PromQL test scripts.
///
/// Samples are stored as on a replica: half of them are flushed, and queries read memory and disk. There is no
/// retention, and no network: messages between nodes are encoded and decoded within this process.
#[derive(Debug, Args)]
pub(crate) struct PromqltestArgs {
    /// The scripts, with the commands `load`, `clear` and `eval`.
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Spread the series over this many shards.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=64))]
    shards: u32,
    /// Spread the shards over this many nodes and query one of them. Each script then runs twice: once with the other
    /// nodes sending their samples, and once with parts of the queries pushed down to those nodes.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=64))]
    nodes: u32,
    /// The experimental PromQL features to enable, separated by commas. Without the option, everything is on, as in
    /// Prometheus's own runs of these scripts. `none` switches everything off.
    #[arg(long, value_name = "FEATURE", value_delimiter = ',')]
    enable_feature: Option<Vec<String>>,
}

/// Runs `quorate promqltest`.
pub(crate) async fn run(args: PromqltestArgs) -> anyhow::Result<()> {
    let done = tokio::task::spawn_blocking(move || run_all(&args));
    done.await.context("the run was cut off")?
}

fn run_all(args: &PromqltestArgs) -> anyhow::Result<()> {
    let settings = settings(args.enable_feature.as_deref())?;
    let spread = |push_down| Spread {
        shards: args.shards,
        nodes: args.nodes,
        push_down,
    };
    if args.nodes == 1 {
        return run_spread(args, &settings, spread(false));
    }
    print::line("samples are sent:")?;
    let sent = run_spread(args, &settings, spread(false));
    print::line("parts of queries are pushed down:")?;
    run_spread(args, &settings, spread(true)).and(sent)
}

fn run_spread(args: &PromqltestArgs, settings: &Settings, spread: Spread) -> anyhow::Result<()> {
    let mut passed = 0;
    let mut failed = 0;
    for file in &args.files {
        let outcomes = match run_file(file, spread, settings) {
            Ok(outcomes) => outcomes,
            Err(error) => {
                print::line(format_args!(
                    "{}: {}",
                    file.display(),
                    with_causes(error.as_ref())
                ))?;
                failed += 1;
                continue;
            }
        };
        for outcome in outcomes {
            match &outcome.failure {
                None => passed += 1,
                Some(failure) => {
                    failed += 1;
                    print::line(format_args!(
                        "{}:{}: {}\n  {failure}",
                        file.display(),
                        outcome.line,
                        outcome.query
                    ))?;
                }
            }
        }
    }
    print::line(format_args!("{passed} passed, {failed} failed"))?;
    if failed > 0 {
        bail!("{failed} evaluations differ from what the scripts expect");
    }
    Ok(())
}

fn settings(features: Option<&[String]>) -> anyhow::Result<Settings> {
    let Some(names) = features else {
        return Ok(Settings::default());
    };
    let named: Vec<&str> = names
        .iter()
        .map(String::as_str)
        .filter(|name| *name != "none")
        .collect();
    let features = quorate_query::Features::from_names(&named)
        .map_err(|unknown| anyhow::anyhow!("--enable-feature: {unknown}"))?;
    Ok(Settings { features })
}

fn run_file(file: &Path, spread: Spread, settings: &Settings) -> anyhow::Result<Vec<Outcome>> {
    let text = std::fs::read_to_string(file).context("can't read the script")?;
    let mut storage = ScriptStorage::open(spread)?;
    Ok(run_script(&text, &mut storage, settings)?)
}
