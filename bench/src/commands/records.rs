//! The code that the benchmarks of spans and of lines share: their flags, and the measurements of their costs and of
//! how much they delay samples.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};

use crate::batches::{self, Batch};
use crate::load::LoadOptions;
use crate::measure::{self, now_ms};
use crate::memory::{Memory, MemoryReader};
use crate::servers::{DataArgs, Product, Running, until};
use crate::table;

const SAMPLES_PER_SECOND: usize = 50_000;
pub(super) const WAIT_LIMIT: Duration = Duration::from_secs(300);
pub(super) const QUIET: Duration = Duration::from_secs(2);

/// Spans or lines.
pub(super) struct Signal {
    /// What one record is called in tables and in Quorate's metrics.
    pub(super) record: &'static str,
    /// The prefix of the peer's metrics.
    pub(super) peer_metrics: &'static str,
    /// Returns the URLs at which Quorate accepts these records.
    pub(super) urls: fn(&Running) -> Vec<String>,
    /// Prepares a new cluster before it gets any records.
    pub(super) prepare: fn(&Running) -> Result<()>,
}

#[derive(Debug, clap::Args)]
#[group(skip)]
pub(super) struct Args {
    /// The connections that send spans or lines.
    #[arg(long, default_value_t = 6)]
    pub(super) connections: usize,
    /// How many seconds samples are written alone, and then again together with spans or lines. 0 skips both
    /// measurements.
    #[arg(long, default_value_t = 30)]
    pub(super) seconds: u32,
    /// The load that is sent together with the samples, in MB per second. Spans are measured in OTLP, and lines by
    /// their text.
    #[arg(long, default_value_t = 20.0)]
    megabytes: f64,
    /// Run six nodes instead of three, so that no node has all groups.
    #[arg(long)]
    six_nodes: bool,
    #[command(flatten)]
    pub(super) data: DataArgs,
}

/// Remote writes under one load.
#[derive(Debug)]
struct Writes {
    p50_ms: f64,
    p99_ms: f64,
    samples_per_second: f64,
    record_megabytes_per_second: f64,
}

/// What spans or lines cost one product.
#[derive(Debug)]
pub(super) struct Cost {
    pub(super) product: &'static str,
    records_per_second: f64,
    /// The CPU time per record, summed over all replicas. It includes background work and the last flush.
    cpu_us_per_record: f64,
    pub(super) bytes_per_record_and_copy: f64,
    /// The memory that the server used while it stored the records.
    memory: Memory,
    /// The median time of each read.
    pub(super) reads_ms: Vec<f64>,
}

impl Args {
    pub(super) fn check(&self) -> Result<()> {
        ensure!(self.connections > 0, "--connections must be at least 1");
        ensure!(
            (0.001..=1_000.0).contains(&self.megabytes),
            "--megabytes must be from 0.001 to 1000"
        );
        Ok(())
    }

    /// The cluster that is measured.
    pub(super) fn cluster(&self) -> Product {
        if self.six_nodes {
            Product::QuorateOfSix
        } else {
            Product::Quorate
        }
    }

    /// Returns a URL for each connection, cycling through `urls`.
    pub(super) fn connections(&self, urls: &[String]) -> Vec<String> {
        urls.iter().cycle().take(self.connections).cloned().collect()
    }

    /// Writes samples at a steady rate, first alone and then alongside records, and prints their latency. `requests`
    /// must return at least as many bytes of requests as it is asked for. The requests are built in advance, because
    /// building them would delay the samples too.
    pub(super) fn measure_writes(
        &self,
        signal: &Signal,
        requests: impl FnOnce(f64) -> Vec<Batch<'static>>,
    ) -> Result<()> {
        if self.seconds == 0 {
            return Ok(());
        }
        eprintln!("samples alone, and beside {}s ...", signal.record);
        let rate = self.megabytes * 1e6;
        let requests = requests(rate * f64::from(self.seconds));
        let directory = self.data.directory()?;
        let running = self.cluster().start(directory.path())?;
        (signal.prepare)(&running)?;
        let urls = self.connections(&(signal.urls)(&running));
        let mut load = LoadOptions {
            series: SAMPLES_PER_SECOND,
            scrapes: 1,
            interval_ms: 1_000,
            batch: 500,
            connections: 10,
            start_ms: now_ms() - 1_000,
            ..LoadOptions::DEFAULT
        };
        // Series are registered, and the groups of records bootstrapped, before the clock starts.
        running.send(&load)?;
        batches::send_all(&requests[..1], &urls)?;
        let mut beside = |requests: &[Batch<'_>]| {
            load = LoadOptions {
                scrapes: self.seconds,
                start_ms: load.end_ms(),
                rate: Some(SAMPLES_PER_SECOND as f64),
                ..load
            };
            let is_over = AtomicBool::new(false);
            let began = Instant::now();
            let next = |number: usize| {
                let batch = requests.get(number).filter(|_| !is_over.load(Ordering::Relaxed));
                batch.map(Batch::borrowed)
            };
            let (sent, bytes) = std::thread::scope(|scope| {
                let sender = scope.spawn(|| batches::send(next, &urls, Some(rate)));
                let sent = running.send(&load);
                is_over.store(true, Ordering::Relaxed);
                anyhow::Ok((sent?, sender.join().map_err(|_| anyhow!("a sender panicked"))??))
            })?;
            anyhow::Ok(Writes {
                p50_ms: sent.latency_ms(0.5),
                p99_ms: sent.latency_ms(0.99),
                samples_per_second: sent.acked as f64 / sent.wall.as_secs_f64(),
                record_megabytes_per_second: bytes as f64 / 1e6 / began.elapsed().as_secs_f64(),
            })
        };
        let writes = [beside(&[])?, beside(&requests[1..])?];
        running.stop()?;
        print_writes(signal, &writes);
        Ok(())
    }
}

