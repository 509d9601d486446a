//! Detects a data directory that was rolled back to an earlier state (IDS-5).
//!
//! Raft relies on a replica never forgetting what it has synced. A replica that was restored from a disk image has
//! forgotten its latest state, and can't detect that by itself. So each node numbers its starts (*incarnations*), and
//! its peers remember the numbers. A node *admits* a peer, and exchanges data with it, only after it has compared each
//! side's starts with what the other side remembers.
//!
//! A start is counted only when the node is about to work with a peer. So a directory that hasn't counted a start since
//! its rollback has done no harm yet, and it is enough that its own node stops. A directory that has counted a start
//! since its rollback has helped to write a new history, and the history from before the rollback is abandoned. In that
//! case the node that remembers the abandoned history stops, because its replicas may hold the only copy of the writes
//! in that history.
//!
//! A directory that the node has replaced by another directory is outdated too, but its replicas aren't members of
//! their groups any more. So it can rejoin like an empty directory.

mod file;
mod history;
#[cfg(test)]
mod tests;
mod yielded;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use quorate_fault::mutant;
use quorate_proto::internal::{HelloRequest, HelloResponse, NodeAddress};
use quorate_runtime::{Clock as _, SystemClock};
use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, watch};

pub use self::file::{Conflict, StartError, accept_rollback};
use self::file::{Known, Stored};
use self::history::{History, Standing};
use crate::identity::{DataDir, Identity, IdentityError};
use crate::instance::ClusterInstance;
use crate::peers::Peers;

/// The starts that a node reports in its response to `Hello`. Everything in it is already on the node's disk.
#[derive(Debug, Serialize, Deserialize)]
struct Report {
    own: History,
    /// The histories that the responding node knows: only the caller's, or those of all nodes if the caller asked for
    /// them.
    peers: Known,
}

/// The starts of this node and of its peers.
#[derive(Debug)]
pub struct Incarnations {
    dir: Arc<DataDir>,
    state: Mutex<State>,
    /// Held while the file is written.
    writing: Mutex<()>,
    /// Notified when something should be stored.
    changed: Notify,
    /// Becomes `true` after the first round of probes in which some peer agrees with this directory, or no peer
    /// responds.
    unopposed: watch::Sender<bool>,
    has_yielded: AtomicBool,
}

#[derive(Debug, Default)]
struct State {
    /// The content of the file on disk.
    stored: Stored,
    /// The newest reports of the peers.
    reported: Known,
    /// The peers that have stored the start of this process.
    confirmed: BTreeSet<u64>,
    /// Whether the start of this process is on disk.
    is_counted: bool,
    /// How many batches the log had written at the last probe. `is_tick_due` says whether the log's growth still has to
    /// be stored as a tick of the incarnation.
    batches: u64,
    is_tick_due: bool,
    /// Peers that are admitted as soon as the start of this process is on disk.
    waiting: BTreeSet<u64>,
    /// The peers that are refused, remembered so that each refusal is logged once.
    refused: BTreeMap<u64, Refusal>,
    has_conflict: bool,
}

/// Why nothing is exchanged with a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
enum Refusal {
    #[error(
        "a peer belongs to another cluster instance; check the peers list, and whether it has an old disk"
    )]
    OtherInstance,
    #[error(
        "a peer has bootstrapped a second cluster, probably because it started without its data. Keep the data \
         directory of this node; the log of that peer says what to do"
    )]
    SecondCluster,
    #[error("a peer and this node differ by a recovery; if that lasts, run `quorate cluster recover` again")]
    Recovering,
    #[error(
        "node {0} answers at the address of a peer; correct the peers list, or the DNS record of that peer"
    )]
    OtherNode(u64),
    #[error(
        "the data directory of a peer is older than what this node has seen of it; its log says what to do"
    )]
    Behind,
    #[error(
        "node {0} was restored to an older state while a peer was away, and the cluster went on from there; that \
         peer may hold the only copy of acknowledged writes"
    )]
    Forked(u64),
}

/// The result of checking the response of one peer.
enum Outcome {
    /// The peer isn't bound to a cluster yet, so it can't have been rolled back.
    Empty,
    Agrees,
    Refused(Refusal),
    /// The operator has accepted this node's rollback, but the peer still remembers the later state.
    NotYetAccepted,
    /// The peer knows that this node has since run with another directory.
    KnowsSuccessor,
}

