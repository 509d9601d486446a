//! Gets read indexes from the leaders, with one call for all groups that a node leads.
//!
//! A read index is the log index that a replica must have applied before a read. The read then sees every write that
//! was acknowledged before it began, and everything that any earlier response has shown.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::TryStreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use parking_lot::Mutex;
use quorate_api::ApiError;
use quorate_fault::mutant;
use quorate_proto::ErrorCode;
use quorate_proto::internal::peer_client::PeerClient;
use quorate_proto::internal::{GroupAllegiance, GroupReadIndex, ReadIndexRequest, ReadIndexResponse};
use quorate_raft_log::{GroupStatus, LastVote, ReadError, ReplicaId, Role};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Status, Streaming};

use super::leaders::Leaders;
use super::replicas::Replicas;
use crate::exchange::Exchanges;
use crate::leader_call::retry;
use crate::peers::{Peers, Purpose, response_within};

/// The timeout of each task that `hurry` spawns. In such a task, a replica that is behind a read index asks its leader
/// for the entries that the leader is holding back, and waits for them.
const HURRY_FOR: Duration = Duration::from_millis(20);
/// The number of attempts for a group that has lost its quorum as far as this node knows. There are several attempts,
/// because other nodes may still reach a majority of the group.
const LOST_ATTEMPTS: u32 = 3;
/// How long to look for the leader of a group that has no replica on this node. Without a local replica, the node can't
/// tell that the quorum is lost, so it gives up after this time.
const LEADER_WITHIN: Duration = Duration::from_secs(3);
/// The timeout of a single call to a leader. The call is then retried, because leadership may have moved.
const CALL_TIMEOUT: Duration = Duration::from_millis(1_000);

/// The timeout for a node that serves only as a *witness*. A witness is asked which leaders its replicas follow. Its
/// answer can confirm this node's leadership, which saves a round of heartbeats.
const WITNESS_WITHIN: Duration = Duration::from_millis(20);

/// The maximum number of requests that wait to be sent on the stream to a peer, and that the peer serves concurrently.
const MAX_PENDING: usize = 256;

fn millis(timeout: Duration) -> u32 {
    u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX)
}

/// Whether this replica leads, and a majority of the voters has all committed entries. Voters for which `lost` is true
/// don't count toward that majority.
fn has_copies_without(status: &GroupStatus, lost: impl Fn(ReplicaId) -> bool) -> bool {
    let has_all = |voter: &&ReplicaId| {
        let matched = status.matched.get(voter).copied().flatten();
        let is_current = **voter == status.replica || matched >= status.committed.map(|at| at.index);
        !lost(**voter) && (is_current || mutant!("lagging_quorum_admits"))
    };
    let is_majority = |voters: &Vec<ReplicaId>| voters.iter().filter(has_all).count() * 2 > voters.len();
    status.role == Role::Leader && status.voters.iter().all(is_majority)
}

/// Asks leaders for read indexes.
pub struct ReadIndexes {
    replicas: Arc<Replicas>,
    leaders: Arc<Leaders>,
    peers: Arc<Peers>,
    streams: Exchanges<ReadIndexRequest, ReadIndexResponse>,
}

impl ReadIndexes {
    /// Asks the nodes that `leaders` names.
    pub fn new(replicas: Arc<Replicas>, leaders: Arc<Leaders>, peers: Arc<Peers>) -> ReadIndexes {
        ReadIndexes {
            replicas,
            leaders,
            streams: Exchanges::new(peers.clone(), Purpose::Read),
            peers,
        }
    }

    /// Fails while another cluster claims this node as its member. The other cluster may be the one with the data, and
    /// clients could mistake an empty result from this cluster for the true answer.
    pub fn check_only_cluster(&self) -> Result<(), ApiError> {
        let why = self.leaders.gate.second_cluster();
        why.map_or(Ok(()), |why| Err(ApiError::new(ErrorCode::Starting, why)))
    }

