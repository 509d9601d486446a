//! The life of one target on one node: each scrape cycle is stored once, whoever owns the target (SCR-1, SCR-2).
//!
//! Cycles start at the same times on all nodes, and samples carry that time. The owner scrapes the target and then
//! *claims* the cycle by storing `scrape_duration_seconds`: the first value at a timestamp wins, and a second writer
//! gets a conflict. Then the owner stores the samples, with `up` last. So the stored series hold all that a new owner
//! has to know: `up` gives the last cycle, and the samples at that time give the live series. Targets with equal labels
//! share `up`, and are distinguished by the times of their cycles.
//!
//! After an owner has stored some cycles in a row, it stores the claim and the samples in one write, which succeeds
//! only during the owner's term. That write precedes whatever a later owner stores, so it can't come between the later
//! owner's claim and samples. The term gives no such protection when a reload replaces a target, because the old and
//! the new target have the same term. So those two targets still store the claim and the samples in separate steps.

mod history;
mod retry;
mod shared;
mod store;

use std::sync::Arc;
use std::time::Duration;

use hashbrown::HashSet;
use parking_lot::Mutex;
use quorate_fault::mutant;
use quorate_proto::v1::LastScrape;
use quorate_scrape_discovery::{Job, blocking, duration};
use quorate_series::Labels;
use tokio::sync::{OwnedSemaphorePermit, watch};
use tokio::time::{Instant, sleep, timeout};

pub(crate) use self::shared::Shared;
use crate::backend::TargetKey;
use crate::error::{ScrapeError, TargetLimitExceeded};
use crate::fetch::fetch;
use crate::samples::{DURATION, Sampler, Scrape};
use crate::target::Target;

/// How long a write is retried, and how long a removed target waits for an owner.
const STORE_TIMEOUT: Duration = Duration::from_secs(30);
/// The settings of a scrape loop, which may change while it runs.
#[derive(Clone)]
pub(crate) struct LoopConfig {
    pub job: Arc<Job>,
    /// If this is set, the job has too many targets, and the target counts as down without being scraped.
    pub target_limit: Option<TargetLimitExceeded>,
}

/// A target on this node.
pub(crate) struct ScrapeLoop {
    shared: Arc<Shared>,
    target: Arc<Target>,
    key: TargetKey,
    /// The current settings. The channel is closed when the target is removed.
    config: watch::Receiver<LoopConfig>,
    outcome: Arc<Mutex<Option<LastScrape>>>,
    sampler: Option<Sampler>,
    connection: Option<OwnedSemaphorePermit>,
    /// The start of the last cycle that is known to be stored. It is `None` if there is no such cycle, or if stale
    /// markers have followed it.
    last_ms: Option<i64>,
    /// The series of the cycle `last_ms`, if this node knows them.
    live: Option<Arc<HashSet<Labels>>>,
    /// The cycle that a previous owner had already claimed when this node took over, and the time of the takeover.
    inherited: Option<(i64, Instant)>,
    /// How many scrapes in a row this node has stored in its term.
    stored_in_a_row: u32,
}

impl ScrapeLoop {
    pub(crate) fn new(
        shared: Arc<Shared>,
        tenant: Arc<str>,
        target: Arc<Target>,
        config: watch::Receiver<LoopConfig>,
        outcome: Arc<Mutex<Option<LastScrape>>>,
    ) -> ScrapeLoop {
        let key = TargetKey {
            tenant,
            claim: target.series(DURATION),
        };
        ScrapeLoop {
            shared,
            target,
            key,
            config,
            outcome,
            sampler: None,
            connection: None,
            last_ms: None,
            live: None,
            inherited: None,
            stored_in_a_row: 0,
        }
    }

