//! The reads of a shard, each at this node's replica or at another node's.

use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;
use quorate_api::limits::LOCAL_RETENTION;
use quorate_api::{ApiError, ShardRead};
use quorate_cluster::groups::ReadIndexes;
use quorate_cluster::{CurrentView, Peers, View};
use quorate_proto::ErrorCode;
use quorate_query::part::PartAnswer;
use quorate_query::source::SeriesCursor;
use quorate_replica::{ShardReplica, Shards};
use quorate_routing::{GroupRead, Holders, ReadKind, ReplicaPolicy, Router, Target};
use quorate_runtime::{Bound, Clock as _, FairQueue, Permit, SystemClock};
use quorate_series::Needs;
use quorate_storage::{Changed, SelectLimits};

use super::extras::{ExtrasQuery, ShardExtras};
use super::fits::FitCache;
use super::freshness::Freshness;
use super::listing::{Listed, Listing};
use super::local::{self, LocalCursor, Selection};
use super::memory::{Purpose, QueryMemory};
use super::parts::{self, PushDown, ReplicaSource};
use super::queues::Queues;
use super::remote;
use super::remote_changes;
use super::remote_extras;
use super::remote_listing;
use super::session::{Level, Session, ShardQuery};
use super::tier::{Tier, due_until_ms};

/// How a [`Reader`] reads.
#[derive(Debug)]
pub struct ReaderOptions {
    /// How replicas are chosen.
    pub policy: ReplicaPolicy,
    /// Whether to hedge: if a read of a replica on another node is slow, it is sent to a second replica too.
    pub hedge: bool,
    /// The limits on one selection at a replica.
    pub select: SelectLimits,
    /// The memory of all queries.
    pub memory: Arc<QueryMemory>,
    /// A read of a replica on another node fails if it returns more samples than this.
    pub max_samples: u64,
    /// The number of permits in each queue, such as the queue of queries and the queue of their parts.
    pub max_concurrent: u32,
    /// The maximum number of one tenant's queries that may wait for a permit.
    pub max_waiting_per_tenant: Bound,
    /// Whether to push parts of queries down to the replicas when not every shard is local.
    pub push_down: bool,
    /// The size of the fit cache in bytes.
    pub fit_cache_bytes: u64,
}

/// Reads shards, wherever their replicas are.
pub struct Reader {
    shards: Arc<Shards>,
    view: Arc<CurrentView>,
    peers: Arc<Peers>,
    indexes: Arc<ReadIndexes>,
    freshness: Arc<Freshness>,
    router: Router,
    /// A separate router for reads of the archive, so that a slow store doesn't make a node look slow or failed to the
    /// other reads.
    archive_router: Router,
    /// A separate router for the batches of rules, which take longer than one part and must not make a node look slow.
    batch_router: Router,
    options: ReaderOptions,
    queues: Queues,
    received_bytes: Counter,
    batched_parts: Counter,
    fits: FitCache,
}

impl Reader {
    /// Creates a reader over the local replicas and those of the peers.
    pub fn new(
        shards: Arc<Shards>,
        view: Arc<CurrentView>,
        peers: Arc<Peers>,
        indexes: Arc<ReadIndexes>,
        freshness: Arc<Freshness>,
        options: ReaderOptions,
    ) -> Arc<Reader> {
        let own = peers.own();
        let router = Router::new(own, options.policy, options.hedge, rand::random());
        let queues = Queues::new(options.max_concurrent as usize, options.max_waiting_per_tenant);
        Arc::new(Reader {
            shards,
            view,
            peers,
            indexes,
            freshness,
            archive_router: router.fork(),
            batch_router: Router::new(own, options.policy, false, rand::random()),
            router,
            fits: FitCache::new(options.fit_cache_bytes),
            options,
            queues,
            received_bytes: Counter::default(),
            batched_parts: Counter::default(),
        })
    }