    /// Returns the read index of every group in `wanted`. Retries through changes of leadership, until the deadline or
    /// until a group turns out to have no majority.
    pub async fn get(&self, wanted: &[u32], deadline: Instant) -> Result<BTreeMap<u32, u64>, ApiError> {
        let started = Instant::now();
        let found = &Mutex::new(BTreeMap::new());
        let missing = || {
            let found = found.lock();
            wanted
                .iter()
                .copied()
                .filter(|group| !found.contains_key(group))
                .collect::<Vec<u32>>()
        };
        let attempt = |_| async move {
            let (some, failure) = self.try_once(&missing(), CALL_TIMEOUT).await;
            found.lock().extend(some);
            failure.map_or(Ok(()), Err)
        };
        let hopeless = |attempt: u32, failure: &ApiError| {
            let missing = missing();
            if attempt + 1 >= LOST_ATTEMPTS
                && let Some(error) = missing.iter().find_map(|group| self.leaders.no_quorum(*group))
            {
                return Some(error);
            }
            let is_blind = missing.iter().any(|group| self.replicas.get(*group).is_none());
            (is_blind && started.elapsed() >= LEADER_WITHIN).then(|| failure.clone())
        };
        retry(deadline.into(), attempt, hopeless).await?;
        let found = std::mem::take(&mut *found.lock());
        self.hurry(&found);
        Ok(found)
    }

    /// Makes all local replicas that are behind their read index ask for their entries now, in parallel. Otherwise the
    /// delays would add up, because a query waits for its groups one after another.
    fn hurry(&self, found: &BTreeMap<u32, u64>) {
        for (&group, &index) in found {
            if let Some(replica) = self.replicas.get(group)
                && replica.group().applied().is_none_or(|at| at.index < index)
            {
                tokio::spawn(async move { replica.group().wait_applied(index, HURRY_FOR).await });
            }
        }
    }

    /// Tries once for each group, and returns the read indexes that were found and the first failure.
    pub async fn try_once(
        &self,
        wanted: &[u32],
        timeout: Duration,
    ) -> (BTreeMap<u32, u64>, Option<ApiError>) {
        self.try_once_without(None, wanted, timeout).await
    }

    /// Like `try_once`. If `without_node` is given, a group also fails unless a majority of its voters has all
    /// committed entries. The voter on that node doesn't count toward the majority.
    pub(crate) async fn try_once_without(
        &self,
        without_node: Option<u64>,
        wanted: &[u32],
        timeout: Duration,
    ) -> (BTreeMap<u32, u64>, Option<ApiError>) {
        let mut by_node: BTreeMap<u64, Vec<u32>> = BTreeMap::new();
        let mut failure = None;
        for &group in wanted {
            match self.leaders.node_or_guess(group) {
                Some(node) => by_node.entry(node).or_default().push(group),
                None => {
                    failure.get_or_insert_with(|| self.leaders.no_leader(group));
                }
            }
        }
        let led_here = by_node.remove(&self.peers.own()).unwrap_or_default();
        let mut calls = by_node;
        // If possible, a node that is asked for read indexes anyway also serves as the witness. For each group that
        // this node leads, the witness says which leader its own replica follows.
        let witness = calls.keys().next().copied();
        let witness = witness.filter(|_| !led_here.is_empty()).or_else(|| {
            let mut others = self.peers.others().into_iter();
            others.find(|node| !led_here.is_empty() && self.peers.reachable(*node) && self.is_near(*node))
        });
        if let Some(witness) = witness {
            calls.entry(witness).or_default();
        }
        let calls = calls.into_iter().map(|(node, groups)| {
            let followed = if witness == Some(node) {
                led_here.clone()
            } else {
                Vec::new()
            };
            // A node that is only a witness gets a short timeout, because this node can confirm its leadership with a
            // round of heartbeats instead.
            let timeout = if groups.is_empty() {
                timeout.min(WITNESS_WITHIN)
            } else {
                timeout
            };
            self.ask(node, groups, followed, without_node, timeout)
        });
        let mut found = BTreeMap::new();
        let mut responses = Vec::new();
        let mut allegiances = Vec::new();
        for reply in futures_util::future::join_all(calls).await {
            match reply {
                Ok(reply) => {
                    responses.extend(reply.groups);
                    allegiances.extend(reply.allegiances);
                }
                Err((asked, _)) if asked.is_empty() => {}
                Err((asked, e)) => {
                    // Forget the leader hints, because the node may be dead and replaced as leader. Without a local
                    // replica, nothing else would reveal the change.
                    asked.iter().for_each(|group| self.leaders.hint(*group, None));
                    failure.get_or_insert(e);
                }
            }
        }
        if !led_here.is_empty() {
            let request = ReadIndexRequest {
                groups: led_here,
                timeout_ms: millis(timeout),
                allegiances,
                without_node,
                ..ReadIndexRequest::default()
            };
            responses.extend(self.answer(request).await.groups);
        }
        for group in responses {
            if group.code.is_empty() {
                found.insert(group.group, group.index);
                continue;
            }
            // Update the leader hint. If the response names no leader, this removes the hint, which has turned out to
            // be wrong.
            self.leaders.hint(group.group, group.leader_node);
            let code = match ErrorCode::from_name(&group.code).unwrap_or(ErrorCode::Internal) {
                // Treat this as a missing leader, so that it is retried. The other voters may have replaced that leader
                // without its knowledge.
                ErrorCode::NoQuorum => ErrorCode::NoLeader,
                code => code,
            };
            failure.get_or_insert(ApiError::new(code, group.message));
        }
        (found, failure)
    }

