//! How many span groups the cluster has, and which of them holds a trace.

use quorate_api::ApiError;
use quorate_cluster::framed;
use quorate_cluster::meta::{DocumentBody, DocumentChange, DocumentKind, Documents, SPAN_GROUPS};
use quorate_proto::ErrorCode;
use quorate_raft_log::GroupId;
use quorate_span::TraceId;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

const MAGIC: &[u8; 4] = b"QSPG";
const VERSION: u8 = 1;
const NAME: &str = "spans";

/// The document of the meta group that the first write of spans stores. It never changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Placement {
    /// The number of groups, at least 1.
    pub(crate) count: u32,
}

impl Placement {
    /// `None` until the first write of spans.
    pub(crate) fn read(documents: &Documents) -> Result<Option<Placement>, ApiError> {
        let found = documents.get(DocumentKind::Records, "", NAME);
        let decoded = found.map(|document| framed::decode(MAGIC, VERSION, &document.body.0));
        decoded.transpose().map_err(|why| {
            let what = format!("the placement of spans can't be read by this version: {why}");
            ApiError::new(ErrorCode::Internal, what)
        })
    }

    /// The change that stores it, unless the cluster has one.
    pub(crate) fn first(self) -> DocumentChange {
        // A number can always be encoded.
        let body = framed::encode(MAGIC, VERSION, &self).unwrap_or_default();
        DocumentChange {
            kind: DocumentKind::Records,
            tenant: String::new(),
            name: NAME.into(),
            body: Some(DocumentBody(body.into())),
            expected: Some(0),
        }
    }

    pub(crate) fn groups(self) -> impl Iterator<Item = GroupId> {
        SPAN_GROUPS.take(self.count as usize)
    }

    pub(crate) fn group_of(self, tenant: &str, trace: TraceId) -> GroupId {
        let hash = xxh3_64_with_seed(&trace.to_bytes(), xxh3_64(tenant.as_bytes()));
        SPAN_GROUPS.start() + (hash % u64::from(self.count)) as u32
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Stored traces are found only while these stay as they are.
    #[test]
    fn the_document_and_the_groups_of_traces_are_stable() {
        let placement = Placement { count: 3 };
        let body = placement.first().body.unwrap().0;
        assert_eq!(*body, *b"QSPG\x01\xa5\xa0\x2d\x41\x03");
        let groups = (1..=8).map(|id| placement.group_of("default", TraceId(id)) - SPAN_GROUPS.start());
        assert_eq!(groups.collect::<Vec<_>>(), [0, 1, 0, 0, 2, 1, 1, 2]);
    }
}
