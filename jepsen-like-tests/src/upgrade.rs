//! A rolling upgrade of a cluster, while clients write and read.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use rustix::process::Signal;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::agents::{Agents, Refusal, Seen};
use crate::cluster::{Node, await_ready, client_of, client_of_all, shards};
use crate::history::Recorder;
use crate::process::Process;
use crate::readback;
use crate::report::say;
use crate::server::Server;
use crate::workload::{self, RetentionWorkload, WorkloadOptions};

/// How long a node may take to stop. `READY` is how long it may take to become ready.
const STOP: Duration = Duration::from_secs(40);
const READY: Duration = Duration::from_secs(120);
/// A 5xx response is attributed to a leader change if the two happened at most this far apart.
const ELECTION: Duration = Duration::from_secs(5);
const LOOK: Duration = Duration::from_millis(100);

/// The options of an upgrade test.
#[derive(Debug, Clone)]
pub struct Options {
    /// The program that the nodes run at first.
    pub from: PathBuf,
    /// The program to which the nodes are upgraded.
    pub to: PathBuf,
    /// How long the cluster is left alone before the first node is upgraded, after each node, and after the format
    /// level is raised.
    pub pause: Duration,
    /// The approximate number of samples a second.
    pub samples_per_second: u64,
    /// The seed of all random choices.
    pub seed: u64,
}

/// Upgrades three nodes under load. Fails if data was lost, replicas differ, or a request was refused without reason.
pub async fn run(options: &Options, directory: &Path) -> Result<()> {
    let mut servers = Server::cluster(3, directory)?;
    for server in &mut servers {
        // With this short interval, both versions flush, compact and purge their logs during the test.
        server.settings.push(("flush.interval".into(), "5s".into()));
        server.settings.push(("enable_admin_api".into(), "true".into()));
    }
    let mut processes = Vec::new();
    for server in &servers {
        processes.push(server.start_by(&options.from)?);
    }
    let nodes: Vec<Node> = servers.iter().map(Server::as_node).collect();
    for node in &nodes {
        await_ready(&node.http, READY).with_context(|| format!("node {}", node.id))?;
    }
    let recorder = Recorder::to_file(&directory.join("history.jsonl.zst"))?;
    let load = WorkloadOptions {
        samples_per_second: options.samples_per_second,
        shards: shards(&client_of(&nodes[0])?.status().await?),
        seed: options.seed,
    };
    let workload = workload::start_all(&nodes, load, &recorder).await?;
    // This workload checks that samples that were deleted at one format level stay deleted at the next.
    let retention = RetentionWorkload::start(&nodes, options.seed, &recorder).await?;
    let began = Instant::now();
    let elections = Elections::watch(&nodes)?;
    let agents = Agents::start(&nodes, &recorder);
    tokio::time::sleep(options.pause).await;
    let mut restarts = BTreeMap::new();
    for (server, process) in servers.iter().zip(&mut processes) {
        restarts.insert(server.id, replace(server, process, &options.to).await?);
        tokio::time::sleep(options.pause).await;
    }
    finalize(&nodes).await?;
    tokio::time::sleep(options.pause).await;
    let seen = tokio::task::spawn_blocking(|| agents.stop()).await??;
    tokio::try_join!(workload.stop(), retention.stop())?;
    let changes = elections.stop().await?;
    let calm = calm(began..Instant::now(), &changes, &restarts);

    for process in &mut processes {
        process.check_running()?;
    }
    let verdict = readback::final_check(&nodes, &recorder, READY).await?;
    recorder.finish()?;
    say(format_args!("{verdict}"));
    verdict.into_result()?;
    check_service(&seen, &changes, &restarts)?;
    say(format_args!(
        "leaders changed {} times; for {:.0} s no 5xx was allowed",
        changes.len(),
        calm.as_secs_f64()
    ));
    ensure!(
        !calm.is_zero(),
        "leaders changed all the time, so this run says nothing about 5xx"
    );
    for process in &mut processes {
        process.terminate(STOP)?;
    }
    Ok(())
}

