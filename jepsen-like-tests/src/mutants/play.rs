//! The steps of each scenario. Nothing is checked here: a scenario fails only if the cluster can't be brought to its
//! next step.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_client::{QueryOptions, RangeWindow, Series};

use super::stage::{READY, SETTLE, Stage, between};
use super::table::Scenario;
use super::{links, records};
use crate::cluster::{client_of, client_of_all};
use crate::history::{Action, Level, Stage as Outcome};
use crate::http::Http;
use crate::remote_write::{self, TimeSeries};
use crate::retention::{Extent, LIMITED, MIN_MONTHS_RETENTION_MS, Order};
use crate::testbed::{Clock, DiskFault, Rot, Wal};
use crate::values::{Batch, Entry, FIRST_PROBE, Kind};
use crate::wait;
use crate::workload::probes;
use crate::workload::{RetentionWorkload, conclude, now_ms, read_kept, series_of};

/// How long to wait for an event that may not happen, depending on whether a bug is planted.
const PERHAPS: Duration = Duration::from_secs(8);
/// The first writer number of the scenarios' own writes. The load's writers have lower numbers.
const OWN_WRITER: u32 = 900;
/// The node that a scenario's faults hit, unless they hit the leader.
const VICTIM: u64 = 3;

/// The observations of a scenario that are not recorded in the history.
#[derive(Debug, Default)]
pub(super) struct Extra {
    /// The batches of requests that got a 400 because of another sample in the same request.
    pub(super) given_up: Vec<Batch>,
    /// The series limit of [`LIMITED`], if one was set.
    pub(super) max_series: Option<u64>,
    /// The number of responses that lacked a sample that was acknowledged before them.
    pub(super) outdated: u64,
    /// Whether a node forgot its vote: it voted in a term, and was in an earlier term after a restart.
    pub(super) is_vote_lost: bool,
}

pub(super) async fn play(stage: &Stage) -> Result<Extra> {
    let mut extra = Extra::default();
    match stage.scenario {
        Scenario::Calm => stage.acknowledged(1_000).await?,
        Scenario::Overwrites => overwrites(stage).await?,
        Scenario::PowerCuts => power_cuts(stage).await?,
        Scenario::SyncFails => sync_fails(stage).await?,
        Scenario::KillAfterFlush => kill_after_flush(stage).await?,
        Scenario::DeafLeader => deaf_leader(stage).await?,
        Scenario::ReadsInTurn => reads_in_turn(stage).await?,
        Scenario::ForgottenVote => extra.is_vote_lost = forgotten_vote(stage).await?,
        Scenario::WipedDisk => wiped_disk(stage).await?,
        Scenario::CrashInInstall => crash_in_install(stage).await?,
        Scenario::CrashInFlush => crash_in_flush(stage).await?,
        Scenario::WipedDiskMeetsStraggler => wiped_disk_meets_straggler(stage).await?,
        Scenario::RottenLog => rotten_log(stage).await?,
        Scenario::FarClock => far_clock(stage).await?,
        Scenario::PartsFail => extra.given_up = parts_fail(stage).await?,
        Scenario::ManySeries => extra.max_series = Some(many_series(stage).await?),
        Scenario::LateSamples => extra.outdated = late_samples(stage).await?,
        Scenario::Months => months(stage).await?,
        Scenario::SpanPartsFail => records::parts_fail(stage).await?,
        Scenario::SpansCutOff => records::cut_off(stage).await?,
        Scenario::CrashInSpanMetrics => records::crash_in_metrics(stage).await?,
        Scenario::FlushedLines => records::flushed_lines(stage).await?,
        Scenario::UndialledLeader => links::undialled_leader(stage).await?,
        Scenario::NodeCannotDial => links::node_that_cannot_dial(stage).await?,
        Scenario::RefusalsInACircle => links::refusals_in_a_circle(stage).await?,
    }
    Ok(extra)
}

