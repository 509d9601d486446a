//! The network between simulated nodes: it delays, loses, duplicates and reorders messages, and links can be cut one
//! way.
//!
//! Control messages are delivered independently of each other. A stream of entries or of snapshot frames keeps its
//! order, as TCP does, so a loss delays the message or breaks the stream. When a stream breaks, the messages in flight
//! still arrive. An AppendEntries may also arrive a second time, much later.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, Either, select};
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, StreamExt};
use parking_lot::Mutex;
use quorate_raft_log::{AsyncRuntime, Lane, Network, NetworkError, RaftLog, ReplicaId, Target};
use tokio::sync::mpsc::{self, Receiver, Sender};
use tokio::sync::{OwnedMutexGuard, oneshot};

pub use crate::impairments::Address;
use crate::impairments::{Impairments, Size, hops};
use crate::messages::{APPEND, Messages, VOTE};
use crate::random::Random;
use crate::runtime::{Life, NodeRuntime as R};

/// The address of all clients.
pub const CLIENTS: Address = 0;
/// The group that is simulated.
pub const GROUP: u32 = 1;

/// The maximum number of messages in flight in one stream.
const WINDOW: usize = 64;
/// The maximum number of snapshot frames in flight.
const SNAPSHOT_WINDOW: usize = 2;
/// How long a connection waits for a cut link to heal before it breaks.
const WAIT_LIMIT: Duration = Duration::from_secs(4);
const LOOK: Duration = Duration::from_millis(40);

/// The delay, loss and duplication that all links apply to messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Conditions {
    /// Shortest delay of a message.
    pub delay_min: Duration,
    /// Longest delay of a message.
    pub delay_max: Duration,
    /// The share of messages that are lost, in permille.
    pub loss_permille: u64,
    /// The share of messages that arrive twice, in permille.
    pub duplicate_permille: u64,
}

/// The process that serves an address.
#[derive(Clone)]
pub struct Attached {
    /// The node's log.
    pub log: Arc<RaftLog<R>>,
    /// The lifetime of the node's process. The tasks that handle requests are spawned in it.
    pub life: Arc<Life>,
    /// A lock that is held during a flush, and during the switch to a received snapshot.
    pub gate: Arc<tokio::sync::Mutex<()>>,
}

/// The interface through which the network calls the rest of the simulation.
pub trait Surroundings: Send + Sync {
    /// Runs the delivery of a message, in a task that survives the crash of any node.
    fn carry(&self, delivery: BoxFuture<'static, ()>);
    /// Reports that a replica has responded to a request for its vote.
    fn vote_response(&self, voter: ReplicaId, request: &[u8], response: &[u8]);
    /// Reports that a frame of a snapshot has reached a node.
    fn snapshot_frame(&self, node: Address);
}

/// The links of a cluster.
pub struct Hub {
    world: Weak<dyn Surroundings>,
    state: Mutex<HubState>,
}

struct HubState {
    attached: BTreeMap<Address, Attached>,
    /// Where each replica lives.
    homes: BTreeMap<ReplicaId, Address>,
    /// How many faults currently cut each link.
    cuts: BTreeMap<(Address, Address), u32>,
    /// Tasks that wait for the next control message of a link.
    listeners: BTreeMap<(Address, Address), Vec<oneshot::Sender<()>>>,
    messages: Messages,
    conditions: Conditions,
    impairments: Impairments,
    random: Random,
}

/// How one message is delivered.
enum Delivery {
    Arrives(Duration),
    Lost,
}

impl Hub {
    /// A network without nodes.
    pub fn new(world: Weak<dyn Surroundings>, conditions: Conditions, random: Random) -> Arc<Self> {
        let state = HubState {
            attached: BTreeMap::new(),
            homes: BTreeMap::new(),
            cuts: BTreeMap::new(),
            listeners: BTreeMap::new(),
            messages: Messages::default(),
            conditions,
            impairments: Impairments::default(),
            random,
        };
        Arc::new(Self {
            world,
            state: Mutex::new(state),
        })
    }

    /// Attaches a node's process to its address, so that it responds from now on.
    pub fn attach(&self, address: Address, attached: Attached) {
        self.state.lock().attached.insert(address, attached);
    }

    /// Detaches a node's process from its address.
    pub fn detach(&self, address: Address) -> Option<Attached> {
        self.state.lock().attached.remove(&address)
    }

    /// Records that `replica` is on the node at `address`.
    pub fn home(&self, replica: ReplicaId, address: Address) {
        self.state.lock().homes.insert(replica, address);
    }

