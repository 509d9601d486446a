//! Asks all nodes whom they have refused.

use std::time::Duration;

use futures_util::future::join_all;
use quorate_access::Refusals;
use quorate_api::{RefusedBy, RefusedRequests};
use quorate_cluster::{Peers, Purpose};
use quorate_proto::internal::peer_client::PeerClient;
use quorate_proto::internal::{Refusal, RefusalsRequest, RefusalsResponse};

/// How long the others may take to answer.
const PEER_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) async fn of_all(peers: &Peers, own: &Refusals) -> Vec<RefusedBy> {
    let others = peers.others().into_iter();
    let mut all = join_all(others.map(|node| async move { (node, ask(peers, node).await) })).await;
    all.push((peers.own(), Ok(own.all())));
    all
}

async fn ask(peers: &Peers, node: u64) -> Result<Vec<RefusedRequests>, String> {
    let said = |status: tonic::Status| status.code().description().to_lowercase();
    let mut client = PeerClient::new(peers.channel(node, Purpose::Read).map_err(said)?);
    let call = client.refusals(peers.request(RefusalsRequest {}, None));
    let answer = tokio::time::timeout(PEER_TIMEOUT, call).await;
    let answer = answer.map_err(|_| format!("no answer within {PEER_TIMEOUT:?}"))?;
    let refusals = answer.map_err(said)?.into_inner().refusals.into_iter();
    let refusals = refusals.map(|refused| RefusedRequests {
        first_ms: refused.first_ms,
        last_ms: refused.last_ms,
        times: refused.times,
        who: refused.who,
        from: refused.from,
        what: refused.what,
        why: refused.why,
    });
    Ok(refusals.collect())
}

/// What this node tells the one that asks.
pub(crate) fn own_refusals(own: &Refusals) -> RefusalsResponse {
    let refusals = own.all().into_iter().map(|refused| Refusal {
        first_ms: refused.first_ms,
        last_ms: refused.last_ms,
        times: refused.times,
        who: refused.who,
        from: refused.from,
        what: refused.what,
        why: refused.why,
    });
    RefusalsResponse {
        refusals: refusals.collect(),
    }
}
