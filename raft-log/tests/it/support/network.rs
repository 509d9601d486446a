//! An in-memory network. Tests can cut links, hold back and record messages, stall `AppendEntries` streams and break
//! snapshots.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use futures_util::{FutureExt, StreamExt, future, stream};
use parking_lot::Mutex;
use quorate_raft_log::{AsyncRuntime, GroupId, Lane, Network, NetworkError, RaftLog, ReplicaId, Target};
use tokio::sync::watch;

pub type Node = u64;

/// Kinds of control messages, as they are sent.
pub const HEARTBEAT: u32 = 1;
pub const VOTE: u32 = 2;
pub const PRE_VOTE: u32 = 3;
pub const LAST_VOTE: u32 = 6;
pub const LEFT: u32 = 7;
pub const NODE_HEARTBEAT: u32 = 11;

/// All links of a cluster.
pub struct Hub<R: AsyncRuntime> {
    state: Mutex<State<R>>,
    pub opened_streams: AtomicU64,
    /// The lanes of the opened append streams.
    pub lanes: Mutex<HashSet<Lane>>,
    /// Records the frames of the append streams, if a test has set this to `Some`.
    pub append_frames: Mutex<Option<Vec<Bytes>>>,
    /// Frames of snapshots delivered.
    pub snapshot_frames: watch::Sender<u64>,
}

struct State<R: AsyncRuntime> {
    nodes: BTreeMap<Node, Weak<RaftLog<R>>>,
    homes: BTreeMap<(GroupId, ReplicaId), Node>,
    cut: BTreeSet<(Node, Node)>,
    /// Control kinds that get lost.
    lost: BTreeSet<u32>,
    /// Control kinds that every node refuses, as if it didn't know them.
    unknown: BTreeSet<u32>,
    /// The links, as pairs of sender and receiver, on which messages are held back.
    held: watch::Sender<BTreeSet<(Node, Node)>>,
    /// The links, as pairs of sender and receiver, on which responses to AppendEntries are held back.
    held_responses: watch::Sender<BTreeSet<(Node, Node)>>,
    /// How many AppendEntries were sent, held or not.
    appends: watch::Sender<BTreeMap<(Node, Node), u64>>,
    bulk_stalled: watch::Sender<bool>,
    /// How long a control message and its response take.
    round_trip: Duration,
    /// If set, snapshots pause before the frame with this number.
    snapshot_gate: watch::Sender<Option<u64>>,
    recorded: Vec<(Target, u32, Bytes)>,
    /// The number of control messages, streams and snapshots that were begun, keyed by the receiving node.
    begun: BTreeMap<Node, u64>,
}

impl<R: AsyncRuntime> Hub<R> {
    pub fn new() -> Arc<Self> {
        let state = State {
            nodes: BTreeMap::new(),
            homes: BTreeMap::new(),
            cut: BTreeSet::new(),
            lost: BTreeSet::new(),
            unknown: BTreeSet::new(),
            held: watch::channel(BTreeSet::new()).0,
            held_responses: watch::channel(BTreeSet::new()).0,
            appends: watch::channel(BTreeMap::new()).0,
            bulk_stalled: watch::channel(false).0,
            round_trip: Duration::ZERO,
            snapshot_gate: watch::channel(None).0,
            recorded: Vec::new(),
            begun: BTreeMap::new(),
        };
        let snapshot_frames = watch::channel(0).0;
        Arc::new(Self {
            state: Mutex::new(state),
            opened_streams: AtomicU64::new(0),
            lanes: Mutex::default(),
            append_frames: Mutex::default(),
            snapshot_frames,
        })
    }

    pub fn attach(&self, node: Node, log: &Arc<RaftLog<R>>) {
        self.state.lock().nodes.insert(node, Arc::downgrade(log));
    }

    pub fn detach(&self, node: Node) {
        self.state.lock().nodes.remove(&node);
    }

    pub fn home(&self, group: GroupId, replica: ReplicaId, node: Node) {
        self.state.lock().homes.insert((group, replica), node);
    }

    /// Cuts a node off, both ways.
    pub fn isolate(&self, node: Node) {
        let mut state = self.state.lock();
        let others: Vec<Node> = state
            .homes
            .values()
            .copied()
            .filter(|other| *other != node)
            .collect();
        for other in others {
            state.cut.insert((node, other));
            state.cut.insert((other, node));
        }
    }

