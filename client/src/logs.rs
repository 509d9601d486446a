//! Reads, deletes and restores log lines.

use crate::call::{Attempt, AttemptLimit, Client};
use crate::error::ClientError;
use crate::query::{Answer, RangeWindow, ReadLevel, decode_instant};
use quorate_proto::v1;

impl Client {
    /// One page of the lines that a LogQL query finds. `read` replaces the field of that name in `search`.
    pub async fn search_lines(
        &self,
        search: &v1::SearchLinesRequest,
        read: ReadLevel,
    ) -> Result<v1::SearchLinesResponse, ClientError> {
        let message = |timeout| v1::SearchLinesRequest {
            read: Some(read.to_proto(timeout)),
            ..search.clone()
        };
        let send = async |at: Attempt, request| at.logs().search_lines(request).await;
        self.unary_with(AttemptLimit::WholeCall, message, send).await
    }

    /// Returns the lines of a query that have arrived after the `position` of an earlier response. Any node understands
    /// that position. The call doesn't wait for new lines.
    pub async fn follow_lines(
        &self,
        logql: &str,
        position: &str,
        read: ReadLevel,
    ) -> Result<v1::FollowLinesResponse, ClientError> {
        let message = |timeout| v1::FollowLinesRequest {
            query: logql.to_owned(),
            position: position.to_owned(),
            read: Some(read.to_proto(timeout)),
        };
        let send = async |at: Attempt, request| at.logs().follow_lines(request).await;
        self.unary_with(AttemptLimit::WholeCall, message, send).await
    }

    /// Evaluates a LogQL metric query at every step of a window. With a step of 0, the query is evaluated only at the
    /// end of the window. The answer has no report of the replicas that were read.
    pub async fn line_metrics(
        &self,
        logql: &str,
        window: RangeWindow,
        read: ReadLevel,
    ) -> Result<Answer, ClientError> {
        self.call(AttemptLimit::WholeCall, async |attempt| {
            let message = v1::QueryLineMetricsRequest {
                query: logql.to_owned(),
                start_ms: window.start_ms,
                end_ms: window.end_ms,
                step_ms: window.step_ms,
                read: Some(read.to_proto(attempt.timeout)),
            };
            let request = self.request(message, Some(attempt.timeout));
            let reply = attempt.logs().query_line_metrics(request).await;
            let reply = reply.map_err(|status| attempt.error(&status))?;
            decode_instant(&attempt.endpoint, reply.into_inner())
        })
        .await
    }

    /// The patterns of the lines that a LogQL query finds. `read` replaces the field of that name in `search`.
    pub async fn find_patterns(
        &self,
        search: &v1::FindPatternsRequest,
        read: ReadLevel,
    ) -> Result<v1::FindPatternsResponse, ClientError> {
        let message = |timeout| v1::FindPatternsRequest {
            read: Some(read.to_proto(timeout)),
            ..search.clone()
        };
        let send = async |at: Attempt, request| at.logs().find_patterns(request).await;
        self.unary_with(AttemptLimit::WholeCall, message, send).await
    }

    /// Deletes the matching lines. They are hidden at once, and the nodes erase their bytes later. Requires the role
    /// `admin`, and `enable_admin_api`.
    pub async fn delete_lines(&self, deletion: &v1::DeleteLinesRequest) -> Result<(), ClientError> {
        let send = async |at: Attempt, request| at.logs().delete_lines(request).await;
        self.unary(AttemptLimit::WholeCall, deletion.clone(), send)
            .await
            .map(drop)
    }

    /// Returns the nodes that may still hold bytes of the tenant's deleted lines. Requires the role `admin`.
    pub async fn pending_erasures(&self) -> Result<Vec<v1::PendingErasure>, ClientError> {
        let send = async |at: Attempt, request| at.logs().get_pending_erasures(request).await;
        let response = self.unary(AttemptLimit::WholeCall, v1::GetPendingErasuresRequest {}, send);
        Ok(response.await?.nodes)
    }

    /// Stores those of the given lines that the tenant doesn't have yet. Identical lines must all be in the same call.
    /// Requires the role `admin`.
    pub async fn restore_lines(
        &self,
        lines: &v1::RestoreLinesRequest,
    ) -> Result<v1::RestoreLinesResponse, ClientError> {
        let send = async |at: Attempt, request| at.logs().restore_lines(request).await;
        self.unary(AttemptLimit::WholeCall, lines.clone(), send).await
    }
}
