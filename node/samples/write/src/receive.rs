//! The path of a write request through the node that received it. The node divides the series into parts for their
//! shards, commits each part at the shard's leader, and combines the outcomes.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use bytes::Bytes;
use quorate_api::limits::{
    MAX_LABEL_NAME_BYTES, MAX_LABEL_VALUE_BYTES, MAX_LABELS, MAX_SAMPLES_PER_SECOND, MAX_SERIES,
};
use quorate_api::{ApiError, OWN_SPANS, Receipt, Refused, WriteOutcome, limit_behind};
use quorate_cluster::{CurrentView, Leader, Leaders, View, level};
use quorate_fault::mutant;
use quorate_ingest::{Batch, CacheHasher, DecodeLimits};
use quorate_proto::ErrorCode;
use quorate_replica::Shards;
use quorate_runtime::off_worker;
use quorate_storage::{PartOutcome, RejectReason, Rejection};
use tracing::Instrument as _;

use super::described::DescribedFamilies;
use super::forward::Forwarder;
use super::linger::IdleLinger;
use super::place::{InvalidExtras, Name, Placed, Placer, ShardPart, deltas, refuse};
use super::repeated::{Repeated, undecided};
use super::series_cache::{KnownSeries, SeriesCache};
use super::serve::commit_here;
use super::{Batchers, Committed, Origin, ShardCommands};

/// The number of attempts for a part whose shard seems to have lost its quorum. There is more than one attempt because
/// the shard may be healthy, with only this node cut off from it.
const LOST_TRIES: u32 = 2;
/// The maximum number of attempts for a part whose series have to be sent again with labels. It allows one retry for
/// stale ids, one for ids that were retired meanwhile, and a few for series quota that other writes use up meanwhile.
const LABEL_ATTEMPTS: u32 = 8;

/// A batch with at least this number of samples is placed on a blocking thread, because placing it takes some
/// milliseconds.
const LARGE_BATCH_SAMPLES: usize = 50_000;

/// Newly registered series: the position in the request, the key in the cache, and the shard and id.
type Learnt = Vec<(u32, u128, KnownSeries)>;

/// The receiving side of every write frontend.
pub struct WritePath {
    view: Arc<CurrentView>,
    shards: Arc<Shards>,
    leaders: Arc<Leaders>,
    batchers: Arc<Batchers>,
    forwarder: Forwarder,
    cache: SeriesCache,
    hasher: CacheHasher,
    described: DescribedFamilies,
    starts: bool,
    linger: IdleLinger,
    request_limits: DecodeLimits,
    commands: Arc<ShardCommands>,
    invalid: (AtomicU64, AtomicU64),
    dropped_starts: AtomicU64,
}

/// How a node takes writes.
#[derive(Debug, Clone)]
pub struct WriteOptions {
    /// The maximum number of series whose ids the node caches.
    pub cached_series: usize,
    /// The limits of whole requests. The limits of a single series are not set here: they come from the meta group.
    pub request_limits: DecodeLimits,
    /// Whether start timestamps are stored.
    pub starts: bool,
    /// Decides how long a write waits for other writes.
    pub linger: IdleLinger,
}

impl WritePath {
    /// Creates the write path, with the shards and leaders of `commands`. `seed` seeds the hashes of the series cache,
    /// and is random and fresh for each process.
    pub fn new(
        view: Arc<CurrentView>,
        commands: Arc<ShardCommands>,
        batchers: Arc<Batchers>,
        forwarder: Forwarder,
        options: WriteOptions,
        seed: u128,
    ) -> WritePath {
        WritePath {
            view,
            shards: commands.shards().clone(),
            leaders: commands.leaders().clone(),
            batchers,
            forwarder,
            cache: SeriesCache::new(options.cached_series),
            hasher: CacheHasher::new(seed),
            described: DescribedFamilies::new(Instant::now()),
            starts: options.starts,
            linger: options.linger,
            request_limits: options.request_limits,
            commands,
            invalid: Default::default(),
            dropped_starts: AtomicU64::new(0),
        }
    }

    /// Returns how many samples per second this node accepts from a tenant. 0 means no limit.
    pub fn samples_per_second(&self, tenant: &str) -> u64 {
        let view = self.view.get();
        view.map_or(0, |view| view.limit(&MAX_SAMPLES_PER_SECOND, tenant))
    }

    /// Returns the limits for decoding a tenant's requests. The limits on a single series come from the meta group.
    pub fn decode_limits(&self, tenant: &str) -> DecodeLimits {
        let mut limits = self.request_limits.clone();
        let size = |limit: u64| usize::try_from(limit).unwrap_or(usize::MAX);
        if let Some(view) = self.view.get() {
            limits.max_labels_per_series = size(view.limit(&MAX_LABELS, tenant));
            limits.max_label_name_bytes = size(view.limit(&MAX_LABEL_NAME_BYTES, tenant));
            limits.max_label_value_bytes = size(view.limit(&MAX_LABEL_VALUE_BYTES, tenant));
            limits.max_metric_name_bytes = limits.max_label_name_bytes;
        }
        limits
    }