impl Incarnations {
    /// Reads the starts that a locked data directory remembers. Fails if a conflict is stored there, except for
    /// `Conflict::Replaced`, with which the node can rejoin.
    pub(crate) fn open(dir: Arc<DataDir>) -> Result<Incarnations, StartError> {
        let stored = Stored::read(&dir)?;
        if let Some(conflict) = stored
            .conflict
            .clone()
            .filter(|found| *found != Conflict::Replaced)
        {
            return Err(conflict.refusing(&dir));
        }
        let state = State {
            reported: stored.peers.clone(),
            stored,
            ..State::default()
        };
        Ok(Incarnations {
            has_yielded: AtomicBool::new(yielded::exists(&dir)?),
            dir,
            state: Mutex::new(state),
            writing: Mutex::default(),
            changed: Notify::new(),
            unopposed: watch::Sender::new(false),
        })
    }

    /// Records the meta replica that the directory is bound to. The state of an earlier binding is discarded.
    pub(crate) fn bound_to(&self, identity: &Identity) {
        let directory = identity.meta_replica.unwrap_or_default();
        let mut state = self.state.lock();
        if state.stored.own.directory != directory {
            *state = State::default();
            state.stored.own = History::of(directory);
        }
    }

    /// Whether the node has run with another directory since it last used this one.
    pub(crate) fn is_replaced(&self) -> bool {
        self.state.lock().stored.conflict == Some(Conflict::Replaced)
    }

    /// Whether this node has *yielded*: it serves no requests, because its cluster was bootstrapped although an earlier
    /// cluster exists.
    pub(crate) fn has_yielded(&self) -> bool {
        self.has_yielded.load(Ordering::Relaxed)
    }

    /// Returns the path of the file that keeps this node from serving. Returns `None` if the node hasn't yielded, or if
    /// a recovery has chosen its cluster since it yielded.
    pub(crate) fn yield_file(&self, own: &ClusterInstance) -> Option<PathBuf> {
        let has_yielded = self.has_yielded() && own.began_empty_ms().is_some();
        has_yielded.then(|| self.dir.path().join(yielded::FILE))
    }

    /// Yields to an earlier cluster if a responding peer belongs to one. This function then records a *claim* on that
    /// peer's behalf, which says that this node is a member of the earlier cluster. It also stores on disk that this
    /// node has yielded.
    ///
    /// A node that requires credentials and has no certificates ignores the claims that peers send. Such a node can
    /// trust a response, though, because it has dialled the peer itself.
    async fn yield_to_earlier(
        &self,
        own: &ClusterInstance,
        peers: &Peers,
        responses: &BTreeMap<u64, HelloResponse>,
    ) {
        if let Some(file) = self.yield_file(own)
            && tokio::fs::try_exists(file).await.is_ok_and(|exists| !exists)
        {
            self.has_yielded.store(false, Ordering::Relaxed);
        }
        let has_yielded = self.has_yielded();
        let now_ms = SystemClock.now_ms();
        let yields = |theirs: &ClusterInstance| own.yields_to(theirs, has_yielded, now_ms);
        for (node, response) in responses
            .iter()
            .filter(|(node, response)| response.node_id == **node)
        {
            if let Some((theirs, peer)) = ClusterInstance::of_peer(response)
                .filter(yields)
                .zip(peers.info(*node))
            {
                let by = NodeAddress {
                    node_id: peer.id,
                    grpc: peer.grpc,
                    start_count: 0,
                };
                peers.note_claim(by, theirs);
            }
        }
        if !has_yielded && peers.claim().is_some_and(|claim| yields(&claim.instance)) {
            let dir = self.dir.clone();
            let write = move || yielded::write(&dir).map_err(|error| error.to_string());
            let written = tokio::task::spawn_blocking(write).await;
            match written.unwrap_or_else(|error| Err(error.to_string())) {
                Ok(()) => self.has_yielded.store(true, Ordering::Relaxed),
                Err(error) => tracing::error!(error, "can't store that this cluster has yielded to another"),
            }
        }
    }

    /// Returns the number that this start will get. Must be called before the first call of `compare`.
    pub(crate) fn next_count(&self) -> u64 {
        self.state.lock().stored.own.count().saturating_add(1)
    }

    /// The random ids of this node's last starts, which only members know.
    pub(crate) fn last_ids(&self) -> Vec<u64> {
        self.state.lock().stored.own.last_ids().collect()
    }

