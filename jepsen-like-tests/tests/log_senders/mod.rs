//! All senders of `examples/logs` write to three nodes at the same time. Each sender meets three faults: a lost
//! response, a killed node, and a real 503 from a node. Afterwards the cluster must have the lines that
//! `docs/reference/logs.md` promises for each sender.

mod balancer;
mod lines;
mod programs;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use quorate_jepsen_like_tests::http::Http;
use quorate_jepsen_like_tests::process::{self, Process};
use quorate_jepsen_like_tests::report::say;
use quorate_jepsen_like_tests::server::{Server, start_all};
use quorate_jepsen_like_tests::{ports, turn, wait};

use self::balancer::{Balancer, Fault};
use self::programs::{Promise, Sender, Site, Way};

/// The deadline of each step.
const LIMIT: Duration = Duration::from_secs(120);
/// The pause after each line of a sender.
const PACE: Duration = Duration::from_millis(100);
/// The pause between two checks, which may be queries.
const POLL: Duration = Duration::from_millis(250);
/// The value of the limit `max_line_bytes_per_second`. It is several times the combined rate of all senders.
const RATE_BYTES: usize = 100_000;
/// The size of the burst that a node accepts, in seconds' worth of the rate limit.
const BURST_SECONDS: usize = 10;

/// A running sender.
struct Running {
    sender: &'static Sender,
    site: Site,
    /// The sender's balancer. Only senders that use HTTP have one.
    balancer: Option<Balancer>,
}

#[test]
#[ignore = "needs real senders: make test-senders"]
fn no_acknowledged_line_is_lost_though_a_node_is_killed_and_one_is_unavailable() -> Result<()> {
    let _turn = turn::take()?;
    let directory = tempfile::tempdir()?;
    let mut servers = Server::cluster(3, directory.path())?;
    for server in &mut servers {
        server.settings = vec![("limits.max_line_bytes_per_second".into(), RATE_BYTES.to_string())];
    }
    let senders = prepare(&mut servers, directory.path())?;
    play(&servers, &senders).inspect_err(|_| {
        let nodes = servers.iter().map(|server| server.log.clone());
        for log in nodes.chain(senders.iter().map(|running| running.site.log())) {
            eprintln!("--- {}\n{}", log.display(), process::tail(&log));
        }
    })
}

/// With its default queue size, rsyslog would drop all lines after the first thousand instead of queuing them on disk.
#[test]
#[ignore = "needs real senders: make test-senders"]
fn rsyslog_queues_on_disk_while_no_node_responds() -> Result<()> {
    let is_rsyslog = |sender: &&Sender| sender.name.contains("rsyslog");
    for sender in programs::selected().into_iter().filter(is_rsyslog) {
        let folder = tempfile::tempdir()?;
        let site = Site {
            directory: folder.path().join(sender.name),
            address: ports::free_address()?,
        };
        let _processes = sender.start(&site)?;
        let mut input = File::options().append(true).open(site.input())?;
        input.write_all("a line\n".repeat(60_000).as_bytes())?;
        wait::until(format_args!("the disk queue of {}", sender.name), LIMIT, || {
            let mut files = std::fs::read_dir(&site.directory)?.flatten();
            let has_queue = files.any(|file| file.file_name().as_encoded_bytes().starts_with(b"quorate-"));
            ensure!(has_queue, "it has no file");
            Ok(())
        })?;
    }
    Ok(())
}

/// Gives each sender an address that leads to the first node.
fn prepare(servers: &mut [Server], directory: &Path) -> Result<Vec<Running>> {
    let selected = programs::selected();
    let syslog = ports::free_address()?;
    ensure!(!selected.is_empty(), "QUORATE_TEST_SENDERS selects no sender");
    if selected.iter().any(|sender| sender.way == Way::Syslog) {
        servers[0]
            .settings
            .push(("sockets.syslog_listen".into(), syslog.clone()));
    }
    let prepare = |sender: &'static Sender| {
        let nodes = [&servers[0], &servers[1]].map(|server| server.http.clone());
        let balancer = (sender.way == Way::Http).then(|| Balancer::start(nodes));
        let address = match &balancer {
            Some(balancer) => balancer.address.clone(),
            None if sender.way == Way::Grpc => servers[0].grpc.clone(),
            None => syslog.clone(),
        };
        let directory = directory.join(sender.name);
        Running {
            sender,
            site: Site { directory, address },
            balancer,
        }
    };
    Ok(selected.into_iter().map(prepare).collect())
}

