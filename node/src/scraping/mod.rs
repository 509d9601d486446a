//! Keeps each tenant's `prometheus.yml` in the meta group, gives it to this node's scraper and to what sends alerts to
//! Alertmanagers, and asks all nodes how these are.

mod ground;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use prometheus_client::registry::Registry;
use prost::Message as _;
use quorate_admin::Audit;
use quorate_alertmanagers::Alertmanagers;
use quorate_api::{AlertmanagerList, ApiError, Change, ScrapeApi};
use quorate_cluster::meta::{Command, Reply, ScrapeText, ScrapeTexts};
use quorate_cluster::{MetaReplica, Peers, Purpose, level};
use quorate_config::Config;
use quorate_proto::ErrorCode;
use quorate_proto::internal::{ScrapedRequest, ScrapedResponse};
use quorate_proto::v1::ListTargetsResponse;
use quorate_ruler_api::{AlertLabeling, ExternalAlerting, RuleAlerts};
use quorate_runtime::{SystemClock, off_worker};
use quorate_scrape::{Diagnostic, Reading, ScrapeConfig, Scraper, add_scrapes, hide_secrets, newer_feature};
use tonic::Status;

pub(crate) use ground::ClusterGround;

/// How often leaders and configurations are looked at, while something is scraped.
const ROUND: Duration = Duration::from_millis(100);
/// Longest wait for another node, and for this one to hear of its own change.
const PEER_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_DIAGNOSTICS: usize = 20;
/// Nodes tell each other one list of problems. Those that `/api/v1/alertmanagers` shows begin with this.
const ALERTING: &str = "alerting: ";

/// Scraping on this node.
pub(crate) struct Scraping {
    pub scraper: Scraper,
    alertmanagers: Alertmanagers,
    ground: Arc<ClusterGround>,
    peers: Arc<Peers>,
    meta: MetaReplica,
    audit: Audit,
    reading: Reading,
    /// What the scraper and the Alertmanagers were last configured by.
    known: Mutex<Arc<ScrapeTexts>>,
    /// Where tasks are started, whichever thread sees a change first.
    runtime: tokio::runtime::Handle,
    /// By tenant, why this node can't use a configuration that another node has accepted.
    unusable: Mutex<BTreeMap<String, String>>,
}

impl Scraping {
    pub(crate) fn new(
        config: &Config,
        ground: ClusterGround,
        peers: Arc<Peers>,
        meta: MetaReplica,
        audit: Audit,
    ) -> Scraping {
        let (ground, folders) = (Arc::new(ground), config.scrape.folders());
        let (options, max_alerts) = (
            quorate_scrape::ScrapeOptions::new(config, quorate_access::Descriptors::of(config).tables),
            config.alerting.max_alerts as usize,
        );
        Scraping {
            alertmanagers: Alertmanagers::new(Arc::new(SystemClock), options.clone(), max_alerts),
            scraper: Scraper::new(ground.clone(), options),
            ground,
            peers,
            meta,
            audit,
            reading: Reading {
                folder: folders.first().cloned().unwrap_or_default(),
                allowed: Some(folders),
                checks_logins: false,
                environment: None,
            },
            known: Mutex::default(),
            runtime: tokio::runtime::Handle::current(),
            unusable: Mutex::default(),
        }
    }

    /// Adds its metrics to those of the process.
    pub(crate) fn register(&self, registry: &mut Registry) {
        self.scraper.metrics().register(registry);
        self.alertmanagers.register(registry);
    }

    /// Tells the scraper of every change.
    pub(crate) async fn run(self: Arc<Self>) {
        loop {
            self.ground.look_at_leaders();
            if self.follow_view().is_empty() && self.scraper.is_idle() {
                self.ground.view.until(|view| !view.scraping.is_empty()).await;
            } else {
                tokio::time::sleep(ROUND).await;
            }
        }
    }

