//! Gathers the frames that many streams have ready at the same moment into one message.
//!
//! Whatever its content, a message costs both ends tens of microseconds for waking tasks, HTTP/2 frames and system
//! calls. The groups of a node tend to have frames to send at the same time.

use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::stream::{BoxStream, SelectAll};
use futures_util::{FutureExt as _, Stream, StreamExt as _};
use quorate_proto::internal::{AppendFrame, AppendFrames};
use tokio::sync::mpsc;

/// A message is sent once it holds this number of bytes, even if more frames are ready.
const MESSAGE_BYTES: usize = 1 << 20;
/// A message is sent once it has waited this many times for more frames, so that a busy node doesn't delay frames for
/// long.
const MAX_WAITS: u32 = 32;

/// The frames of one stream.
pub type Frames = BoxStream<'static, AppendFrame>;

/// Merges many streams of frames into one stream of messages. Each message holds the frames that are ready. Input
/// streams may be added at any time. The merged stream ends when no input stream is left and none can be added.
pub struct Gather {
    joining: mpsc::UnboundedReceiver<Frames>,
    closed: bool,
    streams: SelectAll<Frames>,
    ready: Vec<AppendFrame>,
    bytes: usize,
    /// How often this task has yielded since the first frame of `ready` arrived.
    waits: u32,
}

impl Gather {
    /// Returns an empty `Gather`, and the sender through which streams are added to it.
    pub fn new() -> (mpsc::UnboundedSender<Frames>, Gather) {
        let (join, joining) = mpsc::unbounded_channel();
        let gather = Gather {
            joining,
            closed: false,
            streams: SelectAll::new(),
            ready: Vec::new(),
            bytes: 0,
            waits: 0,
        };
        (join, gather)
    }

    fn take_ready(&mut self, cx: &mut Context<'_>) {
        while !self.closed
            && let Poll::Ready(joined) = self.joining.poll_recv(cx)
        {
            match joined {
                Some(stream) => self.streams.push(stream),
                None => self.closed = true,
            }
        }
        while self.bytes < MESSAGE_BYTES
            && let Poll::Ready(Some(frame)) = self.streams.poll_next_unpin(cx)
        {
            self.bytes += frame.payload.len();
            self.ready.push(frame);
        }
    }
}

impl Stream for Gather {
    type Item = AppendFrames;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<AppendFrames>> {
        let before = self.ready.len();
        self.take_ready(cx);
        if self.ready.is_empty() {
            return if self.closed && self.streams.is_empty() {
                Poll::Ready(None)
            } else {
                Poll::Pending
            };
        }
        if self.ready.len() > before && self.waits < MAX_WAITS && self.bytes < MESSAGE_BYTES {
            // Yield, so that more frames can arrive: groups that were woken together need different numbers of steps to
            // make their frames. The runtime resumes a task that has yielded only when the other tasks have nothing
            // left to do.
            self.waits += 1;
            if std::pin::pin!(tokio::task::yield_now())
                .poll_unpin(cx)
                .is_pending()
            {
                return Poll::Pending;
            }
        }
        self.waits = 0;
        self.bytes = 0;
        let frames = std::mem::take(&mut self.ready);
        Poll::Ready(Some(AppendFrames { frames }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(stream: u64) -> AppendFrame {
        AppendFrame {
            stream,
            ..AppendFrame::default()
        }
    }

    #[tokio::test]
    async fn what_is_ready_together_travels_together_and_in_order() {
        let (join, mut gather) = Gather::new();
        let (late, frames) = mpsc::unbounded_channel();
        join.send(tokio_stream::iter([frame(1), frame(1)]).boxed())
            .unwrap();
        let frames = tokio_stream::wrappers::UnboundedReceiverStream::new(frames);
        join.send(frames.boxed()).unwrap();
        late.send(frame(2)).unwrap();
        let first = gather.next().await.unwrap();
        assert_eq!(first.frames.len(), 3);
        late.send(frame(3)).unwrap();
        assert_eq!(gather.next().await.unwrap().frames, [frame(3)]);
        drop((late, join));
        assert_eq!(gather.next().await, None);
    }

    #[tokio::test]
    async fn frames_that_tasks_make_one_after_another_travel_together() {
        let (join, mut gather) = Gather::new();
        let (send, frames) = mpsc::unbounded_channel();
        let frames = tokio_stream::wrappers::UnboundedReceiverStream::new(frames);
        join.send(frames.boxed()).unwrap();
        fn chain(send: mpsc::UnboundedSender<AppendFrame>, left: u64) {
            send.send(frame(left)).unwrap();
            if left > 1 {
                tokio::spawn(async move { chain(send, left - 1) });
            }
        }
        chain(send, 10);
        let first = tokio::spawn(async move { gather.next().await.unwrap() });
        assert_eq!(first.await.unwrap().frames.len(), 10);
    }
}
