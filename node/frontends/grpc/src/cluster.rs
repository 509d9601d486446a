//! `quorate.v1.Cluster`: status, checksums, leader transfer, deletion, limits, finalizing upgrades, and tokens, users
//! and sessions.

use std::time::Duration;

use quorate_analysis_api::advise::AdviseParams;
use quorate_api::{
    self as api, ApiError, DeleteParams, LIMITS, Limit, LimitChanges, LimitsInForce, NewToken, NewUser,
};
use quorate_backend::Apis;
use quorate_config::shortening::shortenings;
use quorate_config::show_limit;
use quorate_metrics::VERSION;
use quorate_proto::v1::cluster_server::Cluster;
use quorate_proto::v1::{
    self, AddUserRequest, AddUserResponse, AdviseRequest, AdviseResponse, CardinalityRequest,
    CardinalityResponse, Change, CheckStopRequest, CheckStopResponse, ChecksumRequest, ChecksumResponse,
    ClusterHealth, CreateTokenRequest, CreateTokenResponse, DeleteSeriesRequest, DeleteSeriesResponse,
    FinalizeRequest, FinalizeResponse, GetHealthRequest, GetLimitsRequest, GroupChecksum, GroupStatus,
    LimitValue, LimitsResponse, ListChangesRequest, ListChangesResponse, ListRefusalsRequest,
    ListRefusalsResponse, ListTokensRequest, ListTokensResponse, ListUsersRequest, ListUsersResponse,
    NodeRefusals, NodeStatus, Refusal, RemoveUserRequest, RemoveUserResponse, ReplicaStatus,
    RevokeTokenRequest, RevokeTokenResponse, SetLimitsRequest, StatusRequest, StatusResponse, Token,
    TransferLeaderRequest, TransferLeaderResponse, User,
};
use quorate_proto::{ErrorCode, NO_BACKUP_HEADER};
use tonic::{Request, Response, Status};

use super::caller::{caller, flag, grant};
use super::{Frontend, cardinality};

const CARDINALITY_TIMEOUT: Duration = Duration::from_secs(60);
const ADVICE_TIMEOUT: Duration = Duration::from_secs(120);

/// The service.
pub(super) struct ClusterService(pub(super) Frontend);

impl ClusterService {
    /// Records the caller's change in the audit log, and returns the node's interfaces.
    async fn recorded<T>(&self, request: &Request<T>, what: String) -> Result<&Apis, ApiError> {
        let apis = self.0.apis()?;
        apis.access.record(grant(request)?, what).await?;
        Ok(apis)
    }

    /// Makes a backup before the change `what`, unless the caller opts out.
    async fn back_up<T>(&self, request: &Request<T>, what: &str) -> Result<(), ApiError> {
        if flag(request, NO_BACKUP_HEADER)? {
            Ok(())
        } else {
            self.0.apis()?.backups.before(what.to_owned()).await
        }
    }

    fn shortens_retention(&self, wanted: &LimitChanges) -> Result<bool, ApiError> {
        let cluster = &self.0.apis()?.cluster;
        let in_force = cluster.limits(wanted.tenant.as_deref())?;
        let defaults = cluster.limits(None)?;
        let shortened = shortenings(
            &wanted.changes,
            |limit| value_of(&in_force, limit),
            |limit| value_of(&defaults, limit),
        );
        Ok(!shortened.is_empty())
    }
}

fn value_of(limits: &LimitsInForce, limit: &Limit) -> Option<u64> {
    let found = limits.limits.iter().find(|known| known.limit.name == limit.name);
    found.map(|known| known.value)
}

/// Describes changes of limits. The text is used in the audit log, and as the reason of a backup.
fn limit_changes_in_words(wanted: &LimitChanges) -> String {
    let assignments = wanted.changes.iter().map(|(name, value)| {
        let limit = LIMITS.iter().find(|limit| limit.name == name);
        match (*value, limit) {
            (None, _) => format!("{name}=default"),
            (Some(value), Some(limit)) => format!("{name}={}", show_limit(limit, value)),
            (Some(value), None) => format!("{name}={value}"),
        }
    });
    let tenant = wanted.tenant.as_deref().unwrap_or("all tenants");
    format!(
        "set limits of {tenant}: {}",
        Vec::from_iter(assignments).join(" ")
    )
}