    /// Returns the numbers of exemplars and metadata entries that this node received and could not store.
    pub fn invalid_extras(&self) -> InvalidExtras {
        InvalidExtras {
            exemplars: self.invalid.0.load(Ordering::Relaxed),
            metadata: self.invalid.1.load(Ordering::Relaxed),
        }
    }

    /// Returns the number of start timestamps that this node received and that their shards refused.
    pub fn dropped_starts(&self) -> u64 {
        self.dropped_starts.load(Ordering::Relaxed)
    }

    /// Returns the number of series whose ids are cached.
    pub fn cached_series(&self) -> usize {
        self.cache.len()
    }

    /// Stores a decoded request. Returns once every part is resolved or its time is up.
    pub async fn write(
        &self,
        tenant: &str,
        batch: &Batch,
        origin: Origin,
        deadline: Instant,
    ) -> WriteOutcome {
        let ready = |view: Arc<View>| deltas::check_level(batch, view.level).map(|()| view);
        let view = match self.view.known().and_then(ready) {
            Ok(view) => view,
            Err(failure) => {
                return WriteOutcome {
                    failure: Some(failure),
                    ..WriteOutcome::default()
                };
            }
        };
        self.cache.enter_epoch(view.ring.epoch());
        let limits = self.decode_limits(tenant);
        let placer = Placer {
            ring: &view.ring,
            shards: &self.shards,
            cache: &self.cache,
            hasher: &self.hasher,
            described: &self.described,
            starts: self.starts,
            delta_starts: view.level >= quorate_cluster::level::DELTA_STARTS,
            limits: &limits,
            tenant,
        };
        let placed = off_worker(batch.samples() >= LARGE_BATCH_SAMPLES, || placer.place(batch));
        self.invalid
            .0
            .fetch_add(placed.invalid.exemplars, Ordering::Relaxed);
        self.invalid
            .1
            .fetch_add(placed.invalid.metadata, Ordering::Relaxed);
        let mut outcome = WriteOutcome::default();
        outcome.report.rejections = placed.refused;
        outcome.report.exemplars = placed.exemplars;
        for refused in &mut outcome.report.rejections {
            name_label_limit(refused, tenant);
        }
        let queues = queues_of(placed.parts);
        // Wait only after the samples have been placed. Placing takes a different time for each request, so doing it
        // after the wait would separate parts that should share a batch.
        if !queues.is_empty() {
            self.linger.wait(batch.pace(), deadline).await;
        }
        let starts: Vec<bool> = queues.iter().map(|parts| parts[0].starts).collect();
        let queues = queues
            .into_iter()
            .map(|parts| self.resolve(&view, &placer, batch, parts, origin, deadline));
        let mut learnt = Learnt::new();
        let mut companions = Learnt::new();
        let resolved = futures_util::future::join_all(queues).await;
        for ((part, given), of_starts) in resolved.into_iter().zip(starts) {
            if of_starts {
                let refused = part.report.rejections.iter().map(|refused| refused.samples);
                self.dropped_starts.fetch_add(refused.sum(), Ordering::Relaxed);
                outcome.failure = outcome.failure.take().or(part.failure);
                companions.extend(given);
            } else {
                outcome.add(part);
                learnt.extend(given);
            }
        }
        for mut learnt in [learnt, companions] {
            // The series are cached in the order of the request, because the next request will have the same order.
            learnt.sort_unstable_by_key(|(position, _, _)| *position);
            self.cache
                .insert(learnt.into_iter().map(|(_, key, known)| (key, known)));
        }
        let now = Instant::now();
        self.cache.forget_stale(now, || {
            let open = |shard| Some(self.shards.get(shard)?.storage().stats().series);
            view.shards().map(open).sum()
        });
        if outcome.failure.is_none() {
            self.described.insert(placed.described, now);
        }
        advise_backfill(&mut outcome.report.rejections, view.level);
        if mutant!("partial_acked_whole") && !outcome.receipts.is_empty() {
            outcome.failure = None;
        }
        outcome
    }

