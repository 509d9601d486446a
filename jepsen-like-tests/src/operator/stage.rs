//! A fresh cluster under the usual workload, with the actions and observations that are available to an operator.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, ensure};
use quorate_client::GroupStatus;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

use super::clients::{self, Readers};
use super::{ScenarioOptions, files};
use crate::checker::Reading;
use crate::cluster::{Node, client_of, client_of_all};
use crate::history::{self, Action, Recorder};
use crate::nemesis::context::FaultContext as Observer;
use crate::testbed::{Testbed, TestbedOptions};
use crate::values::{Batch, Kind};
use crate::wait;
use crate::workload::{self, Workload, WorkloadOptions, now_ms};

/// The nodes of every scenario.
pub(super) const NODES: [u64; 3] = [1, 2, 3];
/// The timeout for operations that a healthy cluster completes in seconds.
pub(super) const WAIT_LIMIT: Duration = Duration::from_secs(90);
/// The load in samples per second. It can be low, because only the number of entries matters and not their size.
const RATE: u64 = 1_200;
/// The first writer number of a scenario's own writers. The workload's writers have lower numbers.
const FIRST_OWN_WRITER: u32 = 10;
/// The number of series of each of a scenario's own writers, which is enough to reach every shard.
const OWN_SERIES: u32 = 20;
/// The number of concurrent writers that are used to make a log long.
const FILLERS: u32 = 3;

/// The cluster and the state of one scenario.
pub(super) struct Stage {
    pub(super) testbed: Testbed,
    pub(super) recorder: Recorder,
    pub(super) rng: StdRng,
    pub(super) runtime: Runtime,
    shards: u32,
    binary: PathBuf,
    out_dir: PathBuf,
    steps: File,
    workload: Option<Workload>,
    readers: Option<Readers>,
    /// The newest batch of each writer that [`Stage::write_for_a_while`] has added.
    own_batches: Vec<Batch>,
    /// The nodes that the operator has taken down. Any other node that isn't running has exited by itself.
    down: BTreeSet<u64>,
    /// The length in bytes of each node's log file before the mistake.
    logged_before: BTreeMap<u64, usize>,
}

impl Stage {
    /// Makes the testbed. No node runs yet.
    pub(super) fn new(options: &ScenarioOptions, shards: u32, certificates: bool) -> Result<Stage> {
        let settings = [("shards", shards.to_string()), ("write.linger", "1ms".to_owned())];
        let testbed = Testbed::prepare(&TestbedOptions {
            binary: options.binary.clone(),
            medium: options.medium,
            settings: settings.map(|(key, value)| (key.to_owned(), value)).to_vec(),
            certificates,
            environment: options.environment.clone(),
            seed: options.seed,
            ..TestbedOptions::default()
        })?;
        Ok(Stage {
            testbed,
            recorder: Recorder::default(),
            rng: StdRng::seed_from_u64(options.seed),
            runtime: Runtime::new()?,
            shards,
            binary: options.binary.clone(),
            out_dir: options.out_dir.clone(),
            steps: File::create(options.out_dir.join("steps.log"))?,
            workload: None,
            readers: None,
            own_batches: Vec::new(),
            down: NODES.into(),
            logged_before: BTreeMap::new(),
        })
    }

    /// Starts all nodes on empty disks, and then a new history and the workload.
    pub(super) fn bootstrap(&mut self) -> Result<()> {
        self.start(&NODES)?;
        self.await_complete()?;
        for id in NODES {
            let data = self.data(id)?;
            wait::until("the journal to begin", WAIT_LIMIT, || files::segments(&data))?;
        }
        self.recorder = Recorder::to_file(&self.out_dir.join("history.jsonl.zst"))?;
        self.own_batches.clear();
        let options = WorkloadOptions {
            samples_per_second: RATE,
            shards: self.shards,
            seed: self.rng.random(),
        };
        let nodes = self.testbed.nodes();
        let workload = async { workload::start_without_probes(&nodes, options, &self.recorder) };
        self.workload = Some(self.runtime.block_on(workload)?);
        self.write_for_a_while()
    }

    /// Stops the workload, once the outcome of everything that it sent is known.
    pub(super) fn stop_workload(&mut self) -> Result<()> {
        let workload = self.workload.take();
        workload.map_or(Ok(()), |workload| self.runtime.block_on(workload.stop()))
    }

