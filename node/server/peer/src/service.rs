//! The Peer service: formation, meta commands, forwarded writes, read indexes, shard reads.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::Stream;
use quorate_admin::{own_refusals, report_to_proto};
use quorate_cluster::meta::{Command, META_GROUP, Reply, decode_command, encode_reply};
use quorate_cluster::{
    MAX_MESSAGE_BYTES, Peers, check_replacement, note_greeting, propose_error, serve_hello,
};
use quorate_proto::internal::peer_server::{Peer, PeerServer};
use quorate_proto::internal::{
    CleanTombstonesRequest, CleanTombstonesResponse, DeleteExpiredRequest, DeleteExpiredResponse,
    EvaluateBatchRequest, EvaluateBatchResponse, EvaluatePartRequest, EvaluatePartResponse, ForwardRequest,
    ForwardResponse, FoundRequest, FoundResponse, HelloRequest, HelloResponse, ListShardRequest,
    ListShardResponse, MetaRequest, MetaResponse, ReadChangesRequest, ReadChangesResponse, ReadExtrasRequest,
    ReadExtrasResponse, ReadIndexRequest, ReadIndexResponse, ReadShardRequest, ReadShardResponse,
    RefusalsRequest, RefusalsResponse, ReportRequest, ReportResponse, ScrapedRequest, ScrapedResponse,
    ShardCommandRequest, ShardCommandResponse, UsageRequest, UsageResponse, VouchRequest, VouchResponse,
    WatchCallRequest, WatchCallResponse,
};
use quorate_proto::{ErrorCode, status};
use quorate_raft_log::Role;
use quorate_read::{serve_batch, serve_changes, serve_extras, serve_listing, serve_part, serve_shard};
use quorate_write::serve_forwards;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::MetadataMap;
use tonic::service::Routes;
use tonic::{Request, Response, Status, Streaming};

use crate::cells::{Cells, ForPeers};

/// The maximum number of messages of a shard read that are buffered for a slow peer.
const READ_QUEUE: usize = 4;

/// Adds the service to `routes`. This function is in this optimised crate because the code that decodes and encodes the
/// service's messages is compiled in the crate that adds the service.
pub fn add_peer_service(routes: Routes, cells: Cells) -> Routes {
    let server = PeerServer::new(PeerService { cells })
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES);
    routes.add_service(server)
}

struct PeerService {
    /// The parts of the node that have started so far.
    cells: Cells,
}

impl PeerService {
    fn node(&self, metadata: &MetadataMap) -> Result<Arc<ForPeers>, Status> {
        self.cells.peers.caller(metadata)?;
        self.cells.node()
    }
}

type Replies<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

#[tonic::async_trait]
impl Peer for PeerService {
    async fn hello(&self, request: Request<HelloRequest>) -> Result<Response<HelloResponse>, Status> {
        let Cells {
            peers,
            binding,
            clock,
            ..
        } = &self.cells;
        note_greeting(peers, request.get_ref(), request.metadata());
        Ok(Response::new(serve_hello(
            binding,
            peers,
            request.get_ref(),
            clock.now_ms(),
        )))
    }

    async fn vouch(&self, request: Request<VouchRequest>) -> Result<Response<VouchResponse>, Status> {
        let own = self.cells.peers.is_own_pass(&request.get_ref().pass);
        Ok(Response::new(VouchResponse { own }))
    }

    async fn refusals(
        &self,
        request: Request<RefusalsRequest>,
    ) -> Result<Response<RefusalsResponse>, Status> {
        self.cells.peers.caller(request.metadata())?;
        Ok(Response::new(own_refusals(self.cells.access.refusals())))
    }

    async fn found(&self, request: Request<FoundRequest>) -> Result<Response<FoundResponse>, Status> {
        let request = request.into_inner();
        let bound = self.cells.binding.bind_initial_node(&request);
        if bound.is_ok()
            && let Some(level) = request.first_level
        {
            self.cells.peers.note_bootstrap_level(level);
        }
        let refused = bound.err().unwrap_or_default();
        Ok(Response::new(FoundResponse { refused }))
    }

