//! Calls every method with every kind of credential.

use bytes::Bytes;
use http_body_util::Full;
use quorate_access::Tokens;
use quorate_proto::{ERROR_CODE_HEADER, METHODS};
use tonic::body::Body;
use tower::{Service as _, ServiceExt as _};

use super::*;

/// What a method needs: nothing, any login, or a role for one tenant or for all tenants.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Needs {
    Nothing,
    Login,
    Scope(&'static str),
}
use Needs::{Login, Nothing, Scope};

const ROWS: &[(&str, Needs)] = &[
    ("/quorate.v1.Write/Write", Scope("write@a")),
    ("/quorate.v1.Write/WriteStream", Scope("write@a")),
    (super::otlp::EXPORT, Scope("write@a")),
    (super::otlp::EXPORT_SPANS, Scope("write@a")),
    (super::otlp::EXPORT_LINES, Scope("write@a")),
    ("/quorate.v1.Query/Instant", Scope("read@a")),
    ("/quorate.v1.Query/Range", Scope("read@a")),
    ("/quorate.v1.Query/Series", Scope("read@a")),
    ("/quorate.v1.Query/LabelNames", Scope("read@a")),
    ("/quorate.v1.Query/LabelValues", Scope("read@a")),
    ("/quorate.v1.Query/Read", Scope("read@a")),
    ("/quorate.v1.Query/Exemplars", Scope("read@a")),
    ("/quorate.v1.Query/Metadata", Scope("read@a")),
    ("/quorate.v1.StreamingQuery/Instant", Scope("read@a")),
    ("/quorate.v1.StreamingQuery/Series", Scope("read@a")),
    ("/quorate.v1.StreamingQuery/LabelValues", Scope("read@a")),
    ("/quorate.v1.Cluster/Cardinality", Scope("read@a")),
    ("/quorate.v1.Cluster/Advise", Scope("read@a")),
    ("/quorate.v1.Cluster/DeleteSeries", Scope("admin@a")),
    ("/quorate.v1.Cluster/Status", Scope("read@*")),
    ("/quorate.v1.Cluster/GetHealth", Scope("read@*")),
    ("/quorate.v1.Cluster/CheckStop", Scope("read@*")),
    ("/quorate.v1.Cluster/Checksum", Scope("read@*")),
    ("/quorate.v1.Cluster/GetLimits", Scope("read@*")),
    ("/quorate.v1.Cluster/SetLimits", Scope("admin@*")),
    ("/quorate.v1.Cluster/TransferLeader", Scope("admin@*")),
    ("/quorate.v1.Cluster/Finalize", Scope("admin@*")),
    ("/quorate.v1.Invitations/Invite", Scope("admin@*")),
    ("/quorate.v1.Cluster/CreateToken", Scope("admin@*")),
    ("/quorate.v1.Cluster/ListTokens", Scope("admin@*")),
    ("/quorate.v1.Cluster/RevokeToken", Scope("admin@*")),
    ("/quorate.v1.Cluster/ListChanges", Scope("admin@*")),
    ("/quorate.v1.Cluster/ListRefusals", Scope("admin@*")),
    ("/quorate.v1.Cluster/AddUser", Scope("admin@*")),
    ("/quorate.v1.Cluster/ListUsers", Scope("admin@*")),
    ("/quorate.v1.Cluster/RemoveUser", Scope("admin@*")),
    ("/quorate.v1.Cluster/ListSessions", Scope("admin@*")),
    ("/quorate.v1.Cluster/EndSessions", Scope("admin@*")),
    ("/quorate.v1.Alerts/ListRules", Scope("read@a")),
    ("/quorate.v1.Alerts/ApplyRules", Scope("rules@a")),
    ("/quorate.v1.Alerts/ListAlerts", Scope("read@a")),
    ("/quorate.v1.Alerts/ListSilences", Scope("read@a")),
    ("/quorate.v1.Alerts/PutSilence", Scope("rules@a")),
    ("/quorate.v1.Alerts/ExpireSilence", Scope("rules@a")),
    ("/quorate.v1.Alerts/AcknowledgeAlerts", Scope("rules@a")),
    ("/quorate.v1.Alerts/AcknowledgeAlertsFor", Scope("rules@a")),
    ("/quorate.v1.Alerts/GetOnCall", Scope("read@a")),
    ("/quorate.v1.Alerts/AddOverride", Scope("rules@a")),
    ("/quorate.v1.Alerts/EndOverride", Scope("rules@a")),
    ("/quorate.v1.Alerts/UnacknowledgeAlerts", Scope("rules@a")),
    ("/quorate.v1.Alerts/GetConfig", Scope("rules@a")),
    ("/quorate.v1.Alerts/ListConfigFragments", Scope("rules@a")),
    ("/quorate.v1.Alerts/ApplyConfig", Scope("rules@a")),
    ("/quorate.v1.Alerts/ListAlertEvents", Scope("read@a")),
    ("/quorate.v1.Alerts/TestReceiver", Scope("rules@a")),
    ("/quorate.v1.Alerts/ApplyRuleFiles", Scope("rules@a")),
    ("/quorate.v1.Alerts/SearchRules", Scope("read@a")),
    ("/quorate.v1.Alerts/SearchAlerts", Scope("read@a")),
    ("/quorate.v1.Alerts/Diagnose", Scope("read@a")),
    ("/quorate.v1.Alerts/ApplyConfigFiles", Scope("rules@a")),
    ("/quorate.v1.Alerts/ChangeRules", Scope("rules@a")),
    ("/quorate.v1.Alerts/ApplyConfigAtRevision", Scope("rules@a")),
    ("/quorate.v1.Alerts/PutSilenceAtRevision", Scope("rules@a")),
    ("/quorate.v1.Alerts/RestoreSilences", Scope("admin@a")),
    ("/quorate.v1.Alerts/CompareConfig", Scope("admin@a")),
    ("/quorate.v1.Alerts/FindRoutes", Scope("rules@a")),
    ("/quorate.v1.Alerts/RenderTemplate", Scope("rules@a")),
    ("/quorate.v1.Membership/ListEndpoints", Login),
    ("/quorate.v1.Membership/GetMembership", Scope("read@*")),
    ("/quorate.v1.Membership/PlanMoves", Scope("read@*")),
    ("/quorate.v1.Membership/DrainNodes", Scope("admin@*")),
    ("/quorate.v1.Membership/UndrainNodes", Scope("admin@*")),
    ("/quorate.v1.Membership/RemoveNodes", Scope("admin@*")),
    ("/quorate.v1.Membership/SetMaintenance", Scope("admin@*")),
    ("/quorate.v1.Membership/SetNode", Scope("admin@*")),
    ("/quorate.v1.Membership/SetSettings", Scope("admin@*")),
    ("/quorate.v1.Membership/StartScrub", Scope("admin@*")),
    ("/quorate.v1.Backups/StartBackup", Scope("admin@*")),
    ("/quorate.v1.Backups/GetBackupStatus", Scope("read@*")),
    ("/quorate.v1.Backups/DisableBackups", Scope("admin@*")),
    ("/quorate.v1.Backups/ResumeCluster", Scope("admin@*")),
    ("/quorate.v1.Backups/GetArchiveStatus", Scope("read@*")),
    ("/quorate.v1.Backups/HasArchive", Login),
    ("/quorate.v1.Backups/TakeOverStore", Scope("admin@*")),
    ("/quorate.v1.Backups/AcceptStore", Scope("admin@*")),
    ("/quorate.v1.Backups/DiscardLostItems", Scope("admin@*")),
    ("/quorate.v1.Recovery/Survey", Scope("admin@*")),
    ("/quorate.v1.Recovery/PlanRecovery", Scope("admin@*")),
    ("/quorate.v1.Recovery/ApplyRecovery", Scope("admin@*")),
    ("/quorate.v1.Traces/GetTrace", Scope("read@a")),
    ("/quorate.v1.Traces/GetTracePage", Scope("read@a")),
    ("/quorate.v1.Traces/ListTraceIds", Scope("read@a")),
    ("/quorate.v1.Traces/SearchTraces", Scope("read@a")),
    ("/quorate.v1.Traces/QueryTraceMetrics", Scope("read@a")),
    ("/quorate.v1.Traces/DeleteSpans", Scope("admin@a")),
    ("/quorate.v1.Traces/RestoreSpans", Scope("admin@a")),
    ("/quorate.v1.Traces/GetSpanMetricsSettings", Scope("read@a")),
    ("/quorate.v1.Traces/SetSpanMetricsSettings", Scope("admin@a")),
    ("/quorate.v1.Logs/SearchLines", Scope("read@a")),
    ("/quorate.v1.Logs/FollowLines", Scope("read@a")),
    ("/quorate.v1.Logs/QueryLineMetrics", Scope("read@a")),
    ("/quorate.v1.Logs/FindPatterns", Scope("read@a")),
    ("/quorate.v1.Logs/DeleteLines", Scope("admin@a")),
    ("/quorate.v1.Logs/GetPendingErasures", Scope("admin@a")),
    ("/quorate.v1.Logs/RestoreLines", Scope("admin@a")),
    ("/quorate.v1.Cleaning/GetCleaning", Scope("admin@a")),
    ("/quorate.v1.Cleaning/ApplyCleaning", Scope("admin@*")),
    ("/quorate.v1.Dashboards/ListDashboards", Scope("read@a")),
    ("/quorate.v1.Dashboards/GetDashboard", Scope("read@a")),
    ("/quorate.v1.Dashboards/CheckDashboard", Scope("read@a")),
    ("/quorate.v1.Dashboards/SaveDashboard", Scope("rules@a")),
    ("/quorate.v1.Dashboards/DeleteDashboard", Scope("rules@a")),
    ("/quorate.v1.Scrape/ListTargets", Scope("read@a")),
    ("/quorate.v1.Scrape/GetScrapeConfig", Scope("admin@a")),
    ("/quorate.v1.Scrape/ApplyScrapeConfig", Scope("admin@*")),
    ("/grpc.health.v1.Health/Check", Nothing),
    ("/grpc.health.v1.Health/Watch", Nothing),
    ("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", Login),
];

