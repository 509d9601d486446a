//! The mix `full`. One tenant floods the cluster until a resource is full: the disks, the memory, the disk limit of a
//! signal, or the store. A second, quiet tenant sends little.
//!
//! Each scenario checks the rules that must hold while the resource is full, and runs the commands of the runbook. It
//! then checks that service returns without a restart, and that the quiet tenant has lost nothing.

mod disks;
mod kinds;
mod rules;
mod site;
mod tenants;

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use serde_json::Value;
use tokio::runtime::Runtime;

pub use self::kinds::{Full, Signal};
use self::rules::{Judge, MEMORY};
use self::site::{LIMIT, MIB, NODES, Site};
use self::tenants::{Flood, LARGE_REQUEST_ITEMS, Quiet, is_stored};
use super::{ScenarioOptions, ScenarioResult};
use crate::store::{self, Condition, Store};
use crate::wait;
use crate::workload::now_ms;

/// The name of the mix.
pub const NAME: &str = "full";

const MEMORY_RUNBOOK: &str = include_str!("../../../../docs/operate/runbooks/QuorateMemoryShort.md");
const LIMIT_RUNBOOK: &str =
    include_str!("../../../../docs/operate/runbooks/QuorateRecordDiskLimitReached.md");
const BACKUP_PAGE: &str = include_str!("../../../../docs/operate/backup.md");
/// The memory budget of the nodes that are meant to run out of memory. The other nodes have the default.
const SMALL_BUDGET_BYTES: u64 = 256 * MIB;
const RECORD_LIMIT_BYTES: u64 = 16 * MIB;
const TEN_DAYS_MS: i64 = 10 * 86_400_000;
const POLL: Duration = Duration::from_millis(500);

/// Plays one scenario, and notes the rules that it breaks in `result`.
pub(super) fn play(full: Full, options: &ScenarioOptions, result: &mut ScenarioResult) -> Result<()> {
    let mut site = Site::new(options)?;
    let runtime = Runtime::new()?;
    let store = runtime.block_on(Store::start(&site.testbed.clients_address(), options.seed))?;
    configure(&mut site, full, &store);
    let played = start(&site, full).and_then(|()| {
        let mut judge = Judge {
            site: &site,
            quiet: Quiet::default(),
            result,
        };
        let played = play_on(&mut judge, full, &store, options.seed);
        judge.result.acked = judge.quiet.acknowledged.len() as u64;
        played
    });
    site.close()?;
    played
}

fn configure(site: &mut Site, full: Full, store: &Store) {
    let flush_interval = match full {
        Full::NoSpaceToFlush(_) => "1h",
        _ => "5s",
    };
    let setting = ("flush.interval".to_owned(), flush_interval.to_owned());
    site.testbed.add_settings(&[setting]);
    match full {
        Full::RecordLimit(_) | Full::LongLogs => {
            let keys = ["traces.max_disk_bytes", "logs.max_disk_bytes"];
            let settings = keys.map(|key| (key.to_owned(), RECORD_LIMIT_BYTES.to_string()));
            site.testbed.add_settings(&settings);
        }
        Full::Store => {
            let settings = store.settings(store::URL);
            site.testbed.add_settings(&settings);
            let variable = |(key, value): (String, String)| {
                (format!("QUORATE_{}", key.replace('.', "_").to_uppercase()), value)
            };
            site.variables = settings.into_iter().map(variable).collect();
        }
        _ => {}
    }
}

fn start(site: &Site, full: Full) -> Result<()> {
    for id in NODES {
        let is_small = matches!(full, Full::Memory(count) if id + count > 3);
        let budget = (
            "QUORATE_MEMORY_BUDGET_BYTES".to_owned(),
            SMALL_BUDGET_BYTES.to_string(),
        );
        site.testbed
            .start_node_with(id, is_small.then_some(budget).as_slice())?;
    }
    site.await_ready()
}

fn play_on(judge: &mut Judge<'_>, full: Full, store: &Store, seed: u64) -> Result<()> {
    wait::until_every(POLL, "the first writes", LIMIT, || judge.write_everywhere())?;
    let flood = |signal| Flood::new(signal, StdRng::seed_from_u64(seed));
    match full {
        Full::Disks(count, signal) => disks::some_are_full(judge, &mut flood(signal), count),
        Full::LittleBehind(signal) => disks::one_is_a_little_behind(judge, &mut flood(signal)),
        Full::DiskAndDeath(signal) => disks::one_is_full_and_one_dies(judge, &mut flood(signal)),
        Full::FloorAndDeath => disks::one_is_at_its_floor_and_one_dies(judge, &mut flood(Signal::Samples)),
        Full::NoSpaceToFlush(signal) => disks::one_has_no_space_to_flush(judge, &mut flood(signal)),
        Full::Expiry(signal) => disks::records_expire(judge, &mut flood(signal)),
        Full::Memory(count) => memory_runs_out(judge, &mut flood(Signal::Samples), count),
        Full::RecordLimit(signal) => limit_is_exceeded(judge, &mut flood(signal)),
        Full::LongLogs => disks::logs_grow(judge, &mut flood(Signal::Lines)),
        Full::Store => store_is_full(judge, &mut flood(Signal::Samples), store),
    }
}

