//! How each mistake is made, and which data the cluster may lose because of it.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use rand::RngExt as _;

use super::files;
use super::scenarios::{CleanUp, Images, Moments, Newest, Reach, Scenario, Taken};
use super::stage::{NODES, Stage, WAIT_LIMIT};
use crate::checker::{Allowance, Span};
use crate::testbed::Peer;
use crate::wait;

/// The time after which the other nodes have recorded that a node has progressed beyond its disk image. They need 2 s,
/// and more on a busy machine.
const KNOWN_AFTER: Duration = Duration::from_secs(6);
/// The number of entries in a long log. It exceeds the maximum lag with which openraft still lets a learner become a
/// voter.
const LONG_LOG: u64 = 5_500;
/// The bandwidth from each node to a node with an empty disk. It is so low that replicating a long log of small entries
/// takes seconds, like a log of gigabytes over a real link.
const REFILL_KBIT_PER_S: u32 = 2_000;

/// A mistake that was made. All nodes have been started since.
#[derive(Debug, Default)]
pub(super) struct Mistake {
    pub(super) allowance: Allowance,
    /// The nodes that are allowed to exit because of the mistake. Nodes with newer data come first.
    pub(super) may_stop: Vec<u64>,
    /// The node that has the only copy of some samples, and a time. That node has all writes that were acknowledged
    /// before this time.
    pub(super) only_copy: Option<(u64, u64)>,
    /// Whether the disks are intact and merely old, so that the operator can repair the cluster with `accept-rollback`.
    pub(super) is_rollback: bool,
}

/// Makes the mistake of a scenario on a cluster that runs.
pub(super) fn make(stage: &mut Stage, scenario: Scenario) -> Result<Mistake> {
    match scenario {
        Scenario::Images(images) if images.nodes == 1 => one_image(stage, images),
        Scenario::Images(images) if images.nodes == 2 => two_images(stage, images),
        Scenario::Images(images) => all_images(stage, images),
        Scenario::YoungImages => young_images(stage),
        Scenario::DisksInTurn => disks_in_turn(stage),
        Scenario::CleanUp(what, Reach::One(newest)) => clean_up_one(stage, what, newest),
        Scenario::CleanUp(CleanUp::SegmentCut, Reach::All) => cut_all_to_one_moment(stage),
        Scenario::CleanUp(what, Reach::All) => clean_up_all(stage, what),
        Scenario::BootstrappedAgain(newest) => bootstrap_again(stage, newest),
        Scenario::Archive(_) | Scenario::Full(_) => bail!("{scenario} is played without a stage"),
    }
}

/// Takes disk images of the nodes `ids` at the same moment. The node `away` is taken down before they resume, so it
/// never learns that they have progressed beyond their images.
fn take_images(stage: &mut Stage, ids: &[u64], taken: Taken, away: Option<u64>) -> Result<()> {
    match taken {
        Taken::Stopped => stage.take_down(ids)?,
        Taken::Paused => ids.iter().try_for_each(|id| stage.testbed.pause(*id))?,
    }
    ids.iter().try_for_each(|id| stage.take_image(*id))?;
    away.map_or(Ok(()), |id| stage.take_down(&[id]))?;
    match taken {
        Taken::Stopped => stage.start(ids)?,
        Taken::Paused => ids.iter().try_for_each(|id| stage.testbed.resume(*id))?,
    }
    ids.iter().try_for_each(|id| stage.await_ready(*id))
}

/// Waits until the running nodes know that the imaged nodes have progressed beyond their images. In half of the runs,
/// it first makes `leader` lead all shards. That way the entries that will be lost may have lower, equal or higher
/// terms than the entries that replace them.
fn age_images(stage: &mut Stage, leader: u64) -> Result<()> {
    let since = Instant::now();
    if stage.rng.random() {
        stage.write_for_a_while()?;
        stage.lead_from(leader)?;
    }
    stage.let_age(since, KNOWN_AFTER)
}

/// Starts the nodes `old`, writes to them unless one of them refuses, and only then starts `newest`.
fn start_without(stage: &mut Stage, old: [u64; 2], newest: u64) -> Result<()> {
    stage.observe()?;
    stage.start(&old)?;
    write_unless_refused(stage, &old);
    stage.start(&[newest])
}

