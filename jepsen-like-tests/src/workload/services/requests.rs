//! The requests that probe one node. Only commands are retried. No request fails over to another node, because that
//! would hide a failure.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use parking_lot::Mutex;
use quorate_client::{Client, QueryOptions, ReadLevel, Series, SeriesData, Value};
use tokio::sync::watch;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{MissedTickBehavior, interval};

use super::{CONSUMED, EVALUATED, SCRAPED, TENANT, WRITTEN, history_time_us};
use crate::checker::REQUEST_TIMEOUT;
use crate::cluster::Node;
use crate::history::{Observation, Recorder, Service, Task};
use crate::http::Http;
use crate::lines;
use crate::spans::RequestKey;
use crate::workload::now_ms;

/// The number of series in a write. It is high enough for a write to reach all eight shards.
const SERIES: u32 = 64;
/// The timeout of a command. It is longer than the checker's time bound, so that the checker sees a command that hangs.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);
const READINESS_INTERVAL: Duration = Duration::from_millis(250);
/// A node that takes longer than this to respond counts as not ready, as it would for a load balancer.
const READINESS_TIMEOUT: Duration = Duration::from_secs(2);

/// For each task, the timestamp of the newest result that any node has returned.
pub(super) type Newest = Arc<Mutex<BTreeMap<Task, i64>>>;

/// A client of one node.
#[derive(Debug, Clone)]
pub(super) struct Prober {
    node: u64,
    client: Client,
    /// The client for commands. Unlike `client`, it retries a call that has failed.
    operator: Client,
    http: Http,
    readiness: Http,
    newest: Newest,
    recorder: Recorder,
}

impl Prober {
    pub(super) fn new(node: &Node, newest: &Newest, recorder: &Recorder) -> Result<Prober> {
        let client = node.client().tenant(TENANT).max_attempts(1);
        let client = client.timeout(REQUEST_TIMEOUT).attempt_timeout(REQUEST_TIMEOUT);
        Ok(Prober {
            node: node.id,
            client: client.connect()?,
            operator: node.client().timeout(COMMAND_TIMEOUT).connect()?,
            http: node.http_client(REQUEST_TIMEOUT),
            readiness: node.http_client(READINESS_TIMEOUT),
            newest: newest.clone(),
            recorder: recorder.clone(),
        })
    }

    /// Polls `/-/ready` until it is stopped.
    pub(super) async fn poll_readiness(self, stopped: watch::Receiver<bool>) -> Result<()> {
        while !*stopped.borrow() {
            let http = self.readiness.clone();
            let error = match spawn_blocking(move || http.get("/-/ready")).await? {
                Ok(response) if response.status == 200 => None,
                Ok(response) => Some(response.text().trim().to_owned()),
                Err(error) => Some(format!("{error:#}")),
            };
            let node = self.node;
            self.recorder.observe(Observation::Readiness { node, error });
            tokio::time::sleep(READINESS_INTERVAL).await;
        }
        Ok(())
    }

    /// Sends requests at a fixed rate, however long they take. Their timeout bounds how many are in flight.
    pub(super) async fn probe(
        self,
        service: Service,
        period: Duration,
        stopped: watch::Receiver<bool>,
    ) -> Result<()> {
        let mut ticks = interval(period);
        let mut in_flight = JoinSet::new();
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        for number in 1.. {
            ticks.tick().await;
            if *stopped.borrow() {
                break;
            }
            let prober = self.clone();
            in_flight.spawn(async move {
                let began_us = prober.recorder.now_us();
                let error = prober.request(service, number).await.err();
                prober.recorder.observe(Observation::Request {
                    node: prober.node,
                    service,
                    began_us,
                    error: error.map(|error| format!("{error:#}")),
                });
            });
            while let Some(ended) = in_flight.try_join_next() {
                ended?;
            }
        }
        in_flight.join_all().await;
        Ok(())
    }

    pub(super) async fn request(&self, service: Service, number: u32) -> Result<()> {
        match service {
            Service::Write => self.write().await,
            Service::Query => self.query().await,
            Service::Spans => self.store_spans(number).await,
            Service::Lines => self.store_lines(number).await,
            Service::Command => self.set_limit(number).await,
        }
    }