    /// Adds a line to `steps.log`, with the time both as in the nodes' logs and as in the history.
    pub(super) fn note(&self, step: impl std::fmt::Display) {
        let now = jiff::Timestamp::now();
        let now_us = self.recorder.now_us();
        // A failed write is ignored, because the log only helps to understand a failure.
        let _unwritten = writeln!(&self.steps, "{now:.3} {now_us:>10} {step}");
    }

    /// The nodes in an order that follows from the seed.
    pub(super) fn shuffled(&mut self) -> [u64; 3] {
        let mut ids = NODES;
        ids.shuffle(&mut self.rng);
        ids
    }

    pub(super) fn node(&self, id: u64) -> Result<Node> {
        let node = self.testbed.nodes().into_iter().find(|node| node.id == id);
        node.with_context(|| format!("no node {id}"))
    }

    pub(super) fn data(&self, id: u64) -> Result<PathBuf> {
        Ok(self.node(id)?.dir)
    }

    fn observer(&self) -> Result<Observer<'_>> {
        Observer::new(
            &self.testbed,
            self.recorder.clone(),
            self.runtime.handle().clone(),
        )
    }
}

/// Processes and disks.
impl Stage {
    /// Starts nodes, and doesn't wait for them.
    pub(super) fn start(&mut self, ids: &[u64]) -> Result<()> {
        self.note(format_args!("start {ids:?}"));
        self.down.retain(|id| !ids.contains(id));
        ids.iter().try_for_each(|id| {
            self.recorder
                .record(history::Stage::Info, Action::Restart { node: *id });
            self.testbed.start_node(*id)
        })
    }

    /// Kills nodes. If there is only one, it is shut down gracefully instead in half of the cases.
    pub(super) fn take_down(&mut self, ids: &[u64]) -> Result<()> {
        let ended = self.ended();
        ensure!(ended.is_empty(), "{ended:?} ended before the mistake");
        self.down.extend(ids);
        if let ([id], true) = (ids, self.rng.random()) {
            self.note(format_args!("stop {id}"));
            return self.testbed.stop_node(*id, WAIT_LIMIT);
        }
        self.note(format_args!("kill {ids:?}"));
        ids.iter().try_for_each(|id| self.testbed.kill(*id))
    }

    /// Nodes that have ended by themselves.
    pub(super) fn ended(&self) -> Vec<u64> {
        let has_ended = |id: &u64| !self.down.contains(id) && !self.testbed.is_running(*id);
        NODES.into_iter().filter(has_ended).collect()
    }

    /// Removes the data of a node that doesn't run.
    pub(super) fn wipe(&self, id: u64) -> Result<()> {
        ensure!(!self.testbed.is_running(id), "node {id} runs");
        Ok(std::fs::remove_dir_all(self.data(id)?)?)
    }

    /// Gives a node that doesn't run an empty disk, and starts it.
    pub(super) fn replace_disk(&mut self, id: u64) -> Result<()> {
        self.note(format_args!("empty disk for {id}"));
        self.wipe(id)?;
        self.start(&[id])
    }

    /// Copies the data of a node that is down or paused.
    pub(super) fn take_image(&self, id: u64) -> Result<()> {
        self.note(format_args!("image of {id}"));
        files::copy(&self.data(id)?, &self.image(id))
    }

    /// Restores the image of a node while the node is down.
    pub(super) fn restore(&self, id: u64) -> Result<()> {
        self.note(format_args!("restore {id}"));
        self.wipe(id)?;
        files::copy(&self.image(id), &self.data(id)?)
    }

    fn image(&self, id: u64) -> PathBuf {
        self.testbed.directory().join(format!("image-{id}"))
    }

    /// Runs a command of `quorate` on the data of a node that is down.
    pub(super) fn run_on_data(&self, command: &str, data: &Path) -> Result<()> {
        self.note(format_args!("quorate {command} {}", data.display()));
        let output = Command::new(&self.binary).arg(command).arg(data).output()?;
        let errors = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "quorate {command}: {errors}");
        Ok(())
    }
}

/// Writes, reads and leaders.
impl Stage {
    /// Waits until all nodes are ready, and all replicas vote and have what is committed.
    pub(super) fn await_complete(&self) -> Result<()> {
        NODES.into_iter().try_for_each(|id| self.await_ready(id))?;
        self.observer()?.await_complete(&NODES)
    }