    /// Cuts links, each one way. A link has to be healed as many times as it was cut.
    pub fn cut(&self, links: &[(Address, Address)]) {
        let mut state = self.state.lock();
        for link in links {
            *state.cuts.entry(*link).or_default() += 1;
        }
    }

    /// Heals cuts.
    pub fn heal(&self, links: &[(Address, Address)]) {
        let mut state = self.state.lock();
        for link in links {
            if let Some(cuts) = state.cuts.get_mut(link) {
                *cuts -= 1;
                if *cuts == 0 {
                    state.cuts.remove(link);
                }
            }
        }
    }

    /// Waits until the node `from` sends a control message to the node `to`. The message is still in flight when this
    /// returns.
    pub async fn until_control(&self, from: Address, to: Address) {
        let (notify, notified) = oneshot::channel();
        self.state
            .lock()
            .listeners
            .entry((from, to))
            .or_default()
            .push(notify);
        // The signal is that the sender is dropped.
        let _ = notified.await;
    }

    /// Gives access to the message counts, and to the choice of which kind of message is dropped.
    pub(crate) fn messages<T>(&self, access: impl FnOnce(&mut Messages) -> T) -> T {
        access(&mut self.state.lock().messages)
    }

    /// Returns the current delay, loss and duplication of all links.
    pub fn conditions(&self) -> Conditions {
        self.state.lock().conditions
    }

    /// Changes the delay, loss and duplication of all links.
    pub fn set_conditions(&self, conditions: Conditions) {
        self.state.lock().conditions = conditions;
    }

    /// The process at an address, if one is attached.
    pub fn at(&self, address: Address) -> Option<Attached> {
        self.state.lock().attached.get(&address).cloned()
    }

    /// Where a replica lives.
    pub fn address_of(&self, replica: ReplicaId) -> Option<Address> {
        self.state.lock().homes.get(&replica).copied()
    }

    /// Reads or changes the impairments of individual links.
    pub fn impair<T>(&self, change: impl FnOnce(&mut Impairments) -> T) -> T {
        change(&mut self.state.lock().impairments)
    }

    fn is_cut(&self, path: &[Address]) -> bool {
        let state = self.state.lock();
        hops(path).any(|hop| state.cuts.contains_key(&hop))
    }

    /// Returns the extra delay that the impairments of single links add to a message.
    fn extra_delay(&self, path: &[Address], size: Size) -> Duration {
        let state = &mut *self.state.lock();
        state.impairments.delay(path, size, R::now(), &mut state.random)
    }

    fn delivery(&self) -> Delivery {
        let mut state = self.state.lock();
        let conditions = state.conditions;
        if state.random.permille(conditions.loss_permille) {
            return Delivery::Lost;
        }
        Delivery::Arrives(state.delay())
    }

    fn chance(&self, permille: u64) -> bool {
        self.state.lock().random.permille(permille)
    }

    fn delay(&self) -> Duration {
        self.state.lock().delay()
    }

    /// Transmits one message, and returns `false` if it was lost.
    pub async fn carry(&self, from: Address, to: Address) -> bool {
        self.carry_along(&[from, to], Size::Other(0)).await
    }

    async fn carry_along(&self, path: &[Address], size: Size) -> bool {
        match self.delivery() {
            Delivery::Lost => false,
            Delivery::Arrives(delay) => {
                R::sleep(delay + self.extra_delay(path, size)).await;
                !self.is_cut(path)
            }
        }
    }

    /// Sends a request along `path` and its response back, each with a size of `bytes`. Returns `None` if the
    /// connection is refused. Never returns if a message is lost.
    pub async fn call<F: Future>(
        &self,
        path: &[Address],
        is_new: bool,
        bytes: usize,
        serve: impl FnOnce() -> F,
    ) -> Option<F::Output> {
        if self.impair(|links| links.refuses(path, is_new)) {
            return None;
        }
        let size = if is_new {
            Size::First(bytes)
        } else {
            Size::Other(bytes)
        };
        if self.carry_along(path, size).await {
            let response = serve().await;
            if self.carry_along(&reversed(path), size).await {
                return Some(response);
            }
        }
        std::future::pending().await
    }

    /// Returns the path that a connection from one node to another takes now. Fails if the connection is refused.
    fn connect(&self, from: Address, to: Address, is_new: bool) -> Result<Vec<Address>, NetworkError> {
        self.impair(|links| {
            let path = links.path(from, to);
            if links.refuses(&path, is_new && !links.shared.contains(&(from, to))) {
                links.failed_dials.insert((from, to));
                return Err(NetworkError::Unreachable("connection refused".into()));
            }
            Ok(path)
        })
    }