    /// Whether `node` is near enough to respond in time as a witness.
    fn is_near(&self, node: u64) -> bool {
        self.peers
            .round_trip(node)
            .is_none_or(|round_trip| round_trip < WITNESS_WITHIN)
    }

    /// Asks another node for the read indexes of `groups`, and which leaders it follows in the groups `followed`. An
    /// error is returned together with `groups`.
    async fn ask(
        &self,
        node: u64,
        groups: Vec<u32>,
        followed: Vec<u32>,
        without_node: Option<u64>,
        timeout: Duration,
    ) -> Result<ReadIndexResponse, (Vec<u32>, ApiError)> {
        let request = ReadIndexRequest {
            allegiances: self.last_votes(&groups),
            groups: groups.clone(),
            timeout_ms: millis(timeout),
            followed,
            without_node,
            sequence: 0,
        };
        let asked = async {
            if let Some(reply) = self.request_on_stream(node, &request).await {
                return Ok(reply);
            }
            // Fall back to a single call. Older versions have no stream, and only a call reports why a node refuses.
            let call = |mut peer: PeerClient<Channel>, request| async move { peer.read_index(request).await };
            self.peers.call(node, Purpose::Read, request, timeout, call).await
        };
        let response = response_within(timeout, asked).await.map_err(|status| {
            let what = format!("read index from node {node}: {}", status.message());
            (groups, ApiError::new(ErrorCode::NoLeader, what))
        })?;
        // Update the leader hints, because the responding node may be a follower that has asked its leader. Releases
        // before 0.7 don't name the leader's node.
        for found in response.groups.iter().filter(|found| found.code.is_empty()) {
            if found.leader_node.is_some() && found.leader_node != self.leaders.node(found.group) {
                self.leaders.hint(found.group, found.leader_node);
            }
        }
        Ok(response)
    }

    /// Sends a request on the stream to `node`, and returns `None` if that fails. A response carries the sequence
    /// number of its request, so a late one isn't mistaken for another (RDS-1).
    async fn request_on_stream(&self, node: u64, request: &ReadIndexRequest) -> Option<ReadIndexResponse> {
        let open = |peers: &Peers, channel: Channel, requests: ReceiverStream<ReadIndexRequest>| {
            let request = peers.request(requests, None);
            async move { PeerClient::new(channel).read_indexes(request).await }
        };
        let numbered = |reply: ReadIndexResponse| [(reply.sequence, reply)];
        let stream = self.streams.with(node, MAX_PENDING, open, numbered).ok()?;
        let reply = stream.try_request(|sequence| ReadIndexRequest {
            sequence,
            ..request.clone()
        });
        reply.await.ok()
    }

