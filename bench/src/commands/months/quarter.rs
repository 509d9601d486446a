//! Ninety days of pods that live for four hours, in one node and in VictoriaMetrics.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};

use super::deletion;
use super::mebibytes;
use super::queries;
use crate::churn::{Churn, Player, REPLICAS, Targets};
use crate::large_node::DAY_MS;
use crate::measure::{disk_bytes, now_ms};
use crate::peer::version;
use crate::servers::{DataArgs, Product, Running, until};
use crate::table;

const INTERVAL_MS: i64 = 120_000;
/// The number of scrapes in a pod's lifetime of four hours.
const LIFE_SCRAPES: u32 = 120;
/// The number of scrapes in a request, which covers an hour.
const SCRAPES_PER_REQUEST: u32 = 30;
pub(crate) const RETENTION: &str = "100d";
/// The flush interval. The days are written much faster than real time, so the default of 15 minutes would leave all of
/// them unflushed.
const FLUSH_INTERVAL: &str = "20s";
/// The file that describes the data of a kept folder. It is written once the servers have all samples.
const CHURN_FILE: &str = "churn.json";
/// How long to wait for VictoriaMetrics to make acknowledged samples visible to queries.
const VISIBLE: Duration = Duration::from_secs(300);
/// With these flags, VictoriaMetrics caches no results, looks back as far as Prometheus, and refuses none of the
/// queries.
const PEER_FLAGS: [&str; 6] = [
    "-search.disableCache",
    "-search.latencyOffset=1ms",
    "-search.minStalenessInterval=5m",
    "-search.maxStalenessInterval=5m",
    "-search.maxUniqueTimeseries=10000000",
    "-search.maxQueryDuration=60s",
];

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The number of services. Each has five pods at a time, with 30 series each.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..))]
    services: u32,
    /// Days of samples, two minutes apart.
    #[arg(long, default_value_t = 90, value_parser = clap::value_parser!(u32).range(1..=90))]
    days: u32,
    /// The program of VictoriaMetrics. Default: Debian's.
    #[arg(long, value_name = "PATH")]
    peer: Option<PathBuf>,
    /// How many times each query runs, after one run to warm up. Slow queries run fewer times.
    #[arg(long, default_value_t = 15, value_parser = clap::value_parser!(u32).range(1..))]
    times: u32,
    /// Run only the queries whose line in the table begins or ends with this, such as "CPU" or "1 h".
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    only: String,
    /// How long the servers must have been idle to count as at rest, in seconds. Flushes are 20 s apart.
    #[arg(long, default_value_t = 25)]
    quiet_seconds: u64,
    /// Write into this new folder, and keep it. No series are deleted.
    #[arg(long, value_name = "DIR", group = "kept", conflicts_with = "dir")]
    keep: Option<PathBuf>,
    /// Write nothing, and run the queries on a folder that --keep has left. No series are deleted.
    #[arg(long, value_name = "DIR", group = "kept", conflicts_with_all = ["dir", "services", "days"])]
    reuse: Option<PathBuf>,
    /// Measure the deletion even in a kept folder. The folder can't be reused afterwards.
    #[arg(long, requires = "kept")]
    delete: bool,
    /// Print the node's process id and the URLs of the queries.
    #[arg(long)]
    urls: bool,
    /// Leave the servers running for this long after the queries, for a profiler.
    #[arg(long, default_value_t = 0)]
    hold_seconds: u64,
    #[command(flatten)]
    data: DataArgs,
}

/// The resources that a server uses. All memory figures are anonymous resident memory.
#[derive(Debug)]
struct Cost {
    what: &'static str,
    quorate: f64,
    peer: f64,
}

struct Servers {
    node: Running,
    peer: Running,
}

pub(crate) fn run(args: &Args) -> Result<()> {
    let temporary = args.data.directory()?;
    let kept = args.keep.as_deref().or(args.reuse.as_deref());
    let directory = kept.unwrap_or(temporary.path());
    let peer = args
        .peer
        .clone()
        .map_or_else(|| Product::VictoriaMetrics.program(), Ok)?;
    let peer_version = version(&peer)?;
    let churn = churn(args)?;
    let churn_file = directory.join(CHURN_FILE);
    let questions = queries::questions(churn.end_ms, &args.only);
    ensure!(
        !questions.is_empty(),
        "no query's name begins or ends with {:?}",
        args.only
    );
    if let Some(new) = &args.keep {
        std::fs::create_dir(new).with_context(|| format!("can't make {}", new.display()))?;
    }
    let servers = Servers::start(directory, &peer)?;
    let quiet = Duration::from_secs(args.quiet_seconds);
    let mut costs = Vec::new();
    if args.reuse.is_none() {
        write(churn, &servers.node, Some(&servers.peer))?;
        std::fs::write(&churn_file, serde_json::to_vec(&churn)?)?;
    }
    servers.await_quiet(quiet)?;
    if args.reuse.is_none() {
        costs.push(servers.cost("CPU time to take it in, s", Running::cpu_seconds)?);
    }
    let memory = |server: &Running| server.anonymous_memory_bytes().map(mebibytes);
    costs.push(servers.cost("disk, MiB", |server| Ok(mebibytes(disk_bytes(&server.directory))))?);
    costs.push(servers.cost("memory before the queries, MiB", memory)?);

    if args.urls {
        println!(
            "The node is process {}, its peer is at {}.",
            servers.node.pids[0], servers.peer.targets[0]
        );
        for question in &questions {
            println!(
                "{}: http://{}{}",
                question.name, servers.node.targets[0], question.path
            );
        }
    }
    eprintln!("asking ...");
    let queries = queries::compare(&questions, &servers.node, &servers.peer, args.times);
    costs.push(servers.cost("memory after the queries, MiB", memory)?);
    println!("{}", queries::show(&queries));
    servers.await_quiet(quiet)?;
    costs.push(servers.cost("memory at rest again, MiB", memory)?);
    println!("{}", show(&costs, &peer_version));
    std::thread::sleep(Duration::from_secs(args.hold_seconds));
    servers.peer.stop()?;

    if kept.is_none() || args.delete {
        eprintln!("deleting ...");
        std::fs::remove_file(&churn_file)?;
        println!("{}", deletion::measure(&servers.node, &churn, quiet)?.show());
    }
    servers.node.stop()?;
    let problems: Vec<&str> = queries
        .iter()
        .flat_map(|query| &query.problems)
        .map(String::as_str)
        .collect();
    ensure!(
        problems.is_empty(),
        "not all answers count:\n{}",
        problems.join("\n")
    );
    Ok(())
}

