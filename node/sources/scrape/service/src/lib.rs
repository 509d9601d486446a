//! Runs scraping on a node of the cluster. It stores each tenant's `prometheus.yml`, applies it to this node's scraper
//! and to the senders for Alertmanagers, and collects their state from all nodes.
//!
//! This is a crate of its own because the agent and the command line import `quorate-scrape`, and must not link the cluster.

mod backend;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use prost::Message as _;
use quorate_access::Descriptors;
use quorate_alertmanagers::Alertmanagers;
use quorate_api::{AlertmanagerList, ApiError, Change, ScrapeApi};
use quorate_cluster::meta::{ScrapeText, ScrapeTexts};
use quorate_cluster::{DocumentStore, Peers, Purpose, level};
use quorate_context::Context;
use quorate_proto::ErrorCode;
use quorate_proto::internal::{ScrapedRequest, ScrapedResponse};
use quorate_proto::v1::ListTargetsResponse;
use quorate_ruler_api::{AlertLabeling, ExternalAlerting, RuleAlerts};
use quorate_runtime::off_worker;
use quorate_scrape::{Scraper, add_scrapes};
use quorate_scrape_discovery::{
    Diagnostic, Reading, ScrapeConfig, ScrapeOptions, hide_secrets, newer_feature,
};
use tonic::Status;

use crate::backend::ClusterBackend;

/// How long another node may take to respond.
const PEER_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_DIAGNOSTICS: usize = 20;
/// The prefix of the problems that `/api/v1/alertmanagers` shows. Nodes send each other these problems in the same list
/// as the problems of scraping, and the prefix tells them apart.
const ALERTING: &str = "alerting: ";

/// Starts to scrape the targets that this node owns.
pub fn start(context: &Context) -> Arc<Scraping> {
    let scraping = Arc::new(Scraping::new(context));
    context.metrics.register(|registry| {
        scraping.scraper.metrics().register(registry);
        scraping.alertmanagers.register(registry);
    });
    context
        .tasks
        .essential("scraping", scraping.clone().run().boxed());
    scraping
}

/// Scraping on this node.
pub struct Scraping {
    scraper: Arc<Scraper>,
    /// The tenants that may get jobs or problems from the Kubernetes operator, even without a `prometheus.yml`.
    operator_tenants: BTreeSet<String>,
    alertmanagers: Alertmanagers,
    documents: DocumentStore,
    peers: Arc<Peers>,
    reading: Reading,
    /// The configurations that the scraper and the Alertmanagers run with.
    applied: Mutex<Arc<ScrapeTexts>>,
    /// The runtime for new tasks. The handle is needed because a thread outside of the runtime may be the first to see
    /// a change.
    runtime: tokio::runtime::Handle,
    /// The reasons why this node can't use a configuration that another node has accepted, keyed by tenant.
    unusable: Mutex<BTreeMap<String, String>>,
}

impl Scraping {
    fn new(context: &Context) -> Scraping {
        let config = &context.config;
        let options = ScrapeOptions::new(config, Descriptors::of(config).tables);
        let folders = config.scrape.folders();
        let max_alerts = config.alerting.max_alerts as usize;
        let scraper = Arc::new(Scraper::new(
            Arc::new(ClusterBackend(context.clone())),
            options.clone(),
        ));
        let health = scraper.discovery_health().clone();
        Scraping {
            alertmanagers: Alertmanagers::new(context.clock.clone(), options, health, max_alerts),
            scraper,
            operator_tenants: config.operator.tenants().into_iter().map(str::to_owned).collect(),
            documents: context.documents.clone(),
            peers: context.peers.clone(),
            reading: Reading {
                folder: folders.first().cloned().unwrap_or_default(),
                allowed: Some(folders),
                checks_logins: false,
                environment: None,
            },
            applied: Mutex::default(),
            runtime: tokio::runtime::Handle::current(),
            unusable: Mutex::default(),
        }
    }

    /// The scraper, for other sources of jobs.
    pub fn scraper(&self) -> Arc<Scraper> {
        self.scraper.clone()
    }

    /// Stores the scrapes that are waiting to be replicated together with other writes, and makes later scrapes skip
    /// that wait. A shutdown calls this while the node still leads its groups.
    pub async fn end_waits(&self) {
        self.scraper.end_waits().await;
    }

