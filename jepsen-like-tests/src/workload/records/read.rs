//! Chooses the reads of records, both during faults and after healing.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_proto::v1::ReadLevel;
use rand::RngExt as _;
use rand::rngs::StdRng;

use super::lines::{self, Follower, Paging};
use super::reader::{Reader, SETTLED_TIMEOUT};
use super::spans;
use crate::cluster::Node;
use crate::history::{
    Action, FoundTrace, Level, Moment, RecordCall, RecordOperation, Recorder, Signal, Stage,
};
use crate::spans::{COUNTED, DELETED, PARTS, TraceKey, WRITERS, tenant_of};
use crate::wait;

/// The number of rounds that a search covers during faults.
const RECENT_ROUNDS: u32 = 8;
/// The number of rounds that one search covers after healing. It is small enough for all their traces to fit in the
/// search's result limit.
const SEARCHED_ROUNDS: u32 = 200;
/// The page size of the final reads. Lines with the same stream and time come in groups of even size, so an odd page
/// size puts page boundaries inside such groups.
const SETTLED_PAGE_LINES: usize = 47;

/// Makes one random read: it fetches the trace `newest` or an earlier trace, or searches the rounds up to `newest`.
pub(super) fn read_near(reader: &Reader, newest: TraceKey, rng: &mut StdRng) -> Result<()> {
    let moment = Moment {
        level: if rng.random_ratio(1, 8) {
            Level::Local
        } else {
            Level::Linearizable
        },
        is_settled: false,
    };
    let recent = newest.round.saturating_sub(RECENT_ROUNDS)..newest.round + 1;
    let round = match (rng.random_range(0..4), reader.signal) {
        (0, Signal::Spans) => {
            let part = Some(rng.random_range(0..PARTS));
            return spans::search(reader, moment, tenant_of(newest.writer), recent, part);
        }
        (0, Signal::Lines) => {
            let paging = Paging {
                limit: rng.random_range(20..80),
                is_forward: rng.random(),
            };
            return lines::page_through(reader, moment, newest.writer, recent, paging);
        }
        (1, _) => rng.random_range(0..=newest.round),
        _ => newest.round,
    };
    let began_us = reader.recorder.now_us();
    let found = fetch(reader, moment.level, &[TraceKey { round, ..newest }])?;
    reader.record(began_us, RecordCall::Read(moment, found));
    Ok(())
}

fn fetch(reader: &Reader, level: Level, traces: &[TraceKey]) -> Result<Vec<FoundTrace>> {
    let fetch = match reader.signal {
        Signal::Spans => spans::fetch,
        Signal::Lines => lines::fetch,
    };
    traces.iter().map(|trace| fetch(reader, level, *trace)).collect()
}

fn settled(level: Level) -> Moment {
    Moment {
        level,
        is_settled: true,
    }
}

/// Reads and searches everything at the read levels `linearizable` and `local`. Returns the number of stored records of
/// [`COUNTED`].
fn read_all(reader: &Reader, traces: &[TraceKey], limit: Duration) -> Result<u64> {
    let began_us = reader.recorder.now_us();
    let stored = wait::until("all traces", limit, || fetch(reader, Level::Linearizable, traces))?;
    let counted = stored
        .iter()
        .filter(|found| tenant_of(found.trace.writer) == COUNTED);
    let counted = counted.map(|found| found.records.len() as u64).sum();
    reader.record(
        began_us,
        RecordCall::Read(settled(Level::Linearizable), stored.clone()),
    );
    let mut local = None;
    let caught_up = wait::until("the local replicas to catch up", limit, || {
        let found = local.insert(fetch(reader, Level::Local, traces)?);
        ensure!(*found == stored, "they differ");
        Ok(())
    });
    // If a replica never catches up, its last result is recorded anyway, and the checker reports what it lacks.
    let Some(local) = local else {
        return caught_up.map(|()| counted);
    };
    reader.record(began_us, RecordCall::Read(settled(Level::Local), local));
    let newest = traces.iter().map(|trace| trace.round).max().unwrap_or(0);
    match reader.signal {
        Signal::Spans => search_all(reader, newest, limit)?,
        Signal::Lines => page_through_all(reader, newest, limit)?,
    }
    Ok(counted)
}

