//! Keeps a client's endpoints in line with the members of its cluster.

use crate::call::{AttemptLimit, Client};
use crate::endpoints::Endpoints;
use crate::error::ClientError;
use quorate_proto::v1;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// The minimum interval between requests for the members, so that a client can't flood its cluster by mistake.
const MIN_INTERVAL: Duration = Duration::from_millis(100);

/// Fetches the cluster's members at every interval, until the last clone of the client is dropped. The function
/// `client` builds a temporary client for each request. If this task held a client permanently, the endpoints would
/// never be dropped, and the task would never end.
pub(crate) async fn follow_membership(
    endpoints: Weak<Endpoints>,
    interval: Duration,
    client: impl Fn(Arc<Endpoints>) -> Client,
) {
    let mut is_failing = false;
    while let Some(endpoints) = endpoints.upgrade() {
        let updated = update(&client(endpoints)).await;
        if let Err(error) = &updated
            && !is_failing
        {
            tracing::warn!(%error, "can't learn the cluster's members; the client keeps its endpoints and asks again");
        }
        is_failing = updated.is_err();
        tokio::time::sleep(interval.max(MIN_INTERVAL)).await;
    }
}

async fn update(client: &Client) -> Result<(), ClientError> {
    let listed = client.call(AttemptLimit::Attempt, |attempt| async move {
        let request = client.request(v1::ListEndpointsRequest {}, Some(attempt.timeout));
        let reply = attempt.membership().list_endpoints(request).await;
        Ok(reply.map_err(|status| attempt.error(&status))?.into_inner())
    });
    let active = listed.await?.nodes.into_iter().filter(|node| node.active);
    client
        .pool()
        .set_members(active.map(|node| (node.grpc, node.weight)))
}
