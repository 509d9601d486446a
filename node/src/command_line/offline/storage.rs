//! `quorate storage`: inspects what is stored in the data directory of a stopped node. It never repairs anything.

use std::collections::BTreeMap;
use std::io::{self, BufWriter, Write};
use std::ops::ControlFlow;
use std::path::PathBuf;

use anyhow::{Context as _, bail};
use clap::{Args, Subcommand};
use quorate_cli::print::{self, printed};
use quorate_cluster::meta::has_left;
use quorate_raft_log::{LogKey, LogPosition, inspect_logs};
use quorate_record_groups::Verified;
use quorate_series::show_time_ms;
use quorate_server::signals::SIGNALS;
use quorate_storage::inspect::{self, ReplicaReport, StoredReplica};
use serde_json::{Value, json};

use super::database;

/// Inspect samples, spans and lines. The node must not run; nothing is changed.
#[derive(Debug, Args)]
pub(crate) struct StorageArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Check every row of samples, labels and state, that they agree with each other, and every file of spans and lines.
    Verify(DirArgs),
    /// Print what is stored: replicas, series, samples.
    Dump(DumpArgs),
}

#[derive(Debug, Args)]
struct DirArgs {
    /// The node's data directory, or a database in one.
    #[arg(value_name = "DIR")]
    dir: PathBuf,
    /// Only this shard, or for `verify` also this span group or line group.
    #[arg(long = "group", alias = "shard", value_name = "GROUP")]
    shard: Option<u32>,
}

#[derive(Debug, Args)]
struct DumpArgs {
    #[command(flatten)]
    selection: DirArgs,
    /// Only series that match, for example 'up{job="node"}'. Implies --series.
    #[arg(long = "match", value_name = "SELECTOR")]
    selector: Option<String>,
    /// Print a line for each series: tenant, labels, number of samples, first and last time.
    #[arg(long)]
    series: bool,
    /// Print every sample: series, value, Unix milliseconds.
    #[arg(long)]
    samples: bool,
    /// Print one line of JSON for each replica, series or sample.
    #[arg(long)]
    json: bool,
}

/// Runs `quorate storage`.
pub(crate) async fn run(args: StorageArgs) -> anyhow::Result<()> {
    database::run(move || match args.command {
        Command::Verify(selection) => verify(&selection),
        Command::Dump(args) => dump(&args),
    })
    .await
}

fn replicas(db: &quorate_cluster::Db, shard: Option<u32>) -> anyhow::Result<Vec<StoredReplica>> {
    let mut replicas = inspect::replicas(db)?;
    replicas.retain(|replica| shard.is_none_or(|shard| shard == replica.shard));
    if let (Some(shard), true) = (shard, replicas.is_empty()) {
        bail!("nothing is stored of shard {shard}");
    }
    Ok(replicas)
}

fn verify(selection: &DirArgs) -> anyhow::Result<()> {
    let offline = database::open(&selection.dir)?;
    let mut out = io::stdout().lock();
    let mut written = Ok(());
    let mut problems = offline.problems;
    let purged = purged(&offline.db).unwrap_or_else(|error| {
        print::note(format_args!(
            "the logs can't be read, so lost records may go unnoticed: {error}"
        ));
        // Count damage only if no problem has been counted yet, because opening the database may have counted the same
        // damage of the journal.
        problems = problems.max(u64::from(error.kind() == io::ErrorKind::InvalidData));
        BTreeMap::new()
    });
    let mut of_records = Vec::new();
    for spec in SIGNALS {
        let verified = spec.verify_replicas(offline.db.path(), &purged, selection.shard);
        let verified =
            verified.with_context(|| format!("can't list the replicas of {}s", spec.group_name))?;
        of_records.extend(
            verified
                .into_iter()
                .map(|(replica, found)| (spec.group_name, replica, found)),
        );
    }
    let shards = match selection.shard {
        Some(_) if !of_records.is_empty() => Vec::new(),
        shard => replicas(&offline.db, shard)?,
    };
    for replica in shards {
        let report = inspect::verify(&offline.db, &replica)?;
        problems += report.problems_total;
        // The exit code reports the result even if the pipe is closed.
        written = written.and_then(|()| describe(&mut out, &replica, &report));
    }
    for (kind, replica, verified) in &of_records {
        problems += verified.problems.len() as u64;
        written = written.and_then(|()| describe_records(&mut out, kind, *replica, verified));
    }
    printed(written)?;
    database::conclude(problems)
}

/// Returns how far the log of each replica is purged. A replica that has left its group is omitted: its data is erased
/// before its log is, so comparing the two would report the erased records as lost.
fn purged(db: &quorate_cluster::Db) -> io::Result<BTreeMap<LogKey, LogPosition>> {
    let logs = inspect_logs(db, |_, _, _, _| ControlFlow::Break(()))?;
    let purged = logs
        .into_iter()
        .filter_map(|(log, report)| Some((log, report.purged?)));
    Ok(purged.filter(|(log, _)| !has_left(db, *log)).collect())
}

fn describe_records(
    out: &mut impl Write,
    kind: &str,
    LogKey { group, replica }: LogKey,
    found: &Verified,
) -> io::Result<()> {
    let verdict = database::verdict(found.problems.len() as u64);
    writeln!(
        out,
        "{kind} {group} replica {replica}: {verdict}; {} bytes in {} files",
        found.bytes, found.files
    )?;
    found
        .problems
        .iter()
        .try_for_each(|problem| writeln!(out, "  {problem}"))
}