    async fn meta(&self, request: Request<MetaRequest>) -> Result<Response<MetaResponse>, Status> {
        let node = self.node(request.metadata())?;
        Ok(Response::new(
            meta_command(&node, &self.cells.peers, request.into_inner()).await,
        ))
    }

    type ForwardStream = Replies<ForwardResponse>;

    async fn forward(
        &self,
        request: Request<Streaming<ForwardRequest>>,
    ) -> Result<Response<Self::ForwardStream>, Status> {
        let node = self.node(request.metadata())?;
        let leaders = node.leaders.clone();
        let batchers = node.batchers.clone();
        let view = node.view.clone();
        Ok(Response::new(serve_forwards(
            leaders,
            batchers,
            view,
            request.into_inner(),
        )))
    }

    async fn command(
        &self,
        request: Request<ShardCommandRequest>,
    ) -> Result<Response<ShardCommandResponse>, Status> {
        let node = self.node(request.metadata())?;
        Ok(Response::new(node.commands.serve(request.into_inner()).await))
    }

    async fn delete_expired(
        &self,
        request: Request<DeleteExpiredRequest>,
    ) -> Result<Response<DeleteExpiredResponse>, Status> {
        let node = self.node(request.metadata())?;
        Ok(Response::new(
            node.commands.delete_expired_here(request.into_inner()).await?,
        ))
    }

    async fn clean_tombstones(
        &self,
        request: Request<CleanTombstonesRequest>,
    ) -> Result<Response<CleanTombstonesResponse>, Status> {
        let node = self.node(request.metadata())?;
        Ok(Response::new(
            node.commands.clean_here(request.into_inner()).await?,
        ))
    }

    async fn read_index(
        &self,
        request: Request<ReadIndexRequest>,
    ) -> Result<Response<ReadIndexResponse>, Status> {
        let node = self.node(request.metadata())?;
        Ok(Response::new(
            node.reader.indexes().answer(request.into_inner()).await,
        ))
    }

    type ReadIndexesStream = Replies<ReadIndexResponse>;

    async fn read_indexes(
        &self,
        request: Request<Streaming<ReadIndexRequest>>,
    ) -> Result<Response<Self::ReadIndexesStream>, Status> {
        let indexes = self.node(request.metadata())?.reader.indexes().clone();
        Ok(Response::new(indexes.serve(request.into_inner())))
    }

    type ReadShardStream = Replies<ReadShardResponse>;

    async fn read_shard(
        &self,
        request: Request<ReadShardRequest>,
    ) -> Result<Response<Self::ReadShardStream>, Status> {
        let node = self.node(request.metadata())?;
        let (out, replies) = mpsc::channel(READ_QUEUE);
        tokio::spawn(serve_shard(
            node.reader.clone(),
            self.cells.peers.own(),
            request.into_inner(),
            out,
        ));
        Ok(Response::new(Box::pin(ReceiverStream::new(replies))))
    }

    type EvaluatePartStream = Replies<EvaluatePartResponse>;

    async fn evaluate_part(
        &self,
        request: Request<EvaluatePartRequest>,
    ) -> Result<Response<Self::EvaluatePartStream>, Status> {
        let node = self.node(request.metadata())?;
        let (out, replies) = mpsc::channel(READ_QUEUE);
        tokio::spawn(serve_part(node.reader.clone(), request.into_inner(), out));
        Ok(Response::new(Box::pin(ReceiverStream::new(replies))))
    }

    async fn evaluate_batch(
        &self,
        request: Request<EvaluateBatchRequest>,
    ) -> Result<Response<EvaluateBatchResponse>, Status> {
        let node = self.node(request.metadata())?;
        let results = serve_batch(&node.reader, request.into_inner()).await;
        results.map(Response::new).map_err(|e| status(e.code, e.message))
    }

    async fn read_changes(
        &self,
        request: Request<ReadChangesRequest>,
    ) -> Result<Response<ReadChangesResponse>, Status> {
        let node = self.node(request.metadata())?;
        let changes = serve_changes(&node.reader, request.into_inner()).await;
        changes.map(Response::new).map_err(|e| status(e.code, e.message))
    }

    async fn watch_call(
        &self,
        request: Request<WatchCallRequest>,
    ) -> Result<Response<WatchCallResponse>, Status> {
        let node = self.node(request.metadata())?;
        Ok(Response::new(node.groups.serve(request).await))
    }

