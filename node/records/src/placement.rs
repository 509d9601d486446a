//! How many groups a signal has, and which of them holds a record.

use quorate_api::ApiError;
use quorate_cluster::framed;
use quorate_cluster::meta::{DocumentBody, DocumentChange, DocumentKind, Documents};
use quorate_proto::ErrorCode;
use quorate_raft_log::GroupId;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::spec::SignalSpec;

const MAGIC: &[u8; 4] = b"QSPG";
const VERSION: u8 = 1;

/// The document of the meta group that the first write of a signal stores, under the name of its records. It never changes.
#[derive(Serialize, Deserialize)]
struct Document {
    count: u32,
}

/// The groups that a signal has in the cluster.
#[derive(Clone, Copy)]
pub struct Placement {
    /// The signal.
    pub spec: &'static SignalSpec,
    /// The number of groups, at least 1.
    pub count: u32,
}

impl Placement {
    /// `None` until the first write of the signal.
    pub(crate) fn read(
        spec: &'static SignalSpec,
        documents: &Documents,
    ) -> Result<Option<Placement>, ApiError> {
        let name = spec.signal.records;
        let found = documents.get(DocumentKind::Records, "", name);
        let decoded = found.map(|document| framed::decode(MAGIC, VERSION, &document.body.0));
        let placement = |Document { count }| Placement { spec, count };
        decoded
            .map(|decoded| decoded.map(placement))
            .transpose()
            .map_err(|why| {
                let what = format!("the placement of {name} can't be read by this version: {why}");
                ApiError::new(ErrorCode::Internal, what)
            })
    }

    /// The change that stores it, unless the cluster has one.
    pub fn first(self) -> DocumentChange {
        // A number can always be encoded.
        let body = framed::encode(MAGIC, VERSION, &Document { count: self.count }).unwrap_or_default();
        DocumentChange {
            kind: DocumentKind::Records,
            tenant: String::new(),
            name: self.spec.signal.records.into(),
            body: Some(DocumentBody(body.into())),
            expected: Some(0),
        }
    }

    /// The ids of the groups.
    pub fn groups(self) -> impl Iterator<Item = GroupId> {
        self.spec.groups.clone().take(self.count as usize)
    }

    /// The group of the records with a [placement key](crate::GroupSignal::placement_key).
    pub fn group_of(self, tenant: &str, key: u128) -> GroupId {
        let hash = xxh3_64_with_seed(&key.to_be_bytes(), xxh3_64(tenant.as_bytes()));
        self.spec.groups.start() + (hash % u64::from(self.count)) as u32
    }
}
