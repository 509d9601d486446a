//! Reads: one replica of each group responds, and the node that was asked merges the responses.

use std::future::ready;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use futures_util::future::try_join_all;
use quorate_api::{ApiError, Caller, ReadLevel, ReadOptions};
use quorate_fault::mutant;
use quorate_metrics::Metrics;
use quorate_proto::ErrorCode;
use quorate_raft_log::{GroupId, Lane, run_in_lane};
use quorate_read::{GroupRead, Holders, Target, TenantLimits};
use quorate_records::{Signal, StoreError};
use quorate_runtime::{Clock as _, FairQueue, QueueOptions, SystemClock};
use quorate_span::Window;
use tokio_util::sync::CancellationToken;

use crate::kind::store_of;
use crate::message::{Call, Read, Request};
use crate::node::{Node, stopping};
use crate::placement::Placement;
use crate::signal::GroupSignal;

/// A replica that hasn't caught up after this time gives way to another.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);
/// A search gets this share of the time that is left, so that what it has found can still be sent.
const SEARCH_SHARE: f64 = 0.8;

pub(crate) struct Reads {
    node: Arc<Node>,
    /// The requests of clients to this node. Only `max_concurrent_queries` makes them wait.
    requests: FairQueue,
    /// The reads of this node's replicas. They have permits of their own, so that searches don't delay PromQL.
    replica_reads: FairQueue,
}

impl Reads {
    pub(crate) fn new(node: Arc<Node>, metrics: &Metrics) -> Reads {
        let config = node.config();
        let [requests, replica_reads] = [config.requests, config.replica_reads].map(|options| {
            FairQueue::new(QueueOptions {
                max_waiting_per_tenant: node.services.max_waiting_per_tenant,
                ..options
            })
        });
        metrics.observe_queues([&requests, &replica_reads]);
        Reads {
            node,
            requests,
            replica_reads,
        }
    }

    /// A linearizable read meets every bound on staleness too.
    fn is_linearizable(&self, options: ReadOptions) -> bool {
        options.level.unwrap_or(self.node.services.config.read.level) != ReadLevel::Local
    }

    /// `None` if the cluster has never stored a record of the signal.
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

    /// The responses of the groups to which `route` gives a query.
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

    /// As [`Reads::read_groups`], without a slot of the tenant.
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
        let (client, services) = (&self.node.client(group), &self.node.services);
        let holders = || {
            let mut holders = Holders::of(&*services.view.known()?, group, &services.peers)?;
            // During an election all other replicas fail, and a frozen leader would then hold the read until its deadline.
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
            .read(routed, holders, || ready(false), read_at)
            .await;
        response.map_err(|error| self.node.explained(group, error))
    }

    /// Reads from the replica of this node.
    pub(crate) async fn here<S: GroupSignal>(
        &self,
        group: GroupId,
        read: Read<S::Query>,
    ) -> Result<S::Response, ApiError> {
        let services = &self.node.services;
        let (began, timeout) = (Instant::now(), Duration::from_millis(read.timeout_ms));
        let replica = services
            .replicas
            .get(group)
            .filter(|replica| replica.serves_stale_reads());
        let Some((store, replica)) = replica.and_then(|replica| Some((store_of(&replica)?, replica))) else {
            let what = format!(
                "no replica of {} can be reached; retry",
                services.replicas.describe(group)
            );
            return Err(ApiError::new(ErrorCode::NoLeader, what));
        };
        if read.is_linearizable && !mutant!("spans_read_without_read_index") {
            let named = |error: ApiError| {
                ApiError::new(error.code, format!("{}: {}", replica.describe(), error.message))
            };
            replica
                .catch_up(CATCH_UP_TIMEOUT.min(timeout))
                .await
                .map_err(named)?;
        }
        drop(replica);
        let stop_at = began + timeout.mul_f64(SEARCH_SHARE);
        let mut permit = None;
        if !S::is_for_rule(&read.query) {
            permit = Some(
                self.replica_reads
                    .acquire(&read.tenant, Some(stop_at.into()))
                    .await?,
            );
        }
        services.memory.check()?;
        let canceled = CancellationToken::new();
        let _cancels_when_dropped = canceled.clone().drop_guard();
        let stop = Arc::new(move || canceled.is_cancelled() || Instant::now() >= stop_at);
        let (lease, refusal) = (
            services.query_memory.lease_for_part(&read.tenant, stop_at),
            Arc::new(OnceLock::new()),
        );
        let (_ends_wait_when_dropped, refused) = (lease.cancel_on_drop(), refusal.clone());
        let reserve = move |bytes| lease.grow_to(bytes).map_err(|error| refused.set(error)).is_ok();
        let query_bytes = services
            .config
            .read
            .memory_bytes_per_query(services.memory.bytes());
        let answered = run_in_lane(Lane::Low, move || {
            let _permit = permit;
            let answered = S::execute(
                store.reader(&read.tenant, stop).reserving(reserve),
                &read.query,
                query_bytes,
            );
            // A search takes the refusal for the end of its time.
            refusal.get().cloned().map_or(answered, Err)
        })
        .await
        .map_err(stopping)?;
        if answered
            .as_ref()
            .is_err_and(|error| error.code == ErrorCode::Internal)
        {
            self.node.metrics.read_failures.inc();
        }
        answered
    }
}

/// The contents of the groups' responses, if all responses are of one variant. Otherwise the caller returns an error.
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

/// The length of the part of a window that has passed: a search without an end asks for everything until now.
pub fn past_ms(window: Window) -> i64 {
    let [start_ms, end_ms] = [window.start_ns, window.end_ns].map(|ns| (ns / 1_000_000) as i64);
    end_ms.min(SystemClock.now_ms()) - start_ms
}

/// The error of a request whose read of a store has failed.
pub fn read_error(signal: &Signal, error: &StoreError) -> ApiError {
    let records = signal.records;
    if matches!(error, StoreError::Stopped) {
        return ApiError::new(
            ErrorCode::Timeout,
            format!("the {records} were not read within read.timeout"),
        );
    }
    tracing::error!(%error, "{records} can't be read");
    ApiError::new(ErrorCode::Internal, error.to_string())
}
