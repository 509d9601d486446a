//! What it costs to ship a line: `quorate agent` and Fluent Bit read the same files and send to the same receiver.

use std::fs::{self, File};
use std::io::Write as _;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use quorate_ingest::lines::{LineContext, LineFormat, LineLimits};
use quorate_mocks::{Request, Response};
use quorate_test_support::process::{Process, quorate_binary};

use crate::memory::MemoryReader;
use crate::servers::DataArgs;
use crate::{measure, table};

const WAIT_LIMIT: Duration = Duration::from_secs(300);
/// How often each file gets lines under the live load.
const WRITE_INTERVAL: Duration = Duration::from_millis(250);

/// Compare the CPU time and memory of `quorate agent` with Fluent Bit's, while both follow the same log files.
#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The program fluent-bit, with the input `tail` and the output `loki`.
    #[arg(long, value_name = "PATH")]
    fluent_bit: Option<PathBuf>,
    /// The number of files.
    #[arg(long, default_value_t = 1_000)]
    files: u64,
    /// The number of lines in each file before the shippers start.
    #[arg(long, default_value_t = 2_000)]
    backlog: u64,
    /// The number of lines that are then appended to each file, four times a second.
    #[arg(long, default_value_t = 5)]
    lines_per_write: u64,
    /// How long the files are written, and how long they are then left idle.
    #[arg(long, default_value_t = 30)]
    seconds: u32,
    #[command(flatten)]
    data: DataArgs,
}

struct Shipper {
    name: &'static str,
    process: Process,
    received: Arc<AtomicU64>,
    /// The CPU time up to the end of the last phase.
    cpu_s: f64,
    row: Vec<String>,
}

pub(super) fn run(args: &Args) -> Result<()> {
    ensure!(
        args.files * args.backlog * args.lines_per_write * u64::from(args.seconds) > 0,
        "nothing to do"
    );
    let directory = args.data.directory()?;
    let folder = directory.path();
    fs::create_dir(folder.join("logs"))?;
    let mut written = write(folder, args.files, args.backlog, 0)?;
    let mut shippers = vec![Shipper::start("quorate agent", folder, |receiver| {
        agent(folder, receiver)
    })?];
    if let Some(program) = &args.fluent_bit {
        shippers.push(Shipper::start("Fluent Bit", folder, |receiver| {
            Ok(fluent_bit(program, folder, receiver))
        })?);
    }
    let readers = shippers
        .iter()
        .map(|shipper| MemoryReader::start(&[shipper.process.pid()]));
    let readers = readers.collect::<Result<Vec<_>>>()?;
    let backlog = written;
    let phase = Duration::from_secs(args.seconds.into());
    for shipper in &mut shippers {
        let cpu_s = shipper.cpu_until(written)?;
        shipper.row.push(format!("{:.2}", cpu_s * 1e6 / backlog as f64));
    }
    let began = Instant::now();
    for round in 1..=phase.div_duration_f64(WRITE_INTERVAL) as u32 {
        written += write(folder, args.files, args.lines_per_write, written)?;
        std::thread::sleep((WRITE_INTERVAL * round).saturating_sub(began.elapsed()));
    }
    for shipper in &mut shippers {
        let cpu_s = shipper.cpu_until(written)?;
        shipper
            .row
            .push(format!("{:.2}", cpu_s * 1e6 / (written - backlog) as f64));
    }
    std::thread::sleep(phase);
    let head = [
        "",
        "µs a line, backlog",
        "µs a line, live",
        "% of a core, idle",
        "peak anonymous MiB",
        "program MiB",
    ];
    let mut rows = vec![head.map(String::from).to_vec()];
    for (mut shipper, reader) in shippers.into_iter().zip(readers) {
        let idle = shipper.cpu_until(written)? * 100.0 / phase.as_secs_f64();
        let memory = reader.finish()?;
        shipper.row.push(format!("{idle:.2}"));
        shipper.row.push((memory.peak_bytes >> 20).to_string());
        shipper.row.push((memory.program_bytes >> 20).to_string());
        rows.push(shipper.row);
    }
    println!(
        "{} files, {backlog} lines of backlog, {} live lines",
        args.files,
        written - backlog
    );
    println!("{}", table::render(&rows));
    Ok(())
}