    /// Commits the parts of one shard in order, and stops at the first part that fails. If the shard doesn't know the
    /// id of a series, or needed more quota for it, the series is sent again with labels before the next part.
    async fn resolve(
        &self,
        view: &View,
        placer: &Placer<'_>,
        batch: &Batch,
        parts: Vec<ShardPart>,
        origin: Origin,
        deadline: Instant,
    ) -> (WriteOutcome, Learnt) {
        let mut outcome = WriteOutcome::default();
        let mut learnt = Learnt::new();
        // A stack with the next part at the end. Each part comes with the number of attempts that were made for its
        // series so far.
        let mut waiting: Vec<_> = parts.into_iter().rev().map(|part| (part, 0)).collect();
        let mut repeated = Repeated::default();
        while let Some((mut part, attempts)) = waiting.pop() {
            if batch.is_backfill() && view.level >= level::BACKFILL {
                part.builder.backfill();
            }
            let shard = part.shard;
            let samples = part.builder.samples();
            let term = batch.leader_term();
            if attempts == LABEL_ATTEMPTS {
                let what = format!("shard {shard} asked for labels {LABEL_ATTEMPTS} times; retry");
                outcome.failure = Some(ApiError::new(ErrorCode::Overloaded, what));
                break;
            }
            let mut committed = match self
                .commit(view, shard, part.builder.finish(), origin, term, deadline)
                .instrument(tracing::info_span!(target: OWN_SPANS, "commit", shard, samples))
                .await
            {
                Ok(committed) => committed,
                Err(e) => {
                    outcome.failure = Some(e);
                    return (outcome, learnt);
                }
            };
            learnt.extend(learn(shard, &part.series, &committed.outcome));
            outcome.receipts.push(Receipt {
                shard,
                epoch: view.ring.epoch(),
                term: committed.term,
                index: committed.index,
                samples,
            });
            let mut undecided = undecided(samples, &committed.outcome);
            if attempts > 0 {
                repeated.deduct_from(&mut committed.outcome);
            }
            outcome.report.stored += committed.outcome.stored;
            outcome.report.duplicates += committed.outcome.duplicates;
            outcome.report.histograms += committed.outcome.histograms;
            let more_quota = match self
                .more_quota(placer, (shard, &part.series), &committed.outcome, deadline)
                .await
            {
                Ok(more) => more,
                Err(e) => {
                    outcome.failure = Some(e);
                    return (outcome, learnt);
                }
            };
            for rejection in committed.outcome.rejections {
                if more_quota && rejection.reason == RejectReason::TenantSeriesLimit {
                    undecided += rejection.samples;
                } else {
                    report_rejection(&mut outcome.report.rejections, rejection, view, placer.tenant);
                }
            }
            // The unknown ids are in ascending order, so they can be searched by bisection.
            let unknown = &committed.outcome.unknown_ids;
            if unknown.is_empty() && !more_quota {
                continue;
            }
            let again: Vec<Placed> = part
                .series
                .iter()
                .filter(|s| match s.name {
                    Name::Known(id) => unknown.binary_search(&id).is_ok(),
                    Name::New(ordinal) => more_quota && !registered(&committed.outcome.new_ids, ordinal),
                })
                .copied()
                .collect();
            again.iter().for_each(|s| self.cache.remove(s.key));
            let with_labels = off_worker(samples >= LARGE_BATCH_SAMPLES as u64, || {
                if part.starts {
                    placer.starts_with_labels(batch, shard, &again)
                } else {
                    placer.with_labels(batch, shard, &again)
                }
            });
            repeated.add(
                with_labels.iter().map(|part| part.builder.samples()).sum(),
                undecided,
            );
            waiting.extend(with_labels.into_iter().rev().map(|part| (part, attempts + 1)));
        }
        (outcome, learnt)
    }

    /// Requests more quota if the shard refused series because of the tenant's series limit. Returns whether those
    /// series can be registered now, or `false` if none was refused for that reason.
    async fn more_quota(
        &self,
        placer: &Placer<'_>,
        (shard, series): (u32, &[Placed]),
        outcome: &PartOutcome,
        deadline: Instant,
    ) -> Result<bool, ApiError> {
        let limited = |r: &Rejection| r.reason == RejectReason::TenantSeriesLimit;
        if !outcome.rejections.iter().any(limited) {
            return Ok(false);
        }
        // Uses the newest view, not the one that the request began with.
        let view = self.view.known()?;
        if view.level < level::ACTIVE_SERIES && view.used_up(placer.tenant) {
            return Ok(false);
        }
        let without_id = |s: &&Placed| matches!(s.name, Name::New(at) if !registered(&outcome.new_ids, at));
        // Count distinct series, because a request may name a series many times.
        let wanted: HashSet<u128> = series
            .iter()
            .filter(without_id)
            .map(|series| series.key)
            .collect();
        self.commands
            .raise_quota(shard, placer.tenant, wanted.len() as u64, deadline)
            .await
    }