fn write_unless_refused(stage: &mut Stage, running: &[u64]) {
    let objects = |stage: &Stage| {
        !stage.ended().is_empty() || running.iter().any(|id| stage.first_error(*id).is_some())
    };
    // Don't fail if the writes stall. Nodes that notice the mistake may just wait for the third node instead of
    // refusing.
    if let Err(error) = stage.write_unless(objects) {
        stage.note(format_args!("{running:?} take no writes: {error:#}"));
    }
}

/// Takes a node down, and waits until the other nodes accept writes without it. They then have all acknowledged writes.
fn take_out(stage: &mut Stage, id: u64) -> Result<()> {
    stage.take_down(&[id])?;
    stage.write_for_a_while()
}

/// Describes a rollback. Writes since `from_us` may be lost. The nodes have to report the old images even if nothing is
/// lost.
fn rollback(from_us: u64, only_copy: (u64, u64), restored: &[u64]) -> Mistake {
    Mistake {
        allowance: Allowance {
            if_reported: Some(Span::since(from_us)),
            unknowable: None,
            needs_report: true,
        },
        may_stop: [&[only_copy.0], restored].concat(),
        only_copy: Some(only_copy),
        is_rollback: true,
    }
}

/// Describes a mistake in which the other nodes have to refuse the disk of node `id`. Nothing may be lost.
fn refused(id: u64) -> Mistake {
    Mistake {
        allowance: Allowance {
            needs_report: true,
            ..Allowance::default()
        },
        may_stop: vec![id],
        ..Mistake::default()
    }
}

fn one_image(stage: &mut Stage, images: Images) -> Result<Mistake> {
    let [restored, behind, newest] = stage.shuffled();
    let from_us = stage.caught_up(&NODES)?;
    let away = (images.newest == Newest::Away).then_some(behind);
    take_images(stage, &[restored], images.taken, away)?;
    age_images(stage, newest)?;
    if images.newest == Newest::Up {
        take_out(stage, restored)?;
        stage.restore(restored)?;
        stage.observe()?;
        stage.start(&[restored])?;
        return Ok(refused(restored));
    }
    let kept_us = stage.caught_up(&[newest])?;
    stage.take_down(&[restored, newest])?;
    stage.restore(restored)?;
    start_without(stage, [restored, behind], newest)?;
    Ok(rollback(from_us, (newest, kept_us), &[restored]))
}

/// Takes images of two nodes, the first no later than the second, and lets them age.
fn take_two_images(stage: &mut Stage, [older, newer, third]: [u64; 3], images: Images) -> Result<()> {
    if images.moments == Moments::One {
        take_images(stage, &[older, newer], images.taken, None)?;
    } else {
        take_images(stage, &[older], images.taken, None)?;
        stage.write_for_a_while()?;
        take_images(stage, &[newer], images.taken, None)?;
    }
    age_images(stage, third)
}

fn two_images(stage: &mut Stage, images: Images) -> Result<Mistake> {
    let [older, newer, newest] = stage.shuffled();
    let from_us = stage.recorder.now_us();
    take_two_images(stage, [older, newer, newest], images)?;
    let kept_us = restore_two(stage, [older, newer], newest, images.newest)?;
    Ok(rollback(from_us, (newest, kept_us), &[newer, older]))
}

/// Restores the images of two nodes and starts them. Returns a time such that `newest` has all writes that were
/// acknowledged before it.
fn restore_two(stage: &mut Stage, restored: [u64; 2], newest: u64, newest_state: Newest) -> Result<u64> {
    let kept_us = stage.caught_up(&[newest])?;
    match newest_state {
        Newest::Up => stage.take_down(&restored)?,
        Newest::Away => stage.take_down(&NODES)?,
    }
    restored.iter().try_for_each(|id| stage.restore(*id))?;
    match newest_state {
        Newest::Up => {
            stage.observe()?;
            stage.start(&restored)?;
        }
        Newest::Away => start_without(stage, restored, newest)?,
    }
    Ok(kept_us)
}

