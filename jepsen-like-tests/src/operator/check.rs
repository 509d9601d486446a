//! Checks the nodes' reports and results after a mistake, makes the operator's repair, and checks again.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};

use super::ScenarioResult;
use super::mistakes::Mistake;
use super::stage::{NODES, Stage, WAIT_LIMIT};
use crate::checker::{Allowance, Breach, Reading, Span, check_mistake};
use crate::history::{Outcomes, State};
use crate::values::Kind;
use crate::{process, readback, wait};

/// The exit status of a node that refuses to continue. Any other exit is a crash.
const REFUSAL: &str = "exit status: 1";
/// A part of the message that a node logs if it has the only copy of some samples.
const ONLY_COPY: &str = "acknowledged writes: node";
/// A part of the message with which a newly bootstrapped cluster refuses to serve, after a node with a disk of the old
/// cluster has contacted it.
const SECOND_CLUSTER: &str = "has bootstrapped a second cluster";
/// The maximum number of characters that are kept of a node's report.
const REPORT_CHARS: usize = 300;

/// Checks a mistake and repairs it. An error means that there is no verdict.
pub(super) fn check_and_repair(
    stage: &mut Stage,
    mistake: &Mistake,
    result: &mut ScenarioResult,
) -> Result<()> {
    let mut readings = Vec::new();
    let mut waiting = look(stage, &mut readings)?;
    note_reports(stage, &waiting, result)?;
    // Restart the nodes that have exited, as a service manager would. A restart alone must not let them rejoin.
    let ended = stage.ended();
    if !ended.is_empty() {
        stage.start(&ended)?;
        waiting = look(stage, &mut readings)?;
        note_reports(stage, &waiting, result)?;
    }
    readings.extend(stage.stop_readers());
    let ended = stage.ended();
    let serving = serving(stage, &waiting);

    let mut allowance = mistake.allowance;
    if let (Some((node, kept_us)), Some(span)) = (mistake.only_copy, &mut allowance.if_reported)
        && !result.reports.is_empty()
        && !ended.contains(&node)
    {
        // The node with the only copy has kept running, so nothing that it had may be lost. Narrow the allowed loss
        // accordingly.
        span.from_us = kept_us;
    }
    check(stage, &readings, allowance, result);

    for id in ended.iter().filter(|id| !mistake.may_stop.contains(id)) {
        let log = process::tail(&stage.testbed.log(*id)?);
        result.blame(
            "crashed",
            format!("node {id} ended though its data is sound: {log}"),
        );
    }
    let is_out = |id: &u64| {
        ended.contains(id) || has_yielded(&waiting) || (!serving.is_empty() && !serving.contains(id))
    };
    let mut out: Vec<u64> = mistake.may_stop.iter().copied().filter(is_out).collect();
    // Sort the node with the only copy last, so that `repair` gives it the empty disk. That node may have started a
    // moment after the two nodes with old data had found each other. In that case it can't work with those nodes, even
    // if its data is accepted with `accept-rollback`.
    out.sort_by_key(|id| stage.logged(*id).is_ok_and(|log| log.contains(ONLY_COPY)));
    if out.len() > 1 && !mistake.is_rollback {
        // Skip the repair. A majority has lost files and has reported that, and only a backup would help.
        return Ok(());
    }
    if out.is_empty() && serving.len() < NODES.len() {
        result.blame("stuck", format!("the cluster doesn't come back: {waiting:?}"));
        return Ok(());
    }
    match repair(stage, &out) {
        Ok(()) => check_repaired(stage, allowance, result),
        Err(error) => {
            result.blame("stuck", format!("the repair of {out:?} doesn't help: {error:#}"));
            Ok(())
        }
    }
}

/// Lets the nodes settle, writes through each node that serves, and reads everything. Returns the nodes that are still
/// running but not serving, each with its reason.
fn look(stage: &mut Stage, readings: &mut Vec<Reading>) -> Result<Vec<(u64, String)>> {
    let waiting = settle(stage);
    let ids = serving(stage, &waiting);
    ids.iter().try_for_each(|id| stage.write_again_through(*id))?;
    // Read all nodes twice, so that every node is read at least once after every other node. Ignore errors, because a
    // node may still exit.
    readings.extend(ids.iter().chain(&ids).filter_map(|id| stage.read(*id, None).ok()));
    Ok(if waiting.is_empty() {
        settle(stage)
    } else {
        waiting
    })
}

fn has_yielded(waiting: &[(u64, String)]) -> bool {
    waiting.iter().any(|(_, why)| why.contains(SECOND_CLUSTER))
}

/// Returns the nodes that are running and not in `waiting`. The list is empty if those nodes are not a majority.
fn serving(stage: &Stage, waiting: &[(u64, String)]) -> Vec<u64> {
    let serves = |id: &u64| stage.testbed.is_running(*id) && waiting.iter().all(|(own, _)| own != id);
    let ids: Vec<u64> = NODES.into_iter().filter(serves).collect();
    if ids.len() < 2 { Vec::new() } else { ids }
}

/// Waits until each node has exited, or is ready and responds. It stops waiting early if a majority has exited, or if a
/// second cluster refuses to serve. Returns the running nodes that don't serve, each with the reason.
fn settle(stage: &Stage) -> Vec<(u64, String)> {
    let mut waiting = Vec::new();
    let _late = wait::until("the nodes to settle", WAIT_LIMIT, || {
        waiting.clear();
        for id in NODES.into_iter().filter(|id| stage.testbed.is_running(*id)) {
            let serves = stage.node(id)?.await_ready(Duration::ZERO);
            if let Err(error) = serves.and_then(|()| stage.read(id, Some(Kind::Whole))) {
                waiting.push((id, format!("{error:#}")));
            }
        }
        let ended = stage.ended();
        waiting.retain(|(id, _)| !ended.contains(id));
        ensure!(
            waiting.is_empty() || ended.len() >= 2 || has_yielded(&waiting),
            "some wait"
        );
        Ok(())
    });
    stage.note(format_args!("ended: {:?}; waiting: {waiting:?}", stage.ended()));
    waiting
}

