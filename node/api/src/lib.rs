//! What the frontends need of the node: object-safe traits, their parameters and answers. Every frontend calls
//! these; nothing here knows a protocol.

mod access;
mod admin;
pub mod alert_preview;
mod apis;
mod batches;
mod caller;
mod cardinality;
mod cleaning;
mod clock;
mod cluster;
mod error;
mod external_alerting;
pub mod histogram_message;
mod inflight;
mod limits;
mod matcher;
mod overview;
pub mod parsing;
mod pushgateway;
mod query;
mod readiness;
mod rounds;
mod rule_queries;
mod ruler;
mod scraping;
mod unpack;
mod worker;
mod write;

pub use access::{
    AccessApi, Change, Grant, Need, NewToken, NewUser, RefusedBy, RefusedRequests, Role, Scope, Token, User,
};
pub use admin::{AdminApi, DeleteParams};
pub use apis::Apis;
pub use batches::{BatchPool, LentBatch};
pub use caller::{Caller, MAX_TENANT_BYTES, check_tenant};
pub use cardinality::{
    Cardinality, ChunkStats, Churn, CodecStats, Counts, HeadStats, Percentiles, SeriesMemory, SpanChurn,
};
pub use cleaning::{CleaningApi, INPUTS_SUFFIX};
pub use clock::{Clock, SystemClock};
pub use cluster::{
    ClusterApi, ClusterStatus, GroupChecksum, GroupStatus, LimitChanges, LimitValue, LimitsInForce,
    NodeStatus, Overview, ReplicaStatus,
};
pub use error::ApiError;
pub use external_alerting::{AlertLabeling, ExternalAlerting, NoExternalAlerting, RuleAlerts};
pub use inflight::{BytesInFlight, Charge};
pub use limits::{LIMITS, Limit, RETENTION};
pub use matcher::{matcher_from_proto, matcher_to_proto};
pub use overview::{NodeReport, ReplicaReport};
pub use pushgateway::{GroupPush, GroupingKey, PushedGroup, PushgatewayApi};
pub use query::{
    Answer, ExemplarParams, InstantParams, MetaParams, MetadataParams, QueryApi, QueryCost, RangeParams,
    RawParams, RawPart, RawSeries, ReadLevel, ReadOptions, ReadReport, Reserved, SAMPLES_PER_PART, ShardRead,
};
pub use readiness::Readiness;
pub use rounds::{next_round, until_multiple};
pub use rule_queries::{ParsedQuery, RuleAnswer, RuleQueries, RuleQuery};
pub use ruler::{
    LoadedGroup, LoadedRule, NotifySource, RulerApi, RulerRequest, RulerResponse, Tested, ToldAlert,
};
pub use scraping::{AlertmanagerList, NoScraping, ScrapeApi};
pub use unpack::Encoding;
pub use worker::off_worker;
pub use write::{Receipt, Refused, WriteApi, WriteObserver, WriteOutcome, WriteReport, hold, limit_behind};