/// Waits up to `PERHAPS` for an event that may not happen, depending on whether a bug is planted. It is no error if the
/// event doesn't happen.
async fn perhaps(what: &str, check: impl AsyncFnMut() -> Result<()>) {
    let _either = wait::until_async(what, PERHAPS, check).await;
}

/// Writes pairs of batches. The second batch of a pair has the same timestamps as the first but different values, and
/// has to be refused.
async fn overwrites(stage: &Stage) -> Result<()> {
    let client = client_of_all(&stage.testbed.nodes()).connect()?;
    for number in 0..40 {
        let first = Batch {
            writer: Kind::Overwrite.writer(0),
            number: 2 * number,
            series: 20,
            timestamp_ms: now_ms(),
        };
        let second = Batch {
            number: first.number + 1,
            ..first
        };
        for batch in [first, second] {
            stage.recorder.record(Outcome::Invoke, write(batch));
            conclude(batch, client.write(series_of(batch)).await, &stage.recorder);
        }
    }
    Ok(())
}

async fn power_cuts(stage: &Stage) -> Result<()> {
    let ids = stage.testbed.ids();
    for round in 0..3 {
        for id in &ids {
            stage.testbed.disk_fault(*id, DiskFault::Slow { ms: 60 })?;
        }
        stage.acknowledged(20).await?;
        // Vary the delay, so that the power cut can come at any point of a sync.
        tokio::time::sleep(Duration::from_millis((stage.seed * 7 + round * 23) % 60)).await;
        stage.testbed.power_cut(&ids)?;
        for id in &ids {
            stage.testbed.disk_fault(*id, DiskFault::None)?;
        }
        // Use a timeout, so that the scenario fails promptly if a node has lost committed entries. Such a node never
        // gets ready.
        let started = tokio::time::timeout(SETTLE, stage.start(&ids)).await;
        started.context("a node did not come back after the power cut")??;
    }
    Ok(())
}

async fn sync_fails(stage: &Stage) -> Result<()> {
    let ids = stage.testbed.ids();
    for id in &ids {
        stage.testbed.disk_fault(*id, DiskFault::FsyncEio)?;
    }
    // Wait until a majority has exited, as correct nodes do, or until more writes are acknowledged, as with the planted
    // bug. The last node needn't exit, because without a majority it has nothing to sync.
    let from = stage.recorder.len();
    wait::until("a majority to end, or to go on", READY, || {
        let running = ids.iter().filter(|id| stage.testbed.is_running(**id)).count();
        let ended = running <= ids.len() / 2;
        let acked = stage
            .recorder
            .count_since(from, |operation| operation.stage == Outcome::Ok);
        ensure!(ended || acked > 150, "{acked} acknowledgements since syncs fail");
        Ok(())
    })?;
    stage.testbed.power_cut(&ids)?;
    for id in &ids {
        stage.testbed.disk_fault(*id, DiskFault::None)?;
    }
    stage.start(&ids).await
}

async fn kill_after_flush(stage: &Stage) -> Result<()> {
    let flushed = flushed_to(stage, 100).await?;
    flushed_to(stage, flushed + 1).await?;
    stage.testbed.kill_all()?;
    stage.start(&stage.testbed.ids()).await
}

/// Waits until every node has flushed shard 1 up to `index`, and returns the lowest flushed index of any node.
async fn flushed_to(stage: &Stage, index: u64) -> Result<u64> {
    wait::until_async(
        format_args!("entry {index} to be flushed everywhere"),
        READY,
        async || {
            let mut min = u64::MAX;
            for id in stage.testbed.ids() {
                min = min.min(stage.shard_at(1, id).await?.flushed_index);
            }
            ensure!(min >= index, "one is at {min}");
            Ok(min)
        },
    )
    .await
}

async fn deaf_leader(stage: &Stage) -> Result<()> {
    let leader = stage.leader_of(1).await?;
    let others = stage.others(leader);
    for other in &others {
        stage.testbed.cut(&between(leader, *other))?;
    }
    led_by_another(stage, &others, leader).await?;
    // Let clients write to both sides of the partition for a while.
    stage.acknowledged(150).await
}

