//! The cluster as all its nodes see it, for the web UI and for scripts.

use axum::extract::State;
use quorate_api::{GroupStatus, NodeReport, NodeStatus, Overview, ReplicaReport};
use quorate_http_server::app::App;
use quorate_http_server::response::{Envelope, JsonResult};
use quorate_http_server::routes::description::ErrorFormat;
use quorate_http_server::routes::route::Method::Get;
use quorate_http_server::routes::route::{READ_ALL, Section, typed_route};
use quorate_metrics::VERSION;
use quorate_proto::ErrorCode;
use quorate_proto::v1::{ArchiveStatus, BackupStatus, ClusterHealth, MembershipStatus};
use schemars::JsonSchema;
use serde::Serialize;

pub(super) fn section() -> Section {
    let routes = vec![
        typed_route(&[Get], "/api/v1/status/cluster", cluster)
            .guard(READ_ALL, "status")
            .describe("Get the state of all nodes and replicas"),
        typed_route(&[Get], "/api/v1/status/membership", membership)
            .guard(READ_ALL, "status")
            .describe("Get the states of nodes and the moves of replicas")
            .details("The route returns 400 until an upgrade to format level 6 is finalized.")
            .errors(&[400]),
        typed_route(&[Get], "/api/v1/status/archive", archive)
            .guard(READ_ALL, "status")
            .describe("Get the local and archived bytes, the lost items and the reads of the archive"),
    ];
    Section {
        title: "The cluster",
        introduction: "These routes are Quorate's own. They work without a majority.",
        error_format: ErrorFormat::Prometheus,
        routes,
    }
}

async fn membership(State(app): State<App>) -> JsonResult<MembershipStatus> {
    Envelope::of(&app.backend.apis()?.membership.status().await?)
}

async fn archive(State(app): State<App>) -> JsonResult<ArchiveStatus> {
    Envelope::of(&app.backend.apis()?.archive_status().await?)
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
enum ClusterState<'a> {
    Running(Box<Cluster<'a>>),
    Starting(RespondingNode<'a>),
}

/// A node that is starting returns only these fields.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct RespondingNode<'a> {
    /// The node that responds.
    node: u64,
    version: &'a str,
    /// The reasons why it is not ready.
    waits_for: &'a [String],
}

/// The cluster, as a running node sees it.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct Cluster<'a> {
    #[serde(flatten)]
    own: RespondingNode<'a>,
    cluster_id: &'a str,
    ring_epoch: u64,
    format_level: u32,
    highest_format_level: u32,
    /// Whether a replica is being moved, or a node is in maintenance or not active.
    is_changing: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    backups: Option<Backups<'a>>,
    /// The verdict of `quorate cluster status --check`.
    health: &'a ClusterHealth,
    nodes: Vec<Node<'a>>,
    groups: Vec<RaftGroup<'a>>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct Backups<'a> {
    store: Option<&'a String>,
    interval_ms: u64,
    newest_started_ms: Option<i64>,
    /// Why the last attempt has failed.
    error: Option<&'a String>,
    /// Why this node does not continue the cluster's backups.
    stopped: Option<&'a String>,
    warnings: &'a [String],
    /// The name of the backup that the cluster was restored from, if the cluster has not been resumed yet.
    quiet_since: Option<&'a String>,
    /// Whether a local retention is set, or the cluster has archived data.
    uses_archive: bool,
}

#[derive(Serialize, JsonSchema)]
struct Node<'a> {
    id: u64,
    http: &'a str,
    grpc: &'a str,
    zone: &'a str,
    weight: f64,
    /// Whether the responding node can connect to this node.
    reachable: bool,
    /// Whether this node is running, according to any node.
    up: bool,
    version: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    report: Option<&'a NodeReport>,
    /// A message for people that says why the node's report is missing.
    #[serde(rename = "silent", skip_serializing_if = "Option::is_none")]
    no_report: Option<String>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct RaftGroup<'a> {
    /// The group's id. 0 is the meta group, 1 to 65535 are shards, and 65536 is the rules group.
    group: u32,
    /// The leader, as far as the responding node knows.
    leader_node: Option<u64>,
    /// The node that leads the group with a quorum, according to any replica.
    working_leader_node: Option<u64>,
    slots: usize,
    replicas: Vec<Replica<'a>>,
}

#[derive(Serialize, JsonSchema)]
struct Replica<'a> {
    replica: u64,
    node: u64,
    voter: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    report: Option<&'a ReplicaReport>,
}

async fn cluster(State(app): State<App>) -> JsonResult<ClusterState<'static>> {
    let apis = match app.backend.apis() {
        // The cluster is forming, or this node is reading its log. The response says what the node waits for.
        Err(error) if error.code == ErrorCode::Starting => {
            let id = app.limits.settings.iter().find(|(key, _)| key == "node_id");
            return Envelope::of(&ClusterState::Starting(RespondingNode {
                node: id.and_then(|(_, id)| id.parse().ok()).unwrap_or(0),
                version: VERSION,
                waits_for: &app.backend.pending(),
            }));
        }
        apis => apis?,
    };
    let (overview, health) = tokio::try_join!(apis.cluster.overview(), apis.cluster.health())?;
    let backup_status = apis.backups.status(0).ok();
    Envelope::of(&ClusterState::Running(Box::new(Cluster {
        is_changing: apis.membership.is_changing(),
        backups: backup_status.as_ref().map(backups),
        ..cluster_of(apis.cluster.node(), &overview, &health)
    })))
}

