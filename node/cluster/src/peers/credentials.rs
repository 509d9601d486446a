//! What a call says about its sender, and which callers are refused.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use quorate_proto::{
    CLUSTER_ID_HEADER, ErrorCode, FORMAT_LEVEL_HEADER, NODE_ID_HEADER, PASS_HEADER, REMOVED_HEADER, status,
};
use tonic::metadata::{AsciiMetadataValue, MetadataMap};
use tonic::{Request, Status};

use super::{Peer, Peers};
use crate::instance::{instance_name, is_recovered_from};
use crate::level;

/// How long an admission is valid. After a longer absence, a peer's incarnations are compared again, because a third
/// node may have been restored meanwhile.
const ADMITTED_FOR: Duration = Duration::from_secs(60);

impl Peers {
    /// Whether `pass` is this process's pass: the random value that it sends with each call to its peers.
    pub fn is_own_pass(&self, pass: &[u8]) -> bool {
        pass.try_into()
            .is_ok_and(|pass| u128::from_be_bytes(pass) == self.pass)
    }

    /// Sets the cluster id and the origin that every call carries from now on. They never change.
    pub fn set_cluster(&self, id: &str, origin: &str) {
        if let Ok(value) = AsciiMetadataValue::try_from(instance_name(id, origin)) {
            // A second call can be ignored. It has the same id, because the data directory is bound to that id.
            let _ = self.cluster.set((id.to_owned(), value));
        }
    }

    /// Whether this node belongs to the cluster instance with the given id and origin, or isn't bound to any cluster
    /// yet.
    pub(crate) fn may_belong_to(&self, id: &str, origin: &str) -> bool {
        let own = self.cluster.get();
        own.is_none_or(|(_, header)| *header == instance_name(id, origin).as_str())
    }

    /// Revokes all admissions. From now on, only `Hello` is exchanged with a peer until it is admitted.
    pub fn admit_none(&self) {
        self.admits.store(true, Ordering::Relaxed);
        for peer in self.table.write().values_mut() {
            peer.admitted = None;
        }
    }

    /// Records whether `node` is admitted, which means that its data directory and this node's are consistent with each
    /// other.
    pub(crate) fn admit(&self, node: u64, admitted: bool) {
        if let Some(peer) = self.table.write().get_mut(&node) {
            peer.admitted = admitted.then(Instant::now);
        }
    }

    /// Waits for a call from a peer that isn't admitted, so that the peer can be probed at once.
    pub(crate) async fn unadmitted_call(&self) {
        self.unadmitted_call.notified().await;
    }

    /// Whether more than `Hello` may be exchanged with `node`. A node that isn't in the table counts as admitted: it
    /// has joined meanwhile, and has done the comparison itself.
    pub(crate) fn is_admitted(&self, node: u64) -> bool {
        let is_admitted = |peer: &Peer| peer.admitted.is_some_and(|at| at.elapsed() < ADMITTED_FOR);
        node == self.own
            || !self.admits.load(Ordering::Relaxed)
            || self.table.read().get(&node).is_none_or(is_admitted)
    }

    pub(super) fn check_admitted(&self, node: u64) -> Result<(), Status> {
        if self.is_admitted(node) {
            return Ok(());
        }
        let what = format!(
            "node {} has not compared its incarnations with node {node}; retry",
            self.own
        );
        Err(status(ErrorCode::Starting, what))
    }

    /// Sets the id that the cluster gets when it is bootstrapped. Only the first call counts.
    pub fn plan_cluster_id(&self, id: &str) {
        // The result is ignored, because this is set only once, when the node starts.
        let _ = self.planned_cluster_id.set(id.to_owned());
    }

    /// Whether this node has certificates. This is the same as having a planned cluster id, because only certificates
    /// fix the id in advance.
    pub(crate) fn has_certificates(&self) -> bool {
        self.planned_cluster_id.get().is_some()
    }

    /// The id that a new cluster gets.
    pub(crate) fn new_cluster_id(&self) -> String {
        let planned = self.planned_cluster_id.get().cloned();
        planned.unwrap_or_else(|| format!("{:032x}", rand::random::<u128>()))
    }

    /// The cluster id; `None` while the cluster forms.
    pub fn cluster_id(&self) -> Option<&str> {
        self.cluster.get().map(|(id, _)| id.as_str())
    }

