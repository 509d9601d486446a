use std::time::Duration;

use quorate_access::{CredentialKind, Expiring};
use quorate_api::{
    ClusterStatus, HolderReport, NoReport, NodeReport, NodeStatus, Overview, PoolReport, ReplicaReport,
    Shortage,
};
use quorate_cluster::meta::RULES_GROUP;
use quorate_cluster::{LinkState, LinkStatus};
use quorate_proto::WRITES_ARE_REFUSED;
use quorate_proto::v1::problem::Kind;
use quorate_proto::v1::{
    BackupOutcome, BackupStatus, BlockedMove, Healing, Member, MembershipStatus, QuietCluster, ReplicaScrub,
    healing,
};

use super::*;

const NOW_MS: i64 = 1_000_000;
const GROUPS: [u32; 4] = [0, 1, 2, RULES_GROUP];

/// A healthy cluster as node 1 sees it. Node 2 leads all groups.
struct Fixture {
    overview: Overview,
    links: Vec<LinkStatus>,
    failing_sources: Vec<(u64, u32)>,
    membership: Result<MembershipStatus, String>,
    backups: Result<BackupStatus, String>,
    removal_delay_ms: i64,
    expiring: Vec<Expiring>,
}

impl Fixture {
    fn of(nodes: u64) -> Fixture {
        let node = |id| NodeStatus {
            id,
            http: format!("host-{id}:7400"),
            grpc: String::new(),
            zone: String::new(),
            weight: 1.0,
            reachable: true,
            version: "1".into(),
        };
        let replica = |group| ReplicaReport {
            group,
            has_quorum: true,
            leader_node: Some(2),
            ..ReplicaReport::default()
        };
        let report = NodeReport {
            replicas: GROUPS.map(replica).into(),
            ..NodeReport::default()
        };
        let link = |from, to| LinkStatus {
            from,
            to,
            state: LinkState::Up,
            round_trip: Some(Duration::from_millis(412)),
            age: Duration::from_secs(60),
            relay: None,
            relayed_round_trip: None,
            refuses_connections: false,
        };
        let member = |id| Member {
            id,
            up: true,
            ..Member::default()
        };
        let links = (1..=nodes).flat_map(|from| (1..=nodes).map(move |to| link(from, to)));
        Fixture {
            overview: Overview {
                status: ClusterStatus {
                    cluster_id: String::new(),
                    ring_epoch: 1,
                    nodes: (1..=nodes).map(node).collect(),
                    groups: Vec::new(),
                    format_level: 6,
                    highest_format_level: 6,
                },
                slots: Default::default(),
                reports: (1..=nodes).map(|id| (id, Ok(report.clone()))).collect(),
            },
            links: links.filter(|link| link.from != link.to).collect(),
            failing_sources: Vec::new(),
            removal_delay_ms: 0,
            expiring: Vec::new(),
            membership: Ok(MembershipStatus {
                members: (1..=nodes).map(member).collect(),
                ..MembershipStatus::default()
            }),
            backups: Ok(BackupStatus::default()),
        }
    }

    fn link(&mut self, from: u64, to: u64) -> &mut LinkStatus {
        let mut links = self.links.iter_mut();
        links.find(|link| (link.from, link.to) == (from, to)).unwrap()
    }

    fn report(&mut self, node: u64) -> &mut NodeReport {
        self.overview.reports.get_mut(&node).unwrap().as_mut().unwrap()
    }

    fn membership(&mut self) -> &mut MembershipStatus {
        self.membership.as_mut().unwrap()
    }

    /// Makes node 1 get no response from `node`.
    fn lose_report(&mut self, node: u64) {
        self.overview
            .reports
            .insert(node, Err(NoReport::Failed("timeout".into())));
        self.membership().members[node as usize - 1].up = false;
        self.membership().under_replicated = GROUPS.into();
    }

    fn kill(&mut self, node: u64) {
        self.lose_report(node);
        self.links.retain(|link| link.from != node);
        for link in self.links.iter_mut().filter(|link| link.to == node) {
            link.state = LinkState::Down;
        }
    }

    fn assess(&self) -> ClusterHealth {
        assess(&Facts {
            kinds: vec![quorate_cluster::groups::KindSpec::new(
                "shard",
                quorate_cluster::meta::SHARD_GROUPS,
            )],
            own: 1,
            now_ms: NOW_MS,
            overview: &self.overview,
            voters: GROUPS.map(|group| (group, vec![1, 2, 3])).into(),
            links: self.links.clone(),
            failing_sources: self.failing_sources.iter().copied().collect(),
            membership: Some(self.membership.clone()),
            backups: self.backups.clone(),
            removal_delay_ms: self.removal_delay_ms,
            expiring: self.expiring.clone(),
        })
    }
}