/// Writes one probe at a time, and reads from the nodes in turn meanwhile. There is no other load. The planted bug
/// shows only if a follower has applied more than its leader. But the bug also makes replicas apply slowly, so under
/// load the followers would always lag behind the leader.
async fn reads_in_turn(stage: &Stage) -> Result<()> {
    for number in 0..80 {
        let reads = async {
            for node in stage.testbed.ids().into_iter().cycle() {
                look(stage, node).await;
            }
        };
        tokio::select! {
            written = probe(stage, VICTIM, number) => written?,
            () = reads => {}
        }
    }
    Ok(())
}

/// Waits until one of `nodes` names a leader of shard 1 other than `than`.
async fn led_by_another(stage: &Stage, nodes: &[u64], than: u64) -> Result<()> {
    wait::until_async(format_args!("another leader than {than}"), READY, async || {
        for id in nodes {
            let shard = stage.shard_at(1, *id).await?;
            let leader = shard.leader_node.context("there is no leader")?;
            if leader != than {
                return Ok(());
            }
        }
        anyhow::bail!("it still leads")
    })
    .await
}

/// Writes a probe at a node.
async fn probe(stage: &Stage, at: u64, number: u64) -> Result<()> {
    let batch = Batch {
        writer: FIRST_PROBE,
        number,
        series: 1,
        timestamp_ms: now_ms(),
    };
    let client = client_of(&stage.node(at)?)?.with_timeout(Duration::from_secs(1));
    stage.recorder.record(Outcome::Invoke, write(batch));
    conclude(batch, client.write(series_of(batch)).await, &stage.recorder);
    Ok(())
}

/// Reads the newest probe from one node, at the linearizable level.
async fn look(stage: &Stage, node: u64) {
    let began_us = stage.recorder.now_us();
    let response = match stage.node(node).and_then(|node| client_of(&node)) {
        Ok(client) => {
            let client = client.with_timeout(Duration::from_secs(1));
            probes::newest(&client, Level::Linearizable)
                .await
                .map_err(|error| error.to_string())
        }
        Err(error) => Err(error.to_string()),
    };
    let (outcome, newest, error) = match response {
        Ok(newest) => (Outcome::Ok, newest, None),
        Err(error) => (Outcome::Info, Vec::new(), Some(error)),
    };
    stage.recorder.record(
        outcome,
        Action::Query {
            node,
            level: Level::Linearizable,
            began_us,
            newest,
            error,
        },
    );
}

/// Makes a follower's disk hang while it votes for a new leader. Then the follower loses power, and afterwards reaches
/// only the old leader. Returns whether the follower has forgotten its vote. Acknowledged writes may be lost too,
/// depending on which node leads after the links have healed.
async fn forgotten_vote(stage: &Stage) -> Result<bool> {
    let leader = stage.leader_of(1).await?;
    let others = stage.others(leader);
    let voter = others[0];
    let candidate = others[1];
    stage.testbed.disk_fault(voter, DiskFault::Hang)?;
    stage.testbed.cut(&between(leader, voter))?;
    stage.testbed.cut(&between(leader, candidate))?;
    perhaps("a leader of two, one of whose disks hangs", async || {
        led_by_another(stage, &[candidate], leader).await
    })
    .await;
    let elected = stage.shard_at(1, candidate).await?;
    stage.testbed.cut(&between(candidate, voter))?;
    stage.testbed.power_cut(&[voter])?;
    stage.testbed.disk_fault(voter, DiskFault::None)?;
    stage.testbed.heal(&between(leader, voter))?;
    stage.testbed.start_node(voter)?;
    // The candidate is alone now and can't store anything, so these acknowledgements come from the other two nodes.
    stage.acknowledged(60).await?;
    let restarted = stage.shard_at(1, voter).await?;
    let has_voted = elected.leader_node.is_some_and(|node| node != leader);
    // A voter that has forgotten its vote either follows the old leader in the old term, or helps to elect a second
    // leader for the term in which it had voted.
    let is_in_old_term = restarted.term < elected.term;
    let has_other_leader = restarted.leader_node.is_some() && restarted.leader_node != elected.leader_node;
    let has_voted_twice = restarted.term == elected.term && has_other_leader;
    Ok(has_voted && (is_in_old_term || has_voted_twice))
}

