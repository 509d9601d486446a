//! How a shard's leader obtains and returns its share of a tenant's series limit.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use quorate_api::ApiError;
use quorate_backoff::Backoff;
use quorate_cluster::meta::{Command, LeaseRequest, QuotaReturn, Reply};
use quorate_cluster::{CurrentView, Gate, MetaReplica, Peers, View, level, missing_limits, propose_error};
use quorate_proto::ErrorCode;
use quorate_proto::internal::QuotaRequest;
use quorate_replica::ShardReplica;
use quorate_storage::{ACTIVITY_SPAN_MS, HeldQuota, Quota, encode_quota_entry, encode_quota_return_entry};

/// How long a shard reserves new quota for the write that asked for it. Without the reservation, shards would keep
/// taking the last free quota from each other before any of them has used it.
const RESERVED_FOR: Duration = Duration::from_secs(1);
/// Longest wait for the other shards to return quota.
const RECLAIM_TIMEOUT: Duration = Duration::from_secs(3);
/// How many times a request may reclaim quota and then lose it to other requests. After that, the request fails and its
/// sender has to retry.
const MAX_RECLAIMS: u32 = 8;
/// The interval at which `give_back` checks whether a waiting write has used its reserved quota.
const PAUSE: Duration = Duration::from_millis(4);
/// The pauses between two searches for unused quota.
const RECLAIM_PAUSES: Backoff = Backoff::new(Duration::from_millis(8), Duration::from_secs(1));

/// Sends a request to the leader of a shard, with a deadline.
type QuotaCall<'a> = dyn Fn(u32, QuotaRequest, Instant) -> BoxFuture<'a, Result<bool, ApiError>> + Sync + 'a;

/// The state that the quota requests of one tenant on one shard share.
#[derive(Default)]
struct Demand {
    /// Serializes requests, so that concurrent requests don't each take a share of the limit. The value is the time at
    /// which the last fruitless search for unused quota began.
    turn: tokio::sync::Mutex<Option<Instant>>,
    /// The number of series that the shard will have once the waiting write is applied, and until when they are
    /// reserved.
    reserved: Mutex<Option<(u64, Instant)>>,
}

impl Demand {
    fn reserve(&self, series: u64) {
        *self.reserved.lock() = Some((series, Instant::now() + RESERVED_FOR));
    }

    fn reserved_series(&self) -> u64 {
        let reserved = self.reserved.lock().filter(|(_, until)| Instant::now() < *until);
        reserved.map_or(0, |(series, _)| series)
    }
}

/// Obtains shares of tenants' series limits for the shards that this node leads, and gives unused shares back.
pub struct Quotas {
    view: Arc<CurrentView>,
    meta: MetaReplica,
    peers: Arc<Peers>,
    gate: Arc<Gate>,
    demands: Mutex<HashMap<(u32, String), Arc<Demand>>>,
}

impl Quotas {
    pub(crate) fn view(&self) -> &CurrentView {
        &self.view
    }

    /// Creates the service. It reaches the meta group through the local replica `meta`, or through `peers`.
    pub fn new(view: Arc<CurrentView>, meta: MetaReplica, peers: Arc<Peers>, gate: Arc<Gate>) -> Quotas {
        Quotas {
            view,
            meta,
            peers,
            gate,
            demands: Mutex::default(),
        }
    }

    /// Builds a request that asks for no additional quota, with the quota epoch that this node knows. Such a request
    /// makes a shard write the current limits into its log and, unless `tenant` is empty, report that tenant's quota to
    /// the meta group.
    pub(super) fn request(&self, tenant: &str) -> Result<QuotaRequest, ApiError> {
        Ok(QuotaRequest {
            tenant: tenant.to_owned(),
            epoch: self.view.known()?.quota_epoch(),
            ..QuotaRequest::default()
        })
    }

    /// The index up to which this node has applied the meta group's log.
    pub(super) fn meta_index(&self) -> u64 {
        self.meta.machine.applied_index()
    }

    /// Runs a command on the meta group.
    pub(super) async fn command(&self, command: &Command) -> Result<Reply, ApiError> {
        self.meta.command(&self.peers, command).await
    }

    /// Carries out a request for a shard that this node leads. Returns `false` if the request asks for quota or
    /// reclaims quota, but the tenant's limit is used up.
    pub(super) async fn execute(
        &self,
        replica: &ShardReplica,
        request: QuotaRequest,
        ask: &QuotaCall<'_>,
        deadline: Instant,
    ) -> Result<bool, ApiError> {
        if !self.has_heard(&request)? {
            let shard = replica.id();
            let what = format!("this node has not heard of the newest limits of shard {shard} yet; retry");
            return Err(ApiError::new(ErrorCode::Starting, what));
        }
        let view = self.enter(replica).await?;
        let tenant = request.tenant.as_str();
        if tenant.is_empty() || view.quota_epoch() == 0 {
            return Ok(true);
        }
        if request.give_back {
            return self.give_back(replica, tenant, &view).await;
        }
        if request.wanted == 0 {
            let held = self.held(replica, tenant, &view).await?;
            return self.lease(replica, tenant, held, 0).await.map(|_| true);
        }
        self.raise(replica, tenant, request.wanted, ask, deadline).await
    }

