//! Crashes at named points in the code: between a write and its sync, a flush and its meta row, and so on. Only a
//! binary with planted bugs has these points, see `docs/internals/planted-bugs.md`.

use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

use super::claims::Claim;
use super::context::FaultContext;
use super::damage::data_of;
use super::fault::Fault;

/// The crash points that every node passes repeatedly under load, if it is configured to keep its logs small.
///
/// They are before and after a batch of the log writer, before and after applying an entry, at the steps of a flush up
/// to the purge of the log, and after span metrics are written. At `log_before_sync`, the batch is already written.
const UNDER_LOAD: [&str; 13] = [
    "log_before_write",
    "log_before_sync",
    "log_after_sync",
    "log_before_purge",
    "apply_before",
    "apply_after",
    "flush_before_slab",
    "flush_before_ingest",
    "flush_between_ingests",
    "flush_after_ingest",
    "flush_after_meta",
    "purge_before",
    "span_metrics_before_mark",
];
/// The crash points that are passed while a node with an empty disk is rebuilt: while a snapshot is sent, and before
/// and after the write of the row that makes the snapshot take effect.
const WHILE_FILLED: [&str; 3] = [
    "snapshot_half_read",
    "install_before_switch",
    "install_after_switch",
];
/// The crash points that are passed when a node has lost only its identity, and deletes what its old replicas stored.
const WHILE_ERASED: [&str; 3] = ["erase_before_rows", "erase_after_meta", "erase_before_log"];
/// The crash points in a backup that archives data, and in the collector that deletes unreferenced objects afterwards.
pub(super) const WHILE_ARCHIVING: [&str; 7] = [
    "archive_after_opening",
    "archive_half_uploaded",
    "archive_before_directory",
    "archive_before_manifest",
    "archive_before_listing",
    "archive_after_listing",
    "collector_half_done",
];
/// How long it may take until a node reaches the point.
const PASSED: Duration = Duration::from_secs(90);

/// A fault in which the first node that reaches a crash point dies there.
pub(super) struct CrashPoint {
    point: &'static str,
    /// The file that names the crash point.
    file: PathBuf,
    ids: Vec<u64>,
    /// The node that is restarted without its data or its identity, if the crash point can only be reached that way.
    filled: Option<u64>,
    died: Vec<u64>,
}

impl CrashPoint {
    pub(super) fn new(context: &FaultContext<'_>, rng: &mut StdRng) -> Result<CrashPoint> {
        // With an archive, go through the crash points of archiving in order, so that the first round of a plan covers
        // them all.
        let turn = context.crashes.fetch_add(1, Ordering::Relaxed);
        let is_of_archive = context.store.is_some() && (turn / WHILE_ARCHIVING.len()) % 3 != 2;
        let filled = (!is_of_archive && rng.random_ratio(1, 4)).then(|| context.some_node(rng));
        let points = match filled {
            None if is_of_archive => std::slice::from_ref(&WHILE_ARCHIVING[turn % WHILE_ARCHIVING.len()]),
            None => &UNDER_LOAD[..],
            Some(_) if rng.random_ratio(1, 2) => &WHILE_ERASED[..],
            Some(_) => &WHILE_FILLED[..],
        };
        let file = context.crash_file.clone();
        Ok(CrashPoint {
            point: points.choose(rng).copied().unwrap_or("log_before_sync"),
            file: file.context("the nodes have no places to crash at")?,
            ids: context.ids(),
            filled,
            died: Vec::new(),
        })
    }
}

impl Fault for CrashPoint {
    fn victims(&self) -> Vec<u64> {
        self.filled.map_or_else(|| self.ids.clone(), |id| vec![id])
    }

    fn detail(&self) -> String {
        format!("at {}: node {:?}", self.point, self.died)
    }

    fn claims(&self) -> Vec<Claim> {
        let all = self.ids.iter().map(|id| Claim::Process(*id));
        match self.filled {
            Some(id) => data_of(id).into_iter().chain(all).collect(),
            // Also claim the cuts, because a node that is cut off has nothing to write and wouldn't reach the crash
            // point.
            None => all.chain([Claim::Cuts]).collect(),
        }
    }

    fn begin(&mut self, context: &FaultContext<'_>) -> Result<()> {
        context.will_be_down(&self.ids);
        if let Some(id) = self.filled {
            context.testbed.kill(id)?;
            let others = context.others(&[id]);
            context.await_complete(&others)?;
            context.await_purged(&others)?;
            if WHILE_ERASED.contains(&self.point) {
                context.testbed.lose_identity(id)?;
            } else {
                context.testbed.wipe(id)?;
            }
            context.testbed.start_node(id)?;
        }
        // Rename the file into place, so that no node reads a partly written name.
        let draft = self.file.with_extension("draft");
        std::fs::write(&draft, self.point)?;
        Ok(std::fs::rename(&draft, &self.file)?)
    }

    fn during(&mut self, context: &FaultContext<'_>, hold: Duration) -> Result<()> {
        let dead = || -> Vec<u64> {
            let dead = self.ids.iter().copied();
            dead.filter(|id| !context.testbed.is_running(*id)).collect()
        };
        context.hold(PASSED, || !dead().is_empty());
        self.died = dead();
        ensure!(
            !self.died.is_empty(),
            "no node reached {} within {PASSED:?}",
            self.point
        );
        context.hold(hold, || false);
        Ok(())
    }

    fn end(&mut self, context: &FaultContext<'_>) -> Result<()> {
        // Ignore the error. The file only still exists if no node has reached the crash point.
        let _gone = std::fs::remove_file(&self.file);
        for id in &self.ids {
            context.revive(*id)?;
        }
        context.await_complete(&self.ids)
    }
}
