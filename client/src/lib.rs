//! gRPC client for a Quorate cluster.
//!
//! A [`Client`] spreads calls over several endpoints, and avoids the ones that fail. It retries a call if the error is
//! temporary. Writes are idempotent, so a resend is always harmless. Every call has a deadline.
//!
//! This is the example `write_and_query`:
//!
#![doc = concat!("```ignore\n", include_str!("../examples/write_and_query.rs"), "```")]

mod alerts;
mod backups;
mod call;
mod cleaning;
mod cluster;
mod dashboards;
mod encoded;
mod endpoints;
mod error;
mod extras;
mod follow;
mod invitations;
mod logs;
mod membership;
mod options;
mod query;
mod report;
mod scrape;
mod series;
mod series_stream;
mod token;
mod traces;
mod write;
mod write_stream;

pub use call::Client;
pub use error::ClientError;
pub use extras::SeriesExemplars;
pub use options::ClientBuilder;
pub use query::{Answer, LabelOptions, QueryOptions, RangeWindow, ReadLevel, Strings, Value};
pub use quorate_outgoing::TlsConfig;
pub use quorate_proto::ErrorCode;
pub use quorate_proto::v1::{
    AcknowledgeAlertsResponse, AlertCounts, AlertSelection, AlertStatus, ApplyRuleFilesRequest,
    ApplyRuleFilesResponse, Delivery, DiagnoseRequest, ExampleAlert, FindRoutesRequest, FoundRoute,
    RenderTemplateRequest, RuleFile, RuleGroupChange, SearchAlertsRequest, SearchRulesRequest, TemplateFile,
    rule_group_change,
};
pub use quorate_proto::v1::{
    AddOverrideRequest, GetOnCallResponse, OnCallPerson, OnCallSchedule, Override, Shift,
};
pub use quorate_proto::v1::{
    AlertEvent, BucketSpan, CardinalityResponse, Change, ChecksumResponse, ChunkStats, Churn, CodecStats,
    Exemplar, GroupChecksum, GroupStatus, Histogram, Label, LimitValue, LimitsResponse, MetricMetadata,
    NamedCount, NodeStatus, Percentiles, ReplicaStatus, RuleGroupStatus, SeriesMemory, Silence, SpanChurn,
    StatusResponse, Token, ToldAlert, User, histogram,
};
pub use quorate_proto::v1::{
    ArchiveReads, ArchiveStatus, ArchivedSignal, BackupOutcome, BackupProgress, BackupStatus, LostItem,
    PlanRecoveryRequest, QuietCluster, RecoveredGroup, RecoveryPlan, StartBackupRequest, SurveyResponse,
};
pub use quorate_proto::v1::{
    BlockedMove, GroupPlacement, Healing, LeaderMove, Member, MembershipSettings, MembershipStatus,
    PlanMovesRequest, ReplicaMove, ReplicaScrub, SetNodeRequest, SetSettingsRequest, healing, member,
    replica_move,
};
pub use quorate_proto::v1::{CheckStopResponse, GroupAtRisk, group_at_risk};
pub use quorate_proto::v1::{ClusterHealth, ImpairedLink, Problem, impaired_link, problem};
pub use quorate_proto::v1::{
    CompareConfigResponse, RestoreSpansRequest, RestoreSpansResponse, RestoredSilence, RuleChange,
    SilenceMatcher,
};
pub use quorate_proto::v1::{
    DashboardReport, DashboardSummary, GetDashboardResponse, PanelProblem, SaveDashboardResponse,
};
pub use quorate_proto::v1::{
    DeleteLinesRequest, FindPatternsRequest, FindPatternsResponse, FollowLinesResponse, LinePattern, LogLine,
    PendingErasure, RestoreLinesRequest, RestoreLinesResponse, SearchLinesRequest, SearchLinesResponse,
};
pub use quorate_proto::v1::{
    DeleteSpansRequest, FoundService, FoundSpan, FoundSpanSet, FoundTrace, GetTraceResponse,
    SearchTracesRequest, SearchTracesResponse, SpanConditions, search_traces_request,
};
pub use quorate_proto::v1::{ElectedReplica, GetCleaningResponse};
pub use quorate_proto::v1::{GetTracePageResponse, ListTraceIdsRequest, ListTraceIdsResponse};
pub use quorate_proto::v1::{InviteRequest, InviteResponse};
pub use quorate_proto::v1::{LastScrape, ListTargetsResponse, ScrapeJob, ScrapeTarget};
pub use quorate_proto::v1::{NodeRefusals, Refusal, Session};
pub use quorate_proto::v1::{
    SetSpanMetricsSettingsRequest, SpanMetricsSettings, set_span_metrics_settings_request,
};
pub use quorate_ring::balance;
pub use report::{ReadReport, ShardRead};
pub use series::{LabelSet, Sample, Series, SeriesData};
pub use series_stream::{SeriesAnswer, SeriesStream};
pub use write::{Receipt, Rejection, WriteResult};
pub use write_stream::{PendingWrite, WriteStream};
