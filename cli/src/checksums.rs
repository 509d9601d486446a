//! `quorate cluster checksums`: compares the replicas of each shard and record group.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail};
use futures_util::future::join_all;
use quorate_client::{Client, GroupChecksum, GroupStatus, NodeStatus, StatusResponse};
use quorate_proto::with_causes;
use serde_json::{Value, json};

use crate::connect::ConnectArgs;
use crate::membership::{MEMBERS_LEVEL, RecordKind};
use crate::{print, table};

/// The maximum number of times that checksums are requested if the replicas keep being at different log indexes.
const CHECKSUM_ATTEMPTS: u32 = 5;
const CHECKSUM_PAUSE: Duration = Duration::from_millis(500);
/// The timeout for the checksum of a record group. It is long because a node decodes every record of the group, at low
/// priority.
const RECORDS_TIMEOUT: Duration = Duration::from_secs(3_600);
/// The maximum number of attempts for the checksum of a record group, so that a failed node is not retried for the
/// whole of `RECORDS_TIMEOUT`.
const RECORDS_ATTEMPTS: u32 = 8;

/// Each node's checksums by group, or the error of its request.
type Checksums = BTreeMap<u64, anyhow::Result<BTreeMap<u32, GroupChecksum>>>;

/// The kind of each record group.
type Kinds = BTreeMap<u32, RecordKind>;

/// How the replicas of a group compare.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Comparison {
    Equal,
    /// The replicas are at different log indexes, so they can't be compared.
    Moving,
    Different,
}

/// Compares the shards, and then each record group separately, so that a large or damaged group doesn't hide the other
/// results.
pub(crate) async fn run(connect: &ConnectArgs, json: bool) -> anyhow::Result<()> {
    let client = connect.client().await?;
    let mut status = client.status().await?;
    let of_shards = compare(connect, &status.nodes, Vec::new(), |client| client).await;
    if !json {
        print::text(describe_checksums(
            &of_shards,
            &comparisons(&of_shards),
            &Kinds::new(),
        ))?;
    }
    status
        .nodes
        .retain(|node| matches!(of_shards.get(&node.id), Some(Ok(_))));
    let is_complete = check_complete(&of_shards, &status.groups);
    let mut parts = vec![of_shards];
    let (kinds, is_listed) = match record_groups(&client, &status).await {
        Ok(kinds) => (kinds, Ok(())),
        Err(error) => (Kinds::new(), Err(error)),
    };
    for (&group, kind) in &kinds {
        let timeout = RECORDS_TIMEOUT.max(connect.timeout());
        let patient = |client: Client| client.with_timeout(timeout).with_max_attempts(RECORDS_ATTEMPTS);
        let mut of_records = compare(connect, &status.nodes, vec![group], patient).await;
        for error in of_records
            .values_mut()
            .filter_map(|response| response.as_mut().err())
        {
            *error = anyhow!("{} {group}: {}", kind.name, with_causes(error.as_ref()));
        }
        if !json {
            print::line("")?;
            print::text(describe_checksums(&of_records, &comparisons(&of_records), &kinds))?;
        }
        parts.push(of_records);
    }
    if json {
        print::line(checksums_json(&parts, &kinds))?;
    }
    verdict(&parts)?;
    is_complete.and(is_listed)
}

async fn record_groups(client: &Client, status: &StatusResponse) -> anyhow::Result<Kinds> {
    if status.format_level < MEMBERS_LEVEL {
        return Ok(Kinds::new());
    }
    let members = client.membership().await;
    let members = members.context("the record groups were not compared")?;
    let groups = members.groups.iter().map(|placement| placement.group);
    Ok(groups
        .filter_map(|group| Some((group, RecordKind::of(&members, group)?)))
        .collect())
}

/// Fetches the checksums of `groups` from all nodes, or those of all shards if `groups` is empty.
async fn compare(
    connect: &ConnectArgs,
    nodes: &[NodeStatus],
    groups: Vec<u32>,
    adjust: impl Fn(Client) -> Client,
) -> Checksums {
    settle(nodes, groups, async |node, groups| {
        let client = connect.client_for(node.grpc.clone()).await?;
        Ok(adjust(client).checksum(groups).await?.groups)
    })
    .await
}

/// Requests the checksums of all nodes concurrently. Repeats the request for the groups whose replicas were at
/// different log indexes, up to `CHECKSUM_ATTEMPTS` attempts in total.
async fn settle(
    nodes: &[NodeStatus],
    mut groups: Vec<u32>,
    request: impl AsyncFn(&NodeStatus, &[u32]) -> anyhow::Result<Vec<GroupChecksum>>,
) -> Checksums {
    let mut responses = Checksums::new();
    for attempt in 0..CHECKSUM_ATTEMPTS {
        if attempt > 0 {
            tokio::time::sleep(CHECKSUM_PAUSE).await;
        }
        let mut requested = Vec::from_iter(nodes);
        requested.retain(|node| !matches!(responses.get(&node.id), Some(Err(_))));
        let outcomes = join_all(requested.iter().map(|node| request(node, &groups))).await;
        for (node, outcome) in requested.iter().zip(outcomes) {
            let mut known = responses
                .remove(&node.id)
                .and_then(Result::ok)
                .unwrap_or_default();
            known.retain(|group, _| !groups.contains(group));
            let merged = outcome.map(|sums| {
                known.extend(sums.into_iter().map(|sum| (sum.group, sum)));
                known
            });
            responses.insert(node.id, merged);
        }
        let mut moving = comparisons(&responses);
        moving.retain(|_, comparison| *comparison == Comparison::Moving);
        groups = moving.into_keys().collect();
        if groups.is_empty() {
            break;
        }
    }
    responses
}

