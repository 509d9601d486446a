//! The scenarios of spans and lines. Each ends by reading all records back into the history.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};

use super::stage::{READY, SETTLE, Stage, between};
use crate::cluster::client_of;
use crate::history::Signal::{Lines, Spans};
use crate::history::{RecordCall, Signal, Stage as Outcome};
use crate::wait;
use crate::workload::records::{self, Records};

const PAUSE: Duration = Duration::from_millis(50);
const CRASH_POINT: &str = "span_metrics_before_mark";
const LINES_ON_DISK: &str = "quorate_line_disk_bytes";

/// Plays a scenario in which each node reaches the leaders of two span groups, but not the leader of the third.
pub(super) async fn parts_fail(stage: &Stage) -> Result<()> {
    let load = start(stage, Spans).await?;
    for (group, node) in Spans.groups().zip(stage.testbed.ids()) {
        move_leader(stage, group, node).await?;
    }
    stage.refuse_in_a_circle(1, 2)?;
    let from = stage.recorder.len();
    // Count failed attempts too, because no node can acknowledge a request that has spans for all groups.
    wait::until_async("attempts to write spans", READY, async || {
        let ended = stage.recorder.count_since(from, |operation| {
            operation.stage != Outcome::Invoke
                && matches!(operation.action.call_of(Spans), Some(RecordCall::Write(_)))
        });
        ensure!(ended >= 12, "only {ended} have ended");
        Ok(())
    })
    .await?;
    finish(stage, Spans, load).await
}

/// Plays a scenario in which clients read from a node that is cut off from the other nodes, while the other nodes
/// accept writes.
pub(super) async fn cut_off(stage: &Stage) -> Result<()> {
    let load = start(stage, Spans).await?;
    for other in stage.others(1) {
        stage.testbed.cut(&between(1, other))?;
    }
    records::await_writes(Spans, &stage.recorder, 18, READY).await?;
    finish(stage, Spans, load).await
}

/// Makes a leader die after it has written the counts of span metrics, but before its group has recorded that.
pub(super) async fn crash_in_metrics(stage: &Stage) -> Result<()> {
    let load = start(stage, Spans).await?;
    let testbed = &stage.testbed;
    testbed.kill_all()?;
    for id in testbed.ids() {
        testbed.start_node_with(id, &[("QUORATE_CRASH_AT".into(), CRASH_POINT.into())])?;
    }
    let dead = wait::until_async("a node to reach the crash point", READY, async || {
        let dead = testbed.ids().into_iter().find(|id| !testbed.is_running(*id));
        dead.context("all of them run")
    });
    let dead = dead.await?;
    let log = std::fs::read_to_string(testbed.log(dead)?)?;
    let has_reached = log.contains(&format!("crash point {CRASH_POINT} reached"));
    ensure!(has_reached, "node {dead} ended otherwise");
    testbed.kill_all()?;
    stage.start(&testbed.ids()).await?;
    finish(stage, Spans, load).await
}

/// Plays a scenario in which lines are written, resent, deleted, paged through and followed. They are read back once
/// they are flushed.
pub(super) async fn flushed_lines(stage: &Stage) -> Result<()> {
    let load = start(stage, Lines).await?;
    records::await_writes(Lines, &stage.recorder, 150, READY).await?;
    let http = stage.node(1)?.http_client(READY);
    wait::until_async("a flush of lines", READY, async || {
        ensure!(http.figure(LINES_ON_DISK)? > 0.0, "none is on the disk");
        Ok(())
    })
    .await?;
    finish(stage, Lines, load).await
}

async fn start(stage: &Stage, signal: Signal) -> Result<Records> {
    let load = Records::start(signal, &stage.testbed.nodes(), PAUSE, stage.seed, &stage.recorder).await?;
    records::await_writes(signal, &stage.recorder, 20, READY).await?;
    Ok(load)
}

async fn finish(stage: &Stage, signal: Signal, load: Records) -> Result<()> {
    stage.heal_network()?;
    records::await_writes(signal, &stage.recorder, 10, READY).await?;
    load.stop().await?;
    records::read_back(signal, &stage.testbed.nodes(), &stage.recorder, SETTLE).await
}

async fn move_leader(stage: &Stage, group: u32, to: u64) -> Result<()> {
    let client = client_of(&stage.node(to)?)?;
    wait::until_async(
        format_args!("node {to} to lead group {group}"),
        READY,
        async || {
            let groups = client.membership().await?.groups;
            let placement = groups.iter().find(|placement| placement.group == group);
            let leader = placement.and_then(|placement| placement.leader_node);
            let leader = leader.context("it has no leader")?;
            if leader != to {
                client_of(&stage.node(leader)?)?
                    .transfer_leader(group, to)
                    .await?;
            }
            ensure!(leader == to, "node {leader} leads it");
            Ok(())
        },
    )
    .await
}
