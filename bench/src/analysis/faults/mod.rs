//! Diagnoses of faults in a running application. Each fault gets a copy of the application and a tenant, so that all
//! run at once. The node scrapes the services, and its own rules notice the symptoms at the front end.

mod causes;
mod http;
mod logger;
pub(super) mod logs;
mod metrics;
pub(super) mod service;
mod shop;
mod sync;

use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};
use serde_json::{Value, json};

use self::service::{SERVICES, Switch};
use self::shop::Shop;
use super::queries;
use super::ranking::{self, Diagnosis, Trial, Truth};
use super::report::{self, row};
use crate::measure::now_ms;
use crate::random::Random;
use crate::servers::{Product, Running};
use crate::tenant::Tenant;

/// How long to wait for an alert to fire, or for an earlier alert to resolve.
const ALERT_TIMEOUT: Duration = Duration::from_secs(60);
const TICK: Duration = Duration::from_secs(1);
/// The chance of a harmless change in each tick.
const HARMLESS_PERCENT: u64 = 12;

const RULES: [(&str, &str); 2] = [
    (
        "FrontendFailing",
        r#"sum by (job) (rate(http_requests_total{job="frontend",code="500"}[10s])) / sum by (job) (rate(http_requests_total{job="frontend"}[10s])) > 0.05"#,
    ),
    (
        "FrontendSlow",
        r#"histogram_quantile(0.9, sum by (job, le) (rate(http_request_duration_seconds_bucket{job="frontend"}[10s]))) > 0.25"#,
    ),
];

#[derive(Debug, Clone, Copy)]
enum Injection {
    Toggle(Switch),
    Kill,
    RemoveData,
    /// Activates the entry of `causes` that has the same name as the fault. The services' log lines are sent to the
    /// node.
    Cause,
}

/// A fault: its name, the service that causes it (the culprit), and what is done to that service.
type Fault = (&'static str, &'static str, Injection);

const FAULTS: [Fault; 10] = [
    ("slow-dependency", "payments", Injection::Toggle(Switch::SlowBank)),
    ("bad-release", "search", Injection::Toggle(Switch::BadRelease)),
    ("crash", "inventory", Injection::Kill),
    (
        "exhausted-pool",
        "orders",
        Injection::Toggle(Switch::LeakConnections),
    ),
    (
        "lock-contention",
        "inventory",
        Injection::Toggle(Switch::HoldLock),
    ),
    ("flushed-cache", "cache", Injection::Toggle(Switch::FlushCache)),
    ("leaked-files", "catalog", Injection::Toggle(Switch::LeakFiles)),
    ("load-surge", "importer", Injection::Toggle(Switch::Surge)),
    ("lost-volume", "database", Injection::RemoveData),
    ("stalled-queue", "mailer", Injection::Toggle(Switch::StallQueue)),
];

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// How long the application runs before its fault, in seconds.
    #[arg(long, default_value_t = 110)]
    healthy_seconds: u64,
    /// The time from when an alert fires until it is diagnosed, in seconds.
    #[arg(long, default_value_t = 0)]
    delay_seconds: u64,
    /// The seed of the load and of the harmless changes.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Print the first lines of each diagnosis.
    #[arg(long)]
    verbose: bool,
}

/// A copy of the application that the node scrapes and has rules for.
struct Experiment {
    fault: Fault,
    shop: Shop,
    tenant: Tenant,
    random: Random,
}

/// The alert that a fault has fired.
struct Fired {
    alert: String,
    after: Duration,
    diagnosis: Diagnosis,
    trial: Trial,
}

impl Experiment {
    fn start(fault: Fault, node: &Running, directory: &Path, mut random: Random) -> Result<Experiment> {
        let (name, ..) = fault;
        let folder = directory.join(name);
        let shop = Shop::start(&folder, &mut random)?;
        let job = |(job, address)| json!({"job_name": job, "static_configs": [{"targets": [address]}]});
        let jobs: Vec<Value> = shop.addresses.iter().map(job).collect();
        let file = folder.join("prometheus.yml");
        std::fs::write(
            &file,
            json!({"global": {"scrape_interval": "1s"}, "scrape_configs": jobs}).to_string(),
        )?;
        let mut apply = node.command()?;
        apply.args(["scrape", "apply", "--tenant", name]).arg(file);
        ensure!(
            apply.stdout(Stdio::null()).status()?.success(),
            "{apply:?} failed"
        );
        let tenant = Tenant::new(name, node.targets.clone());
        let rules = RULES.map(|(alert, expr)| json!({"alert": alert, "expr": expr, "for": "6s"}));
        tenant.put_rules(
            "shop",
            &json!({"name": "frontend", "interval": "2s", "rules": rules}),
        )?;
        Ok(Experiment {
            fault,
            shop,
            tenant,
            random,
        })
    }

