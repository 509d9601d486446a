//! The *pool* of one job: follows discovery, and starts and ends the scraping of the job's targets, which are the
//! pool's *members*.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use quorate_proto::v1::{LastScrape, ScrapeJob, ScrapeTarget};
use quorate_scrape_discovery::{Discovered, Discovery, Job, TargetError, blocking};
use quorate_series::Labels;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use crate::error::TargetLimitExceeded;
use crate::scrape_loop::{LoopConfig, ScrapeLoop, Shared};
use crate::target::{Target, before_relabelling, show_labels};

/// How many dropped targets are shown unless `keep_dropped_targets` says otherwise.
const DROPPED_SHOWN: usize = 100;

/// A job, and the discoveries that find its targets.
#[derive(Clone)]
pub(crate) struct Plan {
    pub job: Arc<Job>,
    pub discoveries: Vec<Arc<Discovery>>,
}

impl Plan {
    /// Whether both plans have an equal job, and the same discoveries.
    pub(crate) fn is_like(&self, other: &Plan) -> bool {
        self.job == other.job
            && self
                .discoveries
                .iter()
                .map(Arc::as_ptr)
                .eq(other.discoveries.iter().map(Arc::as_ptr))
    }
}

/// A running job. Its targets are removed when this is dropped.
pub(crate) struct Pool {
    pub plan: watch::Sender<Plan>,
    members: Arc<Mutex<Arc<Members>>>,
}

#[derive(Default)]
struct Members {
    relabelled: Relabelled,
    active: BTreeMap<Arc<Target>, Member>,
    dropped: Vec<Labels>,
    dropped_count: u64,
    problems: Vec<String>,
}

/// Caches the result of relabelling each discovered target. That pays off because most changes affect few targets, and
/// a job may drop most of its targets.
#[derive(Default)]
struct Relabelled {
    job: Option<Arc<Job>>,
    /// The target for each set of discovered labels, or `None` if it is dropped.
    targets: hashbrown::HashMap<Labels, Option<Arc<Target>>>,
}

impl Relabelled {
    /// Records and returns the result of relabelling a target. If `old` has a result for the same target and job, that
    /// result is reused.
    fn add(
        &mut self,
        job: &Arc<Job>,
        found: &Labels,
        old: &Relabelled,
    ) -> Result<Option<Arc<Target>>, TargetError> {
        let is_same_job = old.job.as_ref().is_some_and(|known| Arc::ptr_eq(known, job));
        let target = match old.targets.get(found).filter(|_| is_same_job) {
            Some(known) => known.clone(),
            None => Target::new(job, found)?.map(Arc::new),
        };
        self.job.get_or_insert_with(|| job.clone());
        self.targets.insert(found.clone(), target.clone());
        Ok(target)
    }
}

struct Member {
    found: Labels,
    config: watch::Sender<LoopConfig>,
    outcome: Arc<Mutex<Option<LastScrape>>>,
}

/// Starts the scrape loops of a tenant's targets.
#[derive(Clone)]
pub(crate) struct LoopStarter {
    pub shared: Arc<Shared>,
    pub tenant: Arc<str>,
    pub stop: CancellationToken,
}

impl Pool {
    pub(crate) fn start(plan: Plan, starter: LoopStarter) -> Pool {
        let (plan, plans) = watch::channel(plan);
        let members = Arc::default();
        tokio::spawn(follow(plans, Arc::clone(&members), starter));
        Pool { plan, members }
    }

    /// The targets that are scraped.
    pub(crate) fn targets(&self) -> Vec<Arc<Target>> {
        let members = self.members.lock().clone();
        members.active.keys().cloned().collect()
    }

    /// Returns the targets, and why some may be missing. Without `details`, targets have only their id and last scrape.
    pub(crate) fn show(&self, details: bool) -> (ScrapeJob, Vec<String>) {
        let job = self.plan.borrow().job.clone();
        let members = self.members.lock().clone();
        let discovered = |found| ScrapeTarget {
            discovered_labels: show_labels(&before_relabelling(&job, found).build()),
            ..ScrapeTarget::default()
        };
        let targets = members.active.iter().map(|(target, member)| {
            let mut shown = ScrapeTarget::default();
            if details {
                shown = discovered(&member.found);
                shown.labels = show_labels(&target.labels);
                shown.url = target.shown_url.clone();
                shown.interval_ms = target.interval_ms;
                shown.timeout_ms = target.timeout_ms;
            }
            shown.id = target.id();
            shown.last = member.outcome.lock().clone();
            shown
        });
        let shown = ScrapeJob {
            name: job.name.clone(),
            targets: targets.collect(),
            dropped: members
                .dropped
                .iter()
                .filter(|_| details)
                .map(discovered)
                .collect(),
            dropped_count: members.dropped_count,
        };
        (shown, members.problems.clone())
    }
}