#[tonic::async_trait]
impl Cluster for ClusterService {
    async fn status(&self, _: Request<StatusRequest>) -> Result<Response<StatusResponse>, Status> {
        let api = &self.0.apis()?.cluster;
        let mut status = api.status()?;
        // Only the replicas of a shard know its leader. So if this node lacks the state of a group, take the status
        // from the overview of the whole cluster.
        if status
            .groups
            .iter()
            .any(|group| group.state.is_empty() && !group.replicas.is_empty())
        {
            status = api.overview().await?.status.clone();
        }
        Ok(Response::new(StatusResponse {
            cluster_id: status.cluster_id,
            ring_epoch: status.ring_epoch,
            node: api.node(),
            nodes: status.nodes.into_iter().map(node_status).collect(),
            groups: status.groups.into_iter().map(group_status).collect(),
            version: VERSION.into(),
            format_level: status.format_level,
            highest_format_level: status.highest_format_level,
            admits_everybody: self.0.admits_everybody,
        }))
    }

    async fn get_health(&self, _: Request<GetHealthRequest>) -> Result<Response<ClusterHealth>, Status> {
        Ok(Response::new(self.0.apis()?.cluster.health().await?))
    }

    async fn check_stop(
        &self,
        request: Request<CheckStopRequest>,
    ) -> Result<Response<CheckStopResponse>, Status> {
        let nodes = request.into_inner().nodes.into_iter().collect();
        Ok(Response::new(self.0.apis()?.cluster.check_stop(nodes).await?))
    }

    async fn checksum(
        &self,
        request: Request<ChecksumRequest>,
    ) -> Result<Response<ChecksumResponse>, Status> {
        let api = &self.0.apis()?.cluster;
        let groups = api.checksums(request.into_inner().groups).await?;
        let groups = groups.into_iter().map(|sum| GroupChecksum {
            group: sum.group,
            applied_index: sum.applied_index,
            checksum: sum.checksum,
            series: sum.series,
            samples: sum.samples,
        });
        Ok(Response::new(ChecksumResponse {
            node: api.node(),
            groups: groups.collect(),
        }))
    }

    async fn cardinality(
        &self,
        request: Request<CardinalityRequest>,
    ) -> Result<Response<CardinalityResponse>, Status> {
        let api = &self.0.apis()?.cluster;
        let tenant = caller(&request, CARDINALITY_TIMEOUT)?.tenant;
        let reads_all = grant(&request)?.reads_all;
        let limit = cardinality::limit(request.into_inner().limit);
        let found = api.cardinality(tenant, limit).await?;
        Ok(Response::new(cardinality::response(api.node(), found, reads_all)))
    }

    async fn advise(&self, request: Request<AdviseRequest>) -> Result<Response<AdviseResponse>, Status> {
        let _inside = self.0.gate.enter()?;
        let wanted = request.get_ref();
        let params = AdviseParams {
            limit: match wanted.limit {
                0 => AdviseParams::DEFAULT_LIMIT,
                limit => limit as usize,
            },
            history_ms: match wanted.history_ms {
                0 => AdviseParams::DEFAULT_HISTORY_MS,
                history_ms => history_ms,
            },
            reads_all: grant(&request)?.reads_all,
        };
        let caller = caller(&request, ADVICE_TIMEOUT)?;
        let report = self.0.apis()?.analysis.advise(caller, params).await?;
        let json = serde_json::to_string(&report).map_err(|error| Status::internal(error.to_string()))?;
        Ok(Response::new(AdviseResponse { json }))
    }

    async fn transfer_leader(
        &self,
        request: Request<TransferLeaderRequest>,
    ) -> Result<Response<TransferLeaderResponse>, Status> {
        let TransferLeaderRequest { group, to_node } = *request.get_ref();
        let what = format!("move the leadership of group {group} to node {to_node}");
        let apis = self.0.apis()?;
        let access = apis.access.clone();
        let by = grant(&request)?.clone();
        // The transfer doesn't wait for its audit record: an unhealthy cluster needs transfers, and may be unable to
        // write its audit log. The node's own log has the record anyway.
        tokio::spawn(async move { access.record(&by, what).await });
        apis.cluster.transfer_leader(group, to_node).await?;
        Ok(Response::new(TransferLeaderResponse {}))
    }

    async fn delete_series(
        &self,
        request: Request<DeleteSeriesRequest>,
    ) -> Result<Response<DeleteSeriesResponse>, Status> {
        let wanted = request.get_ref();
        let params = DeleteParams {
            matches: wanted.matches.clone(),
            start_ms: wanted.start_ms.unwrap_or(i64::MIN),
            end_ms: wanted.end_ms.unwrap_or(i64::MAX),
        };
        self.0.apis()?.admin.check()?;
        params.parse()?;
        let what = params.in_words(&grant(&request)?.tenant);
        self.back_up(&request, &what).await?;
        let _inside = self.0.gate.enter()?;
        let caller = caller(&request, self.0.write_timeout)?;
        let api = &self.recorded(&request, what).await?.admin;
        api.delete_series(caller, params).await?;
        Ok(Response::new(DeleteSeriesResponse {}))
    }

