//! A single-node cluster, and the operations that the parts of the benchmark run on it.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};

use super::proxy::Traffic;
use super::store::Store;
use crate::commands::cost::files::Space;
use crate::large_node::{Node, TIMEOUT};
use crate::measure::now_ms;
use crate::servers::{Product, Running, until};

/// How long a node must have been idle to count as at rest. It is longer than the time between its flushes.
const QUIET: Duration = Duration::from_secs(3);
/// How long to wait for the replicas to drop the data that a backup has archived, before the next backup is made.
const DROP: Duration = Duration::from_secs(3);
/// The number of consecutive backups that archive nothing, after which archiving counts as failed.
const MAX_IDLE_BACKUPS: u32 = 5;
/// The column family of RocksDB with the labels of series.
const INDEX_FAMILY: &str = "series";
pub(super) const ARCHIVED_BYTES: &str = "quorate_archive_stored_bytes";
pub(super) const LOCAL_BYTES: &str = "quorate_archive_local_bytes";
const OVERDUE: &str = "quorate_archive_overdue_seconds";

pub(super) struct Member<'a> {
    pub(super) node: Node<'a>,
    flags: Vec<String>,
    /// The running node. `None` only during a restart.
    running: Option<Running>,
}

impl<'a> Member<'a> {
    /// Starts node 1 of a new cluster. Its files are in `directory`, which is created.
    pub(super) fn alone(program: &'a Path, directory: &Path, flags: &[String]) -> Result<Member<'a>> {
        std::fs::create_dir(directory)?;
        let node = Node::new(program, directory, 1)?;
        let own = [
            "--node-id=1".to_owned(),
            "--replication-factor=1".to_owned(),
            format!("--peers=1={}", node.grpc),
        ];
        Member::start(node, [&own, flags].concat())
    }

    pub(super) fn start(node: Node<'a>, mut flags: Vec<String>) -> Result<Member<'a>> {
        // A local retention can only be set together with a backup schedule. With this interval, the first scheduled
        // backup begins at once, and the benchmark ends before the second.
        flags.push("--backup-interval=7d".to_owned());
        let mut member = Member {
            node,
            flags,
            running: None,
        };
        member.restart()?;
        Ok(member)
    }

    pub(super) fn running(&self) -> Result<&Running> {
        self.running.as_ref().context("the node has failed to restart")
    }

    fn stop(&mut self) -> Result<()> {
        self.running.take().map_or(Ok(()), Running::stop)
    }

    /// Restarts the node, which empties the cache of the archive. Returns the milliseconds from the start until the
    /// first query was answered.
    pub(super) fn restart(&mut self) -> Result<f64> {
        self.stop()?;
        let began = Instant::now();
        let process = self.node.start(&self.flags, "/-/ready")?;
        let running = Running::single(process, self.node.http.clone(), self.node.data_dir.clone());
        // A linearizable query waits until every shard has applied its log.
        self.running.insert(running).query("no_such_metric", now_ms())?;
        Ok(began.elapsed().as_secs_f64() * 1e3)
    }

    /// Restarts the node and runs `ask`. Returns the result of `ask`, its duration in seconds, and the requests that
    /// the node made to the store meanwhile.
    pub(super) fn cold<T>(
        &mut self,
        store: &Store,
        ask: impl FnOnce(&Running) -> Result<T>,
    ) -> Result<(T, f64, Option<Traffic>)> {
        self.restart()?;
        let began = Instant::now();
        let (answer, traffic) = store.count(|| ask(self.running()?))?;
        Ok((answer, began.elapsed().as_secs_f64(), traffic))
    }

    /// Waits until the node neither flushes nor compacts.
    pub(super) fn await_rest(&self) -> Result<()> {
        self.running()?.await_quiet(QUIET)
    }

    /// The size of RocksDB's tables with samples and their index. The rest of the data folder is logs, space that is
    /// reserved for them, and the cache.
    pub(super) fn table_bytes(&self) -> Result<u64> {
        // Retry on errors, because the running node may delete a file while the files are being counted.
        let space = until(QUIET, || Space::of(Product::QuorateServer, &self.node.data_dir))?;
        Ok(space.data_bytes)
    }

    /// Returns the size of the tables that hold the label index. Only the database knows which tables those are, so
    /// this restarts the node.
    pub(super) fn index_bytes(&mut self) -> Result<u64> {
        self.stop()?;
        let options = rocksdb::Options::default();
        let folder = self.node.data_dir.join("db");
        let files =
            rocksdb::DB::open_cf_for_read_only(&options, folder, [INDEX_FAMILY], false)?.live_files()?;
        let of_index = files
            .iter()
            .filter(|file| file.column_family_name == INDEX_FAMILY);
        self.restart()?;
        Ok(of_index.map(|file| file.size as u64).sum())
    }

    /// Returns the sum of one of the archive's metrics over all groups of `signal`, which is `samples`, `spans` or
    /// `lines`.
    pub(super) fn of_signal(&self, metric: &str, signal: &str) -> Result<f64> {
        self.running()?
            .figure_with(metric, &format!("signal=\"{signal}\""))
    }

    /// Returns the number of archived items (days or blocks) of a signal.
    pub(super) fn archived_items(&self, signal: &str) -> Result<Option<f64>> {
        let status: serde_json::Value = serde_json::from_slice(&self.node.run("archive status --json")?)?;
        let mut signals = status["signals"].as_array().into_iter().flatten();
        let of_signal = signals.find(|one| one["signal"] == signal);
        Ok(of_signal.and_then(|one| one["items"].as_f64()))
    }

    /// Sets the local retention of samples, and archives all older days.
    pub(super) fn archive_samples(&self, store: &Store, local_days: u32) -> Result<()> {
        eprintln!("archiving ...");
        self.node
            .run(&format!("cluster limits set local_retention={local_days}d"))?;
        self.back_up_until(store, || {
            let overdue_s = self.of_signal(OVERDUE, "samples")?;
            ensure!(overdue_s == 0.0, "samples have been due for {overdue_s} s");
            ensure!(
                self.of_signal(ARCHIVED_BYTES, "samples")? > 0.0,
                "no sample is archived"
            );
            Ok(())
        })?;
        self.await_rest()
    }

    /// Makes backups until `check` passes. A backup has a time budget, so a single one may not archive everything that
    /// is due.
    pub(super) fn back_up_until(&self, store: &Store, check: impl Fn() -> Result<()>) -> Result<()> {
        let mut idle_backups = 0;
        loop {
            let before = self.node.metric(ARCHIVED_BYTES)?;
            store.without_delay(|| self.node.run("backup create"))?;
            let Err(error) = until(DROP, &check) else {
                return Ok(());
            };
            let has_moved = self.node.metric(ARCHIVED_BYTES)? != before;
            idle_backups = if has_moved { 0 } else { idle_backups + 1 };
            if idle_backups == MAX_IDLE_BACKUPS {
                return Err(error.context(format!("{MAX_IDLE_BACKUPS} backups have archived nothing")));
            }
        }
    }

    /// Waits until compaction has removed all deleted samples.
    pub(super) fn await_compaction(&self) -> Result<()> {
        self.await_rest()?;
        until(TIMEOUT, || {
            let pending = self.node.metric("quorate_compaction_pending_bytes")?;
            ensure!(pending == 0.0, "{pending} bytes wait for compaction");
            Ok(())
        })?;
        self.await_rest()
    }
}

/// The flags of a node that uses the store. `key` is `store-url` or `restore-from`.
pub(super) fn flags(store: &Store, key: &str, more: &[String]) -> Vec<String> {
    [&[format!("--{key}={}", store.url)], &store.flags[..], more].concat()
}