    pub(super) fn register(&self, registry: &mut Registry) {
        self.router.register(registry);
        self.fits.register(registry);
        registry.register(
            "quorate_read_received_bytes",
            "Bytes of series and partial results that other nodes sent for queries of this node",
            self.received_bytes.clone(),
        );
        registry.register(
            "quorate_read_batched_parts",
            "Partial results that rules of this node took from a batch, each saving a call to another node",
            self.batched_parts.clone(),
        );
    }

    /// The queues of the read path, for metrics.
    pub fn all_queues(&self) -> [&FairQueue; 7] {
        self.queues.all()
    }

    pub(super) fn queues(&self) -> &Queues {
        &self.queues
    }

    /// Chooses the replicas of shards.
    pub fn router(&self) -> &Router {
        &self.router
    }

    /// Chooses the replicas for the batches of rules.
    pub(super) fn batch_router(&self) -> &Router {
        &self.batch_router
    }

    pub(super) fn peers(&self) -> &Peers {
        &self.peers
    }

    /// Asks leaders for read indexes.
    pub fn indexes(&self) -> &Arc<ReadIndexes> {
        &self.indexes
    }

    /// Counts the bytes of series and results that other nodes sent.
    pub(super) fn received_bytes(&self) -> &Counter {
        &self.received_bytes
    }

    /// The current ring and placement.
    pub fn view(&self) -> Result<Arc<View>, ApiError> {
        self.view.known()
    }

    pub(super) fn views(&self) -> &CurrentView {
        &self.view
    }

    /// Ages of the local replicas.
    pub fn freshness(&self) -> &Arc<Freshness> {
        &self.freshness
    }

    /// The memory of all queries.
    pub fn memory(&self) -> &Arc<QueryMemory> {
        &self.options.memory
    }

    /// The fits of series to their history.
    pub(super) fn fits(&self) -> &FitCache {
        &self.fits
    }

    /// Returns the limits on one selection at a replica.
    pub fn limits(&self) -> &SelectLimits {
        &self.options.select
    }

    /// Returns the time up to which samples may be archived, or `None` if no samples can be. Reads of later samples
    /// don't wait for the store. Days that are due for archiving count as archived too, because this node can't see
    /// what was archived in a shard of which it holds no replica.
    pub(super) fn archived_until_ms(&self) -> Option<i64> {
        let view = self.view.get()?;
        let local_ms = view.tenants.limit(&LOCAL_RETENTION, None, &view.limits);
        let replicas = self.shards.all().into_iter();
        let archived = replicas.filter_map(|replica| replica.storage().archived_until_ms());
        archived.chain(due_until_ms(local_ms, SystemClock.now_ms())).max()
    }

    /// The tier of a query that reads samples from `oldest_ms` on.
    pub(super) fn tier(&self, oldest_ms: i64) -> Tier {
        Tier::of(oldest_ms, SystemClock.now_ms(), || self.archived_until_ms())
    }

    /// Like `tier`, but for a read of this node's replica of a shard. `oldest_ms` is `None` if the read needs no
    /// samples.
    pub(super) fn tier_here(&self, shard: u32, oldest_ms: Option<i64>) -> Tier {
        let archived_until_ms = || self.shards.get(shard)?.storage().archived_until_ms();
        Tier::of(
            oldest_ms.unwrap_or(i64::MAX),
            SystemClock.now_ms(),
            archived_until_ms,
        )
    }

    /// Reads series of one shard from a replica that satisfies the session's read level. Each replica is normally tried
    /// once. The read is retried in these cases:
    ///
    /// * A replica has failed only because it hasn't caught up yet.
    /// * The shard is moving.
    /// * No replica knew its own staleness, and the leader has now given a read index.
    pub async fn read(
        &self,
        session: &Session,
        query: ShardQuery<'_>,
    ) -> Result<Vec<Box<dyn SeriesCursor>>, ApiError> {
        self.at_a_replica(session, query.shard, ReadKind::Series, |target| async move {
            if target.node == self.peers.own() {
                self.read_local(session, query).await
            } else {
                self.read_remote(session, query, target).await
            }
        })
        .await
    }

