//! Claims a cycle, and stores its samples and stale markers (SCR-1, SCR-2).

use std::cmp::Ordering;
use std::time::Duration;

use hashbrown::HashSet;
use quorate_fault::mutant;
use quorate_proto::v1::LastScrape;
use quorate_scrape_discovery::duration;
use quorate_series::Labels;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::retry::{StoreError, retry, until_replaced};
use super::{STORE_TIMEOUT, ScrapeLoop, Shared};
use crate::backend::Refusal;
use crate::error::ScrapeError;
use crate::messages::Requests;
use crate::samples::{Sampler, Scrape, UP};
use crate::values::{Samples, Values};

/// How often stored samples are polled while this node waits for another node.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The number of consecutive stored cycles after which this node is the only writer. A whole interval has then passed
/// since the takeover, so no previous owner claims the next cycle.
const CYCLES_TO_SETTLE: u32 = 2;

/// The outcome of writing the samples of a cycle.
enum Written {
    All,
    /// The storage has refused some of the samples permanently.
    Refused(Refusal),
    /// No sample is known to be stored.
    Nothing,
}

impl From<Option<Refusal>> for Written {
    fn from(refusal: Option<Refusal>) -> Written {
        refusal.map_or(Written::All, Written::Refused)
    }
}

impl ScrapeLoop {
    /// Scrapes the target and stores the cycle. Returns `false` if another node has stored the cycle, or is going to
    /// store it. `taken_over` becomes `true` if a new owner is going to fill the cycle.
    pub(super) async fn scrape_and_store(
        &mut self,
        outcome: &mut LastScrape,
        term: Option<u64>,
        taken_over: &watch::Sender<bool>,
    ) -> Result<bool, StoreError> {
        let takeover = || async { taken_over.subscribe().wait_for(|is| *is).await.is_ok() };
        self.shared.backend.admit().map_err(StoreError::Backend)?;
        let cycle_ms = outcome.time_ms;
        let began = Instant::now();
        // The previous owner may still be storing the previous cycle. If so, it isn't known yet which series need a
        // stale marker in the current cycle, so those markers are written later.
        let follows_late_cycle =
            self.live.is_none() && self.last_ms == Some(cycle_ms - 2 * self.target.interval_ms);
        let mut scrape = self.scrape(cycle_ms).await;
        let took = began.elapsed();
        // Add a random jitter below a microsecond. The claims of two nodes then have different values, and so conflict,
        // even where clocks are coarse.
        outcome.duration_seconds = (took + Duration::from_nanos(rand::random_range(0..1_000))).as_secs_f64();
        outcome.up = scrape.error.is_none();
        outcome.samples = scrape.scraped as u64;

        let claim = Values::of(cycle_ms, [(&self.key.claim, outcome.duration_seconds)]);
        let grace = self.grace();
        let written = until_replaced(takeover(), grace, async {
            let at_once = self.store_at_once(&claim, &scrape, term).await;
            if matches!(at_once, Written::All) {
                return Ok(at_once);
            }
            // The combined write was skipped, has failed, or was partly refused. So store the claim alone, to learn who
            // owns the cycle. If the combined write has stored this claim already, repeating it is no conflict.
            let is_second = self
                .store(&Requests::from(&claim))
                .await?
                .is_some_and(|refusal| refusal.is_conflict);
            if is_second
                && !mutant!("two_scrapers_of_one_slot")
                && !self.is_abandoned(cycle_ms, taken_over).await?
            {
                return Ok(Written::Nothing);
            }
            match at_once {
                Written::Nothing => {
                    scrape.encode();
                    self.store(&scrape.samples).await.map(Written::from)
                }
                written => Ok(written),
            }
        });
        let refusal = match written.await? {
            Written::All => None,
            Written::Refused(refusal) => Some(refusal),
            Written::Nothing => return Ok(false),
        };
        if follows_late_cycle {
            let ended = until_replaced(
                takeover(),
                grace,
                self.end_late_series(cycle_ms, took, &scrape.live),
            );
            if let Err(error) = ended.await {
                tracing::warn!(url = self.target.shown_url, %error, "series that ended in a failover got no stale markers");
            }
        }
        self.last_ms = Some(cycle_ms);
        self.live = Some(scrape.live);
        if matches!(scrape.error, Some(ScrapeError::SampleLimit { .. })) {
            self.shared.metrics.exceeded_sample_limit.inc();
        }
        outcome.error = scrape
            .error
            .map(|error| error.to_string())
            .or(refusal.map(|refusal| refusal.why))
            .or(scrape.warning)
            .unwrap_or_default();
        // Metadata goes to other shards. Its write has a timeout, so that those shards can't hold this target up.
        let stored = timeout(
            grace,
            until_replaced(takeover(), grace, self.store(&scrape.metadata)),
        )
        .await;
        if let (Err(_) | Ok(Err(_)), Some(sampler)) = (stored, &mut self.sampler) {
            sampler.resend_metadata();
        }
        Ok(true)
    }

