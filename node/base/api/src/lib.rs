//! The interface between the frontends and a node: object-safe traits with their parameters and results. Nothing here
//! depends on a protocol. The ruler's part is in `quorate_ruler_api`.

mod access;
mod admin;
mod backups;
mod batches;
mod caller;
mod cardinality;
mod cleaning;
mod cluster;
mod error;
pub mod histogram_message;
mod inflight;
pub mod limits;
mod matcher;
mod membership;
mod overview;
pub mod parsing;
mod pushgateway;
mod query;
mod readiness;
mod response_budget;
mod rule_queries;
mod scraping;
pub mod settings;
mod shortage;
mod write;

pub use access::{
    AccessApi, Change, Grant, Need, NewToken, NewUser, RefusedBy, RefusedRequests, Role, Scope, Session,
    Sessions, Token, User,
};
pub use admin::{AdminApi, DeleteParams};
pub use backups::{BackupApi, NoBackups, RecoveryApi};
pub use batches::{BatchPool, LentBatch};
pub use caller::{Caller, MAX_TENANT_BYTES, OWN_SPANS, USAGE_TENANT, check_tenant};
pub use cardinality::{
    Cardinality, ChunkStats, Churn, CodecStats, Counts, HeadStats, Percentiles, SeriesMemory, SpanChurn,
};
pub use cleaning::{CleaningApi, INPUTS_SUFFIX};
pub use cluster::{
    ClusterApi, ClusterStatus, GroupChecksum, GroupStatus, LimitChanges, LimitValue, LimitsInForce,
    NodeStatus, Overview, ReplicaStatus,
};
pub use error::ApiError;
pub use inflight::{BytesInFlight, Charge};
pub use limits::{LIMITS, Limit, RETENTION};
pub use matcher::{matcher_from_proto, matcher_to_proto};
pub use membership::{EnumName, MembershipApi, MembershipChange};
pub use overview::{HolderReport, NoReport, NodeReport, PoolReport, ReplicaReport};
pub use pushgateway::{GroupPush, GroupingKey, PushedGroup, PushgatewayApi};
pub use query::{
    ExemplarParams, InstantParams, MetaParams, MetadataParams, QueryApi, QueryCost, QueryResponse,
    RangeParams, RawParams, RawPart, RawScope, RawSeries, ReadLevel, ReadOptions, ReadReport, Reserved,
    SAMPLES_PER_PART, ShardRead,
};
pub use readiness::Readiness;
pub use response_budget::{ResponseBudget, ResponseCharge};
pub use rule_queries::{ParsedQuery, RuleQueries, RuleQuery, RuleQueryResult};
pub use scraping::{AlertmanagerList, NoScraping, ScrapeApi};
pub use shortage::{Shortage, is_disk_low};
pub use write::{Receipt, Refused, WriteApi, WriteObserver, WriteOutcome, WriteReport, hold, limit_behind};