fn backups(status: &BackupStatus) -> Backups<'_> {
    Backups {
        store: Some(&status.store).filter(|store| !store.is_empty()),
        interval_ms: status.interval_ms,
        newest_started_ms: status.newest.as_ref().map(|newest| newest.started_ms),
        error: status.failed.as_ref().map(|failed| &failed.error),
        stopped: Some(&status.stopped).filter(|why| !why.is_empty()),
        warnings: status.newest.as_ref().map_or(&[], |newest| &newest.warnings),
        quiet_since: status.quiet.as_ref().map(|quiet| &quiet.backup),
        uses_archive: status.uses_archive,
    }
}

fn report_of(node: u64, overview: &Overview) -> Option<&NodeReport> {
    overview.reports.get(&node)?.as_ref().ok()
}

fn cluster_of<'a>(own: u64, overview: &'a Overview, health: &'a ClusterHealth) -> Cluster<'a> {
    let status = &overview.status;
    Cluster {
        own: RespondingNode {
            node: own,
            version: VERSION,
            waits_for: report_of(own, overview).map_or(&[], |report| &report.waits_for),
        },
        cluster_id: &status.cluster_id,
        ring_epoch: status.ring_epoch,
        format_level: status.format_level,
        highest_format_level: status.highest_format_level,
        is_changing: false,
        backups: None,
        health,
        nodes: Vec::from_iter(status.nodes.iter().map(|one| node(one, overview, health))),
        groups: Vec::from_iter(status.groups.iter().map(|one| group(one, overview, health))),
    }
}

fn node<'a>(node: &'a NodeStatus, overview: &'a Overview, health: &ClusterHealth) -> Node<'a> {
    Node {
        id: node.id,
        http: &node.http,
        grpc: &node.grpc,
        zone: &node.zone,
        weight: node.weight,
        reachable: node.reachable,
        up: health.up_nodes.contains(&node.id),
        version: &node.version,
        report: report_of(node.id, overview),
        no_report: match overview.reports.get(&node.id) {
            Some(report) => report.as_ref().err().map(ToString::to_string),
            None => Some("it was not asked yet".into()),
        },
    }
}

fn group<'a>(group: &GroupStatus, overview: &'a Overview, health: &ClusterHealth) -> RaftGroup<'a> {
    let replicas = group.replicas.iter().map(|placed| Replica {
        replica: placed.replica,
        node: placed.node,
        voter: placed.voter,
        report: report_of(placed.node, overview)
            .and_then(|report| report.replicas.iter().find(|one| one.group == group.group)),
    });
    RaftGroup {
        group: group.group,
        leader_node: group.leader_node,
        working_leader_node: health.leaders.get(&group.group).copied(),
        slots: overview.slots.get(&group.group).copied().unwrap_or(0),
        replicas: replicas.collect(),
    }
}

#[cfg(test)]
mod tests {
    use quorate_api::{ClusterStatus, NoReport, ReplicaStatus};
    use quorate_proto::v1::ReplicaMove;
    use quorate_proto::v1::replica_move::Reason;
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_message_has_enums_by_name_and_null_for_what_is_absent() {
        let moving = ReplicaMove {
            reason: Reason::ReplicationFactor.into(),
            step: 99,
            ..ReplicaMove::default()
        };
        let value = json!(MembershipStatus {
            moves: vec![moving],
            ..MembershipStatus::default()
        });
        let expected = json!([{
            "group": 0, "fromNodes": [], "toNodes": [], "reason": "replication_factor", "step": "step_unspecified",
            "bytes": 0, "copiedBytes": 0, "startedMs": null,
        }]);
        assert_eq!(value["moves"], expected);
        assert_eq!(value["settings"]["replaceAfterMs"], 0);
        assert_eq!(value.get("metaIndex"), None);
    }

    #[test]
    fn replicas_of_unreachable_nodes_are_named_without_a_report() {
        let placed = |node| ReplicaStatus {
            replica: node + 10,
            node,
            voter: true,
        };
        let node = |id| NodeStatus {
            id,
            http: String::new(),
            grpc: String::new(),
            zone: "a".into(),
            weight: 1.0,
            reachable: id == 1,
            version: String::new(),
        };
        let said = ReplicaReport {
            group: 1,
            state: "leader".into(),
            applied_index: 7,
            ..ReplicaReport::default()
        };
        let answering = NodeReport {
            waits_for: vec!["x".into()],
            replicas: vec![said],
            ..NodeReport::default()
        };
        let found = Overview {
            status: ClusterStatus {
                cluster_id: "c".into(),
                ring_epoch: 1,
                nodes: vec![node(1), node(2)],
                groups: vec![GroupStatus {
                    group: 1,
                    replicas: vec![placed(1), placed(2)],
                    ..GroupStatus::default()
                }],
                format_level: 1,
                highest_format_level: 1,
            },
            slots: [(1, 65_536)].into(),
            reports: [(1, Ok(answering)), (2, Err(NoReport::Failed("no answer".into())))].into(),
        };
        let health = ClusterHealth {
            up_nodes: vec![1],
            leaders: [(1, 1)].into(),
            ..ClusterHealth::default()
        };
        let value = json!(cluster_of(1, &found, &health));
        assert!(value["nodes"][0]["up"] == true && value["nodes"][1]["up"] == false);
        assert_eq!(value["groups"][0]["workingLeaderNode"], 1);
        assert_eq!(value["waitsFor"], json!(["x"]));
        assert_eq!(value["nodes"][1]["silent"], "no answer");
        let replicas = &value["groups"][0]["replicas"];
        assert_eq!(replicas[0]["report"]["appliedIndex"], 7);
        assert_eq!(
            (&replicas[1]["node"], &replicas[1]["report"]),
            (&json!(2), &Value::Null)
        );
        assert_eq!(value["groups"][0]["slots"], 65_536);
    }
}