    /// Serves the requests of a peer's stream.
    pub fn serve(
        self: Arc<Self>,
        requests: Streaming<ReadIndexRequest>,
    ) -> BoxStream<'static, Result<ReadIndexResponse, Status>> {
        let responses = requests.map_ok(move |request| {
            let indexes = self.clone();
            async move { Ok(indexes.answer(request).await) }
        });
        Box::pin(responses.try_buffer_unordered(MAX_PENDING))
    }

    /// Returns which leader the local replica of each of `groups` follows at this moment.
    fn last_votes(&self, groups: &[u32]) -> Vec<GroupAllegiance> {
        let of = |group: &u32| {
            let vote = self.replicas.get(*group)?.group().last_vote()?;
            Some(GroupAllegiance {
                group: *group,
                replica: vote.replica,
                term: vote.term,
                leader: vote.leader,
            })
        };
        groups.iter().filter_map(of).collect()
    }

    /// Responds with the read index of each group in `request.groups`, and with the leader that this node's replica
    /// follows in each group in `request.followed`.
    pub fn answer(&self, request: ReadIndexRequest) -> BoxFuture<'_, ReadIndexResponse> {
        Box::pin(async move {
            let timeout = Duration::from_millis(request.timeout_ms.into());
            let others = &request.allegiances;
            let groups = request.groups.into_iter().map(|group| async move {
                let reply = self.serve_one(group, others, timeout).await;
                match request.without_node.filter(|_| reply.code.is_empty()) {
                    Some(node) => self.require_copies(reply, node),
                    None => reply,
                }
            });
            ReadIndexResponse {
                sequence: request.sequence,
                allegiances: self.last_votes(&request.followed),
                groups: futures_util::future::join_all(groups).await,
            }
        })
    }

    /// Turns a successful response into a failure unless a majority of the voters has all committed entries. The voter
    /// on `node` doesn't count toward that majority.
    fn require_copies(&self, mut reply: GroupReadIndex, node: u64) -> GroupReadIndex {
        let status = self
            .replicas
            .get(reply.group)
            .map(|replica| replica.group().status());
        let is_on_node = |replica| {
            let view = self.leaders.view.get();
            view.and_then(|view| view.node_of(reply.group, replica))
                .is_none_or(|held| held == node)
        };
        if !status.is_some_and(|status| has_copies_without(&status, is_on_node)) {
            reply.code = ErrorCode::TooStale.name().into();
            reply.message = format!("{} may need node {node}", self.replicas.describe(reply.group));
        }
        reply
    }

    async fn serve_one(&self, group: u32, others: &[GroupAllegiance], timeout: Duration) -> GroupReadIndex {
        let mut reply = GroupReadIndex {
            group,
            ..GroupReadIndex::default()
        };
        let Some(replica) = self.replicas.get(group) else {
            reply.code = ErrorCode::NotLeader.name().into();
            reply.message = format!("this node holds no replica of {}", self.replicas.describe(group));
            return reply;
        };
        let others = others.iter().filter(|other| other.group == group);
        let others = others.map(|other| LastVote {
            replica: other.replica,
            term: other.term,
            leader: other.leader,
        });
        let others: Vec<LastVote> = others.collect();
        if let Some(index) = replica.group().read_index_with(&others) {
            reply.index = index;
            reply.leader_node = Some(self.peers.own());
            return reply;
        }
        match replica.group().read_index(timeout).await {
            Ok(index) => (reply.index, reply.leader_node) = (index, self.leaders.node(group)),
            Err(error) => {
                let error = read_index_error(&error);
                reply.code = error.code.name().into();
                reply.message = format!("{}: {}", replica.describe(), error.message);
                reply.leader_node = self.leaders.node(group).filter(|node| *node != self.peers.own());
            }
        }
        reply
    }
}

fn read_index_error(error: &ReadError) -> ApiError {
    let code = match error {
        ReadError::NotLeader { .. } | ReadError::Stalled => ErrorCode::NotLeader,
        ReadError::QuorumLost(_) => return ApiError::no_quorum(error),
        // No majority responded within the timeout of one call. This is reported as a timeout, because the next call
        // may succeed.
        ReadError::NoQuorum(_) => ErrorCode::Timeout,
        ReadError::Unreachable(_) | ReadError::Stopped(_) => ErrorCode::NoLeader,
    };
    ApiError::new(code, error.to_string())
}

#[cfg(test)]
mod tests {
    use quorate_raft_log::LogPosition;

    use super::*;

    #[test]
    fn a_leader_without_a_quorum_gives_advice() {
        let error = read_index_error(&ReadError::QuorumLost(Duration::from_secs(7)));

        assert_eq!(error.code, ErrorCode::NoQuorum);
        assert!(error.message.contains("`quorate cluster status`"), "{error}");
    }

    #[test]
    fn a_voter_that_lags_is_no_second_copy() {
        let leader = |matched| GroupStatus {
            group: 1,
            replica: 1,
            role: Role::Leader,
            term: 1,
            leader: Some(1),
            last_log: Some(9),
            committed: Some(LogPosition { term: 1, index: 9 }),
            applied: None,
            snapshot: None,
            purged: None,
            voters: vec![vec![1, 2, 3]],
            learners: Vec::new(),
            matched: [(2, Some(matched)), (3, Some(9))].into(),
            fatal: None,
        };
        let without_3 = |matched| has_copies_without(&leader(matched), |replica| replica == 3);
        assert_eq!([8, 9].map(without_3), [false, true]);
    }
}