/// Restores two images that are too recent for the third node to recognize them as old. That node can notice the
/// mistake only if a new leader contradicts entries that it has committed, which requires entries of different terms.
fn young_images(stage: &mut Stage) -> Result<Mistake> {
    let [first, second, newest] = stage.shuffled();
    let terms = |stage: &Stage| {
        let shards = stage.shards_at(newest)?.into_iter();
        anyhow::Ok(
            shards
                .map(|shard| (shard.term, shard.leader_node == Some(newest)))
                .collect::<Vec<_>>(),
        )
    };
    stage.lead_from(newest)?;
    let from_us = stage.recorder.now_us();
    let before = terms(stage)?;
    take_images(stage, &[first, second], Taken::Paused, None)?;
    stage.write_for_a_while()?;
    if terms(stage)? != before || before.iter().any(|(_, leads)| !leads) {
        stage.note("a leader has changed, so both histories may use one term");
        age_images(stage, newest)?;
    }
    let kept_us = restore_two(stage, [first, second], newest, Newest::Away)?;
    Ok(rollback(from_us, (newest, kept_us), &[second, first]))
}

fn all_images(stage: &mut Stage, images: Images) -> Result<Mistake> {
    let [older, newer, newest] = stage.shuffled();
    let from_us = stage.recorder.now_us();
    let (mut mistake, last_us) = if images.moments == Moments::One {
        take_images(stage, &NODES, images.taken, None)?;
        let may_stop = NODES.to_vec();
        (
            Mistake {
                may_stop,
                is_rollback: true,
                ..Mistake::default()
            },
            from_us,
        )
    } else {
        take_two_images(stage, [older, newer, newest], images)?;
        let kept_us = stage.caught_up(&[newest])?;
        // Keep writing for a while, so that the entries are on the node's disk. A replica may apply an entry before it
        // has written the entry to its log.
        stage.write_for_a_while()?;
        take_images(stage, &[newest], images.taken, None)?;
        (rollback(from_us, (newest, kept_us), &[newer, older]), kept_us)
    };
    stage.write_for_a_while()?;
    stage.take_down(&NODES)?;
    NODES.into_iter().try_for_each(|id| stage.restore(id))?;
    // No disk has a trace of the writes after the newest image, so no node can notice their loss.
    mistake.allowance.unknowable = Some(Span {
        from_us: last_us,
        until_us: stage.recorder.now_us(),
    });
    match images.newest {
        Newest::Up => {
            stage.observe()?;
            stage.start(&NODES)?;
        }
        Newest::Away => start_without(stage, [older, newer], newest)?,
    }
    Ok(mistake)
}

fn disks_in_turn(stage: &mut Stage) -> Result<Mistake> {
    stage.lengthen_logs(LONG_LOG)?;
    stage.observe()?;
    for (turn, id) in stage.shuffled().into_iter().enumerate() {
        // Kill the node, because an orchestrator doesn't wait for the graceful shutdown of a machine that it replaces.
        stage.testbed.kill(id)?;
        for other in NODES {
            stage.testbed.uncap_rate(other)?;
            // Limit the bandwidth only while the first node is refilled. The log grows during a slow refill, so each
            // further refill would take twice as long.
            if turn == 0 {
                stage
                    .testbed
                    .cap_rate(other, &[Peer::Node(id)], REFILL_KBIT_PER_S)?;
            }
        }
        stage.replace_disk(id)?;
        if let Err(error) = stage.await_ready(id) {
            // Only log the error. The final check finds out whether the cluster still works.
            stage.note(format_args!("{error:#}"));
            break;
        }
    }
    for id in NODES {
        stage.testbed.uncap_rate(id)?;
    }
    Ok(Mistake::default())
}

fn clean_up(stage: &mut Stage, id: u64, what: CleanUp) -> Result<()> {
    let done = files::clean_up(&stage.data(id)?, what, &mut stage.rng)?;
    stage.note(format_args!("clean-up of {id}: {done}"));
    Ok(())
}

/// Returns what may be lost in a clean-up that removes entries from a majority. Nothing may be lost if only `IDENTITY`
/// is removed, because all entries are still there.
fn allowance_of(what: CleanUp, from_us: u64) -> Allowance {
    Allowance {
        if_reported: (what != CleanUp::Identity).then_some(Span::since(from_us)),
        unknowable: None,
        needs_report: what != CleanUp::Identity,
    }
}

