//! A cluster that runs all workloads that have a checker, from its bootstrap to the verdict.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use quorate_client::{Client, MembershipStatus};

use super::change::{Change, POLL, Progress};
use super::figures::{Moved, Traffic};
use super::machines::{LIMIT, Machines, Programs, Shape};
use super::survey;
use crate::checker::scrapes::has_two_kills;
use crate::checker::{Verdict, Violation, check_notifications};
use crate::cluster::client_of_all;
use crate::history::{Recorder, Signal};
use crate::report::say;
use crate::workload::alerts::Alerts;
use crate::workload::deltas::Deltas;
use crate::workload::records::{self, Records};
use crate::workload::scrapes::Scrapes;
use crate::workload::{self, Load, RetentionWorkload, Workload, WorkloadOptions, now_ms};
use crate::{readback, wait};

/// The tenant of scrapes, alerts and deltas. The history doesn't have their samples.
const TENANT: &str = "monitored";
/// The samples per second that the base workload of small writers and their queries sends. Any higher rate is added as
/// bulk load.
const BASE_RATE: u64 = 800;
/// The pause between two requests of a client that sends lines.
const LINE_PAUSE: Duration = Duration::from_millis(400);

/// How much load a run has.
#[derive(Debug, Clone, Copy)]
pub(super) struct Demand {
    /// The rate of samples. At least [`BASE_RATE`] are sent.
    pub(super) samples_per_second: u64,
    pub(super) targets: u64,
    /// How many alerts are beginning or ending at any time.
    pub(super) alerts: u64,
    /// Whether the run also deletes series and sends lines. Both would distort a measurement.
    pub(super) deletes: bool,
    pub(super) seed: u64,
}

/// A cluster under load.
#[derive(Debug)]
pub(super) struct Run {
    pub(super) machines: Machines,
    pub(super) recorder: Recorder,
    /// A client of all machines, for [`TENANT`].
    client: Client,
    workload: Workload,
    bulk: Option<Load>,
    retention: Option<RetentionWorkload>,
    lines: Option<Records>,
    scrapes: Scrapes,
    alerts: Alerts,
    deltas: Deltas,
    /// The time from which every cycle has to be scraped.
    began_ms: i64,
}

impl Run {
    /// Bootstraps a cluster of three nodes and starts the load. If `programs.from` is set, the cluster begins on that
    /// release and is upgraded under load.
    pub(super) async fn start(
        programs: &Programs,
        shape: Shape,
        demand: Demand,
        directory: &Path,
    ) -> Result<Run> {
        std::fs::create_dir_all(directory)?;
        let recorder = Recorder::to_file(&directory.join("history.jsonl.zst"))?;
        let mut machines = Machines::bootstrap(programs, shape, directory, &recorder)?;
        let nodes = machines.addresses();
        let retention = if demand.deletes {
            Some(RetentionWorkload::start_with_fixed_limit(&nodes, demand.seed, &recorder).await?)
        } else {
            None
        };
        let base = WorkloadOptions {
            samples_per_second: BASE_RATE,
            shards: shape.shards,
            seed: demand.seed,
        };
        let workload = workload::start_without_probes(&nodes, base, &recorder)?;
        let bulk = match demand.samples_per_second.saturating_sub(BASE_RATE) {
            0 => None,
            rate => Some(Load::start_many(&nodes, rate, &recorder)?),
        };
        let client = client_of_all(&nodes).tenant(TENANT).connect()?;
        let scrapes = Scrapes::start(&client, TENANT, demand.targets).await?;
        scrapes.await_up(&client, 0).await?;
        if programs.from.is_some() {
            machines.upgrade(&programs.binary).await.context("the upgrade")?;
            scrapes.await_up(&client, now_ms()).await?;
        }
        // Start the lines only now, because the cluster refuses them until the upgrade is finalized.
        let lines = if demand.deletes {
            Some(Records::start(Signal::Lines, &nodes, LINE_PAUSE, demand.seed, &recorder).await?)
        } else {
            None
        };
        Ok(Run {
            alerts: Alerts::start(&client, "127.0.0.1", demand.alerts).await?,
            deltas: Deltas::start(&nodes, TENANT),
            began_ms: now_ms(),
            machines,
            recorder,
            client,
            workload,
            bulk,
            retention,
            lines,
            scrapes,
        })
    }

