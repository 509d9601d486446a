//! The archive work that a node does with its replicas at the request of a backup's coordinator.

use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;
use quorate_api::ApiError;
use quorate_archive::{Archivable, Draft, ItemRef, ItemWriter, Prepared, Row};
use quorate_backup_store::{ItemUpload, Rows, StoreError, opens_header};
use quorate_cluster::groups::{CallError, Replica};
use quorate_cluster::{framed, level, propose_error};
use quorate_config::Config;
use quorate_proto::ErrorCode;
use quorate_raft_log::{GroupId, TokenBucket, TokioRuntime};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;

use super::message::{Entry, MAGIC, Reply, Request, Step, VERSION, Work};
use crate::background;
use crate::jobs::{Jobs, Status};
use crate::node::Node;
use crate::pinned::{self, UploadError, failed};
use crate::stores::open_store;

/// The maximum number of concurrent jobs. A node prepares one item at a time. Meanwhile, it may read or compute the
/// digest of one item that another node has prepared.
const MAX_RUNNING: usize = 2;

impl Status for Reply {
    type End = Reply;
    const BEGUN: Reply = Reply::Running;

    fn end(&self) -> Option<&Reply> {
        (!matches!(self, Reply::Running)).then_some(self)
    }
}

/// Cuts rows into objects at the same boundaries as a backup does, so that the objects that a backup has already stored
/// needn't be uploaded again.
struct Objects {
    rows: Rows,
    full: mpsc::Sender<Rows>,
    replica: Arc<Replica>,
}

impl ItemWriter for Objects {
    fn push(&mut self, (key, value): Row<'_>) -> ControlFlow<()> {
        if self.rows.is_full() && self.full.blocking_send(std::mem::take(&mut self.rows)).is_err() {
            return ControlFlow::Break(());
        }
        self.rows.push(key, value);
        ControlFlow::Continue(())
    }

    fn is_stopped(&self) -> bool {
        self.full.is_closed() || self.replica.is_closed()
    }
}

/// The replicas on this node. Clones share their jobs.
#[derive(Clone)]
pub(crate) struct Replicas {
    node: Arc<Node>,
    jobs: Jobs<Reply>,
    permits: Arc<Semaphore>,
    bucket: Arc<TokenBucket<TokioRuntime>>,
}

impl Replicas {
    /// Creates the handle. `bucket` throttles the reading of the data that is uploaded to the store.
    pub(crate) fn new(node: Arc<Node>, bucket: Arc<TokenBucket<TokioRuntime>>) -> Replicas {
        Replicas {
            node,
            jobs: Jobs::new(),
            permits: Arc::new(Semaphore::new(MAX_RUNNING)),
            bucket,
        }
    }

    /// Responds to another node.
    pub(crate) async fn handle(&self, request: &[u8]) -> Result<Bytes, CallError> {
        let unreadable = |why| ApiError::new(ErrorCode::BadData, format!("a request of the archive: {why}"));
        let request = framed::decode(MAGIC, VERSION, request).map_err(unreadable)?;
        let reply = self.respond(&request).await?;
        Ok(framed::encode(MAGIC, VERSION, &reply).map_err(unreadable)?.into())
    }

    fn open(&self, group: GroupId) -> Result<(Arc<Replica>, Arc<dyn Archivable>), ApiError> {
        let replicas = &self.node.services.replicas;
        let found = replicas
            .get(group)
            .and_then(|replica| Some((replica.clone(), replica.archivable()?)));
        let what = || format!("this node holds no replica of {}", replicas.describe(group));
        found.ok_or_else(|| ApiError::new(ErrorCode::NotLeader, what()))
    }

    pub(super) async fn respond(&self, Request { group, step }: &Request) -> Result<Reply, CallError> {
        Ok(match step {
            Step::Commit(entry) => {
                let (replica, state) = self.open(*group)?;
                Reply::Committed(self.commit(&replica, &*state, entry).await?)
            }
            Step::Usage => {
                let (replica, state) = self.open(*group)?;
                let usage = state.usage(self.node.archived_before_ms(replica.spec()));
                let shares_items = state.items().iter().any(|(item, _)| item.group != *group);
                Reply::Usage(usage, shares_items)
            }
            Step::Items => Reply::Items(self.open(*group)?.1.items()),
            Step::Job(number, work) => {
                let ended = self.clone().work(*group, work.clone());
                let reply = |_| async { ended.await.unwrap_or_else(|why| Reply::Failed(why.to_string())) };
                self.jobs.poll(*number, reply).await
            }
        })
    }

