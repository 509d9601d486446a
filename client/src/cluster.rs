//! Cluster status and administration.

use crate::call::{Attempt, AttemptLimit, Client};
use crate::encoded::EncodedCodec;
use crate::endpoints::HEALTH_CHECK;
use crate::error::ClientError;
use bytes::Bytes;
use quorate_proto::v1;
use std::time::Duration;
use tonic::codegen::http::uri::PathAndQuery;

/// The status with which the standard gRPC health service reports a ready node. The status is the only field of its
/// response.
const SERVING: i32 = 1;

impl Client {
    /// Whether the responding node is ready, as in `/-/ready`. To ask a specific node, use a client with only that
    /// endpoint.
    pub async fn is_ready(&self) -> Result<bool, ClientError> {
        self.call(AttemptLimit::Attempt, async |attempt| {
            let mut grpc = tonic::client::Grpc::new(attempt.channel.clone());
            let opened = grpc.ready().await;
            opened.map_err(|error| attempt.error(&tonic::Status::unavailable(error.to_string())))?;
            let request = self.request(Bytes::new(), Some(attempt.timeout));
            let path = PathAndQuery::from_static(HEALTH_CHECK);
            let reply = grpc.unary(request, path, EncodedCodec::<i32>::default()).await;
            Ok(reply.map_err(|status| attempt.error(&status))?.into_inner() == SERVING)
        })
        .await
    }

    /// The cluster as one of its nodes sees it.
    pub async fn status(&self) -> Result<v1::StatusResponse, ClientError> {
        let send = async |at: Attempt, request| at.cluster().status(request).await;
        self.unary(AttemptLimit::Attempt, v1::StatusRequest {}, send)
            .await
    }

    /// Returns what is wrong with the cluster, as one of its nodes sees it. Nodes up to version 0.6.0 lack this call,
    /// so it fails with an [unknown method](ClientError::is_unknown_method) error there.
    pub async fn health(&self) -> Result<v1::ClusterHealth, ClientError> {
        let send = async |at: Attempt, request| at.cluster().get_health(request).await;
        self.unary(AttemptLimit::Attempt, v1::GetHealthRequest {}, send)
            .await
    }

    /// Whether these nodes can be stopped together now. Nodes up to version 0.6.0 lack this call, so it fails with an
    /// [unknown method](ClientError::is_unknown_method) error there.
    pub async fn check_stop(&self, nodes: &[u64]) -> Result<v1::CheckStopResponse, ClientError> {
        let nodes = nodes.to_vec();
        let send = async |at: Attempt, request| at.cluster().check_stop(request).await;
        self.unary(AttemptLimit::Attempt, v1::CheckStopRequest { nodes }, send)
            .await
    }

    /// Returns checksums of the responding node's replicas, rescanned from storage. If the client has several
    /// endpoints, any of them may respond, so use a client per node to compare replicas. If `groups` is empty, all
    /// shards are covered. Record groups are covered only if `groups` lists them.
    pub async fn checksum(&self, groups: &[u32]) -> Result<v1::ChecksumResponse, ClientError> {
        let message = v1::ChecksumRequest {
            groups: groups.to_vec(),
        };
        let send = async |at: Attempt, request| at.cluster().checksum(request).await;
        self.unary(AttemptLimit::WholeCall, message, send).await
    }

    /// Finalizes a rolling upgrade, and returns the new format level. Nodes then write the newest formats that all
    /// nodes support, and can't be rolled back to a version that lacks these formats.
    pub async fn finalize(&self) -> Result<u32, ClientError> {
        let send = async |at: Attempt, request| at.cluster().finalize(request).await;
        let reply = self
            .unary(AttemptLimit::Attempt, v1::FinalizeRequest {}, send)
            .await?;
        Ok(reply.format_level)
    }

    /// Creates a token with `scopes`, such as `write@team-a`. Its secret is returned only once.
    pub async fn create_token(
        &self,
        name: &str,
        scopes: &[String],
        lifetime: Duration,
    ) -> Result<v1::CreateTokenResponse, ClientError> {
        let message = v1::CreateTokenRequest {
            name: name.to_owned(),
            scopes: scopes.to_vec(),
            lifetime_ms: u64::try_from(lifetime.as_millis()).unwrap_or(u64::MAX),
        };
        let send = async |at: Attempt, request| at.cluster().create_token(request).await;
        self.unary(AttemptLimit::Attempt, message, send).await
    }

