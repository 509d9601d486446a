//! Gathers the requests that each node has refused.

use std::time::Duration;

use futures_util::future::join_all;
use quorate_access::Refusals;
use quorate_api::{RefusedBy, RefusedRequests};
use quorate_cluster::{Peers, Purpose};
use quorate_proto::internal::{Refusal, RefusalsRequest, RefusalsResponse};
use tonic::Code;

/// How long the other nodes may take to respond.
const PEER_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) async fn of_all(peers: &Peers, own: &Refusals) -> Vec<RefusedBy> {
    let others = peers.others().into_iter();
    let mut all = join_all(others.map(|node| async move { (node, fetch(peers, node).await) })).await;
    all.push((peers.own(), Ok(own.all())));
    all
}

async fn fetch(peers: &Peers, node: u64) -> Result<Vec<RefusedRequests>, String> {
    let said = |status: tonic::Status| match status.code() {
        Code::DeadlineExceeded | Code::Cancelled => format!("no answer within {PEER_TIMEOUT:?}"),
        code => code.description().to_lowercase(),
    };
    let response = peers.call(
        node,
        Purpose::Read,
        RefusalsRequest {},
        PEER_TIMEOUT,
        |mut peer, request| async move { peer.refusals(request).await },
    );
    let refusals = response.await.map_err(said)?.refusals.into_iter();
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

/// Returns this node's response to a peer that gathers refusals.
pub fn own_refusals(own: &Refusals) -> RefusalsResponse {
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