    /// Refuses a caller that was removed. `cluster` is the caller's cluster header. The refusal makes the caller stop,
    /// unless that header names an unrelated cluster instance.
    pub fn check_not_removed(&self, node: u64, cluster: Option<&str>) -> Result<(), Status> {
        if !self.is_removed(node) {
            return Ok(());
        }
        let mut refusal = status(
            ErrorCode::UnknownCaller,
            format!("node {node} was removed from the cluster"),
        );
        let own = self.cluster.get().and_then(|(_, own)| own.to_str().ok());
        let is_earlier = |cluster| own.is_some_and(|own| is_recovered_from(own, cluster));
        if cluster.is_none_or(|cluster| self.is_own_header(cluster) || is_earlier(cluster)) {
            refusal
                .metadata_mut()
                .insert(REMOVED_HEADER, AsciiMetadataValue::from(node));
        }
        Err(refusal)
    }

    /// Records that this node was removed from the cluster, if a peer's refusal says so.
    pub(crate) fn note_refusal(&self, refusal: &Status) {
        if refusal.metadata().get(REMOVED_HEADER) == Some(&self.own_header) {
            self.is_reported_removed.store(true, Ordering::Relaxed);
        }
    }

    /// Whether a call says that it comes from a node of this cluster instance.
    pub(crate) fn is_from_own_cluster(&self, metadata: &MetadataMap) -> bool {
        let cluster = metadata.get(CLUSTER_ID_HEADER);
        cluster.is_some_and(|cluster| cluster.to_str().is_ok_and(|cluster| self.is_own_header(cluster)))
    }

    fn is_own_header(&self, cluster: &str) -> bool {
        self.cluster.get().is_some_and(|(_, own)| *own == cluster)
    }

    /// Sets the cluster's format level. From now on, nodes that don't support that level are cut off, because they
    /// couldn't read everything.
    pub fn set_level(&self, level: u32) {
        self.level.store(level, Ordering::Relaxed);
    }

    pub(super) fn check_level(&self, node: u64, highest: u32) -> Result<(), Status> {
        let level = self.level.load(Ordering::Relaxed);
        if highest >= level {
            return Ok(());
        }
        let what = format!(
            "node {node} runs a version that knows the formats up to level {highest}, and the cluster is at {level}; \
             start node {node} with the version of the others"
        );
        Err(status(ErrorCode::OutdatedNode, what))
    }

    /// Wraps a message with the sender's identity and a deadline.
    pub fn request<T>(&self, message: T, timeout: Option<Duration>) -> Request<T> {
        let mut request = Request::new(message);
        let metadata = request.metadata_mut();
        metadata.insert(NODE_ID_HEADER, self.own_header.clone());
        metadata.insert(FORMAT_LEVEL_HEADER, self.level_header.clone());
        metadata.insert(PASS_HEADER, self.pass_header.clone());
        if let Some((_, id)) = self.cluster.get() {
            metadata.insert(CLUSTER_ID_HEADER, id.clone());
        }
        if let Some(timeout) = timeout {
            request.set_timeout(timeout);
        }
        request
    }

    /// Returns the node that sent a call. Fails if that node belongs to another cluster, was removed, runs too old a
    /// release or isn't admitted. Also fails while this node isn't bound to a cluster.
    pub fn caller(&self, metadata: &MetadataMap) -> Result<u64, Status> {
        let node = metadata
            .get(NODE_ID_HEADER)
            .and_then(|v| v.to_str().ok()?.parse().ok());
        let theirs = metadata.get(CLUSTER_ID_HEADER).and_then(|v| v.to_str().ok());
        let ours = self.cluster.get().and_then(|(_, header)| header.to_str().ok());
        match (node, theirs, ours) {
            (Some(node), Some(theirs), Some(ours)) if theirs == ours => {
                let highest = metadata.get(FORMAT_LEVEL_HEADER);
                let highest = highest.and_then(|v| v.to_str().ok()?.parse().ok());
                self.check_not_removed(node, Some(theirs))?;
                self.check_level(node, highest.unwrap_or(level::FIRST))?;
                self.check_admitted(node)
                    .inspect_err(|_| self.unadmitted_call.notify_one())?;
                Ok(node)
            }
            (_, _, None) => Err(status(
                ErrorCode::Starting,
                "this node is not bound to a cluster yet; retry",
            )),
            (_, theirs, Some(ours)) => Err(status(
                ErrorCode::WrongCluster,
                format!(
                    "caller is of cluster {}, this node is of {ours}; check the peers list of the caller",
                    theirs.unwrap_or("(none)")
                ),
            )),
        }
    }
}