    /// Waits until a node reports at `/-/ready` that it is ready. Fails at once if the node has exited.
    pub(super) fn await_ready(&self, id: u64) -> Result<()> {
        let node = self.node(id)?;
        wait::until(format_args!("node {id} to be ready"), WAIT_LIMIT, || {
            match self.testbed.exit_of(id) {
                Some(exit) => Ok(Err(anyhow!("node {id} has ended: {exit}"))),
                None => node.await_ready(Duration::ZERO).map(Ok),
            }
        })??;
        self.note(format_args!("{id} is ready"));
        Ok(())
    }

    /// Creates new series, and then waits until every shard has acknowledged some more writes. Gives up at once if a
    /// node exits. The new series make a divergence visible, because replicas that have diverged give the same id to
    /// different series.
    pub(super) fn write_for_a_while(&mut self) -> Result<()> {
        self.write_unless(|stage| !stage.ended().is_empty())
    }

    /// Like [`Stage::write_for_a_while`], but gives up when `gives_up` returns true.
    pub(super) fn write_unless(&mut self, gives_up: impl Fn(&Stage) -> bool) -> Result<()> {
        let batch = Batch {
            writer: Kind::Whole.writer(FIRST_OWN_WRITER + self.own_batches.len() as u32),
            number: 0,
            series: OWN_SERIES,
            timestamp_ms: now_ms(),
        };
        self.own_batches.push(batch);
        let client = {
            let _inside = self.runtime.enter();
            client_of_all(&self.testbed.nodes()).max_attempts(3).connect()?
        };
        let wanted = self.rng.random_range(15..45);
        let from = self.recorder.len();
        let mut is_acked = false;
        wait::until("acknowledgements", WAIT_LIMIT, || {
            if gives_up(self) {
                return Ok(());
            }
            is_acked = is_acked
                || self
                    .runtime
                    .block_on(clients::write(&client, batch, &self.recorder));
            ensure!(is_acked, "new series are not acknowledged");
            for shard in 1..=self.shards {
                let acked = self
                    .recorder
                    .count_since(from, |operation| match &operation.action {
                        Action::Write { receipts, .. } if operation.stage == history::Stage::Ok => {
                            receipts.iter().any(|receipt| receipt.shard == shard)
                        }
                        _ => false,
                    });
                ensure!(acked >= wanted, "shard {shard} has {acked} of {wanted}");
            }
            Ok(())
        })?;
        self.note("wrote for a while");
        Ok(())
    }

    /// Writes to all series of [`Stage::write_for_a_while`] through a node. This exposes a node that knows these series
    /// by ids that the leader has given to other series. The outcomes are recorded in the history.
    pub(super) fn write_again_through(&mut self, id: u64) -> Result<()> {
        let node = self.node(id)?;
        self.runtime.block_on(async {
            let client = node.client().max_attempts(1).connect()?;
            for batch in &mut self.own_batches {
                batch.number += 1;
                batch.timestamp_ms = now_ms().max(batch.timestamp_ms + 1);
                clients::write(&client, *batch, &self.recorder).await;
            }
            Ok(())
        })
    }

    /// Sends single samples until the log of every shard has the given number of entries.
    pub(super) fn lengthen_logs(&self, entries: u64) -> Result<()> {
        let mut fillers = JoinSet::new();
        let nodes = self.testbed.nodes();
        for writer in FIRST_OWN_WRITER..FIRST_OWN_WRITER + FILLERS {
            let _inside = self.runtime.enter();
            let client = client_of_all(&nodes).connect()?;
            let recorder = self.recorder.clone();
            fillers.spawn(async move {
                let first_ms = now_ms();
                let mut number = 0;
                loop {
                    let timestamp_ms = first_ms + number as i64;
                    let batch = Batch {
                        writer,
                        number,
                        series: 1,
                        timestamp_ms,
                    };
                    clients::write(&client, batch, &recorder).await;
                    number += 1;
                }
            });
        }
        wait::until("long logs", 4 * WAIT_LIMIT, || {
            let shortest = self.shards_at(1)?.iter().map(|shard| shard.committed_index).min();
            ensure!(shortest >= Some(entries), "one has {shortest:?} entries");
            Ok(())
        })?;
        self.runtime.block_on(fillers.shutdown());
        self.note("the logs are long");
        Ok(())
    }