    /// Scrapes whenever this node owns the target, until the target is removed. Then ends the target's series with
    /// stale markers, unless the target comes back.
    pub(crate) async fn run(mut self) {
        let name = (self.key.tenant.clone(), self.key.claim.clone());
        let listed = self.target.clone();
        self.shared
            .same_labels
            .lock()
            .entry(name.clone())
            .or_default()
            .push(listed.clone());
        loop {
            let term = tokio::select! {
                biased;
                () = self.removed() => break,
                term = self.term_other_than(None) => term,
            };
            self.shared.metrics.owned.inc();
            // The future is boxed to keep this task small, because most targets belong to other nodes and never get
            // here.
            Box::pin(self.scrape_during(term)).await;
            self.shared.metrics.owned.dec();
            self.connection = None;
            if self.term() != term {
                if mutant!("stale_markers_at_handover") {
                    Box::pin(self.end_series(term)).await;
                }
                self.sampler = None;
                self.last_ms = None;
                self.live = None;
            }
        }
        self.shared
            .same_labels
            .lock()
            .entry(name.clone())
            .and_replace_entry_with(|_, mut targets| {
                targets.retain(|target| !Arc::ptr_eq(target, &listed));
                (!targets.is_empty()).then_some(targets)
            });
        self.sampler = None;
        // As in Prometheus, wait two intervals before writing stale markers, because the target may come back.
        sleep(duration(2 * self.target.interval_ms)).await;
        if let Ok(term) = timeout(STORE_TIMEOUT, self.term_other_than(None)).await
            && self.load_last_cycle(STORE_TIMEOUT).await.is_ok()
            && !self.shared.same_labels.lock().contains_key(&name)
        {
            Box::pin(self.end_series(term)).await;
        }
    }

    async fn scrape_during(&mut self, term: Option<u64>) {
        self.target = self.target.moved(self.is_outranked());
        self.stored_in_a_row = 0;
        let interval_ms = self.target.interval_ms;
        let current_ms = self.target.cycle_ms(self.shared.backend.now_ms());
        // Decide whether to fill the current cycle, that is, to scrape for it although it has already begun. Fill it if
        // one of the last two cycles is stored, because a late sample is better than a gap. Two cycles are considered
        // because the previous cycle may still be under way. A new target waits for its first cycle instead. If the
        // last cycle can't be read, try the current cycle anyway, and let the claim decide.
        let is_in_doubt = self.load_last_cycle(self.grace()).await.is_err();
        let is_open = [1, 2]
            .map(|cycles| Some(current_ms - cycles * interval_ms))
            .contains(&self.last_ms);
        let is_claimed = is_open
            && self
                .has(&self.key.claim, current_ms, self.grace())
                .await
                .unwrap_or(false);
        self.inherited = is_claimed.then(|| (current_ms, Instant::now()));
        let mut cycle_ms = if is_open || is_in_doubt {
            current_ms
        } else {
            current_ms + interval_ms
        };
        loop {
            tokio::select! {
                biased;
                () = self.removed() => return,
                _ = self.term_other_than(term) => return,
                () = sleep(duration((cycle_ms - self.shared.backend.now_ms()).min(interval_ms))) => {}
            }
            let now_ms = self.shared.backend.now_ms();
            // Skip the cycle if an equal target of another job has appeared meanwhile and has priority for these cycle
            // times.
            if now_ms >= cycle_ms && (self.target.is_moved || !self.is_outranked()) {
                // A cycle that is over stays empty, because the target's current values would be wrong for that time.
                let missed = (now_ms - cycle_ms) / interval_ms;
                self.shared.metrics.missed.inc_by(missed.unsigned_abs());
                cycle_ms += missed * interval_ms;
                self.fill(cycle_ms, term).await;
            }
            self.target = self.target.moved(self.is_outranked());
            // The next cycle is computed from the current time, so it is right even if the clock was set back.
            cycle_ms = self.target.cycle_ms(now_ms) + interval_ms;
        }
    }

    /// Scrapes for a cycle, and records the outcome.
    async fn fill(&mut self, cycle_ms: i64, term: Option<u64>) {
        let shared = self.shared.clone();
        let mut outcome = LastScrape {
            time_ms: cycle_ms,
            node: shared.options.node,
            ..LastScrape::default()
        };
        let key = self.key.clone();
        let end_ms = cycle_ms + self.target.interval_ms;
        let taken_over = watch::Sender::new(false);
        // The next owner fills only the cycle that is in progress when it takes over. If this cycle is over before the
        // takeover, this node has to finish storing it.
        let watching = async {
            shared.term_other_than(&key, term).await;
            taken_over.send_replace(shared.backend.now_ms() < end_ms);
            std::future::pending().await
        };
        let stored = tokio::select! {
            biased;
            never = watching => never,
            stored = self.scrape_and_store(&mut outcome, term, &taken_over) => stored,
        };
        self.stored_in_a_row = match stored {
            Ok(true) => self.stored_in_a_row.saturating_add(1),
            Ok(false) | Err(_) => 0,
        };
        match stored {
            Ok(true) => {
                shared.metrics.scrapes.inc();
                shared.metrics.failures.inc_by(u64::from(!outcome.up));
            }
            Err(why) if !*taken_over.borrow() => {
                shared.metrics.missed.inc();
                outcome.error = format!("the scrape was not stored: {why}");
            }
            Ok(false) | Err(_) => {
                shared.metrics.yielded.inc();
                return;
            }
        }
        let mut last = self.outcome.lock();
        if !outcome.error.is_empty() && last.as_ref().is_none_or(|last| last.error.is_empty()) {
            tracing::warn!(
                tenant = &*self.key.tenant,
                url = self.target.shown_url,
                error = outcome.error,
                "a scrape failed"
            );
        }
        *last = Some(outcome);
    }