fn churn(args: &Args) -> Result<Churn> {
    if let Some(kept) = &args.reuse {
        let text = std::fs::read(kept.join(CHURN_FILE))
            .with_context(|| format!("{} has no whole history; write one with --keep", kept.display()))?;
        return Ok(serde_json::from_slice(&text)?);
    }
    Ok(up_to_now(args.services, args.days))
}

/// Returns the history of the pods of `services` services over the last `days` days.
pub(crate) fn up_to_now(services: u32, days: u32) -> Churn {
    Churn {
        pods: services as usize * REPLICAS,
        targets: Targets::EachPod,
        life_scrapes: LIFE_SCRAPES,
        scrapes: days * (DAY_MS / INTERVAL_MS) as u32,
        scrapes_per_request: SCRAPES_PER_REQUEST,
        interval_ms: INTERVAL_MS,
        end_ms: now_ms() / 1_000 * 1_000,
    }
}

/// Starts VictoriaMetrics below `directory`.
pub(crate) fn start_peer(program: &Path, directory: &Path) -> Result<Running> {
    Product::VictoriaMetrics.start_program(program, directory, |command| {
        command
            .arg(format!("-retentionPeriod={RETENTION}"))
            .args(PEER_FLAGS);
    })
}

/// Returns once the node and its peer show the whole history.
pub(crate) fn write(churn: Churn, node: &Running, peer: Option<&Running>) -> Result<()> {
    eprintln!("writing {} scrapes of {} pods ...", churn.scrapes, churn.pods);
    let servers = Vec::from_iter([node].into_iter().chain(peer));
    let targets = Vec::from_iter(servers.iter().map(|server| server.targets[0].as_str()));
    let began = Instant::now();
    let mut player = Player::new(churn);
    player.play(churn.scrapes, &targets)?;
    if let Some(refusal) = player.refusals.first {
        bail!(
            "{} requests were refused; first {refusal}",
            player.refusals.refused
        );
    }
    eprintln!(
        "written in {:.0?}; {} requests were sent again",
        began.elapsed(),
        player.refusals.retries
    );
    let window_ms = i64::from(churn.scrapes) * churn.interval_ms;
    let query = format!("sum(count_over_time(kube_pod_info[{window_ms}ms]))");
    let expected = churn.pods as f64 * f64::from(churn.scrapes);
    until(VISIBLE, || {
        if let Some(peer) = peer {
            ureq::post(format!("http://{}/internal/force_flush", peer.targets[0])).send_empty()?;
        }
        for server in servers.iter().rev() {
            let found = server.query(&query, churn.end_ms)?;
            ensure!(
                found == [expected],
                "{} has {found:?} of {expected} samples",
                server.directory.display()
            );
        }
        Ok(())
    })
}

impl Servers {
    fn start(directory: &Path, peer: &Path) -> Result<Servers> {
        let node = Product::QuorateServer.start_with(directory, |command| {
            command.args(["--limits-retention", RETENTION]);
            command.env("QUORATE_ENABLE_ADMIN_API", "true");
            if std::env::var_os("QUORATE_FLUSH_INTERVAL").is_none() {
                command.env("QUORATE_FLUSH_INTERVAL", FLUSH_INTERVAL);
            }
        })?;
        let peer = start_peer(peer, directory)?;
        Ok(Servers { node, peer })
    }

    fn await_quiet(&self, period: Duration) -> Result<()> {
        std::thread::scope(|scope| {
            let peer = scope.spawn(|| self.peer.await_quiet(period));
            self.node.await_quiet(period)?;
            peer.join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }

    fn cost(&self, what: &'static str, of: impl Fn(&Running) -> Result<f64>) -> Result<Cost> {
        Ok(Cost {
            what,
            quorate: of(&self.node)?,
            peer: of(&self.peer)?,
        })
    }
}

fn show(costs: &[Cost], peer: &str) -> String {
    let mut rows = vec![["", "quorate", peer].map(str::to_owned).to_vec()];
    let row = |cost: &Cost| {
        vec![
            cost.what.to_owned(),
            format!("{:.0}", cost.quorate),
            format!("{:.0}", cost.peer),
        ]
    };
    rows.extend(costs.iter().map(row));
    table::render(&rows)
}
