//! Reads of records. One replica of each group responds, and the node that received the client's request merges the
//! responses.

use std::future::ready;
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use futures_util::future::try_join_all;
use quorate_api::{ApiError, Caller, ReadLevel, ReadOptions};
use quorate_archive::ArchiveError;
use quorate_attribute::Window;
use quorate_cluster::groups::LaggingReplicas;
use quorate_fault::mutant;
use quorate_metrics::Metrics;
use quorate_proto::ErrorCode;
use quorate_raft_log::{GroupId, Lane, run_in_lane};
use quorate_read::TenantLimits;
use quorate_records::{Need, Signal, Store, StoreError};
use quorate_routing::{GroupRead, Holders, Target};
use quorate_runtime::{Clock as _, FairQueue, QueueOptions, SystemClock};
use tokio_util::sync::CancellationToken;

use crate::admission::Admission;
use crate::kind::store_of;
use crate::message::{Call, Read, Request};
use crate::node::{Node, stopping};
use crate::placement::Placement;
use crate::signal::GroupSignal;

/// If a replica gets no read index within this time, another replica is tried.
const READ_INDEX_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a linearizable read waits for a lagging replica to catch up if the replica's node has no room to store new
/// entries.
const EXHAUSTED_TIMEOUT: Duration = Duration::from_millis(50);
/// A read stops after this share of its timeout, so that a search can still send what it has found.
const SEARCH_SHARE: f64 = 0.8;
/// A read that still waits for the archive after this share of its timeout fails, so that the client gets an error that
/// names the archive instead of a plain timeout.
pub(crate) const ARCHIVE_SHARE: f64 = 0.9;
/// A read that can do without the archive waits at most this long for it.
const WANTED_ARCHIVE_TIMEOUT: Duration = Duration::from_secs(2);

/// A read of a store of this node.
struct Attempt<Q> {
    store: Arc<Store>,
    read: Arc<Read<Q>>,
    began: Instant,
    timeout: Duration,
}

impl<Q> Attempt<Q> {
    fn after(&self, share: f64) -> Instant {
        self.began + self.timeout.mul_f64(share)
    }
}

pub(crate) struct Reads {
    node: Arc<Node>,
    /// The queue of clients' requests to this node. A request waits here only if its tenant has reached the limit
    /// `max_concurrent_queries`.
    requests: FairQueue,
    /// The reads of this node's replicas. They have permits of their own, so that searches don't delay PromQL.
    replica_reads: FairQueue,
    /// The reads that reach the archive. They have a separate queue, because they keep their permits for as long as the
    /// object store hangs.
    archive_reads: FairQueue,
    lagging: LaggingReplicas,
}

impl Reads {
    pub(crate) fn new(node: Arc<Node>, metrics: &Metrics) -> Reads {
        let config = node.config();
        let queues = [config.requests, config.replica_reads, config.archive_reads].map(|options| {
            FairQueue::new(QueueOptions {
                max_waiting_per_tenant: node.services.max_waiting_per_tenant,
                ..options
            })
        });
        metrics.observe_queues(&queues);
        let [requests, replica_reads, archive_reads] = queues;
        Reads {
            node,
            requests,
            replica_reads,
            archive_reads,
            lagging: LaggingReplicas::default(),
        }
    }

    /// Whether a read is linearizable. All levels except `Local` are served that way, since a linearizable read also
    /// meets every bound on staleness.
    fn is_linearizable(&self, options: ReadOptions) -> bool {
        options.level.unwrap_or(self.node.services.config.read.level) != ReadLevel::Local
    }

    /// Returns the placement, or `None` if the cluster has never stored a record of the signal.
    pub(crate) async fn placement(
        &self,
        is_linearizable: bool,
        deadline: Instant,
    ) -> Result<Option<Placement>, ApiError> {
        let services = &self.node.services;
        if is_linearizable {
            self.node.hold_lease(deadline).await?;
        }
        let mut placement = Placement::read(self.node.spec, &services.view.known()?.documents)?;
        if placement.is_none() && is_linearizable {
            placement = Placement::read(self.node.spec, &*services.documents.latest().await?)?;
        }
        if let Some(placement) = &placement {
            self.node.bootstrapped(placement, deadline).await?;
        }
        Ok(placement)
    }

    /// Sends each group the query that `route` assigns to it, and returns the responses.
    pub(crate) async fn read_groups<S: GroupSignal>(
        &self,
        caller: &Caller,
        options: ReadOptions,
        route: impl FnOnce(Placement) -> Vec<(GroupId, S::Query)>,
    ) -> Result<Vec<S::Response>, ApiError> {
        if options.partial_response {
            return Err(ApiError::new(
                ErrorCode::BadData,
                format!(
                    "reads of {} don't support partial_response; leave it out",
                    self.node.records()
                ),
            ));
        }
        let deadline = self.deadline(caller);
        let _permit =
            TenantLimits::slot(&self.node.services.view, &self.requests, &caller.tenant, deadline).await?;
        self.read_routed::<S>(caller, self.is_linearizable(options), deadline, route)
            .await
    }