    /// Whether this node's own replica of a shard is preferred for reads. The answer depends on `view` alone, so that
    /// it stays the same throughout a query, even while the shard moves.
    pub(super) fn reads_here(&self, view: &View, shard: u32) -> bool {
        let is_preferred = |group| quorate_routing::is_preferred(group, &view.members, self.peers.own());
        self.options.policy == ReplicaPolicy::LocalFirst
            && view.groups.get(&shard).is_some_and(is_preferred)
            && !view.is_damaged(shard, self.peers.own())
    }

    /// Whether a query that has failed with `error` may succeed on the replicas of other nodes. If so, this makes the
    /// session avoid the local replicas from now on.
    pub(super) fn turns_to_others(&self, session: &Session, error: &ApiError) -> bool {
        error.code == ErrorCode::ArchiveUnavailable && session.avoid_own(self.peers.own())
    }

    /// Whether parts of a query over these shards should be evaluated at the shards' replicas. That is not the case if
    /// all shards are local.
    pub(super) fn pushes_down(&self, view: &View, shards: &[u32]) -> bool {
        self.options.push_down && !shards.iter().all(|shard| self.reads_here(view, *shard))
    }

    /// Evaluates a part of a query over one shard, unless a batch has already fetched the result. Replicas are chosen
    /// as for [`Reader::read`]. Returns `None` if the series have to be read instead.
    pub(super) async fn evaluate_part(
        &self,
        session: &Session,
        shard: u32,
        part: &Arc<PushDown>,
    ) -> Result<Option<PartAnswer>, ApiError> {
        if let Some(fetched) = part.take_from(&session.fetched, shard) {
            if fetched.node != self.peers.own() {
                self.batched_parts.inc();
            }
            return parts::unpack_fetched(fetched, part);
        }
        self.at_a_replica(session, shard, ReadKind::Part, |target| async move {
            if target.node == self.peers.own() {
                let level = session.level_of(shard);
                let min_applied = session.min_applied(shard);
                let tenant = session.tenant.clone();
                let tier = self.tier_here(shard, session.oldest_ms);
                let source = self.replica_source(shard, tenant, tier, level, min_applied, session.deadline);
                let source = source.await?;
                let permit = self.part_permit(&session.tenant, session.is_rule, tier, session.deadline);
                parts::here(session, source, part, permit.await?).await
            } else {
                parts::at_node(&self.peers, session, shard, part, target).await
            }
        })
        .await
    }

    /// Returns this node's replica, once it satisfies the read level.
    pub(super) async fn fresh_replica(
        &self,
        shard: u32,
        level: Level,
        min_applied: u64,
        deadline: Instant,
    ) -> Result<Arc<ShardReplica>, ApiError> {
        let replica = self.open_replica(shard)?;
        let remaining = deadline.saturating_duration_since(Instant::now());
        local::fresh_enough(
            &replica,
            &self.freshness,
            &self.peers,
            level,
            min_applied,
            remaining,
        )
        .await?;
        Ok(replica)
    }

    /// Returns this node's replica as a source, once it satisfies the read level.
    pub(super) async fn replica_source(
        &self,
        shard: u32,
        tenant: Arc<str>,
        tier: Tier,
        level: Level,
        min_applied: u64,
        deadline: Instant,
    ) -> Result<ReplicaSource, ApiError> {
        let replica = self.fresh_replica(shard, level, min_applied, deadline).await?;
        Ok(ReplicaSource {
            replica,
            freshness: self.freshness.clone(),
            level,
            node: self.peers.own(),
            limits: self.options.select,
            memory: self.memory().lease_in(tier, Purpose::Part, &tenant, deadline),
            tenant,
            read: Mutex::new(None),
        })
    }

    /// Waits for a permit to evaluate a part over one of this node's replicas.
    pub(super) async fn part_permit(
        &self,
        tenant: &str,
        is_rule: bool,
        tier: Tier,
        deadline: Instant,
    ) -> Result<Permit, ApiError> {
        let queue = self.queues.of_parts(is_rule, tier);
        Ok(queue.acquire(tenant, Some(deadline.into())).await?)
    }