    /// Stores the claim and the samples in one write. Returns [`Written::Nothing`] if that isn't safe, or has failed.
    async fn store_at_once(&self, claim: &Values, scrape: &Scrape, term: Option<u64>) -> Written {
        // Among other conditions, the set of series must be unchanged. Then this write is harmless even if another node
        // has stored the cycle, because each series already has a value or a stale marker at this timestamp.
        if self.stored_in_a_row < CYCLES_TO_SETTLE || !scrape.has_same_series || self.shares_labels() {
            return Written::Nothing;
        }
        let Shared { backend, aligner, .. } = &*self.shared;
        let samples = match scrape.samples.all() {
            [] => Samples::Values([claim].into_iter().chain(&scrape.values).cloned().collect()),
            [samples] => Samples::Request([&Requests::from(claim).all().concat(), &samples[..]].concat()),
            _ => return Written::Nothing,
        };
        let interval_ms = self.target.interval_ms;
        let round = backend
            .aligns_writes()
            .then(|| {
                aligner.join(
                    samples.encoded_bytes(),
                    claim.time_ms,
                    interval_ms,
                    backend.now_ms(),
                )
            })
            .flatten();
        let interval = round.is_some().then(|| duration(interval_ms));
        let write = term.and_then(|term| backend.store_in_term(&self.key, &samples, term, interval));
        let Some(write) = write else {
            return Written::Nothing;
        };
        let written = async {
            if let Some((time, _)) = &round {
                aligner.wait(*time).await;
                // Repeat the check for a target with the same labels, because a reload during the wait may have started
                // the new target without having removed this one yet.
                if self.shares_labels() {
                    return Written::Nothing;
                }
            }
            write.await.map_or(Written::Nothing, Written::from)
        };
        tokio::select! {
            biased;
            () = self.removed() => Written::Nothing,
            _ = self.term_other_than(term) => Written::Nothing,
            written = written => written,
        }
    }

    /// Waits until the cycle before `cycle_ms` is stored. Then stores stale markers for the series of that cycle that
    /// aren't in `live`.
    async fn end_late_series(
        &self,
        cycle_ms: i64,
        scrape_took: Duration,
        live: &HashSet<Labels>,
    ) -> Result<(), StoreError> {
        let up = self.target.series(UP);
        let before_ms = cycle_ms - self.target.interval_ms;
        // How long to wait for the previous owner, counted from the start of this cycle. The previous owner began its
        // scrape before this cycle started, and that scrape takes about as long as this node's scrape did. The grace
        // period is added because the previous owner may itself have had to wait for an abandoned claim.
        let wait_ms = (scrape_took + self.grace() + 2 * POLL_INTERVAL).as_millis() as i64;
        while !self.has(&up, before_ms, self.grace()).await? {
            if self.shared.backend.now_ms() >= cycle_ms + wait_ms.min(self.target.interval_ms) {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
        let Some(sampler) = &self.sampler else {
            return Ok(());
        };
        let before = self.live_series(sampler, before_ms, self.grace()).await;
        let mut markers = Requests::default();
        for series in before.difference(live) {
            markers.stale_marker(series, cycle_ms);
        }
        self.store(&markers).await.map(drop)
    }

    /// Waits for the node that has claimed a cycle, and returns whether it has failed to store the cycle within the
    /// grace period. If so, this node has to store the cycle. Returns `false` if a new owner has taken over meanwhile.
    async fn is_abandoned(
        &mut self,
        cycle_ms: i64,
        taken_over: &watch::Sender<bool>,
    ) -> Result<bool, StoreError> {
        let inherited = self.inherited.filter(|(claimed_ms, _)| *claimed_ms == cycle_ms);
        let given_up = inherited.map_or_else(Instant::now, |(_, seen)| seen) + self.grace();
        loop {
            sleep(POLL_INTERVAL).await;
            let is_over = Instant::now() >= given_up;
            self.load_last_cycle(STORE_TIMEOUT).await?;
            // A later stored cycle, which the next owner wrote, doesn't show whether this cycle is stored. In that
            // case, look this cycle up.
            let is_stored = match self.last_ms.cmp(&Some(cycle_ms)) {
                Ordering::Greater => self.has(&self.target.series(UP), cycle_ms, STORE_TIMEOUT).await?,
                ordering => ordering.is_eq(),
            };
            if is_stored || *taken_over.borrow() {
                return Ok(false);
            }
            if is_over {
                return Ok(true);
            }
        }
    }

    /// Stores stale markers in the cycle after the last stored cycle. Series with a different `job` or `instance` get
    /// no marker, because another target may have taken them over.
    pub(super) async fn end_series(&self, term: Option<u64>) {
        let Some(last_ms) = self.last_ms else { return };
        let sampler = Sampler::new(self.config.borrow().job.clone(), self.target.clone());
        let live = self.live_series(&sampler, last_ms, STORE_TIMEOUT).await;
        let mut markers = Requests::default();
        for series in live
            .iter()
            .chain(&sampler.report)
            .filter(|series| self.target.is_origin_of(series))
        {
            markers.stale_marker(series, last_ms + self.target.interval_ms);
        }
        if let Err(error) =
            until_replaced(self.term_other_than(term), self.grace(), self.store(&markers)).await
        {
            tracing::warn!(
                url = self.target.shown_url, %error, "the series of a removed target got no stale markers"
            );
        }
    }

    /// Whether another target of the tenant has the same labels.
    pub(super) fn shares_labels(&self) -> bool {
        let name = (self.key.tenant.clone(), self.key.claim.clone());
        self.shared
            .same_labels
            .lock()
            .get(&name)
            .is_some_and(|targets| targets.len() > 1)
    }

    /// Stores requests in their order, with retries. Returns the first refusal, if any.
    async fn store(&self, requests: &Requests) -> Result<Option<Refusal>, StoreError> {
        let mut first = None;
        for request in requests.all() {
            let refusal = retry(STORE_TIMEOUT, || self.shared.backend.store(&self.key, request)).await?;
            first = first.or(refusal);
        }
        Ok(first)
    }
}
