//! Sends LogQL queries to a node and to a real Loki, and prints the results that differ.

use std::cmp::Reverse;
use std::path::PathBuf;

use anyhow::{Context as _, Result, ensure};

use super::differential::SharedArgs;
use crate::differential::logql::{Comparison, Report};
use crate::differential::loki_api::LokiApi;
use crate::servers::{Product, Running, check_program};
use crate::{loki, table};

/// Compare answers to random LogQL queries with those of a real Loki.
#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The program of Loki 3.4.
    #[arg(long, value_name = "PATH")]
    loki: PathBuf,
    /// How many random queries.
    #[arg(long, default_value_t = 3_000)]
    count: u64,
    /// A file with additional queries, one per line. Lines that begin with # are comments. A query with `line_format`
    /// must exclude `env="dev"`: there, some lines end up with the same text and time, and Loki drops such lines at
    /// random.
    #[arg(long, value_name = "FILE")]
    queries: Option<PathBuf>,
    /// Query a running node, such as `http://127.0.0.1:7400`, instead of a new one. The generated lines are written to
    /// that node and stay there. It must hold no other lines, except from a run with the same seed.
    #[arg(long)]
    url: Option<String>,
    #[command(flatten)]
    shared: SharedArgs,
}

pub(super) fn run(args: &Args) -> Result<()> {
    check_program("--loki", Some(&args.loki))?;
    let read = |path: &PathBuf| {
        std::fs::read_to_string(path).with_context(|| format!("can't read {}", path.display()))
    };
    let file = args.queries.as_ref().map(read).transpose()?.unwrap_or_default();
    let given = Vec::from_iter(
        file.lines()
            .map(str::trim)
            .filter(|line| !line.is_empty() && !line.starts_with('#')),
    );

    let directory = args.shared.data.directory()?;
    let api = |running: &Running| LokiApi::new(&format!("http://{}", running.targets[0]));
    let loki = Product::Loki.start_program(&args.loki, directory.path(), |command| {
        // Run Loki in UTC, because its templates format times in the local zone.
        command.args(loki::UNSPLIT).env("TZ", "UTC");
    })?;
    let (ours, _node) = match &args.url {
        Some(url) => (LokiApi::new(url), None),
        None => {
            let node = Product::QuorateAlone.start(directory.path())?;
            (api(&node), Some(node))
        }
    };
    let theirs = api(&loki);
    let comparison = Comparison::load([&ours, &theirs], args.shared.seed)?;
    let show = args.shared.show;
    let differences = print("labels and series", &comparison.labels()?, show)
        + print("queries of the file", &comparison.given(&given)?, show)
        + print("random queries", &comparison.generated(args.count)?, show);
    args.shared.hold(&ours.url, "Loki", &theirs.url);
    ensure!(differences == 0, "{differences} answers differ");
    Ok(())
}

/// Prints the `show` most frequent kinds of differences, each with its shortest request. Returns the total number of
/// differences.
fn print(title: &str, report: &Report, show: usize) -> usize {
    let mut kinds = Vec::from_iter(&report.differences);
    kinds.sort_by_key(|(_, all)| Reverse(all.len()));
    for (kind, all) in kinds.iter().take(show) {
        if let Some((request, what)) = all.iter().min_by_key(|(request, _)| request.get("query").len()) {
            println!("{} times {kind}\n  {request}\n  {what}\n", all.len());
        }
    }
    let differences = kinds.iter().map(|(_, all)| all.len()).sum();
    let mut rows = vec![vec![title.to_owned()]];
    rows.extend(
        report
            .outcomes
            .iter()
            .map(|(name, count)| vec![format!("  {name}"), count.to_string()]),
    );
    rows.push(vec![
        format!("  different, of {} kinds", kinds.len()),
        format!("{differences}"),
    ]);
    println!("{}", table::render(&rows));
    differences
}
