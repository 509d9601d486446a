//! Multiplexes requests to a peer, and their responses, over one stream. Responses come in any order. A sequence number
//! says which request each belongs to.

use std::sync::Arc;

use quorate_raft_log::NetworkError;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Response, Status, Streaming};

use super::Peers;
use super::links::{Link, Links};

/// A stream on which requests of type `Q` get responses of type `A`.
pub type Exchange<Q, A> = Link<mpsc::Sender<Q>, oneshot::Sender<A>>;

/// The exchanges with all peers.
pub type Exchanges<Q, A> = Links<mpsc::Sender<Q>, oneshot::Sender<A>>;

impl<Q: Send + 'static, A: Send + 'static> Exchanges<Q, A> {
    /// Returns the exchange with `node`, and opens one if there is none. `open` starts a stream that sends the
    /// requests. `queue` is the maximum number of requests that may wait to be sent. `responses` extracts the responses
    /// and their sequence numbers from each message of the peer.
    pub fn with<M, F, I>(
        &self,
        node: u64,
        queue: usize,
        open: impl FnOnce(&Peers, Channel, ReceiverStream<Q>) -> F,
        responses: impl Fn(M) -> I + Send + Sync + 'static,
    ) -> Result<Arc<Exchange<Q, A>>, Status>
    where
        M: Send + 'static,
        F: Future<Output = Result<Response<Streaming<M>>, Status>> + Send + 'static,
        I: IntoIterator<Item = (u64, A)>,
    {
        self.to(node, |peers, channel| {
            let (requests, sent) = mpsc::channel(queue);
            let opening = open(&peers, channel, ReceiverStream::new(sent));
            let exchange = Link::new(requests);
            let running = exchange.clone();
            tokio::spawn(async move {
                let each = |message| {
                    let responses = responses(message).into_iter();
                    responses.for_each(|(number, response)| running.answered(number, response));
                };
                // `run` returns the senders of the unanswered requests. Dropping them makes those requests fail.
                drop(running.run(&peers, node, opening, each).await);
            });
            exchange
        })
    }
}

/// A guard that removes a request from the exchange's pending requests, however the wait for its response ends.
struct Forget<'a, Q, A>(&'a Exchange<Q, A>, u64);

impl<Q, A> Drop for Forget<'_, Q, A> {
    fn drop(&mut self) {
        self.0.forget(self.1);
    }
}

impl<Q, A> Exchange<Q, A> {
    /// Waits for room in the queue, sends a request, and returns its response. The closure `request` builds the request
    /// from a sequence number, which the request has to carry.
    pub async fn request(&self, request: impl FnOnce(u64) -> Q) -> Result<A, NetworkError> {
        let room = self.out.reserve().await.map_err(|_| self.broken())?;
        self.send_and_wait(room, request).await
    }

    /// Like `request`, but fails at once if the queue is full.
    pub async fn try_request(&self, request: impl FnOnce(u64) -> Q) -> Result<A, NetworkError> {
        let room = self.out.try_reserve().map_err(|e| match e {
            TrySendError::Full(()) => {
                NetworkError::Unreachable("too many messages wait for the connection".into())
            }
            TrySendError::Closed(()) => self.broken(),
        })?;
        self.send_and_wait(room, request).await
    }

    async fn send_and_wait(
        &self,
        room: mpsc::Permit<'_, Q>,
        request: impl FnOnce(u64) -> Q,
    ) -> Result<A, NetworkError> {
        let (sender, response) = oneshot::channel();
        let number = self.enter(sender)?;
        let _forget = Forget(self, number);
        room.send(request(number));
        response.await.map_err(|_| self.broken())
    }

    fn answered(&self, number: u64, response: A) {
        if let Some(waiter) = self.forget(number) {
            // The send fails if the waiter has just given up, which is harmless.
            let _ = waiter.send(response);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::task::JoinHandle;

    use super::*;

    type Numbers = Exchange<(u64, &'static str), &'static str>;
    type Answered = JoinHandle<Result<&'static str, NetworkError>>;

    fn numbers(queue: usize) -> (Arc<Numbers>, mpsc::Receiver<(u64, &'static str)>) {
        let (requests, sent) = mpsc::channel(queue);
        (Link::new(requests), sent)
    }

    fn asked(link: &Arc<Numbers>, what: &'static str) -> Answered {
        let link = link.clone();
        tokio::spawn(async move { link.request(|number| (number, what)).await })
    }

    #[tokio::test]
    async fn responses_find_their_requests_in_any_order() {
        let (link, mut sent) = numbers(2);
        let one = asked(&link, "one");
        let two = asked(&link, "two");
        let first = sent.recv().await.unwrap();
        let second = sent.recv().await.unwrap();
        link.answered(second.0, second.1);
        link.answered(second.0, "again");
        link.answered(99, "to nobody");
        link.answered(first.0, first.1);
        assert_eq!(one.await.unwrap(), Ok("one"));
        assert_eq!(two.await.unwrap(), Ok("two"));
    }

    #[tokio::test]
    async fn a_broken_stream_fails_all_who_wait_and_all_who_come_later() {
        let (link, mut sent) = numbers(2);
        let waiting = [asked(&link, "one"), asked(&link, "two")];
        sent.recv().await.unwrap();
        sent.recv().await.unwrap();
        let why = NetworkError::Refused("another cluster".into());
        drop(link.break_off(why.clone()));
        for one in waiting {
            assert_eq!(one.await.unwrap(), Err(why.clone()));
        }
        assert_eq!(asked(&link, "late").await.unwrap(), Err(why.clone()));
        drop(sent);
        assert_eq!(link.try_request(|number| (number, "later")).await, Err(why));
    }

    #[tokio::test]
    async fn who_gives_up_is_forgotten() {
        let (link, mut sent) = numbers(1);
        let patient = asked(&link, "patient");
        let (number, _) = sent.recv().await.unwrap();
        let ask = link.request(|number| (number, "impatient"));
        assert!(tokio::time::timeout(Duration::from_millis(1), ask).await.is_err());
        let (given_up, _) = sent.recv().await.unwrap();
        assert!(link.forget(given_up).is_none());
        link.answered(number, "yes");
        assert_eq!(patient.await.unwrap(), Ok("yes"));
        let left = link.break_off(NetworkError::Unreachable("over".into()));
        assert!(left.is_empty());
    }

    #[tokio::test]
    async fn a_full_queue_refuses_or_makes_wait() {
        let (link, mut sent) = numbers(1);
        let first = asked(&link, "first");
        while link.out.capacity() > 0 {
            tokio::task::yield_now().await;
        }
        let refused = link.try_request(|number| (number, "refused")).await;
        let refused = refused.unwrap_err().to_string();
        assert!(refused.contains("too many messages wait"), "{refused}");
        let second = asked(&link, "second");
        for expected in ["first", "second"] {
            let (number, request) = sent.recv().await.unwrap();
            assert_eq!(request, expected);
            link.answered(number, request);
        }
        assert_eq!(first.await.unwrap(), Ok("first"));
        assert_eq!(second.await.unwrap(), Ok("second"));
    }
}
