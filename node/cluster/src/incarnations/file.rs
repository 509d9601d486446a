//! The file `STARTS`. It is kept in the database's directory, so that any rollback of the database also rolls it back.

use std::collections::BTreeMap;
use std::path::PathBuf;

use quorate_fault::mutant;
use quorate_raft_log::{GroupId, ReplicaId};
use serde::{Deserialize, Serialize};

use super::history::{History, Standing};
use crate::framed;
use crate::identity::{DataDir, IdentityError, REJOIN};
use crate::member_list::MemberList;

const FILE: &str = "db/STARTS";
const MAGIC: &[u8; 4] = b"QSTA";
const VERSION: u8 = 1;
/// The maximum number of replaced directories that are remembered.
const KEPT_REPLACED: usize = 16;

/// The form in which [`Conflict::Replaced`] is stored. It uses a variant that earlier releases know, so that they
/// refuse the directory too. The value is unambiguous, because no node has the id 0.
const STORED_REPLACED: Conflict = Conflict::Behind { seen_by: 0 };

/// The content of the file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Stored {
    pub(super) own: History,
    pub(super) peers: Known,
    /// The conflict that was found, if any. It is stored because the node that revealed it may be down at the next
    /// start.
    pub(super) conflict: Option<Conflict>,
}

/// What is known of the directories of other nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Known {
    /// The history that each peer has reported for itself, keyed by node id.
    pub(super) current: BTreeMap<u64, History>,
    /// The histories of directories that were replaced, keyed by meta replica id and node id. They are kept because a
    /// peer that was away may return and report an earlier history of such a directory. A comparison then shows whether
    /// the directory was rolled back meanwhile.
    pub(super) replaced: BTreeMap<(ReplicaId, u64), History>,
}

impl Known {
    /// The history of one directory of a node.
    pub(super) fn of(&self, node: u64, directory: ReplicaId) -> Option<&History> {
        let current = self
            .current
            .get(&node)
            .filter(|known| known.directory == directory);
        current.or_else(|| self.replaced.get(&(directory, node)))
    }

    /// Compares `history` with what was known of its directory. Returns `None` if that directory hasn't been replaced
    /// by a later directory of `node`.
    pub(super) fn replaced_standing(&self, node: u64, history: &History) -> Option<Standing> {
        let is_replaced = self.current.get(&node)?.directory > history.directory;
        let known = self.of(node, history.directory);
        (is_replaced && !mutant!("old_disk_refused"))
            .then(|| known.map_or(Standing::Current, |known| history.standing(known)))
    }

    /// Every history, with its node.
    pub(super) fn all(&self) -> impl Iterator<Item = (u64, &History)> {
        let replaced = self.replaced.iter().map(|((_, node), history)| (*node, history));
        self.current
            .iter()
            .map(|(node, history)| (*node, history))
            .chain(replaced)
    }

    /// Records what a peer reports of itself, and of the replaced directories that it knows.
    pub(super) fn learn(&mut self, node: u64, own: History, replaced: BTreeMap<(ReplicaId, u64), History>) {
        let directory = own.directory;
        let before = self
            .current
            .insert(node, own)
            .filter(|before| before.directory < directory);
        let before = before.map(|before| ((before.directory, node), before));
        for (key, history) in replaced.into_iter().chain(before) {
            let known = self.replaced.entry(key).or_insert_with(|| history.clone());
            if history.standing(known) == Standing::Current {
                *known = history;
            }
        }
        self.trim();
    }

    /// Moves the histories of removed nodes from `current` to `replaced`, which keeps only the newest histories.
    pub(super) fn retire(&mut self, is_removed: impl Fn(u64) -> bool) {
        let removed: Vec<u64> = self
            .current
            .keys()
            .copied()
            .filter(|node| is_removed(*node))
            .collect();
        for node in removed {
            let history = self.current.remove(&node);
            self.replaced
                .extend(history.map(|history| ((history.directory, node), history)));
        }
        self.trim();
    }

    fn trim(&mut self) {
        while self.replaced.len() > KEPT_REPLACED {
            self.replaced.pop_first();
        }
    }
}

/// How a data directory contradicts the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Conflict {
    /// This directory was rolled back.
    #[error(
        "is older than what node {seen_by} has seen of it: it was restored from a backup or a disk image, it is a copy \
         of another node's directory, or files were deleted. It has forgotten votes and acknowledged writes, so the node \
         takes no part"
    )]
    Behind {
        /// The node that knows of a later state.
        seen_by: u64,
    },
    /// Another node's directory was rolled back, and the cluster continued with it.
    #[error(
        "may hold the only copy of acknowledged writes: node {node} was restored to an older state, and the cluster \
         went on from there while this node was away. The node takes no part, so that nothing overwrites them"
    )]
    PeerForked {
        /// The node that was restored.
        node: u64,
    },
    /// A leader's log lacks what is committed here.
    #[error(
        "may hold the only copy of acknowledged writes: the leader of group {group} contradicts replica {replica} \
         ({what}). The disk of another node has lost what it had synced, or was restored. The node takes no part, so \
         that nothing overwrites them"
    )]
    Contradicted {
        /// The group.
        group: GroupId,
        /// The group's replica on this node.
        replica: ReplicaId,
        /// Where the logs differ.
        what: String,
    },
    /// This node was removed from the cluster. It must not take part, because several removed nodes could form a
    /// majority among themselves.
    #[error("belongs to node {node}, which was removed from the cluster")]
    Removed {
        /// The id of this node.
        node: u64,
    },
    /// The node has run with another data directory since it last used this one, and got new replica ids for that other
    /// directory.
    #[error("has been replaced: the node has run with another one since")]
    #[serde(skip)]
    Replaced,
}