/// Wipes a node's disk once the log is purged, so that the node gets a snapshot.
async fn wiped_disk(stage: &Stage) -> Result<()> {
    flushed_to(stage, 600).await?;
    stage.testbed.kill(VICTIM)?;
    stage.testbed.wipe(VICTIM)?;
    stage.start(&[VICTIM]).await
}

/// Makes a node die at the moment when a snapshot takes effect.
///
/// The leader that sent the snapshot would send another, which would repair any damage. So that leader is killed, and a
/// new leader has to ask the node for its position. Nothing is written meanwhile, so that the new leader still has the
/// log entries that follow the snapshot.
async fn crash_in_install(stage: &Stage) -> Result<()> {
    flushed_to(stage, 600).await?;
    stage.quiet().await?;
    stage.testbed.kill(VICTIM)?;
    stage.testbed.wipe(VICTIM)?;
    crash(stage, VICTIM, "install_after_switch").await?;
    let leader = stage.leader_of(1).await?;
    stage.testbed.kill(leader)?;
    stage.start(&[leader, VICTIM]).await
}

/// Starts a node and waits for its death at a crash point.
async fn crash(stage: &Stage, id: u64, point: &str) -> Result<()> {
    stage
        .testbed
        .start_node_with(id, &[("QUORATE_CRASH_AT".into(), point.into())])?;
    let end = stage.testbed.await_exit(id, READY)?;
    let log = std::fs::read_to_string(stage.testbed.log(id)?)?;
    let name = point.split(':').next().unwrap_or(point);
    ensure!(
        log.contains(&format!("crash point {name} reached")),
        "node {id} ended otherwise: {end}"
    );
    Ok(())
}

/// Makes a node crash in its third flush. The cluster has two shards, so this is the second flush of one of them.
///
/// If that shard's first flush purged too much of the log, the purged entries are now lost, because no flush has them
/// yet. Syncs are slow, so that many entries are applied while a flush runs.
async fn crash_in_flush(stage: &Stage) -> Result<()> {
    stage.testbed.kill(VICTIM)?;
    stage.testbed.disk_fault(VICTIM, DiskFault::Slow { ms: 30 })?;
    // Crash several times. On a busy machine, a single crash sometimes comes at a moment at which nothing can be lost.
    for _ in 0..3 {
        crash(stage, VICTIM, "flush_before_ingest:3").await?;
    }
    stage.testbed.disk_fault(VICTIM, DiskFault::None)?;
    stage.start(&[VICTIM]).await
}

/// Makes one node miss some writes. Of the two nodes that have these writes, one then loses its disk and the other goes
/// down. The wiped node and the lagging node must not form a majority.
async fn wiped_disk_meets_straggler(stage: &Stage) -> Result<()> {
    let straggler = 3;
    let wiped = 2;
    let away = 1;
    stage.testbed.kill(straggler)?;
    stage.acknowledged(60).await?;
    stage.testbed.kill(away)?;
    stage.testbed.kill(wiped)?;
    stage.testbed.wipe(wiped)?;
    stage.testbed.start_node(wiped)?;
    stage.testbed.start_node(straggler)?;
    let from = stage.recorder.len();
    perhaps("a majority without the writes", async || {
        let acked = stage
            .recorder
            .count_since(from, |operation| operation.stage == Outcome::Ok);
        ensure!(acked > 20, "none yet");
        Ok(())
    })
    .await;
    stage.testbed.start_node(away)
}