const SCOPES: [&str; 8] = [
    "write@a", "read@a", "rules@a", "admin@a", "write@*", "read@*", "admin@*", "admin@b",
];

fn token(tokens: &mut Tokens, scope: &str, expires_ms: i64) -> String {
    let secret = NewSecret::random();
    let token = Token {
        id: secret.id.clone(),
        name: scope.into(),
        scopes: vec![scope.parse().unwrap()],
        created_ms: 0,
        expires_ms,
    };
    tokens.insert(secret.id, (token, secret.hash));
    format!("Bearer {}", secret.text)
}

impl Served {
    /// Calls a method with an empty message, for the tenant `a`. Returns why access control refuses it, if it does.
    async fn refusal(&self, path: &str, authorization: Option<&str>) -> Option<String> {
        // An empty, uncompressed gRPC frame.
        let body = Body::new(Full::new(Bytes::from_static(&[0; 5])));
        let mut request = http::Request::post(path)
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .header(TENANT_HEADER, "a");
        if let Some(value) = authorization {
            request = request.header("authorization", value);
        }
        let mut channel = self.channel.clone();
        let channel = channel.ready().await.unwrap();
        let answer = channel.call(request.body(body).unwrap()).await.unwrap();
        let code = answer.headers().get(ERROR_CODE_HEADER)?.to_str().unwrap();
        let is_refusal = ["unauthenticated", "forbidden", "credential_refused"].contains(&code);
        is_refusal.then(|| code.to_owned())
    }
}