/// Plays the scenario in which the last `count` nodes have a small memory budget and exceed it.
fn memory_runs_out(judge: &mut Judge<'_>, flood: &mut Flood, count: u64) -> Result<()> {
    let site = judge.site;
    let small: Vec<u64> = NODES.into_iter().filter(|id| *id + count > 3).collect();
    // Expect at most two nodes. Writes stop once a majority is short of memory, so the third node may never run short.
    let expected = small.len().min(2);
    let http = site.http(1)?;
    // A flush frees memory, so keep flooding whenever the nodes accept writes again.
    let mut keep_full = || {
        wait::until("nodes that are short of memory", LIMIT, || {
            let full = MEMORY.full_nodes(site)?;
            if full.len() >= expected {
                return Ok(full);
            }
            let response = flood.send(&http, LARGE_REQUEST_ITEMS)?;
            anyhow::bail!(
                "the nodes {full:?} are short, and the flood gets {}",
                response.status
            )
        })
    };
    judge.check_while_full(&MEMORY, &mut keep_full);
    let is_named = wait::until_every(POLL, "the tenant in the diagnosis", LIMIT, || {
        let printed = site.follow(MEMORY_RUNBOOK, "Diagnosis")?;
        ensure!(printed.contains("tenant=\"team-a\""), "{printed}");
        Ok(())
    });
    judge.expect("unexplained_refusal", is_named);
    let followed = site.follow(MEMORY_RUNBOOK, "Remedy").map(drop);
    if judge.expect("remedy_refused", followed) {
        judge.check_recovery(&MEMORY)?;
    }
    Ok(())
}

fn limit_is_exceeded(judge: &mut Judge<'_>, flood: &mut Flood) -> Result<()> {
    let site = judge.site;
    let http = site.http(1)?;
    let record = flood.signal.name().trim_end_matches('s');
    let figure = |id: u64, name: &str| site.http(id)?.figure(&format!("quorate_{record}_{name}"));
    wait::until("three deletions by the disk limit", LIMIT, || {
        flood.send(&http, LARGE_REQUEST_ITEMS)?;
        let deletions = NODES.map(|id| figure(id, "disk_limit_deletions_total"));
        let deletions = deletions.into_iter().sum::<Result<f64>>()?;
        ensure!(deletions >= 3.0, "there were {deletions}");
        Ok(())
    })?;

    // Send old records until they are refused. There may be room for some of them, but they must not displace the newer
    // records.
    let mut statuses = Vec::new();
    while statuses.last() != Some(&413) && statuses.len() < 3 * (RECORD_LIMIT_BYTES / MIB) as usize {
        statuses.push(
            flood
                .send_at(&http, LARGE_REQUEST_ITEMS, now_ms() - TEN_DAYS_MS)?
                .status,
        );
    }
    let is_refused = statuses.last() == Some(&413);
    judge.expect(
        "history_accepted",
        is_refused
            .then_some(())
            .with_context(|| format!("it gets {statuses:?}")),
    );

    let late = Quiet::write_late(&http, flood.signal, now_ms() - TEN_DAYS_MS)?;
    judge.expect(
        "harms_others",
        is_stored(&late).then_some(()).with_context(|| late.text()),
    );

    let is_bounded = wait::until_every(POLL, "the disk limit", LIMIT, || {
        for id in NODES {
            let bytes = figure(id, "disk_bytes")?;
            // Allow twice the limit. Replicas divide their records into blocks differently, and erase a block only once
            // half of it has expired.
            ensure!(
                bytes <= 2.0 * RECORD_LIMIT_BYTES as f64,
                "node {id} has {bytes} bytes"
            );
        }
        Ok(())
    });
    judge.expect("over_limit", is_bounded);
    let served = judge.write_everywhere();
    judge.expect("harms_others", served);
    for heading in ["Diagnosis", "Remedy"] {
        judge.expect("remedy_refused", site.follow(LIMIT_RUNBOOK, heading).map(drop));
    }
    judge.check_data()
}

fn store_is_full(judge: &mut Judge<'_>, flood: &mut Flood, store: &Store) -> Result<()> {
    let site = judge.site;
    flood.send(&site.http(1)?, 10)?;
    for _ in 0..3 {
        judge.write_everywhere()?;
        site.run("quorate backup create")?;
    }
    store.set(Condition::Full);
    let served = judge.write_everywhere();
    judge.expect("harms_others", served);
    let (is_made, printed) = site.try_run("quorate backup create")?;
    let is_explained = !is_made && printed.contains("no space left");
    judge.expect("unexplained_refusal", is_explained.then_some(()).context(printed));

    let deletion = "quorate tsdb delete --match '{job=\"batch\"}' --tenant team-a --yes";
    let (is_deleted, printed) = site.try_run(deletion)?;
    let is_explained = !is_deleted && printed.contains("no space left") && printed.contains("--no-backup");
    judge.expect("unexplained_refusal", is_explained.then_some(()).context(printed));
    judge.expect(
        "remedy_refused",
        site.run(&format!("{deletion} --no-backup")).map(drop),
    );

    let names = || {
        let listed: Value = serde_json::from_str(&site.run("quorate backup list --json 2>/dev/null")?)?;
        let backups = listed.as_array().context("the backups are not a list")?;
        let names = backups.iter().filter_map(|backup| backup["backup"].as_str());
        anyhow::Ok(Vec::from_iter(names.map(str::to_owned)))
    };
    let before = names()?;
    let [oldest, second, _] = &before[..] else {
        anyhow::bail!("the store has the backups {before:?}");
    };
    let page = BACKUP_PAGE.replace("BACKUPS", &format!("{oldest},{second}"));
    let freed = site.follow(&page, "When the store is full").and_then(|_| {
        let after = names()?;
        ensure!(after == before[2..], "the store has the backups {after:?}");
        Ok(())
    });
    judge.expect("remedy_refused", freed);

    store.set(Condition::Working);
    let verified = site
        .run("quorate backup create")
        .and_then(|_| site.run("quorate backup verify"));
    judge.expect("stuck", verified.map(drop));
    judge.check_data()
}