    /// Puts the configurations of the current view in force, and returns them.
    fn follow_view(&self) -> Arc<ScrapeTexts> {
        // Another thread may hold the lock while it reads a long file.
        let mut known = self
            .known
            .try_lock()
            .unwrap_or_else(|| off_worker(true, || self.known.lock()));
        if let Some(view) = self
            .ground
            .view
            .get()
            .filter(|view| !Arc::ptr_eq(&view.scraping, &known))
        {
            let _in_runtime = self.runtime.enter();
            for tenant in known.keys().filter(|tenant| !view.scraping.contains_key(*tenant)) {
                self.configure(tenant, "");
            }
            for (tenant, text) in view
                .scraping
                .iter()
                .filter(|(tenant, text)| known.get(*tenant) != Some(text))
            {
                self.configure(tenant, &text.0);
            }
            *known = view.scraping.clone();
        }
        known.clone()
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

    /// Those of the configuration as a whole, and of Alertmanagers.
    fn own_problems(&self, tenant: &str) -> Vec<String> {
        let (node, of_alertmanagers) = (self.peers.own(), self.alertmanagers.list(tenant).problems);
        let named = of_alertmanagers
            .iter()
            .map(|problem| format!("{ALERTING}node {node}: {problem}"));
        named.chain(self.unusable.lock().get(tenant).cloned()).collect()
    }

    /// What each other node answers, or the problem that it doesn't.
    async fn ask_others(&self, tenant: &str) -> Vec<Result<(u64, ListTargetsResponse), String>> {
        let answers = self.peers.others().into_iter().map(|node| async move {
            match self.ask(node, tenant).await {
                Ok(theirs) => Ok((node, theirs)),
                Err(status) => Err(format!("node {node} doesn't answer: {}", status.message())),
            }
        });
        join_all(answers).await
    }

    /// Answers another node.
    pub(crate) fn serve(&self, request: &ScrapedRequest) -> ScrapedResponse {
        ScrapedResponse {
            targets: self.own_targets(&request.tenant, false).encode_to_vec().into(),
        }
    }

    async fn ask(&self, node: u64, tenant: &str) -> Result<ListTargetsResponse, Status> {
        let question = ScrapedRequest {
            tenant: tenant.into(),
        };
        let answer = self.peers.call(
            node,
            Purpose::Read,
            question,
            PEER_TIMEOUT,
            |mut peer, request| async move { peer.scraped(request).await },
        );
        ListTargetsResponse::decode(answer.await?.targets)
            .map_err(|error| Status::internal(error.to_string()))
    }
}

fn list(diagnostics: &[Diagnostic]) -> String {
    let told: Vec<String> = diagnostics
        .iter()
        .take(MAX_DIAGNOSTICS)
        .map(ToString::to_string)
        .collect();
    told.join("\n")
}

/// Rules may be evaluated before [`Scraping::run`] has seen the view, so each call looks at it first.
impl ExternalAlerting for Scraping {
    fn labeling(&self, tenant: &str) -> Option<Arc<dyn AlertLabeling>> {
        self.follow_view();
        self.alertmanagers.labeling(tenant)
    }

    fn evaluated(&self, alerts: RuleAlerts) {
        self.follow_view();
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
            let formats = self.ground.view.known()?.level;
            if formats < level::SCRAPES {
                let what = "scraping needs the newest formats; run `quorate cluster finalize` first";
                return Err(ApiError::new(ErrorCode::Disabled, what));
            }
            let config = self.read(&yaml, true)?;
            if !config.includes.is_empty() {
                let what =
                    "nodes don't read `scrape_config_files`; `quorate scrape apply FILE` puts them into one file";
                return Err(ApiError::new(ErrorCode::BadData, what));
            }
            let text = ScrapeText(config.text().into());
            // With its anchors written out, it may have become too long.
            self.read(&text.0, false)?;
            if formats < level::NEWER_FILES
                && let Some(feature) = off_worker(true, || newer_feature(&text.0))
            {
                let what = format!("{feature} needs the newest formats; run `quorate cluster finalize` first");
                return Err(ApiError::new(ErrorCode::Disabled, what));
            }
            let command = Command::SetScraping {
                tenant: tenant.clone(),
                text: text.clone(),
            };
            let command = self.audit.recorded(record, command).await?;
            if let Reply::Refused(why) = self.meta.command(&self.peers, &command).await? {
                return Err(ApiError::new(ErrorCode::BadData, why));
            }
            let stored = Some(&text).filter(|text| !text.0.is_empty());
            self.ground
                .view
                .learn(PEER_TIMEOUT, |view| view.scraping.get(&tenant) == stored)
                .await;
            Ok(config.job_names())
        }
        .boxed()
    }

    fn config(&self, tenant: &str) -> Result<String, ApiError> {
        let view = self.ground.view.known()?;
        Ok(view
            .scraping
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
            if !self.follow_view().contains_key(tenant) {
                return all;
            }
            for answer in self.ask_others(tenant).await {
                match answer {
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
            if !self.follow_view().contains_key(tenant) {
                return AlertmanagerList::default();
            }
            let mut problems = self.own_problems(tenant);
            for answer in self.ask_others(tenant).await {
                match answer {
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