/// Appends lines to each file, and returns the total number of lines.
fn write(folder: &Path, files: u64, lines: u64, first: u64) -> Result<u64> {
    let time = jiff::Timestamp::now().strftime("%FT%T%.3fZ").to_string();
    for file in 0..files {
        let mut text = Vec::new();
        for number in (0..lines).map(|line| first + file * lines + line) {
            let id = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
            let order = id % 100_000;
            let ms = id % 997;
            writeln!(
                text,
                "{time} INFO [worker-{}] shop.OrderService - GET /api/orders/{order} status=200 took={ms}ms request={id:016x}",
                number % 16
            )?;
        }
        let path = folder.join(format!("logs/app{file}.log"));
        File::options()
            .create(true)
            .append(true)
            .open(path)?
            .write_all(&text)?;
    }
    Ok(files * lines)
}

/// Returns the command for `quorate agent`. The agent runs with its defaults, so it also looks for times and stack
/// traces, and syncs its buffer.
fn agent(folder: &Path, receiver: SocketAddr) -> Result<Command> {
    let mut command = Command::new(quorate_binary()?);
    command.args(["agent", "--no-host", &format!("--url=http://{receiver}")]);
    command.arg("--logs").arg(folder.join("logs/*.log"));
    command.arg("--buffer-dir").arg(folder.join("buffer"));
    Ok(command)
}

/// Returns the command for Fluent Bit. It stores its offsets, but has no parser, no label for the file, no compression
/// and no buffer on disk.
fn fluent_bit(program: &Path, folder: &Path, receiver: SocketAddr) -> Command {
    let folder = folder.display();
    let port = receiver.port();
    let tail = [
        format!("path={folder}/logs/*.log"),
        format!("db={folder}/offsets.db"),
        "db.locking=true".into(),
        "read_from_head=true".into(),
        "mem_buf_limit=50MB".into(),
    ];
    let loki = [
        format!("host={}", receiver.ip()),
        format!("port={port}"),
        "match=*".into(),
        "drop_single_key=raw".into(),
    ];
    // Fluent Bit keeps every file open, and doesn't raise its own limit on open files.
    let mut command = Command::new("sh");
    command
        .args(["-c", "ulimit -n \"$(ulimit -Hn)\" && exec \"$0\" \"$@\""])
        .arg(program);
    command
        .args(["--flush", "1", "--input", "tail"])
        .args(tail.iter().flat_map(|setting| ["--prop", setting]));
    command
        .args(["--output", "loki"])
        .args(loki.iter().flat_map(|setting| ["--prop", setting]));
    command
}

/// The number of lines in a push, as a node decodes it.
fn lines_in(request: &Request) -> Result<u64> {
    let context = LineContext {
        limits: LineLimits::DEFAULT,
        max_memory_bytes: 1 << 30,
        now_ns: 1,
        parameters: &[],
    };
    let decoded = match request.header("content-type") {
        _ if request.path() != "/loki/api/v1/push" => return Ok(0),
        "application/json" => LineFormat::LokiJson.decode(&request.body, &context),
        _ => LineFormat::Loki.decode(
            &snap::raw::Decoder::new().decompress_vec(&request.body)?,
            &context,
        ),
    };
    Ok(decoded?.lines.len() as u64)
}

impl Shipper {
    fn start(
        name: &'static str,
        folder: &Path,
        command: impl FnOnce(SocketAddr) -> Result<Command>,
    ) -> Result<Shipper> {
        let received = Arc::new(AtomicU64::new(0));
        let counted = received.clone();
        let receiver =
            quorate_mocks::listen(
                move |incoming| match incoming.blocking_read().as_ref().map(lines_in) {
                    Some(Ok(lines)) => {
                        counted.fetch_add(lines, Ordering::Relaxed);
                        Response::new(204, "")
                    }
                    Some(Err(error)) => Response::new(400, error.to_string()),
                    None => Response::hang_up(),
                },
            );
        Ok(Shipper {
            name,
            process: Process::spawn(name, command(receiver)?, &folder.join(format!("{name}.out")))?,
            received,
            cpu_s: 0.0,
            row: vec![name.to_owned()],
        })
    }

    /// Waits until exactly this many lines have arrived, and returns the CPU time since the last call.
    fn cpu_until(&mut self, lines: u64) -> Result<f64> {
        let name = self.name;
        let received = &self.received;
        self.process.await_that("all lines", WAIT_LIMIT, || {
            let received = received.load(Ordering::Relaxed);
            ensure!(received == lines, "{name} has sent {received} of {lines} lines");
            Ok(())
        })?;
        let cpu_s = measure::cpu_seconds(self.process.pid())?;
        Ok(cpu_s - std::mem::replace(&mut self.cpu_s, cpu_s))
    }
}