fn clean_up_one(stage: &mut Stage, what: CleanUp, newest_state: Newest) -> Result<Mistake> {
    let [cleaned, behind, newest] = stage.shuffled();
    if newest_state == Newest::Up {
        stage.let_age(Instant::now(), KNOWN_AFTER)?;
        take_out(stage, cleaned)?;
        clean_up(stage, cleaned, what)?;
        stage.observe()?;
        stage.start(&[cleaned])?;
        let mut mistake = refused(cleaned);
        mistake.allowance.needs_report = what != CleanUp::Identity;
        return Ok(mistake);
    }
    let from_us = stage.caught_up(&[behind])?;
    stage.take_down(&[behind])?;
    stage.let_age(Instant::now(), KNOWN_AFTER)?;
    let kept_us = stage.caught_up(&[newest])?;
    stage.take_down(&[cleaned, newest])?;
    clean_up(stage, cleaned, what)?;
    start_without(stage, [cleaned, behind], newest)?;
    Ok(Mistake {
        allowance: allowance_of(what, from_us),
        may_stop: vec![newest, cleaned],
        only_copy: Some((newest, kept_us)),
        is_rollback: false,
    })
}

fn clean_up_all(stage: &mut Stage, what: CleanUp) -> Result<Mistake> {
    if what == CleanUp::Identity {
        // Replace two disks first, so that their replica ids change. A second bootstrap assigns the original replica
        // ids again, which does harm only if the ids have changed since.
        for id in stage.shuffled().into_iter().take(2) {
            stage.take_down(&[id])?;
            stage.replace_disk(id)?;
            stage.await_complete()?;
        }
    }
    stage.let_age(Instant::now(), KNOWN_AFTER)?;
    stage.take_down(&NODES)?;
    NODES.into_iter().try_for_each(|id| clean_up(stage, id, what))?;
    stage.observe()?;
    stage.start(&NODES)?;
    Ok(Mistake {
        allowance: allowance_of(what, 0),
        may_stop: NODES.to_vec(),
        ..Mistake::default()
    })
}

/// Cuts the logs of all nodes back to the same moment. The remaining logs are consistent, so no node contradicts
/// another, and only their synced lengths reveal the loss.
fn cut_all_to_one_moment(stage: &mut Stage) -> Result<Mistake> {
    stage.write_for_a_while()?;
    NODES.into_iter().try_for_each(|id| stage.testbed.pause(id))?;
    let mut segments = Vec::new();
    for id in NODES {
        segments.push(files::largest_segment(&stage.data(id)?)?);
    }
    NODES.into_iter().try_for_each(|id| stage.testbed.resume(id))?;
    stage.let_age(Instant::now(), KNOWN_AFTER)?;
    stage.take_down(&NODES)?;
    for (path, ends) in segments {
        files::cut(&path, *ends.last().context("a segment has no record")?)?;
        stage.note(format_args!("{} keeps {} records", path.display(), ends.len()));
    }
    stage.observe()?;
    stage.start(&NODES)?;
    Ok(Mistake {
        allowance: allowance_of(CleanUp::SegmentCut, 0),
        may_stop: NODES.to_vec(),
        ..Mistake::default()
    })
}

/// Bootstraps the cluster again, and gives one node its old disk back. The history restarts with the second cluster, so
/// a sample of the first cluster counts as a sample that nobody has sent.
fn bootstrap_again(stage: &mut Stage, newest_state: Newest) -> Result<Mistake> {
    let [old, other, newest] = stage.shuffled();
    stage.write_for_a_while()?;
    stage.stop_workload()?;
    stage.take_down(&NODES)?;
    stage.take_image(old)?;
    NODES.into_iter().try_for_each(|id| stage.wipe(id))?;
    stage.bootstrap()?;
    take_out(stage, old)?;
    stage.restore(old)?;
    match newest_state {
        Newest::Up => {
            stage.observe()?;
            stage.start(&[old])?;
        }
        Newest::Away => {
            stage.take_down(&[other, newest])?;
            // Start another node first. A node that reaches no peer can't know that its disk is old, and would answer
            // `local` reads from it.
            stage.start(&[other])?;
            wait::until("a node to answer alone", WAIT_LIMIT, || stage.shards_at(other))?;
            stage.observe()?;
            stage.start(&[old])?;
            write_unless_refused(stage, &[old, other]);
            stage.start(&[newest])?;
        }
    }
    Ok(refused(old))
}