/// Raises the format level so that the nodes write the new version's formats, and waits until all nodes have the new
/// level.
pub(crate) async fn finalize(nodes: &[Node]) -> Result<()> {
    let level = client_of(&nodes[0])?.finalize().await?;
    let until = Instant::now() + READY;
    for node in nodes {
        let client = client_of(node)?;
        while client.status().await?.format_level != level {
            ensure!(
                Instant::now() < until,
                "node {} hasn't heard of format level {level}",
                node.id
            );
            tokio::time::sleep(LOOK).await;
        }
    }
    say(format_args!("the cluster is at format level {level}"));
    Ok(())
}

/// Restarts a node with `program`. Returns the period that begins when the old process gets SIGTERM and ends when the
/// new process is ready.
async fn replace(server: &Server, process: &mut Process, program: &Path) -> Result<Range<Instant>> {
    let before = server.client()?.status().await?.version;
    process.check_running()?;
    let began = Instant::now();
    process.signal(Signal::TERM)?;
    let status = process.wait(STOP)?;
    // A node that had no time to finish its requests exits with an error, although it has lost nothing. The first
    // release can also panic at that point if a query is still running. So it is enough that the log shows a completed
    // shutdown.
    let closed = std::fs::read_to_string(&server.log)?.contains("server::shutdown: stopped");
    ensure!(
        closed,
        "node {} ended with {status}: {}",
        server.id,
        process.log_tail()
    );
    let stopped = began.elapsed();
    // The new program gets its own log file, so that the old program's log is preserved.
    let server = Server {
        log: server.log.with_extension("upgraded.log"),
        ..server.clone()
    };
    *process = server.start_by(program)?;
    await_ready(&server.http, READY)
        .with_context(|| format!("node {}: {}", server.id, process.log_tail()))?;
    let restart = began..Instant::now();
    let after = server.client()?.status().await?.version;
    say(format_args!(
        "node {}: {before} stopped in {:.1} s ({status}), {after} was ready {:.1} s later",
        server.id,
        stopped.as_secs_f64(),
        (restart.end - began - stopped).as_secs_f64()
    ));
    Ok(restart)
}

/// Fails on any 4xx response, because it makes senders drop samples. Also fails on a 5xx response, unless a leader
/// changed around that time or the node was restarting.
///
/// Restarts need their own exception, because no leader changes if the restarted node leads no group.
fn check_service(seen: &[Seen], changes: &[Instant], restarts: &BTreeMap<u64, Range<Instant>>) -> Result<()> {
    let is_expected = |refusal: &&Refusal| {
        let is_near = |at: &Instant| refusal.at.max(*at) - refusal.at.min(*at) <= ELECTION;
        let restart = restarts.get(&refusal.node);
        changes.iter().any(is_near) || restart.is_some_and(|restart| restart.contains(&refusal.at))
    };
    for sender in seen {
        ensure!(
            sender.answered > 0 && sender.acknowledged > 0,
            "node {} answered nothing",
            sender.node
        );
        let dropped = sender.refused.iter().find(|refusal| refusal.status / 100 == 4);
        ensure!(dropped.is_none(), "a sender had to drop samples: {dropped:?}");
        let (passing, others): (Vec<_>, Vec<_>) = sender.refused.iter().partition(is_expected);
        say(format_args!(
            "node {}: {} batches taken, the slowest after {:.1} s; {} queries served; {} responses with 5xx while it \
             restarted or leaders changed, {} at other times",
            sender.node,
            sender.acknowledged,
            sender.longest.as_secs_f64(),
            sender.answered,
            passing.len(),
            others.len()
        ));
        ensure!(
            others.is_empty(),
            "5xx although no leader changed: {:?}",
            others[0]
        );
    }
    Ok(())
}