#[tokio::test]
async fn each_method_lets_in_who_has_its_role_and_nobody_else() {
    // Skip the internal services, which authenticate nodes by other means.
    for method in METHODS
        .iter()
        .filter(|path| !path.starts_with("/quorate.internal."))
    {
        assert!(ROWS.iter().any(|(path, _)| path == method), "{method} has no row");
    }
    let served = Served::up().await;
    let mut tokens = Tokens::new();
    let by_scope = SCOPES.map(|scope| (scope, token(&mut tokens, scope, i64::MAX)));
    let expired = token(&mut tokens, "admin@*", 0);
    let foreign = token(&mut Tokens::new(), "admin@*", i64::MAX);
    served.access.set_tokens(tokens);
    for &(path, needs) in ROWS {
        let is_write = matches!(needs, Scope(scope) if scope.starts_with("write"));
        let missing = (needs != Nothing).then_some("unauthenticated");
        assert_eq!(served.refusal(path, None).await.as_deref(), missing, "{path}");
        // A write gets a retryable error, so that senders keep their samples while somebody corrects the credential.
        let wrong = if is_write {
            Some("credential_refused")
        } else {
            missing
        };
        for credential in [&expired, &foreign, "Bearer x", "Basic x"] {
            let refusal = served.refusal(path, Some(credential)).await;
            assert_eq!(refusal.as_deref(), wrong, "{path} {credential}");
        }
        for (scope, token) in &by_scope {
            let (role, tenant) = scope.split_once('@').unwrap();
            let is_allowed = match needs {
                Nothing | Login => true,
                Scope(needed) => {
                    let (needed_role, needed_tenant) = needed.split_once('@').unwrap();
                    (role == needed_role || role == "admin") && (tenant == needed_tenant || tenant == "*")
                }
            };
            let refusal = served.refusal(path, Some(token)).await;
            let expected = (!is_allowed).then_some("forbidden");
            assert_eq!(refusal.as_deref(), expected, "{path} by {scope}");
        }
    }
}
