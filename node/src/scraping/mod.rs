//! Keeps scrape configurations in the meta group, gives them to this node's scraper, and asks all nodes how their
//! targets are.

mod ground;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use prost::Message as _;
use quorate_api::{ApiError, Change, ScrapeApi, off_worker};
use quorate_cluster::meta::{Command, Reply, ScrapeText, ScrapeTexts};
use quorate_cluster::{MetaReplica, Peers, Purpose, level};
use quorate_config::Config;
use quorate_proto::ErrorCode;
use quorate_proto::internal::{ScrapedRequest, ScrapedResponse};
use quorate_proto::v1::ListTargetsResponse;
use quorate_scrape::{Reading, ScrapeConfig, Scraper, add_scrapes, hide_secrets};
use tonic::Status;

use crate::cluster_api::Audit;

pub(crate) use ground::ClusterGround;

/// How often leaders and configurations are looked at, while something is scraped.
const ROUND: Duration = Duration::from_millis(100);
/// Longest wait for another node, and for this one to hear of its own change.
const PEER_TIMEOUT: Duration = Duration::from_secs(2);
const MISTAKES_TOLD: usize = 20;

/// Scraping on this node.
pub(crate) struct Scraping {
    pub scraper: Scraper,
    ground: Arc<ClusterGround>,
    peers: Arc<Peers>,
    meta: MetaReplica,
    audit: Audit,
    reading: Reading,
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
        Scraping {
            scraper: Scraper::new(ground.clone(), quorate_cli::scrape::options(config)),
            ground,
            peers,
            meta,
            audit,
            reading: Reading {
                folder: folders.first().cloned().unwrap_or_default(),
                allowed: Some(folders),
                checks_logins: false,
            },
            unusable: Mutex::default(),
        }
    }

    /// Tells the scraper of every change.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut known = Arc::<ScrapeTexts>::default();
        loop {
            if known.is_empty() && self.scraper.is_idle() {
                self.ground.view.until(|view| !view.scraping.is_empty()).await;
            }
            self.ground.look_at_leaders();
            if let Some(view) = self
                .ground
                .view
                .get()
                .filter(|view| !Arc::ptr_eq(&view.scraping, &known))
            {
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
                known = view.scraping.clone();
            }
            tokio::time::sleep(ROUND).await;
        }
    }

    fn configure(&self, tenant: &str, text: &str) {
        match self.read(text, false) {
            Ok(config) => {
                self.unusable.lock().remove(tenant);
                self.scraper.configure(tenant, &config);
            }
            Err(error) => {
                tracing::error!(
                    tenant,
                    error = error.message,
                    "this node can't use a scrape configuration"
                );
                let problem = format!(
                    "node {} can't use the configuration: {}",
                    self.peers.own(),
                    error.message
                );
                self.unusable.lock().insert(tenant.into(), problem);
            }
        }
    }

    fn read(&self, text: &str, checks_logins: bool) -> Result<ScrapeConfig, ApiError> {
        let reading = Reading {
            checks_logins,
            ..self.reading.clone()
        };
        off_worker(true, || ScrapeConfig::read(text, &reading)).map_err(|mistakes| {
            let told: Vec<String> = mistakes
                .iter()
                .take(MISTAKES_TOLD)
                .map(ToString::to_string)
                .collect();
            ApiError::new(ErrorCode::BadData, told.join("\n"))
        })
    }

    fn own_targets(&self, tenant: &str, details: bool) -> ListTargetsResponse {
        let mut own = off_worker(details, || self.scraper.targets(tenant, details));
        own.problems.extend(self.unusable.lock().get(tenant).cloned());
        own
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

impl ScrapeApi for Scraping {
    fn apply(
        &self,
        tenant: String,
        yaml: String,
        record: Change,
    ) -> BoxFuture<'_, Result<Vec<String>, ApiError>> {
        async move {
            if self.ground.view.known()?.level < level::SCRAPES {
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
            if all.jobs.is_empty() {
                return all;
            }
            let others = self.peers.others();
            let answers = join_all(others.iter().map(|node| self.ask(*node, tenant))).await;
            for (node, answer) in others.into_iter().zip(answers) {
                match answer {
                    Ok(theirs) => add_scrapes(&mut all, node, theirs),
                    Err(status) => all
                        .problems
                        .push(format!("node {node} doesn't answer: {}", status.message())),
                }
            }
            all
        }
        .boxed()
    }
}