fn summaries(health: &ClusterHealth) -> Vec<&str> {
    health
        .problems
        .iter()
        .map(|problem| problem.summary.as_str())
        .collect()
}

#[test]
fn a_cluster_is_healthy_also_during_an_upgrade() {
    let mut fixture = Fixture::of(3);
    let health = fixture.assess();
    assert!(health.healthy && health.problems.is_empty() && health.links.is_empty());
    assert_eq!(
        health.summary,
        "The cluster is healthy: all 2 shards have a leader, and 3 of 3 nodes are up."
    );

    fixture.overview.status.nodes[2].version = "0".into();
    fixture.overview.reports.insert(3, Err(NoReport::OlderVersion));
    fixture.links.clear();
    let health = fixture.assess();
    assert!(health.healthy && health.up_nodes == [1, 2, 3]);
    assert_eq!(summaries(&health), ["The nodes run different versions: 0 and 1."]);
}

#[test]
fn credentials_that_expire_are_listed_and_the_cluster_stays_healthy() {
    let mut fixture = Fixture::of(3);
    let expiring = |kind, name: &str, hours: i64| Expiring {
        expires_ms: NOW_MS + hours * quorate_series::HOUR_MS,
        kind,
        name: name.to_owned(),
    };
    fixture.expiring = vec![
        expiring(CredentialKind::Token, "old", -1),
        expiring(CredentialKind::ClientCertificate, "agent", 23),
        expiring(CredentialKind::Token, "ci", 30 * 24),
    ];
    let health = fixture.assess();
    assert!(health.healthy);
    assert_eq!(
        summaries(&health),
        [
            "The token old has expired.",
            "The client certificate agent expires within a day.",
            "The token ci expires in 30 days."
        ]
    );
}

#[test]
fn a_dead_node_is_one_problem_and_no_broken_link() {
    let mut fixture = Fixture::of(5);
    fixture.kill(3);
    fixture.membership().members[2].down_for_ms = Some(5_000);
    let health = fixture.assess();
    assert_eq!(summaries(&health), ["Node 3 (host-3) is unreachable."]);
    assert_eq!(health.problems[0].since_ms, Some(NOW_MS - 5_000));
    assert!(!health.healthy && health.links.is_empty());
    assert_eq!(
        health.summary,
        "Node 3 is unreachable. The cluster is still available: all 2 shards have a leader."
    );
}

#[test]
fn the_last_report_of_a_node_that_has_just_died_is_no_sign_of_life() {
    let mut fixture = Fixture::of(3);
    fixture.lose_report(3);
    fixture.link(1, 3).state = LinkState::Down;
    fixture.link(1, 3).age = Duration::from_secs(2);
    assert_eq!(summaries(&fixture.assess()), ["Node 3 (host-3) is unreachable."]);
}

#[test]
fn new_connections_that_fail_are_a_warning_and_no_link_is_down() {
    let mut fixture = Fixture::of(3);
    fixture.link(1, 3).refuses_connections = true;
    fixture.link(2, 3).refuses_connections = true;
    let health = fixture.assess();
    assert_eq!(
        summaries(&health),
        ["New connections from nodes 1 and 2 to node 3 fail."]
    );
    assert_eq!(health.problems[0].severity(), Severity::Warning);
    assert_eq!(health.links, []);
}

#[test]
fn a_node_behind_a_broken_link_is_up_and_still_leads() {
    let mut fixture = Fixture::of(3);
    fixture.lose_report(2);
    fixture.link(1, 2).state = LinkState::Down;
    fixture.link(1, 2).relay = Some(3);
    fixture.link(2, 1).state = LinkState::Down;
    for replica in &mut fixture.report(1).replicas {
        replica.has_quorum = false;
    }
    let health = fixture.assess();
    assert_eq!(
        summaries(&health),
        [
            "The link from node 1 to node 2 is down.",
            "The link from node 2 to node 1 is down."
        ]
    );
    assert_eq!(health.problems[0].detail, "Requests go through node 3.");
    assert_eq!(
        (health.links[0].since_ms, health.links[0].relay_node),
        (NOW_MS - 60_000, Some(3))
    );
    assert_eq!(
        (health.up_nodes.as_slice(), health.leaders[&1]),
        (&[1, 2, 3][..], 2)
    );
    assert!(
        health
            .summary
            .starts_with("The link between nodes 1 and 2 is down. The cluster is still")
    );
}