    async fn get_limits(
        &self,
        request: Request<GetLimitsRequest>,
    ) -> Result<Response<LimitsResponse>, Status> {
        let api = &self.0.apis()?.cluster;
        let limits = api.limits(request.into_inner().tenant.as_deref())?;
        Ok(Response::new(limits_response(limits)))
    }

    async fn set_limits(
        &self,
        request: Request<SetLimitsRequest>,
    ) -> Result<Response<LimitsResponse>, Status> {
        let SetLimitsRequest { tenant, changes } = request.get_ref().clone();
        let changes = changes.into_iter().map(|change| (change.name, change.value));
        let wanted = LimitChanges {
            tenant,
            changes: changes.collect(),
        };
        let what = limit_changes_in_words(&wanted);
        if self.shortens_retention(&wanted)? {
            self.back_up(&request, &what).await?;
        }
        let record = grant(&request)?.asks(what);
        let limits = self.0.apis()?.cluster.set_limits(wanted, record).await?;
        Ok(Response::new(limits_response(limits)))
    }

    async fn finalize(
        &self,
        request: Request<FinalizeRequest>,
    ) -> Result<Response<FinalizeResponse>, Status> {
        let apis = self.recorded(&request, "finalize an upgrade".into()).await?;
        let format_level = apis.cluster.finalize().await?;
        Ok(Response::new(FinalizeResponse { format_level }))
    }

    async fn create_token(
        &self,
        request: Request<CreateTokenRequest>,
    ) -> Result<Response<CreateTokenResponse>, Status> {
        let params = request.get_ref();
        let what = format!("make token {} with {}", params.name, params.scopes.join(" "));
        let api = &self.0.apis()?.access;
        let record = grant(&request)?.asks(what);
        let CreateTokenRequest {
            name,
            scopes,
            lifetime_ms,
        } = request.into_inner();
        let new = NewToken {
            name,
            scopes: parsed(&scopes)?,
            lifetime_ms,
        };
        let (made, text) = api.create_token(new, record).await?;
        Ok(Response::new(CreateTokenResponse {
            token: Some(token(made)),
            text,
        }))
    }

    async fn list_tokens(
        &self,
        _: Request<ListTokensRequest>,
    ) -> Result<Response<ListTokensResponse>, Status> {
        let tokens = self.0.apis()?.access.tokens()?;
        let tokens = tokens.into_iter().map(token).collect();
        Ok(Response::new(ListTokensResponse { tokens }))
    }

    async fn revoke_token(
        &self,
        request: Request<RevokeTokenRequest>,
    ) -> Result<Response<RevokeTokenResponse>, Status> {
        let api = &self.0.apis()?.access;
        let id = &request.get_ref().id;
        // The record includes the token's name, because other audit records refer to the token by that name.
        let name = api
            .tokens()?
            .into_iter()
            .find(|token| token.id == *id)
            .map(|token| format!(" ({})", token.name));
        let record = grant(&request)?.asks(format!("revoke token {id}{}", name.unwrap_or_default()));
        api.revoke_token(request.into_inner().id, record).await?;
        Ok(Response::new(RevokeTokenResponse {}))
    }

    async fn add_user(&self, request: Request<AddUserRequest>) -> Result<Response<AddUserResponse>, Status> {
        let params = request.get_ref();
        let what = format!(
            "set password and roles of user {}: {}",
            params.name,
            params.scopes.join(" ")
        );
        let api = &self.0.apis()?.access;
        let record = grant(&request)?.asks(what);
        let AddUserRequest {
            name,
            scopes,
            password,
        } = request.into_inner();
        let new = NewUser {
            name,
            scopes: parsed(&scopes)?,
            password,
        };
        api.add_user(new, record).await?;
        Ok(Response::new(AddUserResponse {}))
    }

    async fn list_users(&self, _: Request<ListUsersRequest>) -> Result<Response<ListUsersResponse>, Status> {
        let users = self.0.apis()?.access.users()?.into_iter();
        let users = users.map(|user| User {
            name: user.name,
            scopes: user.scopes.iter().map(ToString::to_string).collect(),
            created_ms: user.created_ms,
        });
        Ok(Response::new(ListUsersResponse {
            users: users.collect(),
        }))
    }