impl Conflict {
    /// Returns the error with which a directory that has this conflict is refused.
    pub(super) fn refusing(self, dir: &DataDir) -> StartError {
        let dir = dir.path().to_path_buf();
        match self {
            Conflict::Removed { node } => IdentityError::Removed { dir, node }.into(),
            Conflict::Replaced => StartError::Replaced { dir },
            conflict => StartError::Conflict { dir, conflict },
        }
    }
}

/// Why a node must not take part in its cluster.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data directory contradicts the cluster.
    #[error(
        "data directory {dir} {conflict}. {REJOIN}. If too few nodes are left for a majority, or the data of this one has \
         to win, see `quorate accept-rollback --help`"
    )]
    Conflict {
        /// The data directory.
        dir: PathBuf,
        /// What was found.
        conflict: Conflict,
    },
    /// Most nodes belong to another cluster instance.
    #[error(
        "data directory {dir} belongs to another cluster instance than nodes {nodes:?} do: it is an old disk, or \
         peers names the wrong nodes, or those nodes have started without their volumes. If it is an old disk, move the directory away, without deleting it, and start \
         the node: it joins empty"
    )]
    OtherInstance {
        /// The data directory.
        dir: PathBuf,
        /// The nodes that belong to the other instance.
        nodes: Vec<u64>,
    },
    /// The node has used another data directory since it last used this one. It has to rejoin its cluster with this
    /// directory, which requires a [restart](StartError::needs_restart).
    #[error(
        "the node has run with another data directory since it last used {dir}, so it restarts and rejoins under new \
         replica ids"
    )]
    Replaced {
        /// The data directory.
        dir: PathBuf,
    },
    /// An empty node has begun to join one cluster, and its peers now belong to another.
    #[error("the peers of this empty node belong to another cluster than before, so it restarts")]
    PeersChanged,
    /// The operator tried to accept a rollback, but none was detected.
    #[error(
        "data directory {dir} was not refused for being older than its cluster, so there is nothing to accept"
    )]
    NothingToAccept {
        /// The data directory.
        dir: PathBuf,
    },
    /// The directory can't be read or written.
    #[error(transparent)]
    Directory(#[from] IdentityError),
}

impl StartError {
    /// Whether a restart resolves the error without an operator.
    pub fn needs_restart(&self) -> bool {
        matches!(self, StartError::Replaced { .. } | StartError::PeersChanged)
    }
}

impl Stored {
    /// Reads the file. A missing or damaged file counts as having no starts, so peers that know of a start then refuse
    /// the directory.
    pub(super) fn read(dir: &DataDir) -> Result<Stored, IdentityError> {
        let Some(bytes) = dir.read(FILE)? else {
            return Ok(Stored::default());
        };
        let stored = framed::decode(MAGIC, VERSION, &bytes).unwrap_or_else(|what| {
            tracing::warn!(file = FILE, what, "this node's incarnation number is damaged");
            Stored::default()
        });
        Ok(stored.with_conflict(&STORED_REPLACED, Conflict::Replaced))
    }

    pub(super) fn write(&self, dir: &DataDir) -> Result<(), IdentityError> {
        let stored = self.clone().with_conflict(&Conflict::Replaced, STORED_REPLACED);
        dir.replace(FILE, framed::encode(MAGIC, VERSION, &stored))
    }

    fn with_conflict(mut self, from: &Conflict, to: Conflict) -> Stored {
        if self.conflict.as_ref() == Some(from) {
            self.conflict = Some(to);
        }
        self
    }
}

/// Lets a directory that was refused take part in the cluster again, with the data that it has. Returns the conflict
/// for which it was refused.
pub fn accept_rollback(dir: &DataDir) -> Result<Conflict, StartError> {
    let mut stored = Stored::read(dir)?;
    let conflict = stored
        .conflict
        .take()
        .ok_or_else(|| StartError::NothingToAccept {
            dir: dir.path().to_path_buf(),
        })?;
    stored.own.accepts_rollback = true;
    MemberList::forget(dir)?;
    stored.write(dir)?;
    Ok(conflict)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn sample() -> Stored {
        let mut own = History::of(2);
        let mut peer = History::of(1_009);
        own.start(7, 10);
        own.tick();
        peer.start(8, 20);
        peer.start(9, 30);
        Stored {
            own,
            peers: Known {
                current: BTreeMap::from([(3, peer)]),
                replaced: BTreeMap::from([((3, 3), History::of(3))]),
            },
            conflict: Some(Conflict::PeerForked { node: 3 }),
        }
    }

    #[test]
    fn golden_bytes() {
        let golden = include_bytes!("../../tests/golden/starts_v1.bin");
        assert_eq!(framed::encode(MAGIC, VERSION, &sample()).unwrap(), golden);
        assert_eq!(framed::decode(MAGIC, VERSION, golden), Ok(sample()));
    }

    #[test]
    fn the_remembered_removed_nodes_are_limited() {
        let mut known = Known::default();
        for node in 1..=100 {
            known.learn(node, History::of(node), BTreeMap::new());
        }
        known.retire(|node| node > 1);
        assert_eq!((known.current.len(), known.replaced.len()), (1, KEPT_REPLACED));
        assert!(known.of(100, 100).is_some());
    }

    proptest! {
        #[test]
        fn damage_is_never_read_as_other_starts(at in 0usize..40, bit in 0u8..8, cut in 0usize..60) {
            let good = framed::encode(MAGIC, VERSION, &sample()).unwrap();
            let mut bad = good[..cut.min(good.len())].to_vec();
            if let Some(byte) = bad.get_mut(at) { *byte ^= 1 << bit; }
            prop_assert_eq!(framed::decode::<Stored>(MAGIC, VERSION, &bad).is_ok(), bad == good);
        }
    }
}
