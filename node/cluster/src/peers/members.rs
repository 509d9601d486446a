//! Tracks which nodes are members. The [`MemberList`] adds the nodes that the configuration lacks, and drops those that
//! were removed.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use quorate_raft_log::ReplicaId;
use tokio::sync::watch;

use super::{Peer, Peers};
use crate::member_list::MemberList;
use crate::meta::NodeInfo;

impl Peers {
    /// Applies what the meta state says of other nodes. If a node's address has changed, its old connections are
    /// dropped. Once there is a member list, this method only adds nodes, because the list may be newer than the meta
    /// state.
    pub fn update(&self, nodes: impl IntoIterator<Item = NodeInfo>) {
        let mut table = self.table.write();
        let has_member_list = self.member_list().is_some();
        for info in nodes
            .into_iter()
            .filter(|info| info.id != self.own && !self.is_removed(info.id))
        {
            match table.get_mut(&info.id) {
                Some(_) if has_member_list => {}
                Some(peer) => peer.update(info),
                None => drop(table.insert(info.id, Peer::new(info, false))),
            }
        }
    }

    /// Updates the table from `member_list`, unless this node knows a newer list.
    pub fn adopt(&self, member_list: MemberList) {
        let mut table = self.table.write();
        let is_outdated = self
            .member_list_index
            .fetch_max(member_list.index, Ordering::Relaxed)
            >= member_list.index;
        if is_outdated
            || self
                .member_list()
                .is_some_and(|known| known.has_same_members(&member_list))
        {
            return;
        }
        table.retain(|id, _| *id == self.own || !member_list.removed.contains(id));
        for info in member_list.nodes.values() {
            table
                .entry(info.id)
                .or_insert_with(|| Peer::new(info.clone(), false));
        }
        for (id, peer) in table.iter_mut().filter(|(id, _)| **id != self.own) {
            match member_list.nodes.get(id) {
                Some(info) => peer.update(info.clone()),
                // Keep this peer. `update` has added it from a meta state that is newer than the list.
                None if !peer.is_configured() => continue,
                None => {}
            }
            peer.is_member = member_list.nodes.contains_key(id);
        }
        self.member_list.send_replace(Some(Arc::new(member_list)));
    }

    /// The newest member list.
    pub fn member_list(&self) -> Option<Arc<MemberList>> {
        self.member_list.borrow().clone()
    }

    /// Returns a receiver that holds the newest member list, and is notified of each change.
    pub fn member_lists(&self) -> watch::Receiver<Option<Arc<MemberList>>> {
        self.member_list.subscribe()
    }

    /// The index of the meta log up to which this node knows the members.
    pub(crate) fn member_list_index(&self) -> u64 {
        self.member_list_index.load(Ordering::Relaxed)
    }

    /// The node of a replica of the meta group, by the member list.
    pub(crate) fn node_of_meta_replica(&self, replica: ReplicaId) -> Option<u64> {
        let member_list = self.member_list()?;
        let held = member_list
            .meta_replicas
            .iter()
            .find(|(_, held)| **held == replica);
        held.map(|(node, _)| *node)
    }

    /// The nodes that vote in the meta group. Without a member list, all do.
    pub(crate) fn meta_voters(&self) -> Vec<u64> {
        match self.member_list() {
            Some(member_list) => member_list.voters.iter().copied().collect(),
            None => self.table.read().keys().copied().collect(),
        }
    }

    /// Returns the node that last carried out a meta command for this node.
    pub(crate) fn meta_leader(&self) -> Option<u64> {
        Some(self.meta_leader.load(Ordering::Relaxed)).filter(|node| *node != 0)
    }

    /// Notes that `node` has carried out a meta command.
    pub(crate) fn note_meta_leader(&self, node: u64) {
        self.meta_leader.store(node, Ordering::Relaxed);
    }

    /// Whether `node`, which may be this one, was removed from the cluster.
    pub fn is_removed(&self, node: u64) -> bool {
        (node == self.own && self.is_reported_removed.load(Ordering::Relaxed))
            || self
                .member_list
                .borrow()
                .as_ref()
                .is_some_and(|member_list| member_list.removed.contains(&node))
    }

    /// Every member, in id order.
    pub fn nodes(&self) -> Vec<NodeInfo> {
        let table = self.table.read();
        table
            .values()
            .filter(|p| p.is_member)
            .map(|p| p.info.clone())
            .collect()
    }

    /// Returns the ids of all members except this node.
    pub fn others(&self) -> Vec<u64> {
        let table = self.table.read();
        let others = table
            .iter()
            .filter(|(id, peer)| peer.is_member && **id != self.own);
        others.map(|(id, _)| *id).collect()
    }

    /// Returns the ids of the nodes that get `Hello` calls: the other members, and the other known nodes, which may
    /// have become members.
    pub(crate) fn greeted(&self) -> Vec<u64> {
        self.table
            .read()
            .keys()
            .copied()
            .filter(|id| *id != self.own)
            .collect()
    }

    /// A node's entry.
    pub fn info(&self, node: u64) -> Option<NodeInfo> {
        self.table.read().get(&node).map(|p| p.info.clone())
    }
}
