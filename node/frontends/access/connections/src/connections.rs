//! Limits the connections of a port, and closes idle connections to make room for new ones.
//!
//! Clients keep connections open that they rarely use, and some never send a request. So a port that is full closes the
//! connection that has been idle longest. Every client must be able to handle that. A request is refused only when all
//! connections are busy, with an error that says why.

use std::collections::{BTreeMap, HashMap};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use hyper::body::{Body, Frame, SizeHint};
use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use quorate_api::ApiError;
use quorate_metrics::Metrics;
use quorate_proto::ErrorCode;
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// The number of *spare* connections, which may be open beyond the limit of a port. Further connections wait to be
/// accepted. On a spare connection, operators and peers are always served, but a client's request gets an error if all
/// connections within the limit are busy. Connections that are being closed count as spare too.
pub const SPARE: usize = 32;
/// Pause after a failure to accept.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Shortest time between two log lines about failures to accept.
const WARNING_PAUSE: Duration = Duration::from_secs(60);

/// The kind of client on a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientKind {
    /// An ordinary client. Its requests are refused on a connection beyond the limit, unless room can be made for it.
    Client,
    /// An operator or a health probe. These need a response especially when all connections are busy.
    Operator,
    /// Another node. Its connections stay open when they are idle.
    Peer,
}

/// The connections of one port.
pub struct Connections {
    /// The configuration key that limits the number of connections.
    key: &'static str,
    max: usize,
    state: Mutex<State>,
    left: Notify,
    open: Gauge,
    closed_idle: Counter,
    refused: Counter,
}

#[derive(Default)]
struct State {
    next: u64,
    open: HashMap<u64, Open>,
    /// The ids of the idle connections, keyed by a sequence number that gives the order in which they became idle.
    idle: BTreeMap<u64, u64>,
    /// How many of the open connections are within the limit.
    within: usize,
}

struct Open {
    within: bool,
    running: usize,
    idle_since: Option<u64>,
    /// When the connection's last request ended. `None` while a request is running.
    responded_at: Option<Instant>,
    of_peer: bool,
    close: CancellationToken,
}

impl Connections {
    /// Allows at most `max` connections, plus a few spare ones. `key` is the configuration key of that limit. The
    /// metrics are named after `port`; `open` counts the open connections.
    pub fn new(
        port: &'static str,
        key: &'static str,
        max: u32,
        open: Gauge,
        metrics: &Metrics,
    ) -> Arc<Connections> {
        let closed_idle = Counter::default();
        let refused = Counter::default();
        let limit = Gauge::<i64>::default();
        limit.set(i64::from(max));
        metrics.register(|registry| {
            let name = |what: &str| format!("quorate_{port}_connections_{what}");
            registry.register(
                name("closed_idle"),
                "Idle connections closed to make room for new ones",
                closed_idle.clone(),
            );
            registry.register(
                name("refused"),
                "Requests refused because all other connections were busy",
                refused.clone(),
            );
            registry.register(
                name("allowed"),
                "Maximum number of connections: as configured, or fewer if the limit of open files is low",
                limit,
            );
        });
        Arc::new(Connections {
            key,
            max: max as usize,
            state: Mutex::default(),
            left: Notify::new(),
            open,
            closed_idle,
            refused,
        })
    }

    /// Accepts the next connection at any address. Failures, such as too many open files, are retried after a pause.
    pub async fn accept(self: &Arc<Self>, listen_addrs: &crate::ListenAddrs) -> (TcpStream, Connection) {
        let mut warned: Option<Instant> = None;
        loop {
            self.room().await;
            let error = match listen_addrs.accept().await {
                Ok(stream) => {
                    if let Err(error) = stream.set_nodelay(true) {
                        tracing::debug!(%error, "can't set TCP_NODELAY");
                    }
                    return (stream, self.enter());
                }
                Err(error) => error,
            };
            if warned.is_none_or(|then| then.elapsed() >= WARNING_PAUSE) {
                tracing::warn!(%error, key = self.key, "can't accept a connection; will go on trying");
                warned = Some(Instant::now());
            }
            self.close_idle(&mut self.state.lock(), false);
            tokio::time::sleep(ACCEPT_PAUSE).await;
        }
    }

    /// Waits until there is room for another connection.
    async fn room(&self) {
        loop {
            {
                let mut state = self.state.lock();
                if state.open.len() < self.max + SPARE {
                    return;
                }
                self.close_idle(&mut state, false);
            }
            self.left.notified().await;
        }
    }

    fn enter(self: &Arc<Self>) -> Connection {
        let mut state = self.state.lock();
        let within = self.is_room_within(&mut state);
        state.within += usize::from(within);
        let id = state.next;
        let close = CancellationToken::new();
        state.next += 1;
        state.idle.insert(id, id);
        let open = Open {
            within,
            running: 0,
            idle_since: Some(id),
            responded_at: None,
            of_peer: false,
            close: close.clone(),
        };
        state.open.insert(id, open);
        self.open.inc();
        Connection {
            port: self.clone(),
            id,
            close,
        }
    }

