//! The jobs of all tenants on one node.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_proto::v1::ListTargetsResponse;
use quorate_scrape_discovery::{
    Discovery, DiscoveryHealth, FedJob, Job, ScrapeConfig, ScrapeOptions, TargetFeed,
};
use quorate_series::Labels;
use tokio_util::sync::CancellationToken;

use crate::backend::Backend;
use crate::metrics::ScrapeMetrics;
use crate::pool::{LoopStarter, Plan, Pool};
use crate::scrape_loop::Shared;
use crate::target::Target;

/// The maximum number of targets with equal labels whose cycle times are compared. Any further target is reported as
/// sharing cycles without a comparison, because among that number of targets a collision is likely.
const MAX_COMPARED: usize = 100;

/// The pools of a tenant, by job name.
type Pools = BTreeMap<String, Arc<Pool>>;

#[derive(Clone, Default)]
struct Tenant {
    /// The jobs of the tenant's `prometheus.yml`.
    configured: Pools,
    fed: Pools,
    /// The problems that the caller of `Scraper::feed` has reported.
    problems: Vec<String>,
}

/// Finds the targets of all jobs, and scrapes the targets that its [`Backend`] assigns to it.
pub struct Scraper {
    shared: Arc<Shared>,
    tenants: Mutex<HashMap<String, Tenant>>,
    health: DiscoveryHealth,
    stop: CancellationToken,
}

impl Scraper {
    /// Creates a scraper without jobs.
    pub fn new(backend: Arc<dyn Backend>, options: ScrapeOptions) -> Scraper {
        Scraper {
            shared: Arc::new(Shared::new(backend, options)),
            tenants: Mutex::default(),
            health: DiscoveryHealth::default(),
            stop: CancellationToken::new(),
        }
    }

    /// Replaces the jobs of a tenant's `prometheus.yml`. Targets that stay miss no cycle.
    pub fn configure(&self, tenant: &str, config: &ScrapeConfig) {
        let mut tenants = self.tenants.lock();
        let pools = &mut tenants.entry(tenant.into()).or_default().configured;
        self.replace(tenant, pools, config.jobs.iter().map(|job| (job, None)));
    }

    /// Replaces the jobs of a tenant that don't come from its `prometheus.yml`. Targets that stay miss no cycle.
    pub fn feed(&self, tenant: &str, jobs: &[(FedJob, Option<TargetFeed>)]) {
        let mut tenants = self.tenants.lock();
        let jobs = jobs.iter().map(|(job, feed)| (&job.0, feed.as_ref()));
        self.replace(tenant, &mut tenants.entry(tenant.into()).or_default().fed, jobs);
    }

    /// Replaces the problems that [`Scraper::targets`] shows for a tenant on behalf of the caller of `Scraper::feed`.
    pub fn report(&self, tenant: &str, problems: Vec<String>) {
        self.tenants.lock().entry(tenant.into()).or_default().problems = problems;
    }

    fn replace<'a>(
        &self,
        tenant: &str,
        pools: &mut Pools,
        jobs: impl Iterator<Item = (&'a Arc<Job>, Option<&'a TargetFeed>)>,
    ) {
        let old = std::mem::take(pools);
        // Equal sources share one running discovery, because jobs often ask the same Kubernetes for the same objects.
        let running = old
            .values()
            .flat_map(|pool| pool.plan.borrow().discoveries.clone());
        let mut running: HashMap<_, _> = running
            .map(|discovery| (discovery.text.clone(), discovery))
            .collect();
        for (job, feed) in jobs {
            let own = job.sources.iter().map(|source| {
                let options = &self.shared.options;
                let failures = &self.shared.metrics.discovery_failures;
                let start =
                    || Discovery::start(source.clone(), options.clone(), failures.clone(), &self.health);
                running.entry(source.text.clone()).or_insert_with(start).clone()
            });
            let plan = Plan {
                job: job.clone(),
                discoveries: own.chain(feed.map(|feed| feed.discovery.clone())).collect(),
            };
            let name = plan.job.name.clone();
            let pool = match old.get(&name) {
                Some(pool) => {
                    if !pool.plan.borrow().is_like(&plan) {
                        pool.plan.send_replace(plan);
                    }
                    pool.clone()
                }
                None => {
                    let starter = LoopStarter {
                        shared: self.shared.clone(),
                        tenant: tenant.into(),
                        stop: self.stop.clone(),
                    };
                    Arc::new(Pool::start(plan, starter))
                }
            };
            pools.insert(name, pool);
        }
    }

    /// The names of a tenant's jobs, sorted.
    pub fn jobs(&self, tenant: &str) -> Vec<String> {
        let tenants = self.tenants.lock();
        let names = tenants
            .get(tenant)
            .into_iter()
            .flat_map(|own| own.configured.keys().chain(own.fed.keys()));
        names.cloned().collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Lists the targets of a tenant, with their last scrapes by this node. Without `details`, the response has only
    /// the fields that [`add_scrapes`] uses.
    pub fn targets(&self, tenant: &str, details: bool) -> ListTargetsResponse {
        let own = self.tenants.lock().get(tenant).cloned().unwrap_or_default();
        let mut all = ListTargetsResponse::default();
        let node = self.shared.options.node;
        all.problems = own.problems;
        for name in own.fed.keys().filter(|name| own.configured.contains_key(*name)) {
            all.problems.push(format!(
                "job {name}: the prometheus.yml has a job of this name too; remove that one"
            ));
        }
        if details {
            all.problems
                .extend(shared_cycles(own.configured.iter().chain(&own.fed)));
        }
        for (name, pool) in own.configured.into_iter().chain(own.fed) {
            let (job, problems) = pool.show(details);
            all.jobs.push(job);
            all.problems.extend(
                problems
                    .iter()
                    .map(|problem| format!("node {node}, job {name}: {problem}")),
            );
        }
        all
    }

    /// Returns the state of the scraper's service discovery. Callers that find targets themselves add their providers
    /// to it.
    pub fn discovery_health(&self) -> &DiscoveryHealth {
        &self.health
    }

    /// The scraper's own metrics.
    pub fn metrics(&self) -> &ScrapeMetrics {
        &self.shared.metrics
    }

    /// Stores the scrapes that are waiting to be replicated together with other writes, and makes later scrapes skip
    /// that wait. This takes at most a second.
    pub async fn end_waits(&self) {
        self.shared.aligner.end().await;
    }

    /// Ends all scraping permanently. It writes no stale markers, because the targets still exist.
    pub fn stop(&self) {
        self.stop.cancel();
        self.tenants.lock().clear();
    }
}

