//! Tunnels a connection between two nodes through a third one (AVL-3). The relay copies bytes: TLS and the check of the
//! caller stay between the two ends.

use std::io;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt as _};
use quorate_access::connect_to_peer;
use quorate_cluster::{CONNECT_TIMEOUT, MAX_FRAME_BYTES, Peers, RelayRoute};
use quorate_proto::internal::TunnelFrame;
use quorate_proto::internal::relay_client::RelayClient;
use quorate_proto::internal::relay_server::Relay;
use quorate_proto::{ErrorCode, status};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, DuplexStream};
use tokio::sync::Semaphore;
use tokio_util::task::AbortOnDropHandle;
use tonic::{Request, Response, Status, Streaming};

/// The maximum number of tunnels that a node relays at a time. One broken link needs up to eight tunnels in each
/// direction.
pub const MAX_TUNNELS: usize = 128;
/// The maximum size of a frame, and the size of the buffer at the caller's end of a tunnel.
const BUFFER_BYTES: usize = MAX_FRAME_BYTES as usize;

/// Opens a tunnel to `node`. It lasts until either side closes it.
pub(crate) async fn open_tunnel(route: &RelayRoute, node: u64) -> io::Result<DuplexStream> {
    let (near, far) = tokio::io::duplex(BUFFER_BYTES);
    let (reader, writer) = tokio::io::split(far);
    let first = TunnelFrame {
        to: node,
        data: Bytes::new(),
    };
    let mut request = Request::new(stream::iter([first]).chain(frames_of(reader)));
    *request.metadata_mut() = route.metadata.clone();
    let response = RelayClient::new(route.channel.clone()).tunnel(request).await;
    let refused = |status: Status| io::Error::other(format!("relay {}: {}", route.node, status.message()));
    tokio::spawn(write_frames(response.map_err(refused)?.into_inner(), writer));
    Ok(near)
}

/// Returns the bytes of `reader` as a stream of frames, until it ends or fails.
fn frames_of(reader: impl AsyncRead + Send + Unpin + 'static) -> impl Stream<Item = TunnelFrame> + Send {
    stream::unfold((reader, BytesMut::new()), |(mut reader, mut buffer)| async move {
        buffer.reserve(BUFFER_BYTES);
        reader.read_buf(&mut buffer).await.ok().filter(|read| *read > 0)?;
        let data = buffer.split().freeze();
        Some((TunnelFrame { to: 0, data }, (reader, buffer)))
    })
}

/// Copies frames to `writer`, and closes the writer when the frames end or fail.
async fn write_frames(mut frames: Streaming<TunnelFrame>, mut writer: impl AsyncWrite + Unpin) {
    while let Ok(Some(frame)) = frames.message().await {
        if writer.write_all(&frame.data).await.is_err() {
            break;
        }
    }
    // An error is ignored, because the other side may have closed the connection already.
    let _ = writer.shutdown().await;
}

/// The service that relays connections for the other members.
pub struct RelayService {
    peers: Arc<Peers>,
    /// One permit for each tunnel that this node may relay, or `None` if relaying is disabled.
    tunnels: Option<Arc<Semaphore>>,
}

impl RelayService {
    /// Creates the service. It refuses all tunnels unless `is_enabled` is set.
    pub fn new(peers: Arc<Peers>, is_enabled: bool) -> RelayService {
        let tunnels = is_enabled.then(|| Arc::new(Semaphore::new(MAX_TUNNELS)));
        RelayService { peers, tunnels }
    }
}

#[tonic::async_trait]
impl Relay for RelayService {
    type TunnelStream = BoxStream<'static, Result<TunnelFrame, Status>>;

    async fn tunnel(
        &self,
        request: Request<Streaming<TunnelFrame>>,
    ) -> Result<Response<Self::TunnelStream>, Status> {
        let own = self.peers.own();
        let caller = self.peers.caller(request.metadata())?;
        let refused = |what: String| status(ErrorCode::BadData, what);
        let tunnels = self.tunnels.clone();
        let tunnels = tunnels.ok_or_else(|| refused(format!("node {own} has peer_relay turned off")))?;
        let permit = tunnels.try_acquire_owned().map_err(|_| {
            let what = format!("node {own} relays {MAX_TUNNELS} connections already, which is its limit");
            status(ErrorCode::Overloaded, what)
        })?;
        let mut frames = request.into_inner();
        let to = frames.message().await?.map_or(0, |first| first.to);
        // The caller names a member and never an address, so it can reach nothing else through this node.
        let target = self.peers.info(to).filter(|_| ![own, caller].contains(&to));
        let target =
            target.ok_or_else(|| refused(format!("node {to} is not a third member of this cluster")))?;
        let connected = tokio::time::timeout(CONNECT_TIMEOUT, connect_to_peer(&target.grpc)).await;
        let connection = connected.unwrap_or_else(|late| Err(late.into()));
        let connection = connection.map_err(|error| {
            Status::unavailable(format!("node {own} can't connect to node {to}: {error}"))
        })?;
        let (reader, writer) = connection.into_split();
        // The tunnel ends as soon as either direction ends, because a frozen target would never close its direction.
        let copying = AbortOnDropHandle::new(tokio::spawn(write_frames(frames, writer)));
        let frames = frames_of(reader).take_until(copying).map(move |frame| {
            let _while_it_lasts = &permit;
            Ok(frame)
        });
        Ok(Response::new(frames.boxed()))
    }
}