/// Corrupts a node's log. If the node then refuses to start, its disk is wiped, as its error message advises.
async fn rotten_log(stage: &Stage) -> Result<()> {
    stage.acknowledged(300).await?;
    stage.testbed.kill(VICTIM)?;
    stage.testbed.rot(VICTIM, Rot::Wal(Wal::Journal), stage.seed)?;
    stage.testbed.start_node(VICTIM)?;
    let back = wait::until_async("the node to be ready, or to refuse", READY, async || {
        if !stage.testbed.is_running(VICTIM) {
            return Ok(false);
        }
        stage.status_of(VICTIM).await.map(|_| true)
    });
    if back.await? {
        return Ok(());
    }
    stage.testbed.wipe(VICTIM)?;
    stage.start(&[VICTIM]).await
}

/// Makes a node replay its log while its clock is an hour behind.
async fn far_clock(stage: &Stage) -> Result<()> {
    stage.testbed.kill(VICTIM)?;
    stage.testbed.clock(
        VICTIM,
        Clock {
            offset_ms: -3_600_000,
            ..Clock::TRUE
        },
    )?;
    stage.testbed.start_node(VICTIM)?;
    let leader = stage.leader_of(1).await?;
    let wanted = stage.shard_at(1, leader).await?.applied_index;
    wait::until_async("the node to catch up", READY, async || {
        let applied = stage.shard_at(1, VICTIM).await?.applied_index;
        ensure!(applied >= wanted, "it is at {applied} of {wanted}");
        Ok(())
    })
    .await
}

/// Sends requests to a node that can't reach one of the leaders, so that one part of each request fails temporarily.
/// The requests also have samples that are refused permanently. Returns the batches that got a 400, which a sender
/// would not retry.
async fn parts_fail(stage: &Stage) -> Result<Vec<Batch>> {
    let first = stage.leader_of(1).await?;
    let second = leader_of_2_elsewhere(stage).await?;
    ensure!(first != second, "node {first} leads both shards");
    stage.refuse_in_a_circle(first, second)?;
    let http = Http::new(&stage.node(first)?.http, Duration::from_secs(10));
    let mut given_up = Vec::new();
    for round in 0..4 {
        let mut requests = Vec::new();
        for number in 0..8 {
            let batch = Batch {
                writer: OWN_WRITER,
                number: round * 8 + number,
                series: 20,
                timestamp_ms: now_ms() + number as i64,
            };
            stage.recorder.record(Outcome::Invoke, write(batch));
            let http = http.clone();
            requests.push(tokio::task::spawn_blocking(move || {
                send_with_a_bad_one(&http, batch)
            }));
        }
        for request in requests {
            given_up.extend(request.await??);
        }
    }
    Ok(given_up)
}

/// Sends requests that each have more new series than the tenant's limit allows, so that several shards ask for quota
/// at the same time. Returns the limit.
async fn many_series(stage: &Stage) -> Result<u64> {
    const MAX_SERIES: u64 = 400;
    let limit = [("max_series".to_owned(), Some(MAX_SERIES))];
    client_of_all(&stage.testbed.nodes())
        .connect()?
        .set_limits(Some(LIMITED), &limit)
        .await?;
    let mut requests = Vec::new();
    for node in stage.testbed.nodes() {
        let client = client_of(&node)?.with_timeout(READY).with_tenant(LIMITED)?;
        let series = move |number: u64| {
            Series::new("many")
                .label("node", node.id.to_string())
                .label("number", number.to_string())
                .sample(now_ms(), number as f64)
        };
        requests.push(tokio::spawn(async move {
            client.write((0..2 * MAX_SERIES).map(series).collect()).await
        }));
    }
    // Sum the refusals over all requests. With the planted bug, the first request may be allowed far more series than
    // the limit.
    let mut refused = 0;
    for request in requests {
        refused += request.await??.samples_rejected();
    }
    let min = MAX_SERIES * stage.testbed.nodes().len() as u64;
    ensure!(refused >= min, "only {refused} samples were refused");
    Ok(MAX_SERIES)
}