    /// Exemplars or metadata of one shard; replicas are chosen as for [`Reader::read`].
    pub(super) async fn read_extras(
        &self,
        session: &Session,
        shard: u32,
        query: &ExtrasQuery,
    ) -> Result<ShardExtras, ApiError> {
        self.at_a_replica(session, shard, ReadKind::Extras, |target| async move {
            if target.node == self.peers.own() {
                self.read_extras_local(session, shard, query).await
            } else {
                remote_extras::read(&self.peers, session, shard, query, target).await
            }
        })
        .await
    }

    /// Tries a read at one replica after another until one responds.
    async fn at_a_replica<T, F: Future<Output = Result<T, ApiError>>>(
        &self,
        session: &Session,
        shard: u32,
        kind: ReadKind,
        read_at: impl Fn(Target) -> F,
    ) -> Result<T, ApiError> {
        let read = GroupRead {
            group: shard,
            kind,
            deadline: session.deadline.into(),
        };
        let holders = || {
            let mut holders = Holders::of(&*self.view()?, shard, &self.peers)?;
            if session.avoids_own() {
                holders.remove(self.peers.own());
            }
            Ok(holders)
        };
        let may_catch_up = || async move {
            match session.level_of(shard) {
                Level::Linearizable => true,
                // No replica could satisfy the bound, so ask the leader for a read index. If the leader doesn't respond
                // either, the replicas' error is returned.
                Level::Bounded(_) => session.strengthen(&self.indexes, shard).await.unwrap_or(false),
                Level::Local => false,
            }
        };
        let router = match session.tier {
            Tier::Local => &self.router,
            Tier::Archive => &self.archive_router,
        };
        router.read(read, holders, may_catch_up, read_at).await
    }

    async fn read_remote(
        &self,
        session: &Session,
        query: ShardQuery<'_>,
        target: Target,
    ) -> Result<Vec<Box<dyn SeriesCursor>>, ApiError> {
        let memory = session.received(self.memory());
        remote::read(
            &self.peers,
            session,
            query,
            target,
            self.options.max_samples,
            &memory,
        )
        .await
    }

    async fn read_local(
        &self,
        session: &Session,
        query: ShardQuery<'_>,
    ) -> Result<Vec<Box<dyn SeriesCursor>>, ApiError> {
        let (replica, level) = self.own_replica(session, query.shard).await?;
        let selection = Selection {
            tenant: &session.tenant,
            matchers: query.matchers,
            start_ms: query.start_ms,
            end_ms: query.end_ms,
            needs: query.needs,
            limits: &SelectLimits {
                fills_block_cache: !query.is_read_once,
                ..self.options.select
            },
        };
        let (series, read) = local::select(&replica, &self.freshness, level, self.peers.own(), selection)?;
        session.note(read);
        Ok(series
            .into_iter()
            .map(|s| Box::new(LocalCursor::new(s)) as Box<dyn SeriesCursor>)
            .collect())
    }

    async fn read_extras_local(
        &self,
        session: &Session,
        shard: u32,
        query: &ExtrasQuery,
    ) -> Result<ShardExtras, ApiError> {
        let (replica, level) = self.own_replica(session, shard).await?;
        let own = self.peers.own();
        let (found, read) = local::reported(&replica, &self.freshness, level, own, |storage| {
            query.read(&session.tenant, storage)
        })?;
        session.note(read);
        Ok(found)
    }

    /// Returns what has changed in a shard after a log index. Replicas are chosen as for [`Reader::read`].
    pub(super) async fn changed_since(
        &self,
        session: &Session,
        (shard, entry): (u32, u64),
        window_ms: (i64, i64),
    ) -> Result<Changed, ApiError> {
        self.at_a_replica(session, shard, ReadKind::Changes, |target| async move {
            if target.node != self.peers.own() {
                return remote_changes::read(&self.peers, session, (shard, entry), window_ms, target).await;
            }
            let (replica, level) = self.own_replica(session, shard).await?;
            let (changed, read) = self.own_changes(&replica, level, &session.tenant, entry, window_ms)?;
            session.note(read);
            Ok(changed)
        })
        .await
    }