impl Drop for Scraper {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Returns a problem for each job that has a target with the same labels and cycle times as another target. Only one of
/// two such targets can claim the shared cycles.
fn shared_cycles<'a>(pools: impl Iterator<Item = (&'a String, &'a Arc<Pool>)>) -> Vec<String> {
    let jobs: Vec<_> = pools
        .map(|(name, pool)| (name.as_str(), pool.targets()))
        .collect();
    let mut lowest_ranks: HashMap<u64, u64> = HashMap::new();
    for target in jobs.iter().flat_map(|(_, targets)| targets) {
        let lowest = lowest_ranks.entry(target.id()).or_insert(target.rank);
        *lowest = target.rank.min(*lowest);
    }
    let mut by_labels: HashMap<Labels, Vec<(&str, Arc<Target>)>> = HashMap::new();
    let mut problems = Vec::new();
    for (name, targets) in &jobs {
        let mut problem = None;
        for target in targets {
            let target = target.moved(lowest_ranks.get(&target.id()) != Some(&target.rank));
            let earlier = by_labels.entry(target.labels.clone()).or_default();
            let other = earlier.get(MAX_COMPARED - 1).or_else(|| {
                earlier
                    .iter()
                    .find(|(_, other)| other.shares_cycles_with(&target))
            });
            if let Some((other, _)) = other {
                problem.get_or_insert_with(|| {
                    format!(
                        "job {name}: {} has the same labels as a target of job {other}, and of their scrapes in the same millisecond only one is stored; give them different labels",
                        target.shown_url
                    )
                });
            }
            earlier.push((*name, target));
        }
        problems.extend(problem);
    }
    problems
}

/// Merges the response of another node into `all`: its newer scrapes and its problems.
pub fn add_scrapes(all: &mut ListTargetsResponse, node: u64, theirs: ListTargetsResponse) {
    // Skip the problems that are already listed. A problem that names no node has the same text on all nodes.
    let known: BTreeSet<String> = all.problems.iter().cloned().collect();
    all.problems.extend(
        theirs
            .problems
            .into_iter()
            .filter(|problem| !known.contains(problem)),
    );
    let mut their_jobs: HashMap<_, _> = theirs
        .jobs
        .into_iter()
        .map(|job| (job.name, job.targets))
        .collect();
    for job in &mut all.jobs {
        let targets = their_jobs.remove(&job.name).unwrap_or_default();
        let scrapes: HashMap<_, _> = targets
            .into_iter()
            .map(|target| (target.id, target.last))
            .collect();
        let mut unknown = 0;
        for target in &mut job.targets {
            match scrapes.get(&target.id) {
                Some(Some(last)) if target.last.as_ref().is_none_or(|own| own.time_ms < last.time_ms) => {
                    target.last = Some(last.clone())
                }
                Some(_) => {}
                None => unknown += 1,
            }
        }
        if unknown > 0 || scrapes.len() > job.targets.len() {
            all.problems.push(format!("node {node}, job {}: it finds other targets than the node that was asked; if that lasts, compare their files and networks", job.name));
        }
    }
}