    /// Changes a limit of a tenant that stores nothing.
    async fn set_limit(&self, number: u32) -> Result<()> {
        let tenant = format!("commands-{}", self.node);
        let changes = [("max_series".to_owned(), Some(u64::from(number) + 1))];
        self.operator.set_limits(Some(&tenant), &changes).await?;
        Ok(())
    }

    async fn write(&self) -> Result<()> {
        let at_ms = now_ms();
        let series = (0..SERIES).map(|number| {
            let instance = format!("{}-{number}", self.node);
            Series::new(WRITTEN)
                .label("instance", instance)
                .sample(at_ms, 1.0)
        });
        let written = self.client.write(series.collect()).await?;
        ensure!(written.rejections.is_empty(), "{:?}", written.rejections);
        Ok(())
    }

    /// Reads the recent results of all tasks, and records those that are new.
    async fn query(&self) -> Result<()> {
        let query = format!("{{__name__=~'{EVALUATED}|{SCRAPED}|{CONSUMED}'}}[{REQUEST_TIMEOUT:?}]");
        let options = QueryOptions {
            read: ReadLevel::Linearizable,
            ..QueryOptions::default()
        };
        let Value::Matrix(results) = self.client.instant(&query, &options).await?.value else {
            anyhow::bail!("the result of {query} is no matrix");
        };
        for series in &results {
            let task = task_of(series).with_context(|| format!("{} belongs to no task", series.labels))?;
            let at_ms = series.samples().last().map_or(0, |sample| sample.timestamp_ms);
            let mut newest = self.newest.lock();
            let newest_ms = newest.entry(task).or_default();
            if at_ms > *newest_ms {
                *newest_ms = at_ms;
                self.recorder.observe(Observation::Progress {
                    task,
                    due_us: history_time_us(&self.recorder, at_ms),
                    seen_us: self.recorder.now_us(),
                });
            }
        }
        Ok(())
    }

    async fn store_spans(&self, round: u32) -> Result<()> {
        let request = RequestKey {
            writer: u8::try_from(self.node)?,
            round,
            part: 0,
        };
        let http = self.http.clone();
        let headers = [("content-type", "application/json"), ("x-scope-orgid", TENANT)];
        let response = spawn_blocking(move || http.post("/v1/traces", &headers, request.body().as_bytes()));
        let response = response.await??;
        let is_stored = response.status == 200 && !response.text().contains("rejectedSpans");
        ensure!(is_stored, "{} {}", response.status, response.text());
        let trace = request.traces().next().context("a request without traces")?;
        self.client.trace(&trace.id(), ReadLevel::Linearizable).await?;
        Ok(())
    }

    async fn store_lines(&self, round: u32) -> Result<()> {
        let writer = u8::try_from(self.node)?;
        let (content_type, body) = lines::body(RequestKey {
            writer,
            round,
            part: 0,
        })?;
        let http = self.http.clone();
        let tenant = ("x-scope-orgid", TENANT);
        let [start, end] = [round, round + 1].map(lines::time_before_s);
        let search =
            format!("/loki/api/v1/query_range?query=%7Bwriter%3D%22{writer}%22%7D&start={start}&end={end}");
        spawn_blocking(move || {
            let pushed = http.post(lines::PUSH, &[("content-type", content_type), tenant], &body)?;
            ensure!(pushed.status == 204, "{} {}", pushed.status, pushed.text());
            let found = http.get_with(&search, &[tenant])?;
            let is_found = found.status == 200 && found.text().contains("trace=");
            ensure!(is_found, "{} {}", found.status, found.text());
            Ok(())
        })
        .await?
    }
}

fn task_of(series: &SeriesData) -> Option<Task> {
    let unit = || series.labels.get("unit")?.parse().ok();
    match series.labels.metric_name()? {
        EVALUATED => Some(Task::Rule),
        SCRAPED => unit().map(Task::Target),
        CONSUMED => unit().map(Task::Partition),
        _ => None,
    }
}
