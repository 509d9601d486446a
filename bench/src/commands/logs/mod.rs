//! Measures what log lines cost a cluster and how long it takes to find them, compared with VictoriaLogs and Loki.

pub(super) mod reads;

use std::io::{BufWriter, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use super::records::{self, Cost, QUIET, Signal, WAIT_LIMIT};
use crate::lines::files::Files;
use crate::lines::generated::{Formats, Generated, JSON_SERVICE, RARE};
use crate::lines::{self, SECOND_NS, Source};
use crate::measure::now_ms;
use crate::servers::{Product, Running, check_program, until};
use crate::{batches, table};
use reads::{GROUPED, HOUR_S, READS, Reader, Timed};

const LINES: Signal = Signal {
    record: "line",
    peer_metrics: "vl",
    urls: |running| push_urls(Product::Quorate, running),
    prepare: |_| Ok(()),
};
const PUSH_PATH: &str = "/loki/api/v1/push";
/// A lower bound on the mean length of a line. It is used to prepare enough requests to sustain a given rate.
const MIN_LINE_BYTES: f64 = 160.0;
/// The maximum number of generated lines that are compressed to estimate their size in zstd.
const ZSTD_LINES: u64 = 500_000;
/// The idle time to wait for after storing a single file. It is short, because one file leaves little to compact.
const FILE_QUIET: Duration = Duration::from_millis(300);

/// Measure how log lines delay writes of samples, what they cost, and how long reads of them take.
#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The number of generated lines that are stored and searched. They cover one hour.
    #[arg(long, default_value_t = 3_000_000)]
    lines: u64,
    /// The seed of the generated lines.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// The formats of the generated lines.
    #[arg(long, value_enum, default_value = "mixed")]
    formats: Formats,
    /// Measure only what the lines of these files cost. Each file is a stream.
    #[arg(long, num_args = 1.., value_name = "FILE", conflicts_with_all = ["lines", "seed", "formats", "loki", "seconds", "megabytes"])]
    files: Vec<PathBuf>,
    /// Measure nothing, and write each line to this file: nanoseconds, labels and the text in JSON, with tabs between them.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["peer", "loki", "seconds", "megabytes", "six_nodes"])]
    dump: Option<PathBuf>,
    /// Measure nothing, and send the lines to the nodes of a running cluster, such as `http://127.0.0.1:7400`.
    #[arg(long, num_args = 1.., value_name = "URL", conflicts_with_all = ["dump", "peer", "loki", "seconds", "megabytes", "six_nodes"])]
    load_into: Vec<String>,
    /// A program of VictoriaLogs to compare with.
    #[arg(long, value_name = "PATH")]
    peer: Option<PathBuf>,
    /// Make VictoriaLogs store a line of JSON as text. By default it stores the fields, and not the text.
    #[arg(long, requires = "peer")]
    peer_keeps_json: bool,
    /// A program of Loki to compare the grouping by a field of JSON with.
    #[arg(long, value_name = "PATH")]
    loki: Option<PathBuf>,
    #[command(flatten)]
    shared: records::Args,
}

/// The mean size of the lines of one file.
#[derive(Debug)]
struct FileBytes {
    file: String,
    lines: u64,
    text: f64,
    zstd: f64,
    /// The stored bytes per line in Quorate, and then in the peer.
    stored: Vec<f64>,
}

