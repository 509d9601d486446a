//! Sends the requests of the archive to the nodes of a group.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use quorate_api::ApiError;
use quorate_archive::ItemRef;
use quorate_cluster::groups::{GroupClient, GroupNetwork};
use quorate_cluster::level;
use quorate_cluster::meta::META_GROUP;
use quorate_proto::internal::WatchCallResponse;
use quorate_raft_log::GroupId;
use tokio::time::Instant;

use super::message::{Entry, Reply, Request, Step, Work};
use super::replica::Replicas;
use crate::jobs::{self, CALL_TIMEOUT};
use crate::node::Node;

/// How long a request for the archive's status waits for a group. Groups that take longer are left out of the status.
pub(super) const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// Sends the requests for a group to that group's nodes, but addresses them to the meta group. That is needed because
/// shards don't accept requests of this kind, and it works because every node has a replica of the meta group.
struct ThroughMeta {
    group: GroupClient,
    meta: GroupClient,
}

impl GroupNetwork for ThroughMeta {
    fn own(&self) -> u64 {
        self.group.network().own()
    }

    fn holders(&self) -> Vec<u64> {
        self.group.network().holders()
    }

    fn is_gone(&self, node: u64) -> BoxFuture<'_, bool> {
        self.group.network().is_gone(node)
    }

    fn call(
        &self,
        node: u64,
        request: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<WatchCallResponse, ApiError>> {
        self.meta.network().call(node, request, timeout)
    }
}

/// The items that the groups list. These lists define the archive, even if a document in the meta group disagrees
/// (ARC-8).
#[derive(Debug)]
pub(crate) struct Listing {
    pub(crate) items: BTreeSet<ItemRef>,
    /// Whether a replica of every group has responded.
    pub(crate) is_whole: bool,
}

/// The result of comparing the first key in the other nodes' key files with the first key in this node's file.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum FirstKeys {
    Equal,
    /// The node with this id has a different first key.
    DifferOn(u64),
    /// The result is unknown, because a node failed or didn't respond. The string says why.
    Unknown(String),
}

#[derive(Clone, Copy)]
pub(crate) struct Calls<'a> {
    pub(crate) node: &'a Node,
    pub(crate) local: &'a Replicas,
}

impl Calls<'_> {
    fn client(&self, group: GroupId) -> GroupClient {
        let group = self.node.client(group);
        let meta = self.node.client(META_GROUP);
        group.clone().with_network(Arc::new(ThroughMeta { group, meta }))
    }

    /// Sends a request to the nodes of a group in turn, until one of them responds.
    pub(super) async fn ask(&self, group: GroupId, step: Step, timeout: Duration) -> Result<Reply, ApiError> {
        let request = Request { group, step };
        let deadline = Instant::now() + timeout;
        self.client(group)
            .call(&request, deadline, || self.local.respond(&request))
            .await
    }

    /// Returns the items of a group with their names, or `None` if no replica responds.
    pub(super) async fn items(&self, group: GroupId) -> Option<Vec<(ItemRef, String)>> {
        match self.ask(group, Step::Items, STATUS_TIMEOUT).await {
            Ok(Reply::Items(items)) => Some(items),
            _ => None,
        }
    }

    /// The items of all groups.
    pub(crate) async fn listing(&self) -> Result<Listing, ApiError> {
        let groups = if self.node.context.documents.supports(level::ARCHIVE) {
            self.node.archivable_groups()?
        } else {
            Vec::new()
        };
        let replies = join_all(groups.into_iter().map(|group| self.items(group))).await;
        let items = replies.iter().flatten().flatten();
        Ok(Listing {
            items: items.map(|(item, _)| *item).collect(),
            is_whole: replies.iter().all(Option::is_some),
        })
    }

    /// Runs the same work on each of `nodes`, and returns their replies. Fails with the error of the first node on
    /// which the work failed.
    pub(super) async fn run_on_all(
        &self,
        nodes: &[u64],
        group: GroupId,
        work: Work,
        timeout: Duration,
    ) -> Result<Vec<Reply>, String> {
        let peers = &self.node.context.peers;
        if let Some(node) = nodes.iter().find(|node| !peers.reachable(**node)) {
            return Err(format!("node {node} doesn't respond"));
        }
        let runs = nodes
            .iter()
            .map(|node| self.run(*node, group, work.clone(), timeout));
        join_all(runs).await.into_iter().collect()
    }

    /// Checks whether the first key in each other node's key file is the key that wrapped `header`.
    pub(crate) async fn compare_keys(&self, header: Vec<u8>) -> FirstKeys {
        let others = self.node.context.peers.others();
        let unwrapped = self.run_on_all(&others, META_GROUP, Work::Unwrap(header), CALL_TIMEOUT);
        match unwrapped.await {
            Ok(replies) => match replies.iter().position(|reply| matches!(reply, Reply::OtherKey)) {
                Some(at) => FirstKeys::DifferOn(others[at]),
                None => FirstKeys::Equal,
            },
            Err(why) => FirstKeys::Unknown(why),
        }
    }

    /// Asks the leader of a group to commit an entry. Returns an index at or after the entry, or `None` if the group
    /// needed no entry.
    pub(super) async fn commit(&self, group: GroupId, entry: Entry) -> Result<Option<u64>, ApiError> {
        Ok(match self.ask(group, Step::Commit(entry), CALL_TIMEOUT).await? {
            Reply::Committed(index) => index,
            _ => None,
        })
    }

    /// Runs long work on one node, and waits for it to finish.
    pub(super) async fn run(
        &self,
        node: u64,
        group: GroupId,
        work: Work,
        timeout: Duration,
    ) -> Result<Reply, String> {
        let request = Request {
            group,
            step: Step::Job(rand::random(), work),
        };
        let client = self.client(group);
        let ended = jobs::run_at((&client, node), &request, || self.local.respond(&request), |_| {});
        match tokio::time::timeout(timeout, ended).await {
            Ok(Ok(Reply::Failed(why))) => Err(format!("node {node}: {why}")),
            Ok(ended) => ended.map_err(|error| format!("node {node}: {}", error.message)),
            Err(_) => Err(format!(
                "node {node} has not finished within {} s",
                timeout.as_secs()
            )),
        }
    }
}