    fn find(&self, target: Target) -> Result<(Address, Attached), NetworkError> {
        let address = self.address_of(target.replica);
        let found = address.and_then(|address| Some((address, self.at(address)?)));
        found.ok_or_else(|| NetworkError::Unreachable("connection refused".into()))
    }

    fn world(&self) -> Option<Arc<dyn Surroundings>> {
        self.world.upgrade()
    }
}

fn reversed(path: &[Address]) -> Vec<Address> {
    path.iter().rev().copied().collect()
}

impl HubState {
    fn delay(&mut self) -> Duration {
        let Conditions {
            delay_min, delay_max, ..
        } = self.conditions;
        let spread = delay_max.saturating_sub(delay_min).as_micros() as u64;
        // One message in fifty takes much longer, so that others overtake it.
        let factor = if self.random.permille(20) { 8 } else { 1 };
        delay_min + Duration::from_micros(self.random.between(0, spread)) * factor
    }
}

/// The sending end of a stream over a link.
struct Outlet<T> {
    hub: Arc<Hub>,
    path: Vec<Address>,
    queue: Sender<(Duration, T)>,
    /// When the previous message arrives.
    last: Duration,
}

/// The receiving end of a stream over a link.
struct Inlet<T> {
    hub: Arc<Hub>,
    path: Vec<Address>,
    queue: Receiver<(Duration, T)>,
}

fn pipe<T: Send + 'static>(hub: &Arc<Hub>, path: Vec<Address>, window: usize) -> (Outlet<T>, Inlet<T>) {
    let (sender, receiver) = mpsc::channel(window);
    let outlet = Outlet {
        hub: hub.clone(),
        path: path.clone(),
        queue: sender,
        last: Duration::ZERO,
    };
    let inlet = Inlet {
        hub: hub.clone(),
        path,
        queue: receiver,
    };
    (outlet, inlet)
}

impl<T: Send + 'static> Outlet<T> {
    /// Sends a message after the earlier ones. Returns false if the receiver is gone.
    async fn send(&mut self, message: T, bytes: usize) -> bool {
        let delay = match self.hub.delivery() {
            Delivery::Arrives(delay) => delay,
            // TCP retransmits a lost message, so it is only delayed.
            Delivery::Lost => self.hub.delay() + Duration::from_millis(200),
        };
        let at = (R::now() + delay + self.hub.extra_delay(&self.path, Size::Entries(bytes))).max(self.last);
        self.last = at;
        self.queue.send((at, message)).await.is_ok()
    }
}

impl<T: Send + 'static> Inlet<T> {
    /// Returns the next message, in order. Returns `Err` if the link stays cut until the connection breaks, and `None`
    /// if the sender is gone or done.
    async fn receive(&mut self) -> Option<Result<T, NetworkError>> {
        let (at, message) = self.queue.recv().await?;
        // A message that is queued on a narrow link is delivered early if the link heals.
        while R::now() < at {
            R::sleep((at - R::now()).min(WAIT_LIMIT)).await;
            if self.hub.impair(|links| links.is_prompt()) {
                break;
            }
        }
        let mut waited = Duration::ZERO;
        while self.hub.is_cut(&self.path) {
            if waited >= WAIT_LIMIT || self.hub.chance(30) {
                return Some(Err(NetworkError::Unreachable("the connection broke".into())));
            }
            R::sleep(LOOK).await;
            waited += LOOK;
        }
        Some(Ok(message))
    }

    /// Returns a stream of the messages, which goes on until the sender is done or the connection breaks.
    fn into_stream(self) -> BoxStream<'static, Result<T, NetworkError>> {
        let messages = stream::unfold(Some(self), |inlet| async move {
            let mut inlet = inlet?;
            let received = inlet.receive().await?;
            let broken = received.is_err();
            Some((received, (!broken).then_some(inlet)))
        });
        messages.boxed()
    }
}

/// One node's end of the network.
pub struct Link {
    /// The network.
    pub hub: Arc<Hub>,
    /// The node.
    pub node: Address,
}

type Responses = BoxStream<'static, Result<Bytes, NetworkError>>;

impl Network for Link {
    fn node(&self, target: Target) -> Option<u64> {
        self.hub.address_of(target.replica)
    }

    fn round_trip(&self, target: Target) -> Duration {
        let Some(to) = self.hub.address_of(target.replica) else {
            return Duration::ZERO;
        };
        self.hub.impair(|links| {
            links
                .round_trips
                .get(&(self.node, to))
                .copied()
                .unwrap_or_default()
        })
    }