    /// Stops all scraping, for the shutdown. It writes no stale markers, because other nodes take the targets over.
    pub fn stop(&self) {
        self.scraper.stop();
    }

    async fn run(self: Arc<Self>) {
        tokio::join!(self.follow_configs(), self.report_discovery());
    }

    async fn follow_configs(&self) {
        loop {
            let applied = self.reload();
            self.documents.scrape_configs_changed(&applied).await;
        }
    }

    /// Reports this node's discovery failures to its peers. Leaders are chosen with these failures in mind, so that
    /// targets go to nodes that can discover them (SCR-3).
    async fn report_discovery(&self) {
        let health = self.scraper.discovery_health();
        loop {
            let failing = health.failing();
            self.peers.note_failing_sources("discovery", failing.weight());
            health.changed(failing).await;
        }
    }

    /// Applies the newest configurations that this node knows, and returns them.
    fn reload(&self) -> Arc<ScrapeTexts> {
        // Another thread may hold the lock while it parses a long file, so any wait for the lock happens off the async
        // worker.
        let mut applied = self
            .applied
            .try_lock()
            .unwrap_or_else(|| off_worker(true, || self.applied.lock()));
        if let Ok(newest) = self.documents.scrape_configs()
            && !Arc::ptr_eq(&newest, &applied)
        {
            let _in_runtime = self.runtime.enter();
            for tenant in applied.keys().filter(|tenant| !newest.contains_key(*tenant)) {
                self.configure(tenant, "");
            }
            for (tenant, text) in newest
                .iter()
                .filter(|(tenant, text)| applied.get(*tenant) != Some(text))
            {
                self.configure(tenant, &text.0);
            }
            *applied = newest;
        }
        applied.clone()
    }

    fn configure(&self, tenant: &str, text: &str) {
        let read = off_worker(true, || ScrapeConfig::read_stored(text, &self.reading));
        let node = self.peers.own();
        let problem = match read {
            Ok((config, of_alerting)) => {
                self.scraper.configure(tenant, &config);
                self.alertmanagers.configure(tenant, &config.alerting);
                let why = (!of_alerting.is_empty()).then(|| list(&of_alerting));
                why.map(|why| {
                    format!("{ALERTING}node {node} can't use this section, and scrapes without it: {why}")
                })
            }
            Err(diagnostics) => Some(format!(
                "node {node} can't use the configuration: {}",
                list(&diagnostics)
            )),
        };
        match problem {
            Some(error) => {
                tracing::error!(tenant, error, "this node can't use all of a prometheus.yml");
                self.unusable.lock().insert(tenant.into(), error);
            }
            None => _ = self.unusable.lock().remove(tenant),
        }
    }

    fn read(&self, text: &str, checks_logins: bool) -> Result<ScrapeConfig, ApiError> {
        let reading = Reading {
            checks_logins,
            ..self.reading.clone()
        };
        off_worker(true, || ScrapeConfig::read(text, &reading))
            .map_err(|diagnostics| ApiError::new(ErrorCode::BadData, list(&diagnostics)))
    }

    fn own_targets(&self, tenant: &str, details: bool) -> ListTargetsResponse {
        let mut own = off_worker(details, || self.scraper.targets(tenant, details));
        own.problems.extend(self.own_problems(tenant));
        own
    }

    /// The problems with the configuration as a whole, and with Alertmanagers.
    fn own_problems(&self, tenant: &str) -> Vec<String> {
        let node = self.peers.own();
        let of_alertmanagers = self.alertmanagers.list(tenant).problems;
        let named = of_alertmanagers
            .iter()
            .map(|problem| format!("{ALERTING}node {node}: {problem}"));
        named.chain(self.unusable.lock().get(tenant).cloned()).collect()
    }

    /// The response of each other node, or a message if it didn't respond.
    async fn list_of_others(&self, tenant: &str) -> Vec<Result<(u64, ListTargetsResponse), String>> {
        let responses = self.peers.others().into_iter().map(|node| async move {
            match self.list_of(node, tenant).await {
                Ok(theirs) => Ok((node, theirs)),
                Err(status) => Err(format!("node {node} doesn't answer: {}", status.message())),
            }
        });
        join_all(responses).await
    }

