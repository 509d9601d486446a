//! `quorate logs import`.

use std::fs::File;
use std::io::{BufReader, Read};
use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use clap::Args;
use quorate_client::LogLine;

use super::format::JsonLine;
use crate::batches::store_missing;
use crate::connect::ConnectArgs;
use crate::line_batches::{Together, divide};
use crate::print::{self, counted};

/// Import lines.
#[derive(Debug, Args)]
pub struct ImportArgs {
    /// The file of an export. `-` reads stdin.
    file: PathBuf,
    /// Check the file and count its lines, but store nothing.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connect: ConnectArgs,
}

pub(super) async fn run(args: ImportArgs) -> anyhow::Result<()> {
    let unreadable = || format!("can't import {}", args.file.display());
    let input: Box<dyn Read + Send> = if args.file.as_os_str() == "-" {
        Box::new(std::io::stdin())
    } else {
        Box::new(File::open(&args.file).with_context(unreadable)?)
    };
    let (client, _, tenant) = args.connect.identified().await?;
    let stored = store_missing(&client, args.dry_run, |store| read(input, store)).await;
    let (total, outcome) = stored.context("the import has stopped, and can be repeated")?;
    print::line(format_args!(
        "{} {}; tenant {tenant} had {} already.",
        if args.dry_run { "Would import" } else { "Imported" },
        counted(total.added, "line"),
        total.existing
    ))?;
    outcome.with_context(unreadable)?;
    ensure!(
        total.rejected == 0,
        "left out {}",
        counted(total.rejected, "line")
    );
    Ok(())
}

fn read(input: impl Read, store: &mut dyn FnMut(Together) -> bool) -> anyhow::Result<()> {
    let objects = serde_json::Deserializer::from_reader(BufReader::new(input)).into_iter::<JsonLine>();
    let mut simultaneous = Vec::<LogLine>::new();
    // The lines may be sorted in either direction, because an export from the web UI may have its newest line first.
    let mut is_oldest_first = None;
    for (object, number) in objects.zip(1u64..) {
        let line = object?.into_stored().with_context(|| format!("line {number}"))?;
        if let Some(last) = simultaneous.last().filter(|last| last.time_ns != line.time_ns) {
            let is_newer = last.time_ns < line.time_ns;
            // Refuse unsorted input. Identical lines could otherwise end up in different requests, and would then be
            // stored only once.
            ensure!(
                *is_oldest_first.get_or_insert(is_newer) == is_newer,
                "line {number} is out of the order of times; sort the lines, or import each export by itself"
            );
            ensure!(
                divide(std::mem::take(&mut simultaneous), store),
                "the cluster takes no more lines"
            );
        }
        simultaneous.push(line);
    }
    divide(simultaneous, store);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_of_one_time_stay_together_and_an_error_names_its_line() {
        let parts = |seconds: &[&str]| {
            let line = |second| format!(r#"{{"time":"1970-01-01T00:00:{second}Z","text":"","labels":{{}}}}"#);
            let file = Vec::from_iter(seconds.iter().map(line)).join("\n");
            let mut parts = 0;
            let outcome = read(file.as_bytes(), &mut |_| {
                parts += 1;
                true
            });
            outcome.map(|()| parts).map_err(|error| format!("{error:#}"))
        };
        assert_eq!(parts(&["01", "01", "02"]), Ok(2));
        assert_eq!(parts(&["02", "01", "01"]), Ok(2));
        for unordered in [["01", "02", "01"], ["02", "01", "02"]] {
            assert!(
                parts(&unordered)
                    .unwrap_err()
                    .contains("line 3 is out of the order")
            );
        }
        for (wrong, why) in [("x", "line 2: expected a time"), ("\"", "at line 2")] {
            let error = parts(&["01", wrong]).unwrap_err();
            assert!(error.contains(why), "{error}");
        }
    }
}
