//! Admits calls by their credentials.

use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::future::{Either, Ready, ready};
use http::{Request, Response};
use quorate_access::{AccessControl, Presented, request_span};
use quorate_api::{Need, Role};
use tonic::Status;
use tonic::body::Body;
use tower::{Layer, Service};
use tracing::instrument::Instrumented;
use tracing::{Instrument as _, Span};

use crate::otlp::{LOGS_SERVICE, METRICS_SERVICE, TRACE_SERVICE};

/// The path of the streaming call that agents keep open.
pub(super) const WRITE_STREAM: &str = "/quorate.v1.Write/WriteStream";

/// Returns what a method requires of its caller, or `None` if there is no such method.
fn need(path: &str) -> Option<Need> {
    let (service, method) = path.strip_prefix('/')?.split_once('/')?;
    Some(match (service, method) {
        ("quorate.v1.Write", _) | (METRICS_SERVICE | TRACE_SERVICE | LOGS_SERVICE, "Export") => {
            Need::Tenant(Role::Write)
        }
        ("quorate.v1.Query" | "quorate.v1.StreamingQuery", _)
        | ("quorate.v1.Cluster", "Cardinality" | "Advise") => Need::Tenant(Role::Read),
        ("quorate.v1.Cluster", "DeleteSeries") => Need::Tenant(Role::Admin),
        ("quorate.v1.Cluster", "Status" | "GetHealth" | "CheckStop" | "Checksum" | "GetLimits") => {
            Need::Cluster(Role::Read)
        }
        (
            "quorate.v1.Cluster",
            "SetLimits" | "TransferLeader" | "Finalize" | "CreateToken" | "ListTokens" | "RevokeToken"
            | "ListChanges" | "ListRefusals" | "AddUser" | "ListUsers" | "RemoveUser" | "ListSessions"
            | "EndSessions",
        ) => Need::Cluster(Role::Admin),
        (
            "quorate.v1.Alerts",
            "ListRules" | "ListAlerts" | "ListSilences" | "ListAlertEvents" | "SearchRules" | "SearchAlerts"
            | "Diagnose" | "GetOnCall",
        ) => Need::Tenant(Role::Read),
        (
            "quorate.v1.Alerts",
            "ApplyRules"
            | "ApplyRuleFiles"
            | "ChangeRules"
            | "ApplyConfigAtRevision"
            | "PutSilenceAtRevision"
            | "PutSilence"
            | "ExpireSilence"
            | "GetConfig"
            | "ListConfigFragments"
            | "ApplyConfig"
            | "ApplyConfigFiles"
            | "TestReceiver"
            | "FindRoutes"
            | "RenderTemplate"
            | "AddOverride"
            | "EndOverride"
            | "AcknowledgeAlertsFor"
            | "AcknowledgeAlerts"
            | "UnacknowledgeAlerts",
        ) => Need::Tenant(Role::Rules),
        // `CompareConfig` needs an administrator, because its result reveals whether the caller has guessed a secret.
        ("quorate.v1.Alerts", "CompareConfig" | "RestoreSilences") => Need::Tenant(Role::Admin),
        ("quorate.v1.Membership", "ListEndpoints") => Need::Login,
        ("quorate.v1.Membership", "GetMembership" | "PlanMoves") => Need::Cluster(Role::Read),
        (
            "quorate.v1.Membership",
            "DrainNodes" | "UndrainNodes" | "RemoveNodes" | "SetMaintenance" | "SetNode" | "SetSettings"
            | "StartScrub",
        ) => Need::Cluster(Role::Admin),
        ("quorate.v1.Backups", "GetBackupStatus" | "GetArchiveStatus") => Need::Cluster(Role::Read),
        // Any login may call this: a tenant's administrator has to know whether deleted data stays in the store.
        ("quorate.v1.Backups", "HasArchive") => Need::Login,
        ("quorate.v1.Backups", "StartBackup" | "TakeOverStore" | "AcceptStore" | "DisableBackups")
        | ("quorate.v1.Backups", "ResumeCluster" | "DiscardLostItems")
        | ("quorate.v1.Recovery", "Survey" | "PlanRecovery" | "ApplyRecovery") => Need::Cluster(Role::Admin),
        ("quorate.v1.Cleaning", "GetCleaning") => Need::Tenant(Role::Admin),
        // This needs a cluster administrator, because cleaning rules use CPU and memory that all tenants share.
        ("quorate.v1.Cleaning", "ApplyCleaning") => Need::Cluster(Role::Admin),
        ("quorate.v1.Dashboards", "ListDashboards" | "GetDashboard" | "CheckDashboard") => {
            Need::Tenant(Role::Read)
        }
        ("quorate.v1.Dashboards", "SaveDashboard" | "DeleteDashboard") => Need::Tenant(Role::Rules),
        ("quorate.v1.Scrape", "ListTargets") => Need::Tenant(Role::Read),
        ("quorate.v1.Scrape", "GetScrapeConfig") => Need::Tenant(Role::Admin),
        // This needs a cluster administrator, because scrape jobs use the nodes' own network and files.
        ("quorate.v1.Scrape", "ApplyScrapeConfig") => Need::Cluster(Role::Admin),
        ("quorate.v1.Traces", "GetTrace" | "SearchTraces" | "QueryTraceMetrics") => Need::Tenant(Role::Read),
        ("quorate.v1.Traces", "GetTracePage" | "ListTraceIds") => Need::Tenant(Role::Read),
        ("quorate.v1.Traces", "DeleteSpans" | "RestoreSpans") => Need::Tenant(Role::Admin),
        ("quorate.v1.Traces", "GetSpanMetricsSettings") => Need::Tenant(Role::Read),
        ("quorate.v1.Traces", "SetSpanMetricsSettings") => Need::Tenant(Role::Admin),
        ("quorate.v1.Logs", "SearchLines" | "FollowLines" | "QueryLineMetrics" | "FindPatterns") => {
            Need::Tenant(Role::Read)
        }
        ("quorate.v1.Logs", "DeleteLines" | "GetPendingErasures" | "RestoreLines") => {
            Need::Tenant(Role::Admin)
        }
        ("quorate.v1.Invitations", "Invite") => Need::Cluster(Role::Admin),
        ("grpc.health.v1.Health", _) => Need::Nothing,
        ("grpc.reflection.v1.ServerReflection" | "grpc.reflection.v1alpha.ServerReflection", _) => {
            Need::Login
        }
        // These need no role here, because the transport's guard lets only nodes reach them.
        (
            "quorate.internal.v1.Raft"
            | "quorate.internal.v1.Peer"
            | "quorate.internal.v1.Relay"
            | "quorate.internal.v1.Certificates",
            _,
        ) => Need::Nothing,
        // These services check the tokens and certificates of their callers themselves.
        ("quorate.internal.v1.Join" | "quorate.internal.v1.Locator", _) => Need::Nothing,
        _ => return None,
    })
}

