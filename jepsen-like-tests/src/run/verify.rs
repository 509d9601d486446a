//! The end of a run. All faults are healed, the cluster has to recover, and its data is read in every possible way.
//! After a restart of all nodes, it is read once more.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};

use crate::checker::Verdict;
use crate::cluster::{Node, client_of_all};
use crate::history::{Action, Level, Recorder, Signal, Stage};
use crate::nemesis::context::FaultContext;
use crate::retention::Extent;
use crate::store::{Condition, Store, URL};
use crate::testbed::{Clock, DiskFault, Testbed};
use crate::workload::{read_kept, records};
use crate::{readback, wait};

/// How long a cluster may take to recover fully after its faults are healed.
const HEAL: Duration = Duration::from_secs(120);
/// How long a read that is expected to fail is retried. This gives the nodes time to elect their leaders.
const ELECTED: Duration = Duration::from_secs(10);

/// Undoes all kinds of faults again, in case one wasn't fully undone, and waits until all nodes are ready.
pub(crate) fn heal(testbed: &Testbed, context: &FaultContext<'_>) -> Result<()> {
    testbed.heal_network()?;
    testbed.calm()?;
    for id in testbed.ids() {
        testbed.link_up(id)?;
        testbed.uncap_rate(id)?;
        testbed.allow_connections(id)?;
        testbed.open_ports(id)?;
        testbed.clock(id, Clock::TRUE)?;
        testbed.disk_fault(id, DiskFault::None)?;
        testbed.free_disk(id)?;
        if testbed.is_running(id) {
            testbed.resume(id)?;
            testbed.restore_cpu(id)?;
        }
    }
    for id in testbed.ids() {
        context.revive(id)?;
    }
    all_ready(&testbed.nodes())?;
    context.await_complete(&testbed.ids())
}

fn all_ready(nodes: &[Node]) -> Result<()> {
    nodes.iter().try_for_each(|node| {
        node.await_ready(HEAL)
            .with_context(|| format!("node {}", node.id))
    })
}

/// Waits until some node knows a leader of every group, and returns the number of shards.
pub(crate) async fn await_leaders(nodes: &[Node]) -> Result<u32> {
    let client = client_of_all(nodes).timeout(Duration::from_secs(5)).connect()?;
    wait::until_async("a leader of every group", HEAL, async || {
        let status = client.status().await?;
        let orphans = status.groups.iter().filter(|group| group.leader_node.is_none());
        let orphans: Vec<u32> = orphans.map(|group| group.group).collect();
        ensure!(
            status.groups.len() > 1 && orphans.is_empty(),
            "groups {orphans:?} of {}",
            status.groups.len()
        );
        Ok(crate::cluster::shards(&status))
    })
    .await
}

/// Waits until every shard has acknowledged a write that was sent after `from` (an index of the history).
pub(super) async fn await_writes(recorder: &Recorder, from: usize, shards: u32) -> Result<()> {
    for shard in 1..=shards {
        wait::until_async(format_args!("shard {shard} to take writes"), HEAL, async || {
            let acked = recorder.any_since(from, |operation| match &operation.action {
                Action::Write { receipts, .. } if operation.stage == Stage::Ok => {
                    receipts.iter().any(|receipt| receipt.shard == shard)
                }
                _ => false,
            });
            ensure!(acked, "none is acknowledged");
            Ok(())
        })
        .await?;
    }
    Ok(())
}

/// Reads everything back from every node in every way.
pub(super) async fn read_all(nodes: &[Node], recorder: &Recorder) -> Result<Verdict> {
    // A run sends either all signals or none, so any operation on records means that all signals must be read back.
    if recorder.any_since(0, |operation| matches!(operation.action, Action::Records(_))) {
        for signal in Signal::ALL {
            records::read_back(signal, nodes, recorder, HEAL).await?;
        }
        records::stop_metrics(nodes).await?;
    }
    readback::final_check(nodes, recorder, HEAL).await
}

/// Reads old samples while the store refuses requests and the nodes' caches are empty. Then it repairs the store and
/// reads again. Returns whether a read failed with an error that names the store.
///
/// Each successful read is recorded, so the checker requires it to be complete.
pub(super) async fn needs_store(store: &Store, nodes: &[Node], recorder: &Recorder) -> Result<bool> {
    let read = async |node: &Node| {
        let kept = read_kept(node, Level::Linearizable, Extent::All, ELECTED, recorder).await?;
        recorder.record(Stage::Ok, Action::Kept(Box::new(kept)));
        anyhow::Ok(())
    };
    let mut is_needed = false;
    for node in nodes {
        is_needed |= read(node)
            .await
            .is_err_and(|error| format!("{error:#}").contains(URL));
    }
    store.set(Condition::Working);
    for node in nodes {
        wait::until_async("a read of the archive", HEAL, async || read(node).await).await?;
    }
    Ok(is_needed)
}

/// Stops all nodes, gracefully if `in_order` is set and otherwise by SIGKILL. Then starts them, and waits until all
/// replicas have caught up.
pub(super) fn restart_all(context: &FaultContext<'_>, in_order: bool) -> Result<()> {
    let ids = context.ids();
    context.will_be_down(&ids);
    if in_order {
        for id in &ids {
            context.testbed.stop_node(*id, Duration::from_secs(40))?;
        }
    } else {
        context.testbed.kill_all()?;
    }
    context.start_all_sound(&ids)?;
    context.await_complete(&ids)
}
