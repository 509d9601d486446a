//! Multiplexes the Raft append streams of many groups to a peer over one gRPC stream, which is called a link here. All
//! groups on one link belong to the same lane.
//!
//! Each append stream has a flow-control window that limits its pending bytes, because the receiving node queues
//! messages without a limit. So a group with a slow replica doesn't hold up the other groups.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::stream::BoxStream;
use futures_util::task::AtomicWaker;
use futures_util::{Stream, StreamExt as _};
use parking_lot::Mutex;
use quorate_proto::internal::raft_client::RaftClient;
use quorate_proto::internal::{AppendFrame, AppendFrames};
use quorate_raft_log::{NetworkError, Target};
use tokio::sync::mpsc;
use tonic::transport::Channel;

use super::gather::{Frames, Gather};
use super::links::{Link, Links, failed, opened_soon};
use super::peers::{MAX_MESSAGE_BYTES, Peers, Purpose};

/// A stream sends no further request while this many of its bytes await a response.
const WINDOW_BYTES: usize = 4 << 20;

type AppendResponse = Result<Bytes, NetworkError>;

/// The links to all peers.
pub(super) struct AppendLinks(Links<mpsc::UnboundedSender<Frames>, Open>);

/// The link to one peer. New streams are added through its sender, and open streams are registered to receive their
/// responses.
type AppendLink = Link<mpsc::UnboundedSender<Frames>, Open>;

struct Open {
    responses: mpsc::UnboundedSender<AppendResponse>,
    requests: Arc<Requests>,
}

/// The requests of one stream.
struct Requests {
    /// The source of the requests. It is `None` after the requests have ended, or when nobody waits for the responses
    /// any more.
    source: Mutex<Option<BoxStream<'static, Bytes>>>,
    pending: Mutex<Pending>,
    waker: AtomicWaker,
}

#[derive(Default)]
struct Pending {
    sizes: VecDeque<usize>,
    bytes: usize,
}

impl AppendLinks {
    pub(super) fn new(peers: Arc<Peers>, purpose: Purpose) -> AppendLinks {
        AppendLinks(Links::new(peers, purpose))
    }

    /// Opens a stream to a replica on `node`. A failure arrives as an item of the returned stream.
    pub(super) fn open(
        &self,
        node: u64,
        target: Target,
        requests: BoxStream<'static, Bytes>,
    ) -> Result<BoxStream<'static, AppendResponse>, NetworkError> {
        let link = self.0.to(node, |peers, channel| link(peers, node, channel));
        let link = link.map_err(failed)?;
        let requests = Arc::new(Requests {
            source: Mutex::new(Some(requests)),
            pending: Mutex::default(),
            waker: AtomicWaker::new(),
        });
        let (sender, responses) = mpsc::unbounded_channel();
        let id = link.enter(Open {
            responses: sender,
            requests: requests.clone(),
        })?;
        let frames = RequestFrames {
            requests: requests.clone(),
            id,
            target: Some(target),
            ended: false,
        };
        let responses = ResponseStream {
            responses,
            link: link.clone(),
            id,
            requests,
        };
        link.out.send(frames.boxed()).map_err(|_| link.broken())?;
        Ok(responses.boxed())
    }
}

fn link(peers: Arc<Peers>, node: u64, channel: Channel) -> Arc<AppendLink> {
    let (join, gather) = Gather::new();
    let link = Link::new(join);
    let running = link.clone();
    tokio::spawn(async move {
        let mut client = RaftClient::new(channel)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES);
        let opening = opened_soon(client.append(peers.request(gather, None)));
        let each = |message: AppendFrames| {
            let frames = message.frames.into_iter();
            frames.for_each(|frame| answered(&running, frame));
        };
        let (open, broken) = running.run(&peers, node, opening, each).await;
        for stream in open.into_values() {
            // A failed send is ignored. It only means that nobody waits for the stream's responses any more.
            let _ = stream.responses.send(Err(broken.clone()));
        }
    });
    link
}

fn answered(link: &AppendLink, frame: AppendFrame) {
    // Send errors are ignored, because dropping the receiver closes the stream anyway.
    if !frame.end {
        link.look_up(frame.stream, |stream| {
            stream.requests.answered();
            let _ = stream.responses.send(Ok(frame.payload));
        });
    } else if let Some(stream) = link.forget(frame.stream)
        && !frame.error.is_empty()
    {
        let _ = stream.responses.send(Err(NetworkError::Refused(frame.error)));
    }
}

impl Requests {
    fn answered(&self) {
        let mut pending = self.pending.lock();
        let was_full = pending.bytes >= WINDOW_BYTES;
        pending.bytes -= pending.sizes.pop_front().unwrap_or(0);
        if was_full && pending.bytes < WINDOW_BYTES {
            drop(pending);
            self.waker.wake();
        }
    }
}

/// A stream of frames: one for each request of an append stream, and a last frame that ends the append stream.
struct RequestFrames {
    requests: Arc<Requests>,
    id: u64,
    /// The target, which only the first frame names. It is `None` after that frame.
    target: Option<Target>,
    ended: bool,
}

impl Stream for RequestFrames {
    type Item = AppendFrame;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<AppendFrame>> {
        if self.ended {
            return Poll::Ready(None);
        }
        let requests = self.requests.clone();
        requests.waker.register(cx.waker());
        let mut source = requests.source.lock();
        let next = match source.as_mut() {
            Some(_) if requests.pending.lock().bytes >= WINDOW_BYTES => return Poll::Pending,
            Some(stream) => std::task::ready!(stream.poll_next_unpin(cx)),
            None => None,
        };
        let mut frame = AppendFrame {
            stream: self.id,
            ..AppendFrame::default()
        };
        match next {
            Some(payload) => {
                let mut pending = requests.pending.lock();
                pending.bytes += payload.len();
                pending.sizes.push_back(payload.len());
                frame.payload = payload;
            }
            None => {
                *source = None;
                self.ended = true;
                frame.end = true;
            }
        }
        if let Some(target) = self.target.take() {
            frame.group = target.group;
            frame.target_replica = target.replica;
        }
        Poll::Ready(Some(frame))
    }
}

/// The responses of an append stream. Dropping this value ends the append stream.
struct ResponseStream {
    responses: mpsc::UnboundedReceiver<AppendResponse>,
    link: Arc<AppendLink>,
    id: u64,
    requests: Arc<Requests>,
}

impl Stream for ResponseStream {
    type Item = AppendResponse;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<AppendResponse>> {
        self.responses.poll_recv(cx)
    }
}

impl Drop for ResponseStream {
    fn drop(&mut self) {
        self.link.forget(self.id);
        // The source is dropped now and not when the connection next polls it, because it holds resources that
        // openraft's next stream needs.
        let source = self.requests.source.lock().take();
        drop(source);
        self.requests.waker.wake();
    }
}