    /// Whether `node` has reported a start with one of these ids.
    pub(crate) fn knows_any(&self, node: u64, ids: &[u64]) -> bool {
        let state = self.state.lock();
        let known = state.reported.current.get(&node);
        known.is_some_and(|known| known.last_ids().any(|id| ids.contains(&id)))
    }

    /// Returns the encoded report for a caller of `Hello`. The starts of third nodes are included only when the caller
    /// needs them to admit this node, because that part of the report grows with the cluster.
    pub(crate) fn report(&self, request: &HelloRequest) -> Bytes {
        let state = self.state.lock();
        let own = state.stored.own.clone();
        let known = &state.stored.peers;
        let mut peers = Known::default();
        if request.all_starts {
            peers.clone_from(known);
        } else if let Some(caller) = known.current.get(&request.node_id) {
            peers.current.insert(request.node_id, caller.clone());
        }
        let report = Report { own, peers };
        // Numbers and lists can always be encoded.
        postcard::to_vec(&report).unwrap_or_default().into()
    }

    /// Admits and refuses peers by their responses to one probe of all peers. Probes must not overlap, because a late
    /// response would look like a directory that was rolled back. `batches` is the number of batches that the log has
    /// written.
    pub(crate) async fn compare(
        self: &Arc<Self>,
        identity: &Identity,
        peers: &Peers,
        responses: &BTreeMap<u64, HelloResponse>,
        batches: u64,
    ) -> Result<(), StartError> {
        if peers.is_removed(identity.node_id) {
            let node = identity.node_id;
            return Err(self.refuse(peers, Conflict::Removed { node }).await);
        }
        let own = identity.member_of();
        let now_ms = SystemClock.now_ms();
        self.yield_to_earlier(&own, peers, responses).await;
        if let Some(nodes) = other_majority(&own, responses, peers.nodes().len(), now_ms) {
            let dir = self.dir.path().to_path_buf();
            return Err(StartError::OtherInstance { dir, nodes });
        }
        let compared = self.state.lock().compare(identity, peers, responses, batches);
        match compared {
            Ok(true) => self.changed.notify_one(),
            Ok(false) => {}
            Err(conflict) => return Err(self.refuse(peers, conflict).await),
        }
        let state = self.state.lock();
        let agrees = |node| matches!(state.refused.get(node), None | Some(Refusal::Recovering));
        if responses.is_empty() || responses.keys().any(agrees) {
            self.unopposed.send_replace(true);
        }
        Ok(())
    }

    /// Waits until a round of probes ends in which some peer agrees with this directory, or no peer responds. Until
    /// then the directory may be the wrong one, and not even a `local` read should see it.
    pub async fn unopposed(&self) {
        // This can't fail, because the sender lives as long as `self`.
        let _ = self.unopposed.subscribe().wait_for(|is| *is).await;
    }

    /// Ends all exchange with peers, and keeps the node from starting again. Returns the error with which the node has
    /// to stop.
    pub async fn refuse(self: &Arc<Self>, peers: &Peers, conflict: Conflict) -> StartError {
        {
            let mut state = self.state.lock();
            state.has_conflict = true;
            peers.admit_none();
        }
        let incarnations = self.clone();
        let found = conflict.clone();
        let stored =
            tokio::task::spawn_blocking(move || incarnations.store(|next| next.conflict = Some(found)));
        if let Ok(Err(error)) = stored.await {
            tracing::error!(%error, "can't store that this node must not start again");
        }
        conflict.refusing(&self.dir)
    }

    /// Stores this start as soon as a peer agrees, and afterwards stores a tick whenever the log has grown. A failed
    /// write is retried after the next probe, so that a shortage of file descriptors or disk space doesn't stop the
    /// node. Retrying is safe, because the peers don't learn of a change until it is stored.
    pub async fn run(self: Arc<Self>, peers: Arc<Peers>) {
        let mut has_failed = false;
        loop {
            self.changed.notified().await;
            let incarnations = self.clone();
            let peers = peers.clone();
            let Ok(stored) = tokio::task::spawn_blocking(move || incarnations.advance(&peers)).await else {
                return;
            };
            if let (Err(error), false) = (&stored, std::mem::replace(&mut has_failed, stored.is_err())) {
                tracing::error!(%error, "can't store this node's incarnation number; it is tried again");
            }
        }
    }