/// Repeats one query at a node, so that the node uses its query cache, and writes an out-of-order sample before each
/// query. Returns how often a response lacked the sample that was just written.
async fn late_samples(stage: &Stage) -> Result<u64> {
    const STEP_MS: i64 = 15_000;
    let client = client_of(&stage.node(VICTIM)?)?
        .with_timeout(READY)
        .with_tenant("late")?;
    let end_ms = now_ms() / STEP_MS * STEP_MS;
    let window = RangeWindow {
        start_ms: end_ms - 240 * STEP_MS,
        end_ms,
        step_ms: STEP_MS,
    };
    let mut outdated = 0;
    for round in 0..16 {
        let at_ms = end_ms - round * 7 * STEP_MS;
        let value = round as f64;
        let written = client
            .write(vec![Series::new("late").sample(at_ms, value)])
            .await?;
        ensure!(written.samples_stored == 1, "{written:?}");
        let response = client.range("late", window, &QueryOptions::default()).await?;
        let mut samples = response.series.iter().flat_map(|series| series.samples());
        let is_there = samples.any(|sample| (sample.timestamp_ms, sample.value) == (at_ms, value));
        outdated += u64::from(!is_there);
    }
    Ok(outdated)
}

/// Runs the load of the mix `months` until the retention of all tenants has been shortened. Once the workload has
/// raised the retention again, records what every node holds.
async fn months(stage: &Stage) -> Result<()> {
    let nodes = stage.testbed.nodes();
    let recorder = &stage.recorder;
    let retention = RetentionWorkload::start_months(&nodes, stage.seed, recorder).await?;
    let shortest = Order::Retention {
        tenant: None,
        ms: Some(MIN_MONTHS_RETENTION_MS.unsigned_abs()),
    };
    wait::until_async("the shortest retention", READY, async || {
        let is_set = recorder.any_since(0, |operation| {
            operation.stage == Outcome::Ok
                && matches!(&operation.action, Action::Keep { order, .. } if *order == shortest)
        });
        ensure!(is_set, "it is not set yet");
        Ok(())
    })
    .await?;
    stage.acknowledged(300).await?;
    retention.stop().await?;
    for node in &nodes {
        let kept = read_kept(node, Level::Linearizable, Extent::All, READY, recorder).await?;
        recorder.record(Outcome::Ok, Action::Kept(Box::new(kept)));
    }
    Ok(())
}

/// Returns the leader of shard 2. If that node leads shard 1 too, the leadership of shard 2 is moved to another node
/// first.
async fn leader_of_2_elsewhere(stage: &Stage) -> Result<u64> {
    let first = stage.leader_of(1).await?;
    let second = stage.leader_of(2).await?;
    if first != second {
        return Ok(second);
    }
    let to = stage.others(first)[0];
    client_of(&stage.node(second)?)?.transfer_leader(2, to).await?;
    Ok(to)
}

/// Sends a batch together with samples that every server must refuse. Returns the batch if the response is a 400.
fn send_with_a_bad_one(http: &Http, batch: Batch) -> Result<Option<Batch>> {
    const DAY_MS: i64 = 24 * 3_600_000;
    let series = |entry: Entry, ahead_ms: i64| {
        TimeSeries::new(
            entry.series.labels(),
            [(entry.timestamp_ms + ahead_ms, f64::from_bits(entry.bits))],
        )
    };
    let mut all: Vec<TimeSeries> = batch.entries().map(|entry| series(entry, 0)).collect();
    all.extend(batch.entries().take(2).map(|entry| series(entry, DAY_MS)));
    let response = remote_write::send(http, &remote_write::encode(all)?)?;
    Ok((response.status == 400).then_some(batch))
}

fn write(batch: Batch) -> Action {
    Action::Write {
        batch,
        receipts: Vec::new(),
        counts: None,
        error: None,
    }
}
