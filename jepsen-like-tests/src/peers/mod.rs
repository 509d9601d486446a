//! Compares durability with other servers: how many acknowledged samples are gone after a power cut or a SIGKILL?
//!
//! - **Servers** ([`server`]) run on a [`Testbed`](crate::testbed::Testbed) with their default settings. Each process
//!   has an ext4 file system of its own, on a loop device with direct I/O over the machine's disk.
//! - **Load** ([`load`]) is remote write 1.0 at a fixed rate. A request is retried until it gets a 2xx response, and
//!   only then do its samples count as acknowledged. The values of each request are different whole numbers.
//! - **A strike** is a power cut, a SIGKILL or a graceful stop. It comes after 20 to 60 s of load, at random moments
//!   that are the same for all servers. A power cut stops all processes, shuts their file systems down without writing
//!   anything back, kills the processes, and mounts the file systems again. The load goes on meanwhile.
//! - **Reading back** ([`readback`]) begins when each node says that it is ready. Prometheus does so when it has
//!   replayed its log. Everything written since the beginning is read through the server's own HTTP API. For Quorate,
//!   every node is read, and a sample counts as lost if any node lacks it. Then the load goes on in the same series
//!   until the next strike.
//! - **Checking** ([`loss`]) attributes a lost sample to the first strike after which it is missing. The run fails if a
//!   server returns a sample that nobody sent, or a wrong value.

pub mod load;
pub mod loss;
pub mod readback;
pub mod server;
pub mod table;

use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use self::load::{LoadOptions, Writers};
use self::loss::LossChecker;
use self::server::{Server, Subject};
use crate::testbed::Medium;

/// How long a server that is ready may take to acknowledge something.
const FIRST_ACK: Duration = Duration::from_secs(60);

/// The way in which a server is brought down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Strike {
    /// A power cut of all nodes at once, which loses unsynced data.
    PowerCut,
    /// SIGKILL of all nodes at once. The kernel keeps running, so data that was written survives.
    Kill,
    /// SIGTERM to all nodes at once. This is the control: a sample that is missing after it points to a bug in the
    /// harness.
    Stop,
}

impl Strike {
    /// Returns the strike's name in the table.
    pub fn name(self) -> &'static str {
        match self {
            Strike::PowerCut => "power cut",
            Strike::Kill => "SIGKILL",
            Strike::Stop => "orderly stop",
        }
    }
}

/// What is done to a server.
#[derive(Debug, Clone)]
pub struct Options {
    /// How the server is struck.
    pub strike: Strike,
    /// The number of strikes.
    pub strikes: usize,
    /// The load.
    pub load: LoadOptions,
    /// The range of the time under load before each strike, in seconds. The time is random, and the same for all
    /// servers.
    pub loaded_s: RangeInclusive<f64>,
    /// Where the server's disks are.
    pub medium: Medium,
    /// The seed of the times of strikes.
    pub seed: u64,
}

/// One strike and what it cost.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Struck {
    /// The number of samples that were acknowledged since the previous strike.
    pub acked: u64,
    /// The number of acknowledged samples that are missing for the first time after this strike.
    pub lost: u64,
    /// How long before the strike the oldest lost sample was acknowledged, in seconds, or 0 if none is lost.
    pub reach_s: f64,
    /// The time from the restart after the strike until the server was ready, in seconds.
    pub ready_s: f64,
    /// The number of returned samples that nobody sent, or whose value differs from the one that was sent.
    pub wrong: u64,
}

/// Loads a server and strikes it repeatedly. Reports progress through `say`.
pub fn run(subject: Subject, options: &Options, say: impl Fn(String)) -> Result<Vec<Struck>> {
    let mut random = StdRng::seed_from_u64(options.seed);
    let server = Server::start(subject, options.medium)?;
    let mut writers = Writers::new(options.load);
    let mut checker = LossChecker::default();
    let mut results = Vec::new();
    for number in 1..=options.strikes {
        let loaded_s = random.random_range(options.loaded_s.clone());
        let struck = strike(&server, options, loaded_s, &mut writers, &mut checker);
        let struck =
            struck.with_context(|| format!("{} {number} of {}", options.strike.name(), subject.name()));
        let struck = struck.with_context(|| server.logs())?;
        say(format!(
            "{}, {} {number} after {loaded_s:.0} s: {} acknowledged, {} lost, back to {:.1} s before it; ready in {:.1} s",
            subject.name(),
            options.strike.name(),
            struck.acked,
            struck.lost,
            struck.reach_s,
            struck.ready_s
        ));
        results.push(struck);
    }
    server.stop()?;
    Ok(results)
}

fn strike(
    server: &Server,
    options: &Options,
    loaded_s: f64,
    writers: &mut Writers,
    checker: &mut LossChecker,
) -> Result<Struck> {
    let load = writers.start(&server.addresses())?;
    load.await_first_ack(FIRST_ACK)?;
    std::thread::sleep(Duration::from_secs_f64(loaded_s));
    server.ensure_running()?;
    let struck_at = Instant::now();
    server.strike(options.strike)?;
    let sent = load.stop(writers)?;
    let acked: u64 = sent.iter().map(load::Sent::acked_samples).sum();
    ensure!(acked > 0, "nothing was acknowledged, so nothing could be lost");
    checker.sent(sent);

    let started = Instant::now();
    server.start_again()?;
    let ready_s = started.elapsed().as_secs_f64();
    let window_ms = checker.window_ms().context("nothing was sent")?;
    let mut found = Vec::new();
    for address in server.addresses() {
        let entries = readback::read_all(server.subject(), &address, &writers.ids(), window_ms);
        found.push(entries.with_context(|| format!("reading back from {address}"))?);
    }
    let verdict = checker.check(found);
    let reach_s = verdict
        .oldest_lost
        .map_or(0.0, |acked_at| struck_at.duration_since(acked_at).as_secs_f64());
    Ok(Struck {
        acked,
        lost: verdict.lost,
        reach_s,
        ready_s,
        wrong: verdict.wrong,
    })
}
