//! Streams to peers, each shared by many callers that wait for responses. In this module, such a stream is called a
//! *link*. A stream is opened at first use and reopened after a failure. When it breaks, all waiters are notified at
//! once.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_raft_log::NetworkError;
use tonic::transport::Channel;
use tonic::{Code, Response, Status, Streaming};

use super::peers::{Peers, Purpose};

/// The timeout for opening a link. It can be short, because the peer responds with headers at once.
const OPEN_TIMEOUT: Duration = Duration::from_secs(1);

/// The links to all peers that serve one purpose.
pub struct Links<S, W> {
    peers: Arc<Peers>,
    purpose: Purpose,
    links: Mutex<HashMap<u64, Arc<Link<S, W>>>>,
}

/// A stream to a peer. `S` is the sender for outgoing messages, and `W` is a *waiter*, which receives the responses for
/// one caller.
pub struct Link<S, W> {
    pub(super) out: S,
    /// The waiters by number, or the reason why the stream broke.
    waiting: Mutex<Result<HashMap<u64, W>, NetworkError>>,
    next: AtomicU64,
}

impl<S, W> Links<S, W> {
    /// Creates the table without opening any link.
    pub fn new(peers: Arc<Peers>, purpose: Purpose) -> Links<S, W> {
        Links {
            peers,
            purpose,
            links: Mutex::default(),
        }
    }

    /// Returns the link to `node`. If there is none that works, `open` creates one.
    pub(super) fn to(
        &self,
        node: u64,
        open: impl FnOnce(Arc<Peers>, Channel) -> Arc<Link<S, W>>,
    ) -> Result<Arc<Link<S, W>>, Status> {
        let mut links = self.links.lock();
        if let Some(link) = links.get(&node)
            && link.waiting.lock().is_ok()
        {
            return Ok(link.clone());
        }
        let link = open(self.peers.clone(), self.peers.channel(node, self.purpose)?);
        links.insert(node, link.clone());
        Ok(link)
    }
}

impl<S, W> Link<S, W> {
    pub(super) fn new(out: S) -> Arc<Link<S, W>> {
        Arc::new(Link {
            out,
            waiting: Mutex::new(Ok(HashMap::new())),
            next: AtomicU64::new(1),
        })
    }

    /// Registers a waiter and returns its number, which is valid until it is [forgotten](Link::forget).
    pub(super) fn enter(&self, waiter: W) -> Result<u64, NetworkError> {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        match self.waiting.lock().as_mut() {
            Ok(waiting) => waiting.insert(number, waiter),
            Err(broken) => return Err(broken.clone()),
        };
        Ok(number)
    }

    pub(super) fn forget(&self, number: u64) -> Option<W> {
        self.waiting.lock().as_mut().ok()?.remove(&number)
    }

    /// Calls `see` with the waiter that has this number, if there is one.
    pub(super) fn look_up(&self, number: u64, see: impl FnOnce(&W)) {
        if let Ok(waiting) = self.waiting.lock().as_ref()
            && let Some(waiter) = waiting.get(&number)
        {
            see(waiter);
        }
    }

    /// Why the stream broke.
    pub(super) fn broken(&self) -> NetworkError {
        // Use a generic reason as a fallback, because the sending side closes a moment before the real reason is known.
        let closing = || NetworkError::Unreachable("the connection broke".into());
        let why = self.waiting.lock().as_ref().err().cloned();
        why.unwrap_or_else(closing)
    }

    /// Marks the stream as broken, and returns all waiters.
    pub(super) fn break_off(&self, why: NetworkError) -> HashMap<u64, W> {
        let waiting = std::mem::replace(&mut *self.waiting.lock(), Err(why));
        waiting.unwrap_or_default()
    }

    /// Opens the stream and passes each message to `each` until the stream breaks. Returns the remaining waiters, and
    /// why it broke.
    pub(super) async fn run<M>(
        &self,
        peers: &Peers,
        node: u64,
        opening: impl Future<Output = Result<Response<Streaming<M>>, Status>>,
        mut each: impl FnMut(M),
    ) -> (HashMap<u64, W>, NetworkError) {
        let broken = match opening.await {
            Err(status) => failed(status),
            Ok(response) => {
                let mut messages = response.into_inner();
                loop {
                    match messages.message().await {
                        Ok(Some(message)) => {
                            peers.answered(node);
                            each(message);
                        }
                        Ok(None) => break NetworkError::Unreachable(format!("node {node} closed the link")),
                        Err(status) => break failed(status),
                    }
                }
            }
        };
        (self.break_off(broken.clone()), broken)
    }
}

/// Awaits the opening of a stream to a peer, and fails if it takes longer than `OPEN_TIMEOUT`.
pub(super) async fn opened_soon<T>(opening: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
    let late = |_| Err(Status::unavailable(format!("no answer within {OPEN_TIMEOUT:?}")));
    let opened = tokio::time::timeout(OPEN_TIMEOUT, opening).await;
    opened.unwrap_or_else(late)
}

pub(super) fn failed(status: Status) -> NetworkError {
    match status.code() {
        Code::Unavailable | Code::Unknown | Code::Cancelled => {
            NetworkError::Unreachable(status.message().to_string())
        }
        Code::DeadlineExceeded => NetworkError::Unreachable("deadline exceeded".into()),
        _ => NetworkError::Refused(status.message().to_string()),
    }
}
