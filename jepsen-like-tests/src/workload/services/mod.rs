//! Uses each service of a cluster lightly, to check its availability. Each node gets readiness checks, writes, queries,
//! spans, lines and commands. Meanwhile the cluster evaluates a rule, sends notifications, scrapes discovered targets
//! and consumes from Kafka.

mod kafka;
mod requests;

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_client::{Client, ReadLevel};
use serde_json::json;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::alerts::Alerts;
use super::{now_ms, pages, records};
use crate::cluster::{Node, client_of, client_of_all};
use crate::history::{Observation, Recorder, Service, Task};
use crate::testbed::Testbed;
use crate::wait;
use requests::{Newest, Prober};

pub use kafka::Brokers;

/// The orchestrator's port for `http_sd_configs`. Each testbed has its own address, so ports can be fixed.
pub const DISCOVERY_PORT: u16 = 7410;
/// The orchestrator's ports of the Kafka brokers.
pub const BROKER_PORTS: [u16; 2] = [7411, 7412];

/// The tenant of these services. The checkers of samples ignore it.
const TENANT: &str = "availability";
/// The names of the metrics that the probes, the rule, the targets and Kafka's messages write.
const WRITTEN: &str = "written";
const EVALUATED: &str = "evaluated";
const SCRAPED: &str = "scraped";
const CONSUMED: &str = "consumed";

/// The number of scraped targets. It is high enough that every node most likely owns at least one.
const TARGETS: u32 = 16;
const TASK_INTERVAL: Duration = Duration::from_secs(1);
/// The interval of each kind of request at each node.
const INTERVALS: [(Service, Duration); 5] = [
    (Service::Write, Duration::from_millis(200)),
    (Service::Query, Duration::from_millis(500)),
    (Service::Spans, Duration::from_secs(1)),
    (Service::Lines, Duration::from_secs(1)),
    (Service::Command, Duration::from_secs(3)),
];
/// How long the services may take to start on a healthy cluster.
const START: Duration = Duration::from_secs(60);
/// The client that causes alerts tries another node after this time.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);

/// Running probes and tasks. They end when this is dropped.
#[derive(Debug)]
pub struct Services {
    client: Client,
    recorder: Recorder,
    alerts: Alerts,
    stop: watch::Sender<bool>,
    probes: JoinSet<Result<()>>,
    _servers: JoinSet<()>,
}

impl Services {
    /// Starts everything on a healthy cluster, and returns once all of it works.
    pub async fn start(testbed: &Testbed, brokers: Option<Brokers>, recorder: &Recorder) -> Result<Services> {
        let nodes = testbed.nodes();
        let host = testbed.clients_address();
        let client = client_of_all(&nodes).tenant(TENANT);
        let client = client.attempt_timeout(ATTEMPT_TIMEOUT).connect()?;
        // Switch span metrics off, because they would keep changing the shards while the replicas are compared.
        records::stop_metrics_of(&nodes, TENANT).await?;
        let servers = start_scraping(&client, &host).await?;
        let alerts = Alerts::start(&client, &host, 1).await?;
        let rules = format!(
            "groups: [{{name: probe, interval: {TASK_INTERVAL:?}, rules: [{{record: {EVALUATED}, expr: count({WRITTEN})}}]}}]"
        );
        client.set_rules("probe.yml", &rules).await?;

        let (stop, stopped) = watch::channel(false);
        let mut probes = JoinSet::new();
        let mut tasks = Vec::from_iter((0..TARGETS).map(Task::Target).chain([Task::Rule]));
        if let Some(mut brokers) = brokers {
            tasks.extend((0..kafka::PARTITIONS).map(Task::Partition));
            let stopped = stopped.clone();
            probes.spawn_blocking(move || {
                // The loop ends on a stop, and also when the channel closes, which happens when the services are
                // dropped.
                while stopped.has_changed().is_ok_and(|has_changed| !has_changed) {
                    brokers.produce()?;
                    std::thread::sleep(TASK_INTERVAL);
                }
                Ok(())
            });
        }
        let newest = Newest::default();
        for node in &nodes {
            let prober = Prober::new(node, &newest, recorder)?;
            probes.spawn(prober.clone().poll_readiness(stopped.clone()));
            for (service, interval) in INTERVALS {
                let what = format_args!("node {} to serve {service:?}", node.id);
                wait::until_async(what, START, async || prober.request(service, 0).await).await?;
                probes.spawn(prober.clone().probe(service, interval, stopped.clone()));
            }
        }
        wait::until_async("a result of every task", START, async || {
            let missing = tasks.iter().find(|task| !newest.lock().contains_key(task));
            ensure!(missing.is_none(), "{missing:?} has none");
            Ok(())
        })
        .await?;
        tasks.push(Task::Notifications);
        let groups = client.membership().await?.groups.into_iter();
        let voters = groups.map(|group| Vec::from_iter(BTreeSet::from_iter(group.voters)));
        recorder.observe(Observation::Began {
            at_ms: now_ms(),
            voters: Vec::from_iter(BTreeSet::from_iter(voters)),
            tasks,
        });
        Ok(Services {
            client,
            recorder: recorder.clone(),
            alerts,
            stop,
            probes,
            _servers: servers,
        })
    }