    async fn remove_user(
        &self,
        request: Request<RemoveUserRequest>,
    ) -> Result<Response<RemoveUserResponse>, Status> {
        let what = format!("remove user {}", request.get_ref().name);
        let api = &self.0.apis()?.access;
        let record = grant(&request)?.asks(what);
        api.remove_user(request.into_inner().name, record).await?;
        Ok(Response::new(RemoveUserResponse {}))
    }

    async fn list_sessions(
        &self,
        _: Request<v1::ListSessionsRequest>,
    ) -> Result<Response<v1::ListSessionsResponse>, Status> {
        let sessions = self.0.apis()?.access.sessions()?.into_iter();
        let sessions = sessions.map(|session| v1::Session {
            name: session.name,
            subject: session.subject,
            scopes: session.scopes.iter().map(ToString::to_string).collect(),
            created_ms: session.created_ms,
            expires_ms: session.expires_ms,
        });
        Ok(Response::new(v1::ListSessionsResponse {
            sessions: sessions.collect(),
        }))
    }

    async fn end_sessions(
        &self,
        request: Request<v1::EndSessionsRequest>,
    ) -> Result<Response<v1::EndSessionsResponse>, Status> {
        let what = format!("end the sessions of {:.300}", request.get_ref().person);
        let api = &self.0.apis()?.access;
        let record = grant(&request)?.asks(what);
        let which = quorate_api::Sessions::OfPerson(request.into_inner().person);
        let ended = api.end_sessions(which, record).await?;
        Ok(Response::new(v1::EndSessionsResponse { ended: ended as u32 }))
    }

    async fn list_refusals(
        &self,
        _: Request<ListRefusalsRequest>,
    ) -> Result<Response<ListRefusalsResponse>, Status> {
        let nodes = self.0.apis()?.access.refusals().await.into_iter();
        let nodes = nodes.map(|(node, refusals)| NodeRefusals {
            node,
            error: refusals.as_ref().err().cloned().unwrap_or_default(),
            refusals: refusals.into_iter().flatten().map(refusal).collect(),
        });
        Ok(Response::new(ListRefusalsResponse {
            nodes: nodes.collect(),
        }))
    }

    async fn list_changes(
        &self,
        _: Request<ListChangesRequest>,
    ) -> Result<Response<ListChangesResponse>, Status> {
        let changes = self.0.apis()?.access.changes()?.into_iter();
        let changes = changes.map(|change| Change {
            time_ms: change.time_ms,
            who: change.who,
            from: change.from,
            what: change.what,
        });
        Ok(Response::new(ListChangesResponse {
            changes: changes.collect(),
        }))
    }
}

fn refusal(refused: api::RefusedRequests) -> Refusal {
    Refusal {
        first_ms: refused.first_ms,
        last_ms: refused.last_ms,
        times: refused.times,
        who: refused.who,
        from: refused.from,
        what: refused.what,
        why: refused.why,
    }
}

fn parsed(scopes: &[String]) -> Result<Vec<api::Scope>, ApiError> {
    let scopes: Result<_, String> = scopes.iter().map(|scope| scope.parse()).collect();
    scopes.map_err(|what| ApiError::new(ErrorCode::BadData, what))
}

fn token(token: api::Token) -> Token {
    Token {
        id: token.id,
        name: token.name,
        scopes: token.scopes.iter().map(ToString::to_string).collect(),
        created_ms: token.created_ms,
        expires_ms: token.expires_ms,
    }
}

fn node_status(node: api::NodeStatus) -> NodeStatus {
    NodeStatus {
        id: node.id,
        http: node.http,
        grpc: node.grpc,
        zone: node.zone,
        weight: node.weight,
        reachable: node.reachable,
        version: node.version,
    }
}

fn group_status(group: api::GroupStatus) -> GroupStatus {
    let replicas = group.replicas.into_iter().map(|r| ReplicaStatus {
        replica: r.replica,
        node: r.node,
        voter: r.voter,
    });
    GroupStatus {
        group: group.group,
        term: group.term,
        leader_node: group.leader_node,
        replicas: replicas.collect(),
        last_log_index: group.last_log_index,
        committed_index: group.committed_index,
        applied_index: group.applied_index,
        flushed_index: group.flushed_index,
        series: group.series,
        state: group.state,
    }
}

fn limits_response(found: LimitsInForce) -> LimitsResponse {
    let limits = found.limits.into_iter().map(|found| LimitValue {
        name: found.limit.name.into(),
        value: found.value,
        own: found.own,
        time: found.limit.is_time,
        by_tenant: found.limit.by_tenant,
    });
    LimitsResponse {
        limits: limits.collect(),
        tenants: found.tenants,
    }
}
