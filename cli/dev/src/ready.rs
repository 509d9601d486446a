//! Checks whether the cluster is ready.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_client::{Client, ClientError, ErrorCode, StatusResponse};
use quorate_proto::WRITES_ARE_REFUSED;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::cluster_file::NodeEntry;
use crate::node::SHARDS;

/// The timeout of a request to a node.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(1_000);

/// The progress of the cluster's start.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Progress {
    /// The number of nodes that are ready.
    pub(crate) ready: usize,
    pub(crate) nodes: usize,
    /// The leader of each group, as the nodes report it. Group 0 is the meta group.
    pub(crate) leaders: BTreeMap<u32, u64>,
}

impl Progress {
    /// Whether all nodes accept requests and every group has a leader.
    pub(crate) fn is_complete(&self) -> bool {
        self.ready == self.nodes && (0..=SHARDS).all(|group| self.leaders.contains_key(&group))
    }

    pub(crate) fn describe(&self) -> String {
        let Self { ready, nodes, .. } = self;
        let shards = self.leaders.keys().filter(|group| **group > 0).count();
        format!("{ready} of {nodes} nodes are ready, {shards} of {SHARDS} shards have a leader")
    }

    /// Combines the statuses of the nodes that are ready.
    fn from_statuses(nodes: usize, statuses: &[StatusResponse]) -> Self {
        let groups = statuses.iter().flat_map(|status| &status.groups);
        let leaders = groups
            .filter_map(|group| Some((group.group, group.leader_node?)))
            .collect();
        Self {
            ready: statuses.len(),
            nodes,
            leaders,
        }
    }
}

/// Polls all nodes concurrently.
pub(crate) async fn progress(nodes: &[NodeEntry], token: &str) -> Progress {
    let requests = nodes.iter().map(|node| {
        let http = node.http.clone();
        let grpc = node.grpc.clone();
        let token = token.to_owned();
        tokio::spawn(async move {
            if is_ready(&http).await {
                status(grpc, Some(&token)).await.ok()
            } else {
                None
            }
        })
    });
    let requests: Vec<_> = requests.collect();
    let mut statuses = Vec::new();
    for response in requests {
        statuses.extend(response.await.ok().flatten());
    }
    Progress::from_statuses(nodes.len(), &statuses)
}

/// Whether a node responds to status requests. An error that asks for a token counts as a response.
pub(crate) async fn is_responding(grpc: String) -> bool {
    let error = status(grpc, None).await.err();
    error.is_none_or(|error| error.code() == Some(ErrorCode::Unauthenticated))
}

async fn status(grpc: String, token: Option<&str>) -> Result<StatusResponse, ClientError> {
    let mut builder = Client::builder()
        .endpoint(grpc)
        .timeout(REQUEST_TIMEOUT)
        .max_attempts(1);
    if let Some(token) = token {
        builder = builder.token(token)?;
    }
    builder.connect()?.status().await
}

/// Whether a node's `/-/ready` succeeds. A node whose only problem is that it refuses writes for lack of space counts
/// as ready too, because only a running cluster can free space. The check uses HTTP, because a node's gRPC port
/// responds slightly before its HTTP port accepts requests.
pub(crate) async fn is_ready(http: &str) -> bool {
    let probe = async {
        let mut stream = TcpStream::connect(http).await?;
        stream.write_all(b"GET /-/ready HTTP/1.0\r\n\r\n").await?;
        let mut response = String::new();
        stream.read_to_string(&mut response).await?;
        std::io::Result::Ok(has_started(&response))
    };
    matches!(timeout(REQUEST_TIMEOUT, probe).await, Ok(Ok(true)))
}

fn has_started(response: &str) -> bool {
    let Some((head, body)) = response.split_once("\r\n\r\n") else {
        return false;
    };
    // Skip the first line, which says only that the node isn't ready.
    let reasons: Vec<&str> = body.lines().skip(1).collect();
    head.split(' ').nth(1) == Some("200")
        || matches!(reasons[..], [only] if only.starts_with(WRITES_ARE_REFUSED))
}

#[cfg(test)]
mod tests {
    use quorate_client::GroupStatus;

    use super::*;

    fn response(groups: &[(u32, Option<u64>)]) -> StatusResponse {
        let group = |(group, leader_node): &(u32, Option<u64>)| GroupStatus {
            group: *group,
            leader_node: *leader_node,
            ..Default::default()
        };
        StatusResponse {
            groups: groups.iter().map(group).collect(),
            ..Default::default()
        }
    }

    #[test]
    fn a_node_has_started_if_it_is_ready_or_only_lacks_room() {
        let not_ready = "HTTP/1.0 503 Service Unavailable\r\n\r\nquorate is not ready:\n";
        let is_full = format!("{not_ready}{WRITES_ARE_REFUSED}, because node 1 is full\n");
        assert!(has_started("HTTP/1.0 200 OK\r\n\r\nquorate is ready.\n"));
        assert!(has_started(&is_full));
        assert!(!has_started(&format!(
            "{is_full}the meta group to be up to date\n"
        )));
        assert!(!has_started(not_ready));
        assert!(!has_started(""));
    }

    #[test]
    fn complete_means_every_node_and_every_group() {
        let half: Vec<_> = (0..5).map(|group| (group, Some(1))).collect();
        let mut rest: Vec<_> = (0..9).map(|group| (group, (group >= 5).then_some(2))).collect();
        let both = [response(&half), response(&rest)];
        assert!(Progress::from_statuses(2, &both).is_complete());
        assert!(!Progress::from_statuses(3, &both).is_complete());
        rest[7].1 = None;
        let progress = Progress::from_statuses(2, &[response(&half), response(&rest)]);
        assert!(!progress.is_complete());
        assert_eq!(
            progress.describe(),
            "2 of 2 nodes are ready, 7 of 8 shards have a leader"
        );
    }
}