    /// Whether there is room for a connection within the limit. Closes an idle connection to make room if necessary.
    fn is_room_within(&self, state: &mut State) -> bool {
        state.within < self.max || self.close_idle(state, true)
    }

    /// Closes the connection that was idle longest, and returns whether there was one. If `within` is set, only the
    /// connections within the limit are considered.
    fn close_idle(&self, state: &mut State, within: bool) -> bool {
        let State {
            idle,
            open,
            within: count,
            ..
        } = state;
        let is_meant = |id: &u64| open.get(id).is_some_and(|open| open.within || !within);
        let Some((since, id)) = idle.iter().find(|(_, id)| is_meant(id)).map(|(s, i)| (*s, *i)) else {
            return false;
        };
        idle.remove(&since);
        if let Some(open) = open.get_mut(&id) {
            open.idle_since = None;
            *count -= usize::from(std::mem::take(&mut open.within));
            open.close.cancel();
        }
        self.closed_idle.inc();
        true
    }
}

/// Counts a connection as open until it is dropped.
pub struct Connection {
    port: Arc<Connections>,
    id: u64,
    close: CancellationToken,
}

impl Connection {
    /// Returns a token that is cancelled when the connection must close to make room for another one.
    pub fn closing(&self) -> &CancellationToken {
        &self.close
    }

    /// Whether a request is being answered.
    pub fn is_busy(&self) -> bool {
        let state = self.port.state.lock();
        state.open.get(&self.id).is_some_and(|open| open.running > 0)
    }

    /// Begins a request, which counts as running until the returned guard is dropped.
    ///
    /// # Errors
    /// [`ErrorCode::Overloaded`] for a `ClientKind::Client` if this connection is beyond the limit, and none of the
    /// connections within the limit is idle.
    pub fn begin(self: &Arc<Self>, kind: ClientKind) -> Result<Busy, ApiError> {
        let port = &self.port;
        let mut state = port.state.lock();
        // Mark this connection as busy first, so that making room below doesn't close it.
        let mut is_within = true;
        let mut idle_for = None;
        if let Some(open) = state.open.get_mut(&self.id) {
            is_within = open.within || open.close.is_cancelled();
            open.running += 1;
            idle_for = open.responded_at.take().map(|at| at.elapsed());
            open.of_peer |= kind == ClientKind::Peer;
            if let Some(since) = open.idle_since.take() {
                state.idle.remove(&since);
            }
        }
        let busy = Busy {
            connection: self.clone(),
            idle_for,
        };
        if is_within {
            return Ok(busy);
        }
        let has_room = port.is_room_within(&mut state);
        if has_room {
            state.within += 1;
            if let Some(open) = state.open.get_mut(&self.id) {
                open.within = true;
            }
        }
        // Release the lock first, because dropping the `Busy` takes it.
        drop(state);
        if has_room || kind != ClientKind::Client {
            Ok(busy)
        } else {
            port.refused.inc();
            Err(port.overloaded())
        }
    }

    fn end(&self) {
        let mut state = self.port.state.lock();
        let since = state.next;
        state.next += 1;
        if let Some(open) = state.open.get_mut(&self.id) {
            open.running -= 1;
            open.responded_at = (open.running == 0).then(Instant::now);
            if open.running == 0 && !open.of_peer && !open.close.is_cancelled() {
                open.idle_since = Some(since);
                state.idle.insert(since, self.id);
            }
        }
    }
}

impl Connections {
    fn overloaded(&self) -> ApiError {
        let what = format!(
            "all {} connections that this node may have are busy ({}, or fewer if its limit of open files is \
             low); retry later or use another node",
            self.max, self.key
        );
        ApiError::new(ErrorCode::Overloaded, what)
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        let mut state = self.port.state.lock();
        if let Some(open) = state.open.remove(&self.id) {
            state.within -= usize::from(open.within);
            if let Some(since) = open.idle_since {
                state.idle.remove(&since);
            }
        }
        drop(state);
        self.port.open.dec();
        self.port.left.notify_one();
    }
}

/// A request that is being answered.
pub struct Busy {
    connection: Arc<Connection>,
    idle_for: Option<Duration>,
}

impl Busy {
    /// Returns for how long the connection was idle before this request. Returns `None` for its first request, and for
    /// a request that began while another was running.
    pub fn idle_for(&self) -> Option<Duration> {
        self.idle_for
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        self.connection.end();
    }
}

/// The body of a response, which keeps its connection busy until it is sent.
pub struct Sending<B> {
    body: B,
    _busy: Option<Busy>,
}

impl<B> Sending<B> {
    /// Wraps `body`, and keeps `busy` for as long as the body exists.
    pub fn new(body: B, busy: Option<Busy>) -> Sending<B> {
        Sending { body, _busy: busy }
    }
}

impl<B: Body + Unpin> Body for Sending<B> {
    type Data = B::Data;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<B::Data>, B::Error>>> {
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
