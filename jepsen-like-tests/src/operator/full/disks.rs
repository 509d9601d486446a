//! The scenarios in which disks fill up.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};

use super::kinds::Signal;
use super::rules::{DISK, Judge, check_readiness};
use super::site::{LIMIT, MIB, NODES, RESERVE_BYTES, Site};
use super::tenants::{Flood, LARGE_REQUEST_ITEMS, Quiet, is_stored};
use crate::wait;

const RUNBOOK: &str = include_str!("../../../../docs/operate/runbooks/QuorateDiskReserveReached.md");
/// The number of requests, of about 1 MB each, that the flooding tenant stores before the disks are filled. Deleting
/// them frees the disks.
const FLOOD_REQUESTS: usize = 40;
/// How far the free space of a full disk is below its reserve.
const DEFICIT_BYTES: u64 = 4 * MIB;
/// An amount of free space that is smaller than the flood's data in any group, so that no flush fits.
const TOO_LITTLE_TO_FLUSH_BYTES: u64 = 6 * MIB;
/// An amount of free space above the reserve that is several times the disk limit of a signal.
const SMALL_HEADROOM_BYTES: u64 = 96 * MIB;
/// The number of requests after which a node with a full disk has stopped accepting entries, and has fallen behind.
const REQUESTS_TO_FALL_BEHIND: usize = 16;
/// A number of entries that exceeds the number that a leader keeps for a lagging follower.
const ENTRIES_TO_PURGE: usize = 700;
/// An amount of free space that is half of the disk floor. The floor is a quarter of the reserve, and below it a node
/// stops even the work that would free space.
const BELOW_FLOOR_BYTES: u64 = RESERVE_BYTES / 8;
/// The time without newly freed space after which a node is assumed to have nothing left to trim. A node that is low on
/// disk space trims its logs every second.
const TRIMMED_AFTER: Duration = Duration::from_secs(4);
const POLL: Duration = Duration::from_millis(500);

/// Stores requests of the flood through a node. Failed requests are retried, because some fail while leaders move or
/// heads are flushed.
fn store(site: &Site, flood: &mut Flood, through: u64, requests: usize, items: usize) -> Result<()> {
    let http = site.http(through)?;
    for _ in 0..requests {
        wait::until("a request of the flood", LIMIT, || {
            let response = flood.send(&http, items)?;
            ensure!(is_stored(&response), "{} {}", response.status, response.text());
            Ok(())
        })?;
    }
    Ok(())
}

/// Fills the disks of the nodes `full` until only `left_bytes` are free, as another program would. A flush frees some
/// space, so callers repeat this.
fn fill(site: &Site, full: &[u64], left_bytes: u64) -> Result<()> {
    for id in full {
        site.testbed.fill_disk(*id, left_bytes)?;
    }
    Ok(())
}

/// Repeatedly fills a node's disk until only `left_bytes` are free. It stops when the node can't free any more space by
/// trimming its logs.
fn fill_for_good(site: &Site, id: u64, left_bytes: u64) -> Result<()> {
    let mut filled_at = Instant::now();
    wait::until_every(POLL, "a disk that stays full", LIMIT, || {
        if site.testbed.free_bytes(id)? > left_bytes + MIB {
            site.testbed.fill_disk(id, left_bytes)?;
            filled_at = Instant::now();
        }
        ensure!(
            filled_at.elapsed() >= TRIMMED_AFTER,
            "node {id} still frees space"
        );
        Ok(())
    })
}

/// Refills the disks of the nodes `full`, so that their free space is a little below the reserve. Returns these nodes.
fn keep_full(site: &Site, full: &[u64]) -> Result<Vec<u64>> {
    fill(site, full, RESERVE_BYTES - DEFICIT_BYTES)?;
    Ok(full.to_vec())
}

/// Stores the flood, and makes the disks of the nodes `full` reach their reserve while it continues.
fn flood_disks(site: &Site, flood: &mut Flood, full: &[u64]) -> Result<()> {
    store(site, flood, 1, FLOOD_REQUESTS, LARGE_REQUEST_ITEMS)?;
    fill(site, full, RESERVE_BYTES + DEFICIT_BYTES)?;
    let http = site.http(1)?;
    wait::until("full disks", LIMIT, || {
        let response = flood.send(&http, LARGE_REQUEST_ITEMS)?;
        let found = DISK.full_nodes(site)?;
        ensure!(
            !found.is_empty(),
            "no disk is full; the flood gets {}",
            response.status
        );
        Ok(())
    })?;
    wait::until("all those disks to be full", LIMIT, || {
        keep_full(site, full)?;
        let found = DISK.full_nodes(site)?;
        ensure!(found == full, "the nodes {found:?} are full");
        Ok(())
    })?;
    site.note(format_args!("the disks of the nodes {full:?} are full"));
    Ok(())
}