    fn append_stream(
        &self,
        target: Target,
        _: Lane,
        requests: BoxStream<'static, Bytes>,
    ) -> BoxFuture<'static, Result<Responses, NetworkError>> {
        let hub = self.hub.clone();
        let from = self.node;
        async move {
            R::sleep(hub.delay()).await;
            let (to, peer) = hub.find(target)?;
            let path = hub.connect(from, to, true)?;
            if hub.is_cut(&path) || hub.is_cut(&reversed(&path)) {
                return Err(NetworkError::Unreachable("no route".into()));
            }
            let (mut out, inlet) = pipe::<Bytes>(&hub, path.clone(), WINDOW);
            let (mut back, responses) = pipe::<Bytes>(&hub, reversed(&path), WINDOW);
            let duplicating = hub.clone();
            let mut requests = requests;
            drop(R::spawn(async move {
                while let Some(request) = requests.next().await {
                    duplicating.messages(|messages| messages.admit(APPEND, &request));
                    let again = duplicating.conditions().duplicate_permille;
                    if duplicating.chance(again) {
                        late_duplicate(&duplicating, target, request.clone());
                    }
                    // Reset the connection if the link now refuses it, or if the route to the peer has changed.
                    let bytes = request.len();
                    let route = duplicating.connect(from, to, false);
                    if route.as_ref() != Ok(&path) || !out.send(request, bytes).await {
                        return;
                    }
                }
            }));
            let log = peer.log.clone();
            drop(peer.life.spawn(async move {
                let requests = inlet.into_stream();
                let requests = requests.take_while(|r| std::future::ready(r.is_ok()));
                let requests = requests.filter_map(|r| std::future::ready(r.ok()));
                let responses = log.handle_append(
                    target.group,
                    target.replica,
                    Box::pin(requests),
                    Arc::new(|_| true),
                );
                drop(log);
                let Ok(mut responses) = responses else { return };
                while let Some(Ok(response)) = responses.next().await {
                    if !back.send(response, 0).await {
                        return;
                    }
                }
            }));
            let ended =
                stream::once(async { Err(NetworkError::Unreachable("the peer closed the stream".into())) });
            Ok(responses.into_stream().chain(ended).boxed())
        }
        .boxed()
    }

    fn control(
        &self,
        target: Target,
        kind: u32,
        payload: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Bytes, NetworkError>> {
        let hub = self.hub.clone();
        let from = self.node;
        let call = async move {
            let Some(address) = hub.address_of(target.replica) else {
                return Err(NetworkError::Unreachable("no such replica".into()));
            };
            hub.state.lock().listeners.remove(&(from, address));
            let path = hub.connect(from, address, false)?;
            let is_admitted = hub.messages(|messages| messages.admit(kind, &payload));
            if !is_admitted || !hub.carry_along(&path, Size::Other(payload.len())).await {
                std::future::pending::<!>().await;
            }
            let again = hub.conditions().duplicate_permille;
            if hub.chance(again) {
                late_control(&hub, target, kind, payload.clone());
            }
            let (_, peer) = hub.find(target)?;
            let (reply, response) = oneshot::channel();
            let log = peer.log.clone();
            let request = payload.clone();
            drop(peer.life.spawn(async move {
                let response = log
                    .handle_control(target.group, target.replica, kind, payload)
                    .await;
                // The caller may be gone.
                let _ = reply.send(response);
            }));
            drop(peer);
            let Ok(response) = response.await else {
                return Err(NetworkError::Unreachable("connection reset".into()));
            };
            if kind == VOTE
                && let (Ok(response), Some(world)) = (&response, hub.world())
            {
                world.vote_response(target.replica, &request, response);
            }
            if !hub.carry_along(&reversed(&path), Size::Other(0)).await {
                return std::future::pending().await;
            }
            response
        };
        async move {
            match R::timeout(timeout, call).await {
                Ok(response) => response,
                Err(_) => Err(NetworkError::Timeout(timeout)),
            }
        }
        .boxed()
    }

    fn snapshot(
        &self,
        target: Target,
        header: Bytes,
        frames: BoxStream<'static, Bytes>,
    ) -> BoxFuture<'static, Result<Bytes, NetworkError>> {
        let hub = self.hub.clone();
        let from = self.node;
        async move {
            let path = hub.connect(from, hub.address_of(target.replica).unwrap_or(CLIENTS), true)?;
            if !hub.carry_along(&path, Size::Other(0)).await {
                return Err(NetworkError::Unreachable("no route".into()));
            }
            let (to, peer) = hub.find(target)?;
            let (mut out, inlet) = pipe::<Option<Bytes>>(&hub, path.clone(), SNAPSHOT_WINDOW);
            let (reply, response) = oneshot::channel();
            let log = peer.log.clone();
            let world = hub.world();
            let gate = peer.gate.clone();
            drop(peer.life.spawn(async move {
                let frames = gated(inlet, gate, world, to);
                let received = log
                    .handle_snapshot(target.group, target.replica, header, frames)
                    .await;
                // The sender may be gone.
                let _ = reply.send(received);
            }));
            drop(peer);
            let sending = async move {
                // This future never completes, so that only the response or the caller's timeout ends the call.
                let mut frames = frames;
                while let Some(frame) = frames.next().await {
                    let bytes = frame.len();
                    if !out.send(Some(frame), bytes).await {
                        return std::future::pending().await;
                    }
                }
                // Send `None` so that the receiver can distinguish the end of the snapshot from a broken stream.
                out.send(None, 0).await;
                std::future::pending::<!>().await
            };
            let Either::Left((response, _)) = select(response, Box::pin(sending)).await;
            if !hub.carry_along(&reversed(&path), Size::Other(0)).await {
                return Err(NetworkError::Unreachable("the answer got lost".into()));
            }
            response.map_err(|_| NetworkError::Unreachable("connection reset".into()))?
        }
        .boxed()
    }
}