    /// Whether the limits in this node's view are at least as new as the caller's limits.
    fn has_heard(&self, request: &QuotaRequest) -> Result<bool, ApiError> {
        let view = self.view.known()?;
        let has_entry = || self.meta_index() >= request.meta_index && self.meta.has_limits_in(&view);
        Ok(!view.tenants.is_before(request.epoch) && (request.meta_index == 0 || has_entry()))
    }

    /// Writes the limits that the shard lacks into its log. Returns the view from which the limits were taken.
    async fn enter(&self, replica: &ShardReplica) -> Result<Arc<View>, ApiError> {
        let view = self.view.known()?;
        for entry in missing_limits(replica.storage(), &view, || self.gate.stamp())? {
            propose(replica, entry).await?;
        }
        Ok(view)
    }

    /// Obtains quota for `wanted` more series, or for some of them. Returns `false` if the tenant is at its limit.
    async fn raise(
        &self,
        replica: &ShardReplica,
        tenant: &str,
        wanted: u64,
        ask: &QuotaCall<'_>,
        deadline: Instant,
    ) -> Result<bool, ApiError> {
        let shard = replica.id();
        let arrived = Instant::now();
        let demand = self.demand(shard, tenant);
        let mut used_up_at = demand.turn.lock().await;
        let mut reclaims = 0;
        loop {
            let view = self.enter(replica).await?;
            if view.quota_epoch() == 0 {
                return Ok(true);
            }
            let mut held = self.held(replica, tenant, &view).await?;
            let (active, _) = replica.storage().tenant_series(tenant);
            let missing = wanted.saturating_sub(held.max_series().saturating_sub(active));
            // Skip the meta group while a tenant stays at its limit, so that its writes add no entries to that group's
            // log.
            let may_get_more = reclaims > 0
                || !view.used_up(tenant)
                || view.tenants.granted(tenant, shard) != held.granted
                || view.level < level::ACTIVE_SERIES;
            if missing > 0 && may_get_more {
                demand.reserve(active.saturating_add(wanted));
                let awaited = self.lease(replica, tenant, held, missing).await?;
                if !awaited.is_empty() {
                    // These requests ask for no quota, so they don't lock `turn` at the other shards. Shards can
                    // therefore wait for each other without deadlock.
                    let request = self.request(tenant)?;
                    let reports = awaited.iter().map(|other| ask(*other, request.clone(), deadline));
                    join_all(reports)
                        .await
                        .into_iter()
                        .try_for_each(|report| report.map(drop))?;
                    continue;
                }
                held = self.held(replica, tenant, &view).await?;
            }
            if held.max_series() > active {
                demand.reserve(active.saturating_add(wanted));
                return Ok(true);
            }
            *demand.reserved.lock() = None;
            // If a search that began after this request arrived found the limit used up, there is no need to search
            // again.
            if view.level < level::ACTIVE_SERIES || used_up_at.is_some_and(|at| at > arrived) {
                return Ok(false);
            }
            if reclaims == MAX_RECLAIMS {
                let what = format!("other shards take the series that tenant {tenant} has left; retry");
                return Err(ApiError::new(ErrorCode::Overloaded, what));
            }
            if reclaims > 0 {
                // Back off before searching again, because other leaders may not know yet that the rest of the limit
                // has been granted.
                tokio::time::sleep(RECLAIM_PAUSES.ceiling(reclaims)).await;
            }
            let began = Instant::now();
            if !self.reclaim(tenant, &view, ask, deadline).await? {
                *used_up_at = Some(began);
                return Ok(false);
            }
            reclaims += 1;
        }
    }

    /// Asks all shards to return a tenant's unused quota. Returns whether the meta group may have quota to grant now.
    async fn reclaim(
        &self,
        tenant: &str,
        view: &View,
        ask: &QuotaCall<'_>,
        deadline: Instant,
    ) -> Result<bool, ApiError> {
        let request = QuotaRequest {
            give_back: true,
            ..self.request(tenant)?
        };
        let deadline = deadline.min(Instant::now() + RECLAIM_TIMEOUT);
        let asked = view.shards().map(|shard| ask(shard, request.clone(), deadline));
        let mut found = Ok(false);
        for (response, shard) in join_all(asked).await.into_iter().zip(view.shards()) {
            match response {
                Ok(true) => return Ok(true),
                // The shard that failed may have unused quota. Return its error, so that the write is not refused
                // permanently.
                Err(e) if view.tenants.granted(tenant, shard) > view.tenants.returned(tenant, shard) => {
                    found = Err(e);
                }
                _ => {}
            }
        }
        found
    }

