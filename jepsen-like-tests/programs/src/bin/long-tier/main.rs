//! `make test-long`: builds what the long-running tests need, runs their steps, and prints one table. The results are
//! stored per commit, so an interrupted run continues when it is started again.

mod journal;
mod key;
mod listing;
mod runner;
mod session;
mod step;
mod table;
#[cfg(test)]
mod tests;
mod tier;

use std::fs::File;
use std::io::IsTerminal as _;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use anyhow::{Context as _, Result, ensure};
use clap::Parser;
use quorate_jepsen_like_tests::command;
use quorate_jepsen_like_tests::report::say;
use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};

use journal::Journal;
use key::Inputs;
use runner::Runner;
use step::{Build, Selection, Step};
use table::Table;
use tier::Tier;

/// Runs the steps of the long tier that haven't passed on this commit. Start it with `make test-long`.
#[derive(Debug, Parser)]
struct Args {
    /// Run only these steps. A name such as `mix` or `tests/node` stands for all steps below it.
    steps: Vec<String>,
    /// Forget the earlier results of the steps, and run them again.
    #[arg(long)]
    afresh: bool,
    /// The number of steps that run at once. Steps that measure times run alone in any case.
    #[arg(long, default_value_t = runner::LANES)]
    lanes: NonZeroUsize,
    /// The commit that the upgrade starts from.
    #[arg(long)]
    release: String,
    /// The program of that commit, if it is built already.
    #[arg(long)]
    from: Option<PathBuf>,
    /// Cargo's target directory. Results and logs are kept in `long-tier` there.
    #[arg(long, env = "CARGO_TARGET_DIR")]
    target_dir: PathBuf,
}

fn main() -> ExitCode {
    match run(Args::parse()) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("long-tier: {error:#}");
            ExitCode::from(2)
        }
    }
}

/// Runs the steps, and returns whether all of them have run and none has failed.
fn run(args: Args) -> Result<bool> {
    let runtime = Runtime::new()?;
    let stop = stop_on_signals(&runtime)?;
    let tier = Tier {
        target_dir: std::path::absolute(&args.target_dir)?,
        release: args.release,
        from: args.from,
        has_micromamba: command::exists("micromamba"),
    };
    if let Some(from) = &tier.from {
        ensure!(from.is_file(), "FROM names {}, which is no file", from.display());
    }
    let directory = tier.target_dir.join("long-tier");
    let _lock = lock(&directory)?;
    let inputs = Inputs::of_this_process()?;
    let key = inputs.key()?;
    let directory = directory.join(&key);
    say(format_args!("Results and logs are in {}", directory.display()));

    let selection = Selection(args.steps);
    let mut journal = Journal::open(&directory)?;
    if args.afresh {
        journal.forget(&selection)?;
    }
    let is_unchanged = || Ok(inputs.key()? == key);
    let mut runner = Runner::new(journal, &stop, &is_unchanged).with_lanes(args.lanes);
    let mut table = Table::default();
    if let Err(error) = run_tier(&tier, &selection, &mut runner, &mut table) {
        table.error = Some(format!("{error:#}"));
    }
    table.builds = runner.build_rows();
    say(format_args!("\n{table}"));
    std::fs::write(directory.join("table.txt"), format!("{table}\n"))?;
    Ok(table.is_good())
}

/// Runs the builds and then the steps. Once the steps are known, `table` gets their rows, even after an error.
fn run_tier(tier: &Tier, selection: &Selection, runner: &mut Runner<'_>, table: &mut Table) -> Result<()> {
    runner.build(Build::Tests, &tier.build(Build::Tests))?;
    ensure!(
        runner.has_built(Build::Tests),
        "the tests weren't built, so no step ran"
    );
    let all = tier.steps(&listing::tests()?)?;
    let steps = selection.among(&all)?;
    table.unselected = all.len() - steps.len();
    let built = build_for(&steps, tier, runner);
    let began = Instant::now();
    let ran = built.and_then(|()| runner.run(&steps));
    table.took = began.elapsed();
    table.steps = runner.rows(&steps);
    ran
}

/// Makes the further builds that the steps need.
fn build_for(steps: &[Step], tier: &Tier, runner: &mut Runner<'_>) -> Result<()> {
    for build in [
        Build::Programs,
        Build::Mutants,
        Build::MutantTests,
        Build::Release,
    ] {
        if steps.iter().any(|step| runner.needs(step, build)) {
            runner.build(build, &tier.build(build))?;
        }
    }
    Ok(())
}

/// Returns a flag that is set on SIGINT, SIGTERM or a hangup of the terminal, for as long as `runtime` exists.
fn stop_on_signals(runtime: &Runtime) -> Result<Arc<AtomicBool>> {
    let _entered = runtime.enter();
    let stop = Arc::new(AtomicBool::new(false));
    let mut kinds = vec![SignalKind::interrupt(), SignalKind::terminate()];
    // Handle SIGHUP only if an output is a terminal. Under `nohup` neither output is one, and a handler would override
    // `nohup`.
    if std::io::stdout().is_terminal() || std::io::stderr().is_terminal() {
        kinds.push(SignalKind::hangup());
    }
    for kind in kinds {
        let mut signals = signal(kind)?;
        let stop = Arc::clone(&stop);
        runtime.spawn(async move {
            signals.recv().await;
            stop.store(true, Ordering::Relaxed);
        });
    }
    Ok(stop)
}

/// Takes a lock that keeps out a second runner, which would replace the programs under test and disturb the tests that
/// measure times.
fn lock(directory: &Path) -> Result<File> {
    std::fs::create_dir_all(directory).with_context(|| format!("can't create {}", directory.display()))?;
    let path = directory.join("lock");
    let file = File::create(&path).with_context(|| format!("can't create {}", path.display()))?;
    file.try_lock()
        .with_context(|| format!("can't lock {}; does the long tier run already?", path.display()))?;
    Ok(file)
}