    pub fn heal(&self) {
        self.state.lock().cut.clear();
    }

    pub fn lose(&self, kinds: &[u32]) {
        self.state.lock().lost = kinds.iter().copied().collect();
    }

    /// Makes all nodes refuse control messages of these kinds.
    pub fn refuse(&self, kinds: &[u32]) {
        self.state.lock().unknown = kinds.iter().copied().collect();
    }

    /// Holds back messages on these one-way links from now on. They arrive once the links are released.
    pub fn hold(&self, links: &[(Node, Node)]) {
        let state = self.state.lock();
        state.held.send_modify(|held| held.extend(links));
    }

    /// Holds back responses to AppendEntries on these links. Each link leads from the responder to the requester.
    pub fn hold_responses(&self, links: &[(Node, Node)]) {
        let state = self.state.lock();
        state.held_responses.send_modify(|held| held.extend(links));
    }

    /// Releases the responses that one link holds back.
    pub fn release_responses(&self, link: (Node, Node)) {
        let state = self.state.lock();
        state.held_responses.send_modify(|held| _ = held.remove(&link));
    }

    /// Releases all messages and responses that are held back.
    pub fn let_go(&self) {
        let state = self.state.lock();
        state.held_responses.send_modify(BTreeSet::clear);
        state.held.send_modify(BTreeSet::clear);
    }

    /// Returns a watch of the number of `AppendEntries` that were sent over each link.
    pub fn appends(&self) -> watch::Receiver<BTreeMap<(Node, Node), u64>> {
        self.state.lock().appends.subscribe()
    }

    /// Waits while a link holds back what is sent over it.
    async fn passes(&self, from: Node, to: Node) {
        let mut held = self.state.lock().held.subscribe();
        let _ = held.wait_for(|held| !held.contains(&(from, to))).await;
    }

    /// Keeps AppendEntries streams from delivering anything, without breaking them.
    pub fn stall_bulk(&self, stalled: bool) {
        self.state.lock().bulk_stalled.send_replace(stalled);
    }

    /// Delays the response to each control message.
    pub fn set_round_trip(&self, round_trip: Duration) {
        self.state.lock().round_trip = round_trip;
    }

    /// Lets only the given number of snapshot frames pass; `None` lets all pass.
    pub fn gate_snapshots(&self, frames: Option<u64>) {
        self.state.lock().snapshot_gate.send_replace(frames);
    }

    pub fn recorded(&self, kind: u32) -> Vec<(Target, Bytes)> {
        let state = self.state.lock();
        state
            .recorded
            .iter()
            .filter(|(_, k, _)| *k == kind)
            .map(|(t, _, p)| (*t, p.clone()))
            .collect()
    }

    /// Returns how often `node` was contacted with anything but a node heartbeat.
    pub fn attempts(&self, node: Node) -> u64 {
        let heartbeats = self.recorded(NODE_HEARTBEAT);
        let state = self.state.lock();
        let is_its = |to: &Target| state.homes.get(&(to.group, to.replica)) == Some(&node);
        state.begun[&node] - heartbeats.iter().filter(|(to, _)| is_its(to)).count() as u64
    }

    fn reach(&self, from: Node, to: Target) -> Result<(Node, Arc<RaftLog<R>>), NetworkError> {
        let mut state = self.state.lock();
        let down = |why: &str| NetworkError::Unreachable(format!("{to:?}: {why}"));
        let node = *state
            .homes
            .get(&(to.group, to.replica))
            .ok_or_else(|| down("no such replica"))?;
        *state.begun.entry(node).or_default() += 1;
        if state.cut.contains(&(from, node)) {
            return Err(down("link cut"));
        }
        let log = state
            .nodes
            .get(&node)
            .and_then(Weak::upgrade)
            .ok_or_else(|| down("node down"))?;
        Ok((node, log))
    }

    fn connected(&self, from: Node, to: Node) -> bool {
        let state = self.state.lock();
        !state.cut.contains(&(from, to)) && state.nodes.get(&to).is_some_and(|n| n.strong_count() > 0)
    }
}

/// One node's end of the [`Hub`].
pub struct Link<R: AsyncRuntime> {
    pub hub: Arc<Hub<R>>,
    pub node: Node,
}