fn play(servers: &[Server], senders: &[Running]) -> Result<()> {
    let mut nodes = start_all(servers, LIMIT)?;
    let reader = Http::new(&servers[2].http, LIMIT);
    // The first write creates the line groups.
    wait::until("the first write", LIMIT, || {
        let status = write_filler(&reader, 1)?;
        ensure!(status == 204, "{status}");
        Ok(())
    })?;
    let started = senders.iter().map(|running| running.sender.start(&running.site));
    let mut processes = Vec::from_iter(started.collect::<Result<Vec<_>>>()?.into_iter().flatten());

    let written = AtomicUsize::new(0);
    let mut scene = Scene {
        senders,
        processes: &mut processes,
        reader: &reader,
        written: &written,
    };
    let append = || append_line(senders, &written);
    let at_restart = meanwhile(PACE, append, || scene.cause_faults(&servers[0], &mut nodes[0]))?;

    let written = written.load(Ordering::SeqCst);
    scene.await_each("the promised lines", |running| {
        let stored = lines::stored(&reader, running.sender.name)?;
        let missing = Vec::from_iter(
            running
                .promised(written, at_restart)
                .into_iter()
                .filter(|number| !stored.contains_key(number)),
        );
        ensure!(missing.is_empty(), "these are missing: {missing:?}");
        Ok(())
    })?;
    say(format_args!(
        "{:<18} {:>7} {:>7} {:>8}",
        "sender", "written", "dropped", "repeated"
    ));
    let counted = senders.iter().map(|running| running.count(&reader, written));
    // All rows are printed before the first error is returned.
    Vec::from_iter(counted).into_iter().collect()
}

/// Repeats `background` on another thread while `foreground` runs.
fn meanwhile<T>(
    pause: Duration,
    background: impl Fn() -> Result<()> + Sync,
    foreground: impl FnOnce() -> Result<T>,
) -> Result<T> {
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let repeating = scope.spawn(|| {
            while !is_over.load(Ordering::Relaxed) {
                background()?;
                std::thread::sleep(pause);
            }
            anyhow::Ok(())
        });
        let outcome = foreground();
        is_over.store(true, Ordering::Relaxed);
        repeating.join().unwrap().and(outcome)
    })
}

fn append_line(senders: &[Running], written: &AtomicUsize) -> Result<()> {
    let number = written.fetch_add(1, Ordering::SeqCst);
    for running in senders {
        let line = lines::text(running.sender.name, number) + "\n";
        let mut input = File::options().append(true).open(running.site.input())?;
        input.write_all(line.as_bytes())?;
    }
    Ok(())
}

/// Writes as many bytes as the rate limit allows in `seconds`, as lines of another service. Returns the HTTP status.
fn write_filler(node: &Http, seconds: usize) -> Result<u16> {
    let body = (".".repeat(RATE_BYTES) + "\n").repeat(seconds);
    let response = node.post("/api/v1/import/logs", &[], body.as_bytes())?;
    Ok(response.status)
}

struct Scene<'a> {
    senders: &'a [Running],
    processes: &'a mut [Process],
    /// The third node, which no sender writes to.
    reader: &'a Http,
    written: &'a AtomicUsize,
}