    async fn scrape(&mut self, cycle_ms: i64) -> Scrape {
        let LoopConfig { job, target_limit } = self.config.borrow().clone();
        let sampler = self
            .sampler
            .take()
            .filter(|sampler| Arc::ptr_eq(&sampler.job, &job));
        let mut sampler = sampler.unwrap_or_else(|| Sampler::new(job.clone(), self.target.clone()));
        // A scrape that starts late gets a shorter timeout. Otherwise a target that uses all of its interval would fall
        // further behind with each cycle.
        let left_ms = cycle_ms + self.target.interval_ms - self.shared.backend.now_ms();
        let timeout_ms = self.target.timeout_ms;
        let timeout_ms = if left_ms < timeout_ms * 9 / 10 {
            timeout_ms * 9 / 10
        } else {
            timeout_ms
        };
        self.connection = self
            .connection
            .take()
            .or_else(|| self.shared.connections.clone().try_acquire_owned().ok());
        let exposition = async {
            target_limit.map_or(Ok(()), Err)?;
            self.connection.as_ref().ok_or(ScrapeError::TooManyConnections)?;
            fetch(
                &job,
                &self.target,
                duration(timeout_ms),
                self.shared.options.max_body_bytes,
            )
            .await
        };
        // Look for live series up to the previous cycle, because the previous owner may have stored that cycle after
        // `last_ms` was read.
        let before_ms = cycle_ms - self.target.interval_ms;
        let (exposition, before) =
            tokio::join!(exposition, self.live_series(&sampler, before_ms, self.grace()));
        let shared = self.shared.clone();
        // A small exposition is read on this thread, because waking another thread would cost about as much as reading
        // it.
        let small = exposition
            .as_ref()
            .ok()
            .and_then(|exposition| sampler.read_small(exposition, cycle_ms, &before, &shared.options));
        let (sampler, mut scrape) = match small {
            Some(scrape) => (sampler, scrape),
            None => {
                let _turn = self.shared.parsers.acquire().await;
                blocking(move || {
                    let scrape = sampler.read(exposition, cycle_ms, &before, &shared.options);
                    (sampler, scrape)
                })
                .await
            }
        };
        if scrape.has_foreign_series || !self.shared.backend.stores_targets_whole() {
            scrape.encode();
            scrape.samples.begin_request();
        }
        sampler.add_report(&mut scrape, cycle_ms);
        self.sampler = Some(sampler);
        scrape
    }

    /// Returns the *grace period*: how long the owner waits for another node that has claimed a cycle. The other node
    /// gives up after half of this time.
    fn grace(&self) -> Duration {
        duration((self.target.interval_ms / 2).clamp(500, 4_000))
    }

    /// Whether another job has an equal target with a lower `rank`. That target keeps the usual cycle times, so this
    /// target needs different times.
    fn is_outranked(&self) -> bool {
        let name = (self.key.tenant.clone(), self.key.claim.clone());
        let outranks = |other: &Arc<Target>| other.rank < self.target.rank && other.id() == self.target.id();
        let same_labels = self.shared.same_labels.lock();
        same_labels
            .get(&name)
            .is_some_and(|targets| targets.iter().any(outranks))
    }

    fn term(&self) -> Option<u64> {
        self.shared.backend.term(&self.key)
    }

    async fn term_other_than(&self, known: Option<u64>) -> Option<u64> {
        self.shared.term_other_than(&self.key, known).await
    }

    async fn removed(&self) {
        let mut config = self.config.clone();
        while config.changed().await.is_ok() {}
    }
}