    /// Commits a part at the shard's leader. If `term` is given, the leader must be this node in that term, and there
    /// is only one attempt.
    async fn commit(
        &self,
        view: &View,
        shard: u32,
        part: Bytes,
        origin: Origin,
        term: Option<u64>,
        deadline: Instant,
    ) -> Result<Committed, ApiError> {
        let try_at = |leader| {
            let part = part.clone();
            async move {
                match leader {
                    Leader::Here(replica) => {
                        let wait = deadline.saturating_duration_since(Instant::now());
                        Ok(commit_here(&self.batchers, &replica, part, origin, wait).await?)
                    }
                    Leader::Remote(node) => {
                        let epoch = view.ring.epoch();
                        self.forwarder
                            .send(node, shard, epoch, part, origin, deadline)
                            .await
                    }
                }
            }
        };
        let Some(term) = term else {
            return self.leaders.at_leader(shard, deadline, LOST_TRIES, try_at).await;
        };
        let led = self.leaders.led_here(shard).filter(|replica| {
            let leadership = replica.group().watch_leadership();
            leadership.borrow().term == term
        });
        let Some(replica) = led else {
            let what = format!("this node does not lead shard {shard} in term {term} any more");
            return Err(ApiError::new(ErrorCode::NotLeader, what));
        };
        try_at(Leader::Here(replica))
            .await
            .map_err(|failure| failure.error)
    }
}

/// Groups the parts by shard, and keeps their order. Parts with start timestamps get separate queues.
fn queues_of(parts: Vec<ShardPart>) -> Vec<Vec<ShardPart>> {
    let mut queues: Vec<Vec<ShardPart>> = Vec::with_capacity(parts.len());
    for part in parts {
        let is_its = |first: &ShardPart| (first.shard, first.starts) == (part.shard, part.starts);
        match queues.iter_mut().find(|queue| is_its(&queue[0])) {
            Some(queue) => queue.push(part),
            None => queues.push(vec![part]),
        }
    }
    queues
}

/// Whether a series that came with labels has an id now.
fn registered(new_ids: &[u64], ordinal: u32) -> bool {
    new_ids.get(ordinal as usize).is_some_and(|id| *id != u64::MAX)
}

/// Adds the name of the exceeded limit to the message of a refusal of labels.
fn name_label_limit(refused: &mut Refused, tenant: &str) {
    let Some(name) = limit_behind(refused.reason) else {
        return;
    };
    refused.first += &format!("; to raise the limit: quorate cluster limits set {name}=N --tenant {tenant}");
}

/// Adds advice on backfilling to out-of-order refusals. Below the format level `BACKFILL`, a backfill is treated as an
/// ordinary write, so the advice is to upgrade.
fn advise_backfill(refusals: &mut [Refused], format_level: u32) {
    let is_late = |refused: &&mut Refused| refused.reason == RejectReason::OutOfOrder.as_str();
    if let Some(late) = refusals.iter_mut().find(is_late) {
        late.first += if format_level >= level::BACKFILL {
            "; to fill in the past, add backfill=true to the URL, or see `quorate import --help`"
        } else {
            "; filling in the past needs a newer format level: upgrade all nodes, then run `quorate cluster finalize`"
        };
    }
}

/// Adds a shard's rejection to the report, with advice if a limit of series has caused it.
fn report_rejection(refused: &mut Vec<Refused>, mut rejection: Rejection, view: &View, tenant: &str) {
    if rejection.reason == RejectReason::TenantSeriesLimit {
        rejection.first += &tenant_limit_advice(view, tenant);
    } else if rejection.reason == RejectReason::SeriesLimit {
        rejection.first += "; to raise the limit: quorate cluster limits set max_series_per_shard=N";
    }
    refuse(refused, rejection.reason.as_str(), rejection.samples, || {
        rejection.first
    });
}

fn tenant_limit_advice(view: &View, tenant: &str) -> String {
    let limit = view.limit(&MAX_SERIES, tenant);
    let (counted, remedy) = match view.level {
        level::ACTIVE_SERIES.. => ("active series", "delete series, or raise it"),
        _ => ("series within the retention", "to raise it"),
    };
    format!(
        "; the limit of all shards together is max_series={limit} {counted}; {remedy}: \
         quorate cluster limits set max_series=N --tenant {tenant}"
    )
}

/// The ids that the shard gave to new series, with their positions in the request.
fn learn<'a>(
    shard: u32,
    series: &'a [Placed],
    outcome: &'a PartOutcome,
) -> impl Iterator<Item = (u32, u128, KnownSeries)> + 'a {
    series.iter().filter_map(move |one| {
        let Name::New(ordinal) = one.name else { return None };
        let id = *outcome.new_ids.get(ordinal as usize)?;
        (id != u64::MAX).then_some((one.position, one.key, KnownSeries { shard, id }))
    })
}
