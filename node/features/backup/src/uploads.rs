//! The uploads that a node runs for the coordinator of a backup.

use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use quorate_api::ApiError;
use quorate_backup_store::{GroupEntry, GroupWriter, ObjectRef, Recheck};
use quorate_cluster::framed;
use quorate_cluster::groups::{CallError, GroupHandler, GroupRequest};
use quorate_cluster::meta::META_GROUP;
use quorate_proto::ErrorCode;
use quorate_raft_log::{GroupId, TokenBucket, TokioRuntime};
use serde::{Deserialize, Serialize};
use tokio::sync::{Semaphore, watch};

use crate::jobs::{Jobs, Status};
use crate::node::Node;
use crate::pinned::{Pace, Pinned, UploadError};
use crate::stores::open_store;
use crate::{archive, background};

const MAGIC: &[u8; 4] = b"QBUP";
const VERSION: u8 = 1;
/// The maximum number of concurrent uploads. A coordinator runs only one upload per node. The limit is two, so that a
/// new coordinator can start an upload while its predecessor's is still running.
const MAX_RUNNING: usize = 2;

/// Asks a node to upload its replica of a group.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct UploadRequest {
    /// A random number that is the same in all requests for one upload.
    pub(crate) upload: u64,
    pub(crate) group: GroupId,
    pub(crate) store: String,
    /// The id of the store that the coordinator has found at the URL `store`.
    pub(crate) store_id: u128,
    pub(crate) previous: Option<ObjectRef>,
    pub(crate) recheck: Recheck,
    /// Whether a client's request waits for the backup, so that speed matters more than size.
    pub(crate) is_urgent: bool,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum UploadStatus {
    Running { share: f64, uploaded_bytes: u64 },
    Ended(Result<Uploaded, UploadError>),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Uploaded {
    pub(crate) entry: GroupEntry,
    pub(crate) repaired: u64,
}

impl GroupRequest for UploadRequest {
    type Response = UploadStatus;
    type Error = String;

    fn encode(&self) -> Result<Bytes, String> {
        framed::encode(MAGIC, VERSION, self).map(Bytes::from)
    }

    fn decode_response(&self, response: Bytes) -> Result<UploadStatus, String> {
        framed::decode(MAGIC, VERSION, &response)
    }
}

impl Status for UploadStatus {
    type End = Result<Uploaded, UploadError>;
    const BEGUN: UploadStatus = UploadStatus::Running {
        share: 0.0,
        uploaded_bytes: 0,
    };

    fn end(&self) -> Option<&Self::End> {
        match self {
            UploadStatus::Running { .. } => None,
            UploadStatus::Ended(ended) => Some(ended),
        }
    }
}

struct Upload {
    status: watch::Sender<UploadStatus>,
    bucket: Arc<TokenBucket<TokioRuntime>>,
}

impl Pace for Upload {
    fn read(&self, bytes: u64, share: f64, writer: &GroupWriter) -> impl Future<Output = ()> + Send {
        let uploaded_bytes = writer.uploaded_bytes();
        self.status.send_replace(UploadStatus::Running {
            share,
            uploaded_bytes,
        });
        self.bucket.take(bytes)
    }
}

/// The uploads that run on this node. Clones share them.
#[derive(Clone)]
pub(crate) struct Uploads {
    node: Arc<Node>,
    jobs: Jobs<UploadStatus>,
    permits: Arc<Semaphore>,
    bucket: Arc<TokenBucket<TokioRuntime>>,
    archived: archive::Replicas,
}

impl Uploads {
    pub(crate) fn new(node: Arc<Node>) -> Uploads {
        let bucket = Arc::new(TokenBucket::new(node.context.config.store.bytes_per_second.0));
        Uploads {
            archived: archive::Replicas::new(node.clone(), bucket.clone()),
            bucket,
            jobs: Jobs::new(),
            permits: Arc::new(Semaphore::new(MAX_RUNNING)),
            node,
        }
    }

    /// Returns the handle through which the archive calls the replicas of all nodes.
    pub(crate) fn calls(&self) -> archive::Calls<'_> {
        archive::Calls {
            node: &self.node,
            local: &self.archived,
        }
    }

    /// Starts the upload, unless it was already started. Returns its status when the upload has ended, or after a
    /// second.
    pub(crate) async fn poll(&self, request: &UploadRequest) -> UploadStatus {
        let begin = |status| {
            let uploads = self.clone();
            let request = request.clone();
            let upload = Upload {
                status,
                bucket: self.bucket.clone(),
            };
            async move { UploadStatus::Ended(uploads.upload(request, upload).await) }
        };
        self.jobs.poll(request.upload, begin).await
    }

    async fn upload(&self, request: UploadRequest, upload: Upload) -> Result<Uploaded, UploadError> {
        let _permit = self.permits.acquire().await;
        let node = self.node.clone();
        let group = request.group;
        let config = node.context.config.clone();
        // Open the store before pinning the state, so that a broken store causes no flushes.
        let mut writer = background::run(async move {
            let store = open_store(&config, &request.store, request.store_id).await?;
            Ok::<_, UploadError>(GroupWriter::begin(&store, group, request.previous, request.recheck).await?)
        })
        .await?;
        let pinned = Pinned::new(&node.services, group, request.is_urgent).await?;
        let log_index = pinned.log_index();
        let samples = pinned.samples();
        let written = background::run(async move {
            let head = pinned.write(&mut writer, &upload).await?;
            Ok::<_, UploadError>(writer.finish(head).await?)
        })
        .await?;
        node.metrics.uploaded.inc_by(written.uploaded_bytes);
        node.metrics.repaired.inc_by(written.repaired);
        let entry = GroupEntry {
            group,
            node: node.context.peers.own(),
            log_index,
            index: written.index,
            bytes: written.bytes,
            uploaded_bytes: written.uploaded_bytes,
            samples,
        };
        Ok(Uploaded {
            entry,
            repaired: written.repaired,
        })
    }
}

/// The requests are sent to the meta group, because every node has a replica of it.
impl GroupHandler for Uploads {
    fn groups(&self) -> RangeInclusive<GroupId> {
        META_GROUP..=META_GROUP
    }

    fn handle(&self, _: GroupId, request: Bytes) -> BoxFuture<'_, Result<Bytes, CallError>> {
        Box::pin(async move {
            if archive::is_request(&request) {
                return self.archived.handle(&request).await;
            }
            let unreadable = |why| ApiError::new(ErrorCode::BadData, format!("a request of a backup: {why}"));
            let request = framed::decode(MAGIC, VERSION, &request).map_err(unreadable)?;
            let status = self.poll(&request).await;
            Ok(framed::encode(MAGIC, VERSION, &status)
                .map_err(unreadable)?
                .into())
        })
    }
}