    fn others(&self) -> Vec<&'static str> {
        Vec::from_iter(SERVICES.into_iter().filter(|name| *name != self.fault.1))
    }

    fn ship_lines(&mut self) -> Result<()> {
        if matches!(self.fault.2, Injection::Cause) {
            let path = "/api/v1/import/logs?labels=service_name&message=text";
            self.tenant.push(path, self.shop.new_lines()?.as_bytes())?;
        }
        Ok(())
    }

    /// Makes a harmless change to a random service. The culprit is never chosen, because only the fault may change its
    /// series.
    fn change_harmlessly(&mut self) -> Result<()> {
        let others = self.others();
        let switch = *self
            .random
            .pick(&[Switch::Verbose, Switch::Buffers, Switch::Backup]);
        let service = *self.random.pick(&others);
        self.shop.toggle(service, switch)
    }

    /// Lets the application run until `look` finds something or the time is up.
    fn run_until<T>(
        &mut self,
        limit: Duration,
        look: impl Fn(&Tenant) -> Result<Option<T>>,
    ) -> Result<Option<T>> {
        let deadline = Instant::now() + limit;
        while Instant::now() < deadline {
            if let Some(found) = look(&self.tenant)? {
                return Ok(Some(found));
            }
            if self.random.percent(HARMLESS_PERCENT) {
                self.change_harmlessly()?;
            }
            std::thread::sleep(TICK);
            self.ship_lines()?;
        }
        Ok(None)
    }

    fn run_for(&mut self, seconds: u64) -> Result<()> {
        self.run_until(Duration::from_secs(seconds), |_| Ok(None::<()>))
            .map(drop)
    }

    fn run(mut self, args: &Args) -> Result<Fired> {
        let (name, culprit, injection) = self.fault;
        self.run_for(args.healthy_seconds)?;
        let is_calm = self.run_until(ALERT_TIMEOUT, |tenant| {
            Ok(alerts(tenant)?.is_empty().then_some(()))
        })?;
        ensure!(
            is_calm.is_some(),
            "{name}: an alert is active without the fault; the machine is too busy"
        );
        // Make one harmless change at the same time as the fault, when it is most likely to mislead the diagnosis.
        self.change_harmlessly()?;
        match injection {
            Injection::Toggle(switch) => self.shop.toggle(culprit, switch)?,
            Injection::Kill => self.shop.kill(culprit)?,
            Injection::RemoveData => self.shop.remove_data(culprit)?,
            Injection::Cause => {
                // A harmless deployment also coincides with the fault.
                let others = self.others();
                let deployed = *self.random.pick(&others);
                self.shop.toggle(deployed, Switch::Deploy)?;
                self.shop.command(culprit, name)?;
            }
        }
        let injected = Instant::now();
        let firing = self.run_until(ALERT_TIMEOUT, |tenant| {
            let firing = alerts(tenant)?
                .into_iter()
                .find(|alert| alert["state"] == "firing");
            Ok(firing.and_then(|alert| Some(alert["labels"]["alertname"].as_str()?.to_owned())))
        })?;
        let alert = firing.ok_or_else(|| anyhow!("{name}: no alert has fired in {ALERT_TIMEOUT:?}"))?;
        let after = injected.elapsed();
        eprintln!("{name}: {alert} fires after {after:.0?}");
        self.run_for(args.delay_seconds)?;
        let diagnosis = Diagnosis::ask_or_miss(&self.tenant, &[("alert", &alert)])?;
        let mut trial = Trial {
            ranks: diagnosis.ranks(Truth {
                label: "job",
                culprit,
                alerting: "frontend",
            }),
            ..Trial::default()
        };
        // Count the series as of just before the fault, because a service that has crashed has few series now.
        let before_s = now_ms() / 1_000 - injected.elapsed().as_secs() as i64 - 2;
        for (labels, count) in queries::instant(&self.tenant, r#"count by (job) ({job!=""})"#, before_s)? {
            trial.series += count as usize;
            if labels["job"] == culprit {
                trial.culprit_series = count as usize;
            }
        }
        Ok(Fired {
            alert,
            after,
            diagnosis,
            trial,
        })
    }
}

/// The pending and firing alerts.
fn alerts(tenant: &Tenant) -> Result<Vec<Value>> {
    Ok(serde_json::from_value(
        tenant.get::<Value>("alerts", &[])?["alerts"].take(),
    )?)
}

/// Runs an experiment for each fault, all at once.
fn run_all(faults: &[Fault], args: &Args, directory: &Path) -> Result<Vec<Result<Fired>>> {
    let node = Product::QuorateAlone.start(directory)?;
    let mut random = Random::new(args.seed);
    let start = |fault: &Fault| Experiment::start(*fault, &node, directory, Random::new(random.bits()));
    let experiments: Vec<Experiment> = faults.iter().map(start).collect::<Result<_>>()?;
    eprintln!(
        "{} copies of {} services run for {} s ...",
        faults.len(),
        SERVICES.len(),
        args.healthy_seconds
    );
    let results: Vec<Result<Fired>> = std::thread::scope(|scope| {
        let threads: Vec<_> = experiments
            .into_iter()
            .map(|experiment| scope.spawn(|| experiment.run(args)))
            .collect();
        let results = threads
            .into_iter()
            .map(|thread| thread.join().map_err(|_| anyhow!("an experiment panicked"))?);
        results.collect()
    });
    node.stop()?;
    Ok(results)
}

pub(super) fn run(args: &Args, directory: &Path) -> Result<()> {
    let results = run_all(&FAULTS, args, directory)?;
    let mut rows = vec![row![
        "fault",
        "culprit",
        "alert",
        "after, s",
        "compared",
        "its line",
        "with similar",
        "among services"
    ]];
    let mut trials = Vec::new();
    let mut failure = None;
    for ((name, culprit, _), result) in FAULTS.into_iter().zip(results) {
        let Ok(fired) = result.map_err(|error| failure = Some(error)) else {
            rows.push(row![name, culprit, "failed"]);
            continue;
        };
        if args.verbose {
            fired.diagnosis.show(name);
        }
        let ranks = fired.trial.ranks;
        let [own, folded, service] = [ranks.own, ranks.folded, ranks.service].map(ranking::rank_or_none);
        rows.push(row![
            name,
            culprit,
            fired.alert,
            fired.after.as_secs(),
            fired.diagnosis.compared,
            own,
            folded,
            service
        ]);
        trials.push(fired.trial);
    }
    report::print(&rows);
    if let Some(error) = failure {
        return Err(error);
    }
    ranking::summarize(&trials);
    Ok(())
}
