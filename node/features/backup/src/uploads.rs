//! The uploads that a node runs for the coordinator of a backup.
//!
//! The coordinator repeats its request until the upload has ended. One that nobody asks about any more is stopped.

use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use quorate_api::ApiError;
use quorate_backup_store::{BackupStore, GroupEntry, GroupWriter, ObjectRef, Recheck, StoreError};
use quorate_cluster::framed;
use quorate_cluster::groups::{CallError, GroupHandler, GroupRequest};
use quorate_cluster::meta::META_GROUP;
use quorate_config::StoreUrl;
use quorate_proto::ErrorCode;
use quorate_raft_log::{GroupId, TokenBucket, TokioRuntime};
use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::timeout;

use crate::background;
use crate::node::Node;
use crate::pinned::{Pace, Pinned, UploadError};

const MAGIC: &[u8; 4] = b"QBUP";
const VERSION: u8 = 1;
/// How long a request waits for the end of its upload.
const POLL: Duration = Duration::from_secs(1);
const ABANDONED_AFTER: Duration = Duration::from_secs(15);
/// A coordinator runs one upload at a time on a node. The second is for its successor.
const MAX_RUNNING: usize = 2;

/// Has a node upload its replica of a group.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct UploadRequest {
    /// Random; the same in all requests for one upload.
    pub(crate) upload: u64,
    pub(crate) group: GroupId,
    pub(crate) store: String,
    /// The store that the coordinator has found there.
    pub(crate) store_id: u128,
    pub(crate) previous: Option<ObjectRef>,
    pub(crate) recheck: Recheck,
    /// Whether a client's request waits for the backup, so that time counts more than bytes.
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

struct Upload {
    status: watch::Sender<UploadStatus>,
    polled: Notify,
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

/// Clones share the uploads.
#[derive(Clone)]
pub(crate) struct Uploads {
    node: Arc<Node>,
    known: Arc<Mutex<HashMap<u64, Arc<Upload>>>>,
    permits: Arc<Semaphore>,
    bucket: Arc<TokenBucket<TokioRuntime>>,
}

impl Uploads {
    pub(crate) fn new(node: Arc<Node>) -> Uploads {
        Uploads {
            bucket: Arc::new(TokenBucket::new(node.context.config.store.bytes_per_second.0)),
            known: Arc::default(),
            permits: Arc::new(Semaphore::new(MAX_RUNNING)),
            node,
        }
    }

    /// Begins the upload unless it is known. Returns when it has ended, or after a second.
    pub(crate) async fn poll(&self, request: &UploadRequest) -> UploadStatus {
        let begin = || self.begin(request.clone());
        let upload = self
            .known
            .lock()
            .entry(request.upload)
            .or_insert_with(begin)
            .clone();
        upload.polled.notify_one();
        let mut status = upload.status.subscribe();
        let ended = async {
            drop(
                status
                    .wait_for(|status| matches!(status, UploadStatus::Ended(_)))
                    .await,
            )
        };
        let _still_running = timeout(POLL, ended).await;
        upload.status.borrow().clone()
    }

    fn begin(&self, request: UploadRequest) -> Arc<Upload> {
        let upload = Arc::new(Upload {
            status: watch::Sender::new(UploadStatus::Running {
                share: 0.0,
                uploaded_bytes: 0,
            }),
            polled: Notify::new(),
            bucket: self.bucket.clone(),
        });
        let (uploads, begun, number) = (self.clone(), upload.clone(), request.upload);
        tokio::spawn(async move {
            let work = async {
                let ended = uploads.upload(request, upload.clone()).await;
                upload.status.send_replace(UploadStatus::Ended(ended));
                std::future::pending().await
            };
            let abandoned =
                async { while timeout(ABANDONED_AFTER, upload.polled.notified()).await.is_ok() {} };
            tokio::select! {
                () = work => {}
                () = abandoned => {}
            }
            uploads.known.lock().remove(&number);
        });
        begun
    }

    async fn upload(&self, request: UploadRequest, upload: Arc<Upload>) -> Result<Uploaded, UploadError> {
        let _permit = self.permits.acquire().await;
        let (node, group) = (self.node.clone(), request.group);
        let config = node.context.config.clone();
        // The store comes first, so that one that doesn't work causes no flushes.
        let mut writer = background::run(async move {
            let url: StoreUrl = request.store.parse().map_err(UploadError::Failed)?;
            let store = match BackupStore::open(&config.store, &url).await {
                Err(StoreError::Empty(_)) => None,
                opened => Some(opened?).filter(|store| store.id() == request.store_id),
            };
            let other = || format!("its {url} is not the one that the other nodes have; mount the same directory on all nodes");
            let mut store = store.ok_or_else(|| UploadError::Failed(other()))?;
            store.pace_beside(&config.data_dir).await;
            Ok::<_, UploadError>(GroupWriter::begin(&store, group, request.previous, request.recheck).await?)
        })
        .await?;
        let pinned = Pinned::new(&node.services, group, request.is_urgent).await?;
        let (log_index, samples) = (pinned.log_index(), pinned.samples());
        let written = background::run(async move {
            let head = pinned.write(&mut writer, &*upload).await?;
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
            let unreadable = |why| ApiError::new(ErrorCode::BadData, format!("a request of a backup: {why}"));
            let request = framed::decode(MAGIC, VERSION, &request).map_err(unreadable)?;
            let status = self.poll(&request).await;
            Ok(framed::encode(MAGIC, VERSION, &status)
                .map_err(unreadable)?
                .into())
        })
    }
}
