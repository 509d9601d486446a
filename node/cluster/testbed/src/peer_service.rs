//! The methods of the `Peer` service that groups of every kind use.

use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;

use quorate_cluster::groups::{GroupServer, ReadIndexes};
use quorate_cluster::{MetaReplica, propose_error};
use quorate_proto::internal::peer_server::SERVICE_NAME;
use quorate_proto::internal::{MetaRequest, MetaResponse, ReadIndexRequest, WatchCallRequest};
use quorate_proto::{ErrorCode, status};
use tonic::body::Body;
use tonic::codegen::{BoxFuture, http};
use tonic::server::{Grpc, NamedService};
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;
use tower::{Service, service_fn};

#[derive(Clone)]
pub(crate) struct PeerService {
    pub(crate) groups: Arc<OnceLock<GroupServer>>,
    pub(crate) indexes: Arc<ReadIndexes>,
    pub(crate) meta: MetaReplica,
}

impl NamedService for PeerService {
    const NAME: &'static str = SERVICE_NAME;
}

impl Service<http::Request<Body>> for PeerService {
    type Response = http::Response<Body>;
    type Error = !;
    type Future = BoxFuture<Self::Response, !>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), !>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let PeerService {
            groups,
            indexes,
            meta,
        } = self.clone();
        let call = service_fn(move |request: Request<WatchCallRequest>| {
            let groups = groups.clone();
            async move {
                let starting = || status(ErrorCode::Starting, "the test has set no handler yet");
                let server = groups.get().ok_or_else(starting)?;
                Ok::<_, Status>(Response::new(server.serve(request).await))
            }
        });
        let read_index = service_fn(move |request: Request<ReadIndexRequest>| {
            let indexes = indexes.clone();
            async move { Ok::<_, Status>(Response::new(indexes.answer(request.into_inner()).await)) }
        });
        let command = service_fn(move |request: Request<MetaRequest>| {
            let group = meta.group.clone();
            let request = request.into_inner();
            async move {
                let timeout = Duration::from_millis(request.timeout_ms.into());
                let proposed = group.propose_within(request.command, timeout).await;
                let committed =
                    proposed.map_err(|error| status(propose_error(&error).code, error.to_string()))?;
                Ok::<_, Status>(Response::new(MetaResponse {
                    reply: committed.reply,
                    ..MetaResponse::default()
                }))
            }
        });
        Box::pin(async move {
            Ok(match request.uri().path().rsplit('/').next() {
                Some("WatchCall") => Grpc::new(ProstCodec::default()).unary(call, request).await,
                Some("ReadIndex") => Grpc::new(ProstCodec::default()).unary(read_index, request).await,
                Some("Meta") => Grpc::new(ProstCodec::default()).unary(command, request).await,
                _ => Status::unimplemented("a testbed lacks this method").into_http(),
            })
        })
    }
}
