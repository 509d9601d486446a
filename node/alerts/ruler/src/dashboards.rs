//! Routes requests about dashboards to the rules group, which stores them. Their logic is in `quorate_dashboards`.

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_api::ApiError;
use quorate_cluster::groups::CallError;
use quorate_cluster::table::Table;
use quorate_dashboards::{DashboardGroup, Decision, Limits, Request, Response, decide};
use quorate_proto::ErrorCode;
use quorate_runtime::off_worker;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::api::{FRESH_WITHIN, RESPONSE_TIMEOUT};
use crate::ruler::Ruler;

impl DashboardGroup for Ruler {
    fn ask<'a>(&'a self, request: &'a Request) -> BoxFuture<'a, Result<Response, ApiError>> {
        let deadline = Instant::now() + RESPONSE_TIMEOUT;
        let here = move || self.serve_dashboards(request);
        self.client.call(request, deadline, here).boxed()
    }
}

impl Ruler {
    /// Handles the request of another node. Returns `None` if it isn't about dashboards.
    pub(crate) async fn handle_dashboards(&self, request: &[u8]) -> Option<Result<Bytes, CallError>> {
        Some(match Request::decode(request)? {
            Ok(request) => self
                .serve_dashboards(&request)
                .await
                .map(|response| response.encode()),
            Err(error) => {
                Err(ApiError::new(ErrorCode::BadData, format!("an unreadable call: {error}")).into())
            }
        })
    }

    /// Computes the result of a request that commits nothing, using the state that this replica has applied.
    fn decide_dashboards(&self, table: &Table, request: &Request) -> Result<Decision, ApiError> {
        off_worker(!matches!(request, Request::Get(..)), || {
            let stored = table.rows_with(&request.key_prefixes());
            decide(request, &stored, Limits::STANDARD, self.clock.now_ms())
        })
    }

    /// Handles the request here, if this node can.
    async fn serve_dashboards(&self, request: &Request) -> Result<Response, CallError> {
        let here = self.replica.lock().clone();
        let Some((table, log)) = here.filter(|(_, log)| log.serves_stale_reads()) else {
            return Err(ApiError::new(ErrorCode::NotLeader, "this node holds no dashboards").into());
        };
        match request {
            Request::DryRun(..) => log.catch_up(4 * FRESH_WITHIN).await.map_err(|error| {
                // This error code makes the caller retry, so that a change survives an election.
                let what = format!(
                    "dashboards can't be changed without a majority: {}",
                    error.message
                );
                ApiError::new(ErrorCode::NoLeader, what)
            })?,
            _ if request.is_change() && log.lead_term().is_some() => {
                return Ok(self.commit_dashboard(request).await?);
            }
            _ if request.is_change() => {
                return Err(CallError {
                    error: ApiError::new(ErrorCode::NotLeader, "this node doesn't lead the rules group"),
                    leader: log.leader().filter(|node| *node != self.client.network().own()),
                });
            }
            // If the replica can't catch up, respond anyway, because a stale response is better than none.
            _ => drop(log.catch_up(FRESH_WITHIN).await),
        }
        Ok(self.decide_dashboards(&table, request)?.response)
    }

    async fn commit_dashboard(&self, request: &Request) -> Result<Response, ApiError> {
        let inbox = self.dashboard_inbox.lock().clone();
        let (reply, response) = oneshot::channel();
        let answered = async {
            inbox?.send((request.clone(), reply)).await.ok()?;
            response.await.ok()
        };
        let gone = || ApiError::new(ErrorCode::NoLeader, "the leader of the rules group has changed");
        let late = |_| ApiError::new(ErrorCode::Timeout, "the leader of the rules group is busy");
        let answered = tokio::time::timeout(RESPONSE_TIMEOUT, answered).await;
        answered.map_err(late)?.ok_or_else(gone)?
    }
}