    /// Stores what has changed, and then admits the peers that were waiting for this node's start to be on disk.
    fn advance(&self, peers: &Peers) -> Result<(), IdentityError> {
        let is_confirmed = peers
            .others()
            .iter()
            .all(|node| self.state.lock().confirmed.contains(node));
        let (is_counted, is_awaited, is_tick_due, reported) = {
            let mut state = self.state.lock();
            let is_awaited = !state.waiting.is_empty() && !state.has_conflict;
            let is_tick_due = std::mem::take(&mut state.is_tick_due);
            (state.is_counted, is_awaited, is_tick_due, state.reported.clone())
        };
        self.store(|next| {
            next.peers = reported;
            if is_confirmed {
                next.own.trim();
            }
            if is_tick_due {
                next.own.tick();
            } else if is_awaited && !is_counted {
                next.own.start(rand::random(), SystemClock.now_ms());
            }
        })
        .inspect_err(|_| self.state.lock().is_tick_due |= is_tick_due)?;
        let mut state = self.state.lock();
        if is_awaited && !state.has_conflict {
            state.is_counted = true;
            for node in std::mem::take(&mut state.waiting) {
                peers.admit(node, true);
            }
        }
        Ok(())
    }

    /// Writes a change to the file, and only then makes it visible to peers. Otherwise a power cut would look like a
    /// restored image.
    fn store(&self, change: impl FnOnce(&mut Stored)) -> Result<(), IdentityError> {
        let _writing = self.writing.lock();
        let before = self.state.lock().stored.clone();
        let mut next = before.clone();
        change(&mut next);
        if next != before {
            next.write(&self.dir)?;
            self.state.lock().stored = next;
        }
        Ok(())
    }
}

impl State {
    /// Admits and refuses peers by their responses, and returns whether something should be stored.
    fn compare(
        &mut self,
        identity: &Identity,
        peers: &Peers,
        responses: &BTreeMap<u64, HelloResponse>,
        batches: u64,
    ) -> Result<bool, Conflict> {
        // All responses are checked before any peer is admitted, because a later one may reveal a conflict.
        let mut outcomes = Vec::new();
        for (node, response) in responses {
            outcomes.push((*node, self.outcome(identity, *node, response)?));
        }
        if is_replaced(identity, peers, &outcomes) {
            return Err(Conflict::Replaced);
        }
        let is_held = self.has_conflict || outcomes.iter().any(|(_, o)| matches!(o, Outcome::NotYetAccepted));
        for (node, outcome) in outcomes {
            if let Outcome::Refused(refusal) = outcome {
                peers.admit(node, false);
                self.waiting.remove(&node);
                if self.refused.insert(node, refusal) != Some(refusal) {
                    tracing::error!(node, "{refusal}");
                }
            } else if !is_held {
                self.refused.remove(&node);
                if self.is_counted || matches!(outcome, Outcome::Empty) {
                    peers.admit(node, true);
                } else {
                    self.waiting.insert(node);
                }
            }
        }
        self.reported.retire(|node| peers.is_removed(node));
        self.refused.retain(|node, _| !peers.is_removed(*node));
        self.confirmed.retain(|node| !peers.is_removed(*node));
        self.is_tick_due |= std::mem::replace(&mut self.batches, batches) != batches && self.is_counted;
        Ok(self.is_tick_due || !self.waiting.is_empty() || self.reported != self.stored.peers)
    }

