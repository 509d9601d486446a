//! Counts public requests, so that a stopping node can refuse new ones and wait for the rest.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use quorate_proto::{ErrorCode, status};
use tokio::sync::Notify;
use tonic::Status;

/// Counts running public requests, and refuses new ones during a shutdown. Clones share their state.
#[derive(Clone, Default)]
pub struct PublicGate(Arc<Inner>);

#[derive(Default)]
struct Inner {
    closed: AtomicBool,
    running: AtomicUsize,
    left: Notify,
}

/// A guard that counts a request as running until the guard is dropped.
pub struct Inside(Arc<Inner>);

impl PublicGate {
    /// Admits a request, unless the node is stopping.
    pub fn enter(&self) -> Result<Inside, Status> {
        self.0.running.fetch_add(1, Ordering::SeqCst);
        let inside = Inside(self.0.clone());
        if self.0.closed.load(Ordering::SeqCst) {
            Err(stopping())
        } else {
            Ok(inside)
        }
    }

    /// Whether the node is stopping.
    pub fn closed(&self) -> bool {
        self.0.closed.load(Ordering::SeqCst)
    }

    /// Waits until the node is stopping.
    pub async fn closing(&self) {
        loop {
            let changed = self.0.left.notified();
            if self.closed() {
                return;
            }
            changed.await;
        }
    }

    /// Refuses new requests and waits until the running ones have ended.
    pub async fn close(&self) {
        self.0.closed.store(true, Ordering::SeqCst);
        // Wake the idle streams, so that they end.
        self.0.left.notify_waiters();
        loop {
            let left = self.0.left.notified();
            tokio::pin!(left);
            left.as_mut().enable();
            if self.0.running.load(Ordering::SeqCst) == 0 {
                return;
            }
            left.await;
        }
    }

    /// Describes the running requests for the log. The list is empty if there are none.
    pub fn running(&self) -> Vec<String> {
        match self.0.running.load(Ordering::SeqCst) {
            0 => Vec::new(),
            n => vec![format!("{n} gRPC requests")],
        }
    }
}

impl Drop for Inside {
    fn drop(&mut self) {
        self.0.running.fetch_sub(1, Ordering::SeqCst);
        self.0.left.notify_waiters();
    }
}

/// The response of a stopping node.
pub(super) fn stopping() -> Status {
    status(ErrorCode::ShuttingDown, "this node is stopping; use another")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_closed_door_refuses_and_waits_for_those_inside() {
        let door = PublicGate::default();
        let inside = door.enter().unwrap();
        assert_eq!(door.running(), ["1 gRPC requests"]);
        let closing = tokio::spawn({
            let door = door.clone();
            async move { door.close().await }
        });
        door.closing().await;
        assert_eq!(
            door.enter().err().map(|e| quorate_proto::code_of(&e)),
            Some(ErrorCode::ShuttingDown)
        );
        assert!(!closing.is_finished());
        drop(inside);
        closing.await.unwrap();
    }
}
