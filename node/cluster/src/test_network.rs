//! Raft logs in one process, for tests. Replica N is on node N.

use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;
use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use futures_util::{FutureExt as _, StreamExt as _};
use parking_lot::Mutex;
use quorate_raft_log::{
    Durable, Hooks, Lane, LogOptions, LogPosition, MemDisk, Network, NetworkError, Payload, SnapshotOut,
    SnapshotWriter, StateMachine, Target,
};
use quorate_replica::RaftLog;

/// The timeout of waits, long enough for a loaded machine. A wait normally ends with its condition, long before this.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) async fn within<T>(what: &str, wait: impl Future<Output = T>) -> T {
    let done = tokio::time::timeout(TIMEOUT, wait).await;
    done.unwrap_or_else(|_| panic!("not within {TIMEOUT:?}: {what}"))
}

#[derive(Default)]
pub(crate) struct TestNetwork {
    logs: Mutex<BTreeMap<u64, Weak<quorate_raft_log::RaftLog>>>,
    cut_off: Mutex<BTreeSet<u64>>,
}

impl TestNetwork {
    pub(crate) fn open_log(self: &Arc<Self>, node: u64, disk: &MemDisk) -> RaftLog {
        let options = LogOptions {
            stall_timeout_ms: 1_000,
            ..LogOptions::default()
        };
        let endpoint = Arc::new(Endpoint(self.clone(), node));
        let log = quorate_raft_log::RaftLog::open(disk.mount(), endpoint, options, Hooks::default());
        let log = Arc::new(log.unwrap());
        self.logs.lock().insert(node, Arc::downgrade(&log));
        log
    }

    /// Sets the nodes that are cut off, replacing any earlier set. These nodes neither send nor receive from now on.
    pub(crate) fn cut_off(&self, nodes: impl IntoIterator<Item = u64>) {
        *self.cut_off.lock() = nodes.into_iter().collect();
    }
}

#[derive(Clone)]
struct Endpoint(Arc<TestNetwork>, u64);

impl Endpoint {
    fn log_of(&self, target: Target) -> Result<RaftLog, NetworkError> {
        let Endpoint(network, from) = self;
        let to = target.replica;
        let is_cut = network
            .cut_off
            .lock()
            .iter()
            .any(|node| [*from, to].contains(node));
        let log = network.logs.lock().get(&to).and_then(Weak::upgrade);
        log.filter(|_| !is_cut)
            .ok_or_else(|| NetworkError::Unreachable("cut off".into()))
    }
}

impl Network for Endpoint {
    fn node(&self, target: Target) -> Option<u64> {
        Some(target.replica)
    }

    fn append_stream(
        &self,
        target: Target,
        _: Lane,
        requests: BoxStream<'static, Bytes>,
    ) -> BoxFuture<'static, Result<BoxStream<'static, Result<Bytes, NetworkError>>, NetworkError>> {
        let endpoint = self.clone();
        let requests = requests.take_while(move |_| ready(endpoint.log_of(target).is_ok()));
        let responses = self.log_of(target).and_then(|log| {
            log.handle_append(
                target.group,
                target.replica,
                requests.boxed(),
                Arc::new(|_: usize| true),
            )
        });
        ready(responses).boxed()
    }

    fn control(
        &self,
        target: Target,
        kind: u32,
        payload: Bytes,
        _: Duration,
    ) -> BoxFuture<'static, Result<Bytes, NetworkError>> {
        let log = self.log_of(target);
        async move {
            log?.handle_control(target.group, target.replica, kind, payload)
                .await
        }
        .boxed()
    }

    fn snapshot(
        &self,
        _: Target,
        _: Bytes,
        _: BoxStream<'static, Bytes>,
    ) -> BoxFuture<'static, Result<Bytes, NetworkError>> {
        ready(Err(NetworkError::Refused("these logs are never purged".into()))).boxed()
    }
}

/// A state machine without state, for tests in which only a group's elections matter.
pub(crate) struct NoState;

impl StateMachine for NoState {
    fn durable(&self) -> io::Result<Durable> {
        Ok(Durable {
            position: None,
            membership: None,
        })
    }

    fn apply(&self, _: LogPosition, _: Payload<'_>, _: bool) -> io::Result<Bytes> {
        Ok(Bytes::new())
    }

    fn snapshot(&self) -> io::Result<SnapshotOut> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn begin_install(&self) -> io::Result<Box<dyn SnapshotWriter>> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