/// Returns the total time that was neither near a leader change nor during a restart. Restarts must not overlap.
fn calm(run: Range<Instant>, changes: &[Instant], restarts: &BTreeMap<u64, Range<Instant>>) -> Duration {
    let from = std::iter::once(&run.start).chain(changes);
    let gaps = from.zip(changes.iter().chain([&run.end]));
    let calm_between = |(from, to): (&Instant, &Instant)| {
        let length = to.duration_since(*from).saturating_sub(2 * ELECTION);
        let start = *from + ELECTION;
        let end = *from + ELECTION + length;
        let overlap = |restart: &Range<Instant>| {
            restart
                .end
                .min(end)
                .saturating_duration_since(restart.start.max(start))
        };
        length.saturating_sub(restarts.values().map(overlap).sum())
    };
    gaps.map(calm_between).sum()
}

/// Records the times at which leaders change.
struct Elections {
    stop: watch::Sender<bool>,
    task: JoinHandle<Vec<Instant>>,
}

impl Elections {
    fn watch(nodes: &[Node]) -> Result<Elections> {
        let client = client_of_all(nodes).timeout(Duration::from_secs(1)).connect()?;
        let (stop, stopped) = watch::channel(false);
        let task = tokio::spawn(async move {
            let mut leaders = BTreeMap::new();
            let mut changes = Vec::new();
            while !*stopped.borrow() {
                let groups = client
                    .status()
                    .await
                    .map(|status| status.groups)
                    .unwrap_or_default();
                for group in groups {
                    // Nodes learn of a change one after another, so a response may be stale. A pair of term and leader
                    // counts as a change only if it is newer than all earlier pairs.
                    let now = (group.term, group.leader_node);
                    let known = leaders.entry(group.group).or_insert(now);
                    if now > *known {
                        *known = now;
                        changes.push(Instant::now());
                    }
                }
                tokio::time::sleep(LOOK).await;
            }
            changes
        });
        Ok(Elections { stop, task })
    }

    async fn stop(self) -> Result<Vec<Instant>> {
        self.stop.send_replace(true);
        Ok(self.task.await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_node_that_restarts_may_refuse_long_before_a_change() {
        let began = Instant::now();
        let at = |seconds: u64| began + Duration::from_secs(seconds);
        let restarts = BTreeMap::from([(1, at(10)..at(20))]);
        for (node, seconds, passes) in [
            (1, 10, true),
            (1, 9, false),
            (2, 10, false),
            (2, 14, true),
            (1, 25, false),
        ] {
            let refusal = Refusal {
                node,
                at: at(seconds),
                status: 503,
                text: String::new(),
            };
            let seen = Seen {
                node,
                acknowledged: 1,
                answered: 1,
                refused: vec![refusal],
                longest: Duration::ZERO,
            };
            let result = check_service(&[seen], &[at(19)], &restarts);
            assert_eq!(result.is_ok(), passes, "node {node} after {seconds} s");
        }
    }

    #[test]
    fn time_near_a_change_is_not_calm() {
        let began = Instant::now();
        let at = |seconds: u64| began + Duration::from_secs(seconds);
        let calm = |changes: &[Instant], end| calm(began..at(end), changes, &BTreeMap::new());
        assert_eq!(calm(&[], 30), Duration::from_secs(20));
        assert_eq!(calm(&[at(8), at(9), at(25)], 30), Duration::from_secs(6));
        assert_eq!(calm(&[at(8), at(16)], 20), Duration::ZERO);
    }

    #[test]
    fn time_in_which_a_node_restarts_is_not_calm() {
        let began = Instant::now();
        let at = |seconds: u64| began + Duration::from_secs(seconds);
        // Without the restarts, the seconds 5 to 25 and 35 to 55 would be calm.
        let restarts = BTreeMap::from([(1, at(22)..at(31)), (2, at(40)..at(42))]);
        assert_eq!(calm(began..at(60), &[at(30)], &restarts), Duration::from_secs(35));
    }
}