#[test]
fn a_node_that_nobody_can_connect_to_is_up_while_it_connects_to_others() {
    let mut fixture = Fixture::of(3);
    fixture.lose_report(3);
    fixture.link(1, 3).state = LinkState::Down;
    fixture.link(2, 3).state = LinkState::Down;
    fixture.link(2, 1).state = LinkState::Slow;
    let health = fixture.assess();
    assert!(health.summary.starts_with(
        "The links from node 1 to node 3 and from node 2 to node 3 are down. The link from node 2 to node 1 is slow."
    ));
    assert_eq!(health.problems.len(), 3);
    assert_eq!(health.problems[2].detail, "Its round trip is 412 ms.");
}

#[test]
fn the_problems_of_a_far_node_among_a_hundred_are_bounded() {
    let mut fixture = Fixture::of(100);
    for link in fixture
        .links
        .iter_mut()
        .filter(|link| link.from == 7 || link.to == 7)
    {
        link.state = LinkState::Slow;
    }
    let health = fixture.assess();
    assert_eq!(
        (health.links.len(), health.problems.len()),
        (198, MAX_PROBLEMS_OF_A_KIND + 1)
    );
    assert_eq!(
        summaries(&health).last(),
        Some(&"The list omits 178 more of this kind.")
    );
    assert!(health.summary.starts_with("198 links are slow."));
}

#[test]
fn a_dead_leader_leads_nothing_although_its_followers_still_name_it() {
    let mut fixture = Fixture::of(3);
    fixture.kill(2);
    let health = fixture.assess();
    assert!(health.leaders.is_empty());
    assert_eq!(
        summaries(&health)[0],
        "Shards 1 and 2, the meta group and the rules group have no leader."
    );
}

#[test]
fn nodes_that_are_down_are_the_cause_of_an_outage_only_if_a_shard_lacks_a_majority() {
    let mut fixture = Fixture::of(3);
    for (killed, expected) in [
        (2, ", although 2 of 3 nodes are up, which is enough to elect one."),
        (3, ": only 1 of 3 nodes is up."),
    ] {
        fixture.kill(killed);
        let summary = fixture.assess().summary;
        assert!(
            summary.starts_with(&format!("No shard has a leader{expected}")),
            "{summary}"
        );
    }
}

#[test]
fn a_group_that_nobody_reports_lacks_a_leader_only_without_a_majority() {
    let mut fixture = Fixture::of(3);
    for node in 1..=3 {
        fixture
            .report(node)
            .replicas
            .retain(|replica| replica.group != RULES_GROUP);
    }
    assert!(fixture.assess().healthy);
    fixture.kill(2);
    fixture.kill(3);
    assert!(summaries(&fixture.assess())[0].contains("the rules group"));
}

#[test]
fn only_a_node_with_more_failing_sources_than_another_avoids_leadership() {
    let mut fixture = Fixture::of(3);
    fixture.failing_sources = vec![(1, 0), (2, 1), (3, 0)];
    assert_eq!(
        summaries(&fixture.assess()),
        [
            "Node 2 fails to read discovery or Kafka sources that others can, and misses them in any shard that it leads."
        ]
    );
    fixture.failing_sources = vec![(1, 1), (2, 1_000), (3, 1)];
    assert!(
        summaries(&fixture.assess())
            .iter()
            .any(|text| text.contains("knows less of its"))
    );
    fixture.failing_sources = vec![(1, 2), (2, 2), (3, 2)];
    assert_eq!(
        summaries(&fixture.assess()),
        ["Every node fails to read some discovery or Kafka source."]
    );
}

#[test]
fn a_node_rejects_writes_only_if_the_nodes_say_so() {
    let mut fixture = Fixture::of(3);
    // High resident memory alone is no problem, because the query cache takes memory beyond the budget.
    fixture.report(3).resident_bytes = u64::MAX;
    assert!(fixture.assess().healthy);
    fixture.report(3).shortage = Some(Shortage::Memory);
    let cause = "it has exceeded memory.budget_bytes, and still uses more than 90 % of it";
    assert_eq!(
        summaries(&fixture.assess()),
        [format!("Node 3 has no room for writes: {cause}.")]
    );
    fixture.report(1).waits_for = vec![format!("{WRITES_ARE_REFUSED}, because shard 1 has no room")];
    let health = fixture.assess();
    assert_eq!(summaries(&health), [format!("Node 3 rejects writes: {cause}.")]);
    assert_eq!(health.problems[0].severity(), Severity::Critical);
}