pub(super) fn run(args: &Args) -> Result<()> {
    args.shared.check()?;
    check_program("--peer", args.peer.as_deref())?;
    check_program("--loki", args.loki.as_deref())?;
    let start_s = last_hour_s();
    let generate = |lines| {
        Generated::new(args.seed, lines, start_s * SECOND_NS, HOUR_S * SECOND_NS).with_formats(args.formats)
    };
    if args.dump.is_some() || !args.load_into.is_empty() {
        let source: Box<dyn Source> = match &args.files[..] {
            [] => Box::new(generate(args.lines)),
            files => Box::new(Files::read(files, start_s * SECOND_NS)?),
        };
        return match &args.dump {
            Some(path) => dump(&*source, path),
            None => load_into(args, &*source),
        };
    }
    if !args.files.is_empty() {
        return measure_files(args, start_s * SECOND_NS);
    }
    ensure!(args.lines >= RARE, "--lines must be at least {RARE}");
    args.shared.measure_writes(&LINES, |bytes| {
        let load = generate((bytes / MIN_LINE_BYTES) as u64 + 1);
        (0..)
            .map_while(|number| load.request(number, &|_| true))
            .collect()
    })?;

    let load = generate(args.lines);
    let reader = Reader {
        load: &load,
        start_s,
        peer_keeps_json: args.peer_keeps_json,
    };
    let mut costs = Vec::new();
    let mut reads = Vec::new();
    for (product, program) in programs(args, args.shared.cluster())? {
        let (mut cost, timed) = measure_cost(args, (product, &program), &load, |running| {
            READS
                .iter()
                .map(|read| reader.time(read, product, running))
                .collect::<Result<Vec<_>>>()
        })?;
        cost.reads_ms = timed.iter().map(|timed| timed.median_ms).collect();
        costs.push(cost);
        reads.push(timed);
    }
    print_size(&load, args.lines.min(ZSTD_LINES))?;
    records::print_costs(&LINES, &READS.map(|read| read.name), &costs);
    for peer in &reads[1..] {
        let mut pairs = reads[0].iter().zip(peer);
        pairs.try_for_each(|(own, peer)| own.check(peer, Product::VictoriaLogs))?;
    }
    let loki = args
        .loki
        .as_deref()
        .map(|program| measure_loki(args, program, &reader));
    let loki = loki.transpose()?;
    if let (Some(loki), Some(own)) = (&loki, reads[0].last()) {
        let ratio = own.median_ms / loki.median_ms;
        println!(
            "{} in Loki: {:.1} ms, ratio {ratio:.2}",
            loki.name, loki.median_ms
        );
        own.check(loki, Product::Loki)?;
    }
    Ok(())
}

/// Returns the start of the hour that the lines cover. It is on a whole minute, so that all products count by the same
/// minutes.
pub(super) fn last_hour_s() -> u64 {
    now_ms().cast_unsigned() / 60_000 * 60 - HOUR_S
}

fn load_into(args: &Args, source: &dyn Source) -> Result<()> {
    let count = source.count();
    ensure!(count > 0, "there is no line to send");
    let mut urls = Vec::new();
    for url in &args.load_into {
        ensure!(
            url.starts_with("http://") || url.starts_with("https://"),
            "--load-into takes URLs such as http://127.0.0.1:7400, and not {url}"
        );
        urls.push(format!("{}{PUSH_PATH}", url.trim_end_matches('/')));
    }
    let urls = args.shared.connections(&urls);
    batches::send(|number| source.request(number, &|_| true), &urls, None)?;
    let time = |number| jiff::Timestamp::from_second((source.line(number).time_ns / SECOND_NS).cast_signed());
    println!("Sent {count} lines, from {} to {}.", time(0)?, time(count - 1)?);
    Ok(())
}

fn dump(source: &dyn Source, path: &Path) -> Result<()> {
    let write = || {
        let mut file = BufWriter::new(std::fs::File::create(path)?);
        for line in (0..source.count()).map(|number| source.line(number)) {
            let labels = &source.streams()[line.stream];
            writeln!(file, "{}\t{labels}\t{}", line.time_ns, Value::from(line.text))?;
        }
        file.flush()
    };
    write().with_context(|| format!("can't write {}", path.display()))
}

/// Prints the mean size of the first lines, as text and in zstd.
fn print_size(source: &dyn Source, first: u64) -> Result<()> {
    let (text, zstd) = lines::plain_and_zstd_bytes(source, 0..first)?;
    let count = source.count();
    println!("{count} lines, of {text:.0} bytes each; {zstd:.1} in plain zstd, without times or an index");
    Ok(())
}

fn programs(args: &Args, own: Product) -> Result<Vec<(Product, PathBuf)>> {
    let mut programs = vec![(own, own.program()?)];
    programs.extend(args.peer.clone().map(|peer| (Product::VictoriaLogs, peer)));
    Ok(programs)
}

pub(super) fn push_urls(product: Product, running: &Running) -> Vec<String> {
    let prefix = if product == Product::VictoriaLogs {
        "/insert"
    } else {
        ""
    };
    let url = |target| format!("http://{target}{prefix}{PUSH_PATH}");
    running.targets.iter().map(url).collect()
}

fn start(args: &Args, (product, program): (Product, &Path), directory: &Path) -> Result<Running> {
    product.start_program(program, directory, |command| {
        if product == Product::VictoriaLogs && args.peer_keeps_json {
            command.arg("-loki.disableMessageParsing");
        }
    })
}

/// Sends the lines. Each request is built only when it is due, so that memory doesn't limit the number of lines.
fn send(args: &Args, (product, running): (Product, &Running), source: &dyn Source) -> Result<()> {
    // Send Loki the lines of only one service. It is queried only about that service, and storing the other services'
    // lines would take most of a run.
    let is_sent = |stream: &str| product != Product::Loki || stream.contains(JSON_SERVICE);
    let urls = args.shared.connections(&push_urls(product, running));
    batches::send(|number| source.request(number, &is_sent), &urls, None).map(drop)
}