fn search_all(reader: &Reader, newest_round: u32, limit: Duration) -> Result<()> {
    for first in (0..=newest_round).step_by(SEARCHED_ROUNDS as usize) {
        let end = Some(first + SEARCHED_ROUNDS).filter(|end| *end <= newest_round);
        for tenant in [COUNTED, DELETED] {
            for (level, part) in [(Level::Linearizable, None), (Level::Local, Some(1))] {
                let rounds = first..end.unwrap_or(u32::MAX);
                wait::until("a search", limit, || {
                    spans::search(reader, settled(level), tenant, rounds.clone(), part)
                })?;
            }
        }
    }
    Ok(())
}

fn page_through_all(reader: &Reader, newest_round: u32, limit: Duration) -> Result<()> {
    for writer in (0..).take(WRITERS.len()) {
        for (level, is_forward) in [(Level::Linearizable, false), (Level::Local, true)] {
            let paging = Paging {
                limit: SETTLED_PAGE_LINES,
                is_forward,
            };
            wait::until("all pages", limit, || {
                lines::page_through(reader, settled(level), writer, 0..newest_round + 1, paging)
            })?;
        }
    }
    Ok(())
}

fn sent_traces(signal: Signal, recorder: &Recorder) -> BTreeSet<TraceKey> {
    let mut traces = BTreeSet::new();
    for operation in recorder.operations() {
        if let Some(RecordCall::Write(request)) = operation.action.call_of(signal) {
            traces.extend(request.traces());
        }
    }
    traces
}

/// Reads and records all of a signal's data from each node, and for spans also the span metrics. The cluster must be
/// healed, and the writers stopped.
///
/// Replicas and span metrics may each take `limit` to catch up. An error means that the cluster could not be read.
pub async fn read_back(signal: Signal, nodes: &[Node], recorder: &Recorder, limit: Duration) -> Result<()> {
    let traces = sent_traces(signal, recorder);
    let reader = |node| Reader::new(signal, node, SETTLED_TIMEOUT, recorder);
    let read = |node| {
        let reader = reader(node);
        let traces = Vec::from_iter(traces.iter().copied());
        tokio::task::spawn_blocking(move || read_all(&reader, &traces, limit))
    };
    let deadline = tokio::time::Instant::now() + limit;
    for (node, reading) in nodes.iter().zip(Vec::from_iter(nodes.iter().map(read))) {
        let of_node = || format!("the {signal}s of node {}", node.id);
        let stored = reading.await?.with_context(of_node)?;
        if signal == Signal::Spans {
            let left = deadline.saturating_duration_since(tokio::time::Instant::now());
            let counted = spans::read_counts(&reader(node), node, stored, left.max(limit / 4)).await;
            counted.with_context(of_node)?;
        }
    }
    Ok(())
}

/// Lets the client that tails lines catch up, and records all lines that it has received. The cluster must be healed,
/// and the writers stopped.
pub(super) async fn finish_following(
    mut follower: Follower,
    recorder: &Recorder,
    limit: Duration,
) -> Result<()> {
    let began_us = recorder.now_us();
    wait::until_async("the follower of lines to catch up", limit, async || {
        ensure!(
            !follower.poll(ReadLevel::Linearizable).await?,
            "more lines follow"
        );
        Ok(())
    })
    .await?;
    let traces = sent_traces(Signal::Lines, recorder).into_iter();
    let traces = traces.filter(|trace| tenant_of(trace.writer) == COUNTED);
    let operation = RecordOperation {
        signal: Signal::Lines,
        node: 0,
        began_us,
        call: RecordCall::Followed(lines::compare(traces, follower.lines)),
        error: None,
    };
    recorder.record(Stage::Ok, Action::Records(Box::new(operation)));
    Ok(())
}