    fn outcome(
        &mut self,
        identity: &Identity,
        node: u64,
        response: &HelloResponse,
    ) -> Result<Outcome, Conflict> {
        if response.node_id != node {
            return Ok(Outcome::Refused(Refusal::OtherNode(response.node_id)));
        }
        if response.cluster_id.is_empty() {
            return Ok(Outcome::Empty);
        }
        if let Some(refusal) = refusal_of(&identity.member_of(), response, SystemClock.now_ms()) {
            return Ok(Outcome::Refused(refusal));
        }
        // Older versions report no starts, and count as agreeing.
        let report = postcard::from_bytes::<Report>(&response.starts).ok();
        let Some(Report {
            own: theirs,
            mut peers,
        }) = report.filter(|_| !are_ignored())
        else {
            return Ok(Outcome::Agrees);
        };
        let own = &self.stored.own;
        let known = peers.current.get(&identity.node_id);
        if self.is_counted && known.is_some_and(|known| own.is_same_start(known)) {
            self.confirmed.insert(node);
        }
        let mut outcome = match known.map_or(Standing::Current, |known| own.standing(known)) {
            Standing::Current => Outcome::Agrees,
            Standing::Behind if own.accepts_rollback => Outcome::NotYetAccepted,
            Standing::Behind => match peers.replaced_standing(identity.node_id, own) {
                None => return Err(Conflict::Behind { seen_by: node }),
                Some(Standing::Forked) => {
                    let node = identity.node_id;
                    return Err(Conflict::PeerForked { node });
                }
                Some(Standing::Current | Standing::Behind) => Outcome::KnowsSuccessor,
            },
            Standing::Forked => Outcome::Refused(Refusal::Forked(identity.node_id)),
        };
        // The histories of third nodes are compared too, because the restored node itself may be down by now, or have
        // another disk.
        for (third, reported) in peers.all() {
            match self.reported.of(third, reported.directory) {
                Some(known) if known.is_lost_to(reported) => {
                    return Err(Conflict::PeerForked { node: third });
                }
                Some(known) if reported.is_lost_to(known) => {
                    outcome = Outcome::Refused(Refusal::Forked(third))
                }
                _ => {}
            }
        }
        let known = self.reported.current.get(&node);
        match known.map_or(Standing::Current, |known| theirs.standing(known)) {
            Standing::Current => {}
            Standing::Behind if theirs.accepts_rollback => {
                tracing::warn!(
                    node,
                    "a peer goes on from an older state, as the operator has accepted"
                );
            }
            Standing::Behind => return Ok(Outcome::Refused(Refusal::Behind)),
            Standing::Forked => return Err(Conflict::PeerForked { node }),
        }
        if matches!(outcome, Outcome::Refused(_)) {
            peers.replaced.clear();
        }
        self.reported.learn(node, theirs, peers.replaced);
        Ok(outcome)
    }
}

/// Returns the reason why a node of the cluster instance `own` must exchange nothing with this peer, or `None` if there
/// is no such reason.
fn refusal_of(own: &ClusterInstance, response: &HelloResponse, now_ms: i64) -> Option<Refusal> {
    let theirs = &ClusterInstance::of_peer(response)?;
    if own == theirs {
        None
    } else if own.differs_by_recovery(theirs) {
        // A recovery is probably under way. The survivors of a lost majority get their new origin one after another, so
        // their origins differ for a while.
        Some(Refusal::Recovering)
    } else if theirs.yields_to(own, response.has_yielded, now_ms) {
        Some(Refusal::SecondCluster)
    } else {
        Some(Refusal::OtherInstance)
    }
}

/// Returns the nodes of another cluster instance, if they are more than half of all `nodes` and their instance doesn't
/// yield to `own`.
fn other_majority(
    own: &ClusterInstance,
    responses: &BTreeMap<u64, HelloResponse>,
    nodes: usize,
    now_ms: i64,
) -> Option<Vec<u64>> {
    let mut instances: BTreeMap<ClusterInstance, Vec<u64>> = BTreeMap::new();
    for (node, response) in responses {
        let is_other =
            |_: &ClusterInstance| refusal_of(own, response, now_ms) == Some(Refusal::OtherInstance);
        if let Some(theirs) = ClusterInstance::of_peer(response).filter(is_other) {
            instances.entry(theirs).or_default().push(*node);
        }
    }
    instances.into_values().find(|members| members.len() * 2 > nodes)
}

/// Whether the cluster has given this node new replicas since it last ran with this directory. The member list shows
/// the new replicas even if the node was stopped before it could use them. A node that reaches no member doesn't count
/// as replaced, so that its samples can still be exported.
fn is_replaced(identity: &Identity, peers: &Peers, outcomes: &[(u64, Outcome)]) -> bool {
    let listed = peers.member_list();
    let listed = listed.and_then(|member_list| member_list.meta_replicas.get(&identity.node_id).copied());
    outcomes.iter().any(|(_, outcome)| match outcome {
        Outcome::KnowsSuccessor => true,
        Outcome::Agrees => listed > identity.meta_replica && !are_ignored(),
        Outcome::Empty | Outcome::Refused(_) | Outcome::NotYetAccepted => false,
    })
}

/// Whether the comparison of starts is skipped. It is skipped while one of these planted bugs is active, because it
/// would hide the bug from the checker that has to catch it.
fn are_ignored() -> bool {
    let planted = [
        mutant!("rollback_unnoticed"),
        mutant!("contradiction_ignored"),
        mutant!("origin_ignored"),
        mutant!("founds_over_data"),
        mutant!("wiped_keeps_id"),
    ];
    planted.contains(&true)
}
