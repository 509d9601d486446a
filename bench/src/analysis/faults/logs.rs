//! Diagnoses of faults whose cause shows only in the logs.

use std::path::Path;

use anyhow::Result;

use super::causes::{JUDGED, PRACTICE};
use super::{Injection, run_all};
use crate::analysis::ranking::rank_or_none;
use crate::analysis::report::{self, row};

/// The benchmark meets its target if the cause is among this many top patterns in four of five faults.
const FIRST: usize = 3;

#[derive(Debug, clap::Args)]
#[group(skip)]
pub(in crate::analysis) struct Args {
    #[command(flatten)]
    run: super::Args,
    /// Inject the faults that the ranking was developed with, instead of those that it is evaluated on.
    #[arg(long)]
    practice: bool,
}

pub(in crate::analysis) fn run(args: &Args, directory: &Path) -> Result<()> {
    let causes = if args.practice { &PRACTICE[..] } else { &JUDGED[..] };
    let faults = causes
        .iter()
        .map(|cause| (cause.name, cause.culprit, Injection::Cause));
    let results = run_all(&Vec::from_iter(faults), &args.run, directory)?;
    let mut rows = vec![row![
        "fault",
        "culprit",
        "logged",
        "alert",
        "lines",
        "listed",
        "its rank",
        "with similar"
    ]];
    let mut found = 0;
    let mut failure = None;
    for (cause, result) in causes.iter().zip(results) {
        let Ok(fired) = result.map_err(|error| failure = Some(error)) else {
            rows.push(row![cause.name, cause.culprit, "failed"]);
            continue;
        };
        let logs = fired.diagnosis.logs.unwrap_or_default();
        if args.run.verbose {
            logs.show(cause.name, &fired.diagnosis.warnings);
        }
        let (own, folded) = logs.ranks(cause.culprit, cause.words);
        found += usize::from(own.is_some_and(|rank| rank <= FIRST));
        rows.push(row![
            cause.name,
            cause.culprit,
            format!("{:?}, {}", cause.logged, cause.level),
            fired.alert,
            logs.compared,
            logs.patterns.len(),
            rank_or_none(own),
            rank_or_none(folded)
        ]);
    }
    report::print(&rows);
    if let Some(error) = failure {
        return Err(error);
    }
    report::print_bars(&[(
        "the cause is among the first three patterns",
        format!("{found} of {}", causes.len()),
        "4 of 5".to_owned(),
        found * 5 >= causes.len() * 4,
    )]);
    Ok(())
}
