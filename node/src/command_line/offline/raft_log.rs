//! `quorate raft-log`: inspects the logs in the data directory of a stopped node. It never repairs anything.

use std::io::{self, BufWriter, Write as _};
use std::ops::ControlFlow;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use quorate_cli::print::printed;
use quorate_cluster::meta::{META_GROUP, RULES_GROUP};
use quorate_cluster::table::Table;
use quorate_raft_log::{EntryKind, LogKey, LogPosition, LogReport, describe_membership, inspect_logs};
use quorate_series::show_time_ms;
use quorate_server::signals::signal_of;
use quorate_storage::inspect::describe_entry;
use serde_json::{Value, json};

use super::database;

/// Inspect Raft logs. The node must not run; nothing is changed.
#[derive(Debug, Args)]
pub(crate) struct RaftLogArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Check that logs have no holes, that every entry can be read, and that positions agree.
    Verify(DirArgs),
    /// Print votes, positions and entries.
    Dump(DumpArgs),
}

#[derive(Debug, Args)]
struct DirArgs {
    /// The node's data directory, or a database in one.
    #[arg(value_name = "DIR")]
    dir: PathBuf,
    /// Only this group; 0 is the meta group, 65536 holds rules and alerts, the others are shards.
    #[arg(long)]
    group: Option<u32>,
}

#[derive(Debug, Args)]
struct DumpArgs {
    #[command(flatten)]
    selection: DirArgs,
    /// Print a line for each entry.
    #[arg(long)]
    entries: bool,
    /// Print one line of JSON for each log or entry.
    #[arg(long)]
    json: bool,
}

/// Runs `quorate raft-log`.
pub(crate) async fn run(args: RaftLogArgs) -> anyhow::Result<()> {
    database::run(move || match args.command {
        Command::Verify(selection) => verify(&selection),
        Command::Dump(args) => dump(&args),
    })
    .await
}

fn verify(selection: &DirArgs) -> anyhow::Result<()> {
    let offline = database::open(&selection.dir)?;
    let mut unreadable = Vec::new();
    let logs = inspect_logs(&offline.db, |log, position, kind, payload| {
        if kind == EntryKind::Command
            && let Err(error) = check_command(log, payload)
        {
            unreadable.push((log, format!("entry {}: {error}", position.index)));
        }
        ControlFlow::Continue(())
    })
    .map_err(database::advised)?;
    let mut out = io::stdout().lock();
    let mut written = Ok(());
    let mut problems = offline.problems;
    for (log, report) in logs.iter().filter(|(log, _)| chosen(selection, log)) {
        let own = unreadable
            .iter()
            .filter(|(of, _)| of == log)
            .map(|(_, problem)| problem);
        let found: Vec<&String> = report.problems.iter().chain(own).collect();
        let total = report.problems_total.max(found.len() as u64);
        let verdict = database::verdict(total);
        // The exit code reports the result even if the pipe is closed.
        written = written.and_then(|()| writeln!(out, "{log}: {verdict}; {}", positions(report)));
        for problem in found {
            written = written.and_then(|()| writeln!(out, "  {problem}"));
        }
        problems += total;
    }
    printed(written)?;
    database::conclude(problems)
}

fn chosen(selection: &DirArgs, log: &LogKey) -> bool {
    selection.group.is_none_or(|group| group == log.group)
}

fn positions(report: &LogReport) -> String {
    let show =
        |at: Option<LogPosition>| at.map_or("none".to_owned(), |at| format!("{}.{}", at.term, at.index));
    format!(
        "{} entries from {} to {}, {} bytes; purged {}, committed {}, {} leftovers",
        report.entries,
        show(report.first),
        show(report.last),
        report.bytes,
        show(report.purged),
        show(report.committed),
        report.leftovers
    )
}

fn as_json(log: &LogKey, report: &LogReport) -> Value {
    let position = |at: Option<LogPosition>| at.map(|at| json!({"term": at.term, "index": at.index}));
    json!({
        "group": log.group, "replica": log.replica, "entries": report.entries, "bytes": report.bytes,
        "vote": report.vote.map(|vote| json!({"term": vote.term, "replica": vote.voted_for})),
        "first": position(report.first), "last": position(report.last), "purged": position(report.purged),
        "committed": position(report.committed), "leftovers": report.leftovers,
    })
}

fn dump(args: &DumpArgs) -> anyhow::Result<()> {
    let offline = database::open(&args.selection.dir)?;
    let mut out = BufWriter::new(io::stdout().lock());
    let mut written = Ok(());
    let logs = inspect_logs(&offline.db, |log, position, kind, payload| {
        if args.entries && chosen(&args.selection, &log) {
            let term = position.term;
            let index = position.index;
            let entry = describe(log, kind, payload);
            written = if args.json {
                let row = json!({"group": log.group, "replica": log.replica, "term": term, "index": index, "entry": entry});
                writeln!(out, "{row}")
            } else {
                writeln!(out, "{log} {term}.{index} {entry}")
            };
        }
        match written {
            Ok(()) => ControlFlow::Continue(()),
            Err(_) => ControlFlow::Break(()),
        }
    })?;
    for (log, report) in logs.iter().filter(|(log, _)| chosen(&args.selection, log)) {
        if args.json {
            written = written.and_then(|()| writeln!(out, "{}", as_json(log, report)));
            continue;
        }
        let vote = report.vote.map_or("none".to_owned(), |vote| {
            format!("term {} for replica {}", vote.term, vote.voted_for)
        });
        written = written.and_then(|()| writeln!(out, "{log}: vote {vote}; {}", positions(report)));
    }
    printed(written.and_then(|()| out.flush()))
}

fn check_command(log: LogKey, payload: &[u8]) -> Result<(), String> {
    match log.group {
        META_GROUP => Ok(()),
        RULES_GROUP => Table::check_entry(payload),
        group if let Some(spec) = signal_of(group) => spec
            .describe_entry(payload)
            .map(drop)
            .ok_or_else(|| format!("it is no entry of a {}", spec.group_name)),
        _ => describe_entry(payload)
            .map(drop)
            .map_err(|error| error.to_string()),
    }
}

fn describe(log: LogKey, kind: EntryKind, payload: &[u8]) -> String {
    match kind {
        EntryKind::Blank => "blank".to_owned(),
        EntryKind::Membership => match describe_membership(payload) {
            Ok((voters, learners)) => format!("membership: voters {voters:?}, learners {learners:?}"),
            Err(error) => format!("membership, unreadable: {error}"),
        },
        EntryKind::Command if log.group == RULES_GROUP => {
            format!("change of rules and alerts, {} bytes", payload.len())
        }
        EntryKind::Command if log.group == META_GROUP => format!("meta command, {} bytes", payload.len()),
        EntryKind::Command if let Some(spec) = signal_of(log.group) => spec
            .describe_entry(payload)
            .unwrap_or_else(|| "command, unreadable".to_owned()),
        EntryKind::Command => match describe_entry(payload) {
            Ok(entry) if entry.kind == 1 => format!(
                "write at {}: {} samples, {} series with labels, {} parts, {} bytes",
                show_time_ms(entry.now_ms),
                entry.samples,
                entry.new_series,
                entry.parts,
                payload.len()
            ),
            Ok(entry) => format!(
                "command of kind {} at {}, {} bytes",
                entry.kind,
                show_time_ms(entry.now_ms),
                payload.len()
            ),
            Err(error) => format!("command, unreadable: {error}"),
        },
    }
}