/// Returns the stream of a snapshot's frames for its receiver. Before it yields the last frame, the stream locks
/// `gate`, which waits for a running flush and blocks new flushes. In production the installing thread blocks at that
/// point, but the simulation has only one thread.
fn gated(
    inlet: Inlet<Option<Bytes>>,
    gate: Arc<tokio::sync::Mutex<()>>,
    world: Option<Arc<dyn Surroundings>>,
    node: Address,
) -> Responses {
    struct Ahead {
        inlet: Inlet<Option<Bytes>>,
        held: Option<Bytes>,
        _guard: Option<OwnedMutexGuard<()>>,
        ended: bool,
    }
    let start = Ahead {
        inlet,
        held: None,
        _guard: None,
        ended: false,
    };
    let frames = stream::unfold(start, move |mut ahead| {
        let gate = gate.clone();
        let world = world.clone();
        async move {
            loop {
                if ahead.ended {
                    // Keep holding the gate. It is released when this stream is dropped, which happens once the
                    // snapshot is installed.
                    return std::future::pending().await;
                }
                let frame = match ahead.inlet.receive().await {
                    Some(Ok(frame)) => frame,
                    Some(Err(error)) => return Some((Err(error), ahead)),
                    None => {
                        let reset = NetworkError::Unreachable("connection reset".into());
                        return Some((Err(reset), ahead));
                    }
                };
                if let Some(world) = &world {
                    world.snapshot_frame(node);
                }
                let before = match frame {
                    Some(frame) => ahead.held.replace(frame),
                    None => {
                        ahead.ended = true;
                        ahead._guard = Some(gate.clone().lock_owned().await);
                        ahead.held.take()
                    }
                };
                if let Some(before) = before {
                    return Some((Ok(before), ahead));
                }
            }
        }
    });
    frames.boxed()
}

/// Delivers an AppendEntries a second time, much later.
fn late_duplicate(hub: &Arc<Hub>, target: Target, request: Bytes) {
    let Some(world) = hub.world() else { return };
    let hub = hub.clone();
    let delay = hub.delay() * 20;
    world.carry(Box::pin(async move {
        R::sleep(delay).await;
        let Ok((_, peer)) = hub.find(target) else { return };
        let log = peer.log.clone();
        drop(peer.life.spawn(async move {
            let once = stream::iter([request]).boxed();
            if let Ok(mut responses) =
                log.handle_append(target.group, target.replica, once, Arc::new(|_| true))
            {
                while responses.next().await.is_some() {}
            }
        }));
    }));
}

/// Delivers a control message a second time.
fn late_control(hub: &Arc<Hub>, target: Target, kind: u32, payload: Bytes) {
    let Some(world) = hub.world() else { return };
    let hub = hub.clone();
    let delay = hub.delay() * 10;
    world.carry(Box::pin(async move {
        R::sleep(delay).await;
        let Ok((_, peer)) = hub.find(target) else { return };
        let log = peer.log.clone();
        drop(peer.life.spawn(async move {
            let request = payload.clone();
            let response = log
                .handle_control(target.group, target.replica, kind, payload)
                .await;
            if kind == VOTE
                && let (Ok(response), Some(world)) = (&response, hub.world())
            {
                world.vote_response(target.replica, &request, response);
            }
        }));
    }));
}
