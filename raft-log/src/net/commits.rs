//! Which commit index is sent to followers, and when.

use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use openraft::async_runtime::Select2;
use openraft::raft::AppendEntriesRequest;
use openraft::{AsyncRuntime, Instant, OptionalSend};
use parking_lot::Mutex;

use super::Spares;
use crate::position::{LogPosition, ReplicaId};
use crate::type_config::TypeConfig;

/// The maximum time for which a commit index is held back from a follower (see [`paced`]). It doesn't apply if
/// `spare_lag_ms` is above 0: the index is then held back until the next entries or a heartbeat carry it.
pub(super) const COMMIT_WAIT: Duration = Duration::from_millis(20);

/// The highest commit index that this replica has sent as leader. Followers can't apply entries beyond it, so a read at
/// a follower sees no later entry.
#[derive(Default)]
pub(crate) struct SentCommitted(Mutex<Option<LogPosition>>);

impl SentCommitted {
    /// Records a commit index. Call this before the index is sent.
    pub(crate) fn note(&self, sent: Option<LogPosition>) {
        let mut newest = self.0.lock();
        *newest = (*newest).max(sent);
    }

    pub(crate) fn newest(&self) -> Option<LogPosition> {
        *self.0.lock()
    }
}

/// Delays a commit index, so that it is sent with the next entries instead of in a message of its own. The delay is at
/// most `wait`, if that is set. In a busy group, the stream to a spare also pauses after each request, so that the
/// spare's entries accumulate.
///
/// Without the delay, openraft would notify followers of each commit at once, which doubles the messages of a busy
/// group. Each such message costs both ends about as much as a message with entries. It is safe to drop such a message
/// in favor of a later request with entries: that request carries the newest commit index anyway, and its response also
/// answers all earlier requests.
pub(super) fn paced<R, S>(
    input: S,
    wait: Option<Duration>,
    spares: Arc<Spares<R>>,
    follower: ReplicaId,
) -> impl futures_util::Stream<Item = AppendEntriesRequest<TypeConfig<R>>>
where
    R: AsyncRuntime,
    S: futures_util::Stream<Item = AppendEntriesRequest<TypeConfig<R>>> + OptionalSend + Unpin,
{
    let state = (input.fuse(), spares.hurries(), spares, None);
    stream::unfold(state, move |(mut input, mut hurries, spares, pause)| async move {
        let is_hurried = match pause {
            Some(until) => matches!(
                R::select2(hurries.changed(), R::sleep_until(until)).await,
                Select2::First(_)
            ),
            None => false,
        };
        let began = R::Instant::now();
        let mut request = input.next().await?;
        let until = wait.map(|wait| R::Instant::now() + wait);
        while request.entries.is_empty() && !is_hurried {
            let next = R::select2(input.next(), hurries.changed());
            let next = match until {
                Some(until) => R::timeout_at(until, next).await.ok(),
                None => Some(next.await),
            };
            match next {
                Some(Select2::First(Some(newer))) => request = newer,
                _ => break,
            }
        }
        let last = request
            .entries
            .last()
            .map(|entry| entry.log_id)
            .or(request.prev_log_id);
        // A follower that is catching up gets no pause.
        let pause = spares
            .pause_of(follower, began.elapsed())
            .filter(|_| last >= request.leader_commit);
        Some((request, (input, hurries, spares, pause)))
    })
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use futures_util::stream::BoxStream;
    use tokio::sync::mpsc;

    use super::*;
    use crate::TokioRuntime;
    use crate::beats::Beats;
    use crate::log::StoredVote;
    use crate::net::frame;
    use crate::type_config::{Command, Entry, log_id};

    type Request = AppendEntriesRequest<TypeConfig<TokioRuntime>>;

    fn request(commit: u64, entry: Option<u64>) -> Request {
        use openraft::entry::RaftEntry;
        let at = |index| log_id(LogPosition::new(1, index));
        let entry = entry.map(|index| Entry::new_normal(at(index), Command(Bytes::from_static(b"x"))));
        AppendEntriesRequest {
            vote: frame::from_stored(StoredVote {
                term: 1,
                voted_for: 1,
                committed: true,
            }),
            prev_log_id: None,
            leader_commit: Some(at(commit)),
            entries: entry.into_iter().collect(),
        }
    }

    fn riding(wait: Duration) -> (mpsc::UnboundedSender<Request>, BoxStream<'static, Request>) {
        let (send, taken) = mpsc::unbounded_channel();
        let input = stream::unfold(
            taken,
            |mut taken| async move { Some((taken.recv().await?, taken)) },
        );
        let spares = Arc::new(Spares::new(Duration::ZERO, Beats::new(Duration::ZERO)));
        (
            send,
            paced::<TokioRuntime, _>(Box::pin(input), Some(wait), spares, 2).boxed(),
        )
    }

    fn seen(request: &Request) -> (Option<u64>, usize) {
        (request.leader_commit.map(|at| at.index()), request.entries.len())
    }

    #[tokio::test]
    async fn a_commit_index_goes_with_the_next_entries() {
        let (send, mut out) = riding(Duration::from_secs(3_600));
        for request in [
            request(1, None),
            request(2, None),
            request(2, Some(3)),
            request(3, Some(4)),
        ] {
            send.send(request).unwrap();
        }
        assert_eq!(seen(&out.next().await.unwrap()), (Some(2), 1));
        assert_eq!(seen(&out.next().await.unwrap()), (Some(3), 1));
    }

    #[tokio::test]
    async fn without_entries_it_goes_alone_and_the_newest_only() {
        let (send, mut out) = riding(Duration::from_millis(5));
        send.send(request(1, None)).unwrap();
        send.send(request(2, None)).unwrap();
        assert_eq!(seen(&out.next().await.unwrap()), (Some(2), 0));
        send.send(request(3, None)).unwrap();
        drop(send);
        assert_eq!(
            seen(&out.next().await.unwrap()),
            (Some(3), 0),
            "the last one is not lost"
        );
        assert!(out.next().await.is_none());
    }
}