    async fn scraped(&self, request: Request<ScrapedRequest>) -> Result<Response<ScrapedResponse>, Status> {
        let node = self.node(request.metadata())?;
        Ok(Response::new(node.scraping.serve(request.get_ref())))
    }

    async fn report(&self, request: Request<ReportRequest>) -> Result<Response<ReportResponse>, Status> {
        let node = self.node(request.metadata())?;
        Ok(Response::new(report_to_proto(node.reports.own())))
    }

    async fn usage(&self, request: Request<UsageRequest>) -> Result<Response<UsageResponse>, Status> {
        Ok(Response::new(self.node(request.metadata())?.planner.usage()))
    }

    type ListShardStream = Replies<ListShardResponse>;

    async fn list_shard(
        &self,
        request: Request<ListShardRequest>,
    ) -> Result<Response<Self::ListShardStream>, Status> {
        let node = self.node(request.metadata())?;
        let (out, replies) = mpsc::channel(READ_QUEUE);
        tokio::spawn(serve_listing(node.reader.clone(), request.into_inner(), out));
        Ok(Response::new(Box::pin(ReceiverStream::new(replies))))
    }

    type ReadExtrasStream = Replies<ReadExtrasResponse>;

    async fn read_extras(
        &self,
        request: Request<ReadExtrasRequest>,
    ) -> Result<Response<Self::ReadExtrasStream>, Status> {
        let node = self.node(request.metadata())?;
        let (out, replies) = mpsc::channel(READ_QUEUE);
        tokio::spawn(serve_extras(
            node.reader.clone(),
            self.cells.peers.own(),
            request.into_inner(),
            out,
        ));
        Ok(Response::new(Box::pin(ReceiverStream::new(replies))))
    }
}

/// Proposes a command of a peer to the meta group, if this node leads it.
async fn meta_command(node: &ForPeers, peers: &Peers, request: MetaRequest) -> MetaResponse {
    let meta = &node.meta;
    let wait = Duration::from_millis(request.timeout_ms.into());
    // An unreadable command is refused before it reaches the log, where every replica would have to refuse it.
    let command = match decode_command(&request.command) {
        Ok(command) => command,
        Err(what) => {
            return refused(
                ErrorCode::BadData,
                format!("unreadable meta command: {what}"),
                None,
            );
        }
    };
    if let Command::Join { node: joining, nonce } = command
        && let Err(response) = check_join(node, peers, (joining.id, nonce)).await
    {
        return response;
    }
    match meta.group.propose_within(request.command, wait).await {
        Ok(committed) => MetaResponse {
            reply: committed.reply,
            ..MetaResponse::default()
        },
        Err(error) => {
            let error = propose_error(&error);
            refused(error.code, error.message, meta_leader(node))
        }
    }
}

/// Checks whether an empty node that asks to join may get new replicas. If it may not get them yet, `Err` has the
/// response to send.
async fn check_join(node: &ForPeers, peers: &Peers, request: (u64, u64)) -> Result<(), MetaResponse> {
    // Refuse unless this node leads the meta group, because only the leader knows the newest placement.
    if node.meta.group.status().role != Role::Leader {
        let what = "this node doesn't lead the meta group".into();
        return Err(refused(ErrorCode::NotLeader, what, meta_leader(node)));
    }
    let checked = check_replacement(&node.meta, peers, node.reader.indexes(), request).await;
    // The refusal is sent as a regular reply, not as an error. After an error, the caller would ask the other nodes,
    // and report only the response of the last of them.
    checked.map_err(|error| match encode_reply(&Reply::Refused(error.message)) {
        Ok(reply) => MetaResponse {
            reply,
            ..MetaResponse::default()
        },
        Err(what) => refused(ErrorCode::Internal, what, None),
    })
}

fn meta_leader(node: &ForPeers) -> Option<u64> {
    let leader = node.meta.group.status().leader?;
    node.view.get()?.node_of(META_GROUP, leader)
}

fn refused(code: ErrorCode, message: String, leader_node: Option<u64>) -> MetaResponse {
    MetaResponse {
        code: code.name().into(),
        message,
        leader_node,
        ..MetaResponse::default()
    }
}