    pub(crate) fn deadline(&self, caller: &Caller) -> Instant {
        let timeout = self.node.services.config.read.timeout;
        caller.deadline.min(Instant::now() + timeout)
    }

    /// Like [`Reads::read_groups`], but doesn't count toward the tenant's limit of concurrent requests.
    pub(crate) async fn read_routed<S: GroupSignal>(
        &self,
        caller: &Caller,
        is_linearizable: bool,
        deadline: Instant,
        route: impl FnOnce(Placement) -> Vec<(GroupId, S::Query)>,
    ) -> Result<Vec<S::Response>, ApiError> {
        let Some(placement) = self.placement(is_linearizable, deadline).await? else {
            return Ok(Vec::new());
        };
        let queries = route(placement);
        let requests = queries.into_iter().map(|(group, query)| async move {
            let read = Read {
                tenant: caller.tenant.to_string(),
                query,
                is_linearizable,
                timeout_ms: 0,
            };
            self.read_group::<S>(group, &read, deadline).await
        });
        try_join_all(requests).await
    }

    /// Reads a group at the replicas that the router chooses.
    async fn read_group<S: GroupSignal>(
        &self,
        group: GroupId,
        read: &Read<S::Query>,
        deadline: Instant,
    ) -> Result<S::Response, ApiError> {
        let client = &self.node.client(group);
        let services = &self.node.services;
        let holders = || {
            let mut holders = Holders::of(&*services.view.known()?, group, &services.peers)?;
            // Skip unresponsive nodes. If the leader's node freezes, reads at all other replicas fail until a new
            // leader is elected. The read would then be sent to the frozen node, and hang there until its deadline.
            holders.retain(|node| !services.peers.is_unresponsive(node));
            Ok(holders)
        };
        let read_at = |target: Target| async move {
            let left = deadline.saturating_duration_since(Instant::now());
            let read = Read {
                timeout_ms: u64::try_from(left.as_millis()).unwrap_or(u64::MAX),
                ..read.clone()
            };
            if target.node == services.peers.own() {
                return self.here::<S>(group, read).await;
            }
            let response = client
                .call_node(
                    target.node,
                    &Call::<_, (), _>::new(Request::Read(read)),
                    deadline.into(),
                )
                .await;
            response.map_err(|refused| refused.error)
        };
        let routed = GroupRead {
            group,
            kind: S::read_kind(&read.query),
            deadline: deadline.into(),
        };
        let response = services
            .router
            .read(routed, holders, || ready(read.is_linearizable), read_at)
            .await;
        response.map_err(|mut error| {
            if error.code == ErrorCode::NoQuorum {
                error = error.without_majority(self.node.records());
            }
            self.node.explained(group, error)
        })
    }

    /// Reads from the replica of this node.
    pub(crate) async fn here<S: GroupSignal>(
        &self,
        group: GroupId,
        read: Read<S::Query>,
    ) -> Result<S::Response, ApiError> {
        let services = &self.node.services;
        let began = Instant::now();
        let timeout = Duration::from_millis(read.timeout_ms);
        let replica = services
            .replicas
            .get(group)
            .filter(|replica| replica.serves_stale_reads());
        let Some((store, replica)) = replica.and_then(|replica| Some((store_of(&replica)?, replica))) else {
            let records = self.node.spec.signal.records;
            let what = format!("no replica of a part of the {records} can be reached; retry");
            return Err(ApiError::new(ErrorCode::NoLeader, what));
        };
        if read.is_linearizable && !mutant!("spans_read_without_read_index") {
            let named = |error: ApiError| {
                ApiError::new(error.code, format!("{}: {}", replica.describe(), error.message))
            };
            let index = replica.group().read_index(READ_INDEX_TIMEOUT.min(timeout)).await;
            let index =
                index.map_err(|error| named(ApiError::new(ErrorCode::NoQuorum, error.to_string())))?;
            let mut remaining = timeout.saturating_sub(began.elapsed());
            if !services.gate.room().follows(group) {
                remaining = remaining.min(EXHAUSTED_TIMEOUT);
            }
            let waited = self
                .lagging
                .wait(replica.group(), index, &services.peers, remaining);
            waited.await.map_err(named)?;
        }
        drop(replica);
        let read = Arc::new(read);
        let attempt = Attempt {
            store,
            read,
            began,
            timeout,
        };
        let tenant = &attempt.read.tenant;
        let stop_at = attempt.after(SEARCH_SHARE);
        let admission = Arc::new(if S::is_for_rule(&attempt.read.query) {
            Admission::unrestricted(None)
        } else {
            let permit = self.replica_reads.acquire(tenant, Some(stop_at.into())).await?;
            Admission::local(permit, &self.archive_reads, tenant)
        });
        let answered = self.execute::<S>(&attempt, admission.clone()).await;
        match admission.refused() {
            None => answered,
            Some(Need::Required) => self.execute_in_archive::<S>(&attempt).await,
            // The archive is optional. If reading it fails, the first response is returned, which says that it may lack
            // records.
            Some(Need::Wanted) => {
                let began = Instant::now();
                let timeout = WANTED_ARCHIVE_TIMEOUT.min(stop_at.saturating_duration_since(began));
                let attempt = Attempt {
                    began,
                    timeout,
                    ..attempt
                };
                self.execute_in_archive::<S>(&attempt).await.or(answered)
            }
        }
    }