impl Scene<'_> {
    /// Exposes the senders to each fault. Returns the number of lines that had been written when all senders had
    /// reconnected to the restarted node.
    fn cause_faults(&mut self, first: &Server, node: &mut Process) -> Result<usize> {
        self.await_new_lines("the first lines")?;
        self.meet(Fault::LostResponse)?;

        self.expect(Fault::Killed);
        node.kill()?;
        // Senders that can only write to this node have to wait until it is restarted.
        self.await_each("a killed node", Running::check_recovered)?;
        *node = start_all(std::slice::from_ref(first), LIMIT)?.remove(0);
        self.await_new_lines("lines after the restart")?;
        let at_restart = self.written.load(Ordering::SeqCst);

        // Each node enforces the rate limit on its own, so only the first node responds with 503.
        let flooded = Http::new(&first.http, LIMIT);
        let retries = self.grpc_retries();
        write_filler(&flooded, BURST_SECONDS)?;
        let flood = || write_filler(&flooded, 1).map(drop);
        meanwhile(PACE, flood, || {
            self.meet(Fault::Unavailable)?;
            wait::until("a refused export by gRPC", LIMIT, || {
                let is_more = self
                    .grpc_retries()
                    .iter()
                    .zip(&retries)
                    .all(|(now, before)| now > before);
                ensure!(is_more, "its sender has not retried");
                Ok(())
            })
        })?;
        Ok(at_restart)
    }

    fn expect(&self, fault: Fault) {
        let balancers = self
            .senders
            .iter()
            .filter_map(|running| running.balancer.as_ref());
        balancers.for_each(|balancer| balancer.expect(fault));
    }

    fn meet(&mut self, fault: Fault) -> Result<()> {
        self.expect(fault);
        self.await_each(&format!("{fault:?}"), Running::check_recovered)
    }

    /// Returns how many retries each gRPC sender has logged.
    fn grpc_retries(&self) -> Vec<usize> {
        let senders = self
            .senders
            .iter()
            .filter(|running| running.sender.way == Way::Grpc);
        let logs = senders.map(|running| std::fs::read_to_string(running.site.log()).unwrap_or_default());
        logs.map(|log| log.matches("retrying").count()).collect()
    }

    /// Waits until, for each sender, a line that was written after this call is stored.
    fn await_new_lines(&mut self, what: &str) -> Result<()> {
        let reader = self.reader;
        let next = self.written.load(Ordering::SeqCst);
        self.await_each(what, |running| {
            let stored = lines::newest(reader, running.sender.name, 1)?;
            ensure!(stored.range(next..).next().is_some(), "it has stored none");
            Ok(())
        })
    }

    /// Waits until a check passes for each sender. It fails at once if a process ends or a request is refused.
    fn await_each(&mut self, what: &str, check: impl Fn(&Running) -> Result<()>) -> Result<()> {
        let started = Instant::now();
        for running in self.senders {
            let name = running.sender.name;
            wait::until_every(POLL, format_args!("{what} of {name}"), LIMIT, || {
                let is_alive = self.processes.iter_mut().try_for_each(Process::check_running);
                match is_alive.and(running.balancer.iter().try_for_each(Balancer::check_no_refusal)) {
                    Ok(()) => check(running).map(Ok),
                    Err(error) => Ok(Err(error)),
                }
            })??;
        }
        say(format_args!(
            "log senders: {what} after {:.1?}",
            started.elapsed()
        ));
        Ok(())
    }
}

impl Running {
    fn check_recovered(&self) -> Result<()> {
        self.balancer.iter().try_for_each(Balancer::check_recovered)
    }

    /// Returns the numbers of the lines that have to be stored.
    fn promised(&self, written: usize, at_restart: usize) -> BTreeSet<usize> {
        match self.sender.promise {
            Promise::Once | Promise::AtLeastOnce => (0..written).collect(),
            Promise::SinceRestart => (at_restart..written).collect(),
            // The last line is required too, because its arrival shows that the sender has nothing more to send.
            Promise::Acknowledged => {
                let acknowledged = self.balancer.iter().flat_map(Balancer::acknowledged);
                acknowledged.chain([written - 1]).collect()
            }
        }
    }

    /// Prints the sender's row of the table. Fails if a line is stored twice although the sender promises no
    /// duplicates.
    fn count(&self, reader: &Http, written: usize) -> Result<()> {
        let name = self.sender.name;
        let mut stored: BTreeMap<usize, usize> = lines::stored(reader, name).context(name)?;
        let dropped = written - stored.len();
        stored.retain(|_, count| *count > 1);
        say(format_args!(
            "{name:<18} {written:>7} {dropped:>7} {:>8}",
            stored.len()
        ));
        ensure!(
            self.sender.promise != Promise::Once || stored.is_empty(),
            "{name} has stored these lines more than once: {stored:?}"
        );
        Ok(())
    }
}