    /// Like `changed_since`, but asks this node's replica, which must satisfy the read level.
    pub(super) fn own_changes(
        &self,
        replica: &ShardReplica,
        level: Level,
        tenant: &str,
        entry: u64,
        window_ms: (i64, i64),
    ) -> Result<(Changed, ShardRead), ApiError> {
        local::reported(replica, &self.freshness, level, self.peers.own(), |storage| {
            storage.changed_since(tenant, entry, window_ms)
        })
    }

    /// Waits until this node's replica satisfies the read level, and returns the replica and that level.
    async fn own_replica(
        &self,
        session: &Session,
        shard: u32,
    ) -> Result<(Arc<ShardReplica>, Level), ApiError> {
        session.remaining()?;
        let level = session.level_of(shard);
        let min_applied = session.min_applied(shard);
        let replica = self
            .fresh_replica(shard, level, min_applied, session.deadline)
            .await?;
        Ok((replica, level))
    }

    /// Returns this node's replica of a shard, if its role lets it answer reads.
    fn open_replica(&self, shard: u32) -> Result<Arc<ShardReplica>, ApiError> {
        let view = self.view()?;
        let own = self.peers.own();
        let held = view.groups.get(&shard).and_then(|group| group.held_by(own));
        let Some((replica, _)) = held.filter(|(_, role)| quorate_routing::serves(*role)) else {
            let message = format!("node {own} holds no voter of shard {shard}, which is moving; retry");
            return Err(ApiError::new(ErrorCode::StaleRing, message));
        };
        self.shards.replica(shard, replica).ok_or_else(|| {
            ApiError::new(
                ErrorCode::Starting,
                format!("the replica of shard {shard} is not open yet"),
            )
        })
    }

    /// Lists the series, label names or label values of one shard. Replicas are chosen as for [`Reader::read`], and
    /// answer from their index.
    pub(super) async fn list(
        &self,
        session: &Session,
        shard: u32,
        listing: Listing<'_>,
    ) -> Result<Listed, ApiError> {
        self.at_a_replica(session, shard, ReadKind::Series, |target| async move {
            if target.node != self.peers.own() {
                return self.list_remote(session, shard, listing, target).await;
            }
            let (replica, level) = self.own_replica(session, shard).await?;
            let (listed, read) = self.list_here(&replica, level, &session.tenant, listing)?;
            session.note(read);
            Ok(listed)
        })
        .await
    }

    /// Like `list`, but asks this node's replica, which must satisfy the read level. This call blocks on disk I/O.
    pub(super) fn list_here(
        &self,
        replica: &ShardReplica,
        level: Level,
        tenant: &str,
        listing: Listing<'_>,
    ) -> Result<(Listed, ShardRead), ApiError> {
        local::reported(replica, &self.freshness, level, self.peers.own(), |storage| {
            listing.read(tenant, storage, &self.options.select)
        })
    }

    async fn list_remote(
        &self,
        session: &Session,
        shard: u32,
        listing: Listing<'_>,
        target: Target,
    ) -> Result<Listed, ApiError> {
        let memory = session.received(self.memory());
        let listed =
            remote_listing::read(&self.peers, session, shard, listing, target.clone(), &memory).await?;
        if let Some(listed) = listed {
            return Ok(listed);
        }
        // A node of release 0.7.0 or older can't build the list, so read the labels of all matching series from it.
        let query = ShardQuery {
            shard,
            matchers: listing.matchers,
            start_ms: listing.window_ms.0,
            end_ms: listing.window_ms.1,
            needs: Needs::default(),
            samples: false,
            enough_samples: None,
            is_read_once: false,
        };
        let series = self.read_remote(session, query, target).await?;
        Ok(listing.of_series(series.iter().map(|series| series.labels())))
    }
}