impl<R: AsyncRuntime> Network for Link<R> {
    fn node(&self, target: Target) -> Option<u64> {
        let state = self.hub.state.lock();
        state.homes.get(&(target.group, target.replica)).copied()
    }

    fn append_stream(
        &self,
        target: Target,
        lane: Lane,
        requests: BoxStream<'static, Bytes>,
    ) -> BoxFuture<'static, Result<BoxStream<'static, Result<Bytes, NetworkError>>, NetworkError>> {
        self.hub.opened_streams.fetch_add(1, SeqCst);
        self.hub.lanes.lock().insert(lane);
        let hub = self.hub.clone();
        let from = self.node;
        async move {
            let (to, log) = hub.reach(from, target)?;
            let stalled = hub.state.lock().bulk_stalled.subscribe();
            let passing = hub.clone();
            let requests = requests.then(move |request| {
                let mut stalled = stalled.clone();
                let hub = passing.clone();
                async move {
                    let sent = |appends: &mut BTreeMap<_, u64>| *appends.entry((from, to)).or_default() += 1;
                    hub.state.lock().appends.send_modify(sent);
                    if let Some(frames) = hub.append_frames.lock().as_mut() {
                        frames.push(request.clone());
                    }
                    let _ = stalled.wait_for(|stalled| !stalled).await;
                    hub.passes(from, to).await;
                    request
                }
            });
            // A message that is sent over a cut link is lost, and the connection breaks.
            let sending = hub.clone();
            let requests = requests.take_while(move |_| future::ready(sending.connected(from, to)));
            let responses = log.handle_append(
                target.group,
                target.replica,
                Box::pin(requests),
                Arc::new(|_| true),
            )?;
            drop(log);
            // A link that was cut loses what is under way, in both directions.
            let responses = stream::unfold(Some((responses, hub)), move |state| async move {
                let (mut responses, hub) = state?;
                let response = responses.next().await?;
                let mut held = hub.state.lock().held_responses.subscribe();
                let _ = held.wait_for(|held| !held.contains(&(to, from))).await;
                drop(held);
                if !hub.connected(from, to) || !hub.connected(to, from) {
                    return Some((Err(NetworkError::Unreachable("link cut".into())), None));
                }
                Some((response, Some((responses, hub))))
            });
            Ok(Box::pin(responses) as BoxStream<'static, _>)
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
        async move {
            hub.state.lock().recorded.push((target, kind, payload.clone()));
            if hub.state.lock().lost.contains(&kind) {
                return Err(NetworkError::Timeout(timeout));
            }
            if hub.state.lock().unknown.contains(&kind) {
                return Err(NetworkError::Refused("unknown kind".into()));
            }
            let (to, log) = hub.reach(from, target)?;
            hub.passes(from, to).await;
            let response = log
                .handle_control(target.group, target.replica, kind, payload)
                .await;
            let round_trip = hub.state.lock().round_trip;
            if !round_trip.is_zero() {
                R::sleep(round_trip).await;
            }
            hub.passes(to, from).await;
            if !hub.connected(to, from) {
                return Err(NetworkError::Unreachable("link cut".into()));
            }
            response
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
            let (to, log) = hub.reach(from, target)?;
            let gate = hub.state.lock().snapshot_gate.subscribe();
            let counting = hub.clone();
            let frames = frames.enumerate().then(move |(i, frame)| {
                let mut gate = gate.clone();
                let hub = counting.clone();
                async move {
                    let _ = gate
                        .wait_for(|gate| gate.is_none_or(|frames| (i as u64) < frames))
                        .await;
                    hub.snapshot_frames.send_modify(|frames| *frames += 1);
                    if hub.connected(from, to) {
                        Ok(frame)
                    } else {
                        Err(NetworkError::Unreachable("link cut".into()))
                    }
                }
            });
            // Whatever follows the first error is lost.
            let frames = frames.scan(false, |broken, frame| {
                let out = (!*broken).then_some(frame);
                *broken |= matches!(&out, Some(Err(_)));
                future::ready(out)
            });
            let response = log
                .handle_snapshot(target.group, target.replica, header, Box::pin(frames))
                .await;
            if !hub.connected(to, from) {
                return Err(NetworkError::Unreachable("link cut".into()));
            }
            response
        }
        .boxed()
    }
}