async fn follow(mut plans: watch::Receiver<Plan>, members: Arc<Mutex<Arc<Members>>>, starter: LoopStarter) {
    // After the job has changed, the old targets stay until all sources have responded, because most of them will be
    // found again.
    let mut awaits_all = false;
    loop {
        let plan = plans.borrow_and_update().clone();
        let mut sources: Vec<_> = plan
            .discoveries
            .iter()
            .map(|discovery| discovery.updates())
            .collect();
        let updates: Vec<_> = sources
            .iter_mut()
            .filter_map(|source| source.borrow_and_update().clone())
            .collect();
        // The old targets also stay for a while if a new source fails, because other nodes may be able to read it
        // (SCR-2).
        let has_targets = awaits_all && !members.lock().active.is_empty();
        let kept_until = updates.iter().filter_map(|update| update.incomplete_until).max();
        let kept_until = kept_until.filter(|until| has_targets && *until > Instant::now());
        if !awaits_all || (updates.len() == sources.len() && kept_until.is_none()) {
            let old = members.lock().clone();
            let starter = starter.clone();
            let job = plan.job.clone();
            let new = blocking(move || starter.members(&job, &updates, &old)).await;
            *members.lock() = Arc::new(new);
        }
        let mut changes: FuturesUnordered<_> = sources.iter_mut().map(watch::Receiver::changed).collect();
        tokio::select! {
            Some(Ok(())) = changes.next() => {}
            () = sleep_until(kept_until.unwrap_or_else(Instant::now)), if kept_until.is_some() => {}
            changed = plans.changed() => match changed {
                Ok(()) => awaits_all = true,
                Err(_) => return,
            },
        }
    }
}

impl LoopStarter {
    /// Computes the members from the discovered targets, and starts a scrape loop for each member that isn't in `old`.
    fn members(&self, job: &Arc<Job>, updates: &[Arc<Discovered>], old: &Members) -> Members {
        let mut new = Members::default();
        new.problems
            .extend(updates.iter().filter_map(|update| update.problem.clone()));
        let mut targets = BTreeMap::new();
        let mut unusable = Vec::new();
        for found in updates.iter().flat_map(|update| &update.targets) {
            match new.relabelled.add(job, found, &old.relabelled) {
                Ok(Some(target)) => {
                    targets.entry(target).or_insert(found);
                }
                Ok(None) => new.dropped.push(found.clone()),
                Err(why) => unusable.push(why),
            }
        }
        new.dropped_count = new.dropped.len() as u64;
        new.dropped
            .truncate(job.settings.keep_dropped_targets.unwrap_or(DROPPED_SHOWN));
        new.problems.extend(
            unusable
                .first()
                .map(|why| format!("{why} (targets that can't be used: {})", unusable.len())),
        );
        let count = targets.len();
        let max = self.shared.options.max_targets_per_job;
        if count > max {
            new.problems.push(format!(
                "of {count} targets, only scrape.max_targets_per_job={max} are scraped"
            ));
        }
        let exceeded = job.settings.target_limit.filter(|limit| count > *limit);
        let config = LoopConfig {
            job: job.clone(),
            target_limit: exceeded.map(|limit| TargetLimitExceeded { count, limit }),
        };
        for (target, found) in targets.into_iter().take(max) {
            let (config, outcome) = match old.active.get(&target) {
                Some(known) => {
                    // The loop reads its settings before each scrape, so it needn't be woken.
                    known.config.send_if_modified(|old| {
                        *old = config.clone();
                        false
                    });
                    (known.config.clone(), known.outcome.clone())
                }
                None => {
                    let (config, given) = watch::channel(config.clone());
                    let outcome = Arc::default();
                    let scrape_loop = ScrapeLoop::new(
                        self.shared.clone(),
                        self.tenant.clone(),
                        target.clone(),
                        given,
                        Arc::clone(&outcome),
                    );
                    tokio::spawn(self.stop.clone().run_until_cancelled_owned(scrape_loop.run()));
                    (config, outcome)
                }
            };
            new.active.insert(
                target,
                Member {
                    found: found.clone(),
                    config,
                    outcome,
                },
            );
        }
        new
    }
}

#[cfg(test)]
mod tests {
    use quorate_scrape_discovery::{Reading, ScrapeConfig};

    use super::*;

    #[test]
    fn a_dropped_target_is_relabelled_again_only_by_another_job() {
        let job = || {
            let config = ScrapeConfig::read("scrape_configs: [{job_name: j}]", &Reading::default());
            config.unwrap().jobs[0].clone()
        };
        let same = job();
        let found = Labels::from_pairs([("__address__", "a:1")]).unwrap();
        // Relabelling would keep this target, so it stays dropped only while the cached result is used.
        let mut old = Relabelled {
            job: Some(same.clone()),
            targets: [(found.clone(), None)].into_iter().collect(),
        };
        for (job, is_kept) in [(same.clone(), false), (same, false), (job(), true)] {
            let mut new = Relabelled::default();
            assert_eq!(new.add(&job, &found, &old).unwrap().is_some(), is_kept);
            old = new;
        }
    }
}
