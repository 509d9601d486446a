//! The members of a cluster, as far as a node needs them to reach the meta group.
//!
//! The meta state decides who is a member, but a node can't get that state without knowing whom to talk to. So each
//! node keeps this excerpt of the state in the file `MEMBERS`. A peer that has a newer list sends it in its response to
//! `Hello`.

use std::collections::{BTreeMap, BTreeSet};

use quorate_raft_log::ReplicaId;
use serde::{Deserialize, Serialize};

use crate::identity::{DataDir, Identity, IdentityError};
use crate::meta::{Cluster, META_GROUP, NodeInfo};
use crate::{framed, level};

const FILE: &str = "MEMBERS";
const MAGIC: &[u8; 4] = b"QMBR";
const VERSION: u8 = 1;

/// The members at one index of the meta log.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct MemberList {
    /// The index in the meta log. When two member lists differ, the list with the higher index wins.
    pub index: u64,
    /// The members by id.
    pub nodes: BTreeMap<u64, NodeInfo>,
    /// The replica of the meta group that each member holds.
    pub meta_replicas: BTreeMap<u64, ReplicaId>,
    /// The members that vote in the meta group.
    pub voters: BTreeSet<u64>,
    /// The nodes that were removed.
    pub removed: BTreeSet<u64>,
}

impl MemberList {
    /// Returns the member list of a meta state. Returns `None` if the state has no meta group, and below
    /// [`level::MEMBERS`], because the members never change at those levels.
    pub fn of(index: u64, cluster: &Cluster) -> Option<MemberList> {
        let meta = cluster.groups.get(&META_GROUP)?;
        (cluster.level >= level::MEMBERS).then(|| MemberList {
            index,
            nodes: cluster.nodes.clone(),
            meta_replicas: meta
                .members()
                .map(|(held, _)| (held.node, held.replica))
                .collect(),
            voters: meta.replicas.iter().map(|voter| voter.node).collect(),
            removed: cluster.members.removed.clone(),
        })
    }

    /// Whether the two lists differ in nothing but the index.
    pub(crate) fn has_same_members(&self, other: &MemberList) -> bool {
        (&self.nodes, &self.meta_replicas) == (&other.nodes, &other.meta_replicas)
            && (&self.voters, &self.removed) == (&other.voters, &other.removed)
    }

    /// Encodes the list for another node.
    pub fn encode(&self) -> Vec<u8> {
        // Numbers, texts and maps can always be encoded.
        framed::encode(MAGIC, VERSION, self).unwrap_or_default()
    }

    /// Decodes what another node has sent. The error says what is wrong with it.
    pub fn decode(bytes: &[u8]) -> Result<MemberList, String> {
        framed::decode(MAGIC, VERSION, bytes)
    }

    /// Reads the stored member list. A list that is damaged or belongs to another cluster instance is ignored, because
    /// the meta state has the members too.
    pub fn read(dir: &DataDir, identity: &Identity) -> Result<Option<MemberList>, IdentityError> {
        let Some(bytes) = dir.read(FILE)? else {
            return Ok(None);
        };
        match framed::decode::<(String, String, MemberList)>(MAGIC, VERSION, &bytes) {
            Ok((cluster_id, origin, member_list)) => {
                Ok(identity.is_of(&cluster_id, &origin).then_some(member_list))
            }
            Err(what) => {
                tracing::warn!(
                    file = FILE,
                    what,
                    "the list of members is damaged; it is written again"
                );
                Ok(None)
            }
        }
    }

    /// Removes the stored member list, whose index may be ahead of a meta log that was rolled back.
    pub(crate) fn forget(dir: &DataDir) -> Result<(), IdentityError> {
        dir.remove(FILE)
    }

    /// Stores the member list durably.
    pub fn write(&self, dir: &DataDir, identity: &Identity) -> Result<(), IdentityError> {
        let stored = (&identity.cluster_id, &identity.origin, self);
        dir.replace(FILE, framed::encode(MAGIC, VERSION, &stored))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::test_cluster;

    fn sample() -> MemberList {
        let mut cluster = test_cluster();
        assert_eq!(MemberList::of(7, &cluster), None);
        cluster.level = level::MEMBERS;
        cluster.nodes.retain(|id, _| *id == 1);
        std::sync::Arc::make_mut(&mut cluster.members).removed.insert(9);
        MemberList::of(7, &cluster).unwrap()
    }

    #[test]
    fn golden_bytes() {
        let golden = include_bytes!("../tests/golden/member_list_v1.bin");
        assert_eq!(sample().encode(), golden);
        assert_eq!(MemberList::decode(golden), Ok(sample()));
    }

    #[test]
    fn a_file_that_is_damaged_or_of_another_instance_is_ignored() {
        let tmp = tempfile::tempdir().unwrap();
        let dir = DataDir::open(tmp.path()).unwrap();
        let identity = Identity::default();
        sample().write(&dir, &identity).unwrap();
        assert_eq!(MemberList::read(&dir, &identity).unwrap(), Some(sample()));
        let other = Identity {
            origin: "other".into(),
            ..Identity::default()
        };
        assert_eq!(MemberList::read(&dir, &other).unwrap(), None);
        let good = std::fs::read(tmp.path().join(FILE)).unwrap();
        for at in 0..good.len() {
            let mut bad = good.clone();
            bad[at] ^= 1;
            std::fs::write(tmp.path().join(FILE), bad).unwrap();
            assert_eq!(MemberList::read(&dir, &identity).unwrap(), None, "{at}");
        }
    }
}