impl Cost {
    /// Measures the cost of storing `records` records. Calls `send` and `finish`, waits for background work, and stops
    /// the server. The caller fills in the stored bytes and the read times after a restart.
    pub(super) fn of_storing(
        (product, running): (Product, Running),
        records: u64,
        send: impl FnOnce(&Running) -> Result<()>,
        finish: impl FnOnce(&Running) -> Result<()>,
    ) -> Result<Cost> {
        let reader = MemoryReader::start(&running.pids)?;
        let before_s = running.cpu_seconds()?;
        let began = Instant::now();
        send(&running)?;
        let records_per_second = records as f64 / began.elapsed().as_secs_f64();
        finish(&running)?;
        running.await_quiet(QUIET)?;
        let memory = reader.finish()?;
        let cpu_s = stop_and_take_cpu_seconds(running)? - before_s;
        Ok(Cost {
            product: product.name(),
            records_per_second,
            cpu_us_per_record: cpu_s * 1e6 / records as f64,
            bytes_per_record_and_copy: f64::NAN,
            memory,
            reads_ms: Vec::new(),
        })
    }
}

/// Stops the server, and returns the CPU time of all its processes up to their exit, so that the flush of a graceful
/// shutdown counts.
fn stop_and_take_cpu_seconds(running: Running) -> Result<f64> {
    let pids = running.pids.clone();
    let used_s = pids.iter().map(|pid| measure::cpu_seconds(*pid));
    let mut used_s = used_s.collect::<Result<Vec<f64>>>()?;
    let stopping = std::thread::spawn(|| running.stop());
    while !stopping.is_finished() {
        for (pid, used_s) in pids.iter().zip(&mut used_s) {
            *used_s = measure::cpu_seconds(*pid).unwrap_or(*used_s);
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    stopping.join().map_err(|_| anyhow!("the shutdown panicked"))??;
    Ok(used_s.iter().sum())
}

/// Returns the stored bytes per record and copy, including the index. It first waits until the server has all records
/// and has been idle for `quiet`.
pub(super) fn bytes_at_rest(
    Signal {
        record, peer_metrics, ..
    }: &Signal,
    (product, running): (Product, &Running),
    records: u64,
    quiet: Duration,
) -> Result<f64> {
    let (stored, disk_bytes) = match product {
        Product::VictoriaTraces | Product::VictoriaLogs => (
            format!("{peer_metrics}_storage_rows"),
            format!("{peer_metrics}_data_size_bytes"),
        ),
        _ => (
            format!("quorate_stored_{record}s"),
            format!("quorate_{record}_disk_bytes"),
        ),
    };
    let copies = records as f64 * f64::from(product.copies());
    until(WAIT_LIMIT, || {
        let found = running.figure(&stored)?;
        ensure!(found >= copies, "{stored} is only {found} of {copies}");
        Ok(())
    })?;
    running.await_quiet(quiet)?;
    Ok(running.figure(&disk_bytes)? / copies)
}

fn print_writes(Signal { record, .. }: &Signal, writes: &[Writes; 2]) {
    let head = [
        "remote writes",
        "p50, ms",
        "p99, ms",
        "samples/s",
        &format!("{record}s, MB/s"),
    ];
    let mut rows = vec![head.map(String::from).to_vec()];
    for (name, writes) in ["alone".to_owned(), format!("beside {record}s")]
        .into_iter()
        .zip(writes)
    {
        rows.push(vec![
            name,
            format!("{:.1}", writes.p50_ms),
            format!("{:.1}", writes.p99_ms),
            format!("{:.0}", writes.samples_per_second),
            format!("{:.1}", writes.record_megabytes_per_second),
        ]);
    }
    println!("{}", table::render(&rows));
}

/// Prints a column for each product. `reads` are the names of [`Cost::reads_ms`].
pub(super) fn print_costs(Signal { record, .. }: &Signal, reads: &[&str], costs: &[Cost]) {
    let names = [
        format!("{record}s/s"),
        format!("CPU of all copies, µs a {record}"),
        format!("bytes a {record} and copy"),
        "peak anonymous memory of all nodes, MB".to_owned(),
        "peak anonymous memory of one node, MB".to_owned(),
        "program, MB".to_owned(),
    ];
    let names = names
        .into_iter()
        .chain(reads.iter().map(|read| format!("{read}, ms")));
    let figures = |cost: &Cost| {
        let own = [
            cost.records_per_second,
            cost.cpu_us_per_record,
            cost.bytes_per_record_and_copy,
            cost.memory.peak_bytes as f64 / 1e6,
            cost.memory.process_peak_bytes as f64 / 1e6,
            cost.memory.program_bytes as f64 / 1e6,
        ];
        [&own[..], &cost.reads_ms].concat()
    };
    let mut head = vec![String::new()];
    head.extend(costs.iter().map(|cost| cost.product.to_owned()));
    head.extend((costs.len() > 1).then(|| "ratio".to_owned()));
    let mut rows = vec![head];
    for (at, name) in names.enumerate() {
        let values = Vec::from_iter(costs.iter().map(|cost| figures(cost)[at]));
        let mut row = vec![name];
        row.extend(values.iter().map(|value| format!("{value:.1}")));
        if let [own, peer] = values[..] {
            row.push(format!("{:.2}", own / peer));
        }
        rows.push(row);
    }
    println!("{}", table::render(&rows));
}