    async fn execute_in_archive<S: GroupSignal>(
        &self,
        attempt: &Attempt<S::Query>,
    ) -> Result<S::Response, ApiError> {
        let stop_at = attempt.after(SEARCH_SHARE);
        let permit = self
            .archive_reads
            .acquire(&attempt.read.tenant, Some(stop_at.into()))
            .await?;
        self.execute::<S>(attempt, Arc::new(Admission::unrestricted(Some(permit))))
            .await
    }

    async fn execute<S: GroupSignal>(
        &self,
        attempt: &Attempt<S::Query>,
        admission: Arc<Admission>,
    ) -> Result<S::Response, ApiError> {
        let services = &self.node.services;
        let stop_at = attempt.after(SEARCH_SHARE);
        let store = attempt.store.clone();
        let read = attempt.read.clone();
        let canceled = CancellationToken::new();
        let _cancels_when_dropped = canceled.clone().drop_guard();
        let stop = Arc::new(move || canceled.is_cancelled() || Instant::now() >= stop_at);
        let lease = services.query_memory.lease_for_part(&read.tenant, stop_at);
        let refusal = Arc::new(OnceLock::new());
        let _ends_wait_when_dropped = lease.cancel_on_drop();
        let refused = refusal.clone();
        let admitting = admission.clone();
        let ending = admission.clone();
        let moving = lease.clone();
        let admit = move |need: Need| {
            let is_admitted = admitting.admit(need);
            if is_admitted {
                moving.move_to_archive();
            }
            is_admitted
        };
        let reserve = move |bytes| lease.grow_to(bytes).map_err(|error| refused.set(error)).is_ok();
        let query_bytes = services
            .config
            .read
            .memory_bytes_per_query(services.memory.bytes());
        let mut running = pin!(run_in_lane(Lane::Low, move || {
            let reader = store.reader(&read.tenant, stop).reserving(reserve);
            let answered = S::execute(reader.admitting(admit), &read.query, query_bytes);
            ending.end();
            // If the read was refused memory, return that error instead of the result. A search treats such a refusal
            // like a timeout and returns what it has found, so the client wouldn't learn of the refusal.
            refusal.get().cloned().map_or(answered, Err)
        }));
        let ended = match tokio::time::timeout_at(attempt.after(ARCHIVE_SHARE).into(), &mut running).await {
            Ok(ended) => ended,
            Err(_) if admission.has_read_archive() => return Err(archive_hangs(&self.node, "read.timeout")),
            Err(_) => running.await,
        };
        let answered = ended.map_err(stopping)?;
        if answered
            .as_ref()
            .is_err_and(|error| error.code == ErrorCode::Internal)
        {
            self.node.metrics.read_failures.inc();
        }
        answered
    }
}

/// Unwraps the groups' responses, which must all have the given variant. Otherwise the calling function returns an
/// error.
#[macro_export]
macro_rules! replies {
    ($responses:expr, $variant:path) => {{
        let content = |response| match response {
            $variant(content) => Ok(content),
            _ => Err($crate::mismatch()),
        };
        let contents = $responses.into_iter().map(content);
        contents.collect::<Result<Vec<_>, _>>()?
    }};
}

/// The error for a response that doesn't fit its request.
pub fn mismatch() -> ApiError {
    ApiError::new(
        ErrorCode::Internal,
        "a replica has answered another request than it was sent",
    )
}

/// Returns the length of the part of a window that lies in the past. The future is left out, because a search without
/// an end has an unbounded window, but can only find what exists until now.
pub fn past_ms(window: Window) -> i64 {
    let [start_ms, end_ms] = [window.start_ns, window.end_ns].map(|ns| (ns / 1_000_000) as i64);
    end_ms.min(SystemClock.now_ms()) - start_ms
}

/// The error of a request whose read of a store has failed.
pub fn read_error(signal: &Signal, error: &StoreError) -> ApiError {
    let records = signal.records;
    let code = match error {
        StoreError::Stopped => {
            let what = format!("the {records} were not read within read.timeout");
            return ApiError::new(ErrorCode::Timeout, what);
        }
        StoreError::Archive(ArchiveError::Unavailable(_)) => ErrorCode::ArchiveUnavailable,
        StoreError::Archive(ArchiveError::Lost(_)) => ErrorCode::ArchiveLost,
        _ => {
            tracing::error!(%error, "{records} can't be read");
            ErrorCode::Internal
        }
    };
    ApiError::new(code, error.to_string())
}

/// Returns the error for a request that has timed out while it waited for the archive. `timeout` is the name of the
/// configuration key that sets the timeout.
pub(crate) fn archive_hangs(node: &Node, timeout: &str) -> ApiError {
    let urls = node.services.config.archive_urls();
    let store = urls.first().map_or("none".into(), ToString::to_string);
    let what = format!(
        "archived {} were not read within {timeout}; check that the store ({store}) responds, and retry",
        node.records()
    );
    ApiError::new(ErrorCode::ArchiveUnavailable, what)
}