/// A Tower layer that runs access control in front of the services.
#[derive(Clone)]
pub struct Admission(pub Arc<AccessControl>);

impl<S> Layer<S> for Admission {
    type Service = Admitted<S>;

    fn layer(&self, inner: S) -> Admitted<S> {
        Admitted {
            access: self.0.clone(),
            inner,
        }
    }
}

/// The services behind [`Admission`].
#[derive(Clone)]
pub struct Admitted<S> {
    access: Arc<AccessControl>,
    inner: S,
}

impl<S> Service<Request<Body>> for Admitted<S>
where
    S: Service<Request<Body>, Response = Response<Body>>,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = Either<Instrumented<S::Future>, Ready<Result<Response<Body>, S::Error>>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let path = request.uri().path();
        let Some(need) = need(path) else {
            let unknown = Status::unimplemented(format!("there is no method {path}"));
            return Either::Right(ready(Ok(unknown.into_http())));
        };
        let is_stream = path == WRITE_STREAM;
        let presented = Presented::of(request.headers(), request.extensions()).asking("gRPC", path);
        match self.access.admit(need, &presented) {
            Ok(grant) => {
                // A stream gets no span, because its call returns before the first message arrives, so the span would
                // measure nothing.
                let span = if is_stream {
                    Span::none()
                } else {
                    request_span(path, need, &grant, request.headers())
                };
                if is_stream {
                    let stream_credentials =
                        self.access
                            .stream_credentials(need, request.headers(), request.extensions());
                    request.extensions_mut().insert(stream_credentials);
                }
                request.extensions_mut().insert(grant);
                Either::Left(self.inner.call(request).instrument(span))
            }
            Err(error) => Either::Right(ready(Ok(Status::from(error).into_http()))),
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_proto::METHODS;

    use super::*;

    /// Checks ACC-1.
    #[test]
    fn every_method_says_what_it_needs() {
        for path in METHODS {
            let need = need(path).unwrap_or_else(|| panic!("{path} has no row"));
            let is_open = need == Need::Nothing;
            assert_eq!(is_open, path.starts_with("/quorate.internal."), "{path}");
        }
    }
}