/// Fails if a node hasn't reported a replica that it should have, for example because it has just started with an empty
/// disk.
fn check_complete(responses: &Checksums, groups: &[GroupStatus]) -> anyhow::Result<()> {
    // The meta group has no checksum.
    for group in groups.iter().filter(|group| group.group != 0) {
        for replica in &group.replicas {
            let reported = responses
                .get(&replica.node)
                .and_then(|response| response.as_ref().ok());
            if !reported.is_some_and(|reported| reported.contains_key(&group.group)) {
                bail!(
                    "node {} has no replica of shard {} yet; run the command again when the node is ready",
                    replica.node,
                    group.group
                );
            }
        }
    }
    Ok(())
}

/// Fails if replicas differ, or if the request to a node has failed. Replicas that stayed at different log indexes
/// don't cause a failure. Operators rely on this result before they delete old disks.
fn verdict(parts: &[Checksums]) -> anyhow::Result<()> {
    let different = parts
        .iter()
        .flat_map(comparisons)
        .filter(|(_, comparison)| *comparison == Comparison::Different)
        .count();
    if different > 0 {
        bail!(
            "the replicas of {} differ",
            print::counted(different as u64, "group")
        );
    }
    if let Some((node, _)) = parts.iter().flatten().find(|(_, response)| response.is_err()) {
        bail!(
            "replicas of node {node} were not compared; run the command again when the node responds and they are intact"
        );
    }
    Ok(())
}

fn comparisons(responses: &Checksums) -> BTreeMap<u32, Comparison> {
    let mut groups: BTreeMap<u32, Vec<&GroupChecksum>> = BTreeMap::new();
    for group in responses.values().flatten().flat_map(BTreeMap::values) {
        groups.entry(group.group).or_default().push(group);
    }
    let comparison = |found: Vec<&GroupChecksum>| {
        let content = |group: &GroupChecksum| (group.checksum, group.series, group.samples);
        let pairs = || {
            found
                .iter()
                .enumerate()
                .flat_map(|(at, a)| found[..at].iter().map(move |b| (*a, *b)))
        };
        if pairs().any(|(a, b)| a.applied_index == b.applied_index && content(a) != content(b)) {
            Comparison::Different
        } else if pairs().any(|(a, b)| a.applied_index != b.applied_index) {
            Comparison::Moving
        } else {
            Comparison::Equal
        }
    };
    groups
        .into_iter()
        .map(|(group, found)| (group, comparison(found)))
        .collect()
}

fn describe_checksums(
    responses: &Checksums,
    comparisons: &BTreeMap<u32, Comparison>,
    kinds: &Kinds,
) -> String {
    let mut rows = table::table(
        [
            "group", "node", "applied", "checksum", "series", "samples", "verdict",
        ],
        &[2, 4, 5],
    );
    for (group, comparison) in comparisons {
        let comparison = match comparison {
            Comparison::Equal => "equal",
            Comparison::Moving => "still moving",
            Comparison::Different => "DIFFERENT",
        };
        let records = kinds.get(group).map(|kind| format!(" {}", kind.records));
        for (node, response) in responses {
            let Some(found) = response.as_ref().ok().and_then(|groups| groups.get(group)) else {
                continue;
            };
            rows.add_row([
                group.to_string(),
                node.to_string(),
                found.applied_index.to_string(),
                format!("{:016x}", found.checksum),
                if records.is_some() {
                    "-".to_owned()
                } else {
                    found.series.to_string()
                },
                format!("{}{}", found.samples, records.as_deref().unwrap_or_default()),
                comparison.to_owned(),
            ]);
        }
    }
    let mut text = format!("{rows}\n");
    for (node, response) in responses {
        if let Err(error) = response {
            text.push_str(&format!(
                "node {node} gave no checksums: {}\n",
                with_causes(error.as_ref())
            ));
        }
    }
    text
}

