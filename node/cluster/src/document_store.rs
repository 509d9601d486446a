//! The documents of the meta group, for those who keep something there.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_raft_log::Role;

use crate::meta::{DocumentChange, DocumentOutcome, Documents};
use crate::{CurrentView, MetaReplica, Peers};

const READ_TIMEOUT: Duration = Duration::from_secs(3);

/// Reads and changes documents from any node.
#[derive(Clone)]
pub struct DocumentStore {
    /// Has the documents as this node knows them, perhaps a moment late.
    pub view: Arc<CurrentView>,
    /// Nodes.
    pub peers: Arc<Peers>,
    /// This node's replica of the meta group.
    pub meta: MetaReplica,
}

impl DocumentStore {
    /// The documents with every change that was made before this call.
    pub fn latest(&self) -> BoxFuture<'_, Result<Arc<Documents>, ApiError>> {
        Box::pin(async {
            let failed = |why: String| ApiError::new(ErrorCode::NoQuorum, format!("meta group: {why}"));
            let group = &self.meta.group;
            let index = group
                .read_index(READ_TIMEOUT)
                .await
                .map_err(|error| failed(error.to_string()))?;
            group
                .wait_applied(index, READ_TIMEOUT)
                .await
                .map_err(|error| failed(error.to_string()))?;
            let cluster = self.meta.machine.state().cluster;
            Ok(cluster.map(|cluster| cluster.documents).unwrap_or_default())
        })
    }

    /// Puts or removes a document. It may be repeated after any error.
    pub fn set(&self, change: DocumentChange) -> BoxFuture<'_, Result<DocumentOutcome, ApiError>> {
        Box::pin(async {
            self.meta
                .set_document(&self.peers, &*self.view.known()?, change)
                .await
        })
    }

    /// Whether this node believes that it leads the meta group.
    pub fn is_led_here(&self) -> bool {
        self.meta.group.status().role == Role::Leader
    }
}
