//! The meta group: nodes, ring, placement and limits, replicated like any shard.

mod access;
mod admission;
#[cfg(test)]
mod admission_tests;
mod cluster;
mod documents;
mod invitations;
mod limits;
mod machine;
mod membership;
mod moves;
mod nodes;
mod placement;
mod recovery;
mod repairs;
mod row;
mod scraping;
mod scrubs;
mod settings;
mod state;

pub use access::{Access, StoredChange, StoredToken, StoredUser};
pub use admission::{AdmissionCommand, AdmissionError, Admit};
pub use cluster::Cluster;
pub use documents::{
    Document, DocumentBody, DocumentChange, DocumentKind, DocumentOutcome, Documents, DocumentsByName,
};
pub use invitations::{Invitation, Invitations};
pub use limits::{ClusterLimits, LeaseRequest, QuotaReturn, Tenants};
pub use machine::{
    MetaMachine, column_family, decode_command, decode_reply, encode_command, encode_reply, has_left,
};
pub(crate) use machine::{key as row_key, stored_replicas};
pub use membership::MemberCommand;
pub use moves::MoveCommand;
pub use nodes::{Members, NodeInfo, NodeSettings, NodeState};
pub use placement::{
    FIRST_ALLOTTED_REPLICA, FIRST_RESTORED_REPLICA, GroupInfo, META_GROUP, Move, MoveReason, MoveStep,
    RULES_GROUP, ReplicaInfo, ReplicaRole, SHARD_GROUPS, is_record_group, is_scrubbed, is_shard,
};
pub use recovery::{Recovery, Revival};
pub use repairs::ScrubCommand;
pub use row::{cluster_of_snapshot, snapshot_of_cluster};
pub use scraping::{ScrapeText, ScrapeTexts};
pub use scrubs::{Damage, RepairState, ScrubPass, ScrubRecord, Scrubs, scrubbed};
pub(crate) use scrubs::{NO_QUORUM, UNOPENED};
pub use settings::{ClusterSettings, SettingChange};
#[cfg(test)]
pub(crate) use state::tests::cluster as test_cluster;
pub use state::{Command, MetaState, Reply, UNFINISHED};

pub use crate::db::META_CF;
