//! Measures writes over slow links: between three regions, and with one node that is far away or has little bandwidth.

use std::ops::Range;
use std::time::Duration;

use anyhow::{Context as _, Result};

use super::{Experiment, Figure, Options, Report, Shape, measure};
use crate::checker::RECOVERY;
use crate::history::{Action, FaultKind, Impairment, Latency, Link, Observation, Operation, Service, Stage};
use crate::nemesis::context::FaultContext;
use crate::nemesis::{DISTANCES_MS, NARROW_KBIT_PER_S, count_elections};
use crate::report::{quantile, say};
use crate::testbed::Wire;
use crate::values::Kind;
use crate::wait;

/// The latency of each direction between two regions. The mean round trip is [`REGIONS_ROUND_TRIP_MS`].
const BETWEEN_REGIONS: Latency = Latency {
    delay_ms: 65,
    jitter_ms: 20,
    loss_percent: 1,
};
const REGIONS_ROUND_TRIP_MS: u64 = 2 * BETWEEN_REGIONS.delay_ms + BETWEEN_REGIONS.jitter_ms;
const NODES: [u64; 3] = [1, 2, 3];
/// How long a node may take to lead a shard again after a fault.
const LEADS_AGAIN: Duration = Duration::from_secs(120);

/// Measures three nodes in three regions. The figures cover the duration `measured`, which begins once the cluster has
/// had time to adapt to the links.
pub fn regions(options: &Options, measured: Duration) -> Result<Report> {
    let faults = |experiment: &Experiment<'_>| {
        let context = &experiment.context;
        let links = Impairment::slow(Link::among(&NODES), BETWEEN_REGIONS);
        let span_us = span_after(context, RECOVERY, measured);
        say(format_args!(
            "{:?} of {}",
            RECOVERY + measured,
            Impairment::describe(&links)
        ));
        let elections = count_elections(context, links, measured, experiment.seed)?;
        say(format_args!(
            "elections in the first {RECOVERY:?}, which don't count: {}",
            elections.adapting
        ));
        Ok((span_us, elections.adapted))
    };
    let figures = |(span_us, elections): (Range<u64>, u64), history: &[Operation]| {
        let times_ms = write_times_ms(history, &NODES, &span_us);
        let failed =
            times_ms.iter().filter(|ms| ms.is_infinite()).count() + failed_appends(history, &span_us);
        let p50_ms = quantile_ms(&times_ms, 0.5);
        let p99_ms = quantile_ms(&times_ms, 0.99);
        let p50 = format!(
            "p50 of {} writes in round trips ({p50_ms:.0} ms; p99 {p99_ms:.0} ms)",
            times_ms.len()
        );
        vec![
            figure("failed writes".to_owned(), failed as f64, 0.0),
            figure("elections".to_owned(), elections as f64, 0.0),
            figure(p50, p50_ms / REGIONS_ROUND_TRIP_MS as f64, 3.0),
        ]
    };
    measure(
        options,
        "regions",
        Shape::all_voting(NODES.len(), Wire::Switch),
        faults,
        figures,
    )
}

/// Measures a cluster in which one node is far away or has a narrow link. Each case is compared with a period without
/// faults just before it, because the machine's speed varies. Each case impairs the next node in turn, and begins once
/// that node leads a shard.
pub fn distant(options: &Options, measured: Duration) -> Result<Report> {
    let faults = |experiment: &Experiment<'_>| {
        let context = &experiment.context;
        let mut cases = Vec::new();
        let distances = DISTANCES_MS.map(Some).into_iter().chain([None]);
        for (node, distance_ms) in NODES.into_iter().cycle().zip(distances) {
            let (name, kind, impairments) = match distance_ms {
                Some(ms) => (
                    format!("{ms} ms away"),
                    FaultKind::DistantNode,
                    Impairment::distant(node, &NODES, ms),
                ),
                None => (
                    format!("at {NARROW_KBIT_PER_S} kbit/s"),
                    FaultKind::NarrowLink,
                    vec![Impairment::Narrow(node, NARROW_KBIT_PER_S)],
                ),
            };
            wait::until(format_args!("node {node} to lead a shard"), LEADS_AGAIN, || {
                context.led(node).pop().context("it leads none")
            })?;
            let quiet_us = span_after(context, Duration::ZERO, measured);
            // Wait one more second, so that the last writes of the fault-free period end before the fault begins.
            std::thread::sleep(measured + Duration::from_secs(1));
            let impaired_us = span_after(context, RECOVERY, measured);
            experiment.impair(kind, impairments, RECOVERY + measured)?;
            cases.push((name, context.others(&[node]), quiet_us, impaired_us));
        }
        Ok(cases)
    };
    measure(
        options,
        "distant",
        Shape::all_voting(NODES.len(), Wire::Switch),
        faults,
        |cases, history| {
            let compare = |(name, others, quiet_us, impaired_us): (String, Vec<u64>, _, _)| {
                let p99_ms = |span_us| quantile_ms(&write_times_ms(history, &others, span_us), 0.99);
                let quiet_ms = p99_ms(&quiet_us);
                let impaired_ms = p99_ms(&impaired_us);
                let name = format!(
                    "one node {name}: p99 of writes at the others ({impaired_ms:.0} ms), times the quiet one ({quiet_ms:.0} ms)"
                );
                figure(name, impaired_ms / quiet_ms, 2.0)
            };
            cases.into_iter().map(compare).collect()
        },
    )
}

fn figure(name: String, value: f64, max: f64) -> Figure {
    Figure { name, value, max }
}

/// Returns the time range of the history that begins `delay` from now and lasts for `length`, in microseconds.
fn span_after(context: &FaultContext<'_>, delay: Duration, length: Duration) -> Range<u64> {
    let start_us = context.recorder.now_us() + delay.as_micros() as u64;
    start_us..start_us + length.as_micros() as u64
}

/// Returns how long the probes' writes to `nodes` took, sorted. A failed write counts as infinitely long.
fn write_times_ms(history: &[Operation], nodes: &[u64], span_us: &Range<u64>) -> Vec<f64> {
    let time_ms = |operation: &Operation| match &operation.action {
        Action::Availability {
            observation:
                Observation::Request {
                    node,
                    service: Service::Write,
                    began_us,
                    error,
                },
        } if nodes.contains(node) && span_us.contains(began_us) => Some(match error {
            Some(_) => f64::INFINITY,
            None => (operation.time_us - began_us) as f64 / 1e3,
        }),
        _ => None,
    };
    let mut times_ms = Vec::from_iter(history.iter().filter_map(time_ms));
    times_ms.sort_by(f64::total_cmp);
    times_ms
}

/// Counts the writes of the background load that ended without an acknowledgement.
fn failed_appends(history: &[Operation], span_us: &Range<u64>) -> usize {
    let has_failed = |operation: &&Operation| {
        let is_append =
            matches!(operation.action, Action::Write { batch, .. } if Kind::of(batch.writer) == Kind::Load);
        is_append
            && matches!(operation.stage, Stage::Info | Stage::Fail)
            && span_us.contains(&operation.time_us)
    };
    history.iter().filter(has_failed).count()
}

fn quantile_ms(sorted_ms: &[f64], share: f64) -> f64 {
    quantile(sorted_ms, share).unwrap_or(f64::INFINITY)
}