/// Continues the flood until node 3, whose disk is full, refuses the flood's entries.
fn leave_behind(site: &Site, flood: &mut Flood) -> Result<()> {
    for _ in 0..REQUESTS_TO_FALL_BEHIND {
        keep_full(site, &[3])?;
        store(site, flood, 1, 1, LARGE_REQUEST_ITEMS)?;
    }
    Ok(())
}

/// Makes node 3 fall behind, with nothing left to trim from its logs. Otherwise trimming would free space for a moment,
/// and the node would catch up.
fn leave_behind_for_good(site: &Site, flood: &mut Flood) -> Result<()> {
    fill_for_good(site, 3, RESERVE_BYTES - DEFICIT_BYTES)?;
    leave_behind(site, flood)?;
    fill_for_good(site, 3, RESERVE_BYTES - DEFICIT_BYTES)
}

/// Checks that the other nodes purge the entries that node 3 lacks because its disk is full, just as they would if node
/// 3 were dead.
fn check_purges(site: &Site, flood: &mut Flood) -> Result<()> {
    let group = match flood.signal {
        Signal::Samples => 1,
        Signal::Spans => 131_072,
        Signal::Lines => 131_136,
    };
    let figure = |id: u64, name: &str| site.http(id)?.figure(&format!("{name}{{group=\"{group}\"}}"));
    let committed = figure(1, "quorate_group_applied_index")?;
    ensure!(committed > 0.0, "node 1 has applied nothing in group {group}");
    for _ in 0..ENTRIES_TO_PURGE {
        keep_full(site, &[3])?;
        store(site, flood, 1, 1, 8)?;
    }
    wait::until_every(POLL, "the purge of the log", Duration::from_secs(30), || {
        keep_full(site, &[3])?;
        for id in [1, 2] {
            let purged = figure(id, "quorate_group_purged_index")?;
            ensure!(
                purged >= committed,
                "node {id} has purged up to {purged}, and not {committed}"
            );
        }
        Ok(())
    })
}

/// Checks that node 3 becomes ready after a restart, although its disk is full and it refuses the entries that it
/// lacks.
fn check_restart(site: &Site) -> Result<()> {
    site.testbed.kill(3)?;
    site.testbed.start_node(3)?;
    wait::until_every(
        POLL,
        "the readiness of the full node",
        Duration::from_secs(60),
        || {
            keep_full(site, &[3])?;
            check_readiness(site, true)
        },
    )
}

/// Follows the runbook. Returns whether its commands have worked.
fn follow_runbook(judge: &mut Judge<'_>) -> bool {
    let follow = |heading| judge.site.follow(RUNBOOK, heading).map(drop);
    let followed = ["Diagnosis", "Remedy"].into_iter().try_for_each(follow);
    judge.expect("remedy_refused", followed)
}

/// Plays the scenario in which the disks of the last `count` nodes are full.
pub(super) fn some_are_full(judge: &mut Judge<'_>, flood: &mut Flood, count: u64) -> Result<()> {
    let site = judge.site;
    let full: Vec<u64> = NODES.into_iter().filter(|id| *id + count > 3).collect();
    flood_disks(site, flood, &full)?;
    judge.check_while_full(&DISK, &mut || keep_full(site, &full));
    if count == 1 {
        leave_behind(site, flood)?;
        judge.expect("pinned_log", check_purges(site, flood));
        judge.expect("two_decisions", check_restart(site));
    }
    if follow_runbook(judge) {
        judge.check_recovery(&DISK)?;
    }
    Ok(())
}

/// Plays the scenario in which node 3 is full, and its leaders still have the few entries that it lacks. It has to get
/// the deletion without a snapshot.
pub(super) fn one_is_a_little_behind(judge: &mut Judge<'_>, flood: &mut Flood) -> Result<()> {
    let site = judge.site;
    flood_disks(site, flood, &[3])?;
    leave_behind_for_good(site, flood)?;
    if follow_runbook(judge) {
        judge.check_recovery(&DISK)?;
    }
    Ok(())
}

/// Plays the scenario in which node 3 is full and behind, and node 1 dies. Nodes 2 and 3 must still be able to commit a
/// deletion.
pub(super) fn one_is_full_and_one_dies(judge: &mut Judge<'_>, flood: &mut Flood) -> Result<()> {
    let site = judge.site;
    flood_disks(site, flood, &[3])?;
    leave_behind_for_good(site, flood)?;
    site.testbed.kill(1)?;
    judge.check_while_full(&DISK, &mut || keep_full(site, &[3]));
    if !follow_runbook(judge) {
        return Ok(());
    }
    let served = wait::until_every(POLL, "writes on two nodes", LIMIT, || judge.write_everywhere());
    judge.expect("stuck", served);
    site.testbed.start_node(1)?;
    judge.check_recovery(&DISK)
}