    /// The valid tokens.
    pub async fn tokens(&self) -> Result<Vec<v1::Token>, ClientError> {
        let send = async |at: Attempt, request| at.cluster().list_tokens(request).await;
        Ok(self
            .unary(AttemptLimit::Attempt, v1::ListTokensRequest {}, send)
            .await?
            .tokens)
    }

    /// Adds a user who logs in over HTTP with a password, or replaces a user's password and roles.
    pub async fn add_user(&self, name: &str, scopes: &[String], password: &str) -> Result<(), ClientError> {
        let message = v1::AddUserRequest {
            name: name.to_owned(),
            scopes: scopes.to_vec(),
            password: password.to_owned(),
        };
        let send = async |at: Attempt, request| at.cluster().add_user(request).await;
        self.unary(AttemptLimit::Attempt, message, send).await.map(drop)
    }

    /// The users who log in with a password.
    pub async fn users(&self) -> Result<Vec<v1::User>, ClientError> {
        let send = async |at: Attempt, request| at.cluster().list_users(request).await;
        let reply = self
            .unary(AttemptLimit::Attempt, v1::ListUsersRequest {}, send)
            .await?;
        Ok(reply.users)
    }

    /// Removes a user.
    pub async fn remove_user(&self, name: &str) -> Result<(), ClientError> {
        let message = v1::RemoveUserRequest {
            name: name.to_owned(),
        };
        let send = async |at: Attempt, request| at.cluster().remove_user(request).await;
        self.unary(AttemptLimit::Attempt, message, send).await.map(drop)
    }

    /// The sessions of people who have signed in.
    pub async fn sessions(&self) -> Result<Vec<v1::Session>, ClientError> {
        let send = async |at: Attempt, request| at.cluster().list_sessions(request).await;
        Ok(self
            .unary(AttemptLimit::Attempt, v1::ListSessionsRequest {}, send)
            .await?
            .sessions)
    }

    /// Ends all sessions of the person with this subject or name, and returns how many there were.
    pub async fn end_sessions(&self, person: &str) -> Result<u32, ClientError> {
        let message = v1::EndSessionsRequest {
            person: person.to_owned(),
        };
        let send = async |at: Attempt, request| at.cluster().end_sessions(request).await;
        Ok(self.unary(AttemptLimit::Attempt, message, send).await?.ended)
    }

    /// The requests that each node has denied since it started.
    pub async fn refusals(&self) -> Result<Vec<v1::NodeRefusals>, ClientError> {
        let send = async |at: Attempt, request| at.cluster().list_refusals(request).await;
        Ok(self
            .unary(AttemptLimit::Attempt, v1::ListRefusalsRequest {}, send)
            .await?
            .nodes)
    }

    /// The audit log of recent changes, oldest first.
    pub async fn changes(&self) -> Result<Vec<v1::Change>, ClientError> {
        let send = async |at: Attempt, request| at.cluster().list_changes(request).await;
        let reply = self
            .unary(AttemptLimit::Attempt, v1::ListChangesRequest {}, send)
            .await?;
        Ok(reply.changes)
    }

    /// Revokes a token.
    pub async fn revoke_token(&self, id: &str) -> Result<(), ClientError> {
        let message = v1::RevokeTokenRequest { id: id.to_owned() };
        let send = async |at: Attempt, request| at.cluster().revoke_token(request).await;
        self.unary(AttemptLimit::Attempt, message, send).await.map(drop)
    }

    /// Deletes the stored samples of all series that match any of the selectors, within an inclusive range of Unix
    /// milliseconds. Without bounds, all samples of these series are deleted. Samples that are written after the
    /// deletion are kept. The server has to allow deletions (`enable_admin_api`).
    ///
    /// After an error, some samples may have been deleted, or may still be deleted a moment later. A retry also deletes
    /// samples that were written in the meantime.
    pub async fn delete_series(
        &self,
        matches: &[String],
        start_ms: Option<i64>,
        end_ms: Option<i64>,
    ) -> Result<(), ClientError> {
        let message = v1::DeleteSeriesRequest {
            matches: matches.to_vec(),
            start_ms,
            end_ms,
        };
        let send = async |at: Attempt, request| at.cluster().delete_series(request).await;
        self.unary(AttemptLimit::WholeCall, message, send).await.map(drop)
    }

