//! The meta group: nodes, ring, placement and limits, replicated like any shard.

mod access;
mod documents;
mod limits;
mod machine;
mod row;
mod scraping;
mod state;

pub use access::{Access, StoredChange, StoredToken, StoredUser};
pub use documents::{
    Document, DocumentBody, DocumentChange, DocumentKind, DocumentOutcome, Documents, DocumentsByName,
};
pub use limits::{ClusterLimits, LeaseRequest, QuotaReturn, Tenants};
pub use machine::{MetaMachine, column_family, decode_command, decode_reply, encode_command};
pub(crate) use machine::{key as row_key, stored_replicas};
pub use scraping::{ScrapeText, ScrapeTexts};
pub(crate) use state::UNFINISHED;
#[cfg(test)]
pub(crate) use state::tests::cluster as test_cluster;
pub use state::{
    Cluster, Command, FIRST_ALLOTTED_REPLICA, GroupInfo, META_GROUP, MetaState, NodeInfo, RULES_GROUP,
    ReplicaInfo, Reply, SHARD_GROUPS, is_shard,
};

pub use crate::db::META_CF;