/// Plays the scenario in which node 3 is behind and has no space to catch up, and node 1 dies. Nothing commits, so
/// requests must fail soon, with an error that names the disk of node 3.
pub(super) fn one_is_at_its_floor_and_one_dies(judge: &mut Judge<'_>, flood: &mut Flood) -> Result<()> {
    let site = judge.site;
    flood_disks(site, flood, &[3])?;
    leave_behind(site, flood)?;
    site.testbed.kill(1)?;
    site.testbed.kill(2)?;
    fill_for_good(site, 3, BELOW_FLOOR_BYTES)?;
    // Start node 2 again. It was killed only to make sure that it isn't the leader, because a leader that has committed
    // an entry in its term would still answer queries.
    site.testbed.start_node(2)?;
    let refused = wait::until_every(
        POLL,
        "a quick refusal of a query",
        Duration::from_secs(45),
        || {
            let response = Quiet::query(&site.http(3)?)?;
            let text = response.text();
            ensure!(
                response.status == 503 && text.contains(DISK.key),
                "{} {text}",
                response.status
            );
            Ok(())
        },
    );
    judge.expect("slow_refusal", refused);
    let refused = judge.check_refusals(&DISK, &[3]);
    judge.expect("unexplained_refusal", refused);
    let is_ready = site.http(3)?.get("/-/ready")?.status == 200;
    judge.expect(
        "two_decisions",
        (!is_ready).then_some(()).context("node 3 is ready"),
    );

    site.testbed.free_disk(3)?;
    let served = wait::until_every(POLL, "writes on two nodes", LIMIT, || {
        judge.write_everywhere()?;
        check_readiness(site, true)
    });
    judge.expect("stuck", served);
    site.testbed.start_node(1)?;
    judge.check_recovery(&DISK)
}

/// Plays the scenario in which another program takes nearly all space of node 3 while the flood is still in the logs.
/// The node must survive the flushes that its full disk and a deletion trigger.
pub(super) fn one_has_no_space_to_flush(judge: &mut Judge<'_>, flood: &mut Flood) -> Result<()> {
    let site = judge.site;
    store(site, flood, 1, FLOOD_REQUESTS, LARGE_REQUEST_ITEMS)?;
    fill(site, &[3], TOO_LITTLE_TO_FLUSH_BYTES)?;
    let log = site.testbed.log(3)?;
    wait::until_every(POLL, "a flush that waits", LIMIT, || {
        let is_waiting = std::fs::read_to_string(&log)?.contains("a flush waits");
        ensure!(is_waiting || !site.testbed.is_running(3), "no flush waits");
        Ok(())
    })?;
    if !site.testbed.is_running(3) {
        return judge.check_data();
    }
    judge.check_while_full(&DISK, &mut || Ok(vec![3]));
    site.testbed.free_disk(3)?;
    judge.check_recovery(&DISK)
}

/// Plays the scenario in which the flood stores more than the disks have left. Its entries must be trimmed from the
/// logs in time, so that the quiet tenant is still served.
pub(super) fn logs_grow(judge: &mut Judge<'_>, flood: &mut Flood) -> Result<()> {
    let site = judge.site;
    fill(site, &NODES, RESERVE_BYTES + SMALL_HEADROOM_BYTES)?;
    let requests = usize::try_from(2 * SMALL_HEADROOM_BYTES / MIB)?;
    // Without trimming, the logs would keep all of these entries, and fill the disks.
    let stored = store(site, flood, 1, requests, LARGE_REQUEST_ITEMS);
    if !judge.expect("pinned_log", stored) {
        return Ok(());
    }
    let served = wait::until_every(POLL, "the writes", Duration::from_secs(30), || {
        judge.write_everywhere()
    });
    judge.expect("pinned_log", served);
    judge.check_data()
}

/// Plays the scenario in which all disks are full, and a shorter retention makes the flood's records expire.
pub(super) fn records_expire(judge: &mut Judge<'_>, flood: &mut Flood) -> Result<()> {
    let site = judge.site;
    flood_disks(site, flood, &NODES)?;
    judge.check_while_full(&DISK, &mut || keep_full(site, &NODES));
    let shortened =
        site.run("quorate cluster limits set line_retention=1m span_retention=1m --tenant team-a --yes");
    if judge.expect("remedy_refused", shortened.map(drop)) {
        judge.check_recovery(&DISK)?;
    }
    Ok(())
}