    /// The effective limits of a tenant, or the defaults for all tenants.
    pub async fn limits(&self, tenant: Option<&str>) -> Result<v1::LimitsResponse, ClientError> {
        let message = v1::GetLimitsRequest {
            tenant: tenant.map(str::to_owned),
        };
        let send = async |at: Attempt, request| at.cluster().get_limits(request).await;
        self.unary(AttemptLimit::Attempt, message, send).await
    }

    /// Changes the limits of a tenant, or the defaults for all tenants. A value of `None` removes a tenant's override.
    pub async fn set_limits(
        &self,
        tenant: Option<&str>,
        changes: &[(String, Option<u64>)],
    ) -> Result<v1::LimitsResponse, ClientError> {
        self.call(attempt_limit_of(changes), async |attempt| {
            let change = |(name, value): &(String, Option<u64>)| v1::LimitChange {
                name: name.clone(),
                value: *value,
            };
            let message = v1::SetLimitsRequest {
                tenant: tenant.map(str::to_owned),
                changes: changes.iter().map(change).collect(),
            };
            let reply = attempt
                .cluster()
                .set_limits(self.request(message, Some(attempt.timeout)))
                .await;
            Ok(reply.map_err(|status| attempt.error(&status))?.into_inner())
        })
        .await
    }

    /// The tenant's cardinality and churn on the responding node, and that node's memory and disk usage. Each list has
    /// at most `limit` entries. With several endpoints, any of them may respond.
    pub async fn cardinality(&self, limit: u32) -> Result<v1::CardinalityResponse, ClientError> {
        let send = async |at: Attempt, request| at.cluster().cardinality(request).await;
        self.unary(AttemptLimit::WholeCall, v1::CardinalityRequest { limit }, send)
            .await
    }

    /// Returns advice on what the tenant could drop, aggregate or scrape less often. The result is JSON, the same as in
    /// the field `data` of the HTTP API's response. Each kind of advice has at most `limit` entries. `history` is the
    /// length of the recent period over which metrics and alerts are assessed.
    pub async fn advise(&self, limit: u32, history: std::time::Duration) -> Result<String, ClientError> {
        let history_ms = i64::try_from(history.as_millis()).unwrap_or(i64::MAX);
        let send = async |at: Attempt, request| at.cluster().advise(request).await;
        Ok(self
            .unary(
                AttemptLimit::WholeCall,
                v1::AdviseRequest { limit, history_ms },
                send,
            )
            .await?
            .json)
    }

    /// Moves a group's leadership to a node that has a caught-up replica of it.
    pub async fn transfer_leader(&self, group: u32, to_node: u64) -> Result<(), ClientError> {
        let message = v1::TransferLeaderRequest { group, to_node };
        let send = async |at: Attempt, request| at.cluster().transfer_leader(request).await;
        self.unary(AttemptLimit::Attempt, message, send).await.map(drop)
    }
}

/// Returns how long one attempt to change limits may take. The cluster makes a backup before it shortens a retention,
/// which may take longer than an ordinary attempt.
fn attempt_limit_of(changes: &[(String, Option<u64>)]) -> AttemptLimit {
    if changes.iter().any(|(name, _)| name.ends_with("retention")) {
        AttemptLimit::WholeCall
    } else {
        AttemptLimit::Attempt
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_of_any_retention_may_take_the_whole_call() {
        let other = ("max_series".to_owned(), Some(1));
        for name in ["retention", "span_retention", "line_retention"] {
            let changes = [other.clone(), (name.to_owned(), None)];
            assert!(
                matches!(attempt_limit_of(&changes), AttemptLimit::WholeCall),
                "{name}"
            );
        }
        assert!(matches!(attempt_limit_of(&[other]), AttemptLimit::Attempt));
    }
}