    /// Returns the status from a node that sees all running members as up.
    pub(super) async fn membership(&mut self) -> Result<MembershipStatus> {
        let machines = &mut self.machines;
        wait::until_async("a status of all nodes", LIMIT, async || {
            let status = machines.membership().await?;
            let mut members = status.members.iter();
            let down = members.find(|member| machines.is_running(member.id) && !member.up);
            ensure!(down.is_none(), "{down:?} is down");
            Ok(status)
        })
        .await
    }

    /// Makes a change, and waits until neither replicas nor leaders move. Prints and returns what was moved.
    pub(super) async fn measure(&mut self, change: Change) -> Result<Moved> {
        let mut traffic = Traffic::new(self.membership().await?);
        let began = Instant::now();
        let name = change.to_string();
        let mut progress = Progress::begin(change, &mut self.machines).await?;
        let after = loop {
            let status = progress.next(&mut self.machines, POLL).await?;
            traffic.note(&status);
            if progress.is_complete(&status, &self.machines) && status.leader_moves.is_empty() {
                break status;
            }
        };
        progress.finish(&mut self.machines)?;
        let moved = traffic.moved(&after);
        say(format_args!(
            "{name}: {:.0} s; {moved}",
            began.elapsed().as_secs_f64()
        ));
        Ok(moved)
    }

    /// Leaves the cluster alone for the given time, and returns how many replicas it moved although nothing changed.
    pub(super) async fn rest(&mut self, time: Duration) -> Result<usize> {
        let mut traffic = Traffic::new(self.membership().await?);
        let until = Instant::now() + time;
        while Instant::now() < until {
            tokio::time::sleep(POLL).await;
            self.machines.reap()?;
            traffic.note(&self.membership().await?);
        }
        Ok(traffic.copies())
    }

    /// Stops the load and runs all checkers. Every member has to run. An error means that the cluster could not be checked.
    pub(super) async fn check(mut self) -> Result<Verdict> {
        let span = (self.began_ms, now_ms());
        let bulk = async {
            match self.bulk {
                Some(bulk) => bulk.stop().await,
                None => Ok(()),
            }
        };
        let retention = async {
            match self.retention {
                Some(retention) => retention.stop().await,
                None => Ok(()),
            }
        };
        let (mut violations, ..) = tokio::try_join!(
            self.deltas.check(&self.client),
            self.alerts.stop(),
            self.workload.stop(),
            retention,
            bulk
        )?;
        self.scrapes.await_up(&self.client, span.1).await?;
        let mut cycles = self.scrapes.check(span).await?;
        let kills_ms = &self.machines.kills_ms;
        let is_excused = |broken: &mut Violation| matches!(broken, Violation::Cycle { rule: "gap", time_ms, .. } if has_two_kills(*time_ms, kills_ms));
        let killed_twice = cycles.violations.extract_if(.., is_excused).count();
        say(format_args!(
            "scrapes: {} cycles stored, {} missed or wrong, {killed_twice} more empty after two kills, and {} more \
             incomplete in {} stalls of the cluster",
            cycles.stored,
            cycles.violations.len(),
            cycles.excused,
            cycles.stalls
        ));
        violations.extend(cycles.violations);
        self.client.set_rules("rules.yml", "").await?;
        self.scrapes.remove().await?;
        if let Some(lines) = self.lines {
            lines.stop().await?;
            records::read_back(Signal::Lines, &self.machines.running(), &self.recorder, LIMIT).await?;
        }
        violations.extend(survey::check(&self.machines).await?);

        let events = self.alerts.events();
        say(format_args!(
            "notifications: {} expected, {} lost, {} repeated",
            events.len(),
            events.values().filter(|received| received.is_empty()).count(),
            events.values().filter(|received| received.len() > 1).count()
        ));
        violations.extend(check_notifications(&events, &self.machines.kills_ms));

        // Delete the series that are not in the history, because the rule `owner` compares everything in the shards
        // with the history.
        self.client
            .delete_series(&["{__name__!=''}".to_owned()], None, None)
            .await?;
        let mut verdict = readback::final_check(&self.machines.running(), &self.recorder, LIMIT).await?;
        self.recorder.finish()?;
        self.machines.reap()?;
        verdict.blame_all(violations);
        say(format_args!("samples: {verdict}"));
        Ok(verdict)
    }
}