/// Records how each node reports a mistake: by logging an error, by exiting, or by not becoming ready.
fn note_reports(stage: &Stage, waiting: &[(u64, String)], result: &mut ScenarioResult) -> Result<()> {
    for id in NODES {
        let log = stage.logged(id)?;
        let exit = stage.testbed.exit_of(id);
        if let Some(exit) = exit.as_ref().filter(|exit| *exit != REFUSAL) {
            let log = process::tail(&stage.testbed.log(id)?);
            result.blame("crashed", format!("node {id}: {exit}: {log}"));
            continue;
        }
        let error = stage.first_error(id);
        let last_words = exit.and(log.lines().last());
        let is_ready = || {
            stage
                .node(id)
                .is_ok_and(|node| node.await_ready(Duration::ZERO).is_ok())
        };
        let unready = waiting.iter().find(|(own, _)| *own == id && !is_ready());
        if let Some(report) = error
            .as_deref()
            .or(last_words)
            .or(unready.map(|(_, why)| why.as_str()))
        {
            result
                .reports
                .entry(id)
                .or_insert_with(|| report.chars().take(REPORT_CHARS).collect());
        }
    }
    Ok(())
}

fn check(stage: &Stage, readings: &[Reading], allowance: Allowance, result: &mut ScenarioResult) {
    let outcomes = Outcomes::of(&stage.recorder.operations());
    let aftermath = check_mistake(&outcomes, readings, allowance, !result.reports.is_empty());
    stage.note(format_args!("{} readings, {allowance:?}", readings.len()));
    result.acked = outcomes.samples(State::Acked);
    result.lost_reported = result.lost_reported.max(aftermath.lost_reported);
    result.lost_unknowable = result.lost_unknowable.max(aftermath.lost_unknowable);
    let mut breaches = aftermath.breaches;
    breaches.sort_by_key(Breach::checker);
    for of_rule in breaches.chunk_by(|left, right| left.checker() == right.checker()) {
        result.blame_times(of_rule[0].checker(), of_rule.len() as u64, &of_rule[0]);
    }
}

/// Repairs the cluster as the nodes advise. The last node in `out` gets an empty disk. The other nodes in `out` are
/// needed for a majority, so their old data is accepted with `accept-rollback`.
fn repair(stage: &mut Stage, out: &[u64]) -> Result<()> {
    if let Some((last, needed)) = out.split_last() {
        out.iter().try_for_each(|id| stage.testbed.kill(*id))?;
        keep_second_cluster(stage, out)?;
        for id in needed {
            stage.run_on_data("accept-rollback", &stage.data(*id)?)?;
            stage.start(&[*id])?;
        }
        stage.replace_disk(*last)?;
    }
    stage.await_complete()?;
    stage.write_for_a_while()
}

/// Makes the second cluster serve, by removing the `YIELDED` files of the nodes that are not in `out`. A node doesn't
/// serve while that file exists. The removal is repeated, because a node recreates the file as long as it has had
/// recent contact with a node in `out`.
fn keep_second_cluster(stage: &Stage, out: &[u64]) -> Result<()> {
    wait::until("the nodes to stop yielding", WAIT_LIMIT, || {
        for id in NODES
            .into_iter()
            .filter(|id| stage.testbed.is_running(*id) && !out.contains(id))
        {
            let file = stage.data(id)?.join("YIELDED");
            if file.exists() {
                std::fs::remove_file(file)?;
            }
            let why = stage.node(id)?.await_ready(Duration::ZERO).err();
            let yields = why.is_some_and(|why| format!("{why:#}").contains(SECOND_CLUSTER));
            ensure!(!yields, "node {id} yields");
        }
        Ok(())
    })
}

/// Checks that a repaired cluster is complete and loses nothing more.
fn check_repaired(stage: &mut Stage, mut allowance: Allowance, result: &mut ScenarioResult) -> Result<()> {
    let until_us = stage.recorder.now_us();
    allowance.if_reported = allowance.if_reported.map(|span| Span { until_us, ..span });
    // Don't require a report again. That was already checked before the repair.
    allowance.needs_report = false;
    stage.note("repaired");
    NODES
        .into_iter()
        .try_for_each(|id| stage.write_again_through(id))?;
    stage.write_for_a_while()?;
    stage.stop_workload()?;
    let read = |id| {
        wait::until(format_args!("node {id} to answer"), WAIT_LIMIT, || {
            stage.read(id, None)
        })
    };
    let readings = NODES.into_iter().map(read).collect::<Result<Vec<_>>>();
    check(stage, &readings.context("after the repair")?, allowance, result);
    let nodes = stage.testbed.nodes();
    if allowance == Allowance::default() {
        // Nothing may be lost, so all the usual rules hold too.
        let verdict = stage
            .runtime
            .block_on(readback::final_check(&nodes, &stage.recorder, WAIT_LIMIT))?;
        for violation in verdict.shown {
            let times = verdict.by_checker.get(violation.checker()).copied();
            result.blame_times(
                violation.checker(),
                times.unwrap_or(1),
                format_args!("{violation:?}"),
            );
        }
    } else if let Err(error) = stage
        .runtime
        .block_on(readback::compare_replicas(&nodes, WAIT_LIMIT))
    {
        result.blame("diverged", format_args!("{error:#}"));
    }
    Ok(())
}