    /// Stops the probes, and the cluster's tasks. The cluster must be healed.
    pub async fn stop(mut self) -> Result<()> {
        self.recorder.observe(Observation::Ended);
        self.stop.send_replace(true);
        while let Some(ended) = self.probes.join_next().await {
            ended??;
        }
        let stopped = self.alerts.stop().await;
        // Only the first notification of each event counts as progress.
        for first in self.alerts.events().values().filter_map(|all| all.first()) {
            let seen_us = history_time_us(&self.recorder, first.at_ms);
            self.recorder.observe(Observation::Progress {
                task: Task::Notifications,
                due_us: seen_us,
                seen_us,
            });
        }
        stopped?;
        wait::until_async("the end of rules and scrapes", START, async || {
            for file in ["probe.yml", "rules.yml"] {
                self.client.set_rules(file, "").await?;
            }
            Ok(self.client.set_scrape_config(TENANT, "").await.map(drop)?)
        })
        .await
    }
}

/// Serves the targets and their discovery endpoint, and configures the cluster to scrape them.
async fn start_scraping(client: &Client, host: &str) -> Result<JoinSet<()>> {
    let targets = TcpListener::bind((host, 0)).await?;
    let mut servers = JoinSet::new();
    let address = targets.local_addr()?.to_string();
    let group = |unit: u32| {
        let unit = unit.to_string();
        json!({"targets": [address], "labels": {"instance": unit, "unit": unit}})
    };
    let groups = serde_json::Value::from_iter((0..TARGETS).map(group)).to_string();
    let discovery = TcpListener::bind((host, DISCOVERY_PORT)).await;
    let discovery = discovery.context("can't listen for discovery")?;
    servers.spawn(pages::serve(discovery, "application/json", move |_| {
        std::future::ready(Some(groups.clone()))
    }));
    servers.spawn(pages::serve(targets, "text/plain", |_| {
        std::future::ready(Some(format!("{SCRAPED} 1\n")))
    }));
    let config = format!(
        "scrape_configs: [{{job_name: discovered, scrape_interval: {TASK_INTERVAL:?}, \
         http_sd_configs: [{{url: 'http://{host}:{DISCOVERY_PORT}/', refresh_interval: {TASK_INTERVAL:?}}}]}}]"
    );
    client.set_scrape_config(TENANT, &config).await?;
    Ok(servers)
}

/// Converts a time of this machine's wall clock to a time of the history.
fn history_time_us(recorder: &Recorder, at_ms: i64) -> u64 {
    let age_us = (now_ms() - at_ms).max(0).unsigned_abs() * 1_000;
    recorder.now_us().saturating_sub(age_us)
}

/// Returns an observation of the data that the services have stored in the shards.
pub async fn stored(node: &Node, timeout: Duration) -> Result<Observation> {
    let client = client_of(node)?.with_timeout(timeout).with_tenant(TENANT)?;
    let mut stream = client
        .read_stream("{__name__!=''}", 0, i64::MAX / 2, ReadLevel::Linearizable)
        .await?;
    let mut series = BTreeSet::new();
    let mut samples = 0;
    while let Some(piece) = stream.next().await? {
        series.insert(piece.labels.to_string());
        samples += piece.sample_count() as u64;
    }
    let series = series.len() as u64;
    Ok(Observation::Stored { series, samples })
}