/// Returns the stored bytes per line in a restarted server. VictoriaLogs first merges all its parts, and that CPU time
/// isn't counted.
fn bytes_at_rest((product, running): (Product, &Running), lines: u64, quiet: Duration) -> Result<f64> {
    if product == Product::VictoriaLogs {
        ureq::post(format!("http://{}/internal/force_merge", running.targets[0])).send_empty()?;
        running.await_quiet(quiet)?;
        until(WAIT_LIMIT, || {
            ensure!(
                running.figure("vl_active_force_merges")? == 0.0,
                "it still merges"
            );
            Ok(())
        })?;
    }
    records::bytes_at_rest(&LINES, (product, running), lines, quiet)
}

/// Stores the lines, and calls `read` after a restart.
fn measure_cost<T>(
    args: &Args,
    (product, program): (Product, &Path),
    source: &dyn Source,
    read: impl FnOnce(&Running) -> Result<T>,
) -> Result<(Cost, T)> {
    eprintln!("lines to {} ...", product.name());
    let directory = args.shared.data.directory()?;
    let start = || start(args, (product, program), directory.path());
    let send = |running: &Running| send(args, (product, running), source);
    let mut cost = Cost::of_storing((product, start()?), source.count(), send, |_| Ok(()))?;
    let running = start()?;
    cost.bytes_per_record_and_copy = bytes_at_rest((product, &running), source.count(), QUIET)?;
    // Print the costs even if a read fails, because they took minutes to measure.
    let read =
        read(&running).inspect_err(|_| records::print_costs(&LINES, &[], std::slice::from_ref(&cost)))?;
    running.stop()?;
    Ok((cost, read))
}

fn measure_loki(args: &Args, program: &Path, reader: &Reader<'_>) -> Result<Timed> {
    eprintln!("lines to loki ...");
    let directory = args.shared.data.directory()?;
    let running = start(args, (Product::Loki, program), directory.path())?;
    send(args, (Product::Loki, &running), reader.load)?;
    running.await_quiet(QUIET)?;
    reader.time(&GROUPED, Product::Loki, &running)
}

/// Measures all files in one store, and then each in a store of its own.
fn measure_files(args: &Args, start_ns: u64) -> Result<()> {
    let all = Files::read(&args.files, start_ns)?;
    let mut costs = Vec::new();
    for (product, program) in programs(args, args.shared.cluster())? {
        costs.push(measure_cost(args, (product, &program), &all, |_| Ok(()))?.0);
    }
    print_size(&all, all.count())?;
    records::print_costs(&LINES, &[], &costs);

    eprintln!("each file alone ...");
    let files = args.files.iter().map(|path| measure_file(args, path, start_ns));
    let files = files.collect::<Result<Vec<_>>>()?;
    let mut head = Vec::from(["bytes a line", "lines", "text", "zstd"].map(String::from));
    head.extend(costs.iter().map(|cost| cost.product.to_owned()));
    head.extend(args.peer.iter().map(|_| "ratio".to_owned()));
    let mut rows = vec![head];
    for file in &files {
        let mut row = vec![file.file.clone(), file.lines.to_string()];
        row.extend(
            [file.text, file.zstd]
                .iter()
                .chain(&file.stored)
                .map(|bytes| format!("{bytes:.1}")),
        );
        if let [own, peer] = file.stored[..] {
            row.push(format!("{:.2}", own / peer));
        }
        rows.push(row);
    }
    println!("{}", table::render(&rows));
    Ok(())
}

fn measure_file(args: &Args, path: &Path, start_ns: u64) -> Result<FileBytes> {
    let source = Files::read(&[path.to_owned()], start_ns)?;
    let (text, zstd) = lines::plain_and_zstd_bytes(&source, 0..source.count())?;
    let store = |(product, program): (Product, PathBuf)| {
        let directory = args.shared.data.directory()?;
        let running = start(args, (product, &program), directory.path())?;
        send(args, (product, &running), &source)?;
        running.stop()?;
        let running = start(args, (product, &program), directory.path())?;
        bytes_at_rest((product, &running), source.count(), FILE_QUIET)
    };
    // Use a single node. It stores the same bytes as each node of a cluster of three, and starts faster.
    let stored = programs(args, Product::QuorateAlone)?.into_iter().map(store);
    Ok(FileBytes {
        file: path.file_name().unwrap_or_default().display().to_string(),
        lines: source.count(),
        text,
        zstd,
        stored: stored
            .collect::<Result<_>>()
            .with_context(|| path.display().to_string())?,
    })
}