#[test]
fn the_tenants_that_hold_much_memory_are_named() {
    let mut fixture = Fixture::of(3);
    let pool = |used_mib: u64| PoolReport {
        kind: "silences".into(),
        total_bytes: 100 << 20,
        used_bytes: used_mib << 20,
        holders: vec![HolderReport {
            tenant: "noisy".into(),
            bytes: 8 << 20,
            limit_bytes: 9 << 20,
        }],
    };
    fixture.report(1).pools = vec![pool(9)];
    assert!(fixture.assess().problems.is_empty());
    fixture.report(1).pools = vec![pool(10)];
    let health = fixture.assess();
    assert_eq!(
        summaries(&health),
        ["Tenants hold 10.0 MiB of the 100.0 MiB for silences."]
    );
    assert_eq!(
        health.problems[0].detail,
        "The most is held by noisy (8.0 MiB, may hold 9.0 MiB)."
    );
    assert!(health.healthy);
    fixture.report(1).pools = vec![pool(70)];
    assert!(!fixture.assess().healthy);
}

#[test]
fn each_other_fault_is_one_problem_that_fails_the_check() {
    fn set_disk(fixture: &mut Fixture, free_bytes: u64) {
        let report = fixture.report(3);
        report.disk_bytes = 100;
        report.disk_reserve_bytes = 10;
        report.free_disk_bytes = free_bytes;
    }
    type Fault = fn(&mut Fixture);
    let faults: [(Kind, Fault); 16] = [
        (Kind::NodeNotReady, |fixture| {
            fixture.report(3).waits_for = vec!["a".into(), "b".into()]
        }),
        (Kind::DiskLow, |fixture| set_disk(fixture, 19)),
        (Kind::DiskFull, |fixture| {
            set_disk(fixture, 9);
            fixture.report(3).shortage = Some(Shortage::Disk);
        }),
        (Kind::MemoryFull, |fixture| {
            fixture.report(3).shortage = Some(Shortage::Memory)
        }),
        (Kind::ClockSkew, |fixture| {
            fixture.report(3).clock_skew_ms = -1_001
        }),
        (Kind::ReplicaBehind, |fixture| {
            fixture.report(1).replicas[1].applied_index = 5_001;
            fixture.report(2).replicas[1].applied_index = 5_001;
            fixture.report(2).replicas[1].committed_index = 5_001;
        }),
        (Kind::NoLeader, |fixture| {
            (1..=3).for_each(|node| fixture.report(node).replicas[3].has_quorum = false);
        }),
        (Kind::Unknown, |fixture| fixture.lose_report(3)),
        (Kind::Unknown, |fixture| {
            fixture.membership = Err("no plan".into())
        }),
        (Kind::Unknown, |fixture| fixture.backups = Err("no state".into())),
        (Kind::UnderReplicated, |fixture| {
            fixture.membership().under_replicated = vec![1]
        }),
        (Kind::MoveBlocked, |fixture| {
            fixture.membership().blocked = vec![BlockedMove::default(); 2]
        }),
        (Kind::Setup, |fixture| {
            fixture.membership().warnings = vec!["nodes differ".into()]
        }),
        (Kind::ReplicaDamaged, |fixture| {
            fixture.membership().scrubs = vec![ReplicaScrub {
                damage: Some("bad checksum".into()),
                repair: Some(Healing {
                    state: healing::State::Blocked.into(),
                    message: "it can't be repaired".into(),
                }),
                ..ReplicaScrub::default()
            }];
        }),
        (Kind::Backup, |fixture| {
            fixture.backups.as_mut().unwrap().failed = Some(BackupOutcome::default())
        }),
        (Kind::ClusterQuiet, |fixture| {
            fixture.backups.as_mut().unwrap().quiet = Some(QuietCluster::default())
        }),
    ];
    for (kind, fault) in faults {
        let mut fixture = Fixture::of(3);
        fault(&mut fixture);
        let health = fixture.assess();
        let kinds: Vec<Kind> = health.problems.iter().map(Problem::kind).collect();
        assert_eq!((health.healthy, kinds), (false, vec![kind]));
        assert_eq!(health.summary, health.problems[0].summary);
    }
}

#[test]
fn a_jump_of_all_clocks_is_shown_but_leaves_the_cluster_healthy() {
    let mut fixture = Fixture::of(3);
    fixture.removal_delay_ms = 2 * 86_400_000;
    let health = fixture.assess();
    assert!(health.healthy && summaries(&health)[0].contains("jumped ahead by 2 days"));
}