    /// Reports this node's scrapes and problems to another node.
    pub fn serve(&self, request: &ScrapedRequest) -> ScrapedResponse {
        ScrapedResponse {
            targets: self.own_targets(&request.tenant, false).encode_to_vec().into(),
        }
    }

    async fn list_of(&self, node: u64, tenant: &str) -> Result<ListTargetsResponse, Status> {
        let request = ScrapedRequest {
            tenant: tenant.into(),
        };
        let response = self.peers.call(
            node,
            Purpose::Read,
            request,
            PEER_TIMEOUT,
            |mut peer, request| async move { peer.scraped(request).await },
        );
        ListTargetsResponse::decode(response.await?.targets)
            .map_err(|error| Status::internal(error.to_string()))
    }
}

fn list(diagnostics: &[Diagnostic]) -> String {
    let lines: Vec<String> = diagnostics
        .iter()
        .take(MAX_DIAGNOSTICS)
        .map(ToString::to_string)
        .collect();
    lines.join("\n")
}

/// Rules may be evaluated before the task `scraping` has seen a new configuration. So the methods that depend on the
/// configuration reload it first.
impl ExternalAlerting for Scraping {
    fn labeling(&self, tenant: &str) -> Option<Arc<dyn AlertLabeling>> {
        self.reload();
        self.alertmanagers.labeling(tenant)
    }

    fn evaluated(&self, alerts: RuleAlerts) {
        self.reload();
        self.alertmanagers.evaluated(alerts);
    }

    fn lead_ended(&self) {
        self.alertmanagers.lead_ended();
    }
}

impl ScrapeApi for Scraping {
    fn apply(
        &self,
        tenant: String,
        yaml: String,
        record: Change,
    ) -> BoxFuture<'_, Result<Vec<String>, ApiError>> {
        async move {
            self.documents.require_level(level::SCRAPES, "scraping")?;
            let config = self.read(&yaml, true)?;
            if !config.includes.is_empty() {
                let what =
                    "nodes don't read `scrape_config_files`; `quorate scrape apply FILE` puts them into one file";
                return Err(ApiError::new(ErrorCode::BadData, what));
            }
            let text = ScrapeText(config.text().into());
            // Check the text again, because it may have become too long when its YAML anchors were expanded.
            self.read(&text.0, false)?;
            if !self.documents.supports(level::NEWER_FILES)
                && let Some(feature) = off_worker(true, || newer_feature(&text.0))
            {
                self.documents.require_level(level::NEWER_FILES, &feature)?;
            }
            self.documents.set_scrape_config(&tenant, text, record).await?;
            Ok(config.job_names())
        }
        .boxed()
    }

    fn config(&self, tenant: &str) -> Result<String, ApiError> {
        let configs = self.documents.scrape_configs()?;
        Ok(configs
            .get(tenant)
            .map(|text| off_worker(true, || hide_secrets(&text.0)))
            .unwrap_or_default())
    }

    fn jobs(&self, tenant: &str) -> Vec<String> {
        self.scraper.jobs(tenant)
    }

    fn targets<'a>(&'a self, tenant: &'a str) -> BoxFuture<'a, ListTargetsResponse> {
        async move {
            let mut all = self.own_targets(tenant, true);
            if !self.reload().contains_key(tenant) && !self.operator_tenants.contains(tenant) {
                return all;
            }
            for response in self.list_of_others(tenant).await {
                match response {
                    Ok((node, theirs)) => add_scrapes(&mut all, node, theirs),
                    Err(problem) => all.problems.push(problem),
                }
            }
            all
        }
        .boxed()
    }

    fn alertmanagers<'a>(&'a self, tenant: &'a str) -> BoxFuture<'a, AlertmanagerList> {
        async move {
            if !self.reload().contains_key(tenant) {
                return AlertmanagerList::default();
            }
            let mut problems = self.own_problems(tenant);
            for response in self.list_of_others(tenant).await {
                match response {
                    Ok((_, theirs)) => problems.extend(theirs.problems),
                    Err(problem) => problems.push(format!("{ALERTING}{problem}")),
                }
            }
            let of_alerting = problems
                .iter()
                .filter_map(|problem| problem.strip_prefix(ALERTING));
            AlertmanagerList {
                problems: of_alerting.map(str::to_owned).collect(),
                ..self.alertmanagers.list(tenant)
            }
        }
        .boxed()
    }
}