    async fn commit(
        &self,
        replica: &Replica,
        state: &dyn Archivable,
        entry: &Entry,
    ) -> Result<Option<u64>, ApiError> {
        if !replica.leads() {
            return Err(ApiError::new(
                ErrorCode::NotLeader,
                format!("{} has another leader", replica.describe()),
            ));
        }
        let now_ms = self.node.services.gate.stamp()?;
        let entry = match entry {
            Entry::Opening => state.opening_entry(now_ms, self.node.archived_before_ms(replica.spec())),
            Entry::Listing(items) => {
                let entry = state.listing_entry(now_ms, items);
                Some(entry.map_err(|error| ApiError::new(ErrorCode::Internal, error.to_string()))?)
            }
            Entry::Discarding(items) => {
                let forgets_newest = self.node.context.documents.supports(level::FORGETTING_DISCARDS);
                Some(state.discarding_entry(now_ms, items, forgets_newest))
            }
        };
        let Some(entry) = entry else { return Ok(None) };
        replica
            .group()
            .propose(entry)
            .await
            .map_err(|error| propose_error(&error))?;
        Ok(replica.group().applied().map(|position| position.index))
    }

    async fn work(self, group: GroupId, work: Work) -> Result<Reply, UploadError> {
        let config = self.node.context.config.clone();
        match work {
            Work::Prepare { opened, after, store } => {
                let _permit = self.permits.acquire().await;
                let flushed = self.flushed_through(group, opened).await?;
                let replicas = self.clone();
                background::run(async move { replicas.prepare(flushed, after, store).await }).await
            }
            Work::Digest(draft) => {
                let _permit = self.permits.acquire().await;
                let (replica, state) = self.flushed_through(group, draft.as_of).await?;
                background::run(digest(replica, state, draft)).await
            }
            Work::Read(store_id, item) => {
                let _permit = self.permits.acquire().await;
                self.bucket.take(item.bytes).await;
                background::run(read_item(config, store_id, item)).await
            }
            Work::Unwrap(header) => unwrap(config, header).await,
        }
    }

    /// Returns this node's replica of a group. If its flushed state lacks the entry at `index`, the replica first
    /// catches up and flushes.
    async fn flushed_through(
        &self,
        group: GroupId,
        index: u64,
    ) -> Result<(Arc<Replica>, Arc<dyn Archivable>), UploadError> {
        let (replica, state) = self.open(group).map_err(|error| failed(error.message))?;
        if state.durable_index() < index {
            pinned::catch_up_and_flush(&self.node.services, &replica).await?;
        }
        Ok((replica, state))
    }

    async fn prepare(
        &self,
        (replica, state): (Arc<Replica>, Arc<dyn Archivable>),
        after: Option<i64>,
        (url, store_id): (String, u128),
    ) -> Result<Reply, UploadError> {
        let node = &self.node;
        let group = replica.id();
        // Require the same URL. Otherwise queries would look for the item in a different store than the one in which it
        // is verified here.
        if node.own_store().as_ref() != Some(&url) {
            return Err(failed(format!("its store.url is not {url}")));
        }
        let before_ms = node.archived_before_ms(replica.spec());
        let mut upload = ItemUpload::new(&open_store(&node.context.config, &url, store_id).await?, group);
        let (full, mut objects) = mpsc::channel(1);
        let writing = spawn_blocking(move || {
            let mut writer = Objects {
                rows: Rows::default(),
                full,
                replica,
            };
            state
                .prepare(before_ms, after, &mut writer)
                .map(|draft| draft.map(|draft| (draft, writer.rows)))
        });
        while let Some(rows) = objects.recv().await {
            self.bucket.take(rows.bytes()).await;
            upload.add(rows).await?;
        }
        let Some((draft, last)) = writing.await.map_err(StoreError::from)?.map_err(failed)? else {
            return Ok(Reply::Prepared(None));
        };
        upload.add(last).await?;
        let (item, uploaded_bytes) = upload.finish().await?;
        node.metrics.uploaded.inc_by(uploaded_bytes);
        Ok(Reply::Prepared(Some((Prepared { draft, item }, uploaded_bytes))))
    }
}

async fn digest(
    replica: Arc<Replica>,
    state: Arc<dyn Archivable>,
    draft: Draft,
) -> Result<Reply, UploadError> {
    let abandoned = CancellationToken::new();
    let _cancels_when_dropped = abandoned.clone().drop_guard();
    let digest =
        spawn_blocking(move || state.digest(&draft, &|| abandoned.is_cancelled() || replica.is_closed()));
    Ok(Reply::Digest(
        digest.await.map_err(StoreError::from)?.map_err(failed)?,
    ))
}

async fn read_item(config: Arc<Config>, store_id: u128, item: ItemRef) -> Result<Reply, UploadError> {
    let url = config.store.url.as_ref();
    let url = url.ok_or_else(|| failed("it has no store.url"))?;
    let store = open_store(&config, &url.to_string(), store_id).await?;
    if store.is_lost(item).await? {
        return Err(failed(format!(
            "its {url} lacks what another node has just written there; give all nodes the same store"
        )));
    }
    Ok(Reply::Done)
}

async fn unwrap(config: Arc<Config>, header: Vec<u8>) -> Result<Reply, UploadError> {
    let opens = spawn_blocking(move || opens_header(&config.store, &header)).await;
    let opens = opens.map_err(StoreError::from)??;
    Ok(if opens { Reply::Done } else { Reply::OtherKey })
}