fn checksums_json(parts: &[Checksums], kinds: &Kinds) -> Value {
    let name = |comparison: &Comparison| match comparison {
        Comparison::Equal => "equal",
        Comparison::Moving => "moving",
        Comparison::Different => "different",
    };
    let comparisons = BTreeMap::from_iter(parts.iter().flat_map(comparisons));
    let group = |(group, comparison): (&u32, &Comparison)| {
        let replicas = parts.iter().flatten().filter_map(|(node, response)| {
            let found = response.as_ref().ok()?.get(group)?;
            let mut replica = json!({
                "node": node, "applied": found.applied_index, "checksum": format!("{:016x}", found.checksum),
                "series": found.series, "samples": 0, "spans": 0,
            });
            replica[kinds.get(group).map_or("samples", |kind| &kind.records)] = found.samples.into();
            Some(replica)
        });
        json!({"group": group, "verdict": name(comparison), "replicas": replicas.collect::<Value>()})
    };
    let errors = parts.iter().flatten().filter_map(|(node, response)| {
        let error = response.as_ref().err()?;
        Some(json!({"node": node, "error": with_causes(error.as_ref())}))
    });
    json!({"groups": comparisons.iter().map(group).collect::<Value>(), "errors": errors.collect::<Value>()})
}

#[cfg(test)]
mod tests {
    use quorate_client::ReplicaStatus;

    use super::*;

    fn response(group: u32, applied_index: u64, checksum: u64) -> GroupChecksum {
        GroupChecksum {
            group,
            applied_index,
            checksum,
            series: 1,
            samples: 2,
        }
    }

    fn kinds() -> Kinds {
        let name = "span group".to_owned();
        let records = "spans".to_owned();
        Kinds::from([(0x2_0000, RecordKind { name, records })])
    }

    fn responses(nodes: &[(u64, &[GroupChecksum])]) -> Checksums {
        let by_group = |groups: &[GroupChecksum]| groups.iter().map(|group| (group.group, *group)).collect();
        nodes
            .iter()
            .map(|(node, groups)| (*node, Ok(by_group(groups))))
            .collect()
    }

    #[test]
    fn a_node_without_a_response_fails_the_comparison() {
        let mut parts = vec![responses(&[
            (1, &[response(1, 10, 7)]),
            (2, &[response(1, 10, 7)]),
        ])];
        verdict(&parts).unwrap();
        parts.push(Checksums::from([(2, Err(anyhow!("its spans are damaged")))]));
        let error = verdict(&parts).unwrap_err().to_string();
        assert!(error.contains("node 2 were not compared"), "{error}");
        let shown = checksums_json(&parts, &kinds());
        assert_eq!(shown["groups"][0]["replicas"][1]["node"], 2);
        assert_eq!(shown["errors"][0]["node"], 2);
    }

    #[tokio::test]
    async fn only_groups_that_moved_are_asked_for_again() {
        let nodes = [1, 2, 3].map(|id| NodeStatus {
            id,
            ..NodeStatus::default()
        });
        let requested = std::cell::RefCell::new(Vec::new());
        let all = settle(&nodes, Vec::new(), async |node, groups| {
            requested.borrow_mut().push((node.id, groups.to_vec()));
            match (node.id, groups) {
                (3, _) => bail!("it is away"),
                (id, []) => Ok(vec![response(1, 10, 7), response(2, 10 + id, id)]),
                _ => Ok(vec![response(2, 12, 2)]),
            }
        })
        .await;
        assert_eq!(requested.borrow()[3..], [(1, vec![2]), (2, vec![2])]);
        assert_eq!(
            Vec::from_iter(comparisons(&all).into_values()),
            [Comparison::Equal; 2]
        );
        assert!(all[&3].is_err());
    }

    #[test]
    fn a_node_that_lacks_a_replica_fails_the_comparison() {
        let replica = |node| ReplicaStatus {
            replica: node,
            node,
            voter: true,
        };
        let group = |group| GroupStatus {
            group,
            replicas: vec![replica(1), replica(2)],
            ..Default::default()
        };
        let groups = [group(0), group(1)];
        let shard = [response(1, 10, 7)];
        check_complete(&responses(&[(1, &shard), (2, &shard), (3, &[])]), &groups).unwrap();
        let error = check_complete(&responses(&[(1, &shard), (2, &[])]), &groups).unwrap_err();
        assert!(
            error.to_string().contains("node 2 has no replica of shard 1"),
            "{error}"
        );
    }

    #[test]
    fn only_replicas_at_the_same_position_can_differ() {
        let mut all = responses(&[
            (
                1,
                &[
                    response(1, 10, 7),
                    response(2, 10, 7),
                    response(3, 10, 7),
                    response(4, 10, 7),
                ],
            ),
            (
                2,
                &[
                    response(1, 10, 7),
                    response(2, 11, 8),
                    response(3, 10, 8),
                    response(4, 11, 1),
                ],
            ),
            (
                3,
                &[
                    response(1, 10, 7),
                    response(2, 12, 9),
                    response(3, 11, 7),
                    response(4, 11, 2),
                ],
            ),
        ]);
        all.insert(4, Err(anyhow!("it is away")));
        let comparisons = comparisons(&all);
        let expected = [
            (1, Comparison::Equal),
            (2, Comparison::Moving),
            (3, Comparison::Different),
            (4, Comparison::Different),
        ];
        assert_eq!(comparisons, BTreeMap::from(expected));
        let text = describe_checksums(&all, &comparisons, &kinds());
        assert_listing!("checksums", text, checksums_json(&[all], &kinds()));
    }
}
