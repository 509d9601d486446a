//! The CPU and memory that a new server uses while it gets no requests.

use std::time::{Duration, Instant};

use anyhow::Result;
use tempfile::TempDir;

use super::args::{Args, INTERVAL, Kind};
use super::report::{Column, Figures};
use super::runs::{Runs, in_parallel};
use super::server::{Server, await_leaders, is_quorate};
use crate::measure;
use crate::servers::{Product, Running, start_nodes};

/// How long to wait for another product (a *peer*) to finish its startup work.
const PEER_START: Duration = Duration::from_secs(5);

/// A product, with the number of shards if it is [`Product::Quorate`].
type Subject = (Product, Option<u32>);

#[derive(Debug)]
struct Idle {
    product: String,
    /// The mean CPU use of the product's processes, in percent of a core.
    cpu_percent: f64,
    /// The CPU use of the busiest process, in percent of a core.
    busiest_cpu_percent: f64,
    /// The CPU use of all processes together.
    total_cpu_percent: f64,
    /// The mean anonymous memory of the product's processes.
    anonymous_memory_bytes: u64,
    program_bytes: u64,
}

impl Figures for Idle {
    fn product(&self) -> &str {
        &self.product
    }

    fn columns(&self) -> Vec<Column> {
        vec![
            Column::compared("% of a core", self.cpu_percent, 3),
            Column::plain("busiest node", self.busiest_cpu_percent, 3),
            Column::plain("all nodes", self.total_cpu_percent, 3),
            Column::plain("anonymous MB", self.anonymous_memory_bytes as f64 / 1e6, 0),
            Column::plain("program MB", self.program_bytes as f64 / 1e6, 0),
        ]
    }
}

struct Started {
    subject: Subject,
    processes: Vec<Running>,
    at: Instant,
    /// This must be the last field, so that the directory is deleted after the processes have ended.
    _directory: TempDir,
}

pub(crate) fn run(args: &Args) -> Result<()> {
    let mut subjects: Vec<Subject> = Vec::new();
    for product in args.products(&[Product::Quorate, Product::VictoriaMetrics])? {
        match product {
            Product::Quorate => subjects.extend(
                args.shards([8, 128])
                    .into_iter()
                    .map(|shards| (product, Some(shards))),
            ),
            _ => subjects.push((product, None)),
        }
    }
    let length = INTERVAL * args.intervals();
    let runs = Runs {
        kind: Kind::Idle,
        title: format!(
            "one node of a new cluster with default settings{}, for {length:?}",
            if args.one_down { " and one node down" } else { "" }
        ),
        count: args.runs.get(),
        together: args.together,
    };
    runs.repeat(&subjects, |subjects| measure_all(args, subjects, length))
}

fn measure_all(args: &Args, subjects: &[Subject], length: Duration) -> Result<Vec<Idle>> {
    let mut all = subjects
        .iter()
        .map(|subject| start(args, *subject))
        .collect::<Result<Vec<Started>>>()?;
    in_parallel(&all, |started| {
        if is_quorate(started.subject.0) {
            return await_leaders(&started.processes, started.at);
        }
        std::thread::sleep(PEER_START.saturating_sub(started.at.elapsed()));
        Ok(())
    })?;
    if args.one_down {
        let clusters = all.iter_mut().filter(|started| started.subject.1.is_some());
        in_parallel(clusters, |started| {
            started.processes.pop().map_or(Ok(()), Running::kill)?;
            await_leaders(&started.processes, Instant::now())
        })?;
    }
    eprintln!("measuring for {length:?} ...");
    let results = in_parallel(&all, |started| measure_one(started, length))?;
    for started in all {
        // Kill the processes, because in a graceful shutdown the last nodes of a cluster would wait for a majority.
        started.processes.into_iter().try_for_each(Running::kill)?;
    }
    Ok(results)
}

fn start(args: &Args, subject: Subject) -> Result<Started> {
    let directory = args.data.directory()?;
    let (processes, directory) = match subject {
        (_, Some(shards)) => {
            eprintln!("starting three nodes with {shards} shards ...");
            (start_nodes(directory.path(), shards)?, directory)
        }
        (product, None) => {
            let server = Server::start(args, product, directory, |_| {})?;
            (vec![server.running], server.directory)
        }
    };
    Ok(Started {
        subject,
        processes,
        at: Instant::now(),
        _directory: directory,
    })
}

fn measure_one(started: &Started, length: Duration) -> Result<Idle> {
    let pids: Vec<u32> = started
        .processes
        .iter()
        .flat_map(|running| running.pids.clone())
        .collect();
    let cpu_seconds = || {
        pids.iter()
            .map(|pid| measure::cpu_seconds(*pid))
            .collect::<Result<Vec<f64>>>()
    };
    let before = cpu_seconds()?;
    std::thread::sleep(length);
    let percents: Vec<f64> = std::iter::zip(before, cpu_seconds()?)
        .map(|(before_s, after_s)| (after_s - before_s) / length.as_secs_f64() * 100.0)
        .collect();
    let memory = started.processes.iter().map(Running::anonymous_memory_bytes);
    Ok(Idle {
        product: match started.subject {
            (product, Some(shards)) => format!("{}, {shards} shards", product.name()),
            (product, None) => product.name().to_owned(),
        },
        cpu_percent: percents.iter().sum::<f64>() / pids.len() as f64,
        busiest_cpu_percent: percents.iter().copied().fold(0.0, f64::max),
        total_cpu_percent: percents.iter().sum(),
        anonymous_memory_bytes: memory.sum::<Result<u64>>()? / pids.len() as u64,
        program_bytes: measure::program_bytes(pids[0])?,
    })
}
