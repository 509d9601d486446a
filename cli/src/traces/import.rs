//! `quorate traces import`.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use quorate_span::Span;

use super::span_file::{MAX_VALUE_BYTES, SpanFile};
use crate::batches::store_missing;
use crate::connect::ConnectArgs;
use crate::print::{self, counted};
use crate::span_batches::warn_of_truncation;

/// Import spans.
#[derive(Debug, Args)]
pub struct ImportArgs {
    /// The files to import: OTLP's JSON as written by an export or by the Collector's file exporter, JSON downloaded
    /// from Jaeger's UI, or Zipkin's JSON. `-` reads stdin.
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// Check the files and count their spans, but store nothing.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// The invalid spans in the files.
#[derive(Default)]
struct Rejected {
    count: u64,
    /// The location of the first invalid span, and what is wrong with it.
    first: Option<String>,
}

pub(super) async fn run(args: ImportArgs) -> anyhow::Result<()> {
    // Check all paths first, so that a mistyped name is reported before anything is stored.
    for path in args.files.iter().filter(|path| path.as_os_str() != "-") {
        let found = path
            .metadata()
            .with_context(|| format!("can't read {}", path.display()))?;
        ensure!(
            !found.is_dir(),
            "{} is a directory; name the files in it",
            path.display()
        );
    }
    let (client, _, tenant) = args.connect.identified().await?;
    let read_all = move |store: &mut dyn FnMut(Span) -> bool| {
        let mut rejected = Rejected::default();
        let outcome = args.files.iter().try_for_each(|path| {
            read(path, store, &mut rejected).with_context(|| format!("can't import {}", path.display()))
        });
        (rejected, outcome)
    };
    let stored = store_missing(&client, args.dry_run, read_all).await;
    let (total, (rejected, outcome)) = stored.context("the import has stopped, and can be repeated")?;
    print::line(format_args!(
        "{} {}; tenant {tenant} had {} already.",
        if args.dry_run { "Would import" } else { "Imported" },
        counted(total.added, "span"),
        total.existing
    ))?;
    warn_of_truncation(total.truncated, &tenant);
    outcome?;
    match (rejected.count + total.rejected, rejected.first) {
        (0, _) if total.added + total.existing == 0 => bail!("the input has no spans"),
        (0, _) => Ok(()),
        (count, Some(first)) => bail!(
            "left out {}; the first is in {first}",
            counted(count, "invalid span")
        ),
        (count, None) => bail!("the cluster has rejected {}", counted(count, "span")),
    }
}

fn read(path: &Path, store: &mut dyn FnMut(Span) -> bool, rejected: &mut Rejected) -> anyhow::Result<()> {
    let input: Box<dyn Read> = if path.as_os_str() == "-" {
        Box::new(std::io::stdin())
    } else {
        Box::new(File::open(path)?)
    };
    let mut file = SpanFile::new(input, MAX_VALUE_BYTES);
    while let Some((line, decoded)) = file.next()? {
        rejected.count += decoded.rejected;
        if let Some(why) = decoded.first_rejection {
            rejected
                .first
                .get_or_insert_with(|| format!("{}, line {line}, {why}", path.display()));
        }
        ensure!(
            decoded.spans.into_iter().all(&mut *store),
            "the cluster takes no more spans"
        );
    }
    Ok(())
}