    /// The shards as a node sees them.
    pub(super) fn shards_at(&self, id: u64) -> Result<Vec<GroupStatus>> {
        let node = self.node(id)?;
        let status = self
            .runtime
            .block_on(async { anyhow::Ok(client_of(&node)?.status().await?) })?;
        Ok(status
            .groups
            .into_iter()
            .filter(|group| group.group != 0)
            .collect())
    }

    /// Makes a node the leader of every shard.
    pub(super) fn lead_from(&self, id: u64) -> Result<()> {
        self.note(format_args!("{id} is to lead"));
        let observer = self.observer()?;
        wait::until(format_args!("node {id} to lead"), WAIT_LIMIT, || {
            let mut shards = self.shards_at(id)?;
            shards.retain(|shard| shard.leader_node != Some(id));
            for shard in &shards {
                observer.transfer_leader(shard.leader_node.context("no leader")?, shard.group, id)?;
            }
            ensure!(shards.is_empty(), "others lead");
            Ok(())
        })
    }

    /// Waits until the nodes `ids` have caught up. Returns a time such that they have applied all writes that were
    /// acknowledged before it.
    pub(super) fn caught_up(&self, ids: &[u64]) -> Result<u64> {
        let now_us = self.recorder.now_us();
        let observer = self.observer()?;
        let running: Vec<u64> = NODES.into_iter().filter(|id| !self.down.contains(id)).collect();
        let mut committed = vec![0; self.shards as usize];
        for id in running {
            let shards = wait::until("a status", WAIT_LIMIT, || self.shards_at(id))?;
            for (max, shard) in committed.iter_mut().zip(shards) {
                *max = shard.committed_index.max(*max);
            }
        }
        for id in ids {
            wait::until(format_args!("node {id} to catch up"), WAIT_LIMIT, || {
                let applied = observer.applied(*id)?;
                let is_there = applied.values().zip(&committed).all(|(own, max)| own >= max);
                ensure!(is_there, "it is at {applied:?} of {committed:?}");
                Ok(())
            })?;
        }
        Ok(now_us)
    }

    /// Keeps the workload running until `age` has passed since the moment `since`.
    pub(super) fn let_age(&mut self, since: Instant, age: Duration) -> Result<()> {
        self.write_for_a_while()?;
        std::thread::sleep(age.saturating_sub(since.elapsed()));
        Ok(())
    }

    /// Marks the moment at which the mistake takes effect. From here on, all nodes are read repeatedly, and the errors
    /// that they log count as reports of the mistake.
    pub(super) fn observe(&mut self) -> Result<()> {
        for id in NODES {
            self.logged_before
                .insert(id, self.testbed.log(id)?.metadata()?.len() as usize);
        }
        let _inside = self.runtime.enter();
        self.readers = Some(Readers::start(&self.testbed.nodes(), &self.recorder));
        Ok(())
    }

    /// What a node has logged since [`Stage::observe`].
    pub(super) fn logged(&self, id: u64) -> Result<String> {
        let log = std::fs::read(self.testbed.log(id)?)?;
        let from = self.logged_before.get(&id).copied().unwrap_or_default();
        Ok(String::from_utf8_lossy(log.get(from..).unwrap_or_default()).into_owned())
    }

    /// Returns the first error that a node has logged since `observe`. Errors of libraries don't count, because they
    /// also occur when nothing is wrong.
    pub(super) fn first_error(&self, id: u64) -> Option<String> {
        let log = self.logged(id).ok()?;
        log.lines()
            .find(|line| line.contains(" ERROR quorate"))
            .map(str::to_owned)
    }

    /// Stops the readers of [`Stage::observe`], and returns what they have read.
    pub(super) fn stop_readers(&mut self) -> Vec<Reading> {
        let readers = self.readers.take();
        readers.map_or_else(Vec::new, |readers| self.runtime.block_on(readers.stop()))
    }

    /// One linearizable read.
    pub(super) fn read(&self, id: u64, only: Option<Kind>) -> Result<Reading> {
        self.runtime
            .block_on(clients::read(&self.node(id)?, only, &self.recorder))
    }
}