fn describe(out: &mut impl Write, replica: &StoredReplica, report: &ReplicaReport) -> io::Result<()> {
    let verdict = database::verdict(report.problems_total);
    writeln!(
        out,
        "{}: {verdict}; {} series, {} samples in {} generations",
        name(replica),
        report.series,
        report.samples,
        report.generations
    )?;
    for problem in &report.problems {
        writeln!(out, "  {problem}")?;
    }
    if report.problems_total > report.problems.len() as u64 {
        let more = report.problems_total - report.problems.len() as u64;
        writeln!(out, "  and {more} more")?;
    }
    if !report.leftovers.is_empty() {
        let families = report.leftovers.join(", ");
        writeln!(
            out,
            "  rows that a crash left over in {families}: the next start deletes them"
        )?;
    }
    Ok(())
}

fn name(replica: &StoredReplica) -> String {
    format!("shard {} replica {}", replica.shard, replica.replica)
}

fn dump(args: &DumpArgs) -> anyhow::Result<()> {
    let matchers = match &args.selector {
        Some(selector) => quorate_query::parse::parse_selector(selector)
            .map_err(|error| anyhow::anyhow!("--match: {}", error.message()))?,
        None => Vec::new(),
    };
    let offline = database::open(&args.selection.dir)?;
    let mut out = BufWriter::new(io::stdout().lock());
    for replica in replicas(&offline.db, args.selection.shard)? {
        if let days @ 1.. = replica.archived_days() {
            print::note(format_args!(
                "shard {} has archived days, which are left out: {days}; `quorate backup export` reads them",
                replica.shard
            ));
        }
        let listed = args.series || args.selector.is_some();
        if !args.samples
            && let Err(error) = summary(&mut out, &replica, args.json)
        {
            return printed(Err(error));
        }
        if !args.samples && !listed {
            continue;
        }
        let mut written = Ok(());
        inspect::dump(&offline.db, &replica, &matchers, &mut |series| {
            written = if args.samples {
                sample_lines(&mut out, &series, args.json)
            } else {
                series_line(&mut out, &series, args.json)
            };
            match written {
                Ok(()) => ControlFlow::Continue(()),
                Err(_) => ControlFlow::Break(()),
            }
        })?;
        if written.is_err() {
            return printed(written);
        }
    }
    printed(out.flush())
}

fn labels_json(series: &inspect::DumpedSeries<'_>) -> Value {
    series.labels.iter().collect()
}

/// Writes the samples of a series: floats as numbers, and native histograms as a query prints them.
fn sample_lines(out: &mut impl Write, series: &inspect::DumpedSeries<'_>, json: bool) -> io::Result<()> {
    for (at, (t, value)) in series.samples.iter().enumerate() {
        let histogram = series.samples.histogram(at);
        let value = histogram.map_or_else(|| value.to_string(), |histogram| histogram.to_string());
        if json {
            let row =
                json!({"tenant": series.tenant, "labels": labels_json(series), "timeMs": t, "value": value});
            writeln!(out, "{row}")?;
        } else {
            writeln!(out, "{} {value} {t}", series.labels)?;
        }
    }
    Ok(())
}

fn series_line(out: &mut impl Write, series: &inspect::DumpedSeries<'_>, json: bool) -> io::Result<()> {
    let timestamps = &series.samples.timestamps;
    if json {
        let row = json!({
            "tenant": series.tenant, "labels": labels_json(series), "id": series.id, "samples": timestamps.len(),
            "firstMs": timestamps.first(), "lastMs": timestamps.last(),
        });
        return writeln!(out, "{row}");
    }
    write!(
        out,
        "  {} {} id {}: {} samples",
        series.tenant,
        series.labels,
        series.id,
        timestamps.len()
    )?;
    if let (Some(first), Some(last)) = (timestamps.first(), timestamps.last()) {
        write!(out, " from {} to {}", show_time_ms(*first), show_time_ms(*last))?;
    }
    writeln!(out)
}

fn summary(out: &mut impl Write, replica: &StoredReplica, json: bool) -> io::Result<()> {
    if json {
        let generations = replica.generations().into_iter().map(|one| {
            json!({
                "number": one.number, "level": one.level, "samples": one.samples, "columns": one.columns,
                "firstMs": one.min_ms, "lastMs": one.max_ms, "bytes": one.bytes,
            })
        });
        let (term, index) = replica.position().unzip();
        let row = json!({
            "shard": replica.shard, "replica": replica.replica, "term": term, "index": index, "series": replica.series(),
            "tombstones": replica.tombstones(), "generations": generations.collect::<Value>(),
        });
        return writeln!(out, "{row}");
    }
    let Some((term, index)) = replica.position() else {
        return writeln!(out, "{}: nothing was ever flushed", name(replica));
    };
    writeln!(
        out,
        "{}: up to term {term} index {index}, {} series, {} tombstones",
        name(replica),
        replica.series(),
        replica.tombstones()
    )?;
    for generation in replica.generations() {
        let level = ["flushed", "merged", "day"]
            .get(usize::from(generation.level))
            .unwrap_or(&"?");
        writeln!(
            out,
            "  generation {} ({level}): {} samples in {} columns from {} to {}, {} bytes",
            generation.number,
            generation.samples,
            generation.columns,
            show_time_ms(generation.min_ms),
            show_time_ms(generation.max_ms),
            generation.bytes
        )?;
    }
    Ok(())
}