    /// Gives back the quota that a tenant doesn't use on this shard. No log entry is written if there is no unused
    /// quota. Returns whether the meta group may have quota to grant now.
    async fn give_back(&self, replica: &ShardReplica, tenant: &str, view: &View) -> Result<bool, ApiError> {
        let shard = replica.id();
        let storage = replica.storage();
        let held = self.held(replica, tenant, view).await?;
        // Record the meta group's latest grant first, because the response that carried it may have been lost.
        self.put(replica, tenant, held, view.tenants.granted(tenant, shard))
            .await?;
        let demand = self.demand(shard, tenant);
        let until = Instant::now() + RESERVED_FOR;
        let (mut held, active) = loop {
            let held = self.held(replica, tenant, view).await?;
            let (active, _) = storage.tenant_series(tenant);
            if active >= demand.reserved_series().min(held.max_series()) || Instant::now() >= until {
                break (held, active);
            }
            tokio::time::sleep(PAUSE).await;
        };
        let now_ms = self.gate.stamp()?;
        // Series become inactive only when an entry advances the log's time into another span of activity. So if the
        // log's time is behind, an entry is proposed even though no quota seems to be unused.
        let is_behind = now_ms.div_euclid(ACTIVITY_SPAN_MS) > storage.now_ms().div_euclid(ACTIVITY_SPAN_MS);
        if held.unused(active) > 0 || (active > 0 && is_behind) {
            propose(replica, encode_quota_return_entry(now_ms, tenant, held.epoch)).await?;
            held = self.held(replica, tenant, view).await?;
        }
        let newest = self.view.known()?;
        if held.returned <= newest.tenants.returned(tenant, shard) {
            return Ok(!newest.used_up(tenant));
        }
        let returned = QuotaReturn {
            tenant: tenant.to_owned(),
            shard,
            epoch: held.epoch,
            returned: held.returned,
        };
        match self.command(&Command::ReturnQuota(returned)).await? {
            Reply::Done => Ok(true),
            other => Err(unexpected(other)),
        }
    }

    /// Returns a tenant's quota according to the shard's log, in the epoch of `view`. If the tenant has no quota in
    /// that epoch yet, this first proposes a quota that equals the tenant's current number of series. The shard then
    /// can't exceed that number, so it stays valid after it is reported to the meta group.
    async fn held(&self, replica: &ShardReplica, tenant: &str, view: &View) -> Result<HeldQuota, ApiError> {
        let epoch = view.quota_epoch();
        if let Some(held) = replica.storage().held_quota(tenant, epoch) {
            return Ok(held);
        }
        let entry = match view.level {
            level::ACTIVE_SERIES.. => encode_quota_return_entry(self.gate.stamp()?, tenant, epoch),
            _ => encode_quota_entry(self.gate.stamp()?, tenant, Quota { epoch, series: 0 }),
        };
        propose(replica, entry).await?;
        replica.storage().held_quota(tenant, epoch).ok_or_else(|| {
            let what = format!("the limits of shard {} are changing; retry", replica.id());
            ApiError::new(ErrorCode::Starting, what)
        })
    }

    /// Reports the shard's quota to the meta group, asks for `wanted` more, and proposes the grant to the shard's log.
    /// Returns the shards that have to report their quota first.
    async fn lease(
        &self,
        replica: &ShardReplica,
        tenant: &str,
        held: HeldQuota,
        wanted: u64,
    ) -> Result<Vec<u32>, ApiError> {
        let command = Command::Lease(LeaseRequest {
            tenant: tenant.to_owned(),
            shard: replica.id(),
            epoch: held.epoch,
            held: held.granted,
            wanted,
        });
        match self.command(&command).await? {
            Reply::Leased(granted) => self
                .put(replica, tenant, held, granted)
                .await
                .map(|()| Vec::new()),
            Reply::LeaseAwaits(shards) => Ok(shards),
            other => Err(unexpected(other)),
        }
    }

    /// Proposes a grant to the shard's log, unless the shard already holds at least that grant.
    async fn put(
        &self,
        replica: &ShardReplica,
        tenant: &str,
        held: HeldQuota,
        granted: u64,
    ) -> Result<(), ApiError> {
        if granted <= held.granted {
            return Ok(());
        }
        let quota = Quota {
            epoch: held.epoch,
            series: granted,
        };
        propose(replica, encode_quota_entry(self.gate.stamp()?, tenant, quota)).await
    }

    fn demand(&self, shard: u32, tenant: &str) -> Arc<Demand> {
        let mut demands = self.demands.lock();
        // Idle entries are removed before the map would grow.
        if demands.len() == demands.capacity() {
            demands.retain(|_, demand| Arc::strong_count(demand) > 1 || demand.reserved_series() > 0);
        }
        demands.entry((shard, tenant.to_owned())).or_default().clone()
    }
}

async fn propose(replica: &ShardReplica, entry: bytes::Bytes) -> Result<(), ApiError> {
    let proposed = replica.group().propose(entry).await;
    proposed.map(drop).map_err(|e| propose_error(&e))
}

fn unexpected(reply: Reply) -> ApiError {
    match reply {
        // The error is retryable, because the most likely cause is a new epoch, which this node is about to learn of.
        Reply::Refused(why) => ApiError::new(ErrorCode::Starting, why),
        other => {
            let what = format!("the meta group answered {other:?} about a quota");
            ApiError::new(ErrorCode::Internal, what)
        }
    }
}
