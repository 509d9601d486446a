//! The requests about the archive that the coordinator of a backup sends to the replicas of a group.

use bytes::Bytes;
use quorate_archive::{ArchiveUsage, Digest, Draft, ItemRef, Prepared};
use quorate_cluster::framed;
use quorate_cluster::groups::GroupRequest;
use quorate_raft_log::GroupId;
use serde::{Deserialize, Serialize};

pub(super) const MAGIC: &[u8; 4] = b"QARC";
pub(super) const VERSION: u8 = 1;

/// Whether a request to the meta group is for the archive, and not for an upload.
pub(crate) fn is_request(bytes: &[u8]) -> bool {
    bytes.starts_with(MAGIC)
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Request {
    pub(super) group: GroupId,
    pub(super) step: Step,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) enum Step {
    /// Asks the leader to commit an entry.
    Commit(Entry),
    /// Asks a replica to do long-running work. The job number is random, and the same in all requests for that job.
    Job(u64, Work),
    Usage,
    /// Asks for the items that the group lists.
    Items,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) enum Entry {
    Opening,
    Listing(Vec<Prepared>),
    Discarding(Vec<ItemRef>),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) enum Work {
    /// Uploads the next item that is due for the archive. The replica's state must include the entry `Entry::Opening`,
    /// whose index is `opened`.
    Prepare {
        opened: u64,
        after: Option<i64>,
        /// The URL and the id of the coordinator's store. They are sent because nodes have different values of
        /// `store.url` while the store is being moved.
        store: (String, u128),
    },
    Digest(Draft),
    /// Reads a whole item from the node's own `store.url`, which must be the store with this id. Release 0.7.0 refuses
    /// this request.
    Read(u128, ItemRef),
    /// Opens a header of a store with the first key of the node's key file. Release 0.7.0 refuses this request.
    Unwrap(Vec<u8>),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) enum Reply {
    /// The index of the entry, or `None` if the group needed no entry.
    Committed(Option<u64>),
    Running,
    Failed(String),
    /// The prepared item and the number of bytes that were uploaded; `None` if nothing is due.
    Prepared(Option<(Prepared, u64)>),
    Digest(Digest),
    /// The group's usage, and whether it lists items of another group, as it does after a restore into more shards.
    Usage(ArchiveUsage, bool),
    /// The items, each with its name for messages.
    Items(Vec<(ItemRef, String)>),
    Done,
    /// The header is wrapped with another key.
    OtherKey,
}

impl GroupRequest for Request {
    type Response = Reply;
    type Error = String;

    fn encode(&self) -> Result<Bytes, String> {
        framed::encode(MAGIC, VERSION, self).map(Bytes::from)
    }

    fn decode_response(&self, response: Bytes) -> Result<Reply, String> {
        framed::decode(MAGIC, VERSION, &response)
    }
}
